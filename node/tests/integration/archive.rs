//! The scenarios Erasure and Growth, and retention, on real nodes whose clocks jump by days.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use futures::StreamExt as _;
use meridian_blob_store::BackupStore;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::create_backup_request::AsOf;
use meridian_proto::livechat::v1::page_service_client::PageServiceClient;
use meridian_proto::livechat::v1::privacy_service_client::PrivacyServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{ToMillis as _, to_duration};
use meridian_runtime::clock::{Clock as _, WallClock};
use meridian_storage::archive::{read_blocks, unpack_block};
use tonic::transport::Channel;
use tonic::{Response, Status};

use crate::backup::{download_backup, leave_chat, phase, restore_and_start};
use crate::books::list_events;
use crate::cluster::desktop::Desktop;
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, retry_on_nodes, spawn_node, start_cluster, wait_until};

/// Words without repeats, so that RocksDB's compression leaves them readable.
const ERASED: &str = "Zq7XvK9wJ3pY";
const KEPT: &str = "Hb4RmT8cN2fW";
const HOUR_MS: i64 = 3_600_000;

pub(crate) async fn call_node<R: Clone, T>(
    node: &Process,
    request: R,
    call: impl AsyncFn(Channel, R) -> Result<Response<T>, Status>,
) -> T {
    let channels = std::slice::from_ref(&node.channel);
    let response = retry_on_nodes(channels, 0, async |channel| {
        call(channel, request.clone()).await
    });
    response.await.expect("the call succeeds").into_inner()
}

/// Starts a chat with 20 messages. The visitor's id is also the text of each.
pub(crate) async fn write_chat(node: &Process, queue: &str, visitor: &str) -> String {
    let start = StartChatRequest {
        request_id: uuid::Uuid::now_v7().to_string(),
        visitor_id: visitor.into(),
        queue_id: queue.into(),
        topic: visitor.into(),
        languages: vec!["en".into()],
        ..Default::default()
    };
    let started = call_node(node, start, async |c, r| {
        VisitorServiceClient::new(c).start_chat(r).await
    });
    let chat_id = started.await.chat.expect("the chat").chat_id;
    send_text(node, &chat_id, visitor, 19, None).await;
    chat_id
}

/// Sends `count` messages as the visitor, or notes as `staff`.
async fn send_text(
    node: &Process,
    chat_id: &str,
    text: &str,
    count: usize,
    staff: Option<StaffMember>,
) {
    let request = SendMessagesRequest {
        chat_id: chat_id.into(),
        sender_id: "page".into(),
        first_sequence: 1,
        messages: vec![
            OutgoingMessage {
                text: text.into(),
                ..Default::default()
            };
            count
        ],
        page_url: String::new(),
        internal: staff.is_some(),
        staff,
        last_seen_number: None,
    };
    call_node(node, request, async |c, r| {
        ConversationServiceClient::new(c).send_messages(r).await
    })
    .await;
}

/// Plays a whole chat, in which the visitor's id is also a note and the rating's comment.
pub(crate) async fn serve_chat(node: &Process, anna: &mut Desktop, visitor: &str) -> String {
    let chat_id = write_chat(node, "support", visitor).await;
    assert_eq!(anna.accept_next().await, chat_id);
    let staff = StaffMember {
        agent_id: "anna".into(),
        epoch: anna.epoch,
        ..Default::default()
    };
    // Only an answered chat can be rated.
    let answer = SendMessagesRequest {
        chat_id: chat_id.clone(),
        sender_id: "desk".into(),
        first_sequence: 1,
        messages: vec![OutgoingMessage {
            text: "hello".into(),
            ..Default::default()
        }],
        internal: false,
        staff: Some(staff.clone()),
        page_url: String::new(),
        last_seen_number: None,
    };
    call_node(node, answer, async |c, r| {
        ConversationServiceClient::new(c).send_messages(r).await
    })
    .await;
    send_text(node, &chat_id, visitor, 1, Some(staff)).await;
    leave_chat(std::slice::from_ref(node), &chat_id).await;
    let rating = RateChatRequest {
        request_id: "rate".into(),
        chat_id: chat_id.clone(),
        rating: 5,
        comment: visitor.into(),
        ..Default::default()
    };
    call_node(node, rating, async |c, r| {
        VisitorServiceClient::new(c).rate_chat(r).await
    })
    .await;
    chat_id
}

