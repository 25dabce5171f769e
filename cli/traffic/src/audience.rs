//! Replaces the bundled regions and queues with an organisation's own.

use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Weekday;
use jiff::tz::TimeZone;

use crate::topics::{GENERAL, QueuedTopic, TOPICS};
use crate::world::{Demographics, LanguageShare, RegionZone, Territory};

/// The population that the regions divide among themselves.
const POPULATION: f64 = 1e9;

/// The visitors of one region. Shares are positive, and relative to the others of their kind.
#[derive(Clone, Debug)]
pub struct VisitorRegion {
    /// The region's id.
    pub id: String,
    /// The zone in which its people live. It has an IANA name.
    pub time_zone: TimeZone,
    /// Its share of the visitors on a working day.
    pub share: f64,
    /// The share of each language, by BCP-47 tag. A visitor has one language.
    pub languages: BTreeMap<String, f64>,
}

impl Demographics {
    /// Replaces all territories with one for each region. They have weekends, but no holidays.
    pub fn set_regions(&mut self, regions: &[VisitorRegion]) {
        let total: f64 = regions.iter().map(|region| region.share).sum();
        self.territories = Vec::from_iter(regions.iter().map(|r| build_territory(r, total)));

        let zones = self.territories.iter().map(|territory| RegionZone {
            id: territory.region.clone(),
            zone_name: territory.zone_name.clone(),
        });
        self.regions = zones.collect();
    }

    /// Sends visitors to these queues, by their relative shares. Nobody then needs a skill.
    pub fn set_queues(&mut self, shares: &[(String, f64)]) {
        let general = TOPICS.iter().filter(|topic| topic.queue == GENERAL);
        let topics = shares.iter().flat_map(|(queue, share)| {
            general.clone().map(move |topic| QueuedTopic {
                queue: queue.clone(),
                weight: share * f64::from(topic.percent),
                ..topic.into()
            })
        });

        self.topics = topics.collect();
        self.own_queues = shares.iter().map(|(queue, _)| queue.clone()).collect();
    }
}

fn build_territory(region: &VisitorRegion, total_share: f64) -> Territory {
    let total: f64 = region.languages.values().sum();
    let languages = region.languages.iter().map(|(tag, share)| LanguageShare {
        language: tag.clone(),
        first_permille: ((share / total * 1_000.0).round() as u32).max(1),
        speaks_percent: 0,
    });

    Territory {
        code: region.id.clone(),
        name: region.id.clone(),
        region: region.id.clone(),
        zone_name: region.time_zone.iana_name().unwrap_or("UTC").to_owned(),
        time_zone: region.time_zone.clone(),
        weekend: vec![Weekday::Saturday, Weekday::Sunday],
        population: (region.share / total_share * POPULATION) as u64,
        online_permille: 1_000,
        languages: languages.collect(),
        holidays: BTreeSet::new(),
    }
}
