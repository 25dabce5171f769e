//! The nodes: real ones, each on its own clock, disk and side of the network.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use meridian_node::env::{Clock, Environment, Network as _, SeededRandom, ApplyObserver};
use meridian_node::membership::settings::JoinSettings;
use meridian_node::node::Node;
use meridian_node::raft::{RaftRole, RaftStatus};
use meridian_node::settings::NodeSettings;
use meridian_node::storage::MemoryStorage;
use meridian_proto::livechat::v1::*;
use meridian_routing::feature_level;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::{Instant, timeout};
use tonic::transport::{Channel, Endpoint};

use meridian_people::damage;
use meridian_people::ledger::Ledger;
use meridian_people::stage::{Person, Ways};
use meridian_people::world::{Day, region_name};

use crate::net::{CLIENTS, Host, Net, PEERS, Side};

/// When the clocks begin: a Monday, 2026-01-05, at 08:00 UTC.
pub const DAWN_MS: i64 = 1_767_600_000_000;

/// A process that is told to stop is killed after so long, as in `deploy/`.
const STOPS_WITHIN: Duration = Duration::from_secs(60);
/// How long a node is watched for something that it writes. One that has no leader may write nothing for long.
const WRITES_WITHIN: Duration = Duration::from_secs(1);
/// How long a node is given to write as much as it may.
const STEPS_WITHIN: Duration = Duration::from_secs(2);

/// What the nodes have in common.
#[derive(Clone)]
pub struct Ground {
    /// The network.
    pub net: Net,
    /// What the clocks show.
    pub day: Day,
    /// Where files are kept.
    pub dir: PathBuf,
    /// What they are set up with, apart from who each is and where it stands.
    pub settings: NodeSettings,
    /// Who sees what they decide, if anybody does; it costs time with every command.
    pub ledger: Option<Arc<Ledger>>,
}

/// What nodes are set up with in a day of minutes: much of what is seldom in life happens in it.
pub fn settings() -> NodeSettings {
    NodeSettings {
        cluster: "sim".to_owned(),
        round_trip_ms: 200,
        snapshot_every: 100,
        past_mib: 1,
        ..<NodeSettings as clap::Parser>::parse_from(["sim", "--node-id=1", "--data=."])
    }
}

/// The feature level of the next version, which nodes pretend to be, so that a run has upgrades.
const NEXT_LEVEL: u32 = feature_level::SUPPORTED + 1;

/// One node, alive or not.
pub struct Machine {
    /// Its number, which is also its host.
    pub id: u64,
    /// Where it stands.
    pub region: usize,
    ground: Ground,
    seed: u64,
    lives: u64,
    dir: PathBuf,
    disk: MemoryStorage,
    sync_takes: Duration,
    /// The newest feature level that its next life supports.
    feature_level: u32,
    joining: JoinSettings,
    clock: Arc<Wrong>,
    running: Option<Node>,
}

/// Clocks do not drift this far.
const FAR_OFF_MS: i64 = 60_000;

/// A clock that may be wrong.
struct Wrong {
    day: Day,
    by: Mutex<Skew>,
}

/// How wrong a clock is.
#[derive(Clone, Copy, Debug, Default)]
struct Skew {
    since: Option<Instant>,
    /// At that moment.
    ms: i64,
    /// What it gains a second since then, in ms.
    gains: i64,
    /// Whether it ever was more wrong than clocks get by drifting.
    was_far_off: bool,
}

impl Clock for Wrong {
    fn now(&self) -> i64 {
        let now = Instant::now();
        self.day.wall_ms(now) + self.by.lock().at(now)
    }
}

impl Skew {
    fn at(&self, now: Instant) -> i64 {
        let since = self.since.map_or(0, |since| millis(now - since));
        self.ms + since * self.gains / 1_000
    }
}

fn millis(passed: Duration) -> i64 {
    i64::try_from(passed.as_millis()).unwrap_or(i64::MAX)
}

