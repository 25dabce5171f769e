//! What one decision of the routing core costs: time, and instructions, which repeat exactly.
//!
//! A process a size builds the world and carries the commands out. For the time it looks at the
//! clock around each; for the instructions the same program runs under callgrind, which counts
//! while [`carry_out`] runs and at no other time. So the very build that everything else is
//! measured with is counted, with no second build of the core and no crate for it, and what needs
//! `unsafe` (to tell valgrind from within when to count) is left to a flag of valgrind's.

#[path = "../../../../node/routing/benches/support/mod.rs"]
pub mod support;

use std::hint::black_box;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use clap::Args;
use meridian_routing::command::{Command, StampedCommand};
use meridian_routing::state::State;
use serde::{Deserialize, Serialize};

use self::support::{CAPACITY, World, chat_id, each};
use crate::measures::Bench;
use crate::report::{Curves, Reach, Section, Table, figure, median};

/// Agents, and as many chats.
const SIZES: [usize; 3] = [1_000, 10_000, 100_000];
/// So many commands of each kind.
const SAMPLE: usize = 500;
/// A single digit, in µs, at the largest size.
const GOAL_US: f64 = 9.99;
/// Times as much at the largest size as at the smallest.
const GOAL_GROWTH: f64 = 2.0;

/// What is carried out, in this order.
const KINDS: [&str; 4] = [
    "a chat arrives and is offered",
    "its offer is accepted",
    "it ends",
    "it ends, and the next in line is offered",
];

/// One size, in a process of its own.
#[derive(Args, Debug)]
pub struct Decide {
    /// So many agents, and as many chats
    #[arg(long)]
    size: usize,
    /// Looks at no clock
    #[arg(long)]
    counted: bool,
}

/// Carries commands out. Instructions are counted while this runs.
#[inline(never)]
fn carry_out(state: &mut State, commands: &[StampedCommand]) {
    for command in commands {
        black_box(state.apply(command));
    }
}

impl Decide {
    /// Carries out all kinds and prints the median time of each.
    ///
    /// # Errors
    /// A command was refused.
    pub fn run(&self) -> anyhow::Result<()> {
        let mut took = Vec::new();
        let mut carry = |world: &mut World, commands: Vec<Command>| {
            let stamped: Vec<_> = commands.into_iter().map(|c| world.stamped(c)).collect();
            if self.counted {
                carry_out(&mut world.state, &stamped);
            } else {
                took.push(each(stamped.len(), |n| {
                    carry_out(&mut world.state, &stamped[n..=n]);
                }));
            }
        };
        let new = self.size..self.size + SAMPLE;
        {
            let mut world = at_work(self.size, 1);
            let all = new.clone().map(|n| World::new_chat(n, 1));
            carry(&mut world, all.map(Command::StartChat).collect());
            let all = new.clone().map(|n| world.acceptance(n)).collect();
            carry(&mut world, all);
            let all = new.clone().map(|n| world.end(n)).collect();
            carry(&mut world, all);
            for n in new.clone() {
                let chat = world.state.chats().get(&chat_id(n));
                let closed = chat.is_some_and(|c| c.is_closed());
                ensure!(closed, "chat {n} was not ended: {chat:?}");
            }
        }
        let mut world = at_work(self.size, CAPACITY);
        for n in self.size..2 * self.size {
            world.chat(n, CAPACITY);
        }
        let offers = world.state.meta().totals.offers;
        let all = (0..SAMPLE).map(|n| world.end(n)).collect();
        carry(&mut world, all);
        let offered = world.state.meta().totals.offers - offers;
        ensure!(
            offered == SAMPLE as u64,
            "{offered} of {SAMPLE} were offered"
        );
        println!("{}", serde_json::to_string(&Took { us: took })?);
        Ok(())
    }
}

/// What a process tells.
#[derive(Deserialize, Serialize)]
struct Took {
    /// The median of each kind; empty where no clock was looked at.
    us: Vec<f64>,
}

