//! Nodes that are invited, come in, and are drained, as operators and the nodes themselves ask for it.

use std::collections::BTreeSet;

use meridian_proto::livechat::v1::drain_nodes_request::What;
use meridian_proto::livechat::v1::*;
use meridian_proto::peer::v1 as peer;
use meridian_routing::command::Command;
use meridian_routing::ids::NodeId;
use meridian_routing::nodes::Invitation as Terms;
use tonic::{Request, Status};

use super::members::{self, reached};
use super::status::{conflict, failed, invalid, not_found, rejected};
use super::{digest, origin, request_key, signed, who};
use crate::access::Principal;
use crate::cluster_time::clocks::{CLOCK_OFFSET_MAX, ClockReading};
use crate::dial::PeerDialer;
use crate::driver::Driver;
use crate::raft;

/// Within which time nodes are drained where nobody says, in ms.
const DRAIN_MS: u32 = 300_000;

/// The command that an invitation asks for. Whoever asks `again`, as the answer was lost, is not told that the node votes by now.
///
/// # Errors
/// INVALID_FIELD for a node that votes already, or whose place nobody can take.
pub(super) fn invite(
    ask: &InviteNodeRequest,
    status: &raft::RaftStatus,
    again: bool,
) -> Result<Command, Status> {
    let node = ask.node_id;
    if ask.undo {
        let why = "taken back".to_owned();
        return Ok(Command::EndInvitation { node, why });
    }
    if status.is_voter(node) && !again {
        let problem = format!("node {node} has a vote; give a number that was never used");
        return Err(invalid("node_id", &problem));
    }
    let replaces = match ask.replaces_node_id {
        0 => None,
        old if again || status.is_voter(old) => Some(old),
        old => {
            let problem = format!("node {old} has no vote, so there is none to take over");
            return Err(invalid("replaces_node_id", &problem));
        }
    };
    let invitation = Terms {
        secret: digest("secret_sha256", &ask.secret_sha256)?,
        until: ask.until_ms,
        replaces,
        by: String::new(),
        at: 0,
    };
    Ok(Command::InviteNode { node, invitation })
}

/// The node that asks to be taken in.
///
/// # Errors
/// INVALID_FIELD, NOT_ALLOWED for another than was invited, CONFLICT for one that has a vote or answers elsewhere.
pub(super) fn joins(
    driver: &Driver,
    (cluster_id, dial, who): (&str, &PeerDialer, &Principal),
    ask: JoinRequest,
) -> Result<peer::handed::Node, Status> {
    if ask.cluster_id != cluster_id {
        let problem = format!(
            "is '{}', and this cluster is '{cluster_id}'; start the node with --cluster {cluster_id}",
            ask.cluster_id
        );
        return Err(invalid("cluster_id", &problem));
    }
    let member = ask.member.unwrap_or_default();
    let node = reached(dial, "member", &member)?;
    let id = member.node_id;
    who.check_node(id)?;
    let group = driver.group().map_err(|e| failed(&e))?;
    let clocks = group.agreed_time();
    let clocks = clocks.unwrap_or(ClockReading::exact(driver.wall_clock()));
    let off = clocks.offset_of(&ClockReading::exact(ask.clock_ms)).abs();
    if off > CLOCK_OFFSET_MAX {
        let problem = format!(
            "node {id}'s clock is {off} ms off the voters' clocks; set it right and have it kept by NTP"
        );
        return Err(invalid("clock_ms", &problem));
    }
    let status = group.status();
    if status.is_voter(id) {
        // A voter knows its cluster.
        return Err(conflict(format!(
            "node {id} has a vote, and whoever asks has forgotten whom it voted for: start it under a number that was never used, \
             invited by `meridian cluster invite NUMBER --replaces {id}`"
        )));
    }
    if let Some(member) = status.members.get(&id)
        && member.node.address != node.address
        && !group.ping_failures().contains_key(&id)
    {
        return Err(conflict(format!(
            "node {id} answers at {} already: stop that one, or start this one under another number",
            member.node.address
        )));
    }
    members::check_address_free(group, id, &node.address)?;
    Ok(peer::handed::Node {
        id,
        address: node.address,
        region: node.region,
    })
}

/// Empties nodes, has them take people in again, or tells how far it has come.
///
/// # Errors
/// INVALID_FIELD, NOT_FOUND, LAGGING where too few voters would be left that answer, or as for a write.
pub(super) async fn drain(
    driver: &Driver,
    request: Request<DrainNodesRequest>,
) -> Result<DrainNodesResponse, Status> {
    let (origin, who) = (origin(&request), who(&request));
    let ask = request.into_inner();
    let (id, who) = (
        request_key(&ask.request_id, &ask)?,
        signed(&who, ask.actor)?,
    );
    driver.wait_linearizable().await.map_err(|e| failed(&e))?;
    let group = driver.group().map_err(|e| failed(&e))?;
    let nodes = named(&group.status(), ask.what)?;
    let within_ms = match ask.within_ms {
        0 => DRAIN_MS,
        within => within,
    };
    let command = Command::DrainNodes {
        nodes: nodes.iter().copied().collect(),
        within_ms: (!ask.undo).then_some(within_ms),
    };
    command.validate().map_err(|reject| rejected(&reject))?;
    if !ask.undo {
        let drained: BTreeSet<_> = driver.state().meta().drains.keys().copied().collect();
        let nodes = (&nodes | &drained).into_iter().collect();
        let spare = peer::handed::Request::Spare(peer::Nodes { nodes });
        driver.change_cluster(spare).await.map_err(|e| failed(&e))?;
    }
    let log_index = match ask.dry_run {
        true => 0,
        false => {
            let written = driver.write(id, who, origin, command).await;
            written.map_err(|e| failed(&e))?.index
        }
    };
    let mut members = members::members(driver, &group.status());
    members.retain(|member| nodes.contains(&member.node_id));
    Ok(DrainNodesResponse { members, log_index })
}

/// The members that are named.
fn named(status: &raft::RaftStatus, what: Option<What>) -> Result<BTreeSet<NodeId>, Status> {
    let members = |is: &dyn Fn(NodeId, &raft::RaftMember) -> bool| -> BTreeSet<NodeId> {
        let known = status.members.iter().filter(|(id, m)| is(**id, m));
        known.map(|(id, _)| *id).collect()
    };
    let (nodes, missing) = match what {
        None => return Err(invalid("what", "is missing; name a node or a region")),
        Some(What::NodeId(id)) => (
            members(&|other, _| other == id),
            not_found("node_id", "node", &id.to_string()),
        ),
        Some(What::RegionId(region)) => (
            members(&|_, member| member.node.region == region),
            not_found("region_id", "region", &region),
        ),
    };
    match nodes.is_empty() {
        true => Err(missing),
        false => Ok(nodes),
    }
}
