//! Routes packets between namespaces with regional latency, and optionally loses, duplicates or
//! reorders them.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tun_rs::{AsyncDevice, DeviceBuilder};

/// One-way delay between regions, in ms.
const DELAY_MS: [[u64; 3]; 3] = [[0, 80, 110], [80, 0, 45], [110, 45, 0]];
/// The longest round trip, without jitter.
pub const ROUND_TRIP: Duration = Duration::from_millis(2 * DELAY_MS[0][2]);
/// One-way delay within a region.
const LOCAL_DELAY: Duration = Duration::from_micros(250);
/// Maximum jitter, as a fraction of the delay.
const JITTER: f64 = 0.05;
/// The longest packet.
const MTU: u16 = 1_500;
/// The longest packet that passes a narrow link. The sender is not told of the others.
const NARROW_MTU: usize = 1_400;

/// Faults applied to packets between regions.
#[derive(Clone, Copy, Debug)]
pub struct PacketFaults {
    /// Share of packets lost.
    pub lost: f64,
    /// Share of packets duplicated.
    pub duplicated: f64,
    /// Share of packets reordered.
    pub reordered: f64,
    /// Multiplier of the delay.
    pub delay_factor: f64,
}

impl PacketFaults {
    /// No faults.
    pub const NONE: Self = Self {
        lost: 0.0,
        duplicated: 0.0,
        reordered: 0.0,
        delay_factor: 1.0,
    };
}

/// Routes packets between TUN devices.
#[derive(Clone)]
pub struct PacketRouter {
    shared: Arc<Mutex<PacketRouterState>>,
    sends: mpsc::UnboundedSender<IpPacket>,
}

struct PacketRouterState {
    interfaces: BTreeMap<Ipv4Addr, TunInterface>,
    faults: PacketFaults,
    /// The links that drop large packets in both directions.
    narrow_links: BTreeSet<(Ipv4Addr, Ipv4Addr)>,
    random: ChaCha8Rng,
    /// The arrival time of the newest packet on each path, which keeps packets in order.
    last: BTreeMap<(Ipv4Addr, Ipv4Addr), Instant>,
    count: u64,
}

/// The device and region of an address.
struct TunInterface {
    region: usize,
    device: Arc<AsyncDevice>,
}

/// A packet in flight.
struct IpPacket {
    arrives: Instant,
    /// Breaks ties between equal arrival times.
    number: u64,
    to: Arc<AsyncDevice>,
    bytes: Arc<[u8]>,
}

impl PacketRouter {
    /// Creates a router without devices.
    pub fn new(seed: u64) -> Self {
        let (sends, receives) = mpsc::unbounded_channel();
        tokio::spawn(deliver(receives));
        let shared = PacketRouterState {
            interfaces: BTreeMap::new(),
            faults: PacketFaults::NONE,
            narrow_links: BTreeSet::new(),
            random: ChaCha8Rng::seed_from_u64(seed),
            last: BTreeMap::new(),
            count: 0,
        };
        Self {
            shared: Arc::new(Mutex::new(shared)),
            sends,
        }
    }

    /// Creates a TUN device for these addresses, each with its region.
    ///
    /// # Errors
    /// The device cannot be created.
    pub fn add_device(&self, name: &str, addresses: &[(Ipv4Addr, usize)]) -> std::io::Result<()> {
        let device = DeviceBuilder::new()
            .name(name)
            .mtu(MTU)
            .inherit_enable_state();
        let device = Arc::new(device.build_async()?);
        let mut shared = self.shared.lock();
        for (address, region) in addresses {
            let end = TunInterface {
                region: *region,
                device: device.clone(),
            };
            shared.interfaces.insert(*address, end);
        }
        drop(shared);
        tokio::spawn(read_device(self.clone(), device));
        Ok(())
    }

    /// Stops routing packets for an address.
    pub fn remove_address(&self, address: Ipv4Addr) {
        self.shared.lock().interfaces.remove(&address);
    }

