//! The end of the log, kept in memory: what is applied and sent to followers is nearly always what was appended a moment
//! ago, and to read it back from the database takes a good part of what a write takes.

use std::collections::VecDeque;

use openraft::EntryPayload;

use super::types::Entry;

/// So many bytes of commands are kept.
const BYTES_MAX: usize = 4 << 20;

/// The last entries, one after the other without a gap, as they are in the database.
#[derive(Default)]
pub(super) struct Recent {
    entries: VecDeque<Entry>,
    bytes: usize,
}

/// Bytes of an entry's command.
pub(super) fn bytes_of(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

impl Recent {
    /// Takes entries that are in the database by now.
    pub(super) fn append(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            let last = self.entries.back().map(|last| last.log_id.index);
            if last.is_some_and(|last| last.checked_add(1) != Some(entry.log_id.index)) {
                self.clear();
            }
            self.bytes += bytes_of(&entry);
            self.entries.push_back(entry);
        }
        while self.bytes > BYTES_MAX {
            self.drop_first();
        }
    }

    /// Forgets the entries from `index` on; before they are deleted from the database.
    pub(super) fn truncate(&mut self, index: u64) {
        while let Some(last) = self.entries.pop_back_if(|last| last.log_id.index >= index) {
            self.bytes -= bytes_of(&last);
        }
    }

    /// Forgets the entries up to and with `index`; before they are deleted from the database.
    pub(super) fn purge(&mut self, index: u64) {
        while self
            .entries
            .front()
            .is_some_and(|first| first.log_id.index <= index)
        {
            self.drop_first();
        }
    }

    /// The entries from `from` up to, and without, `to`, as far as there are any, until they are more than so many bytes;
    /// `None` where the first of them is not here.
    pub(super) fn read(&self, from: u64, to: u64, bytes_max: usize) -> Option<Vec<Entry>> {
        let first = self.entries.front()?.log_id.index;
        let skip = usize::try_from(from.checked_sub(first)?).ok()?;
        if skip >= self.entries.len() {
            return None;
        }
        let mut bytes = 0;
        let asked = self.entries.range(skip..).take_while(|entry| {
            let is_first = bytes == 0;
            // What an entry takes beside its command counts too, so that many small ones are not without end.
            bytes += bytes_of(entry) + size_of::<Entry>();
            entry.log_id.index < to && (is_first || bytes <= bytes_max)
        });
        Some(asked.cloned().collect())
    }

    fn drop_first(&mut self) {
        if let Some(first) = self.entries.pop_front() {
            self.bytes -= bytes_of(&first);
        }
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::super::types::{LogId, Proposal};
    use super::*;
    use openraft::entry::RaftEntry as _;

    fn entries(range: std::ops::Range<u64>, bytes: usize) -> Vec<Entry> {
        let entry = |index| {
            let command = EntryPayload::Normal(Proposal(vec![7; bytes].into()));
            Entry::new(LogId::new(1.into(), index), command)
        };
        range.map(entry).collect()
    }

    fn indexes(recent: &Recent, from: u64, to: u64, bytes_max: usize) -> Option<Vec<u64>> {
        let read = recent.read(from, to, bytes_max)?;
        Some(read.iter().map(|entry| entry.log_id.index).collect())
    }

    #[test]
    fn the_end_of_the_log_is_read_as_far_as_it_is_here() {
        let mut recent = Recent::default();
        assert_eq!(indexes(&recent, 0, 9, usize::MAX), None);
        recent.append(entries(5..9, 10));
        assert_eq!(indexes(&recent, 4, 9, usize::MAX), None, "it is not here");
        assert_eq!(indexes(&recent, 5, 7, usize::MAX), Some(vec![5, 6]));
        assert_eq!(indexes(&recent, 7, u64::MAX, usize::MAX), Some(vec![7, 8]));
        assert_eq!(
            indexes(&recent, 9, 10, usize::MAX),
            None,
            "nor is what comes"
        );
        assert_eq!(indexes(&recent, 5, 9, 1), Some(vec![5]), "one at least");
        recent.truncate(7);
        recent.append(entries(7..8, 10));
        recent.purge(5);
        assert_eq!(indexes(&recent, 5, 9, usize::MAX), None);
        assert_eq!(indexes(&recent, 6, 9, usize::MAX), Some(vec![6, 7]));
        recent.append(entries(20..21, 10));
        assert_eq!(indexes(&recent, 7, 9, usize::MAX), None, "no gap");
        recent.purge(u64::MAX);
        assert_eq!((recent.bytes, recent.entries.len()), (0, 0));
    }

    #[test]
    fn no_more_is_kept_than_there_is_room_for() {
        let mut recent = Recent::default();
        recent.append(entries(1..10, BYTES_MAX / 4));
        assert_eq!(recent.bytes, BYTES_MAX / 4 * 4);
        assert_eq!(indexes(&recent, 6, 10, usize::MAX), Some(vec![6, 7, 8, 9]));
    }
}
