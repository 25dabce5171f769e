//! `meridian schedules`: previews working hours, and imports holidays. Works offline.

mod choice;
mod import;
mod preview;

use clap::{Args, Subcommand};
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use meridian_calendar::ical::CalendarEntry;
use meridian_calendar::{HORIZON_DAYS_MAX, WorkingHours};
use meridian_proto::livechat::v1 as api;
use meridian_roster::warnings::check_schedule;
use meridian_time::UtcTime;

use self::choice::CalendarArgs;
use super::apply::print_warnings;
use crate::commands::read_input;
use crate::config_file::{ConfigFile, calendar};
use crate::error::CliError;
use crate::output::Output;

/// Subcommands of `meridian schedules`.
#[derive(Debug, Subcommand)]
pub enum SchedulesCommand {
    /// Show the coming days of a schedule, in local time and in UTC
    Preview(preview::PreviewCommand),
    /// Print a schedule with the chosen days of an iCalendar file added
    Import(import::ImportCommand),
}

/// Runs the command.
///
/// # Errors
/// Fails if the input is invalid.
pub fn run(output: &Output, command: SchedulesCommand) -> Result<(), CliError> {
    match command {
        SchedulesCommand::Preview(command) => preview::run(output, &command),
        SchedulesCommand::Import(command) => import::run(output, &command),
    }
}

/// The arguments that select a schedule of a file, and a calendar to add to it.
#[derive(Debug, Args)]
struct ScheduleArgs {
    /// Configuration file; - reads standard input
    #[arg(value_name = "FILE")]
    file: String,
    /// Id of the schedule; optional if the file has only one
    #[arg(long, value_name = "ID")]
    schedule: Option<String>,
    #[command(flatten)]
    calendar: CalendarArgs,
    /// First date; defaults to today in the schedule's time zone
    #[arg(long, value_name = "DATE", value_parser = parse_date)]
    from: Option<Date>,
}

/// A schedule of a file, with the chosen days of a calendar.
struct LoadedSchedule {
    schedule: api::Schedule,
    hours: WorkingHours,
    chosen: Vec<CalendarEntry>,
    zone: TimeZone,
    from: Date,
}

impl LoadedSchedule {
    /// Returns the names of the chosen events that take the whole date.
    fn name_holiday(&self, date: Date) -> String {
        let entries = self.chosen.iter();
        let entries = entries.filter(|e| e.period.dates().contains(&date) && !e.name.is_empty());
        Vec::from_iter(entries.map(|entry| entry.name.as_str())).join(", ")
    }
}

impl ScheduleArgs {
    /// Loads the schedule, warns of its likely mistakes, and adds `days` days of the calendar.
    fn load_schedule(&self, days: u32, output: &Output) -> Result<LoadedSchedule, CliError> {
        let mut schedule = self.select_schedule()?;
        if !schedule.spans.is_empty() {
            return Err(CliError::Usage(format!(
                "--schedule: '{}' is made of spans; read their UTC times in the file",
                schedule.id
            )));
        }

        let (zone, from) = first_day(&schedule.time_zone, self.from)?;
        let start = TimeZone::UTC.to_timestamp(from.at(0, 0, 0, 0));
        let start = UtcTime::from_millis(start.unwrap_or_default().as_millisecond());
        print_warnings(output, &check_schedule(None, &schedule, start));

        let chosen = self.calendar.choose_entries(&zone, from, days, output)?;
        add_entries(&mut schedule, &chosen);
        Ok(LoadedSchedule {
            hours: calendar::parse_schedule(&schedule)?.hours,
            schedule,
            chosen,
            zone,
            from,
        })
    }

    fn select_schedule(&self) -> Result<api::Schedule, CliError> {
        let (name, text) = read_input("FILE", &self.file)?;
        let schedules = ConfigFile::parse(&name, &text)?.configuration.schedules;

        let found = match (&self.schedule, schedules.as_slice()) {
            (Some(id), all) => all.iter().find(|s| s.id == *id),
            (None, [only]) => Some(only),
            (None, _) => None,
        };
        if let Some(schedule) = found {
            return Ok(schedule.clone());
        }

        let ids: Vec<_> = schedules.iter().map(|s| s.id.as_str()).collect();
        let ids = match ids.as_slice() {
            [] => "no schedules".to_owned(),
            ids => ids.join(", "),
        };
        Err(CliError::Usage(format!(
            "--schedule: {name} has {ids}; name one of them"
        )))
    }
}

/// Adds whole days as holidays, and hours as closures. Adds nothing twice.
fn add_entries(schedule: &mut api::Schedule, entries: &[CalendarEntry]) {
    for entry in entries {
        let dates = entry.period.dates().iter();
        schedule.holidays.extend(dates.map(Date::to_string));

        if let Some([from, to]) = entry.period.format_hours() {
            let closure = api::ScheduleClosure {
                from,
                to,
                reason: entry.name.clone(),
            };
            let mut known = schedule.closures.iter();
            if !known.any(|c| c.from == closure.from && c.to == closure.to) {
                schedule.closures.push(closure);
            }
        }
    }
    schedule.holidays.sort();
    schedule.holidays.dedup();
}

/// Returns the time zone and the start date, which defaults to today in that zone.
fn first_day(zone: &str, from: Option<Date>) -> Result<(TimeZone, Date), CliError> {
    let zone = meridian_calendar::zone(zone).map_err(CliError::from_error)?;
    let today = || Timestamp::now().to_zoned_datetime(zone.clone()).date();
    let first = from.unwrap_or_else(today);
    Ok((zone, first))
}

/// Converts UTC milliseconds to a timestamp.
pub(super) fn to_timestamp(at: UtcTime) -> Result<Timestamp, CliError> {
    Timestamp::from_millisecond(at.as_millis())
        .map_err(|e| CliError::Failed(format!("invalid time: {e}")))
}

/// Parses a date argument.
pub(super) fn parse_date(text: &str) -> Result<Date, String> {
    let date = Date::strptime("%Y-%m-%d", text).ok();
    // Stay away from the limits of the date type, so that adjacent days exist.
    let date = date.filter(|d| (1900..=9000).contains(&d.year()));
    date.ok_or_else(|| "write it like 2026-12-25, from 1900 to 9000".to_owned())
}

/// Parses a number of days.
fn parse_days(text: &str) -> Result<u32, String> {
    let days = text.parse().ok();
    let days = days.filter(|d| (1..=HORIZON_DAYS_MAX).contains(d));
    days.ok_or_else(|| format!("give 1 to {HORIZON_DAYS_MAX}"))
}
