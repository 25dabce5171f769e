//! Gives each node a network namespace and a small disk.
//!
//! Everything lives in private namespaces that disappear with the process. Without namespace
//! support, nodes use loopback addresses, without network faults and full disks.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use meridian_tls::ClientConfig;
use meridian_tls::ca::{CA_DAYS, CLIENT_DAYS, CertificateAuthority, NODE_DAYS};
use meridian_tls::config::client_config;
use meridian_tls::dial::Dialler;
use meridian_tls::files::Pem;
use meridian_workload::harness::{ClientHost, ClusterChannels};
use meridian_workload::observers::SUPERVISOR;
use serde::Serialize;
use tonic::transport::{Channel, Endpoint};

use crate::packets::{PacketFaults, PacketRouter, ROUND_TRIP};

/// Environment variable that marks a process as already inside the namespaces.
const INSIDE: &str = "MERIDIAN_CHAOS_INSIDE";
/// The cluster name.
pub const CLUSTER: &str = "chaos";
/// The directory for certificates, which no fault touches.
const CERTIFICATES: &str = "certificates";
/// The port for clients.
pub const CLIENT_PORT: u16 = 7001;
/// The port for peers.
pub const PEER_PORT: u16 = 7101;
/// The port for metrics and probes.
pub const METRICS_PORT: u16 = 9101;
/// The size of a node's disk. It is too small for RocksDB to preallocate its write-ahead log, so a
/// full disk fails the next write.
const DISK_MIB: u64 = 64;

/// The network, disks and certificates of the nodes.
pub struct Sandbox {
    /// The root directory.
    pub dir: PathBuf,
    /// Routes packets between namespaces. `None` on loopback.
    router: Option<PacketRouter>,
    /// Signs the nodes' certificates.
    ca: CertificateAuthority,
    /// The TLS configuration of clients.
    client_tls: Arc<ClientConfig>,
}

/// The kind of isolation between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SandboxKind {
    /// Each node has its own network namespace.
    Namespaces,
    /// All nodes use loopback, because namespaces are unavailable.
    Loopback,
}

/// Re-executes this program in private namespaces and returns there. Returns at once if they are
/// unavailable.
///
/// # Errors
/// Namespaces are available but cannot be entered.
pub fn enter_namespaces() -> anyhow::Result<SandboxKind> {
    if std::env::var_os(INSIDE).is_some() {
        // Keep the state of `ip netns` private.
        run_command("mount", &["-t", "tmpfs", "tmpfs", "/run"])?;
        // Keep libfaketime's shared memory private.
        run_command("mount", &["-t", "tmpfs", "tmpfs", "/dev/shm"])?;
        return Ok(SandboxKind::Namespaces);
    }

    let tried = unshare_command()
        .args(["ip", "tuntap", "add", "dev", "tried", "mode", "tun"])
        .output();
    let tried = tried.context("unshare is missing: run `make setup-slow`")?;
    if !tried.status.success() {
        let why = String::from_utf8_lossy(&tried.stderr);
        let why = why.trim();
        eprintln!(
            "chaos: namespaces are unavailable, so network faults and full disks are disabled: {why}"
        );
        return Ok(SandboxKind::Loopback);
    }
    let itself = std::env::current_exe().context("cannot locate this program")?;
    let mut inside = unshare_command();
    inside.arg(itself).args(std::env::args_os().skip(1));
    Err(inside.env(INSIDE, "1").exec()).context("unshare")
}

impl Sandbox {
    /// Creates the CA and the client side of the network, with one address per region.
    ///
    /// # Errors
    /// A system command or file operation fails.
    pub fn new(kind: SandboxKind, dir: &Path, seed: u64) -> anyhow::Result<Arc<Self>> {
        let (authority, issued) = CertificateAuthority::new(CLUSTER, CA_DAYS)?;
        let certificates = dir.join(CERTIFICATES);
        let (ca, _) = issued.write_files(&certificates, "ca", false)?;
        // The operator role may act as any agent or visitor.
        let people = authority.issue_client(CLUSTER, (SUPERVISOR, "operator"), CLIENT_DAYS)?;
        let (people, key) = people.write_files(&certificates, "people", false)?;
        let people = Pem::read(&people)?.with_key(&Pem::read(&key)?)?;
        let mut sandbox = Self {
            dir: dir.to_owned(),
            router: None,
            ca: authority,
            client_tls: client_config(Some(people), Pem::read(&ca)?.root_store()?)?,
        };
        sandbox.compile_fsync_library()?;
        if kind == SandboxKind::Loopback {
            return Ok(Arc::new(sandbox));
        }
        let router = sandbox.router.insert(PacketRouter::new(seed)).clone();
        let clients: Vec<_> = (0..3)
            .map(|region| (sandbox.client_address(region), region))
            .collect();
        router
            .add_device("clients", &clients)
            .context("a TUN device")?;
        run_command("ip", &["link", "set", "lo", "up"])?;
        for (address, _) in &clients {
            let address = format!("{address}/32");
            run_command("ip", &["addr", "add", &address, "dev", "clients"])?;
        }
        run_command("ip", &["link", "set", "clients", "up"])?;
        run_command("ip", &["route", "add", "10.77.0.0/16", "dev", "clients"])?;
        Ok(Arc::new(sandbox))
    }

