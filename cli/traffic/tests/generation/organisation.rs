//! Tests the determinism and language coverage of generated organisations.
//!
//! The tests of the configuration file, in the command line's crate, check their validity.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use meridian_proto::livechat::v1::{Configuration, LanguageLevel};
use meridian_traffic::error::ParameterError;
use meridian_traffic::generate::{OrganisationParameters, generate};
use meridian_traffic::shifts::is_open;
use meridian_traffic::world::{Demographics, REGIONS};

/// Monday 2026-11-23 00:00 UTC.
const MONDAY_MS: i64 = 1_795_392_000_000;

fn organisation(parameters: OrganisationParameters) -> Configuration {
    let world = Demographics::load().expect("the crate's data");
    generate(&world, parameters).expect("parameters in bounds")
}

#[test]
fn seed_determines_the_organisation() {
    let seeded = |seed| {
        let parameters = OrganisationParameters {
            seed,
            ..OrganisationParameters::default()
        };
        organisation(parameters)
    };
    assert_eq!(seeded(7), seeded(7));
    assert_ne!(seeded(7), seeded(8));
}

#[test]
fn generates_every_size() {
    for agents in [5, 6, 97, 300, 5_000] {
        let organisation = organisation(OrganisationParameters {
            agents,
            ..OrganisationParameters::default()
        });
        assert_eq!(organisation.agents.len(), agents as usize);
        assert!(
            organisation
                .agents
                .iter()
                .all(|a| (3..=5).contains(&a.capacity))
        );
    }
}

#[test]
fn rejects_parameters_out_of_bounds() {
    let world = Demographics::load().expect("the crate's data");
    for (agents, languages) in [(4, 24), (100_001, 24), (300, 0), (300, 29)] {
        let parameters = OrganisationParameters {
            seed: 1,
            agents,
            languages,
        };
        let result = generate(&world, parameters);
        assert!(matches!(result, Err(ParameterError::OutOfBounds { .. })));
    }
}

#[test]
fn zones_resolve_and_languages_are_canonical() {
    let organisation = organisation(OrganisationParameters::default());
    let zones = TimeZoneDatabase::bundled();
    for schedule in &organisation.schedules {
        assert!(
            zones.get(&schedule.time_zone).is_ok(),
            "{}",
            schedule.time_zone
        );
    }
    let spoken = organisation.agents.iter().flat_map(|a| &a.languages);
    let mut tags: BTreeSet<String> = spoken.map(|l| l.language.clone()).collect();
    for fallback in &organisation.workspace.expect("a workspace").fallbacks {
        tags.insert(fallback.language.clone());
        tags.extend(fallback.accept.iter().cloned());
    }
    let canonicalizer = icu_locale::LocaleCanonicalizer::new_extended();
    for tag in tags {
        let mut locale: icu_locale::Locale = tag.parse().expect("a tag");
        canonicalizer.canonicalize(&mut locale);
        assert_eq!(locale.to_string(), tag);
    }
}

#[test]
fn every_region_has_agents_who_work_only_in_its_day() {
    let organisation = organisation(OrganisationParameters::default());
    assert_eq!(organisation.regions.len(), REGIONS.len());

    for region in &organisation.regions {
        let agents = organisation.agents.iter().filter(|a| a.region == region.id);
        let shifts: BTreeSet<&str> = agents.map(|a| a.schedule.as_str()).collect();
        let staffed: BTreeSet<i64> = shifts
            .into_iter()
            .flat_map(|id| list_open_hours(&organisation, id))
            .collect();
        assert_eq!(staffed, list_open_hours(&organisation, &region.schedule));
    }
}

#[test]
fn queues_use_the_default_policy() {
    for queue in organisation(OrganisationParameters::default()).queues {
        assert!(queue.steps.is_empty() && queue.overflow.is_empty());
        assert_eq!((queue.strategy, queue.sticky), (0, None));
    }
}

/// Returns the hours of a week in which a schedule is open.
fn list_open_hours(organisation: &Configuration, id: &str) -> BTreeSet<i64> {
    let schedule = organisation.schedules.iter().find(|s| s.id == id);
    let schedule = schedule.expect("a schedule");
    let zone = TimeZoneDatabase::bundled()
        .get(&schedule.time_zone)
        .expect("a zone");

    let hours = (0..168).filter(|hour| {
        let at = Timestamp::from_millisecond(MONDAY_MS + hour * 3_600_000 + 1_800_000);
        is_open(schedule, &zone, at.expect("an instant"))
    });
    hours.collect()
}

/// Counts the hours of a week without a speaker on shift, for each language spoken at `level`.
fn count_gaps(organisation: &Configuration, level: LanguageLevel) -> BTreeMap<&str, usize> {
    let mut covered = BTreeMap::<&str, BTreeSet<i64>>::new();
    for schedule in &organisation.schedules {
        let hours = list_open_hours(organisation, &schedule.id);
        let agents = organisation
            .agents
            .iter()
            .filter(|a| a.schedule == schedule.id);
        for spoken in agents
            .flat_map(|a| &a.languages)
            .filter(|l| l.level() >= level)
        {
            covered.entry(&spoken.language).or_default().extend(&hours);
        }
    }

    covered
        .into_iter()
        .map(|(language, hours)| (language, 168 - hours.len()))
        .collect()
}

/// Every served language is covered for a shift each day, and English at every hour.
#[test]
fn each_served_language_is_covered_at_some_hour() {
    let organisation = organisation(OrganisationParameters::default());
    let native = count_gaps(&organisation, LanguageLevel::Native);
    assert_eq!(native.len(), 24);
    for (language, gaps) in native {
        assert!(
            gaps <= 168 - 7 * 8,
            "{language}: no agent in {gaps} of 168 hours"
        );
    }

    let fluent = count_gaps(&organisation, LanguageLevel::Fluent);
    assert_eq!(fluent.get("en"), Some(&0));
    assert_eq!(fluent.get("tlh"), None);
}
