//! The storage engine interface, small enough to simulate.
//!
//! An engine keeps one ordered map per column family. A batch is atomic, readable at once, and
//! durable after the next fsync. A crash leaves a prefix of the writes that includes all synced
//! ones.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;

use crate::error::{EngineError, StorageError};
use crate::files::FileSyncer;

/// A key and its value as they are stored, the value not yet unwrapped.
pub type RawRecord = (Box<[u8]>, Box<[u8]>);

/// Records in key order, as they were when the iterator was made.
pub type Records<'a> = Box<dyn Iterator<Item = Result<RawRecord, EngineError>> + 'a>;

/// A backend that opens and inspects databases.
pub trait Storage: Send + Sync {
    /// Opens the database in `dir`, creating it only if `create` is set.
    ///
    /// # Errors
    /// [`StorageError::Locked`] if it is already open. [`StorageError::Corrupt`] or
    /// [`StorageError::Database`] if it cannot be recovered.
    fn open(&self, dir: &Path, create: bool) -> Result<Arc<dyn Engine>, StorageError>;

    /// Opens the database in `dir` as it is now. Takes no lock and creates no file.
    ///
    /// # Errors
    /// [`StorageError::Database`], also if a running node has just replaced a file.
    fn open_read_only(&self, dir: &Path) -> Result<Arc<dyn Engine>, StorageError> {
        // A simulated disk has no second process.
        self.open(dir, false)
    }

    /// Opens for reading as much of a stopped node's database as is readable. Changes no file.
    ///
    /// # Errors
    /// [`StorageError::Locked`] if a node runs on it. [`StorageError::Database`] if nothing is
    /// readable.
    fn open_remains(&self, dir: &Path) -> Result<Arc<dyn Engine>, StorageError> {
        self.open_read_only(dir)
    }

    /// Notes that a closed database's directory was renamed. Only a simulated disk needs this.
    fn follow_rename(&self, _from: &Path, _to: &Path) {}

    /// True if `dir` is not empty.
    fn has_data(&self, dir: &Path) -> bool;

    /// Lists the column families in `dir` without opening the database. Returns `None` if they
    /// cannot be read.
    fn families(&self, dir: &Path) -> Option<BTreeSet<String>>;

    /// Returns the name of a required file that `dir` lacks or that is useless, if any.
    fn missing_file(&self, dir: &Path) -> Option<&'static str>;

    /// Lists the write-ahead log files in `dir`, for error messages.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    fn wal_files(&self, dir: &Path) -> Result<Vec<String>, StorageError>;

    /// Returns a simulated disk's fsync latency on the runtime's clock. `None` means real fsyncs on
    /// a dedicated thread.
    fn sync_latency(&self) -> Option<SyncLatency> {
        None
    }

    /// Returns the syncer for files outside the database.
    fn files(&self) -> FileSyncer {
        FileSyncer::default()
    }
}

/// An open database. It is closed when the last reference is dropped.
pub trait Engine: Send + Sync {
    /// Writes a batch: atomic, visible at once, durable after the next sync.
    ///
    /// # Errors
    /// It could not be written, or a range in it ends before it starts.
    fn write(&self, batch: Batch) -> Result<(), EngineError>;

