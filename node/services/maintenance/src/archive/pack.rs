//! Brings rows and archive files in line with a plan. Every step blocks and is safe to repeat.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::ids::{ChatId, QueueId};
use meridian_core::model::retention::{ArchivePlan, day_of};
use meridian_core::state::Chat;
use meridian_engine::convert::archive::{
    OWNER_PREFIX, REDACTED_PREFIX, TOMBSTONE_PREFIX, bundle_key, chat_of_key, entries_prefix,
    owner_keys, parse_chat_id, redacted_key, tombstone_key,
};
use meridian_engine::convert::channel::{DIGEST_PREFIX, is_digest_expired};
use meridian_engine::convert::history;
use meridian_engine::convert::journal::{JOURNAL_PREFIX, is_row_expired};
use meridian_engine::history::read_whole_chat;
use meridian_proto::log::v1 as log;
use meridian_raft::state_machine::ArchiveEditor;
use meridian_storage::StorageError;
use meridian_storage::archive::{HistoryRecords, HistoryView, RecordBundle};

/// Records of closed chats that are read at a time.
const PAGE_CHATS: usize = 1_000;
/// A step ends after about this many chats, which bounds its memory and the size of a file.
const STEP_CHATS: usize = 200_000;

/// True if a tombstone predates the run. Later ones wait, so that all nodes write the same files.
fn is_due(plan: &ArchivePlan, tombstone: &[u8]) -> bool {
    tombstone < &plan.index.to_be_bytes()[..]
}

/// Unlists expired files, and rewrites those that hold erased chats.
pub(super) fn prune_files(editor: &ArchiveEditor, plan: &ArchivePlan) -> Result<(), StorageError> {
    let view = editor.view_flushed()?;
    let (mut erased, mut affected) = (BTreeSet::new(), BTreeSet::new());
    let tombstones = view.read_rows(&[TOMBSTONE_PREFIX], &[], usize::MAX)?;
    for (key, _) in tombstones.iter().filter(|(_, value)| is_due(plan, value)) {
        for (file, _) in view.locate_bundle(&key[1..])? {
            erased.insert(&key[1..]);
            affected.insert(file.digest);
        }
    }

    // A damaged file must not keep the erased and expired chats of the others.
    let mut outcome = Ok(());
    for file in view.list_files()? {
        if plan.is_expired(&file.queue.as_str().into(), file.day) {
            editor.unlist_file(file)?;
        } else if affected.contains(&file.digest) {
            let rewritten = editor.rewrite_file(file, &|key| !erased.contains(&key.id[..]));
            outcome = outcome.and(rewritten);
        }
    }
    outcome
}

/// Packs or deletes the rows of closed chats with keys after `after`. Returns the key to continue
/// from, or `None` at the end.
pub(super) fn pack_rows(
    editor: &ArchiveEditor,
    plan: &ArchivePlan,
    after: Vec<u8>,
) -> Result<Option<Vec<u8>>, StorageError> {
    let view = editor.view_flushed()?;
    let prefix = history::chat_key(&ChatId::default());
    let mut files: BTreeMap<(i64, QueueId), Vec<Vec<u8>>> = BTreeMap::new();
    let (mut cursor, mut selected) = (Some(after), 0);
    while let Some(after) = cursor.take_if(|_| selected < STEP_CHATS) {
        for (key, value) in view.read_rows(&prefix, &after, PAGE_CHATS)? {
            let chat = decode_chat_row(&key, &value)?;
            let closed = chat.closed.unwrap_or_default();
            let tombstone = view.read_row(&tombstone_key(&chat.id))?;
            let is_obsolete = tombstone.is_some_and(|tombstone| is_due(plan, &tombstone))
                || plan.is_expired(&chat.queue, day_of(closed))
                // A crash or a snapshot came between packing the chat and deleting its rows.
                || view.read_packed(chat.id.as_str().as_bytes(), &key[..]..=&key[..])?.get(&key) == Some(&value);
            if is_obsolete {
                editor.delete_rows(&read_bundle(&view, &chat, value)?.records)?;
            } else if closed < plan.pack_before {
                files
                    .entry((day_of(closed), chat.queue))
                    .or_default()
                    .push(key.clone());
                selected += 1;
            }
            cursor = Some(key);
        }
    }

    for ((day, queue), keys) in files {
        let mut file = log::ArchiveFile {
            queue: queue.into(),
            day,
            ..Default::default()
        };
        let mut writer = editor.start_file()?;
        for key in keys {
            let value = view.read_row(&key)?.unwrap_or_default();
            let chat = decode_chat_row(&key, &value)?;
            file.last_index = file.last_index.max(chat.index);
            // A redacted chat is packed whole, so that its older copies can be deleted.
            let bundle = match view.read_row(&redacted_key(&chat.id))? {
                Some(_) => bundle_chat(&chat, read_whole_chat(&view, &chat.id)?),
                None => read_bundle(&view, &chat, value)?,
            };
            writer.add_bundle(bundle)?;
        }
        if let Some(file) = editor.add_file(writer, file)? {
            editor.delete_packed_rows(&file)?;
        }
    }
    Ok(cursor)
}

