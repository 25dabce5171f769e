//! Measures scaling with clients, nodes, agents and message size.

use super::visitor::{BenchVisitor, TOPIC_BYTES};
use crate::clients::{OperationStats, closed_loop_with_cpu};
use crate::cluster::BenchCluster;
use crate::measures::BenchContext;
use crate::report::{Curves, Section, Table, figure};

/// Parameters of one measurement.
#[derive(Clone, Copy)]
pub struct Point {
    /// With a connection each, to all nodes in turn.
    pub clients: usize,
    /// On this machine.
    pub nodes: usize,
    /// Number of offline agents that speak the visitors' language.
    pub agents: usize,
    /// Bytes of a first message.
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
    let few = |all: &[usize]| match bench.quick {
        true => vec![all[0], all[all.len() - 1]],
        false => all.to_vec(),
    };
    type Grown = fn(usize) -> Point;
    let grows: [(&str, Vec<usize>, Grown); 4] = [
        ("clients", few(&CLIENTS), |clients| Point {
            clients,
            ..USUAL
        }),
        ("nodes", few(&NODES), |nodes| Point { nodes, ..USUAL }),
        ("agents", few(&AGENTS[..bench.either(2, 4)]), |agents| {
            Point { agents, ..USUAL }
        }),
        ("bytes of a first message", few(&TOPIC), |topic| Point {
            topic,
            ..USUAL
        }),
    ];
    for (what, values, grown) in grows {
        let mut table = Table::new("", &[what, "a second", "p50 ms", "p99 ms", "failed"]);
        let (mut rates, mut lengths) = (Vec::new(), Vec::new());
        for value in values {
            let felt = measure_point(bench, grown(value)).await?;
            table.row([
                value.to_string(),
                figure(felt.per_second()),
                figure(felt.percentile_ms(50.0)),
                figure(felt.percentile_ms(99.0)),
                felt.failures().to_string(),
            ]);
            rates.push((value as f64, felt.per_second()));
            lengths.push((value as f64, felt.percentile_ms(99.0)));
        }
        section.tables.push(table);
        for (title, line, points) in [
            ("Commands a second", "a second", rates),
            ("Command latency p99, ms", "ms", lengths),
        ] {
            section.curves.push(Curves {
                title: title.to_owned(),
                across: what.to_owned(),
                log: false,
                lines: vec![(line.to_owned(), points)],
            });
        }
    }
    Ok(section)
}

/// One round of it, on a fresh cluster.
///
/// # Errors
/// It does not start.
pub async fn measure_point(bench: &BenchContext, point: Point) -> anyhow::Result<OperationStats> {
    let cluster = BenchCluster::start_local(bench, point.nodes, &[]).await?;
    cluster.add_agents(point.agents, 3).await?;
    let channels = cluster.channels(point.clients, None).await?;
    let visitors = BenchVisitor::each(channels, point.topic);
    let felt =
        closed_loop_with_cpu(&cluster.pids(), visitors, bench.warm_up(), bench.window()).await?;
    cluster.stop().await;
    Ok(felt)
}
