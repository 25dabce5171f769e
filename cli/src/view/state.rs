//! Views of the current state of agents and queues.

use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use super::{WaitView, non_empty, or_dash, presence_word};
use crate::output::{DisplayClock, TableCell, Tabular, Tone};
use crate::time::{format_rough, rfc3339};

/// An agent.
#[derive(Clone, Debug, Serialize)]
pub struct AgentStateView {
    agent_id: String,
    name: String,
    region_id: String,
    presence: String,
    on_shift: bool,
    overtime: bool,
    load: u32,
    capacity: u32,
    session_epoch: u64,
    node_id: Option<u64>,
    shift_edge_at: Option<String>,
    log_index: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    team: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    interrupt_capacity: Option<u32>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    bot: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    break_due_at: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    break_due: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    removed: bool,
    #[serde(skip)]
    shift_edge_ms: i64,
}

impl From<api::AgentState> for AgentStateView {
    fn from(a: api::AgentState) -> Self {
        Self {
            agent_id: a.agent_id,
            name: a.name,
            region_id: a.region_id,
            presence: presence_word(a.presence),
            on_shift: a.on_shift,
            overtime: a.overtime,
            load: a.load,
            capacity: a.capacity,
            session_epoch: a.epoch,
            node_id: (a.node_id != 0).then_some(a.node_id),
            shift_edge_at: rfc3339(a.shift_edge_ms),
            log_index: a.log_index,
            team: non_empty(a.team),
            interrupt_capacity: (a.interrupt_capacity != 0).then_some(a.interrupt_capacity),
            bot: a.bot,
            break_due_at: rfc3339(a.break_due_ms),
            break_due: a.break_due,
            removed: a.removed,
            shift_edge_ms: a.shift_edge_ms,
        }
    }
}

impl Tabular for AgentStateView {
    const HEADER: &'static [&'static str] = &[
        "agent",
        "name",
        "region",
        "presence",
        "shift",
        "load",
        "node",
        "shift change",
    ];
    const WIDE_HEADER: &'static [&'static str] =
        &["team", "session", "interrupt capacity", "break due"];

    fn id(&self) -> String {
        self.agent_id.clone()
    }

    fn is_removed(&self) -> bool {
        self.removed
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let tone = match self.presence.as_str() {
            "available" => Tone::Good,
            "not_responding" | "disconnected" => Tone::Bad,
            "break" | "draining" => Tone::Warn,
            _ => Tone::Plain,
        };
        let node = self.node_id.map_or("-".to_owned(), |n| n.to_string());
        vec![
            TableCell::from(&self.agent_id),
            TableCell::from(&self.name),
            TableCell::from(&self.region_id),
            match self.break_due {
                true => TableCell(format!("{}, break due", self.presence), Tone::Warn),
                false => TableCell(self.presence.clone(), tone),
            },
            TableCell::from(match (self.on_shift, self.overtime) {
                (true, _) => "on",
                (false, true) => "overtime",
                (false, false) => "off",
            }),
            TableCell::from(format!("{}/{}", self.load, self.capacity)),
            TableCell::from(node),
            TableCell::from(clock.format_relative(self.shift_edge_ms)),
        ]
    }

    fn wide_cells(&self, _: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(or_dash(self.team.as_deref())),
            TableCell::from(self.session_epoch),
            TableCell::from(self.interrupt_capacity.unwrap_or(0)),
            TableCell::from(or_dash(self.break_due_at.as_deref())),
        ]
    }
}

/// A queue.
#[derive(Clone, Debug, Serialize)]
pub struct QueueStateView {
    queue_id: String,
    open: bool,
    next_opening_at: Option<String>,
    waiting: u32,
    offered: u32,
    active: u32,
    deferred: u32,
    oldest_arrival_at: Option<String>,
    agents_ready: u32,
    agents_at_work: u32,
    escalated: u32,
    /// Service level over the last 30 minutes, in percent.
    service_level: Option<u32>,
    service_level_target: Option<u32>,
    accepted: u32,
    answered: u32,
    answered_in_target: u32,
    abandoned: u32,
    wait_mean_ms: u32,
    handle_mean_ms: u32,
    wait_error_ms: Option<u32>,
    expected_wait: Option<WaitView>,
    closed_until: Option<String>,
    closed_reason: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    removed: bool,
    #[serde(skip)]
    next_opening_ms: i64,
    #[serde(skip)]
    oldest_arrival_ms: i64,
}

impl From<api::QueueState> for QueueStateView {
    fn from(q: api::QueueState) -> Self {
        Self {
            queue_id: q.queue_id,
            open: q.open,
            next_opening_at: rfc3339(q.next_opening_ms),
            waiting: q.waiting,
            offered: q.offered,
            active: q.active,
            deferred: q.deferred,
            oldest_arrival_at: rfc3339(q.oldest_arrival_ms),
            agents_ready: q.agents_ready,
            agents_at_work: q.agents_at_work,
            escalated: q.escalated,
            service_level: q.service_level,
            service_level_target: (q.service_level_target != 0).then_some(q.service_level_target),
            accepted: q.accepted,
            answered: q.answered,
            answered_in_target: q.answered_in_target,
            abandoned: q.abandoned,
            wait_mean_ms: q.wait_ms,
            handle_mean_ms: q.handle_ms,
            wait_error_ms: q.wait_error_ms,
            expected_wait: q.expected_wait.map(WaitView::from),
            closed_until: rfc3339(q.closed_until_ms),
            closed_reason: non_empty(q.closed_reason),
            removed: q.removed,
            next_opening_ms: q.next_opening_ms,
            oldest_arrival_ms: q.oldest_arrival_ms,
        }
    }
}

