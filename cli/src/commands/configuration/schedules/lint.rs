//! `meridian schedules lint`.

use clap::Args;
use jiff::Timestamp;
use jiff::civil::Date;
use meridian_calendar::HORIZON_DAYS_MAX;
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;
use serde::Serialize;

use super::{HolidayArgs, add_holidays, first_day};
use crate::commands::read_input;
use crate::config_file::{ConfigFile, calendar};
use crate::error::{CliError, Violation};
use crate::output::{Output, pluralize};

/// Arguments of `meridian schedules lint`.
#[derive(Debug, Args)]
pub struct LintCommand {
    /// Configuration file whose schedules to check; - reads standard input
    #[arg(value_name = "FILE")]
    file: String,
    #[command(flatten)]
    holidays: HolidayArgs,
    /// First of the 400 days to check; defaults to today
    #[arg(long, value_name = "DATE", value_parser = super::parse_date)]
    from: Option<Date>,
}

/// The output of `meridian schedules lint`.
#[derive(Debug, Serialize)]
struct LintReport {
    findings: Vec<Violation>,
}

/// Prints the findings.
///
/// # Errors
/// Fails if there are findings or the input is invalid.
pub(super) fn run(output: &Output, command: &LintCommand) -> Result<(), CliError> {
    let (subject, findings) = lint_file(command)?;
    let report = LintReport { findings };
    let count = report.findings.len();
    if count == 0 && output.format == crate::output::Format::Table {
        output.print_note(&format!("{subject}: no findings"));
        return Ok(());
    }
    output.print_document(&report, || {
        let lines = report.findings.iter().map(|v| format!("{v}\n"));
        lines.collect()
    })?;
    match count {
        0 => Ok(()),
        n => Err(CliError::Failed(format!(
            "{subject}: {}",
            pluralize(n, "finding")
        ))),
    }
}

fn lint_file(command: &LintCommand) -> Result<(String, Vec<Violation>), CliError> {
    let (name, text) = read_input("FILE", &command.file)?;
    let file = ConfigFile::parse(&name, &text)?;
    let mut findings = Vec::new();
    let schedules = &file.configuration.schedules;
    for (i, schedule) in schedules.iter().enumerate() {
        let at = format!("schedules[{i}]");
        if !is_schedule_used(&file.configuration, &schedule.id) {
            let fix = "delete it, or assign it to one";
            let problem = format!(
                "no region, queue or agent of this file uses '{}'",
                schedule.id
            );
            findings.push(Violation::new(&at, format!("{problem}; {fix}")));
        }
        findings.extend(lint_schedule(&at, schedule, command)?);
    }
    file.add_positions(&mut findings);
    findings.sort_by_key(|v| (v.line, v.column));

    let subject = format!("{name}: {}", pluralize(schedules.len(), "schedule"));
    Ok((subject, findings))
}

fn is_schedule_used(configuration: &api::Configuration, id: &str) -> bool {
    let regions = configuration.regions.iter().map(|r| &r.schedule);
    let queues = configuration.queues.iter().map(|q| &q.schedule);
    let agents = configuration.agents.iter().map(|a| &a.schedule);
    regions.chain(queues).chain(agents).any(|s| s == id)
}

fn lint_schedule(
    at: &str,
    schedule: &api::Schedule,
    command: &LintCommand,
) -> Result<Vec<Violation>, CliError> {
    if let Some(last) = schedule.spans.last() {
        // Explicit UTC spans can only be checked for expiry.
        let passed = last.ends_at.to_millis() <= Timestamp::now().as_millisecond();
        let problem = "are all in the past; add future spans";
        let old = passed.then(|| Violation::new(format!("{at}.spans"), problem));
        return Ok(old.into_iter().collect());
    }
    let (_, from) = first_day(&schedule.time_zone, command.from)?;
    let mut read = calendar::parse_schedule(schedule)?;
    let holidays = &command.holidays;
    let imported = holidays.load_calendar(from, HORIZON_DAYS_MAX, &schedule.time_zone)?;
    // Closures from this index on come from `--ics`, not from the configuration.
    let own = read.hours.closures.len();
    add_holidays(&mut read.hours, &imported);
    let mut found = Vec::new();
    for mut finding in meridian_calendar::lint::lint(&read.hours, from) {
        let mut field = format!("{at}.{}", finding.at);
        let lists = [("week", &read.shifts), ("breaks", &read.breaks)];
        let entry = lists.iter().find_map(|(list, entries)| {
            let entry = entries.get(parse_index(&finding.at, &format!("{list}["))?)?;
            Some((list, entry))
        });
        if let Some((list, (entry, day))) = entry {
            // The calendar indexes single shifts, whereas one entry in the file can cover several
            // days.
            field = format!("{at}.{list}[{entry}]");
            finding.problem = format!("{day}: {}", finding.problem);
        } else if finding.at.starts_with("exceptions[") {
            let same = |e: &api::ScheduleException| finding.at.contains(&e.date);
            let entry = schedule
                .exceptions
                .iter()
                .position(same)
                .unwrap_or_default();
            field = format!("{at}.exceptions[{entry}]");
            let date = &schedule.exceptions[entry].date;
            finding.problem = format!("{date}: {}", finding.problem);
        } else if parse_index(&finding.at, "closures[").is_some_and(|n| n >= own) {
            // Skip imported closures: a shared calendar need not affect every schedule.
            continue;
        }
        let description = format!("{}; {}", finding.problem, finding.fix);
        found.push(Violation::new(field, description));
    }
    Ok(found)
}

/// Parses the index after a prefix such as `week[`.
fn parse_index(at: &str, prefix: &str) -> Option<usize> {
    at.strip_prefix(prefix)?.split(']').next()?.parse().ok()
}
