//! Lists backups, and writes single files atomically.

use std::io;
use std::path::{Path, PathBuf};

use futures::{StreamExt as _, stream};
use tokio_util::sync::CancellationToken;

use crate::directory::{FileUpload, io_error};
use crate::encryption::ChunkEncryptor;
use crate::names::{
    BACKUP_EXTENSION, FLAT_MANIFEST_EXTENSION, MANIFEST_EXTENSION, PARTS_FOLDER_PREFIX,
};
use crate::s3::S3Upload;
use crate::{
    BackupId, BackupKind, BackupRecipient, BackupStoreError, BlobStore, BlobStream, ListSorter,
    SortedList, StoreBackend, StoredFile,
};

/// A backup in a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBackup {
    /// Its file, without the parts.
    pub file: StoredFile,
    /// The id in its name. `None` if it was renamed.
    pub id: Option<BackupId>,
    /// The kind in its name. A renamed backup counts as manual.
    pub kind: BackupKind,
}

impl StoredBackup {
    pub(crate) fn of_file(file: &StoredFile) -> Option<Self> {
        let (id, kind) = BackupId::of_file(&file.key).unzip();
        file.key.ends_with(BACKUP_EXTENSION).then(|| Self {
            file: file.clone(),
            id,
            kind: kind.unwrap_or(BackupKind::Manual),
        })
    }

    /// Returns the time of its state. The store's clock corrects a cluster time that was ahead.
    pub fn taken_ms(&self) -> i64 {
        let named = self.id.as_ref().map_or(i64::MAX, |id| id.at_ms);
        named.min(self.file.written_ms)
    }

    /// Returns the lineage in its name, unless it was renamed.
    pub(crate) fn lineage(&self) -> Option<&str> {
        self.id.as_ref().map(|id| id.lineage.as_str())
    }

    /// Returns a key that sorts backups from the oldest to the newest.
    pub(crate) fn age_order(&self) -> (i64, Option<u64>, i64) {
        let log_index = self.id.as_ref().map(|id| id.log_index);
        (self.taken_ms(), log_index, self.file.written_ms)
    }

    pub(crate) fn manifest_name(&self) -> String {
        self.stem() + MANIFEST_EXTENSION
    }

    /// Returns the name that its manifest has if release 0.2 or an earlier one wrote it.
    pub(crate) fn flat_manifest_name(&self) -> String {
        self.stem() + FLAT_MANIFEST_EXTENSION
    }

    fn stem(&self) -> String {
        match &self.id {
            Some(id) => id.to_string(),
            None => self.file.key.trim_end_matches(BACKUP_EXTENSION).to_owned(),
        }
    }
}

/// A directory or S3 prefix that holds backups. Its methods may block on the disk.
#[derive(Debug)]
pub struct BackupStore {
    pub(crate) blobs: BlobStore,
    /// The directory for temporary lists of parts.
    pub(crate) scratch: PathBuf,
}

/// A file to be written.
pub(crate) struct NewFile<'a> {
    pub key: &'a str,
    /// The length of the content.
    pub bytes: u64,
    pub content: BlobStream,
    /// Empty = no encryption.
    pub recipients: &'a [BackupRecipient],
}

impl BackupStore {
    /// Parses a location like [`BlobStore::new`], without any I/O.
    ///
    /// # Errors
    /// [`BackupStoreError::Address`] or [`BackupStoreError::Environment`].
    pub fn new(location: &Path) -> Result<Self, BackupStoreError> {
        Ok(Self {
            blobs: BlobStore::new(location)?,
            scratch: std::env::temp_dir(),
        })
    }

    /// Sets the directory in which writing and thinning keep their temporary lists of parts.
    pub fn with_scratch(self, scratch: PathBuf) -> Self {
        Self { scratch, ..self }
    }

    /// Checks that the store is usable before a backup is taken. Creates a missing directory.
    ///
    /// # Errors
    /// Fails if the directory is not writable or the bucket cannot be listed.
    pub async fn prepare(&self) -> Result<(), BackupStoreError> {
        self.blobs.check_identity().await?;
        match &self.blobs.0 {
            StoreBackend::Directory(directory) => directory.prepare(),
            StoreBackend::Store(store) => store.check_access().await,
        }
    }

