//! Node processes, each with its own namespace, disk and clock.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use meridian_local_cluster::{
    FakeClock, NodeChild, NodeFlags, Signal, fetch_status, read_log_tail, send_signal,
    write_clock_offset,
};
use meridian_proto::livechat::v1::*;
use meridian_raft::{Timing, TimingError};
use meridian_workload::fixture::region_name;
use meridian_workload::harness::{ClientHost, ClusterChannels as _};
use meridian_workload::operator::OPERATOR;
use tokio::time::{sleep, timeout};

use crate::sandbox::{CLIENT_PORT, CLUSTER, METRICS_PORT, PEER_PORT, Sandbox};
use crate::trace_reader::TraceReader;

/// Margin for jitter on the round trip configured in the nodes.
const JITTER_MARGIN: f64 = 1.1;
/// The worst fsync latency configured in the nodes.
const SLOWEST_SYNC_MS: u64 = 50;
/// The name of the file that fills a disk.
const FILLER: &str = "filler";
/// Time limit for an expected exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// State shared by all node processes.
#[derive(Clone)]
pub struct ProcessContext {
    /// The network and disks.
    pub sandbox: Arc<Sandbox>,
    /// Reads the nodes' apply traces.
    pub trace_reader: Arc<TraceReader>,
    /// The program.
    pub program: PathBuf,
}

/// A node process, running or stopped.
pub struct NodeProcess {
    /// The node id.
    pub id: u64,
    /// The node's region.
    pub region: usize,
    context: ProcessContext,
    incarnation: u64,
    child: Option<NodeChild>,
    /// The reason the node is expected to exit, if any.
    expected_exit: Option<ExitReason>,
}

/// The reason a node is expected to exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitReason {
    /// It received SIGTERM.
    Terminated,
    /// Its disk is full.
    DiskFull,
}

impl NodeProcess {
    /// Creates a stopped node with an empty disk.
    ///
    /// # Errors
    /// The sandbox cannot be set up.
    pub fn new(context: &ProcessContext, id: u64, region: usize) -> anyhow::Result<Self> {
        context.sandbox.add_node(id, region)?;
        let machine = Self {
            id,
            region,
            context: context.clone(),
            incarnation: 0,
            child: None,
            expected_exit: None,
        };
        machine.set_clock_skew(0)?;
        Ok(machine)
    }

    /// Starts the node from the data on its disk.
    ///
    /// # Errors
    /// The program cannot be run.
    pub fn start(&mut self) -> anyhow::Result<()> {
        self.incarnation += 1;
        let worst = worst_round_trip_ms(&self.context.sandbox);
        let (sandbox, own) = (&self.context.sandbox, self.id.to_string());
        let certificate = |whose, kind| sandbox.certificate(whose, kind).display().to_string();
        let apply_trace = self.file_path(&format!("life-{}", self.incarnation));
        let mut command = self
            .context
            .sandbox
            .node_command(self.id, &self.context.program);

        let address = sandbox.node_address(self.id);
        let flags = NodeFlags {
            id: self.id,
            region: &region_name(self.region),
            data: &self.data_dir(),
            client: (address, CLIENT_PORT).into(),
            peer: (address, PEER_PORT).into(),
        };
        command.args(flags.to_arguments());
        for (flag, value) in [
            ("--cluster", CLUSTER.to_owned()),
            ("--metrics-listen", format!("{address}:{METRICS_PORT}")),
            ("--ca", certificate("ca", "pem")),
            ("--cert", certificate(&own, "pem")),
            ("--key", certificate(&own, "key")),
            ("--round-trip-ms", worst.to_string()),
            ("--fsync-p999-ms", SLOWEST_SYNC_MS.to_string()),
            // Snapshot often, so that restarted nodes receive snapshots too.
            ("--snapshot-every", "500".to_owned()),
            ("--replay-retention-mib", "4".to_owned()),
            ("--apply-trace", apply_trace.display().to_string()),
        ] {
            command.arg(flag).arg(value);
        }
        FakeClock::File(&self.file_path("clock")).apply_to(&mut command)?;
        add_preload(&mut command, &sandbox.fsync_library());
        command.env("FSYNC_DELAY_FILE", self.file_path("fsync"));

        // Register the trace before the node can respond to any client.
        self.context.trace_reader.add_file(self.id, apply_trace);
        // Use a separate process group, so that terminal signals reach only `chaos`.
        let child = NodeChild::spawn(command.process_group(0), &self.log_path());
        self.child = Some(child.with_context(|| format!("node {} cannot be started", self.id))?);
        Ok(())
    }

