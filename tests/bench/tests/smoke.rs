//! Runs a benchmark briefly, to check that it still works.

use std::process::Command;

#[test]
#[ignore = "make test-release ARGS=dead-bot"]
fn manual_a_thousand_turns_stay_open_on_a_dead_bot() {
    let out = tempfile::tempdir().unwrap();
    let mut bench = Command::new(env!("CARGO_BIN_EXE_bench"));
    bench.args(["--quick", "--only", "bots", "--out"]);

    assert!(bench.arg(out.path()).status().unwrap().success());
}
