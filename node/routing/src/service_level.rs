//! Per-minute queue statistics over the last [`SERVICE_MINUTES`]. The service level and estimated
//! wait derive from them.

use std::collections::BTreeMap;

use crate::ids::*;
use crate::index::{Deadline, move_deadline};
use crate::limits::SERVICE_MINUTES;
use crate::model::*;
use crate::state::{EntityKey, State};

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
    /// Chats answered within the answer target.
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

fn first_minute(now: Millis) -> i64 {
    now.div_euclid(MINUTE_MS) - SERVICE_MINUTES + 1
}

impl State {
    /// Returns a queue's statistics for the last [`SERVICE_MINUTES`], as of the last command.
    pub fn recent_stats(&self, queue: &QueueId) -> MinuteStats {
        self.recent_stats_at(queue, self.meta.now)
    }

    /// Returns a queue's recent statistics as of `now`, which may be later than the last command.
    pub fn recent_stats_at(&self, queue: &QueueId, now: Millis) -> MinuteStats {
        let stats = self.stats.get(queue);
        stats.map_or(MinuteStats::default(), |s| {
            s.window_total(now.max(self.meta.now))
        })
    }

    /// Returns how long a chat of the queue takes on average, in ms. `None` if none ended in the
    /// last [`SERVICE_MINUTES`].
    ///
    /// Short chats end first. So an open chat that has taken longer than the average of the ended
    /// ones counts as if it ended now. Each counts for at most [`SERVICE_MINUTES`], so that a
    /// forgotten chat does not spoil the average.
    pub(crate) fn average_handle_ms(&self, queue: &QueueId) -> Option<u64> {
        let service = self.recent_stats(queue);
        let (mut sum, mut count) = (service.handle_ms, u64::from(service.handled));
        let average = sum.checked_div(count)?;
        let now = self.meta.now;
        for talks in self
            .index
            .conversations
            .get(queue)
            .into_iter()
            .flat_map(BTreeMap::values)
        {
            let open = now - talks.answered_sum / Millis::from(talks.count.max(1));
            let open = open.clamp(0, SERVICE_MINUTES * MINUTE_MS).unsigned_abs();
            if open > average {
                sum += open * u64::from(talks.count);
                count += u64::from(talks.count);
            }
        }
        Some(sum / count)
    }

    /// Updates a queue's statistics for the current minute.
    fn update_stats(&mut self, queue: &QueueId, update: impl FnOnce(&mut MinuteStats)) {
        if !self.queues.contains_key(queue) {
            return;
        }
        let now = self.meta.now;
        let (minute, from) = (now.div_euclid(MINUTE_MS), first_minute(now));
        let stats = self.stats.entry(queue.clone()).or_default();
        stats.minutes.retain(|m| m.minute >= from);
        match stats.minutes.last_mut().filter(|m| m.minute == minute) {
            Some(last) => update(last),
            None => {
                let mut last = MinuteStats {
                    minute,
                    ..MinuteStats::default()
                };
                update(&mut last);
                stats.minutes.push(last);
            }
        }
        self.work.dirty.push(EntityKey::Stats(queue.clone()));
        self.schedule_window_slide(queue);
        self.recheck_overflow(queue);
    }

    /// Schedules the next slide of the window, if an overflow rule depends on the service level.
    pub(crate) fn schedule_window_slide(&mut self, queue: &QueueId) {
        let uses_service_level = |q: &Queue| q.overflow.iter().any(|o| o.service_level_below > 0);
        let watched = self.queues.get(queue).is_some_and(uses_service_level);
        let stats = self.stats.get(queue).filter(|_| watched);
        let next = stats.and_then(QueueStats::next_slide);
        let before = match next {
            Some(at) => self.index.slides.insert(queue.clone(), at),
            None => self.index.slides.remove(queue),
        };
        let due = &mut self.index.deadlines;
        move_deadline(due, before, next, || Deadline::Slide(queue.clone()));
    }

    /// Drops the minutes that have left a queue's window.
    pub(crate) fn slide_window(&mut self, queue: &QueueId) {
        let from = first_minute(self.meta.now);
        let Some(stats) = self.stats.get_mut(queue) else {
            return;
        };
        stats.minutes.retain(|m| m.minute >= from);
        self.work.dirty.push(EntityKey::Stats(queue.clone()));
        self.schedule_window_slide(queue);
        self.recheck_overflow(queue);
    }

    pub(crate) fn count_accepted(&mut self, queue: &QueueId) {
        self.update_stats(queue, |m| m.accepted += 1);
    }

    pub(crate) fn count_abandoned(&mut self, queue: &QueueId) {
        self.update_stats(queue, |m| m.abandoned += 1);
    }

    /// Counts the first answer to a chat.
    pub(crate) fn count_answered(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        let Some(queue) = self.queues.get(&chat.queue) else {
            return;
        };
        let waited = self.meta.now - chat.arrived;
        let in_target = waited <= Millis::from(queue.answer_target_ms);
        // A deferral supersedes the estimate given at arrival.
        let estimate = chat.estimate_ms.filter(|_| chat.deferrals == 0);
        let error = estimate.map(|estimate_ms| (Millis::from(estimate_ms) - waited).unsigned_abs());
        self.update_stats(&chat.queue.clone(), |m| {
            m.answered += 1;
            m.in_target += u32::from(in_target);
            m.wait_ms += waited.unsigned_abs();
            if let Some(error) = error {
                m.estimated += 1;
                m.error_ms += error;
            }
        });
    }

    pub(crate) fn count_handled(&mut self, queue: &QueueId, took: Millis) {
        self.update_stats(queue, |m| {
            m.handled += 1;
            m.handle_ms += took.unsigned_abs();
        });
    }
}
