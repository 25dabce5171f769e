//! Conditions for passing a run, such as `start.p99 <= 250ms` or `rejected.percent <= 1%`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::duration::Duration;
use crate::measure::ClientOperation;

/// A limit on one metric of the report.
#[derive(Clone, Debug, PartialEq)]
pub struct Threshold {
    /// The metric.
    pub metric: ThresholdMetric,
    /// The direction of the comparison.
    pub bound: ThresholdBound,
    /// The limit, in the metric's unit.
    pub value: f64,
}

/// The direction of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ThresholdBound {
    /// `<=`.
    AtMost,
    /// `>=`.
    AtLeast,
}

/// A metric of the report.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ThresholdMetric {
    /// The latency of an operation at a percentile, in ms.
    Latency(ClientOperation, Percentile),
    /// The percentage of visitors with an outcome.
    Percentage(OutcomeRate),
}

/// A latency percentile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Percentile {
    /// The median.
    P50,
    /// The 90th percentile.
    P90,
    /// The 99th percentile.
    P99,
    /// The 99.9th percentile.
    P999,
    /// The maximum.
    Max,
}

impl Percentile {
    /// All percentiles with their names.
    pub const ALL: [(Self, &str); 5] = [
        (Self::P50, "p50"),
        (Self::P90, "p90"),
        (Self::P99, "p99"),
        (Self::P999, "p99.9"),
        (Self::Max, "max"),
    ];

    /// Returns the percentile as a fraction.
    pub fn quantile(self) -> f64 {
        match self {
            Self::P50 => 0.5,
            Self::P90 => 0.9,
            Self::P99 => 0.99,
            Self::P999 => 0.999,
            Self::Max => 1.0,
        }
    }

    fn name(self) -> &'static str {
        let known = Self::ALL.iter().find(|(percentile, _)| *percentile == self);
        known.map_or("", |(_, name)| name)
    }
}

/// An outcome that is reported as a percentage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutcomeRate {
    /// The cluster rejected the chat.
    Rejected,
    /// No response arrived in time.
    TimedOut,
    /// The visitor left before an agent answered.
    Abandoned,
    /// Answered within the queue's target, relative to answered and abandoned chats.
    OnTime,
}

impl OutcomeRate {
    /// All outcomes with their names.
    pub const ALL: [(Self, &str); 4] = [
        (Self::Rejected, "rejected"),
        (Self::TimedOut, "timed_out"),
        (Self::Abandoned, "abandoned"),
        (Self::OnTime, "on_time"),
    ];

    fn name(self) -> &'static str {
        let known = Self::ALL.iter().find(|(share, _)| *share == self);
        known.map_or("", |(_, name)| name)
    }
}

impl FromStr for Threshold {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let form =
            || format!("invalid threshold '{text}'; give FIGURE <= VALUE or FIGURE >= VALUE");
        let sides = |sign, bound| {
            text.split_once(sign)
                .map(|(l, r)| (l.trim(), bound, r.trim()))
        };
        let (figure, bound, value) = sides("<=", ThresholdBound::AtMost)
            .or_else(|| sides(">=", ThresholdBound::AtLeast))
            .ok_or_else(form)?;
        let (name, part) = figure.rsplit_once('.').ok_or_else(form)?;
        // `p99.9` itself contains a dot.
        let (name, part) = match name.rsplit_once('.') {
            Some((name, "p99")) if part == "9" => (name, "p99.9"),
            _ => (name, part),
        };
        let figure = if part == "percent" {
            ThresholdMetric::Percentage(parse_name("outcome", name, &OutcomeRate::ALL)?)
        } else {
            let operation = parse_name("operation", name, &ClientOperation::ALL)?;
            let percentile = parse_name("percentile", part, &Percentile::ALL)?;
            ThresholdMetric::Latency(operation, percentile)
        };
        let value = match figure {
            ThresholdMetric::Latency(..) => value.parse::<Duration>().map(|d| d.ms as f64).ok(),
            ThresholdMetric::Percentage(_) => {
                let number = value.strip_suffix('%').unwrap_or(value).trim();
                number.parse().ok().filter(|n| (0.0..=100.0).contains(n))
            }
        };
        let value = value.ok_or_else(|| match figure {
            ThresholdMetric::Latency(..) => format!("'{text}': give a time such as 250ms"),
            ThresholdMetric::Percentage(_) => format!("'{text}': give 0 to 100 percent"),
        })?;
        Ok(Self {
            metric: figure,
            bound,
            value,
        })
    }
}

/// Returns the value with the given name. The error lists all names.
fn parse_name<T: Copy>(what: &str, given: &str, known: &[(T, &str)]) -> Result<T, String> {
    if let Some((value, _)) = known.iter().find(|(_, name)| *name == given) {
        return Ok(*value);
    }

    let names: Vec<_> = known.iter().map(|(_, name)| *name).collect();
    let names = names.join(", ");
    Err(format!("there is no {what} '{given}'; give one of {names}"))
}

impl fmt::Display for Threshold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = match self.bound {
            ThresholdBound::AtMost => "<=",
            ThresholdBound::AtLeast => ">=",
        };
        match self.metric {
            ThresholdMetric::Latency(operation, rank) => {
                let ms = Duration {
                    ms: self.value as u64,
                };
                write!(f, "{}.{} {sign} {ms}", operation.name(), rank.name())
            }
            ThresholdMetric::Percentage(share) => {
                write!(f, "{}.percent {sign} {}%", share.name(), self.value)
            }
        }
    }
}

impl Threshold {
    /// Returns true if the value meets the threshold. A missing value fails.
    pub fn is_met(&self, measured: Option<f64>) -> bool {
        measured.is_some_and(|measured| match self.bound {
            ThresholdBound::AtMost => measured <= self.value,
            ThresholdBound::AtLeast => measured >= self.value,
        })
    }
}

impl Serialize for Threshold {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Threshold {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thresholds_round_trip() {
        for text in [
            "start.p99 <= 250ms",
            "accept.p99.9 <= 1s",
            "rejected.percent <= 0.5%",
            "on_time.percent >= 80%",
        ] {
            let threshold: Threshold = text.parse().expect(text);
            assert_eq!(threshold.to_string(), text);
        }
    }

    #[test]
    fn errors_show_the_expected_form() {
        let error_for = |text: &str| text.parse::<Threshold>().expect_err(text);
        assert!(error_for("start.p99 < 1s").contains("FIGURE <= VALUE"));
        assert!(
            error_for("strat.p99 <= 1s")
                .starts_with("there is no operation 'strat'; give one of start")
        );
        assert!(error_for("start.p98 <= 1s").contains("p99.9"));
        assert!(error_for("rejected.percent <= 101%").contains("0 to 100"));
        assert!(error_for("start.p99 <= 1").contains("250ms"));
    }

    #[test]
    fn missing_measurement_fails() {
        let threshold: Threshold = "start.p99 <= 250ms".parse().expect("one");
        assert!(!threshold.is_met(None) && threshold.is_met(Some(250.0)));
        assert!(!threshold.is_met(Some(250.1)));
    }
}
