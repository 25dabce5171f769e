//! Injects and heals faults.

pub mod clocks;
mod half_failures;
mod leaders;
mod members;
mod upgrades;

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::drain_nodes_request::Target;
use meridian_proto::livechat::v1::*;
use meridian_workload::fixture::region_name;
use meridian_workload::harness::{ClientHost, ClusterChannels as _, WorkloadHarness};
use meridian_workload::operator::OPERATOR;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;

use crate::availability::check_write_ages;
use crate::cluster::SimNode;
use crate::net::SimNetwork;
use crate::plan::{SimFault, SimPlan};

/// Owns the nodes and injects faults.
pub struct SimNemesis {
    /// The current nodes.
    pub nodes: Vec<SimNode>,
    /// Injected faults, by kind.
    pub fault_counts: BTreeMap<String, u32>,
    environment: crate::cluster::SimEnvironment,
    harness: WorkloadHarness,
    random: ChaCha8Rng,
    mix: Vec<SimFault>,
    /// Random stream for crash points, if enabled.
    crash_points: Option<ChaCha8Rng>,
    /// Random stream for drains and restarts, if enabled.
    maintenance: Option<ChaCha8Rng>,
    /// Random stream for joins by join token, if enabled.
    join_tokens: Option<ChaCha8Rng>,
    /// Random stream for log conflicts, if enabled.
    log_conflicts: Option<ChaCha8Rng>,
    /// Random stream for large clock errors, if enabled.
    wrong_clocks: Option<ChaCha8Rng>,
    /// Random stream for upgrades and rollbacks, if enabled.
    upgrades: Option<ChaCha8Rng>,
    /// Random stream for half failures, if enabled.
    half_failures: Option<ChaCha8Rng>,
    /// The time at which the present half failure heals.
    half_failure_ends: Option<Instant>,
    /// The time of the last request for a barrier.
    last_request: Option<Instant>,
    /// The time after which no request for an unwanted build can take effect.
    requests_end: Instant,
    next_id: u64,
    /// The replacement in progress: the lost node and the task that changes the membership.
    replacing: Option<(u64, JoinHandle<Result<(), String>>)>,
    /// The node with a corrupted disk. There is at most one, and none during a replacement.
    damaged: Option<u64>,
    /// The drained nodes, which are stopped next.
    drained: Option<Target>,
}

impl SimNemesis {
    /// Creates a nemesis for the faults of the plan.
    pub fn new(
        machines: Vec<SimNode>,
        environment: crate::cluster::SimEnvironment,
        harness: WorkloadHarness,
        mut random: ChaCha8Rng,
        plan: &SimPlan,
    ) -> Self {
        let mix = plan.choose_faults(&mut random);
        harness.trace.log_event(format!("faults: {mix:?}"));
        Self {
            next_id: machines.len() as u64 + 1,
            nodes: machines,
            fault_counts: BTreeMap::new(),
            environment,
            harness,
            random,
            mix,
            crash_points: plan.fault_rng(SimFault::CrashPoint),
            maintenance: plan.fault_rng(SimFault::Drained),
            join_tokens: plan.fault_rng(SimFault::Invited),
            log_conflicts: plan.fault_rng(SimFault::LogConflict),
            wrong_clocks: plan.fault_rng(SimFault::LargeClockSkew),
            upgrades: plan.fault_rng(SimFault::Upgraded),
            half_failures: plan.fault_rng(SimFault::HalfFailure),
            half_failure_ends: None,
            last_request: None,
            requests_end: Instant::now(),
            replacing: None,
            damaged: None,
            drained: None,
        }
    }