    /// Returns true if the process is running.
    pub fn is_running(&mut self) -> bool {
        self.child
            .as_mut()
            .is_some_and(|child| child.exit_status().is_none())
    }

    /// Returns the exit status and the last log lines if the node has exited.
    pub fn exit_status(&mut self) -> Option<(ExitStatus, String)> {
        let status = self.child.as_mut()?.exit_status()?;
        Some((status, self.log_tail()))
    }

    /// Checks the log for panics. A panic ends only its task and would otherwise go unnoticed.
    ///
    /// # Errors
    /// The node panicked, now or before a restart.
    pub fn check_no_panic(&self) -> anyhow::Result<()> {
        let log = std::fs::read_to_string(self.log_path()).unwrap_or_default();
        match log.lines().find(|line| line.contains(" panicked at ")) {
            None => Ok(()),
            Some(panicked) => bail!("node {}: {panicked}", self.id),
        }
    }

    /// Checks that the node has not exited by itself.
    ///
    /// # Errors
    /// The node has exited.
    pub fn check_not_exited(&mut self) -> anyhow::Result<()> {
        match self.exit_status() {
            None => Ok(()),
            Some((status, words)) => {
                bail!(
                    "node {} exited unexpectedly with {status}: {words}",
                    self.id
                )
            }
        }
    }

