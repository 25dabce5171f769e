//! Tests clients that send too much or never finish a request. They must get errors, memory must
//! stay bounded, and other clients must be unaffected.

mod flood;
mod lists;
mod overload;
mod public;
mod strangers;
mod visitors;
mod write_flood;

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::join_all;
use h2::RecvStream;
use h2::client::SendRequest;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::log::v1 as log;
use meridian_proto::peer::v1 as peer;
use meridian_proto::peer::v1::peer_client::PeerClient;
use meridian_proto::peer::v1::snapshot_request::Part;
use meridian_rpc::protocol::POLL_HEADER;
use meridian_wan_proxy::{Cut, LinkId, LinkShape, LinkSpec, Wan};
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use tokio_stream::StreamExt as _;
use tonic::codegen::Bytes;
use tonic::codegen::http::{Request, Response};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status, Streaming};
use tonic_types::StatusExt as _;

use crate::browser::{Browser, header_text};
use crate::cluster::desktop::Desktop;
use crate::cluster::world::{anna_state, apply_anna_config};
use crate::cluster::{
    Process, start_cluster, start_cluster_with, start_steady_cluster, wait_until,
};

/// Long enough for anything on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Time for a node to detect a dead connection, with a margin for a busy machine. Pings are sent
/// every 10 s and time out after 10 s, or 20 s for peers.
const DETECTION_TIME_MAX: Duration = Duration::from_secs(30);
/// Maximum memory growth that one client may cause, in KiB. Covers partial messages, connection
/// buffers and allocator caches.
const GROWTH_KIB_MAX: u64 = 192 << 10;
/// Maximum additional memory per open call, in KiB.
const CALL_KIB_MAX: u64 = 16;

/// Opens connections from the source address `127.0.0.{last}`.
async fn connect_from(last: u8, node: &Process, connections: usize) -> Vec<Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{}", node.listen)).expect("an address");
    let endpoint = endpoint.local_address(Some(IpAddr::from([127, 0, 0, last])));
    let connected = join_all((0..connections).map(|_| endpoint.connect())).await;
    connected
        .into_iter()
        .map(|c| c.expect("connected"))
        .collect()
}

async fn tcp_from(last: u8, to: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().expect("a socket");
    let own = SocketAddr::from(([127, 0, 0, last], 0));
    socket.bind(own).expect("an address of this machine");
    socket.connect(to).await.expect("connected")
}

async fn start_chat(channel: &Channel, request_id: String) -> Result<VisitorChat, Status> {
    let request = StartChatRequest {
        visitor_id: request_id.clone(),
        request_id,
        queue_id: "support".into(),
        languages: vec!["en".into()],
        ..Default::default()
    };
    let started = VisitorServiceClient::new(channel.clone())
        .start_chat(request)
        .await?;
    Ok(started.into_inner().chat.expect("a chat"))
}

fn is_overloaded(status: &Status) -> bool {
    let info = status.get_details_error_info();
    let named = info.is_some_and(|info| info.reason == "OVERLOADED");
    status.code() == Code::ResourceExhausted && named && status.get_details_retry_info().is_some()
}

