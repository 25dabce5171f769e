//! Judges this node and its voters by their progress (invariants 27 and 28).
//!
//! # Problem
//! Raft notices a node that dies. A node can also half work: it answers heartbeats while its fsync
//! hangs, or while its link drops every large packet. It then keeps its leadership and its place in
//! the majority, and no write commits.
//!
//! # Idea
//! The caller proposes a command at least every [`PROBE_INTERVAL`], so a sound log always moves.
//! One task samples that movement, and [`Timing::stall_limit`] without it has three effects:
//!
//! - A voter that has not synced an entry for so long is stalled. No drain or removal counts on it.
//! - A leader whose commit index stands still falls silent, so that the others elect another.
//! - A leader also falls silent if most voters have failed for so long to prove their link to it.
//!
//! Probes are small, so they do not prove a link. A node whose writes are stuck therefore doubts
//! its links, until a large ping has passed each. It campaigns last while it doubts a majority.
//!
//! # Rejected alternatives
//! - A check for each kind of failure. The next kind would again go unnoticed.
//! - Large pings all the time. They would outweigh all other traffic of an idle cluster.
//! - A transfer instead of silence. The successor lacks the stuck entries, so it would refuse.
//! - Barring a stuck leader. The fault may lie with the others, and only it may have every entry.

mod disk;
mod pace;

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_mutants::{self as mutants, Mutant};
use meridian_runtime::spawn_task;
use meridian_storage::SyncMonitor;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use self::disk::RecentSyncs;
pub use self::pace::{Pace, PaceTracker};
use crate::group::RaftGroup;
use crate::network::estimate_transfer_time;
use crate::peers::{OwnCondition, Peers};
use crate::status::{RaftRole, RaftStatus};
use crate::timing::Timing;
use crate::types::NodeId;

/// The longest time that a leader should let pass without a command.
pub const PROBE_INTERVAL: Duration = Duration::from_secs(3);
/// Time without an applied write after which a node is not ready. It allows for a probe, a stall
/// and an election. The promised 15 s also cover the interval between checks.
pub const OUTAGE_AFTER: Duration = Duration::from_secs(13);
/// A write that takes this long casts doubt on its node's links.
pub const WRITE_OVERDUE: Duration = Duration::from_secs(3);

const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// Minimum time for which a leader that fell silent stays impaired. Its fault may be one that pings
/// do not show.
const IMPAIRED_MIN: Duration = Duration::from_secs(60);

impl RaftGroup {
    /// Reports that a write of this node is overdue. Its links count as unproven until large pings
    /// pass them.
    pub fn doubt_links(&self) {
        self.peers.doubt_links(&self.watch_status().borrow());
    }

    /// Returns true if large packets have not passed between this node and its leader for
    /// [`OUTAGE_AFTER`].
    pub fn is_leader_link_stuck(&self) -> bool {
        self.peers.own_condition().is_leader_link_stuck
    }

    /// Returns the age of this node's fsync in progress, or zero.
    pub fn sync_running_for(&self) -> Duration {
        self.state_reader().db().sync_monitor().running_for()
    }
}

/// The task that samples the progress of one node.
pub(crate) struct HealthMonitor {
    peers: Peers,
    status: watch::Receiver<RaftStatus>,
    timing: Timing,
    syncs: SyncMonitor,
    recent_syncs: RecentSyncs,
    link_checks: BTreeMap<NodeId, AbortOnDropHandle<()>>,
    /// The time at which this node last fell silent as a leader.
    silenced_at: Option<Instant>,
    term: TermProgress,
}

/// The samples that are valid under one leader in one term.
#[derive(Default)]
struct TermProgress {
    leadership: (u64, Option<NodeId>),
    /// Durations add up samples, so that a pause of this whole process does not count.
    age: Duration,
    committed: u64,
    commit_stuck_for: Duration,
    paces: BTreeMap<NodeId, PaceTracker>,
}

impl HealthMonitor {
    pub(crate) fn new(
        peers: Peers,
        status: watch::Receiver<RaftStatus>,
        timing: Timing,
        syncs: SyncMonitor,
    ) -> Self {
        syncs.set_limit(timing.slowest_sync());
        Self {
            peers,
            status,
            timing,
            syncs,
            recent_syncs: RecentSyncs::default(),
            link_checks: BTreeMap::new(),
            silenced_at: None,
            term: TermProgress::default(),
        }
    }

    /// Runs until Raft stops.
    pub(crate) async fn run(mut self) {
        loop {
            sleep(SAMPLE_INTERVAL).await;
            let status = self.status.borrow().clone();
            if status.role == RaftRole::Stopped {
                return;
            }

            let leadership = (status.term, status.leader);
            if self.term.leadership != leadership {
                self.term = TermProgress {
                    leadership,
                    ..TermProgress::default()
                };
            }
            self.term.age += SAMPLE_INTERVAL;

            if status.role == RaftRole::Leader {
                self.judge_voters(&status);
                self.judge_leadership(&status);
            }
            self.start_link_checks(&status);
            self.judge_own_condition(&status);
        }
    }

