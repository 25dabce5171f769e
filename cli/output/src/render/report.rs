//! Tables of `meridian report`.

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::ReportDimension;
use meridian_proto::time::{Duration, ToMillis as _};

use crate::output::{Output, TableCell, Tone, render_table};
use crate::time::format_rough;

/// A column's heading and its cell.
type FigureColumn = (&'static str, fn(&api::ReportMetrics) -> String);

const COLUMNS: &[FigureColumn] = &[
    ("received", |m| count_once(m).received.to_string()),
    ("answered", |m| count_once(m).answered.to_string()),
    ("abandoned", |m| m.abandoned.to_string()),
    ("flowed out", |m| m.flowed_out.to_string()),
    ("service level", |m| format_share(m.service_level)),
    ("language service level", |m| {
        format_share(m.language_service_level)
    }),
    ("own language", |m| format_share(m.own_language)),
    ("speed of answer", |m| format_mean(m.speed_of_answer)),
    ("handle time", |m| format_mean(m.handle_time)),
    ("csat", |m| format_survey(m.csat)),
];

/// The columns that a report by topic starts with. Any other report has them among its wide ones.
const CHAT_COLUMNS: &[FigureColumn] = &[
    ("chats", |m| m.chats.to_string()),
    ("transferred", |m| format_share(count_once(m).transfer_rate)),
];

/// The column that follows the language service level, if any visitor got a translation in time.
const TRANSLATED_COLUMN: FigureColumn = ("translated", |m| format_share(m.translated_in_time));

/// The columns that end a report with any email or messenger. The other times are of live chat.
const MESSAGE_COLUMNS: &[FigureColumn] = &[
    ("messages", |m| count_once(m).messages_received.to_string()),
    ("messages in time", |m| {
        format_share(m.messages.unwrap_or_default().service_level)
    }),
    ("message speed", |m| {
        format_mean(m.messages.unwrap_or_default().speed_of_answer)
    }),
];

const WIDE_COLUMNS: &[FigureColumn] = &[
    ("waiting", |m| count_once(m).waiting.to_string()),
    ("first response", |m| format_mean(m.first_response)),
    ("next response", |m| format_mean(m.next_response)),
    ("left unanswered", |m| m.left_unanswered.to_string()),
    ("resolution time", |m| format_mean(m.resolution_time)),
    ("occupancy", |m| format_share(m.occupancy)),
    ("first contact", |m| {
        format_share(m.first_contact_resolution)
    }),
    ("timed out", |m| m.timed_out.to_string()),
    ("dismissed", |m| m.dismissed.to_string()),
    ("spam", |m| m.spam.to_string()),
];

const HANDOVER_COLUMNS: &[FigureColumn] = &[
    ("handed out", |m| {
        format_handovers(m, |h| h.handed_out.to_string())
    }),
    ("taken in", |m| {
        format_handovers(m, |h| h.taken_in.to_string())
    }),
    ("twice", |m| {
        format_handovers(m, |h| h.handed_over_twice.to_string())
    }),
    ("promises kept", |m| {
        format_handovers(m, |h| format!("{} of {}", h.promises_kept, h.promises))
    }),
    ("overtime", |m| {
        format_handovers(m, |h| format_hours(h.overtime))
    }),
    ("scheduled", |m| {
        format_handovers(m, |h| format_hours(h.scheduled))
    }),
    ("present", |m| {
        format_handovers(m, |h| format_hours(h.present))
    }),
];

/// Returns the counts in which a handed-over chat shows once.
fn count_once(m: &api::ReportMetrics) -> api::CountsWithoutHandovers {
    m.without_handovers.unwrap_or_default()
}

/// Renders the hand-overs, promises and hours of a report's rows.
pub fn render_handovers(
    report: &api::GetReportResponse,
    groups: &[ReportDimension],
    output: &Output,
) -> String {
    // The row without an office is empty unless a promise fell due with nobody on duty.
    let mut report = report.clone();
    report.rows.retain(|row| {
        let handovers = row.metrics.and_then(|metrics| metrics.handovers);
        row.key.iter().any(|key| !key.office_id().is_empty())
            || handovers.is_some_and(|it| it != api::HandoverMetrics::default())
    });
    render_columns(&report, groups, HANDOVER_COLUMNS, output)
}

/// Renders a report's rows and totals, each followed by the period before.
pub fn render_report(
    report: &api::GetReportResponse,
    groups: &[ReportDimension],
    output: &Output,
) -> String {
    let wide = if output.wide { WIDE_COLUMNS } else { &[] };
    let mut columns = if groups.contains(&ReportDimension::Topic) {
        [CHAT_COLUMNS, COLUMNS, wide].concat()
    } else if output.wide {
        [COLUMNS, CHAT_COLUMNS, wide].concat()
    } else {
        COLUMNS.to_vec()
    };
    let has_translations = report.totals.iter().any(|m| m.translated_in_time() > 0.0);
    let level = columns.iter().position(|c| c.0 == "language service level");
    if let Some(position) = level.filter(|_| has_translations) {
        columns.insert(position + 1, TRANSLATED_COLUMN);
    }
    if report.totals.iter().any(|m| m.messages.is_some()) {
        columns.extend_from_slice(MESSAGE_COLUMNS);
    }
    render_columns(report, groups, &columns, output)
}

fn render_columns(
    report: &api::GetReportResponse,
    groups: &[ReportDimension],
    columns: &[FigureColumn],
    output: &Output,
) -> String {
    let names: Vec<_> = groups.iter().map(|group| name_group(*group)).collect();
    let names = names.join(", ");
    let mut header = vec![names.as_str()];
    header.extend(columns.iter().map(|(heading, _)| *heading));

    let mut lines = Vec::new();
    for row in &report.rows {
        let key = row.key.clone().unwrap_or_default();
        let parts: Vec<_> = groups.iter().map(|by| format_key(&key, *by)).collect();
        lines.push((parts.join(", "), &row.metrics));
        lines.push(("  before".to_owned(), &row.previous));
    }
    lines.push(("total".to_owned(), &report.totals));
    lines.push(("  before".to_owned(), &report.previous_totals));

    let rows = lines.into_iter().filter_map(|(label, metrics)| {
        let metrics = metrics.as_ref()?;
        let cells = columns.iter().map(|(_, cell)| cell(metrics));
        Some([label].into_iter().chain(cells).map(Into::into).collect())
    });
    let table = render_table(&header, rows.collect(), output.paint);
    format!("{}\n{table}", describe_range(report.range.as_ref()))
}

/// Renders the hours in which a language had demand. Hours without a speaker are red.
pub fn render_demand(demand: &api::GetDemandResponse, output: &Output) -> String {
    let mut header = vec![
        "language",
        "hour",
        "chats per hour",
        "speakers",
        "scheduled",
        "available",
        "abandoned",
        "service level",
        "language service level",
        "translated",
    ];
    let mut hours = demand.languages.iter().flat_map(|language| &language.hours);
    if !hours.any(|hour| hour.translated_in_time() > 0.0) {
        header.pop();
    }

    let mut rows = Vec::new();
    for language in &demand.languages {
        for hour in language.hours.iter().filter(|hour| hour.received > 0) {
            let unstaffed = hour.without_speaker > 0;
            let tone = if unstaffed { Tone::Bad } else { Tone::Plain };
            let mut row = vec![
                TableCell::from(&language.language),
                TableCell::from(format!("{:02}:00", hour.hour)),
                TableCell::from(format!("{:.1}", hour.received_per_hour)),
                TableCell(format!("{:.1}", hour.speakers), tone),
                TableCell::from(hour.scheduled.map_or("-".to_owned(), |n| format!("{n:.1}"))),
                TableCell::from(format!("{:.1}", hour.available)),
                TableCell::from(hour.abandoned),
                TableCell::from(format_share(hour.service_level)),
                TableCell::from(format_share(hour.language_service_level)),
                TableCell::from(format_share(hour.translated_in_time)),
            ];
            row.truncate(header.len());
            rows.push(row);
        }
    }

    let table = if rows.is_empty() {
        "No chat arrived.".to_owned()
    } else {
        render_table(&header, rows, output.paint)
    };
    format!("{}\n{table}", describe_range(demand.range.as_ref()))
}

/// Renders all hours of all languages as CSV. A language tag needs no quotes and starts no formula.
pub fn render_demand_csv(demand: &api::GetDemandResponse) -> String {
    let mut text = "language,hour,received,received_per_hour,speakers,abandoned,service_level,\
                    language_service_level,translated_in_time,scheduled,available\n"
        .to_owned();
    for language in &demand.languages {
        for hour in &language.hours {
            let shares = [
                hour.service_level,
                hour.language_service_level,
                hour.translated_in_time,
                hour.scheduled,
                Some(hour.available),
            ];
            let shares = shares.map(|share| share.map_or(String::new(), |s| format!("{s:.2}")));
            text += &format!(
                "{},{},{},{:.2},{:.2},{},{}\n",
                language.language,
                hour.hour,
                hour.received,
                hour.received_per_hour,
                hour.speakers,
                hour.abandoned,
                shares.join(",")
            );
        }
    }
    text
}

pub(super) fn describe_range(range: Option<&api::ReportRange>) -> String {
    range.map_or_else(String::new, |range| {
        let zone = &range.time_zone;
        format!("{} to {} in {zone}", range.from_date, range.to_date)
    })
}

fn name_group(group: ReportDimension) -> &'static str {
    let name = group.as_str_name();
    name.strip_prefix("REPORT_DIMENSION_").unwrap_or(name)
}

