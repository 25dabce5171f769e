//! Tracks whether this node is ready, and the conditions that keep it from being so.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::ISOLATED_TIMEOUT;

/// The signals that start and end streams and background tasks.
#[derive(Default)]
pub struct Lifecycle {
    ready: watch::Sender<bool>,
    isolated_since: watch::Sender<Option<Instant>>,
    lagging_since: Mutex<Option<Instant>>,
    diverged: watch::Sender<bool>,
    superseded: watch::Sender<bool>,
    removed: watch::Sender<bool>,
    is_fit: AtomicBool,
    is_shutting_down: AtomicBool,
    is_certificate_expired: AtomicBool,
    outage: watch::Sender<bool>,
    stop: watch::Sender<bool>,
}

impl Lifecycle {
    /// Watches whether this node has joined a cluster and accepts agents.
    pub fn readiness(&self) -> watch::Receiver<bool> {
        self.ready.subscribe()
    }

    /// Returns true if this node has joined a cluster and accepts agents.
    pub fn is_ready(&self) -> bool {
        *self.ready.borrow()
    }

    /// Returns true if this node is ready, or would be without an outage or its retirement.
    pub fn is_fit(&self) -> bool {
        self.is_fit.load(Ordering::SeqCst)
    }

    /// Marks this node ready to accept agents, unless it is retired or in an outage.
    pub fn set_ready(&self) {
        self.is_fit.store(true, Ordering::SeqCst);
        self.update_readiness();
    }

    /// Marks this node as not ready; the streams of agents and of visitors' pages end.
    pub fn set_not_ready(&self) {
        self.is_fit.store(false, Ordering::SeqCst);
        self.update_readiness();
    }

    /// Marks the start or the end of an outage, during which this node is not ready.
    pub fn set_outage(&self, is_in_outage: bool) {
        self.outage.send_replace(is_in_outage);
        self.update_readiness();
    }

    /// Returns true if this node's certificate or its CA has expired.
    pub(super) fn is_certificate_expired(&self) -> bool {
        self.is_certificate_expired.load(Ordering::SeqCst)
    }

    /// Marks the certificate as expired, or clears the mark.
    ///
    /// The node then reports that it is not ready, but keeps its streams and accepts writes. All
    /// certificates usually expire together, and the open connections still carry the cluster.
    pub fn set_certificate_expired(&self, is_expired: bool) {
        let was_expired = &self.is_certificate_expired;
        if was_expired.swap(is_expired, Ordering::SeqCst) != is_expired {
            // Wakes the tasks that report readiness.
            self.update_readiness();
        }
    }

    fn update_readiness(&self) {
        self.ready.send_modify(|ready| {
            let is_in_outage = *self.outage.borrow();
            *ready = self.is_fit.load(Ordering::SeqCst) && !is_in_outage && !self.is_retired();
        });
    }

    /// Waits until this node is not ready. Agent streams end then.
    pub async fn wait_not_ready(&self) {
        let mut ready = self.ready.subscribe();
        drop(ready.wait_for(|ready| !*ready).await);
    }

    /// Returns true if this node's state differs from the majority's.
    pub fn is_diverged(&self) -> bool {
        *self.diverged.borrow()
    }

    /// Marks this node as diverged. It is never ready again.
    pub fn set_diverged(&self) {
        self.diverged.send_replace(true);
        self.set_not_ready();
    }

    /// Waits until this node has diverged.
    pub async fn wait_diverged(&self) {
        let mut diverged = self.diverged.subscribe();
        drop(diverged.wait_for(|diverged| *diverged).await);
    }

    /// Returns true if another cluster has replaced this node's cluster.
    pub fn is_superseded(&self) -> bool {
        *self.superseded.borrow()
    }

    /// Marks this node as superseded, or clears the mark. A superseded node is not ready.
    pub fn set_superseded(&self, is_superseded: bool) {
        let update = |known: &mut bool| std::mem::replace(known, is_superseded) != is_superseded;
        if self.superseded.send_if_modified(update) {
            self.update_readiness();
        }
    }

