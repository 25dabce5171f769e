//! Assembles and runs one Raft group on this node.

mod members;
mod snapshot;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use meridian_mutants::{self as mutants, Mutant};
use meridian_proto::log::v1 as log_pb;
use meridian_proto::peer::v1 as pb;
use meridian_proto::peer::v1::peer_server::PeerServer;
use meridian_runtime::blocking::spawn_blocking;
use meridian_runtime::clock::{Clock, WallClock};
use meridian_storage::snapshot::SnapshotFile;
use meridian_storage::{Db, EngineStats, Storage, StorageError};
use openraft::errors::{InitializeError, RaftError};
use openraft::raft::ClientWriteResponse;
use openraft::{Raft, ReadPolicy};
use rustix::fs::StatVfs;
use tokio::sync::{Semaphore, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::backup::ReplayedState;
use crate::campaign::{self, LeaderContact};
use crate::clocks::{self, CLOCK_OFFSET_MAX, ClockReading};
use crate::error::{MemberError, ProposeError, ReadError, StartError};
use crate::forwarder::Forwarder;
use crate::log_store::LogStore;
use crate::machine::StateMachine;
use crate::network::PeerNetwork;
use crate::peers::{Connector, Lane, MESSAGE_BYTES_MAX, Peers, PingFailure};
use crate::probe::probe_members;
use crate::replay::{ReplayError, ReplayLog};
use crate::service::{PeerHandler, PeerService};
use crate::state_machine::{StateMachineStore, StateReader};
use crate::status::{self, RaftRole, RaftStatus};
use crate::timing::Timing;
use crate::types::{Config, NodeId, Proposal, RaftNode};

/// The longest command, in bytes. One must always fit into a message between nodes.
pub const COMMAND_BYTES_MAX: usize = 8 << 20;

/// Larger commands are forwarded on the bulk lane, so that they do not delay heartbeats.
const CONTROL_BYTES_MAX: usize = 64 << 10;

/// Maximum time that a backup waits for a snapshot installation.
const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Startup configuration of a group.
#[derive(Clone)]
pub struct GroupConfig {
    /// The data directory, created if absent.
    pub data_dir: PathBuf,
    /// The storage backend.
    pub storage: Arc<dyn Storage>,
    /// The cluster name, in printable ASCII. Nodes of other clusters are rejected.
    pub cluster_id: String,
    /// This node's ID. Never reused for another node, or for a voter that lost its data.
    pub node_id: NodeId,
    /// The group's number.
    pub group: u32,
    /// The timeouts; see [`Timing::derive`].
    pub timing: Timing,
    /// Connects to other nodes.
    pub connector: Arc<dyn Connector>,
    /// Number of entries between snapshots, at least 1.
    pub snapshot_every: u64,
    /// Number of entries kept in the log before a snapshot.
    pub log_to_keep: u64,
    /// Bytes retained for replay. 0 disables retention.
    pub replay_bytes: u64,
    /// The highest feature level that the state machine supports, reported to peers.
    pub supported_feature_level: u32,
    /// The clock reported to peers.
    pub clock: Arc<dyn Clock>,
    /// Maximum number of commands in flight. More are rejected with [`ProposeError::Busy`].
    pub in_flight_max: usize,
}

impl GroupConfig {
    /// Creates a configuration with these defaults:
    /// - a snapshot every 50,000 entries, with 20,000 entries kept before it
    /// - no replay retention
    /// - at most 10,000 commands in flight
    pub fn new(
        data_dir: PathBuf,
        storage: Arc<dyn Storage>,
        cluster_id: String,
        node_id: NodeId,
        timing: Timing,
        connector: Arc<dyn Connector>,
    ) -> Self {
        Self {
            data_dir,
            storage,
            cluster_id,
            node_id,
            group: 1,
            timing,
            connector,
            snapshot_every: 50_000,
            log_to_keep: 20_000,
            replay_bytes: 0,
            supported_feature_level: 0,
            clock: Arc::new(WallClock),
            in_flight_max: 10_000,
        }
    }
}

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
    leader_contact: LeaderContact,
    cluster: String,
    reader: StateReader,
    /// Serializes replays.
    replay_lock: Arc<tokio::sync::Mutex<()>>,
    status: watch::Receiver<RaftStatus>,
    closed: watch::Receiver<()>,
    supported_feature_level: u32,
    clock: Arc<dyn Clock>,
    in_flight: Arc<Semaphore>,
    in_flight_max: usize,
}

