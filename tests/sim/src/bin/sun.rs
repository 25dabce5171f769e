//! `sun`: measures write latency over a simulated day of global traffic, with moving or fixed
//! leadership.

use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use meridian_sim::runtime::run_deterministic;
use meridian_sim::sun::{SunPlan, simulate_day};

#[global_allocator]
static MEMORY: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulate a day on five nodes in three regions and print write latencies as JSON
#[derive(Debug, Parser)]
#[command(name = "sun")]
struct SunOptions {
    /// Random seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of chats to start and leave
    #[arg(long, default_value_t = 10_000)]
    chats: u64,
    /// Length of the day in hours
    #[arg(long, default_value_t = 24.0)]
    hours: f64,
    /// The region that leads all day; without it, leadership follows the sun
    #[arg(long)]
    stays: Option<String>,
}

fn main() -> ExitCode {
    let options = SunOptions::parse();
    let plan = SunPlan {
        seed: options.seed,
        chats: options.chats,
        duration: Duration::from_secs_f64(3_600.0 * options.hours),
        fixed_region: options.stays,
    };
    match run_deterministic(options.seed, move |dir| simulate_day(plan, dir)) {
        Ok(outcome) => {
            println!("{}", serde_json::json!(outcome));
            ExitCode::SUCCESS
        }
        Err(broken) => {
            eprintln!("{broken:#}");
            ExitCode::FAILURE
        }
    }
}
