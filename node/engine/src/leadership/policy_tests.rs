//! Tests the placement policy on a simple topology.

use super::*;

const MS: u64 = 1_000;
const COOLDOWN: TransferCooldown = TransferCooldown {
    sun: Duration::from_secs(60),
    pin: Duration::from_secs(4),
};
const LONG: Duration = Duration::from_secs(3_600);

/// Voters by region, 1 ms apart within one; eu-us 80 ms, us-ap 150 ms, eu-ap 220 ms. Node 1 leads.
fn topology(regions: &[&str]) -> PlacementView {
    let ids = || (1..).zip(regions.iter().copied());
    let voter = |region: &str| Voter {
        region: region.to_owned(),
        responsive: true,
        eligible: true,
    };
    let far = |one: &str, other: &str| match [one.min(other), one.max(other)] {
        ["eu", "us"] => 80 * MS,
        ["ap", "us"] => 150 * MS,
        ["ap", "eu"] => 220 * MS,
        _ => MS,
    };
    let ways = ids().flat_map(|(one, a)| ids().map(move |(other, b)| ((one, other), far(a, b))));
    PlacementView {
        leader: 1,
        voters: ids().map(|(id, region)| (id, voter(region))).collect(),
        writes: BTreeMap::new(),
        round_trips: ways.filter(|((one, other), _)| one != other).collect(),
    }
}

fn with_writes(mut scene: PlacementView, writes: &[(NodeId, u64)]) -> PlacementView {
    scene.writes = writes.iter().copied().collect();
    scene
}

/// Two in eu, two in us, one in ap.
fn five_voters() -> PlacementView {
    topology(&["eu", "eu", "us", "us", "ap"])
}

#[test]
fn latency_is_the_round_trip_to_leader_plus_majority() {
    let scene = with_writes(five_voters(), &[(1, 30), (4, 60), (5, 10)]);
    // 0.6 of 80 ms and 0.1 of 220 ms, then its neighbour and the nearer of the others.
    assert_eq!(scene.expected_latency(1), Some((48 + 22 + 80) * MS));
    // 0.3 of 80 ms, 0.6 of 1 ms, 0.1 of 150 ms.
    assert_eq!(
        scene.expected_latency(3),
        Some(24 * MS + 600 + 15 * MS + 80 * MS)
    );
    // 0.3 of 220 ms and 0.6 of 150 ms; both others of us.
    assert_eq!(scene.expected_latency(5), Some((66 + 90 + 150) * MS));
    let mut lost = scene;
    for id in [3, 4] {
        lost.voters.get_mut(&id).unwrap().responsive = false;
    }
    lost.writes = BTreeMap::from([(1, 100)]);
    assert_eq!(lost.expected_latency(1), Some(220 * MS), "us is lost");
    lost.voters.get_mut(&5).unwrap().responsive = false;
    assert_eq!(lost.expected_latency(1), None, "no majority");
    assert_eq!(topology(&["eu"]).expected_latency(1), Some(0), "alone");
}

#[test]
fn picks_the_best_voter_near_the_writes() {
    let to_us = with_writes(five_voters(), &[(1, 5), (4, 95)]);
    let better = to_us.find_better_leader().expect("80 ms are saved");
    assert_eq!((better.to, better.then_us), (4, 84 * MS));
    assert_eq!(better.now_us, 156 * MS);
    // The lowest id wins ties.
    let evenly = with_writes(five_voters(), &[(3, 50), (4, 50)]);
    assert_eq!(evenly.find_better_leader().map(|b| b.to), Some(3));
    // Leadership never moves within a region.
    assert_eq!(
        with_writes(five_voters(), &[(2, 1_000)]).find_better_leader(),
        None
    );
}

#[test]
fn little_gain_few_writes_and_near_nodes_move_nothing() {
    // Half here, half there: nothing to gain; a little more there: still not enough.
    assert_eq!(
        with_writes(five_voters(), &[(1, 50), (3, 50)]).find_better_leader(),
        None
    );
    assert_eq!(
        with_writes(five_voters(), &[(1, 40), (3, 60)]).find_better_leader(),
        None
    );
    assert!(
        with_writes(five_voters(), &[(1, 25), (3, 75)])
            .find_better_leader()
            .is_some()
    );
    assert_eq!(
        with_writes(five_voters(), &[(3, WRITES_MIN - 1)]).find_better_leader(),
        None
    );
    assert!(
        with_writes(five_voters(), &[(3, WRITES_MIN)])
            .find_better_leader()
            .is_some()
    );
    // Everything within some milliseconds, regions by name alone.
    let near = topology(&["a", "b", "c"]);
    assert_eq!(
        with_writes(near.clone(), &[(2, 1_000)]).find_better_leader(),
        None
    );
    let mut eight = near;
    eight.round_trips.values_mut().for_each(|us| *us = 8 * MS);
    assert_eq!(
        with_writes(eight, &[(2, 1_000)]).find_better_leader(),
        None,
        "50 %, but 8 ms"
    );
}

