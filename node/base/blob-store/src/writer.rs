//! Writes a backup: the manifest, then the pages and parts that the store lacks, then the state.

use std::future::ready;
use std::io::{self, ErrorKind};

use futures::{StreamExt as _, stream};
use tokio_util::sync::CancellationToken;

use crate::encryption::parts_folder;
use crate::manifest::{ManifestPage, plan_pages};
use crate::store::{NewFile, source_error};
use crate::{
    BackupId, BackupKind, BackupPart, BackupRecipient, BackupStore, BackupStoreError, BlobStream,
    ListSorter, SortedList,
};

/// Parts that are copied at once.
const COPIES_MAX: usize = 8;
/// After this many unreadable attachments, their store counts as failed and the rest is skipped.
const UNREADABLE_MAX: usize = 20;

/// A backup to be written.
pub struct BackupJob {
    /// Its id.
    pub id: BackupId,
    /// Its kind, unless it turns out partial or lossy.
    pub kind: BackupKind,
    /// The public keys to encrypt for; empty = no encryption.
    pub recipients: Vec<BackupRecipient>,
    /// The names of the archive files and attachments that it needs; see [`BackupPart`].
    pub parts: SortedList,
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
    /// Number of attachments that it lacks because their store does not have them.
    pub lost_attachments: usize,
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
        let pages = plan_pages(&folder, &job.parts)?;
        let keys = Vec::from_iter(pages.iter().map(|page| page.key.clone()));
        self.write_lines(&job.id.manifest_name(), &keys).await?;

        let written = match self.protect_parts(job, &folder, &pages).await {
            Ok(()) => self.write_content(job, &folder, state, &open_part).await,
            Err(error) => Err(error),
        };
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

    /// Completes a stored manifest. From then on, no sweep deletes a part of the job.
    async fn protect_parts(
        &self,
        job: &BackupJob,
        folder: &str,
        pages: &[ManifestPage],
    ) -> Result<(), BackupStoreError> {
        let protected = job.stop.run_until_cancelled(async {
            self.wait_for_sweeps().await?;
            self.write_pages(folder, &job.parts, pages).await?;
            self.wait_for_sweeps().await
        });
        protected.await.ok_or(BackupStoreError::Stopped)?
    }

    async fn write_content(
        &self,
        job: &BackupJob,
        folder: &str,
        state: BlobStream,
        open_part: &impl AsyncFn(&BackupPart) -> io::Result<Option<BlobStream>>,
    ) -> Result<WrittenBackup, BackupStoreError> {
        let missing = job.parts.subtract(&self.list_parts(folder).await?)?;
        let archive = missing.filter(|name| !BackupPart::names_attachment(name))?;
        let attachments = missing.filter(BackupPart::names_attachment)?;

        let mut written = WrittenBackup {
            name: String::new(),
            copied_parts: 0,
            attachments_problem: job.attachments_problem.clone(),
            lost_attachments: 0,
        };
        self.copy_parts(job, folder, &archive, open_part, &mut written)
            .await?;
        let copied = self.copy_parts(job, folder, &attachments, open_part, &mut written);
        let mut absent = copied.await?;
        if !absent.is_empty() {
            // Another writer may have copied a file just before its deletion.
            absent = absent.subtract(&self.list_parts(folder).await?)?;
        }
        if written.attachments_problem.is_none() {
            written.attachments_problem = self.describe_gap(job, &absent).await?;
        }

        written.lost_attachments = absent.len();
        written.name = match written.attachments_problem {
            None if absent.is_empty() => job.id.file_name(job.kind),
            None => job.id.file_name(BackupKind::Lossy),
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
    /// A file without any copy only makes a scheduled backup lossy. Otherwise all later ones would
    /// be partial, and the last complete one would keep erased data forever.
    async fn describe_gap(
        &self,
        job: &BackupJob,
        absent: &SortedList,
    ) -> Result<Option<String>, BackupStoreError> {
        let Some(first) = absent.lines().next().transpose()? else {
            return Ok(None);
        };
        if job.kind == BackupKind::Manual {
            return Ok(Some(format!("the attachment store lacks {first}")));
        }

        for folder in self.list_part_folders().await? {
            let lacking = absent.subtract(&self.list_parts(&folder).await?)?;
            if let Some(name) = absent.subtract(&lacking)?.lines().next().transpose()? {
                return Ok(Some(format!(
                    "the attachment store lacks {name}, which only backups for another key have"
                )));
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
        parts: &SortedList,
        open_part: &impl AsyncFn(&BackupPart) -> io::Result<Option<BlobStream>>,
        written: &mut WrittenBackup,
    ) -> Result<SortedList, BackupStoreError> {
        let stop = &job.stop.child_token();
        let mut copies = stream::iter(parts.lines())
            .take_while(|_| ready(!stop.is_cancelled()))
            .map(|line| async move {
                let name = match line {
                    Ok(name) => name,
                    Err(error) => return (String::new(), Err(error)),
                };
                let copied = self.copy_part(job, folder, &name, open_part, stop).await;
                (name, copied)
            })
            .buffer_unordered(COPIES_MAX);

        let mut failure = None;
        let mut unreadable = 0;
        let mut absent = ListSorter::new(&self.scratch);
        while let Some((name, copied)) = copies.next().await {
            let is_attachment = BackupPart::names_attachment(&name);
            match copied {
                Ok(()) => written.copied_parts += 1,
                Err(BackupStoreError::Stopped) => {}
                Err(error) if is_attachment && is_absent(&error) => absent.add_line(name),
                // The file was still being uploaded when it was listed.
                Err(BackupStoreError::Incomplete { .. }) if is_attachment => {}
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
            None => absent.finish(),
        }
    }

    async fn copy_part(
        &self,
        job: &BackupJob,
        folder: &str,
        name: &str,
        open_part: &impl AsyncFn(&BackupPart) -> io::Result<Option<BlobStream>>,
        stop: &CancellationToken,
    ) -> Result<(), BackupStoreError> {
        let part = name.parse::<BackupPart>();
        let part = part.map_err(|why| source_error(name, io::Error::other(why)))?;

        let opened = stop.run_until_cancelled(open_part(&part)).await;
        let opened = opened.ok_or(BackupStoreError::Stopped)?;
        let Some(content) = opened.map_err(|why| source_error(name, why))? else {
            let why = io::Error::new(ErrorKind::NotFound, "it was just deleted; try again");
            return Err(source_error(name, why));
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

/// True if a file is lost or cut short, or was deleted after it was listed.
fn is_absent(error: &BackupStoreError) -> bool {
    match error {
        BackupStoreError::Source { why, .. } => why.kind() == ErrorKind::NotFound,
        BackupStoreError::Incomplete { arrived, announced } => arrived < announced,
        _ => false,
    }
}
