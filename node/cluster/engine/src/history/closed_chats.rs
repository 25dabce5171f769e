//! Reads closed chats from rows and archive files. Erased and expired chats are hidden at once,
//! although the next archive run deletes them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use meridian_core::ids::{ChatId, ContactId};
use meridian_core::model::retention::day_of;
use meridian_core::model::ticket::hash_reference;
use meridian_core::state::Chat;
use meridian_proto::log::v1 as log;
use meridian_proto::peer::v1::CopyChatsRequest;
use meridian_runtime::blocking::spawn_blocking;
use meridian_storage::StorageError;
use meridian_storage::archive::{HistoryRecords, HistoryView};
use prost::Message as _;

use super::mentions::PAGE_ROWS;
use super::series::copy_records;
use super::{HistoryError, HistoryReader};
use crate::convert::archive::{
    OWNER_PREFIX, TOMBSTONE_PREFIX, chat_of_key, digest_address, digest_reference, digest_visitor,
    entries_prefix, erased_ticket_prefix, owner_prefix, parse_chat_id, parse_erased_ticket,
    tombstone_key,
};
use crate::convert::history;

/// A reply to a peer ends with the chat that reaches this size.
const COPY_BYTES: usize = 1 << 20;

impl HistoryReader {
    /// Reads a closed chat from this replica's history.
    ///
    /// # Errors
    /// [`HistoryError`], also if an archive file is missing.
    pub async fn read_closed_chat(&self, id: &ChatId) -> Result<Option<Chat>, HistoryError> {
        let mut found = self
            .read_chat_records(id, std::iter::once(history::chat_key(id)))
            .await?;
        let chat = found.pop().map(|bytes| history::decode_chat(&bytes));
        let chat = chat.transpose()?;

        let state = self.replica.lock_state();
        Ok(chat.filter(|chat| {
            !state
                .meta()
                .archive
                .is_expired(&chat.queue, day_of(chat.closed.unwrap_or_default()))
        }))
    }

