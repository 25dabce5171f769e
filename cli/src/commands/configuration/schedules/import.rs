//! `meridian schedules import`.

use std::collections::BTreeSet;

use clap::Args;
use jiff::civil::Date;
use meridian_calendar::HORIZON_DAYS_MAX;
use meridian_proto::livechat::v1 as api;

use super::{LoadedSchedule, ScheduleArgs};
use crate::config_file::{ConfigFile, ConfigYaml};
use crate::error::CliError;
use crate::output::{Output, encode_yaml, pluralize, printable};

/// Arguments of `meridian schedules import`.
#[derive(Debug, Args)]
#[command(mut_arg("path", |ics| ics.required(true)))]
pub struct ImportCommand {
    #[command(flatten)]
    source: ScheduleArgs,
    /// Number of days to import holidays for
    #[arg(long, value_name = "N", default_value_t = HORIZON_DAYS_MAX, value_parser = super::parse_days)]
    days: u32,
}

/// Prints the schedule with the chosen days of the calendar.
///
/// # Errors
/// Fails if either file or the resulting schedule is invalid.
pub(super) fn run(output: &Output, command: &ImportCommand) -> Result<(), CliError> {
    let loaded = command.source.load_schedule(command.days, output)?;
    let dates = loaded.chosen.iter().flat_map(|entry| entry.period.dates());
    let dates: BTreeSet<Date> = dates.copied().collect();
    let closures = loaded.chosen.iter().filter(|e| e.period.dates().is_empty());

    let document = ConfigYaml::from(api::Configuration {
        schedules: vec![loaded.schedule.clone()],
        ..Default::default()
    });
    let text = holiday_comments(&loaded, &dates) + &encode_yaml(&document)?;
    // Validate the result as `apply` would.
    ConfigFile::parse("the schedule", &text)?;

    output.print_note(&format!(
        "{}, {} from {} on: {}, {}",
        command.source.calendar.path.as_deref().unwrap_or_default(),
        pluralize(command.days as usize, "day"),
        loaded.from,
        pluralize(dates.len(), "holiday"),
        pluralize(closures.count(), "closure"),
    ));
    output.print_document(&document, || text)
}

/// Returns the holiday names as YAML comments, since the configuration has no field for them.
fn holiday_comments(loaded: &LoadedSchedule, dates: &BTreeSet<Date>) -> String {
    let dates = dates.iter();
    let lines = dates.map(|date| format!("# {date} {}", loaded.name_holiday(*date)));
    // A line break in a name must not end its comment.
    lines.map(|l| printable(l.trim_end()) + "\n").collect()
}
