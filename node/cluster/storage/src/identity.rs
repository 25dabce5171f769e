//! The `IDENTITY` file records that a data directory must hold a database, and its owner.
//!
//! The database records its owner too, but it can be lost, partly copied or replaced. It must not
//! then pass as new, because a node that forgot its vote may vote twice. So the file is written
//! before the database is created, and updated with the owner afterwards.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Write};
use std::path::Path;

use meridian_proto::log::v1 as pb;
use prost::Message;

use crate::engine::Storage;
use crate::error::StorageError;
use crate::files::FileSyncer;
use crate::snapshot::{TEMP_EXTENSION, TempFile};
use crate::{keys, record, watermark};

/// The file's name in the data directory.
pub(crate) const NAME: &str = "IDENTITY";
/// Name of the marker file that exists until a restore or recovery completes.
pub const RESTORE_MARKER: &str = "RESTORING";
/// The folder that takes the old data of a rebuild until the new database holds the vote.
pub(crate) const PENDING: &str = "rebuilding";
/// The folder that keeps the old data of each rebuild for analysis.
pub(crate) const REPLACED: &str = "replaced";

/// The state of a data directory.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum DirectoryState {
    /// Nothing is there yet.
    New,
    /// A database is being made in it; nothing in it was ever acknowledged.
    Creating,
    /// It holds the database of this owner.
    Claimed(pb::Identity),
}

/// Returns the directory's state, and rejects content that contradicts it. Writes nothing.
pub(crate) fn check_directory(
    storage: &dyn Storage,
    data_dir: &Path,
) -> Result<DirectoryState, StorageError> {
    reject_unknown_files(data_dir)?;
    let db = data_dir.join("db");
    let state = read_state(data_dir)?;
    let incomplete = |dir: &Path, missing: &'static str| StorageError::Incomplete {
        dir: dir.to_owned(),
        missing,
    };
    let own: BTreeSet<String> = keys::FAMILIES.map(str::to_owned).into();
    match &state {
        DirectoryState::New if storage.has_data(&db) => {
            if storage.families(&db).as_ref() == Some(&own) {
                return Err(incomplete(data_dir, NAME));
            }
            return Err(StorageError::NotADatabase { file: db });
        }
        DirectoryState::New => {
            let snapshots = data_dir.join("snapshots");
            if std::fs::read_dir(&snapshots).is_ok_and(|mut files| files.next().is_some()) {
                return Err(StorageError::Lost {
                    dir: db,
                    left: snapshots,
                });
            }
        }
        DirectoryState::Creating => {
            if storage
                .families(&db)
                .is_some_and(|found| !found.is_subset(&own))
            {
                return Err(StorageError::NotADatabase { file: db });
            }
        }
        DirectoryState::Claimed(_) => {
            if !storage.has_data(&db) {
                return Err(StorageError::Lost {
                    dir: db,
                    left: data_dir.join(NAME),
                });
            }
            if let Some(part) = storage.missing_file(&db) {
                return Err(incomplete(&db, part));
            }
            if !data_dir.join(watermark::NAME).is_file() {
                return Err(incomplete(data_dir, watermark::NAME));
            }
            match storage.families(&db).filter(|found| *found != own) {
                Some(found) if found.is_subset(&own) => {
                    return Err(incomplete(&db, "complete manifest"));
                }
                Some(_) => return Err(StorageError::NotADatabase { file: db }),
                None => {}
            }
        }
    }
    Ok(state)
}

/// Reads the file.
pub(crate) fn read_state(data_dir: &Path) -> Result<DirectoryState, StorageError> {
    let path = data_dir.join(NAME);
    let bytes = match std::fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(DirectoryState::New),
        Err(error) => return Err(StorageError::io(&path)(error)),
    };
    let payload = record::unseal(NAME.as_bytes(), &bytes, || path.display().to_string())?;
    let directory = pb::DataDirectory::decode(payload).map_err(|error| StorageError::Corrupt {
        place: path.display().to_string(),
        what: error.to_string(),
    })?;
    Ok(directory
        .owner
        .map_or(DirectoryState::Creating, DirectoryState::Claimed))
}

/// Durably replaces the file. `owner` is `None` while the database is being created.
pub(crate) fn write_owner(
    files: &FileSyncer,
    data_dir: &Path,
    owner: Option<&pb::Identity>,
) -> Result<(), StorageError> {
    let directory = pb::DataDirectory {
        owner: owner.cloned(),
    };
    let sealed = record::seal(NAME.as_bytes(), &directory.encode_to_vec());
    let temporary = TempFile::new(data_dir.join(NAME).with_extension(TEMP_EXTENSION));
    let temporary = temporary.with_syncer(files.clone());
    let mut file = temporary.create()?;
    file.write_all(&sealed)
        .map_err(StorageError::io(temporary.path()))?;
    temporary.sync(&file)?;
    temporary.rename(&data_dir.join(NAME))
}

/// Rejects a directory with unknown files, which was most likely given by mistake.
fn reject_unknown_files(data_dir: &Path) -> Result<(), StorageError> {
    let Ok(files) = std::fs::read_dir(data_dir) else {
        // The directory is missing or unreadable. Creating the database reports any error.
        return Ok(());
    };
    let unfinished = format!("{NAME}.{TEMP_EXTENSION}");
    // A file system mounted here has a `lost+found` of its own.
    let own = [
        "db",
        "snapshots",
        "archive",
        "acme",
        PENDING,
        REPLACED,
        "reporting",
        NAME,
        &unfinished,
        watermark::NAME,
        "lost+found",
    ];
    for file in files {
        let file = file.map_err(StorageError::io(data_dir))?;
        if file.file_name() == RESTORE_MARKER {
            return Err(StorageError::RestoreInterrupted {
                dir: data_dir.to_owned(),
            });
        }
        if !own.iter().any(|own| file.file_name() == *own) {
            return Err(StorageError::NotADatabase { file: file.path() });
        }
    }
    Ok(())
}
