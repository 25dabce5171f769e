//! Reads the records that are stored outside the in-memory state.

mod closed_chats;
mod entries;

use std::sync::Arc;

use meridian_proto::log::v1 as log;
use meridian_routing::audit::AuditEntry;
use meridian_routing::ids::ChatId;
use meridian_routing::state::{Chat, State};
use meridian_routing::version::ConfigVersion;

use super::WriteError;
use super::local_replica::LocalReplica;
use crate::engine::convert::history;

/// Reads this replica's closed chats, messages, configuration versions and audit records.
pub struct HistoryReader {
    pub(super) replica: Arc<LocalReplica>,
}

impl HistoryReader {
    /// Returns a chat from the state, or else from the history.
    ///
    /// # Errors
    /// [`WriteError::Internal`] if reading or decoding fails.
    pub async fn find_chat(&self, id: &ChatId) -> Result<Option<Arc<Chat>>, WriteError> {
        if let Some(chat) = self.replica.lock_state().chats().get(id) {
            return Ok(Some(chat.clone()));
        }
        Ok(self.read_closed_chat(id).await?.map(Arc::new))
    }

    /// Reads a configuration version with up to `changes_max` changes, and its total number of
    /// changes. Returns `None` if there is no such version.
    ///
    /// # Errors
    /// [`WriteError::Internal`] if reading or decoding fails.
    pub async fn read_version(
        &self,
        number: u64,
        changes_max: u32,
    ) -> Result<Option<(ConfigVersion, u32)>, WriteError> {
        self.replica.wait_history().await?;
        let read = self.replica.require_group()?.with_history(move |get| {
            let get = |key: Vec<u8>| get(&key).map_err(WriteError::internal);
            let Some(head) = get(history::version_key(number))? else {
                return Ok(None);
            };
            let (mut version, changes) =
                history::decode_version(&head).map_err(WriteError::internal)?;
            for place in 0..changes.min(changes_max) {
                let change = get(history::change_key(number, place))?;
                let change = change.map(|bytes| history::decode_change(&bytes));
                let lacks =
                    || WriteError::Internal(format!("version {number} lacks change {place}"));
                let change = change.ok_or_else(lacks)?;
                version.changes.push(change.map_err(WriteError::internal)?);
            }
            Ok(Some((version, changes)))
        });
        read.await.map_err(WriteError::internal)?
    }

    /// Reconstructs the configuration at a version. Returns `None` if there is no such version.
    ///
    /// # Errors
    /// [`WriteError::Internal`] if reading or decoding fails.
    pub async fn configuration_at(&self, number: u64) -> Result<Option<State>, WriteError> {
        let mut then = self.replica.lock_state().clone_configuration();
        if number > then.meta().version {
            return Ok(None);
        }
        while then.meta().version > number {
            let newest = then.meta().version;
            let Some((version, _)) = self.read_version(newest, u32::MAX).await? else {
                let lacks = format!("the history lacks version {newest}");
                return Err(WriteError::Internal(lacks));
            };
            then.undo(version);
        }
        Ok(Some(then))
    }

    /// Reads the restores and recoveries that led to this cluster, oldest first.
    ///
    /// # Errors
    /// [`WriteError::Internal`] if reading or decoding fails.
    pub async fn read_cluster_origins(&self) -> Result<Vec<log::ClusterOrigin>, WriteError> {
        let read = self.replica.require_group()?.with_history(|get| {
            let mut origins = Vec::new();
            for number in 1.. {
                let found =
                    get(&history::cluster_origin_key(number)).map_err(WriteError::internal)?;
                let Some(bytes) = found else { break };
                let origin = history::decode_cluster_origin(&bytes);
                origins.push(origin.map_err(WriteError::internal)?);
            }
            Ok(origins)
        });
        read.await.map_err(WriteError::internal)?
    }

    /// Reads up to `max` audit records, starting at number `from`.
    ///
    /// # Errors
    /// [`WriteError::Internal`] if reading or decoding fails, or a record is missing.
    pub async fn read_audit_records(
        &self,
        from: u64,
        max: u64,
    ) -> Result<Vec<AuditEntry>, WriteError> {
        let end = self.replica.lock_state().meta().audit.records;
        self.replica.wait_history().await?;
        let numbers = from.max(1)..=end.min(from.saturating_add(max).saturating_sub(1));
        let read = self.replica.require_group()?.with_history(move |get| {
            let one = |number| {
                let found = get(&history::record_key(number)).map_err(WriteError::internal)?;
                let lacks = || WriteError::Internal(format!("the history lacks record {number}"));
                history::decode_record(&found.ok_or_else(lacks)?).map_err(WriteError::internal)
            };
            numbers.map(one).collect()
        });
        read.await.map_err(WriteError::internal)?
    }
}
