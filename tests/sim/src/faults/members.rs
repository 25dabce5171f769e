//! Operator actions: replacing lost nodes and draining nodes for maintenance.

use std::time::Duration;

use anyhow::Context as _;
use meridian_proto::livechat::v1::drain_nodes_request::Target;
use meridian_workload::fixture::region_name;
use meridian_workload::operator;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::time::{sleep, timeout};

use super::SimNemesis;
use crate::cluster::SimNode;
use crate::plan::SimFault;

/// Time limit for a membership change after the last fault.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(120);
/// Time after which the operator gives up on starting or undoing a drain.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

impl SimNemesis {
    /// Replaces the corrupted node if it has exited, and waits for any membership change.
    ///
    /// # Errors
    /// The membership change fails.
    pub async fn finish_replacement(&mut self) -> anyhow::Result<()> {
        self.replace_exited().await?;
        if let Some((old, change)) = self.replacing.take() {
            let changed = timeout(MEMBERSHIP_TIMEOUT, change).await;
            let changed = changed.context("the members cannot be changed")?;
            changed?.map_err(anyhow::Error::msg)?;
            self.log_event(format!("node {old} is replaced"));
        }
        Ok(())
    }

    /// Returns true if the corrupted node hit the corruption while running.
    pub fn has_corrupt_node_exited(&self) -> bool {
        self.exited_corrupt_node().is_some()
    }

    fn exited_corrupt_node(&self) -> Option<usize> {
        let one = self.index_of(self.damaged?)?;
        let node = &self.nodes[one];
        (node.has_exited() && !node.needs_other_build()).then_some(one)
    }

    /// Replaces the corrupted node if it has exited.
    pub(super) async fn replace_exited(&mut self) -> anyhow::Result<()> {
        if let Some(one) = self.exited_corrupt_node() {
            self.log_event("the corrupted node has exited");
            self.replace_node(one).await?;
        }
        Ok(())
    }

    /// Returns true while a lost node is being replaced.
    pub(super) fn is_replacing(&self) -> bool {
        let change = self.replacing.as_ref();
        change.is_some_and(|(_, change)| !change.is_finished())
    }

    /// Removes a node permanently and replaces it in the background. First waits for any earlier
    /// replacement.
    pub(super) async fn replace_node(&mut self, one: usize) -> anyhow::Result<()> {
        if let Some((_, change)) = self.replacing.take() {
            change.await?.map_err(anyhow::Error::msg)?;
        }
        let mut old = self.nodes.remove(one);
        let id = self.next_id;
        self.next_id += 1;
        self.log_event(format!(
            "node {} is lost permanently; node {id} replaces it",
            old.id
        ));
        old.lose_power(0);
        // Its clock counts until it is removed, so no other clock may be wrong.
        if old.had_far_clock() {
            self.wrong_clocks = None;
        }
        let fsync_latency = Duration::from_micros(self.random.random_range(300..30_000));
        let at = (id, old.region);
        let mut new = SimNode::new(&self.environment, at, self.random.random(), fsync_latency);
        let rng = self.join_tokens.as_mut();
        let invited = rng.is_some_and(|rng| rng.random_bool(0.6));
        if invited {
            new.set_join_token(self.nodes.iter().map(|m| m.id));
            self.count_fault(SimFault::Invited);
        }
        new.start().await.context("a new node starts")?;
        self.maybe_crash_in_snapshot(&new);
        let member = new.member();
        self.nodes.push(new);
        let nodes: Vec<u64> = self.nodes.iter().map(|m| m.id).collect();
        *self.harness.nodes.lock() = nodes;
        let (harness, seed) = (self.harness.clone(), self.random.random());
        let change = match invited {
            true => tokio::spawn(operator::invite_replacement(harness, (old.id, id), seed)),
            false => tokio::spawn(operator::replace_node(harness, (old.id, member), seed)),
        };
        self.replacing = Some((old.id, change));
        self.damaged = None;
        Ok(())
    }

    /// Sometimes drains nodes, or restarts the drained ones and undoes the drain.
    pub(super) async fn maybe_run_maintenance(&mut self) -> anyhow::Result<()> {
        let Some(mut rng) = self.maintenance.clone() else {
            return Ok(());
        };
        if rng.random_bool(0.4) {
            match self.drained.take() {
                None => self.drain_random(&mut rng).await,
                Some(what) => self.restart_drained(what, &mut rng).await?,
            }
        }
        self.maintenance = Some(rng);
        Ok(())
    }

    /// Drains a random node or its whole region.
    async fn drain_random(&mut self, rng: &mut ChaCha8Rng) {
        let one = &self.nodes[rng.random_range(0..self.nodes.len())];
        let what = match rng.random_bool(0.3) {
            true => Target::RegionId(region_name(one.region)),
            false => Target::NodeId(one.id),
        };
        let within_ms = rng.random_range(1_000..15_000);
        if self.request_drain(&what, Some(within_ms), rng).await {
            self.log_event(format!("{what:?} is drained within {within_ms} ms"));
            self.count_fault(SimFault::Drained);
            self.drained = Some(what);
        }
    }

    /// Stops or kills the drained nodes, and restarts them after a while.
    async fn restart_drained(&mut self, what: Target, rng: &mut ChaCha8Rng) -> anyhow::Result<()> {
        let drained = |machine: &&SimNode| match &what {
            Target::NodeId(id) => machine.id == *id,
            Target::RegionId(region) => region_name(machine.region) == *region,
        };
        let drained = self.nodes.iter().filter(drained);
        let ids: Vec<u64> = drained.map(|m| m.id).collect();
        for id in &ids {
            let graceful = rng.random_bool(0.6);
            // Skip nodes that have failed meanwhile or are now needed for a majority.
            let runs = |one: &usize| self.nodes[*one].is_running() && self.can_lose_node();
            let Some(one) = self.index_of(*id).filter(runs) else {
                continue;
            };
            self.log_event(format!("node {id} is stopped, gracefully: {graceful}"));
            match graceful {
                true => self.nodes[one].stop().await?,
                false => self.nodes[one].kill(),
            }
        }
        sleep(Duration::from_millis(rng.random_range(100..5_000))).await;
        for id in ids {
            if let Some(one) = self
                .index_of(id)
                .filter(|one| !self.nodes[*one].is_running())
            {
                self.start_or_replace(one).await?;
            }
        }
        // If this times out, `end_maintenance` undoes the drain.
        let again = self.request_drain(&what, None, rng).await;
        self.log_event(format!("{what:?} is back, drain undone: {again}"));
        Ok(())
    }

    /// Drains nodes, or undoes the drain if `within_ms` is `None`. Returns true if that succeeded
    /// in time.
    async fn request_drain(
        &self,
        what: &Target,
        within_ms: Option<u32>,
        rng: &mut ChaCha8Rng,
    ) -> bool {
        let asked =
            operator::drain_nodes(self.harness.clone(), what.clone(), within_ms, rng.random());
        timeout(DRAIN_TIMEOUT, asked).await.unwrap_or(false)
    }

    /// Undoes all drains, including unacknowledged ones, and disables further maintenance.
    pub(super) async fn end_maintenance(&mut self) -> anyhow::Result<()> {
        self.drained = None;
        let Some(mut rng) = self.maintenance.take() else {
            return Ok(());
        };
        for region in 0..3 {
            let region = Target::RegionId(region_name(region));
            let asked = operator::drain_nodes(self.harness.clone(), region, None, rng.random());
            let asked = timeout(MEMBERSHIP_TIMEOUT, asked).await;
            asked.context("cannot undo the drain")?;
        }
        Ok(())
    }
}
