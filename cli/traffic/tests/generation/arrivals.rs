//! Tests that arrivals are deterministic, ordered, within bounds, and follow the sun.

use std::collections::{BTreeMap, BTreeSet};

use meridian_traffic::arrivals::*;
use meridian_traffic::generate::{self, generate};
use meridian_traffic::world::Demographics;

/// Tuesday 2026-11-24 00:00 UTC, not a holiday in any tested territory.
const TUESDAY_MS: i64 = 1_795_478_400_000;

fn world() -> Demographics {
    Demographics::load().expect("the crate's data")
}

fn arrivals(parameters: ArrivalParameters) -> Vec<Arrival> {
    let world = world();
    let stream = Arrivals::new(&world, parameters).expect("parameters in bounds");
    stream.collect()
}

#[test]
fn seed_determines_arrivals() {
    let day = |seed| arrivals(ArrivalParameters::day(seed, TUESDAY_MS, 2_000));
    assert_eq!(day(1), day(1));
    assert_ne!(day(1), day(2));
}

#[test]
fn times_are_ordered_and_inside_the_span() {
    for (span_ms, count) in [
        (1, 3),
        (899_999, 50),
        (900_001, 50),
        (3 * 86_400_000, 5_000),
    ] {
        let all = arrivals(ArrivalParameters {
            span_ms,
            ..ArrivalParameters::day(3, TUESDAY_MS + 12_345, count)
        });
        assert_eq!(all.len() as u64, count);
        let first = TUESDAY_MS + 12_345;
        assert!(
            all.iter()
                .all(|a| (first..first + span_ms).contains(&a.at_ms))
        );
        assert!(all.windows(2).all(|a| a[0].at_ms <= a[1].at_ms));
    }
    assert!(arrivals(ArrivalParameters::day(3, TUESDAY_MS, 0)).is_empty());
}

#[test]
fn rejects_parameters_out_of_bounds() {
    let day = ArrivalParameters::day(1, TUESDAY_MS, 1);
    let invalid = [
        ArrivalParameters {
            span_ms: 0,
            ..day.clone()
        },
        ArrivalParameters {
            span_ms: 401 * 86_400_000,
            ..day.clone()
        },
        ArrivalParameters {
            count: COUNT_MAX + 1,
            ..day.clone()
        },
        ArrivalParameters {
            returning_percent: 101,
            ..day.clone()
        },
        ArrivalParameters {
            from_ms: i64::MAX,
            ..day.clone()
        },
        ArrivalParameters {
            patience: LogNormal {
                median_ms: 0,
                deviation: 0.9,
            },
            ..day.clone()
        },
        ArrivalParameters {
            talk: LogNormal {
                median_ms: 1,
                deviation: f64::NAN,
            },
            ..day.clone()
        },
        ArrivalParameters {
            only: ArrivalFilter {
                queue: Some("unknown".to_owned()),
                region: None,
            },
            ..day.clone()
        },
        ArrivalParameters {
            from_ms: i64::MIN,
            ..day.clone()
        },
    ];
    let world = world();
    for parameters in invalid {
        let result = Arrivals::new(&world, parameters.clone());
        assert!(result.is_err(), "{parameters:?}");
    }
}

/// Each territory's arrivals peak in its local daytime. In UTC the peaks are hours apart, from east
/// to west.
#[test]
fn the_peak_follows_the_sun() {
    let world = world();
    let all = arrivals(ArrivalParameters::day(11, TUESDAY_MS, 200_000));
    let mut peaks = Vec::new();
    for code in ["JP", "DE", "BR"] {
        let zone = &world.territory(code).expect("a territory").time_zone;
        let (mut local, mut utc) = ([0; 24], [0u32; 24]);
        for arrival in all.iter().filter(|a| a.territory == code) {
            let at = jiff::Timestamp::from_millisecond(arrival.at_ms).expect("a time");
            local[zone.to_datetime(at).hour() as usize] += 1;
            utc[(arrival.at_ms - TUESDAY_MS) as usize / 3_600_000] += 1;
        }
        let busiest = |hours: &[u32; 24]| (0..24).max_by_key(|h| hours[*h]).expect("hours");
        let peak = busiest(&local);
        assert!(
            (9..=16).contains(&peak),
            "{code} peaks at {peak} local time"
        );
        let night: u32 = local[1..5].iter().sum();
        let day: u32 = local[10..14].iter().sum();
        assert!(night * 8 < day, "{code}: {night} at night, {day} by day");
        peaks.push(busiest(&utc));
    }
    // Local 10:00 and 15:00 are almost equally busy, so check only the order of the peaks.
    assert!(peaks[0] < peaks[1] && peaks[1] < peaks[2], "{peaks:?}");
}

