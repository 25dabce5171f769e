//! Parses and formats durations and timestamps.

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;

pub use meridian_time::{DurationError, format_millis, format_rough, parse_millis};

/// An error from parsing a timeout.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimeoutError {
    /// The text is no duration.
    #[error(transparent)]
    Invalid(#[from] DurationError),
    /// The timeout is outside 1 ms to 1 h.
    #[error("{0} is out of bounds; give 1ms to 1h")]
    OutOfBounds(String),
}

/// Parses a duration in the syntax of [`parse_millis`].
///
/// # Errors
/// See [`DurationError`].
pub fn parse_duration(text: &str) -> Result<Duration, DurationError> {
    parse_millis(text).map(Duration::from_millis)
}

/// Parses a timeout between 1 ms and 1 h.
///
/// # Errors
/// See [`TimeoutError`].
pub fn parse_timeout(text: &str) -> Result<Duration, TimeoutError> {
    let timeout = parse_duration(text)?;
    let bounds = Duration::from_millis(1)..=Duration::from_hours(1);
    if bounds.contains(&timeout) {
        Ok(timeout)
    } else {
        Err(TimeoutError::OutOfBounds(text.to_owned()))
    }
}

/// Parses an RFC 3339 time into milliseconds since the Unix epoch.
///
/// # Errors
/// Fails if the text is not a valid time after the start of 1970.
pub fn parse_timestamp_ms(text: &str) -> Result<i64, String> {
    let at = text.parse::<Timestamp>();
    let at =
        at.map_err(|_| format!("'{text}' is not a time; write it like 2026-12-01T09:00:00Z"))?;
    if at.as_millisecond() <= 0 {
        return Err(format!("'{text}' is not after the start of 1970"));
    }

    Ok(at.as_millisecond())
}

/// Formats a time relative to `now_ms`: `2m40s ago`, `in 3h`, `now`.
pub fn format_relative(at_ms: i64, now_ms: i64) -> String {
    let distance = at_ms.abs_diff(now_ms);
    match at_ms {
        _ if distance < 1_000 => "now".to_owned(),
        at if at < now_ms => format!("{} ago", format_rough(distance)),
        _ => format!("in {}", format_rough(distance)),
    }
}

/// Formats a time as RFC 3339 in UTC with milliseconds. Returns `None` for 0, which means unset.
pub fn rfc3339(at_ms: i64) -> Option<String> {
    let at = Timestamp::from_millisecond(at_ms)
        .ok()
        .filter(|_| at_ms != 0)?;
    Some(format!("{at:.3}"))
}

/// Formats a time as RFC 3339 in `zone` with whole seconds. Returns `-` for 0, which means unset.
pub fn format_local(at_ms: i64, zone: &TimeZone) -> String {
    match Timestamp::from_millisecond(at_ms) {
        Ok(at) if at_ms != 0 => {
            let at = at.to_zoned_datetime(zone.clone());
            at.strftime("%Y-%m-%dT%H:%M:%S%:z").to_string()
        }
        _ => "-".to_owned(),
    }
}

/// Returns the current Unix time in milliseconds.
pub fn now_ms() -> i64 {
    Timestamp::now().as_millisecond()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_bounded() {
        for text in ["1ms", "10s", "1h"] {
            assert!(parse_timeout(text).is_ok(), "{text}");
        }
        for text in ["0", "0s", "1h1ms", "99d"] {
            let refused = format!("{text} is out of bounds; give 1ms to 1h");
            assert_eq!(parse_timeout(text).unwrap_err().to_string(), refused);
        }
    }

    #[test]
    fn formats_relative_and_local_times() {
        assert_eq!(format_relative(1_000_000, 1_160_000), "2m40s ago");
        assert_eq!(format_relative(10_800_000, 0), "in 3h");
        assert_eq!(format_relative(5, 900), "now");
        assert_eq!(format_relative(0, 446_400_000 + 59_000), "5d4h ago");
        let zones = jiff::tz::TimeZoneDatabase::bundled();
        let zone = zones.get("America/Sao_Paulo").unwrap();
        assert_eq!(
            format_local(1_767_225_600_000, &zone),
            "2025-12-31T21:00:00-03:00"
        );
        assert_eq!(format_local(0, &zone), "-");
        assert_eq!(
            rfc3339(1_767_225_600_007).as_deref(),
            Some("2026-01-01T00:00:00.007Z")
        );
        assert_eq!(rfc3339(0), None);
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
