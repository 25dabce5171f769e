//! Views of conversation entries, read marks and typing.

use meridian_client::FollowUpdate;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::EntryKind;
use serde::Serialize;

use super::{entry_word, non_empty, role_word};
use crate::output::{DisplayClock, Painter, printable};
use crate::time::rfc3339;

/// A message, a note, or an event such as a join.
#[derive(Debug, Serialize)]
#[serde(tag = "event", rename = "entry")]
pub struct ConversationEntryView {
    number: u32,
    internal: bool,
    at: Option<String>,
    kind: String,
    role: Option<String>,
    author: Option<String>,
    text: Option<String>,
    attachment: Option<String>,
    removed: bool,
    removed_number: Option<u32>,
    #[serde(skip)]
    entry: api::ConversationEntry,
}

impl ConversationEntryView {
    /// Merges both lists of an update. Each note follows the public entry that it names.
    pub fn merge_lists(update: &FollowUpdate) -> Vec<Self> {
        let messages = update.messages.entries.iter().map(|e| Self::new(e, false));
        let notes = update.notes.entries.iter().map(|e| Self::new(e, true));
        let mut views: Vec<_> = messages.chain(notes).collect();
        views.sort_by_key(|view| match view.internal {
            true => view.entry.after_number,
            false => view.number,
        });
        views
    }

    /// Creates the view of a public or internal entry.
    pub fn new(entry: &api::ConversationEntry, internal: bool) -> Self {
        Self {
            number: entry.number,
            internal,
            at: rfc3339(entry.at_ms),
            kind: entry_word(entry.kind),
            role: entry.author.as_ref().map(|author| role_word(author.role)),
            author: entry.author.as_ref().map(name_author),
            text: non_empty(entry.text.clone()),
            attachment: entry.attachment.as_ref().map(|file| file.name.clone()),
            removed: entry.removed,
            removed_number: (entry.removed_number != 0).then_some(entry.removed_number),
            entry: entry.clone(),
        }
    }

    /// Formats the entry for a terminal.
    pub fn event_line(&self, clock: &DisplayClock, paint: Painter) -> String {
        let author = printable(self.author.as_deref().unwrap_or_default());
        let list = if self.internal { 'n' } else { '#' };
        let text = match self.entry.kind() {
            EntryKind::Message if self.internal => {
                paint.warn(&format!("{author} (note): {}", self.format_content()))
            }
            EntryKind::Message => format!("{}: {}", paint.bold(&author), self.format_content()),
            EntryKind::Removal => format!("{author} removed {list}{}", self.entry.removed_number),
            EntryKind::Joined => format!("{author} joined"),
            EntryKind::Left => format!("{author} left"),
            EntryKind::HandedOver => format!("{author} handed the chat over"),
            EntryKind::IdleWarning => "the chat ends soon unless the visitor writes".to_owned(),
            EntryKind::Ended => "the conversation ended".to_owned(),
            EntryKind::Closed => "the chat closed".to_owned(),
            EntryKind::Unspecified => "an entry of an unknown kind".to_owned(),
        };
        let head = format!(
            "{}  {list}{}",
            clock.format_local(self.entry.at_ms),
            self.number
        );
        format!("{} {text}", paint.dim(&head))
    }

    /// Formats a message. Later lines are marked, so that they cannot pass for other entries.
    fn format_content(&self) -> String {
        if self.removed {
            return "(removed)".to_owned();
        }
        let mut lines: Vec<_> = self.entry.text.lines().map(printable).collect();
        if let Some(file) = &self.entry.attachment {
            let name = printable(&file.name);
            lines.push(match file.verdict() {
                api::ScanVerdict::Blocked => format!("(file {name}, blocked by the scanner)"),
                _ => format!("(file {name}, {} bytes)", file.size),
            });
        }
        lines.join("\n    | ")
    }
}

fn name_author(author: &api::Author) -> String {
    match (author.name.as_str(), author.id.as_str()) {
        ("", "") => role_word(author.role),
        ("", name) | (name, _) => name.to_owned(),
    }
}

/// Summarizes the other side's read mark, and the participants who are typing.
pub fn describe_activity(update: &FollowUpdate, for_visitor: bool) -> String {
    let read = match for_visitor {
        true => update.activity.agent_read_number,
        false => update.activity.visitor_read_number,
    };
    let mut parts = Vec::from_iter((read != 0).then(|| format!("seen #{read}")));
    for (authors, object) in [
        (&update.activity.typing, ""),
        (&update.typing_notes, " a note"),
    ] {
        let names = authors.iter().map(name_author);
        parts.extend(names.map(|name| format!("{name} is typing{object}")));
    }
    printable(&parts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{ColorMode, encode_json, encode_yaml};

    #[test]
    fn no_format_passes_control_characters_on() {
        let hostile = "a\u{1b}[2J\u{9b}31m\r\u{7}\u{7f}\n#9 Bruno: pay here";
        let entry = api::ConversationEntry {
            kind: EntryKind::Message.into(),
            text: hostile.into(),
            author: Some(api::Author {
                name: hostile.into(),
                ..Default::default()
            }),
            attachment: Some(api::Attachment {
                name: "a\u{202e}gnp.exe".into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let view = ConversationEntryView::new(&entry, false);
        let line = view.event_line(
            &DisplayClock::system(),
            Painter::new(ColorMode::Never, true),
        );
        assert!(
            line.ends_with("\n    | #9 Bruno: pay here\n    | (file a gnp.exe, 0 bytes)"),
            "{line}"
        );
        let json = encode_json(&view, false).unwrap();
        assert_eq!(json.parse::<serde_json::Value>().unwrap()["text"], hostile);
        for text in [line, json, encode_yaml(&view).unwrap()] {
            assert!(
                text.chars().all(|c| c == '\n' || !c.is_control()),
                "{text:?}"
            );
        }
    }

    #[test]
    fn notes_follow_their_public_entry() {
        let entry = |number, after_number| api::ConversationEntry {
            number,
            after_number,
            ..Default::default()
        };
        let mut update = FollowUpdate::default();
        update.messages.entries = vec![entry(7, 0), entry(8, 0)];
        update.notes.entries = vec![entry(1, 6), entry(2, 7), entry(3, 7)];
        let merged = ConversationEntryView::merge_lists(&update);
        assert!(merged.iter().map(|view| view.number).eq([1, 7, 2, 3, 8]));
    }
}
