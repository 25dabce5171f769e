//! Answers the probes of a node that waits before it starts.

use std::convert::Infallible;
use std::future::{pending, ready};
use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_admission::ingress::PerAddressLimit;
use meridian_admission::ingress::connection_limiter::accept_clients;
use meridian_admission::ingress::proxies::TrustedProxies;
use meridian_admission::ingress::serve::serve_http;
use meridian_environment::env::Connections;
use meridian_environment::tls::{ListenerKind, Tls};
use tokio::sync::watch;
use tonic::service::Routes;

use super::METRICS_CONNECTIONS_MAX;

/// Serves a green `/healthz`, and a `/readyz` that fails with `reason`, until it is dropped.
///
/// It serves no metrics, so that alerts count the node as down.
pub fn serve_waiting_probes(
    connections: Connections,
    tls: Option<Arc<Tls>>,
    reason: watch::Receiver<String>,
) -> BoxFuture<'static, Infallible> {
    let listener = (ListenerKind::Metrics, tls);
    let proxies = TrustedProxies::new(&[]);
    let connections = accept_clients(connections, METRICS_CONNECTIONS_MAX, proxies, listener);

    let explain = move || {
        let text = format!("not ready: {}\n", *reason.borrow());
        ready((StatusCode::SERVICE_UNAVAILABLE, text))
    };
    let app = Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(explain));

    let served = async move {
        let limit = PerAddressLimit::new(METRICS_CONNECTIONS_MAX);
        serve_http(Routes::from(app), connections, limit, None, pending()).await;
        pending::<Infallible>().await
    };
    served.boxed()
}
