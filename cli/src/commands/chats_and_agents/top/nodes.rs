//! Tracks the status and replication lag of each node.

use std::collections::{BTreeMap, VecDeque};

use meridian_proto::livechat::v1 as api;

use crate::output::{TableCell, Tone, printable};
use crate::render::{ClusterReport, EndpointStatusResult, newest_status};
use crate::time::format_rough;

/// Number of polls for which the log length is kept: ten minutes at one poll per two seconds.
const ROUNDS: usize = 300;

/// The result of polling one endpoint.
#[derive(Clone, Debug)]
pub struct NodePoll {
    /// The endpoint's URL.
    pub endpoint: String,
    /// The status, or the error message.
    pub status: Result<api::GetClusterStatusResponse, String>,
    /// Time that the node has been without a leader, in ms; 0 if it has one.
    pub stale_ms: u64,
}

/// The last successful poll of an endpoint.
#[derive(Clone, Copy, Debug)]
struct EndpointHistory {
    node_id: u64,
    /// Time at which the node's state was last current.
    current_at: i64,
    /// Time of the last response.
    answered_at: i64,
}

/// The status and recent history of all nodes.
#[derive(Debug, Default)]
pub struct NodeTracker {
    /// Results of the last poll.
    answers: Vec<EndpointStatusResult>,
    /// Problems, as `meridian cluster status` reports them.
    problems: Vec<String>,
    /// The last status of the most up-to-date node. It is kept while no node responds.
    newest: Option<api::GetClusterStatusResponse>,
    known: BTreeMap<String, EndpointHistory>,
    /// Time at which a leader was last seen; 0 if never.
    leader_seen_at: i64,
    /// Samples of time and last log index.
    log_samples: VecDeque<(i64, u64)>,
}

/// One node in the table.
#[derive(Clone, Debug)]
pub struct DashboardNode {
    /// The node id, or the endpoint if the id is unknown.
    pub name: String,
    /// The node's region.
    pub region: String,
    /// True if the node is the leader.
    pub leader: bool,
    /// True if the node is a voter.
    pub voter: bool,
    /// Replication lag in log entries.
    pub lag_entries: Option<u64>,
    /// Age of the first missing entry, in ms.
    pub lag_ms: Option<u64>,
    /// The node's readiness, as a table cell.
    pub state: TableCell,
    /// The node's endpoint, if known.
    pub endpoint: Option<String>,
}

impl NodeTracker {
    /// Records the results of one poll of all endpoints.
    pub fn record_poll(&mut self, polls: Vec<NodePoll>, now_ms: i64) {
        for NodePoll {
            endpoint,
            status,
            stale_ms,
        } in &polls
        {
            if let Ok(status) = status {
                let stale_ms = i64::try_from(*stale_ms).unwrap_or(i64::MAX);
                let known = EndpointHistory {
                    node_id: status.node_id,
                    current_at: now_ms.saturating_sub(stale_ms),
                    answered_at: now_ms,
                };
                self.known.insert(endpoint.clone(), known);
            }
        }
        let answers = polls.into_iter().map(|said| (said.endpoint, said.status));
        self.answers = answers.collect();
        let status = ClusterReport::new(self.answers.clone());
        self.problems = match &status {
            Some(status) => status.problems().to_vec(),
            None => self.endpoint_errors(),
        };
        if let Some(newest) = newest_status(&self.answers) {
            if newest.leader_id != 0 {
                self.leader_seen_at = now_ms;
            }
            self.newest = Some(newest.clone());
        }
        if let Some(end) = self.last_log_index() {
            self.log_samples.push_back((now_ms, end));
            let old = self.log_samples.len().saturating_sub(ROUNDS);
            self.log_samples.drain(..old);
        }
    }

    fn endpoint_errors(&self) -> Vec<String> {
        let why = |(endpoint, answer): &EndpointStatusResult| {
            let why = answer.as_ref().err()?;
            Some(format!("{endpoint}: {why}"))
        };
        self.answers.iter().filter_map(why).collect()
    }

    fn responses(&self) -> impl Iterator<Item = &api::GetClusterStatusResponse> {
        self.answers
            .iter()
            .filter_map(|(_, answer)| answer.as_ref().ok())
    }

