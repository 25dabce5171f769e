//! Builds and prints the report of coverage gaps.

use jiff::Timestamp;
use meridian_calendar::{Span, zone_data_version};
use meridian_proto::livechat::v1 as api;
use meridian_time::{Millis, UtcTime};
use serde::Serialize;

use super::model::{self, LanguageCoverage, Schedules};
use super::weekly::{RecurringGap, group_gaps};
use super::{to_local_time, to_timestamp};
use crate::error::CliError;
use crate::json;
use crate::output::{Output, TableCell, Tone, pluralize, render_table};

/// The output of `meridian coverage gaps`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct GapReport {
    from: Timestamp,
    to: Timestamp,
    zone_data: &'static str,
    /// Queues without agents, and promised languages that no agent speaks.
    unserved: Vec<MissingCoverage>,
    /// Intervals with no agent on shift.
    gaps: Vec<GapRow>,
    /// Intervals with only one agent on shift.
    thin: Vec<GapRow>,
    /// Languages whose coverage the schedules do not fully determine.
    uncertain: Vec<UncertainCoverage>,
}

#[derive(Debug, Serialize)]
struct MissingCoverage {
    queue: String,
    /// Absent if the queue has no agents at all.
    #[serde(skip_serializing_if = "Option::is_none")]
    language: Option<String>,
}

/// A gap with all its repetitions.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct GapRow {
    queue: String,
    language: String,
    /// Weekdays on which the gap starts. Days and hours are local to `zone`.
    days: String,
    hours: String,
    time_zone: String,
    /// Number of times that the gap occurs.
    count: usize,
    /// Start of the first occurrence.
    from_utc: Timestamp,
    to_utc: Timestamp,
    #[serde(rename = "length", serialize_with = "json::serialize_duration")]
    length_ms: i64,
    /// Start of the last occurrence.
    last_utc: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    only: Option<String>,
    /// The next shift after the first occurrence; `None` if there is none within a year.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<NextShift>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct NextShift {
    agent: String,
    region: String,
    time_zone: String,
    at_utc: Timestamp,
    /// The gap and the shift start in the region's time; `None` if its zone is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    local: Option<GapLocalTimes>,
}

#[derive(Debug, Serialize)]
struct GapLocalTimes {
    from: String,
    to: String,
    at: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct UncertainCoverage {
    queue: String,
    language: String,
    /// Agents without schedule who serve the language whenever they are available.
    whenever_available: Vec<String>,
    /// True if an agent with a schedule also serves the language.
    planned: bool,
}

/// Finds the gaps of `queues` in the `days` days after `from`.
///
/// # Errors
/// Fails if the configuration is invalid.
pub(super) fn find_gaps(
    configuration: &api::Configuration,
    schedules: &Schedules,
    queues: &[&api::Queue],
    (from, days): (UtcTime, u32),
    thin: bool,
) -> Result<GapReport, CliError> {
    let window = Span {
        start: from,
        end: from + Millis::from_days(days.into()),
    };
    let mut report = GapReport {
        from: to_timestamp(window.start)?,
        to: to_timestamp(window.end)?,
        zone_data: zone_data_version(),
        unserved: Vec::new(),
        gaps: Vec::new(),
        thin: Vec::new(),
        uncertain: Vec::new(),
    };
    for queue in queues {
        let cover =
            model::queue_coverage(configuration, schedules, queue).map_err(CliError::from_error)?;
        let unserved = |language| MissingCoverage {
            queue: queue.id.clone(),
            language,
        };
        if !cover.staffed {
            report.unserved.push(unserved(None));
            continue;
        }
        // If a queue lists its languages, check only those.
        let judged = |l: &&LanguageCoverage| l.promised || queue.languages.is_empty();
        for language in cover.languages.iter().filter(judged) {
            if language.promised
                && !language.has_scheduled_agents()
                && language.unscheduled.is_empty()
            {
                let label = language.label.clone();
                report.unserved.push(unserved(Some(label)));
                continue;
            }
            if !language.has_scheduled_agents() || !language.unscheduled.is_empty() {
                report.uncertain.push(UncertainCoverage {
                    queue: queue.id.clone(),
                    language: language.label.clone(),
                    whenever_available: language.unscheduled.iter().map(|a| (*a).into()).collect(),
                    planned: language.has_scheduled_agents(),
                });
            }
            if !language.has_scheduled_agents() {
                continue;
            }
            let gaps = language.gaps(cover.open, window, thin);
            let zones = display_zones(configuration, queue, language);
            for repeated in group_gaps(&gaps, &zones) {
                let row = build_gap_row(configuration, &queue.id, language, repeated)?;
                match row.only {
                    Some(_) => report.thin.push(row),
                    None => report.gaps.push(row),
                }
            }
        }
    }
    for rows in [&mut report.gaps, &mut report.thin] {
        rows.sort_by_key(|r| r.from_utc);
    }
    Ok(report)
}

/// Returns candidate display zones, preferred first. Speakers who share a zone get it before UTC.
fn display_zones(
    configuration: &api::Configuration,
    queue: &api::Queue,
    language: &LanguageCoverage,
) -> Vec<String> {
    let worked = configuration
        .schedules
        .iter()
        .filter(|s| language.uses_schedule(&s.id));
    let mut zones: Vec<_> = worked.map(|s| s.time_zone.clone()).collect();
    zones.dedup();
    if zones.len() > 1 {
        zones.clear();
    }
    zones.push("UTC".to_owned());
    let mut schedules = configuration.schedules.iter();
    let own = schedules.find(|s| s.id == queue.schedule);
    let regions = configuration.regions.iter().map(|r| &r.time_zone);
    for zone in own.map(|s| &s.time_zone).into_iter().chain(regions) {
        if !zones.contains(zone) {
            zones.push(zone.clone());
        }
    }
    zones
}

fn build_gap_row(
    configuration: &api::Configuration,
    queue: &str,
    language: &LanguageCoverage,
    repeated: RecurringGap,
) -> Result<GapRow, CliError> {
    let (first, last) = (repeated.gaps[0], repeated.gaps[repeated.gaps.len() - 1]);
    let (from_utc, to_utc) = (
        to_timestamp(first.span.start)?,
        to_timestamp(first.span.end)?,
    );
    let next = |(at, agent): (UtcTime, &api::Agent)| {
        let at_utc = to_timestamp(at)?;
        let region = configuration.regions.iter().find(|r| r.id == agent.region);
        let zone = region.map(|r| r.time_zone.clone()).unwrap_or_default();
        let clock = |at| {
            let at = to_local_time(at, &zone)?;
            Some(at.strftime("%Y-%m-%dT%H:%M:%S%:z").to_string())
        };
        let there = || {
            Some(GapLocalTimes {
                from: clock(from_utc)?,
                to: clock(to_utc)?,
                at: clock(at_utc)?,
            })
        };
        Ok::<_, CliError>(NextShift {
            agent: agent.id.clone(),
            region: agent.region.clone(),
            at_utc,
            local: there(),
            time_zone: zone,
        })
    };
    Ok(GapRow {
        queue: queue.to_owned(),
        language: language.label.clone(),
        days: repeated.days,
        hours: repeated.hours,
        time_zone: repeated.time_zone,
        count: repeated.gaps.len(),
        from_utc,
        to_utc,
        length_ms: (first.span.end - first.span.start).as_millis(),
        last_utc: to_timestamp(last.span.start)?,
        only: first.only.map(str::to_owned),
        next: first.next.map(next).transpose()?,
    })
}

impl GapReport {
    /// Prints the report.
    ///
    /// # Errors
    /// Fails if there are gaps or the output is closed.
    pub(super) fn print_report(&self, output: &Output) -> Result<(), CliError> {
        output.print_document(self, || self.render(output))?;
        let gaps: usize = self.gaps.iter().map(|r| r.count).sum();
        let window = format!(
            "from {} to {}",
            format_minute(self.from),
            format_minute(self.to)
        );
        let (languages, queues): (Vec<_>, Vec<_>) =
            self.unserved.iter().partition(|u| u.language.is_some());
        let found = [
            (queues.len(), "queue", "without agents"),
            (languages.len(), "promised language", "without agents"),
            (gaps, "gap", window.as_str()),
        ];
        let found = found.into_iter().filter(|(count, ..)| *count > 0);
        let found = found.map(|(count, noun, rest)| format!("{} {rest}", pluralize(count, noun)));
        match found.collect::<Vec<_>>().join(", ") {
            none if none.is_empty() => Ok(()),
            found => Err(CliError::Failed(found)),
        }
    }

