//! Runs the replicated state: writes, reads and notifications.
// The futures of the write path nest deeper than the default allows.
#![recursion_limit = "256"]

pub mod actions;
pub mod apply_watch;
pub mod card_numbers;
pub mod cluster_time;
pub mod colors;
mod command_trace;
pub mod contacts;
pub mod context;
pub mod convert;
pub mod driver;
pub mod gauges;
pub mod grants;
pub mod history;
pub mod images;
pub mod language;
pub mod leadership;
pub mod local_replica;
pub mod membership;
pub mod overload;
pub mod pagination;
pub mod prepare;
pub mod refusal;
pub mod replay;
pub mod replica;
pub mod rewrite;
#[cfg(test)]
mod rules_dependencies;
pub mod sessions;
pub mod storage_budget;
pub mod subscriptions;
#[cfg(any(test, feature = "test-util"))]
pub mod test_util;
pub mod typing;
pub mod waiting_customers;

pub use self::replica::{RULES, select_rules};
