//! Views of a chat's timeline and its routing decisions.

use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use super::{ChatView, non_empty};
use crate::output::{DisplayClock, Painter, TableCell, Tone, pluralize, printable, render_table};
use crate::time::rfc3339;

/// One agent's eligibility for a chat.
#[derive(Clone, Debug, Serialize)]
pub struct CandidateView {
    agent_id: String,
    eligible: bool,
    rule: String,
    reason: String,
}

impl From<api::Candidate> for CandidateView {
    fn from(c: api::Candidate) -> Self {
        Self {
            agent_id: c.agent_id,
            eligible: c.eligible,
            rule: c.rule,
            reason: c.reason,
        }
    }
}

impl CandidateView {
    fn row(&self) -> Vec<TableCell> {
        let (word, tone) = if self.eligible {
            ("yes", Tone::Good)
        } else {
            ("no", Tone::Bad)
        };
        vec![
            TableCell::from(&self.agent_id),
            TableCell(word.to_owned(), tone),
            TableCell::from(&self.rule),
            TableCell::from(&self.reason),
        ]
    }
}

/// Maximum candidates in a table; the rest are counted by rule. Machine-readable output lists all.
const ROWS_MAX: usize = 12;

/// Renders the closest candidates and counts the rest by rule. `rejected` holds each rule's total.
fn render_candidates(list: &[CandidateView], rejected: &[(String, u32)], paint: Painter) -> String {
    let shown = &list[..list.len().min(ROWS_MAX)];
    let rows = shown.iter().map(CandidateView::row).collect();
    let table = render_table(&["agent", "eligible", "rule", "reason"], rows, paint);
    let of = |rule: &str| {
        let rejected = shown.iter().filter(|c| !c.eligible && c.rule == rule);
        rejected.count() as u32
    };
    let rest = rejected
        .iter()
        .map(|(rule, n)| (n.saturating_sub(of(rule)), rule));
    let rest: Vec<_> = rest.filter(|(n, _)| *n > 0).collect();
    let more: u32 = rest.iter().map(|(n, _)| n).sum();
    if more == 0 {
        return table;
    }
    let rest: Vec<_> = rest
        .iter()
        .map(|(n, rule)| format!("{n} by {rule}"))
        .collect();
    let rest = format!("and {more} more not eligible: {}", rest.join(", "));
    format!("{}\n{}\n", table.trim_end_matches('\n'), paint.dim(&rest))
}

