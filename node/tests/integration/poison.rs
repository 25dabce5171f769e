//! Follows the runbook for a log entry that stops a node, with the deliberate bugs of `trip_on`.

use std::path::Path;
use std::time::Duration;

use meridian_local_cluster::{STEADY_FLAGS, Signal, free_ports};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::history_service_client::HistoryServiceClient;
use meridian_proto::livechat::v1::privacy_service_client::PrivacyServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_duration;
use tonic::Status;
use tonic::transport::Channel;

use crate::backup::{output_text, phase, restore_and_start, run_offline, start_chat};
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, spawn_node, wait_ready, wait_until};

/// Starts a cluster of one node in `dir/1`. Returns it and the id of a chat without a bug.
async fn start_with_chat(dir: &Path, queue: Queue, flags: &[&str]) -> (Process, String) {
    let ports = free_ports(2).unwrap();
    let flags = [&STEADY_FLAGS, flags].concat();
    let nodes = [spawn_node(dir, 1, ports[0], ports[1], &flags)];

    let members = vec![Member {
        node_id: 1,
        region_id: "r1".into(),
        peer_address: ports[1].to_string(),
        ..Default::default()
    }];
    let request = InitializeClusterRequest { members };
    wait_until("the cluster is formed", async || {
        let mut admin = AdminServiceClient::new(nodes[0].channel.clone());
        admin.initialize_cluster(request.clone()).await.is_ok()
    })
    .await;

    let anna = support_agent("anna", "r1", "en", 1);
    apply_config(&nodes, always_open(queue, vec![anna])).await;
    let other = start_chat(&nodes, "other").await.chat_id;
    let [node] = nodes;
    (node, other)
}

async fn ask_question(channel: Channel, topic: &str) -> Result<(), Status> {
    let request = StartChatRequest {
        request_id: "poison".into(),
        visitor_id: "kim".into(),
        queue_id: "support".into(),
        languages: vec!["en".into()],
        topic: topic.into(),
        ..Default::default()
    };
    let mut client = VisitorServiceClient::new(channel);
    client.start_chat(request).await.map(drop)
}

