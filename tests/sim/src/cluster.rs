//! Real nodes, each with a simulated clock, disk and network interface.

mod recovery;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use meridian_engine::driver::Driver;
use meridian_environment::env::{Environment, MailServer, Network as _, SeededRandom};
use meridian_environment::settings::NodeSettings;
use meridian_environment::settings::join::JoinSettings;
use meridian_node::{Node, NodeError, wait_for_rebuild};
use meridian_proto::livechat::v1::*;
use meridian_raft::{RaftGroup, RaftRole, RaftStatus, StartError};
use meridian_runtime::clock::Clock;
use meridian_storage::MemoryStorage;
use meridian_time::UtcTime;
use meridian_workload::damage;
use meridian_workload::fixture::{RunCalendar, region_name};
use meridian_workload::harness::{ClientHost, ClusterChannels};
use meridian_workload::history_checker::HistoryChecker;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::{Instant, timeout};
use tonic::transport::{Channel, Endpoint};

use crate::builds::{BuildLedger, SimBuild};
use crate::net::{FIRST_CLIENT_HOST, Host, HostNetwork, PEER_PORT, SimNetwork};

/// The initial time of all clocks: Monday, 2026-01-05, 08:00 UTC.
pub const ORIGIN_MS: i64 = 1_767_600_000_000;

/// Time limit for a graceful shutdown, as in `deploy/`.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum wait for a node's next write. A node without a leader may not write for a long time.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum wait for a node to reach its crash point.
const CRASH_POINT_TIMEOUT: Duration = Duration::from_secs(2);

/// Time after which the operator stops waiting for a rebuild, and installs the other build.
const REBUILD_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of builds that one start tries in turn.
const BUILD_SWITCHES_MAX: usize = 8;

/// The environment shared by all nodes.
#[derive(Clone)]
pub struct SimEnvironment {
    /// The network.
    pub net: SimNetwork,
    /// The reference for all clocks.
    pub calendar: RunCalendar,
    /// The directory for the nodes' files.
    pub dir: PathBuf,
    /// The settings common to all nodes.
    pub settings: NodeSettings,
    /// Takes the nodes' email; `None` = email is off.
    pub mail_server: Option<Arc<dyn MailServer>>,
    /// Observes applied commands. Optional because it slows down every command.
    pub checker: Option<Arc<HistoryChecker>>,
    /// The build that the operator wants, and the build that applied each entry.
    pub builds: Arc<BuildLedger>,
}

/// Returns node settings that make rare events, such as snapshots, frequent in a short run.
pub fn sim_settings() -> NodeSettings {
    NodeSettings {
        cluster: "sim".to_owned(),
        round_trip_ms: Some(200),
        snapshot_every: 100,
        archive_interval_ms: 8_000,
        replay_retention_mib: 1,
        ..<NodeSettings as clap::Parser>::parse_from(["sim", "--node-id=1", "--data-dir=."])
    }
}

/// A simulated node, running or stopped.
pub struct SimNode {
    /// The node id, which is also its host number.
    pub id: u64,
    /// The node's region.
    pub region: usize,
    /// The build that it runs from its next start.
    pub build: SimBuild,
    environment: SimEnvironment,
    seed: u64,
    incarnation: u64,
    dir: PathBuf,
    disk: MemoryStorage,
    fsync_latency: Duration,
    joining: JoinSettings,
    clock: Arc<SkewedClock>,
    running: Option<Node>,
}

/// Clocks do not drift this far.
const FAR_OFF_MS: i64 = 60_000;

/// A clock that may be wrong.
struct SkewedClock {
    calendar: RunCalendar,
    skew: Mutex<Skew>,
}

/// The error of a clock.
#[derive(Clone, Copy, Debug, Default)]
struct Skew {
    since: Option<Instant>,
    /// The offset at `since`.
    ms: i64,
    /// The drift, in ms per second.
    drift: i64,
    /// True if the offset ever exceeded `FAR_OFF_MS`.
    was_far_off: bool,
}

