//! Reads the history from rows and archive files, and moves it from the former to the latter.
//!
//! Packing is local, like a database's compaction: it changes the place of a record, not its value.
//! A row overrides a file, and a newer file overrides an older one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use meridian_proto::log::v1 as pb;
use meridian_storage::archive::{self, ArchiveDir, ArchiveWriter, RecordBundle};
use meridian_storage::keys::{self, MetaKey};
use meridian_storage::{Batch, ReadView, StorageError, record};
use parking_lot::{MutexGuard, RwLockReadGuard};
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard};

use super::{StateReader, StoreInner};
use crate::manifest::Manifest;
use crate::snapshots;

/// History records by key.
pub type HistoryRecords = BTreeMap<Vec<u8>, Vec<u8>>;

/// A consistent view of rows and archive files.
pub struct HistoryView<'a> {
    archive: &'a ArchiveDir,
    manifest: Manifest<'a>,
    view: Box<dyn ReadView + 'a>,
    unflushed: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    _files: RwLockReadGuard<'a, ()>,
}

impl StateReader {
    /// Returns a view of all applied history. May block on the disk.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn view_history(&self) -> Result<HistoryView<'_>, StorageError> {
        let store = &*self.0;
        let files = store.file_users.read_recursive();
        let (unflushed, view) = {
            let buffer = store.history.lock();
            (buffer.clone(), store.db.view())
        };
        Ok(HistoryView {
            archive: &store.archive,
            manifest: snapshots::live_manifest(&store.db, &*view, store.group)?,
            view,
            unflushed,
            _files: files,
        })
    }

    /// Returns the archive directory.
    pub fn archive(&self) -> &ArchiveDir {
        &self.0.archive
    }

    /// Returns the archive's only editor. Waits while a snapshot is being installed.
    pub async fn edit_archive(&self) -> ArchiveEditor {
        ArchiveEditor {
            _lock: self.0.archive_lock.clone().write_owned().await,
            reader: self.clone(),
        }
    }

    /// Waits for the archive's editor to finish, and blocks the next one.
    pub(crate) async fn block_archive_edits(&self) -> OwnedRwLockReadGuard<()> {
        self.0.archive_lock.clone().read_owned().await
    }

    /// Returns those of `digests` whose files this node lacks.
    pub(crate) fn find_missing_files(
        &self,
        digests: Vec<Vec<u8>>,
    ) -> Result<Vec<Vec<u8>>, StorageError> {
        let mut missing = Vec::new();
        for digest in digests {
            if !self.0.archive.has_file(&digest)? {
                missing.push(digest);
            }
        }
        Ok(missing)
    }

    /// Returns the last completed archive run, and the live generation.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn read_archive_progress(&self) -> Result<(pb::CompletedRun, u64), StorageError> {
        let StoreInner { db, group, .. } = &*self.0;
        let completed = db.get_meta(*group, MetaKey::Archived)?.unwrap_or_default();
        Ok((
            completed,
            snapshots::read_applied(db, &*db.view(), *group)?.generation,
        ))
    }

    /// Removes deleted data from the database's files, then records `run` as completed. Blocks.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn complete_archive_run(&self, run: pb::CompletedRun) -> Result<(), StorageError> {
        let StoreInner { db, group, .. } = &*self.0;
        db.compact_tables()?;
        let mut batch = Batch::default();
        db.put_meta(&mut batch, *group, MetaKey::Archived, &run);
        db.write(batch)?;
        db.sync_blocking()
    }
}