async fn watch_chat(channel: &Channel, chat_id: &str) -> Result<Streaming<VisitorChat>, Status> {
    let watch = WatchChatRequest {
        chat_id: chat_id.to_owned(),
    };
    let mut client = VisitorServiceClient::new(channel.clone());
    Ok(client.watch_chat(watch).await?.into_inner())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_idle_streams_and_slow_readers_cost_little() {
    const STREAMS: u64 = 4_000;
    const CHANGES: usize = 6;
    let dir = tempfile::tempdir().expect("a directory");
    // One address gets half the limit: enough for the streams, but not for twice as many.
    let nodes = start_cluster_with(dir.path(), &["--max-calls", "9000"]).await;
    apply_anna_config(&nodes).await;
    let others = connect_from(3, &nodes[0], 1).await;
    let mut ahead = Vec::new();
    for n in 0..CHANGES {
        let chat = start_chat(&others[0], format!("ahead-{n}")).await;
        ahead.push(chat.expect("the chat starts").chat_id);
    }
    let channels = connect_from(2, &nodes[0], 4).await;
    let chat = start_chat(&channels[0], "watched".into())
        .await
        .expect("a chat");
    let before = nodes[0].memory_kib();
    let mut idle = Vec::new();
    for n in 0..STREAMS {
        let channel = &channels[n as usize % channels.len()];
        idle.push(watch_chat(channel, &chat.chat_id).await.expect("a stream"));
    }
    let grown = nodes[0].memory_kib().saturating_sub(before);
    println!("{STREAMS} idle streams: {grown} KiB more");
    assert!(grown < STREAMS * CALL_KIB_MAX, "{grown} KiB");

    // Change the chat's position while only one other client reads its stream.
    let mut reads = watch_chat(&others[0], &chat.chat_id)
        .await
        .expect("a stream");
    for chat_id in ahead {
        let response = reads.message().await.expect("an open stream");
        let place = response.expect("an update").position;
        let leave = LeaveChatRequest {
            request_id: "leave".into(),
            chat_id,
        };
        let mut client = VisitorServiceClient::new(others[0].clone());
        client.leave_chat(leave).await.expect("left");
        assert!(place > 1, "others are ahead");
    }
    let grown = nodes[0].memory_kib().saturating_sub(before);
    println!("unread streams after {CHANGES} changes: {grown} KiB more");
    let max = GROWTH_KIB_MAX + STREAMS * CALL_KIB_MAX;
    assert!(grown < max, "{grown} KiB");
    drop(idle);
    wait_until("the streams are released", async || {
        let again = (0..1_000).map(|n| watch_chat(&channels[n % channels.len()], &chat.chat_id));
        join_all(again).await.iter().all(Result::is_ok)
    })
    .await;
}

#[tokio::test]
async fn rejects_an_oversized_message() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_cluster(dir.path()).await;
    apply_anna_config(&nodes).await;
    let request = StartChatRequest {
        request_id: "large".into(),
        queue_id: "support".into(),
        topic: "x".repeat(8 << 20),
        ..Default::default()
    };
    let mut client = VisitorServiceClient::new(nodes[0].channel.clone());
    let rejected = client.start_chat(request).await.expect_err("too large");
    assert_eq!(rejected.code(), Code::OutOfRange, "{rejected}");
    assert!(rejected.message().contains("the limit is"), "{rejected}");
    let mut supervisor = SupervisorServiceClient::new(nodes[0].channel.clone());
    let listed = supervisor.list_chats(ListChatsRequest::default()).await;
    assert!(listed.expect("served").into_inner().chats.is_empty());
}

/// Connects a raw HTTP/2 client, which can violate the gRPC protocol.
async fn connect_h2(last: u8, to: SocketAddr) -> SendRequest<Bytes> {
    let (client, connection) = h2::client::handshake(tcp_from(last, to).await)
        .await
        .expect("it speaks HTTP/2");
    tokio::spawn(connection);
    client
}

