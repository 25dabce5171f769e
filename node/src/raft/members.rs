//! Changing who belongs to a group and who leads it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::{ChangeMembers, Raft};
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio::time::{Instant, sleep, timeout};

use super::error::MemberError;
use super::group::RaftGroup;
use super::peers::PingError;
use super::state_machine::StateMachineStore;
use super::status::{RaftMember, RaftRole, RaftStatus};
use super::types::{Config, Node, NodeId};

/// A learner further behind than this is not made a voter: the group would stand still while it
/// catches up. What is under way to a far node counts as lag, so it must be more than a round trip's
/// worth: ten thousand entries a second over 220 ms are 2,200.
pub const LAG_MAX: u64 = 5_000;

/// Pause between two attempts to reach the founders of a new cluster.
const FOUNDERS_EVERY: Duration = Duration::from_millis(100);

/// Shortest time that a voter has to answer at its new address.
const MOVED_WITHIN: Duration = Duration::from_secs(2);

type Change = ChangeMembers<NodeId, Node>;

impl RaftGroup {
    /// Waits until every founder of a new cluster answers, so that no wrong address comes into it.
    ///
    /// # Errors
    /// [`MemberError::Unanswered`] if that does not happen in time, [`MemberError::Refused`] if one of them belongs to a
    /// cluster already.
    pub async fn wait_founders(
        &self,
        founders: &BTreeMap<NodeId, Node>,
        until: Instant,
    ) -> Result<(), MemberError> {
        let own = self.peers.node_id();
        let ask = |(id, node): (NodeId, Node)| async move {
            let place = format!("node {id} at {}", node.address);
            match timeout(self.timing.election_max(), self.peers.look(id, &node)).await {
                Ok(Ok(reply)) if reply.last_log > 0 => Err(MemberError::Rejected(format!(
                    "{place} belongs to a cluster already"
                ))),
                Ok(Ok(_)) => Ok(None),
                Ok(Err(error)) => Ok(Some(format!("{place}: {error}"))),
                Err(_) => Ok(Some(format!("{place}: no answer"))),
            }
        };
        loop {
            let others = founders.clone().into_iter().filter(|(id, _)| *id != own);
            let silent = futures::future::try_join_all(others.map(&ask)).await?;
            let silent: Vec<_> = silent.into_iter().flatten().collect();
            if silent.is_empty() {
                return Ok(());
            }
            if Instant::now() + FOUNDERS_EVERY >= until {
                return Err(MemberError::InitialVoterUnreachable(silent.join("; ")));
            }
            sleep(FOUNDERS_EVERY).await;
        }
    }

    /// Adds a node without a vote; the leader brings it up to date. Adding a member again under
    /// another address or region moves it there.
    ///
    /// # Errors
    /// [`MemberError`].
    pub async fn add_learner(&self, id: NodeId, mut node: Node) -> Result<(), MemberError> {
        let (changing, status) = self.ready_to_change().await?;
        node.founded = status.cluster_uuid().to_owned();
        let nodes = BTreeMap::from([(id, node)]);
        let change = match status.members.get(&id) {
            Some(member) if member.node == nodes[&id] => return Ok(()),
            Some(member) => {
                let node = &nodes[&id];
                // A voter at a wrong address is a voter lost.
                if member.voter && id != status.node_id && member.node.address != node.address {
                    let patience = self.timing.election_max().max(MOVED_WITHIN);
                    let answers = self.peers.check_address(id, node, patience).await;
                    answers.map_err(|error| MemberError::AddressUnreachable {
                        id,
                        address: node.address.clone(),
                        why: error.to_string(),
                    })?;
                }
                ChangeMembers::SetNodes(nodes)
            }
            None => {
                self.peers.joins(id);
                ChangeMembers::AddNodes(nodes)
            }
        };
        self.change(changing, change, true).await
    }

    /// Gives a learner a vote, once it has nearly caught up.
    ///
    /// # Errors
    /// [`MemberError::Lagging`] if it is too far behind, [`MemberError::TooFar`] if it is too far
    /// away, [`MemberError::Silent`] if that cannot be measured, [`MemberError::Unsuitable`] if it is
    /// no member.
    pub async fn promote(&self, id: NodeId) -> Result<(), MemberError> {
        self.seat(&BTreeSet::from([id]), None).await
    }

