//! The benchmarks.

pub mod browsers;
pub mod chats;
pub mod contacts;
pub mod cost;
pub mod decision;
pub mod durable;
pub mod fair;
pub mod growth;
pub mod messages;
pub mod overload;
pub mod regions;
pub mod restart;
pub mod scale;
pub mod streams;
pub mod visitor;
pub mod visits;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use clap::ValueEnum;
use tempfile::TempDir;

use crate::report::Section;

/// Settings shared by all benchmarks.
#[derive(Clone, Debug)]
pub struct BenchContext {
    /// Path of the node binary.
    pub node: PathBuf,
    /// Another build, for comparison, as [`Self::use_programs`] takes it.
    pub before: Option<PathBuf>,
    /// Path of the command line.
    pub cli: PathBuf,
    /// Path of this binary.
    pub own: PathBuf,
    /// Data directory, on a disk.
    pub data_dir: PathBuf,
    /// True for a short smoke test.
    pub quick: bool,
    /// Rounds per comparison, except in a smoke test.
    pub rounds: usize,
    /// Replaces the length of the adjustable windows.
    pub seconds: Option<u64>,
    /// True if the overload benchmark skips the loads before its flood.
    pub flood_only: bool,
    /// Replaces the capacity to which the overload benchmark's loads refer, in requests a second.
    pub capacity: Option<u32>,
    /// Sizes of the contacts benchmark.
    pub contact_sizes: contacts::ContactSizes,
    /// Sizes of the browsers benchmark.
    pub browser_sizes: browsers::BrowserSizes,
}

impl BenchContext {
    /// Returns the settings for another build: a directory with its programs, or its node alone.
    pub fn use_programs(&self, path: &Path) -> Self {
        let mut other = self.clone();
        if path.is_dir() {
            other.node = path.join("meridian-node");
            other.cli = path.join("meridian");
        } else {
            other.node = path.to_owned();
        }
        other
    }

    /// Creates a temporary directory, deleted on drop.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn temp_dir(&self) -> anyhow::Result<TempDir> {
        let made = tempfile::Builder::new()
            .prefix("meridian-bench-")
            .tempdir_in(&self.data_dir);
        made.with_context(|| format!("--data-dir {}", self.data_dir.display()))
    }

    /// Returns the number of rounds per comparison.
    pub fn rounds(&self) -> usize {
        self.either(1, self.rounds)
    }

    /// Returns the warm-up time.
    pub fn warm_up(&self) -> Duration {
        Duration::from_secs(if self.quick { 1 } else { 3 })
    }

    /// Returns the length of the measurement window.
    pub fn window(&self) -> Duration {
        Duration::from_secs(if self.quick { 2 } else { 8 })
    }

    /// Returns a window of `--seconds`, or else of `usual_seconds`.
    pub fn adjust_window(&self, usual_seconds: u64) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(usual_seconds))
    }

    /// Returns a window that by default includes the storage's flushes and a snapshot.
    pub fn long_window(&self) -> Duration {
        self.adjust_window(self.either(2, 60))
    }

    /// Returns `quick` in a smoke test, otherwise `whole`.
    pub fn either<T>(&self, quick: T, whole: T) -> T {
        if self.quick { quick } else { whole }
    }
}

/// A benchmark. Each produces one section of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Benchmark {
    /// Arrivals and open conversations on the real pages, and the death of a node.
    Browsers,
    /// Delivery across regions, and the start of a returning visitor.
    Regions,
    /// Processor time of a chat and a message, compared with another build.
    Cost,
    /// A message with one reader, compared with an etcd put with one watcher.
    Fair,
    /// Durable write throughput, compared with etcd.
    Durable,
    /// Behaviour under overload.
    Overload,
    /// Scaling with clients, nodes, agents and message size.
    Scale,
    /// Cost of one routing decision.
    Decision,
    /// Memory of an idle agent stream.
    Streams,
    /// Start after SIGKILL with many open chats.
    Restart,
    /// Start, snapshot and copy times with many closed chats.
    Growth,
    /// Start and snapshot times and memory with many contacts.
    Contacts,
}

impl Benchmark {
    /// Returns all benchmarks in report order.
    pub fn all() -> Vec<Self> {
        Self::value_variants().to_vec()
    }

    /// Returns a short description.
    pub fn description(self) -> &'static str {
        match self {
            Self::Browsers => "open conversations in browsers",
            Self::Regions => "delivery and returning visitors across regions",
            Self::Cost => "processor time of a chat and a message",
            Self::Fair => "a message with a reader, compared with a watched etcd put",
            Self::Durable => "durable write throughput, compared with etcd",
            Self::Overload => "behaviour under overload",
            Self::Scale => "scaling with clients, nodes, agents and message size",
            Self::Decision => "routing decision cost",
            Self::Streams => "memory of idle streams",
            Self::Restart => "start after SIGKILL with open chats",
            Self::Growth => "growth with closed chats",
            Self::Contacts => "growth with contacts",
        }
    }

    /// Returns the programs of this workspace that the benchmark starts.
    pub fn list_programs(self, bench: &BenchContext) -> Vec<&Path> {
        match self {
            Self::Browsers => vec![bench.node.as_path(), bench.cli.as_path()],
            Self::Decision => Vec::new(),
            _ => vec![bench.node.as_path()],
        }
    }

    /// Runs the benchmark.
    ///
    /// # Errors
    /// A process does not start, or a measurement fails.
    pub async fn measure(self, bench: &BenchContext) -> anyhow::Result<Section> {
        match self {
            Self::Browsers => browsers::measure_browsers(bench).await,
            Self::Regions => regions::measure_regions(bench).await,
            Self::Cost => cost::measure_cost(bench).await,
            Self::Fair => fair::compare_with_etcd(bench).await,
            Self::Durable => durable::measure_throughput(bench).await,
            Self::Overload => overload::measure_overload(bench).await,
            Self::Scale => scale::measure_scaling(bench).await,
            Self::Decision => decision::measure_decisions(bench).await,
            Self::Streams => streams::measure_idle_streams(bench).await,
            Self::Restart => restart::measure_open_chats(bench).await,
            Self::Growth => growth::measure_growth(bench).await,
            Self::Contacts => contacts::measure_contacts(bench).await,
        }
    }
}
