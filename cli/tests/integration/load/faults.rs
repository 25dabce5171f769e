//! Tests that the verdict of `meridian load` follows the cluster's health.

use std::time::Duration;

use meridian_local_cluster::PATIENCE;
use meridian_proto::livechat::v1::ApplyConfigurationRequest;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use rustix::process::{Pid, Signal, kill_process};

use super::{LoadTestCluster, read_report, wait_output};
use crate::support::{self, err, out};

/// Conversations that last to the end, and a threshold that every successful call meets.
const LENIENT: &str = "
name = 'Lenient'
thresholds = ['start.p1 <= 30m']
time = { duration = '8s', client_speed = 50.0, cooldown = '1s' }
arrivals = { chats = 24, shape = 'flat' }
regions = [{ id = 'latam' }, { id = 'eu' }, { id = 'japan' }]
agents = { count = 10, shifts = 'always', talk = { median = '2h', deviation = 0.0 } }
[messages]
";
const REGIONS: [&str; 3] = ["latam", "eu", "japan"];

/// Sends a signal to the first `count` nodes during a run. Returns its exit code and its report.
async fn play_fault(
    cluster: &LoadTestCluster,
    count: usize,
    signal: Signal,
    flags: &[&str],
) -> (Option<i32>, serde_json::Value) {
    let scenario = cluster.write_scenario("lenient.toml", LENIENT);
    let json = cluster.temp_path("report.json");
    let args = [&["--scenario", &scenario, "--json", &json], flags].concat();
    let child = cluster.start_load(&args).await;

    for node in &cluster.nodes[..count] {
        kill_process(Pid::from_raw(node.pid() as i32).unwrap(), signal).unwrap();
    }
    let output = wait_output(child).await;
    println!("{}{}", out(&output), err(&output));

    let report = read_report(&json);
    if let Some(first) = report["clientErrors"][0].as_str() {
        assert!(out(&output).contains(first), "the summary lacks: {first}");
    }
    (output.status.code(), report)
}

/// Both runs mostly wait for their time limit, so they share a test.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_fails_for_a_dead_cluster_and_a_frozen_majority() {
    let check = async |regions: &[&str], count, signal| {
        let cluster = LoadTestCluster::start_in(regions).await;
        // A failed cleanup would fail the run too.
        let (code, report) = play_fault(&cluster, count, signal, &["--keep"]).await;

        assert_eq!(code, Some(1));
        assert_eq!(report["verdicts"][0]["passed"], true);
        assert!(report["counts"]["failedCalls"].as_u64() > Some(0));
        assert!(report["auditError"].is_string() && report["checks"][0]["found"].is_null());
        let last_second = report["seconds"].as_array().unwrap().last().unwrap();
        assert!(last_second["errors"].as_u64() > Some(0));
        let slowest = report["operations"]["leave"]["all"]["maxMs"].as_f64();
        assert!(slowest >= Some(3_600_000.0), "{slowest:?}");
    };
    tokio::join!(
        check(&["eu"], 1, Signal::KILL),
        check(&REGIONS, 2, Signal::STOP)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_passes_and_cleans_up_if_a_region_is_lost() {
    let cluster = LoadTestCluster::start_in(&REGIONS).await;
    let (code, report) = play_fault(&cluster, 1, Signal::KILL, &[]).await;

    assert_eq!(code, Some(0));
    assert_eq!(report["counts"]["admitted"], 24);
    let mut calls = report["calls"].as_array().unwrap().iter();
    assert!(calls.any(|c| c["clientRegion"] == "latam" && c["nodeRegion"] != "latam"));
    assert_eq!(cluster.operate(&["queues", "list", "-q"]).await, "");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_fails_if_a_chat_disappears() {
    let cluster = LoadTestCluster::start_in(&["eu"]).await;
    let scenario = cluster.write_scenario("lenient.toml", LENIENT);
    let child = cluster.start_load(&["--scenario", &scenario]).await;

    let active = cluster
        .operate(&["chats", "list", "--phase=active", "-q"])
        .await;
    let chat = active.lines().next().unwrap();
    cluster
        .operate(&["visitors", "erase", "--chat", chat, "--yes"])
        .await;

    let output = wait_output(child).await;
    let stderr = err(&output);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(
        stderr.contains(&format!("the audit failed: chat {chat}")),
        "{stderr}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-variants"]
async fn variant_fails_if_every_tenth_chat_is_rejected() {
    let cluster = LoadTestCluster::start_in(&["eu"]).await;
    let config = "
        regions: [{id: eu, time_zone: Etc/UTC, schedule: day}]
        schedules: [{id: day, time_zone: Etc/UTC, week: [{days: [mon], from: '08:00', to: '16:00'}]}]
        queues: [{id: open}, {id: gone}]
        agents: [{id: ana, name: Ana, region: eu, languages: [{language: en, level: fluent}], queues: [open], capacity: 50}]";
    let config = cluster.write_scenario("config.yaml", config);
    cluster.operate(&["apply", "-f", &config]).await;
    let text = "
        name = 'Rejections'
        thresholds = ['start.p50 <= 30m']
        time = { duration = '4s', client_speed = 500.0, cooldown = '0s' }
        arrivals = { chats = 100, shape = 'flat' }
        queues = [{ id = 'open', share = 9 }, { id = 'gone', share = 1 }]
    ";
    let scenario = cluster.write_scenario("rejections.toml", text);
    let args = [
        "load",
        "--copy-config",
        "--scenario",
        &scenario,
        &cluster.endpoints,
    ];
    let child = support::command(&args).spawn().unwrap();

    // The queue goes as soon as the run has made it, while the agents sign on.
    let mut admin = AdminServiceClient::connect(cluster.nodes[0].url())
        .await
        .unwrap();
    let removing = async {
        for attempt in 0.. {
            let removal = ApplyConfigurationRequest {
                request_id: format!("remove-{attempt}"),
                remove_queues: vec!["load-gone".to_owned()],
                ..Default::default()
            };
            let removed = admin.apply_configuration(removal).await;
            if removed.is_ok_and(|answer| !answer.get_ref().changes.is_empty()) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(PATIENCE, removing).await.unwrap();

    let output = wait_output(child).await;
    let stderr = err(&output);
    println!("{}{stderr}", out(&output));
    assert_eq!(output.status.code(), Some(1));
    assert!(
        stderr.contains("thresholds failed: rejected.percent <= 0%"),
        "{stderr}"
    );
}