impl RaftGroup {
    /// Opens the data directory and starts Raft on it. A new node waits to be initialized or to be
    /// added by a leader.
    ///
    /// # Errors
    /// [`StartError::Storage`] if the directory cannot be trusted, [`StartError::Config`] if the
    /// configuration cannot be used.
    pub async fn start(
        config: GroupConfig,
        machine: impl StateMachine,
    ) -> Result<Self, StartError> {
        let raft_config = config
            .timing
            .raft_config(
                &config.cluster_id,
                config.snapshot_every,
                config.log_to_keep,
            )
            .validate()
            .map_err(|error| StartError::Config(error.to_string()))?;
        let peers = Peers::new(
            &config.cluster_id,
            config.group,
            config.node_id,
            config.connector.clone(),
            config.timing.clone(),
        )
        .map_err(StartError::Config)?;

        let identity = log_pb::Identity {
            cluster_id: config.cluster_id.clone(),
            node_id: config.node_id,
            group: config.group,
        };
        let (data_dir, group) = (config.data_dir.clone(), config.group);
        let (storage, replay_bytes) = (config.storage.clone(), config.replay_bytes);
        let opened = spawn_blocking(move || {
            let snapshots = data_dir.join("snapshots");
            let db = Db::open(&*storage, &data_dir)?;
            db.claim(&identity)?;
            let machine = StateMachineStore::open(db.clone(), group, snapshots, Box::new(machine))?;
            let log = LogStore::new(db.clone(), group);
            machine.enable_replay(&log, replay_bytes);
            Ok::<_, StorageError>((db, log, machine))
        });
        let (db, log, machine) = opened
            .await
            .map_err(|error| StartError::Config(format!("the machine panicked: {error}")))??;
        let (closed, reader) = (db.closed(), machine.reader());
        // Set the cluster UUID before serving, so that no request from another cluster is ever
        // accepted.
        peers.set_members(reader.members());

        let raft = Raft::new(
            config.node_id,
            Arc::new(raft_config),
            PeerNetwork(peers.clone(), reader.clone()),
            log,
            machine,
        )
        .await?;
        let status = status::spawn_watcher(raft.metrics(), peers.clone(), config.timing.clone());
        tokio::spawn(probe_members(
            peers.clone(),
            status.clone(),
            config.timing.clone(),
        ));
        let membership_lock = Arc::new(tokio::sync::Mutex::new(()));
        let finisher =
            members::finish_joint_changes(raft.clone(), status.clone(), membership_lock.clone());
        let leader_contact = LeaderContact::default();
        let campaigns = campaign::run_campaigns(
            raft.clone(),
            peers.clone(),
            leader_contact.clone(),
            status.clone(),
            config.timing.clone(),
        );
        let snapshots = snapshot::trigger_snapshots(raft.clone(), reader.pacer().clone());
        Ok(Self {
            raft,
            membership_lock,
            _membership_task: Arc::new(AbortOnDropHandle::new(tokio::spawn(finisher))),
            _campaign_task: Arc::new(AbortOnDropHandle::new(tokio::spawn(campaigns))),
            _snapshot_task: Arc::new(AbortOnDropHandle::new(tokio::spawn(snapshots))),
            leader_contact,
            timing: config.timing,
            forwarder: Forwarder::new(peers.clone()),
            peers,
            cluster: config.cluster_id,
            reader,
            replay_lock: Arc::default(),
            status,
            closed,
            supported_feature_level: config.supported_feature_level,
            clock: config.clock,
            in_flight: Arc::new(Semaphore::new(config.in_flight_max)),
            in_flight_max: config.in_flight_max,
        })
    }

