//! The result of `meridian plan`.

use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;

use super::staffing::render_staffing;
use crate::output::{DisplayClock, Output, TableCell, printable, render_table};
use crate::time::format_rough;

/// Renders the figures, followed by the advice or by the reason why there is none.
pub fn render_plan(plan: &api::Plan, clock: &DisplayClock, output: &Output) -> String {
    let mut parts = vec![describe_demand(plan, clock), render_figures(plan, output)];

    if !plan.mismatch.is_empty() {
        parts.push(format!("No verdict. {}", plan.mismatch));
        return parts.join("\n\n");
    }
    if !plan.languages.is_empty() {
        parts.push(render_languages(plan, output));
    }
    match &plan.staffing {
        Some(staffing) => parts.push(render_staffing(staffing, clock, output)),
        None if plan.worst_hours.is_empty() => {}
        None => {
            parts.push(render_hours(&plan.worst_hours, output));
            parts.push("To learn whom you need, add --goal 80%.".to_owned());
        }
    }

    parts.push(list_notes(plan).join("\n"));
    parts.join("\n\n")
}

/// Describes the language service level of an unfinished plan in one line.
pub fn summarize_plan(plan: &api::Plan) -> String {
    let level = plan.language_service_level.unwrap_or_default();
    let [before, after] = [level.replayed, level.planned].map(|share| format_value(share, " %"));
    format!("in time and language: {before} unchanged, {after} planned")
}

fn describe_demand(plan: &api::Plan, clock: &DisplayClock) -> String {
    let past = format!(
        "{} chats from {} to {}",
        plan.chats,
        clock.format_local(plan.starts_at.to_millis()),
        clock.format_local(plan.ends_at.to_millis())
    );
    let week = clock.format_local(plan.week_starts_at.to_millis());
    let runs = plan.runs;

    match plan.week_starts_at {
        None => format!("A replay of {past}, {runs} runs"),
        Some(_) if plan.chats == 0 => format!("The week from {week}, {runs} runs"),
        Some(_) => format!("The week from {week}, {runs} runs\nLearned from {past}"),
    }
}

fn render_figures(plan: &api::Plan, output: &Output) -> String {
    let mut figures = vec![(
        "in time, in their language",
        plan.language_service_level,
        " %",
    )];
    if has_cases(plan.translated_in_time) {
        figures.push(("in time, by translation", plan.translated_in_time, " %"));
    }
    figures.extend([
        ("in time, in any language", plan.answered_in_time, " %"),
        ("abandoned", plan.abandonment, " %"),
        ("left for later", plan.unanswered, " %"),
        ("hours available", plan.staff_hours, ""),
    ]);
    if has_cases(plan.turned_away) {
        figures.push(("chats turned away", plan.turned_away, ""));
    }

    let rows = figures.into_iter();
    let rows = rows.map(|(title, figure, unit)| build_row(title, figure, unit));
    render_comparison("", rows.collect(), plan, output)
}

/// Returns true if any value of a figure is above zero.
fn has_cases(figure: Option<api::PlanFigure>) -> bool {
    figure.is_some_and(|figure| figure.was() + figure.replayed() + figure.planned() > 0.0)
}

fn render_languages(plan: &api::Plan, output: &Output) -> String {
    let rows = plan.languages.iter().map(|language| {
        let title = format!("{}, {:.0} chats a week", language.language, language.chats);
        build_row(&title, language.language_service_level, " %")
    });
    render_comparison("in time, in their language", rows.collect(), plan, output)
}

/// Renders the rows of [`build_row`]. Omits the columns that the plan cannot fill.
fn render_comparison(
    title: &str,
    mut rows: Vec<Vec<TableCell>>,
    plan: &api::Plan,
    output: &Output,
) -> String {
    let mut header = vec![title, "was", "unchanged", "planned", "change"];
    if !plan.mismatch.is_empty() {
        header.truncate(3);
        rows.iter_mut().for_each(|row| row.truncate(3));
    }
    if plan.chats == 0 {
        header.remove(1);
        for row in &mut rows {
            row.remove(1);
        }
    }
    render_table(&header, rows, output.paint)
}

fn build_row(title: &str, figure: Option<api::PlanFigure>, unit: &str) -> Vec<TableCell> {
    let figure = figure.unwrap_or_default();
    let change = match (figure.change, figure.margin) {
        (Some(change), Some(margin)) if margin >= 0.05 => {
            let [change, low, high] = [change, change - margin, change + margin].map(round_tenths);
            format!("{change:+.1} ({low:+.1} to {high:+.1})")
        }
        (Some(change), _) => format!("{:+.1}", round_tenths(change)),
        (None, _) => "-".to_owned(),
    };

    let cells = [
        title.to_owned(),
        format_value(figure.was, unit),
        format_value(figure.replayed, unit) + &format_range(figure.replayed_range),
        format_value(figure.planned, unit) + &format_range(figure.planned_range),
        change,
    ];
    cells.into_iter().map(Into::into).collect()
}

/// Rounds to one decimal. Adding zero keeps a tiny loss from reading `-0.0`.
fn round_tenths(value: f64) -> f64 {
    (value * 10.0).round() / 10.0 + 0.0
}

fn format_value(value: Option<f64>, unit: &str) -> String {
    value.map_or("-".to_owned(), |value| format!("{value:.1}{unit}"))
}

/// Formats a range in whole numbers, rounded outwards. A single value has no range.
fn format_range(range: Option<api::PlanRange>) -> String {
    match range {
        Some(range) if range.high - range.low >= 0.05 => {
            format!(" ({:.0}-{:.0})", range.low.floor(), range.high.ceil())
        }
        _ => String::new(),
    }
}

fn render_hours(hours: &[api::PlanHour], output: &Output) -> String {
    let rows = hours.iter().map(|hour| {
        vec![
            format!("{} {:02}:00 UTC", hour.language, hour.hour()).into(),
            format!("{:.0} of {:.0}", hour.late, hour.chats).into(),
        ]
    });
    render_table(&["worst hours", "missed"], rows.collect(), output.paint)
}

fn list_notes(plan: &api::Plan) -> Vec<String> {
    let mut notes = vec!["A percentage lies within its range in nine weeks of ten.".to_owned()];
    notes.extend(plan.notes.iter().map(|note| printable(&note.text)));

    let mut kinds = plan.notes.iter().map(api::PlanNote::kind);
    if !kinds.any(|kind| kind == api::PlanNoteKind::AssumedWork) {
        notes.push(format!(
            "Estimated from the history: each further chat slows an agent by {:.0} %, and half of \
             the visitors wait for {}.",
            plan.slowdown,
            format_rough(plan.patience.to_millis())
        ));
    }
    notes
}
