//! Generates an organisation and a day of visitors from public data.
//!
//! The demo uses three time scales:
//! - Shifts and arrivals compress a whole day into the duration of the run.
//! - Talking, patience and wrap-up run [`HUMAN_SPEEDUP`] times faster than real time. At
//!   the speed of the day, one round trip would outlast a visitor's patience.
//! - The network runs in real time.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use meridian_loadgen::clients::ClientBehavior;
use meridian_loadgen::configure;
use meridian_loadgen::time_scale::TimeScale;
use meridian_proto::livechat::v1 as api;
use meridian_traffic::arrivals::{Arrival, ArrivalParameters, Arrivals, LogNormal};
use meridian_traffic::generate;
use meridian_traffic::world::Demographics;

use super::team::fit_languages;
use crate::time::now_ms;

/// Speed of simulated people relative to real time.
///
/// Slower people's chats last far beyond a shift. Faster people give up during a failover.
pub const HUMAN_SPEEDUP: u64 = 36;
/// Number of the team's native languages.
const LANGUAGES: u32 = 12;
/// Length of a conversation.
const TALK: LogNormal = LogNormal {
    median_ms: 300_000,
    deviation: 0.5,
};
const DAY_MS: i64 = 86_400_000;
/// Grace period for the chats of a disconnected session.
const GRACE_MS: u32 = 8_000;

/// The workload of a demo run.
pub struct DemoPlan {
    /// The organisation, as generated.
    pub organisation: api::Configuration,
    /// Arrivals in simulated time.
    pub arrivals: Vec<Arrival>,
    /// Start of the simulated day, in UTC milliseconds.
    pub day: i64,
    /// Wall-clock duration of the run, in ms.
    pub length_ms: i64,
    /// The years whose public holidays are known.
    pub holiday_years: RangeInclusive<i16>,
}

/// Returns the simulated hour (0 to 23) at a wall-clock time, or `None` outside the day.
pub fn simulated_hour(stage: &TimeScale, real: i64) -> Option<usize> {
    let into = real - stage.began;
    (0..stage.length_ms)
        .contains(&into)
        .then(|| (into * 24 / stage.length_ms) as usize)
}

impl DemoPlan {
    /// Generates the plan from a seed.
    ///
    /// # Errors
    /// Fails if a parameter is out of bounds.
    pub fn generate(
        seed: u64,
        agents: u32,
        chats: u64,
        day: i64,
        length_ms: i64,
    ) -> Result<Self, String> {
        let world = Demographics::load().map_err(|e| e.to_string())?;
        let parameters = generate::OrganisationParameters {
            seed,
            agents,
            languages: LANGUAGES,
        };
        let organisation = generate::generate(&world, parameters).map_err(|e| e.to_string())?;
        let visitors = ArrivalParameters {
            talk: TALK,
            ..ArrivalParameters::day(seed, day, chats)
        };
        let arrivals = Arrivals::new(&world, visitors)
            .map_err(|e| e.to_string())?
            .collect();
        let holidays = world.territories().iter().flat_map(|t| &t.holidays);
        let years: BTreeSet<i16> = holidays.map(|date| date.year()).collect();
        let holiday_years =
            years.first().copied().unwrap_or(0)..=years.last().copied().unwrap_or(0);
        let mut plan = Self {
            organisation,
            arrivals,
            day,
            length_ms,
            holiday_years,
        };

        let scale = plan.time_scale(now_ms());
        fit_languages(&mut plan.organisation, &plan.arrivals, &scale);
        Ok(plan)
    }

    /// Maps the day to the wall clock, starting at `began`.
    pub fn time_scale(&self, began: i64) -> TimeScale {
        TimeScale {
            from: self.day,
            span_ms: DAY_MS,
            began,
            length_ms: self.length_ms,
        }
    }

    /// Returns the behaviour of the simulated people.
    pub fn behaviour(&self, seed: u64) -> ClientBehavior {
        let lengths = |median_ms, deviation| LogNormal {
            median_ms,
            deviation,
        };
        ClientBehavior {
            speedup: HUMAN_SPEEDUP as f64,
            accept_delay: lengths(4_000, 0.5),
            talk: TALK,
            slowdown: 0.0,
            wrap_up: lengths(20_000, 0.0),
            message_pause: Some(lengths(45_000, 0.5)),
            is_browser: false,
            grace_ms: GRACE_MS,
            rate: 100,
            seed,
            run: "demo".to_owned(),
        }
    }

    /// Returns the organisation as a cluster configuration.
    pub fn to_configuration(&self, stage: &TimeScale) -> api::Configuration {
        configure::build_configuration(&self.organisation, HUMAN_SPEEDUP as f64, |schedule| {
            configure::spans(schedule, stage)
        })
    }

    /// Returns the region and the start of the hour with the most arrivals. Only hours that leave
    /// time for recovery count.
    pub fn busiest_hour(&self) -> (String, i64) {
        let hour = DAY_MS / 24;
        let mut counts = std::collections::BTreeMap::<(String, i64), u64>::new();
        for arrival in &self.arrivals {
            let slot = (arrival.at_ms - self.day) / hour;
            // Skip hours before the teams have signed on, and those too late for the region to
            // recover.
            if (4..18).contains(&slot) {
                *counts
                    .entry((arrival.region.to_string(), slot))
                    .or_default() += 1;
            }
        }
        let best = counts
            .into_iter()
            .max_by_key(|(key, count)| (*count, std::cmp::Reverse(key.clone())));
        best.map_or_else(
            || ("eu".to_owned(), self.day + DAY_MS / 2),
            |((region, slot), _)| (region, self.day + slot * hour),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_wall_clock_to_simulated_hour() {
        let stage = TimeScale {
            from: 0,
            span_ms: DAY_MS,
            began: 1_000,
            length_ms: 24_000,
        };
        let hours =
            [999, 1_000, 1_999, 2_000, 24_999, 25_000].map(|real| simulated_hour(&stage, real));
        assert_eq!(hours, [None, Some(0), Some(0), Some(1), Some(23), None]);
    }

    #[test]
    fn holiday_years_match_the_data() {
        let plan = DemoPlan::generate(1, 30, 1, 1_795_478_400_000, 60_000).expect("a plan");
        assert_eq!(plan.holiday_years, 2026..=2027);
    }
}
