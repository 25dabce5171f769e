//! Pending chats: open, but without an owner or a place in line.
//!
//! | cause | result |
//! |---|---|
//! | the visitor writes, or the snooze ends | a new wait, for the last agent first |
//! | the last agent resumes it, or a colleague takes it | active again |
//! | the timeout, with the staff's message last | closed as answered, with any quiet mark |
//! | the timeout, with the visitor's message last | a new wait |

use meridian_time::{Millis, UtcTime};

use crate::ids::*;
use crate::limits::{RETURN_HOLD_ABSENT_MS, RETURN_HOLD_MS, SNOOZE_MS_MAX};
use crate::model::conflict::Conflict;
use crate::model::conversation::{EntryKind, Person};
use crate::model::effect::{Answer, Reject};
use crate::model::timeline::EventKind;
use crate::model::validate::invalid;
use crate::model::*;
use crate::state::{Chat, State};

impl State {
    /// Makes an owned chat wait for its visitor, or snoozes it.
    pub(crate) fn set_pending(
        &mut self,
        agent: &AgentId,
        epoch: Epoch,
        id: &ChatId,
        snooze_until: Option<UtcTime>,
    ) -> Result<Answer, Reject> {
        self.check_active_owner(agent, epoch, id)?;
        self.check_visitor_chat(id)?;
        if self.chats[id].bot.turn.is_some() {
            return Err(Reject::Conflict(Conflict::TurnOpen { chat: id.clone() }));
        }
        let now = self.meta.now;
        if snooze_until.is_some_and(|until| until <= now || until > now + SNOOZE_MS_MAX) {
            return Err(invalid(
                "snooze_until",
                "is in the past or too far ahead",
                "give a time within 30 days, or none to wait for the visitor",
            ));
        }

        let by = Person::Agent(agent.clone());
        match snooze_until {
            Some(due) => self.park_chat(id, &by, Phase::Pending { due, snoozed: true }, "snoozed"),
            None => self.await_visitor(id, &by, ""),
        }
        self.clear_quiet_mark(id);
        self.set_pending_may_go_quiet(id, false);
        Ok(self.chat_answer(id))
    }

    /// Makes a chat pending until its visitor writes or the queue's timeout ends.
    pub(crate) fn await_visitor(&mut self, id: &ChatId, by: &Person, detail: &str) {
        let queue = self.queues.get(&self.chats[id].queue);
        let timeout = queue.map_or(Millis::ONE, |q| q.pending_timeout_ms);
        let phase = Phase::Pending {
            due: self.meta.now + timeout,
            snoozed: false,
        };

        if matches!(self.chats[id].phase, Phase::Pending { .. }) {
            return self.edit_chat(id, |c| c.phase = phase);
        }
        self.park_chat(id, by, phase, detail);
    }

    /// Releases a chat's agents and offers, and enters a pending phase.
    fn park_chat(&mut self, id: &ChatId, by: &Person, phase: Phase, detail: &str) {
        self.end_all_assists(id, "the chat is pending");
        self.withdraw_all(id, EventKind::OfferWithdrawn, detail, false);

        let agent = self.chats[id].agent().cloned();
        let event = self.new_event(EventKind::Pending, agent.as_ref(), detail);
        self.edit_chat(id, |c| {
            c.phase = phase;
            c.handling_since = None;
            c.leave_line();
            c.push_event(event);
        });
        self.announce(id, EntryKind::Pending, Some(by.clone()));
    }

    /// Takes a supervisor's message as the answer to a chat without an owner.
    ///
    /// A call-back, a snooze and an escalation are promises of their own, so they stand.
    pub(crate) fn on_supervisor_message(&mut self, id: &ChatId, by: &Person) {
        let chat = &self.chats[id];
        let is_answer = chat.in_line()
            || chat.deferred() == Some(DeferralReason::Closed)
            || matches!(
                chat.phase,
                Phase::Offered { .. } | Phase::Pending { snoozed: false, .. }
            );
        let awaits_call = chat.call_back.is_some() && !matches!(chat.phase, Phase::Pending { .. });
        if !is_answer || awaits_call {
            return;
        }

        if chat.answered.is_none() {
            let now = self.meta.now;
            self.edit_chat(id, |c| c.answered = Some(now));
        }
        self.await_visitor(id, by, "a supervisor answered");
        self.set_pending_may_go_quiet(id, true);
    }

    /// Restarts the timers of a pending or escalated chat that an agent has just taken.
    pub(super) fn on_parked_chat_taken(&mut self, id: &ChatId, agent: &AgentId) {
        // The agent came back unasked, so the visitor expects no message.
        if !self.chats[id].conversation.has_open_question() {
            self.break_silence(id, &Person::Agent(agent.clone()));
            self.restart_idle_time(id);
            self.track_customer(id);
        }
    }

    /// Handles a pending chat's timeout or the end of its snooze.
    pub(crate) fn on_pending_due(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        if matches!(chat.phase, Phase::Pending { snoozed: true, .. }) {
            self.start_new_wait(id, EventKind::Returned, "the snooze ended");
        } else if chat.conversation.has_open_question() {
            self.start_new_wait(id, EventKind::Returned, "the visitor still has no answer");
        } else if chat.quiet_since().is_some() {
            self.end_conversation(id, None, "it went quiet, and nobody wrote again");
        } else {
            self.end_conversation(id, None, "the visitor did not reply");
        }
    }

    /// Puts a pending or escalated chat at the end of the line, for its last agent first.
    pub(crate) fn start_new_wait(&mut self, id: &ChatId, kind: EventKind, detail: &str) {
        let now = self.meta.now;
        let event = self.new_event(kind, None, detail);
        self.reset_to_waiting(id, event, |c| {
            c.begin_wait(now);
            c.last_agent.clone_from(&c.answered_by);
            c.returning = c.last_agent.is_some();
        });

        self.enqueue_or_defer(id, self.nearest_open_queue_id(&self.chats[id].queue));
    }
}

impl Chat {
    /// Starts a new wait, and forgets the requests of the previous one.
    pub(crate) fn begin_wait(&mut self, now: UtcTime) {
        self.waiting_since = now;
        self.handling_since = None;
        self.deferrals = 0;
        self.call_back = None;
        self.region_hold = None;
    }

    /// Forgets the holds and exclusions that apply only in line.
    pub(crate) fn leave_line(&mut self) {
        self.leave_backlog();
        self.returning = false;
        self.exclusions.clear();
        self.transferred_by = None;
    }

    /// Returns the time for which the chat waits for its last agent.
    pub(crate) fn return_hold_ms(&self) -> Millis {
        match (self.returning, self.visitor_present()) {
            (false, _) => Millis::ZERO,
            (true, true) => RETURN_HOLD_MS,
            (true, false) => RETURN_HOLD_ABSENT_MS,
        }
    }
}
