//! Schedules: zones, weekly shifts, holidays and exceptional dates.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZoneDatabase;
use meridian_calendar::CalendarError;
use meridian_proto::livechat::v1::{
    Hours, Schedule, ScheduleClosure, ScheduleException, UtcSpan, WeeklyShift,
};

use super::calendar::{self, DAYS};
use super::reader::{DuplicateTracker, FieldReader, YamlField, YamlObject};
use super::references::References;

/// Maximum shifts per week, counting each day of an entry.
const SHIFTS_MAX: usize = 70;
/// Maximum exceptional dates and holidays per schedule.
const DATES_MAX: usize = 1_000;
/// Maximum spans per schedule.
const SPANS_MAX: usize = 5_000;
const DAY: u32 = 24 * 60;

/// Reads a schedule.
pub fn read_schedule(
    reader: &mut FieldReader,
    _: &mut References,
    field: &YamlField<'_>,
) -> Option<(String, Schedule)> {
    let object = reader.read_object(
        field,
        &[
            "id",
            "zone",
            "week",
            "holidays",
            "exceptions",
            "spans",
            "breaks",
            "closures",
            "last_offer",
            "handover",
            "handover_to_line",
        ],
    )?;
    let id = reader.read_id(&object.field("id")).unwrap_or_default();
    let zone = match object.field("zone") {
        // Spans need no zone.
        field if field.node.is_none() && object.field("spans").node.is_some() => String::new(),
        field => read_zone(reader, &field),
    };
    let before = reader.problems.len();
    let week = read_week(reader, &object.field("week"), "shifts");
    let mut seen = DuplicateTracker::default();
    let mut holidays = Vec::new();
    for day in reader.read_list(&object.field("holidays"), 0, DATES_MAX) {
        holidays.push(read_date(reader, &mut seen, &day));
    }
    let exceptions = read_exceptions(reader, &object.field("exceptions"));
    let breaks = self::read_week(reader, &object.field("breaks"), "breaks");
    let closures = read_closures(reader, &object.field("closures"));
    let spans = read_utc_spans(reader, &object.field("spans"));
    let no_plan = week.is_empty() && holidays.is_empty() && exceptions.is_empty();
    if !(spans.is_empty() || no_plan && breaks.is_empty() && closures.is_empty()) {
        let rule = "cannot be combined with week, holidays, exceptions, breaks or closures; give one or \
             the other";
        reader.report_problem(&object.field("spans"), rule);
    }
    let schedule = Schedule {
        id: id.clone(),
        zone,
        week,
        holidays,
        exceptions,
        spans,
        breaks,
        closures,
        last_offer_ms: reader.read_millis(&object.field("last_offer"), 0, 86_400_000),
        handover_ms: reader.read_millis(&object.field("handover"), 0, 86_400_000),
        handover_to_line: reader.read_bool(&object.field("handover_to_line")),
    };
    // Fields that are valid alone may still conflict.
    if schedule.spans.is_empty()
        && reader.problems.len() == before
        && let Err(error) = calendar::validate_schedule(&schedule)
    {
        report_calendar_error(reader, &object, &error);
    }
    Some((id, schedule))
}

/// Reports a calendar error at the field that it names.
fn report_calendar_error(reader: &mut FieldReader, object: &YamlObject<'_>, error: &CalendarError) {
    let (field, problem) = error.field_and_problem();
    let (list, rest) = field.split_once('[').unwrap_or((&field, ""));
    let list = object.field(list);
    let number = rest.split(']').next().and_then(|n| n.parse::<usize>().ok());
    let entries = reader.read_list(&list, 0, usize::MAX);
    let at = number.and_then(|n| entries.get(n)).unwrap_or(&list);
    reader.report_problem(at, problem);
}

/// Reads the periods of local time in which the schedule is closed.
fn read_closures(reader: &mut FieldReader, list: &YamlField<'_>) -> Vec<ScheduleClosure> {
    let mut closures = Vec::new();
    for field in reader.read_list(list, 0, DATES_MAX) {
        let Some(object) = reader.read_object(&field, &["from", "to", "reason"]) else {
            continue;
        };
        closures.push(ScheduleClosure {
            from: read_local_time(reader, &object.field("from")),
            to: read_local_time(reader, &object.field("to")),
            reason: reader
                .read_optional_text(&object.field("reason"))
                .unwrap_or_default(),
        });
    }
    closures
}