impl Clock for SkewedClock {
    fn now(&self) -> UtcTime {
        let now = Instant::now();
        UtcTime::from_millis(self.calendar.wall_ms(now) + self.skew.lock().offset_at(now))
    }
}

impl Skew {
    fn offset_at(&self, now: Instant) -> i64 {
        let since = self.since.map_or(0, |since| millis(now - since));
        self.ms + since * self.drift / 1_000
    }
}

fn millis(passed: Duration) -> i64 {
    i64::try_from(passed.as_millis()).unwrap_or(i64::MAX)
}

fn client_address(id: u64) -> SocketAddr {
    ([10, 0, 0, id as u8], 7001).into()
}

fn peer_address(id: u64) -> SocketAddr {
    ([10, 0, 0, id as u8], PEER_PORT).into()
}

impl SimNode {
    /// Creates a stopped node with the given fsync latency.
    pub fn new(
        environment: &SimEnvironment,
        (id, region): (u64, usize),
        seed: u64,
        fsync_latency: Duration,
    ) -> Self {
        Self {
            id,
            region,
            environment: environment.clone(),
            seed,
            incarnation: 0,
            dir: environment.dir.join(format!("node-{id}")),
            disk: MemoryStorage::simulated(fsync_latency),
            fsync_latency,
            build: environment.builds.wanted(),
            joining: JoinSettings::default(),
            clock: Arc::new(SkewedClock {
                calendar: environment.calendar,
                skew: Mutex::default(),
            }),
            running: None,
        }
    }

    /// Makes the node join through `nodes` with a join token.
    pub fn set_join_token(&mut self, nodes: impl Iterator<Item = u64>) {
        let token = format!("mjoin.{}.secret", self.id);
        self.joining = JoinSettings {
            join: nodes.map(|id| client_address(id).to_string()).collect(),
            join_token: Some(token.parse().expect("a join token")),
            peer_address: None,
        };
    }

    /// Starts the node from the data on its disk. If the wanted build refuses that data, the node
    /// rebuilds from its peers. Without a sound majority, the operator installs the other build.
    ///
    /// # Errors
    /// The node fails to start.
    pub async fn start(&mut self) -> anyhow::Result<()> {
        // The other build may apply up to a barrier, and then ask for the first one again.
        for _ in 0..BUILD_SWITCHES_MAX {
            match self.start_build().await {
                Err(error) if self.build.is_refusal(&error.to_string()) => {
                    self.carry_over_disk(MemoryStorage::kill, None);
                    if !self.try_rebuild(error).await? {
                        self.build = self.build.other();
                    }
                }
                started => return started,
            }
        }
        anyhow::bail!("node {} starts on neither build", self.id)
    }

    /// Begins a rebuild after a refused start, and crashes in it. Returns false if none begins.
    async fn try_rebuild(&mut self, error: anyhow::Error) -> anyhow::Result<bool> {
        let Ok(NodeError::Raft(StartError::Rules(refusal))) = error.downcast::<NodeError>() else {
            return Ok(false);
        };
        if self.build != self.environment.builds.wanted() {
            return Ok(false);
        }

        let (settings, env) = self.prepare_start();
        let waited = wait_for_rebuild(&settings, &env, refusal, Some(REBUILD_TIMEOUT)).await;
        self.carry_over_disk(MemoryStorage::kill, None);
        if waited.is_err() {
            return Ok(false);
        }

        self.start_build().await?;
        self.kill();
        Ok(true)
    }

