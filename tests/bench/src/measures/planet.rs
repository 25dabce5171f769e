//! Commits over a planet: how long they take beside what distance alone takes, and what is gained
//! by following the sun.

use std::time::Duration;

use anyhow::Context as _;
use meridian_local_cluster::{Distance, NodePlacement};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_wan_proxy::Geography;
use tokio::task::JoinSet;

use super::visitor::{TOPIC_BYTES, Visitor};
use crate::clients::{Felt, closed_loop};
use crate::cluster::Cluster;
use crate::measures::{Bench, sun};
use crate::report::{Reach, Section, Table, figure, median};

/// Where each voter stands.
pub const SEATS: [&str; 5] = ["eu", "eu", "us", "us", "ap"];
/// Decides the jitter.
const SEED: u64 = 1;
/// Clients at each node that has any.
const CLIENTS: usize = 8;
/// Times the limit that half of the commits may take.
const GOAL_HALF: f64 = 1.1;
/// Times the limit that ninety-nine in a hundred may take.
const GOAL_MOST: f64 = 1.5;
/// Longest time for leadership to be where it is to be.
const LEADS_WITHIN: Duration = Duration::from_secs(30);

/// What was felt at one node while another led, or it itself.
struct Place {
    leader: usize,
    at: usize,
    limit_ms: f64,
    felt: Felt,
}

/// Measures both.
///
/// # Errors
/// None: what fails is noted, and the other goes on.
pub async fn measure(bench: &Bench) -> anyhow::Result<Section> {
    let mut section = Section {
        title: "Over a planet".to_owned(),
        how: format!(
            "Five nodes, two in eu, two in us, one in ap, behind proxies that hold back what is sent: eu-us 80 ms there and \
             back, us-ap 150, eu-ap 220, 1 ms within a region, and up to 2 % more. {CLIENTS} clients at each node that has \
             any, all at once, no distance from it, one request after the other: a visitor asks for help and leaves again. \
             The limit is distance alone, without jitter: from the node to the leader and back, and from the leader to the \
             voter that completes a majority and back. Each round has a fresh cluster; the middle round is told, and where it \
             is worst is looked for in each. Nodes, proxies and clients share this machine's processors. "
        ),
        ..Default::default()
    };
    section.add("commits", commits(bench).await);
    section.add("a simulated day", sun::measure(bench).await);
    Ok(section)
}

/// Commits beside the limit, round by round.
async fn commits(bench: &Bench) -> anyhow::Result<Section> {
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
    // The same places in each round, in the same order.
    for (n, place) in rounds[0].iter().enumerate() {
        let each: Vec<&Felt> = rounds.iter().map(|places| &places[n].felt).collect();
        let [half, most] = [50.0, 99.0].map(|part| {
            let lengths: Vec<f64> = each.iter().map(|felt| felt.ms(part)).collect();
            median(&lengths)
        });
        let commits: u64 = each.iter().map(|felt| felt.took.len()).sum();
        let failed: u64 = each.iter().map(|felt| felt.failures()).sum();
        table.row([
            SEATS[place.leader].to_owned(),
            place.called(),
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
            let over = places.iter().map(|p| p.felt.ms(part) / p.limit_ms);
            over.fold(0.0, f64::max)
        });
        of.collect()
    };
    Ok(Section {
        tables: vec![table],
        reaches: vec![
            Reach::ratio_at_most(
                "half of the commits over the limit, where it is worst",
                &worst(50.0),
                GOAL_HALF,
            ),
            Reach::ratio_at_most(
                "99 of 100 commits over the limit, where it is worst",
                &worst(99.0),
                GOAL_MOST,
            ),
        ],
        ..Default::default()
    })
}

impl Place {
    fn called(&self) -> String {
        let region = SEATS[self.at];
        if self.at == self.leader {
            "the leader".to_owned()
        } else if region == SEATS[self.leader] {
            format!("the other node in {region}")
        } else {
            region.to_owned()
        }
    }
}

/// Each region leads in turn, and clients everywhere commit.
async fn round(bench: &Bench) -> anyhow::Result<Vec<Place>> {
    let geography = Geography::default();
    let seat = |(n, region): (usize, &&str)| NodePlacement::new(format!("node{}", n + 1), *region);
    let seats: Vec<NodePlacement> = SEATS.iter().enumerate().map(seat).collect();
    let stay = ["--leadership".to_owned(), "stay".to_owned()];
    let distance = Distance::Of(&geography, SEED);
    let mut cluster = Cluster::start(bench, &seats, distance, &stay).await?;
    let mut places = Vec::new();
    for leader in (0..SEATS.len()).filter(|&n| is_first(n)) {
        lead(&mut cluster, leader).await?;
        let mut there = JoinSet::new();
        // The other node of the leader's region as well; elsewhere both of a region are alike.
        let at = |n: &usize| is_first(*n) || SEATS[*n] == SEATS[leader];
        for at in (0..SEATS.len()).filter(at) {
            let named = |(n, channel)| {
                let name = format!("visitor{leader}-{at}-{n}");
                Visitor::new(channel, name, TOPIC_BYTES)
            };
            let channels = cluster.channels(CLIENTS, Some(at)).await?;
            let visitors = channels.into_iter().enumerate().map(named).collect();
            let (warm_up, over) = (bench.warm_up(), bench.over() * 2);
            let limit_ms = limit_ms(&geography, leader, at)?;
            there.spawn(async move {
                let felt = closed_loop(visitors, warm_up, over).await?;
                anyhow::Ok(Place {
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
        anyhow::ensure!(leads == leader, "leadership left {}", SEATS[leader]);
    }
    cluster.stop().await;
    Ok(places)
}

/// Whether it is the first of its region.
fn is_first(n: usize) -> bool {
    !SEATS[..n].contains(&SEATS[n])
}

/// Hands leadership to a node.
async fn lead(cluster: &mut Cluster, leader: usize) -> anyhow::Result<()> {
    let what = format!("leadership in {}", SEATS[leader]);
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

/// What distance alone takes: from the node to the leader and back, and from the leader to the
/// voter that completes a majority and back.
///
/// # Errors
/// The geography does not know a region.
pub fn limit_ms(geography: &Geography, leader: usize, at: usize) -> anyhow::Result<f64> {
    let way = |from: usize, to: usize| match from == to {
        true => Ok(Duration::ZERO),
        false => geography.round_trip(SEATS[from], SEATS[to]),
    };
    let ways: Result<Vec<Duration>, _> = (0..SEATS.len()).map(|n| way(leader, n)).collect();
    let mut ways = ways?;
    ways.sort_unstable();
    let limit = way(at, leader)? + ways[SEATS.len() / 2];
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