fn client_address(id: u64) -> SocketAddr {
    ([10, 0, 0, id as u8], 7001).into()
}

fn peer_address(id: u64) -> SocketAddr {
    ([10, 0, 0, id as u8], PEERS).into()
}

impl Machine {
    /// A node of a region that does not run yet, with a disk that takes so long for a sync.
    pub fn new(
        ground: &Ground,
        (id, region): (u64, usize),
        seed: u64,
        sync_takes: Duration,
    ) -> Self {
        Self {
            id,
            region,
            ground: ground.clone(),
            seed,
            lives: 0,
            dir: ground.dir.join(format!("node-{id}")),
            disk: MemoryStorage::simulated(sync_takes),
            sync_takes,
            feature_level: NEXT_LEVEL,
            joining: JoinSettings::default(),
            clock: Arc::new(Wrong {
                day: ground.day,
                by: Mutex::default(),
            }),
            running: None,
        }
    }

    /// Has its next life run the version before.
    pub fn downgrade(&mut self) {
        self.feature_level = feature_level::SUPPORTED;
    }

    /// It shows an invitation to these nodes, and asks them to take it in.
    pub fn is_invited(&mut self, nodes: impl Iterator<Item = u64>) {
        let token = format!("mjoin.{}.secret", self.id);
        self.joining = JoinSettings {
            join: nodes.map(|id| client_address(id).to_string()).collect(),
            join_token: Some(token.parse().expect("an invitation")),
            peer_address: None,
        };
    }