    /// Returns the leader's own status. Only the leader knows the followers' matched indexes.
    fn leader_status(&self) -> Option<&api::GetClusterStatusResponse> {
        let own = self
            .responses()
            .filter(|s| s.leader_id == s.node_id && s.node_id != 0);
        own.max_by_key(|s| s.term)
    }

    /// Returns the leader's last log index, or else the highest reported commit index.
    fn last_log_index(&self) -> Option<u64> {
        match self.leader_status() {
            Some(leader) => Some(leader.last_log_index),
            None => self.responses().map(|s| s.committed_index).max(),
        }
    }

    /// True after the first poll.
    pub fn has_polled(&self) -> bool {
        !self.answers.is_empty()
    }

    /// Returns the problems found by the last poll.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    /// Returns the last status of the most up-to-date node.
    pub fn newest(&self) -> Option<&api::GetClusterStatusResponse> {
        self.newest.as_ref()
    }

    /// True if any node responded to the last poll.
    pub fn any_reachable(&self) -> bool {
        self.responses().next().is_some()
    }

    /// Returns the Unix time in ms when a leader was last seen, or 0 if never. Returns `None` while
    /// there is a leader.
    pub fn leaderless_since(&self) -> Option<i64> {
        let led = newest_status(&self.answers).is_some_and(|s| s.leader_id != 0);
        (!led).then_some(self.leader_seen_at)
    }

    /// Returns the time when an endpoint's state was last current; `None` if it never responded.
    pub fn current_at(&self, endpoint: &str) -> Option<i64> {
        self.known.get(endpoint).map(|known| known.current_at)
    }

    /// Returns an endpoint's result from the last poll.
    pub fn last_result(&self, endpoint: &str) -> Option<&EndpointStatusResult> {
        self.answers.iter().find(|(asked, _)| asked == endpoint)
    }

    /// Returns all members by id, then the endpoints that match no member.
    pub fn list_nodes(&self, now_ms: i64) -> Vec<DashboardNode> {
        let members = self.newest.iter().flat_map(|s| &s.members);
        let mut nodes: Vec<DashboardNode> =
            members.map(|m| self.describe_member(m, now_ms)).collect();
        for (endpoint, _) in &self.answers {
            if nodes.iter().all(|n| n.endpoint.as_ref() != Some(endpoint)) {
                let known = self.known.get(endpoint);
                nodes.push(DashboardNode {
                    name: known.map_or(endpoint.clone(), |known| known.node_id.to_string()),
                    region: "-".to_owned(),
                    leader: false,
                    voter: false,
                    lag_entries: None,
                    lag_ms: None,
                    state: self.readiness_cell(endpoint, now_ms),
                    endpoint: Some(endpoint.clone()),
                });
            }
        }
        nodes
    }

    fn describe_member(&self, member: &api::Member, now_ms: i64) -> DashboardNode {
        let id = member.node_id;
        let mut known = self.known.iter();
        let endpoint = known.find(|(_, k)| k.node_id == id).map(|(e, _)| e.clone());
        let leads = self.newest.as_ref().is_some_and(|s| s.leader_id == id);
        let holds = match self.leader_status() {
            Some(leader) => leader
                .members
                .iter()
                .find(|m| m.node_id == id)
                .map(|m| m.matched_index),
            None => self
                .responses()
                .find(|s| s.node_id == id)
                .map(|s| s.applied_index),
        };
        // The leader has no lag. Index 0 means unknown.
        let holds = holds.filter(|index| *index > 0);
        let lag_entries = match (leads, self.last_log_index(), holds) {
            (true, Some(_), _) => Some(0),
            (false, Some(end), Some(holds)) => Some(end.saturating_sub(holds)),
            _ => None,
        };
        let lag_ms = match (lag_entries, holds) {
            (Some(0), _) => Some(0),
            (Some(_), Some(holds)) => self.written_at(holds + 1).map(|at| now_ms.abs_diff(at)),
            _ => None,
        };
        DashboardNode {
            name: id.to_string(),
            region: member.region_id.clone(),
            leader: leads,
            voter: member.voter,
            lag_entries,
            lag_ms,
            state: match &endpoint {
                Some(endpoint) => self.readiness_cell(endpoint, now_ms),
                None => TableCell::from("not polled"),
            },
            endpoint,
        }
    }

