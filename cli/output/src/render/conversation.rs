//! Renders conversation entries.

use meridian_client::FollowUpdate;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::EntryKind;
use meridian_proto::time::ToMillis as _;

use super::role_word;
use crate::output::{DisplayClock, Painter, printable};

/// Merges both lists of an update. Each note follows the public entry that it names.
pub fn merge_lists(update: &FollowUpdate) -> Vec<api::TranscriptLine> {
    let messages = update.messages.entries.iter().map(|e| (e.number, false, e));
    let notes = update
        .notes
        .entries
        .iter()
        .map(|e| (e.after_number, true, e));
    let mut entries: Vec<_> = messages.chain(notes).collect();
    entries.sort_by_key(|(position, ..)| *position);

    let lines = entries
        .into_iter()
        .map(|(_, internal, entry)| api::TranscriptLine {
            entry: Some(entry.clone()),
            internal,
            ..Default::default()
        });
    lines.collect()
}

/// Formats a message, a note, or an event such as a join, for a terminal.
pub fn format_entry(line: &api::TranscriptLine, clock: &DisplayClock, paint: Painter) -> String {
    let Some(entry) = &line.entry else {
        return String::new();
    };

    let author = printable(&entry.author.as_ref().map(name_author).unwrap_or_default());
    let list = if line.internal { 'n' } else { '#' };
    let text = match entry.kind() {
        EntryKind::Message if line.internal => {
            let kind = match entry.note_kind() {
                api::NoteKind::Unspecified => "note",
                api::NoteKind::Summary => "note, summary",
                api::NoteKind::Draft => "note, unsent draft",
            };
            paint.warn(&format!("{author} ({kind}): {}", format_content(entry)))
        }
        EntryKind::Message => format!("{}: {}", paint.bold(&author), format_content(entry)),
        EntryKind::Removal if entry.author.is_none() => {
            format!("{list}{} was removed", entry.removed_number)
        }
        EntryKind::Removal => format!("{author} removed {list}{}", entry.removed_number),
        EntryKind::Translation => {
            let number = entry.translated_number;
            format!("translation of #{number}{}", format_translation(entry))
        }
        EntryKind::Joined if let Some(handover) = &entry.shift_handover => {
            let from = printable(&handover.from_name);
            format!("{author} took over from {from}, whose shift ended")
        }
        EntryKind::Joined => format!("{author} joined"),
        EntryKind::Left => format!("{author} left"),
        // This entry also follows a lost connection, so it must not say that the owner chose it.
        EntryKind::HandedOver => format!("{author} no longer has the chat"),
        EntryKind::Replaced => format!("{author} did not reply in time, and was replaced"),
        EntryKind::ShiftEnded => format!("the shift of {author} ended; nobody can take over"),
        EntryKind::BotFailed => format!("{author} could not answer; a person will help"),
        EntryKind::IdleWarning => "the chat is pending soon unless the visitor writes".to_owned(),
        EntryKind::Pending => format!("{author} left the chat pending"),
        EntryKind::Ended => "the conversation ended".to_owned(),
        EntryKind::Closed => "the chat closed".to_owned(),
        EntryKind::Unspecified => "an entry of an unknown kind".to_owned(),
    };

    let head = format!(
        "{}  {list}{}",
        clock.format_local(entry.created_at.to_millis()),
        entry.number
    );
    format!("{} {text}", paint.dim(&head))
}

/// Formats a message. Later lines are marked, so that they cannot pass for other entries.
fn format_content(entry: &api::ConversationEntry) -> String {
    if entry.removed {
        return "(removed)".to_owned();
    }

    let mut lines: Vec<_> = entry.text.lines().map(printable).collect();
    if let Some(file) = &entry.attachment {
        let name = printable(&file.name);
        lines.push(match file.verdict() {
            api::ScanVerdict::Blocked => format!("(file {name}, blocked by the scanner)"),
            _ => format!("(file {name}, {} bytes)", file.size),
        });
    }
    lines.join("\n    | ") + &format_translation(entry)
}

/// Formats a translation as further lines, each with its language.
fn format_translation(entry: &api::ConversationEntry) -> String {
    let Some(translation) = &entry.translation else {
        return String::new();
    };
    if translation.failed {
        return "\n    (the translation failed)".to_owned();
    }

    let start = format!("\n    {}> ", printable(&translation.target_language));
    let lines = translation.text.lines().map(printable);
    lines.flat_map(|line| [start.clone(), line]).collect()
}

fn name_author(author: &api::Author) -> String {
    match (author.name.as_str(), author.id.as_str()) {
        ("", "") => role_word(author.role),
        ("", name) | (name, _) => name.to_owned(),
    }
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
        let message = api::TranscriptLine {
            entry: Some(entry),
            ..Default::default()
        };
        let line = format_entry(
            &message,
            &DisplayClock::system(),
            Painter::new(ColorMode::Never, true),
        );
        assert!(
            line.ends_with("\n    | #9 Bruno: pay here\n    | (file a gnp.exe, 0 bytes)"),
            "{line}"
        );
        let json = encode_json(&message, false).unwrap();
        assert_eq!(
            json.parse::<serde_json::Value>().unwrap()["entry"]["text"],
            hostile
        );
        for text in [line, json, encode_yaml(&message).unwrap()] {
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
        let merged = merge_lists(&update);
        let entries = merged.into_iter().filter_map(|line| line.entry);
        assert!(entries.map(|entry| entry.number).eq([1, 7, 2, 3, 8]));
    }
}
