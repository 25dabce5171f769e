//! Tests that a leader whose state differs from the majority's takes itself out of service.

use meridian_sim::divergence::{DivergenceLoad, check_divergence};

async fn assert_invariant_holds(load: DivergenceLoad) {
    let dir = tempfile::tempdir().expect("a directory");
    let checked = check_divergence(dir.path().to_owned(), load).await;
    checked.expect("invariant 21 holds");
}

#[tokio::test(start_paused = true)]
async fn a_diverged_leader_of_an_idle_cluster_stops_serving() {
    assert_invariant_holds(DivergenceLoad::Idle).await;
}

#[tokio::test(start_paused = true)]
async fn a_diverged_leader_of_a_busy_cluster_stops_serving() {
    assert_invariant_holds(DivergenceLoad::Busy).await;
}