    /// Injects and heals random faults until `end`.
    ///
    /// # Errors
    /// A node fails to restart, or its time or its readiness is wrong.
    pub async fn run_until(&mut self, end: Instant) -> anyhow::Result<()> {
        let hour = (end - Instant::now()).as_millis() as u64 / 24;
        while Instant::now() < end {
            let pause = self.random.random_range(hour / 12..hour * 2);
            sleep(Duration::from_millis(pause)).await;
            self.replace_exited().await?;
            self.reap_crashed();
            match self.random.random_range(0..10) {
                0..2 => self.heal_network_and_disks(),
                2..4 => self.start_one_stopped().await?,
                _ if self.mix.is_empty() => {}
                _ => {
                    let fault = self.mix[self.random.random_range(0..self.mix.len())];
                    if self.inject_fault(fault).await? {
                        self.count_fault(fault);
                    }
                }
            }
            if self.maybe_crash_mid_write().await? {
                self.count_fault(SimFault::CrashPoint);
            }
            self.maybe_run_maintenance().await?;
            self.maybe_upgrade().await?;
            if self.maybe_force_log_conflict().await? {
                self.count_fault(SimFault::LogConflict);
            }
            if self.maybe_skew_clock() {
                self.count_fault(SimFault::LargeClockSkew);
            }
            self.maybe_fail_half();
            self.check_time_not_ahead()?;
            check_write_ages(&self.nodes)?;
        }
        Ok(())
    }

    /// Counts an injected fault.
    pub fn count_fault(&mut self, fault: SimFault) {
        *self.fault_counts.entry(format!("{fault:?}")).or_default() += 1;
    }

    /// Heals all faults.
    ///
    /// # Errors
    /// A node fails to restart, or a membership change fails.
    pub async fn heal_all(&mut self) -> anyhow::Result<()> {
        self.log_event("healing all faults");
        self.end_half_failure();
        self.heal_network_and_disks();
        self.nodes.iter().for_each(SimNode::set_steps_unbounded);
        self.reap_crashed();
        // Later replacements start without crash points.
        self.crash_points = None;
        for machine in &mut self.nodes {
            machine.set_clock_skew(0, 0);
        }
        self.start_all_stopped().await?;
        self.finish_upgrade().await?;
        // First, since a drained node gets no vote.
        self.end_maintenance().await?;
        self.finish_replacement().await?;
        self.check_time_correct()
    }

    fn log_event(&self, what: impl AsRef<str>) {
        self.harness.trace.log_event(what);
    }

    fn net(&self) -> &SimNetwork {
        &self.environment.net
    }

    fn heal_network_and_disks(&mut self) {
        self.log_event("network and disks are healed");
        self.net().heal();
        for machine in &self.nodes {
            machine.set_extra_fsync_latency(Duration::ZERO);
        }
    }

    async fn start_one_stopped(&mut self) -> anyhow::Result<()> {
        if let Some(one) = self.nodes.iter().position(|m| !m.is_running()) {
            self.log_event(format!("node {} restarts", self.nodes[one].id));
            self.start_or_replace(one).await?;
        }
        Ok(())
    }

    async fn start_all_stopped(&mut self) -> anyhow::Result<()> {
        while let Some(one) = self.nodes.iter().position(|m| !m.is_running()) {
            self.start_or_replace(one).await?;
        }
        Ok(())
    }

    /// Starts a node, or replaces it if its corrupted disk prevents the start.
    async fn start_or_replace(&mut self, one: usize) -> anyhow::Result<()> {
        let machine = &mut self.nodes[one];
        let Err(refused) = machine.start().await else {
            return Ok(());
        };
        if self.damaged != Some(machine.id) {
            return Err(refused.context("restarting a node"));
        }
        // Remove the directory, which differs between runs of the same seed.
        let refused =
            format!("{refused:#}").replace(&self.environment.dir.display().to_string(), "");
        self.log_event(format!("the node fails to start: {refused}"));
        self.replace_node(one).await.map(drop)
    }

    /// Returns true if a majority survives the loss of one more node.
    fn can_lose_node(&self) -> bool {
        let dead = self.nodes.iter().filter(|m| !m.is_running()).count();
        let gone = usize::from(self.replacing.is_some());
        dead + gone < self.nodes.len() / 2
    }

