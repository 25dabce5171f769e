//! The connections that carry the operator's identity.

use std::task::{Context, Poll};

use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::header::AUTHORIZATION;
use tonic::codegen::http::{HeaderValue, Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Channel;

use super::connection::send_request;

/// A connection whose calls act as the operator, unless they bring a credential of their own.
///
/// A client certificate behaves like that by itself, and this type makes a token do the same. A run
/// therefore meets the same roles and limits with either. Browsers have their own connections.
#[derive(Clone)]
pub struct OperatorChannel {
    channel: Channel,
    authorization: Option<HeaderValue>,
}

impl OperatorChannel {
    /// Wraps a connection. `authorization` is the header with the operator's token, if any.
    pub fn new(channel: Channel, authorization: Option<AsciiMetadataValue>) -> Self {
        let authorization = authorization.map(|value| {
            let header = HeaderValue::from_bytes(value.as_encoded_bytes());
            let mut header = header.expect("metadata is a valid header");
            header.set_sensitive(true);
            header
        });
        Self {
            channel,
            authorization,
        }
    }

    pub(super) async fn send_call(self, mut call: Request<Body>) -> Result<Response<Body>, Status> {
        if let Some(header) = self.authorization {
            call.headers_mut().entry(AUTHORIZATION).or_insert(header);
        }
        send_request(self.channel, call).await
    }
}

impl Service<Request<Body>> for OperatorChannel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<Response<Body>, Status>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, call: Request<Body>) -> Self::Future {
        Box::pin(self.clone().send_call(call))
    }
}
