//! The settings and counters of one link.

use std::fmt;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Identifies a link by source and destination.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId {
    /// Name of the client side.
    pub from: String,
    /// Name of the target side.
    pub to: String,
}

impl LinkId {
    /// Creates a link ID.
    pub fn new(from: impl Into<String>, to: impl Into<String>) -> Self {
        let (from, to) = (from.into(), to.into());
        Self { from, to }
    }
}

impl fmt::Display for LinkId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}->{}", self.from, self.to)
    }
}

/// Delay, jitter and rate limit of a link, equal in both directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct LinkShape {
    /// One-way delay. A round trip takes twice as long.
    pub delay: Duration,
    /// Maximum extra delay per chunk, sampled uniformly from the seed. Order is preserved.
    pub jitter: Duration,
    /// Bytes per second for each connection and direction. `None` means unlimited.
    pub rate: Option<NonZeroU64>,
}

impl LinkShape {
    /// Creates a shape with a one-way delay, no jitter and no rate limit.
    pub fn delay_ms(ms: u64) -> Self {
        Self {
            delay: Duration::from_millis(ms),
            ..Self::default()
        }
    }
}

/// Failure mode of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// Silently holds bytes and new connections until the link is healed, like a lost route. A full
    /// window causes back-pressure. Peers notice only through their own timeouts.
    Hold,
    /// Holds only bytes from the client to the target. New connections are also held, because a
    /// handshake needs both directions.
    HoldForward,
    /// Holds only bytes from the target to the client. New connections are also held.
    HoldBackward,
    /// Immediately resets existing and new connections, like a dead host or a rejecting firewall.
    /// Bytes in flight are dropped.
    Reset,
}

/// Configuration of a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkSpec {
    /// Link ID.
    pub id: LinkId,
    /// Address to forward to.
    pub target: SocketAddr,
    /// Delay, jitter and rate limit.
    pub shape: LinkShape,
}

/// Traffic statistics of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct LinkStats {
    /// Connections accepted so far.
    pub accepted: u64,
    /// Connections currently open.
    pub open: u64,
    /// Bytes written to the target.
    pub forward_bytes: u64,
    /// Bytes written to clients.
    pub backward_bytes: u64,
}

/// Counters behind [`LinkStats`].
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) accepted: AtomicU64,
    pub(crate) open: AtomicU64,
    pub(crate) forward_bytes: AtomicU64,
    pub(crate) backward_bytes: AtomicU64,
}

impl Counters {
    pub(crate) fn read(&self) -> LinkStats {
        LinkStats {
            accepted: self.accepted.load(Relaxed),
            open: self.open.load(Relaxed),
            forward_bytes: self.forward_bytes.load(Relaxed),
            backward_bytes: self.backward_bytes.load(Relaxed),
        }
    }
}

/// A link's settings as its connections see them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Control {
    pub(crate) target: SocketAddr,
    pub(crate) shape: LinkShape,
    pub(crate) cut: Option<Cut>,
}
