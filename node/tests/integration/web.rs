//! Tests the HTTP API for browsers and curl against real processes.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::{Child, ChildStdout, Command};

use crate::cluster::world::apply_anna_config;
use crate::cluster::{Process, spawn_node, start_steady_cluster, wait_until};
use crate::curl::{CurlResponse, curl};

const JSON: &str = "content-type: application/json";
const PAGE: &str = "https://www.example.com";

fn method_url(node: &Process, method: &str) -> String {
    format!("http://{}/livechat.v1.{method}", node.listen)
}

async fn post(node: &Process, method: &str, message: &Value, more: &[&str]) -> CurlResponse {
    let (address, message) = (method_url(node, method), message.to_string());
    curl(&[&["-H", JSON, "-d", &message, &address], more].concat()).await
}

fn chat_json(request_id: &str) -> Value {
    json!({"requestId": request_id, "visitorId": request_id, "queueId": "support", "languages": ["en"]})
}

/// Returns the human-readable form of the error detail of type `name`.
fn detail(answer: &CurlResponse, name: &str) -> Value {
    let body = answer.json();
    let mut details = body["details"].as_array().expect("details").iter();
    let detail = details.find(|detail| detail["type"] == name);
    detail.unwrap_or_else(|| panic!("no {name}: {body}"))["debug"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn curl_can_do_what_grpc_can() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    let node = &nodes[0];

    let started = post(node, "VisitorService/StartChat", &chat_json("a"), &[]).await;
    assert_eq!(started.status, 200, "{started:?}");
    let chat_id = started.json()["chat"]["chatId"]
        .as_str()
        .expect("an id")
        .to_owned();
    // A retry over HTTP/2 returns the same chat.
    let again = post(
        node,
        "VisitorService/StartChat",
        &chat_json("a"),
        &["--http2-prior-knowledge"],
    )
    .await;
    assert!(again.head.starts_with("http/2 200"), "{again:?}");
    assert_eq!(again.json()["chat"]["chatId"], chat_id);

    let one = json!({"chatId": chat_id});
    let message = format!("message={one}");
    let watched = method_url(node, "VisitorService/WatchChat");
    let watched = ["-G", "--data-urlencode", &message, &watched];
    let leave = async {
        let leave = json!({"chatId": chat_id, "requestId": "leave"});
        post(node, "VisitorService/LeaveChat", &leave, &[]).await
    };
    let (watched, left) = tokio::join!(curl(&watched), leave);
    assert_eq!(left.json()["chat"]["phase"], "CHAT_PHASE_CLOSED");
    assert!(
        watched.head.contains("content-type: text/event-stream"),
        "{watched:?}"
    );
    let events: Vec<&str> = watched.body.trim_end().split("\n\n").collect();
    let [.., last, end] = events[..] else {
        panic!("{watched:?}");
    };
    assert!(
        last.starts_with("data: {") && last.contains("CHAT_PHASE_CLOSED"),
        "{last}"
    );
    assert_eq!(end, "event: end\ndata: {}");

    // Errors name the field, regardless of the layer that detects them.
    for (message, field) in [
        (json!({"queue": "support"}), "message"),
        (
            json!({"requestId": "b", "visitorId": "b", "languages": ["en", 7]}),
            "languages[1]",
        ),
        (
            json!({"requestId": "b", "visitorId": "b", "queueId": "support", "topic": "x".repeat(4097)}),
            "topic",
        ),
    ] {
        let rejected = post(node, "VisitorService/StartChat", &message, &[]).await;
        assert_eq!(rejected.status, 400, "{rejected:?}");
        assert_eq!(
            detail(&rejected, "google.rpc.ErrorInfo")["reason"],
            "INVALID_FIELD"
        );
        let wrong = detail(&rejected, "google.rpc.BadRequest");
        assert_eq!(wrong["fieldViolations"][0]["field"], field, "{rejected:?}");
    }
    let unknown = json!({"chatId": "nobody"});
    for method in ["VisitorService/WatchChat", "SupervisorService/GetChat"] {
        let rejected = post(node, method, &unknown, &[]).await;
        assert_eq!(
            (rejected.status, rejected.json()["code"].clone()),
            (404, json!("not_found"))
        );
    }
    let agent = post(node, "AgentService/Work", &json!({}), &[]).await;
    assert_eq!(agent.status, 501);
    assert!(agent.body.contains("gRPC"), "{agent:?}");
    let got = curl(&[&method_url(node, "VisitorService/StartChat")]).await;
    assert_eq!(got.status, 405, "a link must start nothing: {got:?}");
    let form = curl(&["-d", "a=b", &method_url(node, "VisitorService/StartChat")]).await;
    assert_eq!(form.status, 400, "nor must a form: {form:?}");
}

/// A session of agent `anna` that uses only curl.
struct CurlSession {
    events: BufReader<ChildStdout>,
    _curl: Child,
}

impl CurlSession {
    fn open(node: &Process) -> Self {
        let address = method_url(node, "AgentService/Subscribe");
        let hello = json!({"agentId": "anna"}).to_string();
        let mut curl = Command::new("curl")
            .args(["-sSN", "--max-time", "60"])
            .args(["-H", JSON, "-d", &hello, &address])
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("curl is missing: run `make setup-tests`");
        let events = BufReader::new(curl.stdout.take().expect("what it prints"));
        Self {
            events,
            _curl: curl,
        }
    }

    /// Returns the next event of a kind, skipping others.
    async fn next_event(&mut self, kind: &str) -> Value {
        loop {
            let mut line = String::new();
            let read = self.events.read_line(&mut line).await.expect("text");
            assert!(read > 0, "the stream ended without {kind}");
            if let Some(event) = line.strip_prefix("data: ") {
                let event: Value = serde_json::from_str(event).expect("JSON");
                if !event[kind].is_null() {
                    return event[kind].clone();
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_can_work_by_curl_and_act_at_any_node() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    let link = method_url(&nodes[0], "AgentService/Subscribe?message=%7B%7D");
    let got = curl(&[&link]).await;
    assert_eq!(got.status, 405, "a link must open no session: {got:?}");

    let mut desk = CurlSession::open(&nodes[0]);
    let epoch = desk.next_event("welcome").await["epoch"].clone();
    let act = async |node: &Process, epoch: &Value, message: &Value| {
        let request = json!({"agentId": "anna", "epoch": epoch, "message": message});
        post(node, "AgentService/PerformAction", &request, &[]).await
    };
    let ready = json!({"requestId": "1", "setPresence": {"presence": "PRESENCE_AVAILABLE"}});
    let done = act(&nodes[1], &epoch, &ready).await;
    assert_eq!(done.status, 200, "{done:?}");
    let started = post(&nodes[0], "VisitorService/StartChat", &chat_json("a"), &[]).await;
    assert_eq!(started.status, 200, "{started:?}");
    let offer = desk.next_event("offer").await;
    let chat_id = &offer["chat"]["chatId"];
    let taken = json!({"chatId": chat_id, "assignment": offer["assignment"]});
    let accept = json!({"requestId": "2", "acceptOffer": taken});

    // A stale session is fenced, even for commands that otherwise need no session.
    let close =
        json!({"requestId": "2", "resolveEscalation": {"chatId": chat_id, "outcome": "none"}});
    for message in [&accept, &close] {
        let rejected = act(&nodes[2], &json!("1"), message).await;
        assert_eq!(rejected.status, 409, "{rejected:?}");
        let why = detail(&rejected, "google.rpc.ErrorInfo");
        assert_eq!(why["reason"], "SESSION_FENCED");
    }

    let done = act(&nodes[2], &epoch, &accept).await;
    assert_eq!(done.json()["requestId"], "2", "{done:?}");
    assert_eq!(desk.next_event("chat").await["phase"], "CHAT_PHASE_ACTIVE");
    let end = json!({"requestId": "3", "endChat": {"chatId": chat_id}});
    let done = act(&nodes[1], &epoch, &end).await;
    assert_eq!(done.status, 200, "{done:?}");
    let one = json!({"chatId": chat_id});
    let ended = post(&nodes[1], "SupervisorService/GetChat", &one, &[]).await;
    assert_eq!(ended.json()["chat"]["phase"], "CHAT_PHASE_CLOSED");

    let leave = json!({"requestId": "4", "signOff": {}});
    let done = act(&nodes[1], &epoch, &leave).await;
    assert_eq!(done.status, 200, "{done:?}");
    let mut rest = String::new();
    let read = desk.events.read_to_string(&mut rest).await;
    read.expect("text");
    assert!(rest.contains("PRESENCE_OFFLINE"), "{rest}");
    assert!(rest.ends_with("event: end\ndata: {}\n\n"), "{rest}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_allowed_origins_may_call() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &["--web-origins", PAGE]).await;
    apply_anna_config(&nodes).await;
    let node = &nodes[0];
    let method = "SupervisorService/ListQueues";
    let preflight = |origin: &str| {
        let (origin, address) = (format!("origin: {origin}"), method_url(node, method));
        let wants = ["method: POST", "headers: authorization,content-type"];
        let [verb, headers] = wants.map(|wants| format!("access-control-request-{wants}"));
        async move {
            curl(&[
                "-X", "OPTIONS", "-H", &origin, "-H", &verb, "-H", &headers, &address,
            ])
            .await
        }
    };
    let named = preflight(PAGE).await;
    let lines = [
        format!("access-control-allow-origin: {PAGE}"),
        "access-control-allow-headers: authorization,content-type".to_owned(),
    ];
    assert!(
        lines.iter().all(|line| named.head.contains(line)),
        "{named:?}"
    );
    let other = preflight("https://evil.example").await;
    assert!(
        !other.head.contains("access-control-allow-origin"),
        "{other:?}"
    );

    let nothing = json!({});
    let called = post(node, method, &nothing, &["-H", &format!("origin: {PAGE}")]).await;
    assert_eq!(called.status, 200, "{called:?}");
    assert!(called.head.contains(&lines[0]), "{called:?}");
    for foreign in [
        "origin: https://evil.example",
        "sec-fetch-site: cross-site",
        "host: evil.example",
    ] {
        let rejected = post(node, method, &nothing, &["-H", foreign]).await;
        assert_eq!(rejected.status, 403, "{foreign}: {rejected:?}");
        assert_eq!(
            detail(&rejected, "google.rpc.ErrorInfo")["reason"],
            "PERMISSION_DENIED"
        );
    }
}

/// Over HTTP/1.1 and HTTP/2, curl receives the error even if it is still sending the body.
#[tokio::test(flavor = "multi_thread")]
async fn rejected_request_gets_a_response() {
    let dir = tempfile::tempdir().expect("a directory");
    let ports = meridian_local_cluster::free_ports(2).expect("ports");
    let node = spawn_node(dir.path(), 1, ports[0], ports[1], &[]);
    wait_until("the node answers", async || node.status().await.is_some()).await;
    let message = json!({"requestId": "x".repeat(30_000)});
    for round in 0..60 {
        let version = ["--http1.1", "--http2-prior-knowledge"][round % 2];
        let (start, text) = ("VisitorService/StartChat", message.to_string());
        let address = method_url(&node, start);
        // Without a content type, curl sends a form.
        let form = [version, "-d", &text, &address];
        let (plain, foreign) = ([version], [version, "-H", "origin: https://a.example"]);
        let (form, unknown, foreign) = tokio::join!(
            curl(&form),
            post(&node, "VisitorService/Nothing", &message, &plain),
            post(&node, start, &message, &foreign),
        );
        let statuses = [form.status, unknown.status, foreign.status];
        // Over HTTP/2, other content types are treated as gRPC, whose errors have status 200.
        let rejected_form = [400, 200][round % 2];
        assert_eq!(statuses, [rejected_form, 501, 403], "round {round}");
    }
}
