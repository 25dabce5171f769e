//! Parses `VEVENT` components.

use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;
use jiff::{Span, SpanTotal, Timestamp, ToSpan as _, Unit};

use super::lines::Component;
use super::time::{IcalTime, parse_times};
use super::zone::Zones;
use super::{CalendarError, IcalNote, Mark};
use crate::resolve_local;

/// Maximum event length in days. Longer events are truncated.
const DAYS_MAX: i64 = 40_000;

/// An event, or one instance of a series in place of the regular one.
#[derive(Clone, Debug)]
pub(super) struct IcalEvent {
    /// Shared by a series and its changed instances; may be empty.
    pub(super) uid: String,
    /// Display name; may be empty.
    pub(super) name: String,
    /// The line on which the event begins.
    pub(super) line: usize,
    /// Start of the first instance.
    pub(super) start: IcalTime,
    /// Days are calendar days; hours and smaller units are elapsed time.
    pub(super) length: Span,
    /// Number of days that it may overlap, overestimated by at most one.
    pub(super) days: i64,
    /// The rules by which it repeats, with their lines.
    pub(super) rules: Vec<(String, usize)>,
    /// Additional starts (`RDATE`).
    pub(super) extra_starts: Vec<IcalTime>,
    /// Excluded starts (`EXDATE`).
    pub(super) excluded_starts: Vec<IcalTime>,
    /// The regular start that this instance replaces (`RECURRENCE-ID`).
    pub(super) recurrence_id: Option<IcalTime>,
    pub(super) cancelled: bool,
    /// The mark that decides whether it closes; without one it does.
    pub(super) mark: Option<Mark>,
}

impl IcalEvent {
    /// Returns the start and end of the instance that begins at a local time.
    pub(super) fn span(&self, start: DateTime) -> Result<(Timestamp, Timestamp), CalendarError> {
        let zone = self.start.zone().cloned().unwrap_or(TimeZone::UTC);
        let from = resolve_local(&zone, start)?;
        let to = from.to_zoned_datetime(zone).checked_add(self.length);
        Ok((from, to.map_err(|_| CalendarError::OutOfRange)?.timestamp()))
    }

    /// Returns true if the event ended before a date and does not recur.
    fn ended_before(&self, date: Date) -> bool {
        let last = self
            .start
            .local_time()
            .date()
            .saturating_add(self.days.days());
        self.rules.is_empty() && self.extra_starts.is_empty() && last < date
    }
}

/// Parses an event. Invalid properties are ignored with a note. Notes are dropped if the event
/// ended before `today`.
pub(super) fn parse_event(
    component: &Component,
    zones: &Zones<'_>,
    today: Date,
    notes: &mut Vec<IcalNote>,
) -> Option<IcalEvent> {
    let mut own = Vec::new();
    let event = IcalEventReader {
        component,
        zones,
        notes: &mut own,
    }
    .read_event();
    if event
        .as_ref()
        .is_none_or(|event| !event.ended_before(today))
    {
        notes.append(&mut own);
    }
    event
}

struct IcalEventReader<'a> {
    component: &'a Component,
    zones: &'a Zones<'a>,
    notes: &'a mut Vec<IcalNote>,
}

impl IcalEventReader<'_> {
    fn read_times(&mut self, name: &str) -> Vec<IcalTime> {
        let properties = self.component.properties_named(name);
        let read = properties.flat_map(|p| parse_times(p, self.zones, self.notes));
        read.collect()
    }

    fn read_event(mut self) -> Option<IcalEvent> {
        let component = self.component;
        let status = component.property_text("STATUS");
        let cancelled = status.trim().eq_ignore_ascii_case("CANCELLED");
        let instead_of = self.read_times("RECURRENCE-ID").into_iter().next();
        let start = match &instead_of {
            Some(instance) if cancelled => Some(instance.clone()),
            None if cancelled => return None,
            _ => self.read_times("DTSTART").into_iter().next(),
        };
        let Some(start) = start else {
            if component.property("DTSTART").is_none() {
                self.notes.push(IcalNote {
                    line: component.line,
                    text: "DTSTART: is missing; event ignored".into(),
                });
            }
            return None;
        };
        let instance = component.property("RECURRENCE-ID");
        if let Some(of) = instance.filter(|p| p.parameter("RANGE").is_some()) {
            let problem = "changes all later instances too; only this one is changed";
            self.notes.push(of.make_note(problem));
        }
        let length = self.read_length(&start);
        let days = length.total(SpanTotal::from(Unit::Day).days_are_24_hours());
        let days = days
            .map_or(DAYS_MAX, |days| days.ceil() as i64)
            .min(DAYS_MAX);
        let whole = matches!(start, IcalTime::Date(_));
        let rules = component
            .properties_named("RRULE")
            .map(|p| (p.value.clone(), p.line));
        Some(IcalEvent {
            uid: component.property_text("UID"),
            name: component
                .property_text("SUMMARY")
                .replace(char::is_control, " "),
            line: component.line,
            length: if whole { days.max(1).days() } else { length },
            days: days + 1,
            rules: rules.collect(),
            extra_starts: self.read_times("RDATE"),
            excluded_starts: self.read_times("EXDATE"),
            recurrence_id: instead_of,
            cancelled,
            mark: classify_event(component, &start),
            start,
        })
    }

    /// Returns the event's length, or zero if it has no valid end.
    fn read_length(&mut self, start: &IcalTime) -> Span {
        let component = self.component;
        let (property, length) = if let Some(end) = component.property("DTEND") {
            let Some(moment) = self.read_times("DTEND").into_iter().next() else {
                return Span::new();
            };
            (end, span_between(start, &moment))
        } else if let Some(duration) = component.property("DURATION") {
            let text = duration.value.trim_start_matches('+');
            (duration, text.parse::<Span>().ok())
        } else {
            return Span::new();
        };
        length.filter(|l| !l.is_negative()).unwrap_or_else(|| {
            let problem = format!(
                "'{}' is not an end after the start; ignored",
                property.value
            );
            self.notes.push(property.make_note(problem));
            Span::new()
        })
    }
}

/// Returns the time from `start` to `end`. A date means midnight in the other value's zone.
fn span_between(start: &IcalTime, end: &IcalTime) -> Option<Span> {
    let utc = TimeZone::UTC;
    let zones = (start.zone(), end.zone());
    let from = resolve_local(zones.0.or(zones.1).unwrap_or(&utc), start.local_time()).ok()?;
    let to = resolve_local(zones.1.or(zones.0).unwrap_or(&utc), end.local_time()).ok()?;
    Some(Span::new().milliseconds(to.as_millisecond() - from.as_millisecond()))
}

/// Classifies an event as an observance, a free event or a free public holiday.
///
/// Google marks all days in its holiday calendars as free. Only observances have a description that
/// mentions Google, in every language.
fn classify_event(event: &Component, start: &IcalTime) -> Option<Mark> {
    let free = event
        .property_text("TRANSP")
        .trim()
        .eq_ignore_ascii_case("TRANSPARENT");
    let about = event.property_text("DESCRIPTION").to_lowercase();
    let IcalTime::Date(date) = start else {
        return free.then_some(Mark::Free);
    };
    let own = format!("{}_", date.strftime("%Y%m%d"));
    let uid = event.property_text("UID");
    let by_google = uid.starts_with(&own) && uid.ends_with("@google.com");
    if about.starts_with("observance") || by_google && about.contains("google") {
        Some(Mark::Observance)
    } else if free && (about.starts_with("public holiday") || by_google) {
        Some(Mark::FreeHoliday)
    } else {
        free.then_some(Mark::Free)
    }
}
