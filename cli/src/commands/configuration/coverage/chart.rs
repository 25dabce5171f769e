//! Computes one day of coverage and renders it as an 80-column chart.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use meridian_calendar::Span;
use meridian_proto::livechat::v1 as api;
use meridian_time::{Millis, UtcTime};
use serde::Serialize;

use super::model::{self, Schedules};
use super::{to_local_time, to_timestamp};
use crate::error::CliError;
use crate::output::{Painter, printable};

/// Slots of a day, one column each.
const SLOTS: i64 = 48;
const SLOT_MS: Millis = Millis::new(Millis::DAY.as_millis() / SLOTS);
/// Maximum label width, so that a line fits in 80 columns.
const NAME_MAX: usize = 24;

/// The coverage of one day.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CoverageChart {
    date: Date,
    time_zone: &'static str,
    slot_minutes: i64,
    at: Timestamp,
    queues: Vec<QueueRows>,
    regions: Vec<RegionRow>,
}

#[derive(Debug, Serialize)]
struct QueueRows {
    queue: String,
    languages: Vec<LanguageRow>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct LanguageRow {
    language: String,
    /// Minimum number of agents on shift in each slot; `None` while the queue is closed.
    agents: Vec<Option<u32>>,
    /// Agents without a schedule. They are not counted in any slot.
    whenever_available: Vec<String>,
}

/// One region's working hours. Rows are in sun order.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct RegionRow {
    region: String,
    time_zone: String,
    at_work: bool,
    /// End of the working day, or its next start if the region is not working.
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<Timestamp>,
    working: Vec<bool>,
}

/// Computes the chart for the UTC day that contains `at`.
///
/// # Errors
/// Fails if the configuration is invalid.
pub(super) fn build_chart(
    configuration: &api::Configuration,
    schedules: &Schedules,
    queues: &[&api::Queue],
    at: UtcTime,
) -> Result<CoverageChart, CliError> {
    let start = at.floor(Millis::DAY);
    let day = Span {
        start,
        end: start + Millis::DAY,
    };
    let mut rows = Vec::new();
    for queue in queues {
        let cover =
            model::queue_coverage(configuration, schedules, queue).map_err(CliError::from_error)?;
        let row = |language: &model::LanguageCoverage| {
            let slots = language.slots(cover.open, day, SLOTS).into_iter();
            LanguageRow {
                language: language.label.clone(),
                agents: slots.map(|s| s.open.then_some(s.agents)).collect(),
                whenever_available: language
                    .unscheduled
                    .iter()
                    .map(|a| (*a).to_owned())
                    .collect(),
            }
        };
        rows.push(QueueRows {
            queue: queue.id.clone(),
            languages: cover.languages.iter().map(row).collect(),
        });
    }
    let mut regions = Vec::new();
    for id in model::sun_order(configuration, schedules, at)? {
        let found = configuration.regions.iter().find(|r| r.id == id);
        let schedule = found.and_then(|r| schedules.get(&r.schedule));
        if let (Some(region), Some(schedule)) = (found, schedule) {
            let working = |n| {
                let from = start + n * SLOT_MS;
                let begins = schedule.next_start(from);
                schedule.contains(from) || begins.is_some_and(|at| at < from + SLOT_MS)
            };
            let span = schedule.span_at(at);
            let until = match span {
                Some(span) => Some(schedule.day_end(span)),
                None => schedule.next_start(at),
            };
            regions.push(RegionRow {
                region: id,
                time_zone: region.time_zone.clone(),
                at_work: span.is_some(),
                until: until.map(to_timestamp).transpose()?,
                working: (0..SLOTS).map(working).collect(),
            });
        }
    }
    Ok(CoverageChart {
        date: to_timestamp(start)?.to_zoned_datetime(TimeZone::UTC).date(),
        time_zone: "UTC",
        slot_minutes: SLOT_MS / Millis::MINUTE,
        at: to_timestamp(at)?,
        queues: rows,
        regions,
    })
}

impl CoverageChart {
    /// Renders the chart. Colour carries no extra information.
    pub(super) fn render(&self, paint: Painter) -> String {
        let names = self.queues.iter().flat_map(|q| &q.languages);
        let names = names.map(|l| &l.language);
        let regions = self.regions.iter().map(|r| &r.region);
        let widest = names.chain(regions).map(|n| n.chars().count()).max();
        let width = widest.unwrap_or_default().clamp(8, NAME_MAX);
        let name = |name: &str| {
            let name: String = printable(name).chars().take(NAME_MAX).collect();
            format!("{name:width$} ")
        };
        let hours: String = (0..24).step_by(2).map(|h| format!("{h:02}  ")).collect();
        let mut text = format!(
            "{} (UTC, half an hour a column)\n{}{}\n",
            self.date,
            name(""),
            hours.trim_end()
        );
        // Put the time on the side of the marker that has room.
        let clock = self.at.strftime("%H:%M");
        let column = UtcTime::from_millis(self.at.as_millisecond())
            .period(SLOT_MS)
            .rem_euclid(SLOTS) as usize;
        text += &name("");
        text += &match column {
            ..40 => format!("{}v {clock}\n", " ".repeat(column)),
            _ => format!("{}{clock} v\n", " ".repeat(column - 6)),
        };
        for queue in &self.queues {
            text += &format!("{}\n", paint.bold(&format!("queue {}", queue.queue)));
            for row in &queue.languages {
                let cells = row.agents.iter().map(|agents| format_slot(*agents, paint));
                let line = name(&row.language) + &cells.collect::<String>();
                text += &format!("{}\n", line.trim_end());
            }
            for row in &queue.languages {
                if !row.whenever_available.is_empty() {
                    let agents = row.whenever_available.join(", ");
                    text += &format!(
                        "  {}: whenever available, not counted: {agents}\n",
                        row.language
                    );
                }
            }
        }
        text += &format!("{}\n", paint.bold("regions"));
        for row in &self.regions {
            let cells = row.working.iter().map(|w| if *w { '#' } else { '.' });
            text += &format!("{}{}\n", name(&row.region), cells.collect::<String>());
        }
        text += &format!("sun order at {}\n", self.at.strftime("%Y-%m-%d %H:%M UTC"));
        for (place, row) in self.regions.iter().enumerate() {
            let shown = row.until.map(|at| {
                let there =
                    to_local_time(at, &row.time_zone).map(|at| at.strftime("%H:%M %Z").to_string());
                let at = at.strftime("%Y-%m-%d %H:%M UTC");
                there.map_or(format!("{at}"), |there| format!("{at} ({there})"))
            });
            let word = match (row.at_work, shown) {
                (true, Some(at)) => format!("at work until {at}"),
                (false, Some(at)) => format!("begins {at}"),
                (_, None) => "never at work".to_owned(),
            };
            text += &format!("  {} {}{word}\n", place + 1, name(&row.region));
        }
        text + "1-9 agents on shift, + ten or more, . nobody, blank: queue closed; # at work\n"
    }
}

fn format_slot(agents: Option<u32>, paint: Painter) -> String {
    match agents {
        None => " ".to_owned(),
        Some(0) => paint.error("."),
        Some(1) => paint.warn("1"),
        Some(n @ 2..10) => paint.good(&n.to_string()),
        Some(_) => paint.good("+"),
    }
}
