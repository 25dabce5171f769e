//! Reads the state, the history and the snapshots beside the state machine.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_proto::log::v1 as pb;
use meridian_storage::keys;
use meridian_storage::snapshot::{SnapshotFile, TempFile};
use meridian_storage::{Db, StorageError};
use openraft::EntryPayload;
use tokio::sync::watch;

use super::StoreInner;
use crate::backup::{self, BackupView, OfflineStore, ReplayedState, RestoreError, StateFilter};
use crate::log_store::LogStore;
use crate::replay::ReplayLog;
use crate::snapshot_pacer::SnapshotPacer;
use crate::types::{LogId, NodeId, Proposal, RaftNode};
use crate::{convert, snapshots};

/// A view into the state for reading; holds neither Raft nor the database open for writing.
#[derive(Clone)]
pub struct StateReader(pub(super) Arc<StoreInner>);

impl StateReader {
    /// Returns the applied index and the state hash at it. Blocks while entries are being applied.
    pub fn state_hash(&self) -> (u64, u64) {
        let mut live = self.0.live.lock();
        let index = live.last_applied.map_or(0, |id| id.index);
        (index, live.machine.state_hash())
    }

    /// Returns the applied index and the state hash at it, unless applying blocks for `limit`.
    pub fn state_hash_within(&self, limit: Duration) -> Option<(u64, u64)> {
        let mut live = self.0.live.try_lock_for(limit)?;
        let index = live.last_applied.map_or(0, |id| id.index);
        Some((index, live.machine.state_hash()))
    }

    /// Subscribes to the errors of failed snapshots.
    pub fn snapshot_failure(&self) -> watch::Receiver<String> {
        self.0.snapshot_failure.subscribe()
    }

    /// Returns the last applied log ID.
    pub fn last_applied(&self) -> Option<LogId> {
        *self.0.last_applied.lock()
    }

    /// Subscribes to the applied index, which starts at 0.
    pub fn watch_applied(&self) -> watch::Receiver<u64> {
        self.0.applied.subscribe()
    }

    /// Waits until `index` is applied.
    pub async fn wait_applied(&self, index: u64) {
        self.0.applied.wait_for(index).await;
    }

    /// Returns the age of the newest snapshot, if any.
    pub fn snapshot_age(&self) -> Option<Duration> {
        let path = self.0.current.lock().as_ref()?.path().to_owned();
        let written = std::fs::metadata(path).and_then(|file| file.modified());
        // The age is zero if the clock was set back.
        Some(written.ok()?.elapsed().unwrap_or_default())
    }

    /// The database that the state is in.
    pub fn db(&self) -> &Db {
        &self.0.db
    }

    /// Opens the state on disk and the log, without waiting for the entry that is being applied.
    /// The result is valid until that entry ends. Blocks on the disk.
    ///
    /// # Errors
    /// [`RestoreError`].
    pub fn open_store(&self) -> Result<OfflineStore, RestoreError> {
        OfflineStore::from_db(self.0.db.clone())
    }

    /// Returns the write failure, if any. openraft receives the same error and stops.
    pub fn failure(&self) -> Option<&str> {
        self.0.failure.get().map(String::as_str)
    }

    /// Reads one history record. May block on the disk.
    ///
    /// # Errors
    /// [`StorageError`] if it is corrupt or unreadable.
    pub fn read_history(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        // Check the buffer first: a record leaves it only after it is written to the database.
        if let Some(value) = self.0.history.lock().view().read_change(key) {
            return Ok(value);
        }
        let StoreInner { db, group, .. } = &*self.0;
        // One view: an install between two reads would make the old generation vanish under us.
        let view = db.view();
        let generation = snapshots::read_applied(db, &*view, *group)?.generation;
        let db_key = keys::data(*group, generation, key);
        db.get_in(&*view, keys::HISTORY, &db_key, key)
    }

    /// Returns a history record if it is still in the write buffer.
    pub fn read_buffered_history(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.history.lock().view().read_change(key)?
    }

    /// Returns a checksum of an applied entry's term and command, if the log still has it. Blocks.
    pub(crate) fn checksum_entry(&self, index: u64) -> Result<Option<u32>, StorageError> {
        let mut checksum = None;
        let applied = *self.watch_applied().borrow();
        let log = LogStore::new(self.0.db.clone(), self.0.group);

        log.visit_entries(index, index.min(applied), &mut |entry, _| {
            let term = convert::encode_log_id(&entry.log_id).term;
            let of_term = crc32c::crc32c(&term.to_be_bytes());
            checksum = Some(match entry.payload {
                EntryPayload::Normal(Proposal::Command { bytes, .. }) => {
                    crc32c::crc32c_append(of_term, &bytes)
                }
                _ => of_term,
            });
            false
        })?;
        Ok(checksum)
    }

    /// Returns the replay log, or `None` if replay was never enabled.
    pub fn replay_log(&self) -> Option<&ReplayLog> {
        self.0.replay_log.get()
    }

    /// Writes a backup of the current or a replayed state. Blocks until done. Returns `None` while
    /// a snapshot install makes disk and memory differ.
    ///
    /// # Errors
    /// [`StorageError`]. No partial file remains.
    pub fn write_backup(
        &self,
        replayed: Option<&ReplayedState>,
        secrets: StateFilter,
        backup: pb::Backup,
    ) -> Result<Option<SnapshotFile>, StorageError> {
        let StoreInner { db, group, .. } = &*self.0;
        let _files = self.0.file_users.read();
        let (view, last_applied, hash) = {
            let mut live = self.0.live.lock();
            self.0.flush_state(&mut live)?;
            (db.view(), live.last_applied, live.machine.state_hash())
        };
        let applied = snapshots::read_applied(db, &*view, *group)?;
        if convert::decode_log_id_opt(applied.last_applied.as_ref()) != last_applied {
            return Ok(None);
        }
        let membership = applied.membership;
        let source = BackupView {
            archive: &self.0.archive,
            db,
            view: &*view,
            group: *group,
            last_applied,
            membership,
            hash,
        };
        backup::write_backup(&source, replayed, secrets, backup, self.0.dir.temp_file()).map(Some)
    }

    pub(crate) fn pacer(&self) -> &Arc<SnapshotPacer> {
        &self.0.pacer
    }

    /// Returns the applied membership.
    pub fn members(&self) -> BTreeMap<NodeId, RaftNode> {
        let live = self.0.live.lock();
        let nodes = live.membership.membership().nodes();
        nodes.map(|(id, node)| (*id, node.clone())).collect()
    }

    /// Returns true if this node has applied the removal of member `id`.
    pub fn is_removed(&self, id: NodeId) -> bool {
        self.0.removed.lock().contains(&id)
    }

    /// Lists the members whose removal this node has applied.
    pub fn list_removed(&self) -> Vec<NodeId> {
        self.0.removed.lock().iter().copied().collect()
    }

    /// Returns a unique temporary file for an incoming snapshot.
    pub fn incoming_snapshot(&self) -> TempFile {
        self.0.dir.temp_file()
    }
}
