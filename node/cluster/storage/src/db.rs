//! Opening the database and reading and writing its records.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use meridian_proto::log::v1 as pb;
use prost::Message;
use tokio::sync::watch;

use crate::engine::{Batch, BatchOp, Engine, EngineStats, RawRecord, ReadView, Storage};
use crate::error::{EngineError, StorageError};
use crate::files::{FileSyncer, restrict_dirs};
use crate::flusher::{Flusher, OnSynced};
use crate::identity::{self, DirectoryState};
use crate::keys::{self, MetaKey};
use crate::owner_filter::OwnerFilter;
use crate::record;
use crate::sync_monitor::SyncMonitor;
use crate::watermark::SyncWatermark;

/// An open database. Dropping the last reference syncs and closes it.
pub struct Db {
    // Drop order matters: the flusher stops first, then the engine closes. Only then does `closed`
    // signal that the directory is free.
    flusher: Option<Flusher>,
    sync_monitor: SyncMonitor,
    engine: Arc<dyn Engine>,
    data_dir: PathBuf,
    dir: PathBuf,
    files: FileSyncer,
    owners: OwnerFilter,
    closed: watch::Sender<()>,
}

/// The readable part of a stopped node's database.
pub struct DbRemains {
    /// The database, for reading only. It holds a prefix of the writes.
    pub db: Db,
    /// The damage for which a start refuses the directory, if any.
    pub damage: Option<StorageError>,
    /// True if it is certain that no synced write is missing.
    pub is_complete: bool,
}

impl Db {
    /// Opens the database in `data_dir/db`, creating it only in a new directory. A torn, unsynced
    /// log tail is truncated without error.
    ///
    /// # Errors
    /// - [`StorageError::Locked`] if another process has it open
    /// - [`StorageError::NotADatabase`] if the directory holds other data
    /// - [`StorageError::Incomplete`] or [`StorageError::Lost`] if part or all of it is missing
    /// - [`StorageError::Corrupt`] if synced writes are missing
    /// - [`StorageError::Database`] if the engine cannot recover it
    pub fn open(storage: &dyn Storage, data_dir: &Path) -> Result<Arc<Self>, StorageError> {
        Self::open_checked(storage, data_dir, |_| Ok(()))
    }

    /// Opens the database if it passes `check`, which gets a claimed one for reading only.
    ///
    /// Opening for writing deletes the write-ahead log, also the part after any damage. So all
    /// checks come first, and a directory that fails one stays as it was.
    ///
    /// # Errors
    /// As for [`Db::open`], or the error of `check`.
    pub fn open_checked(
        storage: &dyn Storage,
        data_dir: &Path,
        check: impl FnOnce(Self) -> Result<(), StorageError>,
    ) -> Result<Arc<Self>, StorageError> {
        let dir = data_dir.join("db");
        let state = identity::check_directory(storage, data_dir)?;
        let is_claimed = matches!(state, DirectoryState::Claimed(_));
        let sequence = SyncWatermark::read_sequence(data_dir)?;
        if is_claimed || sequence > Some(0) {
            let db = Self::wrap_read_only(storage, data_dir, storage.open_read_only(&dir)?);
            db.check_synced_writes(storage, sequence)?;
            if is_claimed {
                check(db)?;
            }
        }

        let files = storage.files();
        files.make_dir(&dir)?;
        restrict_dirs(data_dir, &dir)?;
        if state == DirectoryState::New {
            identity::write_owner(&files, data_dir, None)?;
        }
        let synced = match sequence {
            Some(sequence) => SyncWatermark::open(data_dir, sequence)?,
            None => SyncWatermark::create(&files, data_dir)?,
        };
        let engine = storage.open(&dir, !is_claimed)?;
        let sync_monitor = SyncMonitor::default();
        let flusher = Flusher::start(
            engine.clone(),
            synced,
            storage.sync_latency(),
            sync_monitor.clone(),
        );
        let flusher = flusher.map_err(StorageError::io(&dir))?;
        Ok(Arc::new(Self {
            flusher: Some(flusher),
            sync_monitor,
            engine,
            data_dir: data_dir.to_owned(),
            dir,
            files,
            owners: OwnerFilter::new(),
            closed: watch::Sender::new(()),
        }))
    }

