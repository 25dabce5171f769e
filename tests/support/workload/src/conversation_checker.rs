//! Checks a conversation from responses and streams alone, without the log.
//!
//! - 11: entries are numbered without gaps, and keep number and text until removed.
//! - 12: a message that is sent twice is stored once.
//! - 13: nothing internal is sent to a visitor.
//! - 14: a participant who has left cannot write.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use meridian_client::EntryList;
use meridian_proto::livechat::v1::{AuthorRole, ConversationEntry, EntryKind};
use meridian_proto::time::ToMillis as _;

use crate::availability::LARGE_WRITE_BYTES;

/// The filler at the start of a large text. It has no letters, so it suggests no language.
pub(crate) const PADDING: &str = "~";
/// The texts of a chat whose number is a multiple of this are large.
const LARGE_TEXT_EVERY: usize = 4;

/// A list and a number in it.
type EntryPosition = (EntryList, u32);

/// The observations of all clients of one chat.
#[derive(Default)]
pub struct ConversationChecker {
    composed: BTreeMap<String, ComposedText>,
    /// The first text that was acknowledged or seen at each position.
    texts: BTreeMap<EntryPosition, String>,
    /// The kind, time and author's name first seen at each position.
    headers: BTreeMap<EntryPosition, (EntryKind, i64, String)>,
    acknowledged: BTreeSet<EntryPosition>,
    /// Requested removals, with true once acknowledged.
    removals: BTreeMap<EntryPosition, bool>,
}

/// A text that a client tried to send.
struct ComposedText {
    list: EntryList,
    /// True if its session was fenced before the first attempt.
    fenced: bool,
    /// The first number that was acknowledged or seen.
    number: Option<u32>,
}

impl ConversationChecker {
    /// Returns a new, unique text for a list. Some texts need more than one packet.
    pub(crate) fn compose_text(&mut self, list: EntryList, fenced: bool) -> String {
        let number = self.composed.len() + 1;
        let is_large = number.is_multiple_of(LARGE_TEXT_EVERY);
        let padding = PADDING.repeat(if is_large { LARGE_WRITE_BYTES } else { 0 });
        let text = format!("{padding}{list:?} text {number}");
        self.composed.insert(
            text.clone(),
            ComposedText {
                list,
                fenced,
                number: None,
            },
        );
        text
    }

    /// Allows a message to appear as removed.
    pub(crate) fn begin_removal(&mut self, list: EntryList, number: u32) {
        self.removals.entry((list, number)).or_default();
    }

    /// Requires a message to be removed at the end.
    pub(crate) fn complete_removal(&mut self, list: EntryList, number: u32) {
        self.removals.insert((list, number), true);
    }

    /// Returns the number of acknowledged messages and notes.
    pub(crate) fn count_acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// Checks the number that a response gave to a text.
    pub(crate) fn check_acknowledged(
        &mut self,
        list: EntryList,
        number: u32,
        text: &str,
    ) -> Result<()> {
        self.acknowledged.insert((list, number));
        self.check_text((list, number), text)
    }

    fn check_text(&mut self, position: EntryPosition, text: &str) -> Result<()> {
        let (list, number) = position;
        if let Some(composed) = self.composed.get_mut(text) {
            ensure!(
                composed.list == list,
                "13: '{text}' is in the list {list:?}"
            );
            ensure!(!composed.fenced, "14: a fenced session wrote '{text}'");
            let first = *composed.number.get_or_insert(number);
            ensure!(
                first == number,
                "12: '{text}' has the numbers {first} and {number}"
            );
        }
        let first = self
            .texts
            .entry(position)
            .or_insert_with(|| text.to_owned());
        ensure!(
            first == text,
            "11: {position:?} changed from '{first}' to '{text}'"
        );
        Ok(())
    }

    /// Checks received entries against all earlier observations.
    pub(crate) fn check_entries(
        &mut self,
        list: EntryList,
        entries: &[ConversationEntry],
    ) -> Result<()> {
        for entry in entries {
            let position = (list, entry.number);
            if entry.removed {
                ensure!(
                    self.removals.contains_key(&position),
                    "11: {position:?} is removed without a request"
                );
                ensure!(
                    entry.text.is_empty(),
                    "11: the removed {position:?} has text"
                );
            } else {
                self.check_text(position, &entry.text)?;
            }
            // A visitor sees a replaced owner as one who handed the chat over.
            let kind = match entry.kind() {
                EntryKind::Replaced => EntryKind::HandedOver,
                kind => kind,
            };
            let header = (
                kind,
                entry.created_at.to_millis(),
                entry.author.clone().unwrap_or_default().name,
            );
            let first = self
                .headers
                .entry(position)
                .or_insert_with(|| header.clone());
            ensure!(
                *first == header,
                "11: {position:?} changed from {first:?} to {header:?}"
            );
        }
        Ok(())
    }

    /// Checks entries that the visitor received. They must not carry the staff's ids.
    pub(crate) fn check_visitor_entries(&mut self, entries: &[ConversationEntry]) -> Result<()> {
        for entry in entries {
            let author = entry.author.clone().unwrap_or_default();
            let has_ids = !author.id.is_empty() || !entry.sender_id.is_empty();
            ensure!(
                author.role() == AuthorRole::Visitor || !has_ids,
                "13: the visitor got {entry:?}"
            );
        }
        self.check_entries(EntryList::Public, entries)
    }

