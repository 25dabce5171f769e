//! Tests the proxy with real sockets.
//!
//! Upper bounds on delay need only one good try, to tolerate a busy machine. A short timeout
//! stands for "never".

use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use meridian_wan_proxy::{
    Cut, Geography, LinkId, LinkShape, LinkSpec, NodeLocation, WINDOW_BYTES, Wan, WanError,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

const MS: Duration = Duration::from_millis(1);
/// A short timeout within which a working link responds.
const NEVER: Duration = Duration::from_millis(300);

fn id() -> LinkId {
    LinkId::new("a", "b")
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    (listener, address)
}

/// Returns a link with the client and server ends of one connection through it.
async fn connected(shape: LinkShape) -> (Wan, TcpStream, TcpStream) {
    let (listener, target) = listen().await;
    let wan = start(target, shape).await;
    let client = connect(&wan).await;
    let (server, _) = listener.accept().await.expect("a connection");
    server.set_nodelay(true).expect("no delay");
    (wan, client, server)
}

async fn start(target: SocketAddr, shape: LinkShape) -> Wan {
    let link = LinkSpec {
        id: id(),
        target,
        shape,
    };
    Wan::start([link], 1).await.expect("a link")
}

async fn connect(wan: &Wan) -> TcpStream {
    let address = wan.address(&id()).expect("the link");
    let client = TcpStream::connect(address).await.expect("connected");
    client.set_nodelay(true).expect("no delay");
    client
}

async fn read_u32(stream: &mut TcpStream) -> u32 {
    stream.read_u32().await.expect("a number")
}

/// Echoes each number.
fn echo(mut server: TcpStream) -> tokio::task::JoinHandle<()> {
    tokio::spawn(async move {
        while let Ok(number) = server.read_u32().await {
            if server.write_u32(number).await.is_err() {
                return;
            }
        }
    })
}

async fn round_trip(client: &mut TcpStream, number: u32) -> Duration {
    let begin = Instant::now();
    client.write_u32(number).await.expect("written");
    assert_eq!(read_u32(client).await, number);
    begin.elapsed()
}

#[tokio::test]
async fn a_round_trip_takes_at_least_both_delays_and_follows_changes() {
    let (wan, mut client, server) = connected(LinkShape::delay_ms(30)).await;
    let echo = echo(server);
    assert!(round_trip(&mut client, 1).await >= 60 * MS);
    wan.set_delay(&id(), 70 * MS).expect("the link");
    assert!(round_trip(&mut client, 2).await >= 140 * MS);
    drop(client);
    echo.await.expect("the end arrives");
}

/// Allowance for scheduling and timer resolution.
const TOLERANCE: Duration = Duration::from_millis(15);
const TRIES_MAX: u32 = 1_000;

/// Repeats a measurement until one is below `max`. None may be below `min`.
async fn expect_between(
    min: Duration,
    max: Duration,
    mut measure: impl AsyncFnMut(u32) -> Duration,
) {
    for number in 0..TRIES_MAX {
        let took = measure(number).await;
        assert!(took >= min, "{took:?}");
        if took < max + TOLERANCE {
            return;
        }
    }
    panic!("every try took longer than {max:?}");
}

/// Measures the one-way latency.
async fn one_way(from: &mut TcpStream, to: &mut TcpStream, number: u32) -> Duration {
    let begin = Instant::now();
    from.write_u32(number).await.expect("written");
    assert_eq!(read_u32(to).await, number);
    begin.elapsed()
}

#[tokio::test]
async fn one_way_latency_matches_the_delay() {
    let (_wan, mut client, mut server) = connected(LinkShape::delay_ms(40)).await;
    let delay = 40 * MS;
    expect_between(delay, delay, async |n| {
        one_way(&mut client, &mut server, n).await
    })
    .await;
    expect_between(delay, delay, async |n| {
        one_way(&mut server, &mut client, n).await
    })
    .await;
}

#[tokio::test]
async fn round_trip_is_bounded_by_delay_and_jitter() {
    let shape = LinkShape {
        jitter: 10 * MS,
        ..LinkShape::delay_ms(30)
    };
    let (wan, mut client, server) = connected(shape).await;
    let _echo = echo(server);
    expect_between(60 * MS, 80 * MS, async |n| round_trip(&mut client, n).await).await;

    wan.set_shape(&id(), LinkShape::default())
        .expect("the link");
    let none = Duration::ZERO;
    expect_between(none, none, async |n| round_trip(&mut client, n).await).await;
}

#[tokio::test]
async fn the_target_sees_a_connection_after_a_round_trip() {
    let begin = Instant::now();
    let _ends = connected(LinkShape::delay_ms(40)).await;
    assert!(begin.elapsed() >= 80 * MS);
}

#[tokio::test]
async fn order_is_kept_under_jitter_and_when_the_delay_falls() {
    let shape = LinkShape {
        jitter: 20 * MS,
        ..LinkShape::delay_ms(20)
    };
    let (wan, mut client, mut server) = connected(shape).await;
    for number in 0..200 {
        client.write_u32(number).await.expect("written");
        if number == 100 {
            wan.set_shape(&id(), LinkShape::default())
                .expect("the link");
        }
        if number % 10 == 0 {
            tokio::time::sleep(MS).await;
        }
    }
    for number in 0..200 {
        assert_eq!(read_u32(&mut server).await, number);
    }
}

/// A thousand pipelined messages take about one delay. The baseline is twenty sequential round
/// trips on the same link, so a slow machine affects both.
#[tokio::test]
async fn messages_are_pipelined() {
    let (_wan, mut client, server) = connected(LinkShape::delay_ms(25)).await;
    let _echo = echo(server);
    let begin = Instant::now();
    for number in 0..20 {
        round_trip(&mut client, number).await;
    }
    let sequential = begin.elapsed();

    let (mut read, mut write) = client.into_split();
    let begin = Instant::now();
    let writing = tokio::spawn(async move {
        for number in 0..1_000 {
            write.write_u32(number).await.expect("written");
        }
        write
    });
    for number in 0..1_000 {
        assert_eq!(read.read_u32().await.expect("a number"), number);
    }
    let pipelined = begin.elapsed();
    writing.await.expect("all written");
    assert!(pipelined >= 50 * MS, "{pipelined:?}");
    assert!(
        pipelined < sequential,
        "1000 at once {pipelined:?}, 20 in turn {sequential:?}"
    );
}

#[tokio::test]
async fn rate_limit_slows_delivery() {
    let shape = LinkShape {
        rate: NonZeroU64::new(100_000),
        ..LinkShape::default()
    };
    let (_wan, mut client, mut server) = connected(shape).await;
    let begin = Instant::now();
    client.write_all(&[7; 30_000]).await.expect("written");
    let mut all = vec![0; 30_000];
    server.read_exact(&mut all).await.expect("read");
    assert!(begin.elapsed() >= 290 * MS);
}

#[tokio::test]
async fn held_bytes_wait_for_healing_and_arrive_in_order() {
    let (wan, mut client, mut server) = connected(LinkShape::delay_ms(5)).await;
    wan.cut(&id(), Cut::Hold).expect("the link");
    for number in 0..10 {
        client.write_u32(number).await.expect("written");
    }
    server.write_u32(77).await.expect("written");
    assert!(timeout(NEVER, server.read_u32()).await.is_err());
    assert!(timeout(NEVER, client.read_u32()).await.is_err());
    wan.heal(&id()).expect("the link");
    for number in 0..10 {
        assert_eq!(read_u32(&mut server).await, number);
    }
    assert_eq!(read_u32(&mut client).await, 77);
}

#[tokio::test]
async fn one_way_cuts_block_only_one_direction() {
    let (wan, mut client, mut server) = connected(LinkShape::default()).await;
    wan.cut(&id(), Cut::HoldForward).expect("the link");
    server.write_u32(1).await.expect("written");
    assert_eq!(read_u32(&mut client).await, 1);
    client.write_u32(2).await.expect("written");
    assert!(timeout(NEVER, server.read_u32()).await.is_err());

    wan.cut(&id(), Cut::HoldBackward).expect("the link");
    assert_eq!(read_u32(&mut server).await, 2);
    server.write_u32(3).await.expect("written");
    assert!(timeout(NEVER, client.read_u32()).await.is_err());
    wan.heal_all();
    assert_eq!(read_u32(&mut client).await, 3);
}

#[tokio::test]
async fn a_connect_to_a_held_link_hangs_until_it_is_healed() {
    for cut in [Cut::Hold, Cut::HoldForward, Cut::HoldBackward] {
        let (listener, target) = listen().await;
        let wan = start(target, LinkShape::default()).await;
        wan.cut(&id(), cut).expect("the link");
        let mut client = connect(&wan).await;
        client.write_u32(5).await.expect("written");
        assert!(timeout(NEVER, listener.accept()).await.is_err(), "{cut:?}");
        wan.heal(&id()).expect("the link");
        let (mut server, _) = listener.accept().await.expect("a connection");
        assert_eq!(read_u32(&mut server).await, 5);
    }
}

#[tokio::test]
async fn reset_breaks_existing_and_new_connections() {
    let (wan, mut client, mut server) = connected(LinkShape::delay_ms(5)).await;
    wan.cut(&id(), Cut::Reset).expect("the link");
    assert!(client.read_u32().await.is_err());
    assert!(server.read_u32().await.is_err());
    // The new connection may break while connecting or when it is used.
    let address = wan.address(&id()).expect("the link");
    if let Ok(mut again) = TcpStream::connect(address).await {
        assert!(again.read_u32().await.is_err());
    }
    wan.heal(&id()).expect("the link");
    let _client = connect(&wan).await;
}

#[tokio::test]
async fn half_close_follows_the_last_byte() {
    let (wan, mut client, mut server) = connected(LinkShape::delay_ms(20)).await;
    let begin = Instant::now();
    client.write_u32(1).await.expect("written");
    client.shutdown().await.expect("half closed");
    assert_eq!(read_u32(&mut server).await, 1);
    assert_eq!(server.read(&mut [0]).await.expect("EOF"), 0);
    assert!(begin.elapsed() >= 20 * MS);

    server.write_u32(2).await.expect("the other way is open");
    assert_eq!(read_u32(&mut client).await, 2);
    drop(server);
    assert_eq!(client.read(&mut [0]).await.expect("EOF"), 0);
    eventually_open(&wan, 0).await;
}

#[tokio::test]
async fn reset_follows_the_last_byte() {
    let (wan, mut client, mut server) = connected(LinkShape::delay_ms(20)).await;
    client.write_u32(1).await.expect("written");
    // Let the proxy read first, because a reset discards unread bytes in the receiving kernel.
    tokio::time::sleep(10 * MS).await;
    client.set_zero_linger().expect("no linger");
    drop(client);
    assert_eq!(read_u32(&mut server).await, 1);
    let end = server.read(&mut [0]).await;
    assert!(end.is_err(), "expected a reset: {end:?}");
    eventually_open(&wan, 0).await;
}

#[tokio::test]
async fn unreachable_target_resets() {
    let (listener, target) = listen().await;
    drop(listener);
    let wan = start(target, LinkShape::default()).await;
    let address = wan.address(&id()).expect("the link");
    if let Ok(mut client) = TcpStream::connect(address).await {
        assert!(client.read_u32().await.is_err());
    }
}

/// Writes to a held link block once the window and the kernel buffers are full.
#[tokio::test]
async fn memory_is_bounded_by_back_pressure() {
    let (wan, mut client, mut server) = connected(LinkShape::default()).await;
    wan.cut(&id(), Cut::Hold).expect("the link");
    let block = vec![3; 1 << 20];
    let mut written = 0;
    while written < WINDOW_BYTES {
        written += client.write(&block).await.expect("written");
    }
    while let Ok(count) = timeout(NEVER, client.write(&block)).await {
        written += count.expect("written");
        assert!(written < 64 * WINDOW_BYTES, "no back-pressure");
    }
    wan.heal(&id()).expect("the link");
    client.shutdown().await.expect("half closed");
    let mut all = Vec::new();
    server.read_to_end(&mut all).await.expect("read");
    assert_eq!(all.len(), written);
    let stats = wan.stats(&id()).expect("the link");
    assert_eq!((stats.accepted, stats.forward_bytes), (1, written as u64));
}

#[tokio::test]
async fn dropping_closes_ports_and_connections() {
    for wait in [true, false] {
        let (wan, mut client, mut server) = connected(LinkShape::default()).await;
        let address = wan.address(&id()).expect("the link");
        if wait {
            wan.close().await;
        } else {
            drop(wan);
        }
        assert!(client.read_u32().await.is_err());
        assert!(server.read_u32().await.is_err());
        // A drop does not wait for the port to close.
        while TcpStream::connect(address).await.is_ok() {
            tokio::time::sleep(MS).await;
        }
    }
}

#[tokio::test]
async fn rejects_duplicate_and_unknown_links() {
    let (_listener, target) = listen().await;
    let link = || LinkSpec {
        id: id(),
        target,
        shape: LinkShape::default(),
    };
    let twice = Wan::start([link(), link()], 1).await;
    assert!(matches!(twice, Err(WanError::Twice(_))));
    let wan = Wan::start([link()], 1).await.expect("a link");
    let unknown = wan.heal(&LinkId::new("b", "a")).expect_err("no such link");
    assert_eq!(unknown.to_string(), "there is no link b->a");
}

/// Isolating one region leaves the other two connected.
#[tokio::test]
async fn isolates_and_heals_a_region() {
    let mut listeners = Vec::new();
    let mut locations = Vec::new();
    for region in ["eu", "us", "ap"] {
        let (listener, address) = listen().await;
        listeners.push(listener);
        locations.push(NodeLocation {
            node: region.to_owned(),
            region: region.to_owned(),
            address,
        });
    }
    let near = Geography::new(Duration::ZERO, 0)
        .with("eu", "us", 2 * MS)
        .with("us", "ap", 4 * MS)
        .with("eu", "ap", 6 * MS);
    let links = near.links(&locations).expect("known regions");
    let wan = Wan::start(links, 1).await.expect("links");
    assert_eq!(wan.ids().count(), 6);
    let cut = wan.cut_where(Cut::Hold, |l| (l.from == "ap") != (l.to == "ap"));
    assert_eq!(cut, 4);

    let connect = async |from: &str, to: &str| {
        let address = wan.address(&LinkId::new(from, to)).expect("the link");
        TcpStream::connect(address).await.expect("connected")
    };
    let _passes = connect("eu", "us").await;
    listeners[1].accept().await.expect("a connection");
    let _held = connect("eu", "ap").await;
    assert!(timeout(NEVER, listeners[2].accept()).await.is_err());
    wan.heal_all();
    listeners[2].accept().await.expect("a connection");
}

async fn eventually_open(wan: &Wan, open: u64) {
    while wan.stats(&id()).expect("the link").open != open {
        tokio::time::sleep(MS).await;
    }
}
