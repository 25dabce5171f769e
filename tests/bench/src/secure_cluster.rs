//! A cluster with TLS and default limits, which the command line drives.

use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use meridian_local_cluster::{Distance, LocalCluster, NodePlacement, free_ports};
use meridian_tls::ca::{CA_DAYS, CLIENT_DAYS, CertificateAuthority, NODE_DAYS};
use tempfile::TempDir;
use tokio::process::Command;

use crate::measures::BenchContext;

/// The default name of a cluster.
const CLUSTER: &str = "meridian";
/// The number of nodes.
pub const NODES: usize = 3;

/// Three nodes on loopback, each with its own `--node-url`. Dropping the cluster kills them.
pub struct SecureCluster {
    /// The nodes. The first one leads.
    pub nodes: LocalCluster,
    /// Holds the certificates and the nodes' data. Commands run in it.
    pub dir: TempDir,
    cli: PathBuf,
}

impl SecureCluster {
    /// Issues certificates, starts the nodes and forms the cluster.
    ///
    /// # Errors
    /// A node does not start, or the cluster does not form.
    pub async fn start(bench: &BenchContext) -> anyhow::Result<Self> {
        let dir = bench.temp_dir()?;
        let (authority, root) = CertificateAuthority::new(CLUSTER, CA_DAYS)?;
        let (ca, _) = root.write_files(dir.path(), "ca", false)?;
        let operator = authority.issue_client(CLUSTER, ("bench", "operator"), CLIENT_DAYS)?;
        operator.write_files(dir.path(), "bench", false)?;

        let ports = free_ports(NODES * 2)?;
        let mut placements = Vec::new();
        for (id, client) in (1..=NODES as u64).zip(&ports) {
            let name = format!("node{id}");
            let issued = authority.issue_node((CLUSTER, id), &[], NODE_DAYS)?;
            let (cert, key) = issued.write_files(dir.path(), &name, false)?;
            let files = [("ca", &ca), ("cert", &cert), ("key", &key)];
            let mut placement = NodePlacement::new(name, "here");
            placement.arguments = files
                .map(|(flag, file)| format!("--{flag}={}", file.display()))
                .into();
            placement
                .arguments
                .push(format!("--node-url=https://{client}"));
            placements.push(placement);
        }

        let program = bench.node.clone();
        let nodes = LocalCluster::prepare_on_ports(
            program,
            dir.path(),
            &placements,
            Distance::None,
            &[],
            &ports,
        );
        let mut nodes = nodes.await?;
        for node in 0..NODES {
            nodes.launch(node)?;
        }

        let cli = bench.cli.clone();
        let cluster = Self { nodes, dir, cli };
        cluster.initialize().await?;
        Ok(cluster)
    }

    async fn initialize(&self) -> anyhow::Result<()> {
        let members = self.nodes.nodes.iter().map(|node| {
            format!(
                "--member={}={}@{}",
                node.id,
                node.region,
                node.member().peer_address
            )
        });
        let mut init = self.build_command(&[0]);
        init.args(["cluster", "init", "--timeout=30s"])
            .args(members);

        let output = init.output().await.context("cannot run the command line")?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "the cluster did not form: {error}");
        Ok(())
    }

    /// Returns a command of an operator, for the nodes at the positions `nodes`.
    pub fn build_command(&self, nodes: &[usize]) -> Command {
        let plain = nodes.iter().map(|node| &self.nodes.nodes[*node].client);
        let endpoints = Vec::from_iter(plain.map(|url| url.replacen("http", "https", 1)));

        let mut command = Command::new(&self.cli);
        command
            .args(["--ca=ca.pem", "--cert=bench.pem", "--key=bench.key"])
            .arg(format!("--endpoint={}", endpoints.join(",")))
            .current_dir(self.dir.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command
    }

    /// Returns the position of the leader.
    ///
    /// # Errors
    /// No leader is known.
    pub async fn find_leader(&self) -> anyhow::Result<usize> {
        let mut ask = self.build_command(&Vec::from_iter(0..NODES));
        ask.args(["cluster", "leader", "--output=json"])
            .stdout(Stdio::piped());
        let output = ask.output().await.context("cannot run the command line")?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "no leader is known: {error}");

        let shown: serde_json::Value = serde_json::from_slice(&output.stdout)?;
        let id: u64 = shown["leaderId"].as_str().unwrap_or_default().parse()?;
        let leader = self.nodes.nodes.iter().position(|node| node.id == id);
        leader.context("the leader is an unknown node")
    }

    /// Returns the process ID of a node.
    ///
    /// # Errors
    /// The node was killed.
    pub fn pid(&self, node: usize) -> anyhow::Result<u32> {
        self.nodes.pid(node).context("the node does not run")
    }
}