    fn prepare_start(&mut self) -> (NodeSettings, Environment) {
        self.incarnation += 1;
        self.set_fsync_hung(false);
        let settings = NodeSettings {
            node_id: self.id,
            region: region_name(self.region),
            data_dir: self.dir.clone(),
            listen: client_address(self.id),
            peer_listen: peer_address(self.id),
            imitate_next_rules: self.build == SimBuild::Next,
            joining: self.joining.clone(),
            ..self.environment.settings.clone()
        };
        let env = Environment {
            clock: self.clock.clone(),
            random: Arc::new(SeededRandom::new(
                self.seed ^ (self.incarnation << 32) ^ self.id,
            )),
            network: Arc::new(self.environment.net.attach_host(self.id, self.region)),
            storage: Arc::new(self.disk.clone()),
            derives_store: false,
            client_runtime: None,
            own_program: None,
            mail_server: self.environment.mail_server.clone(),
            http_client: None,
            apply_observer: self.environment.checker.clone().map(|checker| {
                let builds = &self.environment.builds;
                builds.observe_build(self.build, checker)
            }),
        };
        (settings, env)
    }

    async fn start_build(&mut self) -> anyhow::Result<()> {
        let (settings, env) = self.prepare_start();
        let node = Node::start(&settings, env).await?;
        if let Ok(group) = node.driver().group() {
            let (mut status, checker) = (group.watch_status(), self.environment.checker.clone());
            let (id, driver) = (self.id, node.driver().clone());
            tokio::spawn(async move {
                loop {
                    let now = status.borrow_and_update().clone();
                    match now.role {
                        RaftRole::Leader => {
                            if let Some(checker) = &checker {
                                checker.record_leader(now.term, id);
                            }
                        }
                        // Stop as the real program does when Raft ends.
                        RaftRole::Stopped => {
                            driver.lifecycle().set_not_ready();
                            return driver.lifecycle().stop();
                        }
                        _ => {}
                    }
                    if status.changed().await.is_err() {
                        return;
                    }
                }
            });
        }
        self.running = Some(node);
        Ok(())
    }

    /// Returns true if the node is running.
    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Waits, with a timeout, until the node has unsynced writes.
    pub async fn wait_unsynced_write(&self) {
        let _ = timeout(WRITE_TIMEOUT, self.disk.wait_unsynced()).await;
    }

    /// Sets a crash point: the disk ignores all writes after this many steps.
    pub fn set_steps_left(&self, steps: u64) {
        self.disk.crash_after(steps);
    }

    /// Sets a crash point counted from the next file on disk. For a new node, that is its first
    /// snapshot.
    pub fn set_steps_left_after_file(&self, steps: u64) {
        self.disk.crash_after_file_sync(steps);
    }

    /// Removes the crash point, unless it was reached.
    pub fn set_steps_unbounded(&self) {
        self.disk.cancel_crash();
    }

    /// Returns true if the crash point was reached.
    pub fn has_no_steps_left(&self) -> bool {
        self.disk.has_crashed()
    }

    /// Waits, with a timeout, until the crash point is reached.
    pub async fn wait_crash_point(&self) {
        let _ = timeout(CRASH_POINT_TIMEOUT, self.disk.wait_crashed()).await;
    }

    /// Shuts the node down gracefully.
    ///
    /// # Errors
    /// The shutdown times out.
    pub async fn stop(&mut self) -> anyhow::Result<()> {
        if let Some(node) = self.running.take() {
            // No process can stop gracefully on a hung disk.
            self.set_fsync_hung(false);
            let stopped = timeout(STOP_TIMEOUT, node.stop()).await;
            stopped.with_context(|| format!("node {} does not stop", self.id))?;
            self.carry_over_disk(MemoryStorage::kill, None);
        }
        Ok(())
    }

    /// Kills the process. Writes already passed to the operating system survive.
    pub fn kill(&mut self) {
        self.crash(MemoryStorage::kill, None);
    }

    /// Simulates a power loss. Of the unsynced data, `batches` batches and some random files
    /// survive.
    pub fn lose_power(&mut self, batches: usize) {
        let rng = ChaCha8Rng::seed_from_u64(self.seed ^ self.incarnation);
        self.crash(|disk| disk.crash_with(batches), Some(rng));
    }

