//! Lets a person choose among the days of a calendar.

use std::io::IsTerminal as _;
use std::ops::RangeInclusive;

use clap::Args;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use meridian_calendar::ical::{
    self, CalendarEntry, CalendarListing, EntryPeriod, SuggestionReason,
};

use crate::commands::confirm::read_answer;
use crate::error::{CliError, Violation};
use crate::output::{Output, TableCell, printable, render_table};

const QUESTION: &str = "Enter accepts. Or give the numbers to switch, such as 3 5-7:";

/// The `--ics` option and the choice of its days, shared by all subcommands.
#[derive(Debug, Args)]
pub(super) struct CalendarArgs {
    /// iCalendar file. Its days are listed with a suggested yes or no, and a terminal asks
    #[arg(long = "ics", value_name = "PATH")]
    pub(super) path: Option<String>,
    /// Also take the events on this date, or with this text in their name; repeatable
    #[arg(long, value_name = "DATE|TEXT", requires = "path")]
    include: Vec<String>,
    /// Leave out the events on this date, or with this text in their name; repeatable
    #[arg(long, value_name = "DATE|TEXT", requires = "path")]
    exclude: Vec<String>,
    /// Take every event, except those of --exclude
    #[arg(long, requires = "path")]
    all: bool,
    /// Take the suggested events without asking
    #[arg(long, requires = "path")]
    yes: bool,
}

impl CalendarArgs {
    /// Lists the calendar's entries, and returns the chosen ones. Returns none without a calendar.
    pub(super) fn choose_entries(
        &self,
        zone: &TimeZone,
        from: Date,
        days: u32,
        output: &Output,
    ) -> Result<Vec<CalendarEntry>, CliError> {
        let Some(path) = &self.path else {
            return Ok(Vec::new());
        };
        let listing = read_calendar(path, zone, from, days)?;
        for name in &listing.unreadable {
            output.print_note(&printable(&format!(
                "{path}: the dates of '{name}' cannot be read; add them by hand"
            )));
        }
        for pattern in self.include.iter().chain(&self.exclude) {
            if !listing.entries.iter().any(|e| matches_pattern(e, pattern)) {
                output.print_note(&format!("warning: no event matches '{pattern}'"));
            }
        }

        let entries = listing.entries.into_iter();
        let mut choices: Vec<_> = entries.map(|entry| self.preselect(entry)).collect();
        if !choices.is_empty() {
            output.print_note(&render_choices(&choices, output));
            if self.should_ask() {
                ask_for_changes(&mut choices, output)?;
            }
        }

        let taken = choices.into_iter().filter(|choice| choice.is_taken);
        Ok(taken.map(|choice| choice.entry).collect())
    }

    fn preselect(&self, entry: CalendarEntry) -> EntryChoice {
        let is_included = self.include.iter().any(|p| matches_pattern(&entry, p));
        let is_excluded = self.exclude.iter().any(|p| matches_pattern(&entry, p));
        EntryChoice {
            is_taken: (self.all || is_included || entry.reason.is_suggested()) && !is_excluded,
            entry,
        }
    }

    fn should_ask(&self) -> bool {
        let has_patterns = !self.include.is_empty() || !self.exclude.is_empty();
        let has_terminal = std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
        has_terminal && !(self.yes || self.all || has_patterns)
    }
}

struct EntryChoice {
    entry: CalendarEntry,
    is_taken: bool,
}

fn read_calendar(
    path: &str,
    zone: &TimeZone,
    from: Date,
    days: u32,
) -> Result<CalendarListing, CliError> {
    let file = std::fs::read(path)
        .map_err(|error| CliError::Usage(format!("--ics: cannot read {path}: {error}")))?;
    ical::list_entries(&file, zone, from, days).map_err(|error| CliError::Invalid {
        summary: format!("{path} cannot be used"),
        violations: vec![Violation {
            file: Some(path.to_owned()),
            ..Violation::new("", error.to_string())
        }],
    })
}

fn matches_pattern(entry: &CalendarEntry, pattern: &str) -> bool {
    match super::parse_date(pattern) {
        Ok(date) => entry.period.start().date() == date || entry.period.dates().contains(&date),
        Err(_) => entry.name.to_lowercase().contains(&pattern.to_lowercase()),
    }
}

/// Switches the entries that the person names, until they accept the list.
fn ask_for_changes(choices: &mut [EntryChoice], output: &Output) -> Result<(), CliError> {
    loop {
        let answer = read_answer(QUESTION)?;
        if answer.is_empty() {
            return Ok(());
        }
        let Some(ranges) = parse_numbers(&answer, choices.len()) else {
            output.print_note(&format!("give numbers from 1 to {}", choices.len()));
            continue;
        };

        for number in ranges.into_iter().flatten() {
            choices[number - 1].is_taken ^= true;
        }
        output.print_note(&render_choices(choices, output));
    }
}

/// Parses numbers and ranges such as `3, 5-7`. Returns `None` unless all are 1 to `count`.
fn parse_numbers(text: &str, count: usize) -> Option<Vec<RangeInclusive<usize>>> {
    let words = text.split([' ', ',']).filter(|word| !word.is_empty());
    let ranges = words.map(|word| {
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        let first: usize = first.parse().ok()?;
        let last: usize = last.parse().ok()?;
        ((1..=last).contains(&first) && last <= count).then_some(first..=last)
    });
    ranges.collect()
}

fn render_choices(choices: &[EntryChoice], output: &Output) -> String {
    let rows = choices.iter().enumerate().map(|(i, choice)| {
        let cells = [
            (i + 1).to_string(),
            if choice.is_taken { "yes" } else { "no" }.to_owned(),
            format_period(&choice.entry.period),
            printable(&choice.entry.name),
            describe_reason(choice.entry.reason).to_owned(),
        ];
        Vec::from(cells.map(TableCell::from))
    });

    let header = ["#", "closed", "when", "event", "note"];
    let table = render_table(&header, rows.collect(), output.paint_err);
    table.trim_end().to_owned()
}

fn format_period(period: &EntryPeriod) -> String {
    match period {
        EntryPeriod::Days(dates) => match dates.as_slice() {
            [first, .., last] => format!("{first} to {last}"),
            _ => period.start().date().to_string(),
        },
        EntryPeriod::Hours(hours) => format!(
            "{} to {}",
            hours.start.strftime("%Y-%m-%d %H:%M"),
            hours.end.strftime("%Y-%m-%d %H:%M")
        ),
    }
}

fn describe_reason(reason: SuggestionReason) -> &'static str {
    match reason {
        SuggestionReason::WholeDay => "all day",
        SuggestionReason::BusyHours => "only these hours",
        SuggestionReason::Observance => "an observance",
        SuggestionReason::Regional => "only in some regions",
        SuggestionReason::Free => "marked as free or tentative",
        SuggestionReason::Frequent => "repeats often",
        SuggestionReason::Long => "over two weeks",
        SuggestionReason::Unclear => "may not be a day off",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_only_listed_numbers() {
        assert_eq!(parse_numbers("3, 5-7", 7), Some(vec![3..=3, 5..=7]));
        for wrong in ["0", "8", "5-8", "3-2", "yes"] {
            assert_eq!(parse_numbers(wrong, 7), None, "{wrong}");
        }
    }
}