    /// Opens for reading as much of a stopped node's database as is readable. Changes nothing.
    /// Returns `None` if no database was ever made.
    ///
    /// # Errors
    /// As for [`Db::open`], but damage is an error only if nothing is readable.
    pub fn open_remains(
        storage: &dyn Storage,
        data_dir: &Path,
    ) -> Result<Option<DbRemains>, StorageError> {
        let dir = data_dir.join("db");
        let damage = match identity::check_directory(storage, data_dir) {
            Ok(DirectoryState::Claimed(_)) => None,
            Ok(DirectoryState::New | DirectoryState::Creating) => return Ok(None),
            Err(error) if error.is_damage() && storage.has_data(&dir) => Some(error),
            Err(error) => return Err(error),
        };

        let db = Self::wrap_read_only(storage, data_dir, storage.open_remains(&dir)?);
        let complete = SyncWatermark::read_sequence(data_dir)
            .and_then(|sequence| db.check_synced_writes(storage, sequence).map(|()| sequence));
        Ok(Some(DbRemains {
            db,
            is_complete: matches!(complete, Ok(Some(_))),
            damage: complete.err().or(damage),
        }))
    }

    /// Opens a directory's database for reading, even while a node runs on it. Changes nothing.
    /// Returns `None` if no database was ever made.
    ///
    /// # Errors
    /// As for [`Db::open`].
    pub fn open_read_only(
        storage: &dyn Storage,
        data_dir: &Path,
    ) -> Result<Option<Self>, StorageError> {
        let DirectoryState::Claimed(_) = identity::check_directory(storage, data_dir)? else {
            return Ok(None);
        };

        let engine = storage.open_read_only(&data_dir.join("db"))?;
        Ok(Some(Self::wrap_read_only(storage, data_dir, engine)))
    }

    fn wrap_read_only(storage: &dyn Storage, data_dir: &Path, engine: Arc<dyn Engine>) -> Self {
        Self {
            flusher: None,
            sync_monitor: SyncMonitor::default(),
            engine,
            data_dir: data_dir.to_owned(),
            dir: data_dir.join("db"),
            files: storage.files(),
            owners: OwnerFilter::new(),
            closed: watch::Sender::new(()),
        }
    }

    /// Checks that the engine has recovered all writes up to the watermark `synced`.
    fn check_synced_writes(
        &self,
        storage: &dyn Storage,
        synced: Option<u64>,
    ) -> Result<(), StorageError> {
        let recovered = self.engine.sequence();
        let Some(synced) = synced.filter(|synced| *synced > recovered) else {
            return Ok(());
        };

        let logs = storage.wal_files(&self.dir)?.join(", ");
        Err(StorageError::Corrupt {
            place: format!("the write-ahead log ({logs}) in {}", self.dir.display()),
            what: format!("it can be read up to write {recovered}, but {synced} were on disk"),
        })
    }

    /// Checks that the directory belongs to `expected`. Records the owner at the first start.
    ///
    /// # Errors
    /// [`StorageError::WrongOwner`] for another owner. [`StorageError::Incomplete`] if the database
    /// lacks its identity record.
    pub fn claim(&self, expected: &pb::Identity) -> Result<(), StorageError> {
        let check = |found: &pb::Identity| {
            if found == expected {
                return Ok(());
            }
            Err(StorageError::WrongOwner {
                dir: self.dir.clone(),
                found: describe(found),
                expected: describe(expected),
            })
        };
        let state = identity::read_state(&self.data_dir)?;
        if let DirectoryState::Claimed(owner) = &state {
            check(owner)?;
        }
        match (self.owner()?, state) {
            (Some(owner), DirectoryState::Claimed(_)) => check(&owner),
            // The node crashed between writing the record and the file.
            (Some(owner), _) => {
                check(&owner)?;
                identity::write_owner(&self.files, &self.data_dir, Some(expected))
            }
            (None, DirectoryState::Claimed(_)) => Err(StorageError::Incomplete {
                dir: self.dir.clone(),
                missing: "identity record",
            }),
            (None, _) => {
                let mut batch = Batch::default();
                self.put_meta(&mut batch, expected.group, MetaKey::Identity, expected);
                self.write(batch)?;
                self.sync_blocking()?;
                identity::write_owner(&self.files, &self.data_dir, Some(expected))
            }
        }
    }

