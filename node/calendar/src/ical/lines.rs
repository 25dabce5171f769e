//! Reads the events of an iCalendar file from its content lines (RFC 5545, section 3.1).

use jiff::civil::Date;

use super::{IcalError, parse_date};

/// A `VEVENT` component.
#[derive(Debug)]
pub(super) struct IcalEvent {
    /// The line of its `BEGIN`.
    pub(super) line: usize,
    /// The name, in capitals, and the value of each property.
    properties: Vec<(String, String)>,
}

impl IcalEvent {
    /// Returns the value of the first property with this name.
    pub(super) fn find(&self, name: &str) -> Option<&str> {
        let (_, value) = self.properties.iter().find(|(known, _)| known == name)?;
        Some(value)
    }

    /// Returns true if a property has this value, in any case.
    pub(super) fn has(&self, name: &str, value: &str) -> bool {
        self.find(name)
            .is_some_and(|found| found.eq_ignore_ascii_case(value))
    }

    /// Returns the dates of all properties with this name.
    pub(super) fn read_dates(&self, name: &str) -> Vec<Date> {
        let named = self.properties.iter().filter(|(known, _)| known == name);
        let values = named.flat_map(|(_, value)| value.split(','));
        values.filter_map(|text| parse_date(text.trim())).collect()
    }

    /// Returns a property's text on one line and without escapes. It is empty if it is missing.
    pub(super) fn read_text(&self, name: &str) -> String {
        let mut text = String::new();
        let mut characters = self.find(name).unwrap_or_default().chars();
        while let Some(character) = characters.next() {
            text.push(match character {
                '\\' => match characters.next() {
                    Some('n' | 'N') => ' ',
                    Some(escaped) => escaped,
                    None => '\\',
                },
                plain => plain,
            });
        }
        text.replace(char::is_control, " ")
    }
}

/// Parses the events of a file. Ignores other components, and lines that are no property.
///
/// # Errors
/// Fails if the file is incomplete or not in iCalendar format.
pub(super) fn parse_events(file: &[u8]) -> Result<Vec<IcalEvent>, IcalError> {
    let lines = unfold(file);
    if !is_line(lines.first(), "BEGIN:VCALENDAR") {
        return Err(IcalError::NotCalendar);
    }
    if !is_line(lines.last(), "END:VCALENDAR") {
        return Err(IcalError::Incomplete);
    }

    let mut events: Vec<IcalEvent> = Vec::new();
    // For each open component, true if it is an event. An alarm has properties of its own.
    let mut open = Vec::new();
    for (line, text) in lines {
        let Some((name, value)) = split_property(&String::from_utf8_lossy(&text)) else {
            continue;
        };

        if name == "BEGIN" {
            let is_event = value.eq_ignore_ascii_case("VEVENT");
            open.push(is_event);
            if is_event {
                let properties = Vec::new();
                events.push(IcalEvent { line, properties });
            }
        } else if name == "END" {
            open.pop();
        } else if let (Some(true), Some(event)) = (open.last(), events.last_mut()) {
            event.properties.push((name, value));
        }
    }
    Ok(events)
}

fn is_line(line: Option<&(usize, Vec<u8>)>, expected: &str) -> bool {
    line.is_some_and(|(_, text)| text.trim_ascii().eq_ignore_ascii_case(expected.as_bytes()))
}

/// Splits a line at the first colon outside quotes. Drops the parameters.
fn split_property(text: &str) -> Option<(String, String)> {
    let mut quoted = false;
    let (head, value) = text.split_once(|c: char| {
        quoted ^= c == '"';
        c == ':' && !quoted
    })?;

    let name = head.split(';').next()?;
    Some((name.to_ascii_uppercase(), value.trim().to_owned()))
}

/// Returns the unfolded lines with their numbers. Works on bytes, because a fold may split a
/// character.
fn unfold(file: &[u8]) -> Vec<(usize, Vec<u8>)> {
    let file = file.strip_prefix(b"\xef\xbb\xbf").unwrap_or(file);
    let mut lines: Vec<(usize, Vec<u8>)> = Vec::new();
    for (number, line) in (1..).zip(file.split(|b| *b == b'\n')) {
        let end = line
            .iter()
            .rposition(|b| *b != b'\r')
            .map_or(0, |last| last + 1);
        let line = &line[..end];
        match (line, lines.last_mut()) {
            ([b' ' | b'\t', more @ ..], Some((_, last))) => last.extend_from_slice(more),
            (line, _) if line.trim_ascii().is_empty() => {}
            (line, _) => lines.push((number, line.to_vec())),
        }
    }
    lines
}
