//! Gathers commands while earlier ones are in flight.
//!
//! A batch's packets, wake-ups and fsyncs cost more than several commands. So a busy node pauses
//! after each batch, while commands are in flight. The pause is limited, so that batches overlap on
//! a long link.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

/// The pause after a batch, for each command in flight.
const PAUSE_PER_COMMAND: Duration = Duration::from_millis(1);
/// The longest pause after a batch.
const PAUSE_MAX: Duration = Duration::from_millis(20);

/// Reads a channel of commands in batches.
pub(crate) struct Batcher<T> {
    commands: mpsc::UnboundedReceiver<T>,
    /// The next batch. It is kept here, so that a cancelled call loses nothing.
    batch: Vec<T>,
    last_batch_at: Instant,
}

impl<T> Batcher<T> {
    pub(crate) fn new(commands: mpsc::UnboundedReceiver<T>) -> Self {
        Self {
            commands,
            batch: Vec::new(),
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

        if self.batch.is_empty() && self.commands.recv_many(&mut self.batch, usize::MAX).await == 1
        {
            // tokio runs this task right after the first sender, even if others are ready.
            yield_now().await;
        }
        while let Ok(command) = self.commands.try_recv() {
            self.batch.push(command);
        }

        self.last_batch_at = Instant::now();
        (!self.batch.is_empty()).then(|| std::mem::take(&mut self.batch))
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

    #[tokio::test]
    async fn senders_that_are_ready_together_share_a_batch() {
        let (sender, commands) = mpsc::unbounded_channel();
        let mut batcher = Batcher::new(commands);
        sender.send(1).unwrap();
        tokio::spawn(async move { sender.send(2) });

        assert_eq!(batcher.receive_batch(0).await, Some(vec![1, 2]));
    }

    #[tokio::test]
    async fn a_cancelled_call_keeps_its_command() {
        let (sender, commands) = mpsc::unbounded_channel();
        let mut batcher = Batcher::new(commands);
        sender.send(1).unwrap();

        assert_eq!(batcher.receive_batch(0).now_or_never(), None);
        assert_eq!(batcher.receive_batch(0).now_or_never(), Some(Some(vec![1])));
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