    /// Starts it on what its disk holds.
    ///
    /// # Errors
    /// It does not start.
    pub async fn start(&mut self) -> anyhow::Result<()> {
        self.lives += 1;
        let settings = NodeSettings {
            node_id: self.id,
            region: region_name(self.region),
            data: self.dir.clone(),
            listen: client_address(self.id),
            peer_listen: peer_address(self.id),
            supported_feature_level: std::mem::replace(&mut self.feature_level, NEXT_LEVEL),
            joining: self.joining.clone(),
            ..self.ground.settings.clone()
        };
        let env = Environment {
            clock: self.clock.clone(),
            random: Arc::new(SeededRandom::new(self.seed ^ (self.lives << 32) ^ self.id)),
            network: Arc::new(self.ground.net.side(self.id, self.region)),
            storage: Arc::new(self.disk.clone()),
            apply_observer: self
                .ground
                .ledger
                .clone()
                .map(|ledger| ledger as Arc<dyn ApplyObserver>),
        };
        let node = Node::start(&settings, env).await?;
        if let Ok(group) = node.driver().group() {
            let (mut status, ledger) = (group.watch_status(), self.ground.ledger.clone());
            let (id, driver) = (self.id, node.driver().clone());
            tokio::spawn(async move {
                loop {
                    let now = status.borrow_and_update().clone();
                    match now.role {
                        RaftRole::Leader => {
                            if let Some(ledger) = &ledger {
                                ledger.leads(now.term, id);
                            }
                        }
                        // As the program does whose Raft has ended.
                        RaftRole::Stopped => {
                            driver.set_not_ready();
                            return driver.stop();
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

    /// Whether it runs.
    pub fn runs(&self) -> bool {
        self.running.is_some()
    }

    /// Returns when something written is not on disk yet, or after a while without such a moment.
    pub async fn caught_writing(&self) {
        let _ = timeout(WRITES_WITHIN, self.disk.wait_unsynced()).await;
    }

    /// Lets it do so many more steps of what it writes to its disk, and nothing after them.
    pub fn set_steps_left(&self, steps: u64) {
        self.disk.crash_after(steps);
    }

    /// The same, counted from the next file that is on its disk: of a new one, the first snapshot it is sent.
    pub fn set_steps_left_after_file(&self, steps: u64) {
        self.disk.crash_after_file_sync(steps);
    }

    /// Takes either back, unless it has come to the last step.
    pub fn set_steps_unbounded(&self) {
        self.disk.cancel_crash();
    }

    /// Whether it has come to the last of those.
    pub fn has_no_steps_left(&self) -> bool {
        self.disk.has_crashed()
    }

    /// Returns when it has, or after a while in which it did not.
    pub async fn has_done_its_steps(&self) {
        let _ = timeout(STEPS_WITHIN, self.disk.wait_crashed()).await;
    }

    /// Stops the process in good order: it hands on what it has, and finishes what it has in hand.
    ///
    /// # Errors
    /// It has not ended when it would be killed.
    pub async fn stop(&mut self) -> anyhow::Result<()> {
        if let Some(node) = self.running.take() {
            let stopped = timeout(STOPS_WITHIN, node.stop()).await;
            stopped.with_context(|| format!("node {} does not stop", self.id))?;
            self.leave(MemoryStorage::kill, None);
        }
        Ok(())
    }

    /// Kills the process: what was handed to the operating system stays.
    pub fn kill(&mut self) {
        self.end(MemoryStorage::kill, None);
    }

    /// Takes the power away: of what was not synced, so many batches had reached the disk by chance, and some of the files.
    pub fn lose_power(&mut self, batches: usize) {
        let chance = ChaCha8Rng::seed_from_u64(self.seed ^ self.lives);
        self.end(|disk| disk.crash_with(batches), Some(chance));
    }

    fn end(&mut self, left: impl FnOnce(&MemoryStorage) -> MemoryStorage, files: Option<ChaCha8Rng>) {
        let node = self.running.take();
        // One that came to nothing while it started leaves a disk behind as well.
        if node.is_none() && !self.has_no_steps_left() {
            return;
        }
        self.leave(left, files);
        if let Some(node) = node {
            node.abandon();
        }
    }

    /// What is left for its next life. Without a chance for them all files stay as they are.
    fn leave(&mut self, left: impl FnOnce(&MemoryStorage) -> MemoryStorage, mut files: Option<ChaCha8Rng>) {
        self.ground.net.crash(self.id);
        // What is left of it writes to a disk that is gone, and to files that nobody reads any more.
        let disk = left(&self.disk);
        let dir = self.dir.with_extension(self.lives.to_string());
        let choose = |choices: usize| {
            let chance = files.as_mut();
            // The first choice is what is there now.
            chance.map_or(0, |chance| chance.random_range(0..choices))
        };
        let left = self.disk.write_crash_image(&self.dir, &dir, choose);
        self.disk = disk.move_database(&self.dir.join("db"), &dir.join("db"));
        left.and_then(|()| self.disk.mark_files_durable(&dir))
            .expect("files in memory can be written");
        self.dir = dir;
    }

    /// Damages what a killed one left on its disk; what was done.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn damage(&self, random: &mut ChaCha8Rng) -> anyhow::Result<String> {
        // The database itself is none: it is in memory.
        if random.random_bool(0.3) && filled(&self.dir) {
            let what = damage::damage(&self.dir, random)?;
            self.disk.mark_files_durable(&self.dir)?;
            return Ok(what);
        }
        let choose = |choices| random.random_range(0..choices);
        let whose = self.disk.flip_bit(choose);
        Ok(
            whose.map_or("nothing is there to damage".to_owned(), |bit| {
                format!("{bit} is another")
            }),
        )
    }

    /// Whether it has ended by itself.
    pub fn has_ended(&self) -> bool {
        let group = self.running.as_ref().and_then(|n| n.driver().group().ok());
        group.is_some_and(|group| group.status().role == RaftRole::Stopped)
    }

    /// Fills its disk up: whatever it writes ends it.
    pub fn fill_disk(&self) {
        self.disk.set_full(true);
    }

    /// Returns once it has ended by itself, or after a while in which it did not.
    pub async fn ends(&self) {
        if let Some(node) = &self.running {
            let _ = timeout(Duration::from_secs(5), node.wait_failure()).await;
        }
    }

    /// Returns when it leads in a later term than this.
    pub async fn leads_after(&self, term: u64) {
        if let Some(Ok(group)) = self.running.as_ref().map(|node| node.driver().group()) {
            let later = |status: &RaftStatus| status.role == RaftRole::Leader && status.term > term;
            if group.watch_status().wait_for(later).await.is_ok() {
                return;
            }
        }
        // Who does not run leads nobody.
        std::future::pending().await
    }

    /// The term in which it leads, if it does.
    pub fn leads(&self) -> Option<u64> {
        let group = self.running.as_ref()?.driver().group().ok()?;
        let status = group.watch_status().borrow().clone();
        (status.role == RaftRole::Leader).then_some(status.term)
    }

    /// So many entries of its log are not decided, as far as it knows.
    pub fn undecided(&self) -> u64 {
        let group = self.running.as_ref().map(|node| node.driver().group());
        let Some(Ok(group)) = group else { return 0 };
        let status = group.watch_status().borrow().clone();
        status.last_log.saturating_sub(status.committed)
    }

    /// Sets its clock wrong by so many ms, and so many more every second.
    pub fn set_clock_wrong(&self, ms: i64, gains: i64) {
        let mut skew = self.clock.by.lock();
        *skew = Skew {
            since: Some(Instant::now()),
            ms,
            gains,
            was_far_off: skew.was_far_off || ms.abs() > FAR_OFF_MS,
        };
    }

    /// Whether its clock is more wrong than clocks get by drifting.
    pub fn has_far_clock(&self) -> bool {
        self.clock.by.lock().ms.abs() > FAR_OFF_MS
    }

    /// Whether its clock ever was.
    pub fn had_far_clock(&self) -> bool {
        self.clock.by.lock().was_far_off
    }

    /// The cluster's time as it knows it.
    pub fn time(&self) -> Option<i64> {
        Some(self.running.as_ref()?.driver().now())
    }

    /// Makes its disk slower than it is, or as fast as it is.
    pub fn set_disk_slower(&self, by: Duration) {
        self.disk.set_sync_latency(self.sync_takes + by);
    }

    /// Index and hash of its state.
    pub fn hash(&self) -> Option<(u64, u64)> {
        let group = self.running.as_ref()?.driver().group().ok()?;
        Some(group.state_hash())
    }

    /// Whether it runs an older version than there is.
    pub fn runs_old(&self) -> bool {
        let group = self.running.as_ref().and_then(|n| n.driver().group().ok());
        group.is_some_and(|group| group.supported_feature_level() < NEXT_LEVEL)
    }

    /// Whether the newest feature level is in force there.
    pub fn has_newest_level(&self) -> bool {
        let node = self.running.as_ref();
        node.is_some_and(|node| node.driver().state().meta().feature_level == NEXT_LEVEL)
    }

    /// Whether it lets agents in.
    pub fn is_ready(&self) -> bool {
        let node = self.running.as_ref();
        node.is_some_and(|node| node.driver().not_ready_reason().is_none())
    }

    /// It as a member.
    pub fn member(&self) -> Member {
        Member {
            node_id: self.id,
            region_id: region_name(self.region),
            peer_address: peer_address(self.id).to_string(),
            ..Default::default()
        }
    }
}

/// Whether a file is anywhere in there.
fn filled(dir: &Path) -> bool {
    let mut entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.any(|entry| entry.path().is_file() || filled(&entry.path()))
}

impl Ways for Net {
    fn channel(&self, from: Person, node: u64) -> Channel {
        way(&self.side(client_host(from.number), from.region), node)
    }
}

fn way(side: &Side, node: u64) -> Channel {
    let uri = format!("http://{}", client_address(node));
    let endpoint = Endpoint::from_shared(uri).expect("an address is a URI");
    side.connect(
        endpoint
            .timeout(Duration::from_secs(10))
            .http2_keep_alive_interval(Duration::from_secs(5))
            .keep_alive_timeout(Duration::from_secs(5)),
    )
}

/// The host of a client by its number; apart from those of nodes.
fn client_host(number: u64) -> Host {
    CLIENTS + number
}
