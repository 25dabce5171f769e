//! Gaps of coverage, told to people and programs.

use jiff::Timestamp;
use meridian_calendar::{Millis, Span, zone_data};
use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use super::coverage::{self, DAY_MS, Language, Schedules};
use super::weekly::{Repeated, combine};
use super::{local, utc};
use crate::error::CliError;
use crate::output::{TableCell, Output, Tone, pluralize, render_table};

/// All that was found.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    from: Timestamp,
    to: Timestamp,
    zone_data: &'static str,
    /// Queues without agents, and promised languages that no agent speaks.
    unserved: Vec<Unserved>,
    /// Nobody is on shift.
    gaps: Vec<Row>,
    /// One agent is on shift alone.
    thin: Vec<Row>,
    /// What no schedule says anything about.
    uncertain: Vec<Uncertain>,
}

#[derive(Debug, Serialize)]
struct Unserved {
    queue: String,
    /// Absent if the queue has no agents at all.
    #[serde(skip_serializing_if = "Option::is_none")]
    language: Option<String>,
}

/// A gap with all its repetitions.
#[derive(Debug, Serialize)]
struct Row {
    queue: String,
    language: String,
    /// Weekdays on which it begins, and its hours, on the clock of `zone`.
    days: String,
    hours: String,
    zone: String,
    /// Number of times that the gap occurs.
    count: usize,
    /// The first of them.
    from_utc: Timestamp,
    to_utc: Timestamp,
    length_ms: Millis,
    /// When the last of them begins.
    last_utc: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    only: Option<String>,
    /// The agent who comes next after the first; absent when nobody does within a year.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<Next>,
}

#[derive(Debug, Serialize)]
struct Next {
    agent: String,
    region: String,
    zone: String,
    at_utc: Timestamp,
    /// The gap and the arrival on the clock of that region; absent where its zone is not known here.
    #[serde(skip_serializing_if = "Option::is_none")]
    local: Option<Local>,
}

#[derive(Debug, Serialize)]
struct Local {
    from: String,
    to: String,
    at: String,
}

#[derive(Debug, Serialize)]
struct Uncertain {
    queue: String,
    language: String,
    /// Agents without schedule who serve the language whenever they are available.
    whenever_available: Vec<String>,
    /// Whether others have schedules.
    planned: bool,
}

