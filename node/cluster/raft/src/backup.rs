//! Writes, verifies and restores backups. A backup is a checksummed file with the state and the
//! unpacked history, and the archive files that its header names. Restoring it creates the data
//! directory of a new cluster.

mod archive;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use meridian_proto::log::v1 as pb;
use meridian_storage::archive::ArchiveDir;
use meridian_storage::keys::MetaKey;
use meridian_storage::snapshot::{SnapshotFile, SnapshotWriter, TempFile};
use meridian_storage::{Batch, Db, RESTORE_MARKER, ReadView, Storage, StorageError};

pub use self::archive::visit_archive_file;
use crate::convert;
use crate::log_store::LogStore;
use crate::rules::RulesGate;
use crate::snapshots::{self, SnapshotDir};
use crate::types::{LogId, Membership, NodeId, RaftNode, RulesId, StoredMembership, Vote};

/// Every cluster currently has this one Raft group.
pub const GROUP: u32 = 1;

/// A key and value of the state machine.
pub type StateRecord = (Vec<u8>, Vec<u8>);

/// Maps a history record to its value at an earlier time, or to `None` if it did not exist yet.
pub type HistoryFilter = Box<dyn Fn(&[u8], &[u8]) -> Option<Vec<u8>> + Send + Sync>;

/// Keeps secrets out of a backup's state.
#[derive(Clone, Copy)]
pub struct StateFilter {
    /// Maps a key and value to the record in the backup, or to `None` to omit it.
    pub filter: fn(&[u8], &[u8]) -> Option<StateRecord>,
    /// Hashes a key and value. The state's hash is the wrapping sum over its records.
    pub hash: fn(&[u8], &[u8]) -> u64,
}

/// A state rebuilt by replay, older or newer than the state on disk.
pub struct ReplayedState {
    /// The last entry in it.
    pub last_applied: LogId,
    /// Every record of the state.
    pub state: Vec<StateRecord>,
    /// Its hash.
    pub hash: u64,
    /// Selects the history on disk that existed at that point.
    pub history_filter: HistoryFilter,
    /// History records that are not on disk.
    pub history: Vec<StateRecord>,
}

/// The database view that a backup is written from.
pub(crate) struct BackupView<'a> {
    pub db: &'a Db,
    pub archive: &'a ArchiveDir,
    pub view: &'a dyn ReadView,
    pub group: u32,
    pub last_applied: Option<LogId>,
    pub membership: Option<pb::StoredMembership>,
    pub hash: u64,
}

/// An error while restoring a backup or recovering a data directory.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The directory is in use.
    #[error("{} is not empty: give a directory that is new, or clear this one", .0.display())]
    NotEmpty(PathBuf),
    /// The file is a snapshot, not a backup.
    #[error("{} is not a backup: use a file written by `meridian backup create`", .0.display())]
    NotABackup(PathBuf),
    /// The directory holds no state.
    #[error("{} holds nothing to recover: no entry was ever applied there", .0.display())]
    NoState(PathBuf),
    /// The recovery cannot stop at that index.
    #[error(
        "--before-index: this node cannot stop before entry {index}. Its state lacks the entries \
         from {first} on, and its log ends at {last}: check the index, or use another node"
    )]
    IndexOutOfRange {
        /// The first entry to discard.
        index: u64,
        /// The first entry that the state lacks.
        first: u64,
        /// The last entry of the log.
        last: u64,
    },
    /// The data is corrupt, or I/O failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The log holds commands that this build may not apply.
    #[error("the log holds commands for rules {0}: recover with the build that has those rules")]
    Rules(RulesId),
    /// The state or membership is invalid.
    #[error("{}: {what}", path.display())]
    Invalid {
        /// The file or directory.
        path: PathBuf,
        /// The problem.
        what: String,
    },
}

