//! Errors of writes and reads, and their gRPC statuses for clients and peers.

use std::time::Duration;

use meridian_core::model::effect::Reject;
use meridian_environment::delivery::DeliveryError;
use meridian_raft::{MemberError, NodeId, ProposeError, ReadError};
use meridian_rpc::status::{
    StatusReason, conflict, limit_exceeded, rate_limited, reject_status, status_with_reason,
};
use tonic::Status;

use crate::local_replica::ReplicaError;
use crate::overload::QueueFull;
use crate::storage_budget::StorageRefusal;

/// Metadata key for a follower's leader hint.
const LEADER: &str = "meridian-leader";
/// Metadata key that marks a temporary rejection.
const NOT_YET: &str = "meridian-retryable";
/// Metadata key that marks a permanent rejection.
const REJECTED: &str = "meridian-rejected";
/// Metadata key that marks an internal error of the responding node.
const FAULT: &str = "meridian-internal-error";

/// An error of a write or a linearizable read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// The routing core rejected the command. Nothing changed.
    #[error("{0}")]
    Rejected(Reject),
    /// Too many writes are in flight or queued.
    #[error("{}", QueueFull)]
    Busy,
    /// Many conversations were rejected. This one must wait for its turn before it retries.
    #[error("this node has too many writes waiting; try again in {} ms", .0.as_millis())]
    Throttled(Duration),
    /// The visitor has repeated one kind of change too often. Nothing changed.
    #[error("this chat was changed too often; try again in {} s", .0.as_secs() + 1)]
    ChangedTooOften(Duration),
    /// The visitor may store nothing now. Nothing changed.
    #[error("{0}")]
    Storage(StorageRefusal),
    /// No leader responded in time. The write may still take effect: retry with the same request id
    /// to learn the result.
    #[error("the cluster did not answer in time: {0}; retry with the same request id")]
    NoLeader(String),
    /// This node has not joined its cluster yet, or has lost contact with it.
    #[error("{}", ReplicaError::Starting)]
    Starting,
    /// This node is shutting down. A write may have taken effect: retry with the same request id.
    #[error("{}", ReplicaError::Stopping)]
    Stopping,
    /// This node is drained.
    #[error("this node is drained; use another node")]
    Drained,
    /// This node's state differs from the majority's.
    #[error("this node's state differs from the majority's; use another node")]
    Diverged,
    /// A recovery or a restore has replaced this node's cluster.
    #[error("another cluster has replaced this node's cluster; use a node of that one")]
    Superseded,
    /// This node is no longer a member of its cluster.
    #[error("this node was removed from the cluster: use another node, and stop this one")]
    Removed,
    /// The write is committed, but this replica did not apply it in time.
    #[error("{}", ReplicaError::Lagging)]
    Lagging,
    /// A cluster change is not possible yet. Nothing changed.
    #[error("{0}")]
    NotYet(String),
    /// A cluster change or an oversized proposal was rejected. Nothing changed.
    #[error("{0}")]
    ChangeRejected(String),
    /// An internal error.
    #[error("{0}")]
    Internal(String),
}

impl WriteError {
    /// Creates an internal error.
    pub fn internal(fault: impl std::fmt::Display) -> Self {
        Self::Internal(fault.to_string())
    }
}

impl From<ReplicaError> for WriteError {
    fn from(error: ReplicaError) -> Self {
        match error {
            ReplicaError::Starting => Self::Starting,
            ReplicaError::Stopping => Self::Stopping,
            ReplicaError::Lagging => Self::Lagging,
        }
    }
}

impl From<WriteError> for Status {
    fn from(error: WriteError) -> Self {
        let reason = match &error {
            WriteError::Rejected(reject) => return reject_status(reject),
            WriteError::Storage(StorageRefusal::DiskLow) => {
                return limit_exceeded("disk", &error.to_string());
            }
            WriteError::Storage(_) => return limit_exceeded("storage", &error.to_string()),
            WriteError::Busy => StatusReason::Overloaded,
            WriteError::Throttled(delay) | WriteError::ChangedTooOften(delay) => {
                return rate_limited(&error.to_string(), *delay);
            }
            WriteError::NoLeader(_) => StatusReason::NoLeader,
            WriteError::Starting => StatusReason::Starting,
            WriteError::Stopping
            | WriteError::Drained
            | WriteError::Diverged
            | WriteError::Superseded
            | WriteError::Removed => StatusReason::Stopping,
            WriteError::Lagging => StatusReason::ReplicaLags,
            WriteError::NotYet(_) => StatusReason::Lagging,
            WriteError::ChangeRejected(reason) => return conflict(reason),
            WriteError::Internal(_) => StatusReason::Internal,
        };
        status_with_reason(reason, error.to_string())
    }
}

/// An error of one attempt on the leader.
#[derive(Debug)]
pub(super) enum AttemptError {
    /// The node is not the leader. Holds a leader hint, if known.
    NotLeader(Option<NodeId>),
    /// A transient failure.
    Retryable(String),
    /// The leader is overloaded. The client must back off; this node does not retry.
    Busy,
    /// Rejected for now. The client may retry later.
    NotYet(String),
    /// Rejected permanently.
    Rejected(String),
    /// An internal error.
    Internal(String),
}

