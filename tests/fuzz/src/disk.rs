//! Fuzzes data on disk: sealed records, the log, metadata files, snapshots and backups.

use std::path::Path;
use std::sync::Arc;

use futures::executor::block_on;
use meridian_engine::convert::entity;
use meridian_engine::replica;
use meridian_maintenance::backup::{VerifiedBackup, ensure_empty};
use meridian_proto::log::v1 as pb;
use meridian_raft::backup::RestoreError;
use meridian_raft::convert;
use meridian_raft::log_store::LogStore;
use meridian_storage::keys::{self, MetaKey};
use meridian_storage::snapshot::{SnapshotFile, SnapshotWriter, TempFile};
use meridian_storage::{Batch, Db, MemoryStorage, StorageError, record};
use openraft::RaftLogReader as _;
use openraft::storage::RaftLogStorage as _;
use prost::Message as _;
use tempfile::TempDir;

use crate::assert_names_field;
use crate::source::FuzzInput;

const GROUP: u32 = 1;

/// Checks that a sealed record opens, and that corruption and truncation are detected.
fn check_sealed_record(key: &[u8], payload: &[u8], source: &mut FuzzInput<'_>) {
    let place = || "here".to_owned();
    let whole = record::seal(key, payload);
    assert_eq!(record::unseal(key, &whole, place).ok(), Some(payload));
    let mut damaged = whole.clone();
    let at = source.below(whole.len());
    damaged[at] ^= 1 << source.below(8);
    match record::unseal(key, &damaged, place) {
        Ok(_) => panic!("a changed byte at {at} goes unnoticed"),
        Err(error) => assert!(error.to_string().contains("here"), "{error}"),
    }
    let cut = &whole[..source.below(whole.len())];
    assert!(record::unseal(key, cut, place).is_err());
    // Arbitrary bytes must not cause a panic.
    let _ = record::unseal(key, payload, place);
}

/// Opens the in-memory database that a thread reuses. A directory per input would dominate the run
/// time.
fn database() -> (Arc<Db>, TempDir) {
    let dir = TempDir::new().expect("a directory");
    let db = Db::open(&MemoryStorage::new(), dir.path()).expect("a database");
    (db, dir)
}

thread_local! {
    static DATABASE: (Arc<Db>, TempDir) = database();
}

/// Fuzzes sealed records and a log with missing, corrupt, reordered or invalid entries.
pub fn log(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    let key = source.bytes(16);
    let payload = source.bytes(64);
    check_sealed_record(key, payload, &mut source);
    DATABASE.with(|(db, _)| {
        read_log(db, &mut source);
        // Sync to free the unsynced writes that `Memory` retains.
        db.sync_blocking().expect("memory syncs");
    });
}

fn gen_index(source: &mut FuzzInput<'_>) -> u64 {
    match source.below(8) {
        7 => u64::MAX - source.below(3) as u64,
        6 => source.u64(),
        _ => source.below(12) as u64,
    }
}

