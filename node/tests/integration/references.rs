//! Sends tickets again and again to real nodes, through the archive, an erasure and a retention.

use futures::future::join_all;
use meridian_proto::livechat::v1::privacy_service_client::PrivacyServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;

use crate::archive::{call_node, find_word, jump_ahead};
use crate::backup::leave_chat;
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, start_cluster, wait_until};
use crate::search::{find_hits, find_ids};

/// References without repeats, so that compression leaves them readable.
const ERASED: &str = "1q7xvk9wj3py";
const EXPIRED: &str = "2gd5lus6ae0io";

/// Sends a ticket to all nodes at once, each with its own request id, and returns the one chat.
async fn send_ticket(nodes: &[Process], reference: &str, previous: &str) -> String {
    let calls = nodes.iter().map(|node| {
        let request = StartChatRequest {
            request_id: uuid::Uuid::now_v7().to_string(),
            queue_id: "support".into(),
            visitor_id: reference[..1].into(),
            reference: reference.into(),
            previous_chat_id: previous.into(),
            ..Default::default()
        };
        call_node(node, request, async |c, r| {
            VisitorServiceClient::new(c).start_chat(r).await
        })
    });

    let responses = join_all(calls).await.into_iter();
    let mut ids = Vec::from_iter(responses.map(|r| r.chat.expect("a chat").chat_id));
    ids.dedup();
    assert_eq!(ids.len(), 1, "{ids:?}");
    ids.remove(0)
}

async fn list_ticket_chats(node: &Process, reference: &str) -> Vec<String> {
    let request = SearchChatsRequest {
        reference: reference.into(),
        ..Default::default()
    };
    let hits = find_hits(node, request).await;
    hits.into_iter().map(|hit| hit.chat_id).collect()
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_a_reference_names_one_chat_until_it_is_erased_or_expires() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_cluster(dir.path()).await;
    let queue = Queue {
        external: true,
        retention_days: 3,
        ..Default::default()
    };
    let anna = support_agent("anna", "r1", "en", 2);
    apply_config(&nodes, always_open(queue, vec![anna])).await;

    let first = send_ticket(&nodes, ERASED, "").await;
    let expired = send_ticket(&nodes, EXPIRED, "").await;
    assert_eq!(send_ticket(&nodes, ERASED, &first).await, first);
    assert_eq!(list_ticket_chats(&nodes[1], ERASED).await, [&*first]);
    assert!(list_ticket_chats(&nodes[1], &ERASED[..6]).await.is_empty());
    leave_chat(&nodes, &first).await;
    leave_chat(&nodes, &expired).await;

    // A day later, only an archive file knows the chats.
    jump_ahead(&mut nodes, 25).await;
    assert_eq!(send_ticket(&nodes, ERASED, "").await, first);
    assert_eq!(find_ids(&nodes[2], EXPIRED).await, [&*expired]);

    let reopened = send_ticket(&nodes, ERASED, &first).await;
    assert_eq!(send_ticket(&nodes, ERASED, "").await, reopened);
    assert_eq!(
        list_ticket_chats(&nodes[0], ERASED).await,
        [&*reopened, &*first]
    );
    for reference in [ERASED, EXPIRED] {
        assert!(!find_word(dir.path(), &reference[1..]).is_empty());
    }

    let request = EraseVisitorRequest {
        visitor_id: ERASED[..1].into(),
        ..Default::default()
    };
    call_node(&nodes[0], request, async |c, r| {
        PrivacyServiceClient::new(c).erase_visitor(r).await
    })
    .await;
    assert!(list_ticket_chats(&nodes[1], ERASED).await.is_empty());

    // The log and the snapshots keep a week.
    jump_ahead(&mut nodes, 5 * 24).await;
    jump_ahead(&mut nodes, 13 * 24).await;
    for reference in [ERASED, EXPIRED] {
        wait_until("no file has the reference", async || {
            find_word(dir.path(), &reference[1..]).is_empty()
        })
        .await;
    }
    assert_ne!(send_ticket(&nodes, ERASED, "").await, reopened);
    assert_ne!(send_ticket(&nodes, EXPIRED, "").await, expired);
}
