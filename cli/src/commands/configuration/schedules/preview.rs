//! `meridian schedules preview`.

use std::collections::BTreeMap;

use clap::{ArgGroup, Args};
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use meridian_calendar::preview::{self, CalendarDay, ClockChange, DayNote};
use meridian_calendar::{WorkingHours, zone_data_version};
use serde::Serialize;

use super::{HolidayArgs, HoursWithNames, add_holidays, first_day, format_week, parse_osm};
use crate::commands::read_input;
use crate::config_file::{ConfigFile, calendar};
use crate::error::CliError;
use crate::json;
use crate::output::{Output, TableCell, pluralize, render_table};
use crate::time::format_millis;

/// Arguments of `meridian schedules preview`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("what").required(true).args(["file", "osm"]))]
pub struct PreviewCommand {
    /// Configuration file; - reads standard input
    #[arg(value_name = "FILE")]
    file: Option<String>,
    /// Schedule to preview; optional if the file has only one
    #[arg(long, value_name = "ID", conflicts_with = "osm")]
    schedule: Option<String>,
    /// Preview OpenStreetMap opening_hours instead, such as "Mo-Fr 09:00-17:00"
    #[arg(long, value_name = "TEXT", requires = "time_zone")]
    osm: Option<String>,
    /// IANA time zone for --osm
    #[arg(long, value_name = "ZONE", conflicts_with = "file")]
    time_zone: Option<String>,
    #[command(flatten)]
    holidays: HolidayArgs,
    /// First date; defaults to today in the schedule's time zone
    #[arg(long, value_name = "DATE", value_parser = super::parse_date)]
    from: Option<Date>,
    /// Number of days, 1 to 400
    #[arg(long, value_name = "N", default_value_t = 7, value_parser = super::parse_days)]
    days: u32,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Preview {
    schedule: String,
    time_zone: String,
    zone_data: &'static str,
    week: String,
    days: Vec<PreviewDay>,
    weeks: Vec<WeekTotal>,
}

#[derive(Debug, Serialize)]
struct PreviewDay {
    date: Date,
    weekday: String,
    spans: Vec<PreviewSpan>,
    breaks: Vec<PreviewSpan>,
    #[serde(rename = "length", serialize_with = "json::serialize_duration")]
    length_ms: i64,
    notes: Vec<String>,
}

/// A time span, in local time and in UTC.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct PreviewSpan {
    #[serde(serialize_with = "rfc3339")]
    from: ZonedDateTime,
    #[serde(serialize_with = "rfc3339")]
    to: ZonedDateTime,
    from_utc: Timestamp,
    to_utc: Timestamp,
}

/// The total of seven days. The last period may be shorter.
#[derive(Debug, Serialize)]
struct WeekTotal {
    from: Date,
    days: usize,
    #[serde(rename = "length", serialize_with = "json::serialize_duration")]
    length_ms: i64,
}

/// Prints the preview.
///
/// # Errors
/// Fails if the input is invalid.
pub(super) fn run(output: &Output, command: &PreviewCommand) -> Result<(), CliError> {
    let (name, named, from) = match (&command.file, &command.osm, &command.time_zone) {
        (_, Some(osm), Some(zone)) => {
            let (_, from) = first_day(zone, command.from)?;
            let imported = command.holidays.load_calendar(from, command.days, zone)?;
            command.holidays.print_import_notes(output, &imported);
            let named = parse_osm(osm, zone, imported, (from, command.days))?;
            ("--osm".to_owned(), named, from)
        }
        (path, ..) => load_schedule(path.as_deref().unwrap_or("-"), command, output)?,
    };
    let (zone, _) = first_day(&named.hours.plan.time_zone, Some(from))?;
    let days = preview::preview_days(&named.hours, from, command.days)
        .map_err(|error| CliError::Failed(error.to_string()))?;
    let preview = Preview {
        schedule: name,
        time_zone: named.hours.plan.time_zone.clone(),
        zone_data: zone_data_version(),
        week: format_week(&named.hours.plan),
        days: build_days(&named, &zone, &days)?,
        weeks: weekly_totals(&days),
    };
    output.print_document(&preview, || render_preview(&preview, output))
}

