//! Injects and heals faults.

mod half_failure;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use meridian_maintenance::isolation::isolation_rejection_bound;
use meridian_proto::livechat::v1::GetClusterStatusResponse;
use meridian_proto::time::ToMillis as _;
use meridian_workload::harness::WorkloadHarness;
use meridian_workload::{damage, operator};
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::fault::ChaosFault;
use crate::fault::HalfFailure::{DiskSlow, FsyncHung, LargePacketsLost, OneWayLoss};
use crate::packets::PacketFaults;
use crate::partitions::Partitions;
use crate::process::{NodeProcess, ProcessContext, timing};
use crate::sessions::{self, SessionExpiry};
use crate::{load, minority, recovery};

/// Time limit for replacing a node.
const REPLACE_TIMEOUT: Duration = Duration::from_secs(90);
/// Time limit for the nodes to converge after a fault.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which a corrupted node is observed.
const OBSERVATION_TIME: Duration = Duration::from_secs(3);

/// Owns the node processes and injects faults.
pub struct ChaosNemesis {
    /// The current nodes.
    pub nodes: Vec<NodeProcess>,
    /// Measured recovery times.
    pub recoveries: recovery::Recoveries,
    /// The longest pause of writes through a sound node, by half failure.
    pub longest_pauses: BTreeMap<ChaosFault, Duration>,
    /// Times until the minority of a partition rejected writes.
    pub rejections: minority::RejectionSamples,
    /// Session expiries after long region outages.
    pub expiries: Vec<SessionExpiry>,
    /// The number of responses to the background load.
    pub load_answered: watch::Sender<u64>,
    /// Damaged nodes that refused to start.
    pub corrupt_refused: u32,
    /// Corrupted nodes that started because they did not need the corrupted data.
    pub corrupt_started: u32,
    /// The bound on the time from a partition until the minority rejects writes.
    pub rejection_bound: Duration,
    context: ProcessContext,
    harness: WorkloadHarness,
    random: ChaCha8Rng,
    next_id: u64,
    /// True if the last region outage lasted until its sessions expired.
    long_outage: bool,
}

impl ChaosNemesis {
    /// Creates a nemesis.
    ///
    /// # Errors
    /// The round trip between nodes is too long.
    pub fn new(
        machines: Vec<NodeProcess>,
        context: ProcessContext,
        harness: WorkloadHarness,
        random: ChaCha8Rng,
    ) -> anyhow::Result<Self> {
        let round_trip = context.sandbox.round_trip();
        Ok(Self {
            rejection_bound: isolation_rejection_bound(&timing(&context.sandbox)?) + round_trip,
            rejections: minority::RejectionSamples::default(),
            next_id: machines.len() as u64 + 1,
            nodes: machines,
            recoveries: recovery::Recoveries::default(),
            longest_pauses: BTreeMap::new(),
            expiries: Vec::new(),
            load_answered: watch::Sender::new(0),
            corrupt_refused: 0,
            corrupt_started: 0,
            context,
            harness,
            random,
            long_outage: false,
        })
    }