    /// Checks a whole list, as the staff reads it from a node that has caught up.
    pub(crate) fn check_final_list(
        &mut self,
        list: EntryList,
        entries: &[ConversationEntry],
    ) -> Result<()> {
        for (number, entry) in (1..).zip(entries) {
            let position = (list, number);
            ensure!(entry.number == number, "11: {position:?} is missing");
            ensure!(
                entry.removed || self.removals.get(&position) != Some(&true),
                "11: the removal of {position:?} is lost"
            );
        }
        let beyond = (list, entries.len() as u32 + 1)..=(list, u32::MAX);
        let lost: Vec<_> = self.texts.range(beyond).collect();
        ensure!(lost.is_empty(), "11: entries are lost: {lost:?}");
        self.check_entries(list, entries)?;
        match list {
            EntryList::Public => check_authors_present(entries),
            EntryList::Internal => Ok(()),
        }
    }
}

/// Checks that each message of the staff lies between its author's join and departure.
fn check_authors_present(entries: &[ConversationEntry]) -> Result<()> {
    let mut present = BTreeSet::new();
    for entry in entries {
        let author = entry.author.clone().unwrap_or_default();
        match entry.kind() {
            EntryKind::Joined => drop(present.insert(author.id)),
            EntryKind::Left | EntryKind::HandedOver | EntryKind::Replaced => {
                present.remove(&author.id);
            }
            EntryKind::Pending if author.role() != AuthorRole::Supervisor => {
                present.remove(&author.id);
            }
            EntryKind::Ended => present.clear(),
            EntryKind::Closed => ensure!(
                entries.last() == Some(entry),
                "14: an entry follows the close"
            ),
            EntryKind::Message if author.role() != AuthorRole::Visitor => {
                ensure!(
                    present.contains(&author.id),
                    "14: {} wrote entry {} without taking part",
                    author.id,
                    entry.number
                );
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use meridian_client::EntryList::{Internal, Public};
    use meridian_proto::livechat::v1::Author;
    use meridian_proto::time::to_timestamp;

    use super::*;

    fn push_entry(list: &mut Vec<ConversationEntry>, kind: EntryKind, text: &str) {
        list.push(ConversationEntry {
            number: list.len() as u32 + 1,
            kind: kind.into(),
            author: Some(Author {
                role: AuthorRole::Agent.into(),
                id: "a0".to_owned(),
                name: "Ana".to_owned(),
                ..Default::default()
            }),
            text: text.to_owned(),
            ..Default::default()
        });
    }

    /// An agent joins and writes entry 2. Returns the invariant that `change` violates, if any.
    fn find_violation(
        change: impl FnOnce(&mut ConversationChecker, &mut Vec<ConversationEntry>),
    ) -> Option<u8> {
        let (mut checker, mut list) = (ConversationChecker::default(), Vec::new());
        push_entry(&mut list, EntryKind::Joined, "");
        checker.check_entries(Public, &list).unwrap();
        let text = checker.compose_text(Public, false);
        checker.check_acknowledged(Public, 2, &text).unwrap();
        push_entry(&mut list, EntryKind::Message, &text);
        change(&mut checker, &mut list);
        let violation = checker.check_final_list(Public, &list).err()?;
        Some(violation.to_string()[..2].parse().unwrap())
    }

    #[test]
    fn detects_gaps_losses_and_changes() {
        assert_eq!(find_violation(|_, _| {}), None);
        assert_eq!(find_violation(|_, list| list[1].number = 3), Some(11));
        assert_eq!(find_violation(|_, list| list.truncate(1)), Some(11));
        assert_eq!(find_violation(|_, list| list[1].text.push('!')), Some(11));
        assert_eq!(
            find_violation(|_, list| list[0].created_at = to_timestamp(1)),
            Some(11)
        );
    }

    #[test]
    fn removals_match_requests() {
        for (requested, removed, expected) in [
            (true, true, None),
            (true, false, Some(11)),
            (false, true, Some(11)),
        ] {
            let found = find_violation(|checker, list| {
                if requested {
                    checker.complete_removal(Public, 2);
                }
                if removed {
                    (list[1].removed, list[1].text) = (true, String::new());
                }
            });
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn detects_a_duplicate() {
        let found = find_violation(|_, list| {
            let text = list[1].text.clone();
            push_entry(list, EntryKind::Message, &text);
        });
        assert_eq!(found, Some(12));
    }

    #[test]
    fn detects_leaked_notes_and_ids() {
        let found = find_violation(|checker, list| {
            let leak = checker.check_visitor_entries(list).unwrap_err();
            assert!(leak.to_string().starts_with("13"), "{leak}");
            push_entry(
                list,
                EntryKind::Message,
                &checker.compose_text(Internal, false),
            );
        });
        assert_eq!(found, Some(13));
    }

    #[test]
    fn detects_late_and_fenced_writes() {
        for (before, fenced, expected) in [
            (EntryKind::IdleWarning, false, None),
            (EntryKind::IdleWarning, true, Some(14)),
            (EntryKind::HandedOver, false, Some(14)),
            (EntryKind::Left, false, Some(14)),
            (EntryKind::Ended, false, Some(14)),
            (EntryKind::Closed, false, Some(14)),
        ] {
            let found = find_violation(|checker, list| {
                push_entry(list, before, "");
                push_entry(
                    list,
                    EntryKind::Message,
                    &checker.compose_text(Public, fenced),
                );
            });
            assert_eq!(found, expected, "{before:?}");
        }
    }
}
