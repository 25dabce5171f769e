//! Writes snapshots from the database and installs them into it.
//!
//! # Problem
//! A snapshot holds the state and the history at one index, so it may be very large.
//! Writing one must not stop the log. Installing one replaces all data, and a crash may interrupt
//! that at any point.
//!
//! # Idea
//! A snapshot is streamed from a consistent view of the database. Applying pauses only to flush the
//! state and take that view. Each record's checksum is verified on the way, so damage does not
//! spread to other nodes. Archive files never change, so the header only lists them.
//!
//! Every key of the state and the history contains a *generation*. An install writes the next
//! generation beside the live one, then switches to it with one synced record. A crash leaves
//! either the old state or the new one. The next start deletes the unused generation.
//!
//! # Rejected alternatives
//! - Encoding the state in memory. It lacks the history, and applying would wait for the encoding.
//! - Installing over the live keys. A crash would leave a mix of two states.
//! - Installing in one atomic batch. The whole snapshot would have to fit in memory.
//! - Stopping the node if a routine snapshot cannot be written. The log still has every entry, so
//!   the snapshot is only postponed.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use meridian_mutants::{self as mutants, Mutant};
use meridian_proto::log::v1 as pb;
use meridian_storage::archive::{MANIFEST_PREFIX, Manifest};
use meridian_storage::keys::{self, MetaKey};
use meridian_storage::snapshot::{SnapshotFile, SnapshotWriter, TEMP_EXTENSION, TempFile};
use meridian_storage::{Batch, Db, FileSyncer, ReadView, StorageError, record};
use openraft::storage::RaftSnapshotBuilder;
use tokio::task::JoinHandle;

use crate::types::{Config, SnapshotMeta, StoredSnapshot};

const EXTENSION: &str = "snap";
const FAMILIES: [(pb::Family, &str); 2] = [
    (pb::Family::State, keys::STATE),
    (pb::Family::History, keys::HISTORY),
];

/// The snapshot directory of one group.
pub struct SnapshotDir {
    path: PathBuf,
    group: u32,
    files: FileSyncer,
    /// Counter for unique temporary file names.
    attempts: AtomicU64,
}

impl SnapshotDir {
    /// Creates a handle to the snapshots of `group` in `path`, synced through `files`.
    pub fn new(path: PathBuf, group: u32, files: FileSyncer) -> Self {
        Self {
            path,
            group,
            files,
            attempts: AtomicU64::new(0),
        }
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a unique temporary file for a new snapshot.
    pub fn temp_file(&self) -> TempFile {
        let attempt = self.attempts.fetch_add(1, Ordering::Relaxed);
        let name = format!("{}-incoming-{attempt}.{TEMP_EXTENSION}", self.group);
        TempFile::new(self.path.join(name)).with_syncer(self.files.clone())
    }

    /// Returns the path of the snapshot at `index`.
    pub fn snapshot_path(&self, index: u64) -> PathBuf {
        // Zero-padded, so that names sort as indexes do.
        let name = format!("{}-{index:020}.{EXTENSION}", self.group);
        self.path.join(name)
    }

    /// Prepares the directory: removes unfinished files and opens the newest snapshot, checked
    /// whole.
    ///
    /// # Errors
    /// [`StorageError::CorruptSnapshot`] names a file that may simply be removed.
    pub fn open_newest(&self) -> Result<Option<SnapshotFile>, StorageError> {
        self.files.make_dir(&self.path)?;
        for path in self.list_files()? {
            if path.extension().is_some_and(|e| e == TEMP_EXTENSION) {
                std::fs::remove_file(&path).map_err(StorageError::io(&path))?;
            }
        }
        self.read_newest()
    }

    /// Opens the newest snapshot, checked whole. Changes nothing.
    pub(crate) fn read_newest(&self) -> Result<Option<SnapshotFile>, StorageError> {
        let files = self.list_files()?.into_iter();
        let finished = files.filter(|path| path.extension().is_some_and(|e| e == EXTENSION));
        let Some(path) = finished.max() else {
            return Ok(None);
        };
        let file = SnapshotFile::open(&path)?;
        file.read_records(|_| Ok(()))?;
        Ok(Some(file))
    }

    /// Removes the snapshots older than the one at `index`.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub fn delete_older(&self, index: u64) -> Result<(), StorageError> {
        let newest = self.snapshot_path(index);
        for path in self.list_files()? {
            if path.extension().is_some_and(|e| e == EXTENSION) && path < newest {
                std::fs::remove_file(&path).map_err(StorageError::io(&path))?;
            }
        }
        Ok(())
    }