    /// Reads up to `max` closed chats of a visitor, newest first.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub async fn read_visitor_chats(
        &self,
        visitor: &ContactId,
        max: usize,
    ) -> Result<Vec<Chat>, HistoryError> {
        self.read_owned_chats(digest_visitor(visitor), max).await
    }

    /// Reads up to `max` closed chats that have or had an email address, newest first.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub async fn read_address_chats(
        &self,
        address: &str,
        max: usize,
    ) -> Result<Vec<Chat>, HistoryError> {
        self.read_owned_chats(digest_address(address), max).await
    }

    /// Returns the newest open or closed chat of a `NAMESPACE:REFERENCE`.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub async fn find_by_reference(
        &self,
        reference: &str,
    ) -> Result<Option<Arc<Chat>>, HistoryError> {
        // The state comes first, because chats move from there to the history.
        let recent: Vec<Arc<Chat>> = self
            .replica
            .lock_state()
            .chats_of_reference(reference)
            .cloned()
            .collect();
        // A ticket's newest chat need not have the highest id, because calls race and the nodes'
        // clocks differ. So all closed chats are compared, unless an open one outranks them anyway.
        let has_open = recent.iter().any(|chat| !chat.has_ended());
        let max = if has_open { 0 } else { usize::MAX };
        let closed = self
            .read_owned_chats(digest_reference(reference), max)
            .await?;

        let chats = closed.into_iter().map(Arc::new).chain(recent);
        Ok(chats.max_by_key(|chat| chat.rank_as_newest()))
    }

    /// Returns the highest revision that an erased chat of a `NAMESPACE:REFERENCE` had, or 0.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub async fn read_erased_revision(&self, reference: &str) -> Result<u64, HistoryError> {
        let prefix = erased_ticket_prefix(&hash_reference(reference));
        let rows = self.with_history_view(move |view| view.read_rows(&prefix, &[], usize::MAX));
        let rows = rows.await?;

        let erased = rows.keys().filter_map(|key| parse_erased_ticket(key));
        Ok(erased.map(|ticket| ticket.revision).max().unwrap_or(0))
    }

    async fn read_owned_chats(
        &self,
        owner: Vec<u8>,
        max: usize,
    ) -> Result<Vec<Chat>, HistoryError> {
        self.wait_current().await?;
        if !self.may_list_owner(&owner)? {
            return Ok(Vec::new());
        }

        // Chat ids sort by the time of their creation.
        let listed = self.with_history_view(move |view| list_owned(view, &owner));
        let mut ids = listed.await?;

        let mut chats = Vec::new();
        while chats.len() < max
            && let Some(id) = ids.pop_last()
        {
            chats.extend(self.read_closed_chat(&id).await?);
        }
        Ok(chats)
    }

    /// Returns false if a contact is certain to have no closed chat. Reads only memory.
    ///
    /// The first call loads the filter in the background, so that a node starts without it.
    fn may_list_owner(&self, owner: &[u8]) -> Result<bool, HistoryError> {
        let reader = self.replica.group()?.state_reader();
        self.replica.owner_filter_load.call_once(|| {
            let reader = reader.clone();
            // After a failure, every contact is read from the disk, which reports the error.
            spawn_blocking(move || reader.view_history()?.load_owner_filter());
        });
        Ok(reader.may_list_owner(owner))
    }

    /// Returns the ids of a visitor's closed chats that are stored and not erased.
    pub async fn list_closed_chats(
        &self,
        visitor: &ContactId,
    ) -> Result<BTreeSet<ChatId>, HistoryError> {
        self.list_owned_chats(digest_visitor(visitor)).await
    }

    /// Returns the ids of the closed chats that have or had an email address.
    pub async fn list_chats_by_address(
        &self,
        address: &str,
    ) -> Result<BTreeSet<ChatId>, HistoryError> {
        self.list_owned_chats(digest_address(address)).await
    }

    async fn list_owned_chats(&self, owner: Vec<u8>) -> Result<BTreeSet<ChatId>, HistoryError> {
        let listed = self.with_history_view(move |view| {
            let mut ids = BTreeSet::new();
            for id in list_owned(view, &owner)? {
                if view.read_row(&tombstone_key(&id))?.is_none() {
                    ids.insert(id);
                }
            }
            Ok(ids)
        });
        listed.await
    }

    /// Returns up to `max` erased chats whose ids sort after `after`.
    pub async fn list_erased_chats(
        &self,
        after: &ChatId,
        max: usize,
    ) -> Result<Vec<ChatId>, HistoryError> {
        let after = tombstone_key(after);
        let rows =
            self.with_history_view(move |view| view.read_rows(&[TOMBSTONE_PREFIX], &after, max));
        Ok(rows
            .await?
            .keys()
            .map(|key| parse_chat_id(&key[1..]))
            .collect())
    }

    /// True if the chat was erased.
    pub async fn is_erased(&self, id: &ChatId) -> Result<bool, HistoryError> {
        let key = tombstone_key(id);
        self.with_history_view(move |view| Ok(view.read_row(&key)?.is_some()))
            .await
    }

    /// Reads the first of the chats, events or audit records that a peer asks for.
    pub(crate) async fn copy_chats(
        &self,
        request: CopyChatsRequest,
    ) -> Result<Vec<log::BundleContent>, HistoryError> {
        self.replica.wait_applied(request.min_index).await?;

        let copied = self.with_history_view(move |view| {
            if let Some(records) = copy_records(view, &request)? {
                return Ok(vec![log::BundleContent { records }]);
            }

            let mut chats = Vec::new();
            let mut bytes = 0;
            for id in request.chats {
                let records = read_whole_chat(view, &id.into())?.into_iter();
                let records = records.map(|(key, value)| log::KeyValue { key, value });
                let chat = log::BundleContent {
                    records: records.collect(),
                };

                bytes += chat.encoded_len();
                chats.push(chat);
                if bytes >= COPY_BYTES {
                    break;
                }
            }
            Ok(chats)
        });
        copied.await
    }

    /// Counts, for each queue and range of days, the packed chats that closed on those days.
    pub async fn count_packed_chats(
        &self,
        ranges: &[(&str, Range<i64>)],
    ) -> Result<Vec<u64>, HistoryError> {
        let files = self.with_history_view(|view| view.list_files()).await?;

        let mut counts = Vec::new();
        for (queue, days) in ranges {
            let of_queue = files.iter().filter(|file| file.queue == *queue);
            let within = of_queue.filter(|file| days.contains(&file.day));
            counts.push(within.map(|file| file.bundles).sum::<u64>());
        }
        Ok(counts)
    }

    /// Counts the closed chats of each queue, both the packed ones and those that are still rows.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub async fn count_closed_chats(&self) -> Result<BTreeMap<String, u64>, HistoryError> {
        self.wait_current().await?;

        self.read_blocking(|reader| {
            let view = reader.view_history()?;
            let mut counts = BTreeMap::<String, u64>::new();
            for file in view.list_files()? {
                *counts.entry(file.queue).or_default() += file.bundles;
            }

            let prefix = history::chat_key(&ChatId::default());
            let mut after = Vec::new();
            loop {
                let rows = view.read_rows(&prefix, &after, PAGE_ROWS)?;
                if rows.is_empty() {
                    return Ok(counts);
                }
                for (key, value) in rows {
                    let queue = history::decode_chat(&value)?.queue;
                    *counts.entry(queue.to_string()).or_default() += 1;
                    after = key;
                }
            }
        })
        .await
    }

    /// Reads one chat's records by ascending keys. Stops at the first key that is not stored.
    pub(super) async fn read_chat_records(
        &self,
        id: &ChatId,
        keys: impl DoubleEndedIterator<Item = Vec<u8>> + Clone + Send + 'static,
    ) -> Result<Vec<Vec<u8>>, HistoryError> {
        let (Some(first), Some(last)) = (keys.clone().next(), keys.clone().next_back()) else {
            return Ok(Vec::new());
        };
        let id = id.clone();
        let read = self.with_history_view(move |view| {
            if view.read_row(&tombstone_key(&id))?.is_some() {
                return Ok(Vec::new());
            }
            let mut packed = view.read_packed(id.as_str().as_bytes(), &first[..]..=&last[..])?;
            keys.map_while(|key| {
                view.read_row(&key)
                    .transpose()
                    .or_else(|| packed.remove(&key).map(Ok))
            })
            .collect()
        });
        read.await
    }

    /// Runs `read` on a blocking thread, with a history at least as new as the state.
    pub(super) async fn with_history_view<T: Send + 'static>(
        &self,
        read: impl FnOnce(&HistoryView) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T, HistoryError> {
        self.wait_current().await?;
        self.read_blocking(move |reader| Ok(read(&reader.view_history()?)?))
            .await
    }
}

/// Returns the ids that are listed under a contact or an address, including erased ones.
fn list_owned(view: &HistoryView, owner: &[u8]) -> Result<BTreeSet<ChatId>, StorageError> {
    let rows = view.read_rows(&owner_prefix(owner), &[], usize::MAX)?;
    let packed = view.list_owned(owner)?;

    let unpacked = rows.keys().filter_map(|key| chat_of_key(key));
    let packed = packed.iter().map(|id| parse_chat_id(id));
    Ok(unpacked.chain(packed).collect())
}

/// Reads the current record and entries of a closed chat, wherever they are stored.
///
/// # Errors
/// [`StorageError`].
pub fn read_whole_chat(view: &HistoryView, id: &ChatId) -> Result<HistoryRecords, StorageError> {
    let key = history::chat_key(id);
    let mut records = view.read_packed(id.as_str().as_bytes(), &[][..]..=&[0xff][..])?;
    records.retain(|key, _| key.first() != Some(&OWNER_PREFIX));

    records.extend(view.read_rows(&entries_prefix(id), &[], usize::MAX)?);
    records.extend(view.read_row(&key)?.map(|value| (key, value)));
    Ok(records)
}
