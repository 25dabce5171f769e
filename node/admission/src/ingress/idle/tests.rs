//! Tests the real HTTP server on pipes, with a paused clock.

use futures::FutureExt as _;
use h2::RecvStream;
use h2::client::SendRequest;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, copy_bidirectional, duplex};
use tokio::time::{sleep, timeout};
use tonic::codegen::Bytes;
use tonic::codegen::http::{Request, Response, StatusCode};

use super::*;
use crate::ingress::test_server::{TestServer, read_body, request_bytes, request_path};

const WINDOW: u32 = 16 << 10;
/// Time in which all tasks settle.
const MOMENT: Duration = Duration::from_millis(10);
/// The HTTP/2 preface and an empty SETTINGS frame.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const HTTP1_REQUEST: &[u8] = b"GET /1 HTTP/1.1\r\nhost: node\r\n\r\n";

async fn make_call(client: &SendRequest<Bytes>) {
    let body = request_bytes(client, 1).await;
    assert_eq!(read_body(body, Duration::ZERO).await.unwrap(), 1);
}

/// Connects a client that makes one call and keeps its connection.
async fn call_once(server: &TestServer, last: u8) -> SendRequest<Bytes> {
    let client = server.connect_h2(last, WINDOW).await;
    make_call(&client).await;
    sleep(MOMENT).await;
    client
}

async fn fetch_script(client: &SendRequest<Bytes>) {
    let body = request_path(client, "assets/1").await;
    assert_eq!(read_body(body, Duration::ZERO).await.unwrap(), 1);
}

/// Connects a widget that opens a quiet stream.
async fn open_chat(server: &TestServer, last: u8) -> Response<RecvStream> {
    let mut client = server.connect_h2(last, WINDOW).await;
    let request = Request::get("http://node/embed/shop/quiet").body(());

    let (response, _) = client.send_request(request.unwrap(), true).unwrap();
    response.await.unwrap()
}

/// Connects a client that sends `bytes` and then answers nothing.
async fn connect_mute(server: &TestServer, last: u8, bytes: &[u8]) -> DuplexStream {
    let mut pipe = server.connect(last);
    pipe.write_all(bytes).await.unwrap();
    sleep(MOMENT).await;
    pipe
}

/// Returns true if the client got a GOAWAY. Panics if its connection broke instead.
async fn was_sent_away(client: &SendRequest<Bytes>) -> bool {
    let Err(error) = client.clone().ready().await else {
        return false;
    };
    assert_eq!(error.reason(), Some(h2::Reason::NO_ERROR), "{error}");
    true
}

