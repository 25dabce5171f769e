//! Tests `meridian bots test` and the findings of `doctor`, with a real node.

use std::process::Command;

use tokio::net::TcpListener;

use crate::support::real::{RealNode, node_binary};
use crate::support::{err, meridian, out};

const KEY: &str = "whsec_BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcH";
const CONFIG: &str = "
workspace:
  name: Acme
  bots: [{agent: robo, url: 'URL', signing_secrets: [key]}]
schedules: [{id: always, time_zone: Etc/UTC, week: [{days: [mon], from: '00:00', to: '24:00'}]}]
regions: [{id: eu-west, time_zone: Etc/UTC, schedule: always}]
queues: [{id: support}]
agents:
  - {id: robo, name: Robo, bot: IS_BOT, region: eu-west, queues: [support], capacity: 5, languages: [{language: en, level: fluent}]}
";

/// Starts a bot that verifies no signature. Returns its URL.
async fn start_careless_bot(answer: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = axum::Router::new().fallback(move |_body: String| async move { answer });
    tokio::spawn(async { axum::serve(listener, router).await });
    url
}

async fn expect_output(line: &str, succeeds: bool, wanted: &str) {
    let output = meridian(&line.split(' ').collect::<Vec<_>>()).await;
    let text = out(&output) + &err(&output);
    assert!(text.contains(wanted), "{line}: {text}");
    assert_eq!(output.status.success(), succeeds, "{line}: {text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_url_is_judged_without_a_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let key = dir.path().join("key");
    std::fs::write(&key, KEY).unwrap();
    let valid = start_careless_bot(r#"{"say": "Hi", "choices": ["A", "B"]}"#).await;
    let invalid = start_careless_bot(r#"{"say": "Hi", "then": "handover"}"#).await;

    let report = " ms
  say      Hi
  choices  A | B
  then     wait
warning: the bot accepted a forged turn; verify the header webhook-signature
";
    let command = format!("bots test --secret-file {}", key.display());
    expect_output(&format!("{command} {valid}"), true, report).await;
    expect_output(&format!("{command} {invalid}"), false, "`then` must be").await;
    expect_output(&format!("bots test {valid}"), false, "--secret-file").await;
    let as_model = format!("bots test {valid} --model small");
    expect_output(&as_model, false, "not a chat completion").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_configured_bot_is_tried_by_a_node() {
    let data = tempfile::tempdir().unwrap();
    let secrets = tempfile::tempdir().unwrap();
    let mut command = Command::new(node_binary());
    command.arg("--secrets").arg(secrets.path());
    command.arg("--allow-private-destinations=127.0.0.1");
    let ports = meridian_local_cluster::free_ports(2).unwrap();
    let node = RealNode::start_command(command, 1, "eu-west", data.path(), (ports[0], ports[1]));
    let expect = async |line: &str, succeeds: bool, wanted: &str| {
        let line = format!("{line} --endpoint {} --timeout 30s", node.url());
        expect_output(&line, succeeds, wanted).await;
    };
    expect(
        &format!("cluster init --member 1=eu-west@{}", node.peer),
        true,
        "",
    )
    .await;

    let config = CONFIG.replace("URL", &start_careless_bot(r#"{"say": "Hi"}"#).await);
    let file = secrets.path().join(".bots.yaml");
    let apply = format!("apply -f {}", file.display());
    std::fs::write(&file, config.replace("IS_BOT", "false")).unwrap();
    expect(&apply, false, "must be an agent with bot: true").await;
    std::fs::write(&file, config.replace("IS_BOT", "true")).unwrap();
    expect(&apply, true, "").await;

    expect("bots test other", false, "'other'").await;
    expect("bots test robo", false, "check --secrets").await;
    expect("doctor", false, "cannot call bot 'robo'").await;
    std::fs::write(secrets.path().join("key"), KEY).unwrap();
    expect("bots test robo", true, "valid answer").await;
}
