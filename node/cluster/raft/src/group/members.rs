//! Membership changes and leadership transfer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::{ChangeMembers, Raft};
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::error::MemberError;
use crate::group::RaftGroup;
use crate::peers::PingError;
use crate::state_machine::StateMachineStore;
use crate::status::{LAG_MAX, RaftMember, RaftRole, RaftStatus};
use crate::types::{Config, NodeId, RaftNode};

/// Interval between pings to the initial voters of a new cluster.
const INITIAL_PING_INTERVAL: Duration = Duration::from_millis(100);

/// Minimum timeout for a voter to respond at its new address.
const ADDRESS_CHECK_TIMEOUT_MIN: Duration = Duration::from_secs(2);

type MembershipChange = ChangeMembers<NodeId, RaftNode>;

impl RaftGroup {
    /// Waits until every initial voter responds, so that a new cluster has no wrong address.
    ///
    /// # Errors
    /// [`MemberError::InitialVoterUnreachable`] at the deadline. [`MemberError::Rejected`] if one
    /// already belongs to a cluster.
    pub async fn wait_initial_voters(
        &self,
        initial_voters: &BTreeMap<NodeId, RaftNode>,
        deadline: Instant,
    ) -> Result<(), MemberError> {
        let own = self.peers.node_id();
        let ping = |(id, node): (NodeId, RaftNode)| async move {
            let place = format!("node {id} at {}", node.address);
            match timeout(
                self.timing.election_max(),
                self.peers.query_state(id, &node),
            )
            .await
            {
                Ok(Ok(reply)) if reply.last_log > 0 => Err(MemberError::Rejected(format!(
                    "{place} belongs to a cluster already"
                ))),
                Ok(Ok(_)) => Ok(None),
                Ok(Err(error)) => Ok(Some(format!("{place}: {error}"))),
                Err(_) => Ok(Some(format!("{place}: no answer"))),
            }
        };
        loop {
            let others = initial_voters
                .clone()
                .into_iter()
                .filter(|(id, _)| *id != own);
            let silent = futures::future::try_join_all(others.map(&ping)).await?;
            let silent: Vec<_> = silent.into_iter().flatten().collect();
            if silent.is_empty() {
                return Ok(());
            }
            if Instant::now() + INITIAL_PING_INTERVAL >= deadline {
                return Err(MemberError::InitialVoterUnreachable(silent.join("; ")));
            }
            sleep(INITIAL_PING_INTERVAL).await;
        }
    }

    /// Adds a node without a vote; the leader brings it up to date. Adding a member again under
    /// another address or region moves it there.
    ///
    /// # Errors
    /// [`MemberError`].
    pub async fn add_learner(&self, id: NodeId, mut node: RaftNode) -> Result<(), MemberError> {
        let (guard, status) = self.lock_membership().await?;
        node.cluster_uuid = status.cluster_uuid().to_owned();
        let nodes = BTreeMap::from([(id, node)]);
        let change = match status.members.get(&id) {
            Some(member) if member.node == nodes[&id] => return Ok(()),
            Some(member) => {
                let node = &nodes[&id];
                // A wrong address would cost the cluster a voter.
                if member.voter && id != status.node_id && member.node.address != node.address {
                    let time_limit = self.timing.election_max().max(ADDRESS_CHECK_TIMEOUT_MIN);
                    let answers = self.peers.check_address(id, node, time_limit).await;
                    answers.map_err(|error| MemberError::AddressUnreachable {
                        id,
                        address: node.address.clone(),
                        why: error.to_string(),
                    })?;
                }
                ChangeMembers::SetNodes(nodes)
            }
            None => {
                // A new leader may not have applied the last removal yet.
                let applied = self.wait_applied(status.committed).await;
                applied.map_err(|error| MemberError::Stopped(error.to_string()))?;
                self.check_not_removed(id)?;

                self.peers.reset_progress(id);
                ChangeMembers::AddNodes(nodes)
            }
        };
        self.change_membership(guard, change, true).await
    }

    /// Checks that this node has applied no removal of `id`. A removed ID never returns, because
    /// that would make its old certificate work again.
    ///
    /// # Errors
    /// [`MemberError::Removed`].
    pub fn check_not_removed(&self, id: NodeId) -> Result<(), MemberError> {
        if self.reader.is_removed(id) {
            return Err(MemberError::Removed { id });
        }
        Ok(())
    }