    fn render(&self, output: &Output) -> String {
        let mut text = String::new();
        let mut rows: Vec<_> = self.gaps.iter().chain(&self.thin).collect();
        rows.sort_by_key(|r| r.from_utc);
        let header = [
            "queue",
            "language",
            "days",
            "hours",
            "time zone",
            "times",
            "dates",
            "on shift",
            "next",
        ];
        if !rows.is_empty() {
            let rows = rows.into_iter().map(GapRow::fields).collect();
            text += &render_table(&header, rows, output.paint);
            text += "\n";
        } else if self.unserved.is_empty() {
            text += "no gaps\n";
        }
        for MissingCoverage { queue, language } in &self.unserved {
            text += &match language {
                Some(language) => format!(
                    "{queue}: {language}: promised, but no agent speaks it as the queue's first step demands\n"
                ),
                None => format!("{queue}: no agent serves this queue\n"),
            };
        }
        for UncertainCoverage {
            queue,
            language,
            whenever_available,
            planned,
        } in &self.uncertain
        {
            let agents = whenever_available.join(", ");
            text += &match (whenever_available.is_empty(), planned) {
                (true, _) => format!(
                    "{queue}: {language}: no speaker has the level and region that the queue's \
                     first step requires\n"
                ),
                (false, true) => format!(
                    "{queue}: {language}: not counted, as they have no schedule: {agents}\n"
                ),
                (false, false) => format!(
                    "{queue}: {language}: gaps unknown, as no speaker has a schedule: {agents}\n"
                ),
            };
        }
        text
    }
}

impl GapRow {
    fn fields(&self) -> Vec<TableCell> {
        let next = match &self.next {
            None => "nobody".to_owned(),
            Some(next) => format!("{} ({})", next.agent, next.region),
        };
        let on_shift = match &self.only {
            Some(agent) => TableCell(format!("only {agent}"), Tone::Warn),
            None => TableCell("nobody".to_owned(), Tone::Bad),
        };
        let date = |at| {
            to_local_time(at, &self.time_zone).map_or_else(String::new, |at| at.date().to_string())
        };
        let dates = match (date(self.from_utc), date(self.last_utc)) {
            (first, last) if first == last => first,
            (first, last) => format!("{first} to {last}"),
        };
        vec![
            TableCell::from(&self.queue),
            TableCell::from(&self.language),
            TableCell::from(&self.days),
            TableCell::from(&self.hours),
            TableCell::from(&self.time_zone),
            TableCell::from(self.count.to_string()),
            TableCell::from(dates),
            on_shift,
            TableCell::from(next),
        ]
    }
}

fn format_minute(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M").to_string()
}
