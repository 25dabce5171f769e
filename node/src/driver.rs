//! The path of writes and linearizable reads.
//!
//! A write becomes a command and reaches the leader in one hop. It is stamped, committed and
//! applied once. A linearizable read waits until this replica has applied every write acknowledged
//! before it.

use std::future::Future;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use meridian_proto::peer::v1 as peer;
use meridian_proto::peer::v1::forwarded_request::Request as LeaderRequest;
use meridian_raft::clocks::ClockReading;
use meridian_raft::{
    MemberError, NodeId as Peer, PeerHandler, ProposeError, RaftGroup, RaftNode, RaftRole,
    ReadError, Timing,
};
use meridian_routing::command::Command;
use meridian_routing::effect::{Answer, Reject};
use meridian_routing::ids::*;
use meridian_routing::mutants::{self, Mutant};
use meridian_routing::state::State;
use meridian_runtime::blocking::block_in_place;
use parking_lot::RwLockReadGuard;
use prost::Message as _;
use tokio::sync::{OwnedMutexGuard, watch};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tonic::Status;
use tracing::{Instrument as _, Span};

use crate::cluster_time::{ClusterTime, LogTime};
use crate::convert::command::{self, RequestKey};
use crate::env::Environment;
use crate::ingress::CallSource;
use crate::ingress::write_queue::{FairWriteQueue, QueueFull};
use crate::language;
use crate::leadership::LeadershipTracker;
use crate::membership;
use crate::metrics;
use crate::replica::{ReplicaProgress, SharedState};
use crate::sessions::{self, Sessions};
use crate::subscriptions::Subscriptions;
use crate::telemetry;

/// Timeout for getting a write permit, and again for the write itself, including leader changes.
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
/// The shorter timeout on an isolated node, which has had no leader for longer than an election
/// takes.
const ISOLATED_TIMEOUT: Duration = Duration::from_millis(500);
/// Time to wait for the state lock before moving other tasks off the thread.
const STATE_LOCK_WAIT: Duration = Duration::from_millis(1);
/// Initial and maximum retry delay. The delay doubles on each retry.
const RETRY: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(400));
/// Bounds for the limit on writes in flight. The minimum allows for a busy machine; the maximum
/// bounds memory.
const IN_FLIGHT_BOUNDS: (usize, usize) = (64, 2_048);
/// Maximum queued writes, for visitors and for staff each. Beyond it, the source with the longest
/// queue is rejected.
const WAITING_MAX: usize = 4_096;

/// Returns the maximum time from the last contact with a leader until writes and linearizable reads
/// are rejected. This includes those already in flight.
pub fn isolation_rejection_bound(timing: &Timing) -> Duration {
    sessions::isolation_detection_bound(timing.isolated_after()) + ISOLATED_TIMEOUT
}

/// An error of a write or a linearizable read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// The routing core rejected the command. Nothing changed.
    #[error("{0}")]
    Rejected(Reject),
    /// Too many writes are in flight or queued.
    #[error("this node has too many writes waiting; try again shortly, or another node")]
    Busy,
    /// No leader responded in time. The write may still take effect: retry with the same request id
    /// to learn the result.
    #[error("the cluster did not answer in time: {0}; retry with the same request id")]
    NoLeader(String),
    /// This node has not joined its cluster yet, or has lost contact with it.
    #[error("this node is starting or joining the cluster; try again shortly, or another node")]
    Starting,
    /// This node is shutting down. A write may have taken effect: retry with the same request id.
    #[error("this node is shutting down; retry on another node with the same request id")]
    Stopping,
    /// This node is drained.
    #[error("this node is drained; use another node")]
    Drained,
    /// The write is committed, but this replica did not apply it in time.
    #[error("this replica lags behind; retry with the same request id, or use another node")]
    Lagging,
    /// A cluster change is not possible yet. Nothing changed.
    #[error("{0}")]
    NotYet(String),
    /// A cluster change or an oversized proposal was rejected. Nothing changed.
    #[error("{0}")]
    ChangeRejected(String),
    /// An internal error.
    #[error("{0}")]
    Internal(String),
}

