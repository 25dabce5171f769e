//! Tests wait estimates and visitor leases on real processes, while visitors reconnect and nodes
//! freeze or crash.

use std::time::Duration;

use meridian_local_cluster::Signal;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_nonzero_duration;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tonic::Streaming;

use crate::cluster::desktop::Desktop;
use crate::cluster::world::{apply_anna_config, leader_index};
use crate::cluster::{Process, retry_on_nodes, start_cluster, start_steady_cluster, wait_until};

/// The minimum lease.
const LEASE_MS: u32 = 5_000;

fn chat_request(request_id: &str, lease_ms: u32) -> StartChatRequest {
    StartChatRequest {
        request_id: request_id.into(),
        visitor_id: request_id.into(),
        queue_id: "support".into(),
        languages: vec!["en".into()],
        reconnect_timeout: to_nonzero_duration(u64::from(lease_ms)),
        ..Default::default()
    }
}

async fn start_chat(node: &Process, request_id: &str, lease_ms: u32) -> String {
    let request = chat_request(request_id, lease_ms);
    let started = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
        VisitorServiceClient::new(channel)
            .start_chat(request.clone())
            .await
    });
    let chat = started.await.expect("the chat starts").into_inner().chat;
    chat.expect("the chat").chat_id
}

/// Opens a visitor's watch stream, which lasts until dropped.
async fn open_page(node: &Process, chat_id: &str) -> Streaming<VisitorChat> {
    let request = WatchChatRequest {
        chat_id: chat_id.into(),
    };
    let opened = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
        let mut page = VisitorServiceClient::new(channel)
            .watch_chat(request.clone())
            .await?
            .into_inner();
        page.message().await?;
        Ok(page)
    });
    opened.await.expect("a page")
}

/// Watches a chat like a browser, reconnecting to the next node when the stream ends. Stops when
/// dropped.
fn watch_with_reconnect(nodes: &[Process], first: usize, chat_id: &str) -> JoinSet<()> {
    let channels: Vec<_> = nodes.iter().map(|node| node.channel.clone()).collect();
    let request = WatchChatRequest {
        chat_id: chat_id.into(),
    };
    let mut page = JoinSet::new();
    page.spawn(async move {
        for channel in channels.iter().cycle().skip(first) {
            let mut client = VisitorServiceClient::new(channel.clone());
            if let Ok(stream) = client.watch_chat(request.clone()).await {
                let mut stream = stream.into_inner();
                while let Ok(Some(_)) = stream.message().await {}
            }
            sleep(Duration::from_millis(50)).await;
        }
    });
    page
}

async fn chat_at(node: &Process, chat_id: &str) -> Chat {
    let request = GetChatRequest {
        consistency: Consistency::Linearizable.into(),
        chat_id: chat_id.into(),
    };
    let got = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
        SupervisorServiceClient::new(channel)
            .get_chat(request.clone())
            .await
    });
    let chat = got.await.expect("a chat").into_inner().chat;
    chat.expect("the chat")
}

async fn phase(node: &Process, chat_id: &str) -> ChatPhase {
    chat_at(node, chat_id).await.phase()
}

/// Waits for a new, unwatched chat to expire. Earlier unwatched chats with the same lease have then
/// expired too.
async fn wait_one_lease(node: &Process, request_id: &str) {
    let alone = start_chat(node, request_id, LEASE_MS).await;
    wait_until("the lease of a chat without a page ends", async || {
        phase(node, &alone).await == ChatPhase::Closed
    })
    .await;
}

