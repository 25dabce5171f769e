//! Tests that the simulation is deterministic and that runs with faults keep the invariants.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::process::{Command, Output};

use serde_json::Value;

/// The seeds of the long test. Two other tests run the seeds below them.
///
/// They are the same every time, so that a failure can be repeated. `make sim` tries new ones.
/// The gate `mutants` requires that the seeds up to the last of these catch every deliberate bug.
const SLOW_SEEDS: RangeInclusive<u64> = 5..=39;

/// The counts that the slow seeds must exceed together, so that idle runs cannot pass.
const ACTIVITY_MIN: [(&str, u64); 11] = [
    ("faults", 200),
    ("faults.HalfFailure", 1),
    ("faults.LoneHalfFailure", 1),
    ("commands", 8_000),
    ("commands.archive_chats", 80),
    ("commands.erase_chats", 40),
    ("commands.set_pending", 10),
    ("messages", 800),
    ("emails", 100),
    ("lost", 40),
    ("switches", 8),
];

/// The seeds that also play a helpdesk, and the situations that they must meet together.
const TICKET_SEEDS: [u64; 3] = [1, 3, 7];
const TICKET_SITUATIONS: [&str; 9] = [
    "counted",
    "overtaken",
    "ignored",
    "retried",
    "read",
    "echoed",
    "reopened",
    "reopened_from_history",
    "changed_in_history",
];

/// The sums of the reports' counts, by field and by `field.kind`.
type Totals = BTreeMap<String, u64>;

fn sim(args: &[&str]) -> Output {
    let run = Command::new(env!("CARGO_BIN_EXE_sim")).args(args).output();
    run.expect("the simulator runs")
}

fn lossy_utf8(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
#[ignore = "slow"]
fn slow_seed_determines_the_trace() {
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

/// Asserts that each seed passes, and sums up the reports.
fn run_seeds(seeds: &[u64], options: &[&str]) -> Totals {
    // A batch shares the start of a process among seeds. It also detects hangs, checks determinism
    // and shrinks a failure.
    let list: Vec<String> = seeds.iter().map(u64::to_string).collect();
    let outcome = sim(&[&["--seed-list", &list.join(",")], options].concat());
    assert!(
        outcome.status.success(),
        "{}{}",
        lossy_utf8(&outcome.stdout),
        lossy_utf8(&outcome.stderr)
    );

    let totals = sum_report(serde_json::from_slice(&outcome.stdout).expect("a report"));
    assert_eq!(totals["seeds"], seeds.len() as u64);
    totals
}

fn sum_report(report: BTreeMap<String, Value>) -> Totals {
    let mut totals = Totals::new();
    for (field, value) in report {
        let mut sum = value.as_u64().unwrap_or(0);
        for (kind, count) in value.as_object().into_iter().flatten() {
            let count = count.as_u64().unwrap_or(0);
            *totals.entry(format!("{field}.{kind}")).or_default() += count;
            sum += count;
        }
        *totals.entry(field).or_default() += sum;
    }
    totals
}

/// Runs the seeds of `make test`. [`slow_seed_determines_the_trace`] runs the next two.
#[test]
fn first_seeds_pass() {
    run_seeds(&[1, 2], &[]);
}

#[test]
#[ignore = "slow"]
fn slow_seeds_pass() {
    let totals = run_seeds(&Vec::from_iter(SLOW_SEEDS), &[]);

    for (field, least) in ACTIVITY_MIN {
        assert!(totals.get(field) > Some(&least), "{field}: {totals:?}");
    }
    for incident in ["answered", "late", "silent", "double", "dead"] {
        let count = totals.get(&format!("bots.{incident}"));
        assert!(count > Some(&0), "{incident}: {totals:?}");
    }
}

#[test]
#[ignore = "slow"]
fn slow_the_cluster_agrees_with_a_helpdesk_under_faults() {
    let totals = run_seeds(&TICKET_SEEDS, &["--tickets"]);

    for situation in TICKET_SITUATIONS {
        let count = totals.get(&format!("tickets.{situation}"));
        assert!(count > Some(&0), "{situation}: {totals:?}");
    }
}
