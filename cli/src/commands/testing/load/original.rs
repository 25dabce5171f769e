//! Reads the configuration that a scenario copies.

use meridian_loadgen::scenario::Scenario;
use meridian_loadgen::target::read_configuration;
use meridian_proto::livechat::v1 as api;
use meridian_time::{Millis, UtcTime};

use super::{convert_error, open_pools};
use crate::commands::Context;
use crate::config_file::calendar::parse_schedule;
use crate::error::CliError;

/// Days of a schedule that are resolved before and after the simulated period.
const MARGIN_DAYS: u32 = 2;

/// Returns the cluster's configuration with its schedules as spans of the simulated period. It is
/// empty unless the scenario copies it.
pub(super) async fn read_original(
    context: &Context,
    scenario: &Scenario,
) -> Result<api::Configuration, CliError> {
    if !scenario.copy_config {
        return Ok(api::Configuration::default());
    }
    let read = read_configuration(open_pools(context, 1)).await;
    let mut configuration = read.map_err(convert_error)?;

    let from =
        UtcTime::from_millis(scenario.time.begins_ms()) - Millis::from_days(MARGIN_DAYS.into());
    let days = scenario.time.span.ms.div_ceil(86_400_000) as u32 + 2 * MARGIN_DAYS;
    for schedule in &mut configuration.schedules {
        if schedule.spans.is_empty() {
            schedule.spans = resolve_spans(schedule, from, days)?;
            schedule.week.clear();
        }
        // A schedule needs a zone while it has no spans, as during the setup of a run.
        if schedule.time_zone.is_empty() {
            schedule.time_zone = "Etc/UTC".to_owned();
        }
    }
    Ok(configuration)
}

fn resolve_spans(
    schedule: &api::Schedule,
    from: UtcTime,
    days: u32,
) -> Result<Vec<api::UtcSpan>, CliError> {
    let spans = parse_schedule(schedule)?.hours.resolve(from, days);
    let spans = spans.map_err(|e| CliError::Failed(format!("schedule '{}': {e}", schedule.id)))?;

    let spans = spans
        .iter()
        .map(|span| api::UtcSpan::from_millis(span.start.as_millis(), span.end.as_millis()));
    Ok(spans.collect())
}
