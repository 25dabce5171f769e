//! Notices that the data directory was deleted or replaced while its database is open.
//!
//! Writes and fsyncs of a deleted file succeed, but the next start does not find them. So each
//! fsync also checks that the database's path still leads to the files that are open.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// A file that the database never replaces. It stays open, so that no other file gets its inode.
pub(crate) struct DirectoryWatch {
    file: File,
    path: PathBuf,
}

impl DirectoryWatch {
    pub(crate) fn open(path: PathBuf) -> io::Result<Self> {
        let file = File::open(&path)?;
        Ok(Self { file, path })
    }

    /// Returns the database's directory if it is gone, or is another one now. Any other error may
    /// pass, and proves neither.
    pub(crate) fn find_lost(&self) -> Option<&Path> {
        let is_lost = match (self.file.metadata(), self.path.metadata()) {
            // Only a regular file can belong to another database.
            (Ok(open), Ok(found)) => {
                found.is_file() && (open.dev(), open.ino()) != (found.dev(), found.ino())
            }
            (_, Err(why)) => matches!(why.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
            (Err(_), Ok(_)) => false,
        };
        self.path.parent().filter(|_| is_lost)
    }
}
