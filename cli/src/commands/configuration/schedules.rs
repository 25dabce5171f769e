//! `meridian schedules`: checks, previews and imports working hours. Works offline.

mod import;
mod lint;
mod preview;

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use meridian_calendar::ical::{self, IcalImport, Mark};
use meridian_calendar::osm::{self, OsmContext, OsmError};
use meridian_calendar::{HORIZON_DAYS_MAX, WeeklyPlan, WorkingHours};

use crate::error::{CliError, Violation};
use crate::output::{Output, printable};

/// Subcommands of `meridian schedules`.
#[derive(Debug, Subcommand)]
pub enum SchedulesCommand {
    /// Check schedules for likely mistakes; exits with 1 if there are any
    Lint(lint::LintCommand),
    /// Show the coming days of a schedule, in local time and in UTC
    Preview(preview::PreviewCommand),
    /// Convert OpenStreetMap opening_hours to a schedule for the configuration file
    Import(import::ImportCommand),
}

/// Runs the command.
///
/// # Errors
/// Fails if the input is invalid, or `lint` has findings.
pub fn run(output: &Output, command: SchedulesCommand) -> Result<(), CliError> {
    match command {
        SchedulesCommand::Lint(command) => lint::run(output, &command),
        SchedulesCommand::Preview(command) => preview::run(output, &command),
        SchedulesCommand::Import(command) => import::run(output, &command),
    }
}

/// The `--ics` option, shared by all subcommands.
#[derive(Debug, Args)]
struct HolidayArgs {
    /// iCalendar file. All-day events become holidays, timed events closures; observances and free
    /// events are skipped
    #[arg(long = "ics", value_name = "PATH")]
    path: Option<String>,
}

impl HolidayArgs {
    fn load_calendar(&self, from: Date, days: u32, zone: &str) -> Result<IcalImport, CliError> {
        let Some(path) = &self.path else {
            return Ok(IcalImport::default());
        };
        let file = std::fs::read(path)
            .map_err(|error| CliError::Usage(format!("--ics: cannot read {path}: {error}")))?;
        ical::holidays_from(&file, from, days, zone).map_err(|error| CliError::Invalid {
            summary: format!("{path} cannot be used"),
            violations: vec![Violation {
                file: Some(path.clone()),
                line: None,
                column: None,
                field: String::new(),
                description: error.to_string(),
            }],
        })
    }

    /// Prints the judgements made and the parts ignored while reading the file.
    fn print_import_notes(&self, output: &Output, imported: &IcalImport) {
        let path = self.path.as_deref().unwrap_or_default();
        for (mark, about) in [
            (Mark::Observance, "stays open on observances"),
            (Mark::Free, "stays open during events marked as free"),
            (
                Mark::FreeHoliday,
                "closed on public holidays, though marked as free",
            ),
        ] {
            let events = imported.marked.iter().filter(|m| m.mark == mark);
            let events: Vec<_> = events.map(|m| format!("{} {}", m.days(), m.name)).collect();
            if !events.is_empty() {
                let events = printable(&truncate_list(&events).join(", "));
                output.print_note(&format!("{path}: {about}: {events}"));
            }
        }
        let notes: Vec<_> = imported.notes.iter().map(ToString::to_string).collect();
        for note in truncate_list(&notes) {
            output.print_note(&format!("{path}: {}", printable(&note)));
        }
    }
}

/// Returns the first 20 entries, followed by a count of the rest.
fn truncate_list(list: &[String]) -> Vec<String> {
    const SHOWN: usize = 20;
    let mut shown: Vec<_> = list.iter().take(SHOWN).cloned().collect();
    if list.len() > SHOWN {
        shown.push(format!("and {} more", list.len() - SHOWN));
    }
    shown
}

/// Adds imported holidays and closures to a schedule.
fn add_holidays(hours: &mut WorkingHours, imported: &IcalImport) {
    let dates = imported.dates.iter().map(|(date, _)| *date);
    hours.plan.holidays.extend(dates);
    hours.closures.extend(imported.closures.iter().cloned());
}

/// Opening hours with the names of their holidays.
struct HoursWithNames {
    hours: WorkingHours,
    names: BTreeMap<Date, String>,
}

/// Parses OpenStreetMap `opening_hours` for the given date range.
fn parse_osm(
    text: &str,
    zone: &str,
    imported: IcalImport,
    (from, days): (Date, u32),
) -> Result<HoursWithNames, CliError> {
    let known = osm_context(&imported, from, days);
    let plan = osm::import(text, zone, &known).map_err(|error| osm_error(&error))?;
    let names = imported.dates.into_iter().collect();
    let hours = WorkingHours {
        closures: imported.closures,
        ..WorkingHours::from(plan)
    };
    Ok(HoursWithNames { hours, names })
}

fn osm_context(imported: &IcalImport, from: Date, days: u32) -> OsmContext {
    let holidays = imported.dates.iter().map(|(date, _)| *date);
    OsmContext {
        holidays: holidays.collect(),
        from,
        days,
    }
}

fn osm_error(error: &OsmError) -> CliError {
    CliError::Invalid {
        summary: "--osm cannot be turned into a schedule".to_owned(),
        violations: vec![Violation {
            file: None,
            line: None,
            column: None,
            field: "--osm".to_owned(),
            description: error.to_string(),
        }],
    }
}

/// Returns the time zone and the start date, which defaults to today in that zone.
fn first_day(zone: &str, from: Option<Date>) -> Result<(TimeZone, Date), CliError> {
    let zone = meridian_calendar::zone(zone).map_err(|error| {
        CliError::Usage(format!("--time-zone: {}", error.field_and_problem().1))
    })?;
    let today = || Timestamp::now().to_zoned_datetime(zone.clone()).date();
    let first = from.unwrap_or_else(today);
    Ok((zone, first))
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

/// Formats the weekly hours in OpenStreetMap syntax, without exceptions.
fn format_week(plan: &WeeklyPlan) -> String {
    osm::export(&WeeklyPlan {
        time_zone: plan.time_zone.clone(),
        week: plan.week.clone(),
        ..WeeklyPlan::default()
    })
}