    /// Waits until [`Lifecycle::is_superseded`] returns `wanted`.
    pub async fn wait_superseded(&self, wanted: bool) {
        let mut superseded = self.superseded.subscribe();
        drop(superseded.wait_for(|now| *now == wanted).await);
    }

    /// Returns true if this node knows that it was removed from its cluster. It gets no more
    /// changes, so it cannot tell which credentials still hold, and serves only its status.
    pub fn is_removed(&self) -> bool {
        *self.removed.borrow()
    }

    /// Marks this node as removed, or clears the mark. A removed node is not ready.
    pub fn set_removed(&self, is_removed: bool) {
        let update = |known: &mut bool| std::mem::replace(known, is_removed) != is_removed;
        if self.removed.send_if_modified(update) {
            self.update_readiness();
        }
    }

    /// Waits until this node knows that it was removed.
    pub async fn wait_removed(&self) {
        let mut removed = self.removed.subscribe();
        drop(removed.wait_for(|removed| *removed).await);
    }

    /// Returns true if this node has diverged, is superseded or was removed.
    pub fn is_retired(&self) -> bool {
        self.is_diverged() || self.is_superseded() || self.is_removed()
    }

    /// Returns the time of the last contact with a leader, if this node is isolated. Its state may
    /// be that old, and writes fail quickly.
    pub fn isolated_since(&self) -> Option<Instant> {
        *self.isolated_since.borrow()
    }

    /// Marks this node as isolated, or clears the mark.
    pub fn set_isolated_since(&self, since: Option<Instant>) {
        // Notify only on a change: this wakes every task that waits for a leader.
        let update = |known: &mut _| std::mem::replace(known, since) != since;
        self.isolated_since.send_if_modified(update);
    }

    /// Returns true if this node reaches a leader, but gets or applies its entries too late.
    pub fn is_lagging(&self) -> bool {
        self.lagging_since.lock().is_some()
    }

    /// Marks this node as lagging since its state was last current, or clears the mark.
    pub fn set_lagging_since(&self, since: Option<Instant>) {
        *self.lagging_since.lock() = since;
    }

    /// Returns the time at which the state was last current, if this node is isolated or lagging.
    pub fn stale_since(&self) -> Option<Instant> {
        self.isolated_since().or(*self.lagging_since.lock())
    }

    /// Waits until this node has been isolated for [`ISOLATED_TIMEOUT`] without interruption.
    pub(super) async fn wait_isolated(&self) {
        wait_lasting(self.isolated_since.subscribe(), Option::is_some).await;
    }

    /// Waits until this node has been in an outage for [`ISOLATED_TIMEOUT`] without interruption.
    pub(super) async fn wait_outage(&self) {
        wait_lasting(self.outage.subscribe(), |lasts| *lasts).await;
    }

    /// Marks this node as not ready, because it will stop once it has transferred leadership.
    pub fn begin_shutdown(&self) {
        self.is_shutting_down.store(true, Ordering::SeqCst);
        self.set_not_ready();
    }

    /// Returns true if this node is stopping, or preparing to.
    pub(super) fn is_shutting_down(&self) -> bool {
        self.is_shutting_down.load(Ordering::SeqCst) || self.is_stopping()
    }

    /// Signals all streams and background tasks to end.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Returns true once the node has begun to stop.
    pub fn is_stopping(&self) -> bool {
        *self.stop.borrow()
    }

    /// Waits until the node stops. Streams end then.
    pub async fn stopped(&self) {
        let mut stop = self.stop.subscribe();
        drop(stop.wait_for(|stop| *stop).await);
    }

    /// Sleeps for `duration`. Returns false if the node stops first.
    pub async fn pause(&self, duration: Duration) -> bool {
        tokio::select! {
            () = sleep(duration) => true,
            () = self.stopped() => false,
        }
    }
}

/// Waits until a condition has held for [`ISOLATED_TIMEOUT`] without interruption.
async fn wait_lasting<T>(mut value: watch::Receiver<T>, holds: fn(&T) -> bool) {
    while value.wait_for(holds).await.is_ok() {
        let ended = value.wait_for(|now| !holds(now));
        if timeout(ISOLATED_TIMEOUT, ended).await.is_err() {
            return;
        }
    }
}
