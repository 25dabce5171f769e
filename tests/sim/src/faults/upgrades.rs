//! Upgrades and rolls back one step at a time, so that other faults strike between any two.

use std::time::Duration;

use meridian_proto::livechat::v1::BeginUpgradeRequest;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::SimNemesis;
use crate::cluster::SimNode;
use crate::plan::SimFault;

/// Time limit for finishing an upgrade after the last fault.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(120);
/// Time after which the operator waits for the barrier before installing, as the runbook says.
/// A hasty one can restart a majority again and again, each time before it has elected a leader.
const HASTE_TIME: Duration = Duration::from_secs(60);
/// Time for which a request for a barrier may be retried or delayed.
const REQUEST_LIFETIME: Duration = Duration::from_secs(16);
/// Pause between the operator's checks of an unfinished upgrade.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl SimNemesis {
    /// Takes the next step of an upgrade or a rollback. Some steps come in the wrong order.
    pub(super) async fn maybe_upgrade(&mut self) -> anyhow::Result<()> {
        let Some(mut rng) = self.upgrades.clone() else {
            return Ok(());
        };
        self.switch_exited_nodes().await?;

        let chance = if self.is_upgraded() { 0.25 } else { 0.1 };
        if rng.random_bool(chance) {
            let wanted = self.environment.builds.switch_wanted();
            self.log_event(format!("the operator now wants build {wanted:?}"));
            self.count_fault(SimFault::Upgraded);
            self.requests_end = self
                .last_request
                .map_or(self.requests_end, |at| at + REQUEST_LIFETIME);
        }

        if !self.is_upgraded() {
            if rng.random_bool(0.8) {
                self.request_barrier(rng.random_range(0..self.nodes.len()));
                sleep(Duration::from_millis(rng.random_range(0..1_000))).await;
            }
            self.install_wanted_build(0.6, &mut rng).await?;
        }
        self.upgrades = Some(rng);
        Ok(())
    }

    /// Finishes the upgrade in progress, and starts no more.
    pub(super) async fn finish_upgrade(&mut self) -> anyhow::Result<()> {
        let Some(mut rng) = self.upgrades.take() else {
            return Ok(());
        };

        let began = Instant::now();
        let deadline = began + UPGRADE_TIMEOUT;
        loop {
            self.switch_exited_nodes().await?;
            self.replace_exited().await?;
            let one = rng.random_range(0..self.nodes.len());
            let is_quiet = self.is_upgraded() && self.requests_end <= Instant::now();
            // An unconfirmed barrier may wait in a log. A confirmed request overrules it.
            if is_quiet && self.request_barrier(one).await? && self.is_upgraded() {
                return Ok(());
            }
            anyhow::ensure!(Instant::now() < deadline, "the upgrade does not finish");

            if !self.is_upgraded() {
                self.request_barrier(one);
            }
            sleep(CHECK_INTERVAL).await;
            if began.elapsed() < HASTE_TIME || self.has_reached_barrier() {
                self.install_wanted_build(0.3, &mut rng).await?;
            }
        }
    }

    /// Returns true if the newest barrier that any node knows leads to the wanted build.
    fn has_reached_barrier(&self) -> bool {
        let wanted = self.environment.builds.wanted().rules();
        let groups = self.nodes.iter().filter_map(SimNode::group);
        let newest = groups.map(|group| group.gate()).max_by_key(|g| g.barrier);
        newest.is_some_and(|gate| gate.next.or(gate.rules) == Some(wanted))
    }

    /// Returns true if every member runs the wanted build, and holds nothing for the other one.
    fn is_upgraded(&self) -> bool {
        let wanted = self.environment.builds.wanted();
        let groups = self.nodes.iter().filter_map(SimNode::group);
        let barrier = groups.map(|group| group.gate().barrier).max();

        let is_done = |node: &SimNode| {
            let Some(group) = node.group() else {
                return node.build == wanted;
            };
            let status = group.status();
            let gate = group.gate();
            let is_past = gate.admits(wanted.rules()) && Some(status.purged) >= barrier;
            node.build == wanted && (is_past || status.last_log == 0 && gate.rules.is_none())
        };
        self.nodes.iter().all(is_done)
    }

    /// Asks a node for a barrier, in a task that returns true if the node confirms it.
    fn request_barrier(&mut self, one: usize) -> JoinHandle<bool> {
        let wanted = self.environment.builds.wanted();
        let id = self.nodes[one].id;
        self.log_event(format!("node {id} is asked for a barrier to {wanted:?}"));

        self.last_request = Some(Instant::now());
        let mut admin = self.admin_client(id);
        let request = BeginUpgradeRequest {
            rules: wanted.rules().to_string(),
            dry_run: false,
        };
        tokio::spawn(async move { admin.begin_upgrade(request).await.is_ok() })
    }

    /// Restarts some nodes on the wanted build, whether or not they have reached a barrier.
    async fn install_wanted_build(
        &mut self,
        share: f64,
        rng: &mut ChaCha8Rng,
    ) -> anyhow::Result<()> {
        let wanted = self.environment.builds.wanted();
        // A node that is down comes back on the wanted build alone.
        for node in self.nodes.iter_mut().filter(|node| !node.is_running()) {
            node.build = wanted;
        }

        for id in self.running_except(&[]) {
            let behind = |one: &usize| self.nodes[*one].build != wanted;
            if let Some(one) = self.index_of(id).filter(behind)
                && rng.random_bool(share)
            {
                self.switch_build(one, rng).await?;
            }
        }
        Ok(())
    }

    /// Ends a node in a random way, and starts it on the other build.
    async fn switch_build(&mut self, one: usize, rng: &mut ChaCha8Rng) -> anyhow::Result<()> {
        let node = &mut self.nodes[one];
        match rng.random_range(0..3) {
            0 => node.kill(),
            1 => node.lose_power(rng.random_range(0..3)),
            _ => node.stop().await?,
        }
        self.start_other_build(one).await
    }

    /// Restarts the nodes that ask for the other build.
    async fn switch_exited_nodes(&mut self) -> anyhow::Result<()> {
        for id in self.running_except(&[]) {
            let exited = |one: &usize| self.nodes[*one].needs_other_build();
            if let Some(one) = self.index_of(id).filter(exited) {
                self.nodes[one].kill();
                self.start_other_build(one).await?;
            }
        }
        Ok(())
    }

    async fn start_other_build(&mut self, one: usize) -> anyhow::Result<()> {
        let node = &mut self.nodes[one];
        node.build = node.build.other();
        let event = format!("node {} gets build {:?}", node.id, node.build);
        self.log_event(event);
        self.start_or_replace(one).await
    }
}