/// Writes a backup under `temporary`.
pub(crate) fn write_backup(
    source: &BackupView,
    replayed: Option<&ReplayedState>,
    secrets: StateFilter,
    backup: pb::Backup,
    temporary: TempFile,
) -> Result<SnapshotFile, StorageError> {
    let (last_applied, mut state_hash) = match replayed {
        Some(replayed) => (Some(replayed.last_applied), replayed.hash),
        None => (source.last_applied, source.hash),
    };
    // Adjusting the hash, instead of computing it anew, keeps a damaged state detectable.
    visit_state(source, replayed, &mut |key, value| {
        let kept = (secrets.filter)(key, value);
        let added = kept.map_or(0, |(key, value)| (secrets.hash)(&key, &value));
        let removed = (secrets.hash)(key, value);
        state_hash = state_hash.wrapping_sub(removed).wrapping_add(added);
        Ok(())
    })?;

    let BackupView {
        db, view, group, ..
    } = source;
    let files = snapshots::live_manifest(db, *view, *group)?.list_files(*view)?;
    // A file that is newer than a replayed state may hold chats that were open in it.
    let (newer, older): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| {
        replayed.is_some_and(|replayed| file.last_index > replayed.last_applied.index)
    });
    let header = pb::SnapshotHeader {
        group: source.group,
        last_applied: convert::encode_log_id_opt(last_applied.as_ref()),
        membership: source.membership.clone(),
        log_bytes: 0,
        archive: older,
        gate: None,
        backup: Some(pb::Backup {
            state_hash,
            ..backup
        }),
    };
    let target = temporary.path().with_extension("backup.tmp");
    let mut writer = SnapshotWriter::create(&target, temporary, &header)?;
    visit_state(source, replayed, &mut |key, value| {
        let kept = (secrets.filter)(key, value);
        kept.map_or(Ok(()), |(key, value)| {
            writer.add_record(pb::Family::State, &key, &value)
        })
    })?;
    if let Some(replayed) = replayed {
        for file in &newer {
            archive::append_as_rows(source.archive, file, &replayed.history_filter, &mut writer)?;
        }
    }
    snapshots::visit_records(
        db,
        *view,
        *group,
        &mut |family, key, value| match (replayed, family) {
            (_, pb::Family::State) => Ok(()),
            (Some(replayed), _) => match (replayed.history_filter)(key, value) {
                Some(value) => writer.add_record(family, key, &value),
                None => Ok(()),
            },
            (None, _) => writer.add_record(family, key, value),
        },
    )?;
    for (key, value) in replayed.iter().flat_map(|f| &f.history) {
        writer.add_record(pb::Family::History, key, value)?;
    }
    writer.finish()?;
    SnapshotFile::open_temporary(TempFile::new(target))
}

/// Visits the records of the replayed state, or else of the state on disk.
fn visit_state(
    source: &BackupView,
    replayed: Option<&ReplayedState>,
    visit: &mut impl FnMut(&[u8], &[u8]) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    if let Some(replayed) = replayed {
        let mut records = replayed.state.iter();
        return records.try_for_each(|(key, value)| visit(key, value));
    }

    let family = Some(pb::Family::State);
    let visit = &mut |_: pb::Family, key: &[u8], value: &[u8]| visit(key, value);
    snapshots::visit_family(source.db, source.view, source.group, family, visit)
}

/// The first node of a restored cluster.
#[derive(Clone, Debug)]
pub struct SeedNode {
    /// The cluster's name.
    pub cluster_id: String,
    /// The node's number.
    pub node_id: NodeId,
    /// The node's address, region and cluster UUID.
    pub node: RaftNode,
}

/// Reads and verifies a backup's file. `hash` computes the hash of the state records. `history` is
/// called with each history key.
///
/// # Errors
/// [`RestoreError`].
pub fn verify_backup(
    path: &Path,
    hash: impl FnOnce(&[StateRecord]) -> Result<u64, String>,
    history: &mut dyn FnMut(&[u8]),
) -> Result<(SnapshotFile, pb::Backup), RestoreError> {
    let file = SnapshotFile::open(path)?;
    let no_backup = || RestoreError::NotABackup(path.to_owned());
    let backup = file.header().backup.clone().ok_or_else(no_backup)?;
    let invalid = |what: String| RestoreError::Invalid {
        path: path.to_owned(),
        what,
    };
    let mut state = Vec::new();
    file.read_records(|records| {
        match records.family() {
            pb::Family::State => {
                state.extend(records.records.into_iter().map(|r| (r.key, r.value)))
            }
            pb::Family::Archive => {}
            _ => records.records.iter().for_each(|r| history(&r.key)),
        }
        Ok(())
    })?;
    let found = hash(&state).map_err(|what| StorageError::NewerData {
        place: path.display().to_string(),
        what,
    })?;
    if found != backup.state_hash {
        return Err(invalid(format!(
            "its state has the hash {found:016x}, but its header records {:016x}",
            backup.state_hash
        )));
    }
    Ok((file, backup))
}

