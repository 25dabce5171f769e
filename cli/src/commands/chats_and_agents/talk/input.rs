//! Parses the lines that a participant types.

use meridian_client::EntryList;

/// The commands of every side.
pub(super) const HELP: &str = "\
Each line is a message. Start it with // to send a leading slash.
/note TEXT      Write a note that the visitor never sees (staff)
/remove NUMBER  Remove a message (3) or a note (n3)
/end            End the chat (visitor or agent)
/quit           Exit without ending the chat, like Ctrl-D";

/// One line of input.
#[derive(Debug, PartialEq)]
pub(super) enum TalkLine<'a> {
    Blank,
    Text(EntryList, &'a str),
    Remove(EntryList, u32),
    Help,
    Quit,
    /// A command that depends on the side, without its slash.
    Other(&'a str),
}

/// Parses a line. Plain text goes to `list`. A mistyped command is never sent as text.
pub(super) fn parse_talk_line(line: &str, list: EntryList) -> Result<TalkLine<'_>, &'static str> {
    let command = match line.trim().strip_prefix('/') {
        None if line.trim().is_empty() => return Ok(TalkLine::Blank),
        None => return Ok(TalkLine::Text(list, line)),
        Some(text) if text.starts_with('/') => return Ok(TalkLine::Text(list, text)),
        Some(command) => command,
    };
    let (word, rest) = command
        .split_once(char::is_whitespace)
        .unwrap_or((command, ""));
    Ok(match (word, rest.trim()) {
        ("note", "") => return Err("the note is empty; write /note TEXT"),
        ("note", text) => TalkLine::Text(EntryList::Internal, text),
        ("remove", label) => {
            let (list, number) = match label.strip_prefix('n') {
                Some(number) => (EntryList::Internal, number),
                None => (EntryList::Public, label.trim_start_matches('#')),
            };
            let fix = "write /remove 3 for message #3, or /remove n3 for a note";
            TalkLine::Remove(list, number.parse().map_err(|_| fix)?)
        }
        ("help" | "", "") => TalkLine::Help,
        ("quit" | "off", "") => TalkLine::Quit,
        _ => TalkLine::Other(command),
    })
}

#[cfg(test)]
mod tests {
    use super::EntryList::{Internal, Public};
    use super::*;

    #[test]
    fn separates_messages_notes_and_commands() {
        for (line, expected) in [
            (" ", TalkLine::Blank),
            ("it's 1/2", TalkLine::Text(Public, "it's 1/2")),
            ("//etc", TalkLine::Text(Public, "/etc")),
            (" /note\tsecret", TalkLine::Text(Internal, "secret")),
            ("/noet secret", TalkLine::Other("noet secret")),
            ("/remove #3", TalkLine::Remove(Public, 3)),
            ("/remove n3", TalkLine::Remove(Internal, 3)),
        ] {
            assert_eq!(parse_talk_line(line, Public), Ok(expected));
        }
        for line in ["/note", "/remove", "/remove all"] {
            assert!(parse_talk_line(line, Public).is_err(), "{line}");
        }
    }
}
