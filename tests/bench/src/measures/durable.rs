//! Compares durable write throughput with etcd, on three nodes each.
//!
//! A command does more than a put, so the ratio is a trend and has no goal.

use prost::Message as _;

use crate::clients::{OperationStats, closed_loop_with_cpu};
use crate::cluster::channels;
use crate::measures::BenchContext;
use crate::measures::scale::{Point, USUAL, measure_point};
use crate::measures::visitor::{TOPIC_BYTES, start_chat_request};
use crate::peers::etcd::{Etcd, Putter};
use crate::report::{Section, Table, figure, format_rounds, median};

/// Client counts. Each client has its own connection.
const CLIENTS: [usize; 2] = [64, 256];

/// Benchmarks Meridian and etcd in alternating rounds.
///
/// # Errors
/// A system does not start, or a client fails.
pub async fn measure_throughput(bench: &BenchContext) -> anyhow::Result<Section> {
    let bytes =
        start_chat_request("visitor00-000000".to_owned(), "x".repeat(TOPIC_BYTES)).encoded_len();
    let mut table = stats_table("clients", "ops/s");
    let mut trend = reference_table();
    let mut version = String::new();
    for clients in CLIENTS {
        let (mut own, mut peer) = (Vec::new(), Vec::new());
        for _ in 0..bench.rounds() {
            own.push(measure_point(bench, Point { clients, ..USUAL }).await?);
            let etcd = Etcd::start(bench, 3).await?;
            version = etcd.version().await?;
            let channels = channels(&etcd.uris(), clients, None).await?;
            let putters = Putter::each(channels, bytes);
            let pids = etcd.pids();
            peer.push(closed_loop_with_cpu(&pids, putters, bench.warm_up(), bench.window()).await?);
            etcd.stop().await?;
        }
        for (name, stats) in [("Meridian", &own), ("etcd", &peer)] {
            table.row(stats_row(clients, name, stats));
        }
        let ratios = ratios(&own, &peer, OperationStats::per_second);
        let label = format!("commands relative to puts, {clients} clients");
        trend.row([label, format_rounds(&ratios)]);
    }
    Ok(Section {
        title: "Durable write throughput".to_owned(),
        how: format!(
            "Three local nodes. Closed-loop clients have one connection each, spread over all \
             nodes. Meridian: a visitor starts and leaves a chat, one command each. etcd \
             {version} (Debian): a put of {bytes} bytes including the key, the size of a \
             StartChat request. Both respond after a majority has fsynced. Rounds alternate on \
             fresh clusters; the median is reported."
        ),
        tables: vec![table, trend],
        ..Default::default()
    })
}

/// Creates a table for [`stats_row`]s, with headings for the clients and the rate.
pub fn stats_table(clients_heading: &str, rate_heading: &str) -> Table {
    let columns = [
        clients_heading,
        "",
        rate_heading,
        "min",
        "max",
        "p50 ms",
        "p99 ms",
        "CPU us/op",
        "failed",
    ];
    Table::new("", &columns)
}

/// Creates a table for Meridian's ratios to other systems. They are references, and have no goals.
pub fn reference_table() -> Table {
    Table::new("References, without targets", &["", "ratio"])
}

/// Returns the ratio of Meridian's value to the other system's, per round.
pub fn ratios(
    own: &[OperationStats],
    other: &[OperationStats],
    of: impl Fn(&OperationStats) -> f64,
) -> Vec<f64> {
    let rounds = own.iter().zip(other);
    rounds.map(|(own, other)| of(own) / of(other)).collect()
}

/// Summarises rounds: throughput with its range, latency, CPU time and failures.
pub fn stats_row(clients: usize, name: &str, rounds: &[OperationStats]) -> Vec<String> {
    let of = |value: fn(&OperationStats) -> f64| rounds.iter().map(value).collect::<Vec<f64>>();
    let rates = of(OperationStats::per_second);
    let failed: u64 = rounds.iter().map(OperationStats::failures).sum();
    vec![
        clients.to_string(),
        name.to_owned(),
        figure(median(&rates)),
        figure(rates.iter().copied().fold(f64::INFINITY, f64::min)),
        figure(rates.iter().copied().fold(0.0, f64::max)),
        figure(median(&of(|f| f.percentile_ms(50.0)))),
        figure(median(&of(|f| f.percentile_ms(99.0)))),
        figure(median(&of(OperationStats::busy_us))),
        failed.to_string(),
    ]
}
