//! Ports for processes that are about to be started.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

/// Below the ephemeral range (`ip_local_port_range`), so that no outgoing connection takes a port
/// before its node listens.
const RANGE: Range<u16> = 12_000..32_000;

/// Ports already allocated in this process. They look free until their node starts, and tests start
/// many nodes at once.
static ALLOCATED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// Returns free addresses on 127.0.0.1 that this process has not allocated before.
///
/// The search starts at a random port, so that concurrent processes rarely collide.
///
/// # Errors
/// There are too few free ports.
pub fn free_ports(count: usize) -> std::io::Result<Vec<SocketAddr>> {
    // The set stays valid after a panic in another thread.
    let mut given = ALLOCATED.lock().unwrap_or_else(PoisonError::into_inner);
    let from = RandomState::new().hash_one(std::process::id()) % RANGE.len() as u64;
    let all = RANGE.cycle().skip(from as usize).take(RANGE.len());
    // Bind all ports before releasing any, so that none is returned twice.
    let held: Vec<TcpListener> = all
        .filter(|port| !given.contains(port))
        .filter_map(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok())
        .take(count)
        .collect();
    if held.len() < count {
        return Err(std::io::ErrorKind::AddrInUse.into());
    }
    let addresses = held.iter().map(TcpListener::local_addr);
    let addresses = addresses.collect::<std::io::Result<Vec<_>>>()?;
    given.extend(addresses.iter().map(SocketAddr::port));
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_unique_and_not_ephemeral() {
        let each = (0..400).flat_map(|_| free_ports(25).expect("ports"));
        let different: BTreeSet<u16> = each.map(|address| address.port()).collect();
        assert_eq!(different.len(), 10_000);
        assert!(different.iter().all(|port| RANGE.contains(port)));
    }
}
