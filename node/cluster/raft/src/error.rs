//! Errors of a Raft group.

use std::time::Duration;

use meridian_storage::StorageError;
use openraft::errors::{
    ClientWriteError, Fatal, ForwardReason, ForwardToLeader, LinearizableReadError, RaftError,
};

use crate::fault::ReplicaFault;
use crate::rules::RulesError;
use crate::types::{Config, NodeId, RaftNode};

/// An error while starting a group.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be used; the error says what to do.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The data directory is damaged.
    #[error("{damage}. {cure}")]
    Damaged {
        /// The damage.
        damage: StorageError,
        /// The next step.
        cure: DamageCure,
    },
    /// The data directory needs a build with other rules.
    #[error(transparent)]
    Rules(#[from] RulesError),
    /// A committed entry cannot be applied; the error says what to do.
    #[error("{0}")]
    Apply(String),
    /// The configuration is invalid.
    #[error("configuration: {0}")]
    Config(String),
    /// openraft rejected the stored state.
    #[error("Raft did not start: {0}")]
    Raft(#[from] Fatal<Config>),
}

/// The next step for a node whose data is damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DamageCure {
    /// Other voters have the data of this node.
    #[error(
        "The other voters have the data: move this directory away, and replace the node with \
         `meridian cluster join-token NEW_ID --replaces {0}`"
    )]
    Replace(NodeId),
    /// The node was the only voter. The damage may hide a later change of the membership.
    #[error(
        "Its readable data names no other voter. Unless the cluster has grown since, keep this \
         directory, and save what is readable with `meridian cluster recover --accept-loss`"
    )]
    Recover,
    /// The membership is unreadable.
    #[error(
        "If the cluster has other voters, replace the node with `meridian cluster join-token \
         NEW_ID --replaces {0}`. Otherwise keep this directory, and run `meridian cluster recover \
         --accept-loss`, which saves what is readable or points to a backup"
    )]
    Unknown(NodeId),
}

/// An error while proposing a command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This node is not the leader, and the command had no effect. Retry on the leader.
    #[error("this node is not the leader{}", leader_hint(leader.as_ref()))]
    NotLeader {
        /// The leader this node knows of.
        leader: Option<(NodeId, RaftNode)>,
    },
    /// The leader changed, and the command may or may not be applied. Retry with the same request
    /// ID.
    #[error("leadership changed, the outcome is not known{}", leader_hint(leader.as_ref()))]
    Unknown {
        /// The leader this node knows of.
        leader: Option<(NodeId, RaftNode)>,
    },
    /// No majority has responded recently: this leader is new or isolated. The command had no
    /// effect. Retry after about one heartbeat.
    #[error("no majority has responded to this leader recently")]
    NoQuorum,
    /// Too many commands are in flight or uncommitted. The command had no effect. Retry later.
    #[error("the limit of {in_flight_max} commands in flight is reached: retry later")]
    Busy {
        /// The bound.
        in_flight_max: usize,
    },
    /// The log is not open under this node's rules. The command had no effect. Retry later.
    #[error(
        "an upgrade has paused writes until a majority of the voters runs the next build; \
         `meridian cluster status` says how to finish or cancel it"
    )]
    Closed,
    /// The command exceeds the size limit and had no effect.
    #[error("a command of {bytes} bytes is longer than {max}")]
    TooLarge {
        /// Its length.
        bytes: usize,
        /// The bound.
        max: usize,
    },
    /// The group has stopped on this node.
    #[error("Raft has stopped on this node: {0}")]
    Stopped(String),
}

/// An error of a linearizable read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// This node is not the leader. Retry on the leader.
    #[error("this node is not the leader{}", leader_hint(leader.as_ref()))]
    NotLeader {
        /// The leader this node knows of.
        leader: Option<(NodeId, RaftNode)>,
    },
    /// No majority confirmed this node's leadership.
    #[error("no majority answers: {0}")]
    NoQuorum(String),
    /// The group has stopped on this node.
    #[error("Raft has stopped on this node: {0}")]
    Stopped(String),
}

/// An error while writing a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The disk is full, or another failure of storage. The node goes on, and its log grows.
    #[error("no snapshot was written: {0}")]
    Failed(String),
    /// The group has stopped on this node.
    #[error("Raft has stopped on this node: {0}")]
    Stopped(String),
}

