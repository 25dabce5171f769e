//! Updates the sliding window of statistics for each queue.

use std::collections::BTreeMap;

use crate::ids::*;
use crate::limits::SERVICE_MINUTES;
use crate::model::service_level::{MINUTE_MS, MinuteStats, QueueStats, first_minute};
use crate::model::*;
use crate::state::index::{Deadline, move_deadline};
use crate::state::{EntityKey, State};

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
        let in_target = waited <= Millis::from(queue.service_level_threshold_ms);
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
