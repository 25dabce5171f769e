//! The engine of a real node: RocksDB. None of its types are known outside this file.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use meridian_runtime::blocking::run_background;
use meridian_runtime::scratch::find_scratch_dir;
use rocksdb::properties::{
    CUR_SIZE_ALL_MEM_TABLES, ESTIMATE_PENDING_COMPACTION_BYTES, TOTAL_SST_FILES_SIZE,
};
use rocksdb::{
    ColumnFamily, ColumnFamilyDescriptor, DB, DBCompressionType, DBRecoveryMode, Direction, Env,
    IteratorMode, Options, ReadOptions, Snapshot, WriteBatch,
};
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;

use crate::engine::{Batch, BatchOp, Engine, EngineStats, RawRecord, ReadView, Records, Storage};
use crate::error::{EngineError, StorageError};
use crate::keys;

/// Room for the tag, the family and the lengths of one record in a write batch.
const RECORD_OVERHEAD_BYTES: usize = 16;
/// Once the write-ahead log is this long, RocksDB writes its memtables out and starts a new one.
const WAL_BYTES_MAX: u64 = 512 << 20;
/// Memory of one family's memtable before it is written out.
const MEMTABLE_BYTES: usize = 32 << 20;
/// Tables go to the disk in steps of this size. A whole table at once would delay the log's fsyncs.
const WRITEBACK_BYTES: u64 = 1 << 20;
/// Size at which RocksDB rotates its own diagnostic log. By default, only a restart rotates it.
const INFO_LOG_BYTES_MAX: usize = 1 << 20;
/// The file that says which files make up the database.
const CURRENT: &str = "CURRENT";
/// Starts the name of a manifest, which lists the tables.
const MANIFEST_PREFIX: &str = "MANIFEST-";
/// The file that a process locks while it has the database open for writing.
const LOCK: &str = "LOCK";
/// The file with the database's random id.
const IDENTITY: &str = "IDENTITY";
/// The property that reports a family's write slowdowns and stops, as text.
const STALLS: &str = "rocksdb.cf-write-stall-stats";
/// A family every RocksDB has; nothing is kept in it.
const DEFAULT: &str = "default";

/// Databases of RocksDB, in directories of the file system.
#[derive(Debug, Clone, Copy, Default)]
pub struct RocksStorage;

impl Storage for RocksStorage {
    fn open(&self, dir: &Path, create: bool) -> Result<Arc<dyn Engine>, StorageError> {
        start_background_threads();

        let families = keys::FAMILIES.map(|name| {
            let mut options = Options::default();
            options.set_write_buffer_size(MEMTABLE_BYTES);
            // Room to go on writing while memtables are written out: writers must not stall.
            options.set_max_write_buffer_number(4);
            options.set_compression_type(DBCompressionType::Lz4);
            ColumnFamilyDescriptor::new(name, options)
        });
        match DB::open_cf_descriptors(&options(create), dir, families) {
            Ok(db) => Ok(Arc::new(RocksEngine(db))),
            Err(source) => {
                let (text, dir) = (source.to_string(), dir.to_owned());
                Err(
                    if text.contains("lock file") || text.contains("lock hold") {
                        StorageError::Locked { dir }
                    } else if source.kind() == rocksdb::ErrorKind::Corruption {
                        StorageError::Corrupt {
                            place: format!("the database in {}", dir.display()),
                            what: text,
                        }
                    } else {
                        let source = error(source);
                        StorageError::Database { dir, source }
                    },
                )
            }
        }
    }

    fn open_read_only(&self, dir: &Path) -> Result<Arc<dyn Engine>, StorageError> {
        match DB::open_cf_for_read_only(&options(false), dir, keys::FAMILIES, false) {
            Ok(db) => Ok(Arc::new(RocksEngine(db))),
            Err(source) => Err(StorageError::Database {
                dir: dir.to_owned(),
                source: error(source),
            }),
        }
    }

