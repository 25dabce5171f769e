//! Fetches a backup from its store, and checks or restores its attachments.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::backup::journal::Journal;
use crate::backup::{ReplayInputs, ReplayedBackup, SentFile, VerifiedBackup, last_applied_index};
use data_encoding::HEXLOWER;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use meridian_blob_store::{
    BackupIdentity, BackupPart, BackupReader, BackupStoreError, BlobStore, SortedList,
};
use meridian_core::ids::{Actor, ChatId};
use meridian_integrations::attachment_store::{file_key, list_stored_parts};
use meridian_raft::backup::RestoreError;
use meridian_storage::StorageError;
use meridian_storage::archive;
use meridian_time::UtcTime;
use sha2::{Digest as _, Sha256};

use super::{OfflineError, run_blocking};

/// Files that are fetched at once. Each attachment among them is in memory.
const TRANSFERS_MAX: usize = 8;
/// Missing attachments that a summary names.
const NAMED_MAX: usize = 20;

/// A verified backup in a private temporary folder, with its archive files.
pub(super) struct DownloadedBackup {
    reader: BackupReader,
    /// The backup's path or URL in its store.
    pub name: String,
    pub folder: PathBuf,
    pub backup: VerifiedBackup,
    journal: Journal,
    /// The store's list of erased chats.
    pub erased: BTreeSet<ChatId>,
    /// The attachments of the chats that are not erased; see [`SentFile::from_line`].
    pub files: SortedList,
}

/// The attachments of which a backup has no intact copy.
#[derive(Default)]
struct MissingFiles {
    count: usize,
    /// The first of them, for the summary.
    named: Vec<SentFile>,
}

impl DownloadedBackup {
    /// Downloads, decrypts and verifies all but the attachments. From a store, it prefers a backup
    /// from before `before`.
    pub(super) async fn fetch(
        location: &Path,
        identity: Option<&Path>,
        before: Option<UtcTime>,
        folder: PathBuf,
    ) -> Result<Self, OfflineError> {
        let identity = identity.map(BackupIdentity::read_file).transpose()?;
        let before_ms = before.map(UtcTime::as_millis);
        let reader = BackupReader::open(location, identity, &folder, before_ms).await?;
        let name = reader.full_name();

        let state = folder.join("copy");
        reader.download_state(&state).await?;
        let opened = run_blocking(move || Ok(VerifiedBackup::open(&state))).await?;
        let backup = opened.map_err(|why| invalid_download(&name, why))?;

        stream::iter(&backup.header().archive)
            .map(Ok)
            .try_for_each_concurrent(TRANSFERS_MAX, |file| {
                let to = folder.join(archive::file_name(&file.digest));
                let part = BackupPart::Archive {
                    digest: file.digest.clone(),
                    bytes: file.bytes,
                };
                let reader = &reader;
                async move { reader.download_part(&part, &to).await }
            })
            .await?;
        let erased = reader.store().read_erased_chats().await?;
        let erased = erased.into_iter().map(ChatId::from).collect();
        let journal = read_journal(&reader, last_applied_index(backup.header())).await?;

        run_blocking(move || {
            let files = backup.list_sent_files(&folder, &erased);
            Ok(Self {
                files: files.map_err(|why| invalid_download(&name, why))?,
                reader,
                name,
                folder,
                backup,
                journal,
                erased,
            })
        })
        .await
    }

    /// Replays the store's journal, and forgets the files of the messages that it removes. Blocks.
    pub(super) fn replay_journal(
        &mut self,
        actor: &Actor,
        until: Option<UtcTime>,
    ) -> Result<ReplayedBackup, OfflineError> {
        let replayed = self.backup.replay_journal(&ReplayInputs {
            journal: &self.journal,
            archive_folder: &self.folder,
            actor,
            until,
        })?;

        let is_kept = |line: &str| replayed.keeps_file(&SentFile::from_line(line));
        self.files = self.files.filter(is_kept)?;
        Ok(replayed)
    }