    /// Promotes a learner that has nearly caught up.
    ///
    /// # Errors
    /// - [`MemberError::Lagging`] if it is too far behind
    /// - [`MemberError::TooFar`] if its round trip is too long
    /// - [`MemberError::Unresponsive`] if the round trip cannot be measured
    /// - [`MemberError::Unsuitable`] if it is not a member
    pub async fn promote(&self, id: NodeId) -> Result<(), MemberError> {
        self.promote_voters(&BTreeSet::from([id]), None).await
    }

    /// Promotes learners and removes the voter `replaces`, if any, in one change. This avoids an
    /// intermediate membership with a larger quorum.
    ///
    /// # Errors
    /// Those of [`RaftGroup::promote`], and [`MemberError::WouldLoseQuorum`].
    pub async fn promote_voters(
        &self,
        ids: &BTreeSet<NodeId>,
        replaces: Option<NodeId>,
    ) -> Result<(), MemberError> {
        let (guard, status) = self.lock_membership().await?;
        for id in ids {
            self.probe_learner(&status, *id).await?;
        }

        let before = BTreeSet::from_iter(status.voter_ids());
        let mut after = &before | ids;
        if let Some(old) = replaces
            && after.remove(&old)
        {
            let excluded = BTreeSet::new();
            self.check_working_majority(&status, &after, &excluded)
                .await?;
        }
        if after == before {
            return Ok(());
        }

        let change = ChangeMembers::ReplaceAllVoters(after);
        self.change_membership(guard, change, false).await
    }

    /// Checks that a learner can be promoted, without contacting it.
    ///
    /// # Errors
    /// See [`RaftGroup::promote`].
    pub fn check_promotable(&self, id: NodeId) -> Result<(), MemberError> {
        let (status, max) = (self.require_leader()?, self.timing.node_lost_after());
        let member = status.members.get(&id).ok_or(not_a_member(id))?;
        if let Some(PingError::Rejected(why)) = self.ping_failures().remove(&id).map(|u| u.error) {
            return Err(MemberError::WrongCluster { id, why });
        }
        if !member.responded_within(max) {
            return Err(MemberError::Unresponsive { id, max });
        }
        check_lag(&status, id)?;
        self.check_distance(id, member)
    }

    /// Checks that a learner can be promoted. Pings it if its progress or round trip is unknown.
    async fn probe_learner(&self, status: &RaftStatus, id: NodeId) -> Result<(), MemberError> {
        let member = status.members.get(&id).ok_or(not_a_member(id))?;
        if member.voter {
            return Ok(());
        }
        let mut status = status.clone();
        if member.matched.is_none() || member.round_trip.is_none() {
            let max = self.timing.election_max();
            let pinged = self.peers.ping(id, &member.node, max).await;
            pinged.map_err(|error| match error {
                PingError::Rejected(why) => MemberError::WrongCluster { id, why },
                PingError::Removed => MemberError::NotLeader { leader: None },
                PingError::Refused(_) | PingError::Unreachable(_) => {
                    MemberError::Unresponsive { id, max }
                }
            })?;
            status = self.status();
        }
        check_lag(&status, id)?;
        let member = status.members.get(&id).ok_or(not_a_member(id))?;
        self.check_distance(id, member)
    }

    /// Removes a member permanently. Each node rejects its ID once it has applied the change, so
    /// the others elect a successor to a leader that removes itself.
    ///
    /// # Errors
    /// [`MemberError::LastVoter`] for the only voter. [`MemberError::WouldLoseQuorum`] if no
    /// majority would be reachable.
    pub async fn remove_member(&self, id: NodeId) -> Result<(), MemberError> {
        let (guard, status) = self.lock_membership().await?;
        let Some(member) = status.members.get(&id) else {
            return Ok(());
        };
        let ids = BTreeSet::from([id]);
        let change = if member.voter {
            let left = &BTreeSet::from_iter(status.voter_ids()) - &ids;
            if left.is_empty() {
                return Err(MemberError::LastVoter { id });
            }
            let excluded = BTreeSet::new();
            self.check_working_majority(&status, &left, &excluded)
                .await?;
            ChangeMembers::RemoveVoters(ids)
        } else {
            ChangeMembers::RemoveNodes(ids)
        };
        self.change_membership(guard, change, false).await
    }

