//! The permission to write, derived from the routing state.
//!
//! | phase | visitor | agent, joined agent | joined supervisor | adviser |
//! |---|---|---|---|---|
//! | active | messages | messages, notes | messages, notes | notes |
//! | wrap-up | messages | notes | notes | notes |
//! | pending, escalated | messages | the last agent: notes | messages, notes | notes |
//! | other open phases | messages | | messages, notes | notes |
//! | recently closed | | the last agent: notes | | |
//!
//! The people who serve an open chat's queue may add notes too, and so may its supervisors,
//! whom [`crate::behaviour::access`] checks. Its former owners may add notes unless the queue is
//! restricted. An external chat takes only notes.
#![deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]

use meridian_mutants::{self as mutants, Mutant};

use crate::ids::{AgentId, QueueId};
use crate::limits::CLOSED_KEPT_MS;
use crate::model::conversation::{ChatPermissions, EntryList, EntryRow, Participant, Person};
use crate::model::effect::{MessageError, Reject};
use crate::model::{AssistPurpose, Phase, SupervisionMode};
use crate::state::{Chat, State};

/// A person's part in a chat.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ChatRole {
    Visitor,
    /// The chat's agent or a joined supervisor. They may remove any message.
    Moderator,
    JoinedAgent,
    /// A consulted agent or a whispering supervisor.
    Adviser,
}

/// The reason why a person may not act. Unlike a [`Reject`], it needs no allocation.
enum Denial {
    Closed,
    /// The person must resume their pending chat first.
    Pending,
    /// The person's part in the chat does not allow it. The text says what to do.
    Role(&'static str),
}

impl State {
    /// Checks that a participant may append to a list now.
    ///
    /// # Errors
    /// [`Reject::Fenced`], or [`Reject::Message`] for a closed chat or a missing permission.
    pub fn check_may_write(
        &self,
        chat: &Chat,
        by: &Participant,
        list: EntryList,
    ) -> Result<(), Reject> {
        self.enforce_decision(chat, by, self.decide_write(chat, &by.person, list))
    }

    /// Returns the actions that a person has on a chat, given a current session.
    ///
    /// Streams call this at every change of the chat, so it must not allocate.
    pub fn find_permissions(&self, chat: &Chat, person: &Person) -> ChatPermissions {
        let role = self.find_role(chat, person).ok();
        let (in_charge, may_resume) = match person {
            Person::Agent(agent) => (self.is_in_charge(chat, agent), chat.is_parked_with(agent)),
            Person::Visitor | Person::Supervisor(_) => (false, false),
        };
        let lacks_skill = matches!(person, Person::Agent(agent) if self.find_lacking_skill(chat, agent).is_some());
        let may_take = matches!(person, Person::Agent(agent) if self.may_take_chat(chat, agent));

        ChatPermissions {
            send_messages: self.decide_write(chat, person, EntryList::Public).is_ok(),
            add_notes: self.decide_write(chat, person, EntryList::Internal).is_ok(),
            remove_own_messages: role.is_some(),
            remove_any_message: role == Some(ChatRole::Moderator),
            set_tags: in_charge,
            block_visitor: in_charge || matches!(person, Person::Supervisor(_)),
            resume_chat: may_resume && !lacks_skill,
            take_chat: may_take && !lacks_skill,
            postpone_handover: matches!(person, Person::Agent(agent) if chat.may_postpone(agent)),
        }
    }

    /// Looks a person up in the table at the top of this file.
    fn decide_write(&self, chat: &Chat, person: &Person, list: EntryList) -> Result<(), Denial> {
        if chat.is_external() && list == EntryList::Public {
            return Err(Denial::Role(
                "its conversation happens in another system; write there",
            ));
        }

        if let Person::Agent(agent) = person
            && self.may_annotate(chat, agent)
        {
            match (list, &chat.phase) {
                (EntryList::Internal, _) => return Ok(()),
                (_, Phase::Parked { .. }) => return Err(Denial::Pending),
                _ => {}
            }
        }

        let is_note = match list {
            EntryList::Internal => true,
            EntryList::Public => false,
        };
        if is_note && !chat.is_closed() && self.is_colleague(chat, person) {
            return Ok(());
        }

        let problem = match self.find_role(chat, person)? {
            ChatRole::Visitor if is_note => "a visitor cannot write notes; send a message",
            ChatRole::Adviser if !is_note => "an adviser cannot write to the visitor; send a note",
            ChatRole::Moderator | ChatRole::JoinedAgent
                if !is_note && matches!(chat.phase, Phase::WrapUp { .. }) =>
            {
                "the conversation has ended; send a note"
            }
            ChatRole::Visitor | ChatRole::Adviser | ChatRole::Moderator | ChatRole::JoinedAgent => {
                return Ok(());
            }
        };
        Err(Denial::Role(problem))
    }

