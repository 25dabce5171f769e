//! Counts messages that are lost, duplicated or out of order.

use std::collections::{BTreeMap, BTreeSet};

use meridian_loadgen::clients::recorder::MessageAck;
use meridian_proto::livechat::v1::{ConversationEntry, EntryKind};

use super::final_state::FinalState;
use super::history::DemoHistoryEntries;
use super::report::DemoReport;

/// The texts of one chat's faulty messages.
#[derive(Default)]
struct FaultyMessages<'a> {
    lost: BTreeSet<&'a str>,
    duplicated: BTreeSet<&'a str>,
    out_of_order: BTreeSet<&'a str>,
}

/// Compares the acknowledged messages with the stored conversations and the visitors' screens.
pub fn audit_messages(report: &mut DemoReport, history: &DemoHistoryEntries, state: &FinalState) {
    for (id, visit) in &history.visits {
        let sent = history.messages.get(id).map_or(&[][..], Vec::as_slice);
        let mut faulty = FaultyMessages::default();
        faulty.compare_view(
            sent,
            state.get(id).map_or(&[], |record| &record.conversation),
        );
        // The screen of an open chat may still be catching up.
        if visit.saw_close {
            faulty.compare_view(sent, &visit.screen);
        }
        let counts = &mut report.messages;
        counts.sent += sent.len();
        for (count, texts, fault) in [
            (&mut counts.lost, faulty.lost, "lost"),
            (&mut counts.duplicated, faulty.duplicated, "duplicated"),
            (
                &mut counts.out_of_order,
                faulty.out_of_order,
                "out of order",
            ),
        ] {
            *count += texts.len();
            report.faults.extend(
                texts
                    .iter()
                    .map(|text| format!("chat {id}: '{text}' is {fault}")),
            );
        }
    }
}

impl<'a> FaultyMessages<'a> {
    fn compare_view(&mut self, sent: &'a [MessageAck], view: &'a [ConversationEntry]) {
        let mut positions = BTreeMap::new();
        for (position, entry) in (1..).zip(view) {
            if entry.kind() == EntryKind::Message
                && *positions.entry(&entry.text).or_insert(position) != position
            {
                self.duplicated.insert(&entry.text);
            }
        }
        let mut previous = BTreeMap::new();
        for ack in sent {
            let Some(&position) = positions.get(&ack.text) else {
                self.lost.insert(&ack.text);
                continue;
            };
            if previous.insert(&ack.sender_id, position) > Some(position) || position != ack.number
            {
                self.out_of_order.insert(&ack.text);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Audits a chat whose messages a and b were acknowledged with `numbers`.
    fn count_message_faults(numbers: [u32; 2], stored: &str, screen: &str) -> [usize; 3] {
        let entry = |text: char| ConversationEntry {
            kind: EntryKind::Message.into(),
            text: text.into(),
            ..Default::default()
        };
        let ack = |(text, number): (char, u32)| MessageAck {
            sender_id: "visitor".into(),
            number,
            text: text.into(),
        };
        let (mut history, mut state) = (DemoHistoryEntries::default(), FinalState::new());
        history
            .messages
            .insert("c".into(), "ab".chars().zip(numbers).map(ack).collect());
        let visit = history.visits.entry("c".into()).or_default();
        (visit.saw_close, visit.screen) = (true, screen.chars().map(entry).collect());
        state.entry("c".into()).or_default().conversation = stored.chars().map(entry).collect();
        let mut report = DemoReport::default();
        audit_messages(&mut report, &history, &state);
        let counts = report.messages;
        let faults = [counts.lost, counts.duplicated, counts.out_of_order];
        assert_eq!((counts.sent, report.faults.len()), (2, faults.iter().sum()));
        faults
    }

    #[test]
    fn counts_faults_in_storage_and_on_screen() {
        for (view, faults) in [
            ("ab", [0, 0, 0]),
            ("a", [1, 0, 0]),
            ("abb", [0, 1, 0]),
            ("ba", [0, 0, 2]),
        ] {
            assert_eq!(count_message_faults([1, 2], view, "ab"), faults);
            assert_eq!(count_message_faults([1, 2], "ab", view), faults);
        }
        assert_eq!(count_message_faults([2, 1], "ba", "ba"), [0, 0, 1]);
    }
}