fn read_log(db: &Arc<Db>, source: &mut FuzzInput<'_>) {
    let mut batch = Batch::default();
    batch.delete_range(keys::LOG, keys::log(GROUP, 0), keys::log_end(GROUP));
    for meta in [MetaKey::Purged, MetaKey::Trimmed, MetaKey::Vote] {
        match source.below(6) {
            5 => {
                let key = meta.key(GROUP);
                let sealed = record::seal(&key, source.bytes(16));
                batch.put(keys::META, key, sealed);
            }
            1 if meta != MetaKey::Vote => {
                let term = source.below(3) as u64;
                let id = pb::LogId {
                    term,
                    index: gen_index(source),
                };
                db.put_meta(&mut batch, GROUP, meta, &id);
            }
            _ => batch.delete(keys::META, meta.key(GROUP)),
        }
    }
    let from = gen_index(source);
    for n in 0..source.below(12) as u64 {
        // Indexes are usually consecutive.
        let at = match source.once_in(8) {
            true => gen_index(source),
            false => from.wrapping_add(n),
        };
        let key = keys::log(GROUP, at);
        let payload = match source.below(8) {
            7 => source.bytes(48).to_vec(),
            kind => gen_entry(at, kind, source).encode_to_vec(),
        };
        let mut value = record::seal(&key, &payload);
        if source.once_in(16) {
            let place = source.below(value.len());
            value[place] ^= 0x10;
        }
        batch.put(keys::LOG, key, value);
    }
    db.write(batch).expect("the write succeeds");

    let applied = source.once_in(2).then(|| {
        let term = source.below(3) as u64;
        let index = gen_index(source);
        convert::decode_log_id(&pb::LogId { term, index })
    });
    let mut log = LogStore::new(db.clone(), GROUP);
    let checked = log.check_integrity(applied);
    if let Err(error) = &checked {
        assert_has_location(error);
    }
    let (from, to) = (gen_index(source), gen_index(source));
    let mut seen = None;
    let visited = log.visit_entries(from, to, &mut |entry, bytes| {
        let at = entry.log_id.index;
        assert!((from..=to).contains(&at), "{at} was not asked for");
        assert!(seen.is_none_or(|seen| seen < at) && bytes > 0);
        seen = Some(at);
        true
    });
    // A log that passed the startup check is readable, except for entries retained only for replay.
    if let (Ok(_), Err(error)) = (&checked, &visited) {
        let state = block_on(log.get_log_state()).expect("a checked log has an end");
        let purged = state.last_purged_log_id;
        assert!(purged.is_some_and(|id| from <= id.index), "{error}");
    }
    let read = block_on(log.limited_get_log_entries(from, to));
    if let Ok(entries) = read {
        let within = |at: u64| (from..to).contains(&at);
        assert!(entries.iter().all(|e| within(e.log_id.index)));
    }
    let _ = (block_on(log.get_log_state()), log.trimmed());
    let _ = block_on(log.read_vote());
    let _ = block_on(log.read_committed());
    let _ = log.keep_after(gen_index(source));
    let purged = pb::LogId {
        term: 1,
        index: gen_index(source),
    };
    let _ = block_on(log.purge(convert::decode_log_id(&purged)));
}

fn gen_entry(at: u64, kind: usize, source: &mut FuzzInput<'_>) -> pb::Entry {
    use pb::entry::Payload;
    let payload = match kind {
        0 => Payload::Blank(pb::Blank {}),
        1 => Payload::Membership(pb::Membership {
            voters: source.vec_of(2, |s| pb::VoterSet {
                ids: s.vec_of(3, |s| s.below(4) as u64),
            }),
            nodes: source
                .vec_of(4, |s| (s.below(4) as u64, pb::Node::default()))
                .into_iter()
                .collect(),
        }),
        _ => Payload::Command(source.bytes(24).to_vec().into()),
    };
    pb::Entry {
        log_id: Some(pb::LogId {
            term: 1 + source.once_in(16) as u64,
            index: at,
        }),
        payload: Some(payload),
        rules: 0,
    }
}

