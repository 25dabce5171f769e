//! Blocks: visitors who may start no chat for a time.

use crate::ids::{AgentId, ChatId, Epoch, Millis, QueueId};
use crate::limits::{CHAT_ID_BYTES_MAX, DAY_MS, HOUR_MS, ID_BYTES_MAX, REASON_BYTES_MAX};
use crate::model::contact::{CONTACT_ID_BYTES_MAX, is_anonymous};
use crate::model::validate::{CheckResult, check_length, check_range, invalid};

/// Range of a block's length: a minute to 30 days. Addresses pass to other people.
pub const BLOCK_MS: (u32, u32) = (HOUR_MS / 60, 30 * DAY_MS);
/// Maximum blocks. Every new chat scans them, and the list is not paginated.
pub const BLOCKS_MAX: usize = 2_000;

/// The visitors that a block keeps out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockTarget {
    /// The contact id; empty = none.
    pub visitor: String,
    /// The digest of a network address; 0 = none.
    pub source: u64,
}

impl BlockTarget {
    /// Returns true if the target includes a visitor. An address never includes a known contact,
    /// because offices share one.
    pub fn covers(&self, visitor: &str, source: u64) -> bool {
        let is_contact = !self.visitor.is_empty() && self.visitor == visitor;
        let is_source = self.source != 0 && self.source == source;
        is_contact || (is_source && is_anonymous(visitor))
    }
}

/// An active block. The chat that caused it is its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VisitorBlock {
    /// The blocked visitors.
    pub target: BlockTarget,
    /// The queue of the chat. Its supervisors manage the block.
    pub queue: QueueId,
    /// The reason, for the staff; may be empty.
    pub reason: String,
    /// The actor that set the block.
    pub by: String,
    /// Expiry time.
    pub until: Millis,
}

/// The parameters of a new block. The proposer reads the chat, which may have left the state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewBlock {
    /// The chat.
    pub chat: ChatId,
    /// The chat's queue.
    pub queue: QueueId,
    /// The visitors to block.
    pub target: BlockTarget,
    /// The session of the chat's agent; `None` = a supervisor.
    pub agent: Option<(AgentId, Epoch)>,
    /// Length, within [`BLOCK_MS`].
    pub duration_ms: u32,
    /// The reason, at most [`REASON_BYTES_MAX`].
    pub reason: String,
}

impl NewBlock {
    pub(crate) fn validate(&self) -> CheckResult {
        check_length("chat_id", self.chat.as_str(), 1, CHAT_ID_BYTES_MAX)?;
        check_length("queue_id", self.queue.as_str(), 1, ID_BYTES_MAX)?;
        check_length("visitor_id", &self.target.visitor, 0, CONTACT_ID_BYTES_MAX)?;
        check_length("reason", &self.reason, 0, REASON_BYTES_MAX)?;
        if let Some((agent, _)) = &self.agent {
            check_length("staff.agent_id", agent.as_str(), 1, ID_BYTES_MAX)?;
        }
        if self.target == BlockTarget::default() {
            let problem = "has no contact and no address to block";
            return Err(invalid("chat_id", problem, "end the chat instead"));
        }

        let (min, max) = BLOCK_MS;
        check_range("duration", self.duration_ms.into(), min.into(), max.into())
    }
}
