//! Statistics and policy for leader placement. `meridian_maintenance::placement` acts on them.

pub mod policy;
mod writes;

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_proto::peer::v1 as peer;
use meridian_raft::{NodeId, RaftGroup, RaftMember, RaftStatus};
use parking_lot::Mutex;
use tokio::time::Instant;

use self::policy::{PlacementView, Voter};
use self::writes::WriteCounts;

/// The statistics that a node collects for leader placement.
pub struct LeadershipTracker {
    /// True if leadership follows the sun.
    pub follows: bool,
    term_stats: Mutex<Option<TermStats>>,
}

/// Statistics for the term that this node leads.
struct TermStats {
    term: u64,
    since: Instant,
    writes: WriteCounts,
}

impl LeadershipTracker {
    /// Creates the tracker. `follows` enables following the sun. A pin applies either way.
    pub fn new(follows: bool) -> Self {
        Self {
            follows,
            term_stats: Mutex::default(),
        }
    }

    /// Counts a successful write that entered through node `from`, which may be this node. The
    /// leader's own proposals move with leadership and are not counted.
    pub fn record_write(&self, from: NodeId) {
        if let Some(leads) = &mut *self.term_stats.lock() {
            leads.writes.record_write(from, Instant::now());
        }
    }

    /// Resets the statistics if the term changed. `None` means that this node is not the leader.
    pub fn set_term(&self, term: Option<u64>) {
        let mut leads = self.term_stats.lock();
        if leads.as_ref().map(|leads| leads.term) != term {
            let now = Instant::now();
            *leads = term.map(|term| TermStats {
                term,
                since: now,
                writes: WriteCounts::new(now),
            });
        }
    }

    /// Returns the time as leader in this term, and the recent writes by member.
    pub fn tenure_and_writes(&self, status: &RaftStatus) -> (Duration, BTreeMap<NodeId, u64>) {
        let mut leads = self.term_stats.lock();
        let Some(leads) = leads.as_mut().filter(|leads| leads.term == status.term) else {
            return Default::default();
        };
        let now = Instant::now();
        let mut counts = leads.writes.counts(now);
        // Removed members forward no more writes.
        counts.retain(|id, _| status.members.contains_key(id));
        (now - leads.since, counts)
    }

    /// Returns the leader's placement statistics.
    pub fn placement_report(&self, group: &RaftGroup, status: &RaftStatus) -> peer::Leadership {
        let (led, writes) = self.tenure_and_writes(status);
        let view = placement_view(group, status, writes);
        let weighed = |id: &NodeId| peer::leadership::Member {
            node: *id,
            writes: view.writes.get(id).copied().unwrap_or(0),
            write_us: match view.voters.contains_key(id) {
                true => view.expected_latency(*id),
                false => None,
            },
        };
        peer::Leadership {
            led_ms: led.as_millis().try_into().unwrap_or(u64::MAX),
            follows: self.follows,
            nodes: status.members.keys().map(weighed).collect(),
        }
    }
}

/// The voters as this leader sees them.
pub fn placement_view(
    group: &RaftGroup,
    status: &RaftStatus,
    writes: BTreeMap<NodeId, u64>,
) -> PlacementView {
    let (fit, silence_max) = (group.transfer_candidates(), group.timing().silence_max());
    let voters = status.members.iter().filter(|(_, member)| member.voter);
    let voter = |(id, member): (&NodeId, &RaftMember)| {
        let heard = member
            .last_ack
            .is_some_and(|at| at.elapsed() <= silence_max);
        let voter = Voter {
            region: member.node.region.clone(),
            responsive: heard || *id == status.node_id,
            eligible: fit.contains(id),
        };
        (*id, voter)
    };
    PlacementView {
        leader: status.node_id,
        voters: voters.map(voter).collect(),
        writes,
        round_trips: group.round_trip_matrix(),
    }
}
