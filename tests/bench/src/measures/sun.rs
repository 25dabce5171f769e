//! Compares follow-the-sun with fixed leadership over 24 simulated hours.
//!
//! The separate `sun` program runs the simulation, because simulated time and randomness are
//! process-wide.

use std::collections::BTreeMap;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use meridian_wan_proxy::Geography;
use serde::Deserialize;
use tokio::process::Command;

use crate::measures::BenchContext;
use crate::measures::planet::{VOTER_REGIONS, limit_ms};
use crate::report::{Curves, GoalResult, Section, Table, figure};

/// Fixed leader regions. `None` follows the sun.
const FIXED_REGIONS: [Option<&str>; 4] = [None, Some("eu"), Some("us"), Some("ap")];
/// Maximum median latency when following the sun, relative to a fixed leader.
const GOAL: f64 = 0.75;

/// Output of the `sun` program.
#[derive(Clone, Debug, Deserialize)]
struct SunOutput {
    all: SunLatency,
    hours: Vec<Hour>,
    regions: BTreeMap<String, SunLatency>,
    led: Vec<(f64, String)>,
}

/// Results of one simulated hour.
#[derive(Clone, Debug, Deserialize)]
struct Hour {
    all: SunLatency,
    /// Write counts by region of origin.
    from: BTreeMap<String, usize>,
}

/// Latency summary of a set of writes.
#[derive(Clone, Debug, Deserialize)]
struct SunLatency {
    writes: usize,
    mean_ms: f64,
    p50_ms: f64,
    p99_ms: f64,
}

/// Simulates each leadership policy.
///
/// # Errors
/// A simulation run fails.
pub async fn compare_leadership(bench: &BenchContext) -> anyhow::Result<Section> {
    let (chats, hours) = bench.either((3_000, 1), (24_000, 8));
    // Each simulation has its own clock, so parallel runs do not affect each other.
    let simulated =
        FIXED_REGIONS.map(|fixed_region| run_simulation(bench, chats, hours, fixed_region));
    let simulated = futures::future::try_join_all(simulated).await?;
    let (follows, fixed) = simulated.split_first().context("no simulation results")?;

    let mut table = Table::new(
        "Write latency over 24 hours",
        &["leadership", "p50 ms", "mean ms", "p99 ms", "moves"],
    );
    let regions = follows.regions.keys();
    table
        .columns
        .extend(regions.map(|region| format!("p50 ms from {region}")));
    let mut p50 = Vec::new();
    for (fixed_region, simulated) in FIXED_REGIONS.iter().zip(&simulated) {
        let all = [
            simulated.all.p50_ms,
            simulated.all.mean_ms,
            simulated.all.p99_ms,
        ];
        let moves = simulated.led.len().saturating_sub(1);
        let from = simulated
            .regions
            .values()
            .map(|latency| figure(latency.p50_ms));
        let cells = all.map(figure).into_iter().chain([moves.to_string()]);
        table.row(
            [policy_name(*fixed_region)]
                .into_iter()
                .chain(cells)
                .chain(from),
        );
        let points = (0..).zip(&simulated.hours);
        let points = points.map(|(hour, simulated)| (f64::from(hour), simulated.all.p50_ms));
        p50.push((policy_name(*fixed_region), points.collect()));
    }
    let mean = |value: fn(&SunLatency) -> f64| {
        let sum: f64 = fixed.iter().map(|simulated| value(&simulated.all)).sum();
        figure(sum / fixed.len() as f64)
    };
    let bound = LatencyBound::of(&follows.hours)?;
    for (name, cells) in [
        (
            "mean of the three fixed regions",
            [mean(|t| t.p50_ms), mean(|t| t.mean_ms), mean(|t| t.p99_ms)],
        ),
        (
            "lower bound from distance",
            [figure(bound.p50_ms), figure(bound.mean_ms), String::new()],
        ),
    ] {
        let empty = table.columns.len() - 1 - cells.len();
        let cells = cells.into_iter().chain(vec![String::new(); empty]);
        table.row([name.to_owned()].into_iter().chain(cells));
    }

    let mut led = Table::new("Leadership moves", &["from hour", "leader"]);
    for (hour, region) in &follows.led {
        led.row([figure(*hour), region.clone()]);
    }
    // An operator may choose the fixed region by median or by mean latency.
    let least = |value: fn(&SunLatency) -> f64| {
        let least = fixed.iter().map(|simulated| &simulated.all);
        least.min_by(|a, b| value(a).total_cmp(&value(b)))
    };
    let by = [
        ("median", least(|latency| latency.p50_ms)),
        ("average", least(|latency| latency.mean_ms)),
    ];
    let reaches = by.into_iter().filter_map(|(by, best)| {
        let label = format!(
            "write p50 following the sun, relative to the fixed region with the lowest {by}"
        );
        let ratio = follows.all.p50_ms / best?.p50_ms;
        Some(GoalResult::ratio_at_most(&label, &[ratio], GOAL))
    });
    Ok(Section {
        how: format!(
            "Each leadership policy is then simulated with production nodes in the same regions: \
             {} writes by {chats} demo visitors on 2026-11-24. Visitors arrive by local time at a \
             node in their region. The 24 hours are compressed into {hours}, but network and \
             leadership delays are not, so leadership lags more than in reality. The lower bound \
             picks the best leader for each hour with hindsight, separately for median and mean.",
            follows.all.writes
        ),
        tables: vec![table, led],
        curves: vec![Curves {
            title: "Write latency p50, ms".to_owned(),
            across: "hour, UTC".to_owned(),
            log: false,
            lines: p50,
        }],
        reaches: reaches.collect(),
        ..Default::default()
    })
}

