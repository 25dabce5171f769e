//! Writes a backup: the manifest, then the parts that the store lacks, then the state.

use std::collections::BTreeSet;
use std::future::ready;
use std::io::{self, ErrorKind};

use futures::{StreamExt as _, stream};
use tokio_util::sync::CancellationToken;

use crate::encryption::parts_folder;
use crate::store::{NewFile, source_error};
use crate::{
    BackupId, BackupKind, BackupPart, BackupRecipient, BackupStore, BackupStoreError, BlobStream,
};

/// Parts that are copied at once.
const COPIES_MAX: usize = 8;
/// After this many unreadable attachments, their store counts as failed and the rest is skipped.
const UNREADABLE_MAX: usize = 20;

/// A backup to be written.
pub struct BackupJob {
    /// Its id.
    pub id: BackupId,
    /// Its kind, unless it turns out partial.
    pub kind: BackupKind,
    /// The public keys to encrypt for; empty = no encryption.
    pub recipients: Vec<BackupRecipient>,
    /// The archive files and attachments that it needs.
    pub parts: Vec<BackupPart>,
    /// The reason that the attachments may be incomplete, if any.
    pub attachments_problem: Option<String>,
    /// The length of the state file.
    pub state_bytes: u64,
    /// Ends the work early, and aborts the uploads in progress.
    pub stop: CancellationToken,
}

/// The result of writing a backup.
#[derive(Clone, Debug)]
pub struct WrittenBackup {
    /// The name of its file.
    pub name: String,
    /// Number of parts that the store did not have yet.
    pub copied_parts: usize,
    /// The reason that the backup is partial, if it is.
    pub attachments_problem: Option<String>,
}

impl BackupStore {
    /// Writes a backup. `open_part` returns a part's content, or `None` if it was deleted.
    ///
    /// # Errors
    /// The store fails, or the state or an archive file is unreadable. No backup appears then. The
    /// next attempt reuses the parts that were copied.
    pub async fn write_backup(
        &self,
        job: &BackupJob,
        state: BlobStream,
        open_part: impl AsyncFn(&BackupPart) -> io::Result<Option<BlobStream>>,
    ) -> Result<WrittenBackup, BackupStoreError> {
        // The manifest protects the parts from the sweeps of other writers.
        let folder = parts_folder(&job.recipients);
        let keys = job.parts.iter().map(|part| format!("{folder}/{part}"));
        let manifest = job.id.manifest_name();
        self.write_lines(&manifest, &keys.collect::<Vec<_>>())
            .await?;

        let written = self.write_content(job, &folder, state, &open_part).await;
        if written.is_err() {
            self.withdraw_manifest(&job.id).await;
        }
        written
    }

    /// Deletes the manifest of a failed attempt. Thinning deletes one that remains.
    async fn withdraw_manifest(&self, id: &BackupId) {
        // An upload whose response was lost may have succeeded.
        let manifest = id.manifest_name();
        if let Ok(backups) = self.list().await
            && backups.iter().all(|kept| kept.manifest_name() != manifest)
        {
            let _ = self.blobs.delete_blob(&manifest).await;
        }
    }

    async fn write_content(
        &self,
        job: &BackupJob,
        folder: &str,
        state: BlobStream,
        open_part: &impl AsyncFn(&BackupPart) -> io::Result<Option<BlobStream>>,
    ) -> Result<WrittenBackup, BackupStoreError> {
        let waited = job.stop.run_until_cancelled(self.wait_for_sweeps()).await;
        waited.ok_or(BackupStoreError::Stopped)??;

        let stored = self.blobs.list_tree(folder).await?.into_iter();
        let stored: BTreeSet<String> = stored.map(|file| file.key).collect();
        let missing = job.parts.iter();
        let missing = missing.filter(|part| !stored.contains(&part.to_string()));
        let (archive, attachments): (Vec<_>, Vec<_>) =
            missing.partition(|part| matches!(part, BackupPart::Archive { .. }));

        let mut written = WrittenBackup {
            name: String::new(),
            copied_parts: 0,
            attachments_problem: job.attachments_problem.clone(),
        };
        let mut absent = BTreeSet::new();
        for parts in [archive, attachments] {
            let copied = self.copy_parts(job, folder, parts, open_part, &mut written);
            absent.extend(copied.await?);
        }
        if !absent.is_empty() {
            // Another writer may have copied a file just before its deletion.
            for file in self.blobs.list_tree(folder).await? {
                absent.remove(&file.key);
            }
        }
        if written.attachments_problem.is_none() {
            written.attachments_problem = self.describe_gap(job, &absent).await?;
        }

        written.name = match written.attachments_problem {
            None => job.id.file_name(job.kind),
            Some(_) => job.id.file_name(BackupKind::Partial),
        };
        let file = NewFile {
            key: &written.name,
            bytes: job.state_bytes,
            content: state,
            recipients: &job.recipients,
        };
        self.write_file(file, &job.stop).await?;
        Ok(written)
    }

