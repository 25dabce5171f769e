//! Aligns frequent small jobs to ticks of the wall clock.
//!
//! A wake-up, a packet and an fsync each cost more than a message. Jobs that wait for the same tick
//! share them, also across nodes.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use meridian_routing::command::Command;
use meridian_routing::ids::Millis;

use super::adaptive_limit::WritePressure;

/// The period in which a busy node gathers messages, in ms. No reader notices this delay.
const WRITE_TICK_MS: u64 = 25;

/// Gathers messages and changes of visitors' presence while they are frequent.
#[derive(Default)]
pub(super) struct WriteGatherer {
    last_arrival: AtomicI64,
}

impl WriteGatherer {
    /// Records a write's arrival. Returns its delay if it follows another one within a tick.
    pub(super) fn choose_delay(
        &self,
        command: &Command,
        pressure: WritePressure,
        now: Millis,
    ) -> Option<Duration> {
        // In a flood, new chats fill the batches anyway.
        if !is_conversation_write(command) || pressure == WritePressure::Flooded {
            return None;
        }

        let previous = self.last_arrival.swap(now, Ordering::Relaxed);
        (now.abs_diff(previous) < WRITE_TICK_MS).then(|| time_to_tick(now, WRITE_TICK_MS))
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
    use super::WritePressure::{Flooded, Slow};
    use super::*;

    #[test]
    fn only_frequent_writes_of_conversations_wait_for_the_tick() {
        let gatherer = WriteGatherer::default();
        let seen = Command::VisitorSeen {
            chat: "c1".into(),
            node: 1,
        };
        let delay_ms = |command, now| Some(gatherer.choose_delay(command, Slow, now)?.as_millis());

        assert_eq!(delay_ms(&seen, 1_001), None);
        assert_eq!(delay_ms(&seen, 1_005), Some(20));
        assert_eq!(delay_ms(&Command::Tick, 1_006), None);
        assert_eq!(delay_ms(&seen, 1_024), Some(1));
        assert_eq!(delay_ms(&seen, 1_060), None);
        assert_eq!(gatherer.choose_delay(&seen, Flooded, 1_061), None);
    }
}
