//! Tests that an isolated node serves reads with their staleness, rejects writes quickly, and sends
//! its visitors and agents to other nodes.

use std::time::{Duration, Instant};

use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use tonic::{Code, Response, Status};
use tonic_types::StatusExt as _;

use crate::cluster::desktop::Desktop;
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, retry_on_nodes, start_cluster, wait_until};

/// A write waits 15 s for an election. One that ends sooner was rejected for the isolation.
const EARLY_REJECTION_MAX: Duration = Duration::from_secs(14);

async fn list_local_chats(node: &Process) -> Response<ListChatsResponse> {
    let mut client = SupervisorServiceClient::new(node.channel.clone());
    let listed = client.list_chats(ListChatsRequest::default()).await;
    listed.expect("a local read needs no quorum")
}

fn stale_ms(answer: &Response<ListChatsResponse>) -> Option<u64> {
    let header = answer.metadata().get("meridian-stale-ms")?;
    header.to_str().ok()?.parse().ok()
}

async fn start_chat(node: &Process, request_id: &str) -> Result<StartChatResponse, Status> {
    let request = StartChatRequest {
        request_id: request_id.into(),
        visitor_id: request_id.into(),
        queue_id: "support".into(),
        languages: vec!["en".into()],
        ..Default::default()
    };
    let mut client = VisitorServiceClient::new(node.channel.clone());
    Ok(client.start_chat(request).await?.into_inner())
}

async fn assert_agent_is_sent_away(node: &Process, desktop: &mut Desktop) {
    let ended = desktop.next_event(|_| None::<()>).await;
    let ended = ended.expect_err("redirected");
    assert_eq!(ended.code(), Code::Unavailable, "{ended}");
    assert_eq!(meridian_client::error_reason(&ended), "STREAM_ENDED");
    assert!(ended.get_details_retry_info().is_some(), "{ended:?}");

    let rejected = Desktop::open(node, desktop.epoch).await;
    assert!(rejected.is_err(), "an isolated node rejects sessions");
}

#[tokio::test]
async fn isolated_node_reports_staleness_and_rejects_writes() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_cluster(dir.path()).await;
    let anna = support_agent("anna", "r1", "en", 1);
    apply_config(&nodes, always_open(Queue::default(), vec![anna])).await;
    let channels = [nodes[0].channel.clone()];
    let first = retry_on_nodes(&channels, 0, async |_| start_chat(&nodes[0], "first").await);
    let first = first.await.expect("the chat starts");
    assert_eq!(stale_ms(&list_local_chats(&nodes[0]).await), None);

    let chat_id = first.chat.expect("a chat").chat_id;
    let mut client = VisitorServiceClient::new(nodes[0].channel.clone());
    let watch = WatchChatRequest { chat_id };
    let page = client.watch_chat(watch.clone()).await;
    let mut page = page.expect("the page follows its chat").into_inner();
    let mut desktop = Desktop::open_on_any(&nodes[..1], 0).await;

    nodes[1].kill();
    nodes[2].kill();
    // An early write waits only until the node detects its isolation, not for the full election
    // wait.
    let began = Instant::now();
    let rejected = start_chat(&nodes[0], "meanwhile").await;
    let rejected = rejected.expect_err("no quorum");
    assert!(rejected.message().contains("no leader with a majority"));
    assert!(
        began.elapsed() < EARLY_REJECTION_MAX,
        "{:?}",
        began.elapsed()
    );
    wait_until("the node detects its isolation", async || {
        stale_ms(&list_local_chats(&nodes[0]).await).is_some()
    })
    .await;
    let shown = list_local_chats(&nodes[0]).await;
    let age = stale_ms(&shown).expect("its age");
    assert!(age > 1_000, "longer than an election takes: {age}");
    assert_eq!(shown.into_inner().chats.len(), 1);
    let began = Instant::now();
    let rejected = start_chat(&nodes[0], "second").await;
    let rejected = rejected.expect_err("no quorum");
    assert_eq!(rejected.code(), Code::Unavailable);
    assert!(rejected.message().contains("no leader with a majority"));
    assert!(
        began.elapsed() < EARLY_REJECTION_MAX,
        "{:?}",
        began.elapsed()
    );

    // A visitor who stayed on this node would never see an agent answer.
    let ended = loop {
        match page.message().await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("the stream ended without a redirect"),
            Err(ended) => break ended,
        }
    };
    assert!(
        ended.message().contains("watch the chat on another"),
        "{ended:?}"
    );
    let rejected = client.watch_chat(watch).await.expect_err("not here");
    assert_eq!(rejected.code(), Code::Unavailable);
    assert_agent_is_sent_away(&nodes[0], &mut desktop).await;

    nodes[1].restart();
    wait_until("writes commit again", async || {
        start_chat(&nodes[0], "second").await.is_ok()
    })
    .await;
    wait_until("the node is no longer isolated", async || {
        stale_ms(&list_local_chats(&nodes[0]).await).is_none()
    })
    .await;
    Desktop::open_on_any(&nodes[..1], desktop.epoch).await;
}