    /// Returns the owner recorded in the database. A directory holds one group, so the first record
    /// counts.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if the record is damaged.
    pub fn owner(&self) -> Result<Option<pb::Identity>, StorageError> {
        // To the end of the family: no record's name begins with 0xff.
        for item in self.range(keys::META, &[], &keys::log_end(u32::MAX)) {
            let (key, value) = item?;
            if key.ends_with(MetaKey::Identity.name().as_bytes()) {
                return self.decode_record(&key, &value, "the identity").map(Some);
            }
        }
        Ok(None)
    }

    /// Returns the filter of the owners of bundles.
    pub fn owner_filter(&self) -> &OwnerFilter {
        &self.owners
    }

    /// Returns the syncer for files outside the database.
    pub fn files(&self) -> &FileSyncer {
        &self.files
    }

    /// Returns the data directory, which contains the database directory.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// The database directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns engine statistics, or `None` for in-memory storage.
    pub fn stats(&self) -> Option<EngineStats> {
        self.engine.stats()
    }

    /// Lists small files that a check of the disk can read. Empty for in-memory storage.
    pub fn list_probe_files(&self) -> Vec<PathBuf> {
        self.engine.list_probe_files()
    }

    /// Returns a channel that closes when the database has released its directory.
    pub fn closed(&self) -> watch::Receiver<()> {
        self.closed.subscribe()
    }

    /// Writes a batch: atomic, visible at once, durable after the next fsync.
    ///
    /// # Errors
    /// Any engine error.
    pub fn write(&self, batch: Batch) -> Result<(), StorageError> {
        for op in &batch.ops {
            if let BatchOp::Put { family, key, .. } = op {
                self.owners.add_key(family, key);
            }
        }
        self.engine.write(batch).map_err(|e| self.engine_error(e))
    }

    /// Calls back when everything written before this call is on disk; calls are answered in
    /// order, many share one sync.
    pub fn on_synced(&self, on_synced: OnSynced) {
        if let Some(flusher) = &self.flusher {
            flusher.request_sync(on_synced);
        }
    }

    /// Waits until everything written before this call is on disk.
    ///
    /// # Errors
    /// [`StorageError::SyncFailed`], for good: the node must stop.
    pub async fn wait_synced(&self) -> Result<(), StorageError> {
        let (done, synced) = tokio::sync::oneshot::channel();
        self.on_synced(Box::new(move |result| {
            let _ = done.send(result);
        }));
        synced.await.unwrap_or_else(|_| Err(flusher_ended()))
    }

    /// Returns the monitor of this database's fsyncs.
    pub fn sync_monitor(&self) -> &SyncMonitor {
        &self.sync_monitor
    }

    /// Blocking version of [`Db::wait_synced`].
    ///
    /// # Errors
    /// See [`Db::wait_synced`].
    pub fn sync_blocking(&self) -> Result<(), StorageError> {
        let (done, synced) = std::sync::mpsc::sync_channel(1);
        self.on_synced(Box::new(move |result| {
            let _ = done.send(result);
        }));
        if let Some(flusher) = &self.flusher {
            flusher.sync_inline();
        }
        synced.recv().unwrap_or_else(|_| Err(flusher_ended()))
    }

    /// Schedules a flush to the operating system, without waiting. Flushed writes survive a process
    /// crash, but not a power loss.
    pub fn flush_to_os(&self) {
        if let Some(flusher) = &self.flusher {
            flusher.flush_to_os();
        }
    }

    /// Adds a record of `raft_meta` to a batch.
    pub fn put_meta(&self, batch: &mut Batch, group: u32, meta: MetaKey, value: &impl Message) {
        let key = meta.key(group);
        let sealed = record::seal(&key, &value.encode_to_vec());
        batch.put(keys::META, key, sealed);
    }

