//! The real binary against stand-ins for nodes: contexts, forms of output, and what a shell is told.

mod support;

use std::path::Path;

use meridian_proto::livechat::v1::*;
use meridian_stand_in::{MockNode, Script, dead_url};
use serde_json::Value;
use support::{command, err, meridian, out, run};

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|e| panic!("{e}: {text}"))
}

async fn node() -> MockNode {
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
async fn a_context_is_kept_used_outranked_and_forgotten() {
    let (one, two) = (node().await, node().await);
    two.script().agents.remove(1);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    let ask = async |args: &[&str]| {
        let mut command = command(args);
        command.env("MERIDIAN_CONFIG", &file);
        run(command).await
    };
    let none = ask(&["context", "add", "one"]).await;
    assert_eq!(none.status.code(), Some(2));
    assert!(err(&none).contains("--endpoint: a context needs an endpoint"));

    let (first, second) = (one.url(), two.url());
    let kept = ask(&["context", "add", "one", "--use", "--endpoint", &first]).await;
    assert_eq!(kept.status.code(), Some(0), "{}", err(&kept));
    let token = ["--token", "mkey.site.hushhush", "-o", "json"];
    let add = ["context", "add", "two", "--endpoint", &second];
    let kept = ask(&[&add[..], &token].concat()).await;
    assert!(err(&kept).contains("meridian context use two"));
    assert_eq!(out(&ask(&["agents", "-q"]).await), "ana\nben\n");
    let two = json(&out(&ask(&["agents", "--context", "two"]).await));
    assert_eq!(two.as_array().map(Vec::len), Some(1), "{two}");

    ask(&["context", "use", "two"]).await;
    let shown = ask(&["context", "show", "-o", "yaml", "--endpoint", &second]).await;
    let told = out(&shown);
    assert!(!told.contains("hushhush"), "{told}");
    assert!(
        told.contains("context two") && told.contains("--endpoint"),
        "{told}"
    );
    ask(&["context", "use", "-"]).await;
    let list = json(&out(&ask(&["context", "list", "-o", "json"]).await));
    let used = (&list[0]["current"], &list[1]["current"]);
    assert_eq!(used, (&true.into(), &false.into()), "{list}");
    assert_eq!(list[1]["shows"], "a token");

    let gone = ask(&["context", "remove", "two"]).await;
    assert!(err(&gone).contains("give --yes"), "{}", err(&gone));
    ask(&["context", "remove", "two", "--yes"]).await;
    let missing = ask(&["agents", "--context", "two"]).await;
    assert_eq!(missing.status.code(), Some(5));
    assert!(
        err(&missing).ends_with("there are one\n"),
        "{}",
        err(&missing)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn names_are_plain_and_wide_tables_have_more() {
    let node = node().await;
    let ask = async |args: &[&str]| {
        let output = meridian(&[args, &["--endpoint", &node.url()]].concat()).await;
        assert_eq!(output.status.code(), Some(0), "{}", err(&output));
        out(&output)
    };
    assert_eq!(ask(&["agents", "-o", "name"]).await, "ana\nben\n");
    assert_eq!(
        ask(&["agents"]).await,
        "AGENT  NAME  REGION  PRESENCE   SHIFT  LOAD  NODE  SHIFT CHANGE\n\
         ana    ANA   eu      available  off    0/3   -     -\n\
         ben    BEN   eu      break      off    0/3   -     -\n"
    );
    assert_eq!(
        ask(&["agents", "-o", "wide"]).await,
        "AGENT  NAME  REGION  PRESENCE   SHIFT  LOAD  NODE  SHIFT CHANGE  TEAM  SESSION  EXTRA  BREAK DUE\n\
         ana    ANA   eu      available  off    0/3   -     -             gold  4        0      -\n\
         ben    BEN   eu      break      off    0/3   -     -             gold  4        0      -\n"
    );
    let one = ask(&["agents", "show", "ben"]).await;
    assert!(
        one.starts_with("agent          ben\nname           BEN\n"),
        "{one}"
    );
    assert!(one.contains("session        4\n"), "{one}");
    let closed = ask(&["closures", "list"]).await;
    assert!(closed.contains("queue   sales  by hand"), "{closed}");
    assert_eq!(
        ask(&["closures", "list", "-o", "name"]).await,
        "queue/sales\nregion/eu\n"
    );
}

/// What bash is told while a line is typed.
async fn completed(line: &[&str], config: &Path) -> Vec<String> {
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
async fn a_shell_learns_names_that_are_there_and_nothing_of_trouble() {
    let node = node().await;
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("config.toml");
    let contexts = format!(
        "current = \"here\"\n[contexts.here]\nendpoints = [\"{}\"]\n[contexts.gone]\nendpoints = [\"{}\"]\n",
        node.url(),
        dead_url().await
    );
    std::fs::write(&config, contexts).unwrap();
    let typed = async |line: &[&str]| completed(line, &config).await;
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
async fn what_does_not_come_in_time_has_a_code_of_its_own() {
    let node = node().await;
    let url = node.url();
    let wait = async |args: &[&str]| {
        let common = ["--endpoint", &url, "--timeout", "700ms"];
        meridian(&[&["wait"], args, &common].concat()).await
    };
    let leader = wait(&["cluster", "--for", "leader"]).await;
    assert_eq!(
        (leader.status.code(), err(&leader).as_str()),
        (Some(0), "node 1 leads\n")
    );
    let late = wait(&["cluster", "--for", "members=3"]).await;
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
