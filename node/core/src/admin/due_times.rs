//! Moves due times when the staffed hours change.
//!
//! Each chat keeps the staffed time that it had left. Counting again from the start of its wait
//! would apply the new hours to the past: a new weekend shift would make Monday's mail overdue, and
//! an emergency close would excuse mail that is late already.

use std::collections::BTreeMap;

use meridian_time::{Millis, UtcTime};

use crate::ids::*;
use crate::limits::CHAT_AGE_MS_MAX;
use crate::model::{Queue, Span};
use crate::state::{QueueCounts, State};

/// The coming staffed hours of each queue that has open chats.
pub(super) type ComingHours = BTreeMap<QueueId, Vec<Span>>;

/// A queue's staffed hours from `now` on. All hours count after the last span.
struct HoursChange {
    now: UtcTime,
    before: Vec<Span>,
    after: Vec<Span>,
}

impl State {
    /// Records the hours before a change, for [`Self::move_due_times`].
    pub(super) fn record_coming_hours(&self) -> ComingHours {
        self.queues
            .values()
            .filter(|queue| self.queue_counts(&queue.id) != QueueCounts::default())
            .map(|queue| (queue.id.clone(), self.list_coming_spans(queue)))
            .collect()
    }

    fn list_coming_spans(&self, queue: &Queue) -> Vec<Span> {
        let window = Span {
            start: self.meta.now,
            end: self.meta.now + CHAT_AGE_MS_MAX,
        };
        self.staffed_spans(queue, window)
    }

    /// Moves the due times in the queues whose hours have changed. Reads no chat if none have.
    pub(super) fn move_due_times(&mut self, recorded: ComingHours) {
        let now = self.meta.now;
        let changes = recorded.into_iter().filter_map(|(id, before)| {
            let after = self.list_coming_spans(self.queues.get(&id)?);
            // A close until further notice gives no time to which the mail could move.
            let has_hours = !before.is_empty() && !after.is_empty();
            (has_hours && after != before).then_some((id, HoursChange { now, before, after }))
        });
        let changes: BTreeMap<QueueId, HoursChange> = changes.collect();
        if changes.is_empty() {
            return;
        }

        let chats = self.chats.values();
        let affected = chats.filter_map(|chat| Some((chat.id.clone(), changes.get(&chat.queue)?)));
        for (id, change) in affected.collect::<Vec<_>>() {
            self.move_clock(&id, change);
            self.move_wait_target(&id, change);
        }
    }

    fn move_clock(&mut self, id: &ChatId, change: &HoursChange) {
        let clock = self.chats[id].conversation.clock.as_deref();
        let Some(clock) = clock.filter(|clock| clock.wait.counts_staffed_hours) else {
            return;
        };

        let mut moved = clock.clone();
        moved.wait.soon_at = change.move_time(clock.wait.soon_at);
        moved.wait.late_at = change.move_time(clock.wait.late_at);
        moved.wait.offer_at = clock.wait.offer_at.map(|at| change.move_time(at));
        moved.warn_at = clock.warn_at.map(|at| change.move_time(at));
        moved.report_at = clock.report_at.map(|at| match clock.owner {
            Some(_) => change.move_time(at),
            None => change.move_first_late_time(at),
        });

        if moved != *clock {
            self.edit_running_clock(id, |clock| *clock = moved);
        }
    }

    fn move_wait_target(&mut self, id: &ChatId, change: &HoursChange) {
        let chat = &self.chats[id];
        let late_at = chat
            .tracking
            .late_at()
            .filter(|_| chat.tracking.waits_as_message());
        let moved = late_at.map(|at| change.move_first_late_time(at));

        if moved != late_at {
            self.edit_tracking(id, |tracking| {
                if let Some(wait) = &mut tracking.wait {
                    wait.late_at = moved;
                }
            });
        }
    }
}

impl HoursChange {
    /// Returns the time that is as many staffed hours away as `at` was.
    fn move_time(&self, at: UtcTime) -> UtcTime {
        let spans = self.before.iter();
        let staffed: Millis = spans.map(|span| span.end.min(at).since(span.start)).sum();
        let mut left = staffed + at.since(self.find_end(&self.before));
        if left == Millis::ZERO {
            return at;
        }

        for span in &self.after {
            if left <= span.end - span.start {
                return span.start + left;
            }
            left -= span.end - span.start;
        }
        self.find_end(&self.after) + left
    }

    /// Moves the millisecond after a target, which may lie just outside the staffed hours.
    fn move_first_late_time(&self, at: UtcTime) -> UtcTime {
        self.move_time(at - Millis::ONE) + Millis::ONE
    }

    fn find_end(&self, spans: &[Span]) -> UtcTime {
        spans.last().map_or(self.now, |span| span.end)
    }
}
