//! Tests the moments that random runs rarely hit.

use meridian_sim::late_copy::check_late_copy;
use meridian_sim::old_stamp::check_old_stamp;
use meridian_sim::snapshot_crash::check_snapshot_crashes;

use super::*;

#[tokio::test(start_paused = true)]
async fn an_old_stamp_moves_no_time_backwards() {
    let dir = tempfile::tempdir().expect("a directory");
    let checked = check_old_stamp(dir.path().to_owned()).await;
    checked.expect("time only advances");
}

#[tokio::test(start_paused = true)]
async fn a_node_survives_a_crash_at_each_step_of_installing_a_snapshot() {
    let dir = tempfile::tempdir().expect("a directory");
    let checked = check_snapshot_crashes(dir.path().to_owned()).await;
    checked.expect("a snapshot takes effect as a whole");
}

#[tokio::test(start_paused = true)]
async fn a_late_copy_of_a_rejected_request_does_not_act() {
    let dir = tempfile::tempdir().expect("a directory");
    let checked = check_late_copy(dir.path().to_owned()).await;
    checked.expect("a final rejection is final");
}

/// Votes arrive faster than the disk stores them, so Raft never gets to look for a stop.
#[tokio::test(start_paused = true)]
async fn a_node_stops_while_votes_pile_up_before_its_disk() {
    let mut cluster = ThreeRegionCluster::start_idle(sim_settings(), Duration::ZERO).await;
    cluster.wait_ready().await;
    let (_, slowest) = cluster.leader().expect("one leads");
    let [slow, fast] = [slowest % 3 + 1, (slowest + 1) % 3 + 1];

    // The slow node misses the entry that reports its loss, and so cannot win an election.
    cluster.machine(slow).kill();
    sleep(Duration::from_secs(10)).await;
    cluster.machine(slowest).kill();

    // The fast node campaigns for ever, because no other stores a vote in time.
    for (id, ms) in [(slow, 700), (slowest, 3_000)] {
        let node = cluster.machine(id);
        node.start().await.expect("it starts");
        node.set_extra_fsync_latency(Duration::from_millis(ms));
    }
    sleep(Duration::from_secs(60)).await;
    assert_eq!(cluster.machine(fast).leader_term(), None);

    cluster.machine(slowest).stop().await.expect("it stops");
}
