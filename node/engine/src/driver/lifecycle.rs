//! Tracks whether this node is ready, isolated, lagging, in an outage, diverged or stopping.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::ISOLATED_TIMEOUT;

/// The signals that start and end streams and background tasks.
#[derive(Default)]
pub struct Lifecycle {
    ready: watch::Sender<bool>,
    conditions: Mutex<ReadyConditions>,
    isolated_since: watch::Sender<Option<Instant>>,
    lagging_since: Mutex<Option<Instant>>,
    diverged: watch::Sender<bool>,
    stop: watch::Sender<bool>,
}

/// The two verdicts on readiness that come and go. Separate tasks set them.
#[derive(Default)]
struct ReadyConditions {
    is_joined: bool,
    is_in_outage: bool,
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

    /// Marks this node ready to accept agents, unless it has diverged or is in an outage.
    pub fn set_ready(&self) {
        self.update_readiness(|conditions| conditions.is_joined = true);
    }

    /// Marks this node as not ready; the streams of agents and of visitors' pages end.
    pub fn set_not_ready(&self) {
        self.update_readiness(|conditions| conditions.is_joined = false);
    }

    /// Marks the start or the end of an outage, during which this node is not ready.
    pub fn set_outage(&self, is_in_outage: bool) {
        self.update_readiness(|conditions| conditions.is_in_outage = is_in_outage);
    }

    fn update_readiness(&self, change: impl FnOnce(&mut ReadyConditions)) {
        let mut conditions = self.conditions.lock();
        change(&mut conditions);

        let is_ready = conditions.is_joined && !conditions.is_in_outage && !self.is_diverged();
        self.ready.send_replace(is_ready);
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
        let mut isolated = self.isolated_since.subscribe();
        while isolated.wait_for(Option::is_some).await.is_ok() {
            let back = isolated.wait_for(Option::is_none);
            if timeout(ISOLATED_TIMEOUT, back).await.is_err() {
                return;
            }
        }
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
