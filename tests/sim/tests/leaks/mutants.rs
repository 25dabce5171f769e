//! Tests the search itself: it must find each deliberate leak.

use std::process::Command;

use meridian_mutants::Mutant;

use crate::{SEARCH_LOCK, play_sequence};

/// Each mutant, with the seed to try first and a part of the breach that it stands for. A side
/// effect must not count. The seed only saves time: if a change spoils it, the search goes on.
const LEAKS: [(Mutant, u64, &str); 5] = [
    (Mutant::FollowUpCopiesNewest, 35, "begun by FollowUp"),
    (Mutant::LinkInheritsContact, 21, "begun by Link"),
    (Mutant::StaffAddressSticks, 1, "address from the staff"),
    (Mutant::RosterIgnoresOverflow, 6, "Sue learns"),
    (Mutant::HookIgnoresMove, 4, "The open queue's hook gets"),
];
/// Maximum sequences for each leak.
const SEEDS_MAX: u64 = 300;
const TEST_NAME: &str = "mutants::slow_each_deliberate_leak_is_found";
/// Names the mutant of a child process. A process cannot return to the correct code.
const MUTANT_VARIABLE: &str = "LEAK_MUTANT";
const FOUND_PREFIX: &str = "found by seed ";

#[test]
#[ignore = "slow"]
fn slow_each_deliberate_leak_is_found() {
    let _lock = SEARCH_LOCK.lock();
    if let Ok(name) = std::env::var(MUTANT_VARIABLE) {
        return search_with_mutant(&name);
    }

    for (mutant, ..) in LEAKS {
        let child = Command::new(std::env::current_exe().expect("the test program"))
            .args([TEST_NAME, "--exact", "--nocapture", "--test-threads=1"])
            .arg("--include-ignored")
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

/// Prints the first breach of a mutant's kind.
fn search_with_mutant(name: &str) {
    let leak = LEAKS
        .into_iter()
        .find(|(mutant, ..)| format!("{mutant:?}") == name);
    let (mutant, first_seed, kind) = leak.expect("a deliberate leak");
    meridian_mutants::choose(mutant);

    for seed in (first_seed..=SEEDS_MAX).chain(1..first_seed) {
        let breaches = play_sequence(seed, None).breaches;
        if let Some(breach) = breaches.iter().find(|breach| breach.kind.contains(kind)) {
            return println!("{FOUND_PREFIX}{seed}: {}", breach.kind);
        }
    }
}
