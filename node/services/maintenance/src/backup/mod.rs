//! Creates backups, restores clusters from them, and salvages data after the permanent loss of a
//! majority.

mod attachments;
mod compatibility;
mod erasure;
mod expired;
pub mod journal;
mod own_disk;
mod pause;
mod poison;
pub(crate) mod rehearsal;
pub(crate) mod replay;
pub mod schedule;
mod secrets;
pub mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use meridian_core::ids::{Actor, ChatId};
use meridian_core::model::conversation::EntryList;
use meridian_core::state::State;
use meridian_engine::convert::series::{AUDIT_PREFIX, EVENT_PREFIX};
use meridian_engine::convert::{archive, conversation, entity, history};
use meridian_engine::driver::Driver;
use meridian_engine::replay::{ReplayPoint, state_at, to_stamp_time};
use meridian_engine::replica::{self, encode_records};
use meridian_proto::log::v1 as log;
use meridian_raft::ReplayError;
use meridian_raft::backup::{
    self, DirectoryDamage, HistoryFilter, OfflineStore, ReplayedState, RestoreEdits, RestoreError,
    SeedNode, StateRecord,
};
use meridian_storage::Storage;
use meridian_storage::snapshot::{SnapshotFile, TempFile};
use meridian_time::UtcTime;
use parking_lot::Mutex;

pub use self::attachments::SentFile;
pub use self::compatibility::{check_data, reject_newer_data};
pub use self::poison::PoisonArgs;
pub use self::rehearsal::SalvageError;
pub use self::replay::{ReplayInputs, ReplayedBackup};
pub use self::secrets::RESTORE_NOTICE;
pub use meridian_raft::backup::ensure_empty;

#[cfg(test)]
mod tests;

/// Returns the index of the last log entry that a snapshot covers.
pub fn last_applied_index(header: &log::SnapshotHeader) -> u64 {
    header.last_applied.map_or(0, |id| id.index)
}

/// Writes the current state, or a retained earlier one, to a temporary backup file. Also
/// describes the days that an earlier state lacks; empty = none.
async fn create_backup(
    driver: &Driver,
    moment: Option<ReplayPoint>,
) -> Result<(SnapshotFile, String), ReplayError> {
    let group = driver.group();
    let group = group.map_err(|e| ReplayError::Failed(e.to_string()))?;
    let newest = *group.watch_applied().borrow();
    if newest == 0 {
        return Err(ReplayError::NoState);
    }
    let Some(moment) = moment else {
        let now = driver.state().meta().now;
        let file = group
            .write_backup(None, secrets::REMOVE_SECRETS, now.as_millis())
            .await?;
        return Ok((file, String::new()));
    };
    let moment = to_stamp_time(driver, moment);
    let then = group.with_replay_log(move |past| {
        let then = state_at(past, moment, newest)?;
        let index = then.meta().index;
        // Before the first command there is nothing to be backed up.
        let position = match index {
            0 => None,
            index => past.log_id_at(index)?,
        };
        let Some(last_applied) = position else {
            return Err(ReplayError::NotRetained(past.oldest_index()?));
        };
        let state: Vec<StateRecord> = encode_records(&then).collect();
        let copy = then.clone_configuration();
        let former = ReplayedState {
            last_applied,
            hash: replica::hash_records(&state),
            state,
            history_filter: filter_history_at(then),
            history: Vec::new(),
        };
        Ok((former, copy))
    });
    let (former, then) = then.await?;
    let now = then.meta().now;
    let file = group
        .write_backup(Some(former), secrets::REMOVE_SECRETS, now.as_millis())
        .await?;

    // This follows the file, so that it sees an archive run that came in between.
    let expired = expired::describe_expired(driver, &then).await;
    let expired = expired.map_err(|error| ReplayError::Failed(error.to_string()))?;
    Ok((file, expired))
}

/// Returns a filter for the history at the state `then`. It needs each chat's keys in order.
fn filter_history_at(then: State) -> HistoryFilter {
    let closed = Mutex::new(BTreeSet::new());
    Box::new(move |key, value| {
        let Some(id) = archive::chat_of_key(key) else {
            return history_value_at(&then, key, value);
        };
        if key == history::chat_key(&id) {
            let record = history_value_at(&then, key, value)?;
            closed.lock().insert(id);
            return Some(record);
        }
        let was_in_list = |list| {
            let newest = then
                .chats()
                .get(&id)
                .map_or(0, |chat| chat.conversation.newest_number(list));
            let [first, last] =
                [1, newest].map(|number| conversation::entry_key(&id, list, number));
            (&first[..]..=&last[..]).contains(&key)
        };
        let existed = closed.lock().contains(&id)
            || was_in_list(EntryList::Public)
            || was_in_list(EntryList::Internal);
        existed.then(|| value.to_vec())
    })
}

