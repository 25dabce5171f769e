//! Imports holidays and closures from an iCalendar file (RFC 5545).
//!
//! All-day events are holidays, and timed events are closures. Recurrence, exclusions, and moved or
//! cancelled instances are supported. Zones are found by their IANA or Windows name, else by their
//! definition in the file.
//!
//! Calendar programs write many irrelevant or malformed properties, so only the relevant ones are
//! parsed. An invalid property is ignored with an [`IcalNote`]. A file is rejected only if it is
//! incomplete, too large or not iCalendar.
//!
//! Recurrences are expanded in the event's local time, using the bundled zone data.

mod event;
mod lines;
mod recur;
#[cfg(test)]
mod tests;
mod time;
mod zone;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;

use crate::{
    CLOSURES_MAX, CalendarError, ClosedPeriod, HORIZON_DAYS_MAX, REASON_BYTES_MAX, add_days,
    check_bounds, resolve_local,
};
use event::IcalEvent;
use time::IcalTime;
use zone::Zones;

/// Longest file, in bytes.
pub const BYTES_MAX: usize = 8 << 20;
/// Maximum events per file.
pub const EVENTS_MAX: usize = 20_000;

/// The holidays and closures within the requested days.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IcalImport {
    /// Holidays with their names, one entry per date. Several names are joined with commas.
    pub dates: Vec<(Date, String)>,
    /// Timed events in the requested zone, ordered by start; at most [`CLOSURES_MAX`]. Seconds are
    /// kept. A start or end in a repeated hour lengthens the closure.
    pub closures: Vec<ClosedPeriod>,
    /// Events whose mark decides if they close the schedule, by date. The user should review them.
    pub marked: Vec<MarkedEvent>,
    /// Parts of the file that were ignored or changed, by line.
    pub notes: Vec<IcalNote>,
}

/// The first occurrence of a marked event within the requested days.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MarkedEvent {
    /// The first day, in the requested zone.
    pub date: Date,
    /// The last day.
    pub last: Date,
    /// Display name; may be empty.
    pub name: String,
    /// Decides whether it closes.
    pub mark: Mark,
}

impl MarkedEvent {
    /// Returns its days, such as `2026-12-25` or `2026-12-25 to 2026-12-26`.
    pub fn days(&self) -> String {
        match self.date == self.last {
            true => self.date.to_string(),
            false => format!("{} to {}", self.date, self.last),
        }
    }
}

/// A mark that decides whether an event closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// A day to remember, not a day off. It stays open.
    Observance,
    /// Does not block time (`TRANSP:TRANSPARENT`). The schedule stays open.
    Free,
    /// A public holiday that is marked as free, as Google marks all of them. It is closed.
    FreeHoliday,
}

/// Something in the file that was ignored or changed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("line {line}: {text}")]
pub struct IcalNote {
    /// Line number, from 1. For a folded line, the first one.
    pub line: usize,
    /// The property, the problem and what was done about it.
    pub text: String,
}

/// An error that rejects the whole file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IcalError {
    /// The file is incomplete or not in iCalendar format.
    #[error("line {line}: {problem}; {fix}")]
    Syntax {
        /// Counted from 1.
        line: usize,
        /// The problem.
        problem: String,
        /// The fix.
        fix: &'static str,
    },
    /// The file exceeds a limit.
    #[error("file: has {given} {what}; give at most {max}")]
    TooMany {
        /// The kind of item, such as events.
        what: &'static str,
        /// The number when counting stopped.
        given: usize,
        /// Largest allowed.
        max: usize,
    },
    /// The requested zone or number of days is invalid.
    #[error(transparent)]
    Calendar(#[from] CalendarError),
}

