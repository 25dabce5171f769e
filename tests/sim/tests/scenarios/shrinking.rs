//! Tests the search for the smallest failing run.

use clap::ValueEnum as _;
use meridian_sim::batch::{BatchConfig, minimize_run};
use meridian_sim::plan::SimFault;

#[test]
fn shrinks_to_the_minimal_failing_run() {
    let config = BatchConfig::new(1.0, SimFault::value_variants().to_vec());
    // Pretend that a kill after a third of a minute causes the failure.
    let fails = |config: &BatchConfig| {
        let killed = config.faults.contains(&SimFault::Killed) && config.minutes > 0.34;
        killed.then(|| format!("{} kinds", config.faults.len()))
    };
    let (config, why) = minimize_run(config, fails).expect("it fails");
    assert_eq!(
        (config.faults, why.as_str()),
        (vec![SimFault::Killed], "1 kinds")
    );
    assert!((0.34..0.51).contains(&config.minutes), "{}", config.minutes);
    assert!(minimize_run(BatchConfig::new(0.2, vec![SimFault::Killed]), fails).is_none());
}
