//! Content lines of an iCalendar file (RFC 5545, section 3.1) as components and their properties.

use super::{BYTES_MAX, EVENTS_MAX, IcalError, IcalNote};

/// Deepest nesting of components; real files have three.
const DEPTH_MAX: usize = 16;

/// Properties that opening hours depend on. All others are skipped unread.
const USED: [&str; 15] = [
    "DESCRIPTION",
    "DTEND",
    "DTSTART",
    "DURATION",
    "EXDATE",
    "RDATE",
    "RECURRENCE-ID",
    "RRULE",
    "STATUS",
    "SUMMARY",
    "TRANSP",
    "TZID",
    "TZOFFSETFROM",
    "TZOFFSETTO",
    "UID",
];

/// A calendar, an event, a time zone or a part of one.
#[derive(Debug)]
pub(super) struct Component {
    /// In capitals, such as `VEVENT`.
    pub(super) name: String,
    /// The line of its `BEGIN`.
    pub(super) line: usize,
    pub(super) properties: Vec<Property>,
    pub(super) parts: Vec<Component>,
}

impl Component {
    /// Returns all properties with this name.
    pub(super) fn properties_named<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = &'a Property> {
        self.properties.iter().filter(move |p| p.name == name)
    }

    /// Returns the first property with this name.
    pub(super) fn property(&self, name: &str) -> Option<&Property> {
        self.properties.iter().find(|p| p.name == name)
    }

    /// Returns a property's text, or an empty string if it is missing.
    pub(super) fn property_text(&self, name: &str) -> String {
        self.property(name)
            .map_or_else(String::new, Property::unescaped_value)
    }
}

/// A property with the number of its first line.
#[derive(Debug)]
pub(super) struct Property {
    pub(super) name: &'static str,
    /// Parameters between name and value, such as `;TZID=Europe/Lisbon`.
    parameters: String,
    pub(super) value: String,
    pub(super) line: usize,
}

impl Property {
    /// Splits a line at the first colon outside quotes.
    fn parse(name: &'static str, rest: &str, line: usize) -> Option<Self> {
        let mut quoted = false;
        let colon = rest.find(|c| {
            quoted ^= c == '"';
            c == ':' && !quoted
        })?;
        Some(Self {
            name,
            parameters: rest[..colon].to_owned(),
            value: rest[colon + 1..].trim().to_owned(),
            line,
        })
    }

    /// Returns the value of a parameter, without quotes.
    pub(super) fn parameter(&self, key: &str) -> Option<&str> {
        let mut quoted = false;
        let parameters = self.parameters.split(move |c| {
            quoted ^= c == '"';
            c == ';' && !quoted
        });
        let mut named = parameters.filter_map(|text| text.split_once('='));
        let (_, value) = named.find(|(name, _)| name.trim().eq_ignore_ascii_case(key))?;
        Some(value.trim().trim_matches('"'))
    }

    /// Returns the value with its escapes resolved.
    pub(super) fn unescaped_value(&self) -> String {
        let mut text = String::with_capacity(self.value.len());
        let mut characters = self.value.chars();
        while let Some(character) = characters.next() {
            text.push(match character {
                '\\' => match characters.next() {
                    Some('n' | 'N') => '\n',
                    Some(escaped) => escaped,
                    None => '\\',
                },
                plain => plain,
            });
        }
        text
    }

    /// Creates a note about this property.
    pub(super) fn make_note(&self, problem: impl std::fmt::Display) -> IcalNote {
        IcalNote {
            line: self.line,
            text: format!("{}: {problem}", self.name),
        }
    }
}

/// Parses the calendars of a file. Invalid lines are skipped with a note.
///
/// # Errors
/// Fails if the file is too large, incomplete or not in iCalendar format.
pub(super) fn parse_calendars(
    file: &[u8],
    notes: &mut Vec<IcalNote>,
) -> Result<Vec<Component>, IcalError> {
    if file.len() > BYTES_MAX {
        return Err(IcalError::TooMany {
            what: "bytes",
            given: file.len(),
            max: BYTES_MAX,
        });
    }
    let mut calendars = Vec::new();
    let mut open: Vec<Component> = Vec::new();
    let mut events = 0;
    for (line, text) in unfold(file) {
        let text = String::from_utf8_lossy(&text);
        let wrong = |problem: String, fix| IcalError::Syntax { line, problem, fix };
        let (name, rest) = text.split_at(text.find([':', ';']).unwrap_or(0));
        let name = name.to_ascii_uppercase();
        if open.is_empty() && calendars.is_empty() && name != "BEGIN" {
            let fix = "give an iCalendar file, which begins with BEGIN:VCALENDAR";
            return Err(wrong("is not in iCalendar format".into(), fix));
        }
        let legal = |b: u8| b.is_ascii_alphanumeric() || b"-_.".contains(&b);
        if name.is_empty() || !name.bytes().all(legal) {
            let text = "is not NAME:VALUE; ignored".to_owned();
            notes.push(IcalNote { line, text });
            continue;
        }
        let value = || rest.trim_start_matches(':').trim().to_ascii_uppercase();
        match (name.as_str(), open.last_mut()) {
            ("BEGIN", outer) => {
                let name = value();
                if outer.is_none() && name != "VCALENDAR" {
                    let fix = "put it into a VCALENDAR";
                    return Err(wrong(format!("begins {name} outside a calendar"), fix));
                }
                if open.len() == DEPTH_MAX {
                    let problem = format!("is nested more than {DEPTH_MAX} deep");
                    return Err(wrong(problem, "remove the innermost component"));
                }
                events += usize::from(name == "VEVENT");
                if events > EVENTS_MAX {
                    return Err(IcalError::TooMany {
                        what: "events",
                        given: events,
                        max: EVENTS_MAX,
                    });
                }
                open.push(Component {
                    name,
                    line,
                    properties: Vec::new(),
                    parts: Vec::new(),
                });
            }
            ("END", _) => {
                let name = value();
                let Some(ended) = open.pop() else {
                    let problem = format!("ends {name}, which never began");
                    return Err(wrong(problem, "remove it"));
                };
                if ended.name != name {
                    let (begun, first) = (ended.name, ended.line);
                    let problem = format!("ends {name} where {begun} of line {first} is open");
                    return Err(wrong(problem, "end the innermost component first"));
                }
                let siblings = open.last_mut().map(|outer| &mut outer.parts);
                siblings.unwrap_or(&mut calendars).push(ended);
            }
            (name, Some(component)) => {
                let Some(name) = USED.into_iter().find(|used| *used == name) else {
                    continue;
                };
                match Property::parse(name, rest, line) {
                    Some(property) => component.properties.push(property),
                    None => notes.push(IcalNote {
                        line,
                        text: format!("{name}: has no value; ignored"),
                    }),
                }
            }
            (_, None) => {}
        }
    }
    if let Some(Component { name, line, .. }) = open.pop() {
        return Err(IcalError::Syntax {
            line,
            problem: format!("begins {name}, which never ends"),
            fix: "give the whole file",
        });
    }
    if calendars.is_empty() {
        return Err(IcalError::Syntax {
            line: 1,
            problem: "is empty".into(),
            fix: "give an iCalendar file, which begins with BEGIN:VCALENDAR",
        });
    }
    Ok(calendars)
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
