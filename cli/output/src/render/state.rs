//! Renders the current state of agents and queues.

use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;

use super::estimated_wait::format_estimate;
use super::{nonzero_or_dash, or_dash, presence_word};
use crate::output::{DisplayClock, TableCell, Tabular, Tone};
use crate::time::{format_rough, rfc3339};

impl Tabular for api::AgentState {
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
        let word = presence_word(self.presence);
        let presence = match self.presence() {
            _ if self.break_due => TableCell(format!("{word}, break due"), Tone::Warn),
            api::Presence::Available => TableCell(word, Tone::Good),
            api::Presence::NotResponding | api::Presence::Disconnected => {
                TableCell(word, Tone::Bad)
            }
            api::Presence::Break | api::Presence::Finishing => TableCell(word, Tone::Warn),
            _ => TableCell(word, Tone::Plain),
        };
        let mark = if self.bot { " (bot)" } else { "" };

        vec![
            TableCell::from(&self.agent_id),
            TableCell::from(format!("{}{mark}", self.name)),
            TableCell::from(&self.region_id),
            presence,
            TableCell::from(match (self.on_shift, self.overtime) {
                (true, _) => "on",
                (false, true) => "overtime",
                (false, false) => "off",
            }),
            TableCell::from(format!("{}/{}", self.load, self.capacity)),
            TableCell::from(nonzero_or_dash(self.node_id)),
            TableCell::from(clock.format_relative(self.shift_changes_at.to_millis())),
        ]
    }

    fn wide_cells(&self, _: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(or_dash(&self.team)),
            TableCell::from(self.epoch),
            TableCell::from(self.interrupt_capacity),
            TableCell::from(
                rfc3339(self.break_due_at.to_millis())
                    .as_deref()
                    .unwrap_or("-"),
            ),
        ]
    }
}

impl Tabular for api::QueueState {
    const HEADER: &'static [&'static str] = &[
        "queue",
        "state",
        "waiting",
        "offered",
        "active",
        "deferred",
        "backlog",
        "oldest",
        "level",
        "wait",
        "agents ready",
    ];
    const WIDE_HEADER: &'static [&'static str] = &[
        "staffed",
        "in line",
        "silent owner",
        "oldest backlog",
        "pending",
        "escalated",
        "received",
        "answered",
        "abandoned",
        "avg speed of answer",
        "avg handle time",
        "close reason",
    ];

    fn id(&self) -> String {
        self.queue_id.clone()
    }

    fn is_removed(&self) -> bool {
        self.removed
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let customers = self.customers.unwrap_or_default();
        let waiting = match customers.late_live + customers.late_backlog {
            0 => TableCell::from(customers.total),
            late => TableCell(format!("{} ({late} late)", customers.total), Tone::Bad),
        };
        let level = match self.service_level {
            Some(level) if level < self.service_level_target => {
                TableCell(format!("{level}%"), Tone::Bad)
            }
            Some(level) => TableCell::from(format!("{level}%")),
            None => TableCell::from("-"),
        };
        let wait = self
            .expected_wait
            .map(|wait| format_estimate(wait.mean.to_millis()));
        let state = match (self.open, self.opens_at.to_millis()) {
            _ if self.emergency_closed => TableCell("emergency close".to_owned(), Tone::Bad),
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
            waiting,
            TableCell::from(self.offered),
            TableCell::from(self.active),
            TableCell::from(self.deferred),
            TableCell::from(customers.backlog),
            TableCell::from(clock.format_relative(customers.oldest_live_at.to_millis())),
            level,
            TableCell::from(wait.as_deref().unwrap_or("-")),
            TableCell(self.agents_ready.to_string(), ready),
        ]
    }

    fn wide_cells(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let customers = self.customers.unwrap_or_default();
        vec![
            TableCell::from(self.agents_staffed),
            TableCell::from(customers.in_line),
            TableCell::from(customers.with_silent_owner),
            TableCell::from(clock.format_relative(customers.oldest_backlog_at.to_millis())),
            TableCell::from(self.pending),
            TableCell::from(self.escalated),
            TableCell::from(self.received),
            TableCell::from(self.answered),
            TableCell::from(self.abandoned),
            TableCell::from(format_mean(self.average_speed_of_answer.to_millis())),
            TableCell::from(format_mean(self.average_handle_time.to_millis())),
            TableCell::from(or_dash(&self.closed_reason)),
        ]
    }
}

/// Returns an agent's presence, shift and load in one line.
pub fn summarize_agent(agent: &api::AgentState) -> String {
    let presence = presence_word(agent.presence);
    let shift = if agent.on_shift { "on" } else { "off" };

    format!(
        "now {presence}, {shift} shift, load {}/{}",
        agent.load, agent.capacity
    )
}

/// Formats a mean time, or `-` for 0, which means that there was no sample.
fn format_mean(ms: u64) -> String {
    match ms {
        0 => "-".to_owned(),
        ms => format_rough(ms),
    }
}

#[cfg(test)]
mod tests {
    use meridian_proto::time::to_timestamp;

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
        let agent = api::AgentState {
            agent_id: "ana".to_owned(),
            name: "Ana".to_owned(),
            region_id: "eu".to_owned(),
            presence: api::Presence::Available as i32,
            on_shift: true,
            load: 1,
            capacity: 3,
            epoch: 4,
            node_id: 2,
            shift_changes_at: to_timestamp(1_060_000),
            log_index: 9,
            ..Default::default()
        };
        let row = texts(agent.row(&clock()));
        assert_eq!(
            row,
            ["ana", "Ana", "eu", "available", "on", "1/3", "2", "in 1m"]
        );
        assert_eq!(
            serde_json::to_string(&agent).unwrap(),
            r#"{"agentId":"ana","name":"Ana","regionId":"eu","presence":"PRESENCE_AVAILABLE","onShift":true,"load":1,"capacity":3,"epoch":"4","nodeId":"2","shiftChangesAt":"1970-01-01T00:17:40Z","logIndex":"9"}"#
        );

        let bot = api::AgentState { bot: true, ..agent };
        assert_eq!(texts(bot.row(&clock()))[1], "Ana (bot)");
    }

    #[test]
    fn a_silent_owner_turns_a_queue_with_an_empty_line_red() {
        let queue = api::QueueState {
            customers: Some(api::WaitingCustomers {
                total: 1,
                with_silent_owner: 1,
                late_live: 1,
                oldest_live_at: to_timestamp(840_000),
                ..Default::default()
            }),
            ..Default::default()
        };

        let row = queue.row(&clock());
        assert_eq!((row[2].0.as_str(), row[2].1), ("1 (1 late)", Tone::Bad));
        assert_eq!(row[7].0, "2m40s ago");
    }

    #[test]
    fn queues_are_shown() {
        let queue = api::QueueState {
            queue_id: "sales".to_owned(),
            opens_at: to_timestamp(4_600_000),
            waiting: 2,
            oldest_arrived_at: to_timestamp(840_000),
            customers: Some(api::WaitingCustomers {
                total: 2,
                in_line: 2,
                oldest_live_at: to_timestamp(840_000),
                ..Default::default()
            }),
            ..Default::default()
        };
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
                "0",
                "2m40s ago",
                "-",
                "-",
                "0"
            ]
        );
        let json = serde_json::to_value(&queue).unwrap();
        assert_eq!(json.get("open"), None);
        assert_eq!(json["oldestArrivedAt"], "1970-01-01T00:14:00Z");
    }
}
