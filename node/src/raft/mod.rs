//! Raft: a group of nodes that agree on one log of commands.
//!
//! openraft implements the protocol. This module adds storage ([`crate::storage`]), a gRPC
//! transport and timeouts for wide-area networks. The caller supplies a [`StateMachine`] and drives
//! a [`RaftGroup`].

pub mod backup;
pub mod chunks;
pub mod convert;
mod forwarder;
pub mod error;
pub mod group;
mod progress;
pub mod log_store;
pub mod machine;
pub mod members;
pub mod network;
pub mod replay;
pub mod peers;
mod pipeline;
mod probe;
mod applied_index;
mod log_cache;
mod response_stream;
pub mod service;
pub mod snapshots;
pub mod state_machine;
pub mod status;
mod campaign;
pub mod timing;
pub mod types;
pub mod wire;

#[cfg(test)]
mod tests;

pub use error::{MemberError, ProposeError, ReadError, SnapshotError, StartError};
pub use group::{RaftGroup, GroupConfig};
pub use machine::{ApplyOutput, StateMachine, WriteSet};
pub use replay::ReplayError;
pub use peers::{Connector, DirectConnector};
pub use probe::PingFailure;
pub use service::PeerHandler;
pub use status::{RaftMember, RaftRole, RaftStatus};
pub use timing::{Timing, TimingError};
pub use types::{RaftNode, NodeId};