    /// Returns true if a person may add notes to a chat without taking part in it.
    fn is_colleague(&self, chat: &Chat, person: &Person) -> bool {
        match person {
            Person::Visitor => false,
            // A sender often remembers something after the chat has gone to another team.
            Person::Agent(agent) => {
                self.is_queue_member(agent, &chat.queue)
                    || chat.was_owned_by(agent)
                        && !self.is_bot(agent)
                        && !self.is_restricted(&chat.queue)
            }
            Person::Supervisor(_) => true,
        }
    }

    /// Returns true if the agent is a person, and serves the queue.
    pub fn is_queue_member(&self, agent: &AgentId, queue: &QueueId) -> bool {
        self.agents.get(agent).is_some_and(|own| {
            let mut assignments = own.config.queues.iter();
            !own.config.bot && assignments.any(|assignment| assignment.queue == *queue)
        })
    }

    /// Turns a decision into a command's result, and checks an agent's session.
    fn enforce_decision<T>(
        &self,
        chat: &Chat,
        by: &Participant,
        decision: Result<T, Denial>,
    ) -> Result<T, Reject> {
        // A new session would not help with a closed or pending chat, so those come first.
        let decision = match decision {
            Err(Denial::Closed) => return Err(Reject::chat_closed(&chat.id)),
            Err(Denial::Pending) => {
                return Err(not_participant(chat, "it is pending; resume it first"));
            }
            Err(Denial::Role(problem)) => Err(not_participant(chat, problem)),
            Ok(allowed) => Ok(allowed),
        };
        if let Person::Agent(agent) = &by.person {
            self.check_client(agent, by.epoch)?;
        }
        decision
    }

    /// Returns true if the agent owns a chat, or may still annotate it.
    pub(in crate::behaviour) fn is_in_charge(&self, chat: &Chat, agent: &AgentId) -> bool {
        chat.agent() == Some(agent) || self.may_annotate(chat, agent)
    }

    /// Returns true if the agent owned a pending, escalated or recently closed chat last.
    ///
    /// They may still add notes and tags, because a timer can take a chat in mid-sentence.
    pub fn may_annotate(&self, chat: &Chat, agent: &AgentId) -> bool {
        let just_closed = chat
            .closed
            .is_some_and(|at| self.meta.now < at + CLOSED_KEPT_MS)
            && self.chats.contains_key(&chat.id);
        chat.parked_by() == Some(agent) || (just_closed && chat.answered_by.as_ref() == Some(agent))
    }

    /// Checks that a participant wrote a message or moderates the chat.
    ///
    /// A person who may add notes to an open chat may also remove their own.
    pub(super) fn check_may_remove(
        &self,
        chat: &Chat,
        by: &Participant,
        row: &EntryRow,
    ) -> Result<(), Reject> {
        let author = row.entry.author.as_ref();
        let is_author = author.is_some_and(|author| author.person == by.person);
        if is_author && row.list == EntryList::Internal && !chat.is_closed() {
            return self.check_may_write(chat, by, row.list);
        }

        let role = self.enforce_decision(chat, by, self.find_role(chat, &by.person))?;
        if role == ChatRole::Moderator || is_author {
            return Ok(());
        }
        Err(not_participant(
            chat,
            "the message is not yours; ask the chat's agent to remove it",
        ))
    }

    fn find_role(&self, chat: &Chat, person: &Person) -> Result<ChatRole, Denial> {
        if chat.is_closed() {
            return Err(Denial::Closed);
        }
        let role = match person {
            Person::Visitor => return Ok(ChatRole::Visitor),
            Person::Agent(agent) => {
                if chat.agent() == Some(agent) || mutants::is(Mutant::FormerOwnerWrites) {
                    return Ok(ChatRole::Moderator);
                }
                let assist = self.assists_of(&chat.id).find(|c| c.agent() == Some(agent));
                assist.map(|assist| match assist.assist {
                    Some((_, AssistPurpose::Join)) => ChatRole::JoinedAgent,
                    _ => ChatRole::Adviser,
                })
            }
            Person::Supervisor(actor) => {
                let supervision = chat.supervisions.iter().find(|w| w.who == *actor);
                supervision.and_then(|supervision| match supervision.mode {
                    SupervisionMode::Barge => Some(ChatRole::Moderator),
                    SupervisionMode::Whisper => Some(ChatRole::Adviser),
                    SupervisionMode::Monitor => None,
                })
            }
        };
        role.ok_or(Denial::Role(
            "you do not take part now; accept or join it first",
        ))
    }
}

fn not_participant(chat: &Chat, problem: &str) -> Reject {
    Reject::Message(
        MessageError::NotParticipant,
        format!("chat '{}': {problem}", chat.id),
    )
}
