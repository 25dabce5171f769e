//! Tests that a foreign or incomplete database is neither used nor treated as new.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use meridian_proto::log::v1 as pb;
use tempfile::TempDir;

use super::{identity, put_vote, term};
use crate::Batch;
use crate::Db;
use crate::FileSyncer;
use crate::RESTORE_MARKER;
use crate::RocksStorage;
use crate::StorageError;
use crate::identity::DirectoryState;
use crate::keys::{self, MetaKey};
use crate::record;
use crate::rocks::create_foreign_db;

fn own_identity() -> pb::Identity {
    identity("blue", 1)
}

/// A claimed directory with a vote in it.
fn claimed_dir() -> TempDir {
    let dir = TempDir::new().unwrap();
    let db = Db::open(&RocksStorage, dir.path()).unwrap();
    db.claim(&own_identity()).unwrap();
    put_vote(&db, 3);
    dir
}

fn open_error(dir: &Path) -> StorageError {
    let db = Db::open(&RocksStorage, dir).and_then(|db| db.claim(&own_identity()));
    db.expect_err("the directory is not to be trusted")
}

fn content(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let files = std::fs::read_dir(dir).unwrap().map(|file| file.unwrap());
    files
        .filter(|file| file.path().is_file())
        .map(|file| {
            let name = file.file_name().into_string().unwrap();
            (name, std::fs::read(file.path()).unwrap())
        })
        .collect()
}

#[test]
fn rejects_unknown_files() {
    let dir = TempDir::new().unwrap();
    std::fs::write(dir.path().join("letters.txt"), "dear").unwrap();
    let text = open_error(dir.path()).to_string();
    assert!(text.contains("letters.txt"), "{text}");
    assert!(!dir.path().join("db").exists(), "nothing is changed");
}

#[test]
fn lost_database_is_not_recreated() {
    let dir = claimed_dir();
    std::fs::remove_dir_all(dir.path().join("db")).unwrap();
    for _ in 0..2 {
        let error = open_error(dir.path());
        assert!(matches!(error, StorageError::Lost { .. }), "{error}");
        assert!(error.to_string().contains("IDENTITY"), "{error}");
    }
}

#[test]
fn lost_database_is_not_recreated_beside_snapshots() {
    let dir = TempDir::new().unwrap();
    std::fs::create_dir_all(dir.path().join("snapshots")).unwrap();
    std::fs::write(dir.path().join("snapshots/1-1.snap"), b"x").unwrap();
    let error = open_error(dir.path());
    assert!(matches!(error, StorageError::Lost { .. }), "{error}");
}

#[test]
fn rejects_an_incomplete_database() {
    for part in ["db/CURRENT", "synced", "IDENTITY"] {
        let dir = claimed_dir();
        std::fs::remove_file(dir.path().join(part)).unwrap();
        let error = open_error(dir.path());
        assert!(matches!(error, StorageError::Incomplete { .. }), "{error}");
        let name = part.trim_start_matches("db/");
        assert!(error.to_string().contains(name), "{error}");
    }
}

#[test]
fn a_damaged_file_beside_the_database_is_named() {
    for name in ["synced", "IDENTITY"] {
        let dir = claimed_dir();
        let path = dir.path().join(name);
        let mut bytes = std::fs::read(&path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        std::fs::write(&path, bytes).unwrap();
        let error = open_error(dir.path());
        assert!(matches!(error, StorageError::Corrupt { .. }), "{error}");
        assert!(error.to_string().contains(name), "{error}");
    }
}

#[test]
fn missing_wal_is_corruption() {
    let dir = claimed_dir();
    for file in std::fs::read_dir(dir.path().join("db")).unwrap() {
        let path = file.unwrap().path();
        if path.extension().is_some_and(|e| e == "log") {
            std::fs::remove_file(path).unwrap();
        }
    }
    let error = open_error(dir.path());
    assert!(matches!(error, StorageError::Corrupt { .. }), "{error}");
}

#[test]
fn another_programs_database_is_left_as_it_is() {
    let dir = TempDir::new().unwrap();
    let db = dir.path().join("db");
    create_foreign_db(&db);
    let before = content(&db);
    let error = open_error(dir.path());
    assert!(
        matches!(error, StorageError::NotADatabase { .. }),
        "{error}"
    );
    assert_eq!(content(&db), before);
    assert_eq!(content(dir.path()), BTreeMap::new());

    let dir = claimed_dir();
    let db = dir.path().join("db");
    std::fs::remove_dir_all(&db).unwrap();
    create_foreign_db(&db);
    let before = content(&db);
    let error = open_error(dir.path());
    assert!(
        matches!(error, StorageError::NotADatabase { .. }),
        "{error}"
    );
    assert_eq!(content(&db), before);
}

#[test]
fn reports_an_interrupted_restore() {
    let dir = TempDir::new().unwrap();
    std::fs::write(dir.path().join(RESTORE_MARKER), "").unwrap();
    let error = open_error(dir.path());
    assert!(
        matches!(error, StorageError::RestoreInterrupted { .. }),
        "{error}"
    );
}

#[test]
fn rejects_a_missing_identity_record() {
    let dir = claimed_dir();
    let db = Db::open(&RocksStorage, dir.path()).unwrap();
    let mut batch = Batch::default();
    batch.delete(keys::META, MetaKey::Identity.key(1));
    db.write(batch).unwrap();
    drop(db);
    let error = open_error(dir.path());
    assert!(matches!(error, StorageError::Incomplete { .. }), "{error}");
    assert!(error.to_string().contains("identity record"), "{error}");
}

#[test]
fn a_crash_while_a_directory_is_made_does_no_harm() {
    // Before the database was there.
    let dir = TempDir::new().unwrap();
    crate::identity::write_owner(&FileSyncer::default(), dir.path(), None).unwrap();
    let db = Db::open(&RocksStorage, dir.path()).unwrap();
    db.claim(&own_identity()).unwrap();
    put_vote(&db, 3);
    drop(db);
    // Between the record in the database and the file beside it.
    crate::identity::write_owner(&FileSyncer::default(), dir.path(), None).unwrap();
    std::fs::write(dir.path().join("IDENTITY.tmp"), b"half").unwrap();
    let db = Db::open(&RocksStorage, dir.path()).unwrap();
    db.claim(&own_identity()).unwrap();
    assert_eq!(term(&db), Some(3));
    drop(db);
    let state = crate::identity::read_state(dir.path()).unwrap();
    assert_eq!(state, DirectoryState::Claimed(own_identity()));
}

#[test]
fn rejects_a_directory_of_a_newer_format() {
    let dir = claimed_dir();
    let path = dir.path().join("IDENTITY");
    let bytes = record::seal_as(record::FORMAT + 1, b"IDENTITY", b"");
    std::fs::write(&path, bytes).unwrap();

    let error = Db::open(&RocksStorage, dir.path())
        .err()
        .expect("it is refused");
    assert!(matches!(error, StorageError::NewerFormat { .. }), "{error}");
}

#[test]
fn new_and_existing_directories_are_private() {
    let existing = TempDir::new().unwrap();
    std::fs::set_permissions(existing.path(), Permissions::from_mode(0o755)).unwrap();
    let parent = TempDir::new().unwrap();

    for data in [existing.path(), &parent.path().join("new")] {
        let db = Db::open(&RocksStorage, data).unwrap();
        db.files().make_dir(&data.join("snapshots")).unwrap();

        for folder in ["", "db", "snapshots"] {
            let mode = data.join(folder).metadata().unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o700, "{folder} in {}", data.display());
        }
    }
}