#[test]
fn picks_only_eligible_voters() {
    let mut scene = with_writes(five_voters(), &[(4, 100)]);
    scene.voters.get_mut(&4).unwrap().eligible = false;
    assert_eq!(
        scene.find_better_leader().map(|b| b.to),
        Some(3),
        "its neighbour"
    );
    scene.voters.get_mut(&3).unwrap().eligible = false;
    assert_eq!(scene.find_better_leader(), None, "ap is no better than eu");
}

#[test]
fn missing_round_trips_prevent_a_transfer() {
    let mut scene = with_writes(five_voters(), &[(4, 100)]);
    scene.round_trips.retain(|(from, _), _| *from != 5);
    assert_eq!(scene.find_better_leader(), None, "an older version");
    scene.voters.get_mut(&5).unwrap().responsive = false;
    assert!(
        scene.find_better_leader().is_some(),
        "it is gone, and counts no more"
    );
    // A learner with writes but no measured round trips.
    scene.writes.insert(9, 100);
    assert_eq!(scene.find_better_leader(), None);
    scene.round_trips.extend((1..=5).map(|id| ((id, 9), MS)));
    assert!(scene.find_better_leader().is_some());
}

#[test]
fn transfer_needs_stable_checks_and_the_cooldown() {
    let there = with_writes(five_voters(), &[(4, 100)]);
    let here = with_writes(five_voters(), &[(1, 100)]);
    let mut steady = Hysteresis::default();
    for _ in 1..STABLE_CHECKS {
        assert_eq!(steady.record_check(&there, LONG, COOLDOWN), None);
    }
    assert_eq!(
        steady.record_check(&here, LONG, COOLDOWN),
        None,
        "it was a burst"
    );
    for _ in 1..STABLE_CHECKS {
        assert_eq!(steady.record_check(&there, LONG, COOLDOWN), None);
    }
    let early = COOLDOWN.sun - Duration::from_secs(1);
    assert_eq!(
        steady.record_check(&there, early, COOLDOWN),
        None,
        "the cool-down"
    );
    assert!(
        steady
            .record_check(&there, COOLDOWN.sun, COOLDOWN)
            .is_some()
    );

    // Alternating regions cause no transfer. Alternating voters of one region do.
    let mut steady = Hysteresis::default();
    let third = with_writes(five_voters(), &[(5, 100)]);
    for _ in 0..3 * STABLE_CHECKS {
        assert_eq!(steady.record_check(&there, LONG, COOLDOWN), None);
        assert_eq!(steady.record_check(&third, LONG, COOLDOWN), None);
    }
    let neighbour = with_writes(five_voters(), &[(3, 100)]);
    let mut steady = Hysteresis::default();
    let looks = (0..STABLE_CHECKS).map(|n| if n % 2 == 0 { &there } else { &neighbour });
    let moves: Vec<_> = looks
        .map(|s| steady.record_check(s, LONG, COOLDOWN))
        .collect();
    assert!(moves[..moves.len() - 1].iter().all(Option::is_none));
    assert_eq!(moves.last().unwrap().map(|b| b.to), Some(3));
}

#[test]
fn pin_needs_only_an_eligible_voter() {
    let mut scene = five_voters();
    scene.round_trips.clear();
    assert_eq!(scene.pin_target("eu"), None, "it leads there");
    assert_eq!(scene.pin_target("us"), Some(3));
    assert_eq!(scene.pin_target("mars"), None);
    for id in [3, 4] {
        scene.voters.get_mut(&id).unwrap().eligible = false;
    }
    assert_eq!(scene.pin_target("us"), None);
    // Prefers the voter closer to the writes, if known.
    let near = with_writes(five_voters(), &[(4, 100)]);
    assert_eq!(near.pin_target("us"), Some(4));
}

/// Leadership follows the writes around the world, with one transfer per region.
#[test]
fn follows_the_sun_with_one_transfer_per_region() {
    let rest = TransferCooldown::from_timing(&Timing::derive(220, 50).unwrap());
    assert_eq!(rest.sun, COOLDOWN_MIN);
    let (mut scene, mut steady, mut led) = (five_voters(), Hysteresis::default(), LONG);
    let mut moves = Vec::new();
    // One check every five seconds. Each region has twenty minutes and fades into the next.
    for look in 0..720_u64 {
        let (region, part) = (look / 240, look % 240);
        let (now, next) = ([1, 3, 5][region as usize], [3, 5, 1][region as usize]);
        // Adds some cyclic noise.
        let noise = [0, 10, 5][(look % 3) as usize];
        scene.writes = BTreeMap::from([(now, 240 - part + noise), (next, part)]);
        if let Some(better) = steady.record_check(&scene, led, rest) {
            moves.push(better.to);
            scene.leader = better.to;
            (steady, led) = (Hysteresis::default(), Duration::ZERO);
        }
        led += Duration::from_secs(5);
    }
    assert!(
        moves.starts_with(&[3, 5]) && moves.ends_with(&[1]),
        "{moves:?}"
    );
    // On the way back, leadership may stop in the region between the two.
    assert!(moves.len() <= 4, "{moves:?}");
}
