//! Renders a queue's availability and the estimated wait.

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::Availability;
use meridian_proto::time::ToMillis as _;

use crate::output::DisplayClock;
use crate::time::format_millis;

/// Formats an estimate in whole seconds. It is not more precise than that.
pub(super) fn format_estimate(ms: u64) -> String {
    format_millis(ms / 1000 * 1000)
}

/// Formats the mean and the range of a wait.
pub(super) fn format_wait_range(wait: &api::ExpectedWait) -> String {
    let [mean, low, high] =
        [wait.mean, wait.low, wait.high].map(|it| format_estimate(it.to_millis()));
    if low == high {
        mean
    } else {
        format!("{mean} ({low} to {high})")
    }
}

/// Describes the availability and estimated wait for a new chat in one line.
pub fn describe_availability(estimate: &api::EstimateWaitResponse, clock: &DisplayClock) -> String {
    let mut text = match estimate.availability() {
        Availability::Open => "open: an agent is available now",
        Availability::Busy => "busy: the chat would wait for an agent",
        Availability::Unstaffed => "unstaffed: no eligible agent is at work",
        Availability::Full => "full: the chat would be rejected, because the queue is at its limit",
        Availability::Closed => "closed: the chat would be deferred until the queue opens",
        Availability::Unspecified => "unknown to this version",
    }
    .to_owned();

    if estimate.position != 0 {
        text += &format!("; position {}", estimate.position);
    }
    if let Some(wait) = &estimate.expected_wait {
        text += &format!("; estimated wait {}", format_wait_range(wait));
    }
    if !estimate.opens_local.is_empty() {
        let opens = clock.format_relative(estimate.opens_at.to_millis());
        text += &format!("; from {}, {opens}", estimate.opens_local);
    }
    text
}

#[cfg(test)]
mod tests {
    use meridian_proto::time::{to_duration, to_timestamp};

    use super::*;
    use jiff::tz::TimeZone;

    #[test]
    fn omits_a_range_whose_ends_read_alike() {
        let wait = api::ExpectedWait {
            mean: to_duration(30_400),
            low: to_duration(30_000),
            high: to_duration(30_900),
        };
        assert_eq!(format_wait_range(&wait), "30s");
    }

    #[test]
    fn shows_wait_range_and_local_opening_time() {
        let clock = DisplayClock {
            now_ms: 0,
            time_zone: TimeZone::UTC,
        };
        let busy = api::EstimateWaitResponse {
            availability: api::Availability::Busy.into(),
            position: 2,
            expected_wait: Some(api::ExpectedWait {
                mean: to_duration(90_400),
                low: to_duration(26_000),
                high: to_duration(154_000),
            }),
            ..Default::default()
        };
        assert_eq!(
            describe_availability(&busy, &clock),
            "busy: the chat would wait for an agent; position 2; estimated wait 1m30s (26s to \
             2m34s)"
        );
        let closed = api::EstimateWaitResponse {
            availability: api::Availability::Closed.into(),
            opens_at: to_timestamp(3_600_000),
            opens_local: "1969-12-31T22:00:00-03:00".to_owned(),
            ..Default::default()
        };
        assert_eq!(
            describe_availability(&closed, &clock),
            "closed: the chat would be deferred until the queue opens; from \
             1969-12-31T22:00:00-03:00, in 1h"
        );
    }
}
