//! Tests that `meridian load` leaves a configured cluster as it found it.

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::{LoadTestCluster, read_report, wait_output};
use crate::support::{err, meridian, out};

const POLICY: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../deploy/examples/policy.yaml"
);

/// Starts a node with the example of all settings.
async fn start_configured() -> LoadTestCluster {
    let cluster = LoadTestCluster::start_in(&["eu"]).await;
    cluster.operate(&["apply", "-f", POLICY]).await;
    cluster
}

/// Returns all that a run may add: the configuration, the credentials and the open chats.
async fn read_state(cluster: &LoadTestCluster) -> (Value, String, Vec<Value>) {
    let read = async |args: &[&str]| -> Value {
        serde_json::from_str(&cluster.operate(&[args, &["-o", "json"]].concat()).await).unwrap()
    };
    let chats = read(&["chats", "list", "--fresh"]).await;
    let mut chats = chats.as_array().unwrap().clone();
    chats.retain(|chat| chat["phase"] != "CHAT_PHASE_CLOSED");

    let keys = cluster.operate(&["keys", "list"]).await;
    let accounts = cluster.operate(&["accounts", "list"]).await;
    (read(&["config", "show"]).await, keys + &accounts, chats)
}

#[tokio::test(flavor = "multi_thread")]
async fn leaves_a_configured_cluster_unchanged() {
    let cluster = start_configured().await;
    let namesakes = "queues: [{id: general}, {id: billing}, {id: technical}]";
    let namesakes = cluster.write_scenario("more.yaml", namesakes);
    cluster.operate(&["apply", "-f", &namesakes]).await;
    let before = read_state(&cluster).await;

    let text = "
        name = 'Guest'
        time = { duration = '1s', client_speed = 200.0, cooldown = '1s' }
        arrivals = { chats = 3, shape = 'flat' }
        agents = { count = 10, shifts = 'always' }
    ";
    let scenario = cluster.write_scenario("guest.toml", text);
    let args = [
        "--scenario",
        &scenario,
        "--browser",
        "--allow-existing-config",
    ];
    let refused = cluster.run_load(&args).await;
    assert_eq!(refused.status.code(), Some(2));
    let receivers = "reach the hook 'slack' and the translator 'model';";
    assert!(err(&refused).contains(receivers), "{}", err(&refused));

    let allowed = [&["load", "--allow-integrations"], &args[..]].concat();
    cluster.operate(&allowed).await;
    assert_eq!(read_state(&cluster).await, before);

    // The run's queues were restricted at their removal, so no supervisor's report counts them.
    let open = cluster.write_scenario("open.yaml", "queues: [{id: load-general}]");
    let refused = meridian(&["apply", "-f", &open, &cluster.endpoints]).await;
    assert!(err(&refused).contains("[load-nobody]"), "{}", err(&refused));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_cleans_up_after_an_interrupted_and_a_killed_copy() {
    let cluster = start_configured().await;
    let before = read_state(&cluster).await;

    // Ana is on shift, and the queue `sales` defers its chats during its break.
    let text = "
        name = 'Copy'
        time = { date = '2026-12-02', from = '12:05', span = '20m', duration = '10m' }
        arrivals = { chats = 2400, shape = 'flat' }
        agents = { copies = 2, talk = { median = '2h', deviation = 0.0 } }
    ";
    let scenario = cluster.write_scenario("copy.toml", text);
    let json = cluster.temp_path("report.json");
    let args = [
        "--copy-config",
        "--allow-integrations",
        "--scenario",
        &scenario,
        "--json",
        &json,
    ];

    let child = cluster.start_load(&args).await;
    let working = cluster
        .operate(&["agents", "list", "--presence=available", "-q"])
        .await;
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let output = wait_output(child).await;
    assert_eq!(
        output.status.code(),
        Some(130),
        "{}{}",
        out(&output),
        err(&output)
    );
    let mut people = working.lines().filter(|id| id.contains("ana"));
    assert!(
        people.clone().count() > 0 && people.all(|id| id.starts_with("load-")),
        "{working}"
    );
    assert_eq!(
        read_report(&json)["scenario"]["regions"][0]["time_zone"],
        "Europe/Berlin"
    );
    assert_eq!(read_state(&cluster).await, before);

    let child = cluster.start_load(&args).await;
    kill_process(Pid::from_child(&child), Signal::KILL).unwrap();
    wait_output(child).await;
    let (config, _, open_chats) = read_state(&cluster).await;
    assert!(config != before.0 && !open_chats.is_empty());

    cluster.operate(&["load", "--clean-up"]).await;
    assert_eq!(read_state(&cluster).await, before);
}
