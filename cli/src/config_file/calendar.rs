//! Converts schedules between API messages and the calendar crate's types.

use jiff::civil::{Date, DateTime, Time, Weekday};
use meridian_calendar::{CalendarError, ClosedPeriod, WeeklyPlan, WeeklyShift, WorkingHours};
use meridian_proto::livechat::v1 as api;

use crate::error::CliError;

/// Days as the API names them, from Monday.
pub(super) const DAYS: [(&str, Weekday); 7] = [
    ("mon", Weekday::Monday),
    ("tue", Weekday::Tuesday),
    ("wed", Weekday::Wednesday),
    ("thu", Weekday::Thursday),
    ("fri", Weekday::Friday),
    ("sat", Weekday::Saturday),
    ("sun", Weekday::Sunday),
];

/// A parsed schedule, with the source of each shift and break.
pub struct ParsedSchedule {
    /// The hours in the calendar crate's form.
    pub hours: WorkingHours,
    /// For each shift, the index of its entry in `week`.
    shifts: Vec<usize>,
    /// For each break, the index of its entry in `breaks`.
    breaks: Vec<usize>,
}

/// Parses a schedule.
///
/// # Errors
/// Fails if a date or time is malformed.
pub fn parse_schedule(schedule: &api::Schedule) -> Result<ParsedSchedule, CliError> {
    let (week, shifts) = expand_week(&schedule.week)?;
    let (pauses, breaks) = expand_week(&schedule.breaks)?;
    let mut plan = WeeklyPlan {
        time_zone: schedule.time_zone.clone(),
        week,
        ..WeeklyPlan::default()
    };
    for text in &schedule.holidays {
        plan.holidays.insert(parse_date(text)?);
    }
    for exception in &schedule.exceptions {
        let hours = exception.hours.iter();
        let hours: Result<Vec<_>, CliError> = hours
            .map(|h| Ok((parse_time(&h.from)?, parse_time(&h.to)?)))
            .collect();
        plan.exceptions.insert(parse_date(&exception.date)?, hours?);
    }
    let mut closures = Vec::new();
    for closure in &schedule.closures {
        closures.push(ClosedPeriod {
            from: parse_local_time(&closure.from)?,
            to: parse_local_time(&closure.to)?,
            reason: closure.reason.clone(),
        });
    }
    let hours = WorkingHours {
        plan,
        breaks: pauses,
        closures,
    };
    Ok(ParsedSchedule {
        hours,
        shifts,
        breaks,
    })
}

/// Checks that a schedule is consistent. Skips a schedule that cannot be parsed.
///
/// # Errors
/// Returns the first problem, with the index of its entry in the file.
pub(super) fn validate_schedule(schedule: &api::Schedule) -> Result<(), CalendarError> {
    let Ok(read) = parse_schedule(schedule) else {
        return Ok(());
    };
    let checked = read.hours.validate().map(drop);
    checked.map_err(|e| e.with_entry_indices(&read.shifts, &read.breaks))
}

/// Shifts expanded to one per day, and the source entry of each.
type ExpandedWeek = (Vec<WeeklyShift>, Vec<usize>);

fn expand_week(list: &[api::WeeklyShift]) -> Result<ExpandedWeek, CliError> {
    let (mut week, mut entries) = (Vec::new(), Vec::new());
    for (entry, shift) in list.iter().enumerate() {
        let (start, end) = (parse_time(&shift.from)?, parse_time(&shift.to)?);
        for (name, day) in DAYS {
            if shift.days.iter().any(|d| d == name) {
                week.push(WeeklyShift { day, start, end });
                entries.push(entry);
            }
        }
    }
    Ok((week, entries))
}

fn parse_local_time(text: &str) -> Result<DateTime, CliError> {
    text.parse()
        .map_err(|e| CliError::Failed(format!("local time '{text}': {e}")))
}

fn parse_time(text: &str) -> Result<Time, CliError> {
    let text = if text == "24:00" { "00:00" } else { text };
    Time::strptime("%H:%M", text).map_err(|e| CliError::Failed(format!("time '{text}': {e}")))
}

fn parse_date(text: &str) -> Result<Date, CliError> {
    text.parse()
        .map_err(|e| CliError::Failed(format!("date '{text}': {e}")))
}
