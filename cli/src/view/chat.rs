//! Views of chats and offers.

use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use super::{
    WaitView, closed_word, non_empty, or_dash, phase_word, purpose_word, supervision_word,
};
use crate::output::{DisplayClock, Painter, TableCell, Tabular, Tone, pluralize, printable};
use crate::time::{format_millis, rfc3339};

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
    preferred_agent_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expected_wait: Option<WaitView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    assist_of: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    purpose: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    assists: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    supervisions: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease_ends_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    contact: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    call_back_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    escalated: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time_zone: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    page_url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    previous_chat_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    response_times: Option<ResponseTimesView>,
}

/// The first response time of a chat, and the means of the later ones.
#[derive(Clone, Copy, Debug, Serialize)]
struct ResponseTimesView {
    first_ms: u64,
    staff_count: u32,
    staff_mean_ms: Option<u64>,
    visitor_count: u32,
    visitor_mean_ms: Option<u64>,
}

impl From<api::ResponseTimes> for ResponseTimesView {
    fn from(times: api::ResponseTimes) -> Self {
        Self {
            first_ms: times.first_ms,
            staff_count: times.staff_count,
            staff_mean_ms: times.staff_ms.checked_div(times.staff_count.into()),
            visitor_count: times.visitor_count,
            visitor_mean_ms: times.visitor_ms.checked_div(times.visitor_count.into()),
        }
    }
}

impl ResponseTimesView {
    fn describe_times(self) -> String {
        let mut text = format!("first after {}", format_millis(self.first_ms));
        for (side, count, mean) in [
            ("staff", self.staff_count, self.staff_mean_ms),
            ("visitor", self.visitor_count, self.visitor_mean_ms),
        ] {
            if let Some(mean) = mean.map(format_millis) {
                text += &format!(
                    "; {side}: {}, mean {mean}",
                    pluralize(count as usize, "answer")
                );
            }
        }
        text
    }
}

impl ChatExtras {
    fn take_from(c: &mut api::Chat) -> Self {
        let take = |text: &mut String| non_empty(std::mem::take(text));
        // A single offer is already shown in the agent field.
        let offered_to = std::mem::take(&mut c.offered_to);
        let assist = |p: &api::Assist| {
            let who = if p.agent_id.is_empty() {
                "nobody yet"
            } else {
                &p.agent_id
            };
            format!("{who} ({}, {})", purpose_word(p.purpose), p.assist_chat_id)
        };
        let supervision =
            |w: &api::Supervision| format!("{} ({})", w.actor, supervision_word(w.mode));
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
            preferred_agent_id: take(&mut c.preferred_agent_id),
            expected_wait: c.expected_wait.map(WaitView::from),
            purpose: (c.purpose != 0).then(|| purpose_word(c.purpose)),
            assist_of: take(&mut c.assist_of),
            assists: c.assists.iter().map(assist).collect(),
            supervisions: c.supervisions.iter().map(supervision).collect(),
            lease_ends_at: rfc3339(c.lease_ends_ms),
            message: take(&mut c.message),
            contact: take(&mut c.contact),
            call_back_at: rfc3339(c.call_back_ms),
            escalated: take(&mut c.escalation_channel)
                .map(|channel| format!("{channel} {}", c.escalation_reference)),
            topic: take(&mut c.topic),
            note: take(&mut c.note),
            time_zone: take(&mut c.time_zone),
            page_url: take(&mut c.page_url),
            previous_chat_id: take(&mut c.previous_chat_id),
            response_times: c.response_times.map(ResponseTimesView::from),
        }
    }

    fn labelled_fields(&self) -> Vec<(&'static str, String)> {
        let one = [
            ("vip", self.vip.then(|| "yes".to_owned())),
            ("channel", self.channel.clone()),
            ("kind", self.kind.clone()),
            ("offered to", join_non_empty(&self.offered_to)),
            ("via", self.via_queue_id.clone()),
            ("preferred agent", self.preferred_agent_id.clone()),
            ("wait", self.expected_wait.map(|w| w.format_range())),
            ("assists", self.assist_of.clone()),
            ("purpose", self.purpose.clone()),
            ("with", join_non_empty(&self.assists)),
            ("watched by", join_non_empty(&self.supervisions)),
            ("lease ends", self.lease_ends_at.clone()),
            ("message", self.message.clone()),
            ("contact", self.contact.clone()),
            ("call back", self.call_back_at.clone()),
            ("escalated", self.escalated.clone()),
            ("topic", self.topic.clone()),
            ("note", self.note.clone()),
            ("time zone", self.time_zone.clone()),
            ("page", self.page_url.clone()),
            ("continues", self.previous_chat_id.clone()),
            (
                "responses",
                self.response_times.map(ResponseTimesView::describe_times),
            ),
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
            close_reason: (c.close_reason != 0).then(|| closed_word(c.close_reason)),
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
    const WIDE_HEADER: &'static [&'static str] =
        &["channel", "kind", "preferred agent", "via", "log index"];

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
            TableCell::from(or_dash(more.preferred_agent_id.as_deref())),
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
            "waiting" | "deferred" | "escalated" => Tone::Warn,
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

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use jiff::tz::TimeZone;

    pub fn chat() -> api::Chat {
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
    fn shows_mean_response_times() {
        let times = api::ResponseTimes {
            first_ms: 4_000,
            visitor_count: 2,
            visitor_ms: 30_000,
            ..Default::default()
        };
        let text = ResponseTimesView::from(times).describe_times();
        assert_eq!(text, "first after 4s; visitor: 2 answers, mean 15s");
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
            time_zone: TimeZone::UTC,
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
}