fn format_key(key: &api::ReportFilter, group: ReportDimension) -> String {
    let text = match group {
        ReportDimension::Queue => key.queue_id(),
        ReportDimension::Language => key.language(),
        ReportDimension::Region => key.region_id(),
        ReportDimension::Office => key.office_id(),
        ReportDimension::Channel => key.channel(),
        ReportDimension::Topic => key.topic_id(),
        ReportDimension::Team => key.team_id(),
        ReportDimension::Agent => key.agent_id(),
        ReportDimension::Day => key.date(),
        ReportDimension::Hour => return format!("{:02}:00", key.hour()),
        ReportDimension::Unspecified => "",
    };
    if text.is_empty() { "(none)" } else { text }.to_owned()
}

fn format_handovers(m: &api::ReportMetrics, format: fn(api::HandoverMetrics) -> String) -> String {
    m.handovers.map_or_else(|| "-".to_owned(), format)
}

/// Formats the hours of many people, which are no days.
fn format_hours(time: Option<Duration>) -> String {
    let minutes = time.map(|time| (time.to_millis() + 30_000) / 60_000);
    minutes.map_or_else(|| "-".to_owned(), |m| format!("{}h{:02}m", m / 60, m % 60))
}

fn format_share(share: Option<f64>) -> String {
    share.map_or_else(|| "-".to_owned(), |share| format!("{share:.0}%"))
}

fn format_mean(summary: Option<api::DurationSummary>) -> String {
    summary.map_or_else(|| "-".to_owned(), |s| format_rough(s.mean.to_millis()))
}

fn format_survey(survey: Option<api::SurveySummary>) -> String {
    survey.map_or_else(
        || "-".to_owned(),
        |survey| format!("{} of {}", format_share(survey.score), survey.answers),
    )
}
