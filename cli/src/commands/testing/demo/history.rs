//! Records the responses that clients receive during the demo, for the audit.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_loadgen::clients::recorder::{
    ArrivalTime, ClientOperation, ClientRecorder, MessageAck, OperationAck,
};
use meridian_proto::livechat::v1 as api;
use meridian_traffic::arrivals::Arrival;
use parking_lot::Mutex;
use tonic::Status;

use super::pace::TimedCall;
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
    pub requested: u64,
    /// Number of rejected chats, by reason.
    pub rejected: BTreeMap<String, u64>,
    /// Chat requests that timed out. The cluster may or may not have accepted them.
    pub timed_out: u64,
    /// Accepted chats, by id.
    pub visits: BTreeMap<String, Visit>,
    /// Acknowledged messages by chat, in the order of their responses.
    pub messages: BTreeMap<String, Vec<MessageAck>>,
    /// The wall-clock times at which each agent wrote an acknowledged message.
    pub written_at: BTreeMap<String, Vec<i64>>,
    /// The highest load reported to each agent.
    pub peak_loads: BTreeMap<String, u32>,
    /// Failures of simulated clients.
    pub client_errors: Vec<String>,
    /// The latencies of the chat requests and of all acknowledged calls.
    pub calls: Vec<TimedCall>,
}

impl DemoHistoryEntries {
    /// Records a call that ends now.
    fn record_call(&mut self, took: Duration) {
        let due_ms = now_ms() - took.as_millis() as i64;
        self.calls.push(TimedCall { due_ms, took });
    }
}

/// One chat as observed by its visitor and its agents.
#[derive(Clone, Debug, Default)]
pub struct Visit {
    /// The visitor's languages, best first.
    pub languages: Vec<String>,
    /// The visitor's region.
    pub region: String,
    /// Capacity units.
    pub weight: u32,
    /// Length of the conversation in ms, before the speed-up.
    pub talk_ms: u32,
    /// Wall-clock time of the arrival.
    pub arrived_ms: i64,
    /// The latest observed state.
    pub last: api::Chat,
    /// Time from the arrival until the visitor saw an answer.
    pub client_wait_ms: Option<i64>,
    /// Time from the arrival until the visitor's leave request was acknowledged.
    pub left_ms: Option<i64>,
    /// The entries that the visitor received, in order of arrival.
    pub screen: Vec<api::ConversationEntry>,
    /// True if the visitor's stream reached the close of the chat.
    pub saw_close: bool,
}

