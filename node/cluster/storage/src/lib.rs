//! A node's durable storage: one database and the snapshot files.
//!
//! ```text
//! <data>/IDENTITY     the directory's owner; prevents recreating a lost database
//! <data>/synced       the last synced position of the write-ahead log
//! <data>/db/          the database
//! <data>/snapshots/   the newest snapshot and temporary files
//! <data>/archive/     packed history, which snapshots name instead of copying
//! ```
//!
//! The Raft log is synced before it is acknowledged. The state is not, because it can be rebuilt
//! from the log. Both share one write-ahead log, so a crash leaves a prefix of the writes. Every
//! record has a format version and a checksum.
//!
//! A [`Storage`] opens the database's [`Engine`]: RocksDB or in-memory. The other files always use
//! the real file system.

pub mod archive;
mod db;
mod directory_watch;
mod engine;
mod error;
mod files;
mod flusher;
mod identity;
pub mod keys;
#[cfg(any(test, feature = "simulated-disk"))]
mod memory;
mod owner_filter;
pub mod rebuild;
pub mod record;
#[cfg(feature = "rocks")]
mod rocks;
pub mod snapshot;
mod sync_monitor;
mod watermark;

#[cfg(test)]
mod tests;

pub use db::{Db, DbRemains};
pub use engine::{
    Batch, BatchOp, Engine, EngineStats, RawRecord, ReadView, Records, Storage, SyncLatency,
};
pub use error::{EngineError, StorageError};
pub use files::FileSyncer;
pub use flusher::{OnSynced, set_sync_observer};
pub use identity::RESTORE_MARKER;
#[cfg(any(test, feature = "simulated-disk"))]
pub use memory::MemoryStorage;
pub use owner_filter::OwnerFilter;
#[cfg(feature = "rocks")]
pub use rocks::RocksStorage;
pub use sync_monitor::{SyncCounts, SyncMonitor};
