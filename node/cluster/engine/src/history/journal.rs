//! Reads the rows of the [journal](crate::convert::journal).

use meridian_proto::log::v1 as log;

use super::{HistoryError, HistoryReader};
use crate::convert::journal::{JOURNAL_PREFIX, decode_entry, row_key};

impl HistoryReader {
    /// Returns the journal's entries after the log index `after`, oldest first.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub async fn read_journal(&self, after: u64) -> Result<Vec<log::JournalEntry>, HistoryError> {
        let after = row_key(after);
        let rows = self
            .with_history_view(move |view| view.read_rows(&[JOURNAL_PREFIX], &after, usize::MAX));
        let rows = rows.await?;

        rows.values().map(|row| Ok(decode_entry(row)?)).collect()
    }
}
