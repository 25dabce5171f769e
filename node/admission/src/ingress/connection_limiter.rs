//! Limits the number of connections and closes silent ones.
//!
//! A silent connection costs a task and buffers. HTTP/2 pings cannot detect it, because they start
//! after the preface. So the preface must arrive in time. An HTTP/1.1 request is never shorter than
//! the preface.

use std::future::ready;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use meridian_environment::env::{Connections, IncomingConnection, client_prefix};
use meridian_environment::tls::{ListenerKind, Tls};
use meridian_telemetry::metrics;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::idle::{ConnectionActivity, ConnectionPlace, ConnectionTable};
use super::proxies::TrustedProxies;
use super::{CallSource, Caller, LimitExceeded, PerAddressLimit};

/// Time to receive the first [`PREFACE_BYTES`].
const PREFACE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay after a failed accept. Shortages, for example of file descriptors, tend to last.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// Length of the HTTP/2 preface (RFC 9113, section 3.4).
const PREFACE_BYTES: usize = 24;
/// Maximum concurrent TLS handshakes on the peer port. Authenticated peers do not count.
const PEER_HANDSHAKES_MAX: usize = 512;

/// An accepted client connection.
pub struct ClientConnection {
    connection: IncomingConnection,
    source: CallSource,
    /// Set if the connection comes from a trusted proxy.
    proxies: Option<TrustedProxies>,
    /// Bytes received so far and the deadline, until the preface is complete.
    preface: Option<(usize, Pin<Box<Sleep>>)>,
    place: ConnectionPlace,
}

/// Accepts up to `max_connections` concurrent connections, including those in a TLS handshake.
///
/// A further one takes the place of an idle one. If none is idle, it is closed immediately, because
/// no error can be sent yet. Requests from `proxies` carry the client's address.
pub fn accept_clients(
    connections: Connections,
    max_connections: usize,
    proxies: TrustedProxies,
    (listener, tls): (ListenerKind, Option<Arc<Tls>>),
) -> BoxStream<'static, ClientConnection> {
    let table = ConnectionTable::new(max_connections);
    let mut number = 0;
    let clients = skip_accept_errors(connections).filter_map(move |connection| {
        number += 1;
        ready(admit_client(connection, number, &table, &proxies))
    });

    let Some(tls) = tls else {
        return clients.boxed();
    };
    spawn_handshakes(clients, move |mut client: ClientConnection| {
        let tls = tls.clone();
        async move {
            client.connection = tokio::select! {
                biased;
                () = client.place.activity().wait_displaced() => return None,
                secured = tls.accept(listener, client.connection) => secured?,
            };
            Some(client)
        }
    })
    .boxed()
}

/// Accepts connections from other nodes, with TLS if it is configured.
pub fn accept_peers(
    connections: Connections,
    tls: Option<Arc<Tls>>,
) -> BoxStream<'static, io::Result<IncomingConnection>> {
    let connections = skip_accept_errors(connections);
    let Some(tls) = tls else {
        return connections.map(Ok).boxed();
    };

    let authenticated = limit_handshakes(connections, move |connection| {
        tls.clone().accept(ListenerKind::Peers, connection)
    });
    authenticated.map(Ok).boxed()
}

/// Limits concurrent handshakes and yields the connections that complete theirs.
fn limit_handshakes<F: Future<Output = Option<IncomingConnection>> + Send + 'static>(
    connections: impl Stream<Item = IncomingConnection> + Send + 'static,
    mut handshake: impl FnMut(IncomingConnection) -> F + Send + 'static,
) -> impl Stream<Item = IncomingConnection> + Send + 'static {
    let limit = PerAddressLimit::new(PEER_HANDSHAKES_MAX);
    let admitted = connections.filter_map(move |connection| {
        let address = connection.address().map(client_prefix);
        let permit = limit.try_acquire(address);
        let permit = permit.map_err(|full| record_rejection(address, full)).ok();
        ready(permit.map(|permit| (connection, permit)))
    });

    spawn_handshakes(admitted, move |(connection, permit)| {
        let pending = handshake(connection);
        async move {
            let authenticated = pending.await;
            drop(permit);
            authenticated
        }
    })
}

