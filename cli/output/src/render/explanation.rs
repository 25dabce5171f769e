//! Renders a chat's timeline and its routing decisions.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;

use super::{event_kind_word, render_chat};
use crate::output::{DisplayClock, Painter, TableCell, Tone, pluralize, printable, render_table};

/// Maximum candidates in a table; the rest are counted by rule. Machine-readable output lists all.
const ROWS_MAX: usize = 12;

/// Renders a chat, its timeline and its candidates. `historical` is true for a past state.
pub fn render_explanation(
    explanation: &api::ExplainChatResponse,
    historical: bool,
    clock: &DisplayClock,
    paint: Painter,
) -> String {
    let chat = explanation.chat.clone().unwrap_or_default();
    let mut text = render_chat(&chat, clock, paint);

    text += &format!("\n{}\n", paint.bold("Timeline"));
    for event in &explanation.events {
        text += &render_event(event, clock, paint);
    }

    // The node records no count of the agents that a sample leaves out.
    let mut events = explanation.events.iter();
    if let Some(event) = events.rfind(|e| !e.candidates.is_empty() && !e.complete) {
        let hint = format!(
            "If an agent is missing above, add --at-index {}. An offer records only a few.",
            event.log_index
        );
        text += &format!("{}\n", paint.dim(&hint));
    }

    if let Some(reasons) = &explanation.wait_reasons {
        text += &format!("\n{}\n", paint.bold("Reason for waiting"));
        text += &indent(&render_wait_reasons(reasons, clock));
    }

    if !explanation.candidates.is_empty() {
        let when = if historical { "then" } else { "now" };
        let title = format!("Candidates {when}, closest first");
        let rejected = match &explanation.wait_reasons {
            Some(reasons) => reasons.rules.clone(),
            None => rejected_by_rule(&explanation.candidates),
        };
        text += &format!("\n{}\n", paint.bold(&title));
        text += &indent(&render_candidates(
            &explanation.candidates,
            &rejected,
            paint,
        ));
    }
    text
}

fn render_event(event: &api::ChatEvent, clock: &DisplayClock, paint: Painter) -> String {
    let mut text = format!(
        "{}  {}",
        clock.format_local(event.occurred_at.to_millis()),
        event_kind_word(event.kind).replace('_', " ")
    );
    for part in [&event.agent_id, &event.detail] {
        if !part.is_empty() {
            text += &format!(", {}", printable(part));
        }
    }

    let index = format!(
        "(log index {}, configuration version {})",
        event.log_index, event.version
    );
    text += &format!("  {}\n", paint.dim(&index));

    if !event.candidates.is_empty() {
        let rejected = rejected_by_rule(&event.candidates);
        text += &indent(&render_candidates(&event.candidates, &rejected, paint));
    }
    text
}

fn render_wait_reasons(reasons: &api::WaitReasons, clock: &DisplayClock) -> String {
    let mut text = format!("{}\n", printable(&reasons.summary));
    if let Some(step) = &reasons.next_step {
        let at = clock.format_local_and_relative(step.starts_at.to_millis());
        text += &format!("next step {at} {}\n", printable(&describe_step(step)));
    }
    if reasons.next_shift_at.is_some() {
        let at = clock.format_local_and_relative(reasons.next_shift_at.to_millis());
        text += &format!("next shift {at}\n");
    }
    text
}

fn describe_step(step: &api::NextStep) -> String {
    let agents = pluralize(step.agents as usize, "more agent");
    let mut words = match (step.agents, step.agents_staffed) {
        (0, _) => "admits no more agents".to_owned(),
        (_, 0) => format!("admits {agents}, none staffed"),
        (_, staffed) => format!("admits {agents}, {staffed} staffed"),
    };
    if !step.changes.is_empty() {
        words += &format!(": {}", step.changes.join(", "));
    }
    words
}

/// Renders the closest candidates and counts the rest by rule. `rejected` holds each rule's total.
fn render_candidates(
    list: &[api::Candidate],
    rejected: &[api::RuleCount],
    paint: Painter,
) -> String {
    let shown = &list[..list.len().min(ROWS_MAX)];
    let rows = shown.iter().map(candidate_row).collect();
    let table = render_table(&["agent", "eligible", "rule", "reason"], rows, paint);

    let mut total = 0;
    let mut counts = Vec::new();
    for api::RuleCount { rule, agents } in rejected {
        let listed = shown.iter().filter(|c| !c.eligible && c.rule == *rule);
        let unlisted = agents.saturating_sub(listed.count() as u32);
        if unlisted > 0 {
            total += unlisted;
            counts.push(format!("{unlisted} by {rule}"));
        }
    }

    let mut rest = Vec::new();
    let eligible = list[shown.len()..].iter().filter(|c| c.eligible).count();
    if eligible > 0 {
        rest.push(format!("{eligible} more eligible"));
    }
    if total > 0 {
        rest.push(format!("{total} more not eligible: {}", counts.join(", ")));
    }
    if rest.is_empty() {
        return table;
    }

    let rest = format!("and {} (see -o json)", rest.join(", and "));
    format!("{}\n{}\n", table.trim_end_matches('\n'), paint.dim(&rest))
}

