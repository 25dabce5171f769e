//! Tests that, with a fixed leader and no faults, network distance alone determines write latency.

use super::*;

#[tokio::test(start_paused = true)]
async fn write_latency_is_forwarding_plus_replication() {
    let cluster = ThreeRegionCluster::start().await;
    cluster.pin(EU, Some("us")).await.expect("a pin");
    cluster.wait_leader_in(US, 60).await;

    // One round trip to us and one from us to eu. Fsync and jitter come on top.
    for (region, distance_ms) in [(US, 80.0), (EU, 80.0 + 80.0), (AP, 150.0 + 80.0)] {
        cluster.set_visitor_regions(&[region]);
        // The first call through a node also opens its connection to the leader.
        sleep(Duration::from_secs(3)).await;
        cluster.waits.lock().clear();
        cluster.assert_stable_for(10).await;

        let mut waits = std::mem::take(&mut *cluster.waits.lock());
        waits.sort_unstable();
        let [median, longest] =
            [waits.len() / 2, waits.len() - 1].map(|at| waits[at].as_secs_f64() * 1e3);
        assert!(
            (distance_ms..=1.1 * distance_ms).contains(&median) && longest <= 1.2 * distance_ms,
            "{region:?}: distance alone is {distance_ms} ms, but writes took {waits:?}"
        );
    }
    cluster.assert_no_chat_lost().await;
}