    // The recovery mode ends the write-ahead log at its first damaged record. RocksDB's `repair`
    // is not used, because it skips damaged records and tables, and so leaves unnoticed holes.
    fn open_remains(&self, dir: &Path) -> Result<Arc<dyn Engine>, StorageError> {
        if is_locked(dir) {
            let dir = dir.to_owned();
            return Err(StorageError::Locked { dir });
        }
        if !has_lost_current(dir) {
            return self.open_read_only(dir);
        }

        // RocksDB opens all of its files at once, so the links can go afterwards.
        let scratch = find_scratch_dir();
        let links = tempfile::tempdir_in(&scratch).map_err(StorageError::io(&scratch))?;
        link_with_new_current(dir, links.path()).map_err(StorageError::io(dir))?;
        self.open_read_only(links.path())
    }

    fn has_data(&self, dir: &Path) -> bool {
        std::fs::read_dir(dir).is_ok_and(|mut files| files.next().is_some())
    }

    // Reads two small files, takes no lock and writes nothing.
    fn families(&self, dir: &Path) -> Option<BTreeSet<String>> {
        let listed = DB::list_cf(&Options::default(), dir).ok()?;
        Some(listed.into_iter().filter(|name| name != DEFAULT).collect())
    }

    fn missing_file(&self, dir: &Path) -> Option<&'static str> {
        has_lost_current(dir).then_some("CURRENT file that names a manifest")
    }

    fn wal_files(&self, dir: &Path) -> Result<Vec<String>, StorageError> {
        let mut names = Vec::new();
        for file in std::fs::read_dir(dir).map_err(StorageError::io(dir))? {
            let name = file.map_err(StorageError::io(dir))?.file_name();
            let name = name.to_string_lossy();
            if name.ends_with(".log") {
                names.push(name.into_owned());
            }
        }
        names.sort();
        Ok(names)
    }
}

/// Returns true if another process has the database open for writing.
fn is_locked(dir: &Path) -> bool {
    File::open(dir.join(LOCK)).is_ok_and(|file| {
        let locked = fcntl_lock(&file, FlockOperation::NonBlockingLockShared);
        matches!(locked, Err(Errno::AGAIN | Errno::ACCESS))
    })
}

/// Returns true if `CURRENT` is missing, or names no manifest that exists.
fn has_lost_current(dir: &Path) -> bool {
    match std::fs::read_to_string(dir.join(CURRENT)) {
        Ok(line) => !line
            .strip_suffix('\n')
            .is_some_and(|name| name.starts_with(MANIFEST_PREFIX) && dir.join(name).is_file()),
        Err(error) => error.kind() != ErrorKind::PermissionDenied,
    }
}

/// Fills `links` with links to the files in `dir`, and a `CURRENT` that names the newest manifest.
fn link_with_new_current(dir: &Path, links: &Path) -> io::Result<()> {
    let mut newest = String::new();
    for file in std::fs::read_dir(std::path::absolute(dir)?)? {
        let file = file?;
        let name = file.file_name().to_string_lossy().into_owned();
        if name != CURRENT {
            symlink(file.path(), links.join(&name))?;
        }
        if name.starts_with(MANIFEST_PREFIX) && (name.len(), &name) > (newest.len(), &newest) {
            newest = name;
        }
    }
    std::fs::write(links.join(CURRENT), newest + "\n")
}

/// Starts the process's threads for flushes and compactions, unless they run already.
///
/// All nodes flush together, so this work must yield to clients' calls. The threads
/// inherit their priority. RocksDB itself offers only the lowest, which could starve them.
fn start_background_threads() {
    run_background(|priority| {
        priority.lower();
        // At worst RocksDB starts them itself, at the normal priority.
        if let Ok(mut env) = Env::new() {
            env.set_high_priority_background_threads(1);
            env.set_low_priority_background_threads(1);
        }
    });
}

fn options(create: bool) -> Options {
    let mut options = Options::default();
    options.create_if_missing(create);
    options.create_missing_column_families(create);
    options.set_manual_wal_flush(true);
    // The families share one log; written out together, a crash leaves one prefix of it.
    options.set_atomic_flush(true);
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // A log that was complete and is needed must be there, at its full length.
    options.set_track_and_verify_wals_in_manifest(true);
    options.set_max_total_wal_size(WAL_BYTES_MAX);
    options.set_bytes_per_sync(WRITEBACK_BYTES);
    options.set_paranoid_checks(true);
    options.set_max_log_file_size(INFO_LOG_BYTES_MAX);
    options.set_keep_log_file_num(4);
    options
}