    /// Reads a record of `raft_meta`; `None` if it was never written.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`], [`StorageError::NewerFormat`], or what the engine reports.
    pub fn get_meta<M: Message + Default>(
        &self,
        group: u32,
        meta: MetaKey,
    ) -> Result<Option<M>, StorageError> {
        let key = meta.key(group);
        let value = self.engine.get(keys::META, &key);
        value
            .map_err(|e| self.engine_error(e))?
            .map(|value| self.decode_record(&key, &value, meta.name()))
            .transpose()
    }

    /// Writes the memtables out, which the engine otherwise does when they are full.
    ///
    /// # Errors
    /// [`StorageError`] if the engine cannot write.
    pub fn flush_memtables(&self) -> Result<(), StorageError> {
        self.engine
            .flush_memtables()
            .map_err(|e| self.engine_error(e))
    }

    /// Rewrites the database's files without deleted values. Blocks, but does not stop writes.
    ///
    /// # Errors
    /// Any engine error.
    pub fn compact_tables(&self) -> Result<(), StorageError> {
        self.engine
            .compact_tables()
            .map_err(|e| self.engine_error(e))
    }

    /// A consistent view of the database as it is now.
    pub fn view(&self) -> Box<dyn ReadView + '_> {
        self.engine.view()
    }

    /// The raw records of `family` from `from` up to, not including, `to`, in key order.
    pub fn range(
        &self,
        family: &str,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = Result<RawRecord, StorageError>> {
        self.engine
            .range(family, from, to)
            .map(|item| item.map_err(|e| self.engine_error(e)))
    }

    /// Returns the last raw record of `family` in `from..to`.
    ///
    /// # Errors
    /// Any engine error.
    pub fn last(
        &self,
        family: &str,
        from: &[u8],
        to: &[u8],
    ) -> Result<Option<RawRecord>, StorageError> {
        self.engine
            .last(family, from, to)
            .map_err(|e| self.engine_error(e))
    }

    /// Reads and verifies a value from `view`. `sealed` is the part of the key that the checksum
    /// covers, which excludes the generation.
    ///
    /// # Errors
    /// See [`Db::get_meta`].
    pub fn get_in(
        &self,
        view: &dyn ReadView,
        family: &str,
        key: &[u8],
        sealed: &[u8],
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let value = view.get(family, key);
        value
            .map_err(|e| self.engine_error(e))?
            .map(|value| {
                record::unseal(sealed, &value, || self.describe_record(key, family))
                    .map(<[u8]>::to_vec)
            })
            .transpose()
    }

    /// Unwraps and decodes a value; `what` names it in an error.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] or [`StorageError::NewerFormat`].
    pub fn decode_record<M: Message + Default>(
        &self,
        key: &[u8],
        value: &[u8],
        what: &str,
    ) -> Result<M, StorageError> {
        let payload = record::unseal(key, value, || self.describe_record(key, what))?;
        M::decode(payload).map_err(|error| StorageError::Corrupt {
            place: self.describe_record(key, what),
            what: error.to_string(),
        })
    }

    /// Names a record in an error.
    pub fn describe_record(&self, key: &[u8], what: &str) -> String {
        format!("{what} (key {}) in {}", hex(key), self.dir.display())
    }

    /// Adds the database directory to an engine error.
    pub fn engine_error(&self, source: EngineError) -> StorageError {
        StorageError::Database {
            dir: self.dir.clone(),
            source,
        }
    }
}

impl Drop for Db {
    fn drop(&mut self) {
        // Syncs once more.
        self.flusher = None;
    }
}

fn flusher_ended() -> StorageError {
    StorageError::SyncFailed {
        what: "the flush thread has ended".to_owned(),
    }
}

fn describe(identity: &pb::Identity) -> String {
    format!(
        "node {} of cluster \"{}\", group {}",
        identity.node_id, identity.cluster_id, identity.group
    )
}

pub(crate) fn hex(key: &[u8]) -> String {
    key.iter().map(|byte| format!("{byte:02x}")).collect()
}