    fn readiness_cell(&self, endpoint: &str, now_ms: i64) -> TableCell {
        let answer = self.last_result(endpoint).map(|(_, answer)| answer);
        match (answer, self.known.get(endpoint)) {
            (Some(Ok(s)), _) if s.not_ready.is_empty() => TableCell("ready".to_owned(), Tone::Good),
            (Some(Ok(s)), _) => {
                TableCell(format!("not ready: {}", printable(&s.not_ready)), Tone::Bad)
            }
            (_, Some(known)) => {
                let silent = format_rough(now_ms.abs_diff(known.answered_at));
                TableCell(format!("silent for {silent}"), Tone::Bad)
            }
            _ => TableCell("does not answer".to_owned(), Tone::Bad),
        }
    }

    /// Estimates when an entry was written by interpolating between polls. Returns `None` if it
    /// predates the samples.
    fn written_at(&self, index: u64) -> Option<i64> {
        let before = self.log_samples.iter().zip(self.log_samples.iter().skip(1));
        let mut grown = before.filter(|((_, from), (_, to))| from < to);
        let ((from_ms, from), (to_ms, to)) =
            grown.find(|((_, from), (_, to))| (from + 1..=*to).contains(&index))?;
        let (part, whole) = ((index - from) as i64, (to - from) as i64);
        Some(from_ms + (to_ms - from_ms) * part / whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a poll in which leader 1 has `end` entries and node 2 has `held`. Node 3 is not
    /// polled.
    fn round(end: u64, held: u64) -> Vec<NodePoll> {
        let member = |node_id, matched_index| api::Member {
            node_id,
            matched_index,
            region_id: "eu".to_owned(),
            voter: true,
            ..Default::default()
        };
        let status = |node_id| api::GetClusterStatusResponse {
            node_id,
            leader_id: 1,
            last_log_index: end,
            committed_index: end,
            applied_index: end,
            members: match node_id {
                1 => vec![member(1, end), member(2, held), member(3, end)],
                _ => vec![member(1, 0), member(2, 0), member(3, 0)],
            },
            ..Default::default()
        };
        let said = |node_id| NodePoll {
            endpoint: format!("n{node_id}"),
            status: Ok(status(node_id)),
            stale_ms: 0,
        };
        vec![said(1), said(2)]
    }

    fn lag(nodes: &NodeTracker, now_ms: i64) -> Vec<(Option<u64>, Option<u64>)> {
        let nodes = nodes.list_nodes(now_ms);
        nodes.iter().map(|n| (n.lag_entries, n.lag_ms)).collect()
    }

    #[test]
    fn reports_lag_in_entries_and_time() {
        let mut nodes = NodeTracker::default();
        nodes.record_poll(round(100, 90), 10_000);
        // The ten missing entries predate the first sample.
        assert_eq!(lag(&nodes, 10_000)[1], (Some(10), None));
        nodes.record_poll(round(1_100, 1_099), 12_000);
        let none = (Some(0), Some(0));
        assert_eq!(lag(&nodes, 12_000), [none, (Some(1), Some(0)), none]);
        nodes.record_poll(round(1_100, 600), 14_000);
        // The first missing entry is the 501st of 1000 written in two seconds, so it is three
        // seconds old.
        assert_eq!(lag(&nodes, 14_000)[1], (Some(500), Some(2_998)));
    }

    #[test]
    fn keeps_last_known_state_of_unreachable_nodes() {
        let mut nodes = NodeTracker::default();
        assert!(!nodes.has_polled() && nodes.list_nodes(0).is_empty());
        nodes.record_poll(round(9, 9), 10_000);
        assert_eq!(nodes.problems(), [""; 0]);
        assert_eq!(nodes.leaderless_since(), None);
        let mut said = round(9, 9);
        for said in &mut said {
            said.status = Err("refused".to_owned());
        }
        nodes.record_poll(said, 22_000);
        assert_eq!(nodes.problems(), ["n1: refused", "n2: refused"]);
        assert_eq!(nodes.leaderless_since(), Some(10_000));
        assert_eq!(nodes.current_at("n1"), Some(10_000));
        let states: Vec<String> = nodes
            .list_nodes(22_000)
            .into_iter()
            .map(|n| n.state.0)
            .collect();
        assert_eq!(states, ["silent for 12s", "silent for 12s", "not polled"]);
    }
}