    /// Waits until the node exits by itself, and returns that as an error.
    pub async fn wait_unexpected_exit(&mut self) -> anyhow::Error {
        loop {
            if let Err(exited) = self.check_not_exited() {
                return exited;
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Returns true if the node was started and not stopped by the test since.
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// Kills the process and frees its disk space.
    ///
    /// # Errors
    /// The signal cannot be sent.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        if let Some(mut child) = self.child.take() {
            child.kill()?;
            self.context.trace_reader.mark_finished(self.id);
        }
        self.expected_exit = None;
        self.free_disk();
        Ok(())
    }

    /// Sends a signal to the process.
    ///
    /// # Errors
    /// The signal cannot be sent.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let Some(child) = &self.child else {
            return Ok(());
        };
        send_signal(child.pid(), signal).with_context(|| format!("{signal:?} to node {}", self.id))
    }

    /// Requests a graceful shutdown.
    ///
    /// # Errors
    /// The signal cannot be sent.
    pub fn terminate(&mut self) -> anyhow::Result<()> {
        self.expected_exit = Some(ExitReason::Terminated);
        self.signal(Signal::TERM)
    }

    /// Waits for an expected exit, if any, and then frees the disk space.
    ///
    /// # Errors
    /// The node keeps running or exits with the wrong status.
    pub async fn wait_expected_exit(&mut self) -> anyhow::Result<()> {
        let filler = self.filler();
        let (Some(why), Some(child)) = (self.expected_exit.take(), self.child.as_mut()) else {
            return Ok(());
        };
        let ended = async {
            loop {
                if let Some(status) = child.exit_status() {
                    return anyhow::Ok(status);
                }
                if why == ExitReason::DiskFull {
                    // Fill any space that the database has freed meanwhile.
                    fill(&filler)?;
                }
                sleep(Duration::from_millis(5)).await;
            }
        };
        let status = timeout(EXIT_TIMEOUT, ended).await;
        let describe = || format!("node {}, {why:?}: {}", self.id, self.log_tail());
        let status = status.with_context(|| format!("still running: {}", describe()))??;
        ensure!(
            status.success() == (why == ExitReason::Terminated),
            "exited with {status}: {}",
            describe()
        );
        self.child = None;
        self.context.trace_reader.mark_finished(self.id);
        self.free_disk();
        Ok(())
    }

    /// Fills the node's disk completely.
    ///
    /// # Errors
    /// The filler file cannot be opened.
    pub fn fill_disk(&mut self) -> anyhow::Result<()> {
        self.expected_exit = Some(ExitReason::DiskFull);
        fill(&self.filler())
    }

    fn free_disk(&self) {
        // It may be free already.
        let _ = std::fs::remove_file(self.filler());
    }

    /// Sets the offset of the node's clock, in ms.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn set_clock_skew(&self, ms: i64) -> anyhow::Result<()> {
        write_clock_offset(&self.file_path("clock"), ms).context("a clock")
    }

    /// Delays each fsync of the node, also one that is already waiting.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn set_fsync_delay(&self, delay: Duration) -> anyhow::Result<()> {
        std::fs::write(self.file_path("fsync"), delay.as_millis().to_string()).context("a disk")
    }

    /// Returns the node's cluster status, if it responds.
    pub async fn status(&self) -> Option<GetClusterStatusResponse> {
        let region = self.region;
        let near = ClientHost { region, ..OPERATOR };
        let channel = self.context.sandbox.channel(near, self.id);
        fetch_status(channel).await.ok()
    }

    /// Returns the node's membership entry.
    pub fn member(&self) -> Member {
        Member {
            node_id: self.id,
            region_id: region_name(self.region),
            peer_address: format!("{}:{PEER_PORT}", self.context.sandbox.node_address(self.id)),
            ..Default::default()
        }
    }

    /// Returns the data directory.
    pub fn data_dir(&self) -> PathBuf {
        self.context.sandbox.disk(self.id).join("data")
    }

    /// Returns the last three lines of the log.
    pub fn log_tail(&self) -> String {
        read_log_tail(&self.log_path(), 3)
    }

    fn log_path(&self) -> PathBuf {
        self.file_path("log")
    }

    fn filler(&self) -> PathBuf {
        self.context.sandbox.disk(self.id).join(FILLER)
    }

    fn file_path(&self, name: &str) -> PathBuf {
        self.context.sandbox.dir.join(format!("{}.{name}", self.id))
    }
}

/// Adds a library to those that a command preloads.
fn add_preload(command: &mut Command, library: &Path) {
    let mut libraries = library.as_os_str().to_owned();
    if let Some((_, Some(others))) = command.get_envs().find(|(name, _)| *name == "LD_PRELOAD") {
        libraries.push(":");
        libraries.push(others);
    }
    command.env("LD_PRELOAD", libraries);
}

fn worst_round_trip_ms(sandbox: &Sandbox) -> u64 {
    sandbox.round_trip().mul_f64(JITTER_MARGIN).as_millis() as u64
}

/// Returns the Raft timing of nodes in this sandbox.
///
/// # Errors
/// The round trip is too long.
pub fn timing(sandbox: &Sandbox) -> Result<Timing, TimingError> {
    Timing::derive(worst_round_trip_ms(sandbox), SLOWEST_SYNC_MS)
}

/// Appends to a file until its disk is full.
fn fill(path: &Path) -> anyhow::Result<()> {
    let file = File::options().create(true).append(true).open(path);
    let mut file = file.with_context(|| path.display().to_string())?;
    for size in [1 << 20, 1 << 12, 1] {
        let bytes = vec![0x5a; size];
        while file.write_all(&bytes).is_ok() {}
    }
    Ok(())
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.kill();
    }
}
