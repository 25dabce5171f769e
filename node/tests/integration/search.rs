//! Searches on real nodes, through rebuilds, an erasure and the end of a retention.

use std::path::Path;

use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::history_service_client::HistoryServiceClient;
use meridian_proto::livechat::v1::privacy_service_client::PrivacyServiceClient;
use meridian_proto::livechat::v1::*;

use crate::archive::{call_node, find_word, jump_ahead, serve_chat, write_chat};
use crate::backup::{download_backup, leave_chat, restore_and_start};
use crate::cluster::desktop::Desktop;
use crate::cluster::world::{always_open, apply_config, leader_index, support_agent};
use crate::cluster::{Process, start_cluster, wait_until};

/// Words in lower case, as the index stores them. Its compression drops only their first letters.
const ERASED: &str = "1zq7xvk9wj3py";
const EXPIRED: &str = "2gd5lus6ae0io";
const KEPT: &str = "3hb4rmt8cn2fw";

/// Returns all pages of a search, once the node's store is complete.
pub(crate) async fn find_hits(node: &Process, mut request: SearchChatsRequest) -> Vec<ChatHit> {
    let mut hits = Vec::new();
    request.page_size = 2;

    // A search of an incomplete store waits some seconds by itself.
    for _ in 0..20 {
        let page = call_node(node, request.clone(), async |c, r| {
            HistoryServiceClient::new(c).search_chats(r).await
        });
        let page = page.await;
        if !page.store.expect("a status").complete {
            continue;
        }

        hits.extend(page.chats);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return hits;
        }
    }
    panic!("the store stays incomplete: {}", node.log_tail());
}

pub(crate) async fn find_ids(node: &Process, query: &str) -> Vec<String> {
    let request = SearchChatsRequest {
        query: query.to_owned(),
        ..Default::default()
    };
    let hits = find_hits(node, request).await;
    hits.into_iter().map(|hit| hit.chat_id).collect()
}

fn is_in_store(dir: &Path, node: &Process, word: &str) -> bool {
    let store = dir.join(format!("{}/reporting", node.id));
    !find_word(&store, &word[1..]).is_empty()
}

/// Restarts two nodes: one with a destroyed header, and one with damage that only a query finds.
fn damage_stores(dir: &Path, nodes: &mut [Process]) {
    nodes[1].kill();
    let store = dir.join("2/reporting");
    std::fs::remove_dir_all(&store).expect("a store");
    std::fs::create_dir(&store).expect("a directory");
    std::fs::write(store.join("store.sqlite"), [7; 8_192]).expect("a file");
    nodes[1].restart();

    // The archive run has emptied the write-ahead log, so the chats are in the file itself.
    nodes[2].kill();
    let file = dir.join("3/reporting/store.sqlite");
    let mut bytes = std::fs::read(&file).expect("a file");
    for page in bytes.chunks_mut(4_096) {
        if String::from_utf8_lossy(page).contains(&KEPT[1..]) {
            page.fill(7);
        }
    }
    std::fs::write(file, bytes).expect("a file");
    nodes[2].restart();
}

/// Returns the `index` of the last log line with a message.
fn find_last_index<'a>(log: &'a str, message: &str) -> Option<&'a str> {
    let (_, fields) = log.rsplit_once(&format!("{message} index="))?;
    fields.split_whitespace().next()
}

