//! Ends open streams when their key is deleted or expires, or their token, session or certificate
//! is revoked.
//!
//! A desk's stream also ends when its session expires or is idle.
//! A widget's stream also ends when the website's token or the link expires. All clients' streams
//! end when the node is removed, its state differs from the majority's, or another cluster replaces
//! its cluster.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use http_body::Frame;
use meridian_core::limits::TIME_MAX;
use meridian_core::model::access::Secret;
use meridian_core::state::State;
use meridian_engine::driver::{Driver, WriteError};
use meridian_engine::subscriptions::ChangeSignal;
use meridian_identity::credentials::AccessRole;
use meridian_identity::credentials::sessions::StaffSession;
use meridian_identity::credentials::tokens::{self, Credential};
use meridian_rpc::status::unauthenticated;
use meridian_time::UtcTime;
use meridian_tls::Identity;
use tokio::time::sleep;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::codegen::http::{HeaderMap, Request, header};

use super::certificates::{certificate_revoked, is_revoked};
use super::methods::{is_about_nodes, is_status, is_stream};
use super::widget::WidgetVisit;
use super::{Principal, parse_bearer};

/// Longest time between two checks of a desk's session, or of a key with an expiry. No command
/// announces that either has lapsed, and the cluster's time can jump.
const CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// Ends a stream that may no longer stay open.
#[derive(Clone)]
pub(crate) struct StreamGuard {
    driver: Arc<Driver>,
    /// `None` if the cluster cannot revoke the caller's credentials.
    proof: Option<StreamProof>,
    /// The certificate of the stream's connection, if it has one.
    certificate: Option<Arc<Identity>>,
    ends_on_removal: bool,
    ends_on_divergence: bool,
    /// False for an operator's stream that a superseded node has admitted.
    ends_on_succession: bool,
}

#[derive(Clone)]
enum StreamProof {
    /// The token is verified for the time `opened`, so a wallboard's stream outlasts its session.
    /// It does not outlast its key.
    Bearer {
        token: String,
        opened: UtcTime,
        /// The user name, if the token is a wallboard's session.
        name: Option<String>,
    },
    /// The token of a desk's session, and its user name.
    Session { token: String, name: String },
    /// An OIDC token of this person, and the log index at the stream's start.
    Person { name: String, index: u64 },
    /// A chat token or a widget's visit, and the signing secret at the stream's start.
    Visitor {
        secret: Option<Secret>,
        expiry: Option<UtcTime>,
    },
}

impl StreamGuard {
    /// Returns `None` unless the request opens a stream.
    pub(crate) fn from_request(driver: &Arc<Driver>, request: &Request<Body>) -> Option<Self> {
        let path = request.uri().path();
        is_stream(path).then(|| Self {
            driver: driver.clone(),
            proof: StreamProof::from_request(driver, request),
            certificate: request.extensions().get::<Arc<Identity>>().cloned(),
            ends_on_removal: !is_status(path),
            ends_on_divergence: !is_about_nodes(path),
            ends_on_succession: !is_about_nodes(path) && !driver.lifecycle().is_superseded(),
        })
    }

    /// Wraps a gRPC body, so that it ends with a status once the stream may not stay open.
    pub(crate) fn guard_body(self, body: Body) -> Body {
        Body::new(RevocableBody(Some((body, self.wait_end().boxed()))))
    }

    async fn wait_end(self) -> Status {
        tokio::select! {
            biased;
            () = self.driver.lifecycle().wait_removed(), if self.ends_on_removal => {
                WriteError::Removed.into()
            }
            () = self.driver.lifecycle().wait_diverged(), if self.ends_on_divergence => {
                WriteError::Diverged.into()
            }
            () = self.driver.lifecycle().wait_superseded(true), if self.ends_on_succession => {
                WriteError::Superseded.into()
            }
            () = self.wait_certificate_revoked() => certificate_revoked(),
            () = self.wait_revoked() => {
                unauthenticated("the token was revoked or has expired: get a new one")
            }
        }
    }

    async fn wait_certificate_revoked(&self) {
        let Some(certificate) = &self.certificate else {
            return std::future::pending().await;
        };

        let mut changes = self.driver.subscriptions().subscribe_credentials();
        while !is_revoked(certificate, &self.driver.state()) {
            // The driver owns the sender.
            let _ = changes.changed().await;
        }
    }

