//! Starts and controls local node processes, optionally with latency between them.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_wan_proxy::{Geography, NodeLocation};
use rustix::process::Signal;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::error::ClusterError;
use crate::network::WanThread;
use crate::ports::free_ports;
use crate::process::{NodeChild, NodeFlags, read_log_tail, send_signal};

/// Connections kept to each node, so that no one of them carries all streams.
const CHANNELS: usize = 8;
/// Longest time for the cluster to come up.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest time for a node to stop by itself.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Longest time for one node's status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// A node of a local cluster.
pub struct LocalNode {
    /// The node id.
    pub id: u64,
    /// Its region.
    pub region: String,
    /// The client endpoint.
    pub client: String,
    /// The data directory.
    pub data: PathBuf,
    peer: SocketAddr,
    channels: Vec<Channel>,
    arguments: Vec<String>,
    log: PathBuf,
    child: Option<NodeChild>,
}

/// A cluster of local processes.
pub struct LocalCluster {
    /// The nodes in order of id. Ids start at 1.
    pub nodes: Vec<LocalNode>,
    binary: PathBuf,
    // Dropping this closes the links.
    network: Option<WanThread>,
}

/// The name and region of a node.
#[derive(Clone, Debug)]
pub struct NodePlacement {
    /// The name of the node's directory and log.
    pub name: String,
    /// Its region.
    pub region: String,
    /// Flags for this node alone.
    pub arguments: Vec<String>,
}

impl NodePlacement {
    /// Creates a placement.
    pub fn new(name: impl Into<String>, region: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            region: region.into(),
            arguments: Vec::new(),
        }
    }
}

/// The simulated distance between nodes.
#[derive(Clone, Copy, Debug)]
pub enum Distance<'a> {
    /// No added latency: nodes connect over loopback.
    None,
    /// The latency between their regions, with jitter from the seed.
    Of(&'a Geography, u64),
}

impl LocalCluster {
    /// Prepares one node per placement under `dir`, and the network, without starting the nodes.
    /// Each also gets `arguments`.
    ///
    /// # Errors
    /// There are too few free ports, or two regions have no link.
    pub async fn prepare(
        binary: PathBuf,
        dir: &Path,
        placements: &[NodePlacement],
        distance: Distance<'_>,
        arguments: &[String],
    ) -> Result<Self, ClusterError> {
        let ports = free_ports(placements.len() * 2);
        let ports = ports.map_err(ClusterError::io("a port on 127.0.0.1"))?;
        Self::prepare_on_ports(binary, dir, placements, distance, arguments, &ports).await
    }

    /// Prepares the nodes like [`Self::prepare`], on given addresses. `ports` lists the client
    /// address of each node, then the peer address of each node.
    ///
    /// # Errors
    /// Two regions have no link.
    pub async fn prepare_on_ports(
        binary: PathBuf,
        dir: &Path,
        placements: &[NodePlacement],
        distance: Distance<'_>,
        arguments: &[String],
        ports: &[SocketAddr],
    ) -> Result<Self, ClusterError> {
        let (clients, peers) = ports.split_at(placements.len());
        let network = match distance {
            Distance::None => None,
            Distance::Of(geography, seed) => {
                let place = |(placement, address): (&NodePlacement, &SocketAddr)| NodeLocation {
                    node: placement.name.clone(),
                    region: placement.region.clone(),
                    address: *address,
                };
                let places: Vec<NodeLocation> = placements.iter().zip(peers).map(place).collect();
                let unknown =
                    |e: meridian_wan_proxy::GeographyError| ClusterError::Network(e.to_string());
                let links = geography.links(&places).map_err(unknown)?;
                Some(WanThread::start(links, seed).await?)
            }
        };
        let mut nodes = Vec::new();
        for (i, placement) in placements.iter().enumerate() {
            let id = i as u64 + 1;
            let data = dir.join(&placement.name);
            let flags = NodeFlags {
                id,
                region: &placement.region,
                data: &data,
                client: clients[i],
                peer: peers[i],
            };
            let mut own = [arguments, &placement.arguments, &flags.to_arguments()].concat();
            if let Some(network) = &network {
                let worst = network.max_round_trip().as_millis().to_string();
                own.extend(["--round-trip-ms".to_owned(), worst]);
                for (j, other) in placements.iter().enumerate().filter(|(j, _)| *j != i) {
                    let through = network.link_address(&placement.name, &other.name)?;
                    own.extend([
                        "--peer-address-override".to_owned(),
                        format!("{}={through}", j + 1),
                    ]);
                }
            }
            let client = format!("http://{}", clients[i]);
            let channels = (0..CHANNELS).map(|_| lazy_channel(&client));
            nodes.push(LocalNode {
                id,
                region: placement.region.clone(),
                channels: channels.collect::<Result<_, _>>()?,
                client,
                data,
                peer: peers[i],
                arguments: own,
                log: dir.join(format!("{}.log", placement.name)),
                child: None,
            });
        }
        Ok(Self {
            nodes,
            binary,
            network,
        })
    }

