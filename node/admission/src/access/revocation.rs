//! Ends open streams when their key is deleted, or their token or session is revoked.
//!
//! A widget's stream also ends when the website's token or the link expires.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, header};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http_body::Frame;
use meridian_base::credentials::tokens;
use meridian_base::status::unauthenticated;
use meridian_engine::driver::Driver;
use meridian_routing::ids::Millis;
use meridian_routing::model::access::Secret;
use tokio::time::sleep;
use tonic::Status;

use super::methods::is_stream;
use super::widget::WidgetVisit;
use super::{Principal, parse_bearer};

/// The token with which a stream was opened.
#[derive(Clone)]
pub(super) struct StreamToken {
    driver: Arc<Driver>,
    proof: StreamProof,
}

#[derive(Clone)]
enum StreamProof {
    /// The token is verified for the time `opened`, so its expiry does not end the stream.
    Bearer { token: String, opened: Millis },
    /// An OIDC token of this person, and the log index at the stream's start.
    Person { name: String, index: u64 },
    /// A chat token or a widget's visit, and the signing secret at the stream's start.
    Visitor {
        secret: Option<Secret>,
        expiry: Option<Millis>,
    },
}

impl StreamToken {
    /// Returns `None` unless the request opens a stream with a token that the cluster can revoke.
    pub(super) fn from_request(driver: &Arc<Driver>, request: &Request) -> Option<Self> {
        if !is_stream(request.uri().path()) {
            return None;
        }

        let secret = driver.state().keyring().token_secret();
        let header = request.headers().get(header::AUTHORIZATION);
        let proof = match header.and_then(parse_bearer) {
            Some(token) if tokens::is_chat_token(token) => StreamProof::Visitor {
                secret,
                expiry: None,
            },
            Some(token) if tokens::is_cluster_token(token) => StreamProof::Bearer {
                token: token.to_owned(),
                opened: driver.now(),
            },
            Some(_) => StreamProof::Person {
                name: request.extensions().get::<Arc<Principal>>()?.name.clone(),
                index: driver.state().meta().index,
            },
            None => StreamProof::Visitor {
                secret,
                expiry: request
                    .extensions()
                    .get::<Arc<WidgetVisit>>()?
                    .find_expiry(),
            },
        };
        Some(Self {
            driver: driver.clone(),
            proof,
        })
    }

    /// Wraps a gRPC body, so that it ends with UNAUTHENTICATED after a revocation.
    pub(super) fn guard_body(self, body: Body) -> Body {
        let revoked = self
            .wait_revoked()
            .map(|()| unauthenticated("the token was revoked or has expired: get a new one"));
        end_body_with(body, revoked.boxed())
    }

    async fn wait_revoked(self) {
        let mut changes = self.driver.subscriptions().subscribe_credentials();
        while self.is_valid() {
            // The driver owns the sender.
            tokio::select! {
                _ = changes.changed() => {}
                () = self.wait_expired() => return,
            }
        }
    }

    fn is_valid(&self) -> bool {
        let state = self.driver.state();
        match &self.proof {
            StreamProof::Bearer { token, opened } => {
                tokens::verify_token(token, &state, *opened).is_some()
            }
            StreamProof::Person { name, index } => {
                let revoked = state.keyring().revoked_sessions().get(name);
                revoked.is_none_or(|revoked| revoked.before_index <= *index)
            }
            StreamProof::Visitor { secret, .. } => *secret == state.keyring().token_secret(),
        }
    }

    async fn wait_expired(&self) {
        let StreamProof::Visitor {
            expiry: Some(expiry),
            ..
        } = self.proof
        else {
            return std::future::pending().await;
        };

        let left = u64::try_from(expiry - self.driver.now()).unwrap_or(0);
        sleep(Duration::from_millis(left)).await;
    }
}

/// Wraps a gRPC body, so that it ends with the status of `end` once that is ready.
pub(super) fn end_body_with(body: Body, end: BoxFuture<'static, Status>) -> Body {
    Body::new(RevocableBody(Some((body, end))))
}

/// A body and the wait for its revocation. `None` after the revocation.
struct RevocableBody(Option<(Body, BoxFuture<'static, Status>)>);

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
        let Poll::Ready(status) = revoked.poll_unpin(cx) else {
            return Pin::new(body).poll_frame(cx);
        };
        self.0 = None;
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers).map_err(axum::Error::new)?;
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(|(body, _)| body.is_end_stream())
    }
}
