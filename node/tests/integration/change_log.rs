//! Tests that the default log tells the story of an incident.

use std::time::Instant;

use meridian_local_cluster::Signal;

use crate::cluster::world::{apply_anna_config, leader_index};
use crate::cluster::{Process, start_cluster, start_steady_cluster, wait_until};

/// Waits for a line with `text` after the first `skip` bytes of a node's log, and returns it.
async fn wait_line(node: &Process, skip: usize, text: &str) -> String {
    wait_until(text, async || node.log()[skip..].contains(text)).await;
    let log = node.log();
    let line = log[skip..].lines().find(|line| line.contains(text));
    line.expect("the line").to_owned()
}

fn read_number(line: &str, field: &str) -> u128 {
    let value = line.split(' ').find_map(|word| word.strip_prefix(field));
    value.and_then(|value| value.parse().ok()).expect(line)
}

#[tokio::test]
async fn a_lost_majority_is_logged_once_with_its_duration() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_cluster(dir.path()).await;
    apply_anna_config(&nodes).await;
    let leads = leader_index(&nodes).await;
    let reader = nodes.remove((leads + 1) % 3);
    wait_line(&reader, 0, "new membership voters=[1, 2, 3]").await;
    wait_line(&reader, 0, "new leader").await;
    // Scripts wait for these words, and read the node's addresses from their line.
    assert_eq!(reader.log().matches("node started").count(), 1);

    nodes.iter_mut().for_each(Process::kill);
    let killed_at = Instant::now();
    wait_line(&reader, 0, "leader lost; writes stopped").await;
    wait_line(&reader, 0, "this node is not ready").await;

    let skip = reader.log().len();
    let down_ms = killed_at.elapsed().as_millis();
    nodes[0].restart();
    let resumed = wait_line(&reader, skip, "writes resumed").await;
    assert!(read_number(&resumed, "stopped_ms=") >= down_ms, "{resumed}");
    wait_line(&reader, skip, "this node is ready").await;

    // A busy machine may cause further stops, but each must end before the next begins.
    let log = reader.log();
    let count = |text: &str| log.matches(text).count();
    assert!(
        count("writes stopped") <= count("writes resumed") + 1,
        "{log}"
    );
    assert!(
        count("node is not ready") <= count("node is ready"),
        "{log}"
    );
}

#[tokio::test]
async fn a_leader_that_stops_is_logged_as_a_transfer() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    for node in &nodes {
        wait_line(node, 0, "this node is ready").await;
        wait_line(node, 0, "new leader").await;
    }

    let leads = leader_index(&nodes).await;
    let old = nodes.remove(leads);
    old.signal(Signal::TERM);
    wait_line(&old, 0, "not ready cause=\"this node is shutting down\"").await;
    wait_until("another node leads", async || {
        nodes[0].wait_status().await.leader_id != old.id
    })
    .await;

    let new = &nodes[leader_index(&nodes).await];
    let line = wait_line(new, 0, &format!("node {} transferred leadership", old.id)).await;
    assert_eq!(read_number(&line, "leader="), u128::from(new.id));
    wait_line(new, 0, "writes resumed").await;
}
