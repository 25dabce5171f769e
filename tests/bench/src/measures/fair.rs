//! Compares a message that has one reader with an etcd put that has one watcher.

use std::time::Duration;

use tonic::transport::Channel;

use super::chats::{ChatEndNotifier, start_agents};
use super::durable::{ratios, reference_table, stats_row, stats_table};
use super::messages::{CAPACITY, MessageClient, RATE_LIMIT, open_conversations, pace_clients};
use crate::clients::{OperationStats, closed_loop_until_settled, closed_loop_with_cpu};
use crate::cluster::{BenchCluster, channels, connect};
use crate::measures::BenchContext;
use crate::peers::etcd::{Etcd, Putter, WatchedPutter};
use crate::report::{Section, format_rounds};

const NODES: usize = 3;
/// Writers of the paced load. Each has one reader.
const WRITERS: usize = 128;
/// Offered writes per second, in total.
const RATE: u32 = 1_000;
/// Bytes per put, about the size of a message's request.
const BYTES: usize = 128;
/// The nodes of the single writer, by their distance in the list from the leader.
const PLACES: [&str; 2] = ["the leader", "a follower"];
/// The single writer's warm-up.
const SINGLE_WARM_UP: Duration = Duration::from_millis(500);
/// The single writer's window. A longer one could fill its chat.
const SINGLE_WINDOW: Duration = Duration::from_secs(3);

/// The results of one system in each round.
#[derive(Default)]
struct SystemRounds {
    paced: Vec<OperationStats>,
    /// Results of the single writer, by position in [`PLACES`].
    single: [Vec<OperationStats>; 2],
}

/// Measures both systems. They take turns to go first.
///
/// # Errors
/// A system does not start, or a client fails.
pub async fn compare_with_etcd(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut own = SystemRounds::default();
    let mut etcd = SystemRounds::default();
    for round in 0..bench.rounds() {
        if round.is_multiple_of(2) {
            play_messages(bench, &mut own).await?;
            play_puts(bench, &mut etcd).await?;
        } else {
            play_puts(bench, &mut etcd).await?;
            play_messages(bench, &mut own).await?;
        }
    }

    let window = bench.long_window();
    let mut table = stats_table("writers", "delivered/s");
    let costs = ratios(&own.paced, &etcd.paced, OperationStats::busy_us);
    let label = "CPU time of a message with one reader, relative to a put with one watcher";
    let mut references = reference_table();
    references.row([label.to_owned(), format_rounds(&costs)]);

    let offered = f64::from(RATE) * window.as_secs_f64();
    for (name, rounds) in [("Meridian", &own.paced), ("etcd", &etcd.paced)] {
        table.row(stats_row(WRITERS, name, rounds));
        let shares = Vec::from_iter(rounds.iter().map(|stats| stats.took.len() as f64 / offered));
        let label = format!("share of the offered rate, {name}");
        references.row([label, format_rounds(&shares)]);
    }

    for (n, place) in PLACES.iter().enumerate() {
        table.row(stats_row(
            1,
            &format!("Meridian, at {place}"),
            &own.single[n],
        ));
        table.row(stats_row(1, &format!("etcd, at {place}"), &etcd.single[n]));
        let delays = ratios(&own.single[n], &etcd.single[n], |stats| {
            stats.percentile_ms(50.0)
        });
        let label = format!("one client's delivery p50 relative to etcd, at {place}");
        references.row([label, format_rounds(&delays)]);
    }

    Ok(Section {
        title: "A message and a watched put".to_owned(),
        how: format!(
            "Three local nodes. {WRITERS} writers offer {RATE} writes a second in total, for \
             {window:?}. Each has one reader on another node. Meridian: a message and a stream. \
             etcd: a put of {BYTES} bytes and a watcher. CPU time is the sum over all nodes, until \
             Meridian's indexers have caught up. Then a single writer sends back to back. A write \
             is timed until its response and its delivery have both arrived."
        ),
        tables: vec![table, references],
        ..Default::default()
    })
}

/// Connects a writer to node `at`, and its reader to the next node.
async fn connect_pair(uris: &[String], at: usize) -> anyhow::Result<(Channel, Channel)> {
    let writer = connect(&uris[at % NODES]).await?;
    let reader = connect(&uris[(at + 1) % NODES]).await?;
    Ok((writer, reader))
}

async fn play_messages(bench: &BenchContext, rounds: &mut SystemRounds) -> anyhow::Result<()> {
    let cluster = BenchCluster::start_local(bench, NODES, &[RATE_LIMIT.to_owned()]).await?;
    let mut agents = start_agents(&cluster, CAPACITY, &ChatEndNotifier::new(0).0).await?;
    let servers = cluster.pids();
    let writers = open_conversations(&cluster, WRITERS).await?;
    cluster.wait_indexed().await?;

    let writers = pace_clients(writers, RATE);
    let settled = cluster.wait_indexed();
    let paced = closed_loop_until_settled(&servers, writers, bench.long_window(), settled);
    rounds.paced.push(paced.await?);

    let leader = cluster.leader().await?;
    for (n, results) in rounds.single.iter_mut().enumerate() {
        let (writer, reader) = connect_pair(&cluster.uris(), leader + n).await?;
        let client = MessageClient::open_conversation(WRITERS + n, writer, reader).await?;
        let single = closed_loop_with_cpu(&servers, vec![client], SINGLE_WARM_UP, SINGLE_WINDOW);
        results.push(single.await?);
    }

    agents.shutdown().await;
    cluster.stop().await;
    Ok(())
}

async fn play_puts(bench: &BenchContext, rounds: &mut SystemRounds) -> anyhow::Result<()> {
    let etcd = Etcd::start(bench, NODES).await?;
    let servers = etcd.pids();
    let channels = channels(&etcd.uris(), 2 * WRITERS, None).await?;
    let mut writers = Vec::new();
    for (n, pair) in channels.chunks(2).enumerate() {
        let putter = Putter::new(pair[0].clone(), n, BYTES);
        writers.push(WatchedPutter::open(putter, pair[1].clone()).await?);
    }

    let writers = pace_clients(writers, RATE);
    let settled = std::future::ready(Ok(()));
    let paced = closed_loop_until_settled(&servers, writers, bench.long_window(), settled);
    rounds.paced.push(paced.await?);

    let leader = etcd.leader().await?;
    for (n, results) in rounds.single.iter_mut().enumerate() {
        let (writer, reader) = connect_pair(&etcd.uris(), leader + n).await?;
        let client = WatchedPutter::open(Putter::new(writer, WRITERS + n, BYTES), reader).await?;
        let single = closed_loop_with_cpu(&servers, vec![client], SINGLE_WARM_UP, SINGLE_WINDOW);
        results.push(single.await?);
    }
    etcd.stop().await
}
