//! Measures cross-region commit latency and the gain from following the sun.

use std::time::Duration;

use anyhow::Context as _;
use meridian_local_cluster::{Distance, NodePlacement};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_wan_proxy::Geography;
use tokio::task::JoinSet;

use super::visitor::{BenchVisitor, TOPIC_BYTES};
use crate::clients::{OperationStats, closed_loop};
use crate::cluster::BenchCluster;
use crate::measures::{BenchContext, sun};
use crate::report::{GoalResult, Section, Table, figure, median};

/// Region of each voter.
pub const VOTER_REGIONS: [&str; 5] = ["eu", "eu", "us", "us", "ap"];
/// Seed for the jitter.
const SEED: u64 = 1;
/// Clients per measured node.
const CLIENTS: usize = 8;
/// Maximum p50 latency relative to the limit.
const GOAL_P50: f64 = 1.1;
/// Maximum p99 latency relative to the limit.
const GOAL_P99: f64 = 1.5;
/// Timeout for a leadership transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);

/// Results for one pair of leader and client node.
struct PlacementResult {
    leader: usize,
    at: usize,
    limit_ms: f64,
    stats: OperationStats,
}

/// Measures commit latency, then compares leadership policies.
///
/// # Errors
/// Never fails: errors are recorded in the section.
pub async fn measure_cross_region(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut section = Section {
        title: "Cross-region latency".to_owned(),
        how: format!(
            "Five nodes (two in eu, two in us, one in ap) behind delay proxies. Round trips: eu-us 80 ms, us-ap 150, eu-ap 220, 1 within a region, plus up to 2 % jitter. Each measured node has {CLIENTS} local closed-loop clients that start and leave chats, all at once. The limit is the round trip to the leader plus the leader's to a majority, without jitter. Each round uses a fresh cluster. The median round is reported; goals use each round's worst placement. Nodes, proxies and clients share this machine's CPUs. "
        ),
        ..Default::default()
    };
    section.add("commits", commits(bench).await);
    section.add(
        "leadership simulation",
        sun::compare_leadership(bench).await,
    );
    Ok(section)
}

/// Measures commit latency and compares it with the limit set by distance.
async fn commits(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut rounds = Vec::new();
    for _ in 0..bench.rounds() {
        rounds.push(round(bench).await?);
    }
    let mut table = Table::new(
        "Commit latency compared with the limit",
        &[
            "leader",
            "clients at",
            "limit ms",
            "p50 ms",
            "ratio to limit",
            "p99 ms",
            "ratio to limit",
            "commits",
            "failed",
        ],
    );
    // Every round has the same placements in the same order.
    for (n, result) in rounds[0].iter().enumerate() {
        let each: Vec<&OperationStats> = rounds.iter().map(|results| &results[n].stats).collect();
        let [p50, p99] = [50.0, 99.0].map(|percentile| {
            let latencies: Vec<f64> = each
                .iter()
                .map(|stats| stats.percentile_ms(percentile))
                .collect();
            median(&latencies)
        });
        let commits: u64 = each.iter().map(|stats| stats.took.len()).sum();
        let failed: u64 = each.iter().map(|stats| stats.failures()).sum();
        table.row([
            VOTER_REGIONS[result.leader].to_owned(),
            result.label(),
            figure(result.limit_ms),
            figure(p50),
            figure(p50 / result.limit_ms),
            figure(p99),
            figure(p99 / result.limit_ms),
            commits.to_string(),
            failed.to_string(),
        ]);
    }
    let worst = |percentile: f64| -> Vec<f64> {
        let of = rounds.iter().map(|results| {
            let over = results
                .iter()
                .map(|p| p.stats.percentile_ms(percentile) / p.limit_ms);
            over.fold(0.0, f64::max)
        });
        of.collect()
    };
    Ok(Section {
        tables: vec![table],
        reaches: vec![
            GoalResult::ratio_at_most(
                "commit p50 relative to the limit, worst placement",
                &worst(50.0),
                GOAL_P50,
            ),
            GoalResult::ratio_at_most(
                "commit p99 relative to the limit, worst placement",
                &worst(99.0),
                GOAL_P99,
            ),
        ],
        ..Default::default()
    })
}

impl PlacementResult {
    fn label(&self) -> String {
        let region = VOTER_REGIONS[self.at];
        if self.at == self.leader {
            "the leader".to_owned()
        } else if region == VOTER_REGIONS[self.leader] {
            format!("the other node in {region}")
        } else {
            region.to_owned()
        }
    }
}

