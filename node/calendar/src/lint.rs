//! Finds likely mistakes in a plan.

use jiff::civil::{Date, Time};
use jiff::tz::{AmbiguousOffset, TimeZone};
use meridian_routing::model::Span;

use crate::hours::subtract_spans;
use crate::{
    CalendarError, HORIZON_DAYS_MAX, MINUTES_A_DAY, WorkingHours, add_days, merge_spans,
    minute_range, resolve_local, spans_on_date,
};

/// A setting that is valid but probably a mistake.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LintFinding {
    /// The location: a field such as `week[2]`, or a rule.
    pub at: String,
    /// The problem, with the affected dates if there are any.
    pub problem: String,
    /// The suggested fix.
    pub fix: String,
}

impl LintFinding {
    fn new(at: impl Into<String>, problem: impl Into<String>, fix: impl Into<String>) -> Self {
        Self {
            at: at.into(),
            problem: problem.into(),
            fix: fix.into(),
        }
    }
}

impl From<&CalendarError> for LintFinding {
    fn from(error: &CalendarError) -> Self {
        // Every error reads "field: problem; fix".
        let text = error.to_string();
        let (at, rest) = text.split_once(": ").unwrap_or(("", &text));
        let (problem, fix) = rest.split_once("; ").unwrap_or((rest, "correct it"));
        Self::new(at, problem, fix)
    }
}

/// Longest shift, in minutes, that is not reported.
const SHIFT_USUAL_MAX: i64 = 16 * 60;

/// Reports a shift that is implausibly long. A whole day from midnight is allowed.
fn long_shift_finding(at: &str, (start, end): (Time, Time)) -> Option<LintFinding> {
    let (start, end) = minute_range(start, end);
    let length = end - start;
    if length <= SHIFT_USUAL_MAX || (start, length) == (0, MINUTES_A_DAY) {
        return None;
    }
    let problem = format!("{} lasts {} hours", format_range(start, end), length / 60);
    let earlier = end - MINUTES_A_DAY / 2;
    let fix = match end > MINUTES_A_DAY && earlier > start {
        true => format!(
            "write {} if the afternoon is meant",
            format_range(start, earlier)
        ),
        false => "correct its end".to_owned(),
    };
    let fix = fix + ", or write two shifts that meet";
    Some(LintFinding::new(at, problem, fix))
}

/// Writes minutes from midnight as hours such as `22:00-06:00`.
fn format_range(start: i64, end: i64) -> String {
    let end = match end > MINUTES_A_DAY {
        true => end - MINUTES_A_DAY,
        false => end,
    };
    format!("{}-{}", format_minutes(start), format_minutes(end))
}

/// Writes minutes from midnight as a time.
fn format_minutes(minutes: i64) -> String {
    format!("{:02}:{:02}", minutes / 60, minutes % 60)
}

/// Checks the [`HORIZON_DAYS_MAX`] days from `today`. For an invalid plan, the validation error is
/// the only finding.
pub fn lint(hours: &WorkingHours, today: Date) -> Vec<LintFinding> {
    let check = || {
        let zone = hours.validate()?;
        let closed = hours.closed_spans(&zone)?;
        let linter = PlanLinter {
            hours,
            time_zone: zone,
            closed,
            today,
            end: add_days(today, HORIZON_DAYS_MAX.into())?,
        };
        linter.check_all()
    };
    match check() {
        Ok(findings) => findings,
        Err(error) => vec![LintFinding::from(&error)],
    }
}

struct PlanLinter<'a> {
    hours: &'a WorkingHours,
    time_zone: TimeZone,
    closed: Vec<Span>,
    today: Date,
    end: Date,
}

type LintResult = Result<Vec<LintFinding>, CalendarError>;