    /// Starts every node and forms a cluster of them.
    ///
    /// # Errors
    /// A node does not start or ends, or the cluster does not form.
    pub async fn start(&mut self) -> Result<(), ClusterError> {
        self.start_first(self.nodes.len()).await
    }

    /// Starts the first `count` nodes and forms a cluster of them.
    ///
    /// # Errors
    /// A node does not start or ends, or the cluster does not form.
    pub async fn start_first(&mut self, count: usize) -> Result<(), ClusterError> {
        for i in 0..count {
            self.launch(i)?;
        }
        let members: Vec<_> = self.nodes[..count].iter().map(LocalNode::member).collect();
        self.wait_until("the cluster to form", START_TIMEOUT, async |nodes| {
            let mut admin = AdminServiceClient::new(nodes[0].channel(0));
            let members = members.clone();
            let call = admin.initialize_cluster(api::InitializeClusterRequest { members });
            let formed = call.await.map_err(|s| s.message().to_owned())?;
            let is_led = formed.into_inner().leader_id != 0;
            is_led.then_some(()).ok_or("no leader yet".to_owned())
        })
        .await?;
        self.wait_serving().await
    }

    /// Gives every node an additional flag, and starts or restarts the first `count` nodes.
    ///
    /// # Errors
    /// A node does not start or ends.
    pub async fn restart_with_flag(
        &mut self,
        count: usize,
        flag: &str,
    ) -> Result<(), ClusterError> {
        for node in &mut self.nodes {
            node.arguments.push(flag.to_owned());
        }

        for i in 0..count {
            self.kill(i).await?;
            self.launch(i)?;
        }
        self.wait_serving().await
    }

    /// Waits until a node exits by itself, and drops the flag that made it do so.
    ///
    /// # Errors
    /// [`ClusterError::NodeExited`] if it failed, or [`ClusterError::Io`].
    pub async fn wait_finished(&mut self, i: usize, flag: &str) -> Result<(), ClusterError> {
        let node = &mut self.nodes[i];
        node.arguments.retain(|argument| argument != flag);

        if let Some(child) = &mut node.child {
            let status = child.wait_exit().await;
            let status = status.map_err(ClusterError::io(format!("node {}", node.id)))?;
            if status.success() {
                node.child = None;
            }
        }
        self.check_running()
    }

    /// Waits until every running node accepts agents.
    ///
    /// # Errors
    /// A node ends, or does not become ready.
    pub async fn wait_serving(&mut self) -> Result<(), ClusterError> {
        self.wait_until(
            "every node to accept agents",
            START_TIMEOUT,
            async |nodes| {
                for node in nodes.iter().filter(|node| node.child.is_some()) {
                    node.check_health().await?;
                }
                Ok(())
            },
        )
        .await
    }

    /// Starts or restarts a node's process.
    ///
    /// # Errors
    /// [`ClusterError::Io`].
    pub fn launch(&mut self, i: usize) -> Result<(), ClusterError> {
        let node = &mut self.nodes[i];
        let mut command = Command::new(&self.binary);
        command.args(&node.arguments);
        // After `kill -9`, no destructor here stops the node. Older builds ignore the variable.
        command.env("MERIDIAN_STOP_WITH_PARENT", "1");

        let what = format!(
            "{} with the log {}",
            self.binary.display(),
            node.log.display()
        );
        let child = NodeChild::spawn(&mut command, &node.log).map_err(ClusterError::io(what))?;
        node.child = Some(child);
        Ok(())
    }

    /// Switches the simulated distance between the nodes on or off. It is on at first.
    pub fn set_delays(&self, is_on: bool) {
        if let Some(network) = &self.network {
            network.set_delays(is_on);
        }
    }

    /// A node's process; `None` while it does not run.
    pub fn pid(&self, i: usize) -> Option<u32> {
        self.nodes[i].child.as_ref().map(NodeChild::pid)
    }

    /// Kills a node with SIGKILL and waits for its exit. Returns the instant just before the
    /// signal.
    ///
    /// # Errors
    /// [`ClusterError::Io`].
    pub async fn kill(&mut self, i: usize) -> Result<Instant, ClusterError> {
        let node = &mut self.nodes[i];
        let before = Instant::now();
        if let Some(mut child) = node.child.take() {
            let killed = child.kill_async().await;
            killed.map_err(ClusterError::io(format!("killing node {}", node.id)))?;
        }
        Ok(before)
    }

    /// Stops all nodes with SIGTERM, and kills those that take too long. A build with other rules
    /// can open a single node's data only after such a stop.
    pub async fn stop_cleanly(mut self) {
        for child in self.nodes.iter_mut().filter_map(|node| node.child.as_mut()) {
            if child.exit_status().is_none() && send_signal(child.pid(), Signal::TERM).is_ok() {
                let _ = timeout(STOP_TIMEOUT, child.wait_exit()).await;
            }
        }
        self.stop().await;
    }

    /// Kills all processes and waits until they are gone.
    pub async fn stop(mut self) {
        for i in 0..self.nodes.len() {
            // Nothing can be done about one that will not die.
            let _ = self.kill(i).await;
        }
    }

