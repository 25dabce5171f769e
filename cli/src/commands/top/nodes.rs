//! What nodes say of themselves, and how far each is behind the leader.

use std::collections::{BTreeMap, VecDeque};

use meridian_proto::livechat::v1 as api;

use crate::output::{TableCell, Tone, printable};
use crate::time::format_rough;
use crate::view::{Answered, Status, newest};

/// Rounds of which the length of the leader's log is kept: with one in two seconds, ten minutes.
const ROUNDS: usize = 300;

/// What one endpoint answered in a round, or why it said nothing.
#[derive(Clone, Debug)]
pub struct Said {
    /// As the user wrote it.
    pub endpoint: String,
    /// What it answered.
    pub status: Result<api::ClusterStatusResponse, String>,
    /// Since when it has had no leader, in ms; 0 = it has one.
    pub stale_ms: u64,
}

/// Who is behind an endpoint.
#[derive(Clone, Copy, Debug)]
struct Known {
    node_id: u64,
    /// Up to when what it showed was true.
    current_at: i64,
    /// When it answered last.
    answered_at: i64,
}

/// What is known of the nodes.
#[derive(Debug, Default)]
pub struct Nodes {
    /// The last round.
    answers: Vec<Answered>,
    /// What is wrong, as `cluster status` says it.
    problems: Vec<String>,
    /// What was said last by the node that knew most; it stays when all fall silent.
    newest: Option<api::ClusterStatusResponse>,
    known: BTreeMap<String, Known>,
    /// When a leader was known last; 0 = never.
    led_at: i64,
    /// How long the log was, and when.
    grown: VecDeque<(i64, u64)>,
}

/// A node as it is listed.
#[derive(Clone, Debug)]
pub struct Node {
    /// Its number, or the endpoint of one that never told it.
    pub name: String,
    /// Where it stands.
    pub region: String,
    /// Whether it leads.
    pub leader: bool,
    /// Whether it votes.
    pub voter: bool,
    /// How many entries of the log it lacks.
    pub lacks: Option<u64>,
    /// For how long it has lacked the first of them, in ms.
    pub late_ms: Option<u64>,
    /// Whether it takes agents, in words.
    pub state: TableCell,
    /// By which it is asked.
    pub endpoint: Option<String>,
}

impl Nodes {
    /// Takes in what all endpoints answered at about the same time.
    pub fn hear(&mut self, said: Vec<Said>, now_ms: i64) {
        for Said {
            endpoint,
            status,
            stale_ms,
        } in &said
        {
            if let Ok(status) = status {
                let stale_ms = i64::try_from(*stale_ms).unwrap_or(i64::MAX);
                let known = Known {
                    node_id: status.node_id,
                    current_at: now_ms.saturating_sub(stale_ms),
                    answered_at: now_ms,
                };
                self.known.insert(endpoint.clone(), known);
            }
        }
        let answers = said.into_iter().map(|said| (said.endpoint, said.status));
        self.answers = answers.collect();
        let status = Status::new(self.answers.clone());
        self.problems = match &status {
            Some(status) => status.problems().to_vec(),
            None => self.silence(),
        };
        if let Some(newest) = newest(&self.answers) {
            if newest.leader_id != 0 {
                self.led_at = now_ms;
            }
            self.newest = Some(newest.clone());
        }
        if let Some(end) = self.end() {
            self.grown.push_back((now_ms, end));
            let old = self.grown.len().saturating_sub(ROUNDS);
            self.grown.drain(..old);
        }
    }

    fn silence(&self) -> Vec<String> {
        let why = |(endpoint, answer): &Answered| {
            let why = answer.as_ref().err()?;
            Some(format!("{endpoint}: {why}"))
        };
        self.answers.iter().filter_map(why).collect()
    }

    fn heard(&self) -> impl Iterator<Item = &api::ClusterStatusResponse> {
        self.answers
            .iter()
            .filter_map(|(_, answer)| answer.as_ref().ok())
    }

    /// What the leader itself answered, which alone knows what others hold.
    fn leader(&self) -> Option<&api::ClusterStatusResponse> {
        let own = self
            .heard()
            .filter(|s| s.leader_id == s.node_id && s.node_id != 0);
        own.max_by_key(|s| s.term)
    }

    /// The newest entry of the log that anybody who answered knows.
    fn end(&self) -> Option<u64> {
        match self.leader() {
            Some(leader) => Some(leader.last_log_index),
            None => self.heard().map(|s| s.committed_index).max(),
        }
    }

    /// Whether a round has come.
    pub fn asked(&self) -> bool {
        !self.answers.is_empty()
    }

    /// What is wrong; empty = nothing.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    /// The cluster as the node said last that knew most.
    pub fn newest(&self) -> Option<&api::ClusterStatusResponse> {
        self.newest.as_ref()
    }

    /// Whether anybody answered in the last round.
    pub fn answer(&self) -> bool {
        self.heard().next().is_some()
    }

    /// Since when no leader has been known, in UTC milliseconds; `None` while one is, and 0 when none ever was.
    pub fn leaderless_since(&self) -> Option<i64> {
        let led = newest(&self.answers).is_some_and(|s| s.leader_id != 0);
        (!led).then_some(self.led_at)
    }

    /// Up to when what an endpoint showed is known to be true; `None` where it was never asked.
    pub fn current_at(&self, endpoint: &str) -> Option<i64> {
        self.known.get(endpoint).map(|known| known.current_at)
    }

    /// What the node behind an endpoint answered last.
    pub fn answered(&self, endpoint: &str) -> Option<&Answered> {
        self.answers.iter().find(|(asked, _)| asked == endpoint)
    }

