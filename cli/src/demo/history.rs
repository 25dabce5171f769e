//! Records the responses that clients receive during the demo, for the audit.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_loadgen::clients::recorder::{
    ArrivalTime, ChatHold, ClientOperation, ClientRecorder, HoldId, OperationAck,
};
use meridian_proto::livechat::v1 as api;
use meridian_traffic::arrivals::Arrival;
use parking_lot::Mutex;
use tonic::Status;

use crate::time::now_ms;

/// The history shared by all simulated clients.
#[derive(Default)]
pub struct DemoHistory {
    entries: Mutex<DemoHistoryEntries>,
}

/// All recorded requests and responses.
#[derive(Clone, Debug, Default)]
pub struct DemoHistoryEntries {
    /// Number of chats requested.
    pub offered: u64,
    /// Number of rejected chats, by reason.
    pub rejected: BTreeMap<String, u64>,
    /// Chat requests that timed out. The cluster may or may not have accepted them.
    pub unknown: Vec<DemoChatRequest>,
    /// Accepted chats, by id.
    pub visits: BTreeMap<String, Visit>,
    /// Acknowledged actions.
    pub actions: Vec<OperationAck>,
    /// Assignments reported to agents.
    pub assignments: Vec<ChatHold>,
    /// Load and capacity of each agent that was reported over capacity.
    pub overloads: BTreeMap<String, (u32, u32)>,
    /// Failures of simulated clients.
    pub client_errors: Vec<String>,
}

/// A visitor's chat request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DemoChatRequest {
    /// The queue.
    pub queue: String,
    /// Languages, best first.
    pub languages: Vec<String>,
}

/// One chat as observed by its visitor and its agents.
#[derive(Clone, Debug)]
pub struct Visit {
    /// The original request.
    pub request: DemoChatRequest,
    /// The visitor's region.
    pub region: String,
    /// Capacity units.
    pub weight: u32,
    /// Length of the conversation in ms, before the speed-up.
    pub talk_ms: u32,
    /// Wall-clock time of the arrival.
    pub arrived_ms: i64,
    /// The state when the chat was accepted.
    pub first: api::Chat,
    /// The latest observed state.
    pub last: api::Chat,
    /// The first observed closed state.
    pub closed: Option<api::Chat>,
    /// Time from the arrival until the visitor saw an answer.
    pub client_wait_ms: Option<i64>,
    /// Time from the arrival until the visitor's leave request was acknowledged.
    pub left_ms: Option<i64>,
    /// Invalid observations: a changed arrival time, or a chat that reopened.
    pub anomalies: Vec<String>,
}

/// Current counts for the progress table.
#[derive(Clone, Debug, Default)]
pub struct DemoProgress {
    /// Number of chats requested.
    pub offered: u64,
    /// Number of chats accepted.
    pub accepted: u64,
    /// By the visitors' region.
    pub regions: BTreeMap<String, DemoChatCounts>,
    /// By first language, the busiest first.
    pub languages: Vec<(String, DemoChatCounts)>,
}

/// Chat counts by current state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DemoChatCounts {
    /// Waiting or offered.
    pub waiting: u64,
    /// With an agent.
    pub talking: u64,
    /// Answered and closed.
    pub answered: u64,
    /// Left by the visitor before an answer.
    pub abandoned: u64,
    /// Deferred or expired.
    pub deferred: u64,
}

impl DemoChatCounts {
    fn count_chat(&mut self, chat: &api::Chat) {
        let counter = match (chat.phase(), chat.closed()) {
            (api::ChatPhase::Active | api::ChatPhase::WrapUp, _) => &mut self.talking,
            (api::ChatPhase::Closed, api::CloseReason::Answered) => &mut self.answered,
            (api::ChatPhase::Closed, api::CloseReason::Abandoned) => &mut self.abandoned,
            (api::ChatPhase::Closed | api::ChatPhase::Deferred, _) => &mut self.deferred,
            _ => &mut self.waiting,
        };
        *counter += 1;
    }
    fn total(&self) -> u64 {
        self.waiting + self.talking + self.answered + self.abandoned + self.deferred
    }
}

