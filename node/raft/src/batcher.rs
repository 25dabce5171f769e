//! Gathers commands while earlier ones are in flight.
//!
//! A batch's packets, wake-ups and fsyncs cost more than several commands. So a busy node pauses
//! after each batch, while commands are in flight. The pause is limited, so that batches overlap on
//! a long link.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// The pause after a batch, for each command in flight.
const PAUSE_PER_COMMAND: Duration = Duration::from_millis(1);
/// The longest pause after a batch.
const PAUSE_MAX: Duration = Duration::from_millis(20);

/// Reads a channel of commands in batches.
pub(crate) struct Batcher<T> {
    commands: mpsc::UnboundedReceiver<T>,
    last_batch_at: Instant,
}

impl<T> Batcher<T> {
    pub(crate) fn new(commands: mpsc::UnboundedReceiver<T>) -> Self {
        Self {
            commands,
            last_batch_at: Instant::now(),
        }
    }

    /// Waits for the next batch. Returns `None` once all senders are dropped.
    ///
    /// Cancel the call and repeat it whenever `in_flight` changes. That loses no command.
    pub(crate) async fn receive_batch(&mut self, in_flight: usize) -> Option<Vec<T>> {
        // The channel is not polled during the pause, so a new command wakes no thread.
        let due = self.last_batch_at + choose_pause(in_flight);
        if due > Instant::now() {
            sleep_until(due).await;
        }

        let mut batch = Vec::new();
        self.commands.recv_many(&mut batch, usize::MAX).await;
        self.last_batch_at = Instant::now();
        (!batch.is_empty()).then_some(batch)
    }
}

/// Returns the time from one batch to the next.
fn choose_pause(in_flight: usize) -> Duration {
    // Two commands overlap even on a quiet node.
    if in_flight <= 1 {
        return Duration::ZERO;
    }

    let in_flight = u32::try_from(in_flight).unwrap_or(u32::MAX);
    (PAUSE_PER_COMMAND * in_flight).min(PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_pause_grows_with_the_commands_in_flight() {
        let (sender, commands) = mpsc::unbounded_channel();
        let mut batcher = Batcher::new(commands);

        for (in_flight, pause_ms) in [(0, 0), (1, 0), (5, 5), (10_000, 20)] {
            let began = Instant::now();
            sender.send(()).unwrap();
            batcher.receive_batch(in_flight).await.unwrap();
            assert_eq!(began.elapsed().as_millis(), pause_ms);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_completed_batch_releases_all_waiting_commands_in_order() {
        let (sender, commands) = mpsc::unbounded_channel();
        let mut batcher = Batcher::new(commands);

        for command in 1..=3 {
            sender.send(command).unwrap();
            assert_eq!(batcher.receive_batch(10).now_or_never(), None);
        }
        drop(sender);

        let released = batcher.receive_batch(0).now_or_never().flatten();
        assert_eq!(released, Some(vec![1, 2, 3]));
        assert_eq!(batcher.receive_batch(0).await, None);
    }
}
