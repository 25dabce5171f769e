//! A load balancer in front of the three nodes.
//!
//! The pages could change nodes by themselves. But only a shared address also keeps a reload, the
//! website's snippet and the links in emails working while their node is stopped.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::{RegionPhase, RegionsStatus};

/// Pause after a failed accept, such as for a lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Forwards each connection to the node in the newcomer's office, or else to the next that runs.
pub(super) async fn forward_connections(
    listener: TcpListener,
    nodes: [SocketAddr; 3],
    status: watch::Receiver<RegionsStatus>,
) {
    loop {
        let Ok((client, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };

        let RegionsStatus { phases, rota } = *status.borrow();
        let order = (0..nodes.len()).map(|step| (rota.office + step) % nodes.len());
        let running = order.filter(|i| phases[*i] == RegionPhase::Running);
        tokio::spawn(forward_connection(
            client,
            running.map(|i| nodes[i]).collect(),
        ));
    }
}

async fn forward_connection(mut client: TcpStream, nodes: Vec<SocketAddr>) -> io::Result<()> {
    let mut node = TcpStream::connect(nodes.as_slice()).await?;
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;

    tokio::io::copy_bidirectional(&mut client, &mut node)
        .await
        .map(drop)
}
