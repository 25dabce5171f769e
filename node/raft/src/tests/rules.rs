//! Tests switching between builds whose rules count differently.

use meridian_storage::RocksStorage;

use super::cluster::{RaftTestCluster, expect_soon};
use super::{add_command, decode_number};
use crate::backup::{OfflineStore, RestoreError};
use crate::{NodeId, ProposeError, RaftGroup, RulesError, RulesId, StartError};

const OLD: RulesId = RulesId(0);
const NEW: RulesId = RulesId(1);

/// Adds 1 to a counter, or 2 under the new rules. Returns the log index and the sum.
async fn count(cluster: &RaftTestCluster) -> (u64, u64) {
    let (index, reply) = cluster.propose(&add_command("a", 1)).await;
    (index, decode_number(&reply))
}

async fn restart(cluster: &mut RaftTestCluster, id: NodeId, rules: RulesId) {
    if cluster.running.contains_key(&id) {
        cluster.kill(id).await;
    }
    cluster.rules = rules;
    cluster.start(id).await;
}

/// Returns the reason why a stopped node refuses to start under the new rules.
async fn expect_refusal(cluster: &mut RaftTestCluster, id: NodeId) -> RulesError {
    cluster.rules = NEW;
    match RaftGroup::start(cluster.config(id), cluster.create_counter()).await {
        Err(StartError::Rules(error)) => error,
        other => panic!("no refusal: {:?}", other.err()),
    }
}

/// Commits a barrier, and waits until the running nodes have flushed it.
async fn close_log(cluster: &RaftTestCluster, next: RulesId) {
    let leader = cluster.wait_leader().await;
    let index = cluster.group(leader).close_log(next).await.unwrap();
    cluster.assert_converged(index).await;
}

async fn wait_open(cluster: &RaftTestCluster, rules: RulesId) {
    for node in cluster.running.values() {
        let mut gate = node.group.watch_gate();
        let opened = gate.wait_for(|gate| gate.is_open_under(rules));
        expect_soon("the log opens", opened).await.unwrap();
    }
}

#[tokio::test]
async fn nodes_switch_at_the_barrier_and_a_late_one_catches_up_first() {
    let mut cluster = RaftTestCluster::new(3).await;
    let (index, _) = count(&cluster).await;
    cluster.assert_converged(index).await;
    let leader = cluster.wait_leader().await;
    let late = leader % 3 + 1;
    cluster.group(late).flush_state().await.unwrap();
    cluster.kill(late).await;
    count(&cluster).await;

    close_log(&cluster, NEW).await;
    let refused = cluster.group(leader).propose(add_command("a", 1)).await;
    assert_eq!(refused, Err(ProposeError::Closed));
    for id in (1..=3).filter(|id| *id != late) {
        restart(&mut cluster, id, NEW).await;
    }
    wait_open(&cluster, NEW).await;
    assert_eq!(count(&cluster).await.1, 4);

    let refusal = expect_refusal(&mut cluster, late).await;
    assert!(matches!(refusal, RulesError::NoBarrier { .. }), "{refusal}");
    restart(&mut cluster, late, OLD).await;
    let reason = expect_soon("the old build stops", cluster.group(late).wait_stopped()).await;
    assert!(reason.starts_with(&format!("the log continues under rules {NEW}")));

    restart(&mut cluster, late, NEW).await;
    let (index, sum) = count(&cluster).await;
    assert_eq!(sum, 6);
    cluster.assert_converged(index).await;
    cluster.shutdown().await;
}

#[tokio::test]
async fn naming_the_old_rules_cancels_an_upgrade() {
    let cluster = RaftTestCluster::new(3).await;
    count(&cluster).await;
    close_log(&cluster, NEW).await;

    let leader = cluster.wait_leader().await;
    cluster.group(leader).close_log(OLD).await.unwrap();
    wait_open(&cluster, OLD).await;
    assert_eq!(count(&cluster).await.1, 2);
    cluster.shutdown().await;
}

#[tokio::test]
async fn the_only_voter_switches_by_itself_after_a_clean_stop() {
    let mut cluster = RaftTestCluster::new(1).await;
    count(&cluster).await;
    cluster.kill(1).await;

    // The command is in the log, but not in the state on disk.
    let refusal = expect_refusal(&mut cluster, 1).await;
    assert!(matches!(refusal, RulesError::Unapplied { .. }), "{refusal}");
    let offline = OfflineStore::open(&RocksStorage, &cluster.config(1).data_dir).unwrap();
    let recovered = offline.visit_unapplied(NEW, &mut |_, _| panic!("applied"));
    assert!(matches!(recovered, Err(RestoreError::Rules(_))));
    drop(offline);

    restart(&mut cluster, 1, OLD).await;
    assert_eq!(count(&cluster).await.1, 2);
    cluster.group(1).shutdown().await;
    restart(&mut cluster, 1, NEW).await;
    wait_open(&cluster, NEW).await;
    assert_eq!(count(&cluster).await.1, 4);
    cluster.shutdown().await;
}
