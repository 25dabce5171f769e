//! Tests that no customer is forgotten. `FORGOTTEN_SEEDS=50` plays more seeds.

use meridian_sim::forgotten::check_forgotten;

#[test]
#[ignore = "slow"]
fn slow_no_customer_is_forgotten() {
    let seeds = std::env::var("FORGOTTEN_SEEDS").map_or(2, |text| text.parse().expect("a number"));

    for seed in 1..=seeds {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build();
        let dir = tempfile::tempdir().expect("a directory");
        let checking = check_forgotten(dir.path().to_owned(), seed);

        let checked = runtime.expect("a runtime").block_on(checking);
        let seen = checked.unwrap_or_else(|error| panic!("seed {seed}: {error:#}"));
        println!("seed {seed}: {seen:?}");
        assert!(seen.values().all(|seconds| *seconds > 0), "{seen:?}");
    }
}