    /// Returns the longest round trip, without jitter.
    pub fn round_trip(&self) -> Duration {
        match self.router {
            Some(_) => ROUND_TRIP,
            None => Duration::ZERO,
        }
    }

    /// Sets the packet faults between regions.
    pub fn set_packet_faults(&self, faults: PacketFaults) {
        if let Some(router) = &self.router {
            router.set_faults(faults);
        }
    }

    /// Makes exactly these links between nodes drop large packets.
    pub fn set_narrow_links(&self, links: &[(u64, u64)]) {
        if let Some(router) = &self.router {
            let addresses = links
                .iter()
                .map(|&(one, other)| (self.node_address(one), self.node_address(other)));
            router.set_narrow_links(addresses.collect());
        }
    }

    /// Returns the path of the library that delays the fsync of a process.
    pub fn fsync_library(&self) -> PathBuf {
        self.dir.join("slow_fsync.so")
    }

    fn compile_fsync_library(&self) -> anyhow::Result<()> {
        let source = self.dir.join("slow_fsync.c").display().to_string();
        std::fs::write(&source, include_str!("slow_fsync.c")).with_context(|| source.clone())?;

        let library = self.fsync_library().display().to_string();
        run_command("cc", &["-shared", "-fPIC", "-o", &library, &source])
    }

    /// Creates a node's certificate, namespace and empty disk.
    ///
    /// # Errors
    /// A system command or file operation fails.
    pub fn add_node(&self, node: u64, region: usize) -> anyhow::Result<()> {
        let disk = self.disk(node);
        std::fs::create_dir(&disk).with_context(|| disk.display().to_string())?;
        let address = [self.node_address(node).to_string()];
        let issued = self.ca.issue_node((CLUSTER, node), &address, NODE_DAYS)?;
        issued.write_files(&self.dir.join(CERTIFICATES), &node.to_string(), false)?;
        let Some(router) = &self.router else {
            return Ok(());
        };
        let (space, device) = (namespace_name(node), format!("t{node}"));
        let address = self.node_address(node);
        run_command("ip", &["netns", "add", &space])?;
        let device_made = router.add_device(&device, &[(address, region)]);
        device_made.with_context(|| format!("a TUN device for node {node}"))?;
        run_command("ip", &["link", "set", &device, "netns", &space])?;
        let inside = |command: &[&str]| {
            let all = [&["-n", space.as_str()], command].concat();
            run_command("ip", &all)
        };
        inside(&["link", "set", "lo", "up"])?;
        let wide = format!("{address}/32");
        inside(&["addr", "add", &wide, "dev", &device])?;
        inside(&["link", "set", &device, "up"])?;
        inside(&["route", "add", "default", "dev", &device])?;
        let size = format!("size={DISK_MIB}m");
        let disk = disk.display().to_string();
        run_command("mount", &["-t", "tmpfs", "-o", &size, "tmpfs", &disk])
    }

    /// Removes a node's namespace and disk.
    ///
    /// # Errors
    /// A system command fails.
    pub fn remove_node(&self, node: u64) -> anyhow::Result<()> {
        let Some(router) = &self.router else {
            return Ok(());
        };
        router.remove_address(self.node_address(node));
        run_command("umount", &["-l", &self.disk(node).display().to_string()])?;
        run_command("ip", &["netns", "del", &namespace_name(node)])
    }

    /// Returns the path of the `pem` or `key` file of a node or the CA ("ca").
    pub fn certificate(&self, whose: &str, kind: &str) -> PathBuf {
        self.dir.join(CERTIFICATES).join(format!("{whose}.{kind}"))
    }

    /// Returns the mount point of a node's disk.
    pub fn disk(&self, node: u64) -> PathBuf {
        self.dir.join(format!("node-{node}"))
    }

    /// Returns a command that runs `program` in a node's namespace.
    pub fn node_command(&self, node: u64, program: &Path) -> Command {
        if self.router.is_none() {
            return Command::new(program);
        }
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/{}", namespace_name(node)));
        command.arg("--").arg(program);
        command
    }

