//! Reads the records that are stored outside the in-memory state.
//!
//! Reads are local. A caller that needs every acknowledged write first waits for a linearizable
//! read.

mod closed_chats;
mod conversations;
mod entries;
mod error;
mod events;
mod journal;
mod mentions;
mod series;

use std::sync::Arc;

use meridian_core::command::version::ConfigVersion;
use meridian_core::ids::ChatId;
use meridian_core::model::audit::AuditEntry;
use meridian_core::model::conversation::{ConversationEntry, Person};
use meridian_core::state::{Chat, State};
use meridian_proto::livechat::v1 as api;
use meridian_proto::log::v1 as log;
use meridian_raft::state_machine::StateReader;
use meridian_runtime::blocking::spawn_blocking;

pub use self::closed_chats::read_whole_chat;
pub use self::conversations::WholeConversation;
pub use self::error::HistoryError;
use self::series::read_consecutive;
use crate::convert::entry_view::pictured_entry_to_api;
use crate::convert::history;
use crate::convert::series::Series;
use crate::local_replica::LocalReplica;

/// Reads this replica's closed chats, messages, configuration versions and audit records.
#[derive(Clone)]
pub struct HistoryReader {
    replica: Arc<LocalReplica>,
}

impl HistoryReader {
    /// Creates a reader. It fails until the replica has its group.
    pub fn new(replica: Arc<LocalReplica>) -> Self {
        Self { replica }
    }

    /// Converts entries for `reader`, with the authors' current pictures.
    pub fn show_entries(
        &self,
        entries: Vec<ConversationEntry>,
        reader: &Person,
    ) -> Vec<api::ConversationEntry> {
        let state = self.replica.lock_state();

        entries
            .into_iter()
            .map(|entry| pictured_entry_to_api(&state, entry, reader))
            .collect()
    }

    /// Returns a chat from the state, or else from the history.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub async fn find_chat(&self, id: &ChatId) -> Result<Option<Arc<Chat>>, HistoryError> {
        if let Some(chat) = self.replica.lock_state().chats().get(id) {
            return Ok(Some(chat.clone()));
        }
        Ok(self.read_closed_chat(id).await?.map(Arc::new))
    }

    /// Reads a configuration version with up to `changes_max` changes, and its total number of
    /// changes. Returns `None` if there is no such version.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub async fn read_version(
        &self,
        number: u64,
        changes_max: u32,
    ) -> Result<Option<(ConfigVersion, u32)>, HistoryError> {
        self.wait_current().await?;

        self.read_blocking(move |reader| {
            let Some(head) = reader.read_history(&history::version_key(number))? else {
                return Ok(None);
            };
            let (mut version, changes) = history::decode_version(&head)?;

            for place in 0..changes.min(changes_max) {
                let Some(change) = reader.read_history(&history::change_key(number, place))? else {
                    let problem = format!("version {number} lacks change {place}");
                    return Err(HistoryError::Missing(problem));
                };
                version.changes.push(history::decode_change(&change)?);
            }
            Ok(Some((version, changes)))
        })
        .await
    }

    /// Reconstructs the configuration at a version. Returns `None` if there is no such version.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub async fn configuration_at(&self, number: u64) -> Result<Option<State>, HistoryError> {
        let mut then = self.replica.lock_state().clone_configuration();
        if number > then.meta().version {
            return Ok(None);
        }

        while then.meta().version > number {
            let newest = then.meta().version;
            let Some((version, _)) = self.read_version(newest, u32::MAX).await? else {
                let problem = format!("the history lacks version {newest}");
                return Err(HistoryError::Missing(problem));
            };
            then.undo(version);
        }
        Ok(Some(then))
    }

    /// Reads the restores and recoveries that led to this cluster, oldest first.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub async fn read_cluster_origins(&self) -> Result<Vec<log::ClusterOrigin>, HistoryError> {
        self.read_blocking(|reader| {
            let mut origins = Vec::new();
            for number in 1.. {
                let key = history::cluster_origin_key(number);
                let Some(bytes) = reader.read_history(&key)? else {
                    break;
                };
                origins.push(history::decode_cluster_origin(&bytes)?);
            }
            Ok(origins)
        })
        .await
    }

    /// Reads up to `max` audit records, starting at number `from`.
    ///
    /// # Errors
    /// [`HistoryError`], also if a record is missing.
    pub async fn read_audit_records(
        &self,
        from: u64,
        max: u64,
    ) -> Result<Vec<AuditEntry>, HistoryError> {
        let end = self.replica.lock_state().meta().audit.records;
        let numbers = from.max(1)..=end;
        let limit = max as usize;
        self.wait_current().await?;

        self.read_blocking(move |reader| {
            let view = reader.view_history()?;
            let rows = read_consecutive(&view, Series::AuditLog, numbers.clone(), limit)?;
            if let Some(number) = numbers.take(limit).nth(rows.len()) {
                let problem = format!("the audit log lacks record {number}");
                return Err(HistoryError::Missing(problem));
            }

            let records = rows.iter().map(|row| history::decode_record(&row.value));
            Ok(records.collect::<Result<_, _>>()?)
        })
        .await
    }

    /// Waits until the history has caught up with the state, which is briefly ahead.
    async fn wait_current(&self) -> Result<(), HistoryError> {
        let index = self.replica.lock_state().meta().index;
        Ok(self.replica.wait_applied(index).await?)
    }

    /// Runs `read` on a blocking thread.
    async fn read_blocking<T: Send + 'static>(
        &self,
        read: impl FnOnce(&StateReader) -> Result<T, HistoryError> + Send + 'static,
    ) -> Result<T, HistoryError> {
        let reader = self.replica.group()?.state_reader().clone();
        let permit = self.replica.reads.clone().acquire_owned().await;

        spawn_blocking(move || {
            let _permit = permit;
            read(&reader)
        })
        .await?
    }
}
