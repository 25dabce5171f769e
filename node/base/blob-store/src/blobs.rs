//! Small files in folders, for attachments. Keys are relative paths that the caller has validated.

use std::io;
use std::path::Path;

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::{ObjectStore as _, ObjectStoreExt as _};
use tokio::fs;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::directory::{DirectoryStore, allow_missing, io_error};
use crate::identity::IdentityGuard;
use crate::s3::S3Store;
use crate::{BackupStoreError, ListSorter, SortedList, StoreBackend, StoredFile, is_s3_url};

const CHUNK_BYTES: usize = 64 << 10;

/// The content of a blob, in chunks.
pub type BlobStream = BoxStream<'static, io::Result<Vec<u8>>>;

/// A directory or S3 prefix that holds blobs.
#[derive(Debug)]
pub struct BlobStore(pub(crate) StoreBackend, pub(crate) Option<IdentityGuard>);

impl BlobStore {
    /// Parses a directory path or `s3://BUCKET/PREFIX`, without any I/O. S3 is configured by
    /// `AWS_ENDPOINT_URL`, `AWS_REGION`, `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and
    /// `AWS_SESSION_TOKEN`.
    ///
    /// # Errors
    /// [`BackupStoreError::Address`] or [`BackupStoreError::Environment`].
    pub fn new(location: &Path) -> Result<Self, BackupStoreError> {
        if !is_s3_url(location) {
            let directory = DirectoryStore::new(location);
            return Ok(Self(StoreBackend::Directory(directory), None));
        }

        let store = S3Store::from_url(&location.display().to_string())?;
        Ok(Self(StoreBackend::Store(store), None))
    }

    /// Returns the full path or URL of a key.
    pub fn full_name(&self, key: &str) -> String {
        match &self.0 {
            StoreBackend::Directory(directory) => directory.path(key).display().to_string(),
            StoreBackend::Store(store) => store.full_name(key),
        }
    }

    /// Writes a blob durably. A failure may leave a partial blob.
    ///
    /// # Errors
    /// Any error of the store.
    pub async fn put_blob(&self, key: &str, content: Vec<u8>) -> Result<(), BackupStoreError> {
        self.check_identity().await?;
        match &self.0 {
            StoreBackend::Directory(directory) => {
                let path = directory.path(key);
                let written = write_durably(&path, key.split('/').count(), &content).await;
                written.map_err(|why| io_error(&path, why))?;
            }
            StoreBackend::Store(store) => {
                let path = store.resolve_key(key);
                let written = store.s3.put(&path, content.into()).await;
                written.map_err(|e| store.convert_error(&path, &e))?;
            }
        }
        // The share may have gone since the first check.
        self.check_identity().await
    }

    /// Opens a blob. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Any error of the store.
    pub async fn open_blob(&self, key: &str) -> Result<Option<BlobStream>, BackupStoreError> {
        if let Some(blob) = self.open_unchecked(key).await? {
            return Ok(Some(blob));
        }
        // Only the right store can tell that a blob does not exist.
        self.check_identity().await.map(|()| None)
    }

    pub(crate) async fn open_unchecked(
        &self,
        key: &str,
    ) -> Result<Option<BlobStream>, BackupStoreError> {
        match &self.0 {
            StoreBackend::Directory(directory) => {
                let path = directory.path(key);
                Ok(allow_missing(&path, fs::File::open(&path).await)?.map(stream_file))
            }
            StoreBackend::Store(store) => {
                let path = store.resolve_key(key);
                match store
                    .s3
                    .get(&path)
                    .await
                    .map_err(|e| store.convert_error(&path, &e))
                {
                    Ok(object) => {
                        let chunks = object.into_stream().map_ok(Vec::from);
                        Ok(Some(chunks.map_err(io::Error::other).boxed()))
                    }
                    Err(BackupStoreError::Missing(_)) => Ok(None),
                    Err(error) => Err(error),
                }
            }
        }
    }