impl WriteError {
    /// Creates an internal error.
    pub fn internal(fault: impl std::fmt::Display) -> Self {
        Self::Internal(fault.to_string())
    }
}

/// The origin of a write.
#[derive(Clone, Debug, Default)]
pub struct WriteOrigin {
    /// The key for fair queueing. `None` for the node's own writes, which skip the queue.
    pub source: Option<CallSource>,
    /// True for visitors, who are served after staff.
    pub visitor: bool,
    /// The caller's W3C trace context, or empty.
    pub traceparent: String,
}

/// The result of a successful write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteOutcome {
    /// Its log index; this replica has applied it.
    pub index: u64,
    /// The routing core's answer.
    pub answer: Answer,
}

/// Drives one group on one node.
pub struct Driver {
    node: Peer,
    env: Environment,
    shared: SharedState,
    progress: watch::Receiver<ReplicaProgress>,
    subscriptions: Arc<Subscriptions>,
    group: OnceLock<RaftGroup>,
    writes: FairWriteQueue,
    stop: watch::Sender<bool>,
    ready: watch::Sender<bool>,
    time: ClusterTime,
    leadership: LeadershipTracker,
    sessions: Arc<Sessions>,
    /// Set while this node is isolated. See [`Driver::isolated_since`].
    isolated_since: watch::Sender<Option<Instant>>,
    backup_lock: Arc<tokio::sync::Mutex<()>>,
}

impl Driver {
    /// Creates a driver without a group. See [`Driver::attach_group`].
    pub fn new(
        node: Peer,
        env: Environment,
        shared: SharedState,
        progress: watch::Receiver<ReplicaProgress>,
        subscriptions: Arc<Subscriptions>,
        leadership: LeadershipTracker,
        timing: &Timing,
    ) -> Arc<Self> {
        Arc::new(Self {
            node,
            env,
            shared,
            progress,
            subscriptions,
            group: OnceLock::new(),
            writes: FairWriteQueue::new(
                timing.write_latency_target(),
                IN_FLIGHT_BOUNDS,
                WAITING_MAX,
            ),
            stop: watch::channel(false).0,
            ready: watch::channel(false).0,
            time: ClusterTime::default(),
            leadership,
            sessions: Arc::default(),
            isolated_since: watch::Sender::default(),
            backup_lock: Arc::default(),
        })
    }

    /// Attaches the Raft group. Call it once, right after the group starts. Peers may call earlier.
    pub fn attach_group(&self, group: RaftGroup) {
        // A second call would be a bug. The first group stays.
        drop(self.group.set(group));
    }

    /// Returns the Raft group.
    ///
    /// # Errors
    /// [`WriteError::Starting`] until the group is attached.
    pub fn group(&self) -> Result<&RaftGroup, WriteError> {
        self.group.get().ok_or(WriteError::Starting)
    }

