//! Injects faults between nodes: delay, reordering, duplication and loss of single messages.
//!
//! The connection stays open. A duplicate is a separate call whose response is discarded, and may
//! outlive its sender. The proxy runs as its own host next to the callee.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http_body_util::{BodyExt as _, BodyStream, Full, StreamBody};
use meridian_environment::env::{IncomingConnection, Network as _};
use meridian_raft::peers;
use parking_lot::Mutex;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::io::DuplexStream;
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt as _;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::NamedService;
use tonic::transport::{Channel, Endpoint};
use tower::ServiceExt as _;

use crate::net::HostNetwork;

/// The fraction of calls that are delayed.
const DELAY_RATE: f64 = 0.05;
/// The maximum delay: longer than a round trip, shorter than the election timeout.
const DELAY_MS_MAX: u64 = 300;
/// The fraction of calls and response frames that are lost. A lost frame ends the response.
const LOSS_RATE: f64 = 0.005;
/// The fraction of messages that are duplicated.
const DUPLICATE_RATE: f64 = 0.03;
/// The fraction of snapshots that are duplicated. It is high because snapshots are rare.
const SNAPSHOT_DUPLICATE_RATE: f64 = 0.6;
/// A duplicate's delay is below 2^n ms, for a random n up to this value (16 s).
const DUPLICATE_DELAY_LOG2_MAX: u32 = 14;
/// Time limit for the response to a duplicate.
const DUPLICATE_TIMEOUT: Duration = Duration::from_secs(30);

/// Chooses the messages to delay, drop or duplicate. Clones share their state.
#[derive(Clone)]
pub struct MessageFaults(Arc<Mutex<MessageFaultState>>);

struct MessageFaultState {
    random: ChaCha8Rng,
    enabled: bool,
    lost: u64,
    duplicated: BTreeMap<String, u64>,
}

impl MessageFaults {
    /// Creates an enabled injector.
    pub fn new(random: ChaCha8Rng) -> Self {
        Self(Arc::new(Mutex::new(MessageFaultState {
            random,
            enabled: true,
            lost: 0,
            duplicated: BTreeMap::new(),
        })))
    }

    /// Stops injecting faults.
    pub fn stop(&self) {
        self.0.lock().enabled = false;
    }

    /// Returns the number of dropped calls and responses.
    pub fn lost(&self) -> u64 {
        self.0.lock().lost
    }

    /// Returns the number of duplicates, by method.
    pub fn duplicated(&self) -> BTreeMap<String, u64> {
        self.0.lock().duplicated.clone()
    }

    fn sample_delay(&self) -> Duration {
        let mut state = self.0.lock();
        if !state.enabled || !state.random.random_bool(DELAY_RATE) {
            return Duration::ZERO;
        }
        Duration::from_millis(state.random.random_range(0..DELAY_MS_MAX))
    }

    /// Returns true if the next call or response frame is to be dropped.
    fn should_drop(&self) -> bool {
        let mut state = self.0.lock();
        let lost = state.enabled && state.random.random_bool(LOSS_RATE);
        state.lost += u64::from(lost);
        lost
    }

    /// Returns the delay of a duplicate, or `None` if the message is not duplicated.
    fn sample_duplicate_delay(&self, chance: f64) -> Option<Duration> {
        let mut state = self.0.lock();
        if !state.enabled || !state.random.random_bool(chance) {
            return None;
        }
        let most = 1_000 << state.random.random_range(0..=DUPLICATE_DELAY_LOG2_MAX);
        Some(Duration::from_micros(state.random.random_range(0..most)))
    }

    /// Counts a duplicate. Returns false if faults have been stopped.
    fn count_duplicate(&self, path: &str) -> bool {
        let mut state = self.0.lock();
        let method = path.rsplit('/').next().unwrap_or(path);
        if state.enabled {
            *state.duplicated.entry(method.to_owned()).or_default() += 1;
        }
        state.enabled
    }
}

/// Forwards calls and injects faults.
#[derive(Clone)]
struct FaultProxy {
    message_faults: MessageFaults,
    to: Channel,
}

/// Forwards the calls of one connection to `address`, from the host `beside`, until the connection
/// ends.
pub async fn proxy_connection(
    message_faults: MessageFaults,
    from: DuplexStream,
    beside: HostNetwork,
    address: SocketAddr,
) {
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let to = beside.connect(endpoint.expect("an address is a URI"));
    let one = tokio_stream::once(Ok::<_, std::io::Error>(IncomingConnection::new(from)));
    let server = peers::server().add_service(FaultProxy { message_faults, to });
    // The caller notices a broken connection by itself.
    let _ = server.serve_with_incoming(one).await;
}

impl FaultProxy {
    async fn forward_call(
        self,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, Status> {
        sleep(self.message_faults.sample_delay()).await;
        if self.message_faults.should_drop() {
            return Err(dropped_status());
        }
        let (head, body) = request.into_parts();
        let body = if head.uri.path().ends_with("/Snapshot") {
            // A snapshot can only be duplicated as a whole.
            let parts = body.collect().await?.to_bytes();
            self.maybe_duplicate(SNAPSHOT_DUPLICATE_RATE, &head, &parts);
            Body::new(Full::new(parts))
        } else {
            let (relay, head) = (self.clone(), head.clone());
            let mut carried = Vec::new();
            Body::new(body.map_frame(move |frame| {
                carried.extend_from_slice(frame.data_ref().map_or(&[][..], |data| &data[..]));
                while let Some(length) = first_message_len(&carried) {
                    relay.maybe_duplicate(DUPLICATE_RATE, &head, &carried[..length]);
                    carried.drain(..length);
                }
                frame
            }))
        };
        let passed = self.to.oneshot(http::Request::from_parts(head, body));
        let answer = passed
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let message_faults = self.message_faults;
        Ok(answer.map(|body| {
            let pieces =
                BodyStream::new(body).map(move |piece| match message_faults.should_drop() {
                    true => Err(dropped_status()),
                    false => piece,
                });
            Body::new(StreamBody::new(pieces))
        }))
    }

    /// Schedules a duplicate with the given probability.
    fn maybe_duplicate(&self, chance: f64, head: &http::request::Parts, message: &[u8]) {
        let Some(after) = self.message_faults.sample_duplicate_delay(chance) else {
            return;
        };
        let body = Body::new(Full::from(message.to_vec()));
        let request = http::Request::from_parts(head.clone(), body);
        let relay = self.clone();
        tokio::spawn(async move {
            sleep(after).await;
            if relay.message_faults.count_duplicate(request.uri().path())
                && let Ok(answer) = relay.to.oneshot(request).await
            {
                // Read the response, because dropping it would cancel the request.
                let _ = timeout(DUPLICATE_TIMEOUT, answer.into_body().collect()).await;
            }
        });
    }
}

fn dropped_status() -> Status {
    Status::unavailable("dropped by fault injection")
}

/// Returns the length of the first message with its prefix, if it is complete.
fn first_message_len(carried: &[u8]) -> Option<usize> {
    // The gRPC prefix is a compression flag and the length.
    let length = carried.get(1..5)?.try_into().ok()?;
    let whole = 5 + u32::from_be_bytes(length) as usize;
    (carried.len() >= whole).then_some(whole)
}

impl NamedService for FaultProxy {
    const NAME: &'static str = "meridian.peer.v1.Peer";
}

impl Service<http::Request<Body>> for FaultProxy {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let passed = self.clone().forward_call(request);
        Box::pin(async move { Ok(passed.await.unwrap_or_else(Status::into_http)) })
    }
}