async fn send_text(channel: Channel, chat_id: String, text: &str) -> Result<(), Status> {
    let request = SendMessagesRequest {
        chat_id,
        sender_id: "page".into(),
        first_sequence: 1,
        messages: vec![OutgoingMessage {
            text: text.into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut client = ConversationServiceClient::new(channel);
    client.send_messages(request).await.map(drop)
}

/// Returns all that `verify` prints about the old node's data.
fn verify_data(dir: &Path, flags: &[&str]) -> String {
    let data = dir.join("1").display().to_string();
    output_text(&run_offline(&[&["verify", data.as_str()], flags].concat()))
}

/// Returns the flags of the `recover` command that an error of `verify` gives.
fn parse_advice(error: &str) -> Vec<&str> {
    let advice = error.split_once("`meridian cluster recover ");
    let flags = advice.and_then(|(_, rest)| rest.split_once('`'));
    let (flags, _) = flags.unwrap_or_else(|| panic!("no advice in {error}"));
    flags.split(' ').collect()
}

async fn recover_node(dir: &Path, flags: &[&str]) -> Process {
    let new_dir = dir.join("new");
    std::fs::create_dir(&new_dir).unwrap();
    let from = format!("--from={}", dir.join("1").display());
    let how = [&["recover", "--accept-loss", from.as_str()], flags].concat();

    let (node, _) = restore_and_start(&new_dir, 1, &how);
    wait_ready(&node).await;
    node
}

#[track_caller]
fn assert_refused(result: Result<(), Status>) {
    let refusal = result.unwrap_err();
    assert!(refusal.message().contains("is refused"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_retry_of_a_command_that_panicked_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut node, other) = start_with_chat(dir, Queue::default(), &[]).await;

    drop(ask_question(node.channel.clone(), "panic in command").await);
    assert!(!node.exit().await.success());
    let error = verify_data(dir, &[]);
    assert!(error.contains("its command fails"), "{error}");
    let flags = parse_advice(&error);
    let entry = format!("log entry {} (start_chat)", flags[1]);
    assert!(node.log_tail().contains(&entry), "{}", node.log_tail());

    let nodes = [recover_node(dir, &flags).await];
    assert_refused(ask_question(nodes[0].channel.clone(), "panic in command").await);
    assert_eq!(phase(&nodes[0], &other).await, Some(ChatPhase::Waiting));
    start_chat(&nodes, "next").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chat_whose_timer_panics_is_set_aside() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let queue = Queue {
        max_wait: to_duration(1_000),
        service_level_threshold: to_duration(1_000),
        ..Queue::default()
    };
    let (mut node, other) = start_with_chat(dir, queue, &[]).await;

    drop(ask_question(node.channel.clone(), "panic in timer").await);
    assert!(!node.exit().await.success());
    let error = verify_data(dir, &[]);
    let flags = parse_advice(&error);
    let ["--before-index", _, "--set-aside", chat_id] = flags[..] else {
        panic!("{error}");
    };
    let summary = verify_data(dir, &flags[..2]);
    assert!(summary.contains("would stop at once"), "{summary}");
    let summary = verify_data(dir, &flags);
    assert!(!summary.contains("WARNING"), "{summary}");

    let node = recover_node(dir, &flags).await;
    assert_eq!(phase(&node, chat_id).await, Some(ChatPhase::Closed));
    let others_phase = phase(&node, &other).await;
    assert!(others_phase.is_some_and(|phase| phase != ChatPhase::Closed));
    let search = SearchChatsRequest {
        query: "timer".into(),
        tag: "set-aside".into(),
        ..Default::default()
    };
    wait_until("a supervisor finds its words", async || {
        let mut client = HistoryServiceClient::new(node.channel.clone());
        let found = client.search_chats(search.clone()).await;
        found.is_ok_and(|found| format!("{found:?}").contains(chat_id))
    })
    .await;

    let erasure = EraseVisitorRequest {
        chat_id: chat_id.into(),
        ..Default::default()
    };
    let mut privacy = PrivacyServiceClient::new(node.channel.clone());
    let erased = privacy.erase_visitor(erasure).await.unwrap().into_inner();
    assert_eq!(erased.chat_ids, [chat_id]);
    assert_eq!(phase(&node, chat_id).await, None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_command_that_loops_is_named_and_nothing_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let metrics = free_ports(1).unwrap()[0];
    let flag = format!("--metrics-listen={metrics}");
    let (mut node, chat) = start_with_chat(dir, Queue::default(), &[flag.as_str()]).await;

    let poison = send_text(node.channel.clone(), chat.clone(), "loop in command");
    tokio::spawn(poison);
    wait_until("the status names the entry", async || {
        let status = node.status().await;
        status.is_some_and(|status| {
            status
                .not_ready
                .contains("(send_messages) has not finished")
        })
    })
    .await;

    let client = reqwest::Client::builder().no_proxy();
    let client = client.timeout(Duration::from_secs(60)).build().unwrap();
    for (path, expected) in [
        ("readyz", "(send_messages) has not finished"),
        ("metrics", "meridian_chats{"),
    ] {
        let response = client.get(format!("http://{metrics}/{path}")).send().await;
        let text = response.unwrap().text().await.unwrap();
        assert!(text.contains(expected), "{text}");
    }

    node.signal(Signal::TERM);
    node.exit().await;
    let error = verify_data(dir, &["--entry-seconds-max=1"]);
    assert!(error.contains("its command has not finished"), "{error}");
    let flags = parse_advice(&error);
    let entry = format!("log entry {} (send_messages)", flags[1]);
    assert!(node.log_tail().contains(&entry), "{}", node.log_tail());

    let node = recover_node(dir, &flags).await;
    assert_refused(send_text(node.channel.clone(), chat.clone(), "loop in command").await);
    let sent = send_text(node.channel.clone(), chat, "hello").await;
    sent.unwrap();
}