#[test]
fn territories_and_languages_arrive_in_proportion() {
    let world = world();
    let all = arrivals(ArrivalParameters::day(5, TUESDAY_MS, 200_000));
    let online: u64 = world.territories().iter().map(|t| t.online()).sum();
    for code in ["CN", "US", "DE"] {
        let expected = world.territory(code).expect("a territory").online() as f64 / online as f64;
        let found = all.iter().filter(|a| a.territory == code).count() as f64 / all.len() as f64;
        assert!(
            (found / expected - 1.0).abs() < 0.15,
            "{code}: {found} for {expected}"
        );
    }
    let swiss: Vec<_> = all.iter().filter(|a| a.territory == "CH").collect();
    let german = swiss.iter().filter(|a| a.languages[0] == "de").count() as f64;
    assert!((german / swiss.len() as f64 - 0.585).abs() < 0.1);
}

#[test]
fn weekends_are_quieter() {
    let count = |from_ms| {
        let world = world();
        let week = ArrivalParameters {
            span_ms: 7 * 86_400_000,
            ..ArrivalParameters::day(9, TUESDAY_MS - 86_400_000, 100_000)
        };
        let all = Arrivals::new(&world, week).expect("parameters in bounds");
        let day = from_ms..from_ms + 86_400_000;
        all.filter(|a| a.territory == "DE" && day.contains(&a.at_ms))
            .count()
    };
    let (tuesday, sunday) = (count(TUESDAY_MS), count(TUESDAY_MS + 5 * 86_400_000));
    assert!(
        sunday * 10 < tuesday * 7,
        "{sunday} on Sunday, {tuesday} on Tuesday"
    );
}

#[test]
fn every_field_is_in_bounds() {
    let world = world();
    let organisation =
        generate(&world, generate::OrganisationParameters::default()).expect("an organisation");
    let queues: BTreeSet<&str> = organisation.queues.iter().map(|q| q.id.as_str()).collect();
    let skills = organisation.agents.iter().flat_map(|a| &a.skills);
    let skills: BTreeSet<&str> = skills.map(|s| s.skill.as_str()).collect();
    let mut seen = BTreeSet::new();
    for arrival in arrivals(ArrivalParameters::day(2, TUESDAY_MS, 20_000)) {
        assert!(queues.contains(arrival.queue.as_str()));
        assert!(
            arrival
                .skills
                .iter()
                .all(|s| skills.contains(s.skill.as_str()))
        );
        assert!(arrival.skills.iter().all(|s| (1..=10).contains(&s.level)));
        assert!((1..=LANGUAGES_MAX).contains(&arrival.languages.len()));
        let different: BTreeSet<&String> = arrival.languages.iter().collect();
        assert_eq!(different.len(), arrival.languages.len());
        assert!(arrival.priority <= 9 && (1..=2).contains(&arrival.weight));
        assert!((PATIENCE_MS.0..=PATIENCE_MS.1).contains(&arrival.patience_ms));
        assert!((TALK_MS.0..=TALK_MS.1).contains(&arrival.talk_ms));
        assert!(arrival.topic.len() < 256 && arrival.visitor.len() <= 128);
        seen.insert(arrival.queue);
    }
    assert_eq!(seen.len(), 3);
}