/// So many agents, each of whom has a chat of this weight.
fn at_work(size: usize, weight: u32) -> World {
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
pub async fn measure(bench: &Bench) -> anyhow::Result<Section> {
    let mut took: Vec<Vec<Vec<f64>>> = Vec::new();
    let mut counts = Vec::new();
    // Valgrind takes fifty times as long: a quick run leaves the largest world out.
    let counted_sizes = &SIZES[..bench.either(SIZES.len() - 1, SIZES.len())];
    for size in SIZES {
        let mut rounds = Vec::new();
        for _ in 0..bench.rounds() {
            rounds.push(timed(bench, size).await?);
        }
        took.push(rounds);
    }
    for &size in counted_sizes {
        counts.push(counted(bench, size).await?);
    }
    let again = counted(bench, SIZES[0]).await?;
    let differ = counts[0].iter().zip(&again).map(|(a, b)| a.abs_diff(*b));
    let last = SIZES.len() - 1;
    let of =
        |size: usize, kind: usize| -> Vec<f64> { took[size].iter().map(|r| r[kind]).collect() };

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
        let us: Vec<f64> = (0..=last).map(|size| median(&of(size, kind))).collect();
        let each: Vec<u64> = counts.iter().map(|c| c[kind] / SAMPLE as u64).collect();
        let cells = us.iter().map(|us| figure(*us));
        let row = cells.chain(each.iter().map(u64::to_string));
        table.row(std::iter::once((*name).to_owned()).chain(row));
        let ratios: Vec<f64> = of(last, kind)
            .iter()
            .zip(of(0, kind))
            .map(|(many, few)| many / few)
            .collect();
        let (few, many) = (SIZES[0], SIZES[last]);
        let what = format!("{name}: half took no longer, {many} agents and chats");
        reaches.push(Reach::of(&what, &of(last, kind), "us", GOAL_US, false));
        let what = format!("{name}: time with {many} over {few}");
        reaches.push(Reach::ratio_at_most(&what, &ratios, GOAL_GROWTH));
        let most = counted_sizes.len() - 1;
        let what = format!("{name}: instructions with {} over {few}", SIZES[most]);
        let ratio = counts[most][kind] as f64 / counts[0][kind] as f64;
        reaches.push(Reach::ratio_at_most(&what, &[ratio], GOAL_GROWTH));
        let points = SIZES.iter().zip(us).map(|(size, us)| (*size as f64, us));
        lines.push(((*name).to_owned(), points.collect()));
    }
    reaches.push(Reach::of(
        "difference of two counts of instructions",
        &[differ.sum::<u64>() as f64],
        "instructions",
        0.0,
        false,
    ));
    Ok(Section {
        title: "One decision".to_owned(),
        how: format!(
            "What the routing core takes for one command, with nothing around it: no network, no log, no disk. As many chats \
             are in agents' hands as there are agents; for the last kind, everybody's hands are full and as many chats wait. \
             The middle of {SAMPLE} commands each, in the build that all else is measured with; {} rounds of the time, of \
             which the middle is told. Instructions are valgrind's count, the mean of the same commands; they depend on the \
             build alone.",
            bench.rounds()
        ),
        tables: vec![table],
        curves: vec![Curves {
            title: "Half of the decisions took no longer, us".to_owned(),
            across: "agents, and as many chats".to_owned(),
            log: false,
            lines,
        }],
        reaches,
        ..Default::default()
    })
}

/// The median time of each kind, in µs.
async fn timed(bench: &Bench, size: usize) -> anyhow::Result<Vec<f64>> {
    let mut command = tokio::process::Command::new(&bench.own);
    command.args(["decide", "--size", &size.to_string()]);
    let out = run(command).await?;
    let took: Took = serde_json::from_slice(&out.stdout).context("what it printed")?;
    ensure!(took.us.len() == KINDS.len(), "it left something out");
    Ok(took.us)
}

/// Instructions of all commands of each kind.
async fn counted(bench: &Bench, size: usize) -> anyhow::Result<Vec<u64>> {
    let dir = bench.ground()?;
    let file = dir.path().join("counts");
    let mut command = valgrind("callgrind");
    command
        .args([
            "--collect-atstart=no",
            "--toggle-collect=*::carry_out",
            "--dump-after=*::carry_out",
        ])
        .arg(format!("--callgrind-out-file={}", file.display()))
        .arg(&bench.own)
        .args(["decide", "--counted", "--size", &size.to_string()]);
    run(command).await?;
    // A file each time that it was left, numbered from 1.
    let counts = (1..=KINDS.len()).map(|n| total(&file.with_extension(n.to_string())));
    counts.collect()
}

fn total(path: &Path) -> anyhow::Result<u64> {
    let name = || path.display().to_string();
    let text = std::fs::read_to_string(path).with_context(name)?;
    let total = text.lines().find_map(|l| l.strip_prefix("totals:"));
    let total = total.and_then(|t| t.trim().parse().ok()).unwrap_or(0);
    ensure!(total > 0, "{}: nothing was counted", name());
    Ok(total)
}

/// This tool of valgrind's. Nothing of the environment is handed on, so that the same is run
/// everywhere.
pub fn valgrind(tool: &str) -> tokio::process::Command {
    let mut command = tokio::process::Command::new("valgrind");
    command.env_clear();
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.arg(format!("--tool={tool}"));
    command
}

/// Runs a process of a measure to its end.
///
/// # Errors
/// It cannot be started, or fails.
pub async fn run(mut command: tokio::process::Command) -> anyhow::Result<std::process::Output> {
    let name = command.as_std().get_program().display().to_string();
    let out = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let out = out.await.with_context(|| format!("{name} (installed?)"))?;
    let said = String::from_utf8_lossy(&out.stderr);
    ensure!(out.status.success(), "{name}: {}: {said}", out.status);
    Ok(out)
}
