//! Marks a live chat in which nobody writes after a reply, because that may only say "one moment".
//!
//! The mark stays until somebody writes, or the staff choose. A timer that makes the chat pending,
//! or closes it, chooses nothing. Neither does a visitor who gives up.

use meridian_time::{Millis, UtcTime};

use crate::ids::*;
use crate::model::{Party, Phase, Queue};
use crate::state::{Chat, State};

impl State {
    /// Sets or clears a chat's quiet mark, and the time at which it is due.
    pub(super) fn track_quiet(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        let mut since = chat.quiet_since().filter(|_| chat.keeps_quiet_mark());
        let mut due = self.find_quiet_time(chat).filter(|_| since.is_none());
        if due.is_some_and(|due| due <= self.meta.now) {
            since = chat.tracking.attended_at;
            due = None;
        }

        if since != chat.quiet_since() {
            self.edit_clock(id, |c| {
                c.quiet_since = since;
                c.quiet_due = due;
            });
        } else if due != chat.conversation.quiet_due {
            // No desk shows this time.
            self.edit_conversation(id, |c| c.quiet_due = due);
        }
    }

    /// Sets whether a pending chat can still go quiet. It cannot if an agent chose that phase.
    pub(crate) fn set_pending_may_go_quiet(&mut self, id: &ChatId, may_go_quiet: bool) {
        // `track_quiet` replaces this time by the right one.
        let due = may_go_quiet.then_some(self.meta.now);
        self.edit_conversation(id, |c| c.quiet_due = due);
        self.track_quiet(id);
    }

    /// Clears a chat's quiet mark, because somebody wrote or chose.
    pub(crate) fn clear_quiet_mark(&mut self, id: &ChatId) {
        if self.chats[id].quiet_since().is_some() {
            self.edit_clock(id, |c| c.quiet_since = None);
        }
    }

    /// Returns the time at which a chat goes quiet, if it can.
    fn find_quiet_time(&self, chat: &Chat) -> Option<UtcTime> {
        let may_go_quiet = match chat.phase {
            Phase::Pending { .. } => chat.conversation.quiet_due.is_some(),
            _ => chat.talks_with_person(),
        };
        if chat.waits_since().is_some() || !may_go_quiet || !chat.is_live() {
            return None;
        }

        Some(chat.tracking.attended_at? + self.queues.get(&chat.queue)?.quiet_after_ms())
    }
}

impl Queue {
    /// Returns the time after which a chat goes quiet. The owner learns of it no later than the
    /// visitor is reminded, or the chat becomes pending.
    fn quiet_after_ms(&self) -> Millis {
        let warning_ms = self.idle_timeout_ms.and(self.idle_warning_ms);
        let idle_limits = warning_ms.into_iter().chain(self.idle_timeout_ms);
        idle_limits.fold(self.later_offer_ms(), Ord::min)
    }
}

impl Chat {
    /// Returns true unless the chat went back to the line, or the staff ended or escalated it.
    fn keeps_quiet_mark(&self) -> bool {
        let is_resting = matches!(
            self.phase,
            Phase::Active { .. } | Phase::WrapUp { .. } | Phase::Pending { .. } | Phase::Closed(_)
        );
        is_resting && self.ended_by != Some(Party::Staff)
    }
}
