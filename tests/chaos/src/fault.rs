//! The faults of the chaos test.

use clap::ValueEnum;
use serde::Serialize;

use crate::sandbox::SandboxKind;

/// A fault that the chaos test can inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
pub enum ChaosFault {
    /// The leader is killed.
    LeaderKilled,
    /// A follower is killed.
    FollowerKilled,
    /// The largest possible minority is killed, including the leader.
    MinorityKilled,
    /// All nodes are killed at once.
    AllKilled,
    /// The leader shuts down gracefully.
    LeaderStops,
    /// The leader is paused and later resumed.
    LeaderFrozen,
    /// A follower is paused and later resumed.
    FollowerFrozen,
    /// The leader's disk is full.
    LeaderDiskFull,
    /// All disks are full.
    AllDisksFull,
    /// Every node of the leader's region is killed.
    LeaderRegionLost,
    /// Every node of another region is killed.
    OtherRegionLost,
    /// The leader's region is isolated.
    LeaderRegionIsolated,
    /// A partition leaves the leader in the minority.
    LeaderInMinority,
    /// A node's inbound or outbound traffic is dropped.
    OneWayPartition,
    /// The link between two nodes fails.
    LinkDown,
    /// Packets are lost, duplicated, delayed and reordered.
    PacketFaults,
    /// A clock jumps.
    ClockJump,
    /// A node is killed, and one of its files is corrupted.
    DiskCorrupted,
    /// A node is lost permanently and replaced.
    Replaced,
    /// The leader's peer links drop large packets, as a tunnel with a wrong MTU does.
    LeaderLargePacketsLost,
    /// A follower's peer links drop large packets.
    FollowerLargePacketsLost,
    /// The leader's peer links lose one direction, for longer than an outage may stay green.
    LeaderOneWayLoss,
    /// A follower's peer links lose one direction, for longer than an outage may stay green.
    FollowerOneWayLoss,
    /// The leader's fsync hangs.
    LeaderFsyncHung,
    /// A follower's fsync hangs.
    FollowerFsyncHung,
    /// The leader's fsync is slower than its settings allow for.
    LeaderDiskSlow,
    /// A follower's fsync is slower than its settings allow for.
    FollowerDiskSlow,
}

/// A fault that leaves a node running and answering its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HalfFailure {
    /// Its peer links drop large packets.
    LargePacketsLost,
    /// Its peer links drop all inbound or all outbound packets.
    OneWayLoss,
    /// Its fsync never returns.
    FsyncHung,
    /// Its fsync returns late.
    DiskSlow,
}

impl ChaosFault {
    /// Returns true if this kind of sandbox supports the fault.
    pub fn is_possible(self, on: SandboxKind) -> bool {
        let needs_namespaces = matches!(
            self,
            Self::LeaderDiskFull
                | Self::AllDisksFull
                | Self::LeaderRegionIsolated
                | Self::LeaderInMinority
                | Self::OneWayPartition
                | Self::LinkDown
                | Self::PacketFaults
                | Self::LeaderLargePacketsLost
                | Self::FollowerLargePacketsLost
                | Self::LeaderOneWayLoss
                | Self::FollowerOneWayLoss
        );
        !needs_namespaces || on == SandboxKind::Namespaces
    }

    /// Returns the event from which recovery time is measured.
    pub fn recovery_start(self) -> RecoveryStart {
        match self {
            Self::AllKilled | Self::AllDisksFull => RecoveryStart::Restart,
            Self::LeaderDiskFull => RecoveryStart::End,
            _ => RecoveryStart::Loss,
        }
    }
}

/// The event from which recovery time is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RecoveryStart {
    /// The fault is injected.
    Loss,
    /// The node exits because of the fault.
    End,
    /// All nodes restart. No chat can be admitted before that.
    Restart,
}
