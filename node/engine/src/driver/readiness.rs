//! Explains why this node accepts no agents.

use meridian_raft::ReplicaFault;
use meridian_time::UtcTime;
use tokio::sync::watch;

use super::Driver;

impl Driver {
    /// Returns true if this node serves clients. Every check of readiness uses this definition.
    pub fn can_serve(&self) -> bool {
        self.lifecycle.is_ready() && self.drain_deadline().borrow().is_none()
    }

    /// Returns the reason why this node accepts no agents, or `None` if it is ready.
    pub fn not_ready_reason(&self) -> Option<String> {
        if self.can_serve() {
            return None;
        }
        if self.lifecycle.is_ready() && self.drain_deadline().borrow().is_some() {
            let (id, state) = (self.node, self.state());
            let by = state.meta().drains.get(&id).map(|drain| drain.by.as_str());
            return Some(format!(
                "drained by {}; undo with `meridian cluster drain {id} --undo`",
                by.unwrap_or("an operator")
            ));
        }
        if self.lifecycle.is_stopping() {
            return Some("this node is shutting down".to_owned());
        }
        if self.lifecycle.is_diverged() {
            let fix = format!("run `meridian cluster rebuild {}`", self.node);
            return Some(format!("{}: {fix}", ReplicaFault::Diverged));
        }
        let Ok(group) = self.group() else {
            return Some("this node is starting".to_owned());
        };
        let status = group.status();
        if let Some(failure) = &status.failure {
            return Some(format!("Raft has stopped: {failure}"));
        }
        if group.is_rebuilding() {
            return Some(ReplicaFault::Rebuilding.to_string());
        }
        if status.members.is_empty() {
            let fix = "create one with `meridian cluster init`, or add this node with `meridian cluster \
                 members add-learner`";
            return Some(format!("it belongs to no cluster yet: {fix}"));
        }
        if let Some(next) = group.gate().next {
            return Some(format!(
                "an upgrade has paused writes until a majority of the voters runs rules {next}"
            ));
        }
        if let Some(since) = self.lifecycle.isolated_since() {
            let s = since.elapsed().as_secs();
            return Some(format!(
                "no leader with a majority has answered it for {s} s"
            ));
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
    pub fn drain_deadline(&self) -> watch::Receiver<Option<UtcTime>> {
        self.subscriptions.drain_deadline()
    }
}