/// Sends a request with a `topic`-byte topic, minus its last `missing` bytes, and leaves the stream
/// open. Returns the gRPC code.
async fn send_partial_request(client: SendRequest<Bytes>, topic: usize, missing: usize) -> i32 {
    let req = StartChatRequest {
        topic: "x".repeat(topic),
        ..Default::default()
    };
    let mut bytes = vec![0];
    bytes.extend_from_slice(&(req.encoded_len() as u32).to_be_bytes());
    bytes.extend_from_slice(&req.encode_to_vec());
    bytes.truncate(bytes.len() - missing);
    let request = Request::post("http://node/livechat.v1.VisitorService/StartChat")
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(())
        .expect("a request");
    let mut client = client.ready().await.expect("room for a stream");
    let (response, mut stream) = client.send_request(request, false).expect("sent");
    stream.send_data(bytes.into(), false).expect("sent");
    let answer = timeout(TIMEOUT, response).await.expect("an answer in time");
    let answer = answer.expect("an answer");
    let code = answer.headers().get("grpc-status");
    let code = code.expect("refused before it is complete").to_str();
    code.expect("a number").parse().expect("a number")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_partial_requests_time_out_with_bounded_memory() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_cluster(dir.path()).await;
    apply_anna_config(&nodes).await;
    let to = nodes[0].listen;

    // Connect and send nothing.
    let mut silent = tcp_from(2, to).await;
    let closed = tokio::spawn(async move {
        // Expect the server's preface, then EOF or a reset.
        let mut output = Vec::new();
        let end = timeout(TIMEOUT, silent.read_to_end(&mut output)).await;
        drop(end.expect("closed in time"));
    });

    let before = nodes[0].memory_kib();
    let one = connect_h2(2, to).await;
    let mut halves = Vec::new();
    let mut clients = Vec::new();
    for _ in 0..20 {
        let client = connect_h2(2, to).await;
        // 2,000 partial requests of 100 KiB would use 200 MB if all were buffered.
        halves.extend(
            (0..100).map(|_| tokio::spawn(send_partial_request(client.clone(), 110_000, 10_000))),
        );
        clients.push(client);
    }
    // One truncated request, and one complete request whose stream never ends.
    let slow = tokio::join!(
        send_partial_request(one.clone(), 100, 50),
        send_partial_request(one, 100, 0)
    );
    let late = Code::DeadlineExceeded as i32;
    assert_eq!(slow, (late, late));
    let codes = join_all(halves).await;
    let codes: Vec<i32> = codes.into_iter().map(|t| t.expect("no panic")).collect();
    let rejected = codes
        .iter()
        .filter(|code| **code == Code::ResourceExhausted as i32);
    let rejected = rejected.count();
    let slow = codes
        .iter()
        .filter(|code| **code == Code::DeadlineExceeded as i32);
    assert_eq!(rejected + slow.count(), codes.len(), "{codes:?}");
    assert!(rejected > 0, "more than the node holds at a time");
    let grown = nodes[0].memory_kib().saturating_sub(before);
    println!(
        "partial requests: {rejected} of {} rejected, {grown} KiB more",
        codes.len()
    );
    assert!(grown < GROWTH_KIB_MAX, "{grown} KiB");
    closed.await.expect("closed in time");
    let others = connect_from(3, &nodes[0], 1).await;
    start_chat(&others[0], "other".into())
        .await
        .expect("served");
}

/// Requests an unknown path and leaves the response body unread.
async fn request_unknown_path(client: &SendRequest<Bytes>) -> Response<RecvStream> {
    let request = Request::get("http://localhost/nothing").body(());
    let mut client = client.clone().ready().await.expect("room for a stream");
    let result = client.send_request(request.expect("a request"), true);
    let (answer, _) = result.expect("sent");
    let answer = timeout(TIMEOUT, answer).await.expect("an answer in time");
    answer.expect("an answer")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_unread_responses_give_way_with_bounded_memory() {
    // Three times the places for requests without a credential.
    const REQUESTS: usize = 30_000;
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_cluster_with(dir.path(), &["--max-calls", "20"]).await;
    apply_anna_config(&nodes).await;
    let before = nodes[0].memory_kib();

    let mut unread = Vec::new();
    let mut clients = Vec::new();
    while unread.len() < REQUESTS {
        let client = public::connect_stalling(2, &nodes[0]).await;
        let answers = (0..1_000).map(|_| request_unknown_path(&client));
        unread.extend(join_all(answers).await);
        clients.push(client);
    }
    assert!(unread.iter().all(|answer| answer.status() != 503));

    let grown = nodes[0].memory_kib().saturating_sub(before);
    println!("{REQUESTS} unread responses: {grown} KiB more");
    assert!(grown < 10_000 * CALL_KIB_MAX, "{grown} KiB");
    assert!(clients.remove(0).ready().await.is_err(), "the oldest went");
    let others = connect_from(3, &nodes[0], 1).await;
    start_chat(&others[0], "other".into())
        .await
        .expect("served");
}

#[tokio::test]
async fn idle_connections_give_way_and_streams_do_not() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &["--max-connections", "8"]).await;
    apply_anna_config(&nodes).await;
    let node = &nodes[0];

    let mut page_views = Vec::new();
    for last in 10..30 {
        let client = connect_h2(last, node.listen).await;
        request_unknown_path(&client).await;
        page_views.push(client);
    }

    // The page views have displaced this channel's connection, so it connects again.
    let chat = start_chat(&node.channel, "first".into()).await;
    let chat = chat.expect("a chat").chat_id;
    let channels = connect_from(2, node, 4).await;
    let mut streams = Vec::new();
    for channel in &channels {
        streams.push(watch_chat(channel, &chat).await.expect("a stream"));
    }

    let mut fifth = tcp_from(2, node.listen).await;
    assert!(!is_accepted(&mut fifth).await, "half of eight");
    assert!(is_accepted(&mut tcp_from(3, node.listen).await).await);
}

