//! Tests contexts, output formats and shell completion against mock nodes.

use std::path::Path;

use meridian_mock_node::{MockNode, Script, dead_url};
use meridian_proto::livechat::v1::*;
use serde_json::Value;

use crate::support::{command, err, meridian, out, repeat_until, run};

fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|e| panic!("{e}: {text}"))
}

async fn start_mock() -> MockNode {
    let agent = |id: &str, presence: Presence| AgentState {
        agent_id: id.to_owned(),
        name: id.to_uppercase(),
        region_id: "eu".to_owned(),
        presence: presence as i32,
        capacity: 3,
        epoch: 4,
        team: "gold".to_owned(),
        ..Default::default()
    };
    MockNode::start(Script {
        agents: vec![
            agent("ana", Presence::Available),
            agent("ben", Presence::Break),
        ],
        ..Default::default()
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn adds_uses_overrides_and_removes_a_context() {
    let (one, two) = (start_mock().await, start_mock().await);
    two.script().agents.remove(1);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    let cli = async |args: &[&str]| {
        let mut command = command(args);
        command.env("MERIDIAN_CONFIG", &file);
        run(command).await
    };
    let none = cli(&["context", "add", "one"]).await;
    assert_eq!(none.status.code(), Some(2));
    assert!(err(&none).contains("--endpoint: a context needs an endpoint"));

    let (first, second) = (one.url(), two.url());
    let added = cli(&["context", "add", "one", "--use", "--endpoint", &first]).await;
    assert_eq!(added.status.code(), Some(0), "{}", err(&added));
    let token = ["--token", "mkey.site.hushhush", "-o", "json"];
    let add = ["context", "add", "two", "--endpoint", &second];
    let added = cli(&[&add[..], &token].concat()).await;
    assert!(err(&added).contains("meridian context use two"));
    assert_eq!(out(&cli(&["agents", "-q"]).await), "ana\nben\n");
    let two = parse_json(&out(&cli(&["agents", "--context", "two"]).await));
    assert_eq!(two.as_array().map(Vec::len), Some(1), "{two}");

    cli(&["context", "use", "two"]).await;
    let shown = cli(&["context", "show", "-o", "yaml", "--endpoint", &second]).await;
    let printed = out(&shown);
    assert!(!printed.contains("hushhush"), "{printed}");
    assert!(
        printed.contains("context two") && printed.contains("--endpoint"),
        "{printed}"
    );
    cli(&["context", "use", "-"]).await;
    let list = parse_json(&out(&cli(&["context", "list", "-o", "json"]).await));
    let used = (&list[0]["current"], &list[1]["current"]);
    assert_eq!(used, (&true.into(), &false.into()), "{list}");
    assert_eq!(list[1]["credential"], "a token");

    let gone = cli(&["context", "delete", "two"]).await;
    assert!(err(&gone).contains("give --yes"), "{}", err(&gone));
    cli(&["context", "delete", "two", "--yes"]).await;
    let missing = cli(&["agents", "--context", "two"]).await;
    assert_eq!(missing.status.code(), Some(5));
    assert!(
        err(&missing).ends_with("there are one\n"),
        "{}",
        err(&missing)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn prints_name_and_wide_formats() {
    let node = start_mock().await;
    let cli = async |args: &[&str]| {
        let output = meridian(&[args, &["--endpoint", &node.url()]].concat()).await;
        assert_eq!(output.status.code(), Some(0), "{}", err(&output));
        out(&output)
    };
    assert_eq!(cli(&["agents", "-o", "name"]).await, "ana\nben\n");
    assert_eq!(
        cli(&["agents"]).await,
        "AGENT  NAME  REGION  PRESENCE   SHIFT  LOAD  NODE  SHIFT CHANGE\n\
         ana    ANA   eu      available  off    0/3   -     -\n\
         ben    BEN   eu      break      off    0/3   -     -\n"
    );
    assert_eq!(
        cli(&["agents", "-o", "wide"]).await,
        "AGENT  NAME  REGION  PRESENCE   SHIFT  LOAD  NODE  SHIFT CHANGE  TEAM  SESSION  INTERRUPT CAPACITY  BREAK DUE\n\
         ana    ANA   eu      available  off    0/3   -     -             gold  4        0                   -\n\
         ben    BEN   eu      break      off    0/3   -     -             gold  4        0                   -\n"
    );
    let one = cli(&["agents", "show", "ben"]).await;
    assert!(
        one.starts_with("agent          ben\nname           BEN\n"),
        "{one}"
    );
    assert!(one.contains("session        4\n"), "{one}");
    let closed = cli(&["emergency", "list"]).await;
    assert!(closed.contains("queue   sales  by hand"), "{closed}");
    assert_eq!(
        cli(&["emergency", "list", "-o", "name"]).await,
        "queue/sales\nregion/eu\n"
    );
}

/// Returns the bash completions for a partial command line.
async fn completions(line: &[&str], config: &Path) -> Vec<String> {
    let words = [&["--"], line].concat();
    let mut shell = command(&words);
    shell
        .env("MERIDIAN_COMPLETE", "bash")
        .env("MERIDIAN_CONFIG", config)
        .env("_CLAP_IFS", "\n")
        .env("_CLAP_COMPLETE_INDEX", (line.len() - 1).to_string());
    let output = run(shell).await;
    assert_eq!((output.status.code(), err(&output).as_str()), (Some(0), ""));
    out(&output).lines().map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn completes_existing_names_and_hides_errors() {
    let node = start_mock().await;
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("config.toml");
    let contexts = format!(
        "current = \"here\"\n[contexts.here]\nendpoints = [\"{}\"]\n[contexts.gone]\nendpoints = [\"{}\"]\n",
        node.url(),
        dead_url().await
    );
    std::fs::write(&config, contexts).unwrap();
    let typed = async |line: &[&str]| completions(line, &config).await;
    assert_eq!(typed(&["meridian", "agents", "show", "b"]).await, ["ben"]);
    assert_eq!(
        typed(&["meridian", "context", "use", ""]).await[..2],
        ["gone", "here"]
    );
    let gone = ["meridian", "--context", "gone", "agents", "show", "b"];
    assert!(typed(&gone).await.is_empty());
    assert_eq!(typed(&["meridian", "support"]).await, ["support-bundle"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_timeout_has_its_own_exit_code() {
    let node = start_mock().await;
    let url = node.url();
    let wait =
        async |args: &[&str]| meridian(&[&["wait"], args, &["--endpoint", &url]].concat()).await;
    let leader = wait(&["cluster", "--for", "leader"]).await;
    assert_eq!(
        (leader.status.code(), err(&leader).as_str()),
        (Some(0), "node 1 leads\n")
    );
    let in_vain = async || wait(&["cluster", "--for", "members=3", "--timeout", "700ms"]).await;
    let late = repeat_until(in_vain, |output| err(output).contains("members")).await;
    assert_eq!(late.status.code(), Some(7));
    assert_eq!(
        err(&late),
        "error: timed out after 700ms: the cluster has 1 of 3 members; raise --timeout to wait \
         longer\n"
    );
    let there = wait(&["agent", "ana", "--for", "available"]).await;
    assert_eq!(there.status.code(), Some(0), "{}", err(&there));
    let unknown = wait(&["agent", "zoe", "--for", "available"]).await;
    assert_eq!(unknown.status.code(), Some(5), "{}", err(&unknown));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_has_a_manual_page() {
    let folder = tempfile::tempdir().unwrap();
    let pages = folder.path().join("man1");
    let output = meridian(&["man", pages.to_str().unwrap()]).await;
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    for page in [
        "meridian.1",
        "meridian-chats-explain.1",
        "meridian-wait-chat.1",
    ] {
        let text = std::fs::read_to_string(pages.join(page)).unwrap();
        assert!(text.contains(".SH SYNOPSIS"), "{page}: {text}");
    }
}
