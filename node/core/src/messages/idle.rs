//! Warns a visitor who owes an answer, and then makes the chat pending.

use meridian_time::Millis;

use crate::ids::*;
use crate::limits::ABSENT_GRACE_MS;
use crate::model::conversation::{EntryKind, Person};
use crate::state::State;

impl State {
    /// Restarts the time to answer of a visitor who owes an agent an answer.
    pub(crate) fn restart_idle_time(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        if chat.active_agent().is_none() || !chat.conversation.awaits_visitor {
            return self.set_idle_deadline(id, None, false);
        }

        match self.idle_limits(id) {
            (_, None) => self.set_idle_deadline(id, None, false),
            (None, close_ms) => self.set_idle_deadline(id, close_ms, true),
            (warning_ms, _) => self.set_idle_deadline(id, warning_ms, false),
        }
    }

    /// Warns the visitor, or makes the chat pending.
    pub(crate) fn on_idle_deadline(&mut self, id: &ChatId) {
        let (warning_ms, close_ms) = self.idle_limits(id);
        let chat = &self.chats[id];
        match chat.active_agent().filter(|_| close_ms.is_some()).cloned() {
            // The queue's limit was switched off meanwhile.
            None => self.set_idle_deadline(id, None, false),
            Some(agent) if chat.conversation.idle_ends => {
                self.await_visitor(id, &Person::Agent(agent), "the visitor did not answer");
            }
            Some(_) => {
                self.announce(id, EntryKind::IdleWarning, None);
                let rest =
                    close_ms.map(|close| close.saturating_sub(warning_ms.unwrap_or_default()));
                self.set_idle_deadline(id, rest, true);
            }
        }
    }

    /// Returns the length of the stage that ends at the chat's idle deadline, if it still applies.
    pub(crate) fn idle_period(&self, id: &ChatId) -> Option<Millis> {
        let chat = &self.chats[id];
        let (warning_ms, close_ms) = self.idle_limits(id);
        if chat.conversation.idle_ends {
            return close_ms.map(|close| close.saturating_sub(warning_ms.unwrap_or_default()));
        }
        warning_ms
    }

    /// Returns the times of the warning and the timeout. An absent visitor gets no warning.
    fn idle_limits(&self, id: &ChatId) -> (Option<Millis>, Option<Millis>) {
        let chat = &self.chats[id];
        if !chat.visitor_present() {
            return (None, Some(ABSENT_GRACE_MS));
        }

        // A messenger's visitor has no page to show a warning. They become absent by themselves.
        if chat.conversation.channel.is_some() {
            return (None, None);
        }

        let queue = self.queues.get(&chat.queue);
        queue.map_or((None, None), |q| (q.idle_warning_ms, q.idle_timeout_ms))
    }

    /// Sets the next deadline, or clears it if `after_ms` is `None`.
    fn set_idle_deadline(&mut self, id: &ChatId, after_ms: Option<Millis>, ends: bool) {
        let due = after_ms.map(|after| self.meta.now + after);
        self.edit_conversation(id, |c| (c.idle_due, c.idle_ends) = (due, ends));
    }
}
