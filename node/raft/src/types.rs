//! The types openraft works with here.

use std::fmt;

use meridian_storage::snapshot::SnapshotFile;
use openraft::type_config::alias;
use prost::bytes::Bytes;

/// Identifies one node and its log for the life of the cluster. Never reused.
pub type NodeId = u64;

/// An encoded command, opaque to this layer. The clones for the log, the followers and the state
/// machine share one buffer.
#[derive(Clone, PartialEq, Eq)]
pub struct Proposal(pub Bytes);

/// The state machine's response to a command. Empty for other entries.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Reply(pub Vec<u8>);

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// A member's address and region, replicated with the membership.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RaftNode {
    /// The address other nodes dial, as `host:port`.
    pub address: String,
    /// The region's name.
    pub region: String,
    /// The cluster UUID, equal on all members. Restore and recovery assign a new one, which
    /// distinguishes the cluster from its origin. Empty in clusters that predate UUIDs.
    pub cluster_uuid: String,
}

openraft::declare_raft_types!(
    /// openraft's view of Meridian: standard Raft, one leader a term.
    pub Config:
        D = Proposal,
        R = Reply,
        NodeId = NodeId,
        Node = RaftNode,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
);

/// A position in the log: term and index.
pub type LogId = alias::LogIdOf<Config>;
/// A term and the node voted for in it.
pub type Vote = alias::VoteOf<Config>;
/// A log entry.
pub type Entry = alias::EntryOf<Config>;
/// The members of the group.
pub type Membership = openraft::Membership<NodeId, RaftNode>;
/// The members and the entry that introduced them.
pub type StoredMembership = alias::StoredMembershipOf<Config>;
/// The last log ID and the membership of a snapshot.
pub type SnapshotMeta = alias::SnapshotMetaOf<Config>;

/// A snapshot and what it covers.
pub type StoredSnapshot = alias::SnapshotOf<Config, SnapshotFile>;
