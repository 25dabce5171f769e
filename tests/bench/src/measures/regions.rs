//! Measures delivery in three regions, and a returning visitor's start from the farthest one.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use meridian_local_cluster::{Distance, NodePlacement};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_wan_proxy::Geography;
use tokio::time::sleep;

use super::chats::{ChatEndNotifier, start_agents};
use super::messages::{CAPACITY, MessageClient, pace_clients};
use super::visits::{VisitResult, add_widget, play_visit};
use crate::clients::{OperationStats, closed_loop};
use crate::cluster::BenchCluster;
use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, figure, format_rounds, median};

/// The region of each node.
const REGIONS: [&str; 3] = ["eu", "us", "ap"];
/// Positions in [`REGIONS`].
const LEADER: usize = 0;
const FAR: usize = 2;
/// Each region's round trip to the leader plus the leader's to a majority, in ms.
const NETWORK_MS: [f64; 3] = [80.0, 160.0, 300.0];
/// Messages per second and region under load. Each conversation sends one per second.
const RATE: u32 = 200;
/// Messages per second and region on the idle cluster.
const IDLE_RATE: u32 = 2;
/// Conversations that a region opens at once. More could be rejected as overload.
const OPENING_MAX: usize = 16;
/// Visitors of the widget per round. Every second one signs out at the leader.
const VISITORS: usize = 6;
/// Time between the arrivals of these visitors.
const VISITOR_GAP: Duration = Duration::from_millis(130);
/// Timeout for a leadership transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum median delivery time beyond the network's delay, in ms.
const GOAL_MS: f64 = 20.0;
/// Minimum share of the offered messages that are delivered.
const GOAL_SHARE: f64 = 0.95;
/// Maximum start time of a returning visitor, relative to a new one.
const GOAL_RETURNING: f64 = 1.1;

/// The results of one round.
struct RegionsRound {
    /// Deliveries on the idle cluster, by region.
    idle: Vec<OperationStats>,
    /// Deliveries under load, by region.
    loaded: Vec<OperationStats>,
    visits: Vec<VisitResult>,
}

/// Measures each round on a new cluster.
///
/// # Errors
/// A cluster does not start, or a client fails.
pub async fn measure_regions(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut rounds = Vec::new();
    for _ in 0..bench.rounds() {
        rounds.push(play_round(bench).await?);
    }

    let mut section = Section {
        title: "Conversations across regions".to_owned(),
        how: format!(
            "Three nodes behind delay proxies, without jitter. Round trips: eu-us 80 ms, us-ap \
             150, eu-ap 220. The leader is pinned in eu. A message's sender and reader use their \
             region's node. It is timed until its response and its delivery have both arrived. \
             Under load, {RATE} conversations per region each send on a fixed schedule, once a \
             second. {VISITORS} visitors in ap start a chat with the widget's calls, leave it, and \
             start another. They sign out in ap or eu, and at once try their old cookie in ap."
        ),
        ..Default::default()
    };
    report_deliveries(&rounds, &mut section);
    report_visits(&rounds, &mut section);
    Ok(section)
}

fn report_deliveries(rounds: &[RegionsRound], section: &mut Section) {
    let columns = ["region", "network alone", "idle", "under load"];
    let mut table = Table::new("Median delivery, ms", &columns);

    for (n, region) in REGIONS.into_iter().enumerate() {
        let idle = Vec::from_iter(rounds.iter().map(|r| r.idle[n].percentile_ms(50.0)));
        let loaded = Vec::from_iter(rounds.iter().map(|r| r.loaded[n].percentile_ms(50.0)));
        table.row([
            region.to_owned(),
            figure(NETWORK_MS[n]),
            format_rounds(&idle),
            format_rounds(&loaded),
        ]);

        let excess = Vec::from_iter(loaded.iter().map(|ms| ms - NETWORK_MS[n]));
        let label = format!("median delivery under load beyond the network's delay, {region}");
        let goal = GoalResult::from_rounds(&label, &excess, "ms", GOAL_MS, false);
        section.reaches.push(goal);
    }
    section.tables.push(table);

    // A conversation falls behind its schedule if a delivery takes over a second.
    let shares = Vec::from_iter(rounds.iter().map(|round| {
        let rates = round.loaded.iter().map(OperationStats::per_second);
        rates.fold(f64::INFINITY, f64::min) / f64::from(RATE)
    }));
    let label = "share of the offered messages, slowest region";
    let goal = GoalResult::ratio_at_least(label, &shares, GOAL_SHARE);
    section.reaches.push(goal);
}

