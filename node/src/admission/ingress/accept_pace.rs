//! Makes new connections wait while a crowded node lags.
//!
//! Every visitor adds work. If tasks wait for seconds, open streams fall silent and reconnect, and
//! their handshakes keep the node overloaded. So newcomers wait before their handshake.
//!
//! The newest connection goes first. In a long queue, the clients at the front have given up.

use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use futures::stream::{BoxStream, Fuse};
use futures::{Stream, StreamExt as _, stream};
use tokio::time::{Instant, sleep};

use super::PerAddressLimit;
use crate::base::metrics;

/// Open connections from which new ones are paced. Fewer are not the cause of a lag.
const CROWD: usize = 1_000;
/// Connections that pass between two measurements of the lag.
const BATCH: usize = 4;
/// The timer whose delay is the lag.
const PROBE: Duration = Duration::from_millis(1);
/// The longest lag without a pause.
const LAG_MAX: Duration = Duration::from_millis(20);
/// The pause, relative to the excess lag.
const PAUSE_FACTOR: u32 = 10;
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Time after which a waiting connection is closed. Its handshake must fit in the preface timeout.
const WAIT_MAX: Duration = Duration::from_secs(8);

struct PacedAccepts<T> {
    arrivals: Fuse<BoxStream<'static, T>>,
    /// Oldest first, each with its time of arrival.
    waiting: VecDeque<(Instant, T)>,
    open: PerAddressLimit,
    passed: usize,
}

/// Yields `connections`, with pauses while `open` counts a crowd and the runtime lags.
pub(super) fn pace_accepts<T>(
    connections: impl Stream<Item = T> + Send + 'static,
    open: PerAddressLimit,
) -> impl Stream<Item = T> {
    let paced = PacedAccepts {
        arrivals: connections.boxed().fuse(),
        waiting: VecDeque::new(),
        open,
        passed: 0,
    };
    stream::unfold(paced, |mut paced| async move {
        Some((paced.pass_connection().await?, paced))
    })
}

impl<T> PacedAccepts<T> {
    async fn pass_connection(&mut self) -> Option<T> {
        loop {
            if self.waiting.is_empty() {
                let connection = self.arrivals.next().await?;
                self.waiting.push_back((Instant::now(), connection));
            }
            if self.passed.is_multiple_of(BATCH) && self.open.in_use() >= CROWD {
                self.collect_arrivals_during(pause_while_lagging()).await;
            }

            self.close_expired();
            if let Some((_, connection)) = self.waiting.pop_back() {
                self.passed += 1;
                return Some(connection);
            }
        }
    }

    async fn collect_arrivals_during(&mut self, pause: impl Future<Output = ()>) {
        let mut pause = pin!(pause);
        loop {
            tokio::select! {
                biased;
                () = &mut pause => return,
                Some(connection) = self.arrivals.next() => {
                    self.waiting.push_back((Instant::now(), connection));
                }
            }
        }
    }

    fn close_expired(&mut self) {
        let expired = self
            .waiting
            .partition_point(|(at, _)| at.elapsed() > WAIT_MAX);
        for _ in self.waiting.drain(..expired) {
            metrics::observe_rejection("connection", "node");
        }
    }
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
    use futures::poll;
    use tokio::time::advance;

    use super::*;
    use crate::admission::ingress::Permit;

    fn open_connections(count: usize) -> (PerAddressLimit, Vec<Permit>) {
        let open = PerAddressLimit::without_total(count);
        let permits = Vec::from_iter((0..count).map(|_| open.try_acquire(None).unwrap()));
        (open, permits)
    }

    /// Returns the pause of one connection in ms, if its task is polled `lag_ms` late.
    async fn time_pause(connections: usize, lag_ms: u64) -> u128 {
        let (open, _permits) = open_connections(connections);
        let mut passed = pin!(pace_accepts(stream::iter([()]), open).count());
        if poll!(&mut passed).is_ready() {
            return 0;
        }

        advance(Duration::from_millis(lag_ms)).await;
        let began = Instant::now();
        assert_eq!(passed.await, 1);
        began.elapsed().as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_crowded_node_that_lags_pauses() {
        assert_eq!(time_pause(CROWD - 1, 50).await, 0);
        assert_eq!(time_pause(CROWD, 20).await, 0);
        assert_eq!(time_pause(CROWD, 50).await, 300);
        assert_eq!(time_pause(CROWD, 5_000).await, 1_000);
    }

    #[tokio::test(start_paused = true)]
    async fn the_newest_connections_pass_and_old_ones_are_closed() {
        let (open, _permits) = open_connections(CROWD);
        let mut paced = pin!(pace_accepts(stream::iter(1..=5), open));
        assert_eq!(paced.next().await, Some(5));
        assert_eq!(paced.next().await, Some(4));

        advance(WAIT_MAX).await;
        assert_eq!(paced.next().await, None);
    }
}
