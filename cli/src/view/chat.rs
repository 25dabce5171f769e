//! Views of chats, offers and routing explanations.

use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use super::{WaitView, closed_word, non_empty, or_dash, phase_word, purpose_word, watch_word};
use crate::output::{
    DisplayClock, Painter, TableCell, Tabular, Tone, pluralize, printable, render_table,
};
use crate::time::rfc3339;

/// A chat.
#[derive(Clone, Debug, Serialize)]
pub struct ChatView {
    chat_id: String,
    queue_id: String,
    phase: String,
    languages: Vec<String>,
    priority: u32,
    arrived_at: Option<String>,
    agent_id: Option<String>,
    position: Option<u32>,
    due_at: Option<String>,
    close_reason: Option<String>,
    log_index: u64,
    #[serde(flatten)]
    more: ChatExtras,
    #[serde(skip)]
    arrived_ms: i64,
    #[serde(skip)]
    due_ms: i64,
}

/// Rarely used chat fields, omitted when unset.
#[derive(Clone, Debug, Default, Serialize)]
struct ChatExtras {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    vip: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    channel: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    offered_to: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    via_queue_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    owner_agent_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expected_wait: Option<WaitView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    assist_of: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    purpose: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    companions: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    watchers: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease_ends_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    contact: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    call_back_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tracked: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

impl ChatExtras {
    fn take_from(c: &mut api::Chat) -> Self {
        let take = |text: &mut String| non_empty(std::mem::take(text));
        // A single offer is already shown in the agent field.
        let offered_to = std::mem::take(&mut c.offered_to);
        let companion = |p: &api::Companion| {
            let who = if p.agent_id.is_empty() {
                "nobody yet"
            } else {
                &p.agent_id
            };
            format!("{who} ({}, {})", purpose_word(p.purpose), p.assist_chat_id)
        };
        let watcher = |w: &api::Watcher| format!("{} ({})", w.actor, watch_word(w.mode));
        Self {
            vip: c.vip,
            channel: take(&mut c.channel).filter(|c| c != "chat"),
            kind: take(&mut c.kind),
            offered_to: if offered_to.len() > 1 {
                offered_to
            } else {
                Vec::new()
            },
            via_queue_id: take(&mut c.via_queue_id).filter(|via| *via != c.queue_id),
            owner_agent_id: take(&mut c.owner_agent_id),
            expected_wait: c.expected_wait.map(WaitView::from),
            purpose: (c.purpose != 0).then(|| purpose_word(c.purpose)),
            assist_of: take(&mut c.assist_of),
            companions: c.companions.iter().map(companion).collect(),
            watchers: c.watchers.iter().map(watcher).collect(),
            lease_ends_at: rfc3339(c.lease_ends_ms),
            message: take(&mut c.message),
            contact: take(&mut c.contact),
            call_back_at: rfc3339(c.call_back_ms),
            tracked: take(&mut c.tracked_channel)
                .map(|channel| format!("{channel} {}", c.tracked_reference)),
            topic: take(&mut c.topic),
            note: take(&mut c.note),
        }
    }