/// Changes to a backup's content during a restore.
pub struct RestoreEdits<'a> {
    /// Replaces all state records, if set.
    pub state: Option<Vec<StateRecord>>,
    /// History records to add or replace.
    pub history: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The members that were removed after the backup.
    pub removed_nodes: &'a [NodeId],
    /// Selects history rows by key, including the added ones.
    pub keep_row: &'a dyn Fn(&[u8]) -> bool,
    /// The folder that holds the backup's archive files.
    pub archive_folder: &'a Path,
    /// Selects the bundles of archive files.
    pub keep_bundle: &'a dyn Fn(&pb::BundleKey) -> bool,
}

/// Creates the seed node's data directory from a verified backup. Other nodes join as usual.
///
/// # Errors
/// [`RestoreError`]. The partial directory is then unusable, and no node starts on it.
pub fn restore_backup(
    storage: &dyn Storage,
    backup: &SnapshotFile,
    data_dir: &Path,
    seed: &SeedNode,
    edits: &RestoreEdits,
) -> Result<(), RestoreError> {
    ensure_empty(data_dir)?;
    let last_applied = backup.header().last_applied;
    let membership = Membership::new(
        vec![BTreeSet::from([seed.node_id])],
        BTreeMap::from([(seed.node_id, seed.node.clone())]),
    );
    let membership = membership.map_err(|error| RestoreError::Invalid {
        path: data_dir.to_owned(),
        what: error.to_string(),
    })?;
    let log_id = convert::decode_log_id_opt(last_applied.as_ref());
    // The new cluster usually trusts the same CA, so the certificates of removed nodes are valid.
    let mut removed = convert::decode_removed(backup.header().membership.as_ref());
    removed.extend(edits.removed_nodes);
    removed.remove(&seed.node_id);
    let stored = pb::StoredMembership {
        removed: removed.into_iter().collect(),
        ..convert::encode_stored_membership(&StoredMembership::new(log_id, membership))
    };
    let db = Db::open(storage, data_dir)?;
    let dir = SnapshotDir::new(data_dir.join("snapshots"), GROUP, db.files().clone());
    // This marker keeps nodes from starting on an incomplete directory.
    let unfinished = data_dir.join(RESTORE_MARKER);
    std::fs::File::create(&unfinished).map_err(StorageError::io(&unfinished))?;
    // The marker is empty, so syncing the directory is enough.
    db.files().sync_dir(data_dir)?;
    db.files().make_dir(dir.path())?;
    let archive = ArchiveDir::open(db.clone())?;
    let header = pb::SnapshotHeader {
        group: GROUP,
        last_applied,
        membership: Some(stored),
        log_bytes: 0,
        backup: None,
        gate: None,
        archive: archive::copy_files(backup, edits.archive_folder, &archive, edits.keep_bundle)?,
    };
    let target = dir.snapshot_path(last_applied.map_or(0, |id| id.index));
    let mut writer = SnapshotWriter::create(&target, dir.temp_file(), &header)?;
    for (key, value) in edits.state.iter().flatten() {
        writer.add_record(pb::Family::State, key, value)?;
    }
    let mut copy_record = |family, key: &[u8], value: &[u8]| match family {
        pb::Family::Archive => Ok(()),
        pb::Family::State if edits.state.is_some() => Ok(()),
        pb::Family::History if !(edits.keep_row)(key) => Ok(()),
        _ => writer.add_record(family, key, value),
    };
    backup.read_records(|frame| {
        // A replaced row may hold a removed message, which must not even reach the snapshot.
        let is_history = frame.family() == pb::Family::History;
        let records = frame.records.iter();
        records
            .filter(|record| !(is_history && edits.history.contains_key(&record.key)))
            .try_for_each(|record| copy_record(frame.family(), &record.key, &record.value))
    })?;
    for (key, value) in &edits.history {
        copy_record(pb::Family::History, key, value)?;
    }
    let file = writer.finish()?;
    snapshots::load_generation(&db, &file, GROUP, 1)?;
    // Its first term must come after that of the last entry.
    let vote = Vote::new(last_applied.map_or(0, |id| id.term), seed.node_id);
    let mut batch = Batch::default();
    db.put_meta(
        &mut batch,
        GROUP,
        MetaKey::Vote,
        &convert::encode_vote(&vote),
    );
    db.write(batch)?;
    snapshots::switch_generation(&db, &file, GROUP, 1)?;
    let identity = pb::Identity {
        cluster_id: seed.cluster_id.clone(),
        node_id: seed.node_id,
        group: GROUP,
    };
    db.claim(&identity)?;
    std::fs::remove_file(&unfinished).map_err(StorageError::io(&unfinished))?;
    Ok(db.files().sync_dir(data_dir)?)
}

