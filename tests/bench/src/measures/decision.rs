//! Measures the time and instruction count of one routing decision.
//!
//! Each size runs in its own process. Callgrind counts instructions only inside
//! [`apply_measured_commands`]. This needs neither a second build nor `unsafe` client requests.

#[path = "../../../../node/routing/core/benches/support/mod.rs"]
mod support;

use std::hint::black_box;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use clap::Args;
use meridian_core::command::{Command, StampedCommand};
use meridian_core::state::State;
use serde::{Deserialize, Serialize};

use self::support::{CAPACITY, World, chat_id, each};
use crate::measures::BenchContext;
use crate::report::{Curves, GoalResult, Section, Table, figure, median};

/// State sizes, as the number of agents and of chats.
const SIZES: [usize; 3] = [1_000, 10_000, 100_000];
/// Commands sampled per kind.
const SAMPLE: usize = 500;
/// Maximum decision time at the largest size, in µs.
const GOAL_US: f64 = 9.99;
/// Maximum cost at the largest size, relative to the smallest.
const GOAL_GROWTH: f64 = 2.0;

/// Command kinds, in execution order.
const KINDS: [&str; 4] = [
    "a chat arrives and is offered",
    "an offer is accepted",
    "a chat ends",
    "a chat ends and the next is offered",
];

/// Options of the subprocess that measures one size.
#[derive(Args, Debug)]
pub struct Decide {
    /// Number of agents and of chats
    #[arg(long)]
    size: usize,
    /// Skip timing, for instruction counting
    #[arg(long)]
    counted: bool,
}

/// Applies commands. The callgrind flags refer to this function by name.
#[inline(never)]
fn apply_measured_commands(state: &mut State, commands: &[StampedCommand]) {
    for command in commands {
        black_box(state.apply(command));
    }
}

impl Decide {
    /// Applies each kind of command and prints its median time.
    ///
    /// # Errors
    /// A command was rejected.
    pub fn run(&self) -> anyhow::Result<()> {
        let mut times = Vec::new();
        let mut run_commands = |world: &mut World, commands: Vec<Command>| {
            let stamped: Vec<_> = commands.into_iter().map(|c| world.stamped(c)).collect();
            if self.counted {
                apply_measured_commands(&mut world.state, &stamped);
            } else {
                times.push(each(stamped.len(), |n| {
                    apply_measured_commands(&mut world.state, &stamped[n..=n]);
                }));
            }
        };
        let new = self.size..self.size + SAMPLE;
        {
            let mut world = build_busy_state(self.size, 1);
            let all = new.clone().map(|n| World::new_chat(n, 1));
            run_commands(&mut world, all.map(Command::StartChat).collect());
            let all = new.clone().map(|n| world.acceptance(n)).collect();
            run_commands(&mut world, all);
            let all = new.clone().map(|n| world.end(n)).collect();
            run_commands(&mut world, all);
            for n in new.clone() {
                let chat = world.state.chats().get(&chat_id(n));
                let closed = chat.is_some_and(|c| c.is_closed());
                ensure!(closed, "chat {n} was not ended: {chat:?}");
            }
        }
        let mut world = build_busy_state(self.size, CAPACITY);
        for n in self.size..2 * self.size {
            world.chat(n, CAPACITY);
        }
        let offers = world.state.meta().totals.offers;
        let all = (0..SAMPLE).map(|n| world.end(n)).collect();
        run_commands(&mut world, all);
        let offered = world.state.meta().totals.offers - offers;
        ensure!(
            offered == SAMPLE as u64,
            "{offered} of {SAMPLE} were offered"
        );
        println!("{}", serde_json::to_string(&DecisionTimes { us: times })?);
        Ok(())
    }
}

/// Output of the subprocess.
#[derive(Deserialize, Serialize)]
struct DecisionTimes {
    /// Median time per command kind. Empty with `--counted`.
    us: Vec<f64>,
}

/// Builds a state with `size` agents, each with one chat of `weight`.
fn build_busy_state(size: usize, weight: u32) -> World {
    let mut world = World::new(size, 0);
    for n in 0..size {
        world.come(n);
    }
    for n in 0..size {
        world.chat(n, weight);
        let acceptance = world.acceptance(n);
        world.apply(acceptance);
    }
    world
}