/// Current counts for the progress table.
#[derive(Clone, Debug, Default)]
pub struct DemoProgress {
    /// Number of chats requested.
    pub requested: u64,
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
        let counter = match (chat.phase(), chat.close_reason()) {
            (api::ChatPhase::Active | api::ChatPhase::WrapUp, _) => &mut self.talking,
            _ if was_served(chat) => &mut self.answered,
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
    fn on_arrival(&self, _visitor: &Arrival, _arrived: ArrivalTime) {
        self.entries.lock().requested += 1;
    }
    fn on_rejected(&self, _visitor: &Arrival, _arrived: ArrivalTime, why: &Status) {
        let mut entries = self.entries.lock();
        *entries
            .rejected
            .entry(why.message().to_owned())
            .or_default() += 1;
    }
    fn on_timeout(&self, _visitor: &Arrival, arrived: ArrivalTime) {
        let mut entries = self.entries.lock();
        entries.timed_out += 1;
        entries.record_call(arrived.at.elapsed());
    }
    fn on_admitted(&self, visitor: &Arrival, arrived: ArrivalTime, chat: &api::Chat) {
        let visit = Visit {
            languages: visitor.languages.clone(),
            region: visitor.region.to_string(),
            weight: visitor.weight,
            talk_ms: visitor.talk_ms,
            arrived_ms: arrived.ms,
            last: chat.clone(),
            ..Default::default()
        };
        let mut entries = self.entries.lock();
        entries.visits.insert(chat.chat_id.clone(), visit);
        entries.record_call(arrived.at.elapsed());
    }
    fn on_chat_update(&self, chat: &api::Chat) {
        if let Some(visit) = self.entries.lock().visits.get_mut(&chat.chat_id) {
            visit.observe_chat(chat);
        }
    }
    fn on_answered(&self, _visitor: &Arrival, arrived: ArrivalTime, chat: &api::Chat) {
        if let Some(visit) = self.entries.lock().visits.get_mut(&chat.chat_id) {
            visit.client_wait_ms.get_or_insert(now_ms() - arrived.ms);
        }
    }
    fn on_acknowledged(&self, ack: OperationAck, took: Duration) {
        let mut entries = self.entries.lock();
        entries.record_call(took);
        if ack.operation == ClientOperation::Leave
            && let Some(visit) = entries.visits.get_mut(&ack.chat)
        {
            visit.left_ms = Some(now_ms() - visit.arrived_ms);
        }
        if ack.operation == ClientOperation::Send && !ack.agent.is_empty() {
            let times = entries.written_at.entry(ack.agent).or_default();
            times.push(now_ms() - took.as_millis() as i64);
        }
    }
    fn on_message_sent(&self, chat: &str, ack: MessageAck) {
        let mut entries = self.entries.lock();
        entries
            .messages
            .entry(chat.to_owned())
            .or_default()
            .push(ack);
    }
    fn on_entries_shown(&self, chat: &str, entries: Vec<api::ConversationEntry>) {
        if let Some(visit) = self.entries.lock().visits.get_mut(chat) {
            visit.screen.extend(entries);
        }
    }
    fn on_closed(&self, _visitor: &Arrival, _arrived: ArrivalTime, chat: &api::Chat) {
        if let Some(visit) = self.entries.lock().visits.get_mut(&chat.chat_id) {
            visit.saw_close = true;
        }
    }
    fn on_agent_state(&self, agent: &api::AgentState) {
        let mut entries = self.entries.lock();
        let peak = entries
            .peak_loads
            .entry(agent.agent_id.clone())
            .or_default();
        *peak = agent.load.max(*peak);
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
            requested: entries.requested,
            accepted: entries.visits.len() as u64,
            ..Default::default()
        };
        let mut languages = BTreeMap::<&str, DemoChatCounts>::new();
        for visit in entries.visits.values() {
            let first = visit.languages.first().map_or("", String::as_str);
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
        if self.last.phase() == api::ChatPhase::Closed {
            return;
        }
        let over = chat.phase() == api::ChatPhase::Closed;
        // This replica may lag behind the one that responded before.
        let newest = self.last.log_index;
        let by_visitor = chat.log_index == 0;
        if over || by_visitor || chat.log_index >= newest {
            self.last = api::Chat {
                log_index: newest.max(chat.log_index),
                ..chat.clone()
            };
        }
    }
}

/// Returns true if a chat closed after an agent took it. A short chat may end before their first
/// message.
pub fn was_served(chat: &api::Chat) -> bool {
    chat.close_reason() == api::CloseReason::Answered
        || (chat.phase() == api::ChatPhase::Closed && chat.answered_at.is_some())
}

#[cfg(test)]
mod tests {
    use meridian_proto::time::to_timestamp;

    use super::*;

    fn new_visit(chat: &api::Chat) -> Visit {
        Visit {
            languages: vec!["en".into()],
            region: "eu".into(),
            weight: 1,
            talk_ms: 1,
            arrived_ms: 0,
            last: chat.clone(),
            ..Default::default()
        }
    }

    fn chat(log_index: u64, phase: api::ChatPhase) -> api::Chat {
        api::Chat {
            phase: phase.into(),
            log_index,
            arrived_at: to_timestamp(5),
            ..Default::default()
        }
    }

    #[test]
    fn stale_replica_does_not_reopen_a_chat() {
        let mut seen = new_visit(&chat(1, api::ChatPhase::Waiting));
        seen.observe_chat(&chat(9, api::ChatPhase::Closed));
        seen.observe_chat(&chat(7, api::ChatPhase::Active));
        assert_eq!(seen.last, chat(9, api::ChatPhase::Closed));
    }

    #[test]
    fn counts_by_region_and_language() {
        let history = DemoHistory::default();
        let mut entries = DemoHistoryEntries {
            requested: 3,
            ..Default::default()
        };
        let mut ended = chat(4, api::ChatPhase::Closed);
        ended.close_reason = api::CloseReason::Answered.into();
        for (id, chat) in [
            ("a", chat(2, api::ChatPhase::Offered)),
            ("b", chat(3, api::ChatPhase::WrapUp)),
            ("c", ended),
        ] {
            entries.visits.insert(id.into(), new_visit(&chat));
        }
        *history.entries.lock() = entries;
        let progress = history.progress();
        let counts = DemoChatCounts {
            waiting: 1,
            talking: 1,
            answered: 1,
            ..Default::default()
        };
        assert_eq!(progress.regions["eu"], counts);
        assert_eq!(progress.languages, [("en".to_owned(), counts)]);
        assert_eq!(history.deferred_count(), 0);
        let mut entries = history.entries();
        let later = new_visit(&chat(5, api::ChatPhase::Deferred));
        entries.visits.insert("d".into(), later);
        *history.entries.lock() = entries;
        assert_eq!(history.deferred_count(), 1);
    }
}
