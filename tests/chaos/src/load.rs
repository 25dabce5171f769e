//! Background write load: requests to leave a chat that does not exist.
//!
//! Each is committed, then rejected without effect, so the history checker need not track it.

use std::time::Duration;

use anyhow::Context as _;
use meridian_proto::livechat::v1::LeaveChatRequest;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_workload::harness::{ClientHost, RESPONSE_TIMEOUT, WorkloadHarness};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};
use tonic::Code;
use tonic::transport::Channel;

/// Clients per node. Each has one request in flight, which bounds the node's queue.
const CLIENTS_PER_NODE: u32 = 10;
/// Interval between a client's requests. Five nodes receive 100 requests per second in total.
const REQUEST_INTERVAL: Duration = Duration::from_millis(500);

/// Sends writes to `nodes` (id and region) until the result is dropped, and counts responses.
///
/// Returns after the first responses, so that writes are in flight.
///
/// # Errors
/// No node responds.
pub async fn start_load(
    harness: &WorkloadHarness,
    nodes: &[(u64, usize)],
    answered: &watch::Sender<u64>,
) -> anyhow::Result<JoinSet<()>> {
    let begun = *answered.borrow() + u64::from(CLIENTS_PER_NODE);
    let mut clients = JoinSet::new();
    for &(node, region) in nodes {
        let host = ClientHost {
            number: 7_600_000,
            region,
        };
        let channel = harness.channels.channel(host, node);
        for n in 0..CLIENTS_PER_NODE {
            let visitor = VisitorServiceClient::new(channel.clone());
            let from = Instant::now() + REQUEST_INTERVAL * n / CLIENTS_PER_NODE;
            clients.spawn(send_writes(visitor, from, answered.clone()));
        }
    }
    let mut count = answered.subscribe();
    let begins = timeout(RESPONSE_TIMEOUT, count.wait_for(|count| *count >= begun));
    let begins = begins.await;
    begins.context("5: the nodes have converged, but writes time out")??;
    Ok(clients)
}

async fn send_writes(
    mut visitor: VisitorServiceClient<Channel>,
    from: Instant,
    answered: watch::Sender<u64>,
) {
    // Rejections are not cached, so the same request is committed each time.
    let request = LeaveChatRequest {
        request_id: "load".to_owned(),
        chat_id: "nothing".to_owned(),
    };
    let mut turns = interval_at(from, REQUEST_INTERVAL);
    turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        turns.tick().await;
        let left = visitor.leave_chat(request.clone()).await;
        if left.is_err_and(|refused| refused.code() == Code::NotFound) {
            answered.send_modify(|count| *count += 1);
        }
    }
}
