//! Tests that the simulation is deterministic and that runs with faults keep the invariants.

use std::process::{Command, Output};

fn sim(args: &[&str]) -> Output {
    let run = Command::new(env!("CARGO_BIN_EXE_sim")).args(args).output();
    run.expect("the simulator runs")
}

fn lossy_utf8(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn seed_determines_the_trace() {
    let trace_of = |seed: &str| {
        let output = sim(&["--seed", seed, "--trace"]);
        assert!(output.status.success(), "{}", lossy_utf8(&output.stderr));
        lossy_utf8(&output.stdout)
    };
    let first = trace_of("3");
    // The trace must be non-trivial in every build.
    assert!(first.lines().count() > 100, "{first}");
    assert!(first == trace_of("3"), "one seed produced two traces");
    assert_ne!(first, trace_of("4"));
}

/// Runs seeds that once failed.
///
/// Seeds do not carry over between builds. Mutants (`meridian_mutants`) and tests next to each fix
/// guard against regressions.
#[test]
fn formerly_failing_seeds_pass() {
    for seed in [
        101_u64,
        2000,
        2012,
        2013,
        2021,
        2024,
        2052,
        2_256_549_882,
        4_201_618_738,
        7_000_000_044,
    ] {
        let outcome = sim(&["--seed", &seed.to_string()]);
        assert!(
            outcome.status.success(),
            "{seed}: {}",
            lossy_utf8(&outcome.stderr)
        );
    }
}

/// Runs the same seeds every time, so that a failure can be repeated. `make sim` tries new ones.
#[test]
fn first_seeds_pass() {
    let outcome = sim(&["--seed", "1", "--seeds", "200"]);
    assert!(
        outcome.status.success(),
        "{}{}",
        lossy_utf8(&outcome.stdout),
        lossy_utf8(&outcome.stderr)
    );
    let report: serde_json::Value = serde_json::from_slice(&outcome.stdout).expect("a report");
    let count = |field: &str| -> u64 {
        let counts = report[field].as_object().into_iter().flatten();
        counts.filter_map(|(_, n)| n.as_u64()).sum()
    };
    assert_eq!(report["seeds"], 200);
    // A run in which nothing happens must not pass.
    assert!(
        count("faults") > 1_000
            && count("commands") > 20_000
            && report["commands"]["archive_chats"].as_u64() > Some(200)
            && report["messages"].as_u64() > Some(2_000)
            && report["emails"].as_u64() > Some(200)
            && report["commands"]["erase_chats"].as_u64() > Some(200)
            && report["commands"]["set_pending"].as_u64() > Some(50)
            && report["lost"].as_u64() > Some(100),
        "{report}"
    );
    for incident in ["answered", "late", "silent", "double", "dead"] {
        assert!(report["bots"][incident].as_u64() > Some(0), "{report}");
    }
}