    fn labelled_fields(&self) -> Vec<(&'static str, String)> {
        let one = [
            ("vip", self.vip.then(|| "yes".to_owned())),
            ("channel", self.channel.clone()),
            ("kind", self.kind.clone()),
            ("offered to", join_non_empty(&self.offered_to)),
            ("via", self.via_queue_id.clone()),
            ("owner", self.owner_agent_id.clone()),
            ("wait", self.expected_wait.map(|w| w.format_range())),
            ("assists", self.assist_of.clone()),
            ("purpose", self.purpose.clone()),
            ("with", join_non_empty(&self.companions)),
            ("watched by", join_non_empty(&self.watchers)),
            ("lease ends", self.lease_ends_at.clone()),
            ("message", self.message.clone()),
            ("contact", self.contact.clone()),
            ("call back", self.call_back_at.clone()),
            ("tracked", self.tracked.clone()),
            ("topic", self.topic.clone()),
            ("note", self.note.clone()),
        ];
        let some = one
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        some.collect()
    }
}

fn join_non_empty(words: &[String]) -> Option<String> {
    (!words.is_empty()).then(|| words.join(", "))
}

impl From<api::Chat> for ChatView {
    fn from(mut c: api::Chat) -> Self {
        let more = ChatExtras::take_from(&mut c);
        Self {
            more,
            chat_id: c.chat_id,
            queue_id: c.queue_id,
            phase: phase_word(c.phase),
            languages: c.languages,
            priority: c.priority,
            arrived_at: rfc3339(c.arrived_ms),
            agent_id: non_empty(c.agent_id),
            position: (c.position != 0).then_some(c.position),
            due_at: rfc3339(c.due_ms),
            close_reason: (c.closed != 0).then(|| closed_word(c.closed)),
            log_index: c.log_index,
            arrived_ms: c.arrived_ms,
            due_ms: c.due_ms,
        }
    }
}

impl Tabular for ChatView {
    const HEADER: &'static [&'static str] = &[
        "chat",
        "queue",
        "phase",
        "languages",
        "priority",
        "arrived",
        "agent",
        "position",
        "due",
    ];
    const WIDE_HEADER: &'static [&'static str] = &["channel", "kind", "owner", "via", "log index"];

    fn id(&self) -> String {
        self.chat_id.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let position = self.position.map(|p| p.to_string());
        vec![
            TableCell::from(&self.chat_id),
            TableCell::from(&self.queue_id),
            TableCell(self.phase_label(), self.tone()),
            TableCell::from(self.languages.join(",")),
            TableCell::from(self.priority),
            TableCell::from(clock.format_relative(self.arrived_ms)),
            TableCell::from(or_dash(self.agent_id.as_deref())),
            TableCell::from(or_dash(position.as_deref())),
            TableCell::from(clock.format_relative(self.due_ms)),
        ]
    }

    fn wide_cells(&self, _: &DisplayClock) -> Vec<TableCell> {
        let more = &self.more;
        vec![
            TableCell::from(more.channel.as_deref().unwrap_or("chat")),
            TableCell::from(or_dash(more.kind.as_deref())),
            TableCell::from(or_dash(more.owner_agent_id.as_deref())),
            TableCell::from(or_dash(more.via_queue_id.as_deref())),
            TableCell::from(self.log_index),
        ]
    }
}

impl ChatView {
    /// True if the chat is closed.
    pub fn is_closed(&self) -> bool {
        self.phase == "closed"
    }

    /// True if an agent is talking in the chat.
    pub fn is_active(&self) -> bool {
        self.phase == "active"
    }

    fn phase_label(&self) -> String {
        match &self.close_reason {
            Some(reason) => format!("{} ({reason})", self.phase),
            None => self.phase.clone(),
        }
    }

    fn tone(&self) -> Tone {
        match self.phase.as_str() {
            "active" | "wrap_up" => Tone::Good,
            "waiting" | "deferred" | "tracked" => Tone::Warn,
            _ => Tone::Plain,
        }
    }

    /// Renders the chat with one field per line.
    pub fn render_details(&self, clock: &DisplayClock, paint: Painter) -> String {
        let at = |ms: i64| {
            format!(
                "{}  ({})",
                clock.format_local(ms),
                clock.format_relative(ms)
            )
        };
        let mut lines = vec![
            ("chat", self.chat_id.clone()),
            ("queue", self.queue_id.clone()),
            ("phase", self.phase_label()),
            ("languages", self.languages.join(", ")),
            ("priority", self.priority.to_string()),
            ("arrived", at(self.arrived_ms)),
        ];
        lines.extend(self.agent_id.iter().map(|a| ("agent", a.clone())));
        lines.extend(self.position.iter().map(|p| ("position", p.to_string())));
        if self.due_ms != 0 {
            lines.push(("due", at(self.due_ms)));
        }
        lines.extend(self.more.labelled_fields());
        lines.push(("log index", self.log_index.to_string()));
        let line = |(name, value): (&str, String)| {
            format!(
                "{} {}\n",
                paint.dim(&format!("{name:<10}")),
                printable(&value)
            )
        };
        lines.into_iter().map(line).collect()
    }

