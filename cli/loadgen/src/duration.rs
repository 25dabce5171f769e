//! Lengths of time in scenario files and thresholds.

use std::fmt;
use std::str::FromStr;

use meridian_time::{DurationError, format_millis, parse_millis};
use serde::{Deserialize, Serialize};

/// A duration in milliseconds, written `20s`, `2m40s` or `0s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Duration {
    /// Milliseconds.
    pub ms: u64,
}

impl Duration {
    /// The zero duration.
    pub const ZERO: Self = Self { ms: 0 };

    /// Creates a duration from whole seconds.
    pub const fn secs(seconds: u64) -> Self {
        Self { ms: seconds * 1000 }
    }
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_millis(self.ms))
    }
}

impl FromStr for Duration {
    type Err = DurationError;

    fn from_str(text: &str) -> Result<Self, DurationError> {
        parse_millis(text).map(|ms| Self { ms })
    }
}

impl From<Duration> for String {
    fn from(duration: Duration) -> Self {
        duration.to_string()
    }
}

impl TryFrom<String> for Duration {
    type Error = DurationError;

    fn try_from(text: String) -> Result<Self, DurationError> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_round_trip_and_reject_typos() {
        for (text, ms) in [
            ("0s", 0),
            ("20s", 20_000),
            ("2m40s", 160_000),
            ("1h5ms", 3_600_005),
        ] {
            assert_eq!(text.parse(), Ok(Duration { ms }));
            assert_eq!(Duration { ms }.to_string(), text);
        }
        for text in [
            "",
            "20",
            "s",
            "-1s",
            "1.5s",
            "1m2m",
            "5s1h",
            "9 s",
            "1w",
            "99999999999999h",
        ] {
            assert!(text.parse::<Duration>().is_err(), "{text}");
        }
    }
}
