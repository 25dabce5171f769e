//! Checks that a command with an old stamp moves no replica's time backwards.
//!
//! A leader stamps such a command if it has not applied its predecessor's last entries, and its
//! clock is behind theirs. Random runs rarely meet both conditions.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use meridian_core::command::Command;
use meridian_core::ids::Actor;
use meridian_engine::convert::command::{self, RequestKey};
use meridian_time::Millis;

use crate::cluster::SimNode;
use crate::small_cluster::start_cluster;

/// Commits a tick that is stamped a minute before its predecessor, and reads each replica's time.
///
/// # Errors
/// The time of a replica ran backwards.
pub async fn check_old_stamp(dir: PathBuf) -> anyhow::Result<()> {
    let (_net, nodes) = start_cluster(dir).await?;
    let drivers: Vec<_> = nodes.iter().filter_map(SimNode::driver).collect();
    let leader = drivers.iter().find(|driver| driver.is_leader());
    let leader = leader.context("no node leads")?;

    let before = leader.state().meta().now;
    let old = before - Millis::MINUTE;
    let actor = Actor::from_node(leader.node_id());
    let tick = command::encode(old, &RequestKey::default(), &actor, "", &Command::Tick);
    leader.group()?.propose_batch(vec![tick]).await?;
    let index = leader.state().meta().index;

    for driver in &drivers {
        driver.group()?.wait_applied(index).await?;
        let id = driver.node_id();
        let now = driver.state().meta().now;
        ensure!(now >= before, "the time of node {id} ran backwards");
    }
    Ok(())
}
