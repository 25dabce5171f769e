//! Tests that nodes remember the removal of a member, and reject only such nodes.

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_local_cluster::PATIENCE;
use meridian_storage::RocksStorage;

use super::add_command;
use super::cluster::{RaftTestCluster, expect_soon, steady_timing};
use crate::backup::{RestoreEdits, SeedNode, StateFilter, restore_backup};
use crate::peers::Peers;
use crate::{DirectConnector, MemberError, NodeId, PingError, RaftGroup, RaftStatus};

/// Pings node `to` in the name of node `from`.
async fn ping_as(cluster: &RaftTestCluster, from: NodeId, to: NodeId) -> Result<(), PingError> {
    let peers = Peers::new("test", 1, from, Arc::new(DirectConnector), steady_timing()).unwrap();
    peers.check_address(to, &cluster.node(to), PATIENCE).await
}

/// Starts node `id`, and adds it as a learner.
async fn add_node(cluster: &mut RaftTestCluster, id: NodeId) {
    cluster.start(id).await;
    let leader = cluster.group(find_leader(cluster).await);
    leader.add_learner(id, cluster.node(id)).await.unwrap();
}

/// Waits until a running node leads, which a new node need not know.
async fn find_leader(cluster: &RaftTestCluster) -> NodeId {
    expect_soon("a node leads", async {
        loop {
            for (id, node) in &cluster.running {
                if node.group.read_index().await.is_ok() {
                    return *id;
                }
            }
            tokio::task::yield_now().await;
        }
    })
    .await
}

#[tokio::test]
async fn a_removal_outlasts_a_restart_and_travels_in_snapshots() {
    let mut cluster = RaftTestCluster::new(1).await;
    add_node(&mut cluster, 2).await;
    cluster.kill(2).await;
    assert_eq!(ping_as(&cluster, 2, 1).await, Ok(()));
    cluster.group(1).remove_member(2).await.unwrap();
    assert_eq!(ping_as(&cluster, 2, 1).await, Err(PingError::Removed));

    // Only a snapshot can tell a new node once the log has lost the removal.
    let (removal, _) = cluster.propose(&add_command("a", 1)).await;
    for _ in 0..130 {
        cluster.propose(&add_command("a", 1)).await;
    }
    let is_purged = |status: &RaftStatus| status.purged > removal;
    cluster.wait_status(1, "the log is purged", is_purged).await;
    add_node(&mut cluster, 3).await;
    let (index, _) = cluster.propose(&add_command("a", 1)).await;
    cluster.assert_converged(index).await;
    assert_eq!(ping_as(&cluster, 2, 3).await, Err(PingError::Removed));

    for id in [1, 3] {
        cluster.kill(id).await;
        cluster.start(id).await;
        assert_eq!(ping_as(&cluster, 2, id).await, Err(PingError::Removed));
        assert_eq!(ping_as(&cluster, 9, id).await, Ok(()));
    }

    cluster.propose(&add_command("a", 1)).await;
    let again = cluster.group(1).add_learner(2, cluster.node(2)).await;
    assert_eq!(again, Err(MemberError::Removed { id: 2 }));
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_node_that_was_down_while_two_members_were_replaced_catches_up() {
    let mut cluster = RaftTestCluster::new(3).await;
    let (index, _) = cluster.propose(&add_command("a", 1)).await;
    cluster.assert_converged(index).await;
    let first = cluster.wait_leader().await;
    let absent = first % 3 + 1;
    let second = absent % 3 + 1;
    cluster.kill(absent).await;

    // The leader goes last, so its successor is elected while the others reject it.
    for (old, new) in [(second, 4), (first, 5)] {
        add_node(&mut cluster, new).await;
        let leader = cluster.group(find_leader(&cluster).await);
        let promoted = BTreeSet::from([new]);
        expect_soon("the learner replaces the voter", async {
            while leader.promote_voters(&promoted, Some(old)).await.is_err() {
                tokio::task::yield_now().await;
            }
        })
        .await;
    }
    cluster
        .wait_status(4, "a new node leads", |status| status.leader > Some(3))
        .await;
    cluster.kill(first).await;
    cluster.kill(second).await;

    cluster.start(absent).await;
    let (index, _) = cluster.propose(&add_command("a", 1)).await;
    cluster.assert_converged(index).await;
    for old in [first, second] {
        assert_eq!(
            ping_as(&cluster, old, absent).await,
            Err(PingError::Removed)
        );
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_restore_keeps_the_removals_except_that_of_its_first_node() {
    let mut cluster = RaftTestCluster::new(1).await;
    for id in [2, 3] {
        add_node(&mut cluster, id).await;
        cluster.group(1).remove_member(id).await.unwrap();
    }
    let secrets = StateFilter {
        filter: |key, value| Some((key.to_vec(), value.to_vec())),
        hash: |_, _| 0,
    };
    let backup = cluster.group(1).write_backup(None, secrets, 0).await;

    let dir = tempfile::tempdir().unwrap();
    let seed = SeedNode {
        cluster_id: "test".to_owned(),
        node_id: 2,
        node: cluster.node(2),
    };
    let edits = RestoreEdits {
        state: None,
        history: Default::default(),
        removed_nodes: &[],
        keep_row: &|_| true,
        archive_folder: dir.path(),
        keep_bundle: &|_| true,
    };
    let mut config = cluster.config(2);
    config.data_dir = dir.path().join("restored");
    restore_backup(
        &RocksStorage,
        &backup.unwrap(),
        &config.data_dir,
        &seed,
        &edits,
    )
    .unwrap();

    let restored = RaftGroup::start(config, cluster.create_counter()).await;
    let restored = restored.unwrap();
    let is_removed = [1, 2, 3].map(|id| restored.state_reader().is_removed(id));
    assert_eq!(is_removed, [false, false, true]);
    restored.shutdown().await;
    cluster.shutdown().await;
}
