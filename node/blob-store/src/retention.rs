//! Expires backups, and keeps the list of erased chats beside them.
//!
//! The list is the union of text files with one chat id per line. Files are only added, so
//! concurrent writers lose nothing.

use std::collections::BTreeSet;
use std::path::Path;

use crate::{BackupStore, BackupStoreError, DigestBuilder, StoreBackend, backup_name};

const ERASED_EXTENSION: &str = ".erased";

impl BackupStore {
    /// Returns the store that holds the backup at `location`.
    ///
    /// # Errors
    /// See [`BackupStore::new`].
    pub fn of_backup(location: &Path) -> Result<Self, BackupStoreError> {
        let parent = location.parent().filter(|parent| *parent != Path::new(""));
        Self::new(parent.unwrap_or(Path::new(".")))
    }

    /// Reads the ids of erased chats.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn read_erased_chats(&self) -> Result<BTreeSet<String>, BackupStoreError> {
        let mut ids = BTreeSet::new();
        for file in self.list_files(ERASED_EXTENSION).await? {
            let bytes = match &self.0 {
                StoreBackend::Directory(directory) => directory.read_file(&file.name)?,
                StoreBackend::Store(store) => store.read_file(&file.name).await?,
            };
            ids.extend(
                String::from_utf8_lossy(&bytes)
                    .split_whitespace()
                    .map(str::to_owned),
            );
        }
        Ok(ids)
    }

    /// Adds the ids that the list of erased chats lacks.
    ///
    /// # Errors
    /// Fails if the store cannot be read or written.
    pub async fn add_erased_chats(&self, ids: &BTreeSet<String>) -> Result<(), BackupStoreError> {
        let known = self.read_erased_chats().await?;
        let text: String = ids.difference(&known).flat_map(|id| [id, "\n"]).collect();
        if text.is_empty() {
            return Ok(());
        }
        let mut digest = DigestBuilder::default();
        digest.update(text.as_bytes());
        let name = format!(
            "chats-{:08}-{:08x}{ERASED_EXTENSION}",
            known.len(),
            digest.crc
        );
        let Some(mut writer) = self.start_backup(&name, digest.digest()).await? else {
            return Ok(());
        };
        match writer.write_chunk(text.as_bytes()).await {
            Ok(()) => writer.finish().await,
            Err(error) => Err(writer.abort_with(error).await),
        }
    }

    /// Deletes the cluster's backups that are more than `age_ms` older than the one at `log_index`.
    /// Returns their full names. Renamed files stay.
    ///
    /// # Errors
    /// Fails if the store cannot be listed or rejects a deletion.
    pub async fn expire_backups(
        &self,
        cluster_id: &str,
        log_index: u64,
        age_ms: i64,
    ) -> Result<Vec<String>, BackupStoreError> {
        let mut backups = self.list().await?;
        backups.retain(|b| {
            b.log_index
                .is_some_and(|index| b.name == backup_name(cluster_id, index))
        });
        let newest = backups
            .iter()
            .find(|backup| backup.log_index == Some(log_index));
        let oldest_ms = newest.map_or(i64::MIN, |newest| newest.written_ms - age_ms);
        let mut deleted = Vec::new();
        for backup in backups
            .iter()
            .filter(|backup| backup.written_ms < oldest_ms)
        {
            match &self.0 {
                StoreBackend::Directory(directory) => directory.delete_file(&backup.name)?,
                StoreBackend::Store(store) => store.delete_file(&backup.name).await?,
            }
            deleted.push(self.full_name(&backup.name));
        }
        Ok(deleted)
    }
}
