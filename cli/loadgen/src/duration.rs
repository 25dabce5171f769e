//! Lengths of time in scenario files and thresholds.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Text that is not a duration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a duration; give whole numbers with h, m, s or ms, such as 2m40s")]
pub struct InvalidDuration(String);

/// A duration in milliseconds, written `20s`, `2m40s` or `0s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Duration {
    /// Milliseconds.
    pub ms: u64,
}

const UNITS: [(&str, u64); 4] = [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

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
        if self.ms == 0 {
            return f.write_str("0s");
        }
        let mut left = self.ms;
        for (unit, ms) in UNITS {
            if left >= ms {
                write!(f, "{}{unit}", left / ms)?;
                left %= ms;
            }
        }
        Ok(())
    }
}

impl FromStr for Duration {
    type Err = InvalidDuration;

    fn from_str(text: &str) -> Result<Self, InvalidDuration> {
        let ms = parse_ms(text).ok_or_else(|| InvalidDuration(text.to_owned()))?;
        Ok(Self { ms })
    }
}

fn parse_ms(text: &str) -> Option<u64> {
    let mut rest = text;
    let mut total = 0u64;
    // Units must descend, so typos such as 1m2m or 5s1h are rejected.
    let mut units = UNITS.iter();
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        let (unit, tail) = tail.split_at(tail.bytes().take_while(u8::is_ascii_alphabetic).count());
        let (_, unit_ms) = units.find(|(name, _)| *name == unit)?;

        total = total.checked_add(number.parse::<u64>().ok()?.checked_mul(*unit_ms)?)?;
        rest = tail;
    }

    (!text.is_empty()).then_some(total)
}

impl From<Duration> for String {
    fn from(duration: Duration) -> Self {
        duration.to_string()
    }
}

impl TryFrom<String> for Duration {
    type Error = InvalidDuration;

    fn try_from(text: String) -> Result<Self, InvalidDuration> {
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
            "1d",
            "99999999999999h",
        ] {
            assert!(text.parse::<Duration>().is_err(), "{text}");
        }
    }
}