    /// Lists the names of the blobs and folders directly inside a folder.
    ///
    /// # Errors
    /// Any error of the store.
    pub async fn list_folder(&self, key: &str) -> Result<Vec<String>, BackupStoreError> {
        self.check_identity().await?;
        match &self.0 {
            StoreBackend::Directory(directory) => {
                let path = directory.path(key);
                Ok(allow_missing(&path, read_names(&path).await)?.unwrap_or_default())
            }
            StoreBackend::Store(store) => {
                let path = store.resolve_key(key);
                let listed = store.s3.list_with_delimiter(Some(&path)).await;
                let listed = listed.map_err(|e| store.convert_error(&path, &e))?;
                let blobs = listed.objects.iter().map(|object| &object.location);
                let paths = blobs.chain(&listed.common_prefixes);
                Ok(paths
                    .filter_map(|path| path.filename().map(str::to_owned))
                    .collect())
            }
        }
    }

    /// Lists the names directly inside a folder that may have millions. Blocks on the disk.
    ///
    /// # Errors
    /// Any error of the store, or of a temporary file in the directory `scratch`.
    pub async fn sort_folder(
        &self,
        key: &str,
        scratch: &Path,
    ) -> Result<SortedList, BackupStoreError> {
        self.check_identity().await?;
        let mut names = ListSorter::new(scratch);
        match &self.0 {
            StoreBackend::Directory(directory) => {
                directory.visit_folder(key, &mut |name| names.add_line(name))?;
            }
            // The client collects a listing with a delimiter in memory.
            StoreBackend::Store(store) => {
                let listed = store.visit_tree(key, |file| {
                    let name = file.key.split('/').next().unwrap_or_default();
                    names.add_line(name.to_owned());
                });
                listed.await?;
            }
        }
        names.finish()
    }

    /// Passes each blob below a folder to `each`, with a key relative to that folder. May block on
    /// a directory.
    ///
    /// # Errors
    /// Any error of the store.
    pub async fn visit_tree(
        &self,
        key: &str,
        mut each: impl FnMut(StoredFile),
    ) -> Result<(), BackupStoreError> {
        self.check_identity().await?;
        match &self.0 {
            StoreBackend::Directory(directory) => directory.visit_tree(key, &mut each)?,
            StoreBackend::Store(store) => store.visit_tree(key, each).await?,
        }
        // A share that goes meanwhile cuts the listing short without an error.
        self.check_identity().await
    }

    /// Deletes a blob if it exists.
    ///
    /// # Errors
    /// Any error of the store.
    pub async fn delete_blob(&self, key: &str) -> Result<(), BackupStoreError> {
        self.check_identity().await?;
        match &self.0 {
            StoreBackend::Directory(directory) => {
                let path = directory.path(key);
                allow_missing(&path, fs::remove_file(&path).await).map(drop)
            }
            StoreBackend::Store(store) => {
                let path = store.resolve_key(key);
                store
                    .s3
                    .delete(&path)
                    .await
                    .map_err(|e| store.convert_error(&path, &e))
            }
        }
    }

    /// Deletes a folder if it is empty. S3 has no empty folders.
    pub async fn prune_folder(&self, key: &str) {
        if let StoreBackend::Directory(directory) = &self.0 {
            // A folder that remains does no harm.
            let _ = fs::remove_dir(directory.path(key)).await;
        }
    }
}

/// Writes a private file, then fsyncs it and the `depth` folders above it.
async fn write_durably(path: &Path, depth: usize, content: &[u8]) -> io::Result<()> {
    if let Some(folder) = path.parent() {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(folder)
            .await?;
    }
    let mut options = fs::File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(path).await?;
    file.write_all(content).await?;
    // Only a flush reports the error of the last write.
    file.flush().await?;
    file.sync_all().await?;
    for folder in path.ancestors().skip(1).take(depth) {
        fs::File::open(folder).await?.sync_all().await?;
    }
    Ok(())
}

/// Streams a file from its current position.
pub fn stream_file(file: fs::File) -> BlobStream {
    let chunks = stream::try_unfold(file, |mut file| async move {
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        let length = file.read_buf(&mut chunk).await?;
        Ok((length > 0).then_some((chunk, file)))
    });
    chunks.boxed()
}

async fn read_names(folder: &Path) -> io::Result<Vec<String>> {
    let (mut entries, mut names) = (fs::read_dir(folder).await?, Vec::new());
    while let Some(entry) = entries.next_entry().await? {
        names.extend(entry.file_name().into_string().ok());
    }
    Ok(names)
}
