//! `meridian schedules`: previews working hours, and imports holidays. Works offline.

mod import;
mod preview;

use clap::{Args, Subcommand};
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use meridian_calendar::ical::{self, IcalImport};
use meridian_calendar::{HORIZON_DAYS_MAX, WorkingHours};
use meridian_proto::livechat::v1 as api;
use meridian_time::UtcTime;

use crate::commands::read_input;
use crate::config_file::{ConfigFile, calendar};
use crate::error::{CliError, Violation};
use crate::output::{Output, printable};

/// Subcommands of `meridian schedules`.
#[derive(Debug, Subcommand)]
pub enum SchedulesCommand {
    /// Show the coming days of a schedule, in local time and in UTC
    Preview(preview::PreviewCommand),
    /// Print a schedule with the holidays of an iCalendar file added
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

/// The `--ics` option, shared by all subcommands.
#[derive(Debug, Args)]
struct HolidayArgs {
    /// iCalendar file. All-day events become holidays; observances and free events are skipped
    #[arg(long = "ics", value_name = "PATH")]
    path: Option<String>,
}

impl HolidayArgs {
    fn load_calendar(&self, from: Date, days: u32) -> Result<IcalImport, CliError> {
        let Some(path) = &self.path else {
            return Ok(IcalImport::default());
        };
        let file = std::fs::read(path)
            .map_err(|error| CliError::Usage(format!("--ics: cannot read {path}: {error}")))?;
        ical::holidays_from(&file, from, days).map_err(|error| CliError::Invalid {
            summary: format!("{path} cannot be used"),
            violations: vec![Violation {
                file: Some(path.clone()),
                ..Violation::new("", error.to_string())
            }],
        })
    }

    /// Prints the events that were skipped.
    fn print_import_notes(&self, output: &Output, imported: &IcalImport) {
        let path = self.path.as_deref().unwrap_or_default();
        for note in &imported.notes {
            output.print_note(&printable(&format!("{path}: {note}")));
        }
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
    holidays: HolidayArgs,
    /// First date; defaults to today in the schedule's time zone
    #[arg(long, value_name = "DATE", value_parser = parse_date)]
    from: Option<Date>,
}

/// A schedule of a file, with a calendar's holidays.
struct LoadedSchedule {
    /// The schedule as the file has it.
    given: api::Schedule,
    /// The schedule's hours, including the calendar.
    hours: WorkingHours,
    imported: IcalImport,
    zone: TimeZone,
    from: Date,
}

impl ScheduleArgs {
    /// Loads the schedule, and adds `days` days of the calendar.
    fn load_schedule(&self, days: u32, output: &Output) -> Result<LoadedSchedule, CliError> {
        let given = self.select_schedule()?;
        if !given.spans.is_empty() {
            return Err(CliError::Usage(format!(
                "--schedule: '{}' is made of spans; read their UTC times in the file",
                given.id
            )));
        }

        let (zone, from) = first_day(&given.time_zone, self.from)?;
        let imported = self.holidays.load_calendar(from, days)?;
        self.holidays.print_import_notes(output, &imported);

        let mut hours = calendar::parse_schedule(&given)?.hours;
        let dates = imported.dates.iter().map(|(date, _)| *date);
        hours.plan.holidays.extend(dates);
        Ok(LoadedSchedule {
            given,
            hours,
            imported,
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
