//! Explains why this node accepts no agents.

use std::time::Duration;

use meridian_raft::{OUTAGE_AFTER, RaftGroup, RaftStatus, ReplicaFault};
use meridian_time::UtcTime;
use tokio::sync::watch;

use super::{Driver, WriteError};

impl Driver {
    /// Returns true if this node serves clients. Every report to operators uses this definition.
    pub fn can_serve(&self) -> bool {
        self.can_serve_connected() && !self.lifecycle.is_certificate_expired()
    }

    /// Returns true if this node serves the clients that reach it.
    ///
    /// Pages and load balancers ask this, and their question proves that they can connect. All
    /// certificates usually expire together, so counting that would leave them without any node.
    pub fn can_serve_connected(&self) -> bool {
        self.lifecycle.is_ready() && self.drain_deadline().borrow().is_none()
    }

    /// Returns the time since this node applied a command, or else since it started.
    pub fn last_write_age(&self) -> Duration {
        let applied_at = self.progress.borrow().applied_at;
        applied_at.map_or(Duration::ZERO, |at| at.elapsed())
    }

    /// Returns true if this node has been unable to get writes applied for too long (invariant 28).
    ///
    /// The leader's probes show whether any write commits. They pass a link that drops only large
    /// packets, and a node applies them before its own disk has synced them. They read nothing,
    /// whereas a returning visitor's chat cannot start without a read.
    pub fn is_in_outage(&self) -> bool {
        let Ok(group) = self.group() else {
            return false;
        };

        self.last_write_age() >= OUTAGE_AFTER
            || group.sync_running_for() >= OUTAGE_AFTER
            || group.are_reads_hung()
            || group.is_leader_link_stuck()
            || self.replica.apply_watch().find_stuck().is_some()
    }

    /// Returns the reason why this node accepts no agents, or `None` if it is ready.
    pub fn not_ready_reason(&self) -> Option<String> {
        if self.can_serve() {
            return None;
        }
        if let Some(reason) = self.superseded_reason().or_else(|| self.removal_reason()) {
            return Some(reason);
        }
        if let Some(stuck) = self.replica.apply_watch().find_stuck() {
            return Some(stuck.to_string());
        }
        // This comes early, because it causes most of the faults below.
        if self.lifecycle.is_certificate_expired() {
            return Some(
                "its certificate or CA has expired, so new connections fail: renew it before you \
                 restart any node (docs/operate/runbooks/certificate-expires.md)"
                    .to_owned(),
            );
        }
        if self.lifecycle.is_ready() && self.drain_deadline().borrow().is_some() {
            let (id, state) = (self.node, self.state());
            let by = state.meta().drains.get(&id).map(|drain| drain.by.as_str());
            return Some(format!(
                "drained by {}; undo with `meridian cluster drain {id} --undo`",
                by.unwrap_or("an operator")
            ));
        }
        if self.lifecycle.is_shutting_down() {
            return Some("this node is shutting down".to_owned());
        }
        if self.lifecycle.is_diverged() {
            // The cure depends on the cause, which takes a round trip to find.
            return Some(match self.group().ok().and_then(RaftGroup::divergence) {
                Some(fault) => format!("{fault}: {}", fault.suggest_fix(self.node)),
                None => ReplicaFault::Diverged.to_string(),
            });
        }
        let Ok(group) = self.group() else {
            return Some("this node is starting".to_owned());
        };
        let status = group.status();
        if let Some(failure) = &status.failure {
            return Some(format!("Raft has stopped: {failure}"));
        }
        if let Some(download) = group.download() {
            return Some(download.to_string());
        }
        if group.is_rebuilding() {
            return Some(ReplicaFault::Rebuilding.to_string());
        }
        // A term shows that a cluster has contacted this node. Only its leader knows whether the
        // node is new or has lost its data, so only the leader names a cure.
        if status.members.is_empty() && status.term > 0 {
            return Some("it waits for the cluster's data from the leader".to_owned());
        }
        if status.members.is_empty() {
            let fix = "create one with `meridian cluster init`, or add this node with `meridian cluster \
                 members add-learner`";
            return Some(format!("it belongs to no cluster yet: {fix}"));
        }
        if group.sync_running_for() >= group.timing().node_lost_after() {
            let s = group.sync_running_for().as_secs();
            return Some(format!("its fsync has hung for {s} s: check its disk"));
        }
        if group.are_reads_hung() {
            return Some("the reads of its data hang: check its disk".to_owned());
        }
        if let Some(next) = group.gate().next {
            return Some(format!(
                "an upgrade has paused writes until a majority of the voters runs rules {next}"
            ));
        }
        if let Some(since) = self.lifecycle.isolated_since() {
            let s = since.elapsed().as_secs();
            return Some(format!(
                "no leader with a majority has answered it for {s} s{}",
                list_stalls(&status)
            ));
        }
        if let Some(leader) = status.leader.filter(|_| group.is_leader_link_stuck()) {
            return Some(match group.find_link_error(leader) {
                Some(error) => format!("it cannot connect to the leader, node {leader}: {error}"),
                None => format!(
                    "large packets do not pass between it and the leader, node {leader}: check \
                     the MTU of that path"
                ),
            });
        }
        if self.lifecycle.is_lagging() {
            return Some(match group.leader_lag() {
                Some(lag) => format!("its link to the leader lags: a round trip takes {lag:.1?}"),
                None => "it lags behind the leader: check its peer link and its disk".to_owned(),
            });
        }
        Some(match status.leader {
            None => "no leader is known: a majority of the voters must run and reach each other"
                .to_owned(),
            Some(_) if self.last_write_age() >= OUTAGE_AFTER => format!(
                "it has applied no write for {} s{}",
                self.last_write_age().as_secs(),
                list_stalls(&status)
            ),
            Some(leader) if status.applied < status.committed => format!(
                "it has applied {} of the {} entries that node {leader} has committed",
                status.applied, status.committed
            ),
            Some(leader) => {
                format!("the leader, node {leader}, has not yet confirmed that this node is back")
            }
        })
    }

    /// Names the successor and the next steps, if another cluster has replaced this one.
    pub fn superseded_reason(&self) -> Option<String> {
        let successor = self.group().ok()?.find_successor()?;
        Some(format!(
            "cluster {successor} has replaced this one in a recovery or restore: stop this node; \
             or, to keep this cluster, stop that one and run `meridian cluster reinstate`"
        ))
    }

    /// Names the next steps, if this node was removed.
    pub(super) fn removal_reason(&self) -> Option<String> {
        let is_removed = self.lifecycle.is_removed();
        is_removed.then(|| WriteError::Removed.to_string())
    }

    /// Watches the drain deadline, in cluster time. `None` if the node is not drained.
    pub fn drain_deadline(&self) -> watch::Receiver<Option<UtcTime>> {
        self.subscriptions.drain_deadline()
    }
}

/// Returns the voters that are known to be stalled, as the end of a reason.
fn list_stalls(status: &RaftStatus) -> String {
    let stalls = status.members.iter().filter_map(|(id, member)| {
        let fault = member.fault.filter(|fault| !fault.counts_for_majority())?;
        Some(format!("; node {id}: {fault}"))
    });
    stalls.collect()
}
