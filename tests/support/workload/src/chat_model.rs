//! A minimal sequential model of a chat: it has one owner at a time, and only an offer can be
//! accepted.

use meridian_core::command::Command;
use meridian_core::model::Phase;
use meridian_core::state::{Chat, State};
use meridian_proto::livechat::v1::{ChatPhase, VisitorChat};
use stateright::semantics::SequentialSpec;

/// An operation on a chat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChatOp {
    /// The cluster offers it.
    Offered {
        /// The agents that receive the offer.
        to: Vec<String>,
        /// The number of the offer.
        assignment: u64,
    },
    /// The cluster withdraws the offer.
    Withdrawn,
    /// The cluster takes the chat from its owner: it is requeued or pending.
    Requeued,
    /// The chat gets an owner without an offer: by a handover, or because an agent takes it.
    Assigned(String),
    /// The cluster ends it.
    Ended,
    /// A message or a failed delivery returns a chat in wrap-up to this agent and accepted offer.
    Resumed(String, u64),
    /// An agent accepts an offer.
    Accept(String, u64),
    /// An agent declines an offer.
    Decline(String, u64),
    /// The owner ends the conversation, or the last owner closes a pending chat.
    End(String),
    /// An agent transfers or escalates the chat, or makes it pending. No colleague may own it.
    Transfer(String),
    /// The owner finishes wrap-up.
    Finish(String),
    /// Its visitor leaves.
    Leave,
    /// A client reads the chat.
    Read {
        /// The owner, if any.
        owner: Option<String>,
        /// True if the conversation has ended.
        over: bool,
    },
}

impl ChatOp {
    /// Returns the chat id and the operation that a command requests.
    pub(crate) fn from_command(command: &Command) -> Option<(String, Self)> {
        let (chat, op) = match command {
            Command::AcceptOffer {
                agent,
                chat,
                assignment,
                ..
            } => (chat, Self::Accept(agent.to_string(), *assignment)),
            Command::DeclineOffer {
                agent,
                chat,
                assignment,
                ..
            } => (chat, Self::Decline(agent.to_string(), *assignment)),
            Command::EndChat { agent, chat, .. } => (chat, Self::End(agent.to_string())),
            Command::FinishWrapUp { agent, chat, .. } => (chat, Self::Finish(agent.to_string())),
            Command::TransferChat { agent, chat, .. }
            | Command::SetPending { agent, chat, .. }
            | Command::Escalate { agent, chat, .. } => (chat, Self::Transfer(agent.to_string())),
            Command::LeaveChat { chat } => (chat, Self::Leave),
            _ => return None,
        };
        Some((chat.to_string(), op))
    }
}

/// Converts a visitor's view of a chat to a model read. Agent names equal agent ids here.
pub(crate) fn visitor_read_op(chat: &VisitorChat) -> ChatOp {
    let phase = chat.phase();
    ChatOp::Read {
        owner: (phase == ChatPhase::Active).then(|| chat.agent_name.clone()),
        over: matches!(phase, ChatPhase::WrapUp | ChatPhase::Closed),
    }
}

/// The model state of one chat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ChatModel {
    offer: Option<(Vec<String>, u64)>,
    /// The owner and the number of the accepted offer, or 0 if there was no offer.
    owner: Option<(String, u64)>,
    /// The agent who owned the chat last.
    last_owner: Option<String>,
    over: bool,
    /// The bot that has the chat in wrap-up.
    closing_bot: Option<String>,
}

impl ChatModel {
    pub(crate) fn from_chat(state: &State, chat: &Chat) -> Self {
        let name = ToString::to_string;
        let is_bot = |id| state.agents().get(id).is_some_and(|agent| agent.config.bot);
        Self {
            offer: match &chat.phase {
                Phase::Offered { to, .. } => Some((to.iter().map(name).collect(), chat.assignment)),
                _ => None,
            },
            owner: match &chat.phase {
                Phase::Active { agent } => Some((agent.to_string(), chat.assignment)),
                _ => None,
            },
            last_owner: chat.answered_by.as_ref().map(name),
            over: matches!(chat.phase, Phase::WrapUp { .. } | Phase::Closed(_)),
            closing_bot: match &chat.phase {
                Phase::WrapUp { agent, .. } if is_bot(agent) => Some(agent.to_string()),
                _ => None,
            },
        }
    }

    /// Returns the state of a chat that has ended.
    pub(crate) fn ended() -> Self {
        Self {
            over: true,
            ..Self::default()
        }
    }

