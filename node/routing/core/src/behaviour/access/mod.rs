//! Decides a caller's access to a chat when its command is applied.
//!
//! A handler checks a call against its own replica. That replica may lag, and other commands come
//! between the check and the write, so the chat may be in another queue by then. Each command
//! therefore carries its [`CallerAccess`], and the check here is the one that counts.

pub mod readers;

use self::readers::concerns_agent;
use crate::command::Command;
use crate::ids::{Actor, OrEmpty as _, QueueId};
use crate::model::CloseTarget;
use crate::model::conflict::Conflict;
use crate::model::effect::Reject;
use crate::model::scope::{AccessHolder, CallerAccess, hash_recipient, is_covered};
use crate::state::{Chat, State};

impl State {
    /// Rejects a command whose chat, queue or block is beyond its caller's access.
    pub(super) fn check_access(
        &self,
        access: &CallerAccess,
        command: &Command,
    ) -> Result<(), Reject> {
        if *access == CallerAccess::default() || self.allows_command(access, command) {
            return Ok(());
        }

        Err(Reject::Conflict(match (command, &access.holder) {
            // A bot drops an answer that conflicts, as it does whenever its chat has moved on.
            (Command::AnswerTurn(answer), _) => Conflict::OutsideScope {
                chat: answer.chat.clone(),
            },
            (_, Some(AccessHolder::Supervisor(_))) => Conflict::NotSupervisor,
            _ => Conflict::ForeignChat,
        }))
    }

    fn allows_command(&self, access: &CallerAccess, command: &Command) -> bool {
        let allows_queue = |queue: &QueueId| self.allows_queue(access, queue);
        let named = command.find_named_chat().and_then(|id| self.chats.get(id));

        match (command, named) {
            (Command::PutTicket(new), _) => self
                .find_newest_ticket(new.visit.reference.or_empty())
                .is_none_or(|known| allows_queue(&known.queue)),
            (Command::UnblockVisitor { chat }, _) => self.blocks().get(chat).is_none_or(|block| {
                let is_own = match &access.holder {
                    Some(AccessHolder::Agent(id)) => block.by == Actor::new("agent", id.as_str()),
                    _ => true,
                };
                is_own && allows_queue(&block.queue)
            }),
            (Command::EmergencyClose { target, .. }, _) => match target {
                CloseTarget::Queue(id) => allows_queue(id) && !self.is_closed_by_operator(target),
                CloseTarget::Region(_) => false,
            },
            (_, Some(chat)) => self.allows_chat(access, chat),
            // These concern a chat that may be only in the history, so they bring its queue along.
            (Command::FollowUpChat(follow_up), None) => allows_queue(&follow_up.new.queue),
            (Command::BlockVisitor(new), None) => allows_queue(&new.queue),
            (Command::RewriteClosedChat { queue, .. }, None) => allows_queue(queue),
            (Command::RecordFeedback(new), None) => {
                let evicted = new.evicted.as_ref();
                evicted.is_none_or(|evicted| allows_queue(&evicted.subject.queue))
            }
            (_, None) => true,
        }
    }

    /// Returns true if a caller's access extends to an open or closed chat.
    pub fn allows_chat(&self, access: &CallerAccess, chat: &Chat) -> bool {
        self.allows_queue(access, &chat.queue)
            && match &access.holder {
                None | Some(AccessHolder::Supervisor(_)) => true,
                Some(AccessHolder::Agent(agent)) => concerns_agent(self, chat, agent),
                Some(AccessHolder::Contact(contact)) => {
                    chat.visitor.as_ref() == Some(contact) && !chat.visit.signed_out
                }
                Some(AccessHolder::Recipient(hash)) => {
                    hash_recipient(chat.id.as_str(), &chat.details.email).starts_with(hash)
                }
            }
    }

    fn allows_queue(&self, access: &CallerAccess, queue: &QueueId) -> bool {
        is_covered(access.scope.as_ref(), queue)
            && match &access.holder {
                Some(AccessHolder::Supervisor(name)) => self.admits_supervisor(queue, name),
                _ => true,
            }
    }

    /// Returns true if a queue lists this supervisor, or lists none. A removed queue's past stays
    /// with its last supervisors, and an unknown queue has none.
    pub fn admits_supervisor(&self, queue: &QueueId, name: &str) -> bool {
        let known = self.queues().get(queue);
        let known = known.or_else(|| self.removed_queues().get(queue));
        let listed = known.map(|queue| &queue.supervisors);
        listed.is_some_and(|names| names.is_empty() || names.iter().any(|listed| listed == name))
    }

    /// Returns true if a target has an emergency close that no supervisor may change.
    pub fn is_closed_by_operator(&self, target: &CloseTarget) -> bool {
        self.emergency_closes()
            .any(|(closed, close)| closed == target && close.by.strip_kind("supervisor").is_none())
    }
}
