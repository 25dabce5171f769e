//! Counts the round trips that Raft needs to commit, to transfer leadership and to fail over.
//!
//! The simulated clock stands still while a node computes, so a slow machine changes no result.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use meridian_core::command::Command;
use meridian_raft::RaftGroup;

use super::*;

/// The round trip between any two nodes, before jitter.
const ROUND_TRIP: Duration = Duration::from_millis(200);

impl ThreeRegionCluster {
    /// Starts a cluster in which eu leads, and all nodes are equally far apart.
    async fn start_equidistant() -> Self {
        let cluster = Self::start_led_by_eu().await;
        let way = ROUND_TRIP / 2;
        for (a, b) in [(EU, US), (US, AP), (EU, AP)] {
            cluster.net.set_delay(a.0, b.0, way, way.mul_f64(1.02));
        }

        // The nodes measure the new distance meanwhile.
        cluster.assert_stable_for(15).await;
        cluster
    }

    fn group(&self, at: RegionNode) -> &RaftGroup {
        self.node(at).group().unwrap()
    }

    /// Writes through a node, and returns the log index once that node has applied it.
    async fn write_at(&self, at: RegionNode) -> u64 {
        let driver = self.node(at).driver().unwrap();
        driver.write_as_node(Command::Tick).await.unwrap().index
    }

    async fn wait_applied(&self, nodes: &[RegionNode], index: u64) {
        for at in nodes {
            let applied = timeout(Duration::from_secs(30), self.group(*at).wait_applied(index));
            applied.await.unwrap().unwrap();
        }
    }

    /// Waits until these nodes are at the same log index, and asserts that their states are equal.
    async fn assert_converged(&self, nodes: &[RegionNode]) {
        let read_states =
            || BTreeSet::from_iter(nodes.iter().map(|at| self.group(*at).state_hash()));
        let is_level = async || {
            let indexes = BTreeSet::from_iter(read_states().into_iter().map(|(index, _)| index));
            indexes.len() == 1
        };

        self.wait_until("the nodes are level", 30, is_level).await;
        assert_eq!(read_states().len(), 1, "{:?}", read_states());
    }
}

fn count_round_trips(since: Instant) -> f64 {
    let trips = since.elapsed().div_duration_f64(ROUND_TRIP);
    println!("{trips:.2} round trips");
    trips
}

#[tokio::test(start_paused = true)]
async fn commits_take_one_round_trip_and_are_pipelined() {
    let cluster = ThreeRegionCluster::start_equidistant().await;
    let leader = cluster.leader();
    let members = cluster.group(EU).status().members;
    for (_, id) in [US, AP] {
        let measured = members[&id].round_trip;
        assert!(measured >= Some(ROUND_TRIP), "node {id}: {measured:?}");
        assert!(!members[&id].too_far, "node {id}: {measured:?}");
    }

    for _ in 0..5 {
        let began = Instant::now();
        cluster.write_at(EU).await;
        assert!(count_round_trips(began) < 1.25);
    }

    // These fill ten append requests, which would take ten round trips one after the other.
    let driver = cluster.node(EU).driver().unwrap();
    let began = Instant::now();
    let writes = (0..3_000).map(|_| driver.propose_as_leader(Command::Tick));
    try_join_all(writes).await.unwrap();
    assert!(count_round_trips(began) < 2.0);
    assert_eq!(cluster.leader(), leader, "heartbeats got through");
}

#[tokio::test(start_paused = true)]
async fn a_transfer_of_leadership_takes_few_round_trips() {
    let cluster = ThreeRegionCluster::start_equidistant().await;

    let began = Instant::now();
    cluster.group(EU).transfer_leader(US.1).await.unwrap();
    let index = cluster.write_at(US).await;
    assert!(count_round_trips(began) < 4.5);

    // A follower whose vote arrived after the win must also skip log matching over the network.
    cluster.wait_applied(&[EU, AP], index).await;
    assert!(count_round_trips(began) < 5.0);
    cluster.assert_converged(&[EU, US, AP]).await;
}

#[tokio::test(start_paused = true)]
async fn writes_resume_within_the_failover_bound() {
    let mut cluster = ThreeRegionCluster::start_equidistant().await;
    let bound = cluster.group(EU).timing().failover_bound();
    let acknowledged = cluster.write_at(EU).await;

    cluster.machine(EU.1).kill();
    let died_at = Instant::now();
    let index = cluster.write_at(US).await;
    assert!(count_round_trips(died_at) < bound.div_duration_f64(ROUND_TRIP));

    assert!(index > acknowledged);
    cluster.assert_converged(&[US, AP]).await;
}
