//! Estimates which voter would lead best. Pure: uses no clock or network.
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
//! - It must still do so if [`DOUBTED_WRITES`] more had come through the leader. A small team's few
//!   writes must thus be one-sided, while a large team's are hardly affected.
//! - Its region must win [`STABLE_CHECKS`] checks in a row.
//! - The leader must have led for the [`TransferCooldown`].
//!
//! Stray writes or missing round trips cause no transfer. [`decision`](super::decision) counts the
//! checks, and puts drains, an operator's pin and broken links first.
//!
//! # Rejected alternatives
//! - Leading from the region with the most writes. It may be far from every majority, and each
//!   write pays that distance.
//! - Moving by the time of day. The clock says neither where the writes enter nor which links are
//!   slow.
//! - Always moving to the best voter. Two similar regions would pass the leadership back and forth.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_raft::{Impairment, NodeId, Reach, ReplicaFault, Timing};

/// Minimum number of recent writes for a decision. Fewer mean less than one write per minute.
pub(crate) const WRITES_MIN: u64 = 20;
/// Number of recent writes that marks a busy cluster. It takes about one write per second.
pub(crate) const WRITES_AMPLE: u64 = 70;
/// Number of writes that are credited to the leader, so that chance alone causes no transfer.
pub(crate) const DOUBTED_WRITES: u64 = 5;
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
    /// Applies to moving to a pinned region, or away from a broken link.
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
    /// The reason why the voter must not lead, if any.
    pub obstacle: Option<Obstacle>,
    /// The reason why the voter would lead badly, if any.
    pub impairment: Option<Impairment>,
    /// The voter's links to the other voters.
    pub reach: Reach,
}

/// A reason why a voter is not chosen to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// The voter is about to stop.
    #[error("it is drained")]
    Drained,
    /// The voter's clock differs from the majority's.
    #[error("its clock is wrong")]
    WrongClock,
    /// The voter's replica has a fault.
    #[error("{0}")]
    Fault(ReplicaFault),
    /// The voter could lead, but badly.
    #[error("{0}")]
    Impaired(Impairment),
    /// The voter has not responded recently.
    #[error("it does not answer")]
    Silent,
    /// The voter's round trip exceeds the configured limit.
    #[error("it is too far away for --round-trip-ms")]
    TooFar,
    /// The voter has more links in doubt than the leader.
    #[error("a link between it and another voter has failed recently")]
    BrokenLink,
    /// The voter's log is behind.
    #[error("it has not caught up")]
    Behind,
}

