//! Tells whether this node was removed from its cluster, and remembers that across restarts.

use meridian_storage::keys::MetaKey;
use meridian_storage::{Batch, StorageError};

use super::RaftGroup;

impl RaftGroup {
    /// Returns true if this node has applied its own removal, or a member reports it. The leader
    /// stops replicating to a removed node, so its own log may never tell it.
    pub fn is_removal_reported(&self) -> bool {
        self.reader.is_removed(self.peers.node_id()) || self.peers.is_removal_reported()
    }

    /// Reads the mark that [`RaftGroup::save_removal_mark`] has stored.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn read_removal_mark(&self) -> Result<bool, StorageError> {
        let db = self.reader.db();
        let mark = db.get_meta::<bool>(self.peers.group(), MetaKey::Removed)?;
        Ok(mark.unwrap_or(false))
    }

    /// Durably marks this node as removed, or clears the mark.
    ///
    /// # Errors
    /// [`StorageError`].
    pub async fn save_removal_mark(&self, is_removed: bool) -> Result<(), StorageError> {
        let (db, group) = (self.reader.db(), self.peers.group());
        let mut batch = Batch::default();
        db.put_meta(&mut batch, group, MetaKey::Removed, &is_removed);
        db.write(batch)?;
        db.wait_synced().await
    }
}