    /// Transfers leadership to `to` and waits until it leads.
    ///
    /// Commands are rejected during the transfer. So `to` must have responded recently, and must
    /// first acknowledge the current log. An election follows if the transfer stalls.
    ///
    /// # Errors
    /// [`MemberError::Lagging`], [`MemberError::Unresponsive`], [`MemberError::TooFar`] or
    /// [`MemberError::Unsuitable`] before the transfer starts. [`MemberError::Stalled`] afterwards.
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), MemberError> {
        let status = self.require_leader()?;
        if to == status.node_id {
            return Ok(());
        }
        self.check_transfer_target(&status, to).await?;

        let status = self.require_leader()?;
        self.leader_contact.record_transfer(status.term);
        self.raft.trigger().transfer_leader(to).await?;
        let time_limit = self.timing.election_max() + self.timing.failover_bound();
        let mut watch = self.watch_status();
        let elected = watch.wait_for(|now| now.term > status.term && now.leader.is_some());
        drop(timeout(time_limit, elected).await);

        let leader = self.status().leader_node();
        if leader.as_ref().is_some_and(|(id, _)| *id == to) {
            return Ok(());
        }
        Err(MemberError::Stalled { to, leader })
    }

    /// Transfers leadership to the best eligible candidate, for example before shutdown. Returns
    /// its ID, or `None` if there is no candidate.
    ///
    /// # Errors
    /// See [`RaftGroup::transfer_leader`].
    pub async fn transfer_to_best_candidate(
        &self,
        is_eligible: impl Fn(NodeId) -> bool,
    ) -> Result<Option<NodeId>, MemberError> {
        let status = self.require_leader()?;
        let candidates = rank_candidates(&status, self.timing.silence_max());
        let Some(successor) = candidates.into_iter().rfind(|id| is_eligible(*id)) else {
            return Ok(None);
        };
        self.transfer_leader(successor).await?;
        Ok(Some(successor))
    }

    /// Returns the voters that can take over from this leader, best last. They responded recently,
    /// have nearly caught up and are close enough.
    pub fn transfer_candidates(&self) -> Vec<NodeId> {
        rank_candidates(&self.status(), self.timing.silence_max())
    }

    /// Checks that `id` can take over leadership without a noticeable pause.
    async fn check_transfer_target(
        &self,
        status: &RaftStatus,
        id: NodeId,
    ) -> Result<(), MemberError> {
        let unsuitable = |what| MemberError::Unsuitable { id, what };
        let member = status.members.get(&id).ok_or(unsuitable("not a member"))?;
        if !member.voter {
            return Err(unsuitable("a learner: promote it first"));
        }
        check_lag(status, id)?;
        if member.fault.is_some() {
            return Err(unsuitable("unfit to lead: `meridian doctor` says why"));
        }
        self.check_distance(id, member)?;
        let max = self.timing.silence_max();
        if !member.responded_within(max) {
            return Err(MemberError::Unresponsive { id, max });
        }

        // The target must reach the end that the log had at the call. Under load it might never
        // reach the current end.
        let acknowledges = |now: &RaftStatus| {
            let matched = now.members.get(&id).and_then(|member| member.matched);
            now.role != RaftRole::Leader || matched >= Some(status.last_log)
        };
        let mut watch = self.watch_status();
        let reached = watch.wait_for(acknowledges);
        let time_limit = self.timing.heartbeat() + 2 * self.timing.worst_round_trip();
        match timeout(time_limit, reached).await {
            Ok(_) => self.require_leader().map(drop),
            Err(_) => {
                let now = self.require_leader()?;
                let matched = now.members.get(&id).and_then(|member| member.matched);
                Err(MemberError::Lagging {
                    id,
                    lag: now.last_log - matched.unwrap_or(0).min(now.last_log),
                    max: now.last_log.saturating_sub(status.last_log),
                })
            }
        }
    }

    fn check_distance(&self, id: NodeId, member: &RaftMember) -> Result<(), MemberError> {
        match member.round_trip {
            Some(measured) if member.too_far => Err(MemberError::TooFar {
                id,
                measured,
                max: self.timing.round_trip_max(),
            }),
            _ => Ok(()),
        }
    }

    pub(super) fn require_leader(&self) -> Result<RaftStatus, MemberError> {
        let status = self.status();
        if status.role == RaftRole::Leader {
            return Ok(status);
        }
        Err(MemberError::NotLeader {
            leader: status.leader_node(),
        })
    }

    /// Takes the membership lock and waits until the last change is committed. Completes an
    /// interrupted change.
    async fn lock_membership(&self) -> Result<(OwnedMutexGuard<()>, RaftStatus), MemberError> {
        self.require_leader()?;
        loop {
            let guard = self.membership_lock.clone().lock_owned().await;
            // An earlier leader's change may be rolled back, so it must not be reported as done.
            let mut watch = self.watch_status();
            let settled = |status: &RaftStatus| {
                status.membership_committed || status.role != RaftRole::Leader
            };
            drop(watch.wait_for(settled).await);
            let status = self.require_leader()?;
            if !status.joint {
                return Ok((guard, status));
            }

            // Completing the change consumes the guard, so the next round locks and checks again.
            self.change_membership(guard, leave_joint_change(), false)
                .await?;
        }
    }

    /// Runs a change in its own task, so that a cancelled caller cannot leave the group in joint
    /// consensus.
    async fn change_membership(
        &self,
        guard: OwnedMutexGuard<()>,
        change: MembershipChange,
        retain: bool,
    ) -> Result<(), MemberError> {
        let raft = self.raft.clone();
        let task = tokio::spawn(async move {
            let _guard = guard;
            raft.change_membership(change, retain).await
        });
        let changed = task
            .await
            .map_err(|ended| MemberError::Stopped(ended.to_string()))?;
        changed?;
        Ok(())
    }
}

