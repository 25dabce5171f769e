//! Compares this node's state with the hashes that the voters report in their pings.
//!
//! Only hashes of the same log index are compared. Clocks, restarts, snapshots and lag can thus
//! delay a comparison, but never falsify it.
//!
//! The majority is not always right. If its machines were restored from older snapshots, it has
//! filled the indexes of committed entries anew, perhaps in the same term, so Raft notices nothing.
//! A node that has diverged therefore also compares the last entry that it had when it started.
//! It stores that entry's checksum until a majority confirms its state, because Raft may overwrite
//! the entry, and the node may restart before the verdict.

use futures::future::join_all;
use meridian_mutants::{self as mutants, Mutant};
use meridian_proto::log::v1 as log_pb;
use meridian_proto::peer::v1::{CompareEntryRequest, StateHash};
use meridian_runtime::blocking::block_in_place;
use meridian_storage::keys::{self, MetaKey};
use meridian_storage::{Batch, StorageError};
use tokio::time::timeout;

use crate::fault::ReplicaFault;
use crate::group::RaftGroup;
use crate::peers::Lane;
use crate::types::{NodeId, RaftNode};

/// The number of its latest hashes that a node offers. Each node samples the log at its own times.
const SAMPLES_MAX: usize = 3;

impl RaftGroup {
    /// Offers this node's hashes to its peers. Returns a log index at which a majority of the
    /// voters has another hash, if there is one.
    ///
    /// Busy replicas share the index of `checkpoint`, and quiet ones that of a recent sample.
    pub fn compare_state(&self, checkpoint: Option<StateHash>) -> Option<u64> {
        let (index, hash) = block_in_place(|| self.state_hash());
        let mut own = vec![StateHash { index, hash }];
        let earlier = self.peers.state_hashes(self.peers.node_id()).into_iter();
        own.extend(
            earlier
                .filter(|sample| sample.index < index)
                .take(SAMPLES_MAX - 1),
        );
        own.extend(checkpoint);
        // Index 0 also stands for a node that has applied nothing.
        own.retain(|own| own.index > 0);
        self.peers.set_state_hashes(own.clone());

        let status = self.status();
        let voters = status.members.keys().filter(|id| status.is_voter(**id));
        let reports: Vec<_> = voters.map(|id| self.peers.state_hashes(*id)).collect();
        let agreed = own.iter().filter(|own| is_agreed(own, &reports));
        if let Some(index) = agreed.map(|own| own.index).max() {
            self.confirm_entries(index);
        }
        find_diverged_index(&own, &reports).filter(|_| !mutants::is(Mutant::DivergenceIgnored))
    }

    /// Forgets the unconfirmed entry, if the majority's state at `index` includes it.
    fn confirm_entries(&self, index: u64) {
        let mut entry = self.unconfirmed_entry.lock();
        if entry.take_if(|entry| entry.index <= index).is_none() {
            return;
        }

        let mut batch = Batch::default();
        batch.delete(
            keys::META,
            MetaKey::UnconfirmedEntry.key(self.peers.group()),
        );
        if let Err(error) = self.state_reader().db().write(batch) {
            tracing::error!(%error, "the confirmation of the state is not recorded");
        }
    }

    /// Records that the state differs from the majority's at `index`. Only a rebuild undoes this.
    ///
    /// # Errors
    /// [`StorageError`] if the record is not durable. It holds until a restart even so.
    pub async fn mark_diverged(&self, index: u64) -> Result<(), StorageError> {
        let unique_entry = self.find_unique_entry().await;
        self.peers.set_diverged(unique_entry.is_some());

        let (db, group) = (self.state_reader().db(), self.peers.group());
        let record = |index| log_pb::LogId { term: 0, index };
        let mut batch = Batch::default();
        db.put_meta(&mut batch, group, MetaKey::Diverged, &record(index));
        if let Some(index) = unique_entry {
            db.put_meta(&mut batch, group, MetaKey::UniqueWrites, &record(index));
        }
        db.write(batch)?;
        db.wait_synced().await
    }

