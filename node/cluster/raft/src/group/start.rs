//! Configures a group, opens its stores and starts its tasks.

use std::path::PathBuf;
use std::sync::Arc;

use meridian_proto::log::v1 as log_pb;
use meridian_proto::peer::v1::CompareEntryRequest;
use meridian_runtime::blocking::{block_in_place, spawn_blocking};
use meridian_runtime::clock::{Clock, WallClock};
use meridian_runtime::spawn_task;
use meridian_storage::keys::MetaKey;
use meridian_storage::{Batch, Db, Storage, StorageError};
use openraft::Raft;
use openraft::errors::RaftError;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::barrier::LogOpener;
use super::{RaftGroup, damage, members, rebuild, snapshot};
use crate::campaign::{self, LeaderContact};
use crate::error::StartError;
use crate::forwarder::Forwarder;
use crate::health::HealthMonitor;
use crate::log_store::LogStore;
use crate::machine::StateMachine;
use crate::network::PeerNetwork;
use crate::peers::{Connector, Peers};
use crate::probe::probe_members;
use crate::state_machine::{StateMachineStore, StateReader};
use crate::status;
use crate::timing::Timing;
use crate::types::NodeId;

/// Checks that this build can read all data in a database. Blocks.
pub type DataCheck = fn(&Db) -> Result<(), StorageError>;

/// Startup configuration of a group.
#[derive(Clone)]
pub struct GroupConfig {
    /// The data directory, created if absent.
    pub data_dir: PathBuf,
    /// The storage backend.
    pub storage: Arc<dyn Storage>,
    /// The cluster name, in printable ASCII. Nodes of other clusters are rejected.
    pub cluster_id: String,
    /// This node's ID. Never reused for another node.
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
    /// The clock reported to peers.
    pub clock: Arc<dyn Clock>,
    /// Maximum number of commands in flight. More are rejected with [`ProposeError::Busy`].
    pub in_flight_max: usize,
    /// Runs before Raft starts on data that a build with other rules wrote last.
    pub check_data: DataCheck,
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
            clock: Arc::new(WallClock),
            in_flight_max: 10_000,
            check_data: |_| Ok(()),
        }
    }

    /// Creates this node's client for its peers, without connecting.
    pub(super) fn build_peers(&self) -> Result<Peers, StartError> {
        Peers::new(
            &self.cluster_id,
            self.group,
            self.node_id,
            self.connector.clone(),
            self.timing.clone(),
        )
        .map_err(StartError::Config)
    }

    /// Returns the owner of the data directory.
    pub(super) fn identity(&self) -> log_pb::Identity {
        log_pb::Identity {
            cluster_id: self.cluster_id.clone(),
            node_id: self.node_id,
            group: self.group,
        }
    }
}

