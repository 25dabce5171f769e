//! Admits new clients more slowly while a crowded node lags.
//!
//! Every visitor adds work. If tasks wait for seconds, open streams fall silent and reconnect, and
//! that keeps the node overloaded. So newcomers wait, in two places:
//!
//! 1. All connections wait in the kernel's backlog, but only during a long lag. Agents are among
//!    them, and lose their chats if they return late.
//! 2. A widget waits again before its first request, already during a short lag.

use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use tokio::sync::{Mutex, OnceCell};
use tokio::time::{Instant, sleep};
use tonic::codegen::http::Request;

use super::PerAddressLimit;
use super::pings::WIDGET_PREFIX;

/// Open connections or calls from which arrivals are paced. Fewer are not the cause of a lag.
const CROWD: usize = 1_000;
/// The pace of accepts. A handshake is a small part of a visitor's return.
const CONNECTIONS: PaceLimits = PaceLimits {
    batch: 64,
    lag_max: Duration::from_millis(200),
};
/// The pace of the widgets' first requests.
const WIDGETS: PaceLimits = PaceLimits {
    batch: 8,
    lag_max: Duration::from_millis(20),
};
/// The timer whose delay is the lag.
const PROBE: Duration = Duration::from_millis(1);
/// The pause, relative to the excess lag.
const PAUSE_FACTOR: u32 = 10;
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The largest request body that may wait. No budget covers a body until it is read.
const WAITING_BYTES_MAX: u64 = 4 << 10;

/// A line of arrivals, served in order. Clones share the line.
#[derive(Clone)]
pub(super) struct ArrivalPace {
    limits: PaceLimits,
    open: PerAddressLimit,
    /// Arrivals that may pass before the next measurement.
    passes: Arc<Mutex<usize>>,
}

#[derive(Clone, Copy)]
struct PaceLimits {
    /// Arrivals between two measurements.
    batch: usize,
    /// The longest lag without a pause.
    lag_max: Duration,
}

/// Delays the widget requests of one connection, until it has had its turn.
#[derive(Clone)]
pub(super) struct WidgetGate {
    pace: ArrivalPace,
    passed: Arc<OnceCell<()>>,
}

/// Yields `connections`, with pauses while `open` counts a crowd and the runtime lags.
pub(super) fn pace_accepts<T>(
    connections: impl Stream<Item = T>,
    open: PerAddressLimit,
) -> impl Stream<Item = T> {
    let pace = ArrivalPace::new(CONNECTIONS, open);
    connections.then(move |connection| {
        let pace = pace.clone();
        async move {
            pace.wait_turn().await;
            connection
        }
    })
}

impl ArrivalPace {
    /// Creates the line of a listener's widgets. `calls` counts its open calls.
    pub(super) fn for_widgets(calls: PerAddressLimit) -> Self {
        Self::new(WIDGETS, calls)
    }

    fn new(limits: PaceLimits, open: PerAddressLimit) -> Self {
        Self {
            limits,
            open,
            passes: Arc::default(),
        }
    }

    /// Creates the gate of a new connection.
    pub(super) fn create_gate(&self) -> WidgetGate {
        WidgetGate {
            pace: self.clone(),
            passed: Arc::default(),
        }
    }

    async fn wait_turn(&self) {
        if self.open.in_use() < CROWD {
            return;
        }

        let mut passes = self.passes.lock().await;
        if *passes == 0 {
            pause_while_lagging(self.limits.lag_max).await;
            *passes = self.limits.batch;
        }
        *passes -= 1;
    }
}

impl WidgetGate {
    /// Returns true if the request must call [`Self::wait_turn`].
    pub(super) fn applies_to(&self, request: &Request<impl http_body::Body>) -> bool {
        let bytes = request.body().size_hint().upper();
        !self.passed.initialized()
            && request.uri().path().starts_with(WIDGET_PREFIX)
            && bytes.is_some_and(|bytes| bytes <= WAITING_BYTES_MAX)
    }

    /// Waits for the connection's turn. After a cancelled wait, its next request waits again.
    pub(super) async fn wait_turn(&self) {
        self.passed.get_or_init(|| self.pace.wait_turn()).await;
    }
}

async fn pause_while_lagging(lag_max: Duration) {
    let began = Instant::now();
    sleep(PROBE).await;

    let excess = began.elapsed().saturating_sub(lag_max);
    if !excess.is_zero() {
        sleep((excess * PAUSE_FACTOR).min(PAUSE_MAX)).await;
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::{FutureExt as _, poll, stream};

    use super::*;
    use crate::admission::ingress::Permit;

    fn open_calls(count: usize) -> (PerAddressLimit, Vec<Permit>) {
        let open = PerAddressLimit::without_total(count);
        let permits = Vec::from_iter((0..count).map(|_| open.try_acquire(None).unwrap()));
        (open, permits)
    }

    /// Returns the pause of an arrival in ms, if its task is polled `lag_ms` late.
    async fn time_pause(arrival: impl Future, lag_ms: u64) -> u128 {
        let mut arrival = pin!(arrival);
        if poll!(&mut arrival).is_ready() {
            return 0;
        }

        tokio::time::advance(Duration::from_millis(lag_ms)).await;
        let began = Instant::now();
        arrival.await;
        began.elapsed().as_millis()
    }

    /// Returns the pauses of an accept and of a widget, in ms.
    async fn time_pauses(calls: usize, lag_ms: u64) -> (u128, u128) {
        let (open, _permits) = open_calls(calls);
        let gate = ArrivalPace::for_widgets(open.clone()).create_gate();
        let accept = pace_accepts(stream::iter([()]), open).count();
        (
            time_pause(accept, lag_ms).await,
            time_pause(gate.wait_turn(), lag_ms).await,
        )
    }

    #[tokio::test(start_paused = true)]
    async fn a_crowded_node_that_lags_pauses_widgets_before_accepts() {
        assert_eq!(time_pauses(CROWD - 1, 5_000).await, (0, 0));
        assert_eq!(time_pauses(CROWD, 20).await, (0, 0));
        assert_eq!(time_pauses(CROWD, 50).await, (0, 300));
        assert_eq!(time_pauses(CROWD, 250).await, (500, 1_000));
    }

    #[tokio::test(start_paused = true)]
    async fn only_small_widget_requests_wait_and_only_for_one_turn() {
        let (open, _permits) = open_calls(CROWD);
        let gate = ArrivalPace::for_widgets(open).create_gate();
        let applies = |path, bytes| {
            let request = Request::post(path).body("x".repeat(bytes));
            gate.applies_to(&request.unwrap())
        };
        let watch = "/embed/shop/api/livechat.v1.ConversationService/WatchConversation";

        assert!(!applies("/livechat.v1.AgentService/Subscribe", 100));
        assert!(!applies(watch, 5_000));
        assert!(gate.wait_turn().now_or_never().is_none());
        assert!(applies(watch, 100));

        gate.wait_turn().await;
        assert!(!applies(watch, 100));
    }
}
