//! Simulates latency between regions. Runs on its own thread, so that busy clients add no delay.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::thread::JoinHandle;
use std::time::Duration;

use meridian_wan_proxy::{LinkId, LinkShape, LinkSpec, Wan};
use tokio::sync::{oneshot, watch};

use crate::error::ClusterError;

/// The links, forwarding until this is dropped.
pub struct WanThread {
    max_round_trip: Duration,
    addresses: BTreeMap<LinkId, SocketAddr>,
    /// Switches the delays. Dropping it ends the thread.
    delays: Option<watch::Sender<bool>>,
    thread: Option<JoinHandle<()>>,
}

type LinkSetupResult = Result<BTreeMap<LinkId, SocketAddr>, String>;

impl WanThread {
    /// Opens the links and forwards from then on.
    ///
    /// # Errors
    /// [`ClusterError::Network`].
    pub async fn start(links: Vec<LinkSpec>, seed: u64) -> Result<Self, ClusterError> {
        let farthest = links.iter().map(|l| l.shape.delay * 2).max();
        let (delays, has_delays) = watch::channel(true);
        let (ready, started) = oneshot::channel();
        let thread = std::thread::Builder::new()
            .name("wan".to_owned())
            .spawn(move || run_links(links, seed, ready, has_delays))
            .map_err(ClusterError::io("a thread for the network"))?;
        let addresses = started
            .await
            .unwrap_or_else(|_| Err("its thread ended".to_owned()))
            .map_err(ClusterError::Network)?;
        Ok(Self {
            // Jitter comes on top.
            max_round_trip: farthest.unwrap_or_default().mul_f64(1.05),
            addresses,
            delays: Some(delays),
            thread: Some(thread),
        })
    }

    /// Switches the delays of all links on or off.
    pub fn set_delays(&self, is_on: bool) {
        if let Some(delays) = &self.delays {
            delays.send_replace(is_on);
        }
    }

    /// The longest round trip between two nodes.
    pub fn max_round_trip(&self) -> Duration {
        self.max_round_trip
    }

    /// Returns the address of the link from one node to another.
    ///
    /// # Errors
    /// [`ClusterError::Network`] if there is no such link.
    pub fn link_address(&self, from: &str, to: &str) -> Result<SocketAddr, ClusterError> {
        let id = LinkId::new(from, to);
        let address = self.addresses.get(&id).copied();
        address.ok_or_else(|| ClusterError::Network(format!("there is no link {id}")))
    }
}

fn run_links(
    links: Vec<LinkSpec>,
    seed: u64,
    ready: oneshot::Sender<LinkSetupResult>,
    mut has_delays: watch::Receiver<bool>,
) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            // The caller may be gone.
            let _ = ready.send(Err(error.to_string()));
            return;
        }
    };
    runtime.block_on(async {
        let opened = async {
            let wan = Wan::start(links.clone(), seed).await?;
            let addresses = wan
                .ids()
                .map(|id| Ok((id.clone(), wan.address(id)?)))
                .collect::<Result<_, meridian_wan_proxy::WanError>>()?;
            Ok::<_, meridian_wan_proxy::WanError>((wan, addresses))
        };
        match opened.await {
            Ok((wan, addresses)) => {
                if ready.send(Ok(addresses)).is_ok() {
                    // The other end is dropped with the network, which stops this as well.
                    while has_delays.changed().await.is_ok() {
                        shape_links(&wan, &links, *has_delays.borrow());
                    }
                }
                wan.close().await;
            }
            Err(error) => drop(ready.send(Err(error.to_string()))),
        }
    });
}

fn shape_links(wan: &Wan, links: &[LinkSpec], has_delays: bool) {
    for link in links {
        let shape = if has_delays {
            link.shape
        } else {
            LinkShape::default()
        };
        wan.set_shape(&link.id, shape).expect("an opened link");
    }
}

impl Drop for WanThread {
    fn drop(&mut self) {
        drop(self.delays.take());
        if let Some(thread) = self.thread.take() {
            // The thread's result no longer matters.
            let _ = thread.join();
        }
    }
}
