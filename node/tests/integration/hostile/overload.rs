//! Tests a flood of new chats over the wire.

use meridian_proto::livechat::v1::history_service_client::HistoryServiceClient;

use super::*;

/// More starts than can complete in half a second.
const FLOOD: usize = 5_000;

/// Sends a start for a queue that does not exist, so that the flood leaves no chats behind.
async fn start_nowhere(channel: &Channel, request_id: String) -> Status {
    let request = StartChatRequest {
        visitor_id: request_id.clone(),
        request_id,
        queue_id: "nothing".into(),
        ..Default::default()
    };
    let mut client = VisitorServiceClient::new(channel.clone());
    let started = client.start_chat(request).await;
    started.expect_err("there is no such queue")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_rejects_a_flood_of_new_chats_unread_and_serves_open_ones() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_cluster(dir.path()).await;
    apply_anna_config(&nodes).await;
    let gateway = connect_from(2, &nodes[0], 5).await;
    let open = start_chat(&gateway[0], "open".into())
        .await
        .expect("a chat");

    let mut flood = tokio::task::JoinSet::new();
    for n in 0..FLOOD {
        let channel = gateway[n % gateway.len()].clone();
        flood.spawn(async move {
            for attempt in 0..1_000 {
                if is_overloaded(&start_nowhere(&channel, format!("{n}-{attempt}")).await) {
                    // Back off, because all clients and nodes share this machine.
                    tokio::time::sleep(Duration::from_secs(2)).await;
                }
            }
        });
    }

    // A node that decoded this request would reject its empty id.
    let probe = async { while !is_overloaded(&start_nowhere(&gateway[0], String::new()).await) {} };
    timeout(TIMEOUT, probe).await.expect("an early rejection");

    let leave = LeaveChatRequest {
        request_id: "leave".into(),
        chat_id: open.chat_id,
    };
    let mut visitor = VisitorServiceClient::new(gateway[0].clone());
    let left = visitor
        .leave_chat(leave)
        .await
        .expect("served in the flood");
    let left = left.into_inner().chat.expect("the chat");
    assert_eq!(left.phase(), ChatPhase::Closed);

    // The indexer pauses in a flood, but not while a query waits.
    let mut history = HistoryServiceClient::new(gateway[0].clone());
    let search = async {
        loop {
            let request = SearchChatsRequest {
                closed: Some(true),
                ..Default::default()
            };
            let page = history.search_chats(request).await;
            if page.is_ok_and(|page| !page.into_inner().chats.is_empty()) {
                break;
            }
        }
    };
    timeout(TIMEOUT, search).await.expect("the closed chat");

    // Cancelled starts must return their permits.
    flood.shutdown().await;
    crate::cluster::desktop::start_chat(&nodes[0], "after").await;
}

/// Encodes a small HTTP/2 frame: RFC 9113, section 4.1.
fn encode_frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).expect("a short payload");
    [
        &[0, 0, length, kind, flags][..],
        &stream.to_be_bytes(),
        payload,
    ]
    .concat()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_may_cancel_a_burst_of_calls() {
    const HEADERS: u8 = 1;
    const RESET: u8 = 3;
    const PING: u8 = 6;
    const END_HEADERS: u8 = 4;
    /// `GET http://a/`, in HPACK.
    const REQUEST: &[u8] = b"\x82\x86\x84\x01\x01a";
    const CANCEL: &[u8] = &[0, 0, 0, 8];
    const ECHO: &[u8] = b"still up";

    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_cluster(dir.path()).await;
    let mut gateway = tcp_from(2, nodes[0].listen).await;
    assert!(is_accepted(&mut gateway).await);

    let mut burst = Vec::new();
    for stream in (1..400).step_by(2) {
        burst.extend(encode_frame(HEADERS, END_HEADERS, stream, REQUEST));
        burst.extend(encode_frame(RESET, 0, stream, CANCEL));
    }
    burst.extend(encode_frame(PING, 0, 0, ECHO));
    gateway.write_all(&burst).await.expect("sent");

    let mut received = Vec::new();
    while !received.ends_with(ECHO) {
        let byte = timeout(TIMEOUT, gateway.read_u8()).await.expect("in time");
        received.push(byte.expect("the connection stays open"));
    }
}
