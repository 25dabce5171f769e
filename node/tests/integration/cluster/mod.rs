//! Three real node processes on loopback, shared by the tests that need them.

pub mod desktop;
pub mod world;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use meridian_local_cluster::{
    FakeClock, NodeChild, NodeFlags, PATIENCE, STEADY_FLAGS, Signal, fetch_status, free_ports,
    read_log_tail, send_signal, write_clock_offset,
};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::*;
use tokio::time::{sleep, timeout};
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

pub use crate::support::wait_until;

/// Path of the node binary.
pub const PROGRAM: &str = env!("CARGO_BIN_EXE_meridian-node");

/// A node that a test can kill and restart with other arguments.
pub struct Process {
    pub id: u64,
    pub arguments: Vec<String>,
    pub listen: SocketAddr,
    pub peer_listen: SocketAddr,
    pub channel: Channel,
    dir: PathBuf,
    hours_ahead: u32,
    child: NodeChild,
}

impl Process {
    pub fn kill(&mut self) {
        self.child.kill().expect("SIGKILL");
    }

    pub fn restart(&mut self) {
        self.child = spawn_child(&self.dir, self.id, &self.arguments, self.hours_ahead);
    }

    /// Sets the clock offset for the next start. Zero removes it.
    pub fn set_clock_ahead(&mut self, hours: u32) {
        self.hours_ahead = hours;
    }

    pub fn signal(&self, signal: Signal) {
        send_signal(self.child.pid(), signal).expect("a process that runs");

        // On a busy machine, some threads still serve calls after the signal was sent.
        let deadline = Instant::now() + PATIENCE;
        while signal == Signal::STOP && has_running_thread(self.child.pid()) {
            assert!(Instant::now() < deadline, "node {} runs on", self.id);
            std::thread::yield_now();
        }
    }

    /// Waits for the process to end by itself.
    pub async fn exit(&mut self) -> ExitStatus {
        match timeout(PATIENCE, self.child.wait_exit()).await {
            Ok(status) => status.expect("a child"),
            Err(_) => panic!("node {} did not exit: {}", self.id, self.log_tail()),
        }
    }

    /// Sends SIGTERM, and asserts that the process exits without an error.
    pub async fn stop_cleanly(&mut self) {
        self.signal(Signal::TERM);
        assert!(self.exit().await.success(), "{}", self.log_tail());
    }

    /// Panics with the log tail if the process has exited.
    pub fn assert_alive(&mut self) {
        if let Some(status) = self.child.exit_status() {
            panic!("node {} ended with {status}: {}", self.id, self.log_tail());
        }
    }

    /// Returns the resident memory in KiB.
    pub fn memory_kib(&self) -> u64 {
        self.read_status_kib("VmRSS:")
    }

    /// Returns the largest resident memory since the start, in KiB.
    pub fn peak_memory_kib(&self) -> u64 {
        self.read_status_kib("VmHWM:")
    }

    fn read_status_kib(&self, label: &str) -> u64 {
        let path = format!("/proc/{}/status", self.child.pid());
        let status = std::fs::read_to_string(path).expect("a process that runs");
        let line = status.lines().find_map(|l| l.strip_prefix(label));
        let kib = line.and_then(|l| l.split_whitespace().next());
        kib.and_then(|kib| kib.parse().ok()).expect("a number")
    }

    /// Returns the node's log across all restarts.
    pub fn log(&self) -> String {
        self.child.read_log()
    }

    pub fn log_tail(&self) -> String {
        read_log_tail(&log_path(&self.dir, self.id), 5)
    }

    pub async fn status(&self) -> Option<GetClusterStatusResponse> {
        fetch_status(self.channel.clone()).await.ok()
    }

    /// Waits for a status that names a leader. [`Process::status`] gives up after a short time.
    pub async fn wait_status(&self) -> GetClusterStatusResponse {
        let polling = async {
            loop {
                match self.status().await {
                    Some(status) if status.leader_id != 0 => return status,
                    _ => sleep(Duration::from_millis(20)).await,
                }
            }
        };
        timeout(PATIENCE, polling).await.expect("a leader in time")
    }
}

/// Returns true if a thread of the process is runnable or can be woken. Only Linux tells.
fn has_running_thread(pid: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter();
    threads.flatten().flatten().any(|thread| {
        let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        let after_name = stat.rsplit_once(") ").unwrap_or_default().1;
        after_name.starts_with(['R', 'S'])
    })
}

fn log_path(dir: &Path, id: u64) -> PathBuf {
    dir.join(format!("{id}.log"))
}

fn clock_path(dir: &Path, id: u64) -> PathBuf {
    dir.join(format!("{id}.clock"))
}

/// Sets a node's clock ahead, also while it runs. The first call must precede the node's start.
pub fn set_clock_offset(dir: &Path, id: u64, seconds: u32) {
    write_clock_offset(&clock_path(dir, id), i64::from(seconds) * 1_000).expect("written");
}

