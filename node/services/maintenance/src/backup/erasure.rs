//! Erases chats from a backup's state during a restore.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use meridian_core::behaviour::apply::Outcome;
use meridian_core::command::{Command, StampedCommand};
use meridian_core::ids::{Actor, ChatId};
use meridian_core::model::retention::ERASED_CHATS_MAX;
use meridian_core::state::{Entity, State};
use meridian_engine::convert::archive::{bundle_key, chat_of_key, digest_visitor, parse_chat_id};
use meridian_engine::convert::{entity, history};
use meridian_engine::replica::encode_records;
use meridian_proto::log::v1 as log;
use meridian_raft::backup::{RestoreError, StateRecord, visit_archive_file};
use meridian_storage::snapshot::SnapshotFile;

/// The changes that erasure makes to a backup, apart from dropping the chats' records.
#[derive(Default)]
pub(super) struct ErasureEdits {
    /// The new state, if it differs.
    pub state: Option<Vec<StateRecord>>,
    /// Tombstones, audit records and other new history.
    pub history: Vec<StateRecord>,
}

/// Applies a command to a backup's state, at that state's index and time.
pub(super) fn apply_offline(state: &mut State, actor: &Actor, command: Command) -> Outcome {
    let at = state.meta().stamp_of(state.meta().now);
    let stamped = StampedCommand::new(state.meta().index, at, actor.clone(), command);
    state.apply(&stamped)
}

/// Applies the erasure command to the backup's `state`, for those of `erased` that need it.
pub(super) fn erase_from_state(
    backup: &SnapshotFile,
    state: &[StateRecord],
    archive_folder: &Path,
    erased: &BTreeSet<ChatId>,
    tombstones: &BTreeSet<ChatId>,
    actor: &Actor,
) -> Result<ErasureEdits, RestoreError> {
    let mut edits = ErasureEdits::default();
    if erased.is_empty() {
        return Ok(edits);
    }
    let invalid = |what: String| RestoreError::Invalid {
        path: backup.path().to_owned(),
        what,
    };
    let mut bundles = Vec::new();
    for file in &backup.header().archive {
        visit_archive_file(archive_folder, file, |_, block| {
            let keys = block.keys.into_iter();
            bundles.extend(keys.filter(|key| erased.contains(&parse_chat_id(&key.id))));
            Ok(())
        })?;
    }
    backup.read_records(|frame| {
        for log::KeyValue { key, value } in &frame.records {
            if frame.family() != log::Family::State
                && chat_of_key(key)
                    .is_some_and(|id| erased.contains(&id) && *key == history::chat_key(&id))
            {
                bundles.extend(history::decode_chat(value).iter().map(bundle_key));
            }
        }
        Ok(())
    })?;
    let owners = bundles.into_iter();
    let owners: BTreeMap<_, _> = owners
        .map(|key| (parse_chat_id(&key.id), key.owner))
        .collect();

    let entities: Result<Vec<_>, _> = state
        .iter()
        .map(|(_, value)| entity::decode(value))
        .collect();
    let entities = entities.map_err(|error| invalid(error.to_string()))?;
    let sticky = entities.iter().filter_map(|entity| match entity {
        Entity::Visitor(visitor, _) => Some((digest_visitor(visitor), visitor.clone())),
        _ => None,
    });
    let sticky: BTreeMap<_, _> = sticky.collect();
    let mut state = State::restore(entities);
    // A backup of an earlier state also has the tombstones of later erasures.
    let is_pending = |id: &&ChatId| {
        !tombstones.contains(id)
            || state.chats().contains_key(id)
            || state.blocks().contains_key(id)
            || owners.contains_key(id)
    };
    let pending: Vec<ChatId> = erased.iter().filter(is_pending).cloned().collect();
    for chats in pending.chunks(ERASED_CHATS_MAX) {
        let visitors = chats.iter().filter_map(|id| sticky.get(owners.get(id)?));
        let command = Command::EraseChats {
            chats: chats.to_vec(),
            visitors: visitors.cloned().collect(),
            tickets: Vec::new(),
        };
        let outcome = apply_offline(&mut state, actor, command);
        edits.history.extend(history::encode_outcome(&outcome));
        outcome
            .result
            .map_err(|error| invalid(format!("the list of erased chats: {error}")))?;
    }
    edits.state = (!pending.is_empty()).then(|| encode_records(&state).collect());
    Ok(edits)
}