    /// Injects one fault, measures the recovery and heals the fault.
    ///
    /// # Errors
    /// An invariant is violated.
    pub async fn run_round(&mut self, number: u32, fault: ChaosFault) -> anyhow::Result<()> {
        let leader = self.wait_converged().await?;
        self.log_event(format!("round {number}: {fault:?}, node {leader} leads"));
        let leader = self.index_of(leader)?;
        let other = self.random_other(leader);
        let nodes = self.nodes.iter().map(|m| (m.id, m.region));
        let nodes: Vec<_> = nodes.collect();
        // Every other round has background load, which stops when this guard is dropped.
        let _load = match number % 2 {
            0 => None,
            _ => Some(load::start_load(&self.harness, &nodes, &self.load_answered).await?),
        };
        let mut since = Instant::now();
        let lost = match fault {
            ChaosFault::LeaderKilled => self.kill_nodes(&[leader])?,
            ChaosFault::FollowerKilled => self.kill_nodes(&[other])?,
            ChaosFault::MinorityKilled => self.kill_nodes(&[leader, other])?,
            ChaosFault::AllKilled => {
                let all: Vec<usize> = (0..self.nodes.len()).collect();
                self.kill_nodes(&all)?;
                since = Instant::now();
                self.start_all()?;
                Vec::new()
            }
            ChaosFault::LeaderStops => {
                self.nodes[leader].terminate()?;
                vec![leader]
            }
            ChaosFault::LeaderFrozen => self.freeze(leader)?,
            ChaosFault::FollowerFrozen => self.freeze(other)?,
            ChaosFault::LeaderDiskFull => {
                self.nodes[leader].fill_disk()?;
                // The last page of the log may still have room, so measure from the node's exit.
                self.nodes[leader].wait_expected_exit().await?;
                since = Instant::now();
                vec![leader]
            }
            ChaosFault::AllDisksFull => {
                self.fill_all_disks().await?;
                since = Instant::now();
                self.start_all()?;
                Vec::new()
            }
            ChaosFault::LeaderRegionLost => {
                let region = self.nodes[leader].region;
                let lost = self.nodes_in_region(region);
                since = self.blackhole(&lost)?;
                self.kill_nodes(&lost)?
            }
            ChaosFault::OtherRegionLost => {
                let region = (self.nodes[leader].region + self.random.random_range(1..3)) % 3;
                let lost = self.nodes_in_region(region);
                since = self.blackhole(&lost)?;
                self.kill_nodes(&lost)?
            }
            ChaosFault::LeaderRegionIsolated => {
                let region = self.nodes[leader].region;
                let lost = self.nodes_in_region(region);
                let mut partitions = self.isolation_of(&lost, (true, true));
                partitions.isolate_clients(&self.context.sandbox, &self.nodes, region);
                since = self.install_partitions(&partitions)?;
                lost
            }
            ChaosFault::LeaderInMinority => {
                let lost = vec![leader, other];
                since = self.install_partitions(&self.isolation_of(&lost, (true, true)))?;
                lost
            }
            ChaosFault::OneWayPartition => {
                let one = self.random.random_range(0..self.nodes.len());
                let mute = self.random.random_bool(0.5);
                since = self.install_partitions(&self.isolation_of(&[one], (mute, !mute)))?;
                vec![one]
            }
            ChaosFault::LinkDown => {
                let (one, two) = (self.nodes[leader].id, self.nodes[other].id);
                let mut partitions = Partitions::default();
                for (node, from) in [(one, two), (two, one)] {
                    partitions.block_source(node, self.context.sandbox.node_address(from));
                }
                since = self.install_partitions(&partitions)?;
                Vec::new()
            }
            ChaosFault::PacketFaults => {
                let faults = PacketFaults {
                    lost: self.random.random_range(0.0..0.1),
                    duplicated: self.random.random_range(0.0..0.1),
                    reordered: self.random.random_range(0.0..0.2),
                    delay_factor: self.random.random_range(0.5..2.0),
                };
                self.log_event(format!("{faults:?}"));
                self.context.sandbox.set_packet_faults(faults);
                Vec::new()
            }
            ChaosFault::ClockJump => {
                let one = self.random.random_range(0..self.nodes.len());
                let wrong = self.random.random_range(-3_000..3_000);
                self.nodes[one].set_clock_skew(wrong)?;
                Vec::new()
            }
            ChaosFault::DiskCorrupted | ChaosFault::Replaced => {
                let leads = self.random.random_bool(0.3);
                self.kill_nodes(&[if leads { leader } else { other }])?
            }
            ChaosFault::LeaderLargePacketsLost => {
                return self.fail_half(fault, LargePacketsLost, leader).await;
            }
            ChaosFault::FollowerLargePacketsLost => {
                return self.fail_half(fault, LargePacketsLost, other).await;
            }
            ChaosFault::LeaderOneWayLoss => return self.fail_half(fault, OneWayLoss, leader).await,
            ChaosFault::FollowerOneWayLoss => {
                return self.fail_half(fault, OneWayLoss, other).await;
            }
            ChaosFault::LeaderFsyncHung => return self.fail_half(fault, FsyncHung, leader).await,
            ChaosFault::FollowerFsyncHung => return self.fail_half(fault, FsyncHung, other).await,
            ChaosFault::LeaderDiskSlow => return self.fail_half(fault, DiskSlow, leader).await,
            ChaosFault::FollowerDiskSlow => return self.fail_half(fault, DiskSlow, other).await,
        };
        let survivors = (0..nodes.len()).filter(|n| !lost.contains(n));
        let survivors: Vec<_> = survivors.map(|n| nodes[n]).collect();
        let gone: Vec<_> = lost.iter().map(|n| nodes[*n]).collect();
        let name = format!("probe-{number}");
        let taken_in = recovery::measure_recovery(&self.harness, &name, &survivors, since);
        let splits = matches!(
            fault,
            ChaosFault::LeaderInMinority | ChaosFault::LeaderRegionIsolated
        );
        let (took, refused) = if splits {
            let bound = self.rejection_bound;
            let refused = minority::probe_minority(&self.harness, &name, &gone, (since, bound));
            let (took, refused) = tokio::join!(taken_in, refused);
            (took, Some(refused.with_context(|| format!("{fault:?}"))?))
        } else {
            (taken_in.await, None)
        };
        let took = took.with_context(|| format!("{fault:?}"))?;
        self.log_event(format!("first chat admitted after {took:?}"));
        self.recoveries.push(fault, took);
        if let Some(refused) = refused {
            self.log_event(format!("the minority rejects writes: {refused:?}"));
            self.rejections.push(refused);
            return self.heal_all().await;
        }
        if matches!(
            fault,
            ChaosFault::LeaderRegionLost | ChaosFault::OtherRegionLost
        ) {
            // Every other outage ends at about the time its nodes would be declared lost.
            self.long_outage = !self.long_outage;
            if self.long_outage {
                let session_expiry =
                    sessions::wait_sessions_expired(&self.harness, survivors[0], &gone, since)
                        .await?;
                self.log_event(format!("the region's sessions expired: {session_expiry:?}"));
                self.expiries.push(session_expiry);
                return self.heal_all().await;
            }
        }
        let pause = match (fault, &lost[..]) {
            (ChaosFault::DiskCorrupted, [one]) => return self.corrupt_node(*one).await,
            (ChaosFault::Replaced, [one]) => return self.replace_node(*one).await,
            // A clock change takes up to two seconds to show.
            (ChaosFault::ClockJump, _) => self.random.random_range(2_500..4_500),
            _ => self.random.random_range(200..3_000),
        };
        sleep(Duration::from_millis(pause)).await;
        self.heal_all().await
    }

