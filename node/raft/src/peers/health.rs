//! Tracks the condition of this node's replica, and of those of its peers.

use meridian_proto::peer::v1::StateHash;

use super::Peers;
use crate::fault::ReplicaFault;
use crate::types::{LogId, NodeId};

/// The condition of this node's replica, which its ping replies report.
#[derive(Default)]
pub(super) struct OwnHealth {
    state_hashes: Vec<StateHash>,
    is_diverged: bool,
    vote_floor: Option<LogId>,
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
    pub(crate) fn set_diverged(&self) {
        self.0.health.lock().is_diverged = true;
    }

    /// Returns true if `id` is known to have diverged. It may be this node.
    pub(crate) fn is_diverged(&self, id: NodeId) -> bool {
        if id == self.0.from {
            return self.0.health.lock().is_diverged;
        }

        let pings = self.0.last_pings.lock();
        pings.get(&id).is_some_and(|ping| ping.diverged)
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

    /// Returns the fault of the replica of `id` that is known in `term`. It may be this node.
    pub(crate) fn find_fault(&self, id: NodeId, term: u64, lags: bool) -> Option<ReplicaFault> {
        let reverted = self.0.progress.lock().get(&id).and_then(|log| log.reverted);

        if self.is_rebuilding(id) {
            Some(ReplicaFault::Rebuilding)
        } else if reverted == Some(term) {
            Some(ReplicaFault::LostEntries)
        } else if lags {
            Some(ReplicaFault::Lagging)
        } else {
            self.is_diverged(id).then_some(ReplicaFault::Diverged)
        }
    }
}
