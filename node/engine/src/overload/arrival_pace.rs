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

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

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

/// A line of arrivals, served in order.
pub struct ArrivalPace {
    limits: PaceLimits,
    /// Arrivals that may pass before the next measurement.
    passes: Mutex<usize>,
}

#[derive(Clone, Copy)]
struct PaceLimits {
    /// Arrivals between two measurements.
    batch: usize,
    /// The longest lag without a pause.
    lag_max: Duration,
}

impl ArrivalPace {
    /// Creates the line of a listener's connections.
    pub fn for_connections() -> Self {
        Self::new(CONNECTIONS)
    }

    /// Creates the line of a listener's new chats.
    pub fn for_new_chats() -> Self {
        Self::new(NEW_CHATS)
    }

    fn new(limits: PaceLimits) -> Self {
        Self {
            limits,
            passes: Mutex::default(),
        }
    }

    /// Waits for the turn of one arrival, while `open` connections or calls exist.
    pub async fn wait_turn(&self, open: usize) {
        if open < CROWD {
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

    use futures::poll;

    use super::*;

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
    async fn time_pauses(open: usize, lag_ms: u64) -> (u128, u128) {
        (
            time_pause(ArrivalPace::for_connections().wait_turn(open), lag_ms).await,
            time_pause(ArrivalPace::for_new_chats().wait_turn(open), lag_ms).await,
        )
    }

    #[tokio::test(start_paused = true)]
    async fn a_crowded_node_that_lags_pauses_new_chats_before_accepts() {
        assert_eq!(time_pauses(CROWD - 1, 5_000).await, (0, 0));
        assert_eq!(time_pauses(CROWD, 20).await, (0, 0));
        assert_eq!(time_pauses(CROWD, 50).await, (0, 300));
        assert_eq!(time_pauses(CROWD, 250).await, (500, 1_000));
    }
}