    fn random_disk_delay(&mut self) -> Duration {
        Duration::from_millis(self.random.random_range(20..1_500))
    }

    /// Injects one fault. Returns false if it was skipped.
    async fn inject_fault(&mut self, fault: SimFault) -> anyhow::Result<bool> {
        let one = self.random.random_range(0..self.nodes.len());
        let (id, runs) = (self.nodes[one].id, self.nodes[one].is_running());
        let ends = matches!(
            fault,
            SimFault::Killed
                | SimFault::LostPower
                | SimFault::DiskFull
                | SimFault::Replaced
                | SimFault::DiskCorrupted
        );
        if ends && !(runs && self.can_lose_node()) {
            return Ok(false);
        }
        // A node with a corrupted disk may be lost permanently at any time.
        let lost = self.damaged.is_some() || self.is_replacing();
        if lost && matches!(fault, SimFault::Replaced | SimFault::DiskCorrupted) {
            return Ok(false);
        }
        match fault {
            SimFault::Killed => {
                self.wait_mid_write(one).await;
                self.log_event(format!("node {id} is killed"));
                self.nodes[one].kill();
            }
            SimFault::LostPower => {
                self.wait_mid_write(one).await;
                self.log_event(format!("node {id} loses its power"));
                self.nodes[one].lose_power(self.random.random_range(0..3));
            }
            SimFault::AllLostPower => {
                self.wait_mid_write(one).await;
                self.log_event("every node loses its power");
                for machine in &mut self.nodes {
                    machine.lose_power(self.random.random_range(0..3));
                }
                let dark = self.random.random_range(100..5_000);
                sleep(Duration::from_millis(dark)).await;
                self.log_event("the power is back");
                self.start_all_stopped().await?;
            }
            SimFault::NodeIsolated => self.isolate_nodes(|machine| machine.id == id),
            SimFault::RegionIsolated => {
                let region = self.nodes[one].region;
                self.isolate_nodes(|machine| machine.region == region);
            }
            SimFault::LinkDown => {
                let other = self.nodes[self.random.random_range(0..self.nodes.len())].id;
                self.log_event(format!("the link between nodes {id} and {other} fails"));
                self.net().block_link(id, other);
                self.net().block_link(other, id);
            }
            SimFault::ConnectionsReset => {
                self.log_event(format!("every connection of node {id} breaks"));
                self.net().reset_connections(id);
            }
            SimFault::LatencySpike => {
                let (a, b) = (
                    self.random.random_range(0..3),
                    self.random.random_range(0..3),
                );
                let times = self.random.random_range(1.5..12.0);
                self.log_event(format!(
                    "regions {a} and {b} are {times:.1} times as far apart"
                ));
                self.net().slow_down(a, b, times);
            }
            SimFault::ClockJump => {
                let wrong = self.random.random_range(-3_000..3_000);
                self.log_event(format!("the clock of node {id} is wrong by {wrong} ms"));
                self.nodes[one].set_clock_skew(wrong, 0);
            }
            SimFault::ClockDrifts => {
                let gains = self.random.random_range(-200..200);
                self.log_event(format!("the clock of node {id} gains {gains} ms a second"));
                self.nodes[one].set_clock_skew(0, gains);
            }
            SimFault::DiskSlow => {
                let by = self.random_disk_delay();
                self.log_event(format!("an fsync of node {id} takes {by:?} longer"));
                self.nodes[one].set_extra_fsync_latency(by);
            }
            SimFault::DiskFull => {
                self.log_event(format!("the disk of node {id} is full"));
                self.nodes[one].fill_disk();
                self.nodes[one].wait_exit().await;
                self.nodes[one].kill();
            }
            SimFault::AllDisksFull => {
                self.log_event("every disk is full");
                let up = self.nodes.iter().filter(|m| m.is_running());
                up.for_each(SimNode::fill_disk);
                let full = self.random.random_range(500..5_000);
                sleep(Duration::from_millis(full)).await;
                self.log_event("disk space is freed");
                self.restart(self.running_except(&[]), SimNode::kill)
                    .await?;
            }
            SimFault::LeaderChurn => return self.depose_leader().await,
            SimFault::Transferred => {
                let to = self.nodes[self.random.random_range(0..self.nodes.len())].id;
                self.log_event(format!("node {id} is asked to have node {to} lead"));
                let mut admin = self.admin_client(id);
                tokio::spawn(async move {
                    let request = TransferLeaderRequest { node_id: to };
                    // A rejection is fine.
                    let _ = admin.transfer_leader(request).await;
                });
            }
            SimFault::Pinned => {
                let region = match self.random.random_range(0..4) {
                    3 => String::new(),
                    region => region_name(region),
                };
                self.log_event(format!("leadership is pinned to '{region}'"));
                let request = PinLeaderRequest {
                    request_id: format!("pin {:016x}", self.random.random::<u64>()),
                    unpin: region.is_empty(),
                    region_id: region,
                    ..Default::default()
                };
                let mut admin = self.admin_client(id);
                tokio::spawn(async move {
                    // A rejection is fine.
                    let _ = admin.pin_leader(request).await;
                });
            }
            SimFault::Snapshot => {
                self.log_event(format!("node {id} is asked for a snapshot"));
                let mut admin = self.admin_client(id);
                tokio::spawn(async move {
                    let _ = admin.create_snapshot(CreateSnapshotRequest {}).await;
                });
            }
            SimFault::Replaced => self.replace_node(one).await?,
            SimFault::DiskCorrupted => {
                self.wait_mid_write(one).await;
                self.nodes[one].kill();
                let what = self.nodes[one].corrupt_disk(&mut self.random)?;
                self.log_event(format!("node {id} is killed, and {what}"));
                self.damaged = Some(id);
            }
            // These faults have their own random streams.
            SimFault::MessageFaults
            | SimFault::MailFaults
            | SimFault::CrashPoint
            | SimFault::Drained
            | SimFault::Upgraded
            | SimFault::Invited
            | SimFault::LogConflict
            | SimFault::HalfFailure
            | SimFault::LoneHalfFailure
            | SimFault::LargeClockSkew => return Ok(false),
        }
        Ok(true)
    }

