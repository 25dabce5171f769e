//! Exports a plan as `opening_hours`.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use jiff::civil::{Date, Time};

use super::rules::DAYS;
use crate::{WeeklyPlan, minute_range};

/// The first year that the format can write.
const YEAR_MIN: i16 = 1900;

/// Formats a plan as `opening_hours`: the week, then holidays and exceptions by date.
/// [`super::import`] reads it back as the same hours. Times are in whole minutes. Dates before 1900
/// are omitted, because the format cannot express them.
pub fn export(plan: &WeeklyPlan) -> String {
    let mut rules = format_week(plan);
    for (first, last, hours) in group_special_dates(plan) {
        rules.push(format!("{} {hours}", format_dates(first, last)));
    }
    if rules.is_empty() {
        rules.push("off".to_owned());
    }
    rules.join("; ")
}

fn format_week(plan: &WeeklyPlan) -> Vec<String> {
    let mut groups: Vec<(String, Vec<usize>)> = Vec::new();
    for (number, (_, weekday)) in DAYS.iter().enumerate() {
        let shifts = plan.week.iter().filter(|s| s.day == *weekday);
        let mut hours: Vec<_> = shifts.map(|s| (s.start, s.end)).collect();
        hours.sort();
        if hours.is_empty() {
            continue;
        }
        let hours = format_times(&hours);
        match groups.iter_mut().find(|(same, _)| *same == hours) {
            Some((_, days)) => days.push(number),
            None => groups.push((hours, vec![number])),
        }
    }
    let rule = |(hours, days): (String, Vec<usize>)| match (days.len(), hours.as_str()) {
        (7, "00:00-24:00") => "24/7".to_owned(),
        _ => format!("{} {hours}", format_weekdays(&days)),
    };
    groups.into_iter().map(rule).collect()
}

/// Formats sorted weekday numbers, such as `Mo-Fr,Su`.
fn format_weekdays(days: &[usize]) -> String {
    let runs = days.chunk_by(|a, b| a + 1 == *b).map(|run| {
        let (first, last) = (DAYS[run[0]].0, DAYS[run[run.len() - 1]].0);
        match run.len() {
            1 => first.to_owned(),
            2 => format!("{first},{last}"),
            _ => format!("{first}-{last}"),
        }
    });
    runs.collect::<Vec<_>>().join(",")
}

/// Formats hours, such as `09:00-13:00,14:00-18:00`.
fn format_times(hours: &[(Time, Time)]) -> String {
    let mut text = String::new();
    for (start, end) in hours {
        let comma = if text.is_empty() { "" } else { "," };
        let end = match minute_range(*end, *end).0 {
            0 => "24:00".to_owned(),
            _ => end.strftime("%H:%M").to_string(),
        };
        // Writing to a String cannot fail.
        let _ = write!(text, "{comma}{}-{end}", start.strftime("%H:%M"));
    }
    text
}

/// Groups consecutive holidays and exceptions with equal hours. An exception overrides a holiday.
fn group_special_dates(plan: &WeeklyPlan) -> Vec<(Date, Date, String)> {
    let mut special: BTreeMap<Date, String> = BTreeMap::new();
    for date in &plan.holidays {
        special.insert(*date, "off".to_owned());
    }
    for (date, hours) in &plan.exceptions {
        let hours = match hours.is_empty() {
            true => "off".to_owned(),
            false => format_times(hours),
        };
        special.insert(*date, hours);
    }
    special.retain(|date, _| date.year() >= YEAR_MIN);
    let mut stretches: Vec<(Date, Date, String)> = Vec::new();
    for (date, hours) in special {
        match stretches.last_mut() {
            Some((_, last, same))
                if *same == hours && last.tomorrow().is_ok_and(|next| next == date) =>
            {
                *last = date;
            }
            _ => stretches.push((date, date, hours)),
        }
    }
    stretches
}

/// Formats a date range, such as `2026 Dec 24-26`. Writes both dates in full if the months differ.
fn format_dates(first: Date, last: Date) -> String {
    let full = |d: Date| format!("{} {}", d.strftime("%Y %b"), d.strftime("%d"));
    if first == last {
        full(first)
    } else if first.first_of_month() == last.first_of_month() {
        format!("{}-{}", full(first), last.strftime("%d"))
    } else {
        format!("{}-{}", full(first), full(last))
    }
}