    /// Gives learners a vote, all at once, and takes a voter out in the same step where they come in its place: the group never
    /// needs more voters to decide than before or afterwards.
    ///
    /// # Errors
    /// As for [`Group::promote`], and [`MemberError::Stranded`].
    pub async fn seat(
        &self,
        ids: &BTreeSet<NodeId>,
        instead_of: Option<NodeId>,
    ) -> Result<(), MemberError> {
        let (changing, status) = self.ready_to_change().await?;
        for id in ids {
            self.check_seat(&status, *id).await?;
        }
        let before = voters(&status);
        let mut after = &before | ids;
        if let Some(old) = instead_of
            && after.remove(&old)
        {
            let gone = BTreeSet::new();
            self.check_majority(&status, &after, &gone).await?;
        }
        if after == before {
            return Ok(());
        }
        let change = ChangeMembers::ReplaceAllVoters(after);
        self.change(changing, change, false).await
    }

    /// Whether a learner is fit to vote, as far as that is known without asking it.
    ///
    /// # Errors
    /// As for [`Group::promote`].
    pub fn fits(&self, id: NodeId) -> Result<(), MemberError> {
        let (status, max) = (self.leading()?, self.timing.node_lost_after());
        let member = status.members.get(&id).ok_or(no_member(id))?;
        if let Some(PingError::Refused(why)) = self.ping_failures().remove(&id).map(|u| u.error) {
            return Err(MemberError::WrongCluster { id, why });
        }
        if !heard(member, max) {
            return Err(MemberError::Unresponsive { id, max });
        }
        check_lag(&status, id)?;
        self.check_distance(id, member)
    }

    /// Whether a learner may vote.
    async fn check_seat(&self, status: &RaftStatus, id: NodeId) -> Result<(), MemberError> {
        let member = status.members.get(&id).ok_or(no_member(id))?;
        if member.voter {
            return Ok(());
        }
        let mut status = status.clone();
        if member.matched.is_none() || member.round_trip.is_none() {
            let max = self.timing.election_max();
            let pinged = self.peers.ping(id, &member.node, max).await;
            pinged.map_err(|error| match error {
                PingError::Refused(why) => MemberError::WrongCluster { id, why },
                PingError::Unreached(_) => MemberError::Unresponsive { id, max },
            })?;
            status = self.status();
        }
        check_lag(&status, id)?;
        let member = status.members.get(&id).ok_or(no_member(id))?;
        self.check_distance(id, member)
    }

    /// Whether the group goes on without these: a majority of its voters answers all the same.
    ///
    /// # Errors
    /// [`MemberError::TooFewVoters`] or [`MemberError::Stranded`] if not.
    pub async fn spares(&self, nodes: &BTreeSet<NodeId>) -> Result<(), MemberError> {
        let status = self.leading()?;
        self.check_majority(&status, &voters(&status), nodes).await
    }

    /// Refuses what leaves too few of `voters` to decide anything once those of `gone` are, too. The others are asked: who was
    /// heard a moment ago may be gone by now.
    async fn check_majority(
        &self,
        status: &RaftStatus,
        voters: &BTreeSet<NodeId>,
        gone: &BTreeSet<NodeId>,
    ) -> Result<(), MemberError> {
        let (others, needed) = (voters - gone, voters.len() / 2 + 1);
        if others.len() < needed {
            return Err(MemberError::TooFewVoters {
                voters: voters.len(),
                left: others.len(),
                needed,
            });
        }
        let patience = self.timing.node_lost_after();
        let answers = |id: NodeId| async move {
            let Some(member) = status.members.get(&id) else {
                return false;
            };
            let asked = timeout(patience, self.peers.look(id, &member.node));
            id == status.node_id || matches!(asked.await, Ok(Ok(_)))
        };
        let asked: FuturesUnordered<_> = others.into_iter().map(answers).collect();
        let there = asked.filter(|there| std::future::ready(*there));
        // Nobody waits for the last once there are enough.
        let left = there.take(needed).count().await;
        if left == needed {
            return Ok(());
        }
        Err(MemberError::WouldLoseQuorum {
            voters: voters.len(),
            left,
            needed,
        })
    }

