//! `meridian schedules import`.

use clap::Args;
use jiff::civil::Date;
use meridian_calendar::HORIZON_DAYS_MAX;
use meridian_proto::livechat::v1 as api;

use super::{HolidayArgs, HoursWithNames, first_day, parse_osm};
use crate::config_file::{ConfigFile, ConfigYaml, calendar};
use crate::error::CliError;
use crate::output::{Output, pluralize, printable};

/// Arguments of `meridian schedules import`.
#[derive(Debug, Args)]
pub struct ImportCommand {
    /// OpenStreetMap opening_hours, such as "Mo-Fr 09:00-13:00,14:00-18:00; PH off"
    #[arg(long, value_name = "TEXT")]
    osm: String,
    /// IANA time zone of the hours
    #[arg(long, value_name = "ZONE")]
    time_zone: String,
    /// Id of the new schedule
    #[arg(long, value_name = "ID")]
    id: String,
    #[command(flatten)]
    holidays: HolidayArgs,
    /// First date to import holidays and exceptions for; defaults to today
    #[arg(long, value_name = "DATE", value_parser = super::parse_date)]
    from: Option<Date>,
    /// Number of days to import holidays and exceptions for
    #[arg(long, value_name = "N", default_value_t = HORIZON_DAYS_MAX, value_parser = super::parse_days)]
    days: u32,
}

/// Prints the hours as a schedule.
///
/// # Errors
/// Fails if the hours, the calendar file or the resulting schedule are invalid.
pub(super) fn run(output: &Output, command: &ImportCommand) -> Result<(), CliError> {
    let (_, from) = first_day(&command.time_zone, command.from)?;
    let imported = command
        .holidays
        .load_calendar(from, command.days, &command.time_zone)?;
    command.holidays.print_import_notes(output, &imported);
    let holidays = imported.dates.len();
    let named = parse_osm(
        &command.osm,
        &command.time_zone,
        imported,
        (from, command.days),
    )?;
    let document = ConfigYaml::from(api::Configuration {
        schedules: vec![calendar::to_schedule(&command.id, &named.hours)],
        ..Default::default()
    });
    let text = holiday_comments(&named) + &crate::output::encode_yaml(&document)?;
    // Validate the result as `apply` would.
    ConfigFile::parse("the schedule", &text)?;
    if let Some(path) = &command.holidays.path {
        output.print_note(&format!(
            "{path}, {} from {from} on: {} and {}",
            pluralize(command.days as usize, "day"),
            pluralize(holidays, "holiday"),
            pluralize(named.hours.closures.len(), "closure"),
        ));
    }
    output.print_document(&document, || text)
}

/// Returns the holiday names as YAML comments, since the configuration has no field for them.
fn holiday_comments(named: &HoursWithNames) -> String {
    let names = named.names.iter();
    let lines = names.map(|(date, name)| format!("# {date} {name}"));
    // A line break in a name must not end its comment.
    lines.map(|l| printable(l.trim_end()) + "\n").collect()
}