    /// Sets the packet faults between regions.
    pub fn set_faults(&self, faults: PacketFaults) {
        self.shared.lock().faults = faults;
    }

    /// Makes exactly these links drop large packets, in both directions.
    pub fn set_narrow_links(&self, links: BTreeSet<(Ipv4Addr, Ipv4Addr)>) {
        self.shared.lock().narrow_links = links;
    }

    fn send(&self, bytes: &[u8]) {
        let address = |at: usize| {
            let bytes: [u8; 4] = bytes.get(at..at + 4)?.try_into().ok()?;
            Some(Ipv4Addr::from(bytes))
        };
        // Ignore the system's own non-IPv4 traffic.
        if bytes.first().is_none_or(|first| first >> 4 != 4) {
            return;
        }
        let (Some(from), Some(to)) = (address(12), address(16)) else {
            return;
        };
        for packet in self.shared.lock().schedule_packet(from, to, bytes) {
            // The receiver is gone after the run.
            let _ = self.sends.send(packet);
        }
    }
}

impl PacketRouterState {
    /// Returns the zero, one or two copies of a packet that will arrive.
    fn schedule_packet(&mut self, from: Ipv4Addr, to: Ipv4Addr, bytes: &[u8]) -> Vec<IpPacket> {
        let is_narrow =
            self.narrow_links.contains(&(from, to)) || self.narrow_links.contains(&(to, from));
        if is_narrow && bytes.len() > NARROW_MTU {
            return Vec::new();
        }

        let (Some(source), Some(target)) = (self.interfaces.get(&from), self.interfaces.get(&to))
        else {
            return Vec::new();
        };
        let (near, device) = (source.region == target.region, target.device.clone());
        let apart = Duration::from_millis(DELAY_MS[source.region][target.region]);
        let faults = if near {
            PacketFaults::NONE
        } else {
            self.faults
        };
        let takes = LOCAL_DELAY + apart.mul_f64(faults.delay_factor);
        let bytes: Arc<[u8]> = bytes.into();
        let copies = match self.random.random::<f64>() {
            chance if chance < faults.lost => 0,
            chance if chance < faults.lost + faults.duplicated => 2,
            _ => 1,
        };
        let mut packets = Vec::new();
        for _ in 0..copies {
            let jitter = self.random.random_range(0.0..JITTER);
            let mut arrives = Instant::now() + takes.mul_f64(1.0 + jitter);
            let last = self.last.entry((from, to)).or_insert(arrives);
            if self.random.random::<f64>() < faults.reordered {
                arrives += takes.mul_f64(0.3);
            } else {
                arrives = arrives.max(*last);
                *last = arrives;
            }
            self.count += 1;
            packets.push(IpPacket {
                arrives,
                number: self.count,
                to: device.clone(),
                bytes: bytes.clone(),
            });
        }
        packets
    }
}

/// Routes the packets that a device sends.
async fn read_device(router: PacketRouter, device: Arc<AsyncDevice>) {
    let mut buffer = vec![0; usize::from(MTU) + 64];
    // An error means that the device is gone with its namespace.
    while let Ok(length) = device.recv(&mut buffer).await {
        router.send(&buffer[..length]);
    }
}

/// Delivers each packet at its arrival time.
async fn deliver(mut receives: mpsc::UnboundedReceiver<IpPacket>) {
    let mut in_flight = BinaryHeap::new();
    loop {
        let next = in_flight.peek().map(|packet: &IpPacket| packet.arrives);
        tokio::select! {
            biased;
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {
                if let Some(packet) = in_flight.pop() {
                    // The packet is lost if the host is gone or its buffer is full.
                    let _ = packet.to.try_send(&packet.bytes);
                }
            }
            packet = receives.recv() => match packet {
                Some(packet) => in_flight.push(packet),
                None => return,
            },
        }
    }
}

impl Ord for IpPacket {
    /// The first to arrive is the greatest.
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (other.arrives, other.number).cmp(&(self.arrives, self.number))
    }
}

impl PartialOrd for IpPacket {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for IpPacket {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for IpPacket {}
