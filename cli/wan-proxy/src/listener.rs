//! Accepts the connections of one link.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::connection;
use crate::link::{Control, Counters};

/// Most connections through one link; further ones wait in the listener's backlog.
pub const CONNECTIONS_MAX: usize = 1_024;

/// Counts a connection as open for as long as it lives, however it ends.
struct Open(Arc<Counters>);

impl Open {
    fn new(counters: &Arc<Counters>) -> Self {
        counters.accepted.fetch_add(1, Relaxed);
        counters.open.fetch_add(1, Relaxed);
        Self(counters.clone())
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Relaxed);
    }
}

/// Accepts until it is aborted; the connections live inside and end with it.
pub(crate) async fn run(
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
                    let open = Open::new(&counters);
                    let (control, counters) = (control.clone(), counters.clone());
                    connections.spawn(async move {
                        connection::serve(client, control, &counters, (seed, number)).await;
                        drop(open);
                    });
                    number += 1;
                }
                // Out of file descriptors or aborted by the peer: neither is cured by trying at
                // once.
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            },
            Some(_) = connections.join_next(), if !connections.is_empty() => {}
        }
    }
}