fn spawn_child(dir: &Path, id: u64, arguments: &[String], hours_ahead: u32) -> NodeChild {
    let mut command = Command::new(PROGRAM);
    // The deliberate bugs strike only at texts such as "panic in timer".
    command.args(arguments).env("MERIDIAN_POISON", "1");

    let clock = clock_path(dir, id);
    if hours_ahead > 0 {
        let offset = format!("+{hours_ahead}h");
        FakeClock::Fixed(&offset).apply_to(&mut command).unwrap();
    } else if clock.exists() {
        FakeClock::File(&clock).apply_to(&mut command).unwrap();
    }

    NodeChild::spawn(&mut command, &log_path(dir, id)).expect("the node starts")
}

/// Starts a node on `dir/ID`.
pub fn spawn_node(
    dir: &Path,
    id: u64,
    listen: SocketAddr,
    peer_listen: SocketAddr,
    more: &[&str],
) -> Process {
    let flags = NodeFlags {
        id,
        region: &format!("r{id}"),
        data: &dir.join(id.to_string()),
        client: listen,
        peer: peer_listen,
    };
    let mut arguments = flags.to_arguments();
    // Snapshots are frequent, so that restarts exercise them and log purging.
    arguments.extend(["--snapshot-every", "300", "--check-invariants"].map(str::to_owned));
    arguments.extend(more.iter().map(|argument| (*argument).to_owned()));

    let endpoint = Endpoint::from_shared(format!("http://{listen}")).expect("an address");
    let channel = endpoint.connect_timeout(PATIENCE).connect_lazy();
    Process {
        id,
        child: spawn_child(dir, id, &arguments, 0),
        arguments,
        listen,
        peer_listen,
        channel,
        dir: dir.to_owned(),
        hours_ahead: 0,
    }
}

/// Starts three nodes that take no pause of a busy machine for a failure.
pub async fn start_steady_cluster(dir: &Path, more: &[&str]) -> Vec<Process> {
    start_cluster_with(dir, &[&STEADY_FLAGS, more].concat()).await
}

/// Starts three nodes with the default timeouts, which replace a failed leader quickly.
pub async fn start_cluster(dir: &Path) -> Vec<Process> {
    start_cluster_with(dir, &[]).await
}

/// Starts a three-node cluster with extra arguments for all nodes.
pub async fn start_cluster_with(dir: &Path, more: &[&str]) -> Vec<Process> {
    start_cluster_with_each(dir, |_| more.iter().map(|m| (*m).to_owned()).collect()).await
}

/// Starts a three-node cluster with extra arguments per node id.
pub async fn start_cluster_with_each(
    dir: &Path,
    more: impl Fn(u64) -> Vec<String>,
) -> Vec<Process> {
    start_nodes(dir, 3, more).await
}

/// Starts a cluster of one node.
pub async fn start_single_node(dir: &Path) -> Process {
    start_nodes(dir, 1, |_| Vec::new()).await.remove(0)
}

async fn start_nodes(dir: &Path, count: usize, more: impl Fn(u64) -> Vec<String>) -> Vec<Process> {
    let ports = free_ports(2 * count).expect("ports");
    let mut nodes = Vec::new();
    for id in 1..=count as u64 {
        let at = id as usize - 1;
        let more = more(id);
        let more: Vec<&str> = more.iter().map(String::as_str).collect();
        nodes.push(spawn_node(dir, id, ports[at], ports[at + count], &more));
    }
    let members: Vec<Member> = (0..count)
        .map(|at| Member {
            node_id: at as u64 + 1,
            region_id: format!("r{}", at + 1),
            peer_address: ports[at + count].to_string(),
            ..Default::default()
        })
        .collect();
    let mut last_error = String::new();
    for _ in 0..1_200 {
        let mut admin = AdminServiceClient::new(nodes[0].channel.clone());
        let members = members.clone();
        match admin
            .initialize_cluster(InitializeClusterRequest { members })
            .await
        {
            Ok(_) => return nodes,
            Err(refusal) => last_error = refusal.to_string(),
        }
        nodes.iter_mut().for_each(Process::assert_alive);
        sleep(Duration::from_millis(50)).await;
    }
    panic!(
        "the cluster did not initialize: {last_error}; {}",
        nodes[0].log_tail()
    );
}

/// Waits until a node accepts clients. It needs no credential.
pub async fn wait_ready(node: &Process) {
    let client = reqwest::Client::builder().no_proxy().build();
    let client = client.expect("a client");
    let url = format!("http://{}/readyz", node.listen);

    wait_until("the node is ready", async || {
        let response = client.get(&url).send().await;
        response.is_ok_and(|response| response.status() == 200)
    })
    .await;
}

/// Retries a call on each node in turn until one responds. The request id stays the same.
pub async fn retry_on_nodes<T>(
    nodes: &[Channel],
    first: usize,
    call: impl AsyncFn(Channel) -> Result<T, tonic::Status>,
) -> Result<T, tonic::Status> {
    for channel in nodes.iter().cycle().skip(first) {
        match timeout(Duration::from_secs(20), call(channel.clone())).await {
            Ok(Err(s))
                if matches!(
                    s.code(),
                    Code::Unavailable | Code::Unknown | Code::Cancelled | Code::DeadlineExceeded
                ) => {}
            Ok(answer) => return answer,
            Err(_) => {}
        }
        sleep(Duration::from_millis(50)).await;
    }
    unreachable!("the cycle of nodes is endless")
}