/// A reason why leadership does not move. Its text completes "it stays because".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StayReason {
    /// The leader is starting, stopping or changing the voters.
    #[error("the leader is not ready, or the voters are changing")]
    Unsettled,
    /// The leader should step down, but no voter can take over.
    #[error("no other voter can take over, although the leader should step down: {0}")]
    NoSuccessor(Obstacle),
    /// The leader is in the pinned region.
    #[error("the leader is in the pinned region")]
    Pinned,
    /// The pinned region has no voter.
    #[error("the pinned region has no voter")]
    PinWithoutVoter,
    /// Following the sun is disabled.
    #[error("this leader does not follow the sun (--leadership stay)")]
    NotFollowing,
    /// The number of recent writes is too low.
    #[error("there are too few recent writes: {writes} of the {needed} needed")]
    FewWrites {
        /// The number of recent writes.
        writes: u64,
        /// The minimum for a decision.
        needed: u64,
    },
    /// A round trip that the estimate needs is unknown.
    #[error("not all round trips are measured yet")]
    NotMeasured,
    /// No voter is clearly better.
    #[error(
        "no other region would clearly save {percent}% and {ms} ms of the write time",
        percent = GAIN_PERCENT,
        ms = GAIN_US / 1_000
    )]
    SmallGain,
    /// The preferred voter cannot take over.
    #[error("node {to} should lead, but {obstacle}")]
    Blocked {
        /// The preferred voter.
        to: NodeId,
        /// The reason why it is not chosen.
        obstacle: Obstacle,
    },
    /// Leadership has changed too recently.
    #[error("it changed recently; node {to} may take over in {left_s} s")]
    Cooldown {
        /// The preferred voter.
        to: NodeId,
        /// The remaining time, in seconds.
        left_s: u64,
    },
    /// The preferred voter has not won enough checks in a row.
    #[error("node {to} has been the better leader for less than half a minute")]
    NotStable {
        /// The preferred voter.
        to: NodeId,
    },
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
    /// Returns a voter's region.
    pub fn region_of(&self, voter: NodeId) -> &str {
        self.voters.get(&voter).map_or("", |v| &v.region)
    }

    /// Returns the number of recent writes through all members.
    pub fn total_writes(&self) -> u64 {
        self.writes.values().sum()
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

    /// Returns true if every responsive voter has reported round trips. Incomplete data causes no
    /// transfer.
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
    pub(crate) fn find_better_leader(&self) -> Result<TransferPlan, StayReason> {
        let writes = self.total_writes();
        if writes < WRITES_MIN {
            return Err(StayReason::FewWrites {
                writes,
                needed: WRITES_MIN,
            });
        }
        let now_us = self.expected_latency(self.leader);
        let now_us = now_us
            .filter(|_| self.all_reported())
            .ok_or(StayReason::NotMeasured)?;

        let home = self.region_of(self.leader);
        let others = self.voters.iter().filter(|(_, v)| v.region != home);
        let mut ranked: Vec<(u64, NodeId)> = others
            .filter_map(|(id, _)| Some((self.expected_latency(*id)?, *id)))
            .collect();
        ranked.sort_unstable();

        let mut doubted = self.clone();
        *doubted.writes.entry(self.leader).or_default() += DOUBTED_WRITES;

        let mut blocked = None;
        for (then_us, to) in ranked {
            // The remaining voters are slower than this one.
            if !self.has_clear_gain(to) || !doubted.has_clear_gain(to) {
                break;
            }
            let Some(obstacle) = self.find_sun_obstacle(to) else {
                return Ok(TransferPlan {
                    to,
                    now_us,
                    then_us,
                });
            };
            blocked = blocked.or(Some(StayReason::Blocked { to, obstacle }));
        }
        Err(blocked.unwrap_or(StayReason::SmallGain))
    }

    /// Returns true if writes would be clearly faster under this voter than under the leader.
    fn has_clear_gain(&self, voter: NodeId) -> bool {
        let now_us = self.expected_latency(self.leader);

        now_us
            .zip(self.expected_latency(voter))
            .is_some_and(|(now_us, then_us)| {
                then_us.saturating_mul(100) <= now_us.saturating_mul(100 - GAIN_PERCENT)
                    && then_us.saturating_add(GAIN_US) <= now_us
            })
    }

    /// Returns the reason why the sun avoids a voter. A slow disk is none if the leader's is slow
    /// too.
    fn find_sun_obstacle(&self, voter: NodeId) -> Option<Obstacle> {
        let voter = self.voters.get(&voter)?;
        let leader = self.voters.get(&self.leader)?;

        let slow = Some(Impairment::SlowDisk);
        let both_slow = voter.impairment == slow && leader.impairment == slow;
        let impairment = voter.impairment.filter(|_| !both_slow);
        let has_worse_links = voter.reach.suspect_links > leader.reach.suspect_links;
        voter
            .obstacle
            .or(impairment.map(Obstacle::Impaired))
            .or(has_worse_links.then_some(Obstacle::BrokenLink))
    }

    /// Returns the best `allowed` voter that can take over. Prefers no impairment, then sound
    /// links, then the lowest write latency, then the lowest id.
    pub(crate) fn best_voter(&self, allowed: impl Fn(&Voter) -> bool) -> Option<NodeId> {
        let others = self.voters.iter().filter(|(id, _)| **id != self.leader);
        let able = others.filter(|(_, v)| v.obstacle.is_none() && allowed(v));

        let best = able.min_by_key(|(id, voter)| {
            let latency = self.expected_latency(**id).unwrap_or(u64::MAX);
            (
                voter.impairment.is_some(),
                voter.reach.suspect_links,
                latency,
                **id,
            )
        });
        best.map(|(id, _)| *id)
    }
}