#[tokio::test]
async fn live_chat_expires_one_lease_after_its_last_watcher() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    let chat = start_chat(&nodes[0], "followed", LEASE_MS).await;
    let old = open_page(&nodes[1], &chat).await;
    let other_device = open_page(&nodes[2], &chat).await;
    // Simulate a reload: the new stream opens before the old one closes.
    let new = open_page(&nodes[1], &chat).await;
    drop((old, other_device));
    wait_one_lease(&nodes[0], "clock").await;
    assert_eq!(phase(&nodes[0], &chat).await, ChatPhase::Waiting);

    drop(new);
    wait_until("the lease ends", async || {
        phase(&nodes[0], &chat).await == ChatPhase::Closed
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_live_chat_survives_killed_and_frozen_nodes() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_cluster(dir.path()).await;
    apply_anna_config(&nodes).await;
    let lost = (leader_index(&nodes).await + 1) % 3;
    let (there, third) = ((lost + 1) % 3, (lost + 2) % 3);
    let back = start_chat(&nodes[there], "back", LEASE_MS).await;
    let gone = start_chat(&nodes[there], "gone", LEASE_MS).await;
    let pages = (
        open_page(&nodes[lost], &back).await,
        open_page(&nodes[lost], &gone).await,
    );
    wait_one_lease(&nodes[there], "clock 1").await;
    nodes[lost].kill();
    drop(pages);
    let page = open_page(&nodes[there], &back).await;
    wait_until("the chat whose page stays away ends", async || {
        phase(&nodes[there], &gone).await == ChatPhase::Closed
    })
    .await;
    wait_one_lease(&nodes[there], "clock 2").await;
    assert_eq!(phase(&nodes[there], &back).await, ChatPhase::Waiting);
    drop(page);

    nodes[lost].restart();
    let chat = start_chat(&nodes[there], "frozen", 60_000).await;
    let _page = watch_with_reconnect(&nodes, third, &chat);
    let is_followed = async |expected: bool| {
        let chat = chat_at(&nodes[there], &chat).await;
        assert_eq!(chat.phase(), ChatPhase::Waiting);
        chat.reconnect_deadline.is_none() == expected
    };
    wait_until("the page is recorded", async || is_followed(true).await).await;
    nodes[third].signal(Signal::STOP);
    wait_until("the page is gone", async || is_followed(false).await).await;
    nodes[third].signal(Signal::CONT);
    wait_until("the page is back", async || is_followed(true).await).await;
}

#[tokio::test]
async fn wait_estimate_matches_routing_and_emergency_closes() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    let node = &nodes[0];
    let estimate = async || {
        let request = EstimateWaitRequest {
            chat: Some(chat_request("", 0)),
            time_zone: "Asia/Kolkata".into(),
        };
        let response = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
            VisitorServiceClient::new(channel)
                .estimate_wait(request.clone())
                .await
        });
        response.await.expect("an estimate").into_inner()
    };
    let chance = async || estimate().await.availability();
    wait_until("the queue is unstaffed", async || {
        chance().await == Availability::Unstaffed
    })
    .await;

    let waits = start_chat(node, "waits", 0).await;
    assert_eq!(estimate().await.position, 2, "behind the one that waits");

    // A browser without a valid language or time zone.
    let unreadable = EstimateWaitRequest {
        chat: Some(StartChatRequest {
            languages: Vec::new(),
            accept_language: "*, xx;q=0.5".into(),
            ..chat_request("", 0)
        }),
        time_zone: "Etc/Unknown".into(),
    };
    let response = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
        VisitorServiceClient::new(channel)
            .estimate_wait(unreadable.clone())
            .await
    });
    let response = response.await.expect("an estimate").into_inner();
    assert_eq!(response.availability(), Availability::Unstaffed);

    let mut anna = Desktop::open(node, 0).await.expect("a session");
    anna.set_available().await;
    assert_eq!(anna.accept_next().await, waits);
    assert_eq!(chance().await, Availability::Open);
    let second = start_chat(node, "second", 0).await;
    assert_eq!(anna.accept_next().await, second);
    assert_eq!(chance().await, Availability::Busy);

    let closed = async |open: bool| {
        let request = SetEmergencyCloseRequest {
            request_id: format!("close {open}"),
            actor: "ops".into(),
            target: Some(set_emergency_close_request::Target::QueueId(
                "support".into(),
            )),
            open,
            reason: "a flood".into(),
            ..Default::default()
        };
        let done = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
            AdminServiceClient::new(channel)
                .set_emergency_close(request.clone())
                .await
        });
        done.await
            .expect("done")
            .into_inner()
            .emergency_closes
            .len()
    };
    assert_eq!(closed(false).await, 1);
    assert_eq!(chance().await, Availability::Closed);
    assert_eq!(estimate().await.opens_at, None, "until it is opened again");
    assert_eq!(closed(true).await, 0);
    assert_eq!(chance().await, Availability::Busy);
}
