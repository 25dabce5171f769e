//! An in-memory network that delivers bytes in order after a seeded delay.
//!
//! A partition holds data back until it heals. A connection reset or a host crash drops the data in
//! flight. A link may also drop only large packets. As with TCP, the first one then holds back all
//! later data of its connection, while other connections still work.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use meridian_environment::env::{Connections, IncomingConnection, Network};
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::message_faults::{MessageFaults, proxy_connection};

/// A machine on the network: a node or a client.
pub type Host = u64;

/// Hosts below this are nodes.
pub const FIRST_CLIENT_HOST: Host = 1_000;
/// The port on which nodes listen for each other.
pub const PEER_PORT: u16 = 7101;

/// Bytes buffered in one direction before the writer blocks.
const WINDOW: usize = 256 << 10;
/// Time limit for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The size of the packets that establish a connection.
const HANDSHAKE_BYTES: usize = 60;
/// Minimum and maximum one-way delay within a region.
const LOCAL_DELAY: (Duration, Duration) = (Duration::from_micros(100), Duration::from_micros(400));

/// The simulated network. Clones share it.
#[derive(Clone)]
pub struct SimNetwork(Arc<Mutex<SimNetworkState>>);

struct SimNetworkState {
    random: ChaCha8Rng,
    listeners: BTreeMap<SocketAddr, (Host, mpsc::UnboundedSender<io::Result<IncomingConnection>>)>,
    regions: BTreeMap<Host, usize>,
    /// Minimum and maximum one-way delay between two regions.
    delay: BTreeMap<(usize, usize), (Duration, Duration)>,
    /// Multipliers of the delay.
    slower: BTreeMap<(usize, usize), f64>,
    /// Directions in which nothing arrives.
    cut: BTreeSet<(Host, Host)>,
    /// Directions in which only packets of at most this many bytes arrive.
    packet_limits: BTreeMap<(Host, Host), usize>,
    healed: Arc<Notify>,
    /// The number of crashes of each host.
    incarnations: BTreeMap<Host, u64>,
    /// The reset signal of each connection.
    resets: Vec<((Host, Host), watch::Sender<bool>)>,
    /// Injects faults into peer messages, if enabled.
    message_faults: Option<MessageFaults>,
    /// The number of packets that nodes have sent to each other.
    peer_packets: u64,
}

