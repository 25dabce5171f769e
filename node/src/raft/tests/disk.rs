//! A disk that fails or fills up, and work that takes long.

use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine};
use tempfile::TempDir;
use tokio::sync::Notify;

use super::cluster::{Cluster, soon};
use super::store::{apply, entry, open};
use super::{Counter, add, number};
use crate::raft::log_store::LogStore;
use crate::raft::state_machine::{StateMachineStore, StateReader};
use crate::raft::{ApplyOutput, StateMachine, RaftRole, WriteSet};
use crate::storage::{Db, RocksStorage};

#[tokio::test]
async fn a_full_disk_only_puts_a_snapshot_off() {
    let dir = TempDir::new().unwrap();
    let (db, mut machine) = open(dir.path());
    apply(&db, &mut machine, 0..20, "a").await;
    let files = || {
        std::fs::read_dir(dir.path().join("snapshots"))
            .unwrap()
            .count()
    };
    let fill = |attempt| {
        let name = dir
            .path()
            .join(format!("snapshots/1-incoming-{attempt}.tmp"));
        std::os::unix::fs::symlink("/dev/full", name).unwrap();
    };

    fill(0);
    let mut builder = machine.try_create_snapshot_builder(false).await.unwrap();
    let nothing = builder.build_snapshot().await.unwrap();
    assert_eq!(nothing.meta.last_log_id, None);
    assert_eq!(files(), 0, "nothing is left of it");
    assert!(machine.get_current_snapshot().await.unwrap().is_none());

    // One that must be there is an error.
    fill(1);
    let mut builder = machine.try_create_snapshot_builder(true).await.unwrap();
    builder.build_snapshot().await.unwrap_err();

    let mut builder = machine.try_create_snapshot_builder(false).await.unwrap();
    let snapshot = builder.build_snapshot().await.unwrap();
    assert_eq!(snapshot.meta.last_log_id.unwrap().index, 19);
    assert_eq!(files(), 1);
}

#[tokio::test]
async fn a_node_goes_on_with_a_disk_too_full_for_a_snapshot() {
    let cluster = Cluster::new(1).await;
    cluster.propose(&add("a", 1)).await;
    let dir = cluster.config(1).data_dir.join("snapshots");
    let full = dir.join("1-incoming-0.tmp");
    std::os::unix::fs::symlink("/dev/full", &full).unwrap();
    // A snapshot is due every hundred entries: the first fails, the next ones do not.
    for sum in 2..=350 {
        let (_, reply) = cluster.propose(&add("a", 1)).await;
        assert_eq!(number(&reply), sum);
    }
    cluster
        .until(1, "a later snapshot is written", |s| s.snapshot > 150)
        .await;
    assert!(
        full.symlink_metadata().is_err(),
        "nothing is left of the first"
    );
    cluster.end().await;
}

#[tokio::test]
async fn a_state_that_cannot_be_written_ends_for_good() {
    let dir = TempDir::new().unwrap();
    let (db, mut machine) = open(dir.path());
    apply(&db, &mut machine, 0..20, "a").await;
    let reader = machine.reader();
    let before = reader.last_applied();
    break_disk(&db, dir.path());

    // So many that the state must be written.
    let mut next = async |indexes: Range<u64>| {
        let entries = indexes.map(|index| Ok((entry(1, index, "a"), None)));
        let entries = futures::stream::iter(entries.collect::<Vec<_>>());
        machine.apply(entries).await.unwrap_err().to_string()
    };
    let first = next(20..1_000).await;
    assert!(first.contains("/db"), "{first}");
    assert_eq!(reader.failure(), Some(&*first));
    let second = next(1_000..1_001).await;
    assert!(second.contains(&first), "{second}");
    assert_eq!(reader.last_applied(), before, "nothing is told of it");
}

#[tokio::test]
async fn what_the_state_on_disk_is_behind_is_carried_out_again() {
    let dir = TempDir::new().unwrap();
    let (db, mut machine) = open(dir.path());
    apply(&db, &mut machine, 0..2_000, "a").await;
    let reader = machine.reader();
    let hash = reader.state_hash();
    let all: Vec<_> = (1..2_000).map(|index| kept(&reader, index)).collect();
    drop((machine, reader, db));

    let (db, mut machine) = open(dir.path());
    let (applied, _) = machine.applied_state().await.unwrap();
    let from = applied.unwrap().index + 1;
    assert!((1_000..2_000).contains(&from), "some is behind: {from}");
    assert_ne!(machine.reader().state_hash(), hash);
    assert_eq!(kept(&machine.reader(), 1_999), None);
    let log = LogStore::new(db.clone(), 1);
    let mut entries = Vec::new();
    log.visit_entries(from, 1_999, &mut |entry, _| {
        entries.push(Ok((entry, None)));
        true
    })
    .unwrap();
    machine.apply(futures::stream::iter(entries)).await.unwrap();
    let reader = machine.reader();
    assert_eq!(reader.state_hash(), hash);
    let again: Vec<_> = (1..2_000).map(|index| kept(&reader, index)).collect();
    assert_eq!(again, all);
    assert!(all.iter().all(Option::is_some));
}

/// What the history says of the command at an index.
fn kept(reader: &StateReader, index: u64) -> Option<Vec<u8>> {
    reader.read_history(&index.to_be_bytes()).unwrap()
}

