//! Converts between milliseconds and the `Timestamp` and `Duration` of the public API.
//!
//! The `to_…` functions return the value of a message field, which is an `Option`.
//! [`ToMillis`] reads such a field.

use std::fmt;

use meridian_time::{Millis, UtcTime};
pub use prost_types::{Duration, Timestamp};

use crate::livechat::v1::UtcSpan;

/// The last millisecond of the year 9999, which is the latest valid [`Timestamp`].
pub const TIMESTAMP_MS_MAX: i64 = 253_402_300_799_999;

/// 10,000 years, which is the longest valid [`Duration`].
const DURATION_MS_MAX: u64 = 315_576_000_000_000;

const NANOS_PER_MS: i32 = 1_000_000;
const NANOS_PER_SECOND: i32 = 1_000_000_000;

/// An instant that a [`Timestamp`] can hold. Clients give plain milliseconds since 1970.
pub trait TimestampValue {
    /// Returns the milliseconds since 1970, or 0 for no instant.
    fn epoch_millis(self) -> i64;
}

impl TimestampValue for i64 {
    fn epoch_millis(self) -> i64 {
        self
    }
}

impl TimestampValue for UtcTime {
    fn epoch_millis(self) -> i64 {
        self.as_millis()
    }
}

impl TimestampValue for Option<UtcTime> {
    fn epoch_millis(self) -> i64 {
        self.map_or(0, UtcTime::as_millis)
    }
}

/// A length of time that a [`Duration`] can hold. Clients give plain milliseconds.
pub trait DurationValue {
    /// Returns the milliseconds, or 0 for a negative length.
    fn length_millis(self) -> u64;
}

impl DurationValue for u64 {
    fn length_millis(self) -> u64 {
        self
    }
}

impl DurationValue for Millis {
    fn length_millis(self) -> u64 {
        self.to_u64()
    }
}

/// Converts an instant to a field. Leaves it unset for `None`, and up to the start of 1970.
///
/// Saturates at [`TIMESTAMP_MS_MAX`], because JSON cannot express a later time.
pub fn to_timestamp(time: impl TimestampValue) -> Option<Timestamp> {
    let ms = time.epoch_millis().min(TIMESTAMP_MS_MAX);
    (ms > 0).then(|| Timestamp {
        seconds: ms / 1_000,
        nanos: (ms % 1_000) as i32 * NANOS_PER_MS,
    })
}

/// Converts a length to a field that is set, even for 0. Saturates at 10,000 years.
pub fn to_duration(length: impl DurationValue) -> Option<Duration> {
    let ms = length.length_millis().min(DURATION_MS_MAX);
    Some(Duration {
        seconds: (ms / 1_000) as i64,
        nanos: (ms % 1_000) as i32 * NANOS_PER_MS,
    })
}

/// Converts a length to a field. Leaves it unset for 0.
pub fn to_nonzero_duration(length: impl DurationValue) -> Option<Duration> {
    let ms = length.length_millis();
    to_duration(ms).filter(|_| ms > 0)
}

impl UtcSpan {
    /// Creates a span from its first instant, and the first one after it.
    pub fn from_millis<T: TimestampValue>(start: T, end: T) -> Self {
        Self {
            starts_at: to_timestamp(start),
            ends_at: to_timestamp(end),
        }
    }
}

/// The reason a [`Timestamp`] or [`Duration`] is invalid. Its text follows a field's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeError {
    /// The nanoseconds are not a fraction of a second.
    Malformed,
    /// The duration is negative.
    Negative,
    /// The duration exceeds 10,000 years.
    TooLong,
    /// The timestamp is before 1970 or after 9999.
    OutOfRange,
}

impl fmt::Display for TimeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "must have 0 to 999999999 nanos",
            Self::Negative => "must not be negative",
            Self::TooLong => "is too long",
            Self::OutOfRange => "must be in the years 1970 to 9999",
        })
    }
}

impl std::error::Error for TimeError {}

/// Reads a [`Timestamp`] or a [`Duration`] as milliseconds. An unset field reads as 0.
///
/// A timestamp rounds down. A duration rounds up, so that a short one does not become "none".
pub trait ToMillis {
    /// `i64` for a timestamp, and `u64` for a duration.
    type Number: Default;

