//! Decides which voter should lead. Pure: uses no clock or network.
//!
//! # Problem
//! Raft elects any voter, wherever the writes come from. Their origin also moves around the world
//! during a day. A transfer can follow it, but pauses all writes for a few round trips.
//!
//! # Idea
//! A write costs one round trip to the leader, plus one from the leader to its nearest majority.
//! Write counts and round trips thus predict the mean latency under each voter.
//!
//! Both inputs are noisy, so a transfer needs a large and lasting gain:
//!
//! - The best voter of another region must save both [`GAIN_PERCENT`] and [`GAIN_US`].
//! - Its region must win [`STABLE_CHECKS`] checks in a row.
//! - The leader must have led for the [`TransferCooldown`].
//!
//! Few writes or missing round trips cause no transfer. `meridian_maintenance::placement` runs the
//! checks, and puts drains and an operator's pin first.
//!
//! # Rejected alternatives
//! - Leading from the region with the most writes. It may be far from every majority, and each
//!   write pays that distance.
//! - Moving by the time of day. The clock says neither where the writes enter nor which links are
//!   slow.
//! - Always moving to the best voter. Two similar regions would pass the leadership back and forth.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_raft::{NodeId, Timing};

/// Minimum number of recent writes for a decision. Fewer mean less than one write per second.
pub(crate) const WRITES_MIN: u64 = 50;
/// Minimum gain in mean write latency, in percent. Round trips and write counts are noisy.
pub(crate) const GAIN_PERCENT: u64 = 20;
/// Minimum gain in microseconds. Less is not noticeable, and moves within a region gain no more.
pub(crate) const GAIN_US: u64 = 10_000;
/// Consecutive checks that must favour the same region (half a minute).
pub(crate) const STABLE_CHECKS: u32 = 6;
/// Minimum time between two transfers that follow the sun.
pub(crate) const COOLDOWN_MIN: Duration = Duration::from_secs(60);

/// Minimum time as leader before a transfer. It lets other nodes return and changes settle.
#[derive(Clone, Copy, Debug)]
pub struct TransferCooldown {
    /// Applies to following the sun.
    pub sun: Duration,
    /// Applies to moving to a pinned region.
    pub pin: Duration,
}

impl TransferCooldown {
    /// Uses ten failover times for the sun, so that transfers cost little relative to their gain.
    /// Uses two for a pin.
    pub fn from_timing(timing: &Timing) -> Self {
        let failover = timing.failover_bound();
        Self {
            sun: COOLDOWN_MIN.max(failover * 10),
            pin: failover * 2,
        }
    }
}

/// One voter, as the leader sees it.
#[derive(Clone, Debug)]
pub struct Voter {
    /// The voter's region.
    pub region: String,
    /// True if the voter responded recently and counts towards a majority.
    pub responsive: bool,
    /// True if the voter can take over: it has also caught up and is not too far away.
    pub eligible: bool,
}

/// The input to the placement policy.
#[derive(Clone, Debug)]
pub struct PlacementView {
    /// The current leader, one of the voters.
    pub leader: NodeId,
    /// Every voter.
    pub voters: BTreeMap<NodeId, Voter>,
    /// Recent writes, by the member that received them.
    pub writes: BTreeMap<NodeId, u64>,
    /// Round trips in microseconds, keyed by measuring node and target.
    pub round_trips: BTreeMap<(NodeId, NodeId), u64>,
}

/// A recommended leadership transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransferPlan {
    /// The new leader.
    pub to: NodeId,
    /// Current mean write latency, in microseconds.
    pub now_us: u64,
    /// Expected mean write latency after the transfer, in microseconds.
    pub then_us: u64,
}

impl PlacementView {
    /// Returns the leader's region.
    pub fn leader_region(&self) -> &str {
        self.voters.get(&self.leader).map_or("", |v| &v.region)
    }

    /// Returns the round trip between two nodes. Uses the lower of both measurements, because noise
    /// only adds time.
    fn round_trip(&self, one: NodeId, other: NodeId) -> Option<u64> {
        if one == other {
            return Some(0);
        }
        let measured = [(one, other), (other, one)].map(|way| self.round_trips.get(&way).copied());
        measured.into_iter().flatten().min()
    }