impl RaftGroup {
    /// Opens the data directory and starts Raft on it. A new node waits to be initialized or to be
    /// added by a leader.
    ///
    /// # Errors
    /// [`StartError::Damaged`] or [`StartError::Storage`] if the directory cannot be trusted,
    /// [`StartError::Config`] if the configuration cannot be used.
    pub async fn start(
        config: GroupConfig,
        machine: impl StateMachine,
    ) -> Result<Self, StartError> {
        let mut raft_config = config
            .timing
            .raft_config(
                &config.cluster_id,
                config.snapshot_every,
                config.log_to_keep,
            )
            .validate()
            .map_err(|error| StartError::Config(error.to_string()))?;
        let peers = config.build_peers()?;

        let store_config = config.clone();
        let opened = spawn_blocking(move || {
            let opened = open_stores(&store_config, machine);
            opened.map_err(|error| damage::add_cure(&store_config, error))
        });
        let (db, log, machine) = opened
            .await
            .map_err(|error| StartError::Config(format!("the machine panicked: {error}")))??;
        let closed = db.closed();
        let reader = machine.reader();

        // Set the cluster UUID before serving, so that no request from another cluster is ever
        // accepted.
        peers.set_members(reader.members());
        peers.load_successors(&db)?;
        if rebuild::read_log_id(&db, config.group, MetaKey::Diverged)?.is_some() {
            let unique = rebuild::read_log_id(&db, config.group, MetaKey::UniqueWrites)?;
            peers.set_diverged(unique.is_some());
        }
        let floor = rebuild::read_log_id(&db, config.group, MetaKey::VoteFloor)?;
        peers.set_vote_floor(floor);
        raft_config.enable_elect = floor.is_none();

        let started = Raft::new(
            config.node_id,
            Arc::new(raft_config),
            PeerNetwork(peers.clone(), reader.clone()),
            log,
            machine,
        );
        // Raft applies the committed entries while it starts.
        let raft = started
            .await
            .map_err(|error| match (reader.failure(), error) {
                (Some(failure), _) => StartError::Apply(failure.to_owned()),
                (None, RaftError::Fatal(fatal)) => fatal.into(),
                (None, RaftError::APIError(error)) => StartError::Config(error.to_string()),
            })?;
        // The entry only improves an operator's advice, so a node starts without it too.
        let unconfirmed = block_in_place(|| load_unconfirmed_entry(&reader, config.group));
        let unconfirmed_entry = Arc::new(Mutex::new(unconfirmed.unwrap_or_default()));

        let status = status::spawn_watcher(raft.metrics(), peers.clone(), config.timing.clone());
        spawn_task(probe_members(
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
        let opener = LogOpener {
            raft: raft.clone(),
            peers: peers.clone(),
            reader: reader.clone(),
            status: status.clone(),
            timing: config.timing.clone(),
        };
        let health = HealthMonitor::new(
            peers.clone(),
            status.clone(),
            config.timing.clone(),
            &reader,
        );
        let rebuilt = rebuild::finish_rebuild(raft.clone(), peers.clone(), reader.clone());

        Ok(Self {
            raft,
            membership_lock,
            _membership_task: Arc::new(AbortOnDropHandle::new(spawn_task(finisher))),
            _campaign_task: Arc::new(AbortOnDropHandle::new(tokio::spawn(campaigns))),
            _snapshot_task: Arc::new(AbortOnDropHandle::new(spawn_task(snapshots))),
            _opener_task: Arc::new(AbortOnDropHandle::new(spawn_task(opener.run()))),
            _rebuild_task: Arc::new(AbortOnDropHandle::new(spawn_task(rebuilt))),
            _health_task: Arc::new(AbortOnDropHandle::new(spawn_task(health.run()))),
            rebuild_due: CancellationToken::new(),
            leader_contact,
            timing: config.timing,
            forwarder: Forwarder::new(peers.clone()),
            peers,
            cluster: config.cluster_id,
            reader,
            unconfirmed_entry,
            replay_lock: Arc::default(),
            status,
            closed,
            clock: config.clock,
            in_flight: Arc::new(Semaphore::new(config.in_flight_max)),
            in_flight_max: config.in_flight_max,
        })
    }
}

/// Returns the entry that an earlier start left unconfirmed, or else stores the last applied one.
/// Call it before a leader can reach the node. Blocks.
fn load_unconfirmed_entry(
    reader: &StateReader,
    group: u32,
) -> Result<Option<CompareEntryRequest>, StorageError> {
    let db = reader.db();
    if let Some(stored) = db.get_meta(group, MetaKey::UnconfirmedEntry)? {
        return Ok(Some(stored));
    }

    let index = *reader.watch_applied().borrow();
    let Some(checksum) = reader.checksum_entry(index)? else {
        return Ok(None);
    };
    let entry = CompareEntryRequest {
        route: None,
        index,
        checksum,
    };

    let mut batch = Batch::default();
    db.put_meta(&mut batch, group, MetaKey::UnconfirmedEntry, &entry);
    db.write(batch)?;
    Ok(Some(entry))
}

/// Opens the database, checks that it belongs to this node, and opens both stores. Blocks.
fn open_stores(
    config: &GroupConfig,
    machine: impl StateMachine,
) -> Result<(Arc<Db>, LogStore, StateMachineStore), StartError> {
    let db = rebuild::open_database(config)?;
    db.claim(&config.identity())?;

    let snapshots = config.data_dir.join("snapshots");
    let machine = StateMachineStore::open(db.clone(), config.group, snapshots, Box::new(machine))?;
    let log = LogStore::new(db.clone(), config.group);
    machine.check_rules(config.node_id, &log)?;
    if machine.is_from_other_rules() {
        (config.check_data)(&db)?;
    }
    machine.enable_replay(&log, config.replay_bytes);

    Ok((db, log, machine))
}