    /// Returns the milliseconds of a value from a request.
    ///
    /// # Errors
    /// Fails if the value is malformed, negative or out of range.
    fn try_to_millis(&self) -> Result<Self::Number, TimeError>;

    /// Returns the milliseconds of a trusted value, such as a node's response; 0 if it is invalid.
    fn to_millis(&self) -> Self::Number {
        self.try_to_millis().unwrap_or_default()
    }
}

impl ToMillis for Timestamp {
    type Number = i64;

    fn try_to_millis(&self) -> Result<i64, TimeError> {
        if !(0..NANOS_PER_SECOND).contains(&self.nanos) {
            return Err(TimeError::Malformed);
        }
        if !(0..=TIMESTAMP_MS_MAX / 1_000).contains(&self.seconds) {
            return Err(TimeError::OutOfRange);
        }

        Ok(self.seconds * 1_000 + i64::from(self.nanos / NANOS_PER_MS))
    }
}

impl ToMillis for Duration {
    type Number = u64;

    fn try_to_millis(&self) -> Result<u64, TimeError> {
        if self.seconds < 0 || self.nanos < 0 {
            return Err(TimeError::Negative);
        }
        if self.nanos >= NANOS_PER_SECOND {
            return Err(TimeError::Malformed);
        }
        let seconds = self.seconds.unsigned_abs();
        if seconds > DURATION_MS_MAX / 1_000 {
            return Err(TimeError::TooLong);
        }

        let nanos = self.nanos.unsigned_abs();
        Ok(seconds * 1_000 + u64::from(nanos.div_ceil(NANOS_PER_MS.unsigned_abs())))
    }
}

impl<T: ToMillis> ToMillis for Option<T> {
    type Number = T::Number;

    fn try_to_millis(&self) -> Result<T::Number, TimeError> {
        match self {
            Some(value) => value.try_to_millis(),
            None => Ok(T::Number::default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn milliseconds_survive_a_round_trip() {
        for ms in [0, 1, 999, 1_500, 1_790_000_000_123, TIMESTAMP_MS_MAX] {
            let length = ms.unsigned_abs();
            assert_eq!(to_timestamp(ms).try_to_millis(), Ok(ms));
            assert_eq!(to_duration(length).try_to_millis(), Ok(length));
        }
    }

    #[test]
    fn zero_is_unset_except_in_to_duration() {
        assert_eq!(to_timestamp(0), None);
        assert_eq!(to_nonzero_duration(0), None);
        assert_eq!(to_duration(0), Some(Duration::default()));
    }

    #[test]
    fn extreme_milliseconds_saturate() {
        assert_eq!(to_timestamp(i64::MIN), None);
        assert_eq!(to_timestamp(i64::MAX).to_millis(), TIMESTAMP_MS_MAX);
        assert_eq!(to_duration(u64::MAX).to_millis(), DURATION_MS_MAX);
    }

    #[test]
    fn timestamps_round_down_and_durations_round_up() {
        let seconds = 1;
        let nanos = 1;
        assert_eq!(Timestamp { seconds, nanos }.to_millis(), 1_000);
        assert_eq!(Duration { seconds, nanos }.to_millis(), 1_001);
    }

    #[test]
    fn rejects_invalid_timestamps() {
        for (seconds, nanos, error) in [
            (-1, 0, TimeError::OutOfRange),
            (i64::MAX, 0, TimeError::OutOfRange),
            (1, -1, TimeError::Malformed),
            (1, NANOS_PER_SECOND, TimeError::Malformed),
        ] {
            assert_eq!(Timestamp { seconds, nanos }.try_to_millis(), Err(error));
        }
    }

    #[test]
    fn rejects_invalid_durations() {
        for (seconds, nanos, error) in [
            (i64::MIN, 0, TimeError::Negative),
            (1, -1, TimeError::Negative),
            (i64::MAX, 0, TimeError::TooLong),
            (1, NANOS_PER_SECOND, TimeError::Malformed),
        ] {
            assert_eq!(Duration { seconds, nanos }.try_to_millis(), Err(error));
        }
    }
}
