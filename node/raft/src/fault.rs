//! The faults of a replica, which decide whether it may lead and whether it counts.

/// A reason why a member's replica cannot serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReplicaFault {
    /// Its state differs from the majority's. It still votes and stores entries.
    #[error("its state differs from the majority's")]
    Diverged,
    /// It has set its data aside, and has not caught up yet.
    #[error("it is being rebuilt from its peers")]
    Rebuilding,
    /// It lacks entries that it had acknowledged. Only the leader knows this.
    #[error("it has lost log entries that it had acknowledged")]
    LostEntries,
    /// It is a voter, and its log is far behind. Only the leader knows this.
    #[error("its log is far behind the leader's")]
    Lagging,
}

impl ReplicaFault {
    /// Returns true if the member still stores new entries, and so helps to commit them.
    pub fn counts_for_majority(self) -> bool {
        self == Self::Diverged
    }
}
