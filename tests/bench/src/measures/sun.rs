//! A simulated day of the world's visitors, with leadership that follows the sun and leadership
//! that stays. The program `sun` lives through it: its clock and its chance are the simulation's,
//! which a process has throughout or not at all.

use std::collections::BTreeMap;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use meridian_wan_proxy::Geography;
use serde::Deserialize;
use tokio::process::Command;

use crate::measures::Bench;
use crate::measures::planet::{SEATS, limit_ms};
use crate::report::{Curves, Reach, Section, Table, figure};

/// Where leadership stays, if it does.
const STAYS: [Option<&str>; 4] = [None, Some("eu"), Some("us"), Some("ap")];
/// Part of a fixed leader's median that the follower's may take.
const GOAL: f64 = 0.75;

/// How a day was, as `sun` prints it.
#[derive(Clone, Debug, Deserialize)]
struct Lived {
    all: Took,
    hours: Vec<Hour>,
    regions: BTreeMap<String, Took>,
    led: Vec<(f64, String)>,
}

/// An hour of it.
#[derive(Clone, Debug, Deserialize)]
struct Hour {
    all: Took,
    /// Writes by the region in which they began.
    from: BTreeMap<String, usize>,
}

/// How long some writes took.
#[derive(Clone, Debug, Deserialize)]
struct Took {
    writes: usize,
    mean_ms: f64,
    p50_ms: f64,
    p99_ms: f64,
}

/// Lives through a day with each kind of leadership.
///
/// # Errors
/// A day comes to grief.
pub async fn measure(bench: &Bench) -> anyhow::Result<Section> {
    let (chats, hours) = bench.either((3_000, 1), (24_000, 8));
    // None of them hears of the others: their clocks are their own.
    let lived = STAYS.map(|stays| live(bench, chats, hours, stays));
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
    let mean = |value: fn(&Took) -> f64| {
        let sum: f64 = fixed.iter().map(|lived| value(&lived.all)).sum();
        figure(sum / fixed.len() as f64)
    };
    let bound = Bound::of(&follows.hours)?;
    for (name, cells) in [
        (
            "the three that stay, on average",
            [mean(|t| t.p50_ms), mean(|t| t.mean_ms), mean(|t| t.p99_ms)],
        ),
        (
            "what distance leaves to the best there can be",
            [figure(bound.p50_ms), figure(bound.mean_ms), String::new()],
        ),
    ] {
        let empty = table.columns.len() - 1 - cells.len();
        let cells = cells.into_iter().chain(vec![String::new(); empty]);
        table.row([name.to_owned()].into_iter().chain(cells));
    }

    let mut led = Table::new("Where it followed to", &["from the hour", "leads"]);
    for (hour, region) in &follows.led {
        led.row([figure(*hour), region.clone()]);
    }
    // An operator who chooses one place weighs either.
    let least = |value: fn(&Took) -> f64| {
        let least = fixed.iter().map(|lived| &lived.all);
        least.min_by(|a, b| value(a).total_cmp(&value(b)))
    };
    let by = [
        ("median", least(|took| took.p50_ms)),
        ("average", least(|took| took.mean_ms)),
    ];
    let reaches = by.into_iter().filter_map(|(by, best)| {
        let what = format!(
            "half of the writes, leadership following the sun over staying where the {by} is least"
        );
        let ratio = follows.all.p50_ms / best?.p50_ms;
        Some(Reach::ratio_at_most(&what, &[ratio], GOAL))
    });
    Ok(Section {
        how: format!(
            "Then one day is simulated with each kind of leadership, on the same planet, by nodes that run as they ship over a \
             network and a clock that are played: {} writes by {chats} visitors of the demo's world, 2026-11-24, who come as \
             their local hours have it, to a node of their region. The 24 hours are pressed into {hours}, while distances and \
             what leadership waits for keep their lengths, so that it follows later than it would in a real day. What \
             distance leaves is worked out from where the writes of each hour began, with the best leader each hour, once for \
             the median and once for the mean; who knew the day beforehand could do no better.",
            follows.all.writes
        ),
        tables: vec![table, led],
        curves: vec![Curves {
            title: "Half of the writes took no longer, ms".to_owned(),
            across: "hour, UTC".to_owned(),
            log: false,
            lines: half,
        }],
        reaches: reaches.collect(),
        ..Default::default()
    })
}

/// What no leadership can go below, whoever leads in each hour: distance alone, without jitter.
struct Bound {
    p50_ms: f64,
    mean_ms: f64,
}

impl Bound {
    fn of(hours: &[Hour]) -> anyhow::Result<Self> {
        let geography = Geography::default();
        let seat = |region: &str| SEATS.iter().position(|seat| *seat == region);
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

async fn live(bench: &Bench, chats: u32, hours: u32, stays: Option<&str>) -> anyhow::Result<Lived> {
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
            all: Took {
                writes: eu + us + ap,
                mean_ms: 0.0,
                p50_ms: 0.0,
                p99_ms: 0.0,
            },
            from: [("eu", eu), ("us", us), ("ap", ap)]
                .map(|(region, count)| (region.to_owned(), count))
                .into(),
        };
        let bound = Bound::of(&[hour(100, 0, 0), hour(0, 0, 40)]).expect("a bound");
        assert_eq!(bound.p50_ms, 80.0);
        assert_eq!(bound.mean_ms, (100.0 * 80.0 + 40.0 * 150.0) / 140.0);
        let bound = Bound::of(&[hour(10, 0, 10), hour(0, 0, 40)]).expect("a bound");
        assert_eq!(bound.p50_ms, 150.0);
    }
}
