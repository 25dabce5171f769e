//! Measures the processor time of a chat and a message, and compares it with another build's.

use super::chats::saturate_cluster;
use super::durable::ratios;
use super::messages::{CONVERSATIONS, send_only_messages};
use super::visitor::{BenchVisitor, TOPIC_BYTES};
use crate::builds::alternate_builds;
use crate::clients::OperationStats;
use crate::cluster::BenchCluster;
use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, format_rounds};

/// Visitors that start and leave chats at once.
const VISITORS: usize = 256;
/// Messages per second of the calm load. Few of them share a batch.
const CALM_RATE: u32 = 200;
/// Maximum processor time of each action, relative to the other build. More fails the run.
const GOAL: f64 = 1.25;

/// Plays each load on new clusters.
///
/// # Errors
/// A cluster does not start, a client fails, or an indexer does not catch up.
pub async fn measure_cost(bench: &BenchContext) -> anyhow::Result<Section> {
    let left_chats = alternate_builds(bench, play_left_chats).await?;
    let whole_chats = alternate_builds(bench, play_whole_chats).await?;
    let messages = alternate_builds(bench, play_messages).await?;
    let calm_messages = alternate_builds(bench, play_calm_messages).await?;

    let mut columns = vec!["", "CPU us", "per second", "failed"];
    if bench.before.is_some() {
        columns.extend(["CPU us before", "per second before", "failed before"]);
    }
    let mut table = Table::new("", &columns);
    let mut reaches = Vec::new();
    for (action, rounds, operations) in [
        ("start + leave", left_chats, 2.0),
        ("whole chat", whole_chats, 1.0),
        ("message", messages, 1.0),
        ("message in a calm cluster", calm_messages, 1.0),
    ] {
        let mut row = vec![action.to_owned()];
        row.extend(summarize_rounds(&rounds.own, operations));
        if bench.before.is_some() {
            row.extend(summarize_rounds(&rounds.before, operations));
            let ratios = ratios(&rounds.own, &rounds.before, OperationStats::busy_us);
            let label = format!("CPU time per {action}, relative to before");
            reaches.push(GoalResult::ratio_at_most(&label, &ratios, GOAL));
        }
        table.row(row);
    }

    // One short round is too noisy to judge.
    let failed = if bench.quick {
        Vec::new()
    } else {
        list_excesses(&reaches)
    };

    Ok(Section {
        title: "Processor time per action".to_owned(),
        how: format!(
            "Closed-loop clients saturate three new local nodes for {:?}. {VISITORS} visitors \
             start and leave chats. Or agents accept and end whole chats. Or {CONVERSATIONS} \
             visitors send messages, which a stream on another node delivers. The calm cluster \
             gets only {CALM_RATE} messages a second. CPU time is the sum over all nodes, until \
             their indexers have caught up. Each ratio compares two adjacent runs.",
            bench.long_window()
        ),
        tables: vec![table],
        failed,
        reaches,
        ..Default::default()
    })
}

/// Returns an error for each ratio that is above its goal, or that could not be measured.
fn list_excesses(ratios: &[GoalResult]) -> Vec<String> {
    ratios
        .iter()
        .filter(|ratio| !ratio.reached() || ratio.measured <= 0.0)
        .map(|ratio| format!("{} is {}", ratio.what, ratio.format_result()))
        .collect()
}

/// Returns one build's cells for an action that consists of this many operations.
fn summarize_rounds(rounds: &[OperationStats], operations: f64) -> [String; 3] {
    let costs = Vec::from_iter(rounds.iter().map(|stats| stats.busy_us() * operations));
    let rates = Vec::from_iter(rounds.iter().map(|stats| stats.per_second() / operations));
    let failed: u64 = rounds.iter().map(OperationStats::failures).sum();
    [
        format_rounds(&costs),
        format_rounds(&rates),
        failed.to_string(),
    ]
}

async fn play_left_chats(bench: &BenchContext) -> anyhow::Result<OperationStats> {
    let cluster = BenchCluster::start_local(bench, 3, &[]).await?;
    cluster.add_agents(1, 3).await?;
    let visitors = BenchVisitor::each(cluster.channels(VISITORS, None).await?, TOPIC_BYTES);

    let stats = cluster
        .run_until_indexed(visitors, bench.long_window())
        .await?;
    cluster.stop().await;
    Ok(stats)
}

async fn play_whole_chats(bench: &BenchContext) -> anyhow::Result<OperationStats> {
    saturate_cluster(bench, bench.long_window()).await
}

async fn play_messages(bench: &BenchContext) -> anyhow::Result<OperationStats> {
    send_only_messages(bench, bench.long_window(), None).await
}

async fn play_calm_messages(bench: &BenchContext) -> anyhow::Result<OperationStats> {
    send_only_messages(bench, bench.long_window(), Some(CALM_RATE)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_median_above_the_goal_or_a_missing_one_fails() {
        let count_errors =
            |rounds: &[f64]| list_excesses(&[GoalResult::ratio_at_most("", rounds, GOAL)]).len();

        assert_eq!(count_errors(&[0.9, GOAL, 2.0]), 0);
        assert_eq!(count_errors(&[0.9, 1.3, 1.3]), 1);
        assert_eq!(count_errors(&[f64::NAN]), 1);
        assert_eq!(count_errors(&[]), 1);
    }
}