/// Measures commits from every region, with the leader in each region in turn.
async fn round(bench: &BenchContext) -> anyhow::Result<Vec<PlacementResult>> {
    let geography = Geography::default();
    let placement =
        |(n, region): (usize, &&str)| NodePlacement::new(format!("node{}", n + 1), *region);
    let placements: Vec<NodePlacement> = VOTER_REGIONS.iter().enumerate().map(placement).collect();
    let stay = ["--leadership".to_owned(), "stay".to_owned()];
    let distance = Distance::Of(&geography, SEED);
    let mut cluster = BenchCluster::start(bench, &placements, distance, &stay).await?;
    let mut results = Vec::new();
    for leader in (0..VOTER_REGIONS.len()).filter(|&n| is_first(n)) {
        move_leader(&mut cluster, leader).await?;
        let mut tasks = JoinSet::new();
        // Measure both nodes of the leader's region. In other regions the nodes are equivalent.
        let at = |n: &usize| is_first(*n) || VOTER_REGIONS[*n] == VOTER_REGIONS[leader];
        for at in (0..VOTER_REGIONS.len()).filter(at) {
            let named = |(n, channel)| {
                let name = format!("visitor{leader}-{at}-{n}");
                BenchVisitor::new(channel, name, TOPIC_BYTES)
            };
            let channels = cluster.channels(CLIENTS, Some(at)).await?;
            let visitors = channels.into_iter().enumerate().map(named).collect();
            let (warm_up, over) = (bench.warm_up(), bench.window() * 2);
            let limit_ms = limit_ms(&geography, leader, at)?;
            tasks.spawn(async move {
                let stats = closed_loop(visitors, warm_up, over).await?;
                anyhow::Ok(PlacementResult {
                    leader,
                    at,
                    limit_ms,
                    stats,
                })
            });
        }
        let first = results.len();
        while let Some(result) = tasks.join_next().await {
            results.push(result??);
        }
        results[first..].sort_by_key(|result| (result.at != leader, result.at));
        let current_leader = cluster.leader().await?;
        anyhow::ensure!(
            current_leader == leader,
            "leadership left {}",
            VOTER_REGIONS[leader]
        );
    }
    cluster.stop().await;
    Ok(results)
}

/// Returns true if node `n` is the first of its region.
fn is_first(n: usize) -> bool {
    !VOTER_REGIONS[..n].contains(&VOTER_REGIONS[n])
}

/// Transfers leadership to a node and waits until all nodes agree.
pub(super) async fn move_leader(cluster: &mut BenchCluster, leader: usize) -> anyhow::Result<()> {
    let what = format!("leadership in {}", VOTER_REGIONS[leader]);
    let transferred = cluster
        .nodes
        .wait_until(&what, TRANSFER_TIMEOUT, async |nodes| {
            let mut admin = AdminServiceClient::new(nodes[leader].channel(0));
            let node_id = nodes[leader].id;
            let transfer = admin.transfer_leader(api::TransferLeaderRequest { node_id });
            transfer
                .await
                .map_err(|status| status.message().to_owned())?;
            for node in nodes {
                let reported = node.status().await?.leader_id;
                if reported != node_id {
                    return Err(format!("node {} reports {reported} as leader", node.id));
                }
            }
            Ok(())
        });
    transferred.await.context("cannot transfer leadership")
}

/// Returns the minimum commit latency: the round trip to the leader plus the leader's to a
/// majority.
///
/// # Errors
/// A region is unknown.
pub fn limit_ms(geography: &Geography, leader: usize, at: usize) -> anyhow::Result<f64> {
    let rtt = |from: usize, to: usize| match from == to {
        true => Ok(Duration::ZERO),
        false => geography.round_trip(VOTER_REGIONS[from], VOTER_REGIONS[to]),
    };
    let rtts: Result<Vec<Duration>, _> = (0..VOTER_REGIONS.len()).map(|n| rtt(leader, n)).collect();
    let mut rtts = rtts?;
    rtts.sort_unstable();
    let limit = rtt(at, leader)? + rtts[VOTER_REGIONS.len() / 2];
    Ok(limit.as_secs_f64() * 1_000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_sums_round_trips_to_leader_and_majority() {
        let limit = |leader, at| limit_ms(&Geography::default(), leader, at).expect("known");
        assert_eq!([limit(0, 0), limit(0, 1), limit(0, 4)], [80.0, 81.0, 300.0]);
        assert_eq!([limit(2, 2), limit(2, 4)], [80.0, 230.0]);
        assert_eq!([limit(4, 4), limit(4, 0)], [150.0, 370.0]);
    }
}
