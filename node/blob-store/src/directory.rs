//! Backups in a directory.
//!
//! The `LocalFileSystem` of `object_store` does not suffice:
//! - It creates files with the default mode. Backups contain secrets, so they need mode 0600.
//! - Its streamed upload replaces an existing file. Only an upload from memory can be exclusive.

use std::io::{ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use tempfile::NamedTempFile;

use crate::{BackupStoreError, DigestBuilder, ExistingBackup, StoredBackup, parse_log_index};

/// Bytes read at a time.
const READ_BYTES: usize = 256 << 10;

/// A directory of backups.
#[derive(Debug)]
pub(crate) struct DirectoryStore {
    path: PathBuf,
}

/// A backup being written to a temporary file, which is removed unless it is finished.
pub(crate) struct FileUpload<'a> {
    directory: &'a DirectoryStore,
    name: String,
    /// `None` = finished.
    file: Option<NamedTempFile>,
}

pub(crate) fn io_error(path: &Path, why: std::io::Error) -> BackupStoreError {
    BackupStoreError::File {
        path: path.to_owned(),
        why,
    }
}

impl DirectoryStore {
    pub(crate) fn new(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
        }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    fn create_temp_file(&self) -> Result<NamedTempFile, BackupStoreError> {
        NamedTempFile::new_in(&self.path).map_err(|why| io_error(&self.path, why))
    }

    pub(crate) fn prepare(&self) -> Result<(), BackupStoreError> {
        std::fs::create_dir_all(&self.path).map_err(|why| io_error(&self.path, why))?;
        // Creating a file is the simplest check that the directory is writable.
        self.create_temp_file().map(drop)
    }

    pub(crate) fn find_existing(
        &self,
        name: &str,
        bytes: u64,
    ) -> Result<ExistingBackup, BackupStoreError> {
        let path = self.path(name);
        let mut file = match std::fs::File::open(&path) {
            Ok(file) => file,
            Err(why) if why.kind() == ErrorKind::NotFound => return Ok(ExistingBackup::Absent),
            Err(why) => return Err(io_error(&path, why)),
        };
        let mut read = || {
            if file.metadata()?.len() != bytes {
                return Ok(ExistingBackup::OtherLength);
            }
            let (mut check, mut buffer) = (DigestBuilder::default(), vec![0; READ_BYTES]);
            loop {
                match file.read(&mut buffer)? {
                    0 => return Ok(ExistingBackup::SameLength(check.digest())),
                    some => check.update(&buffer[..some]),
                }
            }
        };
        read().map_err(|why| io_error(&path, why))
    }

    pub(crate) fn start_upload(&self, name: &str) -> Result<FileUpload<'_>, BackupStoreError> {
        Ok(FileUpload {
            directory: self,
            name: name.to_owned(),
            file: Some(self.create_temp_file()?),
        })
    }

    pub(crate) fn read_file(&self, name: &str) -> Result<Vec<u8>, BackupStoreError> {
        let path = self.path(name);
        std::fs::read(&path).map_err(|why| io_error(&path, why))
    }

    pub(crate) fn delete_file(&self, name: &str) -> Result<(), BackupStoreError> {
        let path = self.path(name);
        std::fs::remove_file(&path).map_err(|why| io_error(&path, why))
    }

    pub(crate) fn list(&self, extension: &str) -> Result<Vec<StoredBackup>, BackupStoreError> {
        let failed = |why| io_error(&self.path, why);
        let mut backups = Vec::new();
        for entry in std::fs::read_dir(&self.path).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let Ok(name) = entry.file_name().into_string() else {
                continue;
            };
            if !name.ends_with(extension) {
                continue;
            }
            let metadata = entry.metadata().map_err(failed)?;
            if !metadata.is_file() {
                continue;
            }
            let written = metadata.modified().map_err(failed)?;
            let written = written.duration_since(UNIX_EPOCH).unwrap_or_default();
            backups.push(StoredBackup {
                log_index: parse_log_index(&name),
                bytes: metadata.len(),
                written_ms: written.as_millis() as i64,
                name,
            });
        }
        Ok(backups)
    }
}

impl FileUpload<'_> {
    pub(crate) fn write_chunk(&mut self, data: &[u8]) -> Result<(), BackupStoreError> {
        match &mut self.file {
            Some(file) => {
                let written = file.write_all(data);
                written.map_err(|why| io_error(file.path(), why))
            }
            None => Ok(()),
        }
    }

    pub(crate) fn finish(&mut self) -> Result<(), BackupStoreError> {
        let Some(file) = self.file.take() else {
            return Ok(());
        };
        let synced = file.as_file().sync_all();
        synced.map_err(|why| io_error(file.path(), why))?;
        let target = self.directory.path(&self.name);
        file.persist_noclobber(&target).map_err(|e| match e.error {
            // The file was created after the initial check.
            why if why.kind() == ErrorKind::AlreadyExists => {
                BackupStoreError::Conflict(target.display().to_string())
            }
            why => io_error(&target, why),
        })?;
        // The new name is durable only after an fsync of the directory.
        let dir = &self.directory.path;
        let synced = std::fs::File::open(dir).and_then(|dir| dir.sync_all());
        synced.map_err(|why| io_error(dir, why))
    }
}
