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
/// Decides the jitter.
const SEED: u64 = 1;
/// Clients at each node that has any.
const CLIENTS: usize = 8;
/// Maximum p50 latency relative to the limit.
const GOAL_HALF: f64 = 1.1;
/// Maximum p99 latency relative to the limit.
const GOAL_MOST: f64 = 1.5;
/// Longest time for leadership to be where it is to be.
const LEADS_WITHIN: Duration = Duration::from_secs(30);

/// Results for one pair of leader and client node.
struct PlacementResult {
    leader: usize,
    at: usize,
    limit_ms: f64,
    felt: OperationStats,
}

/// Measures both.
///
/// # Errors
/// None: what fails is noted, and the other goes on.
pub async fn measure_cross_region(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut section = Section {
        title: "Over a planet".to_owned(),
        how: format!(
            "Five nodes (two in eu, two in us, one in ap) behind delay proxies. Round trips: eu-us 80 ms, us-ap 150, eu-ap 220, 1 within a region, plus up to 2 % jitter. Each measured node has {CLIENTS} local closed-loop clients that start and leave chats, all at once. The limit is the round trip to the leader plus the leader's to a majority, without jitter. Each round uses a fresh cluster. The median round is reported; goals use each round's worst placement. Nodes, proxies and clients share this machine's CPUs. "
        ),
        ..Default::default()
    };
    section.add("commits", commits(bench).await);
    section.add("a simulated day", sun::compare_leadership(bench).await);
    Ok(section)
}

/// Commits beside the limit, round by round.
async fn commits(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut rounds = Vec::new();
    for _ in 0..bench.rounds() {
        rounds.push(round(bench).await?);
    }
    let mut table = Table::new(
        "Commits beside the limit",
        &[
            "leader",
            "clients at",
            "limit ms",
            "p50 ms",
            "over the limit",
            "p99 ms",
            "over the limit",
            "commits",
            "failed",
        ],
    );
    // Every round has the same placements in the same order.
    for (n, place) in rounds[0].iter().enumerate() {
        let each: Vec<&OperationStats> = rounds.iter().map(|places| &places[n].felt).collect();
        let [half, most] = [50.0, 99.0].map(|part| {
            let lengths: Vec<f64> = each.iter().map(|felt| felt.percentile_ms(part)).collect();
            median(&lengths)
        });
        let commits: u64 = each.iter().map(|felt| felt.took.len()).sum();
        let failed: u64 = each.iter().map(|felt| felt.failures()).sum();
        table.row([
            VOTER_REGIONS[place.leader].to_owned(),
            place.label(),
            figure(place.limit_ms),
            figure(half),
            figure(half / place.limit_ms),
            figure(most),
            figure(most / place.limit_ms),
            commits.to_string(),
            failed.to_string(),
        ]);
    }
    let worst = |part: f64| -> Vec<f64> {
        let of = rounds.iter().map(|places| {
            let over = places
                .iter()
                .map(|p| p.felt.percentile_ms(part) / p.limit_ms);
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
                GOAL_HALF,
            ),
            GoalResult::ratio_at_most(
                "commit p99 relative to the limit, worst placement",
                &worst(99.0),
                GOAL_MOST,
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

/// Each region leads in turn, and clients everywhere commit.
async fn round(bench: &BenchContext) -> anyhow::Result<Vec<PlacementResult>> {
    let geography = Geography::default();
    let seat = |(n, region): (usize, &&str)| NodePlacement::new(format!("node{}", n + 1), *region);
    let seats: Vec<NodePlacement> = VOTER_REGIONS.iter().enumerate().map(seat).collect();
    let stay = ["--leadership".to_owned(), "stay".to_owned()];
    let distance = Distance::Of(&geography, SEED);
    let mut cluster = BenchCluster::start(bench, &seats, distance, &stay).await?;
    let mut places = Vec::new();
    for leader in (0..VOTER_REGIONS.len()).filter(|&n| is_first(n)) {
        lead(&mut cluster, leader).await?;
        let mut there = JoinSet::new();
        // The other node of the leader's region as well; elsewhere both of a region are alike.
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
            there.spawn(async move {
                let felt = closed_loop(visitors, warm_up, over).await?;
                anyhow::Ok(PlacementResult {
                    leader,
                    at,
                    limit_ms,
                    felt,
                })
            });
        }
        let first = places.len();
        while let Some(place) = there.join_next().await {
            places.push(place??);
        }
        places[first..].sort_by_key(|place| (place.at != leader, place.at));
        let leads = cluster.leader().await?;
        anyhow::ensure!(leads == leader, "leadership left {}", VOTER_REGIONS[leader]);
    }
    cluster.stop().await;
    Ok(places)
}

/// Returns true if node `n` is the first of its region.
fn is_first(n: usize) -> bool {
    !VOTER_REGIONS[..n].contains(&VOTER_REGIONS[n])
}

/// Hands leadership to a node.
async fn lead(cluster: &mut BenchCluster, leader: usize) -> anyhow::Result<()> {
    let what = format!("leadership in {}", VOTER_REGIONS[leader]);
    let led = cluster
        .nodes
        .wait_until(&what, LEADS_WITHIN, async |nodes| {
            let mut admin = AdminServiceClient::new(nodes[leader].channel(0));
            let node_id = nodes[leader].id;
            let asked = admin.transfer_leader(api::TransferLeaderRequest { node_id });
            asked.await.map_err(|status| status.message().to_owned())?;
            for node in nodes {
                let known = node.status().await?.leader_id;
                if known != node_id {
                    return Err(format!("node {} takes {known} for the leader", node.id));
                }
            }
            Ok(())
        });
    led.await.context("to place the leader")
}

/// Returns the minimum commit latency: the round trip to the leader plus the leader's to a
/// majority.
///
/// # Errors
/// A region is unknown.
pub fn limit_ms(geography: &Geography, leader: usize, at: usize) -> anyhow::Result<f64> {
    let way = |from: usize, to: usize| match from == to {
        true => Ok(Duration::ZERO),
        false => geography.round_trip(VOTER_REGIONS[from], VOTER_REGIONS[to]),
    };
    let ways: Result<Vec<Duration>, _> = (0..VOTER_REGIONS.len()).map(|n| way(leader, n)).collect();
    let mut ways = ways?;
    ways.sort_unstable();
    let limit = way(at, leader)? + ways[VOTER_REGIONS.len() / 2];
    Ok(limit.as_secs_f64() * 1_000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_the_way_to_the_leader_and_from_there_to_a_majority() {
        let limit = |leader, at| limit_ms(&Geography::default(), leader, at).expect("known");
        assert_eq!([limit(0, 0), limit(0, 1), limit(0, 4)], [80.0, 81.0, 300.0]);
        assert_eq!([limit(2, 2), limit(2, 4)], [80.0, 230.0]);
        assert_eq!([limit(4, 4), limit(4, 0)], [150.0, 370.0]);
    }
}