    /// Removes a voter or learner for good; its number is never used again. A leader that removes
    /// itself steps down afterwards.
    ///
    /// # Errors
    /// [`MemberError::LastVoter`] if the group would end, [`MemberError::Stranded`] if it would stand still.
    pub async fn remove(&self, id: NodeId) -> Result<(), MemberError> {
        let (changing, status) = self.ready_to_change().await?;
        let Some(member) = status.members.get(&id) else {
            return Ok(());
        };
        let ids = BTreeSet::from([id]);
        let change = if member.voter {
            let left = &voters(&status) - &ids;
            if left.is_empty() {
                return Err(MemberError::LastVoter { id });
            }
            let gone = BTreeSet::new();
            self.check_majority(&status, &left, &gone).await?;
            ChangeMembers::RemoveVoters(ids)
        } else {
            ChangeMembers::RemoveNodes(ids)
        };
        self.change(changing, change, false).await
    }

    /// Hands leadership to `to` and waits until it leads. From the start of the hand-over to its end
    /// no command is taken, so `to` must be at hand: it has answered lately, and acknowledges in a
    /// round trip what the log holds now. If it does not come to lead in time, the others that are at
    /// hand are asked one after the other: openraft has no way back.
    ///
    /// # Errors
    /// [`MemberError::Lagging`], [`MemberError::Silent`], [`MemberError::TooFar`] or
    /// [`MemberError::Unsuitable`] before anything was done, [`MemberError::Stalled`] afterwards.
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), MemberError> {
        let status = self.leading()?;
        if to == status.node_id {
            return Ok(());
        }
        self.check_heir(&status, to).await?;

        // Heartbeats end with the hand-over: who was at hand is to be seen before.
        let status = self.leading()?;
        let mut others = heirs(&status, self.timing.silence_max());
        others.retain(|id| *id != to);
        // Message, vote, the search for where the logs meet and the first append; and the target may
        // first have to write what it lacks.
        let patience = self.timing.election_max() + 5 * self.timing.worst_round_trip();
        let mut heir = to;
        loop {
            self.raft.trigger().transfer_leader(heir).await?;
            if self.led_after(status.term, patience).await {
                break;
            }
            let now = self.status();
            let others = if (now.role, now.term) == (RaftRole::Leader, status.term) {
                &mut others
            } else {
                // An election is on; it needs no help.
                &mut Vec::new()
            };
            let Some(next) = others.pop() else {
                self.led_after(status.term, self.timing.failover_bound())
                    .await;
                break;
            };
            tracing::warn!(
                heir,
                next,
                "a hand-over of leadership stalled: asking another"
            );
            heir = next;
        }
        let leader = self.status().leader_node();
        if leader.as_ref().is_some_and(|(id, _)| *id == to) {
            return Ok(());
        }
        Err(MemberError::Stalled { to, leader })
    }

    /// Hands leadership to the voter that is most at hand of those that `may` lead, and says to which; `None` if there is
    /// none. For a leader that is about to stop.
    ///
    /// # Errors
    /// As for [`Group::transfer_leader`].
    pub async fn hand_over(
        &self,
        may: impl Fn(NodeId) -> bool,
    ) -> Result<Option<NodeId>, MemberError> {
        let status = self.leading()?;
        let heirs = heirs(&status, self.timing.silence_max());
        let Some(heir) = heirs.into_iter().rfind(|id| may(*id)) else {
            return Ok(None);
        };
        self.transfer_leader(heir).await?;
        Ok(Some(heir))
    }

    /// The voters fit to lead next, at the leader, the fittest last: those that have answered lately, have nearly caught up,
    /// and are not too far away.
    pub fn heirs(&self) -> Vec<NodeId> {
        heirs(&self.status(), self.timing.silence_max())
    }

    /// Whether leadership can go to `id` without a pause worth the name.
    async fn check_heir(&self, status: &RaftStatus, id: NodeId) -> Result<(), MemberError> {
        let unsuitable = |what| MemberError::Unsuitable { id, what };
        let member = status.members.get(&id).ok_or(unsuitable("no member"))?;
        if !member.voter {
            return Err(unsuitable("a learner: promote it first"));
        }
        check_lag(status, id)?;
        self.check_distance(id, member)?;
        let max = self.timing.silence_max();
        if !heard(member, max) {
            return Err(MemberError::Unresponsive { id, max });
        }
        let acknowledges = |now: &RaftStatus| {
            let matched = now.members.get(&id).and_then(|member| member.matched);
            now.role != RaftRole::Leader || matched >= Some(status.last_log)
        };
        let mut watch = self.watch_status();
        let reached = watch.wait_for(acknowledges);
        let patience = self.timing.heartbeat() + 2 * self.timing.worst_round_trip();
        match timeout(patience, reached).await {
            Ok(_) => self.leading().map(drop),
            Err(_) => {
                let now = self.leading()?;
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

    /// Waits until this node knows of a leader after `term`; `false` when out of patience.
    async fn led_after(&self, term: u64, patience: Duration) -> bool {
        let mut watch = self.watch_status();
        let reached = watch.wait_for(|status| status.term > term && status.leader.is_some());
        matches!(timeout(patience, reached).await, Ok(Ok(_)))
    }

    fn leading(&self) -> Result<RaftStatus, MemberError> {
        let status = self.status();
        if status.role == RaftRole::Leader {
            return Ok(status);
        }
        Err(MemberError::NotLeader {
            leader: status.leader_node(),
        })
    }

    /// Waits until the last change of members is decided, and completes one that was cut short.
    async fn ready_to_change(&self) -> Result<(OwnedMutexGuard<()>, RaftStatus), MemberError> {
        self.leading()?;
        loop {
            let changing = self.membership_lock.clone().lock_owned().await;
            // One that an earlier leader began may be taken back: nobody is told that it is made already.
            let mut watch = self.watch_status();
            let settled = |status: &RaftStatus| status.membership_committed || status.role != RaftRole::Leader;
            drop(watch.wait_for(settled).await);
            let status = self.leading()?;
            if !status.joint {
                return Ok((changing, status));
            }
            self.change(changing, completion(), false).await?;
        }
    }

    /// Carries a change out in a task of its own: a caller that gives up must not leave the group
    /// between the old members and the new.
    async fn change(
        &self,
        changing: OwnedMutexGuard<()>,
        change: Change,
        retain: bool,
    ) -> Result<(), MemberError> {
        let raft = self.raft.clone();
        let task = tokio::spawn(async move {
            let _changing = changing;
            raft.change_membership(change, retain).await
        });
        let changed = task
            .await
            .map_err(|ended| MemberError::Stopped(ended.to_string()))?;
        changed?;
        Ok(())
    }
}

/// The change that turns old and new voters into the new ones alone.
fn completion() -> Change {
    ChangeMembers::AddVoterIds(BTreeSet::new())
}

/// Completes what an earlier leader left between the old voters and the new. Ends with Raft.
pub(super) async fn finish_changes(
    raft: Raft<Config, StateMachineStore>,
    mut status: watch::Receiver<RaftStatus>,
    changing: Arc<Mutex<()>>,
) {
    let left = |status: &RaftStatus| status.role == RaftRole::Leader && status.joint;
    loop {
        let due = |status: &RaftStatus| left(status) || status.role == RaftRole::Stopped;
        match status.wait_for(due).await {
            Ok(now) if now.role != RaftRole::Stopped => {}
            _ => return,
        }
        // A change of this leader's own passes through the same state, under the lock.
        let _changing = changing.lock().await;
        if !left(&status.borrow_and_update()) {
            continue;
        }
        match raft.change_membership(completion(), false).await {
            Ok(_) => tracing::info!("completed a change of members that was cut short"),
            // At the start of a term, for example; the next news may bring the conditions.
            Err(error) => {
                tracing::debug!(%error, "a change of members is not completed yet");
                if status.changed().await.is_err() {
                    return;
                }
            }
        }
    }
}

fn no_member(id: NodeId) -> MemberError {
    let what = "no member: add it as a learner first";
    MemberError::Unsuitable { id, what }
}

fn voters(status: &RaftStatus) -> BTreeSet<NodeId> {
    let voters = status.members.iter().filter(|(_, member)| member.voter);
    voters.map(|(id, _)| *id).collect()
}

/// The voters fit to lead next, the fittest last.
fn heirs(status: &RaftStatus, silence_max: Duration) -> Vec<NodeId> {
    let voters = status.members.iter().filter(|(id, member)| {
        let other = member.voter && **id != status.node_id;
        other && !member.too_far && heard(member, silence_max)
    });
    let mut heirs: Vec<_> = voters
        .filter(|(id, _)| check_lag(status, **id).is_ok())
        .map(|(id, member)| (member.matched, *id))
        .collect();
    heirs.sort_unstable();
    heirs.into_iter().map(|(_, id)| id).collect()
}

fn heard(member: &RaftMember, silence_max: Duration) -> bool {
    member.last_ack.is_some_and(|at| at.elapsed() <= silence_max)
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
