//! Runs one Raft group on this node.

mod barrier;
mod condition;
mod damage;
mod majority;
mod members;
mod outdated;
mod propose;
mod rebuild;
mod removal;
mod snapshot;
mod start;
mod stores;
mod succession;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use meridian_mutants::{self as mutants, Mutant};
use meridian_proto::log::v1 as log_pb;
use meridian_proto::peer::v1 as pb;
use meridian_proto::peer::v1::CompareEntryRequest;
use meridian_proto::peer::v1::peer_server::PeerServer;
use meridian_runtime::blocking::spawn_blocking;
use meridian_runtime::clock::Clock;
use meridian_storage::snapshot::SnapshotFile;
use meridian_storage::{EngineStats, StorageError};
use openraft::errors::{InitializeError, RaftError};
use openraft::{Raft, ReadPolicy};
use rustix::fs::StatVfs;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::backup::{ReplayedState, StateFilter};
use crate::campaign::LeaderContact;
use crate::clocks::{self, CLOCK_OFFSET_MAX, ClockReading};
use crate::error::{MemberError, ReadError};
use crate::forwarder::Forwarder;
use crate::peers::{Lane, MESSAGE_BYTES_MAX, Peers, PingError, PingFailure};
use crate::replay::{ReplayError, ReplayLog};
use crate::service::{ArrivalCounter, CountingServer, PeerHandler, PeerService};
use crate::state_machine::{StateMachineStore, StateReader};
use crate::status::{RaftRole, RaftStatus};
use crate::timing::Timing;
use crate::types::{Config, NodeId, RaftNode};

pub use outdated::{OutdatedReplica, RebuildObstacle};
pub use start::{DataCheck, GroupConfig};
pub use stores::{StoreRecord, StoreRole};

/// The longest command, in bytes. One must always fit into a message between nodes.
pub const COMMAND_BYTES_MAX: usize = 8 << 20;

/// Larger commands are forwarded on the bulk lane, so that they do not delay heartbeats.
const CONTROL_BYTES_MAX: usize = 64 << 10;

/// Maximum time that a backup waits for a snapshot installation.
const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum time that a shutdown waits for the commands in flight.
const IN_FLIGHT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time that a shutdown waits for Raft. openraft handles its queued messages first, and on
/// a slow disk, votes may arrive faster than it stores them. Deployments kill a node after 60 s.
const RAFT_STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// A running group. Clones are handles to the same one.
#[derive(Clone)]
pub struct RaftGroup {
    pub(crate) raft: Raft<Config, StateMachineStore>,
    pub(crate) timing: Timing,
    pub(crate) peers: Peers,
    forwarder: Forwarder,
    /// Serializes membership changes.
    pub(crate) membership_lock: Arc<tokio::sync::Mutex<()>>,
    /// The background tasks are aborted when the last handle is dropped.
    _membership_task: Arc<AbortOnDropHandle<()>>,
    _campaign_task: Arc<AbortOnDropHandle<Infallible>>,
    _snapshot_task: Arc<AbortOnDropHandle<()>>,
    _opener_task: Arc<AbortOnDropHandle<()>>,
    _rebuild_task: Arc<AbortOnDropHandle<()>>,
    _health_task: Arc<AbortOnDropHandle<()>>,
    /// Cancelled when the leader has ordered a rebuild.
    rebuild_due: CancellationToken,
    leader_contact: LeaderContact,
    cluster: String,
    reader: StateReader,
    /// The last entry that was applied at a start, until a majority has confirmed the state.
    pub(crate) unconfirmed_entry: Arc<parking_lot::Mutex<Option<CompareEntryRequest>>>,
    /// Serializes replays.
    replay_lock: Arc<tokio::sync::Mutex<()>>,
    status: watch::Receiver<RaftStatus>,
    closed: watch::Receiver<()>,
    clock: Arc<dyn Clock>,
    in_flight: Arc<Semaphore>,
    in_flight_max: usize,
}

