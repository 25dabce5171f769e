//! Orders for nodes: drains, join tokens and the leadership pin.
//!
//! The core only replicates them so that they survive leader changes; nodes act on them. They are
//! not configuration: applying a file leaves them unchanged.

use crate::ids::{Millis, NodeId, RegionId};
use crate::model::access::Digest;

/// An order to drain a node. The node accepts no new clients, and its clients move to other nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDrain {
    /// Deadline for all clients to leave, even with work in progress.
    pub until: Millis,
    /// The actor that requested the drain.
    pub by: String,
    /// Time of the command.
    pub at: Millis,
}

/// Permits a new node to join, and to become a voter once it is ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinToken {
    /// Digest of the join secret. The secret itself is not stored.
    pub secret: Digest,
    /// Expiry time.
    pub until: Millis,
    /// The member that the new node replaces, if any.
    pub replaces: Option<NodeId>,
    /// The actor that created the join token.
    pub by: String,
    /// Time of the command.
    pub at: Millis,
}

/// Pins leadership to a region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeadershipPin {
    /// The region of the nodes that should lead. It need not be a configured routing region.
    pub region: RegionId,
    /// The actor that set the pin.
    pub by: String,
    /// Time of the command.
    pub at: Millis,
}