    /// Sometimes crashes a node between two disk operations, so that no later write survives.
    /// Returns true if it did.
    async fn maybe_crash_mid_write(&mut self) -> anyhow::Result<bool> {
        let Some(mut rng) = self.crash_points.clone() else {
            return Ok(false);
        };
        let injected = rng.random_bool(0.4) && self.crash_mid_write(&mut rng).await?;
        self.crash_points = Some(rng);
        Ok(injected)
    }

    async fn crash_mid_write(&mut self, rng: &mut ChaCha8Rng) -> anyhow::Result<bool> {
        let one = rng.random_range(0..self.nodes.len());
        let id = self.nodes[one].id;
        // Startup takes a few dozen steps, other operations far fewer.
        let doubled = rng.random_range(0..8);
        let steps = rng.random_range(0..1 << doubled);
        let starts = rng.random_bool(0.4);
        let with_all = rng.random_bool(0.2);
        // Skip a corrupted node, because the cause of its exit would be ambiguous.
        if self.damaged == Some(id) || !self.nodes[one].is_running() || !self.can_lose_node() {
            return Ok(false);
        }
        if starts {
            self.nodes[one].lose_power(rng.random_range(0..3));
        }
        self.nodes[one].set_steps_left(steps);
        if starts && let Err(refused) = self.nodes[one].start().await {
            anyhow::ensure!(self.nodes[one].has_no_steps_left(), refused);
        }
        self.nodes[one].wait_crash_point().await;
        // The node can still send briefly. Its messages must not depend on the lost writes.
        sleep(Duration::from_micros(rng.random_range(0..20_000))).await;
        let during = if starts { "its start" } else { "a moment" };
        let whom = if with_all { "with all others" } else { "alone" };
        self.log_event(format!(
            "node {id} dies {whom} after {steps} steps of {during}"
        ));
        for (other, machine) in self.nodes.iter_mut().enumerate() {
            match rng.random_range(0..3) {
                _ if other != one && !with_all => {}
                0 => machine.kill(),
                _ => machine.lose_power(rng.random_range(0..4)),
            }
        }
        if with_all {
            self.start_all_stopped().await?;
        }
        Ok(true)
    }

