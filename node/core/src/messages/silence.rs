//! Warns an owner who has not written since taking a chat, and then offers the chat to others.
//!
//! The visitor owes no answer meanwhile, so this shares the deadline of an idle visitor.

use meridian_mutants::{self as mutants, Mutant};
use meridian_time::{Millis, UtcTime};

use crate::chats::assist::AssistParams;
use crate::chats::transfer::ResolvedTarget;
use crate::command::TransferTo;
use crate::ids::*;
use crate::limits::{CHANNEL_DEFAULT, PATIENCE_MS, SILENCE_MS};
use crate::matching::staffing::add_staffed_time;
use crate::model::AssistPurpose;
use crate::model::conversation::{OwnerSilence, Person};
use crate::state::{Chat, State};

impl State {
    /// Starts the time for the first message of a person who has just become the active agent.
    pub(super) fn start_silence(&mut self, id: &ChatId, agent: &AgentId) {
        // A handling outlasts a wrap-up that the visitor interrupts.
        let handling = self.chats[id].tracking.handling.as_ref();
        let has_written =
            handling.is_some_and(|h| h.agent.id == *agent && h.times.first_ms.is_some());

        if !has_written && !self.is_bot(agent) {
            self.edit_conversation(id, |c| c.silence = OwnerSilence::Started);
            self.restart_silence_time(id);
        }
    }

    /// Withdraws the offer to others after a message of the staff. The owner's ends their silence,
    /// and any other restarts it.
    pub(crate) fn break_silence(&mut self, id: &ChatId, author: Option<&Person>) {
        let chat = &self.chats[id];
        let Some(owner) = chat.active_agent().cloned() else {
            return;
        };
        if chat.conversation.silence == OwnerSilence::None {
            return;
        }

        self.edit_conversation(id, |c| {
            c.silence = OwnerSilence::Started;
            if matches!(author, Some(Person::Agent(agent)) if *agent == owner) {
                c.silence = OwnerSilence::None;
                c.silent_owners.retain(|silent| *silent != owner);
            }
        });
        self.end_silence_handover(id, "the visitor got a reply");
    }

    /// Ends the handover that a silent owner caused, if there is one.
    pub(crate) fn end_silence_handover(&mut self, id: &ChatId, why: &str) {
        if let Some(assist) = self.find_silence_handover(id).cloned() {
            self.end_assist(&assist, why);
        }
    }

    fn find_silence_handover(&self, id: &ChatId) -> Option<&ChatId> {
        self.assists_of(id)
            .find(|c| matches!(c.assist, Some((_, AssistPurpose::SilentOwner))))
            .map(|c| &c.id)
    }

    /// Returns true if the owner's time is up, and a handover of any purpose is open.
    pub(crate) fn is_replacing_owner(&self, chat: &Chat) -> bool {
        chat.conversation.silence == OwnerSilence::Overdue
            && (self.handover_pending(&chat.id) || self.find_silence_handover(&chat.id).is_some())
    }

    /// Restarts the current stage of a silence. Its time runs only while the visitor waits.
    pub(super) fn restart_silence_time(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        // Each message in a messenger changes its visitor's presence. That must postpone nothing.
        if chat.is_remote()
            && chat
                .conversation
                .idle_due
                .is_some_and(|due| due > self.meta.now)
        {
            return;
        }

        let is_running = chat.awaits_owner()
            && !self.is_replacing_owner(chat)
            && !mutants::is(Mutant::SilenceIgnored);
        let due = is_running.then(|| self.silence_due(chat));
        self.edit_conversation(id, |c| c.idle_due = due);
    }

    /// Returns the length of the current stage. The warning comes after two thirds of the time.
    pub(super) fn silence_period(&self, chat: &Chat) -> Millis {
        let thirds = match chat.conversation.silence {
            OwnerSilence::Started => 2,
            _ => 1,
        };

        let queue = self.queues.get(&chat.queue).filter(|_| !chat.is_live());
        let target = queue.map_or(SILENCE_MS, |q| q.backlog_target_ms.max(SILENCE_MS));
        target * thirds / 3
    }

    /// Returns the end of a stage that begins now. Only staffed time counts, unless the visitor
    /// watches.
    fn silence_due(&self, chat: &Chat) -> UtcTime {
        let now = self.meta.now;
        let period = self.silence_period(chat);
        let Some(queue) = self.queues.get(&chat.queue).filter(|_| !chat.is_live()) else {
            return now + period;
        };

        add_staffed_time(now, period, |window| self.staffed_spans(queue, window))
    }

    /// Warns a silent owner, or offers their chat to others.
    pub(super) fn on_silence_deadline(&mut self, id: &ChatId) {
        let next = match self.chats[id].conversation.silence {
            OwnerSilence::Started => OwnerSilence::Warned,
            _ => OwnerSilence::Overdue,
        };
        self.edit_chat(id, |c| c.conversation.silence = next);

        if next == OwnerSilence::Overdue && !self.is_replacing_owner(&self.chats[id]) {
            self.request_silence_handover(id);
        }
        self.restart_silence_time(id);
    }

    /// Requests another owner. The chat was admitted, so a full or closed queue is no obstacle.
    fn request_silence_handover(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        let Some(owner) = chat.active_agent().cloned() else {
            return;
        };
        // Like an overdue chat of the backlog, an email overtakes no visitor who waits already.
        let overdue_since = (!chat.is_live()).then_some(self.meta.now);
        let open = self.nearest_open_queue_id(&chat.queue);
        let place = open.or_else(|| Some(chat.queue.clone()));

        let to = TransferTo::Queue(chat.queue.clone());
        let params = AssistParams {
            chat: id,
            purpose: AssistPurpose::SilentOwner,
            to: &to,
            patience_ms: Some(PATIENCE_MS.1),
            note: "",
        };
        let assist = self.start_assist(&params, ResolvedTarget::Queue { place }, &owner);
        self.edit_chat(&assist, |c| c.overdue_since = overdue_since);
    }
}

impl Chat {
    /// Returns true if the visitor waits for the owner's first message. A call-back needs none, nor
    /// does a chat without a page and without messages: its conversation runs elsewhere.
    pub(crate) fn awaits_owner(&self) -> bool {
        let is_here = self.lease_ms.is_some() || self.conversation.last_visitor_number > 0;
        self.conversation.silence != OwnerSilence::None
            && self.call_back.is_none()
            && (self.is_live() && is_here || self.conversation.has_open_question())
    }

    /// Keeps the chat from its owner in the future, if their time for a first message is up.
    pub(crate) fn exclude_silent_owner(&mut self) {
        let is_overdue = self.conversation.silence == OwnerSilence::Overdue;
        let Some(owner) = self.active_agent().filter(|_| is_overdue).cloned() else {
            return;
        };

        self.preferred_agent.take_if(|agent| *agent == owner);
        self.last_agent.take_if(|agent| *agent == owner);
        if !self.conversation.silent_owners.contains(&owner) {
            self.conversation.silent_owners.push(owner);
        }
    }

    /// Returns true if the chat came by email, by messenger or by another channel without a page.
    fn is_remote(&self) -> bool {
        self.is_asynchronous()
            || (self.channel.as_str() != CHANNEL_DEFAULT && self.lease_ms.is_none())
    }

    /// Returns true if the visitor watches the chat's page.
    fn is_live(&self) -> bool {
        self.visitor_present() && !self.is_remote()
    }
}
