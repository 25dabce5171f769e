//! Meridian's pure routing core.
//!
//! One ordered [`command::Command`] in ([`state::State::apply`]), [`effect::Effect`]s and one
//! [`effect::Answer`] or [`effect::Reject`] out, the same on every replica. Nothing here knows of
//! clocks, randomness, threads, networks or storage: times are integers stamped by the leader, and
//! every collection that is iterated is ordered.
//!
//! Imports point down through three layers:
//! 1. Behaviour, as `impl State` blocks: [`apply`], `matching`, `indexing`, `admin`, [`explain`].
//! 2. [`state`]: the entities and their container.
//! 3. Data types that do not know the state: [`command`], [`model`], [`timeline`], `index`.

pub mod access;
mod admin;
mod agent_groups;
pub mod apply;
mod archive;
mod assist;
pub mod audit;
mod available_agents;
mod breaks;
mod chat;
pub mod chat_groups;
mod checks;
pub mod command;
mod command_checks;
mod configure;
pub mod conversation;
mod deferral;
pub mod effect;
pub mod eligibility;
mod eligibility_rules;
pub mod emergency_close;
pub mod estimated_wait;
pub mod explain;
pub mod feature_level;
pub mod ids;
mod index;
mod indexing;
pub mod invariants;
pub mod language;
mod language_registry;
pub mod limits;
mod matching;
mod messages;
pub mod model;
pub mod mutants;
pub mod name;
pub mod nodes;
mod offer;
pub mod outbox;
pub mod pin;
mod preference;
mod presence;
pub mod priority;
mod queue_stats;
pub mod reason;
mod relaxation;
pub mod retention;
pub mod service_level;
mod set_time;
pub mod state;
mod sun;
pub mod timeline;
mod transfer;
pub mod version;
mod visitor_lease;
