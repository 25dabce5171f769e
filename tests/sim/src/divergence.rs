//! Checks invariant 21: a node whose state differs from the majority's stops serving clients.
//!
//! Random runs cannot check it, because their checker aborts at the first difference of states.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_storage::{Batch, Storage as _, keys};
use meridian_workload::harness::ClusterChannels as _;
use meridian_workload::operator::OPERATOR;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use crate::cluster::SimNode;
use crate::net::SimNetwork;
use crate::small_cluster::{POLL_INTERVAL, SPARE_AGENT, start_chat, start_cluster, wait_until};

/// The last of the three nodes, which loses a record of its state.
const FAULTY: u64 = 3;
/// The promised time in which a node notices its divergence.
const NOTICE_MAX: Duration = Duration::from_secs(120);

/// The writes that arrive while the faulty node leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DivergenceLoad {
    /// No client writes.
    Idle,
    /// A chat starts each second.
    Busy,
}

/// Restarts one of three nodes on a damaged state, makes it lead, and checks the invariant.
///
/// # Errors
/// The invariant is broken.
pub async fn check_divergence(dir: PathBuf, load: DivergenceLoad) -> anyhow::Result<()> {
    let (net, mut nodes) = start_cluster(dir).await?;
    let faulty = net.channel(OPERATOR, FAULTY);
    let mut admin = AdminServiceClient::new(faulty.clone());

    nodes[2].stop().await?;
    delete_agent_record(&nodes[2])?;
    nodes[2].start().await?;
    let began = Instant::now();
    wait_until("the faulty node is back", || nodes[2].is_ready()).await?;
    let mut sound = AdminServiceClient::new(net.channel(OPERATOR, 1));
    let to_faulty = TransferLeaderRequest { node_id: FAULTY };
    while sound.transfer_leader(to_faulty).await.is_err() {
        ensure!(began.elapsed() < NOTICE_MAX, "the faulty node never leads");
        sleep(POLL_INTERVAL).await;
    }

    let mut supervisor = SupervisorServiceClient::new(faulty.clone());
    let watched = supervisor.watch_queues(WatchQueuesRequest::default()).await;
    let mut stream = watched?.into_inner();
    let ended = tokio::spawn(async move {
        while stream.message().await?.is_some() {}
        Ok::<_, Status>(())
    });

    let visitors = net.channel(OPERATOR, 1);
    while nodes[2].is_ready() {
        ensure!(began.elapsed() < NOTICE_MAX, "a diverged node still serves");
        if load == DivergenceLoad::Busy {
            start_chat(&visitors, format!("v{}", began.elapsed().as_millis())).await?;
        }
        sleep(Duration::from_secs(1)).await;
    }

    sleep(Duration::from_secs(3)).await;
    ensure!(nodes[2].leader_term().is_none(), "a diverged node leads");
    let ended = timeout(POLL_INTERVAL, ended).await;
    ensure_refused("a stream", ended.context("a stream stays open")??)?;
    ensure_refused("a chat", start_chat(&faulty, "late".to_owned()).await)?;
    ensure_refused(
        "a backup",
        admin.create_backup(CreateBackupRequest::default()).await,
    )?;
    let status = admin.get_cluster_status(GetClusterStatusRequest {}).await?;
    ensure!(status.get_ref().not_ready.contains("differs"), "{status:?}");

    check_aftermath(&net, &mut nodes).await
}

/// Checks that the diverged node stays out after a restart, but still votes and stores entries.
async fn check_aftermath(net: &SimNetwork, nodes: &mut [SimNode]) -> anyhow::Result<()> {
    nodes[2].stop().await?;
    nodes[2].start().await?;
    for _ in 0..75 {
        sleep(POLL_INTERVAL).await;
        ensure!(!nodes[2].is_ready(), "a restart lets a diverged node serve");
    }
    let are_ready = nodes[..2].iter().all(SimNode::is_ready);
    ensure!(are_ready, "a sound node has stopped serving");

    let leader = usize::from(nodes[1].leader_term().is_some());
    nodes[leader].kill();
    let survivor = &nodes[1 - leader];
    wait_until("the sound node leads", || survivor.leader_term().is_some()).await?;
    start_chat(&net.channel(OPERATOR, survivor.id), "last".to_owned()).await?;
    Ok(())
}

/// Deletes the spare agent from a stopped node's state, in a way that no checksum reveals.
fn delete_agent_record(node: &SimNode) -> anyhow::Result<()> {
    let (disk, dir) = node.database();
    let engine = disk.open(&dir, false)?;

    let mut batch = Batch::default();
    for record in engine.range(keys::STATE, &[], &keys::log_end(u32::MAX)) {
        let (key, _) = record?;
        if key.ends_with(SPARE_AGENT.as_bytes()) {
            batch.delete(keys::STATE, key);
        }
    }
    ensure!(!batch.is_empty(), "the agent is not stored");

    engine.write(batch)?;
    Ok(engine.sync()?)
}

fn ensure_refused<T>(what: &str, result: Result<T, Status>) -> anyhow::Result<()> {
    let status = result.err();
    let is_refused = status.as_ref().is_some_and(|status| {
        status.code() == Code::Unavailable && status.message().contains("differs")
    });
    ensure!(is_refused, "a diverged node gives {what}: {status:?}");
    Ok(())
}