/// Rejects a non-empty directory. Ignores the `lost+found` of a mounted file system.
///
/// # Errors
/// [`RestoreError::NotEmpty`].
pub fn ensure_empty(data_dir: &Path) -> Result<(), RestoreError> {
    let Ok(files) = std::fs::read_dir(data_dir) else {
        return Ok(());
    };
    let mut names = files.flatten().map(|file| file.file_name());
    match names.any(|name| name != "lost+found") {
        true => Err(RestoreError::NotEmpty(data_dir.to_owned())),
        false => Ok(()),
    }
}

/// The state and log of a stopped node, including uncommitted entries.
pub struct OfflineStore {
    db: std::sync::Arc<Db>,
    identity: pb::Identity,
    applied: pb::Applied,
    end: LogId,
    damage: Option<DirectoryDamage>,
}

/// The damage of a data directory that is readable up to a point.
#[derive(Debug)]
pub struct DirectoryDamage {
    /// The error for which a start refuses the directory.
    pub cause: StorageError,
    /// True if it is certain that no acknowledged write is missing.
    pub is_complete: bool,
}

impl OfflineStore {
    /// Opens as much of a stopped node's data directory as precedes any damage. Changes nothing.
    ///
    /// # Errors
    /// [`RestoreError`], also if the damage leaves no log entry.
    pub fn open(storage: &dyn Storage, data_dir: &Path) -> Result<Self, RestoreError> {
        let nothing = || RestoreError::NoState(data_dir.to_owned());
        let remains = Db::open_remains(storage, data_dir)?.ok_or_else(nothing)?;
        let is_complete = remains.is_complete;
        let mut damage = remains
            .damage
            .map(|cause| DirectoryDamage { cause, is_complete });

        let opened = Self::load(remains.db.into(), |log, applied| {
            // A gap may hide lost changes of the state. An unreadable block of the log does not,
            // and the recovery needs only the entries that the state lacks.
            let cause = match log.check_integrity(applied) {
                Err(cause @ StorageError::Database { .. }) if cause.is_damage() => cause,
                checked => return Ok(checked?.last),
            };
            let mut last = applied;
            let mut has_gap = false;
            let index_after = |id: Option<LogId>| id.map_or(0, |id| id.index + 1);
            let read = log.visit_entries(index_after(applied), u64::MAX, &mut |entry, _| {
                has_gap = entry.log_id.index != index_after(last);
                if !has_gap {
                    last = Some(entry.log_id);
                }
                !has_gap
            });

            let is_complete = is_complete && read.is_ok() && !has_gap;
            damage = Some(DirectoryDamage { cause, is_complete });
            Ok(last)
        });
        match (opened, damage) {
            (Err(RestoreError::NoState(_)), Some(damage)) => Err(damage.cause.into()),
            (opened, damage) => Ok(Self { damage, ..opened? }),
        }
    }

    /// Checks the log of an open database, whose state must not change while it is read.
    pub(crate) fn from_db(db: std::sync::Arc<Db>) -> Result<Self, RestoreError> {
        Self::load(db, |log, applied| Ok(log.check_integrity(applied)?.last))
    }

    /// Loads the store. `find_end` gets the last applied entry, and returns the last usable one.
    fn load(
        db: std::sync::Arc<Db>,
        find_end: impl FnOnce(LogStore, Option<LogId>) -> Result<Option<LogId>, StorageError>,
    ) -> Result<Self, RestoreError> {
        let nothing = || RestoreError::NoState(db.dir().to_owned());
        let identity = db.owner()?.ok_or_else(nothing)?;
        let applied: pb::Applied = db.get_meta(GROUP, MetaKey::Applied)?.unwrap_or_default();
        let last = convert::decode_log_id_opt(applied.last_applied.as_ref());
        let end = find_end(LogStore::new(db.clone(), GROUP), last)?;
        let end = end.max(last).ok_or_else(nothing)?;
        Ok(Self {
            db,
            identity,
            applied,
            end,
            damage: None,
        })
    }

