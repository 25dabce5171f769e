//! Raft: a group of nodes that agree on one log of commands.
//!
//! openraft implements the protocol. This crate adds storage ([`meridian_storage`]), a gRPC
//! transport and timeouts for wide-area networks. The caller supplies a [`StateMachine`] and drives
//! a [`RaftGroup`].

mod applied_index;
pub mod backup;
mod campaign;
pub mod chunks;
pub mod clocks;
pub mod convert;
mod divergence;
pub mod error;
mod fault;
mod forwarder;
pub mod group;
mod health;
mod link_table;
mod log_cache;
pub mod log_store;
pub mod machine;
pub mod network;
pub mod peers;
mod probe;
mod progress;
pub mod replay;
mod response_stream;
mod rules;
pub mod service;
mod snapshot_pacer;
pub mod snapshots;
pub mod state_machine;
pub mod status;
pub mod timing;
pub mod types;
pub mod wire;

#[cfg(test)]
mod tests;

pub use error::{DamageCure, MemberError, ProposeError, ReadError, SnapshotError, StartError};
pub use fault::{Impairment, ReplicaFault, SnapshotDownload, StallCause};
pub use group::{
    DataCheck, GroupConfig, OutdatedReplica, RaftGroup, RebuildObstacle, StoreRecord, StoreRole,
};
pub use health::{OUTAGE_AFTER, PROBE_INTERVAL, Pace, PaceTracker, WRITE_OVERDUE};
pub use link_table::{LinkTable, Reach};
pub use machine::{ApplyOutput, StateMachine, WriteSet};
pub use peers::{Connector, DirectConnector, PingError, PingFailure};
pub use replay::ReplayError;
pub use rules::{InvalidRulesId, RulesError, RulesGate};
pub use service::PeerHandler;
pub use status::{RaftMember, RaftRole, RaftStatus};
pub use timing::{Timing, TimingError};
pub use types::{NodeId, RaftNode, RulesId};