/// Loads the selected schedule from the configuration file.
fn load_schedule(
    path: &str,
    command: &PreviewCommand,
    output: &Output,
) -> Result<(String, HoursWithNames, Date), CliError> {
    let (name, text) = read_input("FILE", path)?;
    let file = ConfigFile::parse(&name, &text)?;
    let schedules = &file.configuration.schedules;
    let found = match (&command.schedule, schedules.as_slice()) {
        (Some(id), all) => all.iter().find(|s| s.id == *id),
        (None, [only]) => Some(only),
        (None, _) => None,
    };
    let Some(schedule) = found else {
        let ids: Vec<_> = schedules.iter().map(|s| s.id.as_str()).collect();
        let ids = match ids.is_empty() {
            true => "has no schedules".to_owned(),
            false => format!("has {}", ids.join(", ")),
        };
        return Err(CliError::Usage(format!(
            "--schedule: {name} {ids}; name one of them"
        )));
    };
    if !schedule.spans.is_empty() {
        let id = &schedule.id;
        let fix = "read their UTC times in the file";
        return Err(CliError::Usage(format!(
            "--schedule: '{id}' is made of spans; {fix}"
        )));
    }
    let mut hours = calendar::parse_schedule(schedule)?.hours;
    let (_, from) = first_day(&schedule.time_zone, command.from)?;
    let imported = command
        .holidays
        .load_calendar(from, command.days, &schedule.time_zone)?;
    command.holidays.print_import_notes(output, &imported);
    add_holidays(&mut hours, &imported);
    let names: BTreeMap<_, _> = imported.dates.into_iter().collect();
    Ok((schedule.id.clone(), HoursWithNames { hours, names }, from))
}

fn build_days(
    named: &HoursWithNames,
    zone: &TimeZone,
    days: &[CalendarDay],
) -> Result<Vec<PreviewDay>, CliError> {
    let span = |s: &meridian_calendar::Span| -> Result<PreviewSpan, CliError> {
        let at = |ms| {
            Timestamp::from_millisecond(ms)
                .map_err(|e| CliError::Failed(format!("invalid time: {e}")))
        };
        let (from_utc, to_utc) = (at(s.start)?, at(s.end)?);
        Ok(PreviewSpan {
            from: from_utc.to_zoned_datetime(zone.clone()),
            to: to_utc.to_zoned_datetime(zone.clone()),
            from_utc,
            to_utc,
        })
    };
    let row = |day: &CalendarDay| -> Result<PreviewDay, CliError> {
        let notes = day.notes.iter();
        Ok(PreviewDay {
            date: day.date,
            weekday: day.date.strftime("%a").to_string(),
            spans: day.open.iter().map(span).collect::<Result<_, _>>()?,
            breaks: day.breaks.iter().map(span).collect::<Result<_, _>>()?,
            length_ms: preview::total_open_ms(std::slice::from_ref(day)),
            notes: notes.map(|n| format_note(named, day.date, n)).collect(),
        })
    };
    days.iter().map(row).collect()
}

fn weekly_totals(days: &[CalendarDay]) -> Vec<WeekTotal> {
    let week = |days: &[CalendarDay]| WeekTotal {
        from: days[0].date,
        days: days.len(),
        length_ms: preview::total_open_ms(days),
    };
    days.chunks(7).map(week).collect()
}

fn format_note(named: &HoursWithNames, date: Date, note: &DayNote) -> String {
    match note {
        DayNote::Holiday => match named.names.get(&date) {
            Some(name) if !name.is_empty() => format!("holiday: {name}"),
            _ => "holiday".to_owned(),
        },
        DayNote::Exception => match named.hours.plan.exceptions.get(&date) {
            Some(hours) if hours.is_empty() => "closed on this date".to_owned(),
            _ => "hours of its own".to_owned(),
        },
        DayNote::Closure(number) => format_closure(&named.hours, *number, date),
        DayNote::Clock(change) => format_clock_change(change),
        DayNote::Skipped => "the zone skipped this date".to_owned(),
    }
}