    /// Lists all backups, oldest first.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn list(&self) -> Result<Vec<StoredBackup>, BackupStoreError> {
        let files = self.list_root().await?;
        let mut backups: Vec<_> = files.iter().filter_map(StoredBackup::of_file).collect();
        backups.sort_by_key(StoredBackup::age_order);
        Ok(backups)
    }

    /// Lists the backups that were started, including unfinished ones.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn list_attempts(&self) -> Result<Vec<BackupId>, BackupStoreError> {
        let files = self.list_root().await?;
        let ids = files.iter().map(|file| BackupId::of_manifest(&file.key));
        Ok(ids.flatten().collect())
    }

    /// Returns the full path or URL of a key.
    pub fn full_name(&self, key: &str) -> String {
        self.blobs.full_name(key)
    }

    pub(crate) async fn list_root(&self) -> Result<Vec<StoredFile>, BackupStoreError> {
        self.blobs.check_identity().await?;
        match &self.blobs.0 {
            StoreBackend::Directory(directory) => directory.list_root(),
            StoreBackend::Store(store) => store.list_root().await,
        }
    }

    /// Lists the keys in the root that end with `extension`.
    pub(crate) async fn list_keys(&self, extension: &str) -> Result<Vec<String>, BackupStoreError> {
        let keys = self.list_root().await?.into_iter().map(|file| file.key);
        Ok(keys.filter(|key| key.ends_with(extension)).collect())
    }

    pub(crate) async fn list_part_folders(&self) -> Result<Vec<String>, BackupStoreError> {
        let mut names = self.blobs.list_folder("").await?;
        // The files of a cluster named `parts` have the same prefix.
        names.retain(|name| name.starts_with(PARTS_FOLDER_PREFIX) && !name.contains('.'));
        Ok(names)
    }

    /// Lists the names of the parts in a folder.
    pub(crate) async fn list_parts(&self, folder: &str) -> Result<SortedList, BackupStoreError> {
        let mut names = ListSorter::new(&self.scratch);
        let listed = self
            .blobs
            .visit_tree(folder, |file| names.add_line(file.key));
        listed.await?;
        names.finish()
    }

    /// Reads a list with one item per line. Returns `None` if it does not exist.
    pub(crate) async fn read_lines(
        &self,
        key: &str,
    ) -> Result<Option<Vec<String>>, BackupStoreError> {
        let mut lines = Vec::new();
        let exists = self.visit_lines(key, |line| lines.push(line)).await?;
        Ok(exists.then_some(lines))
    }

    /// Passes each item of a list to `each`. Returns false if the list does not exist.
    pub(crate) async fn visit_lines(
        &self,
        key: &str,
        mut each: impl FnMut(String),
    ) -> Result<bool, BackupStoreError> {
        let Some(content) = self.blobs.open_blob(key).await? else {
            return Ok(false);
        };

        // The last line of an edited list may lack its line break.
        let mut chunks = content.chain(stream::iter([Ok(vec![b'\n'])]));
        let mut unread: Vec<u8> = Vec::new();
        while let Some(chunk) = chunks.next().await {
            unread.extend(chunk.map_err(|why| self.file_error(key, why))?);
            let end = unread.iter().rposition(|byte| *byte == b'\n').unwrap_or(0);
            for line in String::from_utf8_lossy(&unread[..end]).split_whitespace() {
                each(line.to_owned());
            }
            unread.drain(..end);
        }
        Ok(true)
    }

    /// Writes a list with one item per line, unencrypted.
    pub(crate) async fn write_lines(
        &self,
        key: &str,
        lines: &[String],
    ) -> Result<(), BackupStoreError> {
        let text: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
        let file = NewFile {
            key,
            bytes: text.len() as u64,
            content: stream::iter([Ok(text.into_bytes())]).boxed(),
            recipients: &[],
        };
        self.write_file(file, &CancellationToken::new()).await
    }

    /// Writes a file, which stays invisible until it is complete and durable.
    pub(crate) async fn write_file(
        &self,
        file: NewFile<'_>,
        stop: &CancellationToken,
    ) -> Result<(), BackupStoreError> {
        self.blobs.check_identity().await?;
        let mut upload = match &self.blobs.0 {
            StoreBackend::Directory(directory) => Upload::File(directory.start_upload(file.key)?),
            StoreBackend::Store(store) => {
                Upload::Object(store.start_upload(file.key, file.bytes).await?)
            }
        };

        let filled = stop
            .run_until_cancelled(fill_upload(&mut upload, file))
            .await;
        let Err(failed) = filled.unwrap_or(Err(BackupStoreError::Stopped)) else {
            // The share may have gone since the first check.
            return self.blobs.check_identity().await;
        };

        // A temporary file is removed on drop.
        if let Upload::Object(object) = upload
            && let Err(why) = object.abort().await
        {
            return Err(BackupStoreError::AbortFailed {
                failed: Box::new(failed),
                why: Box::new(why),
            });
        }
        Err(failed)
    }

    pub(crate) fn file_error(&self, key: &str, why: io::Error) -> BackupStoreError {
        io_error(Path::new(&self.full_name(key)), why)
    }
}

enum Upload<'a> {
    File(FileUpload),
    Object(S3Upload<'a>),
}

impl Upload<'_> {
    async fn write_chunk(&mut self, data: &[u8]) -> Result<(), BackupStoreError> {
        match self {
            Self::File(file) => file.write_chunk(data),
            Self::Object(object) => object.write_chunk(data).await,
        }
    }

    async fn finish(&mut self) -> Result<(), BackupStoreError> {
        match self {
            Self::File(file) => file.finish(),
            Self::Object(object) => object.finish().await,
        }
    }
}

pub(crate) fn source_error(key: &str, why: io::Error) -> BackupStoreError {
    BackupStoreError::Source {
        file: key.to_owned(),
        why,
    }
}

async fn fill_upload(
    upload: &mut Upload<'_>,
    mut file: NewFile<'_>,
) -> Result<(), BackupStoreError> {
    let key = file.key;
    let mut encryptor =
        ChunkEncryptor::new(file.recipients).map_err(|why| source_error(key, why))?;

    let mut arrived = 0;
    // The bound keeps a faulty sender from filling the store.
    while arrived <= file.bytes
        && let Some(chunk) = file.content.next().await
    {
        let chunk = chunk.map_err(|why| source_error(key, why))?;
        arrived += chunk.len() as u64;
        let output = encryptor.encrypt_chunk(chunk);
        let output = output.map_err(|why| source_error(key, why))?;
        upload.write_chunk(&output).await?;
    }
    if arrived != file.bytes {
        let announced = file.bytes;
        return Err(BackupStoreError::Incomplete { arrived, announced });
    }

    let rest = encryptor.finish().map_err(|why| source_error(key, why))?;
    upload.write_chunk(&rest).await?;
    upload.finish().await
}