/// An in-memory database and its metadata files.
struct DirectoryFixture {
    storage: MemoryStorage,
    dir: TempDir,
    /// The name and original content of each file.
    files: [(&'static str, Vec<u8>); 2],
}

impl DirectoryFixture {
    fn new() -> Self {
        let (storage, dir) = (MemoryStorage::new(), TempDir::new().expect("a directory"));
        open_directory(&storage, dir.path()).expect("a new directory");
        let read = |name| std::fs::read(dir.path().join(name)).expect("a file");
        let files = ["IDENTITY", "synced"].map(|name| (name, read(name)));
        Self {
            storage,
            dir,
            files,
        }
    }
}

/// Opens a directory as a starting node does.
fn open_directory(storage: &MemoryStorage, dir: &Path) -> Result<(), StorageError> {
    let mine = pb::Identity {
        cluster_id: "chat".to_owned(),
        node_id: 1,
        group: GROUP,
    };
    let db = Db::open(storage, dir)?;
    db.claim(&mine)
}

thread_local! {
    static OWNED: DirectoryFixture = DirectoryFixture::new();
}

/// Fuzzes the `IDENTITY` and `synced` files. A directory that opens once opens again, and errors
/// name the directory.
pub fn directory(data: &[u8]) {
    let Some((kind, data)) = data.split_first() else {
        return;
    };
    OWNED.with(|owned| {
        let dir = owned.dir.path();
        let (name, whole) = &owned.files[usize::from(kind % 2)];
        let bytes = match kind & 2 {
            0 => record::seal(name.as_bytes(), data),
            _ => data.to_vec(),
        };
        std::fs::write(dir.join(name), bytes).expect("a file");
        match open_directory(&owned.storage, dir) {
            Ok(()) => open_directory(&owned.storage, dir).expect("as before"),
            Err(error) => {
                let message = error.to_string();
                assert!(message.contains(&dir.display().to_string()), "{message}");
            }
        }
        std::fs::write(dir.join(name), whole).expect("a file");
    });
}

/// Asserts that a storage error names a location.
fn assert_has_location(error: &StorageError) {
    match error {
        StorageError::Corrupt { place, .. } | StorageError::NewerFormat { place, .. } => {
            assert_names_field(place, error);
        }
        StorageError::CorruptSnapshot { what, .. } => assert_names_field(what, error),
        _ => {}
    }
}

thread_local! {
    static FILES: TempDir = TempDir::new().expect("a directory");
}

/// Fuzzes snapshots and backups with arbitrary bytes, individually valid frames, and files from the
/// real writer.
pub fn snapshot(data: &[u8]) {
    let Some((kind, data)) = data.split_first() else {
        return;
    };
    FILES.with(|dir| match kind % 3 {
        0 => {
            let path = dir.path().join("any");
            std::fs::write(&path, data).expect("a file");
            read_snapshot(&path);
        }
        1 => {
            let path = dir.path().join("framed");
            std::fs::write(&path, gen_frames(&mut FuzzInput::new(data))).expect("a file");
            read_snapshot(&path);
        }
        _ => check_snapshot_round_trip(dir.path(), &mut FuzzInput::new(data)),
    });
}

/// Reads a file to its end, or returns `None` if it is rejected. Its length bounds the memory used.
fn read_snapshot(path: &Path) -> Option<Vec<(i32, pb::KeyValue)>> {
    let file = match SnapshotFile::open(path) {
        Ok(file) => file,
        Err(error) => {
            assert_has_location(&error);
            assert!(VerifiedBackup::open(path).is_err());
            return None;
        }
    };
    let _ = convert::decode_snapshot_meta(file.header().clone());
    let mut records = Vec::new();
    let whole = file.read_records(|frame| {
        let family = frame.family;
        records.extend(frame.records.into_iter().map(|r| (family, r)));
        Ok(())
    });
    match VerifiedBackup::open(path) {
        Ok(sound) => {
            assert!(whole.is_ok() && sound.header().backup.is_some());
            let (_, state): (Vec<_>, Vec<_>) = split_by_family(&records);
            assert!(state.iter().all(|(_, value)| entity::decode(value).is_ok()));
        }
        Err(RestoreError::Storage(error)) => assert_has_location(&error),
        Err(error) => assert!(
            error.to_string().contains(&path.display().to_string()),
            "{error}"
        ),
    }
    if let Err(error) = whole {
        assert_has_location(&error);
        return None;
    }
    Some(records)
}

type KeyValueBytes = (Vec<u8>, Vec<u8>);

/// Splits records into history and state.
fn split_by_family(records: &[(i32, pb::KeyValue)]) -> (Vec<KeyValueBytes>, Vec<KeyValueBytes>) {
    let of = |wanted: bool| {
        let of = records.iter();
        let of = of.filter(|(family, _)| (*family == pb::Family::State as i32) == wanted);
        of.map(|(_, r)| (r.key.clone(), r.value.clone())).collect()
    };
    (of(false), of(true))
}

/// Generates frames with valid checksums in arbitrary order.
fn gen_frames(source: &mut FuzzInput<'_>) -> Vec<u8> {
    let mut file = b"MRDNSNAP\x01".to_vec();
    let mut count = 0;
    for n in 0..1 + source.below(6) {
        // A header first and then records, as a rule.
        let kind = match (source.below(8), n) {
            (7, _) => source.below(256) as u8,
            (6, _) => 3,
            (_, 0) => 1,
            _ => 2,
        };
        let payload = match kind {
            2 if source.once_in(2) => {
                let records = pb::SnapshotRecords {
                    family: source.below(4) as i32,
                    records: source.vec_of(4, |s| pb::KeyValue {
                        key: s.bytes(8).to_vec(),
                        value: s.bytes(32).to_vec(),
                    }),
                };
                count += records.records.len() as u64;
                records.encode_to_vec()
            }
            3 => pb::SnapshotFooter {
                records: count,
                crc32c: crc32c::crc32c(&file),
            }
            .encode_to_vec(),
            _ => source.bytes(64).to_vec(),
        };
        file.push(kind);
        let length = match source.once_in(16) {
            true => source.u64() as u32,
            false => payload.len() as u32,
        };
        file.extend(length.to_be_bytes());
        file.extend(crc32c::crc32c(&payload).to_be_bytes());
        file.extend(payload);
    }
    file
}

/// Checks that a written file round-trips. A backup is valid exactly if all its state entities
/// decode.
fn check_snapshot_round_trip(dir: &Path, source: &mut FuzzInput<'_>) {
    let mut records = source.vec_of(8, |s| {
        let family = s.choose(&[pb::Family::State, pb::Family::History]);
        (family, s.bytes(8).to_vec(), s.bytes(64).to_vec())
    });
    records.sort_by_key(|(family, ..)| *family as i32);
    let state: Vec<KeyValueBytes> = records
        .iter()
        .filter(|(family, ..)| *family == pb::Family::State)
        .map(|(_, key, value)| (key.clone(), value.clone()))
        .collect();
    let header = pb::SnapshotHeader {
        group: GROUP,
        backup: Some(pb::Backup {
            state_hash: replica::hash_records(&state),
            ..Default::default()
        }),
        ..Default::default()
    };
    let (target, temporary) = (dir.join("written"), TempFile::new(dir.join("written.tmp")));
    let mut writer = SnapshotWriter::create(&target, temporary, &header).expect("a file");
    for (family, key, value) in &records {
        writer.add_record(*family, key, value).expect("room for it");
    }
    let file = writer.finish().expect("a whole file");
    assert_eq!(file.header(), &header);
    let back = read_snapshot(&target).expect("the written file is readable");
    let back: Vec<_> = back.into_iter().map(|(f, r)| (f, r.key, r.value)).collect();
    let same = records.into_iter().map(|(f, k, v)| (f as i32, k, v));
    assert_eq!(back, same.collect::<Vec<_>>());
    let good = state.iter().all(|(_, value)| entity::decode(value).is_ok());
    assert_eq!(VerifiedBackup::open(&target).is_ok(), good);
    // Any truncation or bit flip must be detected.
    let mut bytes = std::fs::read(&target).expect("the file");
    let at = source.below(bytes.len());
    match source.once_in(2) {
        true => bytes.truncate(at),
        false => bytes[at] ^= 1 << source.below(8),
    }
    let damaged = dir.join("damaged");
    std::fs::write(&damaged, bytes).expect("a file");
    assert!(
        read_snapshot(&damaged).is_none(),
        "damage at {at} goes unnoticed"
    );
    assert!(ensure_empty(dir).is_err());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_frames_pass_the_file_preamble() {
        let dir = TempDir::new().expect("a directory");
        let path = dir.path().join("framed");
        std::fs::write(&path, gen_frames(&mut FuzzInput::new(&[]))).expect("a file");
        SnapshotFile::open(&path).expect("an empty header");
    }
}
