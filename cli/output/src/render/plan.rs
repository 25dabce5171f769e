//! The result of `meridian plan`.

use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;

use crate::output::{DisplayClock, Output, TableCell, render_table};
use crate::time::format_rough;

/// Renders the figures, followed by the advice or by the reason why there is none.
pub fn render_plan(plan: &api::Plan, output: &Output) -> String {
    let clock = DisplayClock::system();
    let heading = format!(
        "{} chats as they came from {} to {}, {} runs",
        plan.chats,
        clock.format_local(plan.starts_at.to_millis()),
        clock.format_local(plan.ends_at.to_millis()),
        plan.runs
    );
    let mut parts = vec![heading, render_figures(plan, output)];

    if !plan.mismatch.is_empty() {
        parts.push(format!("No verdict. {}", plan.mismatch));
        return parts.join("\n\n");
    }
    if !plan.worst_hours.is_empty() {
        parts.push(render_hours(&plan.worst_hours, output));
    }
    parts.extend(plan.extra_speaker.as_ref().map(describe_speaker));
    parts.push(format!(
        "Estimated from the history: each further chat slows an agent by {:.0} %, and half of the \
         visitors wait for {}.",
        plan.slowdown,
        format_rough(plan.patience.to_millis())
    ));
    parts.join("\n\n")
}

/// Describes the service levels of an unfinished plan in one line.
pub fn summarize_plan(plan: &api::Plan) -> String {
    let level = plan.service_level.unwrap_or_default();
    let [was, replayed, planned] =
        [level.was, level.replayed, level.planned].map(|share| format_value(share, " %"));
    format!("in time: was {was}, replayed {replayed}, planned {planned}")
}

fn render_figures(plan: &api::Plan, output: &Output) -> String {
    let mut rows = vec![
        build_row("answered in time", plan.service_level, " %"),
        build_row("abandoned", plan.abandonment, " %"),
        build_row("left for later", plan.unanswered, " %"),
        build_row("in own language", plan.own_language, " %"),
    ];

    // A change may cure the worst language, and leave another.
    let replayed = |l: &&api::PlanLanguage| l.service_level.unwrap_or_default().replayed();
    let languages = plan.languages.iter();
    let worst_before = languages.min_by(|a, b| replayed(a).total_cmp(&replayed(b)));
    let mut worst = Vec::from_iter(worst_before.into_iter().chain(plan.languages.first()));
    worst.dedup();
    for language in worst {
        let title = format!("worst language: {}", language.language);
        rows.push(build_row(&title, language.service_level, " %"));
    }

    rows.push(build_row("staff hours", plan.staff_hours, ""));
    if (plan.turned_away).is_some_and(|chats| chats.was() + chats.planned() > 0.0) {
        rows.push(build_row("chats turned away", plan.turned_away, ""));
    }

    let header = ["", "was", "replayed", "planned", "change"];
    let columns = if plan.mismatch.is_empty() { 5 } else { 3 };
    rows.iter_mut().for_each(|row| row.truncate(columns));
    render_table(&header[..columns], rows, output.paint)
}

fn build_row(title: &str, figure: Option<api::PlanFigure>, unit: &str) -> Vec<TableCell> {
    let figure = figure.unwrap_or_default();
    let change = match (figure.change, figure.margin) {
        (Some(change), Some(margin)) if margin >= 0.05 => format!("{change:+.1} ±{margin:.1}"),
        (Some(change), _) => format!("{change:+.1}"),
        (None, _) => "-".to_owned(),
    };

    let values = [figure.was, figure.replayed, figure.planned].map(|v| format_value(v, unit));
    let cells = [title.to_owned()].into_iter().chain(values).chain([change]);
    cells.map(Into::into).collect()
}

fn format_value(value: Option<f64>, unit: &str) -> String {
    value.map_or("-".to_owned(), |value| format!("{value:.1}{unit}"))
}

fn render_hours(hours: &[api::PlanHour], output: &Output) -> String {
    let rows = hours.iter().map(|hour| {
        vec![
            format!("{} {:02}:00 UTC", hour.language, hour.hour()).into(),
            format!("{:.0} of {:.0}", hour.late, hour.chats).into(),
        ]
    });
    let header = ["worst hours", "late or abandoned"];
    render_table(&header, rows.collect(), output.paint)
}

fn describe_speaker(speaker: &api::PlanSpeaker) -> String {
    format!(
        "One more speaker of {language}, every day {:02}:00-{:02}:00 UTC: {:+.1} points overall, \
         {:+.1} for {language}.",
        speaker.from_hour(),
        speaker.to_hour(),
        speaker.overall_gain(),
        speaker.language_gain(),
        language = speaker.language
    )
}
