//! Closes idle connections, and gives their places to new clients at the limit.
//!
//! # Problem
//! A browser keeps its connections long after it has loaded the widget, and it answers pings. Page
//! views alone would thus fill the limit on connections, and lock out the people who chat.
//!
//! # Idea
//! Each request holds an [`OpenCall`] until the last chunk of its response is sent. A connection
//! without one is idle, whatever else it sends. It is asked to close after [`IDLE_TIMEOUT`], or as
//! soon as a new client needs its place. HTTP/2 does that with GOAWAY, and still serves the calls
//! that were in flight.
//!
//! The new client does not wait for that round trip, because the displaced connection moves to one
//! of a few spare places. It is dropped at once if none is free, so the sockets stay bounded.
//!
//! # Rejected alternatives
//! - Timing the silence of the socket. Pings would count as work, and a quiet stream would not.
//! - A timeout alone. A rush of page views fills the limit in less time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::server::graceful::GracefulConnection;
use meridian_telemetry::metrics;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};

use super::{LimitExceeded, PerAddressLimit, Permit};

/// Idle time after which a connection is asked to close. It lies between the usual polling
/// intervals, so that a client's calls do not keep coinciding with the close.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
/// Idle time after which a connection that was asked to close is dropped.
const CLOSE_GRACE: Duration = Duration::from_secs(10);
/// Time for a new connection to make its first call before it counts as idle. Without it, the new
/// clients of a nearly full node would displace each other in mid-handshake.
const FIRST_CALL_GRACE: Duration = Duration::from_secs(1);
/// Maximum number of displaced connections that are still closing. They use the node's reserve of
/// file descriptors.
const SPARE_PLACES_MAX: usize = 128;

/// The connections of one listener.
pub(super) struct ConnectionTable {
    places: PerAddressLimit,
    spare_places: PerAddressLimit,
    ledger: Arc<Mutex<ConnectionLedger>>,
}

#[derive(Default)]
struct ConnectionLedger {
    by_number: BTreeMap<u64, ConnectionEntry>,
    idle: IdleOrder,
}

struct ConnectionEntry {
    number: u64,
    /// A regular place, or a spare one if the connection is displaced.
    place: Permit,
    open_calls: usize,
    /// Has no meaning while a call is open.
    idle_since: Instant,
    is_displaced: bool,
    displaced: Arc<Notify>,
}

/// The numbers of the connections that can be displaced, the longest idle first.
#[derive(Default)]
struct IdleOrder {
    all: BTreeSet<(Instant, u64)>,
    /// The time is never `None`, which only marks the start of an address's range.
    by_address: BTreeSet<(Option<IpAddr>, Option<Instant>, u64)>,
}

/// A connection's place in its [`ConnectionTable`], released on drop.
pub(super) struct ConnectionPlace(ConnectionActivity);

/// Tracks the calls of one connection.
#[derive(Clone)]
pub(super) struct ConnectionActivity {
    ledger: Arc<Mutex<ConnectionLedger>>,
    number: u64,
    displaced: Arc<Notify>,
}

/// Keeps a connection from being idle until it is dropped.
pub(super) struct OpenCall(ConnectionActivity);

impl ConnectionTable {
    pub(super) fn new(max_connections: usize) -> Self {
        Self {
            places: PerAddressLimit::new(max_connections),
            spare_places: PerAddressLimit::new(max_connections.min(SPARE_PLACES_MAX)),
            ledger: Arc::default(),
        }
    }

    /// Gives a new connection a free place, or else that of the longest idle one.
    pub(super) fn admit_connection(
        &self,
        number: u64,
        address: Option<IpAddr>,
    ) -> Result<ConnectionPlace, LimitExceeded> {
        let mut ledger = self.ledger.lock();
        let place = self.places.try_acquire(address).or_else(|_| {
            self.make_room(&mut ledger, address);
            self.places.try_acquire(address)
        })?;

        let displaced = Arc::new(Notify::new());
        let entry = ConnectionEntry {
            number,
            place,
            open_calls: 0,
            idle_since: Instant::now() + FIRST_CALL_GRACE,
            is_displaced: false,
            displaced: displaced.clone(),
        };
        ledger.idle.insert(&entry);
        ledger.by_number.insert(number, entry);
        Ok(ConnectionPlace(ConnectionActivity {
            ledger: self.ledger.clone(),
            number,
            displaced,
        }))
    }

