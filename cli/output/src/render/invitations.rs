//! Tables of `meridian report invitations`.

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::InvitationEffect;

use super::report::describe_range;
use crate::output::{Output, TableCell, render_table};

const CSV_HEADER: &str = "widget,rule,chats,declined,\
    invited,invited_conversions,invited_rate,invited_low,invited_high,\
    uninvited,uninvited_conversions,uninvited_rate,uninvited_low,uninvited_high,\
    difference,difference_low,difference_high,effect\n";

/// Renders each rule's two groups, and then its conclusion.
pub fn render_invitations(report: &api::GetInvitationReportResponse, output: &Output) -> String {
    let range = describe_range(report.range.as_ref());
    if report.rules.is_empty() {
        return format!("{range}\nNo visitor was invited. See docs/guides/invitations.md.");
    }

    let header = [
        "rule",
        "group",
        "visitors",
        "chats",
        "declined",
        "converted",
        "rate",
        "95% range",
    ];
    let mut rows = Vec::new();
    let mut conclusions = String::new();
    for rule in &report.rules {
        let name = format!("{}/{}", rule.widget_id, rule.rule_id);
        let answers = [rule.chats, rule.declined].map(|count| count.to_string());
        let no_answers = ["-", "-"].map(str::to_owned);

        rows.push(build_row(&name, "invited", rule.invited, answers));
        rows.push(build_row("", "uninvited", rule.uninvited, no_answers));
        conclusions += &format!("\n{name}: {}", describe_effect(rule));
    }

    let table = render_table(&header, rows, output.paint);
    format!("{range}\n{}\n{conclusions}", table.trim_end())
}

fn build_row(
    rule: &str,
    group: &str,
    summary: Option<api::ConversionSummary>,
    [chats, declined]: [String; 2],
) -> Vec<TableCell> {
    let summary = summary.unwrap_or_default();
    let [rate, range] = match summary.rate {
        Some(rate) => [
            format!("{:.1}%", rate.value),
            format!("{:.1}% to {:.1}%", rate.low, rate.high),
        ],
        None => ["-", "-"].map(str::to_owned),
    };

    let cells = [
        rule.to_owned(),
        group.to_owned(),
        summary.visitors.to_string(),
        chats,
        declined,
        summary.conversions.to_string(),
        rate,
        range,
    ];
    cells.into_iter().map(TableCell::from).collect()
}

fn describe_effect(rule: &api::InvitationFigures) -> String {
    let conclusion = match rule.effect() {
        InvitationEffect::Higher => "invited visitors convert more often",
        InvitationEffect::Lower => "invited visitors convert less often",
        InvitationEffect::Unclear => "no clear difference",
        InvitationEffect::TooFew | InvitationEffect::Unspecified => {
            return "too few visitors to compare".to_owned();
        }
    };

    let api::RateEstimate { value, low, high } = rule.difference.unwrap_or_default();
    format!("{conclusion}: {value:+.1} points ({low:+.1} to {high:+.1})")
}

/// Renders one CSV line per rule. An id needs no quotes and starts no formula.
pub fn render_invitations_csv(report: &api::GetInvitationReportResponse) -> String {
    let mut text = CSV_HEADER.to_owned();
    for rule in &report.rules {
        let effect = rule.effect().as_str_name();
        text += &format!(
            "{},{},{},{},{},{},{},{}\n",
            rule.widget_id,
            rule.rule_id,
            rule.chats,
            rule.declined,
            format_group_csv(rule.invited.unwrap_or_default()),
            format_group_csv(rule.uninvited.unwrap_or_default()),
            format_rate_csv(rule.difference),
            effect
                .trim_start_matches("INVITATION_EFFECT_")
                .to_lowercase()
        );
    }
    text
}

fn format_group_csv(group: api::ConversionSummary) -> String {
    let rate = format_rate_csv(group.rate);
    format!("{},{},{rate}", group.visitors, group.conversions)
}

fn format_rate_csv(rate: Option<api::RateEstimate>) -> String {
    rate.map_or_else(
        || ",,".to_owned(),
        |rate| format!("{:.2},{:.2},{:.2}", rate.value, rate.low, rate.high),
    )
}
