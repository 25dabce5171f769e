//! Sends requests to the leader, and retries them across leader changes.

use std::time::Duration;

use meridian_proto::peer::v1 as peer;
use meridian_proto::peer::v1::forwarded_request::Request as LeaderRequest;
use meridian_raft::{NodeId, RaftNode, RaftRole};
use meridian_time::Backoff;
use prost::Message as _;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::error::{AttemptError, WriteError, retryable};
use super::{Driver, ISOLATED_TIMEOUT, WRITE_TIMEOUT};

/// The delay between retries.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(400));

impl Driver {
    /// Asks the leader to change the membership or transfer leadership. Repeating a completed
    /// change succeeds.
    ///
    /// # Errors
    /// [`WriteError::ChangeRejected`] with the reason, or as for a write.
    pub async fn change_cluster(&self, change: LeaderRequest) -> Result<(), WriteError> {
        self.send_to_leader(change, self.request_deadline())
            .await
            .map(drop)
    }

    /// Fetches the leader's placement statistics.
    ///
    /// # Errors
    /// As for a write.
    pub async fn fetch_leadership(&self) -> Result<Option<peer::Leadership>, WriteError> {
        let request = LeaderRequest::Leadership(peer::LeadershipRequest {});
        let response = self
            .send_to_leader(request, self.request_deadline())
            .await?;
        Ok(response.leadership)
    }

    /// Asks the leader why a joining node is not promoted yet. Empty if nothing blocks it.
    ///
    /// # Errors
    /// As for a write.
    pub async fn fetch_promotion_blocker(&self, id: NodeId) -> Result<String, WriteError> {
        let response = self
            .send_to_leader(LeaderRequest::PendingReason(id), self.request_deadline())
            .await?;
        Ok(response.pending_reason)
    }

    /// Sends a request to the current leader, which may be this node. Retries until `until`.
    pub(super) async fn send_to_leader(
        &self,
        request: LeaderRequest,
        until: Instant,
    ) -> Result<peer::ForwardedResponse, WriteError> {
        self.retry_unless_isolated(until, |leader| self.send_once(leader, request.clone()))
            .await
    }

    pub(super) async fn send_once(
        &self,
        leader: NodeId,
        request: LeaderRequest,
    ) -> Result<peer::ForwardedResponse, AttemptError> {
        if leader == self.node {
            return self.handle_forwarded(self.node, request).await;
        }

        let group = self.group().map_err(retryable)?;
        let to = self.find_member(leader)?;
        let bytes = peer::ForwardedRequest {
            request: Some(request),
            rules: group.rules().0,
        }
        .encode_to_vec();
        let reply = group
            .forward_command(&to, bytes)
            .await
            .map_err(|status| AttemptError::from_status(&status))?;

        peer::ForwardedResponse::decode(&reply[..])
            .map_err(|e| AttemptError::Internal(format!("a forwarded reply does not decode: {e}")))
    }

    pub(super) fn find_member(&self, id: NodeId) -> Result<(NodeId, RaftNode), AttemptError> {
        let group = self.group().map_err(retryable)?;
        let known = group
            .watch_status()
            .borrow()
            .members
            .get(&id)
            .map(|m| m.node.clone());

        known.map(|node| (id, node)).ok_or_else(|| {
            AttemptError::Retryable(format!("the leader, node {id}, is not a known member"))
        })
    }

    /// Returns the deadline for a request that starts now. An isolated node fails fast, so clients
    /// can try another.
    pub(super) fn request_deadline(&self) -> Instant {
        let isolated = self.lifecycle.isolated_since().is_some();
        let timeout = if isolated {
            ISOLATED_TIMEOUT
        } else {
            WRITE_TIMEOUT
        };
        Instant::now() + timeout
    }

    pub(super) fn no_leader_error(&self, reason: String) -> WriteError {
        if let Some(reason) = self.removal_reason() {
            return WriteError::NoLeader(reason);
        }

        WriteError::NoLeader(match self.lifecycle.isolated_since() {
            Some(_) => "no leader with a majority answers this node: try another node; if most \
                        voters are down, see docs/operate/runbooks/writes-stopped.md"
                .to_owned(),
            None => reason,
        })
    }

