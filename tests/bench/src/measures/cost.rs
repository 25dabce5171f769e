//! Measures the processor time of a chat and a message, and compares it with another build's.

use super::durable::ratios;
use super::messages::{CONVERSATIONS, saturate_with_messages};
use super::visitor::{BenchVisitor, TOPIC_BYTES};
use crate::builds::alternate_builds;
use crate::clients::OperationStats;
use crate::cluster::BenchCluster;
use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, format_rounds};

/// Visitors that start and leave chats at once.
const VISITORS: usize = 256;
/// Maximum processor time of a start and a leave, relative to the other build.
const GOAL_CHAT: f64 = 0.75;
/// Maximum processor time of a delivered message, relative to the other build.
const GOAL_MESSAGE: f64 = 0.85;
/// The aim for both ratios.
const AIM: f64 = 0.65;

/// Saturates new clusters with each load.
///
/// # Errors
/// A cluster does not start, a client fails, or an indexer does not catch up.
pub async fn measure_cost(bench: &BenchContext) -> anyhow::Result<Section> {
    let chats = alternate_builds(bench, play_chats).await?;
    let messages = alternate_builds(bench, play_messages).await?;

    let columns = ["", "CPU us", "per second", "failed"];
    let mut table = Table::new("", &columns);
    let mut reaches = Vec::new();
    for (action, rounds, commands, goal) in [
        ("start + leave", chats, 2.0, GOAL_CHAT),
        ("delivered message", messages, 1.0, GOAL_MESSAGE),
    ] {
        table.row(summarize_rounds(action, &rounds.own, commands));
        if rounds.before.is_empty() {
            continue;
        }

        let name = format!("{action}, before");
        table.row(summarize_rounds(&name, &rounds.before, commands));
        let ratios = ratios(&rounds.own, &rounds.before, OperationStats::busy_us);
        for (kind, limit) in [("required", goal), ("aim", AIM)] {
            let label = format!("{kind}: CPU time per {action} relative to before");
            reaches.push(GoalResult::ratio_at_most(&label, &ratios, limit));
        }
    }

    Ok(Section {
        title: "Processor time per action".to_owned(),
        how: format!(
            "Closed-loop clients saturate three new local nodes for {:?}. Either {VISITORS} \
             visitors start and leave chats, or {CONVERSATIONS} visitors send messages, which a \
             stream on another node delivers. CPU time is the sum over all nodes, until their \
             indexers have caught up. Each ratio compares two adjacent runs.",
            bench.long_window()
        ),
        tables: vec![table],
        reaches,
        ..Default::default()
    })
}

/// Returns the table's row for an action that consists of `commands` operations.
fn summarize_rounds(name: &str, rounds: &[OperationStats], commands: f64) -> [String; 4] {
    let costs = Vec::from_iter(rounds.iter().map(|stats| stats.busy_us() * commands));
    let rates = Vec::from_iter(rounds.iter().map(|stats| stats.per_second() / commands));
    let failed: u64 = rounds.iter().map(OperationStats::failures).sum();
    [
        name.to_owned(),
        format_rounds(&costs),
        format_rounds(&rates),
        failed.to_string(),
    ]
}

async fn play_chats(bench: &BenchContext) -> anyhow::Result<OperationStats> {
    let cluster = BenchCluster::start_local(bench, 3, &[]).await?;
    cluster.add_agents(1, 3).await?;
    let visitors = BenchVisitor::each(cluster.channels(VISITORS, None).await?, TOPIC_BYTES);

    let stats = cluster
        .run_until_indexed(visitors, bench.long_window())
        .await?;
    cluster.stop().await;
    Ok(stats)
}

async fn play_messages(bench: &BenchContext) -> anyhow::Result<OperationStats> {
    saturate_with_messages(bench, bench.long_window()).await
}