impl PlanLinter<'_> {
    fn check_all(&self) -> LintResult {
        let mut found = self.check_empty()?;
        found.extend(self.check_shifts()?);
        found.extend(self.check_dates()?);
        found.extend(self.check_adjacent_days()?);
        found.extend(self.check_closures()?);
        Ok(found)
    }

    fn days(&self) -> Result<Vec<Date>, CalendarError> {
        let days = 0..i64::from(HORIZON_DAYS_MAX);
        days.map(|n| add_days(self.today, n)).collect()
    }

    fn check_empty(&self) -> LintResult {
        let plan = &self.hours.plan;
        let mut found = Vec::new();
        if plan.week.is_empty() && plan.exceptions.values().all(Vec::is_empty) {
            found.push(LintFinding::new(
                "week",
                "has no shifts, so it never opens",
                "add shifts, or remove the schedule",
            ));
        }
        Ok(found)
    }

    /// Reports weekly shifts that are too long, never occur, or are moved by a clock change.
    fn check_shifts(&self) -> LintResult {
        let plan = &self.hours.plan;
        let days = self.days()?;
        let mut found = Vec::new();
        for (i, shift) in plan.week.iter().enumerate() {
            let at = format!("week[{i}]");
            found.extend(long_shift_finding(&at, (shift.start, shift.end)));
            let mut happens = false;
            for date in days.iter().filter(|d| d.weekday() == shift.day) {
                if plan.holidays.contains(date) || plan.exceptions.contains_key(date) {
                    continue;
                }
                let hours = (shift.start, shift.end);
                let spans = spans_on_date(&self.time_zone, *date, vec![hours])?;
                happens |= !subtract_spans(&spans, &self.closed).is_empty();
                found.extend(self.check_clock_changes(&at, *date, hours)?);
            }
            if !happens {
                found.push(LintFinding::new(
                    at,
                    "never happens: holidays, exceptions and closures cover all its days",
                    "remove it, or free some of its days",
                ));
            }
        }
        Ok(found)
    }

    /// Reports a start or end in a skipped or repeated hour.
    fn check_clock_changes(&self, at: &str, date: Date, (start, end): (Time, Time)) -> LintResult {
        let last = if end <= start {
            add_days(date, 1)?
        } else {
            date
        };
        let mut found = Vec::new();
        for (day, time, word) in [(date, start, "starts"), (last, end, "ends")] {
            let local = day.to_datetime(time);
            let time_text = time.strftime("%H:%M");
            let problem = match self.time_zone.to_ambiguous_timestamp(local).offset() {
                AmbiguousOffset::Unambiguous { .. } => continue,
                AmbiguousOffset::Gap { .. } => {
                    let moved = resolve_local(&self.time_zone, local)?;
                    let moved = self.time_zone.to_datetime(moved);
                    let moved = moved.strftime("%Y-%m-%d %H:%M");
                    format!("{word} at {time_text} on {day}, which the clock skips: it is {moved}")
                }
                AmbiguousOffset::Fold { .. } => {
                    format!("{word} at {time_text} on {day}, which occurs twice: the first is used")
                }
            };
            let fix = "add an exception for that date if this is not intended";
            found.push(LintFinding::new(at, problem, fix));
        }
        if spans_on_date(&self.time_zone, date, vec![(start, end)])?.is_empty() {
            found.push(LintFinding::new(
                at,
                format!("does not happen on {date}: the clock skips it"),
                "add an exception for that date",
            ));
        }
        Ok(found)
    }

    /// Checks holidays and exceptions.
    fn check_dates(&self) -> LintResult {
        let plan = &self.hours.plan;
        let mut found = Vec::new();
        let past: Vec<_> = plan.holidays.range(..self.today).collect();
        if let Some(last) = past.last() {
            let count = past.len();
            let problem = match count {
                1 => format!("{last} has passed"),
                _ => format!("{count} have passed, the last on {last}"),
            };
            found.push(LintFinding::new(
                "holidays",
                problem,
                "add the upcoming holidays",
            ));
        }
        for (date, hours) in &plan.exceptions {
            let at = format!("exceptions[{date}]");
            if *date < self.today {
                found.push(LintFinding::new(at, "has passed", "remove it"));
                continue;
            }
            if plan.holidays.contains(date) {
                found.push(LintFinding::new(
                    &at,
                    "is also a holiday, which the exception overrides",
                    "remove it from the holidays",
                ));
            }
            let mut own = hours.clone();
            let mut week: Vec<_> = plan.weekly_hours_on(*date).collect();
            own.sort();
            week.sort();
            if own == week && !plan.holidays.contains(date) {
                let day = date.strftime("%A");
                found.push(LintFinding::new(
                    &at,
                    format!("has the same hours as every {day}"),
                    "remove it",
                ));
            }
            if *date < self.end {
                for hours in hours {
                    found.extend(long_shift_finding(&at, *hours));
                    found.extend(self.check_clock_changes(&at, *date, *hours)?);
                }
            }
        }
        Ok(found)
    }

    /// Reports exceptions that overlap the hours of the previous or next day.
    fn check_adjacent_days(&self) -> LintResult {
        let plan = &self.hours.plan;
        let mut found = Vec::new();
        for date in plan.exceptions.range(self.today..).map(|(date, _)| *date) {
            for (first, second) in [(add_days(date, -1)?, date), (date, add_days(date, 1)?)] {
                // For two consecutive exceptions, report only the later one.
                if first == date && plan.exceptions.contains_key(&second) {
                    continue;
                }
                let longest = plan
                    .hours_on(first)
                    .into_iter()
                    .map(|(s, e)| minute_range(s, e).1)
                    .max();
                let earliest = plan
                    .hours_on(second)
                    .into_iter()
                    .map(|(s, _)| minute_range(s, s).0)
                    .min();
                let (Some(end), Some(start)) = (longest, earliest) else {
                    continue;
                };
                if start + MINUTES_A_DAY < end {
                    found.push(LintFinding::new(
                        format!("exceptions[{date}]"),
                        format!("the night of {first} overlaps the hours of {second}"),
                        "end the one where the other begins",
                    ));
                }
            }
        }
        Ok(found)
    }

    fn check_closures(&self) -> LintResult {
        let mut found = Vec::new();
        if self.hours.closures.is_empty() {
            return Ok(found);
        }
        let mut shifts = Vec::new();
        for date in self.days()? {
            shifts.extend(self.hours.plan.spans_starting_on(&self.time_zone, date)?);
        }
        let shifts = merge_spans(shifts);
        if !shifts.is_empty() && subtract_spans(&shifts, &self.closed).is_empty() {
            found.push(LintFinding::new(
                "closures",
                format!("cover every shift before {}", self.end),
                "shorten them, or remove the schedule",
            ));
        }
        for (i, closure) in self.hours.closures.iter().enumerate() {
            let at = format!("closures[{i}]");
            if closure.to.date() < self.today {
                found.push(LintFinding::new(at, "has passed", "remove it"));
            } else if closure.to.date() < self.end {
                let only = WorkingHours {
                    closures: vec![closure.clone()],
                    ..WorkingHours::default()
                };
                if subtract_spans(&shifts, &only.closed_spans(&self.time_zone)?) == shifts {
                    found.push(LintFinding::new(
                        at,
                        "has no effect: it overlaps no shift",
                        "remove it or correct its dates",
                    ));
                }
            }
        }
        Ok(found)
    }
}
