//! Admits new clients more slowly while a crowded node lags.
//!
//! Every visitor adds work. If tasks wait for seconds, open streams fall silent and reconnect, and
//! that keeps the node overloaded. So newcomers wait, in two places:
//!
//! 1. All connections wait in the kernel's backlog, but only during a long lag. Agents are among
//!    them, and lose their chats if they return late.
//! 2. A widget's new chat waits again, already during a short lag.
//!
//! A visitor who returns to a chat waits only once. Their handshake is most of their cost, and a
//! timeout would repeat it.

use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use meridian_base::protocol::START_CHAT_PATH;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use tonic::codegen::http::Request;

use super::PerAddressLimit;
use super::pings::WIDGET_PREFIX;

/// Open connections or calls from which arrivals are paced. Fewer are not the cause of a lag.
const CROWD: usize = 1_000;
/// The pace of accepts. Even the slowest must empty a full backlog before its clients time out.
/// Otherwise the node would accept only connections that are already closed.
const CONNECTIONS: PaceLimits = PaceLimits {
    batch: 512,
    lag_max: Duration::from_millis(200),
};
/// The pace of the widgets' new chats.
const NEW_CHATS: PaceLimits = PaceLimits {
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
    /// Creates the line of a listener's new chats. `calls` counts its open calls.
    pub(super) fn for_new_chats(calls: PerAddressLimit) -> Self {
        Self::new(NEW_CHATS, calls)
    }

    fn new(limits: PaceLimits, open: PerAddressLimit) -> Self {
        Self {
            limits,
            open,
            passes: Arc::default(),
        }
    }

    /// Waits for the turn of one arrival.
    pub(super) async fn wait_turn(&self) {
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

/// Returns true for a widget's request that starts a chat and is small enough to wait.
pub(super) fn is_paced_chat(request: &Request<impl http_body::Body>) -> bool {
    let (path, bytes) = (request.uri().path(), request.body().size_hint().upper());
    path.starts_with(WIDGET_PREFIX)
        && path.ends_with(START_CHAT_PATH)
        && bytes.is_some_and(|bytes| bytes <= WAITING_BYTES_MAX)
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

    use futures::{poll, stream};

    use super::*;
    use crate::ingress::Permit;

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

    /// Returns the pauses of an accept and of a new chat, in ms.
    async fn time_pauses(calls: usize, lag_ms: u64) -> (u128, u128) {
        let (open, _permits) = open_calls(calls);
        let chats = ArrivalPace::for_new_chats(open.clone());
        let accept = pace_accepts(stream::iter([()]), open).count();
        (
            time_pause(accept, lag_ms).await,
            time_pause(chats.wait_turn(), lag_ms).await,
        )
    }

    #[tokio::test(start_paused = true)]
    async fn a_crowded_node_that_lags_pauses_new_chats_before_accepts() {
        assert_eq!(time_pauses(CROWD - 1, 5_000).await, (0, 0));
        assert_eq!(time_pauses(CROWD, 20).await, (0, 0));
        assert_eq!(time_pauses(CROWD, 50).await, (0, 300));
        assert_eq!(time_pauses(CROWD, 250).await, (500, 1_000));
    }

    #[test]
    fn only_small_new_chats_of_widgets_wait() {
        let waits = |prefix: &str, method: &str, bytes| {
            let request = Request::post(format!("{prefix}{method}")).body("x".repeat(bytes));
            is_paced_chat(&request.unwrap())
        };
        let widget = "/embed/shop/api";
        let watch = "/livechat.v1.ConversationService/WatchConversation";

        assert!(waits(widget, START_CHAT_PATH, 100));
        assert!(!waits(widget, START_CHAT_PATH, 5_000));
        assert!(!waits("", START_CHAT_PATH, 100));
        assert!(!waits(widget, watch, 100));
        assert!(!waits("/embed/shop", "/node", 0));
    }
}
