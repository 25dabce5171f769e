//! One round of the short faults on real processes; `make chaos` goes on for longer.

// Its unit test runs here, so that the program is not compiled a second time.
#[path = "../src/artifacts.rs"]
mod artifacts;

use std::path::Path;
use std::process::Command;

/// Only `make chaos` injects these. Their checks limit real time, so they need a quiet machine.
const HALF_FAILURES: [&str; 8] = [
    "leader-large-packets-lost",
    "follower-large-packets-lost",
    "leader-one-way-loss",
    "follower-one-way-loss",
    "leader-fsync-hung",
    "follower-fsync-hung",
    "leader-disk-slow",
    "follower-disk-slow",
];

/// The faults whose effect depends on real disks and sockets, which the simulation lacks.
const MAIN_FAULTS: [&str; 4] = [
    "all-killed",
    "leader-disk-full",
    "leader-region-lost",
    "disk-corrupted",
];

/// Plays the selected faults, asserts that nothing is lost, and returns the report.
fn play_rounds(selection: [&str; 2], rounds: u64) -> serde_json::Value {
    let run = Command::new(env!("CARGO_BIN_EXE_chaos"))
        .args(selection)
        .args(["--rounds", &rounds.to_string(), "--out"])
        .arg(Path::new(env!("CARGO_TARGET_TMPDIR")).join("chaos"))
        .output()
        .expect("chaos runs");
    let stdout = String::from_utf8_lossy(&run.stdout);
    let why = String::from_utf8_lossy(&run.stderr);
    assert!(run.status.success(), "{why}{stdout}");
    let report: serde_json::Value = serde_json::from_str(&stdout).expect("a report");
    let count = |field: &str| {
        let counts = report[field].as_object().into_iter().flatten();
        counts.filter_map(|(_, n)| n.as_u64()).sum::<u64>()
    };
    assert_eq!(count("faults"), rounds, "{report}");
    for none in ["acknowledged_lost", "double_owners", "over_capacity"] {
        assert_eq!(report[none], 0, "{report}");
    }
    report
}

#[test]
#[ignore = "slow"]
fn slow_invariants_hold_under_the_main_faults() {
    let rounds = MAIN_FAULTS.len() as u64;
    let report = play_rounds(["--faults", &MAIN_FAULTS.join(",")], rounds);

    // A run that serves no chats must not pass.
    for (activity, least) in [("accepted", 8), ("acknowledged", 60), ("messages", 10)] {
        assert!(report[activity].as_u64() > Some(least), "{report}");
    }
}

#[test]
#[ignore = "make test-variants"]
fn variant_invariants_hold_under_every_short_fault() {
    let report = play_rounds(["--except", &HALF_FAILURES.join(",")], 19);

    // A run that serves no chats must not pass.
    assert!(report["chats"].as_u64() > Some(50), "{report}");
    assert!(report["accepted"].as_u64() > Some(40), "{report}");
    assert!(report["acknowledged"].as_u64() > Some(300), "{report}");
    assert!(report["messages"].as_u64() > Some(50), "{report}");
    assert!(report["agents"].as_u64() > Some(20), "{report}");
    assert!(report["load_answered"].as_u64() > Some(500), "{report}");
    assert!(
        report["session_expiry"]["rounds"].as_u64() > Some(0),
        "{report}"
    );
    // Every kind of fault is possible in namespaces; on loopback fewer are, and come more than
    // once.
    let kinds = report["faults"].as_object().map_or(0, |kinds| kinds.len());
    let expected = if report["sandbox"] == "namespaces" {
        19
    } else {
        12
    };
    assert_eq!(kinds, expected, "{report}");
    let rejections = report["rejections"]["first"]["rounds"].as_u64();
    let splits = (expected == 19).then_some(2);
    assert_eq!(rejections, splits, "{report}");
}

/// This is in the slow tier for its tools: network namespaces need `ip` and `iptables`.
#[test]
#[ignore = "slow"]
fn slow_failed_run_saves_node_logs() {
    let out = tempfile::tempdir().expect("a directory");
    // `cat` is not a node, and logs an error about the node's flags.
    let run = Command::new(env!("CARGO_BIN_EXE_chaos"))
        .args(["--seed", "7", "--node", "/bin/cat", "--out"])
        .arg(out.path())
        .output()
        .expect("chaos runs");
    assert!(!run.status.success(), "there is no cluster");
    let report: serde_json::Value = serde_json::from_slice(&run.stdout).expect("a report");
    assert_eq!(report["seed"], 7, "{report}");
    let left = out.path().join("7");
    let why = String::from_utf8_lossy(&run.stderr);
    assert!(why.contains(&left.display().to_string()), "{why}");
    assert!(left.join("trace.log").is_file(), "{why}");
    let log = std::fs::read_to_string(left.join("1.log")).expect("a log");
    assert!(log.contains("--node-id"), "{log}");
}