    /// Returns the reason that the `absent` attachments make a backup partial, if they do.
    ///
    /// A file without any copy leaves a scheduled backup complete. Otherwise none would be complete
    /// again, and the last complete one would keep erased data forever.
    async fn describe_gap(
        &self,
        job: &BackupJob,
        absent: &BTreeSet<String>,
    ) -> Result<Option<String>, BackupStoreError> {
        let Some(first) = absent.first() else {
            return Ok(None);
        };
        if job.kind == BackupKind::Manual {
            return Ok(Some(format!("the attachment store lacks {first}")));
        }

        for folder in self.list_part_folders().await? {
            for file in self.blobs.list_tree(&folder).await? {
                if absent.contains(&file.key) {
                    let name = file.key;
                    return Ok(Some(format!(
                        "the attachment store lacks {name}, which only backups for another key have"
                    )));
                }
            }
        }
        Ok(None)
    }

    /// Copies parts concurrently, and returns the names of the attachments that do not exist. An
    /// unreadable attachment must not cost the backup of the chats, so it only makes it partial.
    async fn copy_parts(
        &self,
        job: &BackupJob,
        folder: &str,
        parts: Vec<&BackupPart>,
        open_part: &impl AsyncFn(&BackupPart) -> io::Result<Option<BlobStream>>,
        written: &mut WrittenBackup,
    ) -> Result<Vec<String>, BackupStoreError> {
        let stop = &job.stop.child_token();
        let mut copies = stream::iter(parts)
            .take_while(|_| ready(!stop.is_cancelled()))
            .map(|part| async move {
                let copied = self.copy_part(job, folder, part, open_part, stop).await;
                (part, copied)
            })
            .buffer_unordered(COPIES_MAX);

        let mut failure = None;
        let mut unreadable = 0;
        let mut absent = Vec::new();
        while let Some((part, copied)) = copies.next().await {
            let is_attachment = matches!(part, BackupPart::Attachment { .. });
            match copied {
                Ok(()) => written.copied_parts += 1,
                Err(BackupStoreError::Stopped) => {}
                // The file was still being uploaded when it was listed.
                Err(BackupStoreError::Incomplete { .. }) if is_attachment => {}
                Err(error) if is_attachment && is_absent(&error) => absent.push(part.to_string()),
                Err(error @ BackupStoreError::Source { .. }) if is_attachment => {
                    written.attachments_problem = Some(error.to_string());
                    unreadable += 1;
                }
                Err(error) => failure = failure.or(Some(error)),
            }
            // The copies in flight must still run, to abort their uploads.
            if failure.is_some() || unreadable >= UNREADABLE_MAX {
                stop.cancel();
            }
        }

        match failure {
            Some(error) => Err(error),
            None if job.stop.is_cancelled() => Err(BackupStoreError::Stopped),
            None => Ok(absent),
        }
    }

    async fn copy_part(
        &self,
        job: &BackupJob,
        folder: &str,
        part: &BackupPart,
        open_part: &impl AsyncFn(&BackupPart) -> io::Result<Option<BlobStream>>,
        stop: &CancellationToken,
    ) -> Result<(), BackupStoreError> {
        let name = part.to_string();
        let opened = stop.run_until_cancelled(open_part(part)).await;
        let opened = opened.ok_or(BackupStoreError::Stopped)?;
        let Some(content) = opened.map_err(|why| source_error(&name, why))? else {
            let why = io::Error::new(ErrorKind::NotFound, "it was just deleted; try again");
            return Err(source_error(&name, why));
        };

        let file = NewFile {
            key: &format!("{folder}/{name}"),
            bytes: part.bytes(),
            content,
            recipients: &job.recipients,
        };
        self.write_file(file, stop).await
    }
}

/// True if a file is lost, or was deleted after it was listed.
fn is_absent(error: &BackupStoreError) -> bool {
    matches!(error, BackupStoreError::Source { why, .. } if why.kind() == ErrorKind::NotFound)
}
