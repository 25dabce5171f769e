//! Gaps that repeat, combined by weekday and local time.

use std::collections::BTreeMap;

use jiff::ToSpan as _;
use jiff::civil::{DateTime, Time, Weekday};
use jiff::tz::TimeZone;
use meridian_calendar::Span;
use meridian_time::UtcTime;

use super::model::CoverageGap;

/// Gaps with the same hours on the same weekdays.
pub(super) struct RecurringGap<'a, 'b> {
    /// The occurrences in order; never empty.
    pub(super) gaps: Vec<&'b CoverageGap<'a>>,
    /// Weekdays on which they begin, such as `Mon-Fri`.
    pub(super) days: String,
    /// Local time, such as `12:00-13:00`.
    pub(super) hours: String,
    /// The zone of days and hours.
    pub(super) time_zone: String,
}

/// Groups recurring gaps, in the first zone that yields the fewest groups.
///
/// For example, a lunch break in Berlin is one group in Berlin time, but two in UTC.
pub(super) fn group_gaps<'a, 'b>(
    gaps: &'b [CoverageGap<'a>],
    zones: &[String],
) -> Vec<RecurringGap<'a, 'b>> {
    let combined = zones.iter().filter_map(|name| {
        let zone = meridian_calendar::zone(name).ok()?;
        Some(group_gaps_in_zone(gaps, name, &zone))
    });
    combined.min_by_key(Vec::len).unwrap_or_default()
}

fn group_gaps_in_zone<'a, 'b>(
    gaps: &'b [CoverageGap<'a>],
    name: &str,
    zone: &TimeZone,
) -> Vec<RecurringGap<'a, 'b>> {
    type GapsByWeekday<'a, 'b> = BTreeMap<i8, Vec<&'b CoverageGap<'a>>>;
    let mut groups: BTreeMap<(Option<&str>, String), GapsByWeekday> = BTreeMap::new();
    for gap in gaps {
        let (day, hours) = local_day_and_hours(gap.span, zone);
        let days = groups.entry((gap.only, hours)).or_default();
        let day = day.to_monday_zero_offset();
        days.entry(day).or_default().push(gap);
    }
    let mut lines = Vec::new();
    for ((_, hours), days) in groups {
        let most = days.values().map(Vec::len).max().unwrap_or_default();
        // A gap on one Saturday of the year does not belong with those of every working day.
        let (usual, rare): (GapsByWeekday, GapsByWeekday) =
            days.into_iter().partition(|(_, g)| g.len() * 2 >= most);
        for days in [usual, rare].into_iter().filter(|days| !days.is_empty()) {
            let names = format_weekdays(&days.keys().copied().collect::<Vec<_>>());
            let mut gaps: Vec<_> = days.into_values().flatten().collect();
            gaps.sort_by_key(|g| g.span.start);
            lines.push(RecurringGap {
                gaps,
                days: names,
                hours: hours.clone(),
                time_zone: name.to_owned(),
            });
        }
    }
    lines
}

/// Returns the local weekday on which a span starts, and its local hours.
fn local_day_and_hours(span: Span, zone: &TimeZone) -> (Weekday, String) {
    let local = |at: UtcTime| {
        let at = jiff::Timestamp::from_millisecond(at.as_millis()).unwrap_or_default();
        zone.to_datetime(at)
    };
    let (from, to) = (local(span.start), local(span.end));
    let after = |days: i64| from.saturating_add(days.days());
    let end = match to {
        _ if to.time() == Time::midnight() && to <= after(1) => "24:00".to_owned(),
        _ if to <= after(1) => format_time_of_day(to),
        _ if to < after(7) => to.strftime("%a %H:%M").to_string(),
        _ => to.strftime("%Y-%m-%d %H:%M").to_string(),
    };
    (
        from.weekday(),
        format!("{}-{end}", format_time_of_day(from)),
    )
}

fn format_time_of_day(at: DateTime) -> String {
    at.strftime("%H:%M").to_string()
}

/// Formats sorted weekdays like `Mon-Fri, Sun`. Monday is 0.
fn format_weekdays(days: &[i8]) -> String {
    const NAMES: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
    let name = |day: i8| NAMES[day.rem_euclid(7) as usize];
    let runs = days.chunk_by(|a, b| a + 1 == *b).map(|run| {
        let (first, last) = (name(run[0]), name(run[run.len() - 1]));
        match run.len() {
            1 => first.to_owned(),
            _ => format!("{first}-{last}"),
        }
    });
    runs.collect::<Vec<_>>().join(", ")
}
