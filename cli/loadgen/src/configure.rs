//! Adapts an organisation to the compressed time of a run.

use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::{Duration, ToMillis as _, to_nonzero_duration, to_timestamp};
use meridian_traffic::shifts::is_open;

use crate::time_scale::TimeScale;

/// Resolution of shifts, in simulated ms.
const GRAIN_MS: i64 = 300_000;
/// Margins of the schedules before and after the run, in simulated ms.
const BEFORE_MS: i64 = 6 * 3_600_000;
const AFTER_MS: i64 = 12 * 3_600_000;
/// Minimum offer timeout in ms. An offer must outlast a global round trip and a failover.
const OFFER_TIMEOUT_MS_MIN: u64 = 3_000;

/// Returns the open hours of a schedule as wall-clock spans, with margins around the run.
pub fn spans(schedule: &api::Schedule, time_scale: &TimeScale) -> Vec<api::UtcSpan> {
    if schedule.week.is_empty() {
        return compress_spans(&schedule.spans, time_scale);
    }
    let Ok(zone) = TimeZoneDatabase::bundled().get(&schedule.time_zone) else {
        return Vec::new();
    };
    let mut spans: Vec<api::UtcSpan> = Vec::new();
    let mut at = time_scale.from - BEFORE_MS;
    while at < time_scale.from + time_scale.span_ms + AFTER_MS {
        let open = Timestamp::from_millisecond(at).is_ok_and(|t| is_open(schedule, &zone, t));
        if open {
            let (from_ms, to_ms) = (time_scale.wall_ms(at), time_scale.wall_ms(at + GRAIN_MS));
            match spans.last_mut() {
                Some(last) if last.ends_at.to_millis() == from_ms => {
                    last.ends_at = to_timestamp(to_ms)
                }
                _ => spans.push(api::UtcSpan::from_millis(from_ms, to_ms)),
            }
        }
        at += GRAIN_MS;
    }
    spans
}

/// Converts spans of simulated time to the wall clock, and cuts them to the run and its margins.
fn compress_spans(simulated: &[api::UtcSpan], time_scale: &TimeScale) -> Vec<api::UtcSpan> {
    let first = time_scale.from - BEFORE_MS;
    let last = time_scale.from + time_scale.span_ms + AFTER_MS;
    let convert = |at_ms: i64| time_scale.wall_ms(at_ms.clamp(first, last));

    let spans = simulated.iter().filter_map(|span| {
        let from_ms = convert(span.starts_at.to_millis());
        let to_ms = convert(span.ends_at.to_millis());
        (from_ms < to_ms).then(|| api::UtcSpan::from_millis(from_ms, to_ms))
    });
    spans.collect()
}

/// Returns the [`spans`] of the schedule with this id, or none if there is no such schedule.
pub fn find_spans(
    organisation: &api::Configuration,
    id: &str,
    time_scale: &TimeScale,
) -> Vec<api::UtcSpan> {
    let schedule = organisation.schedules.iter().find(|s| s.id == id);
    schedule.map_or_else(Vec::new, |schedule| spans(schedule, time_scale))
}

/// Builds the whole configuration. Durations are divided by `speedup`, and `spans` resolves the
/// schedules.
pub fn build_configuration(
    organisation: &api::Configuration,
    speedup: f64,
    spans: impl Fn(&api::Schedule) -> Vec<api::UtcSpan>,
) -> api::Configuration {
    let mut configuration = organisation.clone();
    configuration.schedules = schedules(organisation, spans);
    for queue in &mut configuration.queues {
        speed_up_queue(queue, speedup);
    }
    configuration
}

/// Builds only the schedules.
pub fn schedules(
    organisation: &api::Configuration,
    spans: impl Fn(&api::Schedule) -> Vec<api::UtcSpan>,
) -> Vec<api::Schedule> {
    let resolved = organisation.schedules.iter().map(|schedule| api::Schedule {
        id: schedule.id.clone(),
        name: schedule.name.clone(),
        time_zone: schedule.time_zone.clone(),
        spans: spans(schedule),
        ..Default::default()
    });
    resolved.collect()
}

/// Returns a setting's duration divided by `speedup`, in ms.
pub fn scaled_ms(length: Option<Duration>, speedup: f64) -> u64 {
    (length.to_millis() as f64 / speedup) as u64
}

/// Divides a setting's duration by `speedup`, down to `min_ms`.
fn shorten(length: &mut Option<Duration>, speedup: f64, min_ms: u64) {
    *length = to_nonzero_duration(scaled_ms(*length, speedup).max(min_ms));
}

/// Shortens the timers of a queue's routing. Those of a conversation stay in real time.
fn speed_up_queue(queue: &mut api::Queue, speedup: f64) {
    shorten(&mut queue.offer_timeout, speedup, OFFER_TIMEOUT_MS_MIN);
    shorten(&mut queue.max_wait, speedup, 1_000);
    shorten(&mut queue.wrap_up, speedup, 0);
    shorten(&mut queue.aging, speedup, 0);
    shorten(&mut queue.service_level_threshold, speedup, 1);

    let overflows = queue.overflow.iter_mut().map(|rule| &mut rule.after);
    let others = [
        &mut queue.sticky,
        &mut queue.preferred_agent_timeout,
        &mut queue.preferred_team_timeout,
        &mut queue.reoffer_after,
    ];
    for length in overflows
        .chain(others)
        .filter(|length| length.to_millis() > 0)
    {
        shorten(length, speedup, 1);
    }

    // Each step must begin after the one before.
    let mut earliest_ms = 1;
    for step in queue.steps.iter_mut().skip(1) {
        shorten(&mut step.after, speedup, earliest_ms);
        earliest_ms = step.after.to_millis() + 1;
    }
}
