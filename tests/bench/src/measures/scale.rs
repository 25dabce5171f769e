//! Measures scaling with clients, nodes, agents and message size.

use super::visitor::{BenchVisitor, TOPIC_BYTES};
use crate::clients::{OperationStats, closed_loop_with_cpu};
use crate::cluster::BenchCluster;
use crate::measures::BenchContext;
use crate::report::{Curves, Section, Table, figure};

/// Parameters of one measurement.
#[derive(Clone, Copy)]
pub struct Point {
    /// Number of clients. Each has its own connection, assigned to nodes round-robin.
    pub clients: usize,
    /// Number of local nodes.
    pub nodes: usize,
    /// Number of offline agents that speak the visitors' language.
    pub agents: usize,
    /// Size of a chat's first message, in bytes.
    pub topic: usize,
}

/// Values of the parameters that are not being varied.
pub const USUAL: Point = Point {
    clients: 64,
    nodes: 3,
    agents: 1,
    topic: TOPIC_BYTES,
};
const CLIENTS: [usize; 6] = [1, 4, 16, 64, 256, 1_024];
const NODES: [usize; 3] = [1, 3, 5];
const AGENTS: [usize; 4] = [1, 1_000, 10_000, 100_000];
const TOPIC: [usize; 4] = [10, 100, 1_000, 4_000];

/// Measures every point once.
///
/// # Errors
/// A cluster does not start.
pub async fn measure_scaling(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut section = Section {
        title: "Scaling".to_owned(),
        how: format!(
            "Closed-loop visitors start and leave chats on all nodes. One parameter varies at a \
             time. Defaults: {} clients, {} nodes, one offline agent, first messages of {} bytes. \
             Each point is one round. Clients and nodes share this machine's CPUs.",
            USUAL.clients, USUAL.nodes, USUAL.topic
        ),
        ..Default::default()
    };
    let select = |all: &[usize]| match bench.quick {
        true => vec![all[0], all[all.len() - 1]],
        false => all.to_vec(),
    };
    type MakePoint = fn(usize) -> Point;
    let sweeps: [(&str, Vec<usize>, MakePoint); 4] = [
        ("clients", select(&CLIENTS), |clients| Point {
            clients,
            ..USUAL
        }),
        ("nodes", select(&NODES), |nodes| Point { nodes, ..USUAL }),
        ("agents", select(&AGENTS[..bench.either(2, 4)]), |agents| {
            Point { agents, ..USUAL }
        }),
        ("first message, bytes", select(&TOPIC), |topic| Point {
            topic,
            ..USUAL
        }),
    ];
    for (parameter, values, make_point) in sweeps {
        let mut table = Table::new("", &[parameter, "ops/s", "p50 ms", "p99 ms", "failed"]);
        let (mut rates, mut latencies) = (Vec::new(), Vec::new());
        for value in values {
            let stats = measure_point(bench, make_point(value)).await?;
            table.row([
                value.to_string(),
                figure(stats.per_second()),
                figure(stats.percentile_ms(50.0)),
                figure(stats.percentile_ms(99.0)),
                stats.failures().to_string(),
            ]);
            rates.push((value as f64, stats.per_second()));
            latencies.push((value as f64, stats.percentile_ms(99.0)));
        }
        section.tables.push(table);
        for (title, line, points) in [
            ("Commands per second", "ops/s", rates),
            ("Command latency p99, ms", "ms", latencies),
        ] {
            section.curves.push(Curves {
                title: title.to_owned(),
                across: parameter.to_owned(),
                lines: vec![(line.to_owned(), points)],
            });
        }
    }
    Ok(section)
}

/// Measures one point for one round, on a fresh cluster.
///
/// # Errors
/// The cluster does not start.
pub async fn measure_point(bench: &BenchContext, point: Point) -> anyhow::Result<OperationStats> {
    let cluster = BenchCluster::start_local(bench, point.nodes, &[]).await?;
    cluster.add_agents(point.agents, 3).await?;
    let channels = cluster.channels(point.clients, None).await?;
    let visitors = BenchVisitor::each(channels, point.topic);
    let stats =
        closed_loop_with_cpu(&cluster.pids(), visitors, bench.warm_up(), bench.window()).await?;
    cluster.stop().await;
    Ok(stats)
}
