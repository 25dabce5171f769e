//! Reads the entries of conversations.

use std::ops::RangeInclusive;

use meridian_routing::conversation::{ConversationEntry, EntryList};
use meridian_routing::ids::ChatId;

use super::{Driver, WriteError};
use crate::convert::conversation::{decode_entry, entry_key};

impl Driver {
    /// Reads entries without leaving this thread. Returns `None` unless all are in the write
    /// buffer.
    pub fn read_buffered_entries(
        &self,
        chat: &ChatId,
        list: EntryList,
        numbers: RangeInclusive<u32>,
    ) -> Option<Vec<ConversationEntry>> {
        let group = self.group().ok()?;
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
        self.wait_history().await?;
        let chat = chat.clone();
        let read = self.group()?.with_history(move |get| {
            let rows = numbers.map_while(|number| get(&entry_key(&chat, list, number)).transpose());
            rows.map(|row| {
                decode_entry(&row.map_err(WriteError::internal)?).map_err(WriteError::internal)
            })
            .collect()
        });
        read.await.map_err(WriteError::internal)?
    }
}
