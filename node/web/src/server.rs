//! Serves the client port: the pages, and the services behind their middleware.

use std::sync::Arc;

use axum::Router;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::Response;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_admission::access::oidc::code_flow::CodeFlow;
use meridian_admission::access::visitor_calls::limit_visitor_calls;
use meridian_admission::access::{AccessControl, check_access};
use meridian_admission::ingress::PerAddressLimit;
use meridian_admission::ingress::calls::CallLimitLayer;
use meridian_admission::ingress::connection_limiter::accept_clients;
use meridian_admission::ingress::lists::limit_lists;
use meridian_admission::ingress::proxies::TrustedProxies;
use meridian_admission::ingress::serve::serve_http;
use meridian_base::env::Connections;
use meridian_base::metrics;
use meridian_base::protocol::STALE_HEADER;
use meridian_base::tls::ListenerKind;
use meridian_engine::context::NodeContext;
use meridian_engine::driver::Driver;
use meridian_features::Features;
use tonic::body::Body;
use tonic::codegen::http;
use tower::ServiceBuilder;

use crate::pages::{PageServer, serve_pages};
use crate::{WebLayer, transcode_request};

/// Responses allowed in flight beyond the call limit, for rejections and pages.
const EXTRA_RESPONSES: usize = 10_000;

/// The client port of a node.
pub struct ClientPort {
    /// The incoming connections.
    pub connections: Connections,
    /// The services and the routes of the features.
    pub router: Router,
    /// Checks each call.
    pub access: Arc<AccessControl>,
    /// Signs the staff in by OIDC. Without it, they sign in with keys and links only.
    pub code_flow: Option<CodeFlow>,
}

/// Serves the client port until the node stops.
pub fn serve_clients(
    context: &NodeContext,
    features: &Features,
    port: ClientPort,
) -> BoxFuture<'static, ()> {
    let settings = &context.settings;
    let driver = context.driver.clone();
    let writes = driver.write_queue().clone();

    let pages = PageServer::new(context, features, port.access.clone(), port.code_flow);
    let private_network = (!context.requires_auth()).then(|| context.env.network.clone());
    let visitor_calls = port.access.visitor_calls.clone();

    // Requests pass through the layers from top to bottom.
    let stack = ServiceBuilder::new()
        .map_request(|request: http::Request<Body>| request.map(axum::body::Body::new))
        .map_response(|response: Response| response.map(Body::new))
        .layer(from_fn_with_state(Arc::new(pages), serve_pages))
        .map_request(|request: axum::extract::Request| request.map(Body::new))
        .layer(WebLayer::new(&settings.web, private_network))
        .layer(CallLimitLayer::new(settings.calls_max).with_write_queue(writes.clone()))
        .map_request(transcode_request)
        // The layers below use the body type of axum.
        .map_request(|request: http::Request<Body>| request.map(axum::body::Body::new))
        .map_response(|response: Response| response.map(Body::new))
        .layer(from_fn(metrics::measure_call))
        .map_response(add_stale_header(driver.clone()))
        .layer(from_fn_with_state(port.access, check_access))
        .layer(from_fn_with_state(visitor_calls, limit_visitor_calls))
        .map_request(limit_lists)
        .service(port.router);

    let connections = accept_clients(
        port.connections,
        settings.connections_max,
        TrustedProxies::new(&settings.trusted_proxies),
        (ListenerKind::Clients, context.tls.clone()),
    );
    let response_limit = PerAddressLimit::new(settings.calls_max.saturating_add(EXTRA_RESPONSES));
    let stopped = async move { driver.lifecycle().stopped().await };
    serve_http(stack, connections, response_limit, Some(writes), stopped).boxed()
}

/// Adds [`STALE_HEADER`] to the responses of an isolated or lagging node.
fn add_stale_header(driver: Arc<Driver>) -> impl Fn(Response) -> Response + Clone {
    move |mut response| {
        if let Some(since) = driver.lifecycle().stale_since() {
            let ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
            response.headers_mut().insert(STALE_HEADER, ms.into());
        }
        response
    }
}
