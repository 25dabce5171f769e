//! Parked chats: open, but without an owner or a place in line. The API calls this phase PENDING.
//!
//! | cause | result |
//! |---|---|
//! | the visitor writes, or the snooze ends | a new wait, for the last agent first |
//! | the last agent resumes it, or a colleague takes it | active again |
//! | the timeout, in the customer's turn | closed as answered |
//! | the timeout, if nobody chose anything | closed as timed out |

use meridian_time::{Millis, UtcTime};

use crate::ids::*;
use crate::model::conversation::{EntryKind, Person};
use crate::model::handover::HandoverChoice;
use crate::model::timeline::EventKind;
use crate::model::turn::Turn;
use crate::model::*;
use crate::state::{Chat, State};

/// The detail of the event that records a snooze.
pub(in crate::behaviour) const SNOOZED_DETAIL: &str = "snoozed";

impl State {
    /// Parks a chat until its visitor writes or the queue's timeout ends. Its turn stays as it is,
    /// and must not be owed.
    pub(in crate::behaviour) fn park_chat(&mut self, id: &ChatId, by: &Person, detail: &str) {
        let turn = self.chats[id].conversation.turn;
        self.park_chat_until(id, by, turn, self.pending_deadline(id), detail);
    }

    /// Returns the time at which a chat that is parked now times out.
    pub(in crate::behaviour) fn pending_deadline(&self, id: &ChatId) -> UtcTime {
        let queue = self.queues.get(&self.chats[id].queue);
        self.meta.now + queue.map_or(Millis::ONE, |q| q.pending_timeout_ms)
    }

    /// Releases a chat's agents and offers, and parks it with a turn.
    pub(in crate::behaviour) fn park_chat_until(
        &mut self,
        id: &ChatId,
        by: &Person,
        turn: Turn,
        due: UtcTime,
        detail: &str,
    ) {
        let was_parked = matches!(self.chats[id].phase, Phase::Parked { .. });
        self.end_all_assists(id, "the chat is pending");
        self.withdraw_all(id, EventKind::OfferWithdrawn, detail, false);

        let agent = match by {
            Person::Agent(agent) => Some(agent),
            Person::Visitor | Person::Supervisor(_) => None,
        };
        let event = self.new_event(EventKind::Pending, agent, detail);
        self.edit_chat(id, |c| {
            c.phase = Phase::Parked { due };
            c.conversation.turn = turn;
            c.conversation.handover = None;
            c.handling_since = None;
            c.leave_line();
            c.push_event(event);
        });
        if !was_parked {
            self.announce(id, EntryKind::Pending, Some(by.clone()));
        }
    }

    /// Takes a supervisor's message as the answer to a chat without an owner.
    pub(in crate::behaviour) fn on_supervisor_message(&mut self, id: &ChatId, by: &Person) {
        let chat = &self.chats[id];
        if chat.agent().is_some() {
            return;
        }
        if chat.has_standing_promise() {
            // The chat stays where it is, but the message has moved its expiry, which is indexed.
            return self.edit_chat(id, |_| {});
        }

        if chat.answered.is_none() {
            let now = self.meta.now;
            self.edit_chat(id, |c| c.answered = Some(now));
        }
        let due = self.pending_deadline(id);
        self.park_chat_until(id, by, Turn::REPLIED, due, "a supervisor answered");
    }

    /// Gives the turn back to the team after an agent has taken a parked or escalated chat.
    pub(super) fn on_parked_chat_taken(&mut self, id: &ChatId, agent: &AgentId) {
        let chat = &self.chats[id];
        if chat.conversation.turn == Turn::Snoozed || chat.conversation.has_open_question() {
            return self.set_turn(id, Turn::Owed);
        }

        // The agent came back unasked, so the visitor expects no message.
        let person = Person::Agent(agent.clone());
        let turn = self.find_turn_after_reply(chat, Some(&person));
        self.break_silence(id, &person);
        self.set_turn(id, turn);
    }

    /// Handles a parked chat's timeout or the end of its snooze.
    pub(in crate::behaviour) fn on_pending_due(&mut self, id: &ChatId) {
        match self.chats[id].conversation.turn {
            Turn::Snoozed | Turn::Owed => {
                self.plan_ending_snooze(id);
                self.start_new_wait(id, EventKind::Returned, "the snooze ended");
                self.hold_after_snooze(id);
            }
            Turn::Theirs => self.end_conversation(id, None, "the visitor did not reply"),
            Turn::Replied { .. } => self.end_conversation(id, None, "it was left open"),
        }
    }

    /// Puts a pending or escalated chat at the end of the line, for its last agent first.
    pub(in crate::behaviour) fn start_new_wait(
        &mut self,
        id: &ChatId,
        kind: EventKind,
        detail: &str,
    ) {
        let now = self.meta.now;
        let chat = &self.chats[id];
        let is_handed_over = chat.handover().from.is_some();
        let seeks_speaker = self.has_better_speaker(chat);
        // A customer who writes again does not wait for the agent who kept the snooze.
        let is_kept = chat.conversation.turn == Turn::Snoozed
            && chat.find_handover_choice(now) == Some(HandoverChoice::Keep);
        let keeper = chat.answered_by.clone().filter(|_| is_kept);
        let promised_at = chat.find_promised_time();

        let event = self.new_event(kind, None, detail);
        self.reset_to_waiting(id, event, |c| {
            c.begin_wait(now);
            if promised_at.is_some() {
                c.conversation.clock = Some(Box::new(c.begin_clock(now, promised_at)));
            }
            c.last_agent = c
                .answered_by
                .clone()
                .filter(|_| !is_handed_over && !seeks_speaker);
            c.returning = c.last_agent.is_some();
        });

        self.enqueue_chat(id);
        if let Some(keeper) = keeper {
            self.hold_until_return(id, &keeper);
        }
        self.emit_owed_promise(id);
        self.return_to_outsider(id);
    }
}

impl Chat {
    /// Returns the time at which a snoozed or escalated chat is meant to return. A customer who
    /// writes before then has changed its turn, but the team's word still stands.
    fn find_promised_time(&self) -> Option<UtcTime> {
        match self.phase {
            Phase::Parked { due } if self.is_snoozed() || self.has_chosen_return() => Some(due),
            Phase::Escalated { due, .. } => Some(due),
            _ => None,
        }
    }

    /// Returns true if the chat is parked until a time that a person chose. One that must return,
    /// but got no time, is also snoozed, until its queue's timeout.
    pub(in crate::behaviour) fn has_chosen_return(&self) -> bool {
        let parking = self.events.iter().rfind(|e| e.kind == EventKind::Pending);
        matches!(self.phase, Phase::Parked { .. })
            && parking.is_some_and(|e| e.detail == SNOOZED_DETAIL)
    }

    /// Starts a new wait, and forgets the requests of the previous one.
    pub(super) fn begin_wait(&mut self, now: UtcTime) {
        self.waiting_since = now;
        self.handling_since = None;
        self.deferrals = 0;
        self.call_back = None;
        self.region_hold = None;
    }

    /// Forgets the holds and exclusions that apply only in line.
    pub(in crate::behaviour) fn leave_line(&mut self) {
        // A sender's wish to take the chat back ends with that transfer.
        if self.is_passed_on() {
            self.last_agent = None;
        }
        self.returning = false;
        self.region_hold = None;
        self.language.shift_ended = false;
        self.exclusions.clear();
        self.transferred_by = None;
    }
}