fn format_closure(hours: &WorkingHours, number: usize, date: Date) -> String {
    let Some(closure) = hours.closures.get(number) else {
        return "closed".to_owned();
    };
    let clock = |at: jiff::civil::DateTime| at.strftime("%H:%M").to_string();
    let mut text = "closed".to_owned();
    if closure.from.date() == date {
        text += &format!(" from {}", clock(closure.from));
    }
    if closure.to.date() == date {
        text += &format!(" until {}", clock(closure.to));
    }
    if !closure.reason.is_empty() {
        text += &format!(": {}", closure.reason);
    }
    text
}

fn format_clock_change(change: &ClockChange) -> String {
    let (from, to) = (change.from, change.to);
    let word = if from < to { "forward" } else { "back" };
    let shown = match from.date() == to.date() {
        true => "%H:%M",
        false => "%Y-%m-%d %H:%M",
    };
    format!(
        "clock {word} from {} to {}",
        from.strftime(shown),
        to.strftime(shown)
    )
}

fn render_preview(preview: &Preview, output: &Output) -> String {
    let rows = preview.days.iter().map(|row| {
        let local = |s: &PreviewSpan| [s.from.datetime(), s.to.datetime()];
        let utc = |s: &PreviewSpan| [s.from_utc, s.to_utc].map(|at| TimeZone::UTC.to_datetime(at));
        let mut notes = row.notes.clone();
        if !row.breaks.is_empty() {
            let breaks = row.breaks.iter().map(|s| format_span(row.date, local(s)));
            notes.push(format!("break {}", breaks.collect::<Vec<_>>().join(", ")));
        }
        let list = |of: &dyn Fn(&PreviewSpan) -> [jiff::civil::DateTime; 2]| {
            let spans = row.spans.iter().map(|s| format_span(row.date, of(s)));
            match row.spans.is_empty() {
                true => "-".to_owned(),
                false => spans.collect::<Vec<_>>().join(", "),
            }
        };
        vec![
            TableCell::from(row.date),
            TableCell::from(&row.weekday),
            TableCell::from(list(&local)),
            TableCell::from(list(&utc)),
            TableCell::from(match row.length_ms {
                0 => "-".to_owned(),
                length => format_length(length),
            }),
            TableCell::from(notes.join("; ")),
        ]
    });
    let header = ["date", "day", "local", "utc", "length", "notes"];
    let table = render_table(&header, rows.collect(), output.paint);
    let mut text = format!(
        "{}: {} (zone data {}), {}\n{table}\n",
        preview.schedule, preview.time_zone, preview.zone_data, preview.week
    );
    for week in &preview.weeks {
        let days = pluralize(week.days, "day");
        let (from, length) = (week.from, format_length(week.length_ms));
        text += &format!("total of the {days} from {from}: {length}\n");
    }
    text
}

/// Formats a span like `09:00-17:00`. A time outside `date` is prefixed with its weekday.
fn format_span(date: Date, span: [jiff::civil::DateTime; 2]) -> String {
    let [from, to] = span;
    let clock = |at: jiff::civil::DateTime| match at.date() == date {
        true => at.strftime("%H:%M").to_string(),
        false => at.strftime("%a %H:%M").to_string(),
    };
    let midnight = to.date().yesterday().is_ok_and(|d| d == date) && to == to.date().at(0, 0, 0, 0);
    let end = if midnight {
        "24:00".to_owned()
    } else {
        clock(to)
    };
    format!("{}-{end}", clock(from))
}

fn format_length(millis: i64) -> String {
    format_millis(millis.unsigned_abs())
}

fn rfc3339<S: serde::Serializer>(at: &ZonedDateTime, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&at.strftime("%Y-%m-%dT%H:%M:%S%:z"))
}
