//! What no connection does to what two nodes say to each other, and a network, a proxy or a retry may: calls come late, so
//! that later ones overtake them, and what they carry comes again, as a call of its own whose answer nobody hears, when whoever
//! sent it may be long gone. Single calls are lost, and answers to what was carried out, while the connection stands. It stands beside
//! the node that is called, as a host of its own.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http_body_util::{BodyExt as _, BodyStream, Full, StreamBody};
use meridian_node::env::{IncomingConnection, Network as _};
use meridian_node::raft::peers;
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

use crate::net::Side;

/// How many of all calls come late.
const LATE: f64 = 0.05;
/// By so much at most: longer than a way there and back, shorter than what makes a leader look dead.
const LATE_MS_MAX: u64 = 300;
/// How many of all calls are lost on their way, and of all pieces of answers, with the rest of the answer.
const LOST: f64 = 0.005;
/// How many of all messages come again.
const AGAIN: f64 = 0.03;
/// A snapshot is one of a few, and comes again more often than not.
const SNAPSHOT_AGAIN: f64 = 0.6;
/// What comes again does so after a time below 1 ms, or twice that, and so on, as many times at most: 16 s.
const AGAIN_DOUBLED_MAX: u32 = 14;
/// For so long whoever is asked again may take to answer.
const HEARD_OUT: Duration = Duration::from_secs(30);

/// Decides what comes late, what is lost and what comes again, for as long as it is on. Clones are the same one.
#[derive(Clone)]
pub struct Mixer(Arc<Mutex<Mixed>>);

struct Mixed {
    random: ChaCha8Rng,
    on: bool,
    lost: u64,
    again: BTreeMap<String, u64>,
}

impl Mixer {
    /// One that is on.
    pub fn new(random: ChaCha8Rng) -> Self {
        Self(Arc::new(Mutex::new(Mixed {
            random,
            on: true,
            lost: 0,
            again: BTreeMap::new(),
        })))
    }

    /// From now on everything comes as it was sent, and once.
    pub fn stop(&self) {
        self.0.lock().on = false;
    }

    /// How many calls and answers were lost so far.
    pub fn lost(&self) -> u64 {
        self.0.lock().lost
    }

    /// What came again so far, by method.
    pub fn again(&self) -> BTreeMap<String, u64> {
        self.0.lock().again.clone()
    }

    fn late(&self) -> Duration {
        let mut mixed = self.0.lock();
        if !mixed.on || !mixed.random.random_bool(LATE) {
            return Duration::ZERO;
        }
        Duration::from_millis(mixed.random.random_range(0..LATE_MS_MAX))
    }

    /// Whether a call is lost, or an answer.
    fn loses(&self) -> bool {
        let mut mixed = self.0.lock();
        let lost = mixed.on && mixed.random.random_bool(LOST);
        mixed.lost += u64::from(lost);
        lost
    }

    /// After what time something comes again, if it does.
    fn comes_again(&self, chance: f64) -> Option<Duration> {
        let mut mixed = self.0.lock();
        if !mixed.on || !mixed.random.random_bool(chance) {
            return None;
        }
        let most = 1_000 << mixed.random.random_range(0..=AGAIN_DOUBLED_MAX);
        Some(Duration::from_micros(mixed.random.random_range(0..most)))
    }

    /// Counts what comes again now; `false` if nothing does any more.
    fn counts(&self, path: &str) -> bool {
        let mut mixed = self.0.lock();
        let method = path.rsplit('/').next().unwrap_or(path);
        if mixed.on {
            *mixed.again.entry(method.to_owned()).or_default() += 1;
        }
        mixed.on
    }
}

/// Passes calls on.
#[derive(Clone)]
struct Relay {
    mixer: Mixer,
    to: Channel,
}

/// Passes on what comes over a connection to whoever listens at an address, which `beside` reaches, until it ends.
pub async fn relay(mixer: Mixer, from: DuplexStream, beside: Side, address: SocketAddr) {
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let to = beside.connect(endpoint.expect("an address is a URI"));
    let one = tokio_stream::once(Ok::<_, std::io::Error>(IncomingConnection::new(from)));
    let server = peers::server().add_service(Relay { mixer, to });
    // A connection that breaks is no news here: whoever called hears of it.
    let _ = server.serve_with_incoming(one).await;
}

impl Relay {
    async fn pass(self, request: http::Request<Body>) -> Result<http::Response<Body>, Status> {
        sleep(self.mixer.late()).await;
        if self.mixer.loses() {
            return Err(lost());
        }
        let (head, body) = request.into_parts();
        let body = if head.uri.path().ends_with("/Snapshot") {
            // Its parts are nothing without each other.
            let parts = body.collect().await?.to_bytes();
            self.again(SNAPSHOT_AGAIN, &head, &parts);
            Body::new(Full::new(parts))
        } else {
            let (relay, head) = (self.clone(), head.clone());
            let mut carried = Vec::new();
            Body::new(body.map_frame(move |frame| {
                carried.extend_from_slice(frame.data_ref().map_or(&[][..], |data| &data[..]));
                while let Some(length) = first_message(&carried) {
                    relay.again(AGAIN, &head, &carried[..length]);
                    carried.drain(..length);
                }
                frame
            }))
        };
        let passed = self.to.oneshot(http::Request::from_parts(head, body));
        let answer = passed
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let mixer = self.mixer;
        Ok(answer.map(|body| {
            let pieces = BodyStream::new(body).map(move |piece| match mixer.loses() {
                true => Err(lost()),
                false => piece,
            });
            Body::new(StreamBody::new(pieces))
        }))
    }

    /// Has something come again, by chance.
    fn again(&self, chance: f64, head: &http::request::Parts, message: &[u8]) {
        let Some(after) = self.mixer.comes_again(chance) else {
            return;
        };
        let body = Body::new(Full::from(message.to_vec()));
        let request = http::Request::from_parts(head.clone(), body);
        let relay = self.clone();
        tokio::spawn(async move {
            sleep(after).await;
            if relay.mixer.counts(request.uri().path())
                && let Ok(answer) = relay.to.oneshot(request).await
            {
                // Nobody hears it, but whoever hung up would take back what is asked.
                let _ = timeout(HEARD_OUT, answer.into_body().collect()).await;
            }
        });
    }
}

fn lost() -> Status {
    Status::unavailable("lost on its way")
}

/// How long the first message is with what stands before it, once it is there as a whole.
fn first_message(carried: &[u8]) -> Option<usize> {
    // gRPC: whether it is compressed, and its length.
    let length = carried.get(1..5)?.try_into().ok()?;
    let whole = 5 + u32::from_be_bytes(length) as usize;
    (carried.len() >= whole).then_some(whole)
}

impl NamedService for Relay {
    const NAME: &'static str = "meridian.peer.v1.Peer";
}

impl Service<http::Request<Body>> for Relay {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let passed = self.clone().pass(request);
        Box::pin(async move { Ok(passed.await.unwrap_or_else(Status::into_http)) })
    }
}
