//! Faults under which a node still runs and half works, and the check of one such fault.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use meridian_proto::livechat::v1::PinLeaderRequest;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_workload::fixture::region_name;
use meridian_workload::harness::ClusterChannels as _;
use meridian_workload::operator::OPERATOR;
use tokio::time::{Instant, sleep};

use crate::availability::{AvailabilityObserver, LastingFaults};
use crate::cluster::SimNode;
use crate::net::SimNetwork;

/// The largest packet that passes a tunnel with a wrong MTU.
const TUNNEL_BYTES_MAX: usize = 1_400;
/// The time that a slow disk adds to each fsync.
const SLOW_FSYNC: Duration = Duration::from_secs(2);
/// The time for a transfer of leadership that began before a pin.
const TRANSFER_TIME: Duration = Duration::from_secs(3);
/// Time limit for an election on a cluster without faults.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A fault of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HalfFailure {
    /// Its links to the other nodes drop large packets.
    LargePacketsDropped(LinkDirection),
    /// Its links to the other nodes drop all packets.
    AllPacketsDropped(LinkDirection),
    /// Its fsync does not return.
    FsyncHung,
    /// Its fsync takes seconds.
    DiskSlow,
}

/// The traffic of a node that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkDirection {
    /// The packets that it receives.
    Inbound,
    /// The packets that it sends.
    Outbound,
    /// All its packets.
    Both,
}

/// The node that gets a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultTarget {
    /// The leader.
    Leader,
    /// The follower at this position, modulo their number.
    Follower(usize),
}

impl HalfFailure {
    /// All half failures. A node that loses all packets in both directions has failed completely.
    pub const ALL: [Self; 7] = [
        Self::LargePacketsDropped(LinkDirection::Inbound),
        Self::LargePacketsDropped(LinkDirection::Outbound),
        Self::LargePacketsDropped(LinkDirection::Both),
        Self::AllPacketsDropped(LinkDirection::Inbound),
        Self::AllPacketsDropped(LinkDirection::Outbound),
        Self::FsyncHung,
        Self::DiskSlow,
    ];

    /// Gives `faulty`, which is one of `nodes`, this fault until [`heal_half_failures`].
    pub fn inject(self, net: &SimNetwork, nodes: &[SimNode], faulty: &SimNode) {
        let (direction, bytes_max) = match self {
            Self::LargePacketsDropped(direction) => (direction, TUNNEL_BYTES_MAX),
            Self::AllPacketsDropped(direction) => (direction, 0),
            Self::FsyncHung => return faulty.set_fsync_hung(true),
            Self::DiskSlow => return faulty.set_extra_fsync_latency(SLOW_FSYNC),
        };

        for other in nodes.iter().filter(|node| node.id != faulty.id) {
            if direction != LinkDirection::Inbound {
                net.limit_packets(faulty.id, other.id, bytes_max);
            }
            if direction != LinkDirection::Outbound {
                net.limit_packets(other.id, faulty.id, bytes_max);
            }
        }
    }
}

impl FaultTarget {
    /// Returns the node. Returns `None` if there is no leader, or no follower runs.
    pub fn find(self, nodes: &[SimNode]) -> Option<&SimNode> {
        let leaders = nodes.iter().filter(|node| node.leader_term().is_some());
        let leader = leaders.max_by_key(|node| node.leader_term())?;
        let Self::Follower(position) = self else {
            return Some(leader);
        };

        let running = nodes.iter().filter(|node| node.is_running());
        let followers = running.filter(|node| node.id != leader.id);
        followers.cycle().nth(position)
    }

    /// Waits for a leader, and returns the node.
    ///
    /// # Errors
    /// No leader is elected in time.
    pub async fn wait_found(self, nodes: &[SimNode]) -> Result<&SimNode> {
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        loop {
            if let Some(node) = self.find(nodes) {
                return Ok(node);
            }
            ensure!(Instant::now() < deadline, "27: no leader is elected");
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Ends the half failures of all nodes.
pub fn heal_half_failures(net: &SimNetwork, nodes: &[SimNode]) {
    net.clear_packet_limits();
    for node in nodes {
        node.set_fsync_hung(false);
        node.set_extra_fsync_latency(Duration::ZERO);
    }
}

/// Gives one node of a cluster without faults a half failure, and then heals it. Checks the
/// invariants before, meanwhile and afterwards.
///
/// # Errors
/// An invariant is broken.
pub async fn check_half_failure(
    net: &SimNetwork,
    nodes: &[SimNode],
    failure: HalfFailure,
    target: FaultTarget,
) -> Result<()> {
    let mut observer = AvailabilityObserver::new(net, nodes)?;
    observer.observe_recovery().await?;

    let lasting_term = match target {
        FaultTarget::Leader => None,
        FaultTarget::Follower(_) => pin_present_leader(net, nodes).await?,
    };
    let faulty = target.wait_found(nodes).await?;

    failure.inject(net, nodes, faulty);
    let faults = LastingFaults {
        description: format!("node {} ({target:?}) has {failure:?}", faulty.id),
        faulty_nodes: BTreeSet::from([faulty.id]),
        lasting_term,
    };
    observer.observe_faults(faults).await?;

    heal_half_failures(net, nodes);
    let recovered = observer.observe_recovery().await;
    recovered.with_context(|| format!("after {failure:?} of node {} ({target:?})", faulty.id))
}

/// Pins leadership to its present region, because a transfer raises the term as an election does.
/// Returns the term, unless leadership may move nevertheless.
async fn pin_present_leader(net: &SimNetwork, nodes: &[SimNode]) -> Result<Option<u64>> {
    let leader = FaultTarget::Leader.wait_found(nodes).await?;
    let region = region_name(leader.region);
    let request = PinLeaderRequest {
        request_id: "pin the present leader".to_owned(),
        region_id: region.clone(),
        ..Default::default()
    };
    let mut admin = AdminServiceClient::new(net.channel(OPERATOR, leader.id));
    admin.pin_leader(request).await?;
    sleep(TRANSFER_TIME).await;

    let driver = leader.driver().context("the leader has stopped")?;
    let pin = driver.state().meta().pin.clone();
    let is_pinned = pin.is_some_and(|pin| pin.region.as_str() == region);
    // A leader steps down if it still finds its clock wrong.
    let trusts_clocks = driver.group()?.skewed_clocks().is_empty();
    Ok(leader.leader_term().filter(|_| is_pinned && trusts_clocks))
}
