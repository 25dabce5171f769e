//! Proxies one connection. In each direction a reader timestamps chunks and a writer delays them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

use crate::link::{Control, Counters, Cut};

/// Maximum bytes in flight per connection and direction. Allows 300 Mbit/s at a one-way delay of
/// 110 ms.
pub const WINDOW_BYTES: usize = 4 << 20;
/// Maximum chunks in flight per connection and direction. A chunk is the result of one read.
pub const WINDOW_CHUNKS: usize = 8_192;
/// Maximum chunk size.
const CHUNK_BYTES: usize = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    Forward,
    Backward,
}

impl Control {
    fn blocks_direction(&self, direction: Direction) -> bool {
        match self.cut {
            None => false,
            Some(Cut::Hold | Cut::Reset) => true,
            Some(Cut::HoldForward) => direction == Direction::Forward,
            Some(Cut::HoldBackward) => direction == Direction::Backward,
        }
    }
}

/// Proxies an accepted connection until both directions close, or a peer or the link resets it.
pub(crate) async fn serve_connection(
    mut client: TcpStream,
    mut control: watch::Receiver<Control>,
    counters: &Counters,
    seed: (u64, u64),
) {
    let mut server = None;
    let reset = {
        let mut control = control.clone();
        async move {
            let reset = control.wait_for(|c| c.cut == Some(Cut::Reset)).await;
            drop(reset);
        }
    };
    let ended = tokio::select! {
        // Check for a reset first, so that no bytes pass through a cut link.
        biased;
        () = reset => CloseKind::Broken,
        ended = proxy_streams(&mut client, &mut server, &mut control, counters, seed) => ended,
    };
    if matches!(ended, CloseKind::Broken) {
        // Zero linger sends a reset on close, so both peers see an abort.
        for stream in [Some(client), server].into_iter().flatten() {
            let _ = stream.set_zero_linger();
        }
    }
}

enum CloseKind {
    /// Both directions closed cleanly.
    Orderly,
    /// A peer disconnected or was unreachable.
    Broken,
}

async fn proxy_streams(
    client: &mut TcpStream,
    server: &mut Option<TcpStream>,
    control: &mut watch::Receiver<Control>,
    counters: &Counters,
    seed: (u64, u64),
) -> CloseKind {
    let shape = control.borrow().shape;
    sleep(shape.delay * 2).await;
    // A handshake needs both directions.
    let Ok(target) = control
        .wait_for(|c| c.cut.is_none())
        .await
        .map(|c| c.target)
    else {
        return CloseKind::Broken;
    };
    let Ok(connected) = TcpStream::connect(target).await else {
        return CloseKind::Broken;
    };
    let server = server.insert(connected);
    // Disable Nagle's algorithm, so that only the link delays small messages.
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (client_read, client_write) = client.split();
    let (server_read, server_write) = server.split();
    let pump = |direction, bytes, read, write| Pump {
        direction,
        control: control.clone(),
        bytes,
        rng: jitter_rng(seed, direction),
        read,
        write,
    };
    let forward = pump(
        Direction::Forward,
        &counters.forward_bytes,
        client_read,
        server_write,
    );
    let backward = pump(
        Direction::Backward,
        &counters.backward_bytes,
        server_read,
        client_write,
    );
    // A reset (`Err`) breaks the connection after the peer's last bytes arrive. A failed write does
    // not: that peer's earlier bytes may still be in flight. The opposite reader then detects the
    // close.
    match tokio::try_join!(forward.run(), backward.run()) {
        Ok((PumpOutcome::All, PumpOutcome::All)) => CloseKind::Orderly,
        Ok(_) | Err(ResetByPeer) => CloseKind::Broken,
    }
}

/// Creates the jitter generator for one link, connection and direction.
fn jitter_rng((link, connection): (u64, u64), direction: Direction) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(link);
    rng.set_stream(connection * 2 + u64::from(direction == Direction::Backward));
    rng
}

/// Outcome of one direction's writer.
enum PumpOutcome {
    All,
    /// The receiver closed before all bytes were delivered.
    Partial,
}

/// The sender reset the connection. All its earlier bytes have been forwarded.
struct ResetByPeer;

/// An item in flight.
enum LinkPayload {
    /// Bytes, with their share of the window.
    Bytes(Vec<u8>, OwnedSemaphorePermit),
    /// The sender has finished.
    End,
    /// The sender reset the connection.
    Reset,
}

