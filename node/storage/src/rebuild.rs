//! Sets the data of a replica aside, so that the node can copy it from its peers.
//!
//! A rebuild is due while the folder `rebuilding` exists. Each step can be repeated after a crash.

use std::path::{Path, PathBuf};

use crate::db::Db;
use crate::error::StorageError;
use crate::files::FileSyncer;
use crate::identity::{self, PENDING, REPLACED};
use crate::watermark;

/// Everything that holds replicated data, or is derived from it.
const REPLICA_PARTS: [&str; 6] = [
    identity::NAME,
    watermark::NAME,
    "db",
    "snapshots",
    "archive",
    "reporting",
];

/// Makes the next start set the data aside.
///
/// # Errors
/// [`StorageError::Io`].
pub fn schedule_rebuild(db: &Db) -> Result<(), StorageError> {
    db.files().make_dir(&db.data_dir().join(PENDING))
}

/// Moves the data aside if a rebuild is due. Returns the data directory that it now forms.
///
/// # Errors
/// [`StorageError::Io`].
pub fn set_data_aside(
    files: &FileSyncer,
    data_dir: &Path,
) -> Result<Option<PathBuf>, StorageError> {
    let pending = data_dir.join(PENDING);
    if !pending.is_dir() {
        return Ok(None);
    }

    for name in REPLICA_PARTS {
        let from = data_dir.join(name);
        let to = pending.join(name);
        // A part in both places belongs to the new database of an interrupted start.
        if from.exists() && !to.exists() {
            std::fs::rename(&from, &to).map_err(StorageError::io(&from))?;
        }
    }

    files.sync_dir(&pending)?;
    files.sync_dir(data_dir)?;
    Ok(Some(pending))
}

/// Gives the old data its final place, and returns that. `db` is the new database.
///
/// # Errors
/// [`StorageError::Io`].
pub fn keep_old_data(db: &Db) -> Result<PathBuf, StorageError> {
    let replaced = db.data_dir().join(REPLACED);
    db.files().make_dir(&replaced)?;
    let mut number = 1;
    while replaced.join(number.to_string()).exists() {
        number += 1;
    }

    let kept = replaced.join(number.to_string());
    std::fs::rename(db.data_dir().join(PENDING), &kept).map_err(StorageError::io(&kept))?;
    db.files().sync_dir(&replaced)?;
    db.files().sync_dir(db.data_dir())?;
    Ok(kept)
}