    /// Returns the cluster's own operations that lead from this state to the given one.
    pub(crate) fn ops_to_reach(&self, there: &Self) -> Vec<ChatOp> {
        let owner = |chat: &Self| chat.owner.as_ref().map(|(agent, _)| agent.clone());
        let mut ops = Vec::new();
        if there.over {
            if !self.over {
                ops.push(ChatOp::Ended);
            }
            return ops;
        }
        // A request for a person resumes a bot's chat and takes it away, in one command.
        if let Some(bot) = &self.closing_bot
            && owner(there).as_ref() != Some(bot)
        {
            ops.extend([ChatOp::Resumed(bot.clone(), 0), ChatOp::Requeued]);
            ops.extend(Self::default().ops_to_reach(there));
            return ops;
        }
        if self.over
            && let Some((agent, assignment)) = &there.owner
        {
            return vec![ChatOp::Resumed(agent.clone(), *assignment)];
        }
        let changed = owner(self) != owner(there);
        if changed && self.owner.is_some() {
            ops.push(ChatOp::Requeued);
        }
        match &there.offer {
            Some((to, assignment)) if self.offer != there.offer => ops.push(ChatOp::Offered {
                to: to.clone(),
                assignment: *assignment,
            }),
            None if self.offer.is_some() => ops.push(ChatOp::Withdrawn),
            _ => {}
        }
        if changed && let Some(agent) = owner(there) {
            ops.push(ChatOp::Assigned(agent));
        }
        ops
    }

    /// Returns the result of reading the chat in this state.
    pub(crate) fn as_read(&self) -> ChatOp {
        ChatOp::Read {
            owner: self.owner.as_ref().map(|(agent, _)| agent.clone()),
            over: self.over,
        }
    }

    fn is_offered(&self, agent: &String, assignment: u64) -> bool {
        let offer = self.offer.as_ref();
        offer.is_some_and(|(to, number)| to.contains(agent) && *number == assignment)
    }
}

impl SequentialSpec for ChatModel {
    type Op = ChatOp;
    /// True if the operation succeeded.
    type Ret = bool;

    fn invoke(&mut self, op: &ChatOp) -> bool {
        let free = self.owner.is_none() && !self.over;
        let done = match op {
            ChatOp::Offered { .. } | ChatOp::Withdrawn | ChatOp::Assigned(_) => free,
            ChatOp::Requeued => self.owner.is_some(),
            ChatOp::Ended => !self.over,
            ChatOp::Accept(agent, assignment) => {
                let again = self.owner == Some((agent.clone(), *assignment));
                again || free && self.is_offered(agent, *assignment)
            }
            ChatOp::Decline(agent, assignment) => free && self.is_offered(agent, *assignment),
            ChatOp::End(agent) if free => self.last_owner.as_ref() == Some(agent),
            ChatOp::Transfer(_) if free => true,
            ChatOp::End(agent) | ChatOp::Transfer(agent) => {
                self.owner.as_ref().is_some_and(|(owner, _)| owner == agent)
            }
            ChatOp::Finish(_) | ChatOp::Resumed(..) => self.over,
            ChatOp::Leave => true,
            ChatOp::Read { owner, over } => {
                let own = self.owner.as_ref().map(|(agent, _)| agent);
                own == owner.as_ref() && self.over == *over
            }
        };
        if !done {
            return false;
        }
        match op {
            ChatOp::Offered { to, assignment } => self.offer = Some((to.clone(), *assignment)),
            ChatOp::Withdrawn | ChatOp::Decline(..) => self.offer = None,
            ChatOp::Requeued | ChatOp::Transfer(_) => {
                if let Some((agent, _)) = self.owner.take() {
                    self.last_owner = Some(agent);
                }
            }
            ChatOp::Assigned(agent) => (self.owner, self.offer) = (Some((agent.clone(), 0)), None),
            ChatOp::Accept(agent, number) => {
                (self.owner, self.offer) = (Some((agent.clone(), *number)), None);
            }
            ChatOp::Resumed(agent, number) => {
                (self.owner, self.over) = (Some((agent.clone(), *number)), false)
            }
            ChatOp::Ended | ChatOp::End(_) | ChatOp::Leave => *self = Self::ended(),
            ChatOp::Finish(_) | ChatOp::Read { .. } => {}
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns true if the model allows its own way from a wrap-up to an offer.
    fn is_offered_again(closing_bot: Option<&str>) -> bool {
        let mut chat = ChatModel {
            closing_bot: closing_bot.map(str::to_owned),
            ..ChatModel::ended()
        };
        let offered = ChatModel {
            offer: Some((vec!["a0".to_owned()], 2)),
            ..ChatModel::default()
        };
        chat.ops_to_reach(&offered).iter().all(|op| chat.invoke(op))
    }

    #[test]
    fn only_the_last_owner_ends_a_pending_chat() {
        let mut chat = ChatModel::default();
        assert!(chat.invoke(&ChatOp::Assigned("a0".to_owned())));
        assert!(!chat.invoke(&ChatOp::Transfer("a1".to_owned())));
        assert!(chat.invoke(&ChatOp::Transfer("a0".to_owned())));

        assert!(!chat.invoke(&ChatOp::End("a1".to_owned())));
        assert!(chat.invoke(&ChatOp::End("a0".to_owned())));
    }

    #[test]
    fn only_the_wrap_up_of_a_bot_returns_to_the_line() {
        assert!(is_offered_again(Some("b1")));
        assert!(!is_offered_again(None));
    }
}