/// Returns the value that a history key had at the state `then`, or `None` if it did not exist.
fn history_value_at(then: &State, key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    let number = |at: &[u8]| at.first_chunk().map(|n| u64::from_be_bytes(*n));
    match key.split_first()? {
        (b'c', _) => {
            let Ok(chat) = history::decode_chat(value) else {
                // A newer build wrote the record. The backup must not lose it.
                return Some(value.to_vec());
            };
            let (index, now) = (then.meta().index, then.meta().now);
            match then.chats().get(&chat.id) {
                _ if chat.index <= index => Some(value.to_vec()),
                // The chat was rated later.
                Some(was) if was.is_closed() => Some(history::encode_chat(was).1),
                Some(_) => None,
                // The chat had been evicted from the state, or had not started yet.
                None => chat
                    .closed
                    .is_some_and(|closed| closed <= now - meridian_core::limits::CLOSED_KEPT_MS)
                    .then(|| value.to_vec()),
            }
        }
        (b'v' | b'w', rest) => (number(rest)? <= then.meta().version).then(|| value.to_vec()),
        (&AUDIT_PREFIX, rest) => {
            (number(rest)? <= then.meta().audit.records).then(|| value.to_vec())
        }
        (&EVENT_PREFIX, rest) => (number(rest)? <= then.meta().last_event).then(|| value.to_vec()),
        // Going back in time does not undo an erasure.
        (
            &(archive::TOMBSTONE_PREFIX | archive::REDACTED_PREFIX | archive::ERASED_TICKET_PREFIX),
            _,
        ) => Some(value.to_vec()),
        (&history::CLUSTER_ORIGIN_PREFIX, _) => {
            let origin = history::decode_cluster_origin(value).ok()?;
            (origin.log_index <= then.meta().index).then(|| value.to_vec())
        }
        _ => None,
    }
}

/// Checks that every record decodes, and returns the state hash.
fn validate_and_hash(records: &[StateRecord]) -> Result<u64, String> {
    for (key, value) in records {
        let name = || format!("state entry {}", String::from_utf8_lossy(key));
        entity::decode(value).map_err(|e| format!("{}: {e}", name()))?;
    }
    Ok(replica::hash_records(records))
}

/// A backup that passed verification.
pub struct VerifiedBackup {
    file: SnapshotFile,
    /// Number of earlier restores and recoveries in its history.
    origin_count: u64,
    /// The chats that were erased before the backup was written.
    tombstones: BTreeSet<ChatId>,
}

/// Audit details of a restore or recovery.
#[derive(Clone, Debug)]
pub struct RestoreAudit {
    /// The operator.
    pub actor: Actor,
    /// The backup's location as given, or the data directory of the surviving node.
    pub from: String,
    /// True if the operator accepted losing data that only other nodes had.
    pub loss_accepted: bool,
    /// True if the new cluster replaces the source, whose nodes then stop serving.
    pub replaces_source: bool,
    /// Time of the restore, in UTC milliseconds.
    pub at: UtcTime,
}

/// The inputs of a restore, other than the backup's file.
pub struct RestoreInputs<'a> {
    /// The folder that holds the backup's archive files.
    pub archive_folder: &'a Path,
    /// The chats on the list of erased chats.
    pub erased: &'a BTreeSet<ChatId>,
    /// The backup's content after the replay of the journal.
    pub replayed: &'a ReplayedBackup,
}

impl VerifiedBackup {
    /// Reads and verifies a backup's file.
    ///
    /// # Errors
    /// [`RestoreError`].
    pub fn open(path: &Path) -> Result<Self, RestoreError> {
        let mut origin_count = 0;
        let mut tombstones = BTreeSet::new();
        let count = &mut |key: &[u8]| {
            tombstones.extend(
                key.strip_prefix(&[archive::TOMBSTONE_PREFIX])
                    .map(archive::parse_chat_id),
            );
            origin_count += u64::from(key.first() == Some(&history::CLUSTER_ORIGIN_PREFIX));
        };
        let (file, _) = backup::verify_backup(path, validate_and_hash, count)?;
        Ok(Self {
            file,
            origin_count,
            tombstones,
        })
    }

    /// Returns the backup's header.
    pub fn header(&self) -> &log::SnapshotHeader {
        self.file.header()
    }

