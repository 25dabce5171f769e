//! The backlog: waiting chats whose visitor is absent.
//!
//! Such a chat yields to present visitors until it passes the queue's target, counted in staffed
//! hours. It stays in line while its queue is closed, and is never deferred. It therefore causes no
//! work between its last relaxation step, its target and its expiry.

use meridian_time::UtcTime;

use crate::ids::*;
use crate::limits::BACKLOG_MAX;
use crate::matching::staffing::add_staffed_time;
use crate::model::effect::Reject;
use crate::model::*;
use crate::state::{Chat, State};

impl State {
    /// Moves a chat whose visitor became absent to the backlog. A call-back keeps its time.
    pub(crate) fn join_backlog(&mut self, id: &ChatId) {
        let deferral = self.chats[id].deferred();
        let backlog_due = self.backlog_due(&self.chats[id]);
        self.edit_chat(id, |c| {
            if deferral.is_some_and(|why| why != DeferralReason::CallBack) {
                c.phase = Phase::Waiting;
            }
            c.leave_backlog();
            c.backlog_due = backlog_due;
            c.handling_since = None;
        });
    }

    /// Defers the waiting chat of a visitor who returned, if a present visitor's would be.
    pub(crate) fn rejoin_live_line(&mut self, id: &ChatId) {
        self.enqueue_or_defer(id, self.nearest_open_queue_id(&self.chats[id].queue));

        let chat = &self.chats[id];
        if chat.phase == Phase::Waiting && self.wait_deadline(chat) <= self.meta.now {
            self.on_max_wait(id);
        }
    }

    /// Returns the time until which an absent visitor's chat yields, if it does.
    ///
    /// A call-back does not yield, because its visitor waits by the phone. A chat that awaits a
    /// language counts only the hours of its speakers.
    pub(crate) fn backlog_due(&self, chat: &Chat) -> Option<UtcTime> {
        let queue = self
            .queues
            .get(&chat.queue)
            .filter(|_| chat.call_back.is_none())?;

        let target = queue.backlog_target_ms;
        let due = self.add_speakers_time(chat, target).unwrap_or_else(|| {
            add_staffed_time(chat.waiting_since, target, |window| {
                self.staffed_spans(queue, window)
            })
        });
        (due > self.meta.now).then_some(due)
    }

    /// Lets a chat that passed its target compete with those of present visitors. It joins
    /// the end of their line, so that the waits which they were told still hold.
    pub(crate) fn on_backlog_due(&mut self, id: &ChatId) {
        self.edit_chat(id, |c| c.overdue_since = c.backlog_due.take());
    }

    /// Rejects a new chat if the queue's backlog is full.
    pub(crate) fn check_backlog_full(&self, queue: &Queue) -> Result<(), Reject> {
        if self.queue_counts(&queue.id).backlog < BACKLOG_MAX {
            return Ok(());
        }
        Err(Reject::full(
            format!("queues[{}].backlog", queue.id),
            BACKLOG_MAX.into(),
            queue.offer_timeout_ms,
        ))
    }
}

impl Chat {
    /// Gives the chat the place of its wait among present visitors.
    pub(crate) fn leave_backlog(&mut self) {
        self.backlog_due = None;
        self.overdue_since = None;
    }
}