    fn crash(
        &mut self,
        left: impl FnOnce(&MemoryStorage) -> MemoryStorage,
        files: Option<ChaCha8Rng>,
    ) {
        let node = self.running.take();
        // A node that crashed during startup also leaves a disk behind.
        if node.is_none() && !self.has_no_steps_left() {
            return;
        }
        self.carry_over_disk(left, files);
        if let Some(node) = node {
            node.abandon();
        }
    }

    /// Prepares the disk for the next start. If `files` is `None`, all files survive unchanged.
    fn carry_over_disk(
        &mut self,
        left: impl FnOnce(&MemoryStorage) -> MemoryStorage,
        mut files: Option<ChaCha8Rng>,
    ) {
        self.environment.net.crash(self.id);
        // Leftover tasks keep writing to the old disk and directory, which are never read again.
        let disk = left(&self.disk);
        let dir = self.dir.with_extension(self.incarnation.to_string());
        let choose = |choices: usize| {
            let rng = files.as_mut();
            // Choice 0 keeps the current content.
            rng.map_or(0, |rng| rng.random_range(0..choices))
        };
        let left = self.disk.write_crash_image(&self.dir, &dir, choose);
        self.disk = disk.move_database(&self.dir.join("db"), &dir.join("db"));
        left.and_then(|()| self.disk.mark_files_durable(&dir))
            .expect("files in memory can be written");
        self.dir = dir;
    }