    /// Takes the damage that [`OfflineStore::open`] has found, if any.
    pub fn take_damage(&mut self) -> Option<DirectoryDamage> {
        self.damage.take()
    }

    /// Returns the directory of the database, for errors.
    pub fn dir(&self) -> &Path {
        self.db.dir()
    }

    /// The last entry.
    pub fn last_log_id(&self) -> LogId {
        self.end
    }

    /// Ignores the log entries from `index` on. Changes nothing on disk.
    ///
    /// # Errors
    /// [`RestoreError::IndexOutOfRange`] if the state has that entry already, or the log lacks it.
    pub fn stop_before(&mut self, index: u64) -> Result<(), RestoreError> {
        let mut previous = convert::decode_log_id_opt(self.applied.last_applied.as_ref());
        let first = previous.map_or(0, |id| id.index + 1);
        let last = self.end.index;

        let log = LogStore::new(self.db.clone(), GROUP);
        log.visit_entries(first, index.saturating_sub(1), &mut |entry, _| {
            previous = Some(entry.log_id);
            true
        })?;

        let end = previous.filter(|id| id.index + 1 == index && index <= last);
        self.end = end.ok_or(RestoreError::IndexOutOfRange { index, first, last })?;
        Ok(())
    }

    /// Returns true if the node found that it has writes which the other nodes lack.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn has_unique_writes(&self) -> Result<bool, StorageError> {
        let mark: Option<pb::LogId> = self.db.get_meta(GROUP, MetaKey::UniqueWrites)?;
        Ok(mark.is_some())
    }

    /// Returns true if the node found that its state differs from the majority's.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn is_diverged(&self) -> Result<bool, StorageError> {
        let mark: Option<pb::LogId> = self.db.get_meta(GROUP, MetaKey::Diverged)?;
        Ok(mark.is_some())
    }

    /// Returns the owner of the directory.
    pub fn identity(&self) -> &pb::Identity {
        &self.identity
    }

    /// Returns the cluster UUID.
    pub fn cluster_uuid(&self) -> String {
        let stored = self.applied.membership.as_ref();
        let members = stored.and_then(|s| s.membership.as_ref());
        let mut nodes = members.into_iter().flat_map(|m| m.nodes.values());
        nodes
            .next()
            .map_or(String::new(), |n| n.cluster_uuid.clone())
    }

    /// Returns the state records on disk.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if a record is damaged.
    pub fn read_state(&self) -> Result<Vec<StateRecord>, StorageError> {
        let mut state = Vec::new();
        let view = self.db.view();
        let family = Some(pb::Family::State);
        snapshots::visit_family(&self.db, &*view, GROUP, family, &mut |_, key, value| {
            state.push((key.to_vec(), value.to_vec()));
            Ok(())
        })?;
        Ok(state)
    }

    /// Calls `each`, in order, for every logged command that the state on disk lacks.
    ///
    /// # Errors
    /// [`RestoreError`] if an entry is damaged, or is not for the rules `own`.
    pub fn visit_unapplied(
        &self,
        own: RulesId,
        each: &mut dyn FnMut(u64, &[u8]),
    ) -> Result<(), RestoreError> {
        let from = self.applied.last_applied.map_or(0, |id| id.index + 1);
        let log = LogStore::new(self.db.clone(), GROUP);
        let gate = RulesGate::decode(self.applied.gate);
        let foreign = log.visit_commands(from..=self.end.index, gate, own, each)?;
        foreign.map_or(Ok(()), |needed| Err(RestoreError::Rules(needed)))
    }

    /// Writes a backup of the replayed state and this node's history.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn write_backup(
        &self,
        replayed: ReplayedState,
        secrets: StateFilter,
        backup: pb::Backup,
        temporary: TempFile,
    ) -> Result<SnapshotFile, StorageError> {
        let view = self.db.view();
        let source = BackupView {
            db: &self.db,
            archive: &ArchiveDir::open(self.db.clone())?,
            view: &*view,
            group: GROUP,
            last_applied: None,
            membership: self.applied.membership.clone(),
            hash: 0,
        };
        write_backup(&source, Some(&replayed), secrets, backup, temporary)
    }
}
