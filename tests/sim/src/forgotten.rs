//! Checks invariant 26, "no customer is forgotten", while a node fails.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use meridian_workload::forgotten::{NeglectWorkload, REPLY_TIMEOUT, Signal};
use meridian_workload::harness::random_delay;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::cluster::SimNode;
use crate::small_cluster::{SmallCluster, wait_until};

/// The longest way to the guard's last stage: a late greeting, a question, and five thirds.
const ALL_STAGES: Duration = REPLY_TIMEOUT.saturating_mul(7).checked_div(2).unwrap();

/// Plays neglectful agents and their visitors. The seed chooses their times, and the node that
/// fails. Returns the seconds for which each signal was rightly on.
///
/// # Errors
/// The invariant is broken.
pub async fn check_forgotten(dir: PathBuf, seed: u64) -> anyhow::Result<BTreeMap<Signal, u64>> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let SmallCluster {
        net,
        mut nodes,
        calendar,
    } = SmallCluster::start(dir).await?;
    wait_until("all are ready", || nodes.iter().all(SimNode::is_ready)).await?;
    let workload = NeglectWorkload::start(Arc::new(net), calendar, random.random()).await?;

    // An odd seed keeps the tight limits of a sound cluster through all stages.
    let calm = match seed % 2 {
        0 => random_delay(&mut random, 5_000, 100_000),
        _ => ALL_STAGES,
    };
    workload.check_for(calm).await?;

    let leader = nodes.iter().position(|node| node.leader_term().is_some());
    let leader = leader.filter(|_| random.random_bool(0.5));
    let node = &mut nodes[leader.unwrap_or_else(|| random.random_range(0..3))];
    workload.expect_failover();
    node.kill();
    let outage = random_delay(&mut random, 5_000, 40_000);
    workload.check_for(outage).await?;

    node.start().await?;
    let rest = ALL_STAGES + REPLY_TIMEOUT - calm;
    workload.check_for(rest).await?;
    Ok(workload.stop().await)
}
