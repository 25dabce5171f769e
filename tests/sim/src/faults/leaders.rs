//! Leader faults: the leader is isolated, another takes over, and the old leader catches up.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_proto::livechat::v1::LeaveChatRequest;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_workload::harness::{ClientHost, ClusterChannels as _};
use meridian_workload::operator::OPERATOR;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::time::{sleep, timeout};

use super::SimNemesis;
use crate::cluster::SimNode;

impl SimNemesis {
    /// Returns the term and index of the node that claims leadership in the highest term.
    pub(super) fn leader(&self) -> Option<(u64, usize)> {
        let machines = self.nodes.iter().enumerate();
        machines
            .filter_map(|(n, m)| Some((m.leader_term()?, n)))
            .max()
    }

    /// Deposes the leader in a way that exposes votes or log entries that are not durable.
    pub(super) async fn depose_leader(&mut self) -> anyhow::Result<bool> {
        let Some((term, old)) = self.leader() else {
            return Ok(false);
        };
        self.heal_network_and_disks();
        // Keep votes unsynced for a while.
        for machine in &self.nodes {
            machine.set_extra_fsync_latency(Duration::from_millis(100));
        }
        let is_old = self.nodes[old].id;
        self.isolate_fully(old);
        let Some(new) = self.wait_successor(term, old).await else {
            return Ok(false);
        };
        let later = self.random.random_range(0..80);
        sleep(Duration::from_millis(later)).await;
        self.net().heal();
        self.isolate_fully(new);
        let is_new = self.nodes[new].id;
        self.log_event(format!(
            "node {is_new} took over from {is_old} and is isolated; its voters lose power"
        ));
        let voted = self.running_except(&[is_old, is_new]);
        self.restart(voted, |machine| machine.lose_power(0)).await?;
        let later = self.random.random_range(500..5_000);
        sleep(Duration::from_millis(later)).await;
        self.heal_network_and_disks();
        if let Some(old) = self.index_of(is_old) {
            self.wait_mid_write(old).await;
            self.log_event(format!("node {is_old} loses its power"));
            let old = vec![is_old];
            self.restart(old, |machine| machine.lose_power(0)).await?;
        }
        Ok(true)
    }

    /// Waits for a leader in a later term and returns its index. Heals the network on timeout.
    async fn wait_successor(&mut self, term: u64, old: usize) -> Option<usize> {
        let others = self.nodes.iter().enumerate().filter(|(n, _)| *n != old);
        let mut lead: FuturesUnordered<_> = others
            .map(async |(n, machine)| {
                machine.wait_leader_after(term).await;
                n
            })
            .collect();
        let first = timeout(Duration::from_secs(6), lead.next()).await;
        drop(lead);
        let new = first.ok().flatten();
        if new.is_none() {
            self.heal_network_and_disks();
        }
        new
    }

    /// Sometimes forces a log conflict. Returns true if it did.
    pub(super) async fn maybe_force_log_conflict(&mut self) -> anyhow::Result<bool> {
        let Some(mut rng) = self.log_conflicts.clone() else {
            return Ok(false);
        };
        let injected = rng.random_bool(0.1) && self.force_log_conflict(&mut rng).await?;
        self.log_conflicts = Some(rng);
        Ok(injected)
    }

    /// Isolates the leader with a longer log than its successor's, then kills it while that log is
    /// overwritten.
    ///
    /// Conflicting entries that were not truncated reappear after the restart.
    async fn force_log_conflict(&mut self, rng: &mut ChaCha8Rng) -> anyhow::Result<bool> {
        let Some((term, old)) = self.leader() else {
            return Ok(false);
        };
        let id = self.nodes[old].id;
        if self.damaged == Some(id) || !self.can_lose_node() {
            return Ok(false);
        }
        self.heal_network_and_disks();
        self.isolate_fully(old);
        let near = ClientHost {
            region: rng.random_range(0..3),
            ..OPERATOR
        };
        let channel = self.net().channel(near, id);
        for _ in 0..rng.random_range(20..200) {
            // A command without effect still enters the log, and no other command depends on it.
            let request = LeaveChatRequest {
                request_id: format!("leave {:016x}", rng.random::<u64>()),
                chat_id: "nothing".to_owned(),
            };
            let mut visitor = VisitorServiceClient::new(channel.clone());
            tokio::spawn(async move {
                // The request fails or is handled by another leader.
                let _ = visitor.leave_chat(request).await;
            });
        }
        if self.wait_successor(term, old).await.is_none() {
            return Ok(false);
        }
        let undecided = self.nodes[old].uncommitted_entries();
        self.log_event(format!(
            "node {id} was isolated with {undecided} uncommitted entries and will be killed while \
             they are overwritten"
        ));
        self.net().heal();
        self.nodes[old].wait_unsynced_write().await;
        sleep(Duration::from_millis(rng.random_range(0..300))).await;
        self.restart(vec![id], SimNode::kill).await?;
        Ok(undecided > 0)
    }

    fn isolate_fully(&self, one: usize) {
        let id = self.nodes[one].id;
        for other in self.nodes.iter().filter(|m| m.id != id) {
            self.net().block_link(id, other.id);
            self.net().block_link(other.id, id);
        }
    }
}
