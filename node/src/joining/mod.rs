//! New nodes. One that is started with `--join` asks to be taken in ([`ask`]); the leader brings it up to date, and gives it the vote
//! it was invited to ([`meridian_routing::nodes`]) as soon as it is fit for it and the cluster is the better for it ([`policy`]).

mod ask;
mod policy;
pub mod settings;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_routing::command::Command;
use meridian_routing::ids::Millis;
use meridian_routing::nodes::Invitation;
use tokio::time::sleep;

pub use self::ask::Ask;
use self::policy::{Scene, Seen};
use crate::driver::Driver;
use crate::raft::{Group, Member, NodeId, Role, Status};

/// How often the leader looks after those that are invited, and those ask what they wait for.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// Looks after whoever is invited, while this node leads. Ends when the node stops.
pub async fn follow(driver: Arc<Driver>) {
    loop {
        tokio::select! {
            () = sleep(LOOK_EVERY) => {}
            () = driver.stopped() => return,
        }
        let Ok(group) = driver.group() else { continue };
        let status = group.status();
        if status.role == Role::Leader && !status.joint {
            look(&driver, group, &status).await;
        }
    }
}

/// One look.
async fn look(driver: &Driver, group: &Group, status: &Status) {
    let (invited, drains) = {
        let state = driver.state();
        (state.meta().invited.clone(), state.meta().drains.clone())
    };
    // Whoever is taken out needs no mark any more.
    let gone = drains
        .into_keys()
        .filter(|id| !status.members.contains_key(id));
    let nodes: Vec<_> = gone.collect();
    if !nodes.is_empty() {
        let within_ms = None;
        propose(driver, Command::DrainNodes { nodes, within_ms }).await;
    }
    for (node, invitation) in &invited {
        if let Some(why) = is_over(status, *node, invitation, driver.now()) {
            tracing::info!(node, why, "an invitation is over");
            let (node, why) = (*node, why.to_owned());
            propose(driver, Command::EndInvitation { node, why }).await;
        }
    }
    if invited.is_empty() {
        return;
    }
    let (step, _) = scene(driver, group, status).next();
    let Some(step) = step else { return };
    let (votes, instead_of) = (&step.ids, step.instead_of);
    match group.seat(votes, instead_of).await {
        Ok(()) => tracing::info!(?votes, instead_of, "invited nodes have a vote"),
        // The next look sees.
        Err(error) => tracing::debug!(?votes, %error, "invited nodes have no vote yet"),
    }
}

async fn propose(driver: &Driver, command: Command) {
    if let Err(error) = driver.propose_as_leader(command).await {
        tracing::debug!(%error, "it is tried again");
    }
}

/// Why an invitation is over, if it is.
fn is_over(
    status: &Status,
    node: NodeId,
    invitation: &Invitation,
    now: Millis,
) -> Option<&'static str> {
    let votes = |id: NodeId| status.members.get(&id).map(|member| member.voter);
    match votes(node) {
        Some(true) if invitation.replaces.and_then(votes) != Some(true) => Some("it has a vote"),
        None if invitation.until <= now => Some("it did not come in time"),
        _ => None,
    }
}

/// What those wait for that are invited; only the leader knows.
pub fn waits(driver: &Driver, group: &Group, status: &Status) -> BTreeMap<NodeId, String> {
    match status.role {
        Role::Leader => scene(driver, group, status).next().1,
        _ => BTreeMap::new(),
    }
}

/// The members as this leader sees them, and who is invited.
fn scene(driver: &Driver, group: &Group, status: &Status) -> Scene {
    let (invited, drains, level) = {
        let state = driver.state();
        let meta = state.meta();
        let invited = meta.invited.iter().map(|(id, i)| (*id, i.replaces));
        (invited.collect(), meta.drains.clone(), meta.feature_level)
    };
    let (ways, lost_after) = (group.ways(), group.timing().node_lost_after());
    let there = |(id, member): &(&NodeId, &Member)| {
        let heard = member.heard.is_some_and(|at| at.elapsed() <= lost_after);
        member.voter && (heard || **id == status.node_id)
    };
    let voters: Vec<_> = status.members.iter().filter(there).collect();
    let unfit = |id: NodeId, member: &Member| {
        if drains.contains_key(&id) {
            return Some("it is drained".to_owned());
        }
        if let Err(error) = group.fits(id) {
            return Some(error.to_string());
        }
        if member.supported_feature_level < Some(level) {
            return Some(format!(
                "it has not said yet that it supports feature level {level}"
            ));
        }
        // Whoever votes may have to lead, and then to be reached by all.
        let apart =
            |other: &NodeId| !ways.contains_key(&(*other, id)) || !ways.contains_key(&(id, *other));
        let (other, _) = voters.iter().find(|(other, _)| apart(other))?;
        Some(format!(
            "it and node {other} have not reached each other yet: see that both get through to where the other listens for nodes"
        ))
    };
    let seen = |(id, member): (&NodeId, &Member)| {
        let seen = Seen {
            region: member.node.region.clone(),
            voter: member.voter,
            unfit: match member.voter {
                true => None,
                false => unfit(*id, member),
            },
        };
        (*id, seen)
    };
    Scene {
        members: status.members.iter().map(seen).collect(),
        invited,
    }
}