    /// Marks the voters that sync entries too late. The leader is one of them.
    fn judge_voters(&mut self, status: &RaftStatus) {
        self.term.paces.retain(|id, _| status.is_voter(*id));

        for (&id, member) in status.members.iter().filter(|(_, member)| member.voter) {
            let tracker = self.term.paces.entry(id).or_default();
            let synced = member.matched.unwrap_or(0);
            match tracker.record_sample(status.last_log, synced, self.timing.stall_limit()) {
                Pace::Current => self.peers.set_overdue(id, None),
                Pace::Lagging => self.peers.set_overdue(id, Some(status.term)),
                Pace::Undecided => {}
            }
        }
    }

    /// Silences this leader if the others would do better without it.
    fn judge_leadership(&mut self, status: &RaftStatus) {
        let reason = if self.is_commit_stuck(status) {
            "its entries do not commit"
        } else if self.is_out_of_reach(status) {
            "most voters cannot send it their writes"
        } else {
            return;
        };
        if mutants::is(Mutant::StuckLeaderStays) || self.peers.is_silent(status.term) {
            return;
        }

        tracing::error!(
            reason,
            "this leader falls silent, so that the others can elect another; check its peer \
             links, also with large packets, and the disks of the voters"
        );
        // Once the lease has run out, openraft keeps the leader quiet for an election, and then
        // lets it try again.
        let silence = self.timing.election_max() + 2 * self.timing.heartbeat();
        self.peers.fall_silent(status.term, silence);
        self.peers.doubt_links(status);
        self.silenced_at = Some(Instant::now());
        self.term.commit_stuck_for = Duration::ZERO;
    }

    /// Returns true if a majority has answered heartbeats, but has synced nothing for too long. A
    /// busy log moves, however far its end is ahead.
    fn is_commit_stuck(&mut self, status: &RaftStatus) -> bool {
        let lease = self.timing.election_max();
        // openraft deals with a leader that no majority answers.
        let has_lease = status
            .last_quorum_ack
            .is_some_and(|at| at.elapsed() < lease);
        let before = std::mem::replace(&mut self.term.committed, status.committed);

        if before != status.committed || status.committed >= status.last_log {
            self.term.commit_stuck_for = Duration::ZERO;
        } else if has_lease {
            self.term.commit_stuck_for += SAMPLE_INTERVAL;
        }

        // A large entry or a snapshot may be on its way over a slow link.
        let receivers = status.members.iter().filter(|(_, member)| {
            member.voter && member.responded_within(self.timing.stall_limit())
        });
        let bytes = receivers
            .map(|(id, _)| self.peers.transfer_bytes(*id))
            .max();
        let allowance = estimate_transfer_time(bytes.unwrap_or(0));

        let is_alone = status.voter_ids().eq([status.node_id]);
        !is_alone && self.term.commit_stuck_for > self.timing.stall_limit() + allowance
    }

    /// Returns true if enough voters for an election cannot prove their link to this leader.
    fn is_out_of_reach(&self, status: &RaftStatus) -> bool {
        let limit = self.timing.stall_limit();
        let complaints = status
            .voter_ids()
            .filter(|id| self.peers.complaint_age(*id, status.term) >= limit);

        complaints.count() > status.voter_ids().count() / 2
    }

    /// Keeps one check running for each unproven link.
    fn start_link_checks(&mut self, status: &RaftStatus) {
        self.link_checks.retain(|_, check| !check.is_finished());

        for id in status.members.keys() {
            if self.peers.link_unproven_for(*id).is_some() && !self.link_checks.contains_key(id) {
                let check = spawn_task(self.peers.clone().prove_link(*id));
                self.link_checks.insert(*id, AbortOnDropHandle::new(check));
            }
        }
    }

    fn judge_own_condition(&mut self, status: &RaftStatus) {
        let check_time = self.timing.link_check_timeout();
        let proven = status
            .voter_ids()
            .filter(|id| self.peers.link_unproven_for(*id) < Some(check_time));
        let voters = status.voter_ids().count();
        let lacks_majority = voters > 0 && proven.count() <= voters / 2;
        let was_silenced = self
            .silenced_at
            .is_some_and(|at| at.elapsed() < IMPAIRED_MIN);

        let was_link_stuck = self.peers.own_condition().is_leader_link_stuck;
        let is_leader_link_stuck = status.leader.map_or(was_link_stuck, |leader| {
            // A new leader may just have returned, so its link first gets a fresh check.
            let is_checked = was_link_stuck || self.term.age > check_time + SAMPLE_INTERVAL;
            let unproven_for = self.peers.link_unproven_for(leader);
            is_checked && unproven_for >= Some(OUTAGE_AFTER - WRITE_OVERDUE)
        });

        let counts = self.syncs.take_counts();
        self.peers.set_own_condition(OwnCondition {
            is_disk_hung: self.syncs.running_for() > self.timing.stall_limit(),
            is_disk_slow: self.recent_syncs.record_counts(counts, SAMPLE_INTERVAL),
            has_stuck_writes: was_silenced || lacks_majority,
            is_leader_link_stuck,
        });
    }
}
