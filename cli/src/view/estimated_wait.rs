//! Views of queue availability and the estimated wait.

use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use super::{chance_word, non_empty};
use crate::output::DisplayClock;
use crate::time::{format_millis, rfc3339};

/// A chat's estimated wait.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct WaitView {
    mean_ms: u32,
    low_ms: u32,
    high_ms: u32,
}

impl From<api::ExpectedWait> for WaitView {
    fn from(w: api::ExpectedWait) -> Self {
        Self {
            mean_ms: w.mean_ms,
            low_ms: w.low_ms,
            high_ms: w.high_ms,
        }
    }
}

impl WaitView {
    /// Formats the mean and range in whole seconds. The estimate is not more precise than that.
    pub fn format_range(&self) -> String {
        let seconds = |ms: u32| format_millis(u64::from(ms) / 1000 * 1000);
        format!(
            "{} ({} to {})",
            seconds(self.mean_ms),
            seconds(self.low_ms),
            seconds(self.high_ms)
        )
    }

    /// Formats only the mean.
    pub fn format_mean(&self) -> String {
        format_millis(u64::from(self.mean_ms) / 1000 * 1000)
    }
}

/// The availability and estimated wait for a new chat.
#[derive(Clone, Debug, Serialize)]
pub struct AvailabilityView {
    availability: String,
    position: Option<u32>,
    expected_wait: Option<WaitView>,
    opens_at: Option<String>,
    opens_local: Option<String>,
    #[serde(skip)]
    opens_ms: i64,
}

impl From<api::EstimateWaitResponse> for AvailabilityView {
    fn from(o: api::EstimateWaitResponse) -> Self {
        Self {
            availability: chance_word(o.availability),
            position: (o.position != 0).then_some(o.position),
            expected_wait: o.expected_wait.map(WaitView::from),
            opens_at: rfc3339(o.opens_ms),
            opens_local: non_empty(o.opens_local),
            opens_ms: o.opens_ms,
        }
    }
}

impl AvailabilityView {
    /// Returns a one-line description.
    pub fn describe_availability(&self, clock: &DisplayClock) -> String {
        let mut text = match self.availability.as_str() {
            "open" => "open: an agent is available now",
            "busy" => "busy: the chat would wait for an agent",
            "unstaffed" => "unstaffed: no eligible agent is at work",
            "full" => "full: the chat would be rejected, because the queue is at its limit",
            "closed" => "closed: the chat would be deferred until the queue opens",
            _ => "unknown to this version",
        }
        .to_owned();
        if let Some(position) = self.position {
            text += &format!("; position {position}");
        }
        if let Some(wait) = self.expected_wait {
            text += &format!("; estimated wait {}", wait.format_range());
        }
        if let Some(local) = &self.opens_local {
            text += &format!("; from {local}, {}", clock.format_relative(self.opens_ms));
        }
        text
    }
}

/// Parses an RFC 3339 time into milliseconds since the Unix epoch.
///
/// # Errors
/// Fails if the text is not a valid time.
pub fn parse_timestamp_ms(text: &str) -> Result<i64, String> {
    let at = text.parse::<jiff::Timestamp>();
    at.map(|at| at.as_millisecond())
        .map_err(|_| format!("'{text}' is not a time; write it like 2026-12-01T09:00:00Z"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::tz::TimeZone;

    #[test]
    fn shows_wait_range_and_local_opening_time() {
        let clock = DisplayClock {
            now_ms: 0,
            time_zone: TimeZone::UTC,
        };
        let busy = AvailabilityView::from(api::EstimateWaitResponse {
            availability: api::Availability::Busy.into(),
            position: 2,
            expected_wait: Some(api::ExpectedWait {
                mean_ms: 90_400,
                low_ms: 26_000,
                high_ms: 154_000,
            }),
            ..Default::default()
        });
        assert_eq!(
            busy.describe_availability(&clock),
            "busy: the chat would wait for an agent; position 2; estimated wait 1m30s (26s to \
             2m34s)"
        );
        let closed = AvailabilityView::from(api::EstimateWaitResponse {
            availability: api::Availability::Closed.into(),
            opens_ms: 3_600_000,
            opens_local: "1969-12-31T22:00:00-03:00".to_owned(),
            ..Default::default()
        });
        assert_eq!(
            closed.describe_availability(&clock),
            "closed: the chat would be deferred until the queue opens; from \
             1969-12-31T22:00:00-03:00, in 1h"
        );
    }

    #[test]
    fn parses_a_time_or_suggests_an_example() {
        assert_eq!(parse_timestamp_ms("1970-01-01T00:00:01Z"), Ok(1_000));
        assert_eq!(
            parse_timestamp_ms("tomorrow").unwrap_err(),
            "'tomorrow' is not a time; write it like 2026-12-01T09:00:00Z"
        );
    }
}