impl ClientRecorder for DemoHistory {
    fn on_arrival(&self, _visitor: &Arrival, _came: ArrivalTime) {
        self.entries.lock().offered += 1;
    }
    fn on_rejected(&self, _visitor: &Arrival, _came: ArrivalTime, why: &Status) {
        let mut entries = self.entries.lock();
        *entries
            .rejected
            .entry(why.message().to_owned())
            .or_default() += 1;
    }
    fn on_timeout(&self, visitor: &Arrival, _came: ArrivalTime) {
        self.entries.lock().unknown.push(DemoChatRequest {
            queue: visitor.queue.clone(),
            languages: visitor.languages.clone(),
        });
    }
    fn on_admitted(&self, visitor: &Arrival, came: ArrivalTime, chat: &api::Chat) {
        let visit = Visit {
            request: DemoChatRequest {
                queue: visitor.queue.clone(),
                languages: visitor.languages.clone(),
            },
            region: visitor.region.to_string(),
            weight: visitor.weight,
            talk_ms: visitor.talk_ms,
            arrived_ms: came.ms,
            first: chat.clone(),
            last: chat.clone(),
            closed: None,
            client_wait_ms: None,
            left_ms: None,
            anomalies: Vec::new(),
        };
        let mut entries = self.entries.lock();
        entries.visits.insert(chat.chat_id.clone(), visit);
    }
    fn on_chat_update(&self, chat: &api::Chat) {
        if let Some(visit) = self.entries.lock().visits.get_mut(&chat.chat_id) {
            visit.observe_chat(chat);
        }
    }
    fn on_answered(&self, _visitor: &Arrival, came: ArrivalTime, chat: &str) {
        if let Some(visit) = self.entries.lock().visits.get_mut(chat) {
            visit.client_wait_ms.get_or_insert(now_ms() - came.ms);
        }
    }
    fn on_acknowledged(&self, deed: OperationAck, _took: Duration) {
        let mut entries = self.entries.lock();
        if deed.operation == ClientOperation::Leave
            && let Some(visit) = entries.visits.get_mut(&deed.chat)
        {
            visit.left_ms = Some(now_ms() - visit.arrived_ms);
        }
        entries.actions.push(deed);
    }
    fn begin_hold(&self, hold: ChatHold) -> HoldId {
        let mut entries = self.entries.lock();
        entries.assignments.push(hold);
        HoldId(entries.assignments.len() - 1)
    }
    fn end_hold(&self, hold: HoldId, index: u64) {
        if let Some(hold) = self.entries.lock().assignments.get_mut(hold.0) {
            hold.until = Some(index);
        }
    }
    fn on_agent_state(&self, agent: &api::AgentState) {
        if agent.load > agent.capacity {
            let mut entries = self.entries.lock();
            let units = (agent.load, agent.capacity);
            entries.overloads.insert(agent.agent_id.clone(), units);
        }
    }
    fn on_client_error(&self, what: String) {
        self.entries.lock().client_errors.push(what);
    }
    fn talk_ms(&self, chat: &str) -> Option<u32> {
        let entries = self.entries.lock();
        entries.visits.get(chat).map(|visit| visit.talk_ms)
    }
}

impl DemoHistory {
    /// Returns the number of deferred chats.
    pub fn deferred_count(&self) -> usize {
        let entries = self.entries.lock();
        let is_deferred = |v: &&Visit| v.last.phase() == api::ChatPhase::Deferred;
        entries.visits.values().filter(is_deferred).count()
    }
    /// Returns a copy of the history.
    pub fn entries(&self) -> DemoHistoryEntries {
        self.entries.lock().clone()
    }

    /// Returns the current counts.
    pub fn progress(&self) -> DemoProgress {
        let entries = self.entries.lock();
        let mut progress = DemoProgress {
            offered: entries.offered,
            accepted: entries.visits.len() as u64,
            ..Default::default()
        };
        let mut languages = BTreeMap::<&str, DemoChatCounts>::new();
        for visit in entries.visits.values() {
            let first = visit.request.languages.first().map_or("", String::as_str);
            languages.entry(first).or_default().count_chat(&visit.last);
            let region = progress.regions.entry(visit.region.clone());
            region.or_default().count_chat(&visit.last);
        }
        let owned = |(language, counts): (&str, DemoChatCounts)| (language.to_owned(), counts);
        progress.languages = languages.into_iter().map(owned).collect();
        let by_size = |(_, counts): &(String, DemoChatCounts)| std::cmp::Reverse(counts.total());
        progress.languages.sort_by_key(by_size);
        progress
    }
}