/// Exports a visitor. Returns the numbers of chats, and of messages and notes with the right text.
async fn count_exported(node: &Process, visitor: &str) -> [usize; 3] {
    let request = ExportVisitorRequest {
        visitor_id: visitor.into(),
        ..Default::default()
    };
    let mut parts = call_node(node, request, async |c, r| {
        PrivacyServiceClient::new(c).export_visitor(r).await
    })
    .await;
    let count =
        |entries: &[ConversationEntry]| entries.iter().filter(|e| e.text == visitor).count();
    let [mut chats, mut messages, mut notes] = [0; 3];
    while let Some(part) = parts.message().await.expect("a part") {
        chats += usize::from(part.chat.is_some());
        messages += count(&part.messages);
        notes += count(&part.notes);
    }
    [chats, messages, notes]
}

/// Lists the whole audit log, and checks that it has no gap and ends at the chain's head.
pub(crate) async fn list_audit_log(node: &Process) -> Vec<AuditRecord> {
    let request = ListAuditRecordsRequest {
        from_number: 1,
        page_size: 1_000,
    };
    let page = call_node(node, request, async |c, r| {
        AccessServiceClient::new(c).list_audit_records(r).await
    })
    .await;

    let numbers = page.records.iter().map(|record| record.number);
    assert!(numbers.eq(1..=page.last_number), "{page:?}");
    let last = page.records.last().expect("a record");
    assert_eq!(last.digest, page.last_digest);
    page.records
}

/// Adds a record to the audit log, and nothing that grows to the state or the journal.
async fn write_audit_record(node: &Process) {
    let request = PinLeaderRequest {
        request_id: uuid::Uuid::now_v7().to_string(),
        unpin: true,
        ..Default::default()
    };
    call_node(node, request, async |c, r| {
        AdminServiceClient::new(c).pin_leader(r).await
    })
    .await;
}

/// Restarts the nodes with their clocks `hours` ahead, and waits for their archive runs.
pub(crate) async fn jump_ahead(nodes: &mut [Process], hours: u32) {
    let count_runs = |node: &Process| node.log().matches("the archive run is complete").count();
    nodes.iter_mut().for_each(Process::kill);
    let before: Vec<usize> = nodes.iter().map(count_runs).collect();
    for node in nodes.iter_mut() {
        node.set_clock_ahead(hours);
        node.restart();
    }
    for (node, before) in nodes.iter().zip(before) {
        wait_until("the archive run is complete", async || {
            count_runs(node) > before
        })
        .await;
    }
}

/// Returns the files under `path` that contain `word`. Decompresses archive files.
pub(crate) fn find_word(path: &Path, word: &str) -> Vec<PathBuf> {
    if let Ok(entries) = path.read_dir() {
        return entries
            .flatten()
            .flat_map(|entry| find_word(&entry.path(), word))
            .collect();
    }
    // A running node may delete a file at any time.
    let mut bytes = std::fs::read(path).unwrap_or_default();
    if path
        .extension()
        .is_some_and(|extension| extension == "chats")
    {
        let read = read_blocks(path, |_, block| {
            let records = unpack_block(path, block)?
                .into_iter()
                .flat_map(|bundle| bundle.records);
            bytes.extend(records.flat_map(|record| [record.key, record.value].concat()));
            Ok(())
        });
        assert!(read.is_ok() || !path.exists(), "{read:?}");
    }
    Vec::from_iter(
        String::from_utf8_lossy(&bytes)
            .contains(word)
            .then(|| path.to_owned()),
    )
}

fn kinds_of_files(paths: &[PathBuf]) -> BTreeSet<&str> {
    paths
        .iter()
        .filter_map(|path| path.extension()?.to_str())
        .collect()
}