pub(super) fn retryable(error: WriteError) -> AttemptError {
    AttemptError::Retryable(error.to_string())
}

impl From<ProposeError> for AttemptError {
    fn from(error: ProposeError) -> Self {
        match error {
            // The outcome is unknown. The request id resolves it on the next attempt.
            ProposeError::NotLeader { leader } | ProposeError::Unknown { leader } => {
                Self::NotLeader(leader.map(|(id, _)| id))
            }
            ProposeError::TooLarge { .. } => Self::Rejected(error.to_string()),
            ProposeError::Busy { .. } => Self::Busy,
            ProposeError::NoQuorum | ProposeError::Closed | ProposeError::Stopped(_) => {
                Self::Retryable(error.to_string())
            }
        }
    }
}

impl From<ReadError> for AttemptError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NotLeader { leader } => Self::NotLeader(leader.map(|(id, _)| id)),
            other => Self::Retryable(other.to_string()),
        }
    }
}

impl From<MemberError> for AttemptError {
    fn from(error: MemberError) -> Self {
        match error {
            MemberError::NotLeader { leader } => Self::NotLeader(leader.map(|(id, _)| id)),
            MemberError::Stopped(_) => Self::Retryable(error.to_string()),
            MemberError::Lagging { .. }
            | MemberError::Unresponsive { .. }
            | MemberError::WouldLoseQuorum { .. }
            | MemberError::Uncounted { .. }
            | MemberError::Stalled { .. } => Self::NotYet(error.to_string()),
            refused => Self::Rejected(refused.to_string()),
        }
    }
}

impl AttemptError {
    pub(super) fn from_status(status: &Status) -> Self {
        match status.code() {
            tonic::Code::FailedPrecondition if status.metadata().get(NOT_YET).is_some() => {
                Self::NotYet(status.message().to_owned())
            }
            tonic::Code::FailedPrecondition if status.metadata().get(REJECTED).is_some() => {
                Self::Rejected(status.message().to_owned())
            }
            tonic::Code::FailedPrecondition => {
                let leader = status
                    .metadata()
                    .get(LEADER)
                    .and_then(|v| v.to_str().ok()?.parse().ok());
                Self::NotLeader(leader)
            }
            tonic::Code::ResourceExhausted => Self::Busy,
            tonic::Code::InvalidArgument | tonic::Code::PermissionDenied => {
                Self::Internal(status.message().to_owned())
            }
            // Broken connections also have this code. Only marked errors come from the peer.
            tonic::Code::Internal if status.metadata().get(FAULT).is_some() => {
                Self::Internal(status.message().to_owned())
            }
            _ => Self::Retryable(status.message().to_owned()),
        }
    }
}

fn mark_status(mut status: Status, mark: &'static str) -> Status {
    let one = tonic::metadata::MetadataValue::from_static("1");
    status.metadata_mut().insert(mark, one);
    status
}

pub(super) fn to_peer_status(error: AttemptError) -> Status {
    match error {
        AttemptError::NotLeader(leader) => {
            let mut status = Status::failed_precondition("this node is not the leader");
            if let Some(value) = leader.and_then(|l| l.to_string().parse().ok()) {
                status.metadata_mut().insert(LEADER, value);
            }
            status
        }
        AttemptError::Retryable(text) => Status::unavailable(text),
        AttemptError::Busy => {
            Status::resource_exhausted("the leader has too many writes in flight")
        }
        AttemptError::NotYet(text) => mark_status(Status::failed_precondition(text), NOT_YET),
        AttemptError::Rejected(text) => mark_status(Status::failed_precondition(text), REJECTED),
        AttemptError::Internal(text) => mark_status(Status::internal(text), FAULT),
    }
}

impl From<WriteError> for DeliveryError {
    fn from(error: WriteError) -> Self {
        Self::Transient(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;
    use tonic_types::StatusExt as _;

    use super::*;

    fn reason(status: &Status) -> String {
        let info = status.get_error_details();
        info.error_info().expect("a reason").reason.clone()
    }

    #[test]
    fn unavailable_errors_have_distinct_reasons() {
        let reasons = [
            WriteError::NoLeader("no leader is known".into()),
            WriteError::Starting,
            WriteError::Stopping,
            WriteError::Lagging,
        ]
        .map(|error| {
            let status = Status::from(error.clone());
            assert_eq!(status.code(), Code::Unavailable);
            // Clients should try another node instead of one that is stopping.
            let again = status.get_error_details().retry_info().is_some();
            assert_eq!(again, error != WriteError::Stopping);
            reason(&status)
        });
        assert_eq!(
            reasons,
            ["NO_LEADER", "STARTING", "STOPPING", "REPLICA_LAGGING"]
        );
    }

    #[test]
    fn lagging_is_retryable_and_conflict_is_not() {
        let status = Status::from(WriteError::NotYet("node 3 lags behind".into()));
        assert_eq!(reason(&status), "MEMBER_LAGGING");
        assert!(status.get_error_details().retry_info().is_some());
        let status = Status::from(WriteError::ChangeRejected(
            "node 3 is the only voter".into(),
        ));
        assert_eq!(reason(&status), "CONFLICT");
        assert!(status.get_error_details().retry_info().is_none());
    }
}