    /// Checks every attachment. Returns the summary's line about them.
    pub(super) async fn verify_attachments(&self) -> Result<String, OfflineError> {
        let missing = find_missing(&self.files, async |file| {
            Ok(self.read_attachment(file).await?.is_some())
        });
        let missing = missing.await?;

        if missing.count == 0 {
            return Ok(format!("\nAttachments: {} intact.", self.files.len()));
        }
        Err(OfflineError::MissingAttachments {
            given: self.name.clone(),
            files: name_files(&missing),
        })
    }

    /// Writes the attachments that the store at `location` lacks. Returns the summary's lines.
    pub(super) async fn restore_attachments(
        &self,
        location: &Path,
    ) -> Result<String, OfflineError> {
        let target = BlobStore::new(location)?;
        let stored = list_stored_parts(&target, &BTreeSet::new(), &self.folder).await?;
        let absent = self.files.subtract(&stored)?;

        let missing = find_missing(&absent, async |file| {
            let Some(content) = self.read_attachment(file).await? else {
                return Ok(false);
            };
            let key = file_key(&file.chat, &file.id);
            target.put_blob(&key, content).await?;
            Ok(true)
        });
        let missing = missing.await?;

        let mut lines = format!(
            "\nAttachments: {} of {} are in {}. Give that to every node as --attachments.",
            self.files.len() - missing.count,
            self.files.len(),
            location.display()
        );
        if missing.count > 0 {
            let names = name_files(&missing);
            lines += &format!("\nWARNING: the backup lacks these, or they are damaged: {names}.");
        }
        Ok(lines)
    }

    /// Reads an attachment. Returns `None` if the backup has no intact copy.
    async fn read_attachment(&self, file: &SentFile) -> Result<Option<Vec<u8>>, BackupStoreError> {
        let Some(part) = file.to_part() else {
            return Ok(None);
        };

        let mut content = Vec::new();
        match self.reader.read_part(&part, &mut content).await {
            Ok(()) => {
                let is_intact = HEXLOWER.encode(&Sha256::digest(&content)[..]) == file.sha256;
                Ok(is_intact.then_some(content))
            }
            Err(BackupStoreError::MissingPart { .. } | BackupStoreError::Undecryptable { .. }) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

async fn read_journal(reader: &BackupReader, backup_index: u64) -> Result<Journal, OfflineError> {
    let files = reader.read_journal().await?;
    let key_list = match reader.id() {
        Some(id) => reader.store().read_api_keys(&id.lineage).await?,
        None => None,
    };

    Journal::join(&files, key_list, backup_index).map_err(|error| {
        let newer = StorageError::NewerData {
            place: reader.store().full_name("journal"),
            what: error.to_string(),
        };
        RestoreError::from(newer).into()
    })
}

/// Runs `is_present` on `files` concurrently. Returns those for which it is false.
async fn find_missing(
    files: &SortedList,
    is_present: impl AsyncFn(&SentFile) -> Result<bool, BackupStoreError>,
) -> Result<MissingFiles, BackupStoreError> {
    let is_present = &is_present;
    let mut checks = stream::iter(files.lines())
        .map(|line| async move {
            let file = SentFile::from_line(&line?);
            let is_missing = !is_present(&file).await?;
            Ok::<_, BackupStoreError>(is_missing.then_some(file))
        })
        .buffered(TRANSFERS_MAX);

    let mut missing = MissingFiles::default();
    while let Some(checked) = checks.next().await {
        let Some(file) = checked? else { continue };
        missing.count += 1;
        if missing.named.len() < NAMED_MAX {
            missing.named.push(file);
        }
    }
    Ok(missing)
}

fn invalid_download(name: &str, why: RestoreError) -> OfflineError {
    OfflineError::InvalidDownload {
        given: name.to_owned(),
        why,
    }
}

/// Names the first files. Visitors choose file names, so they are escaped.
fn name_files(missing: &MissingFiles) -> String {
    let named = missing.named.iter();
    let mut names: Vec<String> = named
        .map(|file| format!("{:?} of chat {}", file.name, file.chat))
        .collect();
    if missing.count > NAMED_MAX {
        names.push(format!("and {} more", missing.count - NAMED_MAX));
    }
    names.join(", ")
}
