//! Per-minute queue statistics over the last [`SERVICE_MINUTES`]. The service level and estimated
//! wait derive from them.

use crate::ids::*;
use crate::limits::SERVICE_MINUTES;

/// Recent statistics of a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueStats {
    /// Minutes with activity, oldest first.
    pub minutes: Vec<MinuteStats>,
    /// The pass of the agent that a weighted queue chose last. Returning agents resume from here,
    /// so they need not catch up.
    pub pass: u64,
}

/// Statistics of a queue for one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MinuteStats {
    /// Minutes since 1970.
    pub minute: i64,
    /// Chats started.
    pub accepted: u32,
    /// Chats answered for the first time.
    pub answered: u32,
    /// Chats answered within the service level threshold.
    pub in_target: u32,
    /// Chats whose visitor left before an answer.
    pub abandoned: u32,
    /// Total wait of answered chats, in ms.
    pub wait_ms: u64,
    /// Chats handled to completion.
    pub handled: u32,
    /// Total time of handled chats from answer to end of wrap-up, in ms.
    pub handle_ms: u64,
    /// Answered chats that had an estimated wait.
    pub estimated: u32,
    /// Total absolute error of the estimated waits, in ms.
    pub error_ms: u64,
}

pub(crate) const MINUTE_MS: Millis = 60_000;

impl QueueStats {
    /// Sums the minutes in the window that ends at `now`. The result's `minute` is 0.
    pub fn window_total(&self, now: Millis) -> MinuteStats {
        let from = first_minute(now);
        let counted = self.minutes.iter().filter(|m| m.minute >= from);
        counted.fold(MinuteStats::default(), |sum, m| MinuteStats {
            minute: 0,
            accepted: sum.accepted + m.accepted,
            answered: sum.answered + m.answered,
            in_target: sum.in_target + m.in_target,
            abandoned: sum.abandoned + m.abandoned,
            wait_ms: sum.wait_ms + m.wait_ms,
            handled: sum.handled + m.handled,
            handle_ms: sum.handle_ms + m.handle_ms,
            estimated: sum.estimated + m.estimated,
            error_ms: sum.error_ms + m.error_ms,
        })
    }

    /// Returns the time at which the oldest minute leaves the window.
    pub(crate) fn next_slide(&self) -> Option<Millis> {
        let oldest = self.minutes.first()?;
        Some((oldest.minute + SERVICE_MINUTES) * MINUTE_MS)
    }
}

impl MinuteStats {
    /// Returns the percentage of answered or abandoned chats that were answered within the target;
    /// `None` if there are none.
    ///
    /// Abandoned chats count as missed, which is the strictest common definition.
    pub fn service_level(&self) -> Option<u32> {
        let offered = self.answered + self.abandoned;
        (offered > 0).then(|| (u64::from(self.in_target) * 100 / u64::from(offered)) as u32)
    }
}

pub(crate) fn first_minute(now: Millis) -> i64 {
    now.div_euclid(MINUTE_MS) - SERVICE_MINUTES + 1
}
