//! The report of a chaos run.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::minority::RejectionSummary;
use crate::recovery::Recovery;
use crate::sandbox::SandboxKind;
use crate::sessions;

/// The results of a chaos run. The first violation ends the run, and the counts cover the time
/// until then.
#[derive(Debug, Serialize)]
pub struct ChaosReport {
    /// The kind of sandbox.
    pub sandbox: SandboxKind,
    /// The seed.
    pub seed: u64,
    /// Completed rounds.
    pub rounds: u32,
    /// The duration of the run.
    pub seconds: u64,
    /// The violation, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub violation: Option<String>,
    /// Acknowledged commands.
    pub acknowledged: usize,
    /// Acknowledged commands that were not applied or were lost.
    pub acknowledged_lost: usize,
    /// Admitted chats.
    pub chats: usize,
    /// Chats whose history cannot be ordered with one owner at a time.
    pub double_owners: usize,
    /// Agents who had chats.
    pub agents: usize,
    /// Agents that exceeded their capacity.
    pub over_capacity: usize,
    /// Requests with an unknown outcome.
    pub unknown: u64,
    /// Assignments that agents saw.
    pub accepted: usize,
    /// Acknowledged messages and notes, each read back from every node at the end.
    pub messages: usize,
    /// Chats open when a round began.
    pub open: Spread,
    /// Acknowledged commands per second, across rounds.
    pub acknowledged_per_second: Spread,
    /// Committed writes of the background load. They have no effect and otherwise count only in
    /// `commands`.
    pub load_answered: u64,
    /// Injected faults, by kind.
    pub faults: BTreeMap<String, u32>,
    /// Damaged nodes that refused to start.
    pub corrupt_refused: u32,
    /// Damaged nodes that started, as they did not need what was damaged.
    pub corrupt_started: u32,
    /// Applied commands, by kind.
    pub commands: BTreeMap<&'static str, u64>,
    /// Longest round trip between nodes, in ms.
    pub round_trip_ms: u128,
    /// The bound on failover plus one commit if the first election succeeds, in ms.
    pub bound_ms: u128,
    /// The bound on failover plus one commit if one election fails, in ms.
    pub bound_one_lost_ms: u128,
    /// Recovery times, by fault.
    pub recovery: BTreeMap<String, Recovery>,
    /// The longest pause of small or large writes through a sound node, by half failure, in ms.
    pub longest_pause_ms: BTreeMap<String, u128>,
    /// Times until the minority of a partition rejected writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejections: Option<RejectionSummary>,
    /// Times until the sessions of a lost region expired, measured in every other region outage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_expiry: Option<sessions::ExpirySummary>,
    /// Log index at the end, and the hash of the state, the same on every node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_state: Option<(u64, String)>,
}

/// The range and median of a set of numbers.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Spread {
    /// The minimum.
    pub min: u64,
    /// The median.
    pub median: u64,
    /// The maximum.
    pub max: u64,
}

impl Spread {
    /// Computes the spread. All fields are zero if there are no numbers.
    pub fn from_samples(numbers: impl IntoIterator<Item = u64>) -> Self {
        let mut numbers: Vec<u64> = numbers.into_iter().collect();
        numbers.sort_unstable();
        let last = numbers.len().saturating_sub(1);
        let at = |half: usize| numbers.get(last * half / 2).copied().unwrap_or(0);
        Self {
            min: at(0),
            median: at(1),
            max: at(2),
        }
    }
}