/// Reads a local date and time.
fn read_local_time(reader: &mut FieldReader, field: &YamlField<'_>) -> String {
    let Some(text) = reader.read_text(field, "a local time such as 2026-12-24T14:00") else {
        return String::new();
    };
    if text.len() != 16 || DateTime::strptime("%Y-%m-%dT%H:%M", &text).is_err() {
        let rule = "write it like 2026-12-24T14:00";
        reader.report_problem(field, format!("'{text}' is not a local time; {rule}"));
    }
    text
}

/// Reads explicit UTC spans, which must be ordered and must not overlap.
fn read_utc_spans(reader: &mut FieldReader, list: &YamlField<'_>) -> Vec<UtcSpan> {
    let mut spans: Vec<UtcSpan> = Vec::new();
    for field in reader.read_list(list, 0, SPANS_MAX) {
        let Some(object) = reader.read_object(&field, &["from", "to"]) else {
            continue;
        };
        let from = read_timestamp(reader, &object.field("from"));
        let to = read_timestamp(reader, &object.field("to"));
        let Some((from_ms, to_ms)) = from.zip(to) else {
            continue;
        };
        if from_ms >= to_ms {
            reader.report_problem(
                &field,
                "ends before it begins; give the earlier instant first",
            );
        } else if spans.last().is_some_and(|before| from_ms < before.to_ms) {
            reader.report_problem(&field, "begins before the span above ends; order the spans");
        }
        spans.push(UtcSpan { from_ms, to_ms });
    }
    spans
}

/// Reads a timestamp as milliseconds since the Unix epoch.
pub(super) fn read_timestamp(reader: &mut FieldReader, field: &YamlField<'_>) -> Option<i64> {
    let text = reader.read_text(field, "an instant such as 2026-12-25T09:00:00Z")?;
    let parsed = text.parse::<Timestamp>();
    if parsed.is_err() {
        let rule = "write it like 2026-12-25T09:00:00Z";
        reader.report_problem(field, format!("'{text}' is not an instant; {rule}"));
    }
    Some(parsed.ok()?.as_millisecond())
}

/// Reads a required IANA time zone.
pub fn read_zone(reader: &mut FieldReader, field: &YamlField<'_>) -> String {
    let zone = reader
        .read_text(field, "an IANA time zone such as Europe/Lisbon")
        .unwrap_or_default();
    // Use the bundled zone data, as the node does. The host may know other zones.
    if !zone.is_empty() && TimeZoneDatabase::bundled().get(&zone).is_err() {
        let rule = "use a name such as Europe/Lisbon";
        reader.report_problem(field, format!("'{zone}' is not an IANA time zone; {rule}"));
    }
    zone
}

/// A range of minutes, with its entry and day for error messages.
struct ShiftMinutes {
    from: u32,
    to: u32,
    shift: usize,
    day: &'static str,
}

/// Reads weekly shifts or breaks.
fn read_week(reader: &mut FieldReader, list: &YamlField<'_>, what: &str) -> Vec<WeeklyShift> {
    let fields = reader.read_list(list, 0, usize::MAX);
    let mut shifts = Vec::new();
    let mut spans = Vec::new();
    for (i, field) in fields.iter().enumerate() {
        let Some(object) = reader.read_object(field, &["days", "from", "to"]) else {
            continue;
        };
        let days = read_days(reader, &object.field("days"));
        let (hours, minutes) = read_hours(reader, &object);
        let names = DAYS.iter().map(|(name, _)| *name);
        let starts = names
            .zip(0..)
            .filter(|(day, _)| days.iter().any(|d| d == day));
        for (day, number) in starts {
            let Some((from, to)) = minutes else { break };
            let midnight = number * DAY;
            spans.push(ShiftMinutes {
                from: midnight + from,
                to: midnight + to,
                shift: i,
                day,
            });
        }
        shifts.push(WeeklyShift {
            days,
            from: hours.from,
            to: hours.to,
        });
    }
    if spans.len() > SHIFTS_MAX {
        let given = spans.len();
        reader.report_problem(
            list,
            format!("makes {given} {what} a week; give at most {SHIFTS_MAX}"),
        );
    }
    reject_overlap(reader, &fields, spans, true);
    shifts
}

fn read_days(reader: &mut FieldReader, list: &YamlField<'_>) -> Vec<String> {
    let names = DAYS.map(|(name, _)| name);
    let rule = names.join(", ");
    let mut seen = DuplicateTracker::default();
    let mut found = Vec::new();
    for field in reader.read_list(list, 1, 7) {
        let Some(day) = reader.read_text(&field, &rule) else {
            continue;
        };
        if names.contains(&day.as_str()) {
            reader.reject_duplicate(&mut seen, &field, &day);
        } else {
            reader.report_problem(&field, format!("'{day}' is not a day; give {rule}"));
        }
        found.push(day);
    }
    found
}

