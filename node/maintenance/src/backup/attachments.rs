//! Finds the attachments that the chats of a backup have.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use meridian_blob_store::BackupPart;
use meridian_core::ids::ChatId;
use meridian_core::model::conversation::{Attachment, ScanVerdict};
use meridian_core::state::Entity;
use meridian_engine::convert::archive::{chat_of_key, entries_prefix};
use meridian_engine::convert::conversation::decode_entry;
use meridian_engine::convert::entity;
use meridian_proto::log::v1 as log;
use meridian_raft::backup::{RestoreError, visit_archive_file};
use meridian_storage::StorageError;
use meridian_storage::archive::{ArchiveDir, unpack_block};
use meridian_storage::snapshot::SnapshotFile;
use parking_lot::Mutex;

use super::VerifiedBackup;
use super::compatibility::check_history;

/// An attachment that a message names.
#[derive(Clone, Debug)]
pub struct SentFile {
    /// The message's chat, or the id of its email if that is held as spam.
    pub chat: ChatId,
    /// The file's id, length and digest.
    pub attachment: Attachment,
}

impl VerifiedBackup {
    /// Verifies the archive files in `archive_folder`, and lists the attachments of all messages.
    /// Leaves out the chats in `erased`, and those that the backup marks as erased.
    ///
    /// # Errors
    /// An archive file is missing or damaged, or the history has data of a newer build.
    pub fn list_sent_files(
        &self,
        archive_folder: &Path,
        erased: &BTreeSet<ChatId>,
    ) -> Result<Vec<SentFile>, RestoreError> {
        let mut files = BTreeMap::new();
        for file in &self.header().archive {
            visit_archive_file(archive_folder, file, |path, block| {
                for bundle in unpack_block(path, block)? {
                    check_history(path, &bundle.records)?;
                    note_rows(&mut files, bundle.records);
                }
                Ok(())
            })?;
        }
        let mut held = Vec::new();
        self.file.read_records(|frame| {
            if frame.family() == log::Family::History {
                check_history(self.file.path(), &frame.records)?;
                note_rows(&mut files, frame.records);
            } else if frame.family() == log::Family::State {
                held.extend(frame.records.iter().flat_map(list_held_files));
            }
            Ok(())
        })?;

        let mut files: Vec<SentFile> = files.into_values().chain(held).collect();
        files.retain(|file| !erased.contains(&file.chat) && !self.tombstones.contains(&file.chat));
        Ok(files)
    }
}

/// Remembers the attachments that each archive file names, so that backups read a file only once.
#[derive(Default)]
pub(super) struct AttachmentIndex {
    by_digest: Mutex<BTreeMap<Vec<u8>, Vec<BackupPart>>>,
}

impl AttachmentIndex {
    /// Lists the attachments that a backup's messages name, including deleted ones. Blocks.
    pub(super) fn list_named_parts(
        &self,
        state: &SnapshotFile,
        archive: &ArchiveDir,
    ) -> Result<BTreeSet<BackupPart>, StorageError> {
        let mut rows = BTreeMap::new();
        state.read_records(|frame| {
            if frame.family() == log::Family::History {
                note_rows(&mut rows, frame.records);
            }
            Ok(())
        })?;
        let mut parts: BTreeSet<BackupPart> = rows.values().filter_map(to_part).collect();

        let files = &state.header().archive;
        let digests: BTreeSet<&Vec<u8>> = files.iter().map(|file| &file.digest).collect();
        let mut by_digest = self.by_digest.lock();
        by_digest.retain(|digest, _| digests.contains(digest));
        for digest in digests {
            let packed = match by_digest.entry(digest.clone()) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(list_packed_parts(archive, digest)?),
            };
            parts.extend(packed.iter().cloned());
        }
        Ok(parts)
    }
}

fn list_packed_parts(archive: &ArchiveDir, digest: &[u8]) -> Result<Vec<BackupPart>, StorageError> {
    let path = archive.file_path(digest);
    let mut files = BTreeMap::new();
    archive.visit_blocks(digest, |block| {
        for bundle in unpack_block(&path, block)? {
            note_rows(&mut files, bundle.records);
        }
        Ok(())
    })?;

    Ok(files.values().filter_map(to_part).collect())
}

fn to_part(file: &SentFile) -> Option<BackupPart> {
    let attachment = &file.attachment;
    BackupPart::attachment(file.chat.as_str(), &attachment.id, attachment.size.into())
}

/// Lists the attachments of a record of the state, if it is an email that is held as spam.
fn list_held_files(record: &log::KeyValue) -> Vec<SentFile> {
    let Ok(Entity::IgnoredEmail(id, email)) = entity::decode(&record.value) else {
        return Vec::new();
    };

    let messages = email.held.iter().flat_map(|held| &held.files);
    messages
        .filter_map(|message| message.attachment.clone())
        .filter(|attachment| attachment.verdict != ScanVerdict::Blocked)
        .map(|attachment| SentFile {
            chat: id.as_str().into(),
            attachment,
        })
        .collect()
}

/// Notes the attachment of each entry. A later row of the same entry overrides an earlier one.
fn note_rows(files: &mut BTreeMap<Vec<u8>, SentFile>, rows: Vec<log::KeyValue>) {
    for row in rows {
        let chat = chat_of_key(&row.key);
        let Some(chat) = chat.filter(|chat| row.key.starts_with(&entries_prefix(chat))) else {
            continue;
        };

        let entry = decode_entry(&row.value).ok();
        match entry.and_then(|entry| entry.content?.attachment) {
            Some(attachment) if attachment.verdict != ScanVerdict::Blocked => {
                files.insert(row.key, SentFile { chat, attachment })
            }
            _ => files.remove(&row.key),
        };
    }
}