#[tokio::test]
async fn one_address_gets_half_of_the_calls() {
    let dir = tempfile::tempdir().expect("a directory");
    let limits = ["--max-calls", "20"];
    let nodes = start_steady_cluster(dir.path(), &limits).await;
    apply_anna_config(&nodes).await;

    let channels = connect_from(3, &nodes[0], 1).await;
    let chat = start_chat(&channels[0], "first".into())
        .await
        .expect("a chat");
    let mut streams = Vec::new();
    let rejected = loop {
        match watch_chat(&channels[0], &chat.chat_id).await {
            Ok(stream) => streams.push(stream),
            Err(rejected) => break rejected,
        }
        assert!(streams.len() < 50, "the limit was never reached");
    };
    assert_eq!(streams.len(), 10, "half of twenty");
    assert!(is_overloaded(&rejected), "{rejected}");
    assert!(
        rejected.message().contains("from your address"),
        "{rejected}"
    );
    let others = connect_from(4, &nodes[0], 1).await;
    start_chat(&others[0], "other".into())
        .await
        .expect("served");
    drop(streams);
    wait_until("closed streams free capacity", async || {
        start_chat(&channels[0], "again".into()).await.is_ok()
    })
    .await;
}

#[tokio::test]
async fn a_later_poll_of_a_stream_has_a_protected_place() {
    let dir = tempfile::tempdir().expect("a directory");
    // This address gets two connections: one for a stream, and one for the polls.
    let nodes = start_steady_cluster(dir.path(), &["--max-connections", "4"]).await;
    apply_anna_config(&nodes).await;
    let chat = start_chat(&nodes[0].channel, "first".into()).await;
    let chat = chat.expect("a chat").chat_id;
    let _stream = watch_chat(&nodes[0].channel, &chat)
        .await
        .expect("a stream");
    let watch = serde_json::json!({ "chatId": chat });

    // A poll that finds an event ends at once, so the test may need another try.
    let path = "/livechat.v1.VisitorService/WatchChat";
    let browser = Browser::new(nodes[0].listen);
    for _ in 0..3 {
        let first = browser
            .with_header(POLL_HEADER, "1")
            .post(path, &watch)
            .await;
        let ticket = header_text(&first, POLL_HEADER);
        first.bytes().await.expect("the first events");

        let _second = browser
            .with_header(POLL_HEADER, &ticket)
            .post(path, &watch)
            .await;
        if !accepts_connection(&nodes[0]).await {
            return;
        }
    }
    panic!("every later poll gave way");
}

/// True if the node responds on the connection. It closes connections that it rejects.
async fn is_accepted(connection: &mut TcpStream) -> bool {
    // The HTTP/2 preface and an empty SETTINGS frame: RFC 9113, section 3.4.
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    let heard = async {
        connection.write_all(preface).await?;
        connection.read(&mut [0]).await
    };
    let heard = timeout(TIMEOUT, heard).await;
    heard.expect("data or EOF").is_ok_and(|words| words > 0)
}

/// A link to a node that can silently stop delivering traffic.
struct BlackholeLink {
    wan: Wan,
    id: LinkId,
    channel: Channel,
}

impl BlackholeLink {
    async fn connect(target: SocketAddr) -> Self {
        let id = LinkId::new("somebody", "node");
        let link = LinkSpec {
            id: id.clone(),
            target,
            shape: LinkShape::default(),
        };
        let wan = Wan::start([link], 1).await.expect("a link");
        let address = wan.address(&id).expect("the link");
        let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
        let channel = endpoint.connect().await.expect("connected");
        Self { wan, id, channel }
    }

    fn blackhole(&self) -> Instant {
        self.wan.cut(&self.id, Cut::Hold).expect("the link");
        Instant::now()
    }
}

