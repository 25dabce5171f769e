//! Members as operators name them and are told of them, and the founding of a cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_proto::livechat::v1::*;
use meridian_routing::ids::NodeId;
use meridian_tls::address::parse_address;
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Status};

use super::status::{Reason, conflict, failed, invalid, plain};
use crate::convert::view;
use crate::dial::PeerDialer;
use crate::driver::{WriteError, Driver};
use crate::replica;
use crate::raft::{self, RaftGroup, MemberError, RaftNode};

/// Longest wait for a leader, whatever the caller says.
const LED_WITHIN_MAX: Duration = Duration::from_secs(60);

/// Forms a new cluster, or finds it formed, and waits until it has a leader. Waits as long as the caller does, or for the time of
/// a failover if the caller sets no deadline. Changes nothing until every member answers, so that a wrong address can be
/// corrected.
///
/// # Errors
/// INVALID_FIELD, STARTING if a member does not answer, CONFLICT if this node or another member belongs to another
/// cluster.
pub(super) async fn found(
    driver: &Driver,
    (cluster_id, dial): (&str, &PeerDialer),
    request: Request<InitializeClusterRequest>,
) -> Result<InitializeClusterResponse, Status> {
    let group = driver.group().map_err(|e| failed(&e))?;
    // A quarter is left for the way there and back.
    let patience = patience(&request).map(|patience| (patience * 3 / 4).min(LED_WITHIN_MAX));
    let until = Instant::now() + patience.unwrap_or(group.timing().failover_bound());
    let voters = founders(dial, request.into_inner().members, driver.node_id())?;
    // By what is asked for, so that asking several nodes, or again, founds one cluster and not two.
    let place = |(id, node): (&NodeId, &RaftNode)| {
        let place = format!("{} {}", node.address, node.region);
        (id.to_be_bytes().to_vec(), place.into_bytes())
    };
    let mut marks: Vec<_> = voters.iter().map(place).collect();
    marks.push((Vec::new(), cluster_id.as_bytes().to_vec()));
    let founded = format!("{:016x}", replica::hash_records(&marks));
    let mut status = group.watch_status();
    let initialized = async {
        if group.status().members.is_empty() {
            group.wait_initial_voters(&voters, until).await?;
        }
        group.initialize(voters.clone(), &founded).await
    };
    match initialized.await {
        Ok(()) => {}
        Err(error @ MemberError::InitialVoterUnreachable(_)) => {
            return Err(plain(Reason::Starting, error.to_string()));
        }
        Err(MemberError::Rejected(why)) => {
            // Asked again after a lost answer, or another founder was asked, whose word may still be on its way.
            let joined = status.wait_for(|status| !status.members.is_empty());
            let known = match timeout_at(until, joined).await {
                Ok(Ok(status)) => places(&status),
                _ => BTreeMap::new(),
            };
            if known.is_empty() {
                return Err(conflict(format!(
                    "{why}: `meridian cluster invite` brings this node into it"
                )));
            }
            if known != voters && group.status().last_log == 0 {
                return Err(conflict(
                    "this node waits for a cluster of other members that never had a leader; to form another, start it on an empty data directory",
                ));
            }
            if known != voters {
                return Err(conflict(
                    "this node belongs to a cluster already; use add-learner to extend it",
                ));
            }
        }
        Err(other) => return Err(failed(&WriteError::Internal(other.to_string()))),
    }
    // The first entry tells who the members are, and the second is the leader's: with it here, a majority follows, and whatever
    // this node is asked next, it knows of both.
    let led = status.wait_for(|status| status.applied > 0 && status.leader_node().is_some());
    let leader = match timeout_at(until, led).await {
        Ok(Ok(status)) => status.leader,
        _ => None,
    };
    if leader.is_some() {
        // This node takes agents a moment later; whoever asks next need not be told that it does not yet.
        let mut ready = driver.readiness();
        let _ = timeout_at(until, ready.wait_for(|ready| *ready)).await;
    }
    Ok(InitializeClusterResponse {
        leader_id: leader.unwrap_or(0),
    })
}

/// The voters of a new cluster, `this` node among them.
fn founders(
    dial: &PeerDialer,
    members: Vec<Member>,
    this: NodeId,
) -> Result<BTreeMap<NodeId, RaftNode>, Status> {
    if !(1..=9).contains(&members.len()) {
        let problem = format!("{} members; give 1 to 9", members.len());
        return Err(invalid("members", &problem));
    }
    let mut voters = BTreeMap::new();
    for (i, member) in members.iter().enumerate() {
        let node = reached(dial, &format!("members[{i}]"), member)?;
        if voters.insert(member.node_id, node).is_some() {
            return Err(invalid(&format!("members[{i}].node_id"), "is named twice"));
        }
    }
    if !voters.contains_key(&this) {
        let problem = format!("node {this} itself is not among them");
        return Err(invalid("members", &problem));
    }
    Ok(voters)
}

