//! The workload for a cluster under test: visitors, unreliable agents, a supervisor and an
//! operator.
//!
//! The history checker compares their responses with the committed log. The simulation and the
//! chaos test share this workload.

mod acknowledged;
pub mod agents;
pub mod audit;
pub mod damage;
pub mod chat_model;
pub mod linearizability;
pub mod history_checker;
pub mod observers;
pub mod operator;
pub mod search;
pub mod harness;
mod agent_actions;
pub mod trace;
pub mod visitors;
pub mod fixture;
