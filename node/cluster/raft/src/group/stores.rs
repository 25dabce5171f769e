//! Remembers this node's external stores. The records are its own, and are not replicated.

use meridian_storage::keys::MetaKey;
use meridian_storage::{Batch, Db, StorageError};

use super::RaftGroup;

/// The purpose of a store outside the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreRole {
    /// The store of `--attachments`.
    Attachments,
    /// The store of `--backup-to`.
    Backups,
}

/// A store that this node has adopted.
#[derive(Clone, Debug)]
pub struct StoreRecord {
    /// The name of the file that identifies the store. It has no spaces.
    pub identity: String,
    /// The store's absolute path or URL.
    pub location: String,
}

impl StoreRole {
    fn meta_key(self) -> MetaKey {
        match self {
            Self::Attachments => MetaKey::AttachmentStore,
            Self::Backups => MetaKey::BackupStore,
        }
    }
}

impl RaftGroup {
    /// Returns the store that this node last adopted for a role.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn read_store_record(&self, role: StoreRole) -> Result<Option<StoreRecord>, StorageError> {
        let db = self.reader.db();
        let text: Option<String> = db.get_meta(self.peers.group(), role.meta_key())?;
        let fields = text.as_ref().and_then(|text| text.split_once(' '));

        Ok(fields.map(|(identity, location)| StoreRecord {
            identity: identity.to_owned(),
            location: location.to_owned(),
        }))
    }

    /// Durably replaces the record of a role.
    ///
    /// # Errors
    /// [`StorageError`].
    pub async fn write_store_record(
        &self,
        role: StoreRole,
        record: &StoreRecord,
    ) -> Result<(), StorageError> {
        let db = self.reader.db();
        let text = format!("{} {}", record.identity, record.location);
        let mut batch = Batch::default();
        db.put_meta(&mut batch, self.peers.group(), role.meta_key(), &text);

        db.write(batch)?;
        db.wait_synced().await
    }
}

/// Returns a batch that gives a rebuilt database the records of the `old` one.
pub(super) fn copy_store_records(old: &Db, group: u32) -> Batch {
    let mut batch = Batch::default();
    for key in [StoreRole::Attachments, StoreRole::Backups].map(StoreRole::meta_key) {
        // A rebuild must also cure a damaged record.
        if let Ok(Some(text)) = old.get_meta::<String>(group, key) {
            old.put_meta(&mut batch, group, key, &text);
        }
    }
    batch
}
