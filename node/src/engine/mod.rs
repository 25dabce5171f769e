//! Runs the replicated state: writes, reads and notifications.

pub mod card_numbers;
pub mod cluster_time;
pub mod convert;
pub mod driver;
pub mod grants;
pub mod history;
pub mod images;
pub mod language;
pub mod leadership;
pub mod local_replica;
pub mod membership;
pub mod prepare;
pub mod replica;
pub mod rewrite;
pub mod sessions;
pub mod storage_budget;
pub mod subscriptions;
pub mod typing;
