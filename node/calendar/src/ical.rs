//! Imports holidays from an iCalendar file (RFC 5545).
//!
//! All-day events are holidays. They may repeat yearly, with excluded, moved or cancelled
//! instances. Any other event is skipped with an [`IcalNote`]. A file is rejected only if it is
//! incomplete, too large or not iCalendar.

mod lines;
mod recur;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use jiff::civil::Date;
use jiff::{Span, SpanTotal, ToSpan as _, Unit};

use crate::{CalendarError, HORIZON_DAYS_MAX, add_days, check_bounds};
use lines::IcalEvent;
use recur::YearlyRule;

/// Longest file, in bytes.
const BYTES_MAX: usize = 8 << 20;

/// The holidays within the requested days.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IcalImport {
    /// Holidays with their names, one entry per date. Several names are joined with commas.
    pub dates: Vec<(Date, String)>,
    /// The skipped events that may fall within the requested days, by line.
    pub notes: Vec<IcalNote>,
}

/// An event that was skipped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: skipped '{name}': {reason}")]
pub struct IcalNote {
    /// The line on which the event begins, from 1.
    pub line: usize,
    /// Display name; may be empty.
    pub name: String,
    /// The reason, and the fix if there is one.
    pub reason: SkipReason,
}

/// The reason that an event is no holiday.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SkipReason {
    /// A day to remember, not a day off.
    #[error("it is an observance")]
    Observance,
    /// The event does not block time (`TRANSP:TRANSPARENT`).
    #[error("it is marked as free; add it to `holidays` if it is a day off")]
    Free,
    /// The event is not an all-day event.
    #[error("it has a time of day; add it to `closures` if the team is away")]
    Timed,
    /// The event has a rule that is not a simple yearly one.
    #[error("its repetition is not supported; add its dates to `holidays`")]
    UnsupportedRule,
    /// The start or the end is missing or malformed.
    #[error("its start or end cannot be read; add its dates to `holidays`")]
    InvalidDate,
}

/// An error that rejects the whole file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IcalError {
    /// The file is not in iCalendar format.
    #[error("file: does not begin with BEGIN:VCALENDAR; give an iCalendar file")]
    NotCalendar,
    /// The file is truncated.
    #[error("file: does not end with END:VCALENDAR; give the whole file")]
    Incomplete,
    /// The file or the number of days is too large.
    #[error(transparent)]
    Calendar(#[from] CalendarError),
}

/// Reads the holidays within `days` dates starting at `from`.
///
/// # Errors
/// Fails if the whole file is rejected, or `days` is not 1 to [`HORIZON_DAYS_MAX`].
pub fn holidays_from(file: &[u8], from: Date, days: u32) -> Result<IcalImport, IcalError> {
    check_bounds("days", days.into(), 1, HORIZON_DAYS_MAX.into())?;
    check_bounds("bytes", file.len() as u64, 0, BYTES_MAX as u64)?;
    let window = from..add_days(from, days.into())?;
    let events = lines::parse_events(file)?;
    let replaced = list_replaced_instances(&events);

    let mut names: BTreeMap<Date, BTreeSet<String>> = BTreeMap::new();
    let mut notes = Vec::new();
    for event in events.iter().filter(|e| !e.has("STATUS", "CANCELLED")) {
        let name = event.read_text("SUMMARY");
        match list_holidays(event, &replaced, &window) {
            Ok(dates) => {
                for date in dates {
                    names.entry(date).or_default().insert(name.clone());
                }
            }
            Err(reason) => notes.push(IcalNote {
                line: event.line,
                name,
                reason,
            }),
        }
    }

    let dates = names
        .into_iter()
        .map(|(date, names)| (date, Vec::from_iter(names).join(", ")))
        .collect();
    Ok(IcalImport { dates, notes })
}

/// Returns the instances that another event moves or cancels, each with the UID of its series.
fn list_replaced_instances(events: &[IcalEvent]) -> BTreeSet<(&str, Date)> {
    let instances = events.iter().filter_map(|event| {
        let date = parse_date(event.find("RECURRENCE-ID")?)?;
        Some((event.find("UID")?, date))
    });
    instances.collect()
}

/// Returns the days of an event within the window.
fn list_holidays(
    event: &IcalEvent,
    replaced: &BTreeSet<(&str, Date)>,
    window: &Range<Date>,
) -> Result<Vec<Date>, SkipReason> {
    let start = event.find("DTSTART").and_then(parse_date);
    let start = start.ok_or(SkipReason::InvalidDate)?;
    let length = read_length(event, start).ok_or(SkipReason::InvalidDate)?;

    let mut starts = BTreeSet::from([start]);
    starts.extend(event.read_dates("RDATE"));
    if let Some(rule) = event.find("RRULE") {
        let reason = find_skip_reason(event, start).unwrap_or(SkipReason::UnsupportedRule);
        let rule = YearlyRule::parse(rule, start).ok_or(reason)?;
        starts.extend(rule.list_starts(window.end));
    }

    for excluded in event.read_dates("EXDATE") {
        starts.remove(&excluded);
    }
    if let (Some(uid), None) = (event.find("UID"), event.find("RECURRENCE-ID")) {
        starts.retain(|start| !replaced.contains(&(uid, *start)));
    }

    // All instances have one length, so only the latest start can cover a date.
    let is_covered = |date: &Date| {
        let latest = starts.range(..=*date).next_back();
        latest.is_some_and(|start| *date < start.saturating_add(length))
    };
    let days = window.start.series(1.day());
    let days = days.take_while(|date| *date < window.end);
    let dates: Vec<_> = days.filter(is_covered).collect();

    match find_skip_reason(event, start) {
        Some(reason) if !dates.is_empty() => Err(reason),
        _ => Ok(dates),
    }
}

/// Returns an event's length in whole days, at least one. Returns `None` if its end is invalid.
fn read_length(event: &IcalEvent, start: Date) -> Option<Span> {
    let length = match (event.find("DTEND"), event.find("DURATION")) {
        (Some(end), _) => start.until(parse_date(end)?).ok()?,
        (None, Some(duration)) => duration.parse().ok()?,
        (None, None) => Span::new(),
    };

    let days = length.total(SpanTotal::from(Unit::Day).days_are_24_hours());
    let days = days.ok().filter(|days| *days >= 0.0)?;
    Span::new().try_days((days.ceil() as i64).max(1)).ok()
}

/// Returns the reason that a readable event is no holiday, if there is one.
///
/// Google marks all days in its holiday calendars as free. Only observances have a description that
/// mentions Google, in every language.
fn find_skip_reason(event: &IcalEvent, start: Date) -> Option<SkipReason> {
    if event.find("DTSTART")?.contains(['T', 't']) {
        return Some(SkipReason::Timed);
    }

    let about = event.read_text("DESCRIPTION").to_lowercase();
    let prefix = format!("{}_", start.strftime("%Y%m%d"));
    let uid = event.find("UID").unwrap_or_default();
    let by_google = uid.starts_with(&prefix) && uid.ends_with("@google.com");
    if about.starts_with("observance") || by_google && about.contains("google") {
        return Some(SkipReason::Observance);
    }

    let is_public = about.starts_with("public holiday") || by_google;
    (event.has("TRANSP", "TRANSPARENT") && !is_public).then_some(SkipReason::Free)
}

/// Reads the date of a value such as `20261225` or `20261225T090000Z`.
fn parse_date(text: &str) -> Option<Date> {
    Date::strptime("%Y%m%d", text.get(..8)?).ok()
}
