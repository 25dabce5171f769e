//! Benchmarks clusters on this machine and compares them with etcd.

mod builds;
mod clients;
mod cluster;
mod machine;
mod measures;
mod page;
mod peers;
mod report;
mod secure_cluster;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::{Parser, Subcommand};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout};

use machine::{HostInfo, HostTicks};
use measures::{BenchContext, Benchmark};
use report::{BenchReport, Section};

/// Timeout for one benchmark of one build.
const BENCHMARK_TIMEOUT: Duration = Duration::from_secs(45 * 60);

/// Generated etcd API.
#[allow(missing_docs)]
mod etcd {
    tonic::include_proto!("etcdserverpb");
}

/// Benchmarks clusters, prints the results, and writes `report.json` and `report.html`.
#[derive(Debug, Parser)]
#[command(name = "bench")]
struct BenchOptions {
    /// Directory for the report
    #[arg(long, default_value = "target/bench")]
    out: PathBuf,
    /// Data directory; must be on a disk
    #[arg(long, default_value = "/var/tmp")]
    data_dir: PathBuf,
    /// Smoke test: run each benchmark once, briefly
    #[arg(long)]
    quick: bool,
    /// Rounds of each comparison
    #[arg(long, default_value_t = 5, conflicts_with = "quick", value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
    /// Run only these benchmarks
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Benchmark>,
    /// Directory with the meridian and meridian-node to measure; by default that of this program
    #[arg(long, value_name = "DIRECTORY")]
    programs: Option<PathBuf>,
    /// Another build's directory, or its meridian-node; cost, overload and browsers then alternate
    /// between the builds. With a directory, each build's own meridian plays its pages
    #[arg(long, value_name = "PATH")]
    before: Option<PathBuf>,
    /// Length of the flood, and of the windows of cost, fair and regions
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// Shorten overload to the capacity, the flood and the recovery
    #[arg(long)]
    flood_only: bool,
    /// Requests a second that replace overload's measured capacity, so that two builds get the
    /// same loads
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    capacity: Option<u32>,
    #[command(flatten)]
    contact_sizes: measures::contacts::ContactSizes,
    #[command(flatten)]
    browser_sizes: measures::browsers::BrowserSizes,
    #[command(subcommand)]
    role: Option<BenchSubprocess>,
}

impl BenchOptions {
    /// Returns the report's file stem. Only a full run uses `report`.
    fn name(&self) -> String {
        let mut name = "report".to_owned();
        if self.quick {
            name += "-quick";
        }
        for benchmark in &self.only {
            name += &format!("-{benchmark:?}").to_lowercase();
        }
        name
    }
}

/// Helper processes that benchmarks start.
#[derive(Debug, Subcommand)]
enum BenchSubprocess {
    /// Measure routing decisions at one state size
    #[command(hide = true)]
    Decide(measures::decision::Decide),
}

fn main() -> ExitCode {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    let done = runtime
        .context("cannot start the runtime")
        .and_then(|runtime| runtime.block_on(run(BenchOptions::parse())));
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(mut options: BenchOptions) -> anyhow::Result<()> {
    if let Some(BenchSubprocess::Decide(decide)) = options.role.take() {
        return decide.run();
    }
    // Handle signals, so that destructors stop child processes and delete their data.
    let mut interrupted = signal(SignalKind::interrupt())?;
    let mut terminated = signal(SignalKind::terminate())?;
    tokio::select! {
        done = run_benchmarks(options) => done,
        _ = interrupted.recv() => bail!("interrupted"),
        _ = terminated.recv() => bail!("terminated"),
    }
}

async fn run_benchmarks(options: BenchOptions) -> anyhow::Result<()> {
    std::fs::create_dir_all(&options.out)
        .with_context(|| format!("--out {}", options.out.display()))?;
    let to = options.out.join(options.name());
    let machine = HostInfo::probe(&options.data_dir)?;
    println!("{machine}");
    let own = std::env::current_exe().context("cannot locate this executable")?;
    let before = options.before.map(std::fs::canonicalize).transpose();
    let programs = options.programs.map(std::fs::canonicalize).transpose();
    let mut bench = BenchContext {
        before: before.context("--before")?,
        node: own.with_file_name("meridian-node"),
        cli: own.with_file_name("meridian"),
        own,
        data_dir: options.data_dir,
        quick: options.quick,
        rounds: options.rounds.into(),
        seconds: options.seconds,
        flood_only: options.flood_only,
        capacity: options.capacity,
        contact_sizes: options.contact_sizes,
        browser_sizes: options.browser_sizes,
    };
    if let Some(directory) = programs.context("--programs")? {
        bench = bench.use_programs(&directory);
    }
    let other = bench.before.as_deref().map(|path| bench.use_programs(path));

    let benchmarks = if options.only.is_empty() {
        Benchmark::all()
    } else {
        options.only
    };
    for build in [&bench].into_iter().chain(&other) {
        for program in benchmarks.iter().flat_map(|b| b.list_programs(build)) {
            ensure!(
                program.is_file(),
                "{} is missing: build the whole workspace first, as `make bench` does",
                program.display()
            );
        }
    }

    let mut report = BenchReport::new(machine, options.quick);
    let mut written = Ok(());
    for benchmark in benchmarks {
        eprintln!("{}", benchmark.description());
        let mut limit = BENCHMARK_TIMEOUT * if other.is_some() { 2 } else { 1 };
        if benchmark == Benchmark::Browsers {
            // The arrivals of one round can take many minutes.
            limit *= bench.rounds() as u32;
        }
        let (began, ticks) = (Instant::now(), HostTicks::read()?);
        let measured = timeout(limit, benchmark.measure(&bench)).await;
        let measured = measured.unwrap_or_else(|_| Err(anyhow!("timed out after {limit:?}")));
        let mut section = measured.unwrap_or_else(|error| Section {
            title: benchmark.description().to_owned(),
            failed: vec![format!("{error:#}")],
            ..Default::default()
        });
        section.took_s = began.elapsed().as_secs();
        section.stolen_percent = HostTicks::read()?.stolen_percent_since(ticks);
        println!("{section}");
        report.sections.push(section);
        // Write after each benchmark, so that results survive a later failure.
        written = report.write(&to);
    }
    written?;
    println!("written: {}", to.with_extension("html").display());
    let failed = report.sections.iter().filter(|s| !s.failed.is_empty());
    let failed: Vec<&str> = failed.map(|s| s.title.as_str()).collect();
    ensure!(
        failed.is_empty(),
        "failed, wholly or in part: {}",
        failed.join("; ")
    );
    Ok(())
}