/// Yields accepted connections. Logs accept errors and backs off.
fn skip_accept_errors(
    connections: Connections,
) -> impl Stream<Item = IncomingConnection> + Send + 'static {
    connections.filter_map(|connection| async move {
        match connection {
            Ok(connection) => Some(connection),
            Err(failed) => {
                tracing::warn!(error = %failed, "failed to accept a connection");
                sleep(ACCEPT_BACKOFF).await;
                None
            }
        }
    })
}

/// Runs each handshake in its own task, so that a slow one delays no other.
fn spawn_handshakes<T, G: Send + 'static, F: Future<Output = Option<G>> + Send + 'static>(
    arrivals: impl Stream<Item = T> + Send + 'static,
    mut handshake: impl FnMut(T) -> F + Send + 'static,
) -> impl Stream<Item = G> + Send + 'static {
    arrivals
        .map(move |arrival| AbortOnDropHandle::new(tokio::spawn(handshake(arrival))))
        .buffer_unordered(usize::MAX)
        .filter_map(|result| ready(result.ok().flatten()))
}

fn record_rejection(address: Option<IpAddr>, full: LimitExceeded) {
    metrics::observe_rejection("connection", limit_label(full));
    tracing::debug!(?address, ?full, "connection rejected");
}

fn admit_client(
    connection: IncomingConnection,
    number: u64,
    table: &ConnectionTable,
    proxies: &TrustedProxies,
) -> Option<ClientConnection> {
    let exact = connection.address();
    let address = exact.map(client_prefix);
    let place = table.admit_connection(number, address);
    let place = place.map_err(|full| record_rejection(address, full)).ok()?;

    Some(ClientConnection {
        connection,
        source: CallSource {
            address,
            connection: number,
        },
        proxies: exact
            .filter(|a| proxies.contains(*a))
            .map(|_| proxies.clone()),
        preface: Some((0, Box::pin(sleep(PREFACE_TIMEOUT)))),
        place,
    })
}

/// Returns the metric label for an exceeded limit.
pub(crate) fn limit_label(full: LimitExceeded) -> &'static str {
    match full {
        LimitExceeded::Address(_) => "address",
        LimitExceeded::All(_) => "node",
    }
}

impl ClientConnection {
    /// Returns the tracker of this connection's calls.
    pub(super) fn activity(&self) -> ConnectionActivity {
        self.place.activity().clone()
    }

    /// Returns the source and identity of this connection.
    pub(super) fn caller(&self) -> Caller {
        Caller {
            source: self.source,
            identity: self.connection.identity(),
            proxies: self.proxies.clone(),
        }
    }
}

impl AsyncRead for ClientConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.connection).poll_read(cx, buf);
        let Some((received, deadline)) = &mut self.preface else {
            return read;
        };

        match read {
            Poll::Ready(Ok(())) => {
                *received += buf.filled().len() - before;
                if *received >= PREFACE_BYTES {
                    self.preface = None;
                }
                read
            }
            Poll::Ready(Err(_)) => read,
            Poll::Pending => deadline.as_mut().poll(cx).map(|()| {
                metrics::observe_rejection("connection", "silent");
                Err(io::ErrorKind::TimedOut.into())
            }),
        }
    }
}

impl AsyncWrite for ClientConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};

    #[tokio::test]
    async fn one_address_cannot_use_all_peer_handshakes() {
        let connect = |last: u8| {
            let (own, other) = duplex(1);
            let address = IpAddr::from([10, 0, 0, last]);
            (
                own,
                IncomingConnection::new(other).with_address(Some(address)),
            )
        };
        let half = PEER_HANDSHAKES_MAX / 2;
        let silent = (0..half + 1).map(|_| connect(1));
        let (mut ends, mut connections): (Vec<DuplexStream>, Vec<_>) = silent.unzip();
        let (_known, speaks) = connect(2);
        connections.push(speaks);
        let silent = Some(IpAddr::from([10, 0, 0, 1]));
        let greet = move |connection: IncomingConnection| async move {
            if connection.address() == silent {
                std::future::pending::<()>().await;
            }
            Some(connection)
        };
        let known = limit_handshakes(futures::stream::iter(connections), greet);
        let mut known = std::pin::pin!(known);
        let known = known.next().await.expect("accepted");
        assert_eq!(known.address(), Some(IpAddr::from([10, 0, 0, 2])));
        let mut last = ends.pop().expect("one too many");
        assert_eq!(last.read(&mut [0]).await.expect("closed"), 0);
    }
}