impl RaftGroup {
    /// Returns the gRPC service for peers. Mount it on [`super::peers::server`]. Set `TCP_NODELAY`
    /// on accepted connections, or commits on a LAN are much slower.
    pub fn peer_service(&self, handler: Arc<dyn PeerHandler>) -> CountingServer {
        let arrivals = ArrivalCounter::default();
        let service = PeerService {
            raft: self.raft.clone(),
            cluster: self.cluster.clone(),
            peers: self.peers.clone(),
            reader: self.reader.clone(),
            handler,
            rebuilds: Arc::new(self.clone()),
            leader_contact: self.leader_contact.clone(),
            clock: self.clock.clone(),
            log_throttle: Arc::default(),
            arrivals: arrivals.clone(),
        };

        let inner = PeerServer::new(service)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        CountingServer { inner, arrivals }
    }

    /// Initializes a new cluster. Call it once, on one of `voters`, while all of them are empty.
    ///
    /// # Errors
    /// [`MemberError::Rejected`] if this node already has a log or is not among the voters.
    pub async fn initialize(
        &self,
        mut voters: BTreeMap<NodeId, RaftNode>,
        cluster_uuid: &str,
    ) -> Result<(), MemberError> {
        for node in voters.values_mut() {
            node.cluster_uuid = cluster_uuid.to_owned();
        }

        self.raft.initialize(voters).await.map_err(
            |error: RaftError<Config, InitializeError<Config>>| match error {
                RaftError::Fatal(fatal) => fatal.into(),
                RaftError::APIError(error) => MemberError::Rejected(error.to_string()),
            },
        )
    }

