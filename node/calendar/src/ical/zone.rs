//! Time zones of an iCalendar file: by name, or as the file defines them.

use std::collections::{BTreeMap, BTreeSet};

use icu_time::zone::WindowsParser;
use icu_time::zone::iana::IanaParserExtended;
use jiff::civil::Date;
use jiff::fmt::strtime;
use jiff::tz::{Offset, TimeZone};

use super::lines::Component;
use super::recur::expand_rule;
use super::time;

/// Zones that a calendar can name.
pub(super) struct Zones<'a> {
    /// The zone of times without one.
    pub(super) home: &'a TimeZone,
    /// Zones that the calendar defines, by their `TZID`.
    defined: BTreeMap<String, TimeZone>,
}

impl<'a> Zones<'a> {
    /// Reads a calendar's zone definitions and expands their transitions up to `until`.
    pub(super) fn new(calendar: &Component, home: &'a TimeZone, until: Date) -> Self {
        let zones = calendar.parts.iter().filter(|p| p.name == "VTIMEZONE");
        let unnamed = zones.filter(|z| zone_by_name(&z.property_text("TZID")).is_none());
        let defined =
            unnamed.filter_map(|z| Some((z.property_text("TZID"), build_zone(z, until)?)));
        Self {
            home,
            defined: defined.collect(),
        }
    }

    /// Looks a zone up by its name, else by its definition in the file.
    pub(super) fn find_zone(&self, id: &str) -> Option<TimeZone> {
        zone_by_name(id).or_else(|| self.defined.get(id).cloned())
    }
}

/// Looks up a zone by its IANA or Windows name.
fn zone_by_name(id: &str) -> Option<TimeZone> {
    iana_zone(id).or_else(|| crate::zone(windows_to_iana(id)?).ok())
}

/// Looks up an IANA zone. Some programs put a path before the name.
fn iana_zone(id: &str) -> Option<TimeZone> {
    let mut name = id;
    loop {
        if let Ok(zone) = crate::zone(name) {
            return Some(zone);
        }
        (_, name) = name.split_once('/')?;
    }
}

/// Returns the IANA name for a Windows zone name such as `W. Europe Standard Time`.
fn windows_to_iana(id: &str) -> Option<&'static str> {
    let zone = WindowsParser::new().parse(id, None)?;
    let mut names = IanaParserExtended::new().iter();
    Some(names.find(|name| name.time_zone == zone)?.canonical)
}

/// Builds a zone from its `VTIMEZONE`. Returns `None` if it has no valid part.
fn build_zone(zone: &Component, until: Date) -> Option<TimeZone> {
    let mut changes = BTreeMap::new();
    for part in &zone.parts {
        let offset = |name: &str| {
            let text = &part.property(name)?.value;
            strtime::parse("%z", text).ok()?.offset()
        };
        let first = part.property("DTSTART");
        let first = first.and_then(|p| time::parse_local_time(&p.value));
        let (Some(first), Some(before), Some(after)) =
            (first, offset("TZOFFSETFROM"), offset("TZOFFSETTO"))
        else {
            continue;
        };
        let mut starts = BTreeSet::from([first]);
        for rule in part.properties_named("RRULE") {
            starts
                .extend(expand_rule(first, Some(&before.to_time_zone()), &rule.value, until).ok()?);
        }
        for dates in part.properties_named("RDATE") {
            starts.extend(dates.value.split(',').filter_map(time::parse_local_time));
        }
        for start in starts {
            let at = before.to_timestamp(start).ok()?.as_second();
            changes.insert(at, (before, after));
        }
    }
    let (_, (before, _)) = changes.first_key_value()?;
    let file = encode_tzif(
        *before,
        changes.iter().map(|(at, (_, after))| (*at, *after)),
    );
    TimeZone::tzif(&zone.property_text("TZID"), &file).ok()
}

/// Encodes an initial offset and ordered transitions as a TZif file (RFC 8536).
fn encode_tzif(first: Offset, changes: impl Iterator<Item = (i64, Offset)>) -> Vec<u8> {
    let (mut offsets, mut times, mut kinds) = (vec![first], Vec::new(), Vec::new());
    for (at, offset) in changes {
        let known = offsets.iter().position(|known| *known == offset);
        let kind = known.unwrap_or(offsets.len());
        if kind == offsets.len() {
            offsets.push(offset);
        }
        times.extend(at.to_be_bytes());
        // A zone with more offsets is rejected when the file is parsed.
        kinds.push(u8::try_from(kind).unwrap_or(u8::MAX));
    }
    let header = |changes: usize, offsets: usize| {
        let counts = [0, 0, 0, changes, offsets, NAME.len()];
        let counts = counts.map(|n| u32::try_from(n).unwrap_or(u32::MAX).to_be_bytes());
        [b"TZif2".as_slice(), &[0; 15], &counts.concat()].concat()
    };
    // Seconds east of Greenwich, no summer time, and the first name.
    let kind = |offset: &Offset| [offset.seconds().to_be_bytes().as_slice(), &[0, 0]].concat();
    let kinds_of_all: Vec<u8> = offsets.iter().flat_map(kind).collect();
    [
        // The first block is for readers of 32-bit times and is skipped.
        header(0, 1),
        kind(&first),
        NAME.to_vec(),
        header(kinds.len(), offsets.len()),
        times,
        kinds,
        kinds_of_all,
        NAME.to_vec(),
        b"\n\n".to_vec(),
    ]
    .concat()
}

/// The abbreviation of every offset; nothing shows it.
const NAME: &[u8] = b"-00\0";
