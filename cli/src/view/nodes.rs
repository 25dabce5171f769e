//! Views of single members and nodes.

use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use crate::output::{DisplayClock, TableCell, Tabular, Tone};
use crate::time::format_rough;

/// A member.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ClusterMemberView {
    node_id: u64,
    region_id: String,
    peer_address: String,
    voter: bool,
    leader: bool,
    matched_index: Option<u64>,
    agents: u32,
    drained_by: Option<String>,
}

impl From<api::Member> for ClusterMemberView {
    fn from(m: api::Member) -> Self {
        Self {
            node_id: m.node_id,
            region_id: m.region_id,
            peer_address: m.peer_address,
            voter: m.voter,
            leader: m.leader,
            matched_index: (m.matched_index != 0).then_some(m.matched_index),
            agents: m.agents,
            drained_by: m.drain.map(|drain| drain.by),
        }
    }
}

/// Returns the table cell for a member's role.
pub(crate) fn role_cell(leader: bool, voter: bool) -> TableCell {
    match (leader, voter) {
        (true, _) => TableCell("leader".to_owned(), Tone::Good),
        (false, true) => TableCell::from("voter"),
        (false, false) => TableCell("learner".to_owned(), Tone::Warn),
    }
}

impl Tabular for ClusterMemberView {
    const HEADER: &'static [&'static str] = &[
        "node",
        "region",
        "peer address",
        "role",
        "matched",
        "agents",
    ];

    fn id(&self) -> String {
        self.node_id.to_string()
    }

    fn row(&self, _: &DisplayClock) -> Vec<TableCell> {
        let role = match (role_cell(self.leader, self.voter), &self.drained_by) {
            (TableCell(role, _), Some(_)) => TableCell(format!("{role}, drained"), Tone::Warn),
            (role, None) => role,
        };
        vec![
            TableCell::from(self.node_id),
            TableCell::from(&self.region_id),
            TableCell::from(&self.peer_address),
            role,
            TableCell::from(self.matched_index.map_or("-".to_owned(), |i| i.to_string())),
            TableCell::from(self.agents.to_string()),
        ]
    }
}

/// The status reported by one endpoint.
#[derive(Clone, Debug, Serialize)]
pub struct NodeStatus {
    endpoint: String,
    reachable: bool,
    error: Option<String>,
    node_id: Option<u64>,
    leader_id: Option<u64>,
    term: Option<u64>,
    last_log_index: Option<u64>,
    committed_index: Option<u64>,
    applied_index: Option<u64>,
    snapshot_index: Option<u64>,
    state_hash: Option<String>,
    version: Option<String>,
    writes_in_flight: Option<u32>,
    writes_waiting: Option<u32>,
}

impl NodeStatus {
    /// Builds the status of a node that responded.
    pub fn from_response(endpoint: String, s: &api::ClusterStatusResponse) -> Self {
        Self {
            endpoint,
            reachable: true,
            error: None,
            node_id: Some(s.node_id),
            leader_id: (s.leader_id != 0).then_some(s.leader_id),
            term: Some(s.term),
            last_log_index: Some(s.last_log_index),
            committed_index: Some(s.committed_index),
            applied_index: Some(s.applied_index),
            snapshot_index: (s.snapshot_index != 0).then_some(s.snapshot_index),
            state_hash: Some(format!("{:016x}", s.state_hash)),
            version: Some(s.version.clone()),
            writes_in_flight: Some(s.writes_in_flight),
            writes_waiting: Some(s.writes_waiting),
        }
    }

    /// Builds the status of an unreachable node.
    pub fn from_error(endpoint: String, error: String) -> Self {
        Self {
            endpoint,
            reachable: false,
            error: Some(error),
            node_id: None,
            leader_id: None,
            term: None,
            last_log_index: None,
            committed_index: None,
            applied_index: None,
            snapshot_index: None,
            state_hash: None,
            version: None,
            writes_in_flight: None,
            writes_waiting: None,
        }
    }
}

impl Tabular for NodeStatus {
    const HEADER: &'static [&'static str] = &[
        "endpoint",
        "node",
        "role",
        "term",
        "last",
        "committed",
        "applied",
        "snapshot",
        "state hash",
        "version",
        "writes",
    ];

    fn id(&self) -> String {
        self.endpoint.clone()
    }

    fn row(&self, _: &DisplayClock) -> Vec<TableCell> {
        let number = |n: Option<u64>| TableCell::from(n.map_or("-".to_owned(), |n| n.to_string()));
        let text = |t: &Option<String>| TableCell::from(super::or_dash(t.as_deref()));
        let writes = match (self.writes_in_flight, self.writes_waiting) {
            (Some(in_flight), Some(0)) => TableCell::from(in_flight.to_string()),
            (Some(in_flight), Some(wait)) => {
                TableCell(format!("{in_flight}, {wait} waiting"), Tone::Warn)
            }
            _ => TableCell::from("-"),
        };
        let role = match (self.reachable, self.leader_id) {
            (false, _) => TableCell("unreachable".to_owned(), Tone::Bad),
            (true, None) => TableCell("no leader".to_owned(), Tone::Bad),
            (true, leader) if leader == self.node_id => TableCell("leader".to_owned(), Tone::Good),
            (true, _) => TableCell::from("follower"),
        };
        vec![
            TableCell::from(&self.endpoint),
            number(self.node_id),
            role,
            number(self.term),
            number(self.last_log_index),
            number(self.committed_index),
            number(self.applied_index),
            number(self.snapshot_index),
            text(&self.state_hash),
            text(&self.version),
            writes,
        ]
    }
}

/// A node's log filter.
#[derive(Clone, Debug, Serialize)]
pub struct LogFilterView {
    endpoint: String,
    filter: String,
    for_ms: Option<u32>,
}

impl LogFilterView {
    /// Builds the view from an endpoint's response.
    pub fn new(endpoint: String, logged: api::LogFilter) -> Self {
        Self {
            endpoint,
            filter: logged.filter,
            for_ms: (logged.for_ms != 0).then_some(logged.for_ms),
        }
    }
}

impl Tabular for LogFilterView {
    const HEADER: &'static [&'static str] = &["endpoint", "filter", "for"];

    fn id(&self) -> String {
        self.endpoint.clone()
    }

    fn row(&self, _: &DisplayClock) -> Vec<TableCell> {
        let lasts = self.for_ms.map(|ms| format_rough(ms.into()));
        vec![
            TableCell::from(&self.endpoint),
            TableCell::from(&self.filter),
            TableCell::from(lasts.unwrap_or_else(|| "-".to_owned())),
        ]
    }
}
