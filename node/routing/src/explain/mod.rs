//! Explains routing decisions: past, pending and hypothetical.

mod candidates;
pub mod estimated_wait;
mod events;
pub mod next_step;
mod reason;
pub mod what_if;
