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
//! Most browsers only load the chat's button, and never call again. A connection that has carried
//! nothing but such page views therefore closes after the much shorter [`PAGE_VIEW_TIMEOUT`].
//!
//! Open chats are never idle, so they could still take every place and lock out the agents who
//! would end them. Widgets may therefore keep only most of the connections busy. The others are
//! free or idle, unless the staff or a program uses them.
//!
//! # Rejected alternatives
//! - Timing the silence of the socket. Pings would count as work, and a quiet stream would not.
//! - A timeout alone. A rush of page views fills the limit in less time.
//! - Closing with the response to a page view. A script that imports another would connect twice.
//! - Reserving places when a connection is accepted. Only a request shows whose it is.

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

use super::purpose::RequestPurpose;
use super::{LimitExceeded, PerAddressLimit, Permit};

/// Idle time after which a connection is asked to close. It lies between the usual polling
/// intervals, so that a client's calls do not keep coinciding with the close.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
/// Replaces [`IDLE_TIMEOUT`] on a connection that has carried only page views. It covers the round
/// trip between a script and its imports.
const PAGE_VIEW_TIMEOUT: Duration = Duration::from_secs(2);
/// Idle time after which a connection that was asked to close is dropped.
const CLOSE_GRACE: Duration = Duration::from_secs(10);
/// Time for a new connection to make its first call before it counts as idle. Without it, the new
/// clients of a nearly full node would displace each other in mid-handshake.
const FIRST_CALL_GRACE: Duration = Duration::from_secs(1);
/// Maximum number of displaced connections that are still closing. They use the node's reserve of
/// file descriptors.
const SPARE_PLACES_MAX: usize = 128;
/// Widgets leave one in this many places to the staff and to programs.
const STAFF_SHARE_DIVISOR: usize = 10;

/// The connections of one listener.
pub(super) struct ConnectionTable {
    places: PerAddressLimit,
    spare_places: PerAddressLimit,
    /// Limits the connections that widgets keep busy.
    widget_places: PerAddressLimit,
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
    /// Held from a widget's call until the connection is idle.
    widget_place: Option<Permit>,
    open_calls: usize,
    /// `None` until the first call.
    has_only_page_views: Option<bool>,
    /// Has no meaning while a call is open.
    idle_since: Instant,
    is_displaced: bool,
    signals: Arc<ConnectionSignals>,
}

/// Wakes the task of a connection.
#[derive(Default)]
struct ConnectionSignals {
    displaced: Notify,
    /// The first call was a page view, so the idle timeout has become shorter.
    page_viewed: Notify,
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
    widget_places: PerAddressLimit,
    number: u64,
    signals: Arc<ConnectionSignals>,
}

/// Keeps a connection from being idle until it is dropped.
pub(super) struct OpenCall(ConnectionActivity);

impl ConnectionTable {
    pub(super) fn new(max_connections: usize) -> Self {
        let staff_places = max_connections / STAFF_SHARE_DIVISOR;
        Self {
            places: PerAddressLimit::new(max_connections),
            spare_places: PerAddressLimit::new(max_connections.min(SPARE_PLACES_MAX)),
            widget_places: PerAddressLimit::new(max_connections - staff_places),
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

        let signals = Arc::new(ConnectionSignals::default());
        let entry = ConnectionEntry {
            number,
            place,
            widget_place: None,
            open_calls: 0,
            has_only_page_views: None,
            idle_since: Instant::now() + FIRST_CALL_GRACE,
            is_displaced: false,
            signals: signals.clone(),
        };
        ledger.idle.insert(&entry);
        ledger.by_number.insert(number, entry);
        Ok(ConnectionPlace(ConnectionActivity {
            ledger: self.ledger.clone(),
            widget_places: self.widget_places.clone(),
            number,
            signals,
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
        entry.signals.displaced.notify_one();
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

    /// Counts a call even if it is rejected.
    fn begin_call(
        &mut self,
        number: u64,
        purpose: RequestPurpose,
        widget_places: &PerAddressLimit,
    ) -> Result<(), LimitExceeded> {
        let Some(entry) = self.by_number.get_mut(&number) else {
            return Ok(());
        };

        entry.open_calls += 1;
        if entry.open_calls == 1 {
            self.idle.remove(entry);
        }

        entry.record_purpose(purpose);
        if purpose.is_widget && entry.widget_place.is_none() {
            entry.widget_place = Some(widget_places.try_acquire(entry.place.address)?);
        }
        Ok(())
    }

    fn end_call(&mut self, number: u64) {
        let Some(entry) = self.by_number.get_mut(&number) else {
            return;
        };

        entry.open_calls -= 1;
        if entry.open_calls == 0 {
            entry.widget_place = None;
            entry.idle_since = Instant::now();
            if !entry.is_displaced {
                self.idle.insert(entry);
            }
        }
    }
}

impl ConnectionEntry {
    fn record_purpose(&mut self, purpose: RequestPurpose) {
        if !purpose.is_page_view {
            self.has_only_page_views = Some(false);
        } else if self.has_only_page_views.is_none() {
            self.has_only_page_views = Some(true);
            self.signals.page_viewed.notify_one();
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
    /// Begins a call. Rejects that of a widget if it would take a place from the staff.
    pub(super) fn open_call(&self, purpose: RequestPurpose) -> Result<OpenCall, LimitExceeded> {
        let places = &self.widget_places;
        let admitted = self.ledger.lock().begin_call(self.number, purpose, places);

        // A rejected call ends here, so its connection can give way at once.
        let call = OpenCall(self.clone());
        admitted.map(|()| call)
    }

    /// Waits until a new client has taken the connection's place.
    pub(super) async fn wait_displaced(&self) {
        self.signals.displaced.notified().await;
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
            () = self.wait_idle(|| self.choose_timeout()) => metrics::observe_idle_close("timeout"),
            ended = &mut connection => return ended,
        }

        connection.as_mut().graceful_shutdown();
        while self.has_place() {
            tokio::select! {
                biased;
                () = self.wait_displaced() => {}
                () = self.wait_idle(|| CLOSE_GRACE) => break,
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
    async fn wait_idle(&self, length: impl Fn() -> Duration) {
        let mut due = Instant::now() + length();
        while due > Instant::now() {
            tokio::select! {
                biased;
                () = self.signals.page_viewed.notified() => {}
                () = sleep_until(due) => {}
            }
            due = self.read_idle_since().unwrap_or_else(Instant::now) + length();
        }
    }

    fn choose_timeout(&self) -> Duration {
        let ledger = self.ledger.lock();
        let entry = ledger.by_number.get(&self.number);
        match entry.and_then(|entry| entry.has_only_page_views) {
            Some(true) => PAGE_VIEW_TIMEOUT,
            Some(false) | None => IDLE_TIMEOUT,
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
