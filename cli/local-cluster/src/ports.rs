//! Ports for processes that are about to be started.

use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

/// Below the ephemeral range (`ip_local_port_range`), so that no outgoing connection takes a port
/// before its node listens.
const RANGE: Range<u16> = 12_000..32_000;
/// Ports in one reservation. Each reservation costs a file descriptor.
const BLOCK_SIZE: u16 = 16;

static RESERVED: Mutex<ReservedPorts> = Mutex::new(ReservedPorts {
    locks: Vec::new(),
    unused: 0..0,
});

/// The blocks of ports that belong to this process until it exits.
///
/// A port looks free before its node starts and after a test kills it. A UDP socket on a block's
/// first port therefore keeps other processes out of the block.
struct ReservedPorts {
    locks: Vec<UdpSocket>,
    unused: Range<u16>,
}

impl ReservedPorts {
    fn take_port(&mut self) -> io::Result<u16> {
        loop {
            match self.unused.next() {
                Some(port) => return Ok(port),
                None => self.reserve_block()?,
            }
        }
    }

    /// Reserves a random block, because a block that has just been released may still be in use.
    fn reserve_block(&mut self) -> io::Result<()> {
        let blocks = RANGE.step_by(BLOCK_SIZE.into());
        let count = blocks.len();
        let start = RandomState::new().hash_one(std::process::id()) as usize % count;

        for first in blocks.cycle().skip(start).take(count) {
            if let Ok(lock) = UdpSocket::bind((Ipv4Addr::LOCALHOST, first)) {
                self.locks.push(lock);
                self.unused = first + 1..first + BLOCK_SIZE;
                return Ok(());
            }
        }
        Err(io::ErrorKind::AddrInUse.into())
    }
}

/// Returns free addresses on 127.0.0.1. No call in any running process returns them again.
///
/// # Errors
/// There are too few free ports.
pub fn free_ports(count: usize) -> io::Result<Vec<SocketAddr>> {
    // The reservations stay valid after a panic in another thread.
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);

    let mut addresses = Vec::new();
    while addresses.len() < count {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, reserved.take_port()?));
        if TcpListener::bind(address).is_ok() {
            addresses.push(address);
        }
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn ports_are_unique_and_not_ephemeral() {
        let each = (0..400).flat_map(|_| free_ports(25).expect("ports"));
        let different: BTreeSet<u16> = each.map(|address| address.port()).collect();
        assert_eq!(different.len(), 10_000);
        assert!(different.iter().all(|port| RANGE.contains(port)));
    }

    #[test]
    fn another_process_cannot_reserve_the_block_of_a_port() {
        let port = free_ports(1).expect("a port")[0].port();
        let first = port - (port - RANGE.start) % BLOCK_SIZE;

        assert!(UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).is_err());
    }
}
