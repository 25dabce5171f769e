//! Tests the simulation itself: each mutant must make some run fail.

use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use meridian_mutants::{ALL, Mutant};

use crate::batch::BatchConfig;
use crate::divergence::{DivergenceLoad, check_divergence};
use crate::runtime::run_deterministic;
use crate::succession::check_succession;

/// Maximum number of characters printed for a failure.
const SHOWN_MAX: usize = 300;

/// Parses the name of a mutant.
///
/// # Errors
/// The name is unknown.
pub fn parse_mutant(name: &str) -> Result<Mutant, String> {
    let found = ALL.into_iter().find(|mutant| format!("{mutant:?}") == name);
    found.ok_or_else(|| format!("unknown mutant; use one of {ALL:?}"))
}

/// Runs up to `most` seeds per mutant and prints the number needed to catch it.
///
/// Aborts if a run also fails without the mutant.
pub fn catch_mutants(mutants: &[Mutant], first: u64, most: u64, config: &BatchConfig) -> ExitCode {
    let mut unseen = Vec::new();
    let mut table = Vec::new();
    for &mutant in mutants {
        let with = config.clone().with_mutant(mutant);
        let failure = match mutant {
            Mutant::DivergenceIgnored => fail_scenario(first, mutant, || {
                run_deterministic(first, |dir| check_divergence(dir, DivergenceLoad::Idle))
            }),
            Mutant::TwinKeepsServing => {
                fail_scenario(first, mutant, || run_deterministic(first, check_succession))
            }
            _ => first_to_fail(first, most, &with),
        };
        match failure {
            Some((seed, why)) => {
                if let Err(why) = config.run_seed(seed) {
                    println!(
                        "{mutant:?}: run {} also fails without the mutant: {why}",
                        seed - first + 1
                    );
                    return ExitCode::FAILURE;
                }
                // A failure may quote a whole configuration. `--seed N --mutant NAME` prints it in
                // full.
                let why: String = why.chars().take(SHOWN_MAX).collect();
                println!("{mutant:?}: caught by run {}: {why}", seed - first + 1);
                table.push(serde_json::json!({
                    "mutant": format!("{mutant:?}"),
                    "runs": seed - first + 1,
                    "shown_by": why,
                }));
            }
            None => {
                println!("{mutant:?}: not caught in {most} runs");
                unseen.push(format!("{mutant:?}"));
            }
        }
    }
    let report = serde_json::json!({ "first": first, "caught": table, "unseen": unseen });
    println!("{report}");
    match unseen.is_empty() {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}

/// Runs a scenario in this process. Returns the error that only its mutant causes.
fn fail_scenario(
    seed: u64,
    mutant: Mutant,
    run: impl Fn() -> anyhow::Result<()>,
) -> Option<(u64, String)> {
    if let Err(why) = run() {
        println!("{mutant:?}: its scenario also fails without the mutant: {why:#}");
        return None;
    }

    // All other runs have processes of their own.
    meridian_mutants::choose(mutant);
    run().err().map(|why| (seed, format!("{why:#}")))
}

/// Returns the first failing seed and its error.
fn first_to_fail(first: u64, most: u64, config: &BatchConfig) -> Option<(u64, String)> {
    let next = AtomicU64::new(first);
    // Later seeds need not be tried any more.
    let end = AtomicU64::new(first + most);
    let found: Mutex<Option<(u64, String)>> = Mutex::new(None);
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end.load(Ordering::Relaxed) {
                        return;
                    }
                    let Err(why) = config.run_seed(seed) else {
                        continue;
                    };
                    end.fetch_min(seed, Ordering::Relaxed);
                    if let Ok(mut found) = found.lock()
                        && found.as_ref().is_none_or(|(known, _)| seed < *known)
                    {
                        *found = Some((seed, why));
                    }
                }
            });
        }
    });
    found.into_inner().ok().flatten()
}
