//! Tests that a damaged log is detected at startup.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use meridian_storage::{Batch, Db, RocksStorage, StorageError, keys};
use openraft::RaftLogReader;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use tempfile::TempDir;

use super::cluster::RaftTestCluster;
use super::store::{append, append_and_apply, entry, open_store, try_open};
use super::{Counter, add_command};
use crate::RaftGroup;
use crate::StartError;
use crate::log_store::LogStore;
use crate::types::{LogId, Vote};

/// A node with entries 0 to 20, the first 15 of them applied, those up to `purged` deleted.
async fn create_node(dir: &Path, purged: Option<u64>) {
    let (db, mut machine) = open_store(dir);
    append_and_apply(&db, &mut machine, 0..15, "a").await;
    machine.flush_state().unwrap();
    append(&db, (15..=20).map(|index| entry(2, index, "a"))).await;
    if let Some(purged) = purged {
        let mut log = LogStore::new(db, 1);
        log.purge(LogId::new(1.into(), purged)).await.unwrap();
    }
}

fn delete(db: &Db, index: u64) {
    let mut batch = Batch::default();
    batch.delete(keys::LOG, keys::log(1, index));
    db.write(batch).unwrap();
}

/// Returns the startup error after `damage`.
async fn startup_error(purged: Option<u64>, damage: impl AsyncFnOnce(Arc<Db>)) -> String {
    let dir = TempDir::new().unwrap();
    create_node(dir.path(), purged).await;
    damage(Db::open(&RocksStorage, dir.path()).unwrap()).await;
    let error = try_open(dir.path()).err().unwrap().to_string();
    assert!(
        error.contains("corrupt") && error.contains("/db"),
        "{error}"
    );
    error
}

#[tokio::test]
async fn rejects_a_log_with_a_gap() {
    for (purged, hole) in [(None, 0), (None, 7), (Some(5), 6), (Some(5), 12)] {
        let error = startup_error(purged, async |db| delete(&db, hole)).await;
        assert!(
            error.contains(&format!("entry {hole} is missing")),
            "{error}"
        );
    }
}

#[tokio::test]
async fn rejects_a_damaged_entry_at_any_index() {
    for index in [0, 9, 20] {
        let error = startup_error(None, async |db| {
            let key = keys::log(1, index);
            let found = db.range(keys::LOG, &key, &keys::log_end(1)).next();
            let mut value = found.unwrap().unwrap().1;
            *value.last_mut().unwrap() ^= 1;
            let mut batch = Batch::default();
            batch.put(keys::LOG, key, value);
            db.write(batch).unwrap();
        })
        .await;
        assert!(error.contains("a log entry"), "{error}");
    }
}

#[tokio::test]
async fn rejects_an_inconsistent_log() {
    let error = startup_error(None, async |db| append(&db, [entry(1, 20, "a")]).await).await;
    assert!(error.contains("earlier term"), "{error}");
    // The last entry applied is another one in the log.
    let error = startup_error(None, async |db| append(&db, [entry(2, 14, "a")]).await).await;
    assert!(error.contains("not the one"), "{error}");
    // The log ends before the state.
    let error = startup_error(None, async |db| (12..=20).for_each(|i| delete(&db, i))).await;
    assert!(error.contains("ends at 11"), "{error}");
    // The log begins after the state.
    let error = startup_error(Some(5), async |db| {
        let id = LogId::new(2.into(), 17);
        LogStore::new(db, 1).purge(id).await.unwrap();
    })
    .await;
    assert!(error.contains("applied index is 14"), "{error}");
}

#[tokio::test]
async fn read_fails_on_a_gap_at_range_start() {
    let dir = TempDir::new().unwrap();
    create_node(dir.path(), Some(5)).await;
    let (db, _machine) = open_store(dir.path());
    let mut log = LogStore::new(db.clone(), 1);
    // Purged entries do not count as missing.
    let entries = log.try_get_log_entries(0..9).await.unwrap();
    assert_eq!(entries.first().unwrap().log_id.index, 6);
    delete(&db, 8);
    for range in [8..12, 7..12] {
        let error = log.try_get_log_entries(range).await.unwrap_err();
        assert!(error.to_string().contains("missing"), "{error}");
    }
    let entries = log.try_get_log_entries(9..12).await.unwrap();
    assert_eq!(entries.len(), 3);
}