    async fn wait_revoked(&self) {
        let Some(proof) = &self.proof else {
            return std::future::pending().await;
        };

        let subscriptions = self.driver.subscriptions();
        let mut changes = subscriptions.subscribe_credentials();
        let own_changes = match proof.find_user_name() {
            Some(name) => subscriptions.subscribe_sessions(name.to_owned()),
            None => ChangeSignal::default(),
        };

        while proof.is_valid(&self.driver) {
            // The driver owns the sender.
            tokio::select! {
                _ = changes.changed() => {}
                () = own_changes.notified() => {}
                () = proof.wait_expired(&self.driver) => return,
            }
        }
    }
}

impl StreamProof {
    /// Returns `None` unless the caller has proved itself with a token that the cluster can revoke.
    fn from_request(driver: &Driver, request: &Request<Body>) -> Option<Self> {
        let principal = request.extensions().get::<Arc<Principal>>()?;
        let secret = driver.state().keyring().token_secret();
        let header = request.headers().get(header::AUTHORIZATION);

        Some(match header.and_then(parse_bearer) {
            Some(token) if tokens::is_chat_token(token) => Self::Visitor {
                secret,
                expiry: None,
            },
            Some(token) if tokens::is_cluster_token(token) => Self::from_token(driver, token),
            Some(_) => Self::Person {
                name: principal.name.clone(),
                index: driver.state().meta().index,
            },
            None => Self::Visitor {
                secret,
                expiry: request
                    .extensions()
                    .get::<Arc<WidgetVisit>>()?
                    .find_expiry(),
            },
        })
    }

    /// Returns the proof of an API key or a session. A wallboard's stream outlasts its session.
    fn from_token(driver: &Driver, token: &str) -> Self {
        let opened = driver.now();
        let session = StaffSession::verify(token, &driver.state(), opened);
        let token = token.to_owned();

        match session {
            Some(StaffSession { name, role, .. }) if role != AccessRole::Wallboard.as_str() => {
                Self::Session { token, name }
            }
            session => Self::Bearer {
                token,
                opened,
                name: session.map(|session| session.name),
            },
        }
    }

    /// Returns the person whose sign-ins and sign-outs can end this proof.
    fn find_user_name(&self) -> Option<&str> {
        match self {
            Self::Session { name, .. } | Self::Person { name, .. } => Some(name),
            Self::Bearer { name, .. } => name.as_deref(),
            Self::Visitor { .. } => None,
        }
    }

    fn is_valid(&self, driver: &Driver) -> bool {
        let now = driver.now();
        let state = driver.state();
        match self {
            Self::Session { token, .. } => tokens::verify_token(token, &state, now).is_some(),
            Self::Bearer { token, opened, .. } => {
                find_key_expiry(token, &state, *opened).is_some_and(|expiry| now < expiry)
            }
            Self::Person { name, index } => {
                let revoked = state.keyring().revoked_sessions().get(name);
                revoked.is_none_or(|revoked| revoked.before_index <= *index)
            }
            Self::Visitor { secret, .. } => *secret == state.keyring().token_secret(),
        }
    }

    async fn wait_expired(&self, driver: &Driver) {
        let (token, verified_at) = match self {
            Self::Session { token, .. } => (token, driver.now()),
            Self::Bearer { token, opened, .. } => (token, *opened),
            Self::Visitor {
                expiry: Some(expiry),
                ..
            } => return sleep(expiry.since(driver.now()).to_std()).await,
            Self::Visitor { .. } | Self::Person { .. } => return std::future::pending().await,
        };

        let Some(expiry) = find_key_expiry(token, &driver.state(), verified_at) else {
            return;
        };
        // A website's key may have thousands of streams, which need no timer.
        if expiry >= TIME_MAX && matches!(self, Self::Bearer { .. }) {
            return std::future::pending().await;
        }

        while self.is_valid(driver) {
            sleep(expiry.since(driver.now()).to_std().min(CHECK_INTERVAL)).await;
        }
    }
}

/// Returns the expiry of the API key behind a token, or [`TIME_MAX`] if there is no such key.
/// Returns `None` if the token is not valid at the time `at`.
fn find_key_expiry(token: &str, state: &State, at: UtcTime) -> Option<UtcTime> {
    Some(match tokens::verify_token(token, state, at)? {
        Credential::Key(key) => key.until,
        Credential::Node(_) | Credential::Chat(_) | Credential::Session(_) => TIME_MAX,
    })
}

/// A body and the wait for its revocation. `None` after the revocation.
struct RevocableBody(Option<(Body, BoxFuture<'static, Status>)>);

impl http_body::Body for RevocableBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some((body, revoked)) = &mut self.0 else {
            return Poll::Ready(None);
        };
        let Poll::Ready(status) = revoked.poll_unpin(cx) else {
            return Pin::new(body).poll_frame(cx);
        };
        self.0 = None;
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers)?;
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(|(body, _)| body.is_end_stream())
    }
}
