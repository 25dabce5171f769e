//! Warns a visitor who owes an answer, and then makes the chat pending.

use crate::ids::*;
use crate::limits::ABSENT_GRACE_MS;
use crate::model::conversation::{Conversation, EntryKind, OwnerSilence, Person};
use crate::state::State;

impl State {
    /// Restarts the time to answer of a silent owner, or of a visitor who owes an agent an answer.
    pub(crate) fn restart_idle_time(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        if chat.conversation.silence != OwnerSilence::None {
            return self.restart_silence_time(id);
        }
        if chat.active_agent().is_none() || !chat.conversation.awaits_visitor {
            return self.set_idle_deadline(id, 0, false);
        }

        match self.idle_limits(id) {
            (_, 0) => self.set_idle_deadline(id, 0, false),
            (0, close_ms) => self.set_idle_deadline(id, close_ms, true),
            (warning_ms, _) => self.set_idle_deadline(id, warning_ms, false),
        }
    }

    /// Warns the visitor, or makes the chat pending. A silent owner has stages of their own.
    pub(crate) fn on_idle_deadline(&mut self, id: &ChatId) {
        if self.chats[id].conversation.silence != OwnerSilence::None {
            return self.on_silence_deadline(id);
        }

        let (warning_ms, close_ms) = self.idle_limits(id);
        let chat = &self.chats[id];
        match chat.active_agent().filter(|_| close_ms > 0).cloned() {
            // The queue's limit was switched off meanwhile.
            None => self.set_idle_deadline(id, 0, false),
            Some(agent) if chat.conversation.idle_ends => {
                self.await_visitor(id, &Person::Agent(agent), "the visitor did not answer");
            }
            Some(_) => {
                self.announce(id, EntryKind::IdleWarning, None);
                self.set_idle_deadline(id, close_ms.saturating_sub(warning_ms), true);
            }
        }
    }

    /// Returns the times of the warning and the timeout, in ms. An absent visitor gets no warning.
    fn idle_limits(&self, id: &ChatId) -> (u32, u32) {
        let chat = &self.chats[id];
        if !chat.visitor_present() {
            return (0, ABSENT_GRACE_MS);
        }

        // A messenger's visitor has no page to show a warning. They become absent by themselves.
        if chat.conversation.channel.is_some() {
            return (0, 0);
        }

        let queue = self.queues.get(&chat.queue);
        queue.map_or((0, 0), |q| (q.idle_warning_ms, q.idle_timeout_ms))
    }

    /// Sets the next deadline, or clears it if `after_ms` is 0.
    fn set_idle_deadline(&mut self, id: &ChatId, after_ms: u32, ends: bool) {
        let due = match after_ms {
            0 => 0,
            ms => self.meta.now + Millis::from(ms),
        };
        self.edit_conversation(id, |c| (c.idle_due, c.idle_ends) = (due, ends));
    }
}

impl Conversation {
    /// Returns the time of the next idle warning or timeout.
    pub(crate) fn idle_deadline(&self) -> Option<Millis> {
        (self.idle_due != 0).then_some(self.idle_due)
    }
}
