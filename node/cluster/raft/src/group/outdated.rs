//! Lets a node whose data needs other rules rebuild itself, so that it needs no other build.
//!
//! # Problem
//! A node that missed a barrier holds a state that its new build may not continue. The build that
//! could is often gone: a chart has one image for all pods.
//!
//! # Idea
//! The node starts no Raft and changes nothing. It asks its peers for a rebuild until the leader
//! agrees. The leader does so once the cluster is sound without that node, under the node's rules.
//! The next start then begins an ordinary [rebuild](super::rebuild).
//!
//! # Rejected alternatives
//! - Setting the data aside at once. The upgrade may be cancelled, or a majority may be in this
//!   state. The data is then needed.
//! - Counting the peers' pings. The node's own list of voters may be long out of date.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use meridian_proto::log::v1 as log_pb;
use meridian_proto::peer::v1 as pb;
use meridian_runtime::blocking::spawn_blocking;
use meridian_storage::keys::MetaKey;
use meridian_storage::{Batch, Db, StorageError, rebuild};
use openraft::EntryPayload;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::timeout;
use tonic::{Code, Status};

use super::{GroupConfig, RaftGroup};
use crate::error::{MemberError, ReadError, StartError};
use crate::log_store::LogStore;
use crate::peers::{Lane, Peers};
use crate::service::RebuildHandler;
use crate::types::{Membership, NodeId, RaftNode, RulesId};
use crate::{convert, wire};

/// Time for a member to answer. The leader first contacts the other voters.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A stopped replica whose data needs other rules than this build's.
pub struct OutdatedReplica {
    config: GroupConfig,
    rules: RulesId,
    peers: Peers,
    /// The other members that its data or its peers have named.
    members: BTreeMap<NodeId, RaftNode>,
}

/// The reason why an outdated replica is not rebuilt yet. Earlier variants say more.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum RebuildObstacle {
    /// The leader has this build's rules, but does not agree yet.
    #[error("the leader, node {0}, puts the rebuild off: {1}")]
    Postponed(NodeId, String),
    /// A member runs another build.
    #[error("node {0} runs a build with other rules")]
    OtherRules(NodeId),
    /// A member takes this node for a stranger.
    #[error("node {0} rejects this node: {1}")]
    Rejected(NodeId, String),
    /// No member that answers is the leader.
    #[error("no leader answers")]
    NoLeader,
}

/// The leader's reason to put a rebuild off.
#[derive(Debug, thiserror::Error)]
enum RebuildRefusal {
    #[error("node {0} is not a member any more")]
    NotMember(NodeId),
    #[error("the log is not open under these rules")]
    Closed,
    #[error("it has not replaced the log before the barrier with a snapshot yet")]
    OldLog,
    #[error(transparent)]
    NoMajority(#[from] MemberError),
    #[error(transparent)]
    Unconfirmed(#[from] ReadError),
}

impl OutdatedReplica {
    /// Reads the members from a directory that a build with `rules` has refused. Changes nothing.
    /// Returns `None` if the node has no peer to copy from.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn open(config: GroupConfig, rules: RulesId) -> Result<Option<Self>, StartError> {
        let mut members = run_on_directory(&config, read_members).await?;
        members.remove(&config.node_id);
        if members.is_empty() {
            return Ok(None);
        }

        let peers = config.build_peers()?;
        Ok(Some(Self {
            config,
            rules,
            peers,
            members,
        }))
    }

    /// Asks all members once. If the leader agrees, makes the next start rebuild the replica, and
    /// returns `None`. Otherwise changes nothing.
    ///
    /// # Errors
    /// [`StartError::Storage`] if the rebuild cannot be recorded.
    pub async fn request_rebuild(&mut self) -> Result<Option<RebuildObstacle>, StartError> {
        // This also sets the cluster's UUID, so that a restored copy of the cluster cannot agree.
        self.peers.set_members(self.members.clone());
        let mut requests = Vec::new();
        for (id, node) in &self.members {
            requests.push(self.ask_member(*id, node));
        }
        let answers = join_all(requests).await;

        let mut obstacle = RebuildObstacle::NoLeader;
        for (id, answer) in answers {
            let reply = match answer {
                Ok(reply) => reply,
                Err(status) => {
                    obstacle = obstacle.min(classify_failure(id, &status));
                    continue;
                }
            };

            if let Some(floor) = reply.floor {
                run_on_directory(&self.config, move |config| record_order(config, &floor)).await?;
                return Ok(None);
            }
            if RulesId(reply.rules) != self.rules {
                obstacle = obstacle.min(RebuildObstacle::OtherRules(id));
            } else if !reply.refusal.is_empty() {
                obstacle = obstacle.min(RebuildObstacle::Postponed(id, reply.refusal));
            }
            // The leader may have joined while this node was down.
            if let Some(Ok(membership)) = reply.membership.map(convert::decode_membership) {
                self.members.extend(list_nodes(&membership));
                self.members.remove(&self.config.node_id);
            }
        }
        Ok(Some(obstacle))
    }

    async fn ask_member(
        &self,
        id: NodeId,
        node: &RaftNode,
    ) -> (NodeId, Result<pb::RebuildReply, Status>) {
        let mut client = match self.peers.client(id, node, Lane::Control) {
            Ok(client) => client,
            Err(why) => return (id, Err(Status::unavailable(why))),
        };

        let request = self.peers.request(pb::RebuildRequest {
            route: self.peers.route(id),
            rules: self.rules.0,
        });
        let answer = match timeout(ANSWER_TIMEOUT, client.request_rebuild(request)).await {
            Ok(answer) => answer.map(tonic::Response::into_inner),
            Err(_) => Err(Status::deadline_exceeded("no answer")),
        };
        (id, answer)
    }
}

#[tonic::async_trait]
impl RebuildHandler for RaftGroup {
    async fn answer_rebuild_request(&self, id: NodeId, rules: RulesId) -> pb::RebuildReply {
        let is_member = self.status().members.contains_key(&id);
        let mut reply = pb::RebuildReply {
            rules: self.rules().0,
            membership: is_member.then(|| self.encode_membership()),
            ..Default::default()
        };
        if rules != self.rules() || self.leader_term().is_none() {
            return reply;
        }

        match self.permit_rebuild(id).await {
            Ok(floor) => reply.floor = floor,
            Err(refusal) => reply.refusal = refusal.to_string(),
        }
        reply
    }
}

impl RaftGroup {
    fn encode_membership(&self) -> log_pb::Membership {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        convert::encode_membership(metrics.membership_config.membership())
    }

