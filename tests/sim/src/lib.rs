//! Deterministic simulation of a whole cluster in one thread. A seed controls the clocks, network
//! and disks.
//!
//! It runs the production code, from the gRPC services and openraft down to the log and the state.
//! An in-memory engine replaces RocksDB, whose threads cannot be scheduled deterministically.

#![cfg(feature = "test-util")]

pub mod availability;
pub mod batch;
pub mod builds;
pub mod cluster;
pub mod divergence;
pub mod faults;
pub mod forgotten;
pub mod half_failure;
pub mod late_copy;
pub mod mail;
pub mod message_faults;
pub mod mutation;
pub mod net;
pub mod old_stamp;
pub mod plan;
pub mod run;
pub mod runtime;
mod small_cluster;
pub mod snapshot_crash;
pub mod succession;