/// Lower bound on latency with the best leader in each hour, without jitter.
struct LatencyBound {
    p50_ms: f64,
    mean_ms: f64,
}

impl LatencyBound {
    fn of(hours: &[Hour]) -> anyhow::Result<Self> {
        let geography = Geography::default();
        let voter = |region: &str| VOTER_REGIONS.iter().position(|voter| *voter == region);
        let (mut writes, mut sum_ms) = (0, 0.0);
        // Latency and count of each region's writes, indexed by hour and candidate leader.
        let mut choices: Vec<Vec<Vec<(f64, usize)>>> = Vec::new();
        for hour in hours {
            let mut leaders = Vec::new();
            for leader in hour.from.keys() {
                let leader = voter(leader).context("the region has no node")?;
                let mut latency = Vec::new();
                for (region, count) in &hour.from {
                    let at = voter(region).context("the region has no node")?;
                    // Clients in the leader's region use the leader. Others use any local node.
                    latency.push((limit_ms(&geography, leader, at)?, *count));
                }
                leaders.push(latency);
            }
            let sums = leaders.iter().map(|latency| sum(latency));
            sum_ms += sums.fold(f64::INFINITY, f64::min);
            writes += hour.from.values().sum::<usize>();
            choices.push(leaders);
        }
        let mut thresholds: Vec<f64> = choices.iter().flatten().flatten().map(|t| t.0).collect();
        thresholds.sort_unstable_by(f64::total_cmp);
        let within = |threshold: f64| -> usize {
            let most = choices.iter().map(|leaders| {
                let within = leaders.iter().map(|latency| {
                    let fast = latency.iter().filter(|(ms, _)| *ms <= threshold);
                    fast.map(|(_, count)| count).sum::<usize>()
                });
                within.max().unwrap_or(0)
            });
            most.sum()
        };
        let p50 = thresholds
            .iter()
            .find(|threshold| 2 * within(**threshold) >= writes);
        Ok(Self {
            p50_ms: *p50.context("no writes")?,
            mean_ms: sum_ms / writes as f64,
        })
    }
}

fn sum(latency: &[(f64, usize)]) -> f64 {
    latency.iter().map(|(ms, count)| ms * *count as f64).sum()
}

fn policy_name(fixed_region: Option<&str>) -> String {
    fixed_region.map_or("follows the sun".to_owned(), |region| {
        format!("stays in {region}")
    })
}

async fn run_simulation(
    bench: &BenchContext,
    chats: u32,
    hours: u32,
    fixed_region: Option<&str>,
) -> anyhow::Result<SunOutput> {
    let mut command = Command::new(&bench.sun);
    command
        .args(["--chats", &chats.to_string()])
        .args(["--hours", &hours.to_string()])
        .stdin(Stdio::null())
        .kill_on_drop(true);
    if let Some(region) = fixed_region {
        command.args(["--stays", region]);
    }
    let result = command.output().await;
    let result = result.with_context(|| bench.sun.display().to_string())?;
    ensure!(
        result.status.success(),
        "simulation failed (leader {}): {}",
        policy_name(fixed_region),
        String::from_utf8_lossy(&result.stderr).trim()
    );
    serde_json::from_slice(&result.stdout).context("invalid output from `sun`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lower_bound_uses_the_best_leader_of_each_hour() {
        let hour = |eu, us, ap| Hour {
            all: SunLatency {
                writes: eu + us + ap,
                mean_ms: 0.0,
                p50_ms: 0.0,
                p99_ms: 0.0,
            },
            from: [("eu", eu), ("us", us), ("ap", ap)]
                .map(|(region, count)| (region.to_owned(), count))
                .into(),
        };
        let bound = LatencyBound::of(&[hour(100, 0, 0), hour(0, 0, 40)]).expect("a bound");
        assert_eq!(bound.p50_ms, 80.0);
        assert_eq!(bound.mean_ms, (100.0 * 80.0 + 40.0 * 150.0) / 140.0);
        let bound = LatencyBound::of(&[hour(10, 0, 10), hour(0, 0, 40)]).expect("a bound");
        assert_eq!(bound.p50_ms, 150.0);
    }
}