    fn list_files(&self) -> Result<Vec<PathBuf>, StorageError> {
        let prefix = format!("{}-", self.group);
        let mut found = Vec::new();
        for entry in std::fs::read_dir(&self.path).map_err(StorageError::io(&self.path))? {
            let entry = entry.map_err(StorageError::io(&self.path))?;
            if entry.file_name().to_string_lossy().starts_with(&prefix) {
                found.push(entry.path());
            }
        }
        Ok(found)
    }

    /// Moves or copies `file` to its final path.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub fn persist_file(&self, file: &SnapshotFile) -> Result<SnapshotFile, StorageError> {
        let target = self.snapshot_path(file.header().last_applied.map_or(0, |id| id.index));
        if file.path() == target {
            return Ok(file.clone());
        }

        let own = file
            .temporary()
            .filter(|own| own.path().parent() == Some(&self.path));
        // The open handle is readable even if the file was unlinked.
        if own.is_none_or(|own| own.rename(&target).is_err()) {
            let copy = self.temp_file();
            file.copy_to(&copy)?;
            copy.rename(&target)?;
        }
        SnapshotFile::open(&target)
    }
}

/// Reads the applied position, membership and generation from `view`.
///
/// # Errors
/// [`StorageError::Corrupt`] or an engine error.
pub fn read_applied(db: &Db, view: &dyn ReadView, group: u32) -> Result<pb::Applied, StorageError> {
    let key = MetaKey::Applied.key(group);
    let value = view.get(keys::META, &key).map_err(|e| db.engine_error(e))?;
    Ok(value
        .map(|value| db.decode_record(&key, &value, MetaKey::Applied.name()))
        .transpose()?
        .unwrap_or_default())
}

/// Returns the manifest of the generation that is live in `view`.
///
/// # Errors
/// [`StorageError`] if the applied position is unreadable.
pub fn live_manifest<'a>(
    db: &'a Db,
    view: &dyn ReadView,
    group: u32,
) -> Result<Manifest<'a>, StorageError> {
    let generation = read_applied(db, view, group)?.generation;
    Ok(Manifest {
        db,
        group,
        generation,
    })
}

/// Writes the group's records in `view` to a snapshot file.
///
/// # Errors
/// [`StorageError::Corrupt`] for a damaged record, so that snapshots never spread damage.
/// [`StorageError::Io`] if the write fails. No partial file remains.
pub fn write_snapshot(
    db: &Db,
    view: &dyn ReadView,
    dir: &SnapshotDir,
) -> Result<SnapshotFile, StorageError> {
    let group = dir.group;
    let applied = read_applied(db, view, group)?;
    let header = pb::SnapshotHeader {
        group,
        last_applied: applied.last_applied,
        membership: applied.membership,
        log_bytes: 0,
        backup: None,
        gate: applied.gate,
        archive: live_manifest(db, view, group)?.list_files(view)?,
    };

    let index = applied.last_applied.map_or(0, |id| id.index);
    let mut writer = SnapshotWriter::create(&dir.snapshot_path(index), dir.temp_file(), &header)?;
    visit_records(db, view, group, &mut |family, data_key, payload| {
        if mutants::is(Mutant::SnapshotLacks) && data_key.first() == Some(&b'c') {
            return Ok(());
        }
        writer.add_record(family, data_key, payload)
    })?;
    writer.finish()
}

/// A callback that receives a record's family, state machine key and value.
pub type RecordVisitor<'a> = dyn FnMut(pb::Family, &[u8], &[u8]) -> Result<(), StorageError> + 'a;

/// Calls `visit` for each record in the live generation of `group`.
///
/// # Errors
/// [`StorageError::Corrupt`] for a damaged record, or the error of `visit`.
pub fn visit_records(
    db: &Db,
    view: &dyn ReadView,
    group: u32,
    visit: &mut RecordVisitor<'_>,
) -> Result<(), StorageError> {
    visit_family(db, view, group, None, visit)
}

/// Visits the live records of one family, or of all for `None`.
pub(crate) fn visit_family(
    db: &Db,
    view: &dyn ReadView,
    group: u32,
    only: Option<pb::Family>,
    visit: &mut RecordVisitor<'_>,
) -> Result<(), StorageError> {
    let generation = read_applied(db, view, group)?.generation;
    let from = keys::generation(group, generation);
    let to = keys::generation(group, generation + 1);
    for (family, name) in FAMILIES {
        if only.is_some_and(|only| only != family) {
            continue;
        }
        for item in view.range(name, &from, &to) {
            let (key, value) = item.map_err(|e| db.engine_error(e))?;
            let data_key = keys::data_key(&key);
            // The manifest travels in the header, where a receiver can read it first.
            if family == pb::Family::History && data_key.starts_with(MANIFEST_PREFIX) {
                continue;
            }
            let payload = record::unseal(data_key, &value, || db.describe_record(&key, name))?;
            visit(family, data_key, payload)?;
        }
    }
    Ok(())
}

