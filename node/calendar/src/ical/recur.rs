//! Expands recurring events.

use std::collections::BTreeSet;

use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};
use rrule::{RRule, RRuleError, RRuleSet, Unvalidated, ValidationError};

use super::event::IcalEvent;
use super::time::{IcalTime, parse_date, parse_local_time};
use super::{CalendarError, IcalNote};

/// Maximum instances expanded per rule, counted from its start. Enough for a daily rule since 1900.
const INSTANCES_MAX: usize = 50_000;

/// Returns the local starts of the instances that may overlap `window`, whose end is exclusive. An
/// invalid rule is ignored with a note.
pub(super) fn expand_instances(
    event: &IcalEvent,
    replaced: &BTreeSet<DateTime>,
    window: (Date, Date),
    notes: &mut Vec<IcalNote>,
) -> Result<BTreeSet<DateTime>, CalendarError> {
    // Zones are at most a day apart from each other, on either side.
    let from = window.0.saturating_sub((event.days + 2).days());
    let until = window.1.saturating_add(2.days());

    let first = event.start.local_time();
    let mut starts = BTreeSet::new();
    for (rule, line) in &event.rules {
        starts.extend(
            expand_rule(first, event.start.zone(), rule, until).unwrap_or_else(|problem| {
                notes.push(IcalNote {
                    line: *line,
                    text: format!("RRULE: '{rule}' {problem}; only the first date counts"),
                });
                BTreeSet::from([first])
            }),
        );
    }
    if event.rules.is_empty() {
        starts.insert(first);
    }
    for also in &event.extra_starts {
        starts.insert(also.in_zone_of(&event.start)?);
    }
    let mut dates = BTreeSet::new();
    for except in &event.excluded_starts {
        // A date excludes every instance that starts on it, although the RFC requires matching
        // value types.
        match except {
            IcalTime::Date(date) => drop(dates.insert(*date)),
            IcalTime::Local(..) => drop(starts.remove(&except.in_zone_of(&event.start)?)),
        }
    }
    starts.retain(|s| !dates.contains(&s.date()) && !replaced.contains(s));
    starts.retain(|s| (from..until).contains(&s.date()));
    Ok(starts)
}

/// Expands a rule in local time up to `until`. `zone` is the zone of `first`, needed to convert an
/// `UNTIL` in UTC.
///
/// # Errors
/// Returns the problem if the rule is invalid or has too many instances.
pub(super) fn expand_rule(
    first: DateTime,
    zone: Option<&TimeZone>,
    rule: &str,
    until: Date,
) -> Result<BTreeSet<DateTime>, String> {
    // The library slices weekday names by byte offset.
    if !rule.is_ascii() {
        return Err("is not a valid rule".into());
    }
    let malformed = |error: RRuleError| format!("is not a valid rule ({error})");
    let rule = with_local_until(zone, rule)?;
    let _: RRule<Unvalidated> = rule.parse().map_err(malformed)?;
    // The library is given the wall clock as if it were UTC.
    let start = first.strftime("%Y%m%dT%H%M%S");
    let set: RRuleSet = match format!("DTSTART:{start}Z\nRRULE:{rule}").parse() {
        Ok(set) => set,
        // The rule ends before it starts, so only the start remains.
        Err(RRuleError::ValidationError(ValidationError::UntilBeforeStart { .. })) => {
            return Ok(BTreeSet::from([first]));
        }
        Err(error) => return Err(malformed(error)),
    };
    let mut starts = BTreeSet::new();
    // `limit` stops the search for rules that match no day. This loop bounds the others.
    for (n, at) in set.limit().into_iter().enumerate() {
        // Beyond the year 9999 there is nothing to close.
        let Ok(at) = Timestamp::from_second(at.timestamp()) else {
            break;
        };
        let local = TimeZone::UTC.to_datetime(at);
        if local.date() >= until {
            break;
        }
        if n == INSTANCES_MAX {
            return Err(format!("repeats more than {INSTANCES_MAX} times"));
        }
        starts.insert(local);
    }
    Ok(starts)
}

/// Converts the rule's `UNTIL` to the local time of the start. A date includes its whole day.
fn with_local_until(zone: Option<&TimeZone>, rule: &str) -> Result<String, String> {
    let part = |part: &str| -> Result<String, String> {
        let until = part
            .split_once('=')
            .filter(|(key, _)| key.eq_ignore_ascii_case("UNTIL"));
        let Some((_, text)) = until else {
            return Ok(part.to_owned());
        };
        let until = parse_until(zone, text)
            .ok_or_else(|| format!("ends at '{text}', which is not a valid time"))?;
        Ok(format!("UNTIL={}Z", until.strftime("%Y%m%dT%H%M%S")))
    };
    let parts: Result<Vec<_>, _> = rule
        .split(';')
        .filter(|p| !p.is_empty())
        .map(part)
        .collect();
    Ok(parts?.join(";"))
}

fn parse_until(zone: Option<&TimeZone>, text: &str) -> Option<DateTime> {
    if let Some(date) = parse_date(text) {
        return Some(date.at(23, 59, 59, 0));
    }
    match (text.strip_suffix(['Z', 'z']), zone) {
        (Some(utc), Some(zone)) => {
            let at = TimeZone::UTC.to_timestamp(parse_local_time(utc)?).ok()?;
            Some(zone.to_datetime(at))
        }
        (utc, _) => parse_local_time(utc.unwrap_or(text)),
    }
}