#[tokio::test]
async fn limited_read_respects_the_byte_limit() {
    let dir = TempDir::new().unwrap();
    let (db, _machine) = open_store(dir.path());
    let name = "n".repeat(100 << 10);
    append(&db, (0..=9).map(|index| entry(1, index, &name))).await;
    let huge = "n".repeat(1 << 20);
    append(&db, (10..=11).map(|index| entry(1, index, &huge))).await;
    let mut log = LogStore::new(db, 1);
    // The first one names the members, and is short.
    assert_eq!(log.limited_get_log_entries(0, 12).await.unwrap().len(), 3);
    assert_eq!(log.limited_get_log_entries(1, 12).await.unwrap().len(), 2);
    let one = log.limited_get_log_entries(10, 12).await.unwrap();
    assert_eq!(one.len(), 1, "an oversized entry is read alone");
}

/// The one write-ahead log of a database.
fn wal(dir: &Path) -> PathBuf {
    let files = std::fs::read_dir(dir.join("db")).unwrap();
    let logs = files.map(|file| file.unwrap().path());
    let mut logs = logs.filter(|path| path.extension().is_some_and(|e| e == "log"));
    logs.next().unwrap()
}

#[tokio::test]
async fn a_node_with_a_damaged_log_does_not_start() {
    let mut cluster = RaftTestCluster::new(1).await;
    for _ in 0..20 {
        cluster.propose(&add_command("a", 1)).await;
    }
    cluster.kill(1).await;
    let config = cluster.config(1);
    let path = wal(&config.data_dir);
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(path, bytes).unwrap();
    let started = RaftGroup::start(config, Counter::default()).await;
    let error = started.err().unwrap();
    assert!(
        matches!(
            &error,
            StartError::Damaged {
                damage: StorageError::Corrupt { .. },
                ..
            }
        ),
        "{error}"
    );
    assert!(error.to_string().contains("write-ahead log"), "{error}");
}

#[tokio::test]
async fn torn_log_tail_keeps_synced_entries() {
    let source = TempDir::new().unwrap();
    let (db, mut machine) = open_store(source.path());
    let vote = Vote::new(3, 1);
    LogStore::new(db.clone(), 1).save_vote(&vote).await.unwrap();
    append_and_apply(&db, &mut machine, 0..11, "a").await;
    machine.flush_state().unwrap();
    db.wait_synced().await.unwrap();
    let number = std::fs::read(source.path().join("synced")).unwrap();
    let synced = std::fs::read(wal(source.path())).unwrap().len();
    for index in 11..21 {
        append_and_apply(&db, &mut machine, index..index + 1, "a").await;
        machine.flush_state().unwrap();
    }
    db.wait_synced().await.unwrap();

    // As a power loss would leave it: the end of the log written in part or not at all.
    let whole = std::fs::read(wal(source.path())).unwrap();
    let open_torn = async |bytes: &[u8]| {
        let dir = TempDir::new().unwrap();
        std::fs::create_dir(dir.path().join("db")).unwrap();
        for file in std::fs::read_dir(source.path().join("db")).unwrap() {
            let file = file.unwrap();
            std::fs::copy(file.path(), dir.path().join("db").join(file.file_name())).unwrap();
        }
        let identity = source.path().join("IDENTITY");
        std::fs::copy(identity, dir.path().join("IDENTITY")).unwrap();
        std::fs::write(dir.path().join("synced"), &number).unwrap();
        std::fs::write(wal(dir.path()), bytes).unwrap();
        let (db, mut machine) = open_store(dir.path());
        let mut log = LogStore::new(db, 1);
        assert_eq!(log.read_vote().await.unwrap(), Some(vote));
        let last = log.get_log_state().await.unwrap().last_log_id.unwrap();
        let entries = log.try_get_log_entries(..).await.unwrap();
        assert_eq!(entries.len() as u64, last.index + 1);
        let (applied, _) = machine.applied_state().await.unwrap();
        assert!(applied.unwrap().index >= 10 && applied <= Some(last));
        last.index
    };
    assert_eq!(open_torn(&whole).await, 20);
    let mut ends = std::collections::BTreeSet::new();
    for cut in (synced..whole.len()).step_by(149) {
        let mut bytes = whole[..cut].to_vec();
        ends.insert(open_torn(&bytes).await);
        bytes.resize(whole.len(), 0);
        open_torn(&bytes).await;
        let mut bytes = whole.clone();
        bytes[cut..].iter_mut().for_each(|byte| *byte ^= 0x5a);
        open_torn(&bytes).await;
    }
    assert_eq!(ends.first(), Some(&10));
    assert!(ends.len() > 5, "{ends:?}");
}
