//! Records the last synced position of the write-ahead log in a separate file.
//!
//! RocksDB stops recovery at the first damaged record, as expected for a torn tail. It cannot
//! distinguish that from damage to acknowledged writes. This watermark can, because it is updated
//! after every fsync. It is not synced itself, so after a power loss it may lag the log, but never
//! lead it.

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::error::StorageError;
use crate::files::FileSyncer;
use crate::record;

/// The file's name in the data directory.
pub(crate) const NAME: &str = "synced";

/// The file, open for as long as the database is.
pub(crate) struct SyncWatermark {
    file: File,
    path: PathBuf,
    sequence: u64,
}

impl SyncWatermark {
    /// Makes the file of a new database.
    pub(crate) fn create(files: &FileSyncer, data_dir: &Path) -> Result<Self, StorageError> {
        let path = data_dir.join(NAME);
        let file = File::create(&path).map_err(StorageError::io(&path))?;
        let synced = Self {
            file,
            path,
            sequence: 0,
        };
        synced.write_sequence(0)?;
        files.sync(&synced.file, &synced.path)?;
        files.sync_dir(data_dir)?;
        Ok(synced)
    }

    /// Reads the number of the last write known to be on disk; `None` if there is no file.
    pub(crate) fn read_sequence(data_dir: &Path) -> Result<Option<u64>, StorageError> {
        let path = data_dir.join(NAME);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StorageError::io(&path)(error)),
        };
        let payload = record::unseal(NAME.as_bytes(), &bytes, || path.display().to_string())?;
        let number = payload.try_into().map_err(|_| StorageError::Corrupt {
            place: path.display().to_string(),
            what: "it does not contain a sequence number".to_owned(),
        })?;
        Ok(Some(u64::from_be_bytes(number)))
    }

    /// Opens the file, which holds `sequence`.
    pub(crate) fn open(data_dir: &Path, sequence: u64) -> Result<Self, StorageError> {
        let path = data_dir.join(NAME);
        let file = File::options().write(true).open(&path);
        Ok(Self {
            file: file.map_err(StorageError::io(&path))?,
            path,
            sequence,
        })
    }

    /// Records that the log is durable through `number`. Call it only after the fsync.
    pub(crate) fn advance_to(&mut self, number: u64) -> Result<(), StorageError> {
        if number > self.sequence {
            self.write_sequence(number)?;
            self.sequence = number;
        }
        Ok(())
    }

    // A fixed-length write in place: a crash leaves the old number or the new one.
    fn write_sequence(&self, number: u64) -> Result<(), StorageError> {
        let sealed = record::seal(NAME.as_bytes(), &number.to_be_bytes());
        self.file
            .write_all_at(&sealed, 0)
            .map_err(StorageError::io(&self.path))
    }
}
