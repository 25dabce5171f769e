//! A node's view of its group, copied from openraft's metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use meridian_runtime::spawn_task;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftMetrics;
use openraft::type_config::alias::{InstantOf, WatchReceiverOf};
use openraft::{Instant as _, ServerState};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::fault::{Impairment, ReplicaFault};
use crate::peers::Peers;
use crate::timing::Timing;
use crate::types::{Config, NodeId, RaftNode};

/// The metrics openraft publishes. Borrowed only for the length of a copy: holding the borrow stops
/// the node.
pub(crate) type MetricsReceiver = WatchReceiverOf<Config, RaftMetrics<Config>>;

/// Interval between updates while only log progress changes. Waking all subscribers for each
/// command would cost more than the command.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum lag in entries of the next leader, or of a learner to promote. With more, commits stall
/// while it catches up. Entries in flight count as lag, so this must exceed one round trip's worth.
/// For example, 10,000 entries per second over 220 ms are 2,200.
pub const LAG_MAX: u64 = 5_000;

/// A node's current role in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RaftRole {
    /// Receives the log, has no vote.
    Learner,
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks for votes.
    Candidate,
    /// Takes proposals.
    Leader,
    /// Shut down or failed; see [`RaftStatus::failure`].
    Stopped,
}

/// One member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftMember {
    /// The member's address and region.
    pub node: RaftNode,
    /// True for a voter, false for a learner.
    pub voter: bool,
    /// The known fault of its replica.
    pub fault: Option<ReplicaFault>,
    /// The known reason to prefer another leader.
    pub impairment: Option<Impairment>,
    /// The highest index known to be replicated to the member. Set only on the leader.
    pub matched: Option<u64>,
    /// Send time of the last message that the member acknowledged. Set only on the leader, for
    /// other members.
    pub last_ack: Option<Instant>,
    /// 90th percentile of recent round-trip times. `None` for this node and until measured.
    pub round_trip: Option<Duration>,
    /// True if the round-trip time exceeds [`Timing::round_trip_max`].
    pub too_far: bool,
}

impl RaftMember {
    /// Returns true if the member has answered this leader within `silence_max`.
    pub fn responded_within(&self, silence_max: Duration) -> bool {
        self.last_ack.is_some_and(|at| at.elapsed() <= silence_max)
    }
}

/// A copy of a node's state in its group. Indexes are 0 before the first entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftStatus {
    /// This node.
    pub node_id: NodeId,
    /// The current role.
    pub role: RaftRole,
    /// The term it is in.
    pub term: u64,
    /// The leader it knows of.
    pub leader: Option<NodeId>,
    /// The end of its log.
    pub last_log: u64,
    /// The highest index known to be committed.
    pub committed: u64,
    /// The last applied index.
    pub applied: u64,
    /// The last index in the newest snapshot.
    pub snapshot: u64,
    /// The last purged index.
    pub purged: u64,
    /// The latest membership in the log.
    pub members: BTreeMap<NodeId, RaftMember>,
    /// True if the membership is known to be committed. Until then it may be rolled back.
    pub membership_committed: bool,
    /// True during joint consensus, when commits need a majority of both the old and the new
    /// voters.
    pub joint: bool,
    /// Send time of the last message that a majority acknowledged. Set only on the leader.
    pub last_quorum_ack: Option<Instant>,
    /// The error that stopped Raft, if any.
    pub failure: Option<String>,
}

impl RaftStatus {
    pub(crate) fn from_metrics(metrics: &MetricsReceiver, peers: &Peers, timing: &Timing) -> Self {
        // Borrowed and not copied: this is done for nearly every command.
        let metrics = metrics.borrow_watched();
        let index = |id: Option<super::types::LogId>| id.map_or(0, |id| id.index);
        let last_log = metrics.last_log_index.unwrap_or(0);
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<NodeId> = membership.voter_ids().collect();
        let matched = |id: NodeId| {
            metrics
                .replication
                .as_ref()
                .and_then(|replication| replication.get(&id).copied().flatten())
                .map(|id| id.index)
        };
        let last_ack = |id: NodeId| {
            let heartbeat = metrics.heartbeat.as_ref()?;
            to_tokio_instant(heartbeat.get(&id).copied().flatten()?.into_inner())
        };
        Self {
            node_id: metrics.id,
            role: match (metrics.running_state.is_ok(), metrics.state) {
                (false, _) | (_, ServerState::Shutdown) => RaftRole::Stopped,
                (_, ServerState::Learner) => RaftRole::Learner,
                (_, ServerState::Follower) => RaftRole::Follower,
                (_, ServerState::Candidate) => RaftRole::Candidate,
                (_, ServerState::Leader) => RaftRole::Leader,
            },
            term: metrics.current_term,
            leader: metrics.current_leader,
            last_log,
            committed: index(metrics.local_committed),
            applied: index(metrics.last_applied),
            snapshot: index(metrics.snapshot),
            purged: index(metrics.purged),
            members: membership
                .nodes()
                .map(|(&id, node)| {
                    let round_trip = peers.round_trip(id);
                    let last_ack = last_ack(id);
                    let is_heard = last_ack.is_some_and(|at| at.elapsed() < timing.silence_max());
                    let member = RaftMember {
                        node: node.clone(),
                        voter: voters.contains(&id),
                        fault: peers.find_replica_fault(id, metrics.current_term, is_heard),
                        impairment: peers.find_impairment(id),
                        matched: matched(id),
                        last_ack,
                        round_trip,
                        too_far: round_trip.is_some_and(|rtt| rtt > timing.round_trip_max()),
                    };
                    (id, member)
                })
                .collect(),
            membership_committed: metrics.membership_config.log_id().as_ref()
                <= metrics.local_committed.as_ref(),
            joint: membership.get_joint_config().len() > 1,
            last_quorum_ack: metrics
                .last_quorum_acked
                .and_then(|at| to_tokio_instant(at.into_inner())),
            failure: metrics
                .running_state
                .as_ref()
                .err()
                .map(ToString::to_string),
        }
    }

