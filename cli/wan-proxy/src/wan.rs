//! Starts and controls a set of links.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::link::{Control, Counters, Cut, LinkId, LinkShape, LinkSpec, LinkStats};
use crate::listener;

/// Error from creating or changing a link.
#[derive(Debug, thiserror::Error)]
pub enum WanError {
    /// No port could be opened.
    #[error("link {id}: cannot listen on loopback: {source}")]
    Listen {
        /// The link.
        id: LinkId,
        /// The OS error.
        source: io::Error,
    },
    /// Two links have the same ID.
    #[error("duplicate link {0}")]
    Twice(LinkId),
    /// There is no such link.
    #[error("there is no link {0}")]
    Unknown(LinkId),
}

/// A set of links. Dropping it closes every port and connection.
#[derive(Debug)]
pub struct Wan {
    links: BTreeMap<LinkId, Link>,
    tasks: JoinSet<()>,
}

#[derive(Debug)]
struct Link {
    address: SocketAddr,
    control: watch::Sender<Control>,
    counters: Arc<Counters>,
}

impl Wan {
    /// Opens a loopback port for each link and starts forwarding. The seed determines the jitter.
    ///
    /// # Errors
    /// [`WanError::Listen`] or [`WanError::Twice`]. No port stays open after an error.
    pub async fn start(
        links: impl IntoIterator<Item = LinkSpec>,
        seed: u64,
    ) -> Result<Self, WanError> {
        let mut wan = Self {
            links: BTreeMap::new(),
            tasks: JoinSet::new(),
        };
        for (number, LinkSpec { id, target, shape }) in (0u64..).zip(links) {
            if wan.links.contains_key(&id) {
                return Err(WanError::Twice(id));
            }
            let listening = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
            let listening = listening.and_then(|l| Ok((l.local_addr()?, l)));
            let (address, listener) = match listening {
                Ok(listening) => listening,
                Err(source) => return Err(WanError::Listen { id, source }),
            };
            let (control, receiver) = watch::channel(Control {
                target,
                shape,
                cut: None,
            });
            let counters = Arc::new(Counters::default());
            // An odd multiplier (the 64-bit golden ratio) gives each link a distinct seed.
            let seed = seed.wrapping_add(number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            wan.tasks.spawn(listener::accept_connections(
                listener,
                receiver,
                counters.clone(),
                seed,
            ));
            let link = Link {
                address,
                control,
                counters,
            };
            wan.links.insert(id, link);
        }
        Ok(wan)
    }

    fn link(&self, id: &LinkId) -> Result<&Link, WanError> {
        self.links
            .get(id)
            .ok_or_else(|| WanError::Unknown(id.clone()))
    }

    fn update_control(
        &self,
        id: &LinkId,
        change: impl FnOnce(&mut Control),
    ) -> Result<(), WanError> {
        self.link(id)?.control.send_modify(change);
        Ok(())
    }

    /// Returns the link IDs in sorted order.
    pub fn ids(&self) -> impl Iterator<Item = &LinkId> {
        self.links.keys()
    }

    /// Returns a link's listen address.
    ///
    /// # Errors
    /// [`WanError::Unknown`].
    pub fn address(&self, id: &LinkId) -> Result<SocketAddr, WanError> {
        Ok(self.link(id)?.address)
    }

    /// Returns a link's traffic statistics.
    ///
    /// # Errors
    /// [`WanError::Unknown`].
    pub fn stats(&self, id: &LinkId) -> Result<LinkStats, WanError> {
        Ok(self.link(id)?.counters.read())
    }

    /// Changes delay, jitter and rate for bytes read from now on. Bytes in flight keep their
    /// arrival time, and order is preserved.
    ///
    /// # Errors
    /// [`WanError::Unknown`].
    pub fn set_shape(&self, id: &LinkId, shape: LinkShape) -> Result<(), WanError> {
        self.update_control(id, |c| c.shape = shape)
    }

    /// Changes only the one-way delay. See [`set_shape`](Self::set_shape).
    ///
    /// # Errors
    /// [`WanError::Unknown`].
    pub fn set_delay(&self, id: &LinkId, delay: Duration) -> Result<(), WanError> {
        self.update_control(id, |c| c.shape.delay = delay)
    }

    /// Cuts a link, or changes how it is cut.
    ///
    /// # Errors
    /// [`WanError::Unknown`].
    pub fn cut(&self, id: &LinkId, cut: Cut) -> Result<(), WanError> {
        self.update_control(id, |c| c.cut = Some(cut))
    }

    /// Heals a link. Held bytes and connections resume. Reset connections stay closed.
    ///
    /// # Errors
    /// [`WanError::Unknown`].
    pub fn heal(&self, id: &LinkId) -> Result<(), WanError> {
        self.update_control(id, |c| c.cut = None)
    }

    /// Cuts all links that match the predicate and returns their count.
    pub fn cut_where(&self, cut: Cut, mut chosen: impl FnMut(&LinkId) -> bool) -> usize {
        let chosen = self.links.iter().filter(|(id, _)| chosen(id));
        chosen
            .map(|(_, link)| link.control.send_modify(|c| c.cut = Some(cut)))
            .count()
    }

    /// Heals all links.
    pub fn heal_all(&self) {
        for link in self.links.values() {
            link.control.send_modify(|c| c.cut = None);
        }
    }

    /// Closes all ports and connections. Unlike dropping, it waits for completion.
    pub async fn close(mut self) {
        self.tasks.shutdown().await;
    }
}
