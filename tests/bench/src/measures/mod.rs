//! The benchmarks.

pub mod chats;
pub mod decision;
pub mod durable;
pub mod floor;
pub mod footprint;
pub mod overload;
pub mod planet;
pub mod scale;
pub mod sun;
pub mod visitor;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::ValueEnum;
use tempfile::TempDir;

use crate::report::Section;

/// Settings shared by all benchmarks.
#[derive(Clone, Debug)]
pub struct BenchContext {
    /// The node's program.
    pub node: PathBuf,
    /// Path of the follow-the-sun simulator.
    pub sun: PathBuf,
    /// This program.
    pub own: PathBuf,
    /// Data directory, on a disk and accessible to other users.
    pub data: PathBuf,
    /// True for a short smoke test.
    pub quick: bool,
}

impl BenchContext {
    /// A directory to keep something in, gone when dropped.
    ///
    /// # Errors
    /// It cannot be made.
    pub fn temp_dir(&self) -> anyhow::Result<TempDir> {
        let made = tempfile::Builder::new()
            .prefix("meridian-bench-")
            .tempdir_in(&self.data);
        made.with_context(|| format!("--data {}", self.data.display()))
    }

    /// Returns the number of rounds per comparison.
    pub fn rounds(&self) -> usize {
        if self.quick { 1 } else { 5 }
    }

    /// Returns the warm-up time.
    pub fn warm_up(&self) -> Duration {
        Duration::from_secs(if self.quick { 1 } else { 3 })
    }

    /// Returns the length of the measurement window.
    pub fn window(&self) -> Duration {
        Duration::from_secs(if self.quick { 2 } else { 8 })
    }

    /// Returns `quick` in a smoke test, otherwise `whole`.
    pub fn either<T>(&self, quick: T, whole: T) -> T {
        if self.quick { quick } else { whole }
    }
}

/// A part of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Benchmark {
    /// Durable commands a second, beside etcd.
    Durable,
    /// Whole chats, beside RabbitMQ and PostgreSQL.
    Chats,
    /// Single-client latency, compared with the floor for a replicated log.
    Floor,
    /// Behaviour under overload.
    Overload,
    /// Scaling with clients, nodes, agents and message size.
    Scale,
    /// Commits over a planet, and leadership that follows the sun.
    Planet,
    /// One decision of the routing core.
    Decision,
    /// Memory, disk and starts.
    Footprint,
}

impl Benchmark {
    /// All, in their order.
    pub fn all() -> Vec<Self> {
        Self::value_variants().to_vec()
    }

    /// Returns a short description.
    pub fn description(self) -> &'static str {
        match self {
            Self::Durable => "durable commands a second, beside etcd",
            Self::Chats => "whole chats, beside RabbitMQ and PostgreSQL",
            Self::Floor => "one client alone, beside the floor",
            Self::Overload => "more than the cluster can carry",
            Self::Scale => "clients, nodes, agents and sizes",
            Self::Planet => "commits over a planet",
            Self::Decision => "one decision of the routing core",
            Self::Footprint => "memory, disk and starts",
        }
    }

    /// Measures it.
    ///
    /// # Errors
    /// Something does not start, or does not work.
    pub async fn measure(self, bench: &BenchContext) -> anyhow::Result<Section> {
        match self {
            Self::Durable => durable::measure_throughput(bench).await,
            Self::Chats => chats::measure_chats(bench).await,
            Self::Floor => floor::measure_floor(bench).await,
            Self::Overload => overload::measure_overload(bench).await,
            Self::Scale => scale::measure_scaling(bench).await,
            Self::Planet => planet::measure_cross_region(bench).await,
            Self::Decision => decision::measure_decisions(bench).await,
            Self::Footprint => footprint::measure_footprint(bench).await,
        }
    }
}