impl Visit {
    fn observe_chat(&mut self, chat: &api::Chat) {
        if chat.arrived_ms != self.first.arrived_ms && self.anomalies.is_empty() {
            self.anomalies.push(format!(
                "arrived at {} when it was accepted, at {} by log index {}",
                self.first.arrived_ms, chat.arrived_ms, chat.log_index
            ));
        }
        let over = chat.phase() == api::ChatPhase::Closed;
        match &self.closed {
            Some(closed) if !over && chat.log_index > closed.log_index => {
                self.anomalies.push(format!(
                    "was reported closed at log index {}, and {} at {}",
                    closed.log_index,
                    crate::view::phase_word(chat.phase),
                    chat.log_index
                ));
            }
            None if over => {
                // Visitors receive no log index, so a later update to an agent may be older than
                // this one.
                let log_index = match chat.log_index {
                    0 => u64::MAX,
                    index => index,
                };
                self.closed = Some(api::Chat {
                    log_index,
                    ..chat.clone()
                });
            }
            _ => {}
        }
        // This replica may lag behind the one that responded before.
        let newest = self.last.log_index;
        let by_visitor = chat.log_index == 0 && self.closed.is_none();
        if over || by_visitor || chat.log_index >= newest {
            self.last = api::Chat {
                log_index: newest.max(chat.log_index),
                ..chat.clone()
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_visit(chat: &api::Chat) -> Visit {
        Visit {
            request: DemoChatRequest {
                queue: "general".into(),
                languages: vec!["en".into()],
            },
            region: "eu".into(),
            weight: 1,
            talk_ms: 1,
            arrived_ms: 0,
            first: chat.clone(),
            last: chat.clone(),
            closed: None,
            client_wait_ms: None,
            left_ms: None,
            anomalies: Vec::new(),
        }
    }

    fn chat(log_index: u64, phase: api::ChatPhase) -> api::Chat {
        api::Chat {
            phase: phase.into(),
            log_index,
            arrived_ms: 5,
            ..Default::default()
        }
    }

    #[test]
    fn stale_replica_does_not_reopen_a_chat() {
        let mut seen = new_visit(&chat(1, api::ChatPhase::Waiting));
        seen.observe_chat(&chat(9, api::ChatPhase::Closed));
        seen.observe_chat(&chat(7, api::ChatPhase::Active));
        assert_eq!((seen.last.log_index, seen.anomalies.len()), (9, 0));
        seen.observe_chat(&chat(11, api::ChatPhase::Waiting));
        assert_eq!(
            seen.anomalies,
            ["was reported closed at log index 9, and waiting at 11"]
        );
    }

    #[test]
    fn reports_a_changed_arrival_once() {
        let mut seen = new_visit(&chat(1, api::ChatPhase::Waiting));
        for index in [2, 3] {
            let mut moved = chat(index, api::ChatPhase::Waiting);
            moved.arrived_ms = 6;
            seen.observe_chat(&moved);
        }
        assert_eq!(
            seen.anomalies,
            ["arrived at 5 when it was accepted, at 6 by log index 2"]
        );
    }

    #[test]
    fn counts_by_region_and_language() {
        let ledger = DemoHistory::default();
        let mut entries = DemoHistoryEntries {
            offered: 3,
            ..Default::default()
        };
        let mut ended = chat(4, api::ChatPhase::Closed);
        ended.closed = api::CloseReason::Answered.into();
        for (id, told) in [
            ("a", chat(2, api::ChatPhase::Offered)),
            ("b", chat(3, api::ChatPhase::WrapUp)),
            ("c", ended),
        ] {
            entries.visits.insert(id.into(), new_visit(&told));
        }
        *ledger.entries.lock() = entries;
        let progress = ledger.progress();
        let counts = DemoChatCounts {
            waiting: 1,
            talking: 1,
            answered: 1,
            ..Default::default()
        };
        assert_eq!(progress.regions["eu"], counts);
        assert_eq!(progress.languages, [("en".to_owned(), counts)]);
        assert_eq!(ledger.deferred_count(), 0);
        let mut entries = ledger.entries();
        let later = new_visit(&chat(5, api::ChatPhase::Deferred));
        entries.visits.insert("d".into(), later);
        *ledger.entries.lock() = entries;
        assert_eq!(ledger.deferred_count(), 1);
    }
}
