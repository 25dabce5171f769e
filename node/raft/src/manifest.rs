//! The manifest lists the archive files that belong to a generation of the history.
//!
//! Its rows use a reserved prefix of the history family, so they switch with the generation. In a
//! snapshot, the header carries them.

use meridian_proto::log::v1 as pb;
use meridian_storage::{Batch, Db, ReadView, StorageError, keys, record};
use prost::Message as _;

/// The state machine's history keys must not start with these bytes.
pub(crate) const PREFIX: &[u8] = b"\xffarchive";

/// The manifest of one generation.
#[derive(Clone, Copy)]
pub(crate) struct Manifest<'a> {
    pub db: &'a Db,
    pub group: u32,
    pub generation: u64,
}

impl Manifest<'_> {
    fn row_key(&self, digest: &[u8]) -> Vec<u8> {
        keys::data(self.group, self.generation, &[PREFIX, digest].concat())
    }

    fn decode_row(&self, key: &[u8], value: &[u8]) -> Result<pb::ArchiveFile, StorageError> {
        self.db
            .decode_record(keys::data_key(key), value, "the archive's manifest")
    }

    /// Returns all files, oldest first.
    pub fn list_files(&self, view: &dyn ReadView) -> Result<Vec<pb::ArchiveFile>, StorageError> {
        let from = self.row_key(&[]);
        let mut files = Vec::new();
        for item in view.range(keys::HISTORY, &from, &keys::prefix_end(&from)) {
            let (key, value) = item.map_err(|error| self.db.engine_error(error))?;
            files.push(self.decode_row(&key, &value)?);
        }
        files.sort_by_key(|file| file.sequence);
        Ok(files)
    }

    pub fn find_file(
        &self,
        view: &dyn ReadView,
        digest: &[u8],
    ) -> Result<Option<pb::ArchiveFile>, StorageError> {
        let key = self.row_key(digest);
        let value = view
            .get(keys::HISTORY, &key)
            .map_err(|error| self.db.engine_error(error))?;
        value.map(|value| self.decode_row(&key, &value)).transpose()
    }

    /// Removes and adds files in one batch.
    pub fn replace_files(
        &self,
        removed: &[pb::ArchiveFile],
        added: &[pb::ArchiveFile],
    ) -> Result<(), StorageError> {
        let mut batch = Batch::default();
        for file in removed {
            batch.delete(keys::HISTORY, self.row_key(&file.digest));
        }
        for file in added {
            let key = self.row_key(&file.digest);
            let sealed = record::seal(keys::data_key(&key), &file.encode_to_vec());
            batch.put(keys::HISTORY, key, sealed);
        }
        match batch.is_empty() {
            true => Ok(()),
            false => self.db.write(batch),
        }
    }
}
