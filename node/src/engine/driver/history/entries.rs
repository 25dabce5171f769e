//! Reads the entries of conversations.

use std::ops::RangeInclusive;

use meridian_routing::conversation::{ConversationEntry, EntryList};
use meridian_routing::ids::ChatId;

use super::{HistoryReader, WriteError};
use crate::engine::convert::conversation::{decode_entry, entry_key};

impl HistoryReader {
    /// Reads entries without leaving this thread. Returns `None` unless all are in the write
    /// buffer.
    pub fn read_buffered_entries(
        &self,
        chat: &ChatId,
        list: EntryList,
        numbers: RangeInclusive<u32>,
    ) -> Option<Vec<ConversationEntry>> {
        let group = self.replica.require_group().ok()?;
        let rows =
            numbers.map(|number| group.read_buffered_history(&entry_key(chat, list, number)));
        rows.map(|row| decode_entry(&row?).ok()).collect()
    }

    /// Reads consecutive entries of one list. It stops at the first number that is not stored.
    ///
    /// # Errors
    /// [`WriteError::Internal`] if reading or decoding fails.
    pub async fn read_entries(
        &self,
        chat: &ChatId,
        list: EntryList,
        numbers: RangeInclusive<u32>,
    ) -> Result<Vec<ConversationEntry>, WriteError> {
        let stored = self
            .replica
            .lock_state()
            .chats()
            .get(chat)
            .map(|chat| chat.conversation.newest_number(list));
        let numbers = *numbers.start()..=stored.unwrap_or(u32::MAX).min(*numbers.end());
        let (id, count) = (chat.clone(), numbers.size_hint().0);
        let keys = numbers.map(move |number| entry_key(&id, list, number));
        let mut rows = Vec::new();
        // A chat in the state is rarely packed, and rows are cheaper to read alone.
        if stored.is_some() {
            self.replica.wait_history().await?;
            let keys = keys.clone();
            let read = self.replica.require_group()?.with_history(move |get| {
                keys.map_while(|key| get(&key).transpose())
                    .collect::<Result<_, _>>()
            });
            rows = read
                .await
                .map_err(WriteError::internal)?
                .map_err(WriteError::internal)?;
        }
        if rows.len() < count {
            rows = self.read_chat_records(chat, keys).await?;
        }
        rows.iter()
            .map(|row| decode_entry(row).map_err(WriteError::internal))
            .collect()
    }
}