    /// Returns the id and phase in one line.
    pub fn summary(&self) -> String {
        format!("chat {} is {}", self.chat_id, self.phase_label())
    }

    /// Describes the chat for its agent: queue, languages and any text from the visitor or a
    /// colleague.
    pub fn describe_for_agent(&self) -> String {
        let languages = match &self.languages[..] {
            [] => String::new(),
            some => format!(" in {}", some.join(", ")),
        };
        let more = &self.more;
        let texts = [
            ("topic", &more.topic),
            ("note", &more.note),
            ("message", &more.message),
            ("contact", &more.contact),
            ("call back", &more.call_back_at),
        ];
        let texts = texts.iter().filter_map(|(name, text)| {
            let text = text.as_ref()?;
            Some(format!(", {name}: {text}"))
        });
        format!(
            "from {}{languages}{}",
            self.queue_id,
            texts.collect::<String>()
        )
    }

    /// Formats one line for a stream of changes.
    pub fn event_line(&self, clock: &DisplayClock) -> String {
        let mut text = format!(
            "{}  {}",
            clock.format_local(clock.now_ms),
            self.phase_label()
        );
        if let Some(position) = self.position {
            text.push_str(&format!(", position {position}"));
        }
        if let Some(agent) = &self.agent_id {
            text.push_str(&format!(", agent {agent}"));
        }
        if self.due_ms != 0 {
            text.push_str(&format!(
                ", due {} ({})",
                clock.format_local(self.due_ms),
                clock.format_relative(self.due_ms)
            ));
        }
        text
    }
}

/// An offer to an agent.
#[derive(Clone, Debug, Serialize)]
pub struct OfferView {
    chat: ChatView,
    assignment: u64,
    until_at: Option<String>,
    #[serde(skip)]
    until_ms: i64,
}

impl From<api::Offer> for OfferView {
    fn from(o: api::Offer) -> Self {
        Self {
            chat: o.chat.unwrap_or_default().into(),
            assignment: o.assignment,
            until_at: rfc3339(o.until_ms),
            until_ms: o.until_ms,
        }
    }
}

impl OfferView {
    /// Formats one line for a stream of events.
    pub fn event_line(&self, clock: &DisplayClock) -> String {
        let (id, about) = (&self.chat.chat_id, self.chat.describe_for_agent());
        let until = clock.format_relative(self.until_ms);
        format!("offer of {id}, answer {until}, {about}")
    }
}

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
    use jiff::tz::TimeZone;

    fn chat() -> api::Chat {
        api::Chat {
            chat_id: "c1".to_owned(),
            queue_id: "sales".to_owned(),
            phase: api::ChatPhase::Waiting as i32,
            languages: vec!["ca".to_owned(), "es".to_owned()],
            arrived_ms: 840_000,
            position: 2,
            log_index: 7,
            ..Default::default()
        }
    }

    #[test]
    fn absent_fields_are_null_or_a_dash() {
        let view = ChatView::from(chat());
        let json = serde_json::to_value(&view).unwrap();
        assert_eq!(json["agent_id"], serde_json::Value::Null);
        assert_eq!(json["position"], 2);
        assert_eq!(json["phase"], "waiting");
        let clock = DisplayClock {
            now_ms: 1_000_000,
            zone: TimeZone::UTC,
        };
        let row: Vec<_> = view.row(&clock).into_iter().map(|f| f.0).collect();
        assert_eq!(
            row,
            [
                "c1",
                "sales",
                "waiting",
                "ca,es",
                "0",
                "2m40s ago",
                "-",
                "2",
                "-"
            ]
        );
    }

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
            zone: TimeZone::UTC,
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