    /// Corrupts the disk of a killed node. Returns a description.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn corrupt_disk(&self, random: &mut ChaCha8Rng) -> anyhow::Result<String> {
        // The database is in memory, so it is not among the files.
        if random.random_bool(0.3) && contains_files(&self.dir) {
            let what = damage::corrupt_file(&self.dir, random)?;
            self.disk.mark_files_durable(&self.dir)?;
            return Ok(what);
        }
        let choose = |choices| random.random_range(0..choices);
        let whose = self.disk.flip_bit(choose);
        Ok(
            whose.map_or("nothing is there to damage".to_owned(), |bit| {
                format!("{bit} is flipped")
            }),
        )
    }

    /// Returns the disk of a stopped node, and the directory of its database.
    pub fn database(&self) -> (&MemoryStorage, PathBuf) {
        (&self.disk, self.dir.join("db"))
    }

    /// Returns true if the node stopped by itself.
    pub fn has_exited(&self) -> bool {
        let group = self.running.as_ref().and_then(|n| n.driver().group().ok());
        group.is_some_and(|group| group.status().role == RaftRole::Stopped)
    }

    /// Fills the disk, so that the next write stops the node.
    pub fn fill_disk(&self) {
        self.disk.set_full(true);
    }

    /// Waits, with a timeout, until the node stops by itself.
    pub async fn wait_exit(&self) {
        if let Some(node) = &self.running {
            let _ = timeout(Duration::from_secs(5), node.wait_failure()).await;
        }
    }

    /// Waits until the node leads in a term after `term`.
    pub async fn wait_leader_after(&self, term: u64) {
        if let Some(Ok(group)) = self.running.as_ref().map(|node| node.driver().group()) {
            let later = |status: &RaftStatus| status.role == RaftRole::Leader && status.term > term;
            if group.watch_status().wait_for(later).await.is_ok() {
                return;
            }
        }
        // A stopped node never becomes leader.
        std::future::pending().await
    }

    /// Returns the current term if the node is leader.
    pub fn leader_term(&self) -> Option<u64> {
        let group = self.running.as_ref()?.driver().group().ok()?;
        let status = group.watch_status().borrow().clone();
        (status.role == RaftRole::Leader).then_some(status.term)
    }

    /// Returns the number of log entries that the node does not know to be committed.
    pub fn uncommitted_entries(&self) -> u64 {
        let group = self.running.as_ref().map(|node| node.driver().group());
        let Some(Ok(group)) = group else { return 0 };
        let status = group.watch_status().borrow().clone();
        status.last_log.saturating_sub(status.committed)
    }

    /// Sets the clock's offset in ms and its drift in ms per second.
    pub fn set_clock_skew(&self, ms: i64, gains: i64) {
        let mut skew = self.clock.skew.lock();
        *skew = Skew {
            since: Some(Instant::now()),
            ms,
            drift: gains,
            was_far_off: skew.was_far_off || ms.abs() > FAR_OFF_MS,
        };
    }

    /// Returns true if the clock is further off than drift can explain.
    pub fn has_far_clock(&self) -> bool {
        self.clock.skew.lock().ms.abs() > FAR_OFF_MS
    }

    /// Returns true if the clock was ever further off than drift can explain.
    pub fn had_far_clock(&self) -> bool {
        self.clock.skew.lock().was_far_off
    }

    /// Returns the cluster time on this node.
    ///
    /// A node that lost all its state knows no time until it hears from its peers. It is not ready
    /// until then, and returns `None`.
    pub fn cluster_time(&self) -> Option<i64> {
        let now = self.running.as_ref()?.driver().now();
        (now != UtcTime::EPOCH || self.is_ready()).then_some(now.as_millis())
    }

    /// Adds latency to every fsync. Zero restores the normal speed.
    pub fn set_extra_fsync_latency(&self, by: Duration) {
        self.disk.set_sync_latency(self.fsync_latency + by);
    }

    /// Makes every fsync hang, or ends that. A start and a graceful stop end it too.
    pub fn set_fsync_hung(&self, is_hung: bool) {
        self.disk.set_sync_hung(is_hung);
    }

    /// Returns the node's driver while it runs.
    pub fn driver(&self) -> Option<&Arc<Driver>> {
        self.running.as_ref().map(Node::driver)
    }

    /// Returns the log index and hash of the node's state.
    pub fn state_hash(&self) -> Option<(u64, u64)> {
        let group = self.running.as_ref()?.driver().group().ok()?;
        Some(group.state_hash())
    }

    /// Returns the node's Raft group while it runs.
    pub fn group(&self) -> Option<&RaftGroup> {
        self.running.as_ref()?.driver().group().ok()
    }

    /// Returns true if the node stopped by itself, and asks for the other build.
    pub fn needs_other_build(&self) -> bool {
        let failure = self
            .group()
            .and_then(|group| group.state_reader().failure());
        failure.is_some_and(|failure| self.build.is_refusal(failure))
    }

    /// Returns true if the node accepts agents.
    pub fn is_ready(&self) -> bool {
        let node = self.running.as_ref();
        node.is_some_and(|node| node.driver().not_ready_reason().is_none())
    }

    /// Returns the node's membership entry.
    pub fn member(&self) -> Member {
        Member {
            node_id: self.id,
            region_id: region_name(self.region),
            peer_address: peer_address(self.id).to_string(),
            ..Default::default()
        }
    }
}

/// Returns true if there is any file under `dir`.
fn contains_files(dir: &Path) -> bool {
    let mut entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.any(|entry| entry.path().is_file() || contains_files(&entry.path()))
}

impl ClusterChannels for SimNetwork {
    fn channel(&self, from: ClientHost, node: u64) -> Channel {
        connect_to_node(
            &self.attach_host(client_host(from.number), from.region),
            node,
        )
    }
}

fn connect_to_node(side: &HostNetwork, node: u64) -> Channel {
    let uri = format!("http://{}", client_address(node));
    let endpoint = Endpoint::from_shared(uri).expect("an address is a URI");
    side.connect(
        endpoint
            .timeout(Duration::from_secs(10))
            .http2_keep_alive_interval(Duration::from_secs(5))
            .keep_alive_timeout(Duration::from_secs(5)),
    )
}

/// Returns the host of a client. It never collides with a node's host.
pub fn client_host(number: u64) -> Host {
    FIRST_CLIENT_HOST + number
}
