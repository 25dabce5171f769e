//! Node drains and join tokens.
//!
//! The core only replicates them so that they survive leader changes; nodes act on them. They are
//! not configuration: applying a file leaves them unchanged.

use crate::access::Digest;
use crate::ids::{Millis, NodeId};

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