/// Returns the empty change that ends joint consensus.
fn leave_joint_change() -> MembershipChange {
    ChangeMembers::AddVoterIds(BTreeSet::new())
}

/// Completes joint changes that an earlier leader left unfinished. Runs until Raft stops.
pub(crate) async fn finish_joint_changes(
    raft: Raft<Config, StateMachineStore>,
    mut status: watch::Receiver<RaftStatus>,
    membership_lock: Arc<Mutex<()>>,
) {
    let is_unfinished = |status: &RaftStatus| status.role == RaftRole::Leader && status.joint;
    loop {
        let due = |status: &RaftStatus| is_unfinished(status) || status.role == RaftRole::Stopped;
        match status.wait_for(due).await {
            Ok(now) if now.role != RaftRole::Stopped => {}
            _ => return,
        }
        // This leader's own changes are also joint for a while, but they hold the lock.
        let _guard = membership_lock.lock().await;
        if !is_unfinished(&status.borrow_and_update()) {
            continue;
        }
        match raft.change_membership(leave_joint_change(), false).await {
            Ok(_) => tracing::info!("completed an interrupted membership change"),
            // Expected at the start of a term, for example. Retry on the next status change.
            Err(error) => {
                tracing::debug!(%error, "cannot complete the membership change yet");
                if status.changed().await.is_err() {
                    return;
                }
            }
        }
    }
}

fn not_a_member(id: NodeId) -> MemberError {
    let what = "not a member: add it as a learner first";
    MemberError::Unsuitable { id, what }
}

/// Returns the voters that can take over leadership, best last.
fn rank_candidates(status: &RaftStatus, silence_max: Duration) -> Vec<NodeId> {
    let voters = status.members.iter().filter(|(id, member)| {
        let other = member.voter && member.fault.is_none() && **id != status.node_id;
        other && !member.too_far && member.responded_within(silence_max)
    });
    let mut candidates: Vec<_> = voters
        .filter(|(id, _)| check_lag(status, **id).is_ok())
        .map(|(id, member)| (member.impairment.is_none(), member.matched, *id))
        .collect();
    candidates.sort_unstable();
    candidates.into_iter().map(|(_, _, id)| id).collect()
}

fn check_lag(status: &RaftStatus, id: NodeId) -> Result<(), MemberError> {
    let matched = status.members.get(&id).and_then(|member| member.matched);
    let lag = status.last_log - matched.unwrap_or(0).min(status.last_log);
    if lag > LAG_MAX || matched.is_none() {
        return Err(MemberError::Lagging {
            id,
            lag,
            max: LAG_MAX,
        });
    }
    Ok(())
}
