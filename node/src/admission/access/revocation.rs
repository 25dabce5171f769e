//! Ends open streams when their key is deleted or their token is revoked.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, header};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http_body::Frame;
use meridian_routing::ids::Millis;

use super::methods::is_stream;
use super::parse_bearer;
use crate::base::credentials::tokens;
use crate::base::status::unauthenticated;
use crate::engine::driver::Driver;

/// The token with which a stream was opened.
#[derive(Clone)]
pub(super) struct StreamToken {
    driver: Arc<Driver>,
    token: String,
    /// The token is verified for this time, so its expiry does not end the stream.
    opened: Millis,
}

impl StreamToken {
    /// Returns `None` unless the request opens a stream with a token that the cluster can revoke.
    pub(super) fn from_request(driver: &Arc<Driver>, request: &Request) -> Option<Self> {
        let token = parse_bearer(request.headers().get(header::AUTHORIZATION)?)?;
        (is_stream(request.uri().path()) && tokens::is_cluster_token(token)).then(|| Self {
            driver: driver.clone(),
            token: token.to_owned(),
            opened: driver.now(),
        })
    }

    /// Wraps a gRPC body, so that it ends with UNAUTHENTICATED after a revocation.
    pub(super) fn guard_body(self, body: Body) -> Body {
        Body::new(RevocableBody(Some((body, self.wait_revoked().boxed()))))
    }

    async fn wait_revoked(self) {
        let mut changes = self.driver.subscriptions().subscribe_credentials();
        while tokens::verify_token(&self.token, &self.driver.state(), self.opened).is_some() {
            // The driver owns the sender.
            let _ = changes.changed().await;
        }
    }
}

/// A body and the wait for its revocation. `None` after the revocation.
struct RevocableBody(Option<(Body, BoxFuture<'static, ()>)>);

impl http_body::Body for RevocableBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Some((body, revoked)) = &mut self.0 else {
            return Poll::Ready(None);
        };
        if revoked.poll_unpin(cx).is_pending() {
            return Pin::new(body).poll_frame(cx);
        }
        self.0 = None;
        let mut trailers = HeaderMap::new();
        unauthenticated("the token was revoked: get a new one")
            .add_header(&mut trailers)
            .map_err(axum::Error::new)?;
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(|(body, _)| body.is_end_stream())
    }
}
