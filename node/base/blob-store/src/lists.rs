//! Keeps the list of erased chats beside the backups, and reads the lists of API keys that release
//! 0.4 and earlier ones wrote.
//!
//! Erased chats are not in the [journal](crate::journal), because they count for ever and for every
//! cluster that uses the store. Writers only add files or delete superseded ones, so concurrent
//! writers lose nothing.

use std::collections::BTreeSet;

use crate::{BackupStore, BackupStoreError, digest_name};

const ERASED_EXTENSION: &str = ".erased";
/// More lists of erased chats than this are merged into one, because every backup reads them all.
pub(crate) const ERASED_LISTS_MAX: usize = 32;
const KEYS_EXTENSION: &str = ".keys";

/// The API keys that a cluster had at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApiKeyList {
    /// The log index of that moment.
    pub log_index: u64,
    /// A fingerprint of each key, which does not help to guess the key. Further lines name the
    /// revoked certificates.
    pub fingerprints: Vec<String>,
}

impl BackupStore {
    /// Reads the ids of erased chats.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn read_erased_chats(&self) -> Result<BTreeSet<String>, BackupStoreError> {
        let mut ids = BTreeSet::new();
        let mut read = BTreeSet::new();
        // A merge may delete a list before it is read. The next listing shows the merged one.
        loop {
            let mut keys = self.list_keys(ERASED_EXTENSION).await?;
            keys.retain(|key| read.insert(key.clone()));
            if keys.is_empty() {
                return Ok(ids);
            }

            for key in keys {
                ids.extend(self.read_lines(&key).await?.unwrap_or_default());
            }
        }
    }

    /// Adds the ids that the list of erased chats lacks.
    ///
    /// # Errors
    /// Fails if the store cannot be read or written.
    pub async fn add_erased_chats(&self, ids: &BTreeSet<String>) -> Result<(), BackupStoreError> {
        let known = self.read_erased_chats().await?;
        let new: Vec<String> = ids.difference(&known).cloned().collect();
        if new.is_empty() {
            return Ok(());
        }

        self.write_lines(&erased_list_name(&new), &new).await
    }

    /// Replaces the lists of erased chats by a single one, if there are many.
    pub(crate) async fn merge_erased_lists(&self) -> Result<(), BackupStoreError> {
        let keys = self.list_keys(ERASED_EXTENSION).await?;
        if keys.len() <= ERASED_LISTS_MAX {
            return Ok(());
        }

        let ids = Vec::from_iter(self.read_erased_chats().await?);
        let merged = erased_list_name(&ids);
        self.write_lines(&merged, &ids).await?;
        for key in keys.iter().filter(|key| **key != merged) {
            self.blobs.delete_blob(key).await?;
        }
        Ok(())
    }

    /// Reads the newest list of a cluster's API keys, if there is one.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn read_api_keys(
        &self,
        lineage: &str,
    ) -> Result<Option<ApiKeyList>, BackupStoreError> {
        let Some(log_index) = self.list_key_indexes(lineage).await?.pop_last() else {
            return Ok(None);
        };

        let key = key_list_name(lineage, log_index);
        let fingerprints = self.read_lines(&key).await?;
        Ok(Some(ApiKeyList {
            log_index,
            fingerprints: fingerprints
                .ok_or_else(|| BackupStoreError::Missing(self.full_name(&key)))?,
        }))
    }

    async fn list_key_indexes(&self, lineage: &str) -> Result<BTreeSet<u64>, BackupStoreError> {
        let keys = self.list_keys(KEYS_EXTENSION).await?;
        let indexes = keys.iter().filter_map(|key| {
            let (of, index) = key.strip_suffix(KEYS_EXTENSION)?.rsplit_once('-')?;
            index.parse().ok().filter(|_| of == lineage)
        });
        Ok(indexes.collect())
    }
}

fn erased_list_name(ids: &[String]) -> String {
    let digest = digest_name(ids.join("\n").as_bytes(), 8);
    format!("chats-{digest}{ERASED_EXTENSION}")
}

fn key_list_name(lineage: &str, log_index: u64) -> String {
    format!("{lineage}-{log_index:012}{KEYS_EXTENSION}")
}