impl HistoryView<'_> {
    fn db_key(&self, key: &[u8]) -> Vec<u8> {
        keys::data(self.manifest.group, self.manifest.generation, key)
    }

    /// Reads one row.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn read_row(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        match self.unflushed.get(key) {
            Some(value) => Ok(value.clone()),
            None => self
                .manifest
                .db
                .get_in(&*self.view, keys::HISTORY, &self.db_key(key), key),
        }
    }

    /// Reads the first `max` rows whose keys start with `prefix` and sort after `after`.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn read_rows(
        &self,
        prefix: &[u8],
        after: &[u8],
        max: usize,
    ) -> Result<HistoryRecords, StorageError> {
        let db = self.manifest.db;
        let first = [after, &[0]].concat().max(prefix.to_vec());
        let (from, to) = (self.db_key(&first), keys::prefix_end(&self.db_key(prefix)));
        let mut rows = HistoryRecords::new();
        let mut stored = self.view.range(keys::HISTORY, &from, &to);
        while rows.len() < max
            && let Some(item) = stored.next()
        {
            let (db_key, value) = item.map_err(|error| db.engine_error(error))?;
            let key = keys::data_key(&db_key);
            if !self.unflushed.contains_key(key) {
                let place = || db.describe_record(&db_key, keys::HISTORY);
                rows.insert(key.to_vec(), record::unseal(key, &value, place)?.to_vec());
            }
        }
        let newer = self
            .unflushed
            .range(first..)
            .take_while(|(key, _)| key.starts_with(prefix));
        rows.extend(newer.filter_map(|(key, value)| Some((key.clone(), value.clone()?))));
        Ok(rows.into_iter().take(max).collect())
    }

    /// Returns all archive files, oldest first.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn list_files(&self) -> Result<Vec<pb::ArchiveFile>, StorageError> {
        self.manifest.list_files(&*self.view)
    }

    /// Returns the files and offsets of the blocks that hold the bundle `id`, oldest first.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn locate_bundle(&self, id: &[u8]) -> Result<Vec<(pb::ArchiveFile, u64)>, StorageError> {
        let mut blocks = Vec::new();
        for (digest, offset) in self.archive.find_blocks(&*self.view, id)? {
            let file = self.manifest.find_file(&*self.view, &digest)?;
            blocks.extend(file.map(|file| (file, offset)));
        }
        blocks.sort_by_key(|(file, _)| file.sequence);
        Ok(blocks)
    }

    /// Reads the packed records of the bundle `id` whose keys are in `range`.
    ///
    /// A client can make a bundle very large, so a binary search finds the blocks to read.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn read_packed(
        &self,
        id: &[u8],
        range: RangeInclusive<&[u8]>,
    ) -> Result<HistoryRecords, StorageError> {
        let read_part = |(file, offset): &(pb::ArchiveFile, u64)| {
            let bundles = archive::read_block_at(&self.archive.file_path(&file.digest), *offset)?;
            let own = bundles.into_iter().filter(|bundle| bundle.key.id == id);
            Ok::<Vec<_>, StorageError>(own.flat_map(|bundle| bundle.records).collect())
        };
        let reaches = |part: &[pb::KeyValue], key: &[u8]| part.iter().any(|r| &r.key[..] >= key);
        let mut records = HistoryRecords::new();
        for blocks in self.locate_bundle(id)?.chunk_by(|a, b| a.0 == b.0) {
            let (mut low, mut high) = (0, blocks.len() - 1);
            while low < high {
                let middle = usize::midpoint(low, high);
                match reaches(&read_part(&blocks[middle])?, range.start()) {
                    true => high = middle,
                    false => low = middle + 1,
                }
            }
            for block in &blocks[low..] {
                let part = read_part(block)?;
                let is_last = reaches(&part, range.end());
                let wanted = part.into_iter().filter(|r| range.contains(&&r.key[..]));
                records.extend(wanted.map(|r| (r.key, r.value)));
                if is_last {
                    break;
                }
            }
        }
        Ok(records)
    }

    /// Returns the ids of the packed bundles of `owner`.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn list_owned(&self, owner: &[u8]) -> Result<BTreeSet<Vec<u8>>, StorageError> {
        let mut ids = BTreeSet::new();
        for (digest, id) in self.archive.find_owned(&*self.view, owner)? {
            ids.extend(self.manifest.find_file(&*self.view, &digest)?.map(|_| id));
        }
        Ok(ids)
    }
}

/// Changes the archive. No snapshot is installed while it exists. All methods block.
pub struct ArchiveEditor {
    reader: StateReader,
    _lock: OwnedRwLockWriteGuard<()>,
}