/// The members without the mark of their founding, as an operator names them.
fn places(status: &raft::RaftStatus) -> BTreeMap<NodeId, RaftNode> {
    let place = |(id, member): (&NodeId, &raft::RaftMember)| {
        let mut node = member.node.clone();
        node.cluster_uuid.clear();
        (*id, node)
    };
    status.members.iter().map(place).collect()
}

/// How long the caller waits for an answer, where it says so: as gRPC writes it, a number and a unit.
fn patience<T>(request: &Request<T>) -> Option<Duration> {
    let text = request.metadata().get("grpc-timeout")?.to_str().ok()?;
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u32 = number.parse().ok()?;
    let unit = match unit {
        "H" => Duration::from_secs(3_600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    Some(unit * number)
}

/// The members as a node knows them.
pub(super) fn members(driver: &Driver, status: &raft::RaftStatus) -> Vec<Member> {
    let state = driver.state();
    let member = |(id, m): (&u64, &raft::RaftMember)| Member {
        node_id: *id,
        region_id: m.node.region.clone(),
        peer_address: m.node.address.clone(),
        voter: m.voter,
        leader: status.leader == Some(*id),
        matched_index: m.matched.unwrap_or(0),
        agents: state.sessions_of(*id).count() as u32,
        drain: state.meta().drains.get(id).map(view::drain),
    };
    status.members.iter().map(member).collect()
}

/// Rejects the address of another member that answers. One that does not may have been lost with its disk, and its machine
/// comes back under a new number.
///
/// # Errors
/// INVALID_FIELD.
pub(super) fn check_address_free(group: &RaftGroup, id: NodeId, address: &str) -> Result<(), Status> {
    let (status, unreached) = (group.status(), group.ping_failures());
    let mut others = status
        .members
        .iter()
        .filter(|(other, _)| **other != id && !unreached.contains_key(other));
    match others.find(|(_, member)| member.node.address == address) {
        Some((other, _)) => Err(invalid(
            "member.peer_address",
            &format!("is that of node {other}"),
        )),
        None => Ok(()),
    }
}

/// A member as it is asked for, if it can be reached without others listening in.
///
/// # Errors
/// INVALID_FIELD.
pub(super) fn reached(dial: &PeerDialer, field: &str, member: &Member) -> Result<RaftNode, Status> {
    let node = node(field, member)?;
    if dial.is_secure(member.node_id, &node.address) {
        return Ok(node);
    }
    Err(invalid(
        &format!("{field}.peer_address"),
        "is on another machine, and this node has no TLS: start all nodes with --cert, --key and --ca (meridian certs makes them)",
    ))
}

/// A member's address as peers dial it.
fn node(field: &str, member: &Member) -> Result<RaftNode, Status> {
    if member.node_id == 0 {
        return Err(invalid(
            &format!("{field}.node_id"),
            "is 0; give a number from 1, never used before in this cluster",
        ));
    }
    let address = parse_address(&member.peer_address)
        .map_err(|problem| invalid(&format!("{field}.peer_address"), &problem))?;
    if member.region_id.is_empty() || member.region_id.len() > 64 {
        return Err(invalid(
            &format!("{field}.region_id"),
            "is no region; give 1 to 64 bytes",
        ));
    }
    Ok(RaftNode {
        address,
        region: member.region_id.clone(),
        cluster_uuid: String::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_says_how_long_it_waits() {
        let said = |text: &'static str| {
            let mut request = Request::new(());
            let text = text.parse().expect("a header");
            request.metadata_mut().insert("grpc-timeout", text);
            patience(&request)
        };
        assert_eq!(patience(&Request::new(())), None);
        assert_eq!(said("700000u"), Some(Duration::from_millis(700)));
        assert_eq!(
            said("99999999H"),
            Some(Duration::from_secs(359_999_996_400))
        );
        for wrong in ["", "5", "m", "5x", "-5m"] {
            assert_eq!(said(wrong), None, "{wrong}");
        }
        // As the library that our clients use writes it.
        let mut request = Request::new(());
        request.set_timeout(Duration::from_secs(30));
        assert_eq!(patience(&request), Some(Duration::from_secs(30)));
    }
}