    /// Creates the data directory of a new cluster's first node, and records the restore in its
    /// history. Leaves out erased chats. Pauses deliveries.
    ///
    /// # Errors
    /// [`RestoreError`]. No node starts on a partly restored directory.
    pub fn restore(
        &self,
        storage: &dyn Storage,
        data: &Path,
        first: &SeedNode,
        audit: &RestoreAudit,
        inputs: &RestoreInputs,
    ) -> Result<(), RestoreError> {
        let stored = self.header().membership.clone().unwrap_or_default();
        let former_members = stored.membership.unwrap_or_default();
        let origin = log::ClusterOrigin {
            replaced: audit.replaces_source.then_some(former_members),
            at: audit.at.as_millis(),
            actor: audit.actor.to_string(),
            from: audit.from.clone(),
            loss_accepted: audit.loss_accepted,
            cluster_uuid: first.node.cluster_uuid.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            source: self.header().backup.clone(),
            log_index: last_applied_index(self.header()),
        };
        let record = history::encode_cluster_origin(self.origin_count + 1, &origin);
        let archive_folder = inputs.archive_folder;
        let erased = inputs.erased | &self.tombstones;
        let replayed = inputs.replayed;
        let changes = erasure::erase_from_state(
            &self.file,
            &replayed.state,
            archive_folder,
            &erased,
            &self.tombstones,
            &audit.actor,
        )?;
        let mut history = replayed.history.clone();
        history.extend(changes.history.into_iter().chain([record]));
        let state = changes.state.unwrap_or_else(|| replayed.state.clone());

        let edits = RestoreEdits {
            state: Some(secrets::ensure_secret(pause::pause_work(state, audit.at))),
            history,
            removed_nodes: &replayed.removed_nodes,
            archive_folder,
            keep_row: &|key| archive::chat_of_key(key).is_none_or(|id| !erased.contains(&id)),
            keep_bundle: &|key| !erased.contains(&archive::parse_chat_id(&key.id)),
        };
        backup::restore_backup(storage, &self.file, data, first, &edits)
    }
}

/// A backup of a stopped node's data directory.
pub struct SalvagedBackup {
    /// The backup's temporary file.
    pub file: SnapshotFile,
    /// The summary's lines about discarded entries and a diverged state; empty = none.
    pub warnings: String,
    /// The directory's damage, if any. The backup then holds what precedes it.
    pub damage: Option<DirectoryDamage>,
}

/// Writes a backup from the data directory of a stopped node, without changing the directory.
///
/// Includes every log entry, committed or not, unless `poison` discards some. Use it only if the
/// old cluster can never run again.
///
/// # Errors
/// [`SalvageError`].
pub fn salvage(
    storage: &dyn Storage,
    data: &Path,
    into: PathBuf,
    poison: &PoisonArgs,
) -> Result<SalvagedBackup, SalvageError> {
    let mut remains = OfflineStore::open(storage, data)?;
    let (kept, mut warnings) = poison::prepare_state(&mut remains, poison)?;
    if remains.has_unique_writes()? {
        warnings += "\nThis node has writes that the other nodes lack. A recovery from it keeps \
                     them, but may lose writes that the others have accepted since.";
    } else if remains.is_diverged()? {
        warnings += "\nWarning: this node's state differs from the majority's. Recover from \
                     another node or restore a backup, if you can.";
    }

    let state = kept.state;
    let damage = match remains.take_damage() {
        // Not a single command precedes the damage.
        Some(damage) if state.meta().index == 0 => return Err(damage.cause.into()),
        damage => damage,
    };
    // The last value of a key wins, as on disk.
    let mut added: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
    added.extend(kept.history);

    let records: Vec<StateRecord> = encode_records(&state).collect();
    let known = added.clone();
    let now: UtcTime = state.meta().now;
    let whole = ReplayedState {
        last_applied: remains.last_log_id(),
        hash: replica::hash_records(&records),
        state: records,
        history_filter: Box::new(move |key, value| {
            (!known.contains_key(key)).then(|| value.to_vec())
        }),
        history: added.into_iter().collect(),
    };
    let identity = remains.identity();
    let backup = log::Backup {
        cluster_id: identity.cluster_id.clone(),
        cluster_uuid: remains.cluster_uuid(),
        node_id: identity.node_id,
        at_ms: now.as_millis(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        state_hash: 0,
    };
    let file = remains.write_backup(whole, secrets::KEEP_SECRETS, backup, TempFile::new(into))?;
    Ok(SalvagedBackup {
        file,
        warnings,
        damage,
    })
}
