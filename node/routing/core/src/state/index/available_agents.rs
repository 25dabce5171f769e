//! Keeps the available agents of a group sorted for each strategy in use.

use std::collections::{BTreeMap, BTreeSet};

use meridian_time::UtcTime;

use crate::ids::*;
use crate::model::Strategy;

/// The sort keys of an available agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadyRow {
    pub load: u32,
    /// Queues in which the agent has reached their chat limit, sorted.
    pub full: Vec<QueueId>,
    pub pulls_mail: bool,
    /// True for a person whose working day is about to end.
    pub shift_ending: bool,
    pub idle_since: UtcTime,
    pub turn: u64,
    pub pass: u64,
}

/// The optional orderings that some queue uses. Only these are maintained.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AgentOrderings {
    pub turn: bool,
    pub pass: bool,
}

/// Sort key: an ending shift, a value, the start of idle time, then the id. The value is the turn
/// or pass for a strategy that takes turns, and otherwise 0.
pub(crate) type ReadyKey = (bool, u64, UtcTime, AgentId);

/// The best value of each sort key among the available agents of a group. The values may be those
/// of different agents. For every strategy, no agent of the group ranks before them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BestKeys {
    /// True if the working day of all the agents is about to end.
    pub shift_ending: bool,
    pub load: u32,
    /// The share of the capacity that `load` takes, in thousandths.
    pub occupancy: u64,
    pub idle_since: UtcTime,
    pub turn: u64,
    pub pass: u64,
}

/// Returns the share of a capacity that a load takes, in thousandths.
pub(crate) fn measure_occupancy(load: u32, capacity: u32) -> u64 {
    u64::from(load) * 1000 / u64::from(capacity)
}

/// The available agents of a group, bucketed by load, full queues and whether they pull mail.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AvailableAgents {
    buckets: BTreeMap<(u32, Vec<QueueId>, bool), LoadBucket>,
    count: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct LoadBucket {
    idle: BTreeSet<ReadyKey>,
    turn: BTreeSet<ReadyKey>,
    pass: BTreeSet<ReadyKey>,
}

impl LoadBucket {
    fn sorted_by(&self, strategy: Strategy) -> &BTreeSet<ReadyKey> {
        match strategy {
            Strategy::LeastOccupied | Strategy::LongestIdle | Strategy::MostSkilled => &self.idle,
            Strategy::RoundRobin => &self.turn,
            Strategy::Weighted => &self.pass,
        }
    }
}

impl ReadyRow {
    /// Returns the agent's sort key for a strategy.
    pub fn key(&self, strategy: Strategy, agent: &AgentId) -> ReadyKey {
        let value = match strategy {
            Strategy::RoundRobin => self.turn,
            Strategy::Weighted => self.pass,
            _ => 0,
        };
        (self.shift_ending, value, self.idle_since, agent.clone())
    }

    fn keys(&self, agent: &AgentId) -> [ReadyKey; 3] {
        let key = |value| (self.shift_ending, value, self.idle_since, agent.clone());
        [0, self.turn, self.pass].map(key)
    }
}

impl AvailableAgents {
    pub fn insert(&mut self, agent: &AgentId, row: &ReadyRow, orders: AgentOrderings) {
        let key = (row.load, row.full.clone(), row.pulls_mail);
        let group = self.buckets.entry(key).or_default();
        let [idle, turn, pass] = row.keys(agent);
        group.idle.insert(idle);
        if orders.turn {
            group.turn.insert(turn);
        }
        if orders.pass {
            group.pass.insert(pass);
        }
        self.count += 1;
    }

    pub fn remove(&mut self, agent: &AgentId, row: &ReadyRow) {
        let key = (row.load, row.full.clone(), row.pulls_mail);
        let Some(group) = self.buckets.get_mut(&key) else {
            return;
        };
        let [idle, turn, pass] = row.keys(agent);
        if group.idle.remove(&idle) {
            self.count -= 1;
        }
        group.turn.remove(&turn);
        group.pass.remove(&pass);
        if group.idle.is_empty() {
            self.buckets.remove(&key);
        }
    }

    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the unused slots of all agents, each of whom has `capacity`.
    pub fn count_free_slots(&self, capacity: u32) -> u64 {
        let free = self.buckets.iter().map(|((load, ..), bucket)| {
            u64::from(capacity.saturating_sub(*load)) * bucket.idle.len() as u64
        });
        free.sum()
    }

    /// Returns true if an agent gets offers for mail.
    pub fn takes_mail(&self) -> bool {
        self.buckets.keys().any(|(_, _, pulls_mail)| !pulls_mail)
    }

    /// Returns the best sort keys of the agents, each of whom has `capacity`. Reads only the first
    /// agent of each bucket.
    pub fn find_best_keys(&self, capacity: u32) -> BestKeys {
        let Some(&(load, ..)) = self.buckets.keys().next() else {
            return BestKeys::default();
        };
        let list_firsts = |strategy| {
            let buckets = self.buckets.values();
            buckets.filter_map(move |bucket| bucket.sorted_by(strategy).first())
        };
        let find_least = |strategy| list_firsts(strategy).map(|key| key.1).min();
        let idle_since = list_firsts(Strategy::LongestIdle).map(|key| key.2).min();

        BestKeys {
            shift_ending: list_firsts(Strategy::LongestIdle).all(|key| key.0),
            load,
            occupancy: measure_occupancy(load, capacity),
            idle_since: idle_since.unwrap_or_default(),
            turn: find_least(Strategy::RoundRobin).unwrap_or(0),
            pass: find_least(Strategy::Weighted).unwrap_or(0),
        }
    }

    /// Returns the best agent with at most `load_max` load who is below their limit for `queue`.
    /// Reads each bucket only up to the first `allowed` agent.
    pub fn best(
        &self,
        strategy: Strategy,
        load_max: u32,
        queue: &QueueId,
        is_mail: bool,
        mut allowed: impl FnMut(&AgentId) -> bool,
    ) -> GroupMatch {
        let mut best: Option<(u32, &ReadyKey)> = None;
        let mut any_capacity = false;
        for ((load, full, pulls_mail), group) in &self.buckets {
            if *load > load_max {
                break;
            }
            if full.contains(queue) || is_mail && *pulls_mail {
                continue;
            }
            let by_load = matches!(strategy, Strategy::LeastOccupied | Strategy::MostSkilled);
            // Buckets are sorted by load, so a later agent can only beat one whose shift is ending.
            let is_busier = by_load && best.is_some_and(|(least, _)| least < *load);
            if is_busier && best.is_some_and(|(_, b)| !b.0) {
                break;
            }
            any_capacity = true;
            if let Some(key) = group.sorted_by(strategy).iter().find(|key| allowed(&key.3))
                && best.is_none_or(|(_, b)| if is_busier { !key.0 } else { key < b })
            {
                best = Some((*load, key));
            }
        }
        match best {
            Some((load, key)) => GroupMatch::Agent(load, key.clone()),
            None if any_capacity => GroupMatch::AllExcluded,
            None => GroupMatch::NoCapacity,
        }
    }

    /// Iterates over all agents, least loaded first.
    pub fn iter(&self) -> impl Iterator<Item = &AgentId> {
        self.buckets
            .values()
            .flat_map(|g| g.idle.iter().map(|key| &key.3))
    }
}

/// The result of searching one agent group.
pub(crate) enum GroupMatch {
    /// Load and key.
    Agent(u32, ReadyKey),
    /// Some agents have capacity, but all are excluded.
    AllExcluded,
    /// No agent has capacity.
    NoCapacity,
}