/// Loads `file` into `generation`, which is not live yet.
///
/// # Errors
/// [`StorageError::CorruptSnapshot`] if the file is damaged. The partial generation is never used.
pub fn load_generation(
    db: &Db,
    file: &SnapshotFile,
    group: u32,
    generation: u64,
) -> Result<(), StorageError> {
    // An earlier attempt may have left something.
    delete_generations(db, group, generation, generation + 1)?;

    let manifest = Manifest {
        db,
        group,
        generation,
    };
    manifest.replace_files(&[], &file.header().archive)?;

    file.read_records(|records| {
        let name = FAMILIES
            .iter()
            .find(|(family, _)| *family == records.family())
            .map(|(_, name)| *name)
            .ok_or_else(|| StorageError::CorruptSnapshot {
                path: file.path().to_owned(),
                what: "records of an unknown family".to_owned(),
            })?;
        let mut batch = Batch::default();
        for pb::KeyValue { key, value } in records.records {
            let sealed = record::seal(&key, &value);
            batch.put(name, keys::data(group, generation, &key), sealed);
        }
        db.write(batch)
    })
}

/// Makes `generation`, loaded from `file`, the live one: one batch, synced before this returns.
///
/// # Errors
/// [`StorageError::Database`] or [`StorageError::SyncFailed`].
pub fn switch_generation(
    db: &Db,
    file: &SnapshotFile,
    group: u32,
    generation: u64,
) -> Result<(), StorageError> {
    let header = file.header();
    let applied = pb::Applied {
        last_applied: header.last_applied,
        membership: header.membership.clone(),
        generation,
        gate: header.gate,
    };

    let mut batch = Batch::default();
    db.put_meta(&mut batch, group, MetaKey::Applied, &applied);
    db.write(batch)?;
    db.sync_blocking()
}

/// Deletes every generation but `live`.
///
/// # Errors
/// [`StorageError::Database`].
pub fn delete_other_generations(db: &Db, group: u32, live: u64) -> Result<(), StorageError> {
    delete_generations(db, group, 0, live)?;
    delete_generations(db, group, live + 1, u64::MAX)
}

fn delete_generations(db: &Db, group: u32, from: u64, to: u64) -> Result<(), StorageError> {
    if from >= to {
        return Ok(());
    }
    let (from, to) = (keys::generation(group, from), keys::generation(group, to));
    let mut batch = Batch::default();
    for (_, name) in FAMILIES {
        // Nearly always there is nothing; a range deletion each time would pile up.
        if db.range(name, &from, &to).next().is_some() {
            batch.delete_range(name, from, to);
        }
    }
    if batch.is_empty() {
        return Ok(());
    }
    db.write(batch)
}

/// A snapshot being written, from the view of the moment the builder was made.
pub struct SnapshotBuilder {
    file: Option<JoinHandle<Result<StoredSnapshot, StorageError>>>,
    /// True if the snapshot is required. Otherwise a full disk only postpones it.
    needed: bool,
    dir: PathBuf,
}

impl SnapshotBuilder {
    /// Wraps the task `file`, which writes a snapshot into `dir`.
    pub fn new(
        file: JoinHandle<Result<StoredSnapshot, StorageError>>,
        needed: bool,
        dir: PathBuf,
    ) -> Self {
        Self {
            file: Some(file),
            needed,
            dir,
        }
    }
}

impl RaftSnapshotBuilder<Config> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<StoredSnapshot> {
        let file = self
            .file
            .take()
            .ok_or_else(|| io::Error::other("the snapshot was already taken"))?;
        match file.await.map_err(io::Error::other)? {
            // openraft treats an empty snapshot as no progress and retries later. An error would
            // stop this node.
            Err(error @ StorageError::Io { .. }) if !self.needed => {
                tracing::error!(%error, "no snapshot was written, so the log grows; retrying after the next snapshot \
                     interval");
                Ok(StoredSnapshot {
                    meta: SnapshotMeta::default(),
                    snapshot: SnapshotFile::placeholder(&self.dir),
                })
            }
            written => Ok(written?),
        }
    }
}