/// Looks at the queues for some days from an instant on.
///
/// # Errors
/// When the configuration cannot be used.
pub(super) fn report(
    configuration: &api::Configuration,
    schedules: &Schedules,
    queues: &[&api::Queue],
    (from, days): (Millis, u32),
    thin: bool,
) -> Result<Report, CliError> {
    let window = Span {
        start: from,
        end: from + Millis::from(days) * DAY_MS,
    };
    let mut report = Report {
        from: utc(window.start)?,
        to: utc(window.end)?,
        zone_data: zone_data(),
        unserved: Vec::new(),
        gaps: Vec::new(),
        thin: Vec::new(),
        uncertain: Vec::new(),
    };
    for queue in queues {
        let cover = coverage::cover(configuration, schedules, queue)?;
        let unserved = |language| Unserved {
            queue: queue.id.clone(),
            language,
        };
        if !cover.staffed {
            report.unserved.push(unserved(None));
            continue;
        }
        let zones = zones(configuration, queue);
        // A queue that lists its languages is judged by these alone.
        let judged = |l: &&Language| l.promised || queue.languages.is_empty();
        for language in cover.languages.iter().filter(judged) {
            if language.promised && !language.planned() && language.whenever.is_empty() {
                let label = language.label.clone();
                report.unserved.push(unserved(Some(label)));
                continue;
            }
            if !language.planned() || !language.whenever.is_empty() {
                report.uncertain.push(Uncertain {
                    queue: queue.id.clone(),
                    language: language.label.clone(),
                    whenever_available: language.whenever.iter().map(|a| (*a).into()).collect(),
                    planned: language.planned(),
                });
            }
            if !language.planned() {
                continue;
            }
            let gaps = language.gaps(cover.open, window, thin);
            for repeated in combine(&gaps, &zones) {
                let row = row(configuration, &queue.id, language, repeated)?;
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

/// Zones in which gaps may be told: UTC, then that of the queue's hours, then those of the regions.
fn zones(configuration: &api::Configuration, queue: &api::Queue) -> Vec<String> {
    let mut schedules = configuration.schedules.iter();
    let own = schedules.find(|s| s.id == queue.schedule);
    let regions = configuration.regions.iter().map(|r| &r.zone);
    let mut zones = vec!["UTC".to_owned()];
    for zone in own.map(|s| &s.zone).into_iter().chain(regions) {
        if !zones.contains(zone) {
            zones.push(zone.clone());
        }
    }
    zones
}

fn row(
    configuration: &api::Configuration,
    queue: &str,
    language: &Language,
    repeated: Repeated,
) -> Result<Row, CliError> {
    let (first, last) = (repeated.gaps[0], repeated.gaps[repeated.gaps.len() - 1]);
    let (from_utc, to_utc) = (utc(first.span.start)?, utc(first.span.end)?);
    let next = |(at, agent): (Millis, &api::Agent)| {
        let at_utc = utc(at)?;
        let region = configuration.regions.iter().find(|r| r.id == agent.region);
        let zone = region.map(|r| r.zone.clone()).unwrap_or_default();
        let clock = |at| {
            let at = local(at, &zone)?;
            Some(at.strftime("%Y-%m-%dT%H:%M:%S%:z").to_string())
        };
        let there = || {
            Some(Local {
                from: clock(from_utc)?,
                to: clock(to_utc)?,
                at: clock(at_utc)?,
            })
        };
        Ok::<_, CliError>(Next {
            agent: agent.id.clone(),
            region: agent.region.clone(),
            at_utc,
            local: there(),
            zone,
        })
    };
    Ok(Row {
        queue: queue.to_owned(),
        language: language.label.clone(),
        days: repeated.days,
        hours: repeated.hours,
        zone: repeated.zone,
        count: repeated.gaps.len(),
        from_utc,
        to_utc,
        length_ms: first.span.end - first.span.start,
        last_utc: utc(last.span.start)?,
        only: first.only.map(str::to_owned),
        next: first.next.map(next).transpose()?,
    })
}

impl Report {
    /// Writes it.
    ///
    /// # Errors
    /// When there are gaps, or the output is closed.
    pub(super) fn tell(&self, output: &Output) -> Result<(), CliError> {
        output.print_document(self, || self.text(output))?;
        let gaps: usize = self.gaps.iter().map(|r| r.count).sum();
        let window = format!("from {} to {}", minute(self.from), minute(self.to));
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

    fn text(&self, output: &Output) -> String {
        let mut text = String::new();
        let mut rows: Vec<_> = self.gaps.iter().chain(&self.thin).collect();
        rows.sort_by_key(|r| r.from_utc);
        let header = [
            "queue", "language", "days", "hours", "zone", "times", "dates", "on shift", "next",
        ];
        if !rows.is_empty() {
            let rows = rows.into_iter().map(Row::fields).collect();
            text += &render_table(&header, rows, output.paint);
            text += "\n";
        } else if self.unserved.is_empty() {
            text += "no gaps\n";
        }
        for Unserved { queue, language } in &self.unserved {
            text += &match language {
                Some(language) => format!(
                    "{queue}: {language}: promised, but no agent speaks it as the queue's first step demands\n"
                ),
                None => format!("{queue}: no agent serves this queue\n"),
            };
        }
        for Uncertain {
            queue,
            language,
            whenever_available,
            planned,
        } in &self.uncertain
        {
            let agents = whenever_available.join(", ");
            text += &match (whenever_available.is_empty(), planned) {
                (true, _) => format!(
                    "{queue}: {language}: nobody serves it at the queue's first step; its speakers' level or region falls short\n"
                ),
                (false, true) => format!(
                    "{queue}: {language}: not counted, as they have no schedule: {agents}\n"
                ),
                (false, false) => format!(
                    "{queue}: {language}: only whenever available, so no gap can be told: {agents}\n"
                ),
            };
        }
        text
    }
}

impl Row {
    fn fields(&self) -> Vec<TableCell> {
        let next = match &self.next {
            None => "nobody".to_owned(),
            Some(next) => format!("{} ({})", next.agent, next.region),
        };
        let on_shift = match &self.only {
            Some(agent) => TableCell(format!("only {agent}"), Tone::Warn),
            None => TableCell("nobody".to_owned(), Tone::Bad),
        };
        let date = |at| local(at, &self.zone).map_or_else(String::new, |at| at.date().to_string());
        let dates = match (date(self.from_utc), date(self.last_utc)) {
            (first, last) if first == last => first,
            (first, last) => format!("{first} to {last}"),
        };
        vec![
            TableCell::from(&self.queue),
            TableCell::from(&self.language),
            TableCell::from(&self.days),
            TableCell::from(&self.hours),
            TableCell::from(&self.zone),
            TableCell::from(self.count.to_string()),
            TableCell::from(dates),
            on_shift,
            TableCell::from(next),
        ]
    }
}

fn minute(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M").to_string()
}
