//! Backups in a directory.
//!
//! The `LocalFileSystem` of `object_store` creates files with the default mode. Backups contain
//! chats, so they need mode 0600.

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use tempfile::NamedTempFile;

use crate::{BackupStoreError, StoredFile};

/// Name prefix of files that are being written. A killed process leaves them behind.
pub(crate) const UNFINISHED_PREFIX: &str = ".unfinished-";

/// A directory of backups.
#[derive(Debug)]
pub(crate) struct DirectoryStore {
    path: PathBuf,
}

/// A file being written under a temporary name. It is removed unless it is finished.
pub(crate) struct FileUpload {
    target: PathBuf,
    /// `None` = finished.
    file: Option<NamedTempFile>,
}

/// The names inside one folder.
#[derive(Default)]
struct FolderContent {
    files: Vec<StoredFile>,
    folders: Vec<String>,
}

pub(crate) fn io_error(path: &Path, why: io::Error) -> BackupStoreError {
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

    pub(crate) fn path(&self, key: &str) -> PathBuf {
        self.path.join(key)
    }

    fn create_temp_file(&self) -> Result<NamedTempFile, BackupStoreError> {
        let file = NamedTempFile::with_prefix_in(UNFINISHED_PREFIX, &self.path);
        file.map_err(|why| io_error(&self.path, why))
    }

    pub(crate) fn prepare(&self) -> Result<(), BackupStoreError> {
        create_private_folder(&self.path).map_err(|why| io_error(&self.path, why))?;
        // Creating a file is the simplest check that the directory is writable.
        self.create_temp_file().map(drop)
    }

    pub(crate) fn start_upload(&self, key: &str) -> Result<FileUpload, BackupStoreError> {
        Ok(FileUpload {
            target: self.path(key),
            file: Some(self.create_temp_file()?),
        })
    }

    pub(crate) fn list_root(&self) -> Result<Vec<StoredFile>, BackupStoreError> {
        let content = read_folder(&self.path).map_err(|why| io_error(&self.path, why))?;
        Ok(content.files)
    }

    pub(crate) fn list_tree(&self, key: &str) -> Result<Vec<StoredFile>, BackupStoreError> {
        let mut files = Vec::new();
        let mut prefixes = vec![String::new()];
        while let Some(prefix) = prefixes.pop() {
            let path = self.path(key).join(&prefix);
            let content = match read_folder(&path) {
                Ok(content) => content,
                Err(why) if why.kind() == ErrorKind::NotFound => continue,
                Err(why) => return Err(io_error(&path, why)),
            };

            let folders = content.folders.iter();
            prefixes.extend(folders.map(|name| format!("{prefix}{name}/")));
            files.extend(content.files.into_iter().map(|file| StoredFile {
                key: format!("{prefix}{}", file.key),
                ..file
            }));
        }
        Ok(files)
    }
}

fn create_private_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

fn read_folder(path: &Path) -> io::Result<FolderContent> {
    let mut content = FolderContent::default();
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else {
            continue;
        };
        let metadata = match entry.metadata() {
            Ok(metadata) => metadata,
            // Another process has just deleted or renamed it.
            Err(why) if why.kind() == ErrorKind::NotFound => continue,
            Err(why) => return Err(why),
        };

        if metadata.is_dir() {
            content.folders.push(name);
        } else {
            let written = metadata.modified()?.duration_since(UNIX_EPOCH);
            content.files.push(StoredFile {
                key: name,
                bytes: metadata.len(),
                written_ms: written.unwrap_or_default().as_millis() as i64,
            });
        }
    }
    Ok(content)
}

impl FileUpload {
    pub(crate) fn write_chunk(&mut self, data: &[u8]) -> Result<(), BackupStoreError> {
        let Some(file) = &mut self.file else {
            return Ok(());
        };
        file.write_all(data)
            .map_err(|why| io_error(&self.target, why))
    }

    pub(crate) fn finish(&mut self) -> Result<(), BackupStoreError> {
        let Some(file) = self.file.take() else {
            return Ok(());
        };
        publish_file(file, &self.target).map_err(|why| io_error(&self.target, why))
    }
}

fn publish_file(file: NamedTempFile, target: &Path) -> io::Result<()> {
    let folder = target.parent().unwrap_or(Path::new("."));
    create_private_folder(folder)?;

    file.as_file().sync_all()?;
    file.persist(target)?;
    // The new name is durable only after an fsync of the directory.
    File::open(folder)?.sync_all()
}