    /// Confirms leadership with a majority and returns the index for a linearizable read. Any node
    /// may serve the read after [`RaftGroup::wait_applied`] reaches that index.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn read_index(&self) -> Result<u64, ReadError> {
        let linearizer = self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await?;
        Ok(linearizer.read_log_id().index())
    }

    /// Waits until this node has applied `index`.
    ///
    /// # Errors
    /// [`ReadError::Stopped`] if it never will.
    pub async fn wait_applied(&self, index: u64) -> Result<(), ReadError> {
        tokio::select! {
            biased;
            () = self.reader.wait_applied(index) => Ok(()),
            failure = self.wait_stopped() => Err(ReadError::Stopped(failure)),
        }
    }

    /// Forwards a command to the given leader. The caller must set a deadline.
    ///
    /// # Errors
    /// The leader's error status, or a transport error.
    pub async fn forward_command(
        &self,
        to: &(NodeId, RaftNode),
        command: Vec<u8>,
    ) -> Result<Vec<u8>, tonic::Status> {
        // A large one in front of heartbeats would make this node look dead.
        if command.len() > CONTROL_BYTES_MAX {
            return self.request_bulk(to, command).await;
        }
        self.forwarder.forward_command(to.0, &to.1, command).await
    }

    /// Sends a member a request whose reply may be large. The caller must set a deadline.
    ///
    /// # Errors
    /// The member's error status, or a transport error.
    pub async fn request_bulk(
        &self,
        (id, node): &(NodeId, RaftNode),
        request: Vec<u8>,
    ) -> Result<Vec<u8>, tonic::Status> {
        let mut client = self
            .peers
            .client(*id, node, Lane::Bulk)
            .map_err(tonic::Status::unavailable)?;

        let request = self.peers.request(pb::ForwardRequest {
            route: self.peers.route(*id),
            command: request,
        });
        Ok(client.forward(request).await?.into_inner().reply)
    }

    /// Requests the index for a linearizable read from the given leader. The caller must set a
    /// deadline.
    ///
    /// # Errors
    /// The leader's error status, or a transport error.
    pub async fn remote_read_index(
        &self,
        (id, node): &(NodeId, RaftNode),
    ) -> Result<u64, tonic::Status> {
        let mut client = self
            .peers
            .client(*id, node, Lane::Control)
            .map_err(tonic::Status::unavailable)?;

        let route = self.peers.route(*id);
        let request = self.peers.request(pb::ReadIndexRequest { route });
        let reply = client.read_index(request).await?.into_inner();

        self.peers
            .set_reported_lag(*id, reply.lag_ms.map(Duration::from_millis));
        Ok(reply.index)
    }

    /// Returns the round trip between this node and its leader, if that link lags.
    pub fn leader_lag(&self) -> Option<Duration> {
        let leader = self.status.borrow().leader?;
        self.peers.lag(leader).max(self.peers.reported_lag(leader))
    }

    /// Runs `read` on the replay log, on a blocking thread. Calls are serialized, because a replay
    /// costs as much as the original commands.
    ///
    /// # Errors
    /// [`ReplayError::NotRetained`] if nothing is retained, or the error of `read`.
    pub async fn with_replay_log<T: Send + 'static>(
        &self,
        read: impl FnOnce(&ReplayLog) -> Result<T, ReplayError> + Send + 'static,
    ) -> Result<T, ReplayError> {
        let guard = self.replay_lock.clone().lock_owned().await;
        let reader = self.reader.clone();
        let task = spawn_blocking(move || {
            let _guard = guard;
            read(reader.replay_log().ok_or(ReplayError::NotRetained(None))?)
        });
        task.await
            .unwrap_or_else(|e| Err(ReplayError::Failed(e.to_string())))
    }

    /// Writes a backup of the current or a replayed state, on a blocking thread. The file is
    /// removed when its last handle is dropped.
    ///
    /// # Errors
    /// [`StorageError`]. No partial file remains.
    pub async fn write_backup(
        &self,
        replayed: Option<ReplayedState>,
        secrets: StateFilter,
        at_ms: i64,
    ) -> Result<SnapshotFile, StorageError> {
        let status = self.status();
        let backup = log_pb::Backup {
            cluster_id: self.cluster.clone(),
            cluster_uuid: status.cluster_uuid().to_owned(),
            node_id: status.node_id,
            at_ms,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            state_hash: 0,
        };

        let replayed = Arc::new(replayed);
        let mut applied = self.watch_applied();
        loop {
            applied.mark_unchanged();
            let reader = self.reader.clone();
            let replayed = replayed.clone();
            let backup = backup.clone();
            let written = spawn_blocking(move || {
                reader.write_backup(replayed.as_ref().as_ref(), secrets, backup)
            })
            .await;
            let written =
                written.map_err(|panicked| backup_error(std::io::Error::other(panicked)))?;
            if let Some(file) = written? {
                return Ok(file);
            }

            // A snapshot is being installed. Retry afterwards.
            let settled = timeout(SNAPSHOT_INSTALL_TIMEOUT, applied.changed()).await;
            if !matches!(settled, Ok(Ok(()))) {
                return Err(backup_error(std::io::ErrorKind::TimedOut.into()));
            }
        }
    }

    /// Returns this node's current view of the group.
    pub fn status(&self) -> RaftStatus {
        {
            // The last metrics of a crashed core look healthy forever.
            let last = self.status.borrow();
            if last.role == RaftRole::Stopped {
                return last.clone();
            }
        }

        RaftStatus::from_metrics(&self.raft.metrics(), &self.peers, &self.timing)
    }

    /// Waits until Raft stops, by [`RaftGroup::shutdown`] or by failure, and returns the reason.
    /// After a failure the node must exit, because its state no longer advances.
    pub async fn wait_stopped(&self) -> String {
        let mut status = self.status.clone();
        let ended = status
            .wait_for(|status| status.role == RaftRole::Stopped)
            .await;

        // The state's own error names the cause and the fix, whatever Raft has made of it.
        if let Some(failure) = self.reader.failure() {
            return failure.to_owned();
        }
        let failure = ended.ok().and_then(|status| status.failure.clone());
        failure.unwrap_or_else(|| "shut down".to_owned())
    }

    /// Subscribes to [`RaftGroup::status`].
    pub fn watch_status(&self) -> watch::Receiver<RaftStatus> {
        self.status.clone()
    }

    /// Subscribes to this node's applied index.
    pub fn watch_applied(&self) -> watch::Receiver<u64> {
        self.reader.watch_applied()
    }

    /// Returns the applied index and the state hash at it. Blocks while entries are being applied.
    pub fn state_hash(&self) -> (u64, u64) {
        self.reader.state_hash()
    }

    /// Returns the known median round-trip times in microseconds, keyed by `(from, to)`.
    pub fn round_trip_matrix(&self) -> BTreeMap<(NodeId, NodeId), u64> {
        self.peers.round_trip_matrix()
    }

    /// The members that did not answer this node's last ping. Omits those that report this node's
    /// removal, or a removed node would advise the recovery of a healthy cluster.
    pub fn ping_failures(&self) -> BTreeMap<NodeId, PingFailure> {
        let mut failures = self.peers.ping_failures();
        failures.retain(|_, failure| failure.error != PingError::Removed);
        failures
    }

    /// Returns the current term if this node is the leader.
    pub fn leader_term(&self) -> Option<u64> {
        let status = self.status.borrow();
        (status.role == RaftRole::Leader).then_some(status.term)
    }

    /// Returns true if this node leads. The watched status may say so only after the first writes.
    pub fn is_leader_now(&self) -> bool {
        self.raft.is_leader()
    }

    /// Returns the clock readings of recently heard voters, including this node.
    pub fn voter_clocks(&self) -> BTreeMap<NodeId, ClockReading> {
        let status = self.status.borrow();
        let voters = status.members.iter().filter(|(_, member)| member.voter);
        voters
            .filter_map(|(&id, _)| {
                if id == status.node_id {
                    return Some((id, ClockReading::exact(self.clock.now())));
                }
                Some((id, self.peers.estimate_clock(id)?))
            })
            .collect()
    }

    /// Returns the time that a majority of voters agrees on, or `None` if too few responded
    /// recently.
    pub fn agreed_time(&self) -> Option<ClockReading> {
        if mutants::is(Mutant::OwnClockTrusted) {
            return Some(ClockReading::exact(self.clock.now()));
        }

        let clocks: Vec<_> = self.voter_clocks().into_values().collect();
        let status = self.status.borrow();
        let voters = status.members.values().filter(|member| member.voter);
        clocks::majority_time(voters.count(), &clocks)
    }

    /// Returns the voters whose clocks are too far from the agreed time.
    pub fn skewed_clocks(&self) -> BTreeSet<NodeId> {
        let Some(agreed) = self.agreed_time() else {
            return BTreeSet::new();
        };

        let clocks = self.voter_clocks().into_iter();
        let wrong = clocks.filter(|(_, clock)| agreed.offset_of(clock).abs() > CLOCK_OFFSET_MAX);
        wrong.map(|(id, _)| id).collect()
    }

    /// Returns the age of the newest snapshot, if any.
    pub fn snapshot_age(&self) -> Option<Duration> {
        self.reader.snapshot_age()
    }

    /// Returns database statistics, or `None` for in-memory storage.
    pub fn storage_stats(&self) -> Option<EngineStats> {
        self.reader.db().stats()
    }

    /// Estimates the size of this node's next snapshot.
    pub fn estimate_snapshot_bytes(&self) -> u64 {
        self.reader.pacer().estimate_next_bytes()
    }

    /// Returns statistics of the database's file system, if available.
    pub fn disk_stats(&self) -> Option<StatVfs> {
        rustix::fs::statvfs(self.reader.db().dir()).ok()
    }

    /// Returns the configured timeouts.
    pub fn timing(&self) -> &Timing {
        &self.timing
    }

    /// Returns the reader of this node's state and history.
    pub fn state_reader(&self) -> &StateReader {
        &self.reader
    }

    /// Stops Raft and flushes the state, so that a build with other rules finds nothing to apply.
    /// If Raft does not stop in time, the state stays as after a crash, which loses nothing.
    ///
    /// The directory is released once all handles, including the peer service, are dropped; see
    /// [`RaftGroup::closed`].
    pub async fn shutdown(&self) {
        // Holding all permits lets the commands in flight finish, and admits no more.
        let permits = u32::try_from(self.in_flight_max).unwrap_or(u32::MAX);
        let _idle = timeout(IN_FLIGHT_TIMEOUT, self.in_flight.acquire_many(permits)).await;

        let Ok(stopped) = timeout(RAFT_STOP_TIMEOUT, self.raft.shutdown()).await else {
            tracing::warn!(
                "Raft did not stop in time, so the state was not flushed; only this build can \
                 start on it: check the disk"
            );
            return;
        };
        if let Err(error) = stopped {
            tracing::warn!(%error, "Raft did not shut down cleanly");
        }
        if self.reader.failure().is_none()
            && let Err(error) = self.flush_state().await
        {
            tracing::warn!(%error, "the state was not flushed; only this build can start on it");
        }
    }

    /// Returns a channel that closes when the data directory is released.
    pub fn closed(&self) -> watch::Receiver<()> {
        self.closed.clone()
    }
}

fn backup_error(error: std::io::Error) -> StorageError {
    StorageError::io(Path::new("backup"))(error)
}
