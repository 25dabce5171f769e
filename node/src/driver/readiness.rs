//! Tracks whether this node is ready, isolated, drained or stopping.

use meridian_routing::ids::Millis;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::{Driver, ISOLATED_TIMEOUT};

impl Driver {
    /// Watches whether this node has joined a cluster and accepts agents.
    pub fn readiness(&self) -> watch::Receiver<bool> {
        self.ready.subscribe()
    }

    /// Marks this node ready to accept agents.
    pub fn set_ready(&self) {
        self.ready.send_replace(true);
    }

    /// Marks this node as not ready; the streams of agents and of visitors' pages end.
    pub fn set_not_ready(&self) {
        self.ready.send_replace(false);
    }

    /// Waits until this node is not ready. Agent streams end then.
    pub async fn wait_not_ready(&self) {
        let mut ready = self.ready.subscribe();
        drop(ready.wait_for(|ready| !*ready).await);
    }

    /// Returns the reason why this node accepts no agents, or `None` if it is ready.
    pub fn not_ready_reason(&self) -> Option<String> {
        if *self.ready.borrow() {
            self.drain_deadline().borrow().as_ref()?;
            let (id, state) = (self.node, self.state());
            let by = state.meta().drains.get(&id).map(|drain| drain.by.as_str());
            return Some(format!(
                "drained by {}; undo with `meridian cluster drain {id} --undo`",
                by.unwrap_or("an operator")
            ));
        }
        if *self.stop.borrow() {
            return Some("this node is shutting down".to_owned());
        }
        let Ok(group) = self.group() else {
            return Some("this node is starting".to_owned());
        };
        let status = group.status();
        if let Some(failure) = &status.failure {
            return Some(format!("Raft has stopped: {failure}"));
        }
        if status.members.is_empty() {
            let fix = "create one with `meridian cluster init`, or add this node with `meridian cluster \
                 members add-learner`";
            return Some(format!("it belongs to no cluster yet: {fix}"));
        }
        if let Some(since) = self.isolated_since() {
            let s = since.elapsed().as_secs();
            return Some(format!(
                "no leader with a majority has answered it for {s} s"
            ));
        }
        Some(match status.leader {
            None => "no leader is known: a majority of the voters must run and reach each other"
                .to_owned(),
            Some(leader) if status.applied < status.committed => format!(
                "it has applied {} of the {} entries that node {leader} has committed",
                status.applied, status.committed
            ),
            Some(leader) => {
                format!("the leader, node {leader}, has not yet confirmed that this node is back")
            }
        })
    }

    /// Watches the drain deadline, in cluster time. `None` if the node is not drained.
    pub fn drain_deadline(&self) -> watch::Receiver<Option<Millis>> {
        self.subscriptions.drain_deadline()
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

    /// Waits until the node stops. Streams end then.
    pub async fn stopped(&self) {
        let mut stop = self.stop.subscribe();
        drop(stop.wait_for(|stop| *stop).await);
    }
}
