//! Measures the core's memory per agent and per chat, relative to an empty state.
//!
//! DHAT counts live allocations at exit exactly. Resident memory, measured without valgrind,
//! includes allocator overhead.

use anyhow::Context as _;
use clap::Args;
use meridian_routing::command::Command;

use super::FootprintResult;
use crate::machine::resident_mib;
use crate::measures::BenchContext;
use crate::measures::decision::support::World;
use crate::measures::decision::{run_subprocess, valgrind};
use crate::measures::visitor::TOPIC_BYTES;
use crate::report::{GoalResult, Table, figure};

/// Method description for the report.
pub const HOW: &str = "In the core: a world with many agents at work, or many chats that wait, less an empty world, as \
    allocated (counted by valgrind) and as resident memory; a chat has a first message of 100 bytes, and the answer to its \
    request is remembered.";
/// At most, in bytes.
const GOAL: f64 = 1_024.0;

/// A world that is built and left standing.
#[derive(Args, Clone, Copy, Debug)]
pub struct Hold {
    /// Number of available agents
    #[arg(long)]
    agents: usize,
    /// Number of waiting chats
    #[arg(long)]
    waiting: usize,
}

impl Hold {
    /// Builds it, and prints how much memory this process has by then, in bytes.
    ///
    /// # Errors
    /// The system does not tell.
    pub fn run(self) -> anyhow::Result<()> {
        let mut world = World::new(self.agents, 0);
        for n in 0..self.agents {
            world.come(n);
        }
        for n in 0..self.waiting {
            let mut new = World::new_chat(n, 1);
            new.topic = "x".repeat(TOPIC_BYTES);
            let mut ask = world.stamped(Command::StartChat(new));
            ask.request_id = format!("visitor{n}-1");
            let taken = world.state.apply(&ask).result;
            anyhow::ensure!(taken.is_ok(), "chat {n} was not taken: {taken:?}");
        }
        println!("{}", resident_mib(std::process::id())? * 1_048_576.0);
        // Leak the state, so that DHAT counts it at exit.
        std::mem::forget(world);
        Ok(())
    }

    fn arguments(self) -> [String; 5] {
        let (agents, waiting) = (self.agents.to_string(), self.waiting.to_string());
        ["hold", "--agents", &agents, "--waiting", &waiting].map(str::to_owned)
    }

    async fn resident(self, bench: &BenchContext) -> anyhow::Result<f64> {
        let mut command = tokio::process::Command::new(&bench.own);
        command.args(self.arguments());
        let out = run_subprocess(command).await?;
        let printed = String::from_utf8_lossy(&out.stdout);
        printed.trim().parse().context("what it printed")
    }

    /// Bytes and blocks.
    async fn allocated(self, bench: &BenchContext) -> anyhow::Result<(f64, f64)> {
        let dir = bench.temp_dir()?;
        let mut command = valgrind("dhat");
        command
            .arg(format!(
                "--dhat-out-file={}",
                dir.path().join("dhat").display()
            ))
            .arg(&bench.own)
            .args(self.arguments());
        let out = run_subprocess(command).await?;
        let said = String::from_utf8_lossy(&out.stderr);
        at_end(&said).with_context(|| format!("no line `At t-end` in: {said}"))
    }
}

/// Bytes and blocks in such a line: `==7== At t-end:   1,234 bytes in 5 blocks`.
fn at_end(said: &str) -> Option<(f64, f64)> {
    let line = said.lines().find_map(|l| l.split_once("At t-end:"))?.1;
    let (bytes, blocks) = line.split_once(" bytes in ")?;
    let number = |text: &str| text.replace(',', "").trim().parse::<f64>().ok();
    Some((number(bytes)?, number(blocks.split(" block").next()?)?))
}

/// Measures both.
pub async fn measure_core_memory(bench: &BenchContext) -> anyhow::Result<FootprintResult> {
    let many = bench.either(2_000, 20_000);
    let none = Hold {
        agents: 0,
        waiting: 0,
    };
    let (bytes, blocks) = none.allocated(bench).await?;
    let resident = none.resident(bench).await?;
    let title = format!("Core memory per item, with {many} items, bytes");
    let columns = ["", "allocated", "allocations", "resident"];
    let mut table = Table::new(&title, &columns);
    let mut reaches = Vec::new();
    for (what, world) in [
        (
            "an agent at work",
            Hold {
                agents: many,
                ..none
            },
        ),
        (
            "a waiting chat",
            Hold {
                waiting: many,
                ..none
            },
        ),
    ] {
        let each = |with: f64, without: f64| (with - without) / many as f64;
        let allocated = world.allocated(bench).await?;
        let held = each(allocated.0, bytes);
        table.row([
            what.to_owned(),
            figure(held),
            figure(each(allocated.1, blocks)),
            figure(each(world.resident(bench).await?, resident)),
        ]);
        let what = format!("allocated in the core for {what}");
        reaches.push(GoalResult::from_rounds(
            &what,
            &[held],
            "bytes",
            GOAL,
            false,
        ));
    }
    Ok((table, reaches))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_allocated_at_the_end_is_read() {
        let said =
            "==7== Total:     9,001 bytes in 20 blocks\n==7== At t-end:  1,234 bytes in 5 blocks\n";
        assert_eq!(at_end(said), Some((1_234.0, 5.0)));
        assert_eq!(at_end("nothing"), None);
    }
}