impl SimNetwork {
    /// Creates an empty network.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(SimNetworkState {
            random: ChaCha8Rng::seed_from_u64(seed),
            listeners: BTreeMap::new(),
            regions: BTreeMap::new(),
            delay: BTreeMap::new(),
            slower: BTreeMap::new(),
            cut: BTreeSet::new(),
            packet_limits: BTreeMap::new(),
            healed: Arc::new(Notify::new()),
            incarnations: BTreeMap::new(),
            resets: Vec::new(),
            message_faults: None,
            peer_packets: 0,
        })))
    }

    /// Sets the one-way delay between two regions.
    pub fn set_delay(&self, a: usize, b: usize, least: Duration, most: Duration) {
        let mut state = self.0.lock();
        state.delay.insert((a, b), (least, most));
        state.delay.insert((b, a), (least, most));
    }

    /// Multiplies the delay between two regions until the network heals.
    pub fn slow_down(&self, a: usize, b: usize, times: f64) {
        let mut state = self.0.lock();
        state.slower.insert((a, b), times);
        state.slower.insert((b, a), times);
    }

    /// Enables message faults on new peer connections.
    pub fn set_message_faults(&self, message_faults: MessageFaults) {
        self.0.lock().message_faults = Some(message_faults);
    }

    /// Places a host in a region and returns its view of the network.
    pub fn attach_host(&self, host: Host, region: usize) -> HostNetwork {
        let mut state = self.0.lock();
        state.regions.insert(host, region);
        let incarnation = state.incarnation(host);
        HostNetwork {
            net: self.clone(),
            host,
            incarnation,
        }
    }

    /// Blocks traffic in one direction until the network heals.
    pub fn block_link(&self, from: Host, to: Host) {
        self.0.lock().cut.insert((from, to));
    }

    /// Removes all partitions and slowdowns. Data that was held back is delivered.
    pub fn heal(&self) {
        let mut state = self.0.lock();
        state.cut.clear();
        state.slower.clear();
        state.healed.notify_waiters();
    }

    /// Drops the packets above `bytes_max` in one direction. The limit outlasts [`Self::heal`].
    pub fn limit_packets(&self, from: Host, to: Host, bytes_max: usize) {
        self.0.lock().packet_limits.insert((from, to), bytes_max);
    }

    /// Removes all limits on packets. Data that was held back is delivered.
    pub fn clear_packet_limits(&self) {
        let mut state = self.0.lock();
        state.packet_limits.clear();
        state.healed.notify_waiters();
    }

    /// Closes all connections and listeners of a host.
    pub fn crash(&self, host: Host) {
        let mut state = self.0.lock();
        state.listeners.retain(|_, (h, _)| *h != host);
        *state.incarnations.entry(host).or_default() += 1;
        state.reset_connections(|a, b| a == host || b == host);
    }

    /// Resets all connections of a host and drops the data in flight.
    pub fn reset_connections(&self, host: Host) {
        self.0
            .lock()
            .reset_connections(|a, b| a == host || b == host);
    }

    /// Returns the number of packets that nodes have sent to each other.
    pub fn peer_packets(&self) -> u64 {
        self.0.lock().peer_packets
    }

    fn sample_delay(&self, from: Host, to: Host) -> Duration {
        self.0.lock().sample_delay(from, to)
    }

    /// Waits until a packet of this size can pass from one host to the other.
    async fn wait_unblocked(&self, from: Host, to: Host, bytes: usize) {
        loop {
            let healed = {
                let state = self.0.lock();
                if state.can_pass(from, to, bytes) {
                    return;
                }
                state.healed.clone()
            };
            let waits = healed.notified();
            tokio::pin!(waits);
            waits.as_mut().enable();
            if self.0.lock().can_pass(from, to, bytes) {
                return;
            }
            waits.await;
        }
    }

    /// Returns the fault injector for calls between two nodes, if enabled, and a proxy host in the
    /// callee's region.
    fn fault_proxy(&self, from: Host, to: Host) -> Option<(MessageFaults, HostNetwork)> {
        let (message_faults, region) = {
            let state = self.0.lock();
            let message_faults = state
                .message_faults
                .clone()
                .filter(|_| from < FIRST_CLIENT_HOST)?;
            (message_faults, state.region_of(to))
        };
        Some((message_faults, self.attach_host(Host::MAX - to, region)))
    }

    async fn dial(
        self,
        from: Host,
        incarnation: u64,
        address: SocketAddr,
    ) -> io::Result<DuplexStream> {
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let there = {
            let mut state = self.0.lock();
            let found = state.listeners.get(&address).cloned();
            found.map(|(to, listener)| (to, state.incarnation(to), listener))
        };
        let Some((to, peer_incarnation, listener)) = there else {
            tokio::time::sleep(Duration::from_millis(1)).await;
            return Err(refused());
        };
        let reached = async {
            self.wait_unblocked(from, to, HANDSHAKE_BYTES).await;
            self.wait_unblocked(to, from, HANDSHAKE_BYTES).await;
            tokio::time::sleep(self.sample_delay(from, to) + self.sample_delay(to, from)).await;
        };
        if tokio::time::timeout(CONNECT_TIMEOUT, reached)
            .await
            .is_err()
        {
            return Err(io::ErrorKind::TimedOut.into());
        }
        let (near, near_end) = tokio::io::duplex(WINDOW);
        let (far, far_end) = tokio::io::duplex(WINDOW);
        let (reset, broken) = watch::channel(false);
        {
            let mut state = self.0.lock();
            if state.incarnation(from) != incarnation || state.incarnation(to) != peer_incarnation {
                return Err(refused());
            }
            state.resets.retain(|(_, reset)| !reset.is_closed());
            state.resets.push(((from, to), reset));
        }
        // A joining node uses the client port, which has no message faults.
        let as_peers = address.port() == PEER_PORT;
        match self.fault_proxy(from, to).filter(|_| as_peers) {
            Some((faults, proxy)) => {
                tokio::spawn(proxy_connection(faults, far, proxy, address));
            }
            None if listener.send(Ok(IncomingConnection::new(far))).is_err() => {
                return Err(refused());
            }
            None => {}
        }
        let (near_read, near_write) = tokio::io::split(near_end);
        let (far_read, far_write) = tokio::io::split(far_end);
        let there = forward_bytes(self.clone(), (from, to), near_read, far_write);
        let back = forward_bytes(self, (to, from), far_read, near_write);
        tokio::spawn(run_until_reset(broken.clone(), there));
        tokio::spawn(run_until_reset(broken, back));
        Ok(near)
    }
}

impl SimNetworkState {
    fn incarnation(&mut self, host: Host) -> u64 {
        *self.incarnations.entry(host).or_default()
    }

    fn can_pass(&self, from: Host, to: Host, bytes: usize) -> bool {
        let limit = self.packet_limits.get(&(from, to));
        !self.cut.contains(&(from, to)) && limit.is_none_or(|most| bytes <= *most)
    }

