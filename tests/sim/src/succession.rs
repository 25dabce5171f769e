//! Checks invariant 29: a recovered cluster has no living twin.
//!
//! Random runs cannot check it, because a recovery loses writes that their checker expects.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::{CreateBackupRequest, ReinstateClusterRequest};
use meridian_workload::harness::ClusterChannels as _;
use meridian_workload::operator::OPERATOR;
use tokio::time::sleep;
use tonic::Code;

use crate::cluster::SimNode;
use crate::net::SimNetwork;
use crate::small_cluster::{start_chat, start_cluster, wait_until};

/// The node on which the operator recovers.
const SURVIVOR: u64 = 3;
/// Covers an election and several rounds of pings.
const SETTLE_TIME: Duration = Duration::from_secs(40);

/// Recovers on one of three nodes, starts the other two again, and checks the invariant.
///
/// # Errors
/// The invariant is broken.
pub async fn check_succession(dir: PathBuf) -> anyhow::Result<()> {
    let (net, mut nodes) = start_cluster(dir).await?;
    let mut successor = nodes.pop().context("no nodes")?;
    nodes.iter_mut().for_each(SimNode::kill);
    successor.stop().await?;
    successor.recover_cluster()?;
    successor.start().await?;
    wait_until("the successor is ready", || successor.is_ready()).await?;

    // Node 1 can hear of the successor only from node 2.
    net.block_link(1, SURVIVOR);
    net.block_link(SURVIVOR, 1);
    restart_nodes(&mut nodes).await?;
    ensure_superseded(&net, &nodes).await?;
    start_chat(&net.channel(OPERATOR, SURVIVOR), "new".to_owned()).await?;

    // Only the disks remember the verdict now.
    successor.stop().await?;
    restart_nodes(&mut nodes).await?;
    ensure_superseded(&net, &nodes).await?;

    let mut admin = AdminServiceClient::new(net.channel(OPERATOR, 2));
    let backup = admin.create_backup(CreateBackupRequest::default()).await;
    drop(backup.context("the old data is out of reach")?);

    // One node's dismissal reaches the other, and outlasts restarts and further reports.
    admin.reinstate_cluster(ReinstateClusterRequest {}).await?;
    wait_until("both serve again", || nodes.iter().all(SimNode::is_ready)).await?;
    net.heal();
    successor.start().await?;
    restart_nodes(&mut nodes).await?;
    start_chat(&net.channel(OPERATOR, 1), "reinstated".to_owned()).await?;
    Ok(())
}

/// Restarts the nodes together, and gives them time to serve.
async fn restart_nodes(nodes: &mut [SimNode]) -> anyhow::Result<()> {
    nodes.iter_mut().for_each(SimNode::kill);
    for node in nodes {
        node.start().await?;
    }
    sleep(SETTLE_TIME).await;
    Ok(())
}

async fn ensure_superseded(net: &SimNetwork, nodes: &[SimNode]) -> anyhow::Result<()> {
    for node in nodes {
        let id = node.id;
        ensure!(!node.is_ready(), "node {id} of a replaced cluster is ready");

        let started = start_chat(&net.channel(OPERATOR, id), "late".to_owned()).await;
        let is_rejected = started.as_ref().is_err_and(|status| {
            status.code() == Code::Unavailable && status.message().contains("replaced")
        });
        ensure!(is_rejected, "node {id} answers a visitor: {started:?}");
    }
    Ok(())
}