    /// The leader as a running node sees it.
    pub async fn leader(&self) -> Option<u64> {
        for node in self.nodes.iter().filter(|n| n.child.is_some()) {
            let status = node.status().await;
            if let Some(leader) = status.ok().map(|s| s.leader_id).filter(|id| *id != 0) {
                return Some(leader);
            }
        }
        None
    }

    /// Checks that no node has exited unexpectedly.
    ///
    /// # Errors
    /// [`ClusterError::NodeExited`] with the last line of its log.
    pub fn check_running(&mut self) -> Result<(), ClusterError> {
        for node in &mut self.nodes {
            let Some(child) = &mut node.child else {
                continue;
            };
            if let Some(status) = child.exit_status() {
                let line = read_log_tail(&node.log, 1);
                return Err(ClusterError::NodeExited {
                    node: node.id,
                    region: node.region.clone(),
                    status: status.to_string(),
                    log: node.log.clone(),
                    line: if line.is_empty() {
                        "(none)".to_owned()
                    } else {
                        line
                    },
                });
            }
        }
        Ok(())
    }

    /// Polls `condition` until it succeeds.
    ///
    /// # Errors
    /// [`ClusterError::Timeout`] with the last error, or [`ClusterError::NodeExited`].
    pub async fn wait_until(
        &mut self,
        what: &str,
        limit: Duration,
        condition: impl AsyncFn(&[LocalNode]) -> Result<(), String>,
    ) -> Result<(), ClusterError> {
        let began = Instant::now();
        let mut last = "none".to_owned();
        while began.elapsed() < limit {
            self.check_running()?;
            match timeout(limit, condition(&self.nodes)).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(why)) => last = why,
                Err(_) => last = "no answer".to_owned(),
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(ClusterError::Timeout {
            what: what.to_owned(),
            seconds: limit.as_secs(),
            last,
        })
    }
}

impl LocalNode {
    /// Returns the node's id, region and peer address.
    pub fn member(&self) -> api::Member {
        api::Member {
            node_id: self.id,
            region_id: self.region.clone(),
            peer_address: self.peer.to_string(),
            ..Default::default()
        }
    }

    /// Returns one of the node's connections, selected by `number`.
    pub fn channel(&self, number: usize) -> Channel {
        self.channels[number % self.channels.len()].clone()
    }

    /// Checks that the node accepts agents.
    ///
    /// # Errors
    /// A description of the failure.
    pub async fn check_health(&self) -> Result<(), String> {
        let mut health = HealthClient::new(self.channel(0));
        let call = health.check(HealthCheckRequest::default());
        let answer = timeout(STATUS_TIMEOUT, call).await;
        let answer = answer.map_err(|_| format!("node {} does not answer", self.id))?;
        let status = answer.map_err(|s| format!("node {}: {}", self.id, s.message()))?;
        match status.into_inner().status() {
            ServingStatus::Serving => Ok(()),
            other => Err(format!("node {} is {other:?}", self.id)),
        }
    }

    /// Returns the cluster status as this node sees it.
    ///
    /// # Errors
    /// A description of the failure.
    pub async fn status(&self) -> Result<api::GetClusterStatusResponse, String> {
        let status = fetch_status(self.channel(0)).await;
        status.map_err(|why| format!("node {}: {why}", self.id))
    }
}

/// Returns the cluster status as the node behind `channel` sees it.
///
/// # Errors
/// A description of the failure.
pub async fn fetch_status(channel: Channel) -> Result<api::GetClusterStatusResponse, String> {
    let mut admin = AdminServiceClient::new(channel);
    let call = admin.get_cluster_status(api::GetClusterStatusRequest {});
    match timeout(STATUS_TIMEOUT, call).await {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(_) => Err("no answer".to_owned()),
    }
}

fn lazy_channel(uri: &str) -> Result<Channel, ClusterError> {
    let endpoint = Endpoint::from_shared(uri.to_owned());
    let endpoint = endpoint.map_err(|e| ClusterError::Network(format!("{uri}: {e}")))?;
    Ok(endpoint
        .connect_timeout(Duration::from_secs(1))
        .tcp_nodelay(true)
        .connect_lazy())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reports_node_exit_with_last_log_line() {
        let dir = tempfile::tempdir().expect("a directory");
        let binary = dir.path().join("node");
        std::fs::write(&binary, "#!/bin/sh\necho no such flag >&2\nexit 3\n").expect("written");
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(&binary, mode).expect("executable");
        let placements = [
            NodePlacement::new("one", "eu"),
            NodePlacement::new("two", "us"),
        ];
        let geography = Geography::default();
        let distance = Distance::Of(&geography, 1);
        let nodes = LocalCluster::prepare(binary, dir.path(), &placements, distance, &[]).await;
        let started = nodes.expect("a network").start().await;
        let error = started.expect_err("it ends").to_string();
        assert!(
            error.contains("exited unexpectedly (exit status: 3)"),
            "{error}"
        );
        assert!(error.ends_with("no such flag"), "{error}");
    }
}
