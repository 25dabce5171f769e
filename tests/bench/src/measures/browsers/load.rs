//! Runs `meridian load` in as many processes as its connections need.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use jiff::Timestamp;
use meridian_loadgen::report::LoadReport;
use tokio::process::Child;
use tokio::time::{Instant, sleep_until};

use crate::secure_cluster::{NODES, SecureCluster};

/// Connections per load process, which may be limited to 20,000 open files.
const SHARE_SOCKETS: u64 = 16_000;
/// Seconds for the configuration, besides those for the sign-ins.
const SETUP_SECONDS: u64 = 8;
/// The rate at which the staff signs in before the run.
const SIGN_INS_PER_SECOND: u64 = 20;
/// Seconds after which a node has closed a connection that its browser no longer uses.
pub const IDLE_SECONDS: u64 = 50;

/// The people of a scenario.
#[derive(Clone, Copy)]
pub struct LoadSize {
    pub visitors: u64,
    pub agents: u64,
    /// The most page views in one second, by visitors and passers-by.
    pub views_per_second: u64,
}

impl LoadSize {
    /// Returns a bound on the connections that are open at once. A page view opens at most two to
    /// a node.
    fn count_sockets(self) -> u64 {
        let idle = self.views_per_second * IDLE_SECONDS * 2;
        self.visitors + (self.agents + idle) * NODES as u64
    }
}

/// The load processes of one scenario.
pub struct RunningLoad {
    processes: Vec<Child>,
    begins: Instant,
}

impl RunningLoad {
    /// Starts the processes of a scenario, against the nodes at the positions `nodes`.
    pub fn start(
        cluster: &SecureCluster,
        nodes: &[usize],
        scenario: &str,
        size: LoadSize,
    ) -> anyhow::Result<Self> {
        std::fs::write(cluster.dir.path().join("scenario.toml"), scenario)?;
        let setup = Duration::from_secs(SETUP_SECONDS + size.agents / SIGN_INS_PER_SECOND);
        let begins = Instant::now() + setup;
        let start_at = Timestamp::now() + setup;

        let shares = size.count_sockets().div_ceil(SHARE_SOCKETS);
        let processes = (1..=shares).map(|share| {
            let mut load = cluster.build_command(nodes);
            load.args(["load", "--scenario=scenario.toml"])
                .arg(format!("--share={share}/{shares}"))
                .arg(format!("--start-at={start_at}"))
                .arg(format!("--json={share}.json"))
                .spawn()
        });
        Ok(Self {
            processes: processes.collect::<Result<_, _>>()?,
            begins,
        })
    }

    /// Returns the process IDs.
    pub fn list_pids(&self) -> Vec<u32> {
        self.processes.iter().filter_map(Child::id).collect()
    }

    /// Waits until the run is this old.
    pub async fn wait_second(&self, second: u64) {
        sleep_until(self.begins + Duration::from_secs(second)).await;
    }

    /// Waits for all processes, and merges their reports.
    pub async fn read_report(self, cluster: &SecureCluster) -> anyhow::Result<LoadReport> {
        let mut merged: Option<LoadReport> = None;
        for (process, share) in self.processes.into_iter().zip(1..) {
            let output = process.wait_with_output().await?;
            let path = cluster.dir.path().join(format!("{share}.json"));
            let error = String::from_utf8_lossy(&output.stderr);
            ensure!(path.exists(), "a load process failed: {error}");

            let report = LoadReport::from_file(&path)?;
            match &mut merged {
                Some(merged) => merged.merge(&path, report)?,
                None => merged = Some(report),
            }
        }

        let report = merged.context("no load process ran")?;
        if let Some(failure) = report.failure() {
            eprintln!("  {failure}");
        }
        for error in &report.client_errors {
            eprintln!("  {error}");
        }
        Ok(report)
    }
}
