//! Maintains the cluster and its data: background tasks, backups and replay.

pub mod background;
pub mod backup;
pub(crate) mod replay;
