//! Tasks and timers that run beside the calls of clients.

pub mod archive;
pub mod bot_turns;
pub mod drain;
pub mod isolation;
pub mod join_request;
pub mod leader_jobs;
pub mod node_urls;
pub mod orphans;
pub mod outbox;
pub mod placement;
pub mod promotion;
pub mod timers;
pub mod translations;
