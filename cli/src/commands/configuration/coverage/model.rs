//! Resolves the schedules of a configuration and its sun order, without a clock or a cluster.

use std::collections::BTreeSet;

use meridian_calendar::{HORIZON_DAYS_MAX, Span, zone_data_version};
use meridian_core::command::{Command, ConfigChange, StampedCommand};
use meridian_core::ids::{RegionId, ScheduleId};
use meridian_core::model::{Region, Schedule};
use meridian_core::state::State;
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;
use meridian_roster::coverage::find_schedule;
pub(super) use meridian_roster::coverage::{
    CoverageGap, LanguageCoverage, Schedules, queue_coverage,
};
use meridian_time::{Millis, UtcTime};

use crate::config_file::calendar;
use crate::error::CliError;

/// Days resolved before the window, as nodes do, because a shift may have started earlier.
const BEFORE_DAYS: u32 = 7;

/// Resolves every schedule from a week before `from` to more than a year after.
///
/// # Errors
/// When a schedule cannot be resolved; the message names it.
pub(super) fn resolve_schedules(
    configuration: &api::Configuration,
    from: UtcTime,
) -> Result<Schedules, CliError> {
    let first = from - Millis::from_days(BEFORE_DAYS.into());
    let resolve = |(i, given): (usize, &api::Schedule)| {
        let spans = match given.spans.as_slice() {
            [] => calendar::parse_schedule(given)?
                .hours
                .resolve(first, HORIZON_DAYS_MAX)
                .map_err(|e| CliError::Failed(format!("schedules[{i}] ({}).{e}", given.id)))?,
            planned => planned
                .iter()
                .map(|s| Span {
                    start: UtcTime::from_millis(s.starts_at.to_millis()),
                    end: UtcTime::from_millis(s.ends_at.to_millis()),
                })
                .collect(),
        };
        let resolved = Schedule {
            id: ScheduleId::from(given.id.clone()),
            spans,
            horizon: first + Millis::from_days(HORIZON_DAYS_MAX.into()),
            zone_data: zone_data_version().to_owned(),
            source: Vec::new(),
            offer_cutoff_ms: Millis::from(
                u32::try_from(given.offer_cutoff.to_millis()).unwrap_or(u32::MAX),
            ),
            handover_ms: None,
            requeue_on_timeout: false,
        };
        Ok((given.id.clone(), resolved))
    };
    configuration
        .schedules
        .iter()
        .enumerate()
        .map(resolve)
        .collect()
}

/// Returns the regions in sun order at `at`, best first. Uses the routing core, so the order
/// matches real routing.
///
/// # Errors
/// Fails if the core rejects a region or its schedule.
pub(super) fn sun_order(
    configuration: &api::Configuration,
    schedules: &Schedules,
    at: UtcTime,
) -> Result<Vec<String>, CliError> {
    let used: BTreeSet<&String> = configuration.regions.iter().map(|r| &r.schedule).collect();
    let mut changes = Vec::new();
    for id in used {
        let mut schedule = find_schedule(schedules, id)
            .map_err(CliError::from_error)?
            .clone();
        // Drop old spans: they do not affect the order, and the core limits their number.
        schedule.spans.retain(|s| s.end > at - Millis::DAY);
        changes.push(ConfigChange::PutSchedule(schedule));
    }
    changes.extend(configuration.regions.iter().map(|r| {
        ConfigChange::PutRegion(Region {
            id: RegionId::from(r.id.clone()),
            name: String::new(),
            time_zone: r.time_zone.clone(),
            schedule: ScheduleId::from(r.schedule.clone()),
            neighbors: Vec::new(),
        })
    }));
    let mut core = State::default();
    let stamped = StampedCommand::new(1, at, "", Command::Configure(changes));
    let outcome = core.apply(&stamped).result;
    outcome.map_err(|e| CliError::Failed(format!("the sun order cannot be computed: {e}")))?;
    let mut order: Vec<_> = core.sun_order().into_iter().collect();
    order.sort_by_key(|(_, place)| *place);
    Ok(order.into_iter().map(|(id, _)| id.into()).collect())
}
