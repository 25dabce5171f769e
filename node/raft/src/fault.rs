//! The faults of a replica, which decide whether it may lead and whether it counts.

/// A reason why a member's replica cannot serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaFault {
    /// Its state differs from the majority's. It still votes and stores entries.
    Diverged,
    /// It has set its data aside, and has not caught up yet.
    Rebuilding,
}