    /// Checks that the cluster can spare the data of `id`. Returns a floor for its rebuild.
    async fn permit_rebuild(&self, id: NodeId) -> Result<Option<log_pb::LogId>, RebuildRefusal> {
        if !self.status().members.contains_key(&id) {
            return Err(RebuildRefusal::NotMember(id));
        }
        self.check_quorum_without(&BTreeSet::from([id])).await?;
        let index = self.read_index().await?;
        self.wait_applied(index).await?;

        let gate = self.gate();
        if !gate.is_open_under(self.rules()) {
            return Err(RebuildRefusal::Closed);
        }
        // An empty node would get these entries, and stop at the first command.
        if self.status().purged < gate.barrier {
            return Err(RebuildRefusal::OldLog);
        }

        // The node's empty log must not count as lost entries until a ping reports the rebuild.
        self.peers.reset_progress(id);
        // A committed floor blocks no election if this leader is lost during the rebuild.
        let floor = self.reader.last_applied();
        Ok(convert::encode_log_id_opt(floor.as_ref()))
    }
}

fn classify_failure(id: NodeId, status: &Status) -> RebuildObstacle {
    match status.code() {
        Code::PermissionDenied => RebuildObstacle::Rejected(id, status.message().to_owned()),
        _ if wire::is_removal(status) => RebuildObstacle::Rejected(id, status.message().to_owned()),
        _ => RebuildObstacle::NoLeader,
    }
}

/// Runs `work` on a blocking thread.
async fn run_on_directory<T: Send + 'static>(
    config: &GroupConfig,
    work: impl FnOnce(&GroupConfig) -> Result<T, StorageError> + Send + 'static,
) -> Result<T, StartError> {
    let config = config.clone();
    let done = spawn_blocking(move || work(&config)).await;
    let done = done.map_err(|panic| StartError::Config(panic.to_string()))?;
    Ok(done?)
}

fn list_nodes(membership: &Membership) -> BTreeMap<NodeId, RaftNode> {
    let nodes = membership.nodes();
    nodes.map(|(id, node)| (*id, node.clone())).collect()
}

/// Returns the members that the state or the rest of the log names.
fn read_members(config: &GroupConfig) -> Result<BTreeMap<NodeId, RaftNode>, StorageError> {
    let mut members = BTreeMap::new();
    let Some(db) = Db::open_read_only(&*config.storage, &config.data_dir)? else {
        return Ok(members);
    };

    let applied: Option<log_pb::Applied> = db.get_meta(config.group, MetaKey::Applied)?;
    let applied = applied.unwrap_or_default();
    if let Ok(stored) = convert::decode_stored_membership(applied.membership) {
        members = list_nodes(stored.membership());
    }

    let from = applied.last_applied.map_or(0, |id| id.index + 1);
    let log = LogStore::new(db.into(), config.group);
    log.visit_entries(from, u64::MAX, &mut |entry, _| {
        if let EntryPayload::Membership(membership) = &entry.payload {
            members.extend(list_nodes(membership));
        }
        true
    })?;
    Ok(members)
}

/// Makes the next start set the data aside.
fn record_order(config: &GroupConfig, floor: &log_pb::LogId) -> Result<(), StorageError> {
    let db = Db::open(&*config.storage, &config.data_dir)?;
    let mut batch = Batch::default();
    db.put_meta(&mut batch, config.group, MetaKey::Outdated, floor);
    db.write(batch)?;
    db.sync_blocking()?;

    rebuild::schedule_rebuild(&db)
}
