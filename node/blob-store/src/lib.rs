//! Stores backups in a directory or an S3-compatible object store. The command line, which writes
//! backups, and the node, which reads them, share this location syntax.
//!
//! Writes are atomic and never overwrite a different backup. [`BlobStore`] keeps attachments in the
//! same kinds of location.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

mod blobs;
mod directory;
mod retention;
mod s3;
mod settings;

pub use blobs::{BlobStore, BlobStream};
use directory::DirectoryStore;
use s3::S3Store;

/// File name suffix of backups.
pub const EXTENSION: &str = ".backup";

/// An error of a backup store.
#[derive(Debug, thiserror::Error)]
pub enum BackupStoreError {
    /// The location is malformed.
    #[error("{given}: {problem}")]
    Address {
        /// The location as given.
        given: String,
        /// The problem and its fix.
        problem: String,
    },
    /// An environment variable for S3 is missing or invalid.
    #[error("{variable} {problem}")]
    Environment {
        /// The variable.
        variable: &'static str,
        /// The problem and its fix. Never contains a secret.
        problem: String,
    },
    /// The store has no such bucket.
    #[error("there is no bucket '{bucket}' at {endpoint}: make it first, or name another")]
    NoBucket {
        /// The bucket name.
        bucket: String,
        /// The S3 endpoint.
        endpoint: String,
    },
    /// The backup does not exist.
    #[error("{0} does not exist: list the backups with `meridian backup list`")]
    Missing(String),
    /// The store denied access.
    #[error(
        "{endpoint} denied access to {place}: {why}; check AWS_ACCESS_KEY_ID, \
         AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, and their list, get and put permissions"
    )]
    AccessDenied {
        /// The S3 endpoint.
        endpoint: String,
        /// The requested URL.
        place: String,
        /// The store's error message.
        why: String,
    },
    /// The store does not answer.
    #[error(
        "{endpoint} cannot be reached: {why}; check AWS_ENDPOINT_URL and the network, then try again"
    )]
    Unreachable {
        /// The S3 endpoint.
        endpoint: String,
        /// The network error.
        why: String,
    },
    /// A different backup has the same name.
    #[error("{0} already exists and differs: move it away, or use another location")]
    Conflict(String),
    /// The received data does not match the announced length or checksum.
    #[error(
        "the backup is incomplete or corrupt: received {arrived} bytes of {announced}; try again"
    )]
    Incomplete {
        /// Bytes that arrived.
        arrived: u64,
        /// Bytes that were announced.
        announced: u64,
    },
    /// A file operation failed.
    #[error("{}: {why}", path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        why: std::io::Error,
    },
    /// Any other error response of the store.
    #[error("{place}: {why}")]
    Store {
        /// The requested URL.
        place: String,
        /// The store's error message.
        why: String,
    },
    /// A failed upload could not be aborted, so its parts may remain in the store.
    #[error(
        "{failed}; the multipart upload could not be aborted ({why}): abort it in the store to \
         free its parts"
    )]
    AbortFailed {
        /// The error of the upload.
        failed: Box<BackupStoreError>,
        /// The error of the abort.
        why: Box<BackupStoreError>,
    },
}

/// Length and checksum of a complete backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupDigest {
    /// Its length in bytes.
    pub bytes: u64,
    /// CRC-32C of the content.
    pub crc32c: u32,
}

/// A backup in a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBackup {
    /// The name within the store.
    pub name: String,
    /// Index of the last log entry, parsed from the name. `None` if the name has another format.
    pub log_index: Option<u64>,
    /// Its length in bytes.
    pub bytes: u64,
    /// Modification time in UTC milliseconds.
    pub written_ms: i64,
}

/// Returns the file name for a backup of `cluster_id` at `log_index`. For portability, characters
/// other than ASCII letters, digits, `-`, `_` and `.` become `_`.
pub fn backup_name(cluster_id: &str, log_index: u64) -> String {
    let plain = |c: char| match c {
        '-' | '_' | '.' => c,
        c if c.is_ascii_alphanumeric() => c,
        _ => '_',
    };
    let cluster: String = cluster_id.chars().map(plain).collect();
    format!("{cluster}-{log_index:012}{EXTENSION}")
}

