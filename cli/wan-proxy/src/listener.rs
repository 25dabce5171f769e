//! Accepts the connections of a link.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::connection;
use crate::link::{Control, Counters};

/// Maximum connections per link. Further connections wait in the listener's backlog.
pub const CONNECTIONS_MAX: usize = 1_024;

/// Accepts connections until aborted. Aborting also closes all accepted connections.
pub(crate) async fn accept_connections(
    listener: TcpListener,
    control: watch::Receiver<Control>,
    counters: Arc<Counters>,
    seed: u64,
) {
    let mut connections = JoinSet::new();
    let mut number = 0;
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((client, _)) => {
                    let open = OpenConnectionGuard::new(&counters);
                    let (control, counters) = (control.clone(), counters.clone());
                    connections.spawn(async move {
                        connection::serve_connection(client, control, &counters, (seed, number)).await;
                        drop(open);
                    });
                    number += 1;
                }
                // Out of file descriptors, or aborted by the peer: back off.
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            },
            Some(_) = connections.join_next(), if !connections.is_empty() => {}
        }
    }
}

/// Counts a connection as open until dropped.
struct OpenConnectionGuard(Arc<Counters>);

impl OpenConnectionGuard {
    fn new(counters: &Arc<Counters>) -> Self {
        counters.accepted.fetch_add(1, Relaxed);
        counters.open.fetch_add(1, Relaxed);
        Self(counters.clone())
    }
}

impl Drop for OpenConnectionGuard {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Relaxed);
    }
}
