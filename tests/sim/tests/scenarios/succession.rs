//! Tests that the old majority stops serving after a recovery on another node.

use meridian_sim::succession::check_succession;

#[tokio::test(start_paused = true)]
async fn a_recovered_cluster_has_no_living_twin() {
    let dir = tempfile::tempdir().expect("a directory");
    let checked = check_succession(dir.path().to_owned()).await;
    checked.expect("invariant 29 holds");
}
