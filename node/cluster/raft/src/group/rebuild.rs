//! Rebuilds this node's replica from its peers, under the same id.
//!
//! The node keeps its vote and a floor: the end of every log that it may have acknowledged. Until
//! it has applied the floor, it votes as if its log ended there, and never campaigns.

use std::sync::Arc;
use std::time::Duration;

use meridian_proto::log::v1 as log_pb;
use meridian_runtime::blocking::spawn_blocking;
use meridian_storage::keys::{self, MetaKey};
use meridian_storage::rebuild::{self, OldData};
use meridian_storage::{Batch, Db, StorageError};
use openraft::Raft;

use super::stores::copy_store_records;
use super::{GroupConfig, RaftGroup, damage};
use crate::convert;
use crate::log_store::LogStore;
use crate::peers::Peers;
use crate::state_machine::{StateMachineStore, StateReader};
use crate::types::{Config, LogId};

/// Time for the responses to the order to leave before the node stops.
const RESTART_DELAY: Duration = Duration::from_secs(1);

impl RaftGroup {
    /// Makes the next start set the data aside. `leader_log` is the end of the leader's log.
    ///
    /// # Errors
    /// [`StorageError`]. The data stays in use.
    pub async fn schedule_rebuild(&self, leader_log: log_pb::LogId) -> Result<(), StorageError> {
        let db = self.reader.db();
        let group = self.peers.group();
        let mut batch = Batch::default();
        db.put_meta(&mut batch, group, MetaKey::RebuildOrder, &leader_log);
        db.write(batch)?;
        db.wait_synced().await?;

        rebuild::schedule_rebuild(db)?;
        // From now on, no check of the majority may count this node.
        let floor = Some(convert::decode_log_id(&leader_log));
        self.peers
            .set_vote_floor(floor.max(self.peers.vote_floor()));
        self.rebuild_due.cancel();
        Ok(())
    }

    /// Returns true from the order to rebuild this node until it has caught up.
    pub fn is_rebuilding(&self) -> bool {
        self.peers.vote_floor().is_some()
    }

    /// Waits until this node must restart for a rebuild.
    pub async fn wait_rebuild_due(&self) {
        self.rebuild_due.cancelled().await;
        tokio::time::sleep(RESTART_DELAY).await;
    }
}

/// Opens the database. If a rebuild is due, that is a new one with only the vote, the floor and
/// the records of the stores. Blocks.
pub(super) fn open_database(config: &GroupConfig) -> Result<Arc<Db>, StorageError> {
    let storage = &*config.storage;
    let Some(old_dir) = rebuild::set_data_aside(storage, &config.data_dir)? else {
        let check = |db| damage::check_database(config, db);
        return Db::open_checked(storage, &config.data_dir, check);
    };

    let group = config.group;
    let old = Db::open(storage, &old_dir)?;
    old.claim(&config.identity())?;
    let vote: Option<log_pb::Vote> = old.get_meta(group, MetaKey::Vote)?;
    let ordered = read_log_id(&old, group, MetaKey::RebuildOrder)?;
    let outdated = read_log_id(&old, group, MetaKey::Outdated)?;
    // The leader's log covers entries that a rolled-back directory has forgotten. An earlier floor
    // still holds if that rebuild did not finish.
    let floor = LogStore::new(old.clone(), group)
        .last_log_id()?
        .max(ordered)
        .max(outdated)
        .max(read_log_id(&old, group, MetaKey::VoteFloor)?);
    let mut batch = copy_store_records(&old, group);
    drop(old);

    let db = Db::open(storage, &config.data_dir)?;
    db.claim(&config.identity())?;
    if let Some(mut vote) = vote {
        // A former leader must not resume its term without its log.
        vote.committed = false;
        db.put_meta(&mut batch, group, MetaKey::Vote, &vote);
    }
    if let Some(floor) = convert::encode_log_id_opt(floor.as_ref()) {
        db.put_meta(&mut batch, group, MetaKey::VoteFloor, &floor);
    }
    db.write(batch)?;
    db.sync_blocking()?;

    // A crash can leave the record of a rebuild that never began, so the later record counts.
    let old_data = if outdated > ordered {
        OldData::Outdated
    } else {
        OldData::Suspect
    };
    let kept = rebuild::keep_old_data(&db, old_data)?;
    tracing::warn!(old_data = %kept.display(), "rebuilding this replica from its peers");
    Ok(db)
}

/// Lets this node campaign again once it has applied its floor. Then deletes outdated data.
pub(super) async fn finish_rebuild(
    raft: Raft<Config, StateMachineStore>,
    peers: Peers,
    reader: StateReader,
) {
    let Some(floor) = peers.vote_floor() else {
        // A crash may have interrupted the deletion.
        return delete_outdated_data(reader).await;
    };

    let mut applied = reader.watch_applied();
    while reader.last_applied() < Some(floor) {
        if applied.changed().await.is_err() {
            return;
        }
    }

    // This write follows those of the entries, so no crash keeps it without them.
    let mut batch = Batch::default();
    batch.delete(keys::META, MetaKey::VoteFloor.key(peers.group()));
    if let Err(error) = reader.db().write(batch) {
        return tracing::error!(%error, "the end of the rebuild is not recorded");
    }

    peers.set_vote_floor(None);
    raft.runtime_config().elect(true);
    tracing::info!("this replica is rebuilt");
    delete_outdated_data(reader).await;
}

/// Deletes the data that a finished rebuild has replaced because it needed other rules.
async fn delete_outdated_data(reader: StateReader) {
    if rebuild::list_outdated_data(reader.db()).is_empty() {
        return;
    }
    // The new copy must be durable first. A failed fsync stops the node.
    if reader.db().wait_synced().await.is_err() {
        return;
    }

    let deleted = spawn_blocking(move || rebuild::delete_outdated_data(reader.db()));
    if let Ok(Err(error)) = deleted.await {
        tracing::error!(%error, "the data from before the rebuild remains; delete it by hand");
    }
}

/// Reads a record that holds a log position.
pub(super) fn read_log_id(
    db: &Db,
    group: u32,
    key: MetaKey,
) -> Result<Option<LogId>, StorageError> {
    let stored: Option<log_pb::LogId> = db.get_meta(group, key)?;
    Ok(convert::decode_log_id_opt(stored.as_ref()))
}
