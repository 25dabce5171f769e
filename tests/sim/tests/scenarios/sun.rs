//! Tests that, with a fixed leader and no faults, network distance alone determines write latency.

use std::process::Command;

#[test]
#[ignore = "slow"]
fn slow_write_latency_is_forwarding_plus_replication() {
    let args = ["--stays", "us", "--hours", "0.1", "--chats", "300"];
    let outcome = Command::new(env!("CARGO_BIN_EXE_sun")).args(args).output();
    let outcome = outcome.expect("it runs");
    let stderr = String::from_utf8_lossy(&outcome.stderr);
    assert!(outcome.status.success(), "{stderr}");
    let outcome: serde_json::Value = serde_json::from_slice(&outcome.stdout).expect("a report");
    assert_eq!(outcome["all"]["writes"], 600);
    // One round trip to us and one from us to eu. Fsync and jitter come on top.
    for (region, limit_ms) in [("us", 80.0), ("eu", 80.0 + 80.0), ("ap", 150.0 + 80.0)] {
        let took = |part: &str| outcome["regions"][region][part].as_f64().expect("a figure");
        let (half, most) = (took("p50_ms"), took("p99_ms"));
        assert!(
            half >= limit_ms && half <= 1.1 * limit_ms && most <= 1.2 * limit_ms,
            "{region}: {half} ms, {most} ms, and distance alone is {limit_ms} ms"
        );
    }
}
