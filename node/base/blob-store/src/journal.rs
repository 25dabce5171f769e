//! Stores the files of the journal, which tells a restore what was taken away after its backup.
//!
//! A node adds a small file for each change. Each backup adds a file with all entries that the node
//! still has, which replaces the earlier files. Nobody has to decrypt a file for that, and
//! concurrent writers lose nothing, because their entries are the same.

use std::collections::BTreeSet;

use futures::{StreamExt as _, stream};
use tokio_util::sync::CancellationToken;

use crate::store::NewFile;
use crate::{BackupReader, BackupRecipient, BackupStore, BackupStoreError, digest_name};

/// The name under which a node serves its whole journal, as a part of a backup.
pub const JOURNAL_PART: &str = "journal";

const FOLDER: &str = "journal";
const DIGEST_BYTES: usize = 8;

/// The entries that a file of the journal has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JournalKind {
    /// All that the node has. They reach further back than the backups that are not yet expired.
    Whole,
    /// Those that the store lacked.
    Recent,
}

impl JournalKind {
    fn extension(self) -> &'static str {
        match self {
            Self::Whole => "whole",
            Self::Recent => "recent",
        }
    }
}

/// A file to add to the journal.
pub struct NewJournalFile<'a> {
    /// The lineage of the cluster's backups.
    pub lineage: &'a str,
    /// A log index that the file covers.
    pub log_index: u64,
    /// The entries that it has.
    pub kind: JournalKind,
    /// The encoded file.
    pub content: Vec<u8>,
    /// The public keys to encrypt for; empty = none.
    pub recipients: &'a [BackupRecipient],
}

/// A stored file of the journal, by its name.
struct JournalName {
    key: String,
    lineage: String,
    log_index: u64,
    /// The digest of the content, which reveals damage also without encryption.
    digest: String,
    is_whole: bool,
}

impl JournalName {
    fn parse(name: &str) -> Option<Self> {
        let (stem, extension) = name.split_once('.')?;
        let (lineage, rest) = stem.split_once('-')?;
        let (log_index, digest) = rest.split_once('-')?;

        Some(Self {
            key: format!("{FOLDER}/{name}"),
            lineage: lineage.to_owned(),
            log_index: log_index.parse().ok()?,
            digest: digest.to_owned(),
            is_whole: extension == JournalKind::Whole.extension(),
        })
    }
}

impl BackupStore {
    /// Adds a file to the journal.
    ///
    /// # Errors
    /// Fails if the store cannot be written.
    pub async fn write_journal(&self, new: NewJournalFile<'_>) -> Result<(), BackupStoreError> {
        let digest = digest_name(&new.content, DIGEST_BYTES);
        let extension = new.kind.extension();
        let key = format!(
            "{FOLDER}/{}-{:012}-{digest}.{extension}",
            new.lineage, new.log_index
        );

        let file = NewFile {
            key: &key,
            bytes: new.content.len() as u64,
            content: stream::iter([Ok(new.content)]).boxed(),
            recipients: new.recipients,
        };
        self.write_file(file, &CancellationToken::new()).await
    }

    /// Returns the log index up to which the store has a cluster's journal; 0 = it has none.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn find_journal_end(&self, lineage: &str) -> Result<u64, BackupStoreError> {
        let files = self.list_journal().await?.into_iter();
        let own = files.filter(|file| file.lineage == lineage);
        Ok(own.map(|file| file.log_index).max().unwrap_or(0))
    }

    /// Deletes the files that no backup needs. A whole file reaches back at least `keep_ms`.
    pub(crate) async fn thin_journal(
        &self,
        now_ms: i64,
        keep_ms: i64,
    ) -> Result<(), BackupStoreError> {
        // The journal is listed first, so that a new file's backup is in the other list.
        let files = self.list_journal().await?;
        let backups = self.list().await?;
        let attempts = self.list_attempts().await?;

        for file in &files {
            let has_backups = attempts.iter().any(|id| id.lineage == file.lineage);
            let mut own = backups
                .iter()
                .filter(|backup| backup.lineage() == Some(&file.lineage));
            let is_replaced = files.iter().any(|other| {
                other.is_whole && other.lineage == file.lineage && other.log_index > file.log_index
            });

            if !has_backups || is_replaced && own.all(|b| now_ms - b.taken_ms() < keep_ms) {
                self.blobs.delete_blob(&file.key).await?;
            }
        }
        Ok(())
    }

    /// Lists the files of all clusters, with the whole ones first.
    async fn list_journal(&self) -> Result<Vec<JournalName>, BackupStoreError> {
        let names = self.blobs.list_folder(FOLDER).await?;
        let parsed = names.iter().filter_map(|name| JournalName::parse(name));

        let mut files: Vec<_> = parsed.collect();
        files.sort_by_key(|file| !file.is_whole);
        Ok(files)
    }
}

impl BackupReader {
    /// Reads the journal's files that are at least as new as the backup, in no order. A renamed
    /// backup has none, because only its name tells its cluster.
    ///
    /// # Errors
    /// [`BackupStoreError::Journal`], or the store fails.
    pub async fn read_journal(&self) -> Result<Vec<Vec<u8>>, BackupStoreError> {
        let Some(id) = self.id() else {
            return Ok(Vec::new());
        };

        let mut contents = Vec::new();
        let mut tried = BTreeSet::new();
        // A running cluster may replace a file before it is read. The next listing has the new one.
        loop {
            let mut files = self.store().list_journal().await?;
            files.retain(|file| file.lineage == id.lineage && file.log_index >= id.log_index);
            files.retain(|file| tried.insert(file.key.clone()));

            let expected = contents.len() + files.len();
            for file in &files {
                contents.extend(self.read_journal_file(file).await?);
            }
            if contents.len() == expected {
                return Ok(contents);
            }
        }
    }

    async fn read_journal_file(
        &self,
        file: &JournalName,
    ) -> Result<Option<Vec<u8>>, BackupStoreError> {
        let mut content = Vec::new();
        let why = match self.read_file(&file.key, &mut content).await {
            Ok(()) if digest_name(&content, DIGEST_BYTES) == file.digest => {
                return Ok(Some(content));
            }
            Err(BackupStoreError::Missing(_)) => return Ok(None),
            Ok(()) | Err(BackupStoreError::Undecryptable { .. }) => "it is damaged",
            Err(BackupStoreError::KeyRequired(_) | BackupStoreError::WrongKey(_)) => {
                "it needs another private key"
            }
            Err(error) => return Err(error),
        };

        Err(BackupStoreError::Journal {
            place: self.store().full_name(&file.key),
            why: why.to_owned(),
        })
    }
}
