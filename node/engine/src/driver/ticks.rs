//! Aligns frequent small jobs to ticks of the wall clock.
//!
//! A wake-up, a packet and an fsync each cost more than a message. Jobs that wait for the same tick
//! share them, also across nodes.

use std::time::Duration;

use meridian_routing::command::Command;
use meridian_routing::ids::Millis;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::adaptive_limit::WritePressure;

/// The period in which a busy node gathers messages, in ms. No reader notices this delay.
const WRITE_TICK_MS: u64 = 25;
/// The period after a crowded tick, in ms. Each tick costs packets, wake-ups and fsyncs.
const CROWD_TICK_MS: u64 = 2 * WRITE_TICK_MS;
/// Writes that make a tick crowded.
const CROWD_WRITES: usize = 5;

/// Gathers messages and changes of visitors' presence while they are frequent.
#[derive(Default)]
pub(super) struct WriteGatherer(Mutex<LastTick>);

/// The newest tick, which may have passed.
#[derive(Default)]
struct LastTick {
    /// One instant for all its writes. Otherwise rounding would split them over two wake-ups.
    due: Option<Instant>,
    writes: usize,
    last_arrival: Millis,
}

impl WriteGatherer {
    /// Records a write's arrival. Returns the tick for which it must wait, if writes are frequent.
    pub(super) fn choose_tick(
        &self,
        command: &Command,
        pressure: WritePressure,
        now: Millis,
    ) -> Option<Instant> {
        // In a flood, new chats fill the batches anyway.
        if !is_conversation_write(command) || pressure == WritePressure::Flooded {
            return None;
        }

        let mut tick = self.0.lock();
        let idle_ms = now.abs_diff(std::mem::replace(&mut tick.last_arrival, now));
        if tick.due.is_none_or(|due| due <= Instant::now()) {
            let is_crowded = std::mem::take(&mut tick.writes) >= CROWD_WRITES;
            let period_ms = if is_crowded {
                CROWD_TICK_MS
            } else {
                WRITE_TICK_MS
            };
            tick.due = (idle_ms < period_ms).then(|| Instant::now() + time_to_tick(now, period_ms));
        }

        tick.writes += 1;
        tick.due
    }
}

/// Returns true for a message or a change of a visitor's presence.
pub(super) fn is_conversation_write(command: &Command) -> bool {
    matches!(
        command,
        Command::SendMessages(_) | Command::VisitorSeen { .. } | Command::VisitorGone { .. }
    )
}

/// Returns the time from `now` until the next multiple of `period_ms`, which must be positive.
pub fn time_to_tick(now: Millis, period_ms: u64) -> Duration {
    Duration::from_millis(period_ms - now.unsigned_abs() % period_ms)
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep_until;

    use super::WritePressure::{Flooded, Slow};
    use super::*;

    fn build_seen() -> Command {
        Command::VisitorSeen {
            chat: "c1".into(),
            node: 1,
        }
    }

    /// Returns the delays of writes that arrive at these times. All are in ms.
    async fn time_delays(command: &Command, pressure: WritePressure, times: &[u64]) -> Vec<u128> {
        let (gatherer, began) = (WriteGatherer::default(), Instant::now());
        let mut delays = Vec::new();

        for &ms in times {
            sleep_until(began + Duration::from_millis(ms)).await;
            let tick = gatherer.choose_tick(command, pressure, 1_000 + ms as Millis);
            delays.push(tick.map_or(0, |due| (due - Instant::now()).as_millis()));
        }
        delays
    }

    #[tokio::test(start_paused = true)]
    async fn only_frequent_writes_of_conversations_wait_for_the_tick() {
        let (seen, times) = (build_seen(), [1, 5, 24, 60]);

        assert_eq!(time_delays(&seen, Slow, &times).await, [0, 20, 1, 0]);
        assert_eq!(time_delays(&seen, Flooded, &times).await, [0; 4]);
        assert_eq!(time_delays(&Command::Tick, Slow, &times).await, [0; 4]);
    }

    #[tokio::test(start_paused = true)]
    async fn other_commands_do_not_make_messages_frequent() {
        let (gatherer, seen) = (WriteGatherer::default(), build_seen());
        gatherer.choose_tick(&seen, Slow, 1_000);
        gatherer.choose_tick(&Command::Tick, Slow, 1_029);

        assert_eq!(gatherer.choose_tick(&seen, Slow, 1_030), None);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_crowded_tick_lengthens_the_next() {
        let times = [20, 30, 31, 32, 33, 34, 60, 99, 105];
        let delays = time_delays(&build_seen(), Slow, &times).await;

        assert_eq!(delays, [0, 20, 19, 18, 17, 16, 40, 1, 20]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_writes_of_a_tick_share_one_instant() {
        let (gatherer, seen) = (WriteGatherer::default(), build_seen());
        gatherer.choose_tick(&seen, Slow, 1_000);
        let first = gatherer.choose_tick(&seen, Slow, 1_001).unwrap();

        tokio::time::advance(Duration::from_micros(900)).await;
        assert_eq!(gatherer.choose_tick(&seen, Slow, 1_001), Some(first));
    }
}