    /// Returns the gRPC service for peers. Mount it on [`super::peers::server`]. Set `TCP_NODELAY`
    /// on accepted connections, or commits on a LAN are much slower.
    pub fn peer_service(&self, handler: Arc<dyn PeerHandler>) -> PeerServer<PeerService> {
        let service = PeerService {
            raft: self.raft.clone(),
            cluster: self.cluster.clone(),
            peers: self.peers.clone(),
            reader: self.reader.clone(),
            handler,
            leader_contact: self.leader_contact.clone(),
            supported_feature_level: self.supported_feature_level,
            clock: self.clock.clone(),
            log_throttle: Arc::default(),
        };
        PeerServer::new(service)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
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

    /// Proposes a command and waits until it is applied locally. Returns its index and the
    /// response.
    ///
    /// Without a majority, this waits until one returns or the leader changes. Set a deadline, and
    /// treat a timeout as an unknown outcome.
    ///
    /// # Errors
    /// [`ProposeError`]. Except for `Unknown` and `Stopped`, the command had no effect.
    pub async fn propose(&self, command: Vec<u8>) -> Result<(u64, Vec<u8>), ProposeError> {
        if command.len() > COMMAND_BYTES_MAX {
            return Err(ProposeError::TooLarge {
                bytes: command.len(),
                max: COMMAND_BYTES_MAX,
            });
        }
        let busy = ProposeError::Busy {
            in_flight_max: self.in_flight_max,
        };
        // Entries of an earlier leader count too: none has a caller here.
        let uncommitted = {
            let status = self.status.borrow();
            match status.role {
                RaftRole::Leader => status.last_log.saturating_sub(status.committed),
                _ => 0,
            }
        };
        let permit = self.in_flight.clone().try_acquire_owned();
        let (Ok(permit), true) = (permit, uncommitted < self.in_flight_max as u64) else {
            return Err(busy);
        };
        // Spawned, so that a cancelled caller's command holds its permit until the outcome is
        // known.
        let raft = self.raft.clone();
        let write = tokio::spawn(async move {
            let _permit = permit;
            raft.client_write(Proposal(command.into())).await
        });
        let written = write
            .await
            .map_err(|ended| ProposeError::Stopped(ended.to_string()))?;
        let ClientWriteResponse { log_id, data, .. } = written?;
        Ok((log_id.index, data.0))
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
        (id, node): &(NodeId, RaftNode),
        command: Vec<u8>,
    ) -> Result<Vec<u8>, tonic::Status> {
        if command.len() <= CONTROL_BYTES_MAX && self.peers.forwards_many(*id) {
            return self.forwarder.forward_command(*id, node, command).await;
        }
        // A large one in front of heartbeats would make this node look dead.
        let lane = if command.len() > CONTROL_BYTES_MAX {
            Lane::Bulk
        } else {
            Lane::Control
        };
        let mut client = self
            .peers
            .client(*id, node, lane)
            .map_err(tonic::Status::unavailable)?;
        let route = self.peers.route(*id);
        let request = self.peers.request(pb::ForwardRequest { route, command });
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
        Ok(client.read_index(request).await?.into_inner().index)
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
        at_ms: i64,
    ) -> Result<SnapshotFile, StorageError> {
        let (status, reader) = (self.status(), self.reader.clone());
        let backup = log_pb::Backup {
            cluster_id: self.cluster.clone(),
            cluster_uuid: status.cluster_uuid().to_owned(),
            node_id: status.node_id,
            at_ms,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            state_hash: 0,
        };
        let failed = |error| StorageError::io(&PathBuf::from("backup"))(error);
        let replayed = Arc::new(replayed);
        let mut applied = self.watch_applied();
        loop {
            applied.mark_unchanged();
            let (reader, replayed, backup) = (reader.clone(), replayed.clone(), backup.clone());
            let written =
                spawn_blocking(move || reader.write_backup(replayed.as_ref().as_ref(), backup))
                    .await;
            let written = written.map_err(|panicked| failed(std::io::Error::other(panicked)))?;
            if let Some(file) = written? {
                return Ok(file);
            }
            // A snapshot is being installed. Retry afterwards.
            let settled = tokio::time::timeout(SNAPSHOT_INSTALL_TIMEOUT, applied.changed()).await;
            if !matches!(settled, Ok(Ok(()))) {
                return Err(failed(std::io::ErrorKind::TimedOut.into()));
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

    /// The members that did not answer this node's last ping.
    pub fn ping_failures(&self) -> BTreeMap<NodeId, PingFailure> {
        self.peers.ping_failures()
    }

    /// Returns the current term if this node is the leader.
    pub fn leader_term(&self) -> Option<u64> {
        let status = self.status.borrow();
        (status.role == RaftRole::Leader).then_some(status.term)
    }

    /// Returns the clock readings of recently heard voters, including this node.
    pub fn voter_clocks(&self) -> BTreeMap<NodeId, ClockReading> {
        let status = self.status.borrow();
        let voters = status.members.iter().filter(|(_, member)| member.voter);
        let clock = |(&id, _): (&NodeId, _)| match id == status.node_id {
            true => Some((id, ClockReading::exact(self.clock.now()))),
            false => Some((id, self.peers.estimate_clock(id)?)),
        };
        voters.filter_map(clock).collect()
    }

    /// Returns the time that a majority of voters agrees on, or `None` if too few responded
    /// recently.
    pub fn agreed_time(&self) -> Option<ClockReading> {
        if mutants::is(Mutant::OwnClockBelieved) {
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

    /// The newest feature level that this node supports.
    pub fn supported_feature_level(&self) -> u32 {
        self.supported_feature_level
    }

    /// Returns the age of the newest snapshot, if any.
    pub fn snapshot_age(&self) -> Option<Duration> {
        self.reader.snapshot_age()
    }

    /// Returns database statistics, or `None` for in-memory storage.
    pub fn storage_stats(&self) -> Option<EngineStats> {
        self.reader.db().stats()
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

    /// Stops Raft. The directory is released once all handles, including the peer service, are
    /// dropped; see [`RaftGroup::closed`].
    pub async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "Raft did not shut down cleanly");
        }
    }

    /// Returns a channel that closes when the data directory is released.
    pub fn closed(&self) -> watch::Receiver<()> {
        self.closed.clone()
    }
}