    /// Returns the round trip from a voter to its nearest majority of responsive voters, itself
    /// included.
    fn majority_round_trip(&self, voter: NodeId) -> Option<u64> {
        let counts = |id: &NodeId, v: &Voter| v.responsive || *id == voter;
        let responsive = self.voters.iter().filter(|(id, v)| counts(id, v));
        let round_trips: Option<Vec<u64>> = responsive
            .map(|(id, _)| self.round_trip(voter, *id))
            .collect();
        let mut round_trips = round_trips?;
        round_trips.sort_unstable();

        // Silent voters still count towards the size of a majority.
        round_trips.get(self.voters.len() / 2).copied()
    }

    /// Returns the mean write latency under this voter, in microseconds, if known.
    pub fn expected_latency(&self, voter: NodeId) -> Option<u64> {
        let writes = || self.writes.iter().filter(|(_, count)| **count > 0);
        let total: u128 = writes().map(|(_, count)| u128::from(*count)).sum();
        let mut sum = 0;
        for (from, count) in writes() {
            sum += u128::from(*count) * u128::from(self.round_trip(*from, voter)?);
        }
        let to_leader = sum.checked_div(total).unwrap_or(0);
        Some(u64::try_from(to_leader).ok()? + self.majority_round_trip(voter)?)
    }

    /// Returns true if every responsive voter has reported round trips. Older versions do not, and
    /// incomplete data causes no transfer.
    fn all_reported(&self) -> bool {
        let mut responsive = self.voters.iter().filter(|(_, v)| v.responsive);
        let reported = |id: &NodeId| {
            self.round_trips
                .range((*id, 0)..=(*id, u64::MAX))
                .next()
                .is_some()
        };
        responsive.all(|(id, _)| reported(id))
    }

    /// Returns the best voter outside the leader's region, if it is clearly better. The lowest id
    /// wins ties.
    pub(crate) fn find_better_leader(&self) -> Option<TransferPlan> {
        if self.writes.values().sum::<u64>() < WRITES_MIN || !self.all_reported() {
            return None;
        }

        let now_us = self.expected_latency(self.leader)?;
        let elsewhere = |v: &Voter| v.eligible && v.region != self.leader_region();
        let others = self.voters.iter().filter(|(_, v)| elsewhere(v));
        let expected = others.filter_map(|(id, _)| Some((self.expected_latency(*id)?, *id)));
        let (then_us, to) = expected.min()?;

        let clear = then_us.saturating_mul(100) <= now_us.saturating_mul(100 - GAIN_PERCENT)
            && then_us.saturating_add(GAIN_US) <= now_us;
        clear.then_some(TransferPlan {
            to,
            now_us,
            then_us,
        })
    }

    /// Returns the best voter in the pinned region. `None` if the leader is already there or no
    /// voter is eligible.
    pub fn pin_target(&self, region: &str) -> Option<NodeId> {
        if self.leader_region() == region {
            return None;
        }
        self.best_voter(|v| v.region == region)
    }

    /// Returns the eligible, `allowed` voter with the lowest write latency. The lowest id wins
    /// ties.
    pub fn best_voter(&self, allowed: impl Fn(&Voter) -> bool) -> Option<NodeId> {
        let voters = self.voters.iter().filter(|(_, v)| v.eligible && allowed(v));
        let expected = voters.map(|(id, _)| (self.expected_latency(*id).unwrap_or(u64::MAX), *id));
        expected.min().map(|(_, id)| id)
    }
}

/// Counts consecutive checks that favour the same region.
#[derive(Clone, Debug, Default)]
pub struct Hysteresis {
    region: String,
    times: u32,
}

impl Hysteresis {
    /// Records one check. Returns a transfer once the result is stable and the cooldown has passed.
    pub fn record_check(
        &mut self,
        view: &PlacementView,
        tenure: Duration,
        cooldown: TransferCooldown,
    ) -> Option<TransferPlan> {
        let better = view.find_better_leader();
        let region = better.and_then(|b| Some(view.voters.get(&b.to)?.region.clone()));
        let Some(region) = region else {
            *self = Self::default();
            return None;
        };

        // The count follows the region, because noise may alternate between its voters.
        if region != self.region {
            *self = Self { region, times: 0 };
        }
        self.times = self.times.saturating_add(1);
        better.filter(|_| self.times >= STABLE_CHECKS && tenure >= cooldown.sun)
    }
}

#[cfg(test)]
#[path = "policy_tests.rs"]
mod tests;