    /// The value of `key` in `family`.
    ///
    /// # Errors
    /// It could not be read.
    fn get(&self, family: &str, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError>;

    /// The records of `family` from `from` up to, not including, `to`.
    fn range(&self, family: &str, from: &[u8], to: &[u8]) -> Records<'_>;

    /// The last record of `family` in that range.
    ///
    /// # Errors
    /// It could not be read.
    fn last(&self, family: &str, from: &[u8], to: &[u8]) -> Result<Option<RawRecord>, EngineError>;

    /// A consistent view of the database as it is now.
    fn view(&self) -> Box<dyn ReadView + '_>;

    /// Blocks until all earlier writes are durable.
    ///
    /// # Errors
    /// After an error, all writes since the last fsync may be lost.
    fn sync(&self) -> Result<(), EngineError>;

    /// Flushes all writes to the operating system. They then survive a process crash, but not a
    /// power loss.
    ///
    /// # Errors
    /// See [`Engine::sync`].
    fn flush_to_os(&self) -> Result<(), EngineError>;

    /// Returns the sequence number of the last write. Each operation of a batch counts.
    fn sequence(&self) -> u64;

    /// Returns statistics, or `None` for an in-memory engine.
    fn stats(&self) -> Option<EngineStats> {
        None
    }

    /// Lists small files that a check of the disk can read at any time. Empty for an in-memory
    /// engine.
    fn list_probe_files(&self) -> Vec<PathBuf> {
        Vec::new()
    }

    /// Returns a file that stays in place while the engine is open. `None` for an in-memory engine.
    fn find_permanent_file(&self) -> Option<PathBuf> {
        None
    }

    /// Flushes the memtables, which otherwise happens when they are full.
    fn flush_memtables(&self) -> Result<(), EngineError>;

    /// Rewrites the engine's files without the deleted values that no open view can read.
    fn compact_tables(&self) -> Result<(), EngineError> {
        self.flush_memtables()
    }
}

/// Statistics of a storage engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EngineStats {
    /// Bytes of its write-ahead log.
    pub log_bytes: u64,
    /// Bytes of its tables.
    pub table_bytes: u64,
    /// Bytes in memtables.
    pub memory_bytes: u64,
    /// Bytes pending compaction.
    pub compaction_bytes: u64,
    /// Number of write slowdowns since the database was opened.
    pub delays: u64,
    /// Number of write stops since the database was opened.
    pub stops: u64,
}

/// A point-in-time view of the database, unaffected by later writes.
pub trait ReadView {
    /// As [`Engine::get`].
    ///
    /// # Errors
    /// It could not be read.
    fn get(&self, family: &str, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError>;

    /// As [`Engine::range`], for reading once from end to end.
    fn range(&self, family: &str, from: &[u8], to: &[u8]) -> Records<'_>;
}

/// Operations that are written atomically, in order.
#[derive(Debug, Clone, Default)]
pub struct Batch {
    pub(crate) ops: Vec<BatchOp>,
}

/// One operation of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BatchOp {
    /// Sets a key to a value.
    Put {
        /// The family.
        family: &'static str,
        /// The key.
        key: Vec<u8>,
        /// The value.
        value: Vec<u8>,
    },
    /// Removes a key, which need not be there.
    Delete {
        /// The family.
        family: &'static str,
        /// The key.
        key: Vec<u8>,
    },
    /// Removes every key of a range.
    DeleteRange {
        /// The family.
        family: &'static str,
        /// The first key.
        from: Vec<u8>,
        /// The exclusive end, at least `from`.
        to: Vec<u8>,
    },
}

impl Batch {
    /// Sets `key` to `value`.
    pub fn put(
        &mut self,
        family: &'static str,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
    ) {
        let (key, value) = (key.into(), value.into());
        self.ops.push(BatchOp::Put { family, key, value });
    }

    /// Removes `key`.
    pub fn delete(&mut self, family: &'static str, key: impl Into<Vec<u8>>) {
        let key = key.into();
        self.ops.push(BatchOp::Delete { family, key });
    }

    /// Removes every key from `from` up to, not including, `to`, which must not be below `from`.
    pub fn delete_range(
        &mut self,
        family: &'static str,
        from: impl Into<Vec<u8>>,
        to: impl Into<Vec<u8>>,
    ) {
        let (from, to) = (from.into(), to.into());
        self.ops.push(BatchOp::DeleteRange { family, from, to });
    }

    /// True if the batch has no operations.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }

    /// Returns the operations in order.
    pub fn into_ops(self) -> Vec<BatchOp> {
        self.ops
    }
}

/// The fsync latency of a simulated disk, shared by clones.
#[derive(Clone, Default)]
pub struct SyncLatency {
    micros: Arc<AtomicU64>,
    is_hung: watch::Sender<bool>,
}

impl SyncLatency {
    /// Returns the latency.
    pub fn get(&self) -> Duration {
        Duration::from_micros(self.micros.load(Ordering::Relaxed))
    }

    /// Sets the latency.
    pub fn set(&self, latency: Duration) {
        let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.micros.store(micros, Ordering::Relaxed);
    }

    /// Makes fsyncs hang, or lets the one in progress end.
    pub fn set_hung(&self, is_hung: bool) {
        self.is_hung.send_replace(is_hung);
    }

    /// Waits for the duration of one fsync, and then for as long as the disk hangs.
    pub(crate) async fn wait_fsync(&self) {
        tokio::time::sleep(self.get()).await;
        let mut is_hung = self.is_hung.subscribe();
        drop(is_hung.wait_for(|is_hung| !*is_hung).await);
    }
}
