//! Tests the search itself: it must find each deliberate leak.

use std::process::Command;

use meridian_mutants::Mutant;

use crate::{SEARCH_LOCK, play_sequence};

const LEAKS: [Mutant; 3] = [
    Mutant::FollowUpCopiesNewest,
    Mutant::LinkInheritsContact,
    Mutant::StaffAddressSticks,
];
/// Maximum sequences for each leak.
const SEEDS_MAX: u64 = 300;
const TEST_NAME: &str = "mutants::slow_each_deliberate_leak_is_found";
/// Names the mutant of a child process. A process cannot return to the correct code.
const MUTANT_VARIABLE: &str = "LEAK_MUTANT";
const FOUND_PREFIX: &str = "found by seed ";

#[test]
fn slow_each_deliberate_leak_is_found() {
    let _lock = SEARCH_LOCK.lock();
    if let Ok(name) = std::env::var(MUTANT_VARIABLE) {
        return search_with_mutant(&name);
    }

    for mutant in LEAKS {
        let child = Command::new(std::env::current_exe().expect("the test program"))
            .args([TEST_NAME, "--exact", "--nocapture", "--test-threads=1"])
            .env(MUTANT_VARIABLE, format!("{mutant:?}"))
            .output()
            .expect("a child process");
        let printed = String::from_utf8_lossy(&child.stdout);
        let Some((_, found)) = printed.split_once(FOUND_PREFIX) else {
            let errors = String::from_utf8_lossy(&child.stderr);
            panic!("{mutant:?} is not found in {SEEDS_MAX} sequences: {errors}");
        };

        let found = found.lines().next().unwrap_or_default();
        println!("{mutant:?}: {FOUND_PREFIX}{found}");
        let (seed, _) = found.split_once(':').expect("a seed and a breach");
        let breaches = play_sequence(seed.parse().expect("a seed"), None).breaches;
        assert!(
            breaches.is_empty(),
            "seed {seed} also fails without {mutant:?}: {breaches:?}"
        );
    }
}

/// Prints the first breach that a mutant causes.
fn search_with_mutant(name: &str) {
    let mutant = LEAKS.into_iter().find(|leak| format!("{leak:?}") == name);
    meridian_mutants::choose(mutant.expect("a deliberate leak"));

    for seed in 1..=SEEDS_MAX {
        if let Some(breach) = play_sequence(seed, None).breaches.first() {
            return println!("{FOUND_PREFIX}{seed}: {}", breach.kind);
        }
    }
}
