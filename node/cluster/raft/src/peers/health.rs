//! Tracks the condition of this node's replica, and of those of its peers.

use std::sync::{Arc, Weak};
use std::time::Duration;

use meridian_proto::peer::v1::StateHash;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Peers;
use crate::fault::{Impairment, ReplicaFault, SnapshotDownload, StallCause};
use crate::progress::in_term;
use crate::types::{LogId, NodeId};

/// The condition of this node's replica, which its ping replies report.
#[derive(Default)]
pub(super) struct OwnHealth {
    state_hashes: Vec<StateHash>,
    divergence: Option<ReplicaFault>,
    vote_floor: Option<LogId>,
    /// The receiver of the latest file owns its progress, so a transfer that breaks leaves none.
    download: Weak<Mutex<SnapshotDownload>>,
    condition: OwnCondition,
    /// The term in which this leader sends nothing, and the end of that silence.
    silent_until: Option<(u64, Instant)>,
}

/// The verdicts of the [health monitor](crate::health) on this node.
#[derive(Clone, Copy, Default)]
pub(crate) struct OwnCondition {
    pub is_disk_hung: bool,
    pub are_reads_hung: bool,
    pub is_disk_slow: bool,
    pub has_stuck_writes: bool,
    pub is_leader_link_stuck: bool,
}

impl Peers {
    /// Sets the hashes that this node reports.
    pub(crate) fn set_state_hashes(&self, hashes: Vec<StateHash>) {
        self.0.health.lock().state_hashes = hashes;
    }

    /// Returns the hashes that `id` last reported. It may be this node.
    pub(crate) fn state_hashes(&self, id: NodeId) -> Vec<StateHash> {
        if id == self.0.from {
            return self.0.health.lock().state_hashes.clone();
        }

        let pings = self.0.last_pings.lock();
        pings
            .get(&id)
            .map_or_else(Vec::new, |ping| ping.state_hashes.clone())
    }

    /// Reports from now on that this node's state differs from the majority's.
    pub(crate) fn set_diverged(&self, has_unique_writes: bool) {
        self.0.health.lock().divergence = Some(classify_divergence(has_unique_writes));
    }

    /// Returns true if `id` is known to have diverged. It may be this node.
    pub(crate) fn is_diverged(&self, id: NodeId) -> bool {
        self.find_divergence(id).is_some()
    }

    /// Returns the way in which `id` is known to have diverged. It may be this node.
    pub(crate) fn find_divergence(&self, id: NodeId) -> Option<ReplicaFault> {
        if id == self.0.from {
            return self.0.health.lock().divergence;
        }

        let pings = self.0.last_pings.lock();
        let ping = pings.get(&id).filter(|ping| ping.diverged)?;
        Some(classify_divergence(ping.unique_writes))
    }

    /// Sets the position that this node must reach to end its rebuild, or ends the rebuild.
    pub(crate) fn set_vote_floor(&self, floor: Option<LogId>) {
        self.0.health.lock().vote_floor = floor;
    }

    /// Returns the position that this node must reach, if it is being rebuilt.
    pub(crate) fn vote_floor(&self) -> Option<LogId> {
        self.0.health.lock().vote_floor
    }

    /// Returns true if `id` last reported that it is being rebuilt. It may be this node.
    pub(crate) fn is_rebuilding(&self, id: NodeId) -> bool {
        if id == self.0.from {
            return self.vote_floor().is_some();
        }

        let pings = self.0.last_pings.lock();
        pings.get(&id).is_some_and(|ping| ping.rebuilding)
    }

    /// Reports a download for as long as the returned handle lives.
    pub(crate) fn start_download(&self, from: NodeId, length: u64) -> Arc<Mutex<SnapshotDownload>> {
        let download = Arc::new(Mutex::new(SnapshotDownload {
            from,
            received: 0,
            length,
        }));
        self.0.health.lock().download = Arc::downgrade(&download);
        download
    }

    /// Returns the progress of the file that this node is receiving, if any.
    pub(crate) fn download(&self) -> Option<SnapshotDownload> {
        let download = self.0.health.lock().download.upgrade();
        download.map(|download| *download.lock())
    }

    /// Sets the verdicts on this node.
    pub(crate) fn set_own_condition(&self, condition: OwnCondition) {
        self.0.health.lock().condition = condition;
    }

    /// Returns the verdicts on this node.
    pub(crate) fn own_condition(&self) -> OwnCondition {
        self.0.health.lock().condition
    }

    /// Returns the verdicts that `id` last reported on itself. It may be this node.
    fn reported_condition(&self, id: NodeId) -> OwnCondition {
        if id == self.0.from {
            return self.own_condition();
        }

        let pings = self.0.last_pings.lock();
        pings
            .get(&id)
            .map_or_else(OwnCondition::default, |ping| OwnCondition {
                is_disk_hung: ping.disk_hangs,
                is_disk_slow: ping.disk_slow,
                has_stuck_writes: ping.writes_stuck,
                ..OwnCondition::default()
            })
    }

    /// Stops this leader's heartbeats and appends in `term` for a while.
    pub(crate) fn fall_silent(&self, term: u64, duration: Duration) {
        self.0.health.lock().silent_until = Some((term, Instant::now() + duration));
    }

    /// Returns true if this leader must send nothing in `term`.
    pub(crate) fn is_silent(&self, term: u64) -> bool {
        let until = in_term(self.0.health.lock().silent_until, term);
        until.is_some_and(|until| Instant::now() < until)
    }

    /// Records the term in which `id` syncs entries too late, or that it keeps up.
    pub(crate) fn set_overdue(&self, id: NodeId, term: Option<u64>) {
        self.0.progress.lock().entry(id).or_default().overdue = term;
    }

    /// Returns the fault of the replica of `id` that is known in `term`. It may be this node.
    /// `is_heard` is true if the member has recently answered this node's heartbeats.
    pub(crate) fn find_replica_fault(
        &self,
        id: NodeId,
        term: u64,
        is_heard: bool,
    ) -> Option<ReplicaFault> {
        if self.is_rebuilding(id) {
            return Some(ReplicaFault::Rebuilding);
        }

        // A member that is down is reported as such.
        let is_up = is_heard || !self.0.ping_failures.lock().contains_key(&id);
        let stall = self.find_stall(id, term).filter(|_| is_up);
        stall
            .map(ReplicaFault::Stalled)
            .or(self.find_divergence(id))
    }

    fn find_stall(&self, id: NodeId, term: u64) -> Option<StallCause> {
        if self.reported_condition(id).is_disk_hung {
            return Some(StallCause::HungDisk);
        }

        let progress = self.0.progress.lock();
        let log = progress.get(&id)?;
        if log.reverted == Some(term) {
            return Some(StallCause::LostEntries);
        }
        (log.overdue == Some(term)).then_some(StallCause::Unknown)
    }

    /// Returns the reason to prefer another leader to `id`, if any. It may be this node.
    pub(crate) fn find_impairment(&self, id: NodeId) -> Option<Impairment> {
        let condition = self.reported_condition(id);
        let is_unproven = self.link_unproven_for(id) >= Some(self.0.timing.link_check_timeout());
        if condition.has_stuck_writes || is_unproven {
            return Some(Impairment::StuckWrites);
        }
        condition.is_disk_slow.then_some(Impairment::SlowDisk)
    }
}

fn classify_divergence(has_unique_writes: bool) -> ReplicaFault {
    match has_unique_writes {
        true => ReplicaFault::UniqueWrites,
        false => ReplicaFault::Diverged,
    }
}