    /// Heals all faults.
    ///
    /// # Errors
    /// A node crashed, panicked or cannot be restarted.
    pub async fn heal_all(&mut self) -> anyhow::Result<()> {
        self.context.sandbox.set_packet_faults(PacketFaults::NONE);
        self.context.sandbox.set_narrow_links(&[]);
        for machine in &mut self.nodes {
            machine.set_fsync_delay(Duration::ZERO)?;
            self.context.sandbox.unblock_all(machine.id)?;
            machine.set_clock_skew(0)?;
            machine.signal(Signal::CONT)?;
            machine.wait_expected_exit().await?;
            machine.check_not_exited()?;
            machine.check_no_panic()?;
        }
        self.start_all()
    }

    /// Waits until all nodes agree on a leader and have nearly caught up. Returns the leader's id.
    ///
    /// # Errors
    /// The nodes do not converge in time.
    pub async fn wait_converged(&mut self) -> anyhow::Result<u64> {
        let began = Instant::now();
        loop {
            meridian_workload::audit::check_no_violation(&self.harness.checker)?;
            let statuses = self.statuses().await;
            let known: Vec<_> = statuses.iter().flatten().collect();
            for status in &known {
                if status.leader_id == status.node_id {
                    self.harness
                        .checker
                        .record_leader(status.term, status.node_id);
                }
            }
            if let Some(first) = known.first()
                && first.leader_id != 0
                && known.len() == self.nodes.len()
                && known.iter().all(|s| s.leader_id == first.leader_id)
                && known
                    .iter()
                    .all(|s| s.applied_index + 50 > first.applied_index)
            {
                return Ok(first.leader_id);
            }
            for machine in &mut self.nodes {
                machine.check_not_exited()?;
            }
            let short =
                |s: &&GetClusterStatusResponse| (s.node_id, s.leader_id, s.term, s.applied_index);
            anyhow::ensure!(
                began.elapsed() < CONVERGENCE_TIMEOUT,
                "5: the nodes do not agree within {CONVERGENCE_TIMEOUT:?}: (node, leader, term, applied): {:?}",
                known.iter().map(short).collect::<Vec<_>>()
            );
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Returns the status of each node, or `None` if it does not respond.
    pub async fn statuses(&self) -> Vec<Option<GetClusterStatusResponse>> {
        let mut statuses = Vec::new();
        for machine in &self.nodes {
            statuses.push(machine.status().await);
        }
        statuses
    }

    /// Returns the failover bound that the nodes report.
    ///
    /// # Errors
    /// No node responds.
    pub async fn failover_bound(&mut self) -> anyhow::Result<Duration> {
        self.wait_converged().await?;
        let response = self.statuses().await.into_iter().flatten().next();
        let response = response.context("no node answers")?;
        Ok(Duration::from_millis(
            response.max_failover_time.to_millis(),
        ))
    }

    fn log_event(&self, what: impl AsRef<str>) {
        self.harness.trace.log_event(what);
    }

    fn index_of(&self, id: u64) -> anyhow::Result<usize> {
        let at = self.nodes.iter().position(|m| m.id == id);
        at.with_context(|| format!("the leader, node {id}, no longer exists"))
    }

    /// Returns a random node index other than `one`.
    fn random_other(&mut self, one: usize) -> usize {
        let count = self.nodes.len();
        (one + self.random.random_range(1..count)) % count
    }

    fn nodes_in_region(&self, region: usize) -> Vec<usize> {
        let machines = self.nodes.iter().enumerate();
        let inside = machines.filter(|(_, m)| m.region == region);
        inside.map(|(n, _)| n).collect()
    }

    fn kill_nodes(&mut self, lost: &[usize]) -> anyhow::Result<Vec<usize>> {
        for &n in lost {
            self.nodes[n].kill()?;
        }
        Ok(lost.to_vec())
    }

    fn freeze(&mut self, one: usize) -> anyhow::Result<Vec<usize>> {
        self.nodes[one].signal(Signal::STOP)?;
        Ok(vec![one])
    }

    fn start_all(&mut self) -> anyhow::Result<()> {
        for machine in &mut self.nodes {
            if !machine.is_started() {
                machine.start()?;
            }
        }
        Ok(())
    }

    /// Installs partitions and returns their start time.
    fn install_partitions(&self, partitions: &Partitions) -> anyhow::Result<Instant> {
        let began = Instant::now();
        partitions.install(&self.context.sandbox)?;
        Ok(began)
    }

    /// Drops all traffic of these nodes. Unlike a killed process, a lost region sends no connection
    /// resets.
    fn blackhole(&self, lost: &[usize]) -> anyhow::Result<Instant> {
        let mut partitions = self.isolation_of(lost, (true, true));
        for &n in lost {
            for region in 0..3 {
                let client = self.context.sandbox.client_address(region);
                partitions.block_source(self.nodes[n].id, client);
            }
        }
        self.install_partitions(&partitions)
    }

    fn isolation_of(&self, inside: &[usize], sides: (bool, bool)) -> Partitions {
        Partitions::isolate(&self.context.sandbox, &self.nodes, inside, sides)
    }

    /// Fills all disks until a majority has exited. Then kills all nodes and frees the disks.
    async fn fill_all_disks(&mut self) -> anyhow::Result<()> {
        for machine in &mut self.nodes {
            machine.fill_disk()?;
        }
        let began = Instant::now();
        loop {
            let ended = self.nodes.iter_mut().filter_map(NodeProcess::exit_status);
            let ended: Vec<_> = ended.collect();
            if let Some((_, words)) = ended.iter().find(|(status, _)| status.success()) {
                anyhow::bail!("a node with a full disk exited successfully: {words}");
            }
            // Once a majority has exited, the others have nothing more to write.
            if 2 * ended.len() > self.nodes.len() {
                break;
            }
            anyhow::ensure!(
                began.elapsed() < CONVERGENCE_TIMEOUT,
                "only {} nodes noticed their full disks",
                ended.len()
            );
            for machine in self.nodes.iter_mut().filter(|m| m.is_started()) {
                machine.fill_disk()?;
            }
            sleep(Duration::from_millis(50)).await;
        }
        self.nodes.iter_mut().try_for_each(NodeProcess::kill)
    }

    /// Corrupts a file of a killed node, restarts the node and then replaces it.
    ///
    /// The node must refuse to start, unless it does not need the corrupted data yet.
    async fn corrupt_node(&mut self, one: usize) -> anyhow::Result<()> {
        let id = self.nodes[one].id;
        let what = damage::corrupt_file(&self.nodes[one].data_dir(), &mut self.random)?;
        self.log_event(format!("node {id}: {what}"));
        self.nodes[one].start()?;
        let began = Instant::now();
        while self.nodes[one].is_running() {
            let answers = self.nodes[one].status().await;
            // Allow time for data that the node reads lazily.
            if answers.is_some_and(|s| s.leader_id != 0) && began.elapsed() > OBSERVATION_TIME {
                self.corrupt_started += 1;
                return self.replace_node(one).await;
            }
            anyhow::ensure!(
                began.elapsed() < CONVERGENCE_TIMEOUT,
                "node {id} neither starts nor refuses to: {}",
                self.nodes[one].log_tail()
            );
            sleep(Duration::from_millis(50)).await;
        }
        let Some((status, words)) = self.nodes[one].exit_status() else {
            anyhow::bail!("node {id} is neither running nor exited");
        };
        anyhow::ensure!(
            status.code() == Some(1) && words.contains("error:"),
            "node {id} did not report the corruption and exited with {status}: {words}"
        );
        self.log_event(format!("node {id} refuses to start: {words}"));
        self.corrupt_refused += 1;
        self.replace_node(one).await
    }

    /// Removes a node permanently and adds a new one.
    async fn replace_node(&mut self, one: usize) -> anyhow::Result<()> {
        let mut old = self.nodes.remove(one);
        let (id, region) = (self.next_id, old.region);
        self.next_id += 1;
        old.kill()?;
        let mut new = NodeProcess::new(&self.context, id, region)?;
        new.start()?;
        let member = new.member();
        self.nodes.push(new);
        *self.harness.nodes.lock() = self.nodes.iter().map(|m| m.id).collect();
        self.log_event(format!("node {id} replaces node {}", old.id));
        let seed = self.random.random();
        let change = operator::replace_node(self.harness.clone(), (old.id, member), seed);
        let changed = timeout(REPLACE_TIMEOUT, change).await;
        let changed = changed.context("5: the members cannot be changed")?;
        changed.map_err(anyhow::Error::msg)?;
        self.context.sandbox.remove_node(old.id)
    }
}