fn candidate_row(candidate: &api::Candidate) -> Vec<TableCell> {
    let eligible = if candidate.eligible {
        TableCell("yes".to_owned(), Tone::Good)
    } else {
        TableCell("no".to_owned(), Tone::Bad)
    };

    vec![
        TableCell::from(&candidate.agent_id),
        eligible,
        TableCell::from(&candidate.rule),
        TableCell::from(&candidate.reason),
    ]
}

/// Counts the agents that each rule rejected, in descending order.
fn rejected_by_rule(list: &[api::Candidate]) -> Vec<api::RuleCount> {
    let mut counts = BTreeMap::<_, u32>::new();
    for candidate in list.iter().filter(|c| !c.eligible) {
        *counts.entry(candidate.rule.clone()).or_default() += 1;
    }

    let counts = counts.into_iter();
    let mut counts: Vec<_> = counts
        .map(|(rule, agents)| api::RuleCount { rule, agents })
        .collect();
    counts.sort_by_key(|count| Reverse(count.agents));
    counts
}

fn indent(text: &str) -> String {
    text.lines().map(|line| format!("    {line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use meridian_proto::time::to_timestamp;

    use super::*;
    use crate::render::chat::tests::chat;
    use jiff::tz::TimeZone;

    #[test]
    fn timeline_shows_index_and_rule() {
        let candidate = api::Candidate {
            agent_id: "bo".to_owned(),
            eligible: false,
            reason: "speaks no ca".to_owned(),
            rule: "language".to_owned(),
        };
        let event = api::ChatEvent {
            log_index: 5,
            version: 2,
            occurred_at: to_timestamp(841_000),
            kind: api::ChatEventKind::Declined.into(),
            agent_id: "ana".to_owned(),
            detail: "busy".to_owned(),
            candidates: Vec::new(),
            complete: false,
        };
        let response = api::ExplainChatResponse {
            wait_reasons: Some(api::WaitReasons {
                summary: "of the agents in reach it is kept from 1 by shift".to_owned(),
                next_step: Some(api::NextStep {
                    starts_at: to_timestamp(1_060_000),
                    agents: 3,
                    agents_staffed: 1,
                    changes: vec!["language level working".to_owned()],
                }),
                ..Default::default()
            }),
            chat: Some(chat()),
            events: vec![event],
            candidates: vec![candidate],
            log_index: 8,
            state_at: to_timestamp(1_000_000),
        };
        let clock = DisplayClock {
            now_ms: 1_000_000,
            time_zone: TimeZone::UTC,
        };
        let paint = Painter::new(crate::output::ColorMode::Never, false);
        assert_eq!(
            render_explanation(&response, false, &clock, paint),
            "\
chat       c1
queue      sales
phase      waiting
languages  ca, es
priority   0
arrived    1970-01-01T00:14:00+00:00  (2m40s ago)
position   2
log index  7

Timeline
1970-01-01T00:14:01+00:00  declined, ana, busy  (log index 5, configuration version 2)

Reason for waiting
    of the agents in reach it is kept from 1 by shift
    next step 1970-01-01T00:17:40+00:00  (in 1m) admits 3 more agents, 1 staffed: language level working

Candidates now, closest first
    AGENT  ELIGIBLE  RULE      REASON
    bo     no        language  speaks no ca
"
        );
    }

    #[test]
    fn says_for_whom_a_chat_waits() {
        let hold = api::ChatHold {
            language: "ja".to_owned(),
            expected_at: to_timestamp(1_020_000),
            ends_at: to_timestamp(1_060_000),
            ..Default::default()
        };
        let held = api::Chat {
            hold: Some(hold),
            ..chat()
        };
        let clock = DisplayClock {
            now_ms: 1_000_000,
            time_zone: TimeZone::UTC,
        };
        let paint = Painter::new(crate::output::ColorMode::Never, false);

        let text = render_chat(&held, &clock, paint);
        let line = "waits for  a speaker of ja, scheduled from 1970-01-01T00:17:00+00:00; \
                    others get it from 1970-01-01T00:17:40+00:00";
        assert!(text.contains(line), "{text}");
    }

    #[test]
    fn lists_closest_candidates_and_counts_the_rest() {
        let candidate = |i: usize, rule: &str| api::Candidate {
            agent_id: format!("a{i}"),
            eligible: false,
            reason: "is offline".to_owned(),
            rule: rule.to_owned(),
        };
        let near = (0..3).map(|i| candidate(i, "presence"));
        let far = (3..60).map(|i| candidate(i, "language"));
        let list: Vec<_> = near.chain(far).collect();
        let paint = Painter::new(crate::output::ColorMode::Never, false);
        let table = render_candidates(&list, &rejected_by_rule(&list), paint);
        assert_eq!(table.lines().count(), 1 + ROWS_MAX + 1, "{table}");
        assert!(table.contains("a0 ") && table.contains("a2 "), "{table}");
        let last = "\nand 48 more not eligible: 48 by language (see -o json)\n";
        assert!(table.ends_with(last), "{table}");

        let free = (0..20).map(|i| api::Candidate {
            eligible: true,
            ..candidate(i, "load")
        });
        let table = render_candidates(&Vec::from_iter(free), &[], paint);
        let last = "\nand 8 more eligible (see -o json)\n";
        assert!(table.ends_with(last), "{table}");
    }
}