fn report_visits(rounds: &[RegionsRound], section: &mut Section) {
    let new = list_medians(rounds, |visit| visit.new_ms);
    let returning = list_medians(rounds, |visit| visit.returning_ms);
    let mut table = Table::new("Median start from ap", &["visitor", "ms"]);
    table.row(["new".to_owned(), format_rounds(&new)]);
    table.row(["returning".to_owned(), format_rounds(&returning)]);
    section.tables.push(table);

    let pairs = returning.iter().zip(&new);
    let ratios = Vec::from_iter(pairs.map(|(again, first)| again / first));
    let label = "a returning visitor's start relative to a new one's";
    let goal = GoalResult::ratio_at_most(label, &ratios, GOAL_RETURNING);
    section.reaches.push(goal);

    for (first, place) in ["the same node", "the leader"].into_iter().enumerate() {
        let visits = rounds
            .iter()
            .flat_map(|r| r.visits.iter().skip(first).step_by(2));
        let leaks: usize = visits.map(|visit| visit.leaks).sum();
        let label = format!("reads that succeed after a sign-out at {place}, in all rounds");
        let goal = GoalResult::ratio_at_most(&label, &[leaks as f64], 0.0);
        section.reaches.push(goal);
    }
}

/// Returns the median over the visitors of each round.
fn list_medians(rounds: &[RegionsRound], value: impl Fn(&VisitResult) -> f64) -> Vec<f64> {
    let medians = rounds
        .iter()
        .map(|round| median(&Vec::from_iter(round.visits.iter().map(&value))));
    medians.collect()
}

async fn play_round(bench: &BenchContext) -> anyhow::Result<RegionsRound> {
    let cluster = start_cluster(bench).await?;
    let visits = play_visits(&cluster).await?;

    let mut agents = start_agents(&cluster, CAPACITY, &ChatEndNotifier::new(0).0).await?;
    let opening = (0..REGIONS.len()).map(|node| open_regional_conversations(&cluster, node));
    let mut talkers = try_join_all(opening).await?;
    let single = Vec::from_iter(talkers.iter_mut().map(|all| all.split_off(RATE as usize)));
    let idle = send_messages(bench, single, IDLE_RATE).await?;
    let loaded = send_messages(bench, talkers, RATE).await?;

    ensure!(cluster.leader().await? == LEADER, "leadership has moved");
    agents.shutdown().await;
    cluster.stop().await;
    Ok(RegionsRound {
        idle,
        loaded,
        visits,
    })
}

async fn start_cluster(bench: &BenchContext) -> anyhow::Result<BenchCluster> {
    let geography = Geography::new(Duration::ZERO, 0)
        .with("eu", "us", Duration::from_millis(80))
        .with("us", "ap", Duration::from_millis(150))
        .with("eu", "ap", Duration::from_millis(220));
    let placements = REGIONS.map(|region| NodePlacement::new(region, region));
    let distance = Distance::Of(&geography, 0);
    let mut cluster = BenchCluster::start(bench, &placements, distance, &[]).await?;

    let pin = api::PinLeaderRequest {
        request_id: "bench-pin".to_owned(),
        actor: "bench".to_owned(),
        region_id: REGIONS[LEADER].to_owned(),
        ..Default::default()
    };
    let mut admin = AdminServiceClient::new(cluster.nodes.nodes[LEADER].channel(0));
    admin.pin_leader(pin).await?;
    move_leader(&mut cluster, LEADER).await?;
    Ok(cluster)
}

/// Transfers leadership to a node and waits until all nodes agree.
async fn move_leader(cluster: &mut BenchCluster, leader: usize) -> anyhow::Result<()> {
    let what = format!("leadership in {}", REGIONS[leader]);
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

async fn play_visits(cluster: &BenchCluster) -> anyhow::Result<Vec<VisitResult>> {
    let site = &add_widget(cluster).await?;

    let uris = &cluster.uris();
    let visits = (0..VISITORS).map(|n| async move {
        sleep(VISITOR_GAP * n as u32).await;
        let sign_out_node = if n.is_multiple_of(2) { FAR } else { LEADER };
        play_visit(site, n, &uris[FAR], &uris[sign_out_node]).await
    });
    try_join_all(visits).await
}

/// Opens a node's conversations for the load, and one more for the idle cluster.
async fn open_regional_conversations(
    cluster: &BenchCluster,
    node: usize,
) -> anyhow::Result<Vec<MessageClient>> {
    let count = RATE as usize + 1;
    let channels = cluster.channels(count, Some(node)).await?;
    let opening = channels.into_iter().enumerate().map(|(n, channel)| {
        MessageClient::open_conversation(node * count + n, channel.clone(), channel)
    });
    stream::iter(opening)
        .buffered(OPENING_MAX)
        .try_collect()
        .await
}

/// Sends `rate` messages per second in every region at once. Returns the results by region.
async fn send_messages(
    bench: &BenchContext,
    regions: Vec<Vec<MessageClient>>,
    rate: u32,
) -> anyhow::Result<Vec<OperationStats>> {
    let window = bench.adjust_window(bench.window().as_secs());
    let loads = regions
        .into_iter()
        .map(|talkers| closed_loop(pace_clients(talkers, rate), bench.warm_up(), window));
    try_join_all(loads).await
}
