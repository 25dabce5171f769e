//! Maintains the cluster and its data: background tasks, certificates, backups and replay.

pub mod acme;
pub mod background;
pub mod backup;
pub mod example;
pub(crate) mod replay;