fn parse_log_index(name: &str) -> Option<u64> {
    let (_, index) = name.strip_suffix(EXTENSION)?.rsplit_once('-')?;
    index.parse().ok()
}

/// True if `location` is an S3 URL rather than a local path.
pub fn is_s3_url(location: &Path) -> bool {
    location
        .to_str()
        .is_some_and(|text| text.starts_with("s3://"))
}

/// A directory or S3 prefix that holds backups.
#[derive(Debug)]
pub struct BackupStore(StoreBackend);

#[derive(Debug)]
enum StoreBackend {
    Directory(DirectoryStore),
    Store(S3Store),
}

impl BackupStore {
    /// Parses a directory path or `s3://BUCKET/PREFIX`, without any I/O. S3 is configured by
    /// `AWS_ENDPOINT_URL`, `AWS_REGION`, `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and
    /// `AWS_SESSION_TOKEN`.
    ///
    /// # Errors
    /// [`BackupStoreError::Address`] or [`BackupStoreError::Environment`].
    pub fn new(location: &Path) -> Result<Self, BackupStoreError> {
        Ok(Self(match is_s3_url(location) {
            true => StoreBackend::Store(S3Store::from_url(&location.display().to_string())?),
            false => StoreBackend::Directory(DirectoryStore::new(location)),
        }))
    }

    /// Checks that the store is usable before a backup is taken. Creates a missing directory.
    ///
    /// # Errors
    /// Fails if the directory is not writable or the bucket cannot be listed.
    pub async fn prepare(&self) -> Result<(), BackupStoreError> {
        match &self.0 {
            StoreBackend::Directory(directory) => directory.prepare(),
            StoreBackend::Store(store) => store.check_access().await,
        }
    }

    /// Lists all backups, sorted by log index and name.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn list(&self) -> Result<Vec<StoredBackup>, BackupStoreError> {
        self.list_files(EXTENSION).await
    }

    async fn list_files(&self, extension: &str) -> Result<Vec<StoredBackup>, BackupStoreError> {
        let mut backups = match &self.0 {
            StoreBackend::Directory(directory) => directory.list(extension)?,
            StoreBackend::Store(store) => store.list(extension).await?,
        };
        backups.sort_by(|a, b| (a.log_index, &a.name).cmp(&(b.log_index, &b.name)));
        Ok(backups)
    }

    /// Returns the full path or URL of the backup `name`.
    pub fn full_name(&self, name: &str) -> String {
        match &self.0 {
            StoreBackend::Directory(directory) => directory.path(name).display().to_string(),
            StoreBackend::Store(store) => store.full_name(name),
        }
    }

    /// Starts writing the backup `name`. Returns `None` if an identical one exists.
    ///
    /// # Errors
    /// [`BackupStoreError::Conflict`] if a different one exists, or any error of the store.
    pub async fn start_backup(
        &self,
        name: &str,
        expected: BackupDigest,
    ) -> Result<Option<BackupWriter<'_>>, BackupStoreError> {
        let existing = match &self.0 {
            StoreBackend::Directory(directory) => directory.find_existing(name, expected.bytes)?,
            StoreBackend::Store(store) => store.find_existing(name, expected.bytes).await?,
        };
        match existing {
            ExistingBackup::Absent => {}
            ExistingBackup::SameLength(digest) if digest == expected => return Ok(None),
            ExistingBackup::SameLength(_) | ExistingBackup::OtherLength => {
                return Err(BackupStoreError::Conflict(self.full_name(name)));
            }
        }
        let target = match &self.0 {
            StoreBackend::Directory(directory) => UploadTarget::File(directory.start_upload(name)?),
            StoreBackend::Store(store) => {
                UploadTarget::Object(store.start_upload(name, expected).await?)
            }
        };
        Ok(Some(BackupWriter {
            target,
            expected,
            received: DigestBuilder::default(),
        }))
    }
}