fn error(source: rocksdb::Error) -> EngineError {
    // Damage has many kinds: a flipped version, for example, is "not supported". Of the system's
    // errors, only a missing file and an unreadable sector are damage.
    let is_damage = source.kind() != rocksdb::ErrorKind::IOError
        || ["No such file", "Input/output error"]
            .iter()
            .any(|cause| source.as_ref().contains(cause));

    let mut error = EngineError::new(source);
    error.is_damage = is_damage;
    error
}

struct RocksEngine(DB);

impl RocksEngine {
    /// A column family. All of them are made on opening.
    fn cf(&self, name: &str) -> &ColumnFamily {
        self.0
            .cf_handle(name)
            .expect("every column family is opened with the database")
    }
}

impl Engine for RocksEngine {
    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        let parts = batch.into_ops();
        let bytes = parts.iter().map(|part| match part {
            BatchOp::Put { key, value, .. } => key.len() + value.len() + RECORD_OVERHEAD_BYTES,
            _ => 0,
        });

        let mut writes = WriteBatch::with_capacity_bytes(bytes.sum());
        for part in parts {
            match part {
                BatchOp::Put { family, key, value } => writes.put_cf(self.cf(family), key, value),
                BatchOp::Delete { family, key } => writes.delete_cf(self.cf(family), key),
                BatchOp::DeleteRange { family, from, to } => {
                    writes.delete_range_cf(self.cf(family), from, to);
                }
            }
        }
        self.0.write(writes).map_err(error)
    }

    fn get(&self, family: &str, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        self.0.get_cf(self.cf(family), key).map_err(error)
    }

    fn range(&self, family: &str, from: &[u8], to: &[u8]) -> Records<'_> {
        let mode = IteratorMode::From(from, Direction::Forward);
        let records = self
            .0
            .iterator_cf_opt(self.cf(family), bounds(from, to), mode);
        Box::new(records.map(|item| item.map_err(error)))
    }

    fn last(&self, family: &str, from: &[u8], to: &[u8]) -> Result<Option<RawRecord>, EngineError> {
        self.0
            .iterator_cf_opt(self.cf(family), bounds(from, to), IteratorMode::End)
            .next()
            .transpose()
            .map_err(error)
    }

    fn view(&self) -> Box<dyn ReadView + '_> {
        Box::new(RocksView {
            engine: self,
            snapshot: self.0.snapshot(),
        })
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.0.flush_wal(true).map_err(error)
    }

    fn flush_to_os(&self) -> Result<(), EngineError> {
        self.0.flush_wal(false).map_err(error)
    }

    fn sequence(&self) -> u64 {
        self.0.latest_sequence_number()
    }

    fn stats(&self) -> Option<EngineStats> {
        let (mut sum, db) = (EngineStats::default(), &self.0);
        for name in keys::FAMILIES {
            let family = self.cf(name);
            let number = |property| db.property_int_value_cf(family, property).ok().flatten();
            let number = |property| number(property).unwrap_or(0);
            sum.table_bytes += number(TOTAL_SST_FILES_SIZE);
            sum.memory_bytes += number(CUR_SIZE_ALL_MEM_TABLES);
            sum.compaction_bytes += number(ESTIMATE_PENDING_COMPACTION_BYTES);
            let stalls = db.property_value_cf(family, STALLS).ok().flatten();
            let stalls = stalls.unwrap_or_default();
            sum.delays += parse_counter(&stalls, "total-delays");
            sum.stops += parse_counter(&stalls, "total-stops");
        }
        let files = std::fs::read_dir(db.path()).into_iter().flatten().flatten();
        let logs = files.filter(|file| file.file_name().as_encoded_bytes().ends_with(b".log"));
        sum.log_bytes = logs
            .filter_map(|file| Some(file.metadata().ok()?.len()))
            .sum();
        Some(sum)
    }

    fn list_probe_files(&self) -> Vec<PathBuf> {
        Vec::from([CURRENT, IDENTITY].map(|name| self.0.path().join(name)))
    }

    fn find_permanent_file(&self) -> Option<PathBuf> {
        Some(self.0.path().join(IDENTITY))
    }

    fn compact_tables(&self) -> Result<(), EngineError> {
        // Flushing also deletes the old write-ahead logs.
        self.flush_memtables()?;
        let mut options = rocksdb::CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(rocksdb::BottommostLevelCompaction::ForceOptimized);
        for name in keys::FAMILIES {
            self.0
                .compact_range_cf_opt(self.cf(name), None::<&[u8]>, None::<&[u8]>, &options);
        }
        // The binding drops a compaction's result. A failed one makes the next flush fail.
        self.flush_memtables()
    }

    fn flush_memtables(&self) -> Result<(), EngineError> {
        let families = keys::FAMILIES.map(|name| self.cf(name));
        self.0
            .flush_cfs_opt(&families, &rocksdb::FlushOptions::default())
            .map_err(error)
    }
}

