//! Tests failover, errors, exit codes, paging and watches against mock nodes.

use std::process::Output;
use std::time::{Duration, Instant};

use meridian_local_cluster::{PATIENCE, Signal, send_signal};
use meridian_mock_node::{MockNode, Script, dead_url};
use meridian_proto::livechat::v1::*;
use serde_json::Value;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, FieldViolation, StatusExt as _};

use crate::support::{command, err, meridian, out, repeat_until, run, test_config_path};

fn agent_states(count: usize) -> Vec<AgentState> {
    let agent = |i| AgentState {
        agent_id: format!("a{i:04}"),
        capacity: 3,
        ..Default::default()
    };
    (0..count).map(agent).collect()
}

fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|e| panic!("{e}: {text}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn skips_a_dead_endpoint() {
    let node = MockNode::start(Script {
        agents: agent_states(1),
        ..Default::default()
    })
    .await;
    let both = format!("{},{}", dead_url().await, node.url());
    let output = meridian(&["agents", "-q", "--endpoint", &both]).await;
    assert_eq!(
        (output.status.code(), out(&output).as_str()),
        (Some(0), "a0000\n")
    );
    // The environment variable also works, and the flag overrides it.
    let mut from_env = command(&["agents", "-q"]);
    from_env.env("MERIDIAN_ENDPOINTS", &both);
    assert_eq!(out(&run(from_env).await), "a0000\n");
    let mut overridden = command(&["agents", "-q", "--endpoint", &node.url()]);
    overridden.env("MERIDIAN_ENDPOINTS", dead_url().await);
    assert_eq!(run(overridden).await.status.code(), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn skips_and_reports_an_unavailable_node() {
    let first = MockNode::start(Script {
        unavailable: 100,
        ..Default::default()
    })
    .await;
    let second = MockNode::start(Script {
        agents: agent_states(1),
        ..Default::default()
    })
    .await;
    let args = [
        "agents",
        "-v",
        "--endpoint",
        &first.url(),
        "--endpoint",
        &second.url(),
    ];
    let output = meridian(&args).await;
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    assert_eq!(first.script().requests, 1);
    assert!(
        err(&output).contains("no leader is known; trying the next"),
        "{}",
        err(&output)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_during_an_election() {
    let node = MockNode::start(Script {
        unavailable: 3,
        agents: agent_states(1),
        ..Default::default()
    })
    .await;
    let output = meridian(&["agents", "--endpoint", &node.url()]).await;
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    assert_eq!(node.script().requests, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn times_out_without_a_leader() {
    let node = MockNode::start(Script {
        unavailable: usize::MAX,
        ..Default::default()
    })
    .await;
    let list =
        async || meridian(&["agents", "--timeout", "700ms", "--endpoint", &node.url()]).await;
    assert_eq!(list().await.status.code(), Some(3));
    // Retries are at least 100 ms apart. The default timeout would allow more of them.
    let requests = node.script().requests;
    assert!(requests < 8, "{requests}");

    let output = repeat_until(list, |output| err(output).contains("no leader")).await;
    let printed = err(&output);
    let expected = format!(
        "error: no leader is known (unavailable, from {})\n",
        node.url()
    );
    assert_eq!(printed, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_node_takes_only_its_share_of_the_time() {
    // Accepts connections, as a stopped process does, and never answers.
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent_url = format!("http://{}", silent.local_addr().unwrap());
    let node = MockNode::start(Script {
        agents: agent_states(1),
        ..Default::default()
    })
    .await;
    let both = format!("{silent_url},{}", node.url());
    let list = async || meridian(&["agents", "-q", "--timeout", "2s", "--endpoint", &both]).await;
    let output = repeat_until(list, |output| output.status.success()).await;
    assert_eq!(
        (output.status.code(), out(&output).as_str()),
        (Some(0), "a0000\n")
    );
    let output = meridian(&["agents", "--timeout", "300ms", "--endpoint", &silent_url]).await;
    assert_eq!(output.status.code(), Some(3), "{}", err(&output));
}

#[tokio::test(flavor = "multi_thread")]
async fn status_reports_a_missing_credential_as_a_rejection() {
    let node = MockNode::start(Script {
        status_error: Some(Status::unauthenticated("authentication required")),
        ..Default::default()
    })
    .await;
    let output = meridian(&["cluster", "status", "--endpoint", &node.url()]).await;
    let printed = err(&output);
    assert!(
        printed.starts_with("error: authentication required"),
        "{printed}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn waits_for_slow_diagnostics() {
    let node = MockNode::start(Script {
        diagnostics_delay: Duration::from_millis(1_500),
        ..Default::default()
    })
    .await;
    let url = node.url();
    let doctor =
        async || meridian(&["doctor", "--timeout=1s", "-o", "json", "--endpoint", &url]).await;
    // The only finding is the single voter.
    let has_one_finding = |output: &Output| {
        out(output).matches("\"subject\"").count() == 1 && out(output).contains("membership")
    };
    let output = repeat_until(doctor, has_one_finding).await;
    let found = parse_json(&out(&output));
    assert_eq!(found.as_array().map(Vec::len), Some(1), "{found}");
    assert_eq!(found[0]["subject"], "membership", "{found}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unreachable_cluster_exits_3_immediately() {
    let (one, two) = (dead_url().await, dead_url().await);
    let started = Instant::now();
    let args = [
        "agents",
        // A command that retried would outlast the test's patience.
        "--timeout=3m",
        "-o",
        "json",
        "--endpoint",
        &one,
        "--endpoint",
        &two,
    ];
    let output = meridian(&args).await;
    assert_eq!(output.status.code(), Some(3));
    assert!(started.elapsed() < PATIENCE);
    assert_eq!(out(&output), "");
    let error = &parse_json(&err(&output))["error"];
    assert_eq!(
        (&error["code"], &error["exitCode"]),
        (&"unreachable".into(), &3.into())
    );
    assert_eq!(error["tried"][1]["endpoint"], two.as_str());
    assert!(
        error["tried"][0]["error"]
            .as_str()
            .unwrap()
            .contains("refused"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_errors_exit_2() {
    for args in [
        &["agents", "--endpoint", "ftp://a:1"][..],
        &["agents", "--timeout", "10"],
        &["agents", "--timeout", "0s"],
        &["agents", "--timeout", "2h"],
        &["nonsense"],
        &["apply", "-f", "/nowhere/config.yaml"],
        &["cluster", "members", "delete", "3"],
    ] {
        assert_eq!(meridian(args).await.status.code(), Some(2), "{args:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn not_found_exits_5() {
    let node = MockNode::start(Script::default()).await;
    let output = meridian(&["chats", "show", "c9", "--endpoint", &node.url()]).await;
    assert_eq!(output.status.code(), Some(5));
    assert!(
        err(&output).starts_with("error: chat 'c9' is unknown"),
        "{}",
        err(&output)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_read_every_page() {
    let node = MockNode::start(Script {
        agents: agent_states(250),
        ..Default::default()
    })
    .await;
    let output = meridian(&["agents", "list", "-o", "json", "--endpoint", &node.url()]).await;
    let list = parse_json(&out(&output));
    assert_eq!(list.as_array().unwrap().len(), 250);
    assert_eq!(
        (&list[249]["agentId"], &list[0]["presence"]),
        (&"a0249".into(), &Value::Null)
    );
    assert_eq!(node.script().requests, 3);
    let yaml = meridian(&["agents", "-o", "yaml", "--endpoint", &node.url()]).await;
    assert_eq!(out(&yaml).matches("agentId: ").count(), 250);
    let table = out(&meridian(&["agents", "--endpoint", &node.url()]).await);
    assert!(table.starts_with("AGENT  NAME"), "{table}");
    assert_eq!(table.lines().count(), 251);
    assert!(!table.contains('\u{1b}'));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_list_has_no_header() {
    let node = MockNode::start(Script::default()).await;

    let table = meridian(&["agents", "--endpoint", &node.url()]).await;
    assert_eq!(out(&table), "");
    assert_eq!(err(&table), "the list is empty\n");

    let json = meridian(&["agents", "-o", "json", "--endpoint", &node.url()]).await;
    assert_eq!(out(&json), "[]\n");
}

fn rejection() -> Status {
    let mut details = ErrorDetails::with_bad_request(vec![FieldViolation::new(
        "agents[1].languages[0]",
        "'xx' is not a language",
    )]);
    details.set_error_info(
        "BAD_LANGUAGE",
        "meridian",
        [("tag".to_owned(), "xx".to_owned())],
    );
    details.set_retry_info(Some(Duration::from_millis(1_500)));
    Status::with_error_details(
        Code::InvalidArgument,
        "the configuration is refused",
        details,
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn rejection_names_the_line() {
    let node = MockNode::start(Script {
        apply_error: Some(rejection()),
        ..Default::default()
    })
    .await;
    let file = test_config_path();
    let output = meridian(&["apply", "-f", &file, "--endpoint", &node.url()]).await;
    assert_eq!(output.status.code(), Some(4));
    let url = node.url();
    let expected = format!(
        "error: the configuration is refused (invalid_argument, from {url})
  {file}:59:17: agents[1].languages[0]: 'xx' is not a language
  reason: BAD_LANGUAGE
    tag: xx
  try again in 1s500ms
"
    );
    assert_eq!(err(&output), expected);

    let output = meridian(&["apply", "-f", &file, "-o", "json", "--endpoint", &url]).await;
    let error = &parse_json(&err(&output))["error"];
    assert_eq!(error["violations"][0]["line"], 59);
    assert_eq!(error["violations"][0]["field"], "agents[1].languages[0]");
    assert_eq!(error["reason"]["reason"], "BAD_LANGUAGE");
    assert_eq!(
        (&error["retryAfter"], &error["exitCode"]),
        (&"1.500s".into(), &4.into())
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_an_invalid_file_before_sending() {
    let node = MockNode::start(Script::default()).await;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("bad.yaml");
    std::fs::write(
        &path,
        "queues:\n  - {id: q, offer_timeout: 20}\n  - {id: q}\n",
    )
    .unwrap();
    let path = path.display().to_string();
    let output = meridian(&["apply", "-f", &path, "--endpoint", &node.url()]).await;
    assert_eq!(output.status.code(), Some(4));
    let expected = format!(
        "{path}:2:28: queues[0].offer_timeout: '20' is not a duration; write it like 500ms, 20s, 2m40s or 1h
{path}:3:10: queues[1].id: 'q' is given twice; the first is on line 2
error: {path} has 2 problems; nothing was sent
"
    );
    assert_eq!(err(&output), expected);
    assert!(node.script().applied.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_resumes_on_the_next_node() {
    let chat = |log_index, phase: ChatPhase| Chat {
        chat_id: "c".to_owned(),
        phase: phase as i32,
        log_index,
        ..Default::default()
    };
    let first = MockNode::start(Script {
        watch: vec![chat(1, ChatPhase::Waiting), chat(3, ChatPhase::Active)],
        watch_end: Some(Status::unavailable("shutting down")),
        ..Default::default()
    });
    let first = first.await;
    let second = MockNode::start(Script {
        watch: vec![chat(2, ChatPhase::Offered), chat(4, ChatPhase::Closed)],
        ..Default::default()
    });
    let second = second.await;
    let both = format!("{},{}", first.url(), second.url());
    // The first node becomes permanently unavailable after its first request.
    let gone = first.clone();
    tokio::spawn(async move {
        while gone.script().requests == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        gone.script().unavailable = usize::MAX;
    });
    let output = meridian(&["chats", "watch", "c", "-o", "json", "--endpoint", &both]).await;
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    let text = out(&output);
    let phases: Vec<_> = text
        .lines()
        .map(|l| parse_json(l)["phase"].clone())
        .collect();
    // An update from the second replica is skipped if it is older than the last one printed.
    assert_eq!(
        phases,
        [
            "CHAT_PHASE_WAITING",
            "CHAT_PHASE_ACTIVE",
            "CHAT_PHASE_CLOSED"
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn piped_watch_prints_one_line_per_change() {
    let mut agents = agent_states(3);
    agents[1].presence = Presence::Available as i32;
    let node = MockNode::start(Script {
        agents,
        ..Default::default()
    })
    .await;
    let url = node.url();
    let args = [
        "agents",
        "--watch",
        "--presence",
        "available",
        "-o",
        "json",
        "--endpoint",
        &url,
    ];
    let output = meridian(&args).await;
    assert_eq!(output.status.code(), Some(4), "{}", err(&output));
    assert_eq!(parse_json(&out(&output))["agentId"], "a0001");
    let table = meridian(&["agents", "--watch", "--endpoint", &url]).await;
    assert_eq!(out(&table).lines().count(), 3);
}

/// Starts `chats watch` on a mock node, stops the node and waits for a failed reconnect.
async fn start_disconnected_watch() -> (std::process::Child, std::net::SocketAddr) {
    let waiting = Chat {
        chat_id: "c".to_owned(),
        phase: ChatPhase::Waiting as i32,
        log_index: 1,
        ..Default::default()
    };
    let node = MockNode::start(Script {
        watch: vec![waiting],
        watch_end: Some(Status::unavailable("shutting down")),
        ..Default::default()
    })
    .await;
    let args = ["chats", "watch", "c", "-o", "json", "--endpoint"];
    let mut child = command(&[&args[..], &[&node.url()]].concat())
        .spawn()
        .unwrap();
    while node.script().requests == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let address = node.stop().await;
    let stderr = std::io::BufReader::new(child.stderr.take().unwrap());
    tokio::task::spawn_blocking(move || {
        let lines = std::io::BufRead::lines(stderr).map(|l| l.unwrap());
        // The mock node has no conversations.
        let mut lines = lines.filter(|l| !l.contains("messages are not shown"));
        assert!(
            lines
                .next()
                .unwrap()
                .contains("opening it again until Ctrl-C")
        );
        assert!(lines.any(|l| l.ends_with("trying again")));
    })
    .await
    .unwrap();
    (child, address)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_survives_the_restart_of_its_only_node_and_repeats_nothing() {
    let (child, address) = start_disconnected_watch().await;
    let chat = |log_index, phase: ChatPhase| Chat {
        chat_id: "c".to_owned(),
        phase: phase as i32,
        log_index,
        ..Default::default()
    };
    let again = Script {
        watch: vec![chat(1, ChatPhase::Waiting), chat(2, ChatPhase::Closed)],
        ..Default::default()
    };
    let _again = MockNode::start_at(again, address).await;
    let output = tokio::task::spawn_blocking(move || child.wait_with_output().unwrap());
    let output = output.await.unwrap();
    assert_eq!(output.status.code(), Some(0));
    let text = out(&output);
    let phases: Vec<_> = text
        .lines()
        .map(|l| parse_json(l)["phase"].clone())
        .collect();
    assert_eq!(phases, ["CHAT_PHASE_WAITING", "CHAT_PHASE_CLOSED"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_ends_a_reconnecting_watch() {
    let (mut child, _) = start_disconnected_watch().await;
    send_signal(child.id(), Signal::INT).unwrap();
    let status = tokio::task::spawn_blocking(move || child.wait().unwrap());
    assert_eq!(status.await.unwrap().code(), Some(130));
}