impl Tabular for QueueStateView {
    const HEADER: &'static [&'static str] = &[
        "queue",
        "state",
        "waiting",
        "offered",
        "active",
        "deferred",
        "oldest",
        "level",
        "wait",
        "agents ready",
    ];
    const WIDE_HEADER: &'static [&'static str] = &[
        "at work",
        "escalated",
        "accepted",
        "answered",
        "abandoned",
        "mean wait",
        "mean handling",
        "close reason",
    ];

    fn id(&self) -> String {
        self.queue_id.clone()
    }

    fn is_removed(&self) -> bool {
        self.removed
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let level = match (self.service_level, self.service_level_target) {
            (Some(level), target) => {
                let below = target.is_some_and(|target| level < target);
                let tone = if below { Tone::Bad } else { Tone::Plain };
                TableCell(format!("{level}%"), tone)
            }
            (None, _) => TableCell::from("-"),
        };
        let wait = self.expected_wait.map(|w| w.format_mean());
        let state = match (self.open, self.next_opening_ms) {
            _ if self.closed_until.is_some() => TableCell("emergency close".to_owned(), Tone::Bad),
            (true, _) => TableCell("open".to_owned(), Tone::Good),
            (false, 0) => TableCell("closed".to_owned(), Tone::Warn),
            (false, at) => TableCell(format!("opens {}", clock.format_relative(at)), Tone::Warn),
        };
        let ready = match self.agents_ready {
            0 if self.waiting > 0 => Tone::Bad,
            _ => Tone::Plain,
        };
        vec![
            TableCell::from(&self.queue_id),
            state,
            TableCell::from(self.waiting),
            TableCell::from(self.offered),
            TableCell::from(self.active),
            TableCell::from(self.deferred),
            TableCell::from(clock.format_relative(self.oldest_arrival_ms)),
            level,
            TableCell::from(or_dash(wait.as_deref())),
            TableCell(self.agents_ready.to_string(), ready),
        ]
    }

    fn wide_cells(&self, _: &DisplayClock) -> Vec<TableCell> {
        let mean = |ms: u32| match ms {
            0 => "-".to_owned(),
            ms => format_rough(ms.into()),
        };
        vec![
            TableCell::from(self.agents_at_work),
            TableCell::from(self.escalated),
            TableCell::from(self.accepted),
            TableCell::from(self.answered),
            TableCell::from(self.abandoned),
            TableCell::from(mean(self.wait_mean_ms)),
            TableCell::from(mean(self.handle_mean_ms)),
            TableCell::from(or_dash(self.closed_reason.as_deref())),
        ]
    }
}

impl AgentStateView {
    /// Returns the name of the presence, for filtering.
    pub fn presence(&self) -> &str {
        &self.presence
    }

    /// True if the agent let offers expire and gets no more until their presence changes.
    pub fn is_not_responding(&self) -> bool {
        self.presence == "not_responding"
    }

    /// Returns presence, shift and load in one line.
    pub fn summary(&self) -> String {
        let shift = if self.on_shift {
            "on shift"
        } else {
            "off shift"
        };
        format!(
            "now {}, {shift}, load {}/{}",
            self.presence, self.load, self.capacity
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::tz::TimeZone;

    fn clock() -> DisplayClock {
        DisplayClock {
            now_ms: 1_000_000,
            time_zone: TimeZone::UTC,
        }
    }

    fn texts(fields: Vec<TableCell>) -> Vec<String> {
        fields.into_iter().map(|f| f.0).collect()
    }

    #[test]
    fn agents_are_shown() {
        let agent = AgentStateView::from(api::AgentState {
            agent_id: "ana".to_owned(),
            name: "Ana".to_owned(),
            region_id: "eu".to_owned(),
            presence: api::Presence::Available as i32,
            on_shift: true,
            load: 1,
            capacity: 3,
            epoch: 4,
            node_id: 2,
            shift_edge_ms: 1_060_000,
            log_index: 9,
            ..Default::default()
        });
        let row = texts(agent.row(&clock()));
        assert_eq!(
            row,
            ["ana", "Ana", "eu", "available", "on", "1/3", "2", "in 1m"]
        );
        assert_eq!(
            serde_json::to_string(&agent).unwrap(),
            r#"{"agent_id":"ana","name":"Ana","region_id":"eu","presence":"available","on_shift":true,"overtime":false,"load":1,"capacity":3,"session_epoch":4,"node_id":2,"shift_edge_at":"1970-01-01T00:17:40.000Z","log_index":9}"#
        );
    }

    #[test]
    fn queues_are_shown() {
        let queue = QueueStateView::from(api::QueueState {
            queue_id: "sales".to_owned(),
            next_opening_ms: 4_600_000,
            waiting: 2,
            oldest_arrival_ms: 840_000,
            ..Default::default()
        });
        let row = texts(queue.row(&clock()));
        assert_eq!(
            row,
            [
                "sales",
                "opens in 1h",
                "2",
                "0",
                "0",
                "0",
                "2m40s ago",
                "-",
                "-",
                "0"
            ]
        );
        let json = serde_json::to_value(&queue).unwrap();
        assert_eq!(json["open"], false);
        assert_eq!(json["oldest_arrival_at"], "1970-01-01T00:14:00.000Z");
    }
}
