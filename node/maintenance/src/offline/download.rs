//! Fetches a backup from its store, and checks or restores its attachments.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::backup::{RestoredKeys, SentFile, VerifiedBackup};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use meridian_blob_store::{BackupIdentity, BackupPart, BackupReader, BackupStoreError, BlobStore};
use meridian_core::ids::ChatId;
use meridian_integrations::attachment_store::file_key;
use meridian_raft::backup::RestoreError;
use meridian_storage::archive;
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
    /// The store's list of erased chats.
    pub erased: BTreeSet<ChatId>,
    /// The attachments of the chats that are not erased.
    pub files: Vec<SentFile>,
}

impl DownloadedBackup {
    /// Downloads, decrypts and verifies all but the attachments.
    pub(super) async fn fetch(
        location: &Path,
        identity: Option<&Path>,
        folder: PathBuf,
    ) -> Result<Self, OfflineError> {
        let identity = identity.map(BackupIdentity::read_file).transpose()?;
        let reader = BackupReader::open(location, identity, &folder).await?;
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

        run_blocking(move || {
            let files = backup.list_sent_files(&folder, &erased);
            Ok(Self {
                files: files.map_err(|why| invalid_download(&name, why))?,
                reader,
                name,
                folder,
                backup,
                erased,
            })
        })
        .await
    }

    /// Sorts the backup's API keys by the store's list.
    pub(super) async fn sort_api_keys(&self) -> Result<RestoredKeys, OfflineError> {
        let list = match self.reader.id() {
            Some(id) => self.reader.store().read_api_keys(&id.lineage).await?,
            None => None,
        };
        Ok(self.backup.sort_api_keys(list.as_ref())?)
    }

    /// Checks every attachment. Returns the summary's line about them.
    pub(super) async fn verify_attachments(&self) -> Result<String, OfflineError> {
        let missing = self
            .find_missing(async |file| Ok(self.read_attachment(file).await?.is_some()))
            .await?;

        if missing.is_empty() {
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
        let stored = target.list_tree("").await?.into_iter();
        let stored: BTreeSet<_> = stored.map(|file| (file.key, file.bytes)).collect();

        let missing = self.find_missing(async |file| {
            let key = file_key(&file.chat, &file.attachment.id);
            if stored.contains(&(key.clone(), file.attachment.size.into())) {
                return Ok(true);
            }
            let Some(content) = self.read_attachment(file).await? else {
                return Ok(false);
            };
            target.put_blob(&key, content).await?;
            Ok(true)
        });
        let missing = missing.await?;

        let mut lines = format!(
            "\nAttachments: {} of {} are in {}. Give that to every node as --attachments.",
            self.files.len() - missing.len(),
            self.files.len(),
            location.display()
        );
        if !missing.is_empty() {
            let names = name_files(&missing);
            lines += &format!("\nWARNING: the backup lacks these, or they are damaged: {names}.");
        }
        Ok(lines)
    }

    /// Runs `is_present` on all attachments concurrently. Returns those for which it is false.
    async fn find_missing(
        &self,
        is_present: impl AsyncFn(&SentFile) -> Result<bool, BackupStoreError>,
    ) -> Result<Vec<&SentFile>, BackupStoreError> {
        let is_present = &is_present;
        let mut checks = stream::iter(&self.files)
            .map(|file| async move { (file, is_present(file).await) })
            .buffered(TRANSFERS_MAX);

        let mut missing = Vec::new();
        while let Some((file, is_present)) = checks.next().await {
            if !is_present? {
                missing.push(file);
            }
        }
        Ok(missing)
    }

    /// Reads an attachment. Returns `None` if the backup has no intact copy.
    async fn read_attachment(&self, file: &SentFile) -> Result<Option<Vec<u8>>, BackupStoreError> {
        let attachment = &file.attachment;
        let bytes = attachment.size.into();
        let Some(part) = BackupPart::attachment(file.chat.as_str(), &attachment.id, bytes) else {
            return Ok(None);
        };

        let mut content = Vec::new();
        match self.reader.read_part(&part, &mut content).await {
            Ok(()) => Ok((Sha256::digest(&content)[..] == attachment.sha256).then_some(content)),
            Err(BackupStoreError::MissingPart { .. } | BackupStoreError::Undecryptable { .. }) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

fn invalid_download(name: &str, why: RestoreError) -> OfflineError {
    OfflineError::InvalidDownload {
        given: name.to_owned(),
        why,
    }
}

/// Names the first files. Visitors choose file names, so they are escaped.
fn name_files(files: &[&SentFile]) -> String {
    let first = files.iter().take(NAMED_MAX);
    let mut names: Vec<String> = first
        .map(|file| format!("{:?} of chat {}", file.attachment.name, file.chat))
        .collect();
    if files.len() > NAMED_MAX {
        names.push(format!("and {} more", files.len() - NAMED_MAX));
    }
    names.join(", ")
}
