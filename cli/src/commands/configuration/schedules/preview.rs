//! `meridian schedules preview`.

use clap::Args;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use meridian_calendar::preview::{self, CalendarDay, ClockChange, DayNote};
use meridian_calendar::{WorkingHours, zone_data_version};
use serde::Serialize;

use super::{LoadedSchedule, ScheduleArgs, to_timestamp};
use crate::error::CliError;
use crate::json;
use crate::output::{Output, TableCell, pluralize, render_table};
use crate::time::format_millis;

/// Arguments of `meridian schedules preview`.
#[derive(Debug, Args)]
pub struct PreviewCommand {
    #[command(flatten)]
    source: ScheduleArgs,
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
    let loaded = command.source.load_schedule(command.days, output)?;
    let days = preview::preview_days(&loaded.hours, loaded.from, command.days)
        .map_err(CliError::from_error)?;

    let preview = Preview {
        schedule: loaded.schedule.id.clone(),
        time_zone: loaded.schedule.time_zone.clone(),
        zone_data: zone_data_version(),
        days: build_days(&loaded, &days)?,
        weeks: weekly_totals(&days),
    };
    output.print_document(&preview, || render_preview(&preview, output))
}

fn build_days(loaded: &LoadedSchedule, days: &[CalendarDay]) -> Result<Vec<PreviewDay>, CliError> {
    let span = |s: &meridian_calendar::Span| -> Result<PreviewSpan, CliError> {
        let from_utc = to_timestamp(s.start)?;
        let to_utc = to_timestamp(s.end)?;
        Ok(PreviewSpan {
            from: from_utc.to_zoned_datetime(loaded.zone.clone()),
            to: to_utc.to_zoned_datetime(loaded.zone.clone()),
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
            length_ms: preview::total_open_ms(std::slice::from_ref(day)).as_millis(),
            notes: notes.map(|n| format_note(loaded, day.date, n)).collect(),
        })
    };
    days.iter().map(row).collect()
}

fn weekly_totals(days: &[CalendarDay]) -> Vec<WeekTotal> {
    let week = |days: &[CalendarDay]| WeekTotal {
        from: days[0].date,
        days: days.len(),
        length_ms: preview::total_open_ms(days).as_millis(),
    };
    days.chunks(7).map(week).collect()
}

fn format_note(loaded: &LoadedSchedule, date: Date, note: &DayNote) -> String {
    match note {
        DayNote::Holiday => match loaded.name_holiday(date).as_str() {
            "" => "holiday".to_owned(),
            name => format!("holiday: {name}"),
        },
        DayNote::Exception => match loaded.hours.plan.exceptions.get(&date) {
            Some(hours) if hours.is_empty() => "closed on this date".to_owned(),
            _ => "hours of its own".to_owned(),
        },
        DayNote::Closure(number) => format_closure(&loaded.hours, *number, date),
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
        "{}: {} (zone data {})\n{table}\n",
        preview.schedule, preview.time_zone, preview.zone_data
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
