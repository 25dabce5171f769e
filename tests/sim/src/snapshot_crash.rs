//! Checks that a node survives a crash at each step of installing a snapshot.
//!
//! Random runs rarely crash a node between the few writes that matter.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use meridian_workload::harness::ClusterChannels as _;
use meridian_workload::operator::OPERATOR;
use tokio::time::timeout;

use crate::cluster::SimNode;
use crate::net::SimNetwork;
use crate::small_cluster::{start_chat, start_cluster, wait_until};

/// An installation must end within this many writes and fsyncs.
const STEPS_MAX: u64 = 50;
const PURGE_TIMEOUT: Duration = Duration::from_secs(60);

/// Crashes a follower one step later in each installation, until one completes before the crash.
///
/// # Errors
/// The follower does not restart, or does not reach the leader's state.
pub async fn check_snapshot_crashes(dir: PathBuf) -> anyhow::Result<()> {
    let (net, mut nodes) = start_cluster(dir).await?;

    for steps in 0..STEPS_MAX {
        nodes.sort_by_key(SimNode::leader_term);
        let [follower, .., leader] = &mut nodes[..] else {
            bail!("the cluster has no follower");
        };

        follower.stop().await?;
        let purged = write_and_purge(&net, leader, format!("v{steps}")).await?;
        follower.start().await?;
        follower.set_steps_left_after_file(steps);
        wait_until("the follower crashes", || follower.has_no_steps_left()).await?;
        let was_installed = follower.state_hash().is_some_and(|(at, _)| at >= purged);

        follower.kill();
        let restarted = follower.start().await;
        restarted.with_context(|| format!("restarting after {steps} steps of an installation"))?;
        wait_until("the follower has the leader's state", || {
            follower.is_ready() && follower.state_hash() == leader.state_hash()
        })
        .await?;

        if was_installed {
            ensure!(steps > 0, "no crash interrupted an installation");
            return Ok(());
        }
    }
    bail!("no installation ended within {STEPS_MAX} steps")
}

/// Commits a chat that a stopped follower can get only by a snapshot. Returns the purged index.
async fn write_and_purge(
    net: &SimNetwork,
    leader: &SimNode,
    visitor: String,
) -> anyhow::Result<u64> {
    let channel = net.channel(OPERATOR, leader.id);
    let group = leader.group().context("the leader has stopped")?;
    start_chat(&channel, visitor).await?;
    let (index, _) = group.state_hash();

    let purge = async {
        // The snapshot covers only what the status shows, and the status lags behind the state.
        let mut status = group.watch_status();
        drop(status.wait_for(|now| now.applied >= index).await);
        group.take_snapshot().await?;
        group.expire_log(index).await
    };
    let purged = timeout(PURGE_TIMEOUT, purge).await;
    purged.context("the leader keeps its log")??;
    Ok(index)
}