/// Waits until each store has followed an archive run other than `earlier`, and returns its index.
///
/// A store may be purged before its node has logged its start.
async fn wait_purged(nodes: &[Process], earlier: &str) -> String {
    let find_run = |node: &Process| {
        let log = node.log();
        let purged = find_last_index(&log, "search and reports is purged")?;
        let completed = find_last_index(&log, "the archive run is complete")?;
        (purged == completed && purged != earlier).then(|| purged.to_owned())
    };

    for node in nodes {
        wait_until("the store is purged", async || find_run(node).is_some()).await;
    }
    find_run(&nodes[0]).expect("a run")
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_all_nodes_find_the_same_chats_and_forget_erased_and_expired_words() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let mut nodes = start_cluster(dir).await;
    let mut config = always_open(Queue::default(), vec![support_agent("anna", "r1", "en", 2)]);
    config.queues.push(Queue {
        id: "brief".into(),
        retention_days: 3,
        ..Default::default()
    });
    apply_config(&nodes, config).await;

    let mut anna = Desktop::open_on_any(&nodes, 0).await;
    anna.set_available().await;
    let erased = serve_chat(&nodes[0], &mut anna, ERASED).await;
    let kept = serve_chat(&nodes[0], &mut anna, KEPT).await;
    let expired = write_chat(&nodes[0], "brief", EXPIRED).await;
    leave_chat(&nodes, &expired).await;

    // The rating and its comment arrive after the close.
    for source in [TextSource::Notes, TextSource::Comment] {
        let request = SearchChatsRequest {
            query: KEPT.to_uppercase(),
            source: source.into(),
            agent_id: "anna".into(),
            min_rating: 5,
            ..Default::default()
        };
        let hits = find_hits(&nodes[1], request).await;
        assert_eq!(Vec::from_iter(hits.iter().map(|h| &h.chat_id)), [&kept]);
        assert_eq!(hits[0].snippet.as_ref().expect("a snippet").matched, KEPT);
    }
    assert_eq!(find_ids(&nodes[0], "").await, [&*expired, &*kept, &*erased]);

    // Rebuilt from archive files, two stores agree with the one that followed the events.
    let all = find_hits(&nodes[0], SearchChatsRequest::default()).await;
    jump_ahead(&mut nodes, 25).await;
    let first_run = wait_purged(&nodes, "").await;
    damage_stores(dir, &mut nodes);
    for node in &nodes {
        assert_eq!(find_ids(node, KEPT).await, [&*kept]);
        assert_eq!(find_hits(node, SearchChatsRequest::default()).await, all);
        assert!(is_in_store(dir, node, ERASED) && is_in_store(dir, node, EXPIRED));
    }
    assert!(nodes[2].log().contains("rebuilds"), "{}", nodes[2].log());

    // A store that is deleted under a running node comes back by itself.
    std::fs::remove_dir_all(dir.join("1/reporting")).expect("a store");
    wait_until("the store is created again", async || {
        dir.join("1/reporting/store.sqlite").exists()
    })
    .await;
    assert_eq!(find_ids(&nodes[0], KEPT).await, [&*kept]);

    let request = EraseVisitorRequest {
        visitor_id: ERASED.into(),
        ..Default::default()
    };
    call_node(&nodes[0], request, async |c, r| {
        PrivacyServiceClient::new(c).erase_visitor(r).await
    })
    .await;
    assert!(find_ids(&nodes[1], ERASED).await.is_empty());

    jump_ahead(&mut nodes, 5 * 24).await;
    wait_purged(&nodes, &first_run).await;
    for node in &nodes {
        assert_eq!(find_ids(node, "").await, [&*kept]);
        assert!(is_in_store(dir, node, KEPT));
        assert!(!is_in_store(dir, node, ERASED) && !is_in_store(dir, node, EXPIRED));
        assert!(!node.log().contains(ERASED));
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_a_store_catches_up_after_a_snapshot_a_full_disk_and_a_restore() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let mut nodes = start_cluster(dir).await;
    let anna = support_agent("anna", "r1", "en", 2);
    apply_config(&nodes, always_open(Queue::default(), vec![anna])).await;
    let before = write_chat(&nodes[0], "support", ERASED).await;
    leave_chat(&nodes, &before).await;
    assert_eq!(find_ids(&nodes[2], ERASED).await, [&*before]);

    // The others purge the log that node 3 lacks.
    nodes[2].kill();
    let missed = write_chat(&nodes[0], "support", KEPT).await;
    leave_chat(&nodes, &missed).await;
    for n in 0..160 {
        write_chat(&nodes[0], "support", &format!("filler{n}")).await;
    }
    wait_until("the others have a snapshot", async || {
        let first = nodes[0].status().await.unwrap_or_default();
        let second = nodes[1].status().await.unwrap_or_default();
        first.snapshot_index.min(second.snapshot_index) > 0
    })
    .await;

    // A leader delays its purge while it is sending those entries. A follower does not.
    let follower = &nodes[1 - leader_index(&nodes).await];
    let transfer = TransferLeaderRequest {
        node_id: follower.id,
    };
    call_node(follower, transfer, async |c, r| {
        AdminServiceClient::new(c).transfer_leader(r).await
    })
    .await;
    nodes[2].restart();
    assert_eq!(find_ids(&nodes[2], KEPT).await, [&*missed]);
    assert_eq!(find_ids(&nodes[2], ERASED).await, [&*before]);

    wait_until("node 3 reports the leader's snapshot", async || {
        nodes[2].log().contains("installed a snapshot")
    })
    .await;

    // No disk has this much room, so node 3 must not index the next chat.
    nodes[2].kill();
    nodes[2]
        .arguments
        .push("--disk-reserve-mib=1000000000".to_owned());
    nodes[2].restart();
    let late = write_chat(&nodes[0], "support", EXPIRED).await;
    leave_chat(&nodes, &late).await;
    wait_until("the store stops", async || {
        nodes[2].log().contains("too full to update the store")
    })
    .await;
    assert!(!is_in_store(dir, &nodes[2], EXPIRED));
    nodes[2].kill();
    nodes[2].arguments.pop();
    nodes[2].restart();
    assert_eq!(find_ids(&nodes[2], EXPIRED).await, [&*late]);

    let file = dir.join("backup");
    download_backup(&nodes[2], None, &file).await;
    drop(nodes);
    let how = ["restore", "--from", file.to_str().expect("a path")];
    let (restored, _) = restore_and_start(dir, 11, &how);
    let closed = SearchChatsRequest {
        closed: Some(true),
        ..Default::default()
    };
    let ids = find_hits(&restored, closed)
        .await
        .into_iter()
        .map(|hit| hit.chat_id);
    assert_eq!(Vec::from_iter(ids), [&*late, &*missed, &*before]);
    assert_eq!(find_ids(&restored, "\"filler7\"").await.len(), 1);
    assert_eq!(find_ids(&restored, KEPT).await, [&*missed]);
}