/// Reads `from` and `to` as text and, if both are valid, as minutes from midnight. An end at or
/// before the start is on the next day.
fn read_hours(reader: &mut FieldReader, object: &YamlObject<'_>) -> (Hours, Option<(u32, u32)>) {
    let (from, start) = read_time_of_day(reader, &object.field("from"), DAY - 1);
    let (to, end) = read_time_of_day(reader, &object.field("to"), DAY);
    let minutes = start
        .zip(end)
        .map(|(from, to)| (from, if to <= from { to + DAY } else { to }));
    (Hours { from, to }, minutes)
}

fn read_time_of_day(
    reader: &mut FieldReader,
    field: &YamlField<'_>,
    max: u32,
) -> (String, Option<u32>) {
    let Some(text) = reader.read_text(field, "a local time such as 09:00") else {
        return (String::new(), None);
    };
    let two = |part: &str| match part.len() == 2 && part.bytes().all(|b| b.is_ascii_digit()) {
        true => part.parse::<u32>().ok(),
        false => None,
    };
    let parts = text.split_once(':').and_then(|(h, m)| two(h).zip(two(m)));
    let minutes = parts
        .filter(|(_, m)| *m < 60)
        .map(|(h, m)| h * 60 + m)
        .filter(|t| *t <= max);
    if minutes.is_none() {
        let rule = if max == DAY {
            "00:00 to 24:00"
        } else {
            "00:00 to 23:59"
        };
        reader.report_problem(field, format!("'{text}' is not a local time; give {rule}"));
    }
    (text, minutes)
}

fn reject_overlap(
    reader: &mut FieldReader,
    fields: &[YamlField<'_>],
    mut spans: Vec<ShiftMinutes>,
    circular: bool,
) {
    spans.sort_by_key(|s| s.from);
    if circular && spans.len() > 1 {
        // The week wraps around.
        let first = &spans[0];
        let (from, to) = (first.from + 7 * DAY, first.to + 7 * DAY);
        spans.push(ShiftMinutes {
            from,
            to,
            shift: first.shift,
            day: first.day,
        });
    }
    let mut reported = std::collections::BTreeSet::new();
    for pair in spans.windows(2) {
        let [earlier, later] = pair else { continue };
        if later.from >= earlier.to {
            continue;
        }
        // Report the later entry, which is more likely the mistake.
        let (one, other) = (
            earlier.shift.min(later.shift),
            earlier.shift.max(later.shift),
        );
        if reported.insert((one, other)) {
            let line = fields[one].at.line;
            let day = if later.day.is_empty() {
                String::new()
            } else {
                format!(" on {}", later.day)
            };
            reader.report_problem(
                &fields[other],
                format!("overlaps entry {one} of line {line}{day}; merge the two or move one"),
            );
        }
    }
}

fn read_date(
    reader: &mut FieldReader,
    seen: &mut DuplicateTracker,
    field: &YamlField<'_>,
) -> String {
    let Some(text) = reader.read_text(field, "a date such as 2026-12-25") else {
        return String::new();
    };
    if text.len() == 10 && Date::strptime("%Y-%m-%d", &text).is_ok() {
        reader.reject_duplicate(seen, field, &text);
    } else {
        reader.report_problem(
            field,
            format!("'{text}' is not a date; write it like 2026-12-25"),
        );
    }
    text
}

fn read_exceptions(reader: &mut FieldReader, list: &YamlField<'_>) -> Vec<ScheduleException> {
    let mut seen = DuplicateTracker::default();
    let mut found = Vec::new();
    for field in reader.read_list(list, 0, DATES_MAX) {
        let Some(object) = reader.read_object(&field, &["date", "hours"]) else {
            continue;
        };
        let date = read_date(reader, &mut seen, &object.field("date"));
        let fields = reader.read_list(&object.field("hours"), 0, SHIFTS_MAX);
        let mut all = Vec::new();
        let mut spans = Vec::new();
        for (i, field) in fields.iter().enumerate() {
            let Some(object) = reader.read_object(field, &["from", "to"]) else {
                continue;
            };
            let (hours, minutes) = read_hours(reader, &object);
            spans.extend(minutes.map(|(from, to)| ShiftMinutes {
                from,
                to,
                shift: i,
                day: "",
            }));
            all.push(hours);
        }
        reject_overlap(reader, &fields, spans, false);
        found.push(ScheduleException { date, hours: all });
    }
    found
}