impl ArchiveEditor {
    /// Writes all applied changes to the database and returns a view of them. A restart then cannot
    /// reapply a command whose rows were packed or deleted.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn view_flushed(&self) -> Result<HistoryView<'_>, StorageError> {
        let store = &self.reader.0;
        store.flush_state(&mut store.live.lock())?;
        let mut view = self.reader.view_history()?;
        view.unflushed.clear();
        Ok(view)
    }

    fn manifest(&self) -> Result<Manifest<'_>, StorageError> {
        let store = &self.reader.0;
        snapshots::live_manifest(&store.db, &*store.db.view(), store.group)
    }

    /// Starts a file for [`ArchiveEditor::add_file`].
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub fn start_file(&self) -> Result<ArchiveWriter, StorageError> {
        ArchiveWriter::create(self.reader.archive().temp_file())
    }

    /// Adds a file to the manifest. Returns `template`, completed, or `None` for an empty file.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn add_file(
        &self,
        writer: ArchiveWriter,
        template: pb::ArchiveFile,
    ) -> Result<Option<pb::ArchiveFile>, StorageError> {
        let manifest = self.manifest()?;
        let newest = manifest.list_files(&*manifest.db.view())?.pop();
        let sequence = newest.map_or(1, |file| file.sequence + 1);
        let file = self.reader.archive().finish_file(
            writer,
            pb::ArchiveFile {
                sequence,
                ..template
            },
        )?;
        manifest.replace_files(&[], file.as_slice())?;
        Ok(file)
    }

    /// Reads a file back and deletes the rows that it holds.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn delete_packed_rows(&self, file: &pb::ArchiveFile) -> Result<(), StorageError> {
        let dir = self.reader.archive();
        let path = dir.file_path(&file.digest);
        // The parts of a large bundle are deleted together, so that a crash leaves no orphans.
        let mut whole = RecordBundle::default();
        dir.visit_blocks(&file.digest, |block| {
            for part in archive::unpack_block(&path, block)? {
                match part.key == whole.key {
                    true => whole.records.extend(part.records),
                    false => self.delete_rows(&std::mem::replace(&mut whole, part).records)?,
                }
            }
            Ok(())
        })?;
        self.delete_rows(&whole.records)
    }

    /// Deletes `rows` in one batch, except those whose value has changed.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn delete_rows(&self, rows: &[pb::KeyValue]) -> Result<(), StorageError> {
        let StoreInner {
            db, group, live, ..
        } = &*self.reader.0;
        // The lock keeps a flush from coming between the comparison and the deletion.
        let live = live.lock();
        let (view, mut batch) = (db.view(), Batch::default());
        for row in rows {
            let key = keys::data(*group, live.generation, &row.key);
            if db.get_in(&*view, keys::HISTORY, &key, &row.key)?.as_ref() == Some(&row.value) {
                batch.delete(keys::HISTORY, key);
            }
        }
        db.write(batch)?;
        MutexGuard::unlock_fair(live);
        Ok(())
    }

    /// Replaces a file by one with only the bundles that `keep` selects.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn rewrite_file(
        &self,
        file: pb::ArchiveFile,
        keep: &dyn Fn(&pb::BundleKey) -> bool,
    ) -> Result<(), StorageError> {
        let (dir, mut writer) = (self.reader.archive(), self.start_file()?);
        let path = dir.file_path(&file.digest);
        dir.visit_blocks(&file.digest, |block| writer.copy_block(&path, block, keep))?;
        let rewritten = dir.finish_file(writer, file.clone())?;
        self.manifest()?
            .replace_files(&[file], rewritten.as_slice())
    }

    /// Removes a file from the manifest.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn unlist_file(&self, file: pb::ArchiveFile) -> Result<(), StorageError> {
        self.manifest()?.replace_files(&[file], &[])
    }

    /// Deletes the files that neither the manifest nor the current snapshot names. Waits for all
    /// views, so the caller must hold none.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn delete_unused_files(&self) -> Result<(), StorageError> {
        let store = &self.reader.0;
        // Later views cannot see an unlisted file.
        drop(store.file_users.write());
        let mut unused = store.archive.list_digests()?;
        let listed = self.manifest()?.list_files(&*store.db.view())?;
        let snapshot = store.current.lock().clone();
        let named = snapshot
            .iter()
            .flat_map(|snapshot| &snapshot.header().archive);
        for file in listed.iter().chain(named) {
            unused.remove(&file.digest);
        }
        unused
            .iter()
            .try_for_each(|digest| store.archive.delete_file(digest))
    }
}