fn archive_names(dir: &Path, id: u64) -> BTreeSet<std::ffi::OsString> {
    let files = dir
        .join(format!("{id}/archive"))
        .read_dir()
        .expect("the archive");
    files.flatten().map(|file| file.file_name()).collect()
}

fn restore_from(dir: &Path, id: u64, backup: &Path) -> Process {
    restore_and_start(dir, id, &["restore", "--from", &backup.to_string_lossy()]).0
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_erased_word_is_in_no_file_and_no_restored_backup() {
    let [dir, backups, restored] = [(); 3].map(|()| tempfile::tempdir().expect("a directory"));
    let [dir, backups, restored] = [&dir, &backups, &restored].map(|dir| dir.path());
    let mut nodes = start_cluster(dir).await;
    let queue = Queue {
        sticky: to_duration(86_400_000),
        ..Default::default()
    };
    apply_config(
        &nodes,
        always_open(queue, vec![support_agent("anna", "r1", "en", 2)]),
    )
    .await;

    // The visitor gets a packed, a closed and an active chat.
    let mut anna = Desktop::open_on_any(&nodes, 0).await;
    anna.set_available().await;
    let packed = serve_chat(&nodes[0], &mut anna, ERASED).await;
    serve_chat(&nodes[0], &mut anna, KEPT).await;
    jump_ahead(&mut nodes, 25).await;
    let mut anna = Desktop::open_on_any(&nodes, 0).await;
    anna.set_available().await;
    let closed = serve_chat(&nodes[0], &mut anna, ERASED).await;
    write_chat(&nodes[0], "support", ERASED).await;
    let active = anna.accept_next().await;
    assert_eq!(count_exported(&nodes[0], ERASED).await, [3, 60, 2]);
    let request = GetChatContextRequest {
        chat_id: active.clone(),
        agent_id: "anna".into(),
    };
    let context = call_node(&nodes[0], request, async |c, r| {
        PageServiceClient::new(c).get_chat_context(r).await
    });
    let earlier = context.await.earlier_chats;
    assert_eq!(
        Vec::from_iter(earlier.iter().map(|chat| &chat.chat_id)),
        [&closed, &packed]
    );
    call_node(&nodes[0], CreateSnapshotRequest {}, async |c, r| {
        AdminServiceClient::new(c).create_snapshot(r).await
    })
    .await;
    let found = find_word(&dir.join("1"), ERASED);
    assert_eq!(
        kinds_of_files(&found),
        ["chats", "log", "past", "snap", "sst"].into()
    );
    let [before, after, rewound] = ["before", "after", "rewound"].map(|name| backups.join(name));
    let index = download_backup(&nodes[0], None, &before).await.log_index;

    // One node misses the erasure and all runs until the promised date.
    nodes[2].kill();
    let request = EraseVisitorRequest {
        visitor_id: ERASED.into(),
        ..Default::default()
    };
    let erased = call_node(&nodes[0], request, async |c, r| {
        PrivacyServiceClient::new(c).erase_visitor(r).await
    })
    .await;
    let chats = [packed, closed, active];
    assert_eq!(erased.chat_ids, chats);
    assert_eq!(count_exported(&nodes[1], ERASED).await, [0; 3]);
    let audit = list_audit_log(&nodes[0]).await;
    assert!(format!("{audit:?}").contains(&format!("erased chat {}", chats.join(", "))));
    for chat in &chats {
        assert_eq!(phase(&nodes[1], chat).await, None);
    }
    download_backup(&nodes[0], None, &after).await;
    download_backup(&nodes[0], Some(AsOf::AtIndex(index)), &rewound).await;

    let hours =
        ((erased.nodes_clean_at.to_millis() - WallClock.now().as_millis()) / HOUR_MS) as u32;
    jump_ahead(&mut nodes[..2], 49).await;
    jump_ahead(&mut nodes[..2], hours).await;
    for data in ["1", "2"] {
        assert_eq!(find_word(&dir.join(data), ERASED), [] as [PathBuf; 0]);
    }
    jump_ahead(&mut nodes[2..], hours).await;
    wait_until("no file has the word", async || {
        find_word(dir, ERASED).is_empty()
    })
    .await;
    for node in &nodes {
        assert_eq!(count_exported(node, KEPT).await, [1, 20, 1]);
    }
    drop(nodes);

    // Later backups know of the erasure. The earlier one needs the list.
    let mut nodes = vec![
        restore_from(restored, 4, &after),
        restore_from(restored, 5, &rewound),
    ];
    let store = BackupStore::new(backups).expect("a store");
    store
        .add_erased_chats(&chats.into())
        .await
        .expect("the list is written");
    nodes.push(restore_from(restored, 6, &before));
    assert_eq!(find_word(restored, ERASED), [] as [PathBuf; 0]);
    for node in &nodes {
        assert_eq!(count_exported(node, ERASED).await, [0; 3]);
        assert_eq!(count_exported(node, KEPT).await, [1, 20, 1]);
    }
}

/// Returns true if an archive file holds chats. The bundles of a series have no owner.
fn holds_chats(path: &Path) -> bool {
    let mut has_owner = false;
    let read = read_blocks(path, |_, block| {
        has_owner |= block.keys.iter().any(|key| !key.owner.is_empty());
        Ok(())
    });

    read.expect("the file is readable");
    has_owner
}

fn list_chat_files(dir: &Path, id: u64) -> Vec<PathBuf> {
    let folder = dir.join(format!("{id}/archive"));
    let names = archive_names(dir, id).into_iter();
    let paths = names.map(|name| folder.join(name));
    paths.filter(|path| holds_chats(path)).collect()
}

fn flip_archive_bit(dir: &Path, id: u64) {
    let path = list_chat_files(dir, id).pop().expect("a file");
    let mut bytes = std::fs::read(&path).expect("the file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(path, bytes).expect("the file is written");
}

async fn wait_repaired(node: &Process, repairs: usize) {
    wait_until("the file is repaired", async || {
        node.log().matches("an archive file is repaired").count() == repairs
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_damaged_files_are_repaired_from_other_nodes() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let mut nodes = start_cluster(dir).await;
    let agents = vec![support_agent("anna", "r1", "en", 1)];
    apply_config(&nodes, always_open(Queue::default(), agents)).await;
    let mut packed = Vec::new();
    for visitor in [KEPT, ERASED] {
        let chat = write_chat(&nodes[0], "support", visitor).await;
        leave_chat(&nodes, &chat).await;
        packed.push(chat);
    }
    jump_ahead(&mut nodes, 25).await;

    // A read finds the damage, and its retry succeeds.
    flip_archive_bit(dir, 1);
    let request = GetChatRequest {
        chat_id: packed.remove(0),
        ..Default::default()
    };
    call_node(&nodes[0], request, async |c, r| {
        SupervisorServiceClient::new(c).get_chat(r).await
    })
    .await;
    let mut admin = AdminServiceClient::new(nodes[0].channel.clone());
    wait_repaired(&nodes[0], 1).await;
    assert_eq!(count_exported(&nodes[0], ERASED).await, [1, 20, 0]);
    assert_eq!(archive_names(dir, 1), archive_names(dir, 2));
    let report = admin.diagnose(DiagnoseRequest::default()).await;
    assert!(format!("{report:?}").contains("it has repaired 1 of its archive files"));

    // The others rewrite the file for an erasure, so no identical copy is left.
    let request = EraseVisitorRequest {
        visitor_id: ERASED.into(),
        ..Default::default()
    };
    call_node(&nodes[2], request, async |c, r| {
        PrivacyServiceClient::new(c).erase_visitor(r).await
    })
    .await;
    nodes[2].kill();
    flip_archive_bit(dir, 3);
    jump_ahead(&mut nodes[..2], 50).await;
    jump_ahead(&mut nodes[2..], 50).await;
    wait_repaired(&nodes[2], 1).await;
    assert_eq!(count_exported(&nodes[2], KEPT).await, [1, 20, 0]);
    assert_eq!(
        find_word(&dir.join("3/archive"), ERASED),
        [] as [PathBuf; 0]
    );

    // The scrub at startup finds a missing file without any read.
    let events = list_events(&nodes[1]).await;
    let audit = list_audit_log(&nodes[1]).await;
    assert_eq!(find_word(&dir.join("2/archive"), "erased chat").len(), 1);
    nodes[1].kill();
    let names = archive_names(dir, 2);
    std::fs::remove_dir_all(dir.join("2/archive")).expect("the archive is removed");
    nodes[1].restart();
    wait_repaired(&nodes[1], names.len()).await;
    assert_eq!(count_exported(&nodes[1], KEPT).await, [1, 20, 0]);
    assert_eq!(list_events(&nodes[1]).await[..events.len()], events);
    assert_eq!(list_audit_log(&nodes[1]).await[..audit.len()], audit);
}

/// A start reads the snapshot and the state, so their size stands for its time. The benchmark
/// `growth` measures the times with a million chats.
#[tokio::test]
#[ignore = "slow"]
async fn slow_snapshots_do_not_grow_and_new_nodes_copy_the_archive() {
    const CHATS: u64 = 200;
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let mut nodes = start_cluster(dir).await;
    apply_config(
        &nodes,
        always_open(Queue::default(), vec![support_agent("anna", "r1", "en", 1)]),
    )
    .await;
    let mut sizes = Vec::new();
    for (chats, hours) in [(1, 25), (CHATS, 50)] {
        let visits = (0..chats).map(async |_| {
            leave_chat(&nodes, &write_chat(&nodes[0], "support", KEPT).await).await;
            write_audit_record(&nodes[0]).await;
        });
        futures::stream::iter(visits)
            .buffer_unordered(8)
            .count()
            .await;
        jump_ahead(&mut nodes, hours).await;
        let files = dir
            .join("1/snapshots")
            .read_dir()
            .expect("snapshots")
            .flatten();
        let snapshots = files.filter(|file| file.path().extension().is_some_and(|e| e == "snap"));
        sizes.extend(snapshots.map(|file| file.metadata().expect("a file").len()));
    }
    assert!(sizes[1] < sizes[0] + 4 * CHATS, "{sizes:?}");
    assert_losses_are_counted(&nodes[0], CHATS + 1).await;

    let ports = meridian_local_cluster::free_ports(2).expect("ports");
    nodes.push(spawn_node(dir, 4, ports[0], ports[1], &[]));
    wait_until("the new node runs", async || {
        nodes[3].status().await.is_some()
    })
    .await;
    let member = Some(Member {
        node_id: 4,
        region_id: "r1".into(),
        peer_address: ports[1].to_string(),
        ..Default::default()
    });
    call_node(&nodes[0], AddLearnerRequest { member }, async |c, r| {
        AdminServiceClient::new(c).add_learner(r).await
    })
    .await;
    let all = [1, 20, 0].map(|each| each * (CHATS as usize + 1));
    assert_eq!(count_exported(&nodes[3], KEPT).await, all);
    for id in 2..=4 {
        assert_eq!(archive_names(dir, id), archive_names(dir, 1), "node {id}");
    }

    let audit = list_audit_log(&nodes[0]).await;
    assert_eq!(list_audit_log(&nodes[3]).await[..audit.len()], audit);
    let events = list_events(&nodes[0]).await;
    drop(nodes);
    let survivor = dir.join("4").display().to_string();
    let new_dir = tempfile::tempdir().expect("a directory");
    let recover = ["recover", "--accept-loss", "--from", &survivor];
    let (recovered, _) = restore_and_start(new_dir.path(), 4, &recover);
    assert_eq!(count_exported(&recovered, KEPT).await, all);
    assert_eq!(list_events(&recovered).await[..events.len()], events);
    assert_eq!(list_audit_log(&recovered).await[..audit.len()], audit);
}

/// Previews a typo in the retention of events, and the removal of the queue with all chats.
async fn assert_losses_are_counted(node: &Process, chats: u64) {
    let mut put = always_open(Queue::default(), Vec::new());
    put.queues.clear();
    let workspace = put.workspace.as_mut().expect("a workspace");
    workspace.event_retention_days = 1;
    let request = ApplyConfigurationRequest {
        request_id: "typo".into(),
        put: Some(put),
        prune: true,
        dry_run: true,
        ..Default::default()
    };

    let plan = call_node(node, request, async |c, r| {
        AdminServiceClient::new(c).apply_configuration(r).await
    });
    let losses = plan.await.losses;
    let count = |kind| {
        let loss = losses.iter().find(|loss| loss.kind() == kind);
        loss.map_or(0, |loss| u64::from(loss.count))
    };
    assert!(count(LossKind::ReportDays) > 0, "{losses:?}");
    assert_eq!(count(LossKind::RemovedQueue), chats, "{losses:?}");
}

async fn assert_shorter_retention_asks(node: &Process) {
    let queue = Queue {
        retention_days: 1,
        ..Default::default()
    };
    let mut request = ApplyConfigurationRequest {
        request_id: "shorter".into(),
        put: Some(always_open(queue, Vec::new())),
        dry_run: true,
        ..Default::default()
    };
    let deletion = "retention_days deletes 1 of its closed chats";
    let plan = call_node(node, request.clone(), async |c, r| {
        AdminServiceClient::new(c).apply_configuration(r).await
    });
    assert!(format!("{:?}", plan.await).contains(deletion));

    request.dry_run = false;
    let mut admin = AdminServiceClient::new(node.channel.clone());
    let rejection = admin
        .apply_configuration(request)
        .await
        .expect_err("it is unconfirmed");
    assert!(rejection.message().contains(deletion), "{rejection}");
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_retention_deletes_only_its_queue_and_past_backups_unpack_chats() {
    let [dir, restored] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let (dir, restored) = (dir.path(), restored.path());
    let mut nodes = start_cluster(dir).await;
    let mut config = always_open(Queue::default(), vec![support_agent("anna", "r1", "en", 1)]);
    config.queues.push(Queue {
        id: "brief".into(),
        retention_days: 3,
        ..Default::default()
    });
    config
        .workspace
        .as_mut()
        .expect("a workspace")
        .event_retention_days = 2;
    apply_config(&nodes, config).await;
    write_audit_record(&nodes[0]).await;
    let kept = write_chat(&nodes[0], "support", KEPT).await;
    let backup = restored.join("backup");
    let while_open = download_backup(&nodes[0], None, &backup).await.log_index;
    leave_chat(&nodes, &kept).await;
    leave_chat(&nodes, &write_chat(&nodes[0], "brief", ERASED).await).await;

    jump_ahead(&mut nodes, 3 * 24 - 1).await;
    assert_eq!(count_exported(&nodes[1], ERASED).await, [1, 20, 0]);
    assert_shorter_retention_asks(&nodes[1]).await;
    download_backup(&nodes[0], Some(AsOf::AtIndex(while_open)), &backup).await;
    let past = restore_from(restored, 4, &backup);
    assert_eq!(count_exported(&past, KEPT).await, [1, 20, 0]);
    assert_ne!(phase(&past, &kept).await, Some(ChatPhase::Closed));
    let events = list_events(&past).await;
    assert!(events.iter().any(|event| event.chat_id == kept));
    assert!(events.iter().all(|event| event.queue_id != "brief"));
    let audit = list_audit_log(&past).await;
    assert_eq!(list_audit_log(&nodes[0]).await[..2], audit[..2]);
    assert_eq!(find_word(restored, ERASED), [] as [PathBuf; 0]);

    jump_ahead(&mut nodes, 4 * 24 + 1).await;
    for node in &nodes {
        assert_eq!(count_exported(node, ERASED).await, [0; 3]);
        assert_eq!(count_exported(node, KEPT).await, [1, 20, 0]);
        assert_eq!(list_chat_files(dir, node.id).len(), 1);
        assert_eq!(list_events(node).await[0].number, 1);
    }

    // Events have their own retention.
    jump_ahead(&mut nodes, 7 * 24).await;
    let events = list_events(&nodes[0]).await;
    assert!(events.iter().all(|event| event.chat_id.is_empty()));
    assert_eq!(list_audit_log(&nodes[0]).await[..2], audit[..2]);
    assert_eq!(count_exported(&nodes[0], KEPT).await, [1, 20, 0]);
}