/// The result of looking up a backup name.
enum ExistingBackup {
    Absent,
    /// A backup of the expected length exists.
    SameLength(BackupDigest),
    /// A backup of another length exists.
    OtherLength,
}

/// Running length and CRC of a byte stream.
#[derive(Clone, Copy, Debug, Default)]
struct DigestBuilder {
    bytes: u64,
    crc: u32,
}

impl DigestBuilder {
    fn update(&mut self, data: &[u8]) {
        self.bytes += data.len() as u64;
        self.crc = crc32c::crc32c_append(self.crc, data);
    }

    fn digest(self) -> BackupDigest {
        BackupDigest {
            bytes: self.bytes,
            crc32c: self.crc,
        }
    }
}

/// Writes one backup, which stays invisible until [`BackupWriter::finish`] succeeds.
pub struct BackupWriter<'a> {
    target: UploadTarget<'a>,
    expected: BackupDigest,
    received: DigestBuilder,
}

enum UploadTarget<'a> {
    File(directory::FileUpload<'a>),
    Object(s3::S3Upload<'a>),
}

impl BackupWriter<'_> {
    /// Appends `data`.
    ///
    /// # Errors
    /// Fails if the write fails or exceeds the announced length. The caller must then abort.
    pub async fn write_chunk(&mut self, data: &[u8]) -> Result<(), BackupStoreError> {
        self.received.update(data);
        // Keeps a faulty sender from filling the store.
        if self.received.bytes > self.expected.bytes {
            return Err(self.incomplete_error());
        }
        match &mut self.target {
            UploadTarget::File(file) => file.write_chunk(data),
            UploadTarget::Object(object) => object.write_chunk(data).await,
        }
    }

    fn incomplete_error(&self) -> BackupStoreError {
        BackupStoreError::Incomplete {
            arrived: self.received.bytes,
            announced: self.expected.bytes,
        }
    }

    /// Publishes the backup if it matches the expected digest. Otherwise discards it.
    ///
    /// # Errors
    /// [`BackupStoreError::Incomplete`], or any error of the store.
    pub async fn finish(mut self) -> Result<(), BackupStoreError> {
        if self.received.digest() != self.expected || self.expected.bytes == 0 {
            let error = self.incomplete_error();
            return Err(self.abort_with(error).await);
        }
        let finished = match &mut self.target {
            UploadTarget::File(file) => file.finish(),
            UploadTarget::Object(object) => object.finish().await,
        };
        match finished {
            Ok(()) => Ok(()),
            Err(error) => Err(self.abort_with(error).await),
        }
    }

    /// Discards the backup and returns `failed`, together with any error of the cleanup.
    pub async fn abort_with(self, failed: BackupStoreError) -> BackupStoreError {
        match self.abort().await {
            Ok(()) => failed,
            Err(why) => BackupStoreError::AbortFailed {
                failed: Box::new(failed),
                why: Box::new(why),
            },
        }
    }

    /// Discards the backup.
    ///
    /// # Errors
    /// Fails if the multipart upload cannot be aborted.
    pub async fn abort(self) -> Result<(), BackupStoreError> {
        match self.target {
            // The temporary file is removed on drop.
            UploadTarget::File(_) => Ok(()),
            UploadTarget::Object(object) => object.abort().await,
        }
    }
}

