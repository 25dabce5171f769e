//! Tests the real HTTP server on pipes, with a paused clock.

use std::convert::Infallible;

use h2::RecvStream;
use h2::client::SendRequest;
use meridian_environment::env::IncomingConnection;
use meridian_environment::tls::ListenerKind;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::codegen::http::{Request, Response};
use tower::service_fn;

use super::*;
use crate::ingress::PerAddressLimit;
use crate::ingress::connection_limiter::accept_clients;
use crate::ingress::proxies::TrustedProxies;
use crate::ingress::serve::serve_http;

const MIB: usize = 1 << 20;

/// A server that answers `/N` with N bytes.
struct TestServer {
    connections: mpsc::UnboundedSender<std::io::Result<IncomingConnection>>,
    responses: PerAddressLimit,
}

impl TestServer {
    fn start() -> Self {
        let (connections, incoming) = mpsc::unbounded_channel();
        let incoming = Box::pin(UnboundedReceiverStream::new(incoming));
        let listener = (ListenerKind::Clients, None);
        let clients = accept_clients(incoming, 100, TrustedProxies::new(&[]), listener);
        let service = service_fn(|request: Request<Body>| async move {
            let content = vec![0_u8; request.uri().path()[1..].parse().unwrap()];
            Ok::<_, Infallible>(Response::new(Body::new(axum::body::Body::from(content))))
        });

        let responses = PerAddressLimit::new(10_000);
        let never = std::future::pending();
        tokio::spawn(serve_http(service, clients, responses.clone(), None, never));
        Self {
            connections,
            responses,
        }
    }

    fn connect(&self, last: u8) -> DuplexStream {
        let (own, other) = duplex(64 << 10);
        let address = Some(IpAddr::from([10, 0, 0, last]));

        let connection = IncomingConnection::new(other).with_address(address);
        assert!(self.connections.send(Ok(connection)).is_ok());
        own
    }

    /// Connects a client that takes `window` bytes of each response until it reads.
    async fn connect_h2(&self, last: u8, window: u32) -> SendRequest<Bytes> {
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(window);
        builder.initial_connection_window_size(1 << 30);

        let (client, connection) = builder.handshake(self.connect(last)).await.unwrap();
        tokio::spawn(connection);
        client
    }
}

async fn request_bytes(client: &SendRequest<Bytes>, bytes: usize) -> RecvStream {
    let request = Request::get(format!("http://node/{bytes}")).body(());
    let mut client = client.clone().ready().await.unwrap();

    let (response, _) = client.send_request(request.unwrap(), true).unwrap();
    response.await.unwrap().into_body()
}

async fn read_body(mut body: RecvStream, pause: Duration) -> Result<usize, h2::Error> {
    let mut bytes = 0;
    while let Some(chunk) = body.data().await.transpose()? {
        bytes += chunk.len();
        sleep(pause).await;
        body.flow_control().release_capacity(chunk.len())?;
    }
    Ok(bytes)
}

#[tokio::test(start_paused = true)]
async fn the_deadline_resets_only_the_stalled_stream() {
    let server = TestServer::start();
    let client = server.connect_h2(1, 16 << 10).await;
    let stalled = request_bytes(&client, 100_000).await;

    let slow = read_body(request_bytes(&client, MIB).await, Duration::from_secs(1));
    assert_eq!(slow.await.unwrap(), MIB);

    assert!(
        read_body(stalled, Duration::ZERO)
            .await
            .unwrap_err()
            .is_reset()
    );
    assert_eq!(server.responses.in_use(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_deadline_closes_connections_that_a_reset_cannot_free() {
    let server = TestServer::start();
    let client = server.connect_h2(1, 1).await;
    let _ended = request_bytes(&client, 1_000).await;
    let mut http1 = server.connect(2);
    let request = b"GET /100000 HTTP/1.1\r\nhost: node\r\n\r\n";
    http1.write_all(request).await.unwrap();

    sleep(SEND_TIMEOUT / 2).await;
    assert_eq!(server.responses.in_use(), 2);

    sleep(SEND_TIMEOUT * 2).await;
    assert_eq!(server.responses.in_use(), 0);
    assert!(http1.read_to_end(&mut Vec::new()).await.unwrap() < 100_000);
}

#[tokio::test(start_paused = true)]
async fn a_full_budget_cancels_the_responses_of_the_largest_holders() {
    let server = TestServer::start();
    let honest = server.connect_h2(1, 64 << 10).await;
    let oldest = request_bytes(&honest, MIB).await;

    let mut unread = Vec::new();
    for last in 2..5 {
        let client = server.connect_h2(last, 1).await;
        for _ in 0..100 {
            unread.push(request_bytes(&client, MIB).await);
        }
    }
    sleep(SWEEP_INTERVAL).await;

    assert_eq!(server.responses.in_use(), UNSENT_BYTES_MAX / MIB);
    assert_eq!(read_body(oldest, Duration::ZERO).await.unwrap(), MIB);
}

#[tokio::test(start_paused = true)]
async fn a_sweep_forgets_an_address_only_after_its_last_chunk() {
    let budget = SendBudget::default();
    let responses = PerAddressLimit::new(2);
    let permit = responses.try_acquire(None).unwrap();
    let exchange = budget.open_exchange(permit, AbortHandle::new_pair().0, SEND_TIMEOUT);
    let chunk = exchange.meter_chunk(Bytes::from_static(b"text"));
    drop(exchange);

    budget.0.lock().cancel_overdue(Instant::now());
    assert_eq!(budget.0.lock().by_address.len(), 1);
    assert_eq!(responses.in_use(), 1);

    drop(chunk);
    budget.0.lock().cancel_overdue(Instant::now());
    assert!(budget.0.lock().by_address.is_empty());
    assert_eq!(responses.in_use(), 0);
}