    /// Displaces the longest idle connection whose place `address` can use, if there is one.
    fn make_room(&self, ledger: &mut ConnectionLedger, address: Option<IpAddr>) {
        let (oldest, reason) = if self.places.is_share_used(address) {
            (ledger.idle.find_oldest_from(address), "address")
        } else {
            (ledger.idle.all.first().copied(), "node")
        };
        let oldest = oldest.filter(|(since, _)| *since <= Instant::now());
        let Some(mut entry) = oldest.and_then(|(_, number)| ledger.remove_entry(number)) else {
            return;
        };

        metrics::observe_idle_close(reason);
        entry.displaced.notify_one();
        if let Ok(spare) = self.spare_places.try_acquire(entry.place.address) {
            entry.place = spare;
            entry.is_displaced = true;
            ledger.by_number.insert(entry.number, entry);
        }
    }
}

impl ConnectionLedger {
    fn remove_entry(&mut self, number: u64) -> Option<ConnectionEntry> {
        let entry = self.by_number.remove(&number)?;
        self.idle.remove(&entry);
        Some(entry)
    }

    fn begin_call(&mut self, number: u64) {
        let Some(entry) = self.by_number.get_mut(&number) else {
            return;
        };

        entry.open_calls += 1;
        if entry.open_calls == 1 {
            self.idle.remove(entry);
        }
    }

    fn end_call(&mut self, number: u64) {
        let Some(entry) = self.by_number.get_mut(&number) else {
            return;
        };

        entry.open_calls -= 1;
        if entry.open_calls == 0 {
            entry.idle_since = Instant::now();
            if !entry.is_displaced {
                self.idle.insert(entry);
            }
        }
    }
}

impl IdleOrder {
    fn insert(&mut self, entry: &ConnectionEntry) {
        let key = (entry.place.address, Some(entry.idle_since), entry.number);
        self.by_address.insert(key);
        self.all.insert((entry.idle_since, entry.number));
    }

    fn remove(&mut self, entry: &ConnectionEntry) {
        let key = (entry.place.address, Some(entry.idle_since), entry.number);
        self.by_address.remove(&key);
        self.all.remove(&(entry.idle_since, entry.number));
    }

    fn find_oldest_from(&self, address: Option<IpAddr>) -> Option<(Instant, u64)> {
        let &(found, since, number) = self.by_address.range((address, None, 0)..).next()?;
        (found == address).then_some((since?, number))
    }
}

impl ConnectionPlace {
    pub(super) fn activity(&self) -> &ConnectionActivity {
        &self.0
    }
}

impl Drop for ConnectionPlace {
    fn drop(&mut self) {
        self.0.ledger.lock().remove_entry(self.0.number);
    }
}

impl ConnectionActivity {
    pub(super) fn open_call(&self) -> OpenCall {
        self.ledger.lock().begin_call(self.number);
        OpenCall(self.clone())
    }

    /// Waits until a new client has taken the connection's place.
    pub(super) async fn wait_displaced(&self) {
        self.displaced.notified().await;
    }

    /// Serves a connection. Closes it once it is idle or displaced, or when `stop` changes.
    pub(super) async fn drive_connection<C: GracefulConnection>(
        &self,
        mut connection: Pin<&mut C>,
        stop: &mut watch::Receiver<()>,
    ) -> Result<(), C::Error> {
        // The connection comes last, so that a flood of pings cannot starve the other branches.
        tokio::select! {
            biased;
            _ = stop.changed() => {}
            () = self.wait_displaced() => {}
            () = self.wait_idle(IDLE_TIMEOUT) => metrics::observe_idle_close("timeout"),
            ended = &mut connection => return ended,
        }

        connection.as_mut().graceful_shutdown();
        while self.has_place() {
            tokio::select! {
                biased;
                () = self.wait_displaced() => {}
                () = self.wait_idle(CLOSE_GRACE) => break,
                ended = &mut connection => return ended,
            }
        }
        Ok(())
    }

    fn has_place(&self) -> bool {
        self.ledger.lock().by_number.contains_key(&self.number)
    }

    /// Waits until the connection has been idle for `length`, counted from now at the earliest.
    /// It checks only when that could be true, so that calls need not reset a timer.
    async fn wait_idle(&self, length: Duration) {
        let mut due = Instant::now() + length;
        while due > Instant::now() {
            sleep_until(due).await;
            due = self.read_idle_since().unwrap_or_else(Instant::now) + length;
        }
    }

    fn read_idle_since(&self) -> Option<Instant> {
        let ledger = self.ledger.lock();
        let entry = ledger.by_number.get(&self.number)?;
        (entry.open_calls == 0).then_some(entry.idle_since)
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        self.0.ledger.lock().end_call(self.0.number);
    }
}

#[cfg(test)]
mod tests;
