//! The connections, the retry settings and the stop signal of the simulated clients.

use std::future::{pending, poll_fn};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, StreamBody};
use meridian_client::NodeRotation;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::Channel;

use super::browser::Browser;
use super::calls::CallCounter;
use super::operator::OperatorChannel;

/// Time limit for one call. Meanwhile the node itself retries across leader changes.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause before the next node is tried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The nodes of a simulated client.
pub type ClientRotation = NodeRotation<ClientChannel>;

/// A simulated client's way to a node.
#[derive(Clone)]
pub struct ClientChannel {
    route: Route,
    /// The times at which the client's network drops all calls, in order.
    cuts: Arc<[Instant]>,
}

/// The protocol of a simulated client.
#[derive(Clone)]
pub enum Route {
    /// gRPC over a connection that other clients share, as behind a gateway.
    Grpc(OperatorChannel, CallCounter),
    /// The pages' protocol, over the person's own connection.
    Browser(Arc<Browser>),
}

/// Returns the rotation of a simulated client over `channels`, nearest first.
pub fn build_rotation(channels: Vec<Channel>) -> ClientRotation {
    let routes = channels
        .into_iter()
        .map(|channel| OperatorChannel::new(channel, None))
        .map(|channel| Route::Grpc(channel, CallCounter::default()));
    rotate_routes(routes, &Arc::default())
}

/// Returns the rotation over `routes` of a client that loses its network at the times `cuts`.
///
/// The pause grows only under overload, so that latencies measure the cluster and not the backoff.
pub fn rotate_routes(
    routes: impl IntoIterator<Item = Route>,
    cuts: &Arc<[Instant]>,
) -> ClientRotation {
    let channels = routes.into_iter().map(|route| ClientChannel {
        route,
        cuts: cuts.clone(),
    });
    NodeRotation::new(channels.collect())
        .with_attempt_timeout(CALL_TIMEOUT)
        .with_backoff(RETRY_DELAY, RETRY_DELAY)
}

impl ClientChannel {
    async fn send_call(self, call: Request<Body>) -> Result<Response<Body>, Status> {
        let now = Instant::now();
        let past = self.cuts.partition_point(|at| *at <= now);
        let response = async {
            match self.route {
                Route::Grpc(channel, counter) => send_counted(channel, &counter, call).await,
                Route::Browser(browser) => browser.send_call(call, past).await,
            }
        };
        let Some(&cut_at) = self.cuts.get(past) else {
            return response.await;
        };

        let response = timeout_at(cut_at, response)
            .await
            .map_err(|_| cut_error())??;
        Ok(response.map(|body| cut_body(body, cut_at)))
    }
}

impl Service<Request<Body>> for ClientChannel {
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

/// Sends one gRPC call, and counts its response.
async fn send_counted(
    channel: OperatorChannel,
    counter: &CallCounter,
    call: Request<Body>,
) -> Result<Response<Body>, Status> {
    let response = channel.send_call(call).await?;
    counter.count_response(Status::from_header_map(response.headers()).as_ref());
    Ok(response)
}

/// Sends one HTTP/2 request.
pub(super) async fn send_request(
    mut channel: Channel,
    request: Request<Body>,
) -> Result<Response<Body>, Status> {
    let response = async {
        poll_fn(|context| channel.poll_ready(context)).await?;
        channel.call(request).await
    };
    response
        .await
        .map_err(|error| Status::from_error(error.into()))
}

/// Wraps a body so that it fails at `cut_at`.
fn cut_body(body: Body, cut_at: Instant) -> Body {
    let frames = stream::try_unfold(body, move |mut body| async move {
        let frame = timeout_at(cut_at, body.frame())
            .await
            .map_err(|_| cut_error())?;
        Ok::<_, Status>(frame.transpose()?.map(|frame| (frame, body)))
    });
    Body::new(StreamBody::new(frames.fuse()))
}

fn cut_error() -> Status {
    Status::unavailable("the scenario has cut the connection")
}

/// The time between two visitors who leave at the end of a run.
const LEAVING_GAP: Duration = Duration::from_millis(20);
/// Maximum time over which the visitors leave. A larger crowd leaves faster.
const LEAVING_TIME_MAX: Duration = Duration::from_secs(120);

/// Signals the end of a run.
#[derive(Clone)]
pub struct RunEnd {
    /// The time at which the shifts end, and visitors begin to leave their chats.
    pub leave_at: Instant,
    /// The time after `leave_at` over which the visitors leave.
    leaving_time: Arc<Mutex<Duration>>,
    stop: watch::Receiver<bool>,
    interrupt: Option<watch::Receiver<bool>>,
}

impl RunEnd {
    /// Creates the signal and the sender that stops all clients.
    pub fn new(leave_at: Instant) -> (watch::Sender<bool>, Self) {
        let (sender, stop) = watch::channel(false);
        let run_end = Self {
            leave_at,
            leaving_time: Arc::default(),
            stop,
            interrupt: None,
        };
        (sender, run_end)
    }

