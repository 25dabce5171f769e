//! Tests Raft with wide-area latency between the nodes.
//!
//! The `slow_` tests put limits on real time, so they need a quiet machine. The simulation's
//! scenarios count the round trips of commits, transfers and failovers.

use std::time::Duration;

use tokio::time::Instant;

use super::cluster::{RaftTestCluster, expect_soon, steady_timing};
use super::proxy::ProxyNetwork;
use super::{add_command, decode_number, large_command};
use crate::MemberError;
use crate::RaftRole;
use crate::RaftStatus;
use crate::Timing;
use crate::group::COMMAND_BYTES_MAX;

const ROUND_TRIP: Duration = Duration::from_millis(220);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_replicates_the_largest_command() {
    let timing = Timing::derive(ROUND_TRIP.as_millis() as u64, 500).unwrap();
    let mut cluster = RaftTestCluster::uninitialized(3, timing, None).await;
    let _network = ProxyNetwork::with_delay(&cluster, ROUND_TRIP / 2).await;
    cluster.initialize().await;
    cluster.propose(&add_command("a", 1)).await;
    let old = cluster.wait_leader().await;
    let lacking = (1..=3).find(|id| *id != old).unwrap();

    // One follower misses the entry, so that the next leader has to send it.
    cluster.kill(lacking).await;
    let start = Instant::now();
    let command = large_command("a", 1, COMMAND_BYTES_MAX);
    let (index, reply) = expect_soon("it commits", cluster.group(old).propose(command))
        .await
        .unwrap();
    println!(
        "{COMMAND_BYTES_MAX} bytes committed in {:?}",
        start.elapsed()
    );
    assert_eq!(decode_number(&reply), 2);
    let successor = (1..=3).find(|id| *id != old && *id != lacking).unwrap();
    expect_soon(
        "the successor applies it",
        cluster.group(successor).wait_applied(index),
    )
    .await
    .unwrap();

    cluster.kill(old).await;
    cluster.start(lacking).await;
    assert_eq!(cluster.wait_leader().await, successor);
    let (index, reply) = cluster.propose(&add_command("a", 1)).await;
    assert_eq!(decode_number(&reply), 3);
    cluster.assert_converged(index).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn largest_command_commits_over_a_slow_link() {
    let cluster = RaftTestCluster::uninitialized(3, steady_timing(), None).await;
    let rate = COMMAND_BYTES_MAX as u64 / 4;
    let _network = ProxyNetwork::with_bandwidth(&cluster, Duration::ZERO, rate).await;
    cluster.initialize().await;
    cluster.propose(&add_command("a", 1)).await;
    let leader = cluster.wait_leader().await;
    let term = cluster.group(leader).status().term;
    let start = Instant::now();
    let command = large_command("a", 1, COMMAND_BYTES_MAX);
    let (_, reply) = expect_soon("it commits", cluster.group(leader).propose(command))
        .await
        .unwrap();
    let took = start.elapsed();
    println!("{COMMAND_BYTES_MAX} bytes at {rate} a second committed in {took:?}");
    assert_eq!(decode_number(&reply), 2);
    assert!(
        took > Duration::from_secs(4),
        "the link is not slow: {took:?}"
    );
    let status = cluster.group(leader).status();
    assert_eq!(status.term, term, "heartbeats got through");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_a_link_whose_bytes_still_flow_causes_no_election() {
    let cluster = RaftTestCluster::uninitialized(3, steady_timing(), None).await;
    // The entry takes far longer than the timeouts allow for its size.
    let _network = ProxyNetwork::with_bandwidth(&cluster, Duration::ZERO, 64 << 10).await;
    cluster.initialize().await;
    cluster.propose(&add_command("a", 1)).await;
    let leader = cluster.wait_leader().await;
    let term = cluster.group(leader).status().term;

    let command = large_command("a", 1, 1 << 20);
    let committed = expect_soon("it commits", cluster.group(leader).propose(command)).await;
    committed.unwrap();
    assert_eq!(cluster.group(leader).status().term, term);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_reports_the_progress_of_its_snapshot() {
    let mut cluster = RaftTestCluster::new(1).await;
    for number in 0..150 {
        // Each counter has a name of 10 kB.
        let name = format!("{number:010000}");
        cluster.propose(&add_command(&name, 1)).await;
    }
    let is_purged = |status: &RaftStatus| status.purged > 0;
    cluster.wait_status(1, "the log is purged", is_purged).await;
    cluster.start(2).await;
    let _network = ProxyNetwork::with_bandwidth(&cluster, Duration::ZERO, 512 << 10).await;
    cluster
        .group(1)
        .add_learner(2, cluster.node(2))
        .await
        .unwrap();

    let download = expect_soon("a part has arrived", async {
        loop {
            match cluster.group(2).download() {
                Some(download) if download.received > 0 => return download,
                _ => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    })
    .await;
    assert_eq!(download.from, 1);

    let (index, _) = cluster.propose(&add_command("a", 1)).await;
    cluster.assert_converged(index).await;
    assert_eq!(cluster.group(2).download(), None);
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_node_too_far_away_gets_no_vote() {
    let mut cluster = RaftTestCluster::new(3).await;
    cluster.propose(&add_command("a", 1)).await;
    let leader = cluster.wait_leader().await;
    cluster.start(4).await;
    let max = cluster.group(leader).timing().round_trip_max();
    let _network = ProxyNetwork::with_delay(&cluster, max * 2 / 3).await;
    let group = cluster.group(leader).clone();
    group.add_learner(4, cluster.node(4)).await.unwrap();
    let error = expect_soon("it is measured and refused", async {
        loop {
            match group.promote(4).await {
                Err(MemberError::Lagging { .. }) => tokio::task::yield_now().await,
                Err(error) => return error,
                Ok(()) => panic!("it was given a vote"),
            }
        }
    })
    .await;
    assert!(
        matches!(error, MemberError::TooFar { id: 4, .. }),
        "{error}"
    );
    assert!(group.status().members[&4].too_far);
    assert!(!group.status().members[&4].voter);
    drop(group);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_leader_that_cannot_receive_is_replaced_in_time() {
    let cluster = RaftTestCluster::uninitialized(3, Timing::derive(5, 50).unwrap(), None).await;
    let network = ProxyNetwork::with_delay(&cluster, Duration::ZERO).await;
    cluster.initialize().await;
    cluster.propose(&add_command("a", 1)).await;
    let deaf = cluster.wait_leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != deaf).collect();
    let timing = cluster.group(deaf).timing().clone();
    let term = cluster.group(deaf).status().term;

    let start = Instant::now();
    for other in &others {
        network.cut_link(*other, deaf, true);
    }
    for other in &others {
        cluster
            .wait_status(*other, "the others follow one of themselves", |status| {
                status.term > term && status.leader.is_some_and(|leader| leader != deaf)
            })
            .await;
    }
    let took = start.elapsed();
    // Its own lease runs out first, then it is quiet, then the others' fail-over begins. A second
    // for the machine, which is shared with other tests.
    let bound = timing.election_max() + timing.failover_bound() + Duration::from_secs(1);
    println!("a deaf leader was replaced after {took:?}, bound {bound:?}");
    assert!(took < bound, "{took:?}");

    for other in &others {
        network.cut_link(*other, deaf, false);
    }
    cluster
        .wait_status(deaf, "it follows", |status| {
            status.role == RaftRole::Follower && status.term > term && status.leader.is_some()
        })
        .await;
    let (index, reply) = cluster.propose(&add_command("a", 1)).await;
    assert_eq!(decode_number(&reply), 2);
    cluster.assert_converged(index).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_cannot_send_causes_no_election() {
    let cluster = RaftTestCluster::uninitialized(3, steady_timing(), None).await;
    let network = ProxyNetwork::with_delay(&cluster, Duration::ZERO).await;
    cluster.initialize().await;
    cluster.propose(&add_command("a", 1)).await;
    let leader = cluster.wait_leader().await;
    let mute = (1..=3).find(|id| *id != leader).unwrap();
    let term = cluster.group(leader).status().term;
    // The lease and the longest random wait take two election timeouts.
    let campaigns = cluster.group(leader).timing().election_max() * 3;

    for other in (1..=3).filter(|id| *id != mute) {
        network.cut_link(mute, other, true);
    }
    let mut watch = cluster.group(leader).watch_status();
    let disturbed = watch.wait_for(|status| status.term > term || status.role != RaftRole::Leader);
    let waited = tokio::time::timeout(campaigns, disturbed).await.is_err();
    assert!(waited, "the leader was disturbed");
    cluster
        .group(leader)
        .propose(add_command("a", 1))
        .await
        .unwrap();

    for other in (1..=3).filter(|id| *id != mute) {
        network.cut_link(mute, other, false);
    }
    let (index, reply) = cluster.propose(&add_command("a", 1)).await;
    assert_eq!(decode_number(&reply), 3);
    cluster.assert_converged(index).await;
    let status = cluster.group(leader).status();
    assert_eq!((status.role, status.term), (RaftRole::Leader, term));
    cluster.shutdown().await;
}