    /// Returns the way in which this node's state was found to differ from the majority's.
    pub fn divergence(&self) -> Option<ReplicaFault> {
        self.peers.find_divergence(self.peers.node_id())
    }

    /// Returns the index of the unconfirmed entry, if another voter has applied a different one.
    async fn find_unique_entry(&self) -> Option<u64> {
        let entry = (*self.unconfirmed_entry.lock())?;
        let status = self.status();
        let others = status.members.iter();
        let others = others.filter(|(id, member)| member.voter && **id != status.node_id);

        let answers = others.map(|(id, member)| self.compare_entry(*id, &member.node, entry));
        let differs = join_all(answers).await.contains(&Some(true));
        differs.then_some(entry.index)
    }

    /// Returns whether the entry of member `id` differs, or `None` if it does not answer.
    async fn compare_entry(
        &self,
        id: NodeId,
        node: &RaftNode,
        entry: CompareEntryRequest,
    ) -> Option<bool> {
        let mut client = self.peers.client(id, node, Lane::Control).ok()?;
        let route = self.peers.route(id);
        let request = self.peers.request(CompareEntryRequest { route, ..entry });

        let time_limit = self.timing.link_check_timeout();
        let reply = timeout(time_limit, client.compare_entry(request)).await;
        Some(reply.ok()?.ok()?.get_ref().differs)
    }
}

/// Returns true if a majority of the voters reports this hash.
fn is_agreed(hash: &StateHash, reports: &[Vec<StateHash>]) -> bool {
    let backers = reports.iter().filter(|report| report.contains(hash));
    backers.count() > reports.len() / 2
}

/// Returns an index of `own` at which a majority reports one other hash. `reports` has an item for
/// each voter, also for a silent one.
fn find_diverged_index(own: &[StateHash], reports: &[Vec<StateHash>]) -> Option<u64> {
    let mut contradictions = reports.iter().flatten().filter(|other| {
        own.iter()
            .any(|own| own.index == other.index && own.hash != other.hash)
    });
    let agreed = contradictions.find(|other| is_agreed(other, reports));
    agreed.map(|other| other.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the verdict of the first node. Each voter reports pairs of an index and a hash.
    fn judge(voters: &[&[(u64, u64)]]) -> Option<u64> {
        let to_hash = |&(index, hash): &(u64, u64)| StateHash { index, hash };
        let reports: Vec<Vec<_>> = voters
            .iter()
            .map(|pairs| pairs.iter().map(to_hash).collect())
            .collect();
        find_diverged_index(&reports[0], &reports)
    }

    #[test]
    fn only_the_node_that_differs_from_a_majority_has_diverged() {
        assert_eq!(judge(&[&[(9, 1)], &[(9, 2)], &[(9, 2)]]), Some(9));
        assert_eq!(judge(&[&[(9, 2)], &[(9, 1)], &[(9, 2)]]), None);
    }

    #[test]
    fn busy_replicas_are_compared_at_their_checkpoint() {
        let verdict = judge(&[&[(21, 7), (9, 1)], &[(22, 8), (9, 2)], &[(23, 9), (9, 2)]]);
        assert_eq!(verdict, Some(9));
    }

    #[test]
    fn no_node_has_diverged_without_a_majority_for_one_hash() {
        assert_eq!(judge(&[&[(9, 1)], &[(9, 2)], &[(9, 3)]]), None);
        assert_eq!(judge(&[&[(9, 1)], &[(9, 2)], &[]]), None);
        assert_eq!(judge(&[&[(9, 1)], &[(9, 2)]]), None);
        assert_eq!(judge(&[&[(9, 1)], &[(9, 2)], &[(9, 2)], &[]]), None);
        // A voter counts once, even if its checkpoint is its current state.
        assert_eq!(judge(&[&[(9, 1)], &[(9, 2), (9, 2)], &[]]), None);
    }

    #[test]
    fn a_lagging_node_has_not_diverged() {
        assert_eq!(judge(&[&[(5, 1)], &[(9, 2)], &[(9, 2)]]), None);
    }
}
