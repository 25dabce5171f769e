//! Sends events from real nodes to a receiver that verifies them with `standardwebhooks`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use data_encoding::BASE64;
use meridian_core::model::hooks::HOOK_EVENT_NAMES;
use meridian_proto::livechat::v1::{Hook, Queue};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use crate::backup::{download_backup, restore_and_start};
use crate::clients::tools;
use crate::cluster::world::{always_open, apply_config, leader_index, support_agent};
use crate::cluster::{Process, start_cluster_with, wait_until};
use crate::curl::curl;

/// The secret part of the receiver's URL.
const URL_TOKEN: &str = "T0PSECRET";

pub(crate) fn format_key(byte: u8) -> String {
    format!("whsec_{}", BASE64.encode(&[byte; 32]))
}

/// A running `receiver.py`. It knows only the newer of the hook's two keys.
pub(crate) struct Receiver {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Receiver {
    pub(crate) async fn start(port: u16, rejected_text: &str) -> Self {
        let mut process = Command::new(tools("python/bin/python"))
            .args(["-c", include_str!("receiver.py")])
            .args([&port.to_string(), &format_key(2), rejected_text])
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();

        let mut receiver = Self { process, lines };
        // The first line only reports that it listens.
        receiver.next_event().await;
        receiver
    }

    pub(crate) async fn next_event(&mut self) -> Value {
        let line = tokio::time::timeout(Duration::from_secs(90), self.lines.next_line()).await;
        let line = line.expect("an event in time").unwrap();
        serde_json::from_str(&line.expect("the receiver runs")).unwrap()
    }

    /// Returns the events in the order of their arrival, once all of `wanted` have arrived.
    async fn collect_events(&mut self, mut wanted: BTreeSet<u64>) -> Vec<Value> {
        let mut events = Vec::new();
        while !wanted.is_empty() {
            let event = self.next_event().await;
            wanted.remove(&read_number(&event["data"]["number"]));
            events.push(event);
        }
        events
    }

    async fn stop(mut self) {
        self.process.kill().await.unwrap();
    }
}

fn read_number(value: &Value) -> u64 {
    value.as_str().map_or(0, |text| text.parse().unwrap())
}

/// Calls a method, and retries during an election.
async fn call(node: &Process, method: &str, request: Value) -> Value {
    let url = format!("http://{}/livechat.v1.{method}", node.listen);
    for _ in 0..20 {
        let response = curl(&["--json", &request.to_string(), &url]).await;
        if response.status != 503 {
            assert_eq!(response.status, 200, "{method}: {response:?}");
            return response.json();
        }
    }
    panic!("{method} stayed unavailable: {}", node.log_tail());
}

/// Starts a chat whose first message is `topic`.
async fn start_chat(node: &Process, topic: &str) -> Value {
    let request = json!({
        "requestId": topic, "queueId": "support", "languages": ["en"], "topic": topic,
        "visitorId": topic, "contactDetails": {"name": "Kim"},
    });
    call(node, "VisitorService/StartChat", request).await["chat"]["chatId"].take()
}

async fn send_text(node: &Process, chat: &Value, text: &str) {
    let messages = json!([{"text": text}]);
    let request =
        json!({"chatId": chat, "senderId": text, "firstSequence": 1, "messages": messages});
    call(node, "ConversationService/SendMessages", request).await;
}

async fn read_hook(node: &Process) -> Value {
    call(node, "HookService/ListHooks", json!({})).await["hooks"][0].take()
}

/// Returns the numbers of the events after the hook's cursor.
async fn list_waiting(node: &Process) -> BTreeSet<u64> {
    let listed = call(node, "HookService/ListHooks", json!({})).await;
    (read_number(&listed["hooks"][0]["cursor"]) + 1..=read_number(&listed["lastEvent"])).collect()
}

async fn wait_idle(node: &Process) {
    wait_until("the hook has nothing to send", async || {
        list_waiting(node).await.is_empty() && read_hook(node).await["held"].is_null()
    })
    .await;
}

/// Returns the numbers of all events of chats.
async fn list_chat_events(node: &Process, chat: Option<&Value>) -> BTreeSet<u64> {
    let listed = call(node, "EventService/ListEvents", json!({"limit": 1000})).await;
    let events = listed["events"].as_array().unwrap().iter();
    let events = events.filter(|e| chat.map_or(e["chatId"].is_string(), |id| e["chatId"] == *id));
    events.map(|event| read_number(&event["number"])).collect()
}

/// Checks that no event came twice or before an earlier one of its subject. Returns the ids.
#[track_caller]
fn check_order(events: &[Value]) -> BTreeMap<u64, Value> {
    let mut newest = BTreeMap::new();
    let mut ids = BTreeMap::new();
    for event in events {
        let number = read_number(&event["data"]["number"]);
        let before = newest.insert(event["subject"].to_string(), number);
        assert!(before < Some(number), "{event} came after {before:?}");
        ids.insert(number, event["id"].clone());
    }
    ids
}

fn list_texts<'a>(events: &'a [Value], chat: &Value) -> Vec<Option<&'a str>> {
    let is_message = |e: &&Value| e["subject"] == *chat && e["type"] == "meridian.message_added";
    let messages = events.iter().filter(is_message);
    messages
        .map(|e| e["data"]["messageAdded"]["text"].as_str())
        .collect()
}

