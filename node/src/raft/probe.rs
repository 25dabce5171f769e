//! Pings every member, measures the way to it, and reports members that do not answer or are too far away.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::sync::watch;

use super::peers::{Peers, PingError};
use super::status::{RaftMember, RaftRole, RaftStatus};
use super::timing::Timing;
use super::types::NodeId;

/// Pause between two rounds of pings.
const PING_EVERY: Duration = Duration::from_secs(5);
/// Shortest time to wait for an answer.
const PING_FLOOR: Duration = Duration::from_secs(1);
/// Failed pings in a row before the log reports a member. One alone is usual while a cluster starts.
const FAILURES_REPORTED: u32 = 2;

/// A member that did not answer the last ping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreached {
    /// The address that was dialled.
    pub address: String,
    /// The cause.
    pub error: PingError,
}

/// Keeps connections to all members open, so that an election does not first have to make them. Ends with the group.
pub(super) async fn probe_members(
    peers: Peers,
    mut status: watch::Receiver<RaftStatus>,
    timing: Timing,
) {
    let patience = timing.election_max().max(PING_FLOOR);
    let (mut failures, mut far) = (BTreeMap::new(), BTreeSet::new());
    loop {
        let (own, members) = {
            let status = status.borrow_and_update();
            (status.node_id, status.members.clone())
        };
        let others = || members.iter().filter(|(id, _)| **id != own);
        let pings = others().map(|(id, member)| peers.ping(*id, &member.node, patience));
        let answers = futures::future::join_all(pings).await;
        for ((&id, member), answer) in others().zip(answers) {
            let unreached = answer.err().map(|error| Unreached {
                address: peers.address(id, &member.node),
                error,
            });
            report(id, unreached.as_ref(), &mut failures);
            peers.set_unreached(id, unreached);
        }
        let max = timing.round_trip_max();
        for (id, _) in others().filter(|(_, member)| member.voter) {
            let Some(measured) = peers.round_trip(*id) else {
                continue;
            };
            if measured <= max {
                if far.remove(id) {
                    tracing::info!(node = id, ?measured, ?max, "a voter is near enough again");
                }
            } else if far.insert(*id) {
                tracing::warn!(
                    node = id,
                    ?measured,
                    ?max,
                    "a voter is further away than the times in force allow, so leaders are lost without need: place it closer, or give every node a greater round-trip-ms"
                );
            }
        }
        let changed = status
            .wait_for(|status| status.role == RaftRole::Stopped || !alike(&status.members, &members));
        match tokio::time::timeout(PING_EVERY, changed).await {
            Ok(Ok(status)) if status.role != RaftRole::Stopped => {}
            Ok(_) => return,
            Err(_) => {}
        }
    }
}

/// Logs that a member stopped answering, or answers again. `failures` counts its failed pings in a row.
fn report(id: NodeId, unreached: Option<&Unreached>, failures: &mut BTreeMap<NodeId, u32>) {
    let Some(Unreached { address, error }) = unreached else {
        if failures.remove(&id) >= Some(FAILURES_REPORTED) {
            tracing::info!(node = id, "a member answers again");
        }
        return;
    };
    let count = failures.entry(id).or_default();
    *count = count.saturating_add(1);
    if *count == FAILURES_REPORTED {
        tracing::warn!(node = id, address, %error, "a member does not answer");
    }
}

/// Whether the same nodes are reached at the same addresses.
fn alike(one: &BTreeMap<NodeId, RaftMember>, other: &BTreeMap<NodeId, RaftMember>) -> bool {
    one.len() == other.len()
        && one
            .iter()
            .all(|(id, member)| other.get(id).is_some_and(|m| m.node == member.node))
}
