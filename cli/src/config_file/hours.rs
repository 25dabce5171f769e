//! Checks that the shifts, breaks, exceptions and spans of a schedule fit together.

use meridian_calendar::CalendarError;
use meridian_proto::livechat::v1::{Schedule, UtcSpan, WeeklyShift};
use meridian_proto::time::ToMillis as _;

use super::calendar::{self, DAYS};
use super::reader::{FieldReader, YamlField, YamlObject};

/// Maximum shifts per week, counting each day of an entry.
const SHIFTS_MAX: usize = 70;
/// Minutes per day.
pub const DAY: u32 = 24 * 60;
/// Fields that plan a schedule's hours by the week. They exclude `spans`.
pub const WEEKLY_FIELDS: [&str; 5] = ["week", "holidays", "exceptions", "breaks", "closures"];

/// Checks a schedule whose fields are each valid.
pub fn check_hours(reader: &mut FieldReader, object: &YamlObject<'_>, schedule: &Schedule) {
    if !schedule.spans.is_empty() {
        return check_spans(reader, object, &schedule.spans);
    }
    let before = reader.problems.len();
    check_week(reader, &object.field("week"), &schedule.week, "shifts");
    check_week(reader, &object.field("breaks"), &schedule.breaks, "breaks");
    let entries = object.field("exceptions").entries();
    for (exception, entry) in schedule.exceptions.iter().zip(entries) {
        let hours = exception.hours.iter().enumerate();
        let spans = hours.filter_map(|(i, h)| ShiftMinutes::new(&h.from, &h.to, i, ("", 0)));
        reject_overlap(
            reader,
            &entry.child("hours").entries(),
            spans.collect(),
            false,
        );
    }
    if reader.problems.len() == before
        && let Err(error) = calendar::validate_schedule(schedule)
    {
        report_calendar_error(reader, object, &error);
    }
}

/// Checks the breaks of a schedule whose other fields are valid.
pub fn check_breaks(reader: &mut FieldReader, list: &YamlField<'_>, schedule: &Schedule) {
    if !schedule.spans.is_empty() {
        return reader.report_problem(
            list,
            "needs a schedule with weekly shifts; remove its spans",
        );
    }

    let before = reader.problems.len();
    check_week(reader, list, &schedule.breaks, "breaks");
    if reader.problems.len() == before
        && let Err(error) = calendar::validate_schedule(schedule)
    {
        reader.report_problem(list, error.field_and_problem().1);
    }
}

/// Reports a calendar error at the field that it names.
fn report_calendar_error(reader: &mut FieldReader, object: &YamlObject<'_>, error: &CalendarError) {
    let (field, problem) = error.field_and_problem();
    let (list, rest) = field.split_once('[').unwrap_or((&field, ""));
    let list = object.field(list);
    let number = rest.split(']').next().and_then(|n| n.parse::<usize>().ok());
    let entries = list.entries();
    let at = number.and_then(|n| entries.get(n)).unwrap_or(&list);
    reader.report_problem(at, problem);
}

/// Checks that explicit UTC spans stand alone, are ordered and do not overlap.
fn check_spans(reader: &mut FieldReader, object: &YamlObject<'_>, spans: &[UtcSpan]) {
    let (list, mut previous_end) = (object.field("spans"), i64::MIN);
    for (span, entry) in spans.iter().zip(list.entries()) {
        if span.starts_at.to_millis() >= span.ends_at.to_millis() {
            let problem = "ends before it begins; give the earlier instant first";
            reader.report_problem(&entry, problem);
        } else if span.starts_at.to_millis() < previous_end {
            reader.report_problem(&entry, "begins before the span above ends; order the spans");
        }
        previous_end = span.ends_at.to_millis();
    }
    let is_set = |name| !object.field(name).entries().is_empty();
    if WEEKLY_FIELDS.into_iter().any(is_set) {
        let rule = "cannot be combined with week, holidays, exceptions, breaks or closures; give \
                    one or the other";
        reader.report_problem(&list, rule);
    }
}

/// A range of minutes, with its entry and day for error messages.
struct ShiftMinutes {
    from: u32,
    to: u32,
    shift: usize,
    day: &'static str,
}

impl ShiftMinutes {
    /// Places local times on a day of the week. An end at or before the start is on the next day.
    fn new(from: &str, to: &str, shift: usize, (day, number): (&'static str, u32)) -> Option<Self> {
        let (from, to) = (parse_minutes(from)?, parse_minutes(to)?);
        Some(Self {
            from: number * DAY + from,
            to: number * DAY + if to <= from { to + DAY } else { to },
            shift,
            day,
        })
    }
}

/// Checks weekly shifts or breaks.
fn check_week(reader: &mut FieldReader, list: &YamlField<'_>, shifts: &[WeeklyShift], what: &str) {
    let mut spans = Vec::new();
    for (i, shift) in shifts.iter().enumerate() {
        let days = DAYS.iter().map(|(name, _)| *name).zip(0..);
        let days = days.filter(|(day, _)| shift.days.iter().any(|d| d == day));
        spans.extend(days.filter_map(|day| ShiftMinutes::new(&shift.from, &shift.to, i, day)));
    }
    if spans.len() > SHIFTS_MAX {
        let given = spans.len();
        let problem = format!("makes {given} {what} a week; give at most {SHIFTS_MAX}");
        reader.report_problem(list, problem);
    }
    reject_overlap(reader, &list.entries(), spans, true);
}

/// Parses `00:00` to `24:00` into minutes from midnight.
pub fn parse_minutes(text: &str) -> Option<u32> {
    let two = |part: &str| match part.len() == 2 && part.bytes().all(|b| b.is_ascii_digit()) {
        true => part.parse::<u32>().ok(),
        false => None,
    };
    let (hours, minutes) = text.split_once(':').and_then(|(h, m)| two(h).zip(two(m)))?;
    Some(hours * 60 + minutes).filter(|total| minutes < 60 && *total <= DAY)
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