    fn reset_connections(&mut self, which: impl Fn(Host, Host) -> bool) {
        for (_, reset) in self.resets.iter().filter(|((a, b), _)| which(*a, *b)) {
            reset.send_replace(true);
        }
    }

    fn region_of(&self, host: Host) -> usize {
        self.regions.get(&host).copied().unwrap_or(0)
    }

    fn sample_delay(&mut self, from: Host, to: Host) -> Duration {
        let between = (self.region_of(from), self.region_of(to));
        let (least, most) = self.delay.get(&between).copied().unwrap_or(LOCAL_DELAY);
        let times = self.slower.get(&between).copied().unwrap_or(1.0);
        let spread = (most - least).as_micros() as u64;
        let takes = least + Duration::from_micros(self.random.random_range(0..=spread));
        takes.mul_f64(times)
    }
}

/// Bytes written at the same instant, which travel together as they usually do on a real network.
///
/// HTTP/2 writes the headers, message and end of a call separately.
struct SimPacket {
    sent: Instant,
    arrives: Instant,
    bytes: Vec<u8>,
}

/// Runs a transfer until the connection is reset.
async fn run_until_reset(mut broken: watch::Receiver<bool>, transfer: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        _ = broken.wait_for(|broken| *broken) => {}
        () = transfer => {}
    }
}

/// Forwards one direction of a connection.
async fn forward_bytes(
    net: SimNetwork,
    (from, to): (Host, Host),
    mut read: ReadHalf<DuplexStream>,
    mut write: WriteHalf<DuplexStream>,
) {
    let mut in_flight: VecDeque<SimPacket> = VecDeque::new();
    let mut open = true;
    let mut buffer = vec![0; 16 << 10];
    loop {
        let front = in_flight.front();
        let next = front.map(|packet| (packet.arrives, packet.bytes.len()));
        if next.is_none() && !open {
            let _ = write.shutdown().await;
            return;
        }
        tokio::select! {
            biased;
            () = wait_arrival(&net, from, to, next), if next.is_some() => {
                if let Some(packet) = in_flight.pop_front()
                    && write.write_all(&packet.bytes).await.is_err()
                {
                    return;
                }
            }
            got = read.read(&mut buffer), if open => match got {
                Ok(0) | Err(_) => open = false,
                Ok(n) => {
                    let (now, bytes) = (Instant::now(), &buffer[..n]);
                    match in_flight.back_mut().filter(|last| last.sent == now) {
                        Some(last) => last.bytes.extend_from_slice(bytes),
                        None => {
                            if from.max(to) < FIRST_CLIENT_HOST {
                                net.0.lock().peer_packets += 1;
                            }
                            let after = in_flight.back().map_or(now, |last| last.arrives);
                            in_flight.push_back(SimPacket {
                                sent: now,
                                arrives: after.max(now + net.sample_delay(from, to)),
                                bytes: bytes.to_vec(),
                            });
                        }
                    }
                }
            },
        }
    }
}

/// Waits until a packet arrives, given its earliest arrival and its size.
async fn wait_arrival(net: &SimNetwork, from: Host, to: Host, packet: Option<(Instant, usize)>) {
    if let Some((at, bytes)) = packet {
        tokio::time::sleep_until(at).await;
        net.wait_unblocked(from, to, bytes).await;
    }
}

/// The network as one host sees it.
#[derive(Clone)]
pub struct HostNetwork {
    net: SimNetwork,
    host: Host,
    /// The host's incarnation. Leftover tasks of an earlier one cannot connect.
    incarnation: u64,
}

#[tonic::async_trait]
impl Network for HostNetwork {
    fn is_private(&self, _: &str) -> bool {
        true
    }

    async fn listen(&self, address: SocketAddr) -> io::Result<(Connections, SocketAddr)> {
        let (send, receive) = mpsc::unbounded_channel();
        let mut state = self.net.0.lock();
        if state.listeners.contains_key(&address) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        state.listeners.insert(address, (self.host, send));
        let incoming = tokio_stream::wrappers::UnboundedReceiverStream::new(receive);
        Ok((Box::pin(incoming), address))
    }

    fn connect(&self, endpoint: Endpoint) -> Channel {
        let side = self.clone();
        endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: Uri| {
            let side = side.clone();
            async move {
                let authority = uri.authority().map(ToString::to_string);
                let address = authority.and_then(|a| a.parse::<SocketAddr>().ok());
                let address = address.ok_or(io::ErrorKind::InvalidInput)?;
                if side.net.0.lock().incarnation(side.host) != side.incarnation {
                    return Err(io::ErrorKind::NotConnected.into());
                }
                let stream = side.net.dial(side.host, side.incarnation, address).await?;
                Ok::<_, io::Error>(TokioIo::new(stream))
            }
        }))
    }
}
