//! Meridian's pure routing core.
//!
//! One ordered [`command::Command`] in ([`state::State::apply`]), [`effect::Effect`]s and one
//! [`effect::Answer`] or [`effect::Reject`] out, the same on every replica. Nothing here knows of clocks,
//! randomness, threads, networks or storage: times are integers stamped by the leader, and every
//! collection that is iterated is ordered.

pub mod access;
pub mod apply;
mod assist;
pub mod audit;
mod visitor_lease;
mod chat;
mod checks;
pub mod emergency_close;
pub mod command;
mod configure;
mod deferral;
pub mod effect;
pub mod explain;
pub mod feature_level;
pub mod eligibility;
pub mod ids;
mod index;
pub mod invariants;
pub mod language;
pub mod limits;
pub mod chat_groups;
mod matching;
pub mod model;
pub mod mutants;
pub mod name;
pub mod next_step;
pub mod nodes;
mod offer;
pub mod priority;
pub mod pin;
mod preference;
mod presence;
mod available_agents;
pub mod reason;
mod breaks;
mod agent_groups;
pub mod service_level;
mod set_time;
mod relaxation;
pub mod state;
mod sun;
mod transfer;
pub mod version;
pub mod estimated_wait;
mod candidates;
pub mod what_if;