/// Parses a counter from a line such as `Write Stall (count): total-delays: 0, total-stops: 0`.
/// Returns 0 if it is absent.
fn parse_counter(line: &str, name: &str) -> u64 {
    let parts = line.split([',', '\n']).map(str::trim);
    let mut values = parts.filter_map(|part| part.strip_prefix(name)?.strip_prefix(':'));
    values
        .next()
        .and_then(|value| value.trim().parse().ok())
        .unwrap_or(0)
}

struct RocksView<'a> {
    engine: &'a RocksEngine,
    snapshot: Snapshot<'a>,
}

impl ReadView for RocksView<'_> {
    fn get(&self, family: &str, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        self.snapshot
            .get_cf(self.engine.cf(family), key)
            .map_err(error)
    }

    fn range(&self, family: &str, from: &[u8], to: &[u8]) -> Records<'_> {
        let mut options = bounds(from, to);
        // Read once from end to end: not worth pushing hot blocks out of the cache.
        options.fill_cache(false);
        let records =
            self.snapshot
                .iterator_cf_opt(self.engine.cf(family), options, IteratorMode::Start);
        Box::new(records.map(|item| item.map_err(error)))
    }
}

/// Bounds the iterator itself, so that it does not wander over deleted ranges of its neighbours.
fn bounds(from: &[u8], to: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_iterate_range(from.to_vec()..to.to_vec());
    options
}

/// Makes a database of some other program.
#[cfg(test)]
pub(crate) fn create_foreign_db(at: &Path) {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    let db = DB::open_cf(&options, at, ["theirs"]).unwrap();
    db.put(b"dear", b"to them").unwrap();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_write_stall_counters() {
        let dir = tempfile::tempdir().unwrap();
        let open = RocksStorage.open(dir.path(), true).unwrap();
        let mut batch = Batch::default();
        batch.put(keys::META, b"key", vec![7; 100_000]);
        open.write(batch).unwrap();
        open.sync().unwrap();
        let stats = open.stats().unwrap();
        assert!(
            stats.log_bytes >= 100_000 && stats.memory_bytes >= 100_000,
            "{stats:?}"
        );
        assert_eq!((stats.delays, stats.stops), (0, 0));
        let text = "Write Stall (count): memtable-limit-stops: 2, total-delays: 3, total-stops: 12\ninterval: 15 total count\n";
        assert_eq!(
            (
                parse_counter(text, "total-delays"),
                parse_counter(text, "total-stops")
            ),
            (3, 12)
        );
        // Guards against a RocksDB upgrade that renames the counters and so hides stalls.
        let db = rocksdb::DB::open_default(dir.path().join("other")).unwrap();
        let property = db.property_value(STALLS).unwrap().unwrap();
        assert!(
            property.contains("total-delays: 0") && property.contains("total-stops: 0"),
            "{property}"
        );
    }
}
