//! Tests the judge itself: it must find a deliberate bug in each rule that it guards.

#![allow(clippy::disallowed_methods)] // The tests start processes; the core starts none.

use std::process::Command;

use meridian_mutants::Mutant;

use crate::week::{Temper, play_week};

/// Each mutant, with the seed to try first and a part of the breach that it stands for. A side
/// effect must not count. The seed only saves time: if a change spoils it, the search goes on.
const BUGS: [(Mutant, u64, &str); 8] = [
    (
        Mutant::TransferKeepsQueue,
        1,
        "stays in its former queue after a warm",
    ),
    (
        Mutant::HelpersTakeGivenMail,
        14,
        "Mail that a person has passed on goes to a helper",
    ),
    (Mutant::MissAlwaysExcludes, 1, "who missed her offer"),
    (Mutant::EmptyChairWorks, 2, "after a chat lost by silence"),
    (
        Mutant::BrowserBeatsWords,
        4,
        "because of her browser's language",
    ),
    (
        Mutant::LeaversTakeOver,
        4,
        "goes to somebody who is leaving",
    ),
    (Mutant::RequiredSkillDropped, 1, "lacks a required skill"),
    (
        Mutant::ExtraShiftsIgnored,
        1,
        "A visitor waits beside a free colleague",
    ),
];
/// Maximum organisations for each bug.
const SEEDS_MAX: u64 = 60;
const TEST_NAME: &str = "mutants::slow_each_deliberate_bug_is_found";
/// Names the mutant of a child process. A process cannot return to the correct code.
const MUTANT_VARIABLE: &str = "JUDGE_MUTANT";
const FOUND_PREFIX: &str = "found by seed ";

#[test]
#[ignore = "slow"]
fn slow_each_deliberate_bug_is_found() {
    if let Ok(name) = std::env::var(MUTANT_VARIABLE) {
        return search_with_mutant(&name);
    }

    for (mutant, _, kind) in BUGS {
        let child = Command::new(std::env::current_exe().expect("the test program"))
            .args([TEST_NAME, "--exact", "--nocapture", "--include-ignored"])
            .env(MUTANT_VARIABLE, format!("{mutant:?}"))
            .output()
            .expect("a child process");
        let printed = String::from_utf8_lossy(&child.stdout);
        let Some((_, found)) = printed.split_once(FOUND_PREFIX) else {
            let errors = String::from_utf8_lossy(&child.stderr);
            panic!("{mutant:?} is not found in {SEEDS_MAX} organisations: {errors}");
        };

        let seed = found.lines().next().and_then(|seed| seed.parse().ok());
        let seed = seed.expect("a seed");
        println!("{mutant:?}: {FOUND_PREFIX}{seed}");
        assert!(
            !has_breach(seed, mutant, kind),
            "seed {seed} also fails without {mutant:?}"
        );
    }
}

/// Prints the first seed with a breach of a mutant's kind.
fn search_with_mutant(name: &str) {
    let bug = BUGS
        .into_iter()
        .find(|(mutant, ..)| format!("{mutant:?}") == name);
    let (mutant, first_seed, kind) = bug.expect("a deliberate bug");
    meridian_mutants::choose(mutant);

    let mut seeds = (first_seed..=SEEDS_MAX).chain(1..first_seed);
    if let Some(seed) = seeds.find(|seed| has_breach(*seed, mutant, kind)) {
        println!("{FOUND_PREFIX}{seed}");
    }
}

fn has_breach(seed: u64, mutant: Mutant, kind: &str) -> bool {
    let temper = match mutant {
        Mutant::RequiredSkillDropped => Temper::Regulated,
        Mutant::ExtraShiftsIgnored => Temper::ShortStaffed,
        _ => Temper::Ordinary,
    };

    let breaches = play_week(seed, temper).trial.judge.verdict.breaches;
    breaches.iter().any(|breach| breach.kind.contains(kind))
}