    /// Records that the Raft core has exited.
    fn mark_stopped(&mut self) {
        self.role = RaftRole::Stopped;
        self.leader = None;
        self.failure
            .get_or_insert_with(|| "the Raft core ended; see the log for the cause".to_owned());
    }

    /// True if all log indexes are equal. Assumes that both have the same members.
    fn has_same_progress(&self, other: &Self) -> bool {
        let indexes = |s: &Self| (s.last_log, s.committed, s.applied);
        let matched = |(a, b): (&RaftMember, &RaftMember)| a.matched == b.matched;
        indexes(self) == indexes(other)
            && self
                .members
                .values()
                .zip(other.members.values())
                .all(matched)
    }

    /// True if the two differ at most in log progress and times. Those change with every command or
    /// heartbeat.
    fn has_same_state(&self, other: &Self) -> bool {
        let plain = |s: &Self| {
            let indexes = (s.snapshot, s.purged);
            let members = (s.membership_committed, s.joint);
            (s.node_id, s.role, s.term, s.leader, indexes, members)
        };
        let alike = |(a, b): (&RaftMember, &RaftMember)| {
            let plain = |m: &RaftMember| (m.voter, m.too_far);
            a.node == b.node && plain(a) == plain(b)
        };
        plain(self) == plain(other)
            && self.failure == other.failure
            && self.members.keys().eq(other.members.keys())
            && self.members.values().zip(other.members.values()).all(alike)
    }

    /// Returns the ids of the voters, in order.
    pub fn voter_ids(&self) -> impl Iterator<Item = NodeId> + '_ {
        let voters = self.members.iter().filter(|(_, member)| member.voter);
        voters.map(|(id, _)| *id)
    }

    /// True if `id` is a voter.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.members.get(&id).is_some_and(|member| member.voter)
    }

    /// True if this node is a voter or part of a committed membership. Only committed members are
    /// promoted, whereas an uncommitted learner may be rolled back.
    pub fn is_confirmed_member(&self) -> bool {
        let known = self.members.contains_key(&self.node_id);
        self.is_voter(self.node_id) || known && self.membership_committed
    }

    /// Returns the cluster UUID, or an empty string if it is unknown.
    pub fn cluster_uuid(&self) -> &str {
        let mut members = self.members.values();
        members.next().map_or("", |m| &m.node.cluster_uuid)
    }

    /// The leader with its address, as far as this node knows.
    pub fn leader_node(&self) -> Option<(NodeId, RaftNode)> {
        let id = self.leader?;
        Some((id, self.members.get(&id)?.node.clone()))
    }
}

/// Converts openraft's opaque instant to tokio's.
fn to_tokio_instant(at: InstantOf<Config>) -> Option<Instant> {
    Instant::now().checked_sub(at.elapsed())
}

/// Spawns a task that publishes the metrics as statuses. It publishes a stopped status when
/// openraft exits, because a crashed core's last metrics look healthy.
pub(crate) fn spawn_watcher(
    mut metrics: MetricsReceiver,
    peers: Peers,
    timing: Timing,
) -> watch::Receiver<RaftStatus> {
    let (sender, status) = watch::channel(RaftStatus::from_metrics(&metrics, &peers, &timing));
    spawn_task(async move {
        let mut known: BTreeMap<NodeId, RaftNode> = BTreeMap::new();
        loop {
            let copy = RaftStatus::from_metrics(&metrics, &peers, &timing);
            let members = copy.members.iter().map(|(id, m)| (id, &m.node));
            if !members.clone().eq(&known) {
                known = members.map(|(id, node)| (*id, node.clone())).collect();
                peers.set_members(known.clone());
            }
            let mut same_state = true;
            sender.send_if_modified(|last| {
                same_state = last.has_same_state(&copy);
                let changed = !(same_state && last.has_same_progress(&copy));
                *last = copy;
                changed
            });
            if sender.is_closed() {
                return;
            }
            if same_state {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
            }
            if metrics.changed().await.is_err() {
                sender.send_modify(RaftStatus::mark_stopped);
                return;
            }
        }
    });
    status
}