/// True if the node accepts another connection from the default loopback address.
async fn accepts_connection(node: &Process) -> bool {
    is_accepted(&mut tcp_from(1, node.listen).await).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_dead_connections_release_their_resources() {
    let dir = tempfile::tempdir().expect("a directory");
    // This address gets six calls and two connections, including the test's own.
    let limits = ["--max-connections", "4", "--max-calls", "12"];
    let nodes = start_cluster_with(dir.path(), &limits).await;
    apply_anna_config(&nodes).await;
    let snapshots = dir.path().join("1/snapshots");
    tokio::join!(
        check_dead_client(&nodes),
        check_dead_peer(&nodes[0], &snapshots)
    );
}

/// Blackholes a connection that carries an agent session and chat watches.
async fn check_dead_client(nodes: &[Process]) {
    let link = BlackholeLink::connect(nodes[0].listen).await;
    let desktop = Desktop::open_as("anna", &link.channel, 0, 60_000).await;
    let mut desktop = desktop.expect("a session");
    let chat = desktop.start_and_accept_chat(&nodes[1]).await;
    // Without a stream, the test's own connection would give way.
    let own = watch_chat(&nodes[0].channel, &chat).await;
    let mut streams = vec![own.expect("a stream")];
    while let Ok(stream) = watch_chat(&link.channel, &chat).await {
        streams.push(stream);
        assert!(streams.len() < 50, "the limit was never reached");
    }
    assert!(
        !accepts_connection(&nodes[0]).await,
        "all connections are taken"
    );
    assert!(
        watch_chat(&nodes[0].channel, &chat).await.is_err(),
        "all call slots are taken"
    );

    let vanished = link.blackhole();
    wait_until("the session is lost", async || {
        anna_state(&nodes[1]).await.presence == i32::from(Presence::Disconnected)
    })
    .await;
    wait_until("the calls are released", async || {
        watch_chat(&nodes[0].channel, &chat).await.is_ok()
    })
    .await;
    wait_until("the connection is released", async || {
        accepts_connection(&nodes[0]).await
    })
    .await;
    let took = vanished.elapsed();
    println!("detected a dead client after {took:?}");
    assert!(took < DETECTION_TIME_MAX, "{took:?}");
    // Retry, because a busy machine may have caused an election.
    let back = Desktop::open_on_any(&nodes[1..], desktop.epoch).await;
    assert_eq!(back.chats.len(), 1, "the chat waited");
}

/// Blackholes a peer in the middle of a snapshot transfer.
async fn check_dead_peer(node: &Process, snapshots: &Path) {
    let unfinished = || {
        let files = std::fs::read_dir(snapshots).expect("a directory");
        let names = files.map(|file| file.expect("a file").file_name());
        names
            .filter(|name| name.to_string_lossy().contains("incoming"))
            .count()
    };
    let link = BlackholeLink::connect(node.peer_listen).await;
    let start = peer::SnapshotStart {
        route: Some(peer::Route {
            group: 1,
            from: 2,
            to: node.id,
        }),
        vote: Some(log::Vote {
            term: 1,
            node_id: 2,
            committed: true,
        }),
        header: Some(log::SnapshotHeader {
            group: 1,
            ..Default::default()
        }),
        length: 1 << 20,
        archive_digest: Vec::new(),
    };
    let data = vec![7; 1_000];
    let chunk = peer::SnapshotChunk {
        offset: 0,
        crc32c: crc32c::crc32c(&data),
        data,
    };
    let parts = [Part::Start(start), Part::Chunk(chunk)];
    let parts = parts.map(|part| peer::SnapshotRequest { part: Some(part) });
    let parts = tokio_stream::iter(parts).chain(tokio_stream::pending());
    let mut request = tonic::Request::new(parts);
    let cluster = "meridian".parse().expect("a name");
    request.metadata_mut().insert("meridian-cluster", cluster);
    let mut client = PeerClient::new(link.channel.clone());
    let sending = tokio::spawn(async move { client.snapshot(request).await });
    wait_until("the snapshot transfer starts", async || unfinished() == 1).await;

    let vanished = link.blackhole();
    wait_until("the partial snapshot is deleted", async || {
        unfinished() == 0
    })
    .await;
    let took = vanished.elapsed();
    println!("detected a dead peer after {took:?}");
    assert!(took < DETECTION_TIME_MAX, "{took:?}");
    assert!(!sending.is_finished(), "the sender must not be notified");
    sending.abort();
}
