//! Accepts connections more slowly while a crowded node lags.
//!
//! Every visitor adds work. If tasks wait for seconds, open streams fall silent and reconnect, and
//! their handshakes keep the node overloaded. So newcomers wait in the kernel's backlog instead.

use std::time::Duration;

use futures::{Stream, StreamExt as _};
use tokio::time::{Instant, sleep};

use super::PerAddressLimit;

/// Open connections from which accepts are paced. Fewer are not the cause of a lag.
const CROWD: usize = 1_000;
/// Connections that are accepted between two measurements.
const BATCH: usize = 4;
/// The timer whose delay is the lag.
const PROBE: Duration = Duration::from_millis(1);
/// The longest lag without a pause.
const LAG_MAX: Duration = Duration::from_millis(20);
/// The pause, relative to the excess lag.
const PAUSE_FACTOR: u32 = 10;
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Yields `connections`, with pauses while `open` counts a crowd and the runtime lags.
pub(super) fn pace_accepts<T>(
    connections: impl Stream<Item = T>,
    open: PerAddressLimit,
) -> impl Stream<Item = T> {
    connections.enumerate().then(move |(count, connection)| {
        let is_paced = count.is_multiple_of(BATCH) && open.in_use() >= CROWD;
        async move {
            if is_paced {
                pause_while_lagging().await;
            }
            connection
        }
    })
}

async fn pause_while_lagging() {
    let began = Instant::now();
    sleep(PROBE).await;

    let excess = began.elapsed().saturating_sub(LAG_MAX);
    if !excess.is_zero() {
        sleep((excess * PAUSE_FACTOR).min(PAUSE_MAX)).await;
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::{poll, stream};

    use super::*;

    /// Returns the pause of one accept in ms, if its task is polled `lag_ms` late.
    async fn time_pause(connections: usize, lag_ms: u64) -> u128 {
        let open = PerAddressLimit::without_total(connections);
        let _permits = Vec::from_iter((0..connections).map(|_| open.try_acquire(None).unwrap()));
        let mut accepted = pin!(pace_accepts(stream::iter([()]), open).count());
        if poll!(&mut accepted).is_ready() {
            return 0;
        }

        tokio::time::advance(Duration::from_millis(lag_ms)).await;
        let began = Instant::now();
        assert_eq!(accepted.await, 1);
        began.elapsed().as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_crowded_node_that_lags_pauses() {
        assert_eq!(time_pause(CROWD - 1, 50).await, 0);
        assert_eq!(time_pause(CROWD, 20).await, 0);
        assert_eq!(time_pause(CROWD, 50).await, 300);
        assert_eq!(time_pause(CROWD, 5_000).await, 1_000);
    }
}
