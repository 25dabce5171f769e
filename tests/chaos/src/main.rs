//! `chaos`: injects faults into five real nodes in three regions while a workload runs.
//!
//! Each node has its own network and disk. Every response is checked against the committed log.

mod artifacts;
mod availability;
mod fault;
mod load;
mod minority;
mod nemesis;
mod packets;
mod partitions;
mod process;
mod recovery;
mod report;
mod rounds;
mod sandbox;
mod sessions;
mod trace_reader;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, ensure};
use clap::{Parser, ValueEnum as _};
use meridian_workload::trace::Trace;
use tokio::signal::unix::{SignalKind, signal};

use crate::fault::ChaosFault;
use crate::report::ChaosReport;
use crate::rounds::ChaosPlan;
use crate::sandbox::SandboxKind;

/// Inject faults into a real cluster and print a report.
#[derive(Debug, Parser)]
#[command(name = "chaos")]
struct ChaosOptions {
    /// Number of rounds; each injects and heals one fault
    #[arg(long, default_value_t = 500)]
    rounds: u32,
    /// Seed for the choice and timing of faults [default: random]
    #[arg(long)]
    seed: Option<u64>,
    /// Faults to inject [default: all]
    #[arg(long, value_delimiter = ',')]
    faults: Option<Vec<ChaosFault>>,
    /// Faults to leave out
    #[arg(long, value_delimiter = ',')]
    except: Vec<ChaosFault>,
    /// Path of the node binary [default: next to this program]
    #[arg(long)]
    node: Option<PathBuf>,
    /// Print events
    #[arg(long)]
    trace: bool,
    /// Keep the nodes' logs and apply traces in this new directory
    #[arg(long)]
    keep: Option<PathBuf>,
    /// Also write the report to SEED.json in this directory; on failure, save the trace and log
    /// tails in SEED/
    #[arg(long)]
    out: Option<PathBuf>,
}

fn main() -> ExitCode {
    let options = ChaosOptions::parse();
    let seed = options.seed.unwrap_or_else(|| rand::random::<u64>() >> 32);
    match sandbox::enter_namespaces().and_then(|sandbox| run_chaos(sandbox, seed, &options)) {
        Ok(report) => {
            let json = serde_json::json!(report);
            println!("{json}");
            let unwritten = options
                .out
                .and_then(|dir| write_report(&dir, seed, &json).err());
            let unwritten = unwritten.map(|error| format!("{error:#}"));
            let Some(violation) = report.violation.or(unwritten) else {
                return ExitCode::SUCCESS;
            };
            eprintln!("error: {violation} (seed {seed})");
            ExitCode::FAILURE
        }
        Err(violation) => {
            eprintln!("error: {violation:#} (seed {seed})");
            let message = format!("{violation:#}");
            println!(
                "{}",
                serde_json::json!({ "seed": seed, "violation": message })
            );
            ExitCode::FAILURE
        }
    }
}

fn write_report(dir: &Path, seed: u64, report: &serde_json::Value) -> anyhow::Result<()> {
    let path = dir.join(format!("{seed}.json"));
    let written =
        std::fs::create_dir_all(dir).and_then(|()| std::fs::write(&path, report.to_string()));
    written.with_context(|| path.display().to_string())
}

fn run_chaos(
    sandbox: SandboxKind,
    seed: u64,
    options: &ChaosOptions,
) -> anyhow::Result<ChaosReport> {
    let node = match &options.node {
        Some(node) => node.clone(),
        None => std::env::current_exe()?.with_file_name("meridian-node"),
    };
    ensure!(
        node.is_file(),
        "{} not found; build it with make build, or pass --node",
        node.display()
    );

    let temporary;
    let dir = match &options.keep {
        Some(dir) => {
            std::fs::create_dir(dir).with_context(|| dir.display().to_string())?;
            std::path::absolute(dir)?
        }
        None => {
            temporary = tempfile::tempdir()?;
            temporary.path().to_owned()
        }
    };
    let mut faults = match &options.faults {
        Some(faults) => faults.clone(),
        None => ChaosFault::value_variants().to_vec(),
    };
    faults.retain(|fault| fault.is_possible(sandbox) && !options.except.contains(fault));
    ensure!(!faults.is_empty(), "none of these faults is possible here");
    let plan = ChaosPlan {
        sandbox,
        seed,
        rounds: options.rounds,
        faults,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    let trace = Trace::new(options.trace);
    let gone = runtime.block_on(async {
        tokio::select! {
            gone = rounds::run_rounds(plan, &dir, &node, trace.clone()) => gone,
            stopped = stop_signal() => stopped,
        }
    });
    // Do not wait for clients with requests in flight.
    runtime.shutdown_background();
    sandbox::unmount_disks(sandbox, &dir);
    let passed = gone.as_ref().is_ok_and(|report| report.violation.is_none());
    if !passed && let Some(out) = &options.out {
        let to = out.join(seed.to_string());
        match artifacts::save_artifacts(&trace, &dir, &to) {
            Ok(()) => eprintln!("chaos: artifacts saved in {}", to.display()),
            Err(error) => eprintln!(
                "chaos: cannot save artifacts in {}: {error:#}",
                to.display()
            ),
        }
    }
    gone
}

/// Waits for a signal to stop.
async fn stop_signal<T>() -> anyhow::Result<T> {
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        interrupted = tokio::signal::ctrl_c() => interrupted?,
        _ = terminate.recv() => {}
    }
    anyhow::bail!("stopped by a signal")
}