    /// Returns the id of this node.
    pub fn node_id(&self) -> Peer {
        self.node
    }
    /// Locks this replica's state for reading. Hold the guard briefly: it blocks applying commands.
    pub fn state(&self) -> RwLockReadGuard<'_, State> {
        // If a slow command holds the lock, move the other tasks off this thread.
        let soon = self.shared.try_read_for(STATE_LOCK_WAIT);
        soon.unwrap_or_else(|| block_in_place(|| self.shared.read()))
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
    /// Returns the statistics for leader placement.
    pub fn leadership(&self) -> &LeadershipTracker {
        &self.leadership
    }
    /// Returns the subscriptions on this node.
    pub fn subscriptions(&self) -> &Subscriptions {
        &self.subscriptions
    }
    /// Agents' sessions with a stream on this node.
    pub fn sessions(&self) -> &Arc<Sessions> {
        &self.sessions
    }
    /// Watches the progress of the state machine.
    pub fn progress(&self) -> watch::Receiver<ReplicaProgress> {
        self.progress.clone()
    }
    /// A new id for an object.
    pub fn new_id(&self) -> String {
        self.env.new_id()
    }
    /// Returns the cluster time, which governs deadlines, working hours and expiry.
    pub fn now(&self) -> Millis {
        self.time_after(self.progress.borrow().log_time)
    }
    fn time_after(&self, log: LogTime) -> Millis {
        let group = self.group.get();
        let leads = group.and_then(RaftGroup::leader_term);
        let clocks = group.and_then(RaftGroup::agreed_time);
        self.time.now(leads, Instant::now(), log, clocks)
    }
    /// Returns how far cluster time is ahead of a majority of the voters' clocks, if they are
    /// known.
    pub fn time_ahead(&self) -> Option<Millis> {
        let clocks = self.group.get()?.agreed_time()?;
        Some(clocks.offset_of(&ClockReading::exact(self.now())))
    }
    /// Returns the time stamp for a new command on the leader.
    fn next_stamp(&self) -> Result<Millis, AttemptError> {
        let log = self.progress.borrow().log_time;
        match self.time_after(log) {
            // A new cluster takes its first time from its voters.
            0 => Err(AttemptError::Retryable(
                "the clocks of a majority are not known yet".to_owned(),
            )),
            now => Ok(now.saturating_sub(log.correction)),
        }
    }
    /// Waits for the backup lock. Each backup needs as much disk space as the state and its
    /// history.
    pub async fn lock_backup(&self) -> OwnedMutexGuard<()> {
        self.backup_lock.clone().lock_owned().await
    }
    /// Returns the time since the last command, by this node's wall clock.
    pub fn last_command_age(&self) -> Duration {
        let (last, index) = {
            let state = self.state();
            (state.meta().now, state.meta().index)
        };
        let ms = self.wall_clock().saturating_sub(last);
        match index {
            0 => Duration::ZERO,
            _ => Duration::from_millis(u64::try_from(ms).unwrap_or(0)),
        }
    }
    /// Returns this node's wall clock, which may be wrong, in Unix milliseconds.
    pub fn wall_clock(&self) -> Millis {
        self.env.clock.now()
    }
    /// Waits until the node stops. Streams end then.
    pub async fn stopped(&self) {
        let mut stop = self.stop.subscribe();
        drop(stop.wait_for(|stop| *stop).await);
    }
    /// Watches whether this node has joined a cluster and accepts agents.
    pub fn readiness(&self) -> watch::Receiver<bool> {
        self.ready.subscribe()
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
    /// Marks this node ready to accept agents.
    pub fn set_ready(&self) {
        self.ready.send_replace(true);
    }
    /// Watches the drain deadline, in cluster time. `None` if the node is not drained.
    pub fn drain_deadline(&self) -> watch::Receiver<Option<Millis>> {
        self.subscriptions.drain_deadline()
    }
    /// Returns the number of writes in flight.
    pub fn writes_in_flight(&self) -> usize {
        self.writes.in_flight()
    }
    /// Returns the number of queued writes.
    pub fn writes_waiting(&self) -> usize {
        self.writes.waiting()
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
    /// Waits until no write is in flight.
    pub async fn wait_idle(&self) {
        self.writes.wait_idle().await;
    }

    /// Signals all streams and background tasks to end.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Executes a client's write at most once. Retries across leader changes with the same request
    /// id, which the replicated state deduplicates.
    ///
    /// # Errors
    /// [`WriteError`]. Oversized commands are never proposed.
    pub async fn write(
        &self,
        request: RequestKey,
        actor: String,
        origin: WriteOrigin,
        command: Command,
    ) -> Result<WriteOutcome, WriteError> {
        let span = tracing::info_span!(
            "write",
            request_id = request.id,
            actor,
            command = command.name()
        );
        telemetry::set_parent(&span, &origin.traceparent);
        let began = Instant::now();
        let command = language::attach_resolved_tags(&self.state(), command);
        // Boxed to keep the caller's future small: there is one per stream.
        let written = Box::pin(self.write_traced(&request, &actor, &origin, &command));
        let written = written.instrument(span).await;
        let result = match &written {
            Ok(_) => "done",
            Err(
                WriteError::Rejected(_) | WriteError::NotYet(_) | WriteError::ChangeRejected(_),
            ) => "rejected",
            Err(WriteError::Busy) => "busy",
            Err(WriteError::Internal(_)) => "fault",
            Err(_) => "unavailable",
        };
        metrics::observe_write(command.name(), result, began.elapsed());
        written
    }

    async fn write_traced(
        &self,
        request: &RequestKey,
        actor: &str,
        origin: &WriteOrigin,
        command: &Command,
    ) -> Result<WriteOutcome, WriteError> {
        command.validate().map_err(WriteError::Rejected)?;
        let _permit = match origin.source {
            Some(source) => {
                let turn = self.writes.acquire(source, origin.visitor);
                tokio::select! {
                    biased;
                    turn = timeout(WRITE_TIMEOUT, turn) => match turn {
                        Ok(Ok(turn)) => turn,
                        Ok(Err(QueueFull)) | Err(_) => return Err(WriteError::Busy),
                    },
                    // Fail all queued writes together. Otherwise each would wait for the earlier
                    // ones to time out.
                    () = self.wait_isolated() => {
                        return Err(self.no_leader_error("earlier writes are waiting for a leader".to_owned()));
                    }
                }
            }
            None => self.writes.acquire_unqueued(),
        };
        // Start the timeout after queueing. With only the remainder, the leader would appear slow.
        let until = self.request_deadline();
        // The entry carries this span's context, so that every replica's work joins the trace.
        let traceparent = telemetry::traceparent(&Span::current());
        let bytes = command::encode(0, request, actor, &traceparent, command);
        let done = self
            .send_to_leader(LeaderRequest::Command(bytes), until)
            .await?;
        // A commit proves contact with a majority. Other responses do not: the leader may be
        // isolated too.
        self.set_isolated_since(None);
        let (index, reply) = (done.index, done.reply);
        let answer =
            command::decode_reply(&reply).map_err(|e| WriteError::Internal(e.to_string()))?;
        // The caller must be able to read its write here, and local streams must see it.
        self.wait_applied(index).await?;
        answer
            .map(|answer| WriteOutcome { index, answer })
            .map_err(WriteError::Rejected)
    }

    /// Executes a write of the node itself, with a new request id.
    ///
    /// # Errors
    /// [`WriteError`].
    pub async fn write_as_node(&self, command: Command) -> Result<WriteOutcome, WriteError> {
        let (id, actor) = (self.new_id().into(), format!("node:{}", self.node));
        self.write(id, actor, WriteOrigin::default(), command).await
    }

    /// Proposes a command without forwarding or retrying. For tasks that only the leader runs.
    ///
    /// # Errors
    /// [`WriteError`], immediately if this node is not the leader.
    pub async fn propose_as_leader(&self, command: Command) -> Result<WriteOutcome, WriteError> {
        // No request id: the command is never retried, so it needs no deduplication.
        let (request, actor) = (RequestKey::default(), format!("node:{}", self.node));
        let bytes = command::encode(0, &request, &actor, "", &command);
        let done = self
            .propose(&bytes, Span::none())
            .await
            .map_err(|e| WriteError::NoLeader(format!("{e:?}")))?;
        let (index, reply) = (done.index, done.reply);
        let answer =
            command::decode_reply(&reply).map_err(|e| WriteError::Internal(e.to_string()))?;
        answer
            .map(|answer| WriteOutcome { index, answer })
            .map_err(WriteError::Rejected)
    }

    /// Stamps a command with this leader's time and commits it. Its trace continues through `span`,
    /// if that is traced.
    async fn propose(
        &self,
        bytes: &[u8],
        span: Span,
    ) -> Result<peer::ForwardedResponse, AttemptError> {
        let through = |trace| telemetry::propagate_context(&span, trace);
        let stamped = command::stamp(bytes, self.next_stamp()?, through);
        let stamped = stamped.map_err(|e| AttemptError::Internal(e.to_string()))?;
        let proposed = self.group().map_err(retryable)?.propose(stamped);
        let (index, reply) = proposed.instrument(span).await?;
        Ok(peer::ForwardedResponse {
            index,
            reply,
            ..Default::default()
        })
    }

    /// Handles a request for the leader, from this node or a peer. A follower returns a leader hint
    /// and never forwards again.
    async fn handle_forwarded(
        &self,
        from: Peer,
        request: LeaderRequest,
    ) -> Result<peer::ForwardedResponse, AttemptError> {
        let group = self.group().map_err(retryable)?;
        match request {
            LeaderRequest::Command(bytes) => {
                // A local request is already inside the span of its write.
                let span = match from == self.node {
                    true => Span::none(),
                    false => tracing::info_span!("lead", from),
                };
                let response = self.propose(&bytes, span).await?;
                // Do not count rejected commands: they change nothing and may be availability
                // probes.
                if let Ok(Ok(_)) = command::decode_reply(&response.reply) {
                    self.leadership.record_write(from);
                }
                return Ok(response);
            }
            LeaderRequest::Leadership(_) => {
                let status = group.status();
                if status.role != RaftRole::Leader {
                    return Err(AttemptError::NotLeader(status.leader));
                }
                return Ok(peer::ForwardedResponse {
                    leadership: Some(self.leadership.placement_report(group, &status)),
                    ..Default::default()
                });
            }
            LeaderRequest::AddLearner(node) => {
                group
                    .add_learner(
                        node.id,
                        RaftNode {
                            address: node.address,
                            region: node.region,
                            cluster_uuid: String::new(),
                        },
                    )
                    .await?
            }
            LeaderRequest::Promote(id) => group.promote(id).await?,
            LeaderRequest::CheckQuorumWithout(spare) => {
                group
                    .check_quorum_without(&spare.nodes.into_iter().collect())
                    .await?
            }
            LeaderRequest::PendingReason(id) => {
                let status = group.status();
                if status.role != RaftRole::Leader {
                    return Err(AttemptError::NotLeader(status.leader));
                }
                let mut blockers = membership::promotion_blockers(self, group, &status);
                return Ok(peer::ForwardedResponse {
                    pending_reason: blockers.remove(&id).unwrap_or_default(),
                    ..Default::default()
                });
            }
            LeaderRequest::Remove(id) => group.remove_member(id).await?,
            LeaderRequest::TransferLeader(id) => {
                group.transfer_leader(id).await?;
                if id != self.node {
                    metrics::observe_leader_transfer("operator");
                }
            }
        }
        Ok(peer::ForwardedResponse::default())
    }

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

    /// Fetches the leader's placement statistics. Returns `None` if its version is too old to
    /// collect them.
    ///
    /// # Errors
    /// As for a write.
    pub async fn fetch_leadership(&self) -> Result<Option<peer::Leadership>, WriteError> {
        let request = LeaderRequest::Leadership(peer::LeadershipRequest {});
        match self.send_to_leader(request, self.request_deadline()).await {
            Ok(response) => Ok(response.leadership),
            // The leader does not know this request.
            Err(WriteError::Internal(_)) => Ok(None),
            Err(e) => Err(e),
        }
    }

    /// Asks the leader why an invited node is not promoted yet. Empty if nothing blocks it.
    ///
    /// # Errors
    /// As for a write.
    pub async fn fetch_promotion_blocker(&self, id: Peer) -> Result<String, WriteError> {
        let response = self
            .send_to_leader(LeaderRequest::PendingReason(id), self.request_deadline())
            .await?;
        Ok(response.pending_reason)
    }

    async fn send_to_leader(
        &self,
        request: LeaderRequest,
        until: Instant,
    ) -> Result<peer::ForwardedResponse, WriteError> {
        self.retry_unless_isolated(until, |leader| {
            let request = request.clone();
            async move {
                if leader == self.node {
                    return self.handle_forwarded(self.node, request).await;
                }
                let group = self.group().map_err(retryable)?;
                let to = self.find_member(leader)?;
                let bytes = peer::ForwardedRequest {
                    request: Some(request),
                }
                .encode_to_vec();
                let reply = group
                    .forward_command(&to, bytes)
                    .await
                    .map_err(|status| AttemptError::from_status(&status))?;
                peer::ForwardedResponse::decode(&reply[..]).map_err(|e| {
                    AttemptError::Internal(format!("a forwarded reply does not decode: {e}"))
                })
            }
        })
        .await
    }

    /// Asks the known leader once to confirm its majority. Returns the read index, which covers all
    /// writes acknowledged before the call.
    pub async fn confirm_leader(&self) -> Option<u64> {
        let leader = self.group().ok()?.watch_status().borrow().leader;
        self.read_index(leader?).await.ok()
    }

    async fn read_index(&self, leader: Peer) -> Result<u64, AttemptError> {
        let group = self.group().map_err(retryable)?;
        let index = if leader == self.node {
            group.read_index().await?
        } else {
            let to = self.find_member(leader)?;
            let index = group.remote_read_index(&to).await;
            index.map_err(|status| AttemptError::from_status(&status))?
        };
        // A majority has just confirmed it.
        self.set_isolated_since(None);
        Ok(index)
    }

    /// On the leader, rejects a node that was removed from the cluster. That node then accepts no
    /// writes.
    fn check_member(&self, id: Peer) -> Result<(), Status> {
        let group = self
            .group()
            .map_err(|e| Status::unavailable(e.to_string()))?;
        let status = group.watch_status();
        let status = status.borrow();
        if status.role != RaftRole::Leader || status.members.contains_key(&id) {
            return Ok(());
        }
        Err(Status::unavailable(format!(
            "node {id} is not a member of this cluster: stop it"
        )))
    }

    fn find_member(&self, id: Peer) -> Result<(Peer, RaftNode), AttemptError> {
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

    /// Waits until this replica has applied every write acknowledged before the call.
    ///
    /// # Errors
    /// [`WriteError::NoLeader`] if no leader confirms in time.
    pub async fn wait_linearizable(&self) -> Result<(), WriteError> {
        if mutants::is(Mutant::ReadsStale) {
            return Ok(());
        }
        let attempt = |leader| self.read_index(leader);
        let index = self
            .retry_unless_isolated(self.request_deadline(), attempt)
            .await?;
        self.wait_applied(index).await
    }

    /// Returns the deadline for a request that starts now. An isolated node fails fast, so clients
    /// can try another.
    fn request_deadline(&self) -> Instant {
        let isolated = self.isolated_since().is_some();
        Instant::now()
            + if isolated {
                ISOLATED_TIMEOUT
            } else {
                WRITE_TIMEOUT
            }
    }

    fn no_leader_error(&self, why: String) -> WriteError {
        WriteError::NoLeader(match self.isolated_since() {
            Some(_) => "no leader with a majority answers this node: use a node in another region"
                .to_owned(),
            None => why,
        })
    }

    /// Waits until this node has been isolated for [`ISOLATED_TIMEOUT`] without interruption.
    async fn wait_isolated(&self) {
        let mut isolated = self.isolated_since.subscribe();
        while isolated.wait_for(Option::is_some).await.is_ok() {
            let back = isolated.wait_for(Option::is_none);
            if timeout(ISOLATED_TIMEOUT, back).await.is_err() {
                return;
            }
        }
    }

    /// Retries `attempt` on the current leader until it succeeds, the deadline passes, or this node
    /// is isolated.
    async fn retry_unless_isolated<T, F>(
        &self,
        until: Instant,
        attempt: impl Fn(Peer) -> F,
    ) -> Result<T, WriteError>
    where
        F: Future<Output = Result<T, AttemptError>>,
    {
        tokio::select! {
            biased;
            done = self.retry_until(until, attempt) => done,
            () = self.wait_isolated() => Err(self.no_leader_error("this node has no leader".to_owned())),
        }
    }

    async fn retry_until<T, F>(
        &self,
        until: Instant,
        attempt: impl Fn(Peer) -> F,
    ) -> Result<T, WriteError>
    where
        F: Future<Output = Result<T, AttemptError>>,
    {
        let mut pause = RETRY.0;
        let mut hint = None;
        let mut why = "no leader is known".to_owned();
        loop {
            let leader = match hint.take() {
                Some(leader) => Some(leader),
                None => self.group()?.watch_status().borrow().leader,
            };
            if let Some(leader) = leader {
                match timeout_at(until, attempt(leader)).await {
                    Ok(Ok(done)) => return Ok(done),
                    Ok(Err(AttemptError::NotLeader(next))) => {
                        why = format!("node {leader} is not the leader");
                        hint = next.filter(|n| *n != leader);
                        if hint.is_some() && pause == RETRY.0 {
                            pause *= 2;
                            continue;
                        }
                    }
                    Ok(Err(AttemptError::Retryable(text))) => why = text,
                    Ok(Err(AttemptError::Busy)) => return Err(WriteError::Busy),
                    Ok(Err(AttemptError::NotYet(text))) => return Err(WriteError::NotYet(text)),
                    Ok(Err(AttemptError::Rejected(text))) => {
                        return Err(WriteError::ChangeRejected(text));
                    }
                    Ok(Err(AttemptError::Internal(text))) => {
                        return Err(WriteError::Internal(text));
                    }
                    Err(_) => {
                        let why = format!("the request to the leader, node {leader}, timed out");
                        return Err(self.no_leader_error(why));
                    }
                }
            }
            let next = Instant::now() + pause;
            if next >= until {
                return Err(self.no_leader_error(why));
            }
            // A change of leader ends the pause early.
            let mut status = self.group()?.watch_status();
            tokio::select! {
                () = sleep_until(next) => {}
                changed = status.wait_for(|s| s.role == RaftRole::Stopped || s.leader.is_some() && s.leader != leader) => {
                    if changed.is_err() || changed.is_ok_and(|s| s.role == RaftRole::Stopped) {
                        return Err(WriteError::Stopping);
                    }
                }
            }
            pause = (pause * 2).min(RETRY.1);
        }
    }

    /// Waits until this replica has applied `index` and written its history records.
    ///
    /// # Errors
    /// [`WriteError::Lagging`] or [`WriteError::Stopping`].
    pub(crate) async fn wait_applied(&self, index: u64) -> Result<(), WriteError> {
        let group = self.group()?;
        timeout(WRITE_TIMEOUT, group.wait_applied(index))
            .await
            .map_err(|_| WriteError::Lagging)?
            .map_err(|_| WriteError::Stopping)
    }
}

/// An error of one attempt on the leader.
#[derive(Debug)]
enum AttemptError {
    /// The node is not the leader. Holds a leader hint, if known.
    NotLeader(Option<Peer>),
    /// A transient failure.
    Retryable(String),
    /// The leader is overloaded. The client must back off; this node does not retry.
    Busy,
    /// Rejected for now. The client may retry later.
    NotYet(String),
    /// Rejected permanently.
    Rejected(String),
    /// An internal error.
    Internal(String),
}

fn retryable(error: WriteError) -> AttemptError {
    AttemptError::Retryable(error.to_string())
}

impl From<ProposeError> for AttemptError {
    fn from(error: ProposeError) -> Self {
        match error {
            // The outcome is unknown. The request id resolves it on the next attempt.
            ProposeError::NotLeader { leader } | ProposeError::Unknown { leader } => {
                Self::NotLeader(leader.map(|(id, _)| id))
            }
            ProposeError::TooLarge { .. } => Self::Rejected(error.to_string()),
            ProposeError::Busy { .. } => Self::Busy,
            ProposeError::NoQuorum | ProposeError::Stopped(_) => Self::Retryable(error.to_string()),
        }
    }
}

impl From<ReadError> for AttemptError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NotLeader { leader } => Self::NotLeader(leader.map(|(id, _)| id)),
            other => Self::Retryable(other.to_string()),
        }
    }
}