#[test]
fn median_patience_and_return_rate_match_parameters() {
    let all = arrivals(ArrivalParameters::day(4, TUESDAY_MS, 50_000));
    let mut patience: Vec<u32> = all.iter().map(|a| a.patience_ms).collect();
    patience.sort();
    let median = f64::from(patience[patience.len() / 2]);
    assert!(
        (median / f64::from(PATIENCE.median_ms) - 1.0).abs() < 0.03,
        "{median}"
    );

    let mut chats = BTreeMap::<&str, Vec<&Arrival>>::new();
    for arrival in &all {
        chats.entry(&arrival.visitor).or_default().push(arrival);
    }
    let repeated = all.len() - chats.len();
    let percent = repeated * 100 / all.len();
    assert!((13..=16).contains(&percent), "{percent} % returned");
    let same = |c: &Vec<&Arrival>| c.windows(2).all(|p| p[0].languages == p[1].languages);
    assert!(
        chats.values().all(same),
        "returning visitors must keep their languages"
    );
}

#[test]
fn the_curve_is_continuous_and_peaks_at_eleven() {
    assert_eq!(diurnal(11 * 60), 100.0);
    assert_eq!(diurnal(24 * 60), diurnal(0));
    for minute in 0..24 * 60 {
        assert!(
            (diurnal(minute) - diurnal(minute + 1)).abs() <= 0.5001,
            "{minute}"
        );
        assert!((3.0..=100.0).contains(&diurnal(minute)));
    }
}

#[test]
fn flat_pattern_has_a_constant_rate() {
    let all = arrivals(ArrivalParameters {
        shape: ArrivalPattern::Flat,
        ..ArrivalParameters::day(6, TUESDAY_MS, 48_000)
    });
    let mut hours = [0u32; 24];
    for arrival in &all {
        hours[((arrival.at_ms - TUESDAY_MS) / 3_600_000) as usize] += 1;
    }
    // Allow six standard deviations for a count of 2,000.
    assert!(hours.iter().all(|n| n.abs_diff(2_000) < 270), "{hours:?}");
}

#[test]
fn filters_and_merges_streams() {
    let world = world();
    let only = ArrivalFilter {
        region: Some("eu".to_owned()),
        queue: Some(meridian_traffic::topics::TECHNICAL.to_owned()),
    };
    let is_wanted = |a: &Arrival| a.region == "eu" && a.queue == "technical";
    let day = ArrivalParameters::day(8, TUESDAY_MS, 100_000);
    let (from_ms, span_ms) = (TUESDAY_MS + 9 * 3_600_000, 3_600_000);
    let expected = expected_arrivals(&world, &day, from_ms, span_ms, only.clone());
    let counted = arrivals(day.clone()).into_iter().filter(|a| {
        let within = (from_ms..from_ms + span_ms).contains(&a.at_ms);
        within && is_wanted(a)
    });
    let counted = counted.count() as f64;
    assert!(
        (counted - expected).abs() < 6.0 * expected.sqrt(),
        "{counted}, expected {expected}"
    );

    let rush = ArrivalParameters {
        from_ms,
        span_ms,
        only,
        crowd: "rush-".to_owned(),
        count: 500,
        ..day.clone()
    };
    let rush_only = arrivals(rush.clone());
    assert!(rush_only.iter().all(is_wanted));
    let streams = [day, rush].map(|p| Arrivals::new(&world, p).expect("parameters in bounds"));
    let both: Vec<Arrival> = merge_arrivals(streams.into()).collect();
    assert_eq!(both.len(), 100_500);
    assert!(both.windows(2).all(|a| a[0].at_ms <= a[1].at_ms));
    let names: BTreeSet<&str> = rush_only.iter().map(|a| a.visitor.as_str()).collect();
    let matching = both
        .iter()
        .filter(|a| names.contains(a.visitor.as_str()))
        .count();
    assert_eq!(
        matching, 500,
        "visitor IDs of different streams must not collide"
    );
}
