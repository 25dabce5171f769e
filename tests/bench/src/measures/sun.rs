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
const STAYS: [Option<&str>; 4] = [None, Some("eu"), Some("us"), Some("ap")];
/// Part of a fixed leader's median that the follower's may take.
const GOAL: f64 = 0.75;

/// Output of the `sun` program.
#[derive(Clone, Debug, Deserialize)]
struct SunOutput {
    all: SunLatency,
    hours: Vec<Hour>,
    regions: BTreeMap<String, SunLatency>,
    led: Vec<(f64, String)>,
}

/// An hour of it.
#[derive(Clone, Debug, Deserialize)]
struct Hour {
    all: SunLatency,
    /// Writes by the region in which they began.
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
    // None of them hears of the others: their clocks are their own.
    let lived = STAYS.map(|stays| run_simulation(bench, chats, hours, stays));
    let lived = futures::future::try_join_all(lived).await?;
    let (follows, fixed) = lived.split_first().context("no day")?;

    let mut table = Table::new(
        "A day round the world",
        &["leadership", "p50 ms", "mean ms", "p99 ms", "moves"],
    );
    let regions = follows.regions.keys();
    table
        .columns
        .extend(regions.map(|region| format!("p50 ms from {region}")));
    let mut half = Vec::new();
    for (stays, lived) in STAYS.iter().zip(&lived) {
        let all = [lived.all.p50_ms, lived.all.mean_ms, lived.all.p99_ms];
        let moves = lived.led.len().saturating_sub(1);
        let from = lived.regions.values().map(|took| figure(took.p50_ms));
        let cells = all.map(figure).into_iter().chain([moves.to_string()]);
        table.row([called(*stays)].into_iter().chain(cells).chain(from));
        let points = (0..).zip(&lived.hours);
        let points = points.map(|(hour, lived)| (f64::from(hour), lived.all.p50_ms));
        half.push((called(*stays), points.collect()));
    }
    let mean = |value: fn(&SunLatency) -> f64| {
        let sum: f64 = fixed.iter().map(|lived| value(&lived.all)).sum();
        figure(sum / fixed.len() as f64)
    };
    let bound = LatencyBound::of(&follows.hours)?;
    for (name, cells) in [
        (
            "the three that stay, on average",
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

    let mut led = Table::new("Leadership moves", &["from the hour", "leads"]);
    for (hour, region) in &follows.led {
        led.row([figure(*hour), region.clone()]);
    }
    // An operator who chooses one place weighs either.
    let least = |value: fn(&SunLatency) -> f64| {
        let least = fixed.iter().map(|lived| &lived.all);
        least.min_by(|a, b| value(a).total_cmp(&value(b)))
    };
    let by = [
        ("median", least(|took| took.p50_ms)),
        ("average", least(|took| took.mean_ms)),
    ];
    let reaches = by.into_iter().filter_map(|(by, best)| {
        let what = format!(
            "write p50 following the sun, relative to the fixed region with the lowest {by}"
        );
        let ratio = follows.all.p50_ms / best?.p50_ms;
        Some(GoalResult::ratio_at_most(&what, &[ratio], GOAL))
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
            lines: half,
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
        let seat = |region: &str| VOTER_REGIONS.iter().position(|seat| *seat == region);
        let (mut writes, mut sum_ms) = (0, 0.0);
        // Hour by hour, for each leader: how long the writes of each region take, and how many
        // there are.
        let mut choices: Vec<Vec<Vec<(f64, usize)>>> = Vec::new();
        for hour in hours {
            let mut leaders = Vec::new();
            for leader in hour.from.keys() {
                let leader = seat(leader).context("a region of no node")?;
                let mut took = Vec::new();
                for (region, count) in &hour.from {
                    let at = seat(region).context("a region of no node")?;
                    // At the leader itself where it stands, else at any node there.
                    took.push((limit_ms(&geography, leader, at)?, *count));
                }
                leaders.push(took);
            }
            let sums = leaders.iter().map(|took| sum(took));
            sum_ms += sums.fold(f64::INFINITY, f64::min);
            writes += hour.from.values().sum::<usize>();
            choices.push(leaders);
        }
        let mut lengths: Vec<f64> = choices.iter().flatten().flatten().map(|t| t.0).collect();
        lengths.sort_unstable_by(f64::total_cmp);
        let within = |length: f64| -> usize {
            let most = choices.iter().map(|leaders| {
                let within = leaders.iter().map(|took| {
                    let soon = took.iter().filter(|(ms, _)| *ms <= length);
                    soon.map(|(_, count)| count).sum::<usize>()
                });
                within.max().unwrap_or(0)
            });
            most.sum()
        };
        let half = lengths.iter().find(|length| 2 * within(**length) >= writes);
        Ok(Self {
            p50_ms: *half.context("no writes")?,
            mean_ms: sum_ms / writes as f64,
        })
    }
}

fn sum(took: &[(f64, usize)]) -> f64 {
    took.iter().map(|(ms, count)| ms * *count as f64).sum()
}

fn called(stays: Option<&str>) -> String {
    stays.map_or("follows the sun".to_owned(), |region| {
        format!("stays in {region}")
    })
}

async fn run_simulation(
    bench: &BenchContext,
    chats: u32,
    hours: u32,
    stays: Option<&str>,
) -> anyhow::Result<SunOutput> {
    let mut command = Command::new(&bench.sun);
    command
        .args(["--chats", &chats.to_string()])
        .args(["--hours", &hours.to_string()])
        .stdin(Stdio::null())
        .kill_on_drop(true);
    if let Some(region) = stays {
        command.args(["--stays", region]);
    }
    let ended = command.output().await;
    let ended = ended.with_context(|| bench.sun.display().to_string())?;
    ensure!(
        ended.status.success(),
        "a day with leadership that {}: {}",
        called(stays),
        String::from_utf8_lossy(&ended.stderr).trim()
    );
    serde_json::from_slice(&ended.stdout).context("what `sun` printed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_distance_leaves_is_the_best_leader_of_each_hour() {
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