/// Measures all sizes.
///
/// # Errors
/// A process fails, or valgrind is missing.
pub async fn measure_decisions(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut times: Vec<Vec<Vec<f64>>> = Vec::new();
    let mut counts = Vec::new();
    // Valgrind is about fifty times slower, so a quick run skips the largest size.
    let counted_sizes = &SIZES[..bench.either(SIZES.len() - 1, SIZES.len())];
    for size in SIZES {
        let mut rounds = Vec::new();
        for _ in 0..bench.rounds() {
            rounds.push(time_decisions(bench, size).await?);
        }
        times.push(rounds);
    }
    for &size in counted_sizes {
        counts.push(count_instructions(bench, size).await?);
    }
    let again = count_instructions(bench, SIZES[0]).await?;
    let differ = counts[0].iter().zip(&again).map(|(a, b)| a.abs_diff(*b));
    let last = SIZES.len() - 1;
    let samples =
        |size: usize, kind: usize| -> Vec<f64> { times[size].iter().map(|r| r[kind]).collect() };

    let mut columns = vec![String::new()];
    columns.extend(SIZES.map(|size| format!("{size}, us")));
    columns.extend(
        counted_sizes
            .iter()
            .map(|size| format!("{size}, instructions")),
    );
    let mut table = Table {
        columns,
        ..Default::default()
    };
    let mut reaches = Vec::new();
    let mut lines = Vec::new();
    for (kind, name) in KINDS.iter().enumerate() {
        let us: Vec<f64> = (0..=last)
            .map(|size| median(&samples(size, kind)))
            .collect();
        let each: Vec<u64> = counts.iter().map(|c| c[kind] / SAMPLE as u64).collect();
        let cells = us.iter().map(|us| figure(*us));
        let row = cells.chain(each.iter().map(u64::to_string));
        table.row(std::iter::once((*name).to_owned()).chain(row));
        let ratios: Vec<f64> = samples(last, kind)
            .iter()
            .zip(samples(0, kind))
            .map(|(many, few)| many / few)
            .collect();
        let (few, many) = (SIZES[0], SIZES[last]);
        let label = format!("{name}: p50, {many} agents and chats");
        reaches.push(GoalResult::from_rounds(
            &label,
            &samples(last, kind),
            "us",
            GOAL_US,
            false,
        ));
        let label = format!("{name}: time with {many} relative to {few}");
        reaches.push(GoalResult::ratio_at_most(&label, &ratios, GOAL_GROWTH));
        let most = counted_sizes.len() - 1;
        let label = format!(
            "{name}: instructions with {} relative to {few}",
            SIZES[most]
        );
        let ratio = counts[most][kind] as f64 / counts[0][kind] as f64;
        reaches.push(GoalResult::ratio_at_most(&label, &[ratio], GOAL_GROWTH));
        let points = SIZES.iter().zip(us).map(|(size, us)| (*size as f64, us));
        lines.push(((*name).to_owned(), points.collect()));
    }
    reaches.push(GoalResult::from_rounds(
        "instruction count difference between two runs",
        &[differ.sum::<u64>() as f64],
        "instructions",
        0.0,
        false,
    ));
    Ok(Section {
        title: "Routing decision cost".to_owned(),
        how: format!(
            "Cost of one command in the routing core, without network, log or disk. Each agent \
             has one chat. For the last kind, all agents are at capacity and equally many chats \
             wait. Times are the median of {SAMPLE} commands, then of {} rounds, in the same \
             build as the other benchmarks. Instructions are valgrind's mean count for the same \
             commands and depend only on the build.",
            bench.rounds()
        ),
        tables: vec![table],
        curves: vec![Curves {
            title: "Decision time p50, us".to_owned(),
            across: "number of agents and of chats".to_owned(),
            lines,
        }],
        reaches,
        ..Default::default()
    })
}

/// Returns the median time per command kind, in µs.
async fn time_decisions(bench: &BenchContext, size: usize) -> anyhow::Result<Vec<f64>> {
    let mut command = tokio::process::Command::new(&bench.own);
    command.args(["decide", "--size", &size.to_string()]);
    let out = run_subprocess(command).await?;
    let times: DecisionTimes =
        serde_json::from_slice(&out.stdout).context("invalid subprocess output")?;
    ensure!(
        times.us.len() == KINDS.len(),
        "incomplete subprocess output"
    );
    Ok(times.us)
}

/// Returns the total instruction count per command kind.
async fn count_instructions(bench: &BenchContext, size: usize) -> anyhow::Result<Vec<u64>> {
    let dir = bench.temp_dir()?;
    let file = dir.path().join("counts");
    let mut command = callgrind();
    command
        .args([
            "--collect-atstart=no",
            "--toggle-collect=*::apply_measured_commands",
            "--dump-after=*::apply_measured_commands",
        ])
        .arg(format!("--callgrind-out-file={}", file.display()))
        .arg(&bench.own)
        .args(["decide", "--counted", "--size", &size.to_string()]);
    run_subprocess(command).await?;
    // Callgrind writes one file per call of the measured function, numbered from 1.
    let counts = (1..=KINDS.len()).map(|n| read_total(&file.with_extension(n.to_string())));
    counts.collect()
}

fn read_total(path: &Path) -> anyhow::Result<u64> {
    let name = || path.display().to_string();
    let text = std::fs::read_to_string(path).with_context(name)?;
    let total = text.lines().find_map(|l| l.strip_prefix("totals:"));
    let total = total.and_then(|t| t.trim().parse().ok()).unwrap_or(0);
    ensure!(total > 0, "{}: no instructions counted", name());
    Ok(total)
}

/// Builds a callgrind command with a clean environment, for reproducible counts.
fn callgrind() -> tokio::process::Command {
    let mut command = tokio::process::Command::new("valgrind");
    command.env_clear();
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.arg("--tool=callgrind");
    command
}

/// Runs a benchmark subprocess to completion.
///
/// # Errors
/// The process fails to start or exits with an error.
async fn run_subprocess(
    mut command: tokio::process::Command,
) -> anyhow::Result<std::process::Output> {
    let name = command.as_std().get_program().display().to_string();
    let out = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let out = out.await.with_context(|| format!("{name} (installed?)"))?;
    let message = String::from_utf8_lossy(&out.stderr);
    ensure!(out.status.success(), "{name}: {}: {message}", out.status);
    Ok(out)
}