/// Starts a cluster with a hook to `port`. Returns the nodes and their flags.
async fn start_hook_cluster(dir: &Path, port: u16) -> (Vec<Process>, [String; 2]) {
    let secrets = dir.join("secrets");
    std::fs::create_dir(&secrets).unwrap();
    let url = format!("http://localhost:{port}/{URL_TOKEN}");
    for (name, secret) in [("url", url), ("old", format_key(1)), ("new", format_key(2))] {
        std::fs::write(secrets.join(name), secret).unwrap();
    }
    let flags = [
        format!("--secrets={}", secrets.display()),
        "--allow-private-destinations=127.0.0.1".to_owned(),
    ];
    let nodes = start_cluster_with(dir, &[&flags[0], &flags[1]]).await;

    let mut config = always_open(Queue::default(), vec![support_agent("anna", "r1", "en", 9)]);
    config.workspace.as_mut().unwrap().hooks = vec![Hook {
        id: "crm".into(),
        url_secret: "url".into(),
        signing_secrets: vec!["old".into(), "new".into()],
        events: HOOK_EVENT_NAMES.iter().map(ToString::to_string).collect(),
        include_contact: true,
        ..Hook::default()
    }];
    apply_config(&nodes, config).await;
    (nodes, flags)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_receiver_that_is_down_across_a_leader_change_gets_every_event() {
    let dir = tempfile::tempdir().unwrap();
    let port = meridian_local_cluster::free_ports(1).unwrap()[0].port();
    let mut receiver = Receiver::start(port, "").await;
    let (mut nodes, _) = start_hook_cluster(dir.path(), port).await;
    let mut leader = nodes.remove(leader_index(&nodes).await);

    let first = start_chat(&leader, "before").await;
    let mut events = receiver
        .collect_events(list_chat_events(&leader, None).await)
        .await;
    wait_idle(&leader).await;
    receiver.stop().await;

    let mut chats = vec![first];
    for topic in ["a", "b", "c"] {
        chats.push(start_chat(&leader, topic).await);
    }
    for chat in &chats {
        send_text(&leader, chat, "old-leader").await;
    }
    wait_until("the old leader fails", async || {
        read_hook(&leader).await["error"] == "the connection failed: connection refused"
    })
    .await;
    leader.kill();

    let removal = json!({"chatId": chats[1], "number": 2});
    call(&nodes[0], "ConversationService/RemoveMessage", removal).await;
    for chat in &chats {
        send_text(&nodes[0], chat, "new-leader").await;
        let request = json!({"requestId": format!("leave-{chat}"), "chatId": chat});
        call(&nodes[0], "VisitorService/LeaveChat", request).await;
    }
    wait_until("the new leader fails", async || {
        nodes
            .iter()
            .any(|node| node.log().contains("a hook failed"))
    })
    .await;

    let waiting = list_waiting(&nodes[0]).await;
    let mut receiver = Receiver::start(port, "").await;
    events.extend(receiver.collect_events(waiting).await);
    let ids = check_order(&events);
    let all = list_chat_events(&nodes[0], None).await;
    assert!(
        all.iter().all(|number| ids.contains_key(number)),
        "{all:?} {ids:?}"
    );
    assert_eq!(
        list_texts(&events, &chats[0]),
        ["before", "old-leader", "new-leader"].map(Some)
    );
    assert_eq!(
        list_texts(&events, &chats[1]),
        [Some("a"), None, Some("new-leader")]
    );
    let started = events.iter().find(|e| e["type"] == "meridian.chat_started");
    assert_eq!(started.unwrap()["data"]["contact"]["name"], "Kim");

    // A replay repeats the ids, also those that the old leader gave.
    wait_idle(&nodes[0]).await;
    let replay = json!({"requestId": "replay", "hookId": "crm", "fromEvent": all.first()});
    call(&nodes[0], "HookService/ReplayHook", replay).await;
    let mut replayed = receiver.collect_events(all.clone()).await;
    // The agent's session may end just before the replay. That event then comes twice.
    replayed.retain(|event| all.contains(&read_number(&event["data"]["number"])));
    let repeated = check_order(&replayed);
    assert!(all.iter().all(|number| repeated[number] == ids[number]));
    assert_eq!(
        ids.values()
            .map(Value::as_str)
            .collect::<BTreeSet<_>>()
            .len(),
        ids.len()
    );

    for log in nodes.iter().chain([&leader]).map(Process::log) {
        assert!(!log.contains(URL_TOKEN) && !log.contains("whsec_"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_rejected_event_holds_only_its_chat_and_waits_after_a_restore() {
    let dir = tempfile::tempdir().unwrap();
    let port = meridian_local_cluster::free_ports(1).unwrap()[0].port();
    let mut receiver = Receiver::start(port, "poison").await;
    let (nodes, flags) = start_hook_cluster(dir.path(), port).await;

    let held = start_chat(&nodes[0], "poison").await;
    send_text(&nodes[0], &held, "behind").await;
    let other = start_chat(&nodes[0], "other").await;
    let events = receiver
        .collect_events(list_chat_events(&nodes[0], Some(&other)).await)
        .await;
    assert_eq!(list_texts(&events, &held), []);
    wait_until("the cursor has passed the held events", async || {
        list_waiting(&nodes[0]).await.is_empty()
    })
    .await;

    let listed = call(
        &nodes[0],
        "HookService/ListHookDeliveries",
        json!({"hookId": "crm"}),
    )
    .await;
    let deliveries = listed["deliveries"].as_array().unwrap().iter();
    let messages: Vec<_> = deliveries
        .filter(|d| d["type"] == "message_added")
        .collect();
    let states: Vec<_> = messages
        .iter()
        .map(|d| d["state"].as_str().unwrap())
        .collect();
    assert_eq!(
        states,
        ["FAILING", "WAITING", "DELIVERED"].map(|s| format!("HOOK_DELIVERY_STATE_{s}"))
    );
    assert_eq!(
        messages[0]["error"],
        "the receiver answered with status 500"
    );
    let undelivered = messages[..2]
        .iter()
        .map(|d| read_number(&d["event"]))
        .collect();

    let file = dir.path().join("backup");
    download_backup(&nodes[0], None, &file).await;
    drop(nodes);
    receiver.stop().await;
    let mut receiver = Receiver::start(port, "").await;
    let how = ["restore", "--from", file.to_str().unwrap()];
    let (mut restored, _) = restore_and_start(dir.path(), 7, &how);
    restored.kill();
    restored.arguments.extend(flags);
    restored.restart();
    wait_until("the node has the restored state", async || {
        restored.status().await.is_some_and(|s| s.leader_id == 7)
    })
    .await;

    assert_eq!(
        call(&restored, "HookService/ListHooks", json!({})).await["paused"],
        true
    );
    call(&restored, "HookService/TestHook", json!({"hookId": "crm"})).await;
    assert_eq!(receiver.next_event().await["type"], "meridian.test");

    let resume = json!({"requestId": "resume", "paused": false});
    call(&restored, "DeliveryService/SetDeliveriesPaused", resume).await;
    let resumed = receiver.collect_events(undelivered).await;
    assert_eq!(list_texts(&resumed, &held), ["poison", "behind"].map(Some));

    // An event from before the backup keeps its id.
    wait_idle(&restored).await;
    let number = read_number(&events[0]["data"]["number"]);
    let replay = json!({"requestId": "replay", "hookId": "crm", "fromEvent": number});
    call(&restored, "HookService/ReplayHook", replay).await;
    let repeated = receiver.collect_events([number].into()).await;
    assert_eq!(repeated.last().unwrap()["id"], events[0]["id"]);
}
