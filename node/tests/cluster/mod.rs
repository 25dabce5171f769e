//! Three real node processes on loopback, shared by the tests that need them.

pub mod desktop;
pub mod world;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::*;
use tokio::time::{sleep, timeout};
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

/// Path of the node binary.
pub const PROGRAM: &str = env!("CARGO_BIN_EXE_meridian-node");

/// A node's process.
pub struct Process {
    pub id: u64,
    pub arguments: Vec<String>,
    environment: Vec<(&'static str, String)>,
    pub listen: SocketAddr,
    pub peer_listen: SocketAddr,
    log: PathBuf,
    child: Child,
    pub channel: Channel,
}

impl Process {
    fn spawn(arguments: &[String], environment: Vec<(&'static str, String)>, log: &Path) -> Child {
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(log)
            .expect("log file");
        Command::new(PROGRAM)
            .args(arguments)
            .envs(environment)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("the node starts")
    }

    pub fn kill(&mut self) {
        self.child
            .kill()
            .and_then(|()| self.child.wait())
            .expect("SIGKILL");
    }

    pub fn restart(&mut self) {
        self.child = Self::spawn(&self.arguments, self.environment.clone(), &self.log);
    }

    /// Sets the clock offset for the next start. Zero restores the real clock.
    pub fn set_clock_ahead(&mut self, hours: u32) {
        let clock = fake_clock_environment("FAKETIME", format!("+{hours}h"));
        self.environment = if hours > 0 { clock } else { Vec::new() };
    }

    /// Sends a signal by name, such as `STOP`.
    pub fn signal(&self, name: &str) {
        let sent = Command::new("kill")
            .args([format!("-{name}"), self.child.id().to_string()])
            .status();
        assert!(sent.is_ok_and(|s| s.success()), "SIG{name}");
    }

    /// Waits for the process to end by itself.
    pub async fn exit(&mut self) -> std::process::ExitStatus {
        for _ in 0..1_000 {
            if let Some(status) = self.child.try_wait().expect("a child") {
                return status;
            }
            sleep(Duration::from_millis(20)).await;
        }
        panic!("node {} did not exit: {}", self.id, self.log_tail());
    }

    /// Panics with the log tail if the process has exited.
    pub fn assert_alive(&mut self) {
        if let Some(status) = self.child.try_wait().expect("a child") {
            panic!("node {} ended with {status}: {}", self.id, self.log_tail());
        }
    }

    /// Returns the resident memory in KiB.
    pub fn memory_kib(&self) -> u64 {
        let path = format!("/proc/{}/status", self.child.id());
        let status = std::fs::read_to_string(path).expect("a process that runs");
        let line = status.lines().find_map(|l| l.strip_prefix("VmRSS:"));
        let kib = line.and_then(|l| l.split_whitespace().next());
        kib.and_then(|kib| kib.parse().ok()).expect("a number")
    }

    /// Returns the node's log across all restarts.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    pub fn log_tail(&self) -> String {
        let log = self.log();
        let last: Vec<&str> = log.lines().rev().take(5).collect();
        last.into_iter().rev().collect::<Vec<_>>().join("\n")
    }

    pub async fn status(&self) -> Option<ClusterStatusResponse> {
        let mut admin = AdminServiceClient::new(self.channel.clone());
        let result = timeout(
            Duration::from_secs(2),
            admin.cluster_status(ClusterStatusRequest {}),
        )
        .await;
        Some(result.ok()?.ok()?.into_inner())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may be dead already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the variables that load libfaketime, with the one that gives it the time.
fn fake_clock_environment(name: &'static str, value: String) -> Vec<(&'static str, String)> {
    let library = format!(
        "/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1",
        std::env::consts::ARCH
    );
    assert!(
        Path::new(&library).is_file(),
        "{library} is missing: run `make setup-tests`"
    );
    vec![
        ("LD_PRELOAD", library),
        (name, value),
        ("FAKETIME_CACHE_DURATION", "1".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ]
}

/// Sets a node's clock ahead, also while it runs. The first call must precede the node's start.
pub fn set_clock_offset(dir: &Path, id: u64, seconds: u32) {
    let new = dir.join("new.clock");
    std::fs::write(&new, format!("+{seconds}\n")).expect("written");
    std::fs::rename(new, dir.join(format!("{id}.clock"))).expect("renamed");
}

/// Starts a node on `dir/ID`.
pub fn spawn_node(
    dir: &Path,
    id: u64,
    listen: SocketAddr,
    peer_listen: SocketAddr,
    more: &[&str],
) -> Process {
    let data = dir.join(id.to_string());
    let pairs = [
        ("--node-id", id.to_string()),
        ("--region", format!("r{id}")),
        ("--data-dir", data.display().to_string()),
        ("--listen", listen.to_string()),
        ("--peer-listen", peer_listen.to_string()),
        // Small, so that restarts exercise snapshots and log purging.
        ("--snapshot-every", "300".to_owned()),
    ];
    let pairs = pairs.into_iter();
    let mut arguments: Vec<String> = pairs
        .flat_map(|(flag, value)| [flag.to_owned(), value])
        .collect();
    arguments.push("--check-invariants".to_owned());
    arguments.extend(more.iter().map(|argument| (*argument).to_owned()));
    let log = dir.join(format!("{id}.log"));
    let clock = dir.join(format!("{id}.clock"));
    let environment = match clock.exists() {
        true => fake_clock_environment("FAKETIME_TIMESTAMP_FILE", clock.display().to_string()),
        false => Vec::new(),
    };
    let child = Process::spawn(&arguments, environment.clone(), &log);
    let endpoint = Endpoint::from_shared(format!("http://{listen}")).expect("an address");
    let channel = endpoint
        .connect_timeout(Duration::from_millis(500))
        .connect_lazy();
    Process {
        id,
        arguments,
        environment,
        listen,
        peer_listen,
        log,
        child,
        channel,
    }
}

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
    let ports = meridian_local_cluster::free_ports(6).expect("ports");
    let mut nodes = Vec::new();
    for id in 1..=3_u64 {
        let at = id as usize - 1;
        let more = more(id);
        let more: Vec<&str> = more.iter().map(String::as_str).collect();
        nodes.push(spawn_node(dir, id, ports[at], ports[at + 3], &more));
    }
    let members: Vec<Member> = (0..3)
        .map(|at| Member {
            node_id: at as u64 + 1,
            region_id: format!("r{}", at + 1),
            peer_address: ports[at + 3].to_string(),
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

pub async fn wait_until(what: &str, condition: impl AsyncFn() -> bool) {
    let polling = async {
        while !condition().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(60), polling)
        .await
        .unwrap_or_else(|_| panic!("timed out after 60 s waiting until: {what}"));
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
