//! Counts the work of this process.

use std::alloc::System;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use meridian_report_store::test_util::SQL_STATEMENTS;
use meridian_runtime::blocking::BLOCKING_CALLS;
use meridian_sim::net::SimNetwork;
use meridian_storage::{
    Batch, BatchOp, Engine, EngineError, FileSyncer, MemoryStorage, RawRecord, ReadView, Records,
    Storage, StorageError, SyncLatency,
};
use stats_alloc::StatsAlloc;

#[global_allocator]
static ALLOCATOR: StatsAlloc<System> = StatsAlloc::system();

/// The allocations of the simulated disks' writes, which say nothing about a real node.
static DISK_ALLOCATIONS: AtomicU64 = AtomicU64::new(0);
/// Puts and deletes.
static PUTS: AtomicU64 = AtomicU64::new(0);
/// The bytes of the puts' keys and values.
static PUT_BYTES: AtomicU64 = AtomicU64::new(0);
static GETS: AtomicU64 = AtomicU64::new(0);
static SEEKS: AtomicU64 = AtomicU64::new(0);
static FSYNCS: AtomicU64 = AtomicU64::new(0);

/// The value of each counter, by name.
pub type WorkCounts = BTreeMap<&'static str, u64>;

/// Returns the counts since the start of the process.
pub fn read_counts(network: &SimNetwork) -> WorkCounts {
    let allocations = count_allocations() - DISK_ALLOCATIONS.load(Relaxed);

    WorkCounts::from([
        ("allocations", allocations),
        ("blocking_calls", BLOCKING_CALLS.load(Relaxed)),
        ("peer_packets", network.peer_packets()),
        ("sql_statements", SQL_STATEMENTS.load(Relaxed)),
        ("storage_fsyncs", FSYNCS.load(Relaxed)),
        ("storage_gets", GETS.load(Relaxed)),
        ("storage_put_bytes", PUT_BYTES.load(Relaxed)),
        ("storage_puts", PUTS.load(Relaxed)),
        ("storage_seeks", SEEKS.load(Relaxed)),
    ])
}

/// Subtracts each count of `part` from that of `total`.
pub fn subtract_counts(total: &WorkCounts, part: &WorkCounts) -> WorkCounts {
    let differences = total
        .iter()
        .map(|(name, count)| (*name, count.saturating_sub(part[name])));
    differences.collect()
}

fn count_allocations() -> u64 {
    let stats = ALLOCATOR.stats();
    (stats.allocations + stats.reallocations) as u64
}

fn ignore_allocations<T>(work: impl FnOnce() -> T) -> T {
    let before = count_allocations();
    let result = work();
    DISK_ALLOCATIONS.fetch_add(count_allocations() - before, Relaxed);
    result
}

/// A simulated disk that counts the calls of its engines.
pub struct CountedStorage(pub MemoryStorage);

impl Storage for CountedStorage {
    fn open(&self, dir: &Path, create: bool) -> Result<Arc<dyn Engine>, StorageError> {
        Ok(Arc::new(CountedEngine(self.0.open(dir, create)?)))
    }

    fn has_data(&self, dir: &Path) -> bool {
        self.0.has_data(dir)
    }

    fn families(&self, dir: &Path) -> Option<BTreeSet<String>> {
        self.0.families(dir)
    }

    fn missing_file(&self, dir: &Path) -> Option<&'static str> {
        self.0.missing_file(dir)
    }

    fn wal_files(&self, dir: &Path) -> Result<Vec<String>, StorageError> {
        self.0.wal_files(dir)
    }

    fn sync_latency(&self) -> Option<SyncLatency> {
        self.0.sync_latency()
    }

    fn files(&self) -> FileSyncer {
        self.0.files()
    }
}

struct CountedEngine(Arc<dyn Engine>);

impl Engine for CountedEngine {
    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        for operation in ignore_allocations(|| batch.clone().into_ops()) {
            PUTS.fetch_add(1, Relaxed);
            if let BatchOp::Put { key, value, .. } = operation {
                PUT_BYTES.fetch_add((key.len() + value.len()) as u64, Relaxed);
            }
        }

        ignore_allocations(|| self.0.write(batch))
    }

    fn get(&self, family: &str, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        GETS.fetch_add(1, Relaxed);
        self.0.get(family, key)
    }

    fn range(&self, family: &str, from: &[u8], to: &[u8]) -> Records<'_> {
        SEEKS.fetch_add(1, Relaxed);
        self.0.range(family, from, to)
    }

    fn last(&self, family: &str, from: &[u8], to: &[u8]) -> Result<Option<RawRecord>, EngineError> {
        SEEKS.fetch_add(1, Relaxed);
        self.0.last(family, from, to)
    }

    fn view(&self) -> Box<dyn ReadView + '_> {
        Box::new(CountedView(self.0.view()))
    }

    fn sync(&self) -> Result<(), EngineError> {
        FSYNCS.fetch_add(1, Relaxed);
        ignore_allocations(|| self.0.sync())
    }

    fn flush_to_os(&self) -> Result<(), EngineError> {
        self.0.flush_to_os()
    }

    fn sequence(&self) -> u64 {
        self.0.sequence()
    }

    fn flush_memtables(&self) -> Result<(), EngineError> {
        self.0.flush_memtables()
    }
}

struct CountedView<'a>(Box<dyn ReadView + 'a>);

impl ReadView for CountedView<'_> {
    fn get(&self, family: &str, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        GETS.fetch_add(1, Relaxed);
        self.0.get(family, key)
    }

    fn range(&self, family: &str, from: &[u8], to: &[u8]) -> Records<'_> {
        SEEKS.fetch_add(1, Relaxed);
        self.0.range(family, from, to)
    }
}