    /// Every member, by number, then endpoints of which nobody knows who is behind them.
    pub fn list(&self, now_ms: i64) -> Vec<Node> {
        let members = self.newest.iter().flat_map(|s| &s.members);
        let mut nodes: Vec<Node> = members.map(|m| self.member(m, now_ms)).collect();
        for (endpoint, _) in &self.answers {
            if nodes.iter().all(|n| n.endpoint.as_ref() != Some(endpoint)) {
                let known = self.known.get(endpoint);
                nodes.push(Node {
                    name: known.map_or(endpoint.clone(), |known| known.node_id.to_string()),
                    region: "-".to_owned(),
                    leader: false,
                    voter: false,
                    lacks: None,
                    late_ms: None,
                    state: self.state(endpoint, now_ms),
                    endpoint: Some(endpoint.clone()),
                });
            }
        }
        nodes
    }

    fn member(&self, member: &api::Member, now_ms: i64) -> Node {
        let id = member.node_id;
        let mut known = self.known.iter();
        let endpoint = known.find(|(_, k)| k.node_id == id).map(|(e, _)| e.clone());
        let leads = self.newest.as_ref().is_some_and(|s| s.leader_id == id);
        let holds = match self.leader() {
            Some(leader) => leader
                .members
                .iter()
                .find(|m| m.node_id == id)
                .map(|m| m.matched_index),
            None => self
                .heard()
                .find(|s| s.node_id == id)
                .map(|s| s.applied_index),
        };
        // Whoever leads lacks nothing; 0 is what nobody knows.
        let holds = holds.filter(|index| *index > 0);
        let lacks = match (leads, self.end(), holds) {
            (true, Some(_), _) => Some(0),
            (false, Some(end), Some(holds)) => Some(end.saturating_sub(holds)),
            _ => None,
        };
        let late_ms = match (lacks, holds) {
            (Some(0), _) => Some(0),
            (Some(_), Some(holds)) => self.written_at(holds + 1).map(|at| now_ms.abs_diff(at)),
            _ => None,
        };
        Node {
            name: id.to_string(),
            region: member.region_id.clone(),
            leader: leads,
            voter: member.voter,
            lacks,
            late_ms,
            state: match &endpoint {
                Some(endpoint) => self.state(endpoint, now_ms),
                None => TableCell::from("not asked"),
            },
            endpoint,
        }
    }

    fn state(&self, endpoint: &str, now_ms: i64) -> TableCell {
        let answer = self.answered(endpoint).map(|(_, answer)| answer);
        match (answer, self.known.get(endpoint)) {
            (Some(Ok(s)), _) if s.not_ready.is_empty() => TableCell("ready".to_owned(), Tone::Good),
            (Some(Ok(s)), _) => TableCell(format!("not ready: {}", printable(&s.not_ready)), Tone::Bad),
            (_, Some(known)) => {
                let silent = format_rough(now_ms.abs_diff(known.answered_at));
                TableCell(format!("silent for {silent}"), Tone::Bad)
            }
            _ => TableCell("does not answer".to_owned(), Tone::Bad),
        }
    }

    /// About when an entry was written, as if the log had grown evenly between two rounds; `None` for one that was there
    /// before the first that is kept.
    fn written_at(&self, index: u64) -> Option<i64> {
        let before = self.grown.iter().zip(self.grown.iter().skip(1));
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

    /// Node 1 leads with a log of this length, of which node 2 holds so much; node 3 is asked by nobody.
    fn round(end: u64, held: u64) -> Vec<Said> {
        let member = |node_id, matched_index| api::Member {
            node_id,
            matched_index,
            region_id: "eu".to_owned(),
            voter: true,
            ..Default::default()
        };
        let status = |node_id| api::ClusterStatusResponse {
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
        let said = |node_id| Said {
            endpoint: format!("n{node_id}"),
            status: Ok(status(node_id)),
            stale_ms: 0,
        };
        vec![said(1), said(2)]
    }

    fn lag(nodes: &Nodes, now_ms: i64) -> Vec<(Option<u64>, Option<u64>)> {
        let nodes = nodes.list(now_ms);
        nodes.iter().map(|n| (n.lacks, n.late_ms)).collect()
    }

    #[test]
    fn lag_is_told_in_entries_and_in_time() {
        let mut nodes = Nodes::default();
        nodes.hear(round(100, 90), 10_000);
        // When those ten were written nobody knows.
        assert_eq!(lag(&nodes, 10_000)[1], (Some(10), None));
        nodes.hear(round(1_100, 1_099), 12_000);
        let none = (Some(0), Some(0));
        assert_eq!(lag(&nodes, 12_000), [none, (Some(1), Some(0)), none]);
        nodes.hear(round(1_100, 600), 14_000);
        // The first that it lacks is the 501st of a thousand within two seconds, three seconds ago.
        assert_eq!(lag(&nodes, 14_000)[1], (Some(500), Some(2_998)));
    }

    #[test]
    fn a_node_that_falls_silent_is_told_with_its_time_and_the_rest_stays() {
        let mut nodes = Nodes::default();
        assert!(!nodes.asked() && nodes.list(0).is_empty());
        nodes.hear(round(9, 9), 10_000);
        assert_eq!(nodes.problems(), [""; 0]);
        assert_eq!(nodes.leaderless_since(), None);
        let mut said = round(9, 9);
        for said in &mut said {
            said.status = Err("refused".to_owned());
        }
        nodes.hear(said, 22_000);
        assert_eq!(nodes.problems(), ["n1: refused", "n2: refused"]);
        assert_eq!(nodes.leaderless_since(), Some(10_000));
        assert_eq!(nodes.current_at("n1"), Some(10_000));
        let states: Vec<String> = nodes.list(22_000).into_iter().map(|n| n.state.0).collect();
        assert_eq!(states, ["silent for 12s", "silent for 12s", "not asked"]);
    }
}
