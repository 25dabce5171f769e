//! The limits that a credential puts on an agent's session, and on a single command.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};

use crate::ids::{AgentId, ContactId, QueueId};
use crate::model::access::Digest;

/// The only queues whose chats a session may have. A chat's current queue counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionScope {
    /// The queues.
    pub queues: BTreeSet<QueueId>,
}

/// Returns true if a scope includes a queue. `None` includes every queue.
pub fn is_covered(scope: Option<&SessionScope>, queue: &QueueId) -> bool {
    scope.is_none_or(|scope| scope.queues.contains(queue))
}

/// The limits of a caller's credential. They travel with its command, because a chat may move, or
/// lose a reader, after a node has checked the call. The default allows everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallerAccess {
    /// The queues of the caller's key; `None` = all.
    pub scope: Option<SessionScope>,
    /// The person whose access the command needs, if it needs more than the scope.
    pub holder: Option<AccessHolder>,
}

/// A person whose access to a chat can end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessHolder {
    /// A supervisor, by their name in a queue's list.
    Supervisor(String),
    /// An agent, who must be able to read the chat, or must have set the block that they end.
    Agent(AgentId),
    /// The chat's contact, unless it is a browser that has signed out.
    Contact(ContactId),
    /// The holder of an emailed link, with the first bytes of [`hash_recipient`] for its address.
    Recipient(Vec<u8>),
}

/// Returns the hash that ties an emailed link to its chat's address. It ignores letter case.
pub fn hash_recipient(chat: &str, address: &str) -> Digest {
    Sha256::digest(format!("{chat}\0{}", address.trim().to_lowercase())).into()
}
