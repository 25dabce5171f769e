//! Visitor leases, offline messages and escalation to external channels.
//!
//! A live chat lasts as long as the visitor's page is connected. An asynchronous chat lasts until
//! an agent answers. An escalated chat stays open until it is resolved.

use crate::ids::*;
use crate::limits::*;
use crate::model::effect::{Answer, Reject};
use crate::model::timeline::EventKind;
use crate::model::*;
use crate::state::State;

impl State {
    /// Records that the visitor's page is connected to `node`.
    pub(crate) fn visitor_seen(&mut self, id: &ChatId, node: NodeId) -> Result<Answer, Reject> {
        self.check_visitor_chat(id)?;
        if !self.chat(id)?.is_closed() && self.chats[id].page != PageState::Connected(node) {
            self.edit_chat(id, |c| c.page = PageState::Connected(node));
            if self.chats[id].deferred() == Some(DeferralReason::PageGone) {
                self.return_to_line(id);
            }
        }
        Ok(self.chat_answer(id))
    }

    /// Records that the visitor's page disconnected from `node`.
    pub(crate) fn visitor_gone(&mut self, id: &ChatId, node: NodeId) -> Result<Answer, Reject> {
        self.check_visitor_chat(id)?;
        if self.chat(id)?.page == PageState::Connected(node) {
            self.restart_lease(id);
        }
        Ok(self.chat_answer(id))
    }

    /// Marks all pages connected to a lost node as disconnected.
    pub(crate) fn disconnect_pages(&mut self, node: NodeId) {
        let chats = self.index.pages.get(&node).cloned();
        for chat in chats.into_iter().flatten() {
            self.restart_lease(&chat);
        }
    }

    /// Restarts the lease after the page disconnected, or after a period without a leader.
    pub(crate) fn restart_lease(&mut self, id: &ChatId) {
        let page = match self.chats[id].lease_ms {
            0 => PageState::Unknown,
            lease => PageState::Disconnected(self.meta.now + Millis::from(lease)),
        };
        self.edit_chat(id, |c| c.page = page);
    }

    /// Ends a chat whose visitor did not return in time. An unanswered chat counts as abandoned.
    pub(crate) fn expire_lease(&mut self, id: &ChatId) {
        let event = self.new_event(EventKind::VisitorGone, None, "");
        self.edit_chat(id, |c| {
            c.page = PageState::Unknown;
            c.push_event(event);
        });
        // An open chat can always be left.
        let left = self.on_visitor_left(id, "the visitor is gone");
        debug_assert!(left.is_ok(), "{left:?}");
    }

    /// Stores the visitor's message and contact, and makes the chat asynchronous.
    pub(crate) fn leave_message(
        &mut self,
        id: &ChatId,
        text: &str,
        contact: &str,
        at: Millis,
    ) -> Result<Answer, Reject> {
        self.check_visitor_chat(id)?;
        let (now, chat) = (self.meta.now, self.chat(id)?);
        let waits = matches!(
            chat.phase,
            Phase::Waiting | Phase::Offered { .. } | Phase::Deferred { .. }
        );
        if !waits {
            return Err(Reject::Conflict(format!(
                "chat '{id}' is with an agent or has ended; write to the agent, or start another \
                 chat"
            )));
        }
        if at != 0 && !(now..=now + CALLBACK_MS_MAX).contains(&at) {
            return Err(Reject::Invalid {
                field: "call_back_at".into(),
                problem: "is in the past or too far ahead".into(),
                fix: "give a time within 14 days, or none for as soon as possible".into(),
            });
        }
        let detail = match at {
            0 => format!("to be answered by {contact}"),
            at => format!("to be called back by {contact} at {at}"),
        };
        let event = self.new_event(EventKind::MessageLeft, None, &detail);
        if at != 0 {
            self.withdraw_all(
                id,
                EventKind::OfferWithdrawn,
                DeferralReason::CallBack.description(),
                false,
            );
        }
        let number = self.append_visitor_text(id, text);
        self.edit_chat(id, |c| {
            c.make_asynchronous();
            c.conversation.left_message_number = number;
            c.message = text.to_owned();
            c.contact = contact.to_owned();
            c.call_back = at;
            if at != 0 {
                c.phase = Phase::Deferred {
                    due: at,
                    why: DeferralReason::CallBack,
                };
            }
            c.push_event(event);
        });
        match self.chats[id].deferred() {
            // The visitor can be reached now, or no longer asks for a later time.
            Some(DeferralReason::PageGone | DeferralReason::CallBack) if at == 0 => {
                self.return_to_line(id)
            }
            _ => {}
        }
        Ok(self.chat_answer(id))
    }

    /// Moves a chat to an external channel and tracks it. It is requeued unless it is closed in
    /// time.
    pub(crate) fn escalate(
        &mut self,
        agent: &AgentId,
        epoch: Epoch,
        id: &ChatId,
        escalation: &Escalation,
    ) -> Result<Answer, Reject> {
        self.check_active_owner(agent, epoch, id)?;
        self.check_visitor_chat(id)?;
        self.end_all_assists(id, "the chat was escalated");
        let due = self.meta.now + Millis::from(escalation.due_ms);
        let detail = format!(
            "by {}, reference '{}'",
            escalation.channel, escalation.reference
        );
        let event = self.new_event(EventKind::Escalated, Some(agent), &detail);
        self.edit_chat(id, |c| {
            c.phase = Phase::Escalated {
                channel: escalation.channel.clone(),
                reference: escalation.reference.clone(),
                due,
            };
            c.make_asynchronous();
            if !escalation.note.is_empty() {
                c.note = escalation.note.clone();
            }
            c.push_event(event);
        });
        self.reset_idle_time(Some(agent));
        Ok(self.chat_answer(id))
    }

    /// Resolves an escalated chat.
    pub(crate) fn resolve_escalation(
        &mut self,
        id: &ChatId,
        outcome: &str,
        actor: &str,
    ) -> Result<Answer, Reject> {
        self.check_visitor_chat(id)?;
        let Phase::Escalated { .. } = self.chat(id)?.phase else {
            return Err(Reject::Conflict(format!(
                "chat '{id}' is not escalated; look at the chat again"
            )));
        };
        let event = self.new_event(EventKind::Ended, None, &format!("by {actor}: {outcome}"));
        self.append_chat_event(id, event);
        self.meta.totals.answered += 1;
        self.close_chat(id, ChatOutcome::Answered);
        Ok(self.chat_answer(id))
    }

    /// Requeues an escalated chat that was not resolved in time.
    pub(crate) fn requeue_overdue(&mut self, id: &ChatId) {
        let detail = "not closed in time on the external channel";
        self.requeue_escalated(id, EventKind::Overdue, detail);
    }

    /// Returns an escalated chat to the line.
    pub(crate) fn requeue_escalated(&mut self, id: &ChatId, kind: EventKind, detail: &str) {
        let event = self.new_event(kind, None, detail);
        self.reset_to_waiting(id, event, |c| c.exclusions.clear());
        self.enqueue_or_defer(id, self.nearest_open_queue_id(&self.chats[id].queue));
    }
}