impl From<MemberError> for AttemptError {
    fn from(error: MemberError) -> Self {
        match error {
            MemberError::NotLeader { leader } => Self::NotLeader(leader.map(|(id, _)| id)),
            MemberError::Stopped(_) => Self::Retryable(error.to_string()),
            MemberError::Lagging { .. }
            | MemberError::Unresponsive { .. }
            | MemberError::WouldLoseQuorum { .. }
            | MemberError::Stalled { .. } => Self::NotYet(error.to_string()),
            refused => Self::Rejected(refused.to_string()),
        }
    }
}

impl AttemptError {
    fn from_status(status: &Status) -> Self {
        match status.code() {
            tonic::Code::FailedPrecondition if status.metadata().get(NOT_YET).is_some() => {
                Self::NotYet(status.message().to_owned())
            }
            tonic::Code::FailedPrecondition if status.metadata().get(REJECTED).is_some() => {
                Self::Rejected(status.message().to_owned())
            }
            tonic::Code::FailedPrecondition => {
                let leader = status
                    .metadata()
                    .get(LEADER)
                    .and_then(|v| v.to_str().ok()?.parse().ok());
                Self::NotLeader(leader)
            }
            tonic::Code::ResourceExhausted => Self::Busy,
            tonic::Code::InvalidArgument | tonic::Code::PermissionDenied => {
                Self::Internal(status.message().to_owned())
            }
            // Broken connections also have this code. Only marked errors come from the peer.
            tonic::Code::Internal if status.metadata().get(FAULT).is_some() => {
                Self::Internal(status.message().to_owned())
            }
            _ => Self::Retryable(status.message().to_owned()),
        }
    }
}

