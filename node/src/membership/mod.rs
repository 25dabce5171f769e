//! Adds new nodes to the cluster.
//!
//! A node started with `--join` sends a join request ([`join_request`]) and catches up as a
//! learner. If it is invited ([`meridian_routing::nodes`]), the leader promotes it when [`policy`]
//! allows.

mod join_request;
mod policy;
pub mod settings;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_raft::{NodeId, RaftGroup, RaftMember, RaftRole, RaftStatus};
use meridian_routing::command::Command;
use meridian_routing::ids::Millis;
use meridian_routing::nodes::Invitation;
use tokio::time::sleep;

use self::policy::{MemberView, MembershipView};
use crate::driver::Driver;

pub use self::join_request::JoinClient;

/// Interval at which the leader checks invitations and joining nodes poll their status.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Promotes invited nodes while this node is the leader. Runs until the node stops.
pub async fn run_promotions(driver: Arc<Driver>) {
    loop {
        tokio::select! {
            () = sleep(CHECK_INTERVAL) => {}
            () = driver.stopped() => return,
        }
        let Ok(group) = driver.group() else { continue };
        let status = group.status();
        if status.role == RaftRole::Leader && !status.joint {
            reconcile_members(&driver, group, &status).await;
        }
    }
}

/// Removes obsolete drains and invitations, then makes the next promotion, if any.
async fn reconcile_members(driver: &Driver, group: &RaftGroup, status: &RaftStatus) {
    let (invited, drains) = {
        let state = driver.state();
        (state.meta().invited.clone(), state.meta().drains.clone())
    };
    // Clear the drains of removed nodes.
    let gone = drains
        .into_keys()
        .filter(|id| !status.members.contains_key(id));
    let nodes: Vec<_> = gone.collect();
    if !nodes.is_empty() {
        let within_ms = None;
        try_propose(driver, Command::DrainNodes { nodes, within_ms }).await;
    }
    for (node, invitation) in &invited {
        if let Some(why) = invitation_end_reason(status, *node, invitation, driver.now()) {
            tracing::info!(node, why, "invitation ended");
            let (node, why) = (*node, why.to_owned());
            try_propose(driver, Command::EndInvitation { node, why }).await;
        }
    }
    if invited.is_empty() {
        return;
    }
    let (step, _) = membership_view(driver, group, status).plan_promotion();
    let Some(step) = step else { return };
    let (votes, instead_of) = (&step.ids, step.replaces);
    match group.promote_voters(votes, instead_of).await {
        Ok(()) => tracing::info!(?votes, instead_of, "promoted invited nodes to voters"),
        // The next check retries.
        Err(error) => tracing::debug!(?votes, %error, "cannot promote invited nodes yet"),
    }
}

async fn try_propose(driver: &Driver, command: Command) {
    if let Err(error) = driver.propose_as_leader(command).await {
        tracing::debug!(%error, "proposal failed; will retry");
    }
}

/// Returns the reason to end an invitation, if there is one.
fn invitation_end_reason(
    status: &RaftStatus,
    node: NodeId,
    invitation: &Invitation,
    now: Millis,
) -> Option<&'static str> {
    let votes = |id: NodeId| status.members.get(&id).map(|member| member.voter);
    match votes(node) {
        Some(true) if invitation.replaces.and_then(votes) != Some(true) => Some("it is a voter"),
        None if invitation.until <= now => Some("it did not join in time"),
        _ => None,
    }
}

/// Returns the reason why each invited node is not promoted yet. Empty unless this node is the
/// leader.
pub fn promotion_blockers(
    driver: &Driver,
    group: &RaftGroup,
    status: &RaftStatus,
) -> BTreeMap<NodeId, String> {
    match status.role {
        RaftRole::Leader => membership_view(driver, group, status).plan_promotion().1,
        _ => BTreeMap::new(),
    }
}

/// Collects the leader's view of members and invitations.
fn membership_view(driver: &Driver, group: &RaftGroup, status: &RaftStatus) -> MembershipView {
    let (invited, drains, level) = {
        let state = driver.state();
        let meta = state.meta();
        let invited = meta.invited.iter().map(|(id, i)| (*id, i.replaces));
        (invited.collect(), meta.drains.clone(), meta.feature_level)
    };
    let (round_trips, lost_after) = (group.round_trip_matrix(), group.timing().node_lost_after());
    let is_live_voter = |(id, member): &(&NodeId, &RaftMember)| {
        let heard = member.last_ack.is_some_and(|at| at.elapsed() <= lost_after);
        member.voter && (heard || **id == status.node_id)
    };
    let voters: Vec<_> = status.members.iter().filter(is_live_voter).collect();
    let blocker = |id: NodeId, member: &RaftMember| {
        if drains.contains_key(&id) {
            return Some("it is drained".to_owned());
        }
        if let Err(error) = group.check_promotable(id) {
            return Some(error.to_string());
        }
        if member.supported_feature_level < Some(level) {
            return Some(format!(
                "it has not yet reported that it supports feature level {level}"
            ));
        }
        // Any voter may become leader, so all voters must reach it.
        let unconnected = |other: &NodeId| {
            !round_trips.contains_key(&(*other, id)) || !round_trips.contains_key(&(id, *other))
        };
        let (other, _) = voters.iter().find(|(other, _)| unconnected(other))?;
        Some(format!(
            "it and node {other} have not reached each other yet: check that each can connect to \
             the other's peer address"
        ))
    };
    let describe = |(id, member): (&NodeId, &RaftMember)| {
        let view = MemberView {
            region: member.node.region.clone(),
            voter: member.voter,
            blocker: match member.voter {
                true => None,
                false => blocker(*id, member),
            },
        };
        (*id, view)
    };
    MembershipView {
        members: status.members.iter().map(describe).collect(),
        invited,
    }
}