/// Forwards one direction of a connection.
struct Pump<'a> {
    direction: Direction,
    control: watch::Receiver<Control>,
    bytes: &'a AtomicU64,
    rng: ChaCha8Rng,
    read: ReadHalf<'a>,
    write: WriteHalf<'a>,
}

impl Pump<'_> {
    async fn run(self) -> Result<PumpOutcome, ResetByPeer> {
        let (sender, receiver) = mpsc::channel(WINDOW_CHUNKS);
        let schedule = DeliverySchedule {
            control: self.control.clone(),
            rng: self.rng,
            idle_at: Instant::now(),
            last: Instant::now(),
        };
        let reading = read_chunks(self.read, schedule, sender);
        let writing = write_chunks(
            self.write,
            self.control,
            self.direction,
            self.bytes,
            receiver,
        );
        tokio::select! {
            written = writing => written,
            // After the reader finishes, wait for the writer.
            never = async { reading.await; std::future::pending().await } => never,
        }
    }
}

/// Reads, timestamps and queues chunks until the sender or the receiver closes.
async fn read_chunks(
    mut from: ReadHalf<'_>,
    mut schedule: DeliverySchedule,
    queue: mpsc::Sender<(Instant, LinkPayload)>,
) {
    let window = Arc::new(Semaphore::new(WINDOW_BYTES));
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let (arrives, payload, last) = match from.read(&mut buffer).await {
            Ok(0) => (schedule.arrival(0), LinkPayload::End, true),
            Err(_) => (schedule.arrival(0), LinkPayload::Reset, true),
            Ok(count) => {
                let arrives = schedule.arrival(count);
                let permit = window.clone().acquire_many_owned(count as u32).await;
                // The window is never closed while it is borrowed here.
                let Ok(permit) = permit else { return };
                (
                    arrives,
                    LinkPayload::Bytes(buffer[..count].to_vec(), permit),
                    false,
                )
            }
        };
        if queue.send((arrives, payload)).await.is_err() || last {
            return;
        }
    }
}

/// Writes each chunk once it is due and the link is not cut.
async fn write_chunks(
    mut to: WriteHalf<'_>,
    mut control: watch::Receiver<Control>,
    direction: Direction,
    bytes: &AtomicU64,
    mut queue: mpsc::Receiver<(Instant, LinkPayload)>,
) -> Result<PumpOutcome, ResetByPeer> {
    while let Some((arrives, payload)) = queue.recv().await {
        sleep_until(arrives).await;
        if control
            .wait_for(|c| !c.blocks_direction(direction))
            .await
            .is_err()
        {
            return Ok(PumpOutcome::Partial);
        }
        match payload {
            LinkPayload::Bytes(chunk, _permit) => {
                if to.write_all(&chunk).await.is_err() {
                    return Ok(PumpOutcome::Partial);
                }
                bytes.fetch_add(chunk.len() as u64, Relaxed);
            }
            LinkPayload::End => {
                // Fails only if the receiver has already closed.
                let _ = to.shutdown().await;
                return Ok(PumpOutcome::All);
            }
            LinkPayload::Reset => return Err(ResetByPeer),
        }
    }
    Ok(PumpOutcome::Partial)
}

/// Computes when chunks arrive.
struct DeliverySchedule {
    control: watch::Receiver<Control>,
    rng: ChaCha8Rng,
    /// Time at which all bytes read so far have been sent at the rate limit.
    idle_at: Instant,
    /// Latest arrival time so far. Later chunks never arrive earlier, despite jitter or delay
    /// changes.
    last: Instant,
}

impl DeliverySchedule {
    fn arrival(&mut self, count: usize) -> Instant {
        let shape = self.control.borrow().shape;
        self.idle_at = self.idle_at.max(Instant::now());
        if let Some(rate) = shape.rate {
            let nanos = count as u128 * 1_000_000_000 / u128::from(rate.get());
            self.idle_at += Duration::from_nanos(nanos as u64);
        }
        let fraction = (self.rng.next_u32() >> 8) as f64 / f64::from(1 << 24);
        let arrives = self.idle_at + shape.delay + shape.jitter.mul_f64(fraction);
        self.last = self.last.max(arrives);
        self.last
    }
}