#[tokio::test]
async fn members_are_on_disk_as_soon_as_they_are_applied() {
    let dir = TempDir::new().unwrap();
    let (db, mut machine) = open(dir.path());
    apply(&db, &mut machine, 0..3, "a").await;
    drop((machine, db));
    let (_, machine) = open(dir.path());
    assert_eq!(machine.reader().members().len(), 1);
}

#[tokio::test]
async fn a_node_whose_disk_fails_is_seen_as_stopped() {
    let mut cluster = Cluster::new(1).await;
    cluster.propose(&add("a", 1)).await;
    let dir = cluster.config(1).data_dir;
    std::fs::remove_dir_all(dir.join("db")).unwrap();
    // Until RocksDB wants a new file.
    let big = add(&"n".repeat(4 << 20), 1);
    soon("the node stops", async {
        while cluster.group(1).propose(big.clone()).await.is_ok() {}
    })
    .await;
    cluster
        .until(1, "the failure is told", |s| {
            s.role == RaftRole::Stopped && s.failure.is_some()
        })
        .await;
    cluster.kill(1).await;
}

/// Makes RocksDB fail for good: it cannot make the file it must write.
fn break_disk(db: &Db, dir: &std::path::Path) {
    std::fs::remove_dir_all(dir.join("db")).unwrap();
    db.flush_memtables().unwrap_err();
}

/// A machine whose state says how far it has seen, as `says` has it.
struct Knowing {
    counter: Counter,
    says: u64,
}

impl StateMachine for Knowing {
    fn apply(&mut self, index: u64, command: &[u8]) -> ApplyOutput {
        self.counter.apply(index, command)
    }

    fn take_changes(&mut self) -> WriteSet {
        self.counter.take_changes()
    }

    fn restore(&mut self, entries: Vec<(Vec<u8>, Vec<u8>)>) -> Result<(), String> {
        self.counter.restore(entries)
    }

    fn last_index(&self) -> Option<u64> {
        Some(self.says)
    }

    fn state_hash(&mut self) -> u64 {
        self.counter.state_hash()
    }
}

#[tokio::test]
async fn a_state_that_does_not_stand_where_it_is_said_to_is_refused() {
    let dir = TempDir::new().unwrap();
    let (db, mut machine) = open(dir.path());
    apply(&db, &mut machine, 0..20, "a").await;
    machine.flush_state().unwrap();
    drop(machine);
    let open_saying = |says| {
        let counter = Counter::default();
        let machine = Box::new(Knowing { counter, says });
        StateMachineStore::open(db.clone(), 1, dir.path().join("snapshots"), machine)
    };
    for says in [0, 18, 20] {
        let error = open_saying(says).err().unwrap().to_string();
        assert!(error.contains("applied index is 19"), "{error}");
    }
    open_saying(19).unwrap();
}

/// Says that it is at work, and then is until it is told to end.
struct Slow {
    counter: Counter,
    begun: Arc<Notify>,
    end: Receiver<()>,
}

impl StateMachine for Slow {
    fn apply(&mut self, index: u64, command: &[u8]) -> ApplyOutput {
        self.begun.notify_one();
        let _ = self.end.recv();
        self.counter.apply(index, command)
    }

    fn take_changes(&mut self) -> WriteSet {
        self.counter.take_changes()
    }

    fn restore(&mut self, entries: Vec<(Vec<u8>, Vec<u8>)>) -> Result<(), String> {
        self.counter.restore(entries)
    }

    fn state_hash(&mut self) -> u64 {
        self.counter.state_hash()
    }
}

fn slow(dir: &std::path::Path) -> (StateMachineStore, Arc<Notify>, Sender<()>) {
    let (end_it, end) = channel();
    let begun = Arc::new(Notify::new());
    let machine = Slow {
        counter: Counter::default(),
        begun: begun.clone(),
        end,
    };
    let db = Db::open(&RocksStorage, dir).unwrap();
    let machine = StateMachineStore::open(db, 1, dir.join("snapshots"), Box::new(machine)).unwrap();
    (machine, begun, end_it)
}

#[test]
fn a_long_apply_keeps_nobody_waiting() {
    let dir = TempDir::new().unwrap();
    let (mut machine, begun, end_it) = slow(dir.path());
    let reader = machine.reader();
    let empty = reader.state_hash();
    // One thread for everything: it must be given up while the machine works.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_time()
        .build()
        .unwrap();
    let applied = runtime.spawn(async move {
        let entries = (0..3).map(|index| Ok((entry(1, index, "a"), None)));
        let entries = futures::stream::iter(entries.collect::<Vec<_>>());
        machine.apply(entries).await.unwrap();
        machine
    });
    let seen = runtime.spawn(async move {
        begun.notified().await;
        (reader.last_applied(), reader.sync_applied().await, reader)
    });
    let seen = runtime.block_on(async { soon("somebody else gets a turn", seen).await });
    let (before, durable, reader) = seen.unwrap();
    assert_eq!((before, durable), (None, None));
    drop(end_it);
    let machine = runtime.block_on(applied).unwrap();
    assert_eq!(reader.state_hash().0, 2);
    assert_ne!(reader.state_hash().1, empty.1);
    drop(machine);
}