    /// Makes a node drop packets from these addresses, atomically.
    ///
    /// # Errors
    /// `iptables-restore` fails.
    pub fn block_sources(&self, node: u64, to: &BTreeSet<Ipv4Addr>) -> anyhow::Result<()> {
        let rule = |from: &Ipv4Addr| format!("-A INPUT -s {from} -j DROP\n");
        let rules: String = to.iter().map(rule).collect();
        self.iptables(node, &rules)
    }

    /// Removes all firewall rules of a node.
    ///
    /// # Errors
    /// `iptables-restore` fails.
    pub fn unblock_all(&self, node: u64) -> anyhow::Result<()> {
        self.iptables(node, "-F INPUT\n")
    }

    /// The address of a node.
    pub fn node_address(&self, node: u64) -> Ipv4Addr {
        let [.., high, low] = node.to_be_bytes();
        Ipv4Addr::new(self.first_octet(), 77, high, low)
    }

    /// The address of every client of a region.
    pub fn client_address(&self, region: usize) -> Ipv4Addr {
        Ipv4Addr::new(self.first_octet(), 78, 0, region as u8 + 1)
    }

    /// Returns the first octet of all addresses. All of 127.0.0.0/8 is loopback.
    fn first_octet(&self) -> u8 {
        if self.router.is_some() { 10 } else { 127 }
    }

    fn iptables(&self, node: u64, rules: &str) -> anyhow::Result<()> {
        if self.router.is_none() {
            return Ok(());
        }
        let mut restore = Command::new("nsenter");
        restore.arg(format!("--net=/run/netns/{}", namespace_name(node)));
        restore.args(["--", "iptables-restore", "--wait", "--noflush"]);
        let describe = || format!("iptables of node {node}: is it installed (make setup-slow)?");
        let mut child = restore
            .stdin(Stdio::piped())
            .spawn()
            .with_context(describe)?;
        if let Some(stdin) = &mut child.stdin {
            write!(stdin, "*filter\n{rules}COMMIT\n").with_context(describe)?;
        }
        let status = child.wait().with_context(describe)?;
        ensure!(status.success(), "{}: {status}", describe());
        Ok(())
    }
}

/// Unmounts the disks, so that their directory can be removed.
pub fn unmount_disks(kind: SandboxKind, dir: &Path) {
    let disks = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let disks = disks.filter(|entry| kind == SandboxKind::Namespaces && entry.path().is_dir());
    for disk in disks {
        // The disks of removed nodes are already unmounted.
        let _ = run_command("umount", &["-l", &disk.path().display().to_string()]);
    }
}

/// Returns a command that runs its further arguments in new namespaces.
fn unshare_command() -> Command {
    // `ip` and `iptables` are in sbin, which an ordinary user's PATH lacks.
    let mut path = std::env::var_os("PATH").unwrap_or_default();
    path.push(":/usr/sbin:/sbin");

    let mut unshare = Command::new("unshare");
    unshare.env("PATH", path);
    unshare.args(["--net", "--mount", "--pid", "--fork", "--kill-child"]);
    if !rustix::process::geteuid().is_root() {
        unshare.arg("--map-root-user");
    }
    unshare.arg("--");
    unshare
}

fn namespace_name(node: u64) -> String {
    format!("n{node}")
}

fn run_command(program: &str, arguments: &[&str]) -> anyhow::Result<()> {
    let describe = || format!("{program} {}", arguments.join(" "));
    let output = Command::new(program).args(arguments).output();
    let output =
        output.with_context(|| format!("{}: is it installed (make setup-slow)?", describe()))?;
    if !output.status.success() {
        let why = String::from_utf8_lossy(&output.stderr);
        bail!("{}: {}", describe(), why.trim());
    }
    Ok(())
}

impl ClusterChannels for Sandbox {
    fn channel(&self, from: ClientHost, node: u64) -> Channel {
        let uri = format!("https://{}:{CLIENT_PORT}", self.node_address(node));
        let trust = self.client_tls.clone();
        let dialler = Dialler::new(move || trust.clone(), None);
        Endpoint::from_shared(uri)
            .expect("an address is a URI")
            .connect_timeout(Duration::from_secs(3))
            .timeout(Duration::from_secs(10))
            .http2_keep_alive_interval(Duration::from_secs(5))
            .keep_alive_timeout(Duration::from_secs(5))
            .connect_with_connector_lazy(
                dialler.with_local_address(self.client_address(from.region).into()),
            )
    }
}