    /// Retries `attempt` on the current leader until it succeeds, the deadline passes, or this node
    /// is isolated.
    pub(super) async fn retry_unless_isolated<T, F>(
        &self,
        until: Instant,
        attempt: impl Fn(NodeId) -> F,
    ) -> Result<T, WriteError>
    where
        F: Future<Output = Result<T, AttemptError>>,
    {
        tokio::select! {
            biased;
            done = self.retry_until(until, attempt) => done,
            () = self.lifecycle.wait_isolated() => Err(self.no_leader_error("this node has no leader".to_owned())),
        }
    }

    async fn retry_until<T, F>(
        &self,
        until: Instant,
        attempt: impl Fn(NodeId) -> F,
    ) -> Result<T, WriteError>
    where
        F: Future<Output = Result<T, AttemptError>>,
    {
        let mut retries = 0;
        let mut hint = None;
        let mut reason = "no leader is known".to_owned();

        loop {
            let leader = match hint.take() {
                Some(leader) => Some(leader),
                None => self.group()?.watch_status().borrow().leader,
            };

            if let Some(leader) = leader {
                let attempted = async {
                    tokio::select! {
                        biased;
                        done = attempt(leader) => done,
                        error = self.wait_replaced(leader), if leader != self.node => Err(error),
                    }
                };
                match timeout_at(until, attempted).await {
                    Ok(Ok(done)) => return Ok(done),
                    Ok(Err(AttemptError::NotLeader(next))) => {
                        reason = format!("node {leader} is not the leader");
                        hint = next.filter(|n| *n != leader);
                        // Follow only the first hint at once. Nodes with stale views could name
                        // each other in a circle.
                        if hint.is_some() && retries == 0 {
                            retries += 1;
                            continue;
                        }
                    }
                    Ok(Err(AttemptError::Retryable(text))) => reason = text,
                    Ok(Err(AttemptError::Busy)) => return Err(WriteError::Busy),
                    Ok(Err(AttemptError::NotYet(text))) => return Err(WriteError::NotYet(text)),
                    Ok(Err(AttemptError::Rejected(text))) => {
                        return Err(WriteError::ChangeRejected(text));
                    }
                    Ok(Err(AttemptError::Internal(text))) => {
                        return Err(WriteError::Internal(text));
                    }
                    Err(_) => {
                        let reason = format!("the request to the leader, node {leader}, timed out");
                        return Err(self.no_leader_error(reason));
                    }
                }
            }

            // The log opens only after this node has restarted, so waiting would prolong the pause.
            if self.lifecycle.is_stopping() && self.group()?.gate().next.is_some() {
                return Err(WriteError::Stopping);
            }

            let next = Instant::now() + BACKOFF.delay(retries);
            if next >= until {
                return Err(self.no_leader_error(reason));
            }
            self.pause_until(next, leader).await?;
            retries += 1;
        }
    }

    /// Waits until a later leader has replaced `leader`, and then for its last responses. A frozen
    /// or unreachable leader never responds, and its connection takes longer to time out.
    async fn wait_replaced(&self, leader: NodeId) -> AttemptError {
        let group = match self.group() {
            Ok(group) => group,
            Err(error) => return retryable(error),
        };
        let mut status = group.watch_status();
        let term = status.borrow().term;

        let replaced = status
            .wait_for(|status| status.term > term && status.leader.is_some_and(|id| id != leader));
        if replaced.await.is_err() {
            return retryable(WriteError::Stopping);
        }

        sleep(group.timing().round_trip_max()).await;
        AttemptError::Retryable(format!("node {leader} was replaced before it responded"))
    }

    /// Waits until `next`, or until a node other than `leader` leads.
    async fn pause_until(&self, next: Instant, leader: Option<NodeId>) -> Result<(), WriteError> {
        let mut status = self.group()?.watch_status();
        let changed = status.wait_for(|status| {
            status.role == RaftRole::Stopped || status.leader.is_some() && status.leader != leader
        });

        tokio::select! {
            () = sleep_until(next) => Ok(()),
            changed = changed => match changed {
                Ok(status) if status.role != RaftRole::Stopped => Ok(()),
                _ => Err(WriteError::Stopping),
            },
        }
    }
}