/// An error of a membership change or leadership transfer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MemberError {
    /// This node is not the leader. Retry on the leader.
    #[error("this node is not the leader{}", leader_hint(leader.as_ref()))]
    NotLeader {
        /// The leader this node knows of.
        leader: Option<(NodeId, RaftNode)>,
    },
    /// The node is not a member, or is a learner where a voter is required.
    #[error("node {id} is {what}")]
    Unsuitable {
        /// The node.
        id: NodeId,
        /// The node's actual state and the fix.
        what: &'static str,
    },
    /// The node lags too far behind, or the leader does not know its position yet.
    #[error("node {id} {}: wait and retry", describe_lag(*lag, *max))]
    Lagging {
        /// The node.
        id: NodeId,
        /// The lag in entries.
        lag: u64,
        /// The maximum lag.
        max: u64,
    },
    /// The node's round-trip time is too long for a voter.
    #[error(
        "node {id} has a round trip of {measured:?}, and the limit for voters is {max:?}: place \
         it closer, or raise round-trip-ms on every node"
    )]
    TooFar {
        /// The node.
        id: NodeId,
        /// The round trip measured.
        measured: Duration,
        /// The longest allowed.
        max: Duration,
    },
    /// The node has not responded recently.
    #[error(
        "node {id} has not answered a heartbeat for more than {max:?}: check that it is running \
         and reachable, or choose another node"
    )]
    Unresponsive {
        /// The node.
        id: NodeId,
        /// The maximum time without a response.
        max: Duration,
    },
    /// The voter does not respond at its new address.
    #[error(
        "node {id} does not answer at {address} ({why}): start it there first, or correct the address"
    )]
    AddressUnreachable {
        /// The node.
        id: NodeId,
        /// The new address.
        address: String,
        /// The ping error.
        why: String,
    },
    /// The node belongs to another cluster.
    #[error(
        "node {id} rejects this cluster: {why}. To add it, start it with an empty data directory \
         and this cluster's name"
    )]
    WrongCluster {
        /// The node.
        id: NodeId,
        /// Its answer.
        why: String,
    },
    /// The ID belonged to a member that was removed.
    #[error(
        "node {id} was removed from this cluster, which rejects its id for good: start the node \
         with an id that was never used, and an empty data directory"
    )]
    Removed {
        /// The node.
        id: NodeId,
    },
    /// Removing the last voter would end the group.
    #[error("node {id} is the only voter")]
    LastVoter {
        /// The node.
        id: NodeId,
    },
    /// Too few voters would remain, even if all respond. Only an operator can fix this.
    #[error(
        "only {left} of {voters} voters would remain, and a majority needs {needed}: undo another \
         drain first, or add voters"
    )]
    TooFewVoters {
        /// Number of voters after the change.
        voters: usize,
        /// Number of voters that would not be drained.
        left: usize,
        /// Size of a majority.
        needed: usize,
    },
    /// The remaining majority would need a voter that stores no new entries.
    #[error(
        "node {id} does not count for the majority, because {fault}, and too few other voters \
         would remain: `meridian doctor` names the fix"
    )]
    Uncounted {
        /// The voter.
        id: NodeId,
        /// Its fault.
        fault: ReplicaFault,
    },
    /// An initial voter of a new cluster does not respond.
    #[error(
        "an initial voter does not answer, so nothing was changed: start it, correct its address, \
         or leave it out and add it later ({0})"
    )]
    InitialVoterUnreachable(String),
    /// Too few reachable voters would remain.
    #[error(
        "only {left} of {voters} voters would be reachable and in sync, and a majority needs \
         {needed}: bring others back first, or add voters"
    )]
    WouldLoseQuorum {
        /// Number of voters after the change.
        voters: usize,
        /// Number of voters that would be reachable.
        left: usize,
        /// Size of a majority.
        needed: usize,
    },
    /// The leadership transfer timed out. Another node may be the leader by now.
    #[error("leadership did not reach node {to} in time{}", leader_hint(leader.as_ref()))]
    Stalled {
        /// The transfer target.
        to: NodeId,
        /// The current leader, if known.
        leader: Option<(NodeId, RaftNode)>,
    },
    /// The change was rejected, for example because another is in progress.
    #[error("the change was rejected: {0}")]
    Rejected(String),
    /// The group has stopped on this node.
    #[error("Raft has stopped on this node: {0}")]
    Stopped(String),
}

fn leader_hint(leader: Option<&(NodeId, RaftNode)>) -> String {
    match leader {
        Some((id, node)) => format!("; node {id} at {} is", node.address),
        None => String::new(),
    }
}

fn describe_lag(lag: u64, max: u64) -> String {
    if lag <= max {
        return "has not confirmed the leader's log yet".to_owned();
    }
    format!("lags {lag} entries behind, at most {max} are allowed")
}

fn leader_of(forward: ForwardToLeader<Config>) -> Option<(NodeId, RaftNode)> {
    forward.leader_id.zip(forward.leader_node)
}

impl From<RaftError<Config, ClientWriteError<Config>>> for ProposeError {
    fn from(error: RaftError<Config, ClientWriteError<Config>>) -> Self {
        match error {
            RaftError::Fatal(fatal) => Self::Stopped(fatal.to_string()),
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
                match forward.reason {
                    ForwardReason::LeaseExpired => Self::NoQuorum,
                    ForwardReason::NotLeader | ForwardReason::LeadershipTransfer => {
                        Self::NotLeader {
                            leader: leader_of(forward),
                        }
                    }
                }
            }
            RaftError::APIError(ClientWriteError::LogEntryDiscarded(forward)) => Self::Unknown {
                leader: leader_of(forward),
            },
            // Neither is expected for a plain command, so the outcome is unknown.
            RaftError::APIError(
                ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_),
            ) => Self::Unknown { leader: None },
        }
    }
}

impl From<RaftError<Config, LinearizableReadError<Config>>> for ReadError {
    fn from(error: RaftError<Config, LinearizableReadError<Config>>) -> Self {
        match error {
            RaftError::Fatal(fatal) => Self::Stopped(fatal.to_string()),
            RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
                Self::NotLeader {
                    leader: leader_of(forward),
                }
            }
            RaftError::APIError(LinearizableReadError::QuorumNotEnough(quorum)) => {
                Self::NoQuorum(quorum.to_string())
            }
        }
    }
}

impl From<RaftError<Config, ClientWriteError<Config>>> for MemberError {
    fn from(error: RaftError<Config, ClientWriteError<Config>>) -> Self {
        match error {
            RaftError::Fatal(fatal) => Self::Stopped(fatal.to_string()),
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => Self::NotLeader {
                leader: leader_of(forward),
            },
            RaftError::APIError(other) => Self::Rejected(other.to_string()),
        }
    }
}

impl From<Fatal<Config>> for MemberError {
    fn from(fatal: Fatal<Config>) -> Self {
        Self::Stopped(fatal.to_string())
    }
}