async fn is_closed(pipe: &mut DuplexStream) -> bool {
    let mut rest = Vec::new();
    timeout(MOMENT, pipe.read_to_end(&mut rest)).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn the_timeout_counts_from_the_last_call() {
    let server = TestServer::start(10);
    let client = call_once(&server, 1).await;
    sleep(IDLE_TIMEOUT / 2).await;
    make_call(&client).await;

    sleep(IDLE_TIMEOUT - MOMENT).await;
    assert!(!was_sent_away(&client).await);
    sleep(MOMENT * 2).await;
    assert!(was_sent_away(&client).await);
}

#[tokio::test(start_paused = true)]
async fn a_page_view_keeps_its_connection_only_for_its_imports() {
    let server = TestServer::start(10);
    let client = server.connect_h2(1, WINDOW).await;
    // A browser may connect long before it needs to.
    sleep(PAGE_VIEW_TIMEOUT * 3).await;

    for _ in 0..3 {
        fetch_script(&client).await;
        sleep(PAGE_VIEW_TIMEOUT - MOMENT).await;
        assert!(!was_sent_away(&client).await);
    }
    sleep(MOMENT * 2).await;
    assert!(was_sent_away(&client).await);
}

#[tokio::test(start_paused = true)]
async fn any_other_call_earns_the_whole_timeout() {
    let server = TestServer::start(10);
    let client = server.connect_h2(1, WINDOW).await;
    fetch_script(&client).await;
    make_call(&client).await;
    fetch_script(&client).await;

    sleep(IDLE_TIMEOUT - MOMENT).await;
    assert!(!was_sent_away(&client).await);
}

#[tokio::test(start_paused = true)]
async fn widgets_leave_room_for_the_staff() {
    // The visitors have addresses of their own, or share that of a proxy with the staff.
    for (step, places) in [(1, 18), (0, 9)] {
        let server = TestServer::start(20);
        let mut chats = Vec::new();
        for number in 0..25 {
            chats.push(open_chat(&server, number * step).await);
            sleep(MOMENT).await;
        }
        let (served, rejected) = chats.split_at(places);
        assert!(served.iter().all(|chat| chat.status() == StatusCode::OK));
        assert!(rejected.iter().all(|chat| chat.status() == 503));

        call_once(&server, 0).await;

        drop(chats.remove(0));
        sleep(MOMENT).await;
        assert_eq!(open_chat(&server, 0).await.status(), StatusCode::OK);
    }
}

#[tokio::test(start_paused = true)]
async fn pings_keep_no_connection_open() {
    let server = TestServer::start(10);
    let (client, mut connection) = h2::client::handshake(server.connect(1)).await.unwrap();
    let mut pings = connection.ping_pong().unwrap();
    tokio::spawn(connection);

    for _ in 0..4 {
        pings.ping(h2::Ping::opaque()).await.unwrap();
        sleep(IDLE_TIMEOUT * 3 / 10).await;
    }
    assert!(was_sent_away(&client).await);
}

#[tokio::test(start_paused = true)]
async fn quiet_streams_and_slow_downloads_are_not_idle() {
    let server = TestServer::start(3);
    let watcher = server.connect_h2(1, WINDOW).await;
    let _stream = request_path(&watcher, "quiet").await;
    make_call(&watcher).await;
    let mut http1 = connect_mute(&server, 2, b"GET /quiet HTTP/1.1\r\nhost: node\r\n\r\n").await;
    let reader = server.connect_h2(3, WINDOW).await;
    let download = request_bytes(&reader, 4 << 20).await;
    let download = tokio::spawn(read_body(download, Duration::from_secs(1)));

    sleep(IDLE_TIMEOUT * 3).await;
    assert!(is_closed(&mut server.connect(4)).await, "the node is full");
    assert!(!was_sent_away(&watcher).await);
    assert!(!was_sent_away(&reader).await);
    assert!(!is_closed(&mut http1).await);
    assert_eq!(download.await.unwrap().unwrap(), 4 << 20);
}

#[tokio::test(start_paused = true)]
async fn the_longest_idle_connection_gives_way() {
    let server = TestServer::start(2);
    let first = call_once(&server, 1).await;
    let second = call_once(&server, 2).await;
    make_call(&first).await;

    call_once(&server, 3).await;
    assert!(was_sent_away(&second).await);
    assert!(!was_sent_away(&first).await);
}

#[tokio::test(start_paused = true)]
async fn an_address_with_its_whole_share_displaces_only_its_own() {
    let server = TestServer::start(2);
    let stranger = call_once(&server, 2).await;
    let own = call_once(&server, 1).await;

    let next = call_once(&server, 1).await;
    assert!(was_sent_away(&own).await);

    let _stream = request_path(&next, "quiet").await;
    assert!(is_closed(&mut server.connect(1)).await);
    assert!(!was_sent_away(&stranger).await);
}

#[tokio::test(start_paused = true)]
async fn a_new_connection_has_time_for_its_first_call() {
    let server = TestServer::start(1);
    let client = server.connect_h2(1, WINDOW).await;

    assert!(is_closed(&mut server.connect(2)).await);
    make_call(&client).await;
}

#[tokio::test(start_paused = true)]
async fn clients_that_answer_nothing_give_way_too() {
    for sent in [b"", PREFACE, HTTP1_REQUEST, &HTTP1_REQUEST[..26]] {
        let server = TestServer::start(1);
        let mut mute = connect_mute(&server, 1, sent).await;
        sleep(FIRST_CALL_GRACE).await;

        call_once(&server, 2).await;
        sleep(CLOSE_GRACE).await;
        assert!(is_closed(&mut mute).await, "{sent:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn ignoring_the_goaway_holds_only_the_spare_places() {
    let server = TestServer::start(2);
    let mut pipes = Vec::new();
    for last in 1..=6 {
        pipes.push(connect_mute(&server, last, PREFACE).await);
        sleep(FIRST_CALL_GRACE).await;
    }

    let mut closed = Vec::new();
    for pipe in &mut pipes {
        closed.push(is_closed(pipe).await);
    }
    assert_eq!(closed, [false, false, true, true, false, false]);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_crosses_the_goaway_is_served_to_its_end() {
    let server = TestServer::start(1);
    let (own, mut near) = duplex(64 << 10);
    let mut far = server.connect(1);
    // The link carries bytes only while it is polled.
    let mut link = Box::pin(async move { copy_bidirectional(&mut near, &mut far).await });
    let (client, connection) = h2::client::handshake(own).await.unwrap();
    tokio::spawn(connection);
    timeout(FIRST_CALL_GRACE * 2, &mut link).await.unwrap_err();

    let mut call = Box::pin(request_bytes(&client, 4 << 20));
    assert!((&mut call).now_or_never().is_none());
    call_once(&server, 2).await;
    tokio::spawn(link);

    let body = read_body(call.await, Duration::from_secs(1));
    assert_eq!(body.await.unwrap(), 4 << 20);
    assert!(was_sent_away(&client).await);
}

#[test]
fn a_closed_connection_leaves_nothing_behind() {
    let table = ConnectionTable::new(4);
    let idle = table.admit_connection(1, None).unwrap();
    let busy = table.admit_connection(2, None).unwrap();
    let purpose = RequestPurpose {
        is_page_view: false,
        is_widget: true,
    };
    drop(idle.activity().open_call(purpose));
    let call = busy.activity().open_call(purpose);
    drop((idle, busy, call));

    let ledger = table.ledger.lock();
    assert!(ledger.idle.all.is_empty() && ledger.idle.by_address.is_empty());
    assert_eq!(table.places.in_use(), 0);
    assert_eq!(table.widget_places.in_use(), 0);
}
