//! Takes a call through all its checks, in order, and passes it to its service.

use std::convert::Infallible;
use std::sync::Arc;

use meridian_engine::driver::Driver;
use meridian_rpc::protocol::STALE_HEADER;
use meridian_telemetry::metrics::MeasuredCall;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tracing::Instrument as _;

use crate::access::AccessControl;
use crate::access::revocation::StreamGuard;
use crate::ingress::calls::CallLimits;
use crate::ingress::lists::limit_lists;
use crate::ingress::serve::hold_until_sent;
use crate::ingress::{Permit, reject_excess_chat};
use crate::registry::RouteTable;

/// Admits the calls of all client protocols.
pub struct Admission {
    /// The node's driver.
    pub driver: Arc<Driver>,
    /// The limits that apply before authentication.
    pub limits: CallLimits,
    /// Converts a JSON request to gRPC. The limits must see the body first, as it arrives.
    pub transcode: fn(Request<Body>) -> Request<Body>,
    /// Checks each caller.
    pub access: Arc<AccessControl>,
    /// The services and the routes of the features.
    pub routes: RouteTable,
}

impl Admission {
    /// Limits, measures and serves a call. A rejection is a response with a gRPC status.
    pub async fn serve_call(
        self: Arc<Self>,
        request: Request<Body>,
    ) -> Result<Response<Body>, Infallible> {
        if let Some(response) = reject_excess_chat(self.driver.write_queue(), &request) {
            return Ok(response);
        }
        let (request, permit) = match self.limits.admit_call(request) {
            Ok(admitted) => admitted,
            Err(status) => return Ok(status.into_http()),
        };

        let call = MeasuredCall::start(&request);
        let served = self.call_service((self.transcode)(request), permit);
        let served = served.instrument(call.span.clone()).await;
        let mut response = served.unwrap_or_else(Status::into_http);

        if let Some(since) = self.driver.lifecycle().stale_since() {
            let ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
            response.headers_mut().insert(STALE_HEADER, ms.into());
        }
        call.finish(response.headers());
        Ok(response)
    }

    /// Calls the service if the caller may. The response holds the permits until it is sent.
    async fn call_service(
        &self,
        mut request: Request<Body>,
        permit: Permit,
    ) -> Result<Response<Body>, Status> {
        if let Some(principal) = self.access.authorize(&request)? {
            request.extensions_mut().insert(Arc::new(principal));
        }
        let guard = StreamGuard::from_request(&self.driver, &request);
        let visitor_permit = self.access.visitor_calls.admit_call(request.extensions())?;

        // Guard both directions: an agent could stop reading, and still send actions.
        if let Some(guard) = guard.clone() {
            request = request.map(|body| guard.guard_body(body));
        }
        let Ok(mut response) = self.routes.call_route(limit_lists(request)).await;
        if let Some(guard) = guard {
            response = response.map(|body| guard.guard_body(body));
        }

        Ok(response.map(|body| hold_until_sent((permit, visitor_permit), body)))
    }
}