/// Rewrites the files that hold an outdated copy of a redacted chat.
pub(super) fn prune_redacted_chats(editor: &ArchiveEditor) -> Result<(), StorageError> {
    let view = editor.view_flushed()?;
    let mut outdated: BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>> = BTreeMap::new();
    for key in view.read_rows(&[REDACTED_PREFIX], &[], usize::MAX)?.keys() {
        // The redaction wrote the chat's row. Only a whole copy in the newest file replaces it.
        let id = &key[1..];
        if view
            .read_row(&history::chat_key(&parse_chat_id(id)))?
            .is_some()
        {
            continue;
        }

        let mut blocks = view.locate_bundle(id)?;
        let newest = blocks.pop().map(|(file, _)| file.digest);
        for (file, _) in blocks {
            if Some(&file.digest) != newest.as_ref() {
                outdated.entry(file.digest).or_default().insert(id.to_vec());
            }
        }
    }

    // A damaged file must not keep the outdated copies in the others.
    let mut outcome = Ok(());
    for file in view.list_files()? {
        if let Some(ids) = outdated.get(&file.digest) {
            let rewritten = editor.rewrite_file(file, &|key| !ids.contains(&key.id[..]));
            outcome = outcome.and(rewritten);
        }
    }
    outcome
}

/// Deletes the listings of chats that have no row. An address that changed after the close leaves
/// one behind.
pub(super) fn delete_stale_listings(editor: &ArchiveEditor) -> Result<(), StorageError> {
    let view = editor.view_flushed()?;
    let mut cursor = Some(Vec::new());
    while let Some(after) = cursor.take() {
        for (key, value) in view.read_rows(&[OWNER_PREFIX], &after, PAGE_CHATS)? {
            cursor = Some(key.clone());
            let chat = chat_of_key(&key).unwrap_or_default();
            if view.read_row(&history::chat_key(&chat))?.is_none() {
                editor.delete_rows(&[log::KeyValue { key, value }])?;
            }
        }
    }
    Ok(())
}

/// Deletes the digests of received messages that no provider repeats any more, and the rows of the
/// journal that no backup needs any more.
pub(super) fn delete_old_rows(
    editor: &ArchiveEditor,
    plan: &ArchivePlan,
) -> Result<(), StorageError> {
    delete_rows_if(editor, DIGEST_PREFIX, |at| is_digest_expired(at, plan))?;
    delete_rows_if(editor, JOURNAL_PREFIX, |row| is_row_expired(row, plan))
}

fn delete_rows_if(
    editor: &ArchiveEditor,
    prefix: u8,
    is_expired: impl Fn(&[u8]) -> bool,
) -> Result<(), StorageError> {
    let view = editor.view_flushed()?;
    let mut cursor = Some(Vec::new());
    while let Some(after) = cursor.take() {
        let rows = view.read_rows(&[prefix], &after, PAGE_CHATS)?;
        cursor = rows.keys().next_back().cloned();

        let old = rows.into_iter().filter(|(_, value)| is_expired(value));
        let old: Vec<_> = old
            .map(|(key, value)| log::KeyValue { key, value })
            .collect();
        if !old.is_empty() {
            editor.delete_rows(&old)?;
        }
    }
    Ok(())
}

pub(super) fn decode_chat_row(key: &[u8], value: &[u8]) -> Result<Chat, StorageError> {
    history::decode_chat(value).map_err(|error| StorageError::NewerData {
        place: format!("history record {}", String::from_utf8_lossy(key)),
        what: error.to_string(),
    })
}

/// Reads all rows of a chat, in key order. `record` is the encoded chat.
fn read_bundle(
    view: &HistoryView,
    chat: &Chat,
    record: Vec<u8>,
) -> Result<RecordBundle, StorageError> {
    let mut rows = view.read_rows(&entries_prefix(&chat.id), &[], usize::MAX)?;
    rows.insert(history::chat_key(&chat.id), record);
    Ok(bundle_chat(chat, rows))
}

/// Returns the bundle of a chat. `rows` are its record and its entries.
pub(super) fn bundle_chat(chat: &Chat, mut rows: HistoryRecords) -> RecordBundle {
    rows.extend(owner_keys(chat).map(|key| (key, Vec::new())));
    RecordBundle {
        key: bundle_key(chat),
        records: rows
            .into_iter()
            .map(|(key, value)| log::KeyValue { key, value })
            .collect(),
    }
}
