//! Parses iCalendar dates and times.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;

use super::lines::Property;
use super::zone::Zones;
use super::{CalendarError, IcalNote};
use crate::resolve_local;

/// A date, or a time on the wall clock of a zone.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum IcalTime {
    Date(Date),
    Local(DateTime, TimeZone),
}

impl IcalTime {
    /// Returns the local time; midnight for a date.
    pub(super) fn local_time(&self) -> DateTime {
        match self {
            IcalTime::Date(date) => date.at(0, 0, 0, 0),
            IcalTime::Local(local, _) => *local,
        }
    }

    /// Returns the time zone; `None` for a date.
    pub(super) fn zone(&self) -> Option<&TimeZone> {
        match self {
            IcalTime::Date(_) => None,
            IcalTime::Local(_, zone) => Some(zone),
        }
    }

    /// Returns the timestamp; `None` for a date.
    pub(super) fn timestamp(&self) -> Result<Option<Timestamp>, CalendarError> {
        match self {
            IcalTime::Date(_) => Ok(None),
            IcalTime::Local(local, zone) => Ok(Some(resolve_local(zone, *local)?)),
        }
    }

    /// Returns the local time in the zone of `other`. A date is not converted.
    pub(super) fn in_zone_of(&self, other: &Self) -> Result<DateTime, CalendarError> {
        match (self.timestamp()?, other) {
            (Some(at), IcalTime::Local(_, zone)) => Ok(zone.to_datetime(at)),
            _ => Ok(self.local_time()),
        }
    }
}

/// Reads a date such as `20261225`.
pub(super) fn parse_date(text: &str) -> Option<Date> {
    let date = Date::strptime("%Y%m%d", text).ok();
    date.filter(|_| text.len() == 8)
}

/// Reads a local time such as `20261225T090000`.
pub(super) fn parse_local_time(text: &str) -> Option<DateTime> {
    let local = DateTime::strptime("%Y%m%dT%H%M%S", text).ok();
    local.filter(|_| text.len() == 15)
}

/// Reads the times of a property. Those that cannot be read are left out with a note.
pub(super) fn parse_times(
    property: &Property,
    zones: &Zones<'_>,
    notes: &mut Vec<IcalNote>,
) -> Vec<IcalTime> {
    let id = property.parameter("TZID");
    let named = id.and_then(|id| zones.find_zone(id));
    let zone = named.as_ref().unwrap_or(zones.home);
    let mut found = Vec::new();
    for text in property.value.split(',').map(str::trim) {
        let (start, period) = match text.split_once('/') {
            Some((start, _)) => (start, true),
            None => (text, false),
        };
        let moment = match (parse_date(start), start.strip_suffix(['Z', 'z'])) {
            (Some(date), _) => Some(IcalTime::Date(date)),
            (_, Some(utc)) => parse_local_time(utc).map(|at| IcalTime::Local(at, TimeZone::UTC)),
            _ => parse_local_time(start).map(|at| IcalTime::Local(at, zone.clone())),
        };
        if moment.is_none() {
            let example = "20261225 or 20261225T090000Z";
            notes.push(property.make_note(format_args!(
                "'{text}' is not a time such as {example}; ignored"
            )));
        } else if period {
            notes.push(property.make_note(format_args!(
                "'{text}' has a length of its own; that of the event is used"
            )));
        }
        found.extend(moment);
    }
    let unknown = id.filter(|_| named.is_none() && found.iter().any(|m| m.zone().is_some()));
    if let Some(id) = unknown {
        notes.push(property.make_note(format_args!(
            "time zone '{id}' is unknown; read as the schedule's"
        )));
    }
    found
}
