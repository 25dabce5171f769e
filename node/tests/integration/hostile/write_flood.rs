//! Tests that one client's flood of writes leaves room for the others.
//!
//! The flood takes its pace from the node's commits. At a fixed rate, the rejections alone would
//! use up a slow machine, and no write would get through however fair the queue is.

use std::cell::Cell;

use tokio::sync::watch;
use tokio::task::JoinSet;

use super::*;
use crate::cluster::start_single_node;

/// More than the 2,048 writes in flight and the 4,096 queued ones that any node allows.
const OPEN_WRITES_MAX: usize = 8_000;

#[derive(Debug, Default)]
struct WriteFlood {
    rejected: watch::Sender<usize>,
    is_stopped: Cell<bool>,
}

impl WriteFlood {
    /// Sends two writes for each one that commits, so the queue fills and then stays full. Ends
    /// after [`Self::is_stopped`], once each write has its response. Returns the most open writes.
    async fn send_writes(&self, channels: &[Channel]) -> usize {
        let mut requests = channels.iter().cycle().enumerate();
        let mut writes = JoinSet::new();
        let mut due = 1;
        let mut open_max = 0;

        loop {
            let room = OPEN_WRITES_MAX - writes.len();
            for (number, channel) in requests.by_ref().take(due.min(room)) {
                writes.spawn(leave_unknown_chat(channel.clone(), number));
            }
            open_max = open_max.max(writes.len());

            let Some(status) = writes.join_next().await else {
                return open_max;
            };
            let status = status.expect("no panic");
            if is_overloaded(&status) {
                self.rejected.send_modify(|count| *count += 1);
                due = 0;
            } else {
                assert_eq!(status.code(), Code::NotFound, "{status}");
                due = if self.is_stopped.get() { 0 } else { 2 };
            }
        }
    }

    /// Waits for the next rejection, which shows that the queue is full.
    async fn wait_full(&self) {
        let mut rejected = self.rejected.subscribe();
        let changed = timeout(TIMEOUT, rejected.changed()).await;
        changed.expect("the queue is full").expect("a sender");
    }
}

/// Sends a write that is rejected only after it commits.
async fn leave_unknown_chat(channel: Channel, number: usize) -> Status {
    let request = LeaveChatRequest {
        request_id: format!("flood-{number}"),
        chat_id: "nothing".into(),
    };
    let left = VisitorServiceClient::new(channel).leave_chat(request).await;
    left.expect_err("there is no such chat")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_write_flood_does_not_starve_other_clients() {
    let dir = tempfile::tempdir().expect("a directory");
    // Each node has a queue of its own, and a single one cannot lose contact with its peers.
    let mut node = start_single_node(dir.path()).await;
    // This check reads all remembered requests after each command, so the flood would slow it down.
    node.arguments.retain(|flag| flag != "--check-invariants");
    node.kill();
    node.restart();
    apply_anna_config(std::slice::from_ref(&node)).await;
    let before = node.memory_kib();
    let flooders = connect_from(2, &node, 20).await;
    let visitors = connect_from(3, &node, 1).await;
    let office = connect_from(2, &node, 1).await;
    let flood = WriteFlood::default();

    let serve_others = async {
        for number in 0..20 {
            flood.wait_full().await;
            let started = start_chat(&visitors[0], format!("other-{number}")).await;
            started.expect("the chat starts despite the flood");
        }

        // An agent is served even from the flood's address, because agents go before visitors.
        flood.wait_full().await;
        let desktop = Desktop::open_as("anna", &office[0], 0, 60_000).await;
        let mut desktop = desktop.expect("the session opens despite the flood");
        desktop.set_available().await;
        desktop.accept_next().await;

        // The flood has lasted until here.
        flood.wait_full().await;
        flood.is_stopped.set(true);
    };
    let (open_max, ()) = tokio::join!(flood.send_writes(&flooders), serve_others);

    let rejected = *flood.rejected.borrow();
    let grown = node.memory_kib().saturating_sub(before);
    println!("flood: {rejected} rejected, at most {open_max} open, {grown} KiB more");
    let max = GROWTH_KIB_MAX + open_max as u64 * CALL_KIB_MAX;
    assert!(grown < max, "{grown} KiB");
}