    /// Makes visitors leave and agents sign off early, once `interrupt` is true.
    pub fn with_interrupt(mut self, interrupt: watch::Receiver<bool>) -> Self {
        self.interrupt = Some(interrupt);
        self
    }

    /// Returns true if the run was interrupted.
    pub fn is_interrupted(&self) -> bool {
        self.interrupt.as_ref().is_some_and(|flag| *flag.borrow())
    }

    /// Waits until `at`, or until the run is interrupted.
    pub fn wait_until(&self, at: Instant) -> impl Future<Output = ()> + Send + use<> {
        let interrupt = self.interrupt.clone();
        async move {
            tokio::select! {
                () = sleep_until(at) => {}
                () = wait_interrupt(interrupt) => {}
            }
        }
    }

    /// Spreads the leaving of this many visitors, and returns the time by which all have left.
    ///
    /// Each one causes several writes. In one instant, they would be a flood that the scenario
    /// has not asked for, and its failed calls would count against the cluster.
    pub(crate) fn spread_leaving(&self, visitors: usize) -> Instant {
        let gaps = u32::try_from(visitors).unwrap_or(u32::MAX);
        let leaving_time = (LEAVING_GAP * gaps).min(LEAVING_TIME_MAX);
        *self.leaving_time.lock() = leaving_time;
        self.leave_at + leaving_time
    }

    /// Waits until the visitor with this number must leave, or until the run is interrupted.
    pub(super) async fn wait_to_leave(&self, number: u64) {
        // The size of the crowd is known only then.
        self.wait_until(self.leave_at).await;

        // Steps of the golden ratio spread any range of numbers evenly.
        let share = (number as f64 * 0.618_034).fract();
        let delay = self.leaving_time.lock().mul_f64(share);
        self.wait_until(self.leave_at + delay).await;
    }

    /// Waits for the stop signal.
    pub async fn stopped(&mut self) {
        // A dropped sender also stops the clients.
        let _ = self.stop.wait_for(|stop| *stop).await;
    }
}

async fn wait_interrupt(interrupt: Option<watch::Receiver<bool>>) {
    if let Some(mut interrupt) = interrupt {
        let is_set = interrupt.wait_for(|is_set| *is_set).await.is_ok();
        if is_set {
            return;
        }
    }
    pending::<()>().await;
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use futures::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_crowd_leaves_evenly_and_within_a_limit() {
        for (visitors, seconds) in [(10, 1), (1_000, 20), (12_000, 120)] {
            let (_stop, run_end) = RunEnd::new(Instant::now() + Duration::from_secs(5));
            let all_left_at = run_end.spread_leaving(visitors);
            let leavers = (0..visitors as u64).map(async |number| {
                run_end.wait_to_leave(number).await;
                Instant::now()
            });

            let mut per_second = BTreeMap::<u64, usize>::new();
            for left_at in join_all(leavers).await {
                assert!((run_end.leave_at..=all_left_at).contains(&left_at));
                let second = (left_at - run_end.leave_at).as_secs();
                *per_second.entry(second.min(seconds - 1)).or_default() += 1;
            }
            let mean = visitors / seconds as usize;
            let is_even = per_second.values().all(|count| count.abs_diff(mean) <= 5);
            assert!(is_even, "{visitors}: {per_second:?}");
        }
    }
}