/// Downloads `s3://BUCKET/KEY` to a new file.
///
/// # Errors
/// Any error of the store or the file. A partial file may remain.
pub async fn download(location: &Path, to: &Path) -> Result<(), BackupStoreError> {
    let store = S3Store::from_url(&location.display().to_string())?;
    let failed = |why| BackupStoreError::File {
        path: to.to_owned(),
        why,
    };
    let mut file = File::create_new(to).map_err(failed)?;
    store
        .read_object(&mut |data| file.write_all(data).map_err(failed))
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_name_is_portable_and_has_the_log_index() {
        let name = backup_name("a/b c", 7);
        assert_eq!(name, "a_b_c-000000000007.backup");
        assert_eq!(parse_log_index(&name), Some(7));
        assert_eq!(parse_log_index("mine.backup"), None);
        assert_eq!(parse_log_index("a-7.txt"), None);
    }

    fn digest(data: &[u8]) -> BackupDigest {
        let mut check = DigestBuilder::default();
        check.update(data);
        check.digest()
    }

    #[cfg(unix)]
    #[tokio::test]
    async fn only_the_owner_can_read_a_backup_file() {
        use std::os::unix::fs::PermissionsExt as _;

        let dir = tempfile::tempdir().unwrap();
        let store = BackupStore::new(dir.path()).unwrap();
        let upload = store.start_backup("a.backup", digest(b"a")).await.unwrap();
        let mut upload = upload.unwrap();
        upload.write_chunk(b"a").await.unwrap();
        upload.finish().await.unwrap();
        let metadata = dir.path().join("a.backup").metadata().unwrap();
        assert_eq!(metadata.permissions().mode() & 0o777, 0o600);
    }

    #[tokio::test]
    async fn directory_rejects_incomplete_and_conflicting_backups() {
        let dir = tempfile::tempdir().unwrap();
        let backups = dir.path().join("new").join("backups");
        let place = BackupStore::new(&backups).unwrap();
        place.prepare().await.unwrap();
        let name = backup_name("meridian", 12);

        // A backup that does not match its digest leaves no file.
        let mut short = place
            .start_backup(&name, digest(b"abc"))
            .await
            .unwrap()
            .unwrap();
        short.write_chunk(b"ab").await.unwrap();
        let refused = short.finish().await.unwrap_err().to_string();
        assert!(refused.contains("2 bytes of 3"), "{refused}");
        let mut wrong = place
            .start_backup(&name, digest(b"abc"))
            .await
            .unwrap()
            .unwrap();
        wrong.write_chunk(b"abd").await.unwrap();
        assert!(wrong.finish().await.is_err());
        let mut long = place
            .start_backup(&name, digest(b"abc"))
            .await
            .unwrap()
            .unwrap();
        assert!(long.write_chunk(b"abcd").await.is_err());
        drop(long);
        assert_eq!(std::fs::read_dir(&backups).unwrap().count(), 0);

        let mut writer = place
            .start_backup(&name, digest(b"abc"))
            .await
            .unwrap()
            .unwrap();
        writer.write_chunk(b"a").await.unwrap();
        writer.write_chunk(b"bc").await.unwrap();
        writer.finish().await.unwrap();
        assert_eq!(std::fs::read(backups.join(&name)).unwrap(), b"abc");
        let kept = place.list().await.unwrap();
        assert_eq!((kept.len(), kept[0].log_index), (1, Some(12)));
        assert_eq!((kept[0].bytes, &kept[0].name), (3, &name));

        // An identical backup is skipped, and a different one is rejected.
        assert!(
            place
                .start_backup(&name, digest(b"abc"))
                .await
                .unwrap()
                .is_none()
        );
        for other in [&b"abd"[..], b"abcd"] {
            let differs = place
                .start_backup(&name, digest(other))
                .await
                .err()
                .unwrap();
            assert!(
                matches!(differs, BackupStoreError::Conflict(_)),
                "{differs}"
            );
        }
        assert_eq!(std::fs::read(backups.join(&name)).unwrap(), b"abc");
    }

    #[tokio::test]
    async fn concurrently_created_file_is_not_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let place = BackupStore::new(dir.path()).unwrap();
        let mut writer = place
            .start_backup("a.backup", digest(b"abc"))
            .await
            .unwrap()
            .unwrap();
        writer.write_chunk(b"abc").await.unwrap();
        std::fs::write(dir.path().join("a.backup"), b"other").unwrap();
        let refused = writer.finish().await.unwrap_err();
        assert!(
            matches!(refused, BackupStoreError::Conflict(_)),
            "{refused}"
        );
        assert_eq!(
            std::fs::read(dir.path().join("a.backup")).unwrap(),
            b"other"
        );
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