/// Counts the agents that each rule rejected, in descending order.
fn rejected_by_rule(list: &[CandidateView]) -> Vec<(String, u32)> {
    let mut counts = std::collections::BTreeMap::<_, u32>::new();
    for candidate in list.iter().filter(|c| !c.eligible) {
        *counts.entry(candidate.rule.clone()).or_default() += 1;
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    counts
}

/// An event in a chat's timeline.
#[derive(Clone, Debug, Serialize)]
pub struct ChatEventView {
    log_index: u64,
    /// Configuration version at the time of the event.
    version: u64,
    at: Option<String>,
    kind: String,
    agent_id: Option<String>,
    detail: Option<String>,
    candidates: Vec<CandidateView>,
    /// True if `candidates` is complete and not a sample.
    complete: bool,
    #[serde(skip)]
    at_ms: i64,
}

/// A chat with its timeline and candidate agents.
#[derive(Clone, Debug, Serialize)]
pub struct ExplanationView {
    chat: ChatView,
    events: Vec<ChatEventView>,
    candidates: Vec<CandidateView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wait_reasons: Option<WaitReasonsView>,
    log_index: u64,
    /// The time that the explanation describes.
    at: Option<String>,
    #[serde(skip)]
    historical: bool,
}

/// The reasons that a chat is still waiting.
#[derive(Clone, Debug, Serialize)]
struct WaitReasonsView {
    summary: String,
    /// Agent counts by the first rule that rejected them, in descending order.
    rules: Vec<(String, u32)>,
    next_step: Option<NextStepView>,
    next_shift_at: Option<String>,
    #[serde(skip)]
    next_shift_ms: i64,
}

/// Changes that the next relaxation step brings.
#[derive(Clone, Debug, Serialize)]
struct NextStepView {
    at: Option<String>,
    /// Number of additional agents that the step admits.
    agents: u32,
    agents_at_work: u32,
    changes: Vec<String>,
    #[serde(skip)]
    at_ms: i64,
}

impl From<api::NextStep> for NextStepView {
    fn from(next: api::NextStep) -> Self {
        Self {
            at: rfc3339(next.at_ms),
            agents: next.agents,
            agents_at_work: next.agents_at_work,
            changes: next.changes,
            at_ms: next.at_ms,
        }
    }
}

impl NextStepView {
    fn describe_step(&self) -> String {
        let agents = pluralize(self.agents as usize, "more agent");
        let mut words = match (self.agents, self.agents_at_work) {
            (0, _) => "admits no more agents".to_owned(),
            (_, 0) => format!("admits {agents}, none at work"),
            (_, at_work) => format!("admits {agents}, {at_work} at work"),
        };
        if !self.changes.is_empty() {
            words += &format!(": {}", self.changes.join(", "));
        }
        words
    }
}

impl From<api::WaitReasons> for WaitReasonsView {
    fn from(w: api::WaitReasons) -> Self {
        Self {
            summary: w.summary,
            rules: w.rules.into_iter().map(|r| (r.rule, r.agents)).collect(),
            next_step: w.next_step.map(NextStepView::from),
            next_shift_at: rfc3339(w.next_shift_ms),
            next_shift_ms: w.next_shift_ms,
        }
    }
}

impl ExplanationView {
    /// Builds the view. `historical` is true if the response describes a past state.
    pub fn new(e: api::ExplainChatResponse, historical: bool) -> Self {
        let moment = |m: api::ChatEvent| ChatEventView {
            log_index: m.log_index,
            version: m.version,
            at: rfc3339(m.at_ms),
            kind: m.kind,
            agent_id: non_empty(m.agent_id),
            detail: non_empty(m.detail),
            candidates: m.candidates.into_iter().map(CandidateView::from).collect(),
            complete: m.complete,
            at_ms: m.at_ms,
        };
        Self {
            chat: e.chat.unwrap_or_default().into(),
            events: e.events.into_iter().map(moment).collect(),
            candidates: e.candidates.into_iter().map(CandidateView::from).collect(),
            wait_reasons: e.wait_reasons.map(WaitReasonsView::from),
            log_index: e.log_index,
            at: rfc3339(e.at_ms),
            historical,
        }
    }

    /// Renders the chat, its timeline and its candidates as text.
    pub fn render_timeline(&self, clock: &DisplayClock, paint: Painter) -> String {
        let mut text = self.chat.render_details(clock, paint);
        text.push_str(&format!("\n{}\n", paint.bold("Timeline")));
        for event in &self.events {
            let mut line = format!("{}  {}", clock.format_local(event.at_ms), event.kind);
            for part in [&event.agent_id, &event.detail].into_iter().flatten() {
                line.push_str(&format!(", {}", printable(part)));
            }
            let (index, version) = (event.log_index, event.version);
            let index = format!("(log index {index}, configuration {version})");
            let index = paint.dim(&index);
            text.push_str(&format!("{line}  {index}\n"));
            if !event.candidates.is_empty() {
                let rejected = rejected_by_rule(&event.candidates);
                text.push_str(&indent(&render_candidates(
                    &event.candidates,
                    &rejected,
                    paint,
                )));
            }
        }
        if let Some(waits) = &self.wait_reasons {
            text.push_str(&format!("\n{}\n", paint.bold("Reason for waiting")));
            text.push_str(&format!("    {}\n", printable(&waits.summary)));
            let at = |at: i64| {
                format!(
                    "{}  ({})",
                    clock.format_local(at),
                    clock.format_relative(at)
                )
            };
            if let Some(next) = &waits.next_step {
                let (at, words) = (at(next.at_ms), next.describe_step());
                text.push_str(&format!("    next step {at} {}\n", printable(&words)));
            }
            if waits.next_shift_ms != 0 {
                let at = at(waits.next_shift_ms);
                text.push_str(&format!("    next shift {at}\n"));
            }
        }
        if !self.candidates.is_empty() {
            let when = if self.historical { "then" } else { "now" };
            let title = format!("Candidates {when}, closest first");
            text.push_str(&format!("\n{}\n", paint.bold(&title)));
            let all = self.wait_reasons.as_ref().map(|waits| waits.rules.clone());
            let rejected = all.unwrap_or_else(|| rejected_by_rule(&self.candidates));
            text.push_str(&indent(&render_candidates(
                &self.candidates,
                &rejected,
                paint,
            )));
        }
        text
    }
}

fn indent(text: &str) -> String {
    text.lines().map(|line| format!("    {line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::chat::tests::chat;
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
            at_ms: 841_000,
            kind: "declined".to_owned(),
            agent_id: "ana".to_owned(),
            detail: "busy".to_owned(),
            candidates: Vec::new(),
            complete: false,
        };
        let response = api::ExplainChatResponse {
            wait_reasons: Some(api::WaitReasons {
                summary: "of the agents in reach it is kept from 1 by shift".to_owned(),
                next_step: Some(api::NextStep {
                    at_ms: 1_060_000,
                    agents: 3,
                    agents_at_work: 1,
                    changes: vec!["language level working".to_owned()],
                }),
                ..Default::default()
            }),
            chat: Some(chat()),
            events: vec![event],
            candidates: vec![candidate],
            log_index: 8,
            at_ms: 1_000_000,
        };
        let explanation = ExplanationView::new(response, false);
        let clock = DisplayClock {
            now_ms: 1_000_000,
            time_zone: TimeZone::UTC,
        };
        let paint = Painter::new(crate::output::ColorMode::Never, false);
        assert_eq!(
            explanation.render_timeline(&clock, paint),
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
1970-01-01T00:14:01+00:00  declined, ana, busy  (log index 5, configuration 2)

Reason for waiting
    of the agents in reach it is kept from 1 by shift
    next step 1970-01-01T00:17:40+00:00  (in 1m) admits 3 more agents, 1 at work: language level working

Candidates now, closest first
    AGENT  ELIGIBLE  RULE      REASON
    bo     no        language  speaks no ca
"
        );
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
        let list: Vec<CandidateView> = near.chain(far).map(CandidateView::from).collect();
        let paint = Painter::new(crate::output::ColorMode::Never, false);
        let table = render_candidates(&list, &rejected_by_rule(&list), paint);
        assert_eq!(table.lines().count(), 1 + ROWS_MAX + 1, "{table}");
        assert!(table.contains("a0 ") && table.contains("a2 "), "{table}");
        let last = "\nand 48 more not eligible: 48 by language\n";
        assert!(table.ends_with(last), "{table}");
    }
}