    /// Sometimes crashes a new node while it installs its first snapshot. Other faults rarely hit
    /// that moment.
    fn maybe_crash_in_snapshot(&mut self, new: &SimNode) {
        let Some(rng) = &mut self.crash_points else {
            return;
        };
        if rng.random_bool(0.6) {
            new.set_steps_left_after_file(rng.random_range(0..8));
        }
    }

    /// Powers off the nodes that have reached their crash point.
    fn reap_crashed(&mut self) {
        for one in 0..self.nodes.len() {
            let machine = &mut self.nodes[one];
            if let Some(rng) = &mut self.crash_points
                && machine.is_running()
                && machine.has_no_steps_left()
            {
                machine.lose_power(rng.random_range(0..4));
                self.log_event(format!(
                    "node {} crashes while catching up",
                    self.nodes[one].id
                ));
                self.count_fault(SimFault::CrashPoint);
            }
        }
    }

    /// Returns the index of a node, or `None` if it was replaced.
    fn index_of(&self, id: u64) -> Option<usize> {
        self.nodes.iter().position(|m| m.id == id)
    }

    /// Returns the ids of the running nodes, except the given ones.
    fn running_except(&self, but: &[u64]) -> Vec<u64> {
        let running = self.nodes.iter().filter(|m| m.is_running());
        running
            .map(|m| m.id)
            .filter(|id| !but.contains(id))
            .collect()
    }

    /// Stops and restarts nodes one after another.
    async fn restart(&mut self, ids: Vec<u64>, end: impl Fn(&mut SimNode)) -> anyhow::Result<()> {
        for id in ids {
            if let Some(one) = self.index_of(id) {
                end(&mut self.nodes[one]);
                self.start_or_replace(one).await?;
            }
        }
        Ok(())
    }

    /// Returns an admin client for a node, from a random region.
    fn admin_client(&mut self, node: u64) -> AdminServiceClient<Channel> {
        let region = self.random.random_range(0..3);
        let host = ClientHost { region, ..OPERATOR };
        AdminServiceClient::new(self.net().channel(host, node))
    }

    /// Waits for the worst moment to fail: during a write, or just after some nodes acknowledged
    /// it.
    async fn wait_mid_write(&mut self, one: usize) {
        self.nodes[one].wait_unsynced_write().await;
        let later = self.random.random_range(0..300);
        sleep(Duration::from_millis(later)).await;
    }

    fn isolate_nodes(&mut self, inside: impl Fn(&SimNode) -> bool) {
        // Block outbound traffic, inbound traffic or both.
        let (mute, deaf) = match self.random.random_range(0..4) {
            0 => (true, false),
            1 => (false, true),
            _ => (true, true),
        };
        let (inside, outside): (Vec<_>, Vec<_>) = self.nodes.iter().partition(|m| inside(m));
        let names: Vec<u64> = inside.iter().map(|m| m.id).collect();
        self.log_event(format!(
            "nodes {names:?} are isolated, outbound: {mute}, inbound: {deaf}"
        ));
        for (a, b) in inside
            .iter()
            .flat_map(|a| outside.iter().map(|b| (a.id, b.id)))
        {
            if mute {
                self.net().block_link(a, b);
            }
            if deaf {
                self.net().block_link(b, a);
            }
        }
    }
}
