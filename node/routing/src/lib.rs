//! Meridian's pure routing core.
//!
//! One ordered [`command::Command`] in ([`state::State::apply`]), [`effect::Effect`]s and one
//! [`effect::Answer`] or [`effect::Reject`] out, the same on every replica. Nothing here knows of
//! clocks, randomness, threads, networks or storage: times are integers stamped by the leader, and
//! every collection that is iterated is ordered.

pub mod access;
mod agent_groups;
pub mod apply;
mod assist;
pub mod audit;
mod available_agents;
mod breaks;
mod candidates;
mod chat;
pub mod chat_groups;
mod checks;
pub mod command;
mod configure;
mod deferral;
pub mod effect;
pub mod eligibility;
pub mod emergency_close;
pub mod estimated_wait;
pub mod explain;
pub mod feature_level;
pub mod ids;
mod index;
pub mod invariants;
pub mod language;
pub mod limits;
mod matching;
pub mod model;
pub mod mutants;
pub mod name;
pub mod next_step;
pub mod nodes;
mod offer;
pub mod pin;
mod preference;
mod presence;
pub mod priority;
pub mod reason;
mod relaxation;
pub mod service_level;
mod set_time;
pub mod state;
mod sun;
mod transfer;
pub mod version;
mod visitor_lease;
pub mod what_if;