/// Metadata key for a follower's leader hint.
const LEADER: &str = "meridian-leader";
/// Metadata key that marks a temporary rejection.
const NOT_YET: &str = "meridian-retryable";
/// Metadata key that marks a permanent rejection.
const REJECTED: &str = "meridian-rejected";
/// Metadata key that marks an internal error of the responding node.
const FAULT: &str = "meridian-internal-error";

/// Handles forwarded requests and read index requests from peers. Never forwards a second time.
pub struct ForwardHandler(pub Arc<Driver>);

#[tonic::async_trait]
impl PeerHandler for ForwardHandler {
    async fn forward(&self, _group: u32, from: Peer, bytes: Vec<u8>) -> Result<Vec<u8>, Status> {
        let forwarded = peer::ForwardedRequest::decode(&bytes[..])
            .map_err(|e| Status::invalid_argument(e.to_string()))?;
        let request = forwarded.request.ok_or_else(|| {
            Status::invalid_argument("the forwarded request is empty or from a newer version")
        })?;
        self.0.check_member(from)?;
        let response = self
            .0
            .handle_forwarded(from, request)
            .await
            .map_err(to_peer_status)?;
        Ok(response.encode_to_vec())
    }

    async fn read_index(&self, _group: u32, from: Peer) -> Result<u64, Status> {
        self.0.check_member(from)?;
        let group = self
            .0
            .group()
            .map_err(|e| Status::unavailable(e.to_string()))?;
        group
            .read_index()
            .await
            .map_err(|e| to_peer_status(e.into()))
    }
}

fn mark_status(mut status: Status, mark: &'static str) -> Status {
    let one = tonic::metadata::MetadataValue::from_static("1");
    status.metadata_mut().insert(mark, one);
    status
}

fn to_peer_status(error: AttemptError) -> Status {
    match error {
        AttemptError::NotLeader(leader) => {
            let mut status = Status::failed_precondition("this node is not the leader");
            if let Some(value) = leader.and_then(|l| l.to_string().parse().ok()) {
                status.metadata_mut().insert(LEADER, value);
            }
            status
        }
        AttemptError::Retryable(text) => Status::unavailable(text),
        AttemptError::Busy => {
            Status::resource_exhausted("the leader has too many writes in flight")
        }
        AttemptError::NotYet(text) => mark_status(Status::failed_precondition(text), NOT_YET),
        AttemptError::Rejected(text) => mark_status(Status::failed_precondition(text), REJECTED),
        AttemptError::Internal(text) => mark_status(Status::internal(text), FAULT),
    }
}