/// Reads the holidays and closures within `days` local dates starting at `from`. Floating times are
/// read in `zone`, and other times are converted to it.
///
/// # Errors
/// Fails if the whole file is rejected, or `days` is not 1 to [`HORIZON_DAYS_MAX`].
pub fn holidays_from(
    file: &[u8],
    from: Date,
    days: u32,
    zone: &str,
) -> Result<IcalImport, IcalError> {
    check_bounds("days", days.into(), 1, HORIZON_DAYS_MAX.into())?;
    let home = crate::zone(zone)?;
    let window = (from, add_days(from, days.into())?);
    let mut notes = Vec::new();
    let mut events = Vec::new();
    for calendar in lines::parse_calendars(file, &mut notes)? {
        let zones = Zones::new(&calendar, &home, add_days(window.1, 2)?);
        let parts = calendar.parts.iter().filter(|p| p.name == "VEVENT");
        events.extend(parts.filter_map(|e| event::parse_event(e, &zones, from, &mut notes)));
    }
    let replaced = replaced_instances(&events);
    let mut import = IcalImporter {
        window,
        home,
        names: BTreeMap::new(),
        closures: BTreeSet::new(),
        marked: BTreeMap::new(),
    };
    let none = BTreeSet::new();
    for event in events.iter().filter(|e| !e.cancelled) {
        let skip = match event.recurrence_id {
            None => replaced.get(event.uid.as_str()).unwrap_or(&none),
            Some(_) => &none,
        };
        let placed = recur::expand_instances(event, skip, window, &mut notes).and_then(|starts| {
            starts
                .into_iter()
                .try_for_each(|s| import.add_instance(event, s))
        });
        if let Err(error) = placed {
            let text = format!("event ignored: {error}");
            notes.push(IcalNote {
                line: event.line,
                text,
            });
        }
        if import.closures.len() > CLOSURES_MAX {
            return Err(IcalError::TooMany {
                what: "closures in these days",
                given: import.closures.len(),
                max: CLOSURES_MAX,
            });
        }
    }
    notes.sort();
    let marked = import.marked.into_iter();
    let marked = marked.map(|((mark, name), (date, last))| MarkedEvent {
        last,
        date,
        name: name.to_owned(),
        mark,
    });
    let mut marked: Vec<_> = marked.collect();
    marked.sort();
    let names = import.names.into_iter();
    Ok(IcalImport {
        dates: names
            .map(|(date, names)| (date, names.join(", ")))
            .collect(),
        closures: import.closures.into_iter().collect(),
        marked,
        notes,
    })
}

/// Returns the instances that another event replaces or cancels, by series UID.
fn replaced_instances(events: &[IcalEvent]) -> BTreeMap<&str, BTreeSet<DateTime>> {
    let mut replaced: BTreeMap<&str, BTreeSet<DateTime>> = BTreeMap::new();
    let series = events.iter().filter(|e| e.recurrence_id.is_none());
    let series: BTreeMap<_, _> = series.map(|e| (e.uid.as_str(), e)).collect();
    for event in events.iter().filter(|e| !e.uid.is_empty()) {
        if let (Some(instance), Some(series)) =
            (&event.recurrence_id, series.get(event.uid.as_str()))
            && let Ok(local) = instance.in_zone_of(&series.start)
        {
            replaced.entry(&event.uid).or_default().insert(local);
        }
    }
    replaced
}

/// Accumulates holidays and closures.
struct IcalImporter<'a> {
    window: (Date, Date),
    home: TimeZone,
    names: BTreeMap<Date, Vec<&'a str>>,
    closures: BTreeSet<ClosedPeriod>,
    /// The first date of each mark and name.
    marked: BTreeMap<(Mark, &'a str), (Date, Date)>,
}

impl<'a> IcalImporter<'a> {
    /// Adds one instance of an event.
    fn add_instance(&mut self, event: &'a IcalEvent, start: DateTime) -> Result<(), CalendarError> {
        let (first, end) = self.window;
        if let IcalTime::Date(_) = event.start {
            let last = start.saturating_add(event.length).date().min(end);
            let mut date = start.date().max(first);
            if date < last && !self.closes(event, date, add_days(last, -1)?) {
                return Ok(());
            }
            while date < last {
                let names = self.names.entry(date).or_default();
                if !names.contains(&event.name.as_str()) {
                    names.push(&event.name);
                }
                date = add_days(date, 1)?;
            }
            return Ok(());
        }
        let (from, to) = event.span(start)?;
        let (from, to) = (local_start(&self.home, from), local_end(&self.home, to)?);
        let within = from < to && from.date() < end && first.at(0, 0, 0, 0) < to;
        if within && self.closes(event, from.date().max(first), to.date()) {
            let mut reason = event.name.clone();
            reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
            self.closures.insert(ClosedPeriod { from, to, reason });
        }
        Ok(())
    }

    /// Returns true if an event closes the queue. Records the days of the first instance of one
    /// that has a mark.
    fn closes(&mut self, event: &'a IcalEvent, date: Date, last: Date) -> bool {
        let Some(mark) = event.mark else {
            return true;
        };
        let days = (date, last);
        let first = self.marked.entry((mark, &event.name)).or_insert(days);
        *first = days.min(*first);
        mark == Mark::FreeHoliday
    }
}

/// Returns the local start time for an instant. In a repeated hour, it resolves to the first
/// occurrence.
fn local_start(zone: &TimeZone, at: Timestamp) -> DateTime {
    zone.to_datetime(at)
}

/// Returns a local time that resolves to `at` or later. In the second occurrence of a repeated
/// hour, this is the end of that hour.
fn local_end(zone: &TimeZone, at: Timestamp) -> Result<DateTime, CalendarError> {
    let local = zone.to_datetime(at);
    if resolve_local(zone, local)? >= at {
        return Ok(local);
    }
    // The clock went back before `at`. The repeated hour ends at the local time it went back from.
    let change = zone.preceding(at).next();
    Ok(change.map_or(local, |change| {
        let before = change.timestamp() - jiff::SignedDuration::from_nanos(1);
        zone.to_offset(before).to_datetime(change.timestamp())
    }))
}
