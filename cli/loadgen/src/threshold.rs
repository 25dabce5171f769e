//! Conditions for passing a run, such as `start.p99 <= 250ms` or `rejected.percent <= 1%`.
//!
//! A region in front, as in `eu.start.p95 <= 250ms`, limits a condition to its clients.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::duration::Duration;
use crate::measure::{ClientOperation, is_failed_latency};

/// A limit on one metric of the report.
#[derive(Clone, Debug, PartialEq)]
pub struct Threshold {
    /// The region of the clients. `None` means all regions.
    pub region: Option<String>,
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
    /// The percentage of visitors or calls with an outcome.
    Percentage(OutcomeRate),
}

impl ThresholdMetric {
    /// Returns true if the metric includes time in the queue.
    pub fn depends_on_staffing(self) -> bool {
        matches!(
            self,
            Self::Latency(ClientOperation::Offer | ClientOperation::Answer, _)
                | Self::Percentage(OutcomeRate::Abandoned | OutcomeRate::OnTime)
        )
    }
}

/// A latency percentile.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Percentile {
    /// The latency that this percentage of operations does not exceed.
    Rank(f64),
    /// The maximum.
    Max,
}

impl Percentile {
    /// The median.
    pub const P50: Self = Self::Rank(50.0);
    /// The 90th percentile.
    pub const P90: Self = Self::Rank(90.0);
    /// The 95th percentile.
    pub const P95: Self = Self::Rank(95.0);
    /// The 99th percentile.
    pub const P99: Self = Self::Rank(99.0);
    /// The 99.9th percentile.
    pub const P999: Self = Self::Rank(99.9);
}

impl FromStr for Percentile {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "max" {
            return Ok(Self::Max);
        }

        let rank = text.strip_prefix('p').and_then(|r| r.parse::<f64>().ok());
        let rank = rank.filter(|rank| *rank > 0.0 && *rank <= 100.0);
        rank.map(Self::Rank).ok_or_else(|| {
            format!("there is no percentile '{text}'; give one such as p50, p95, p99.9 or max")
        })
    }
}

impl fmt::Display for Percentile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rank(rank) => write!(f, "p{rank}"),
            Self::Max => f.write_str("max"),
        }
    }
}

/// An outcome that is reported as a percentage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutcomeRate {
    /// The cluster rejected the chat.
    Rejected,
    /// No response arrived in time.
    TimedOut,
    /// A call other than a start was rejected for good, or never answered.
    Failed,
    /// The visitor left before an agent answered, or their chat never started.
    Abandoned,
    /// Answered within the queue's target, relative to all visitors who were not deferred.
    OnTime,
}

impl OutcomeRate {
    /// All outcomes with their names.
    pub const ALL: [(Self, &str); 5] = [
        (Self::Rejected, "rejected"),
        (Self::TimedOut, "timed_out"),
        (Self::Failed, "failed"),
        (Self::Abandoned, "abandoned"),
        (Self::OnTime, "on_time"),
    ];

    /// The outcomes that fail a run unless a threshold allows them.
    pub const ERRORS: [Self; 3] = [Self::Rejected, Self::TimedOut, Self::Failed];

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
        let (region, figure) = split_region(figure);
        let (name, part) = figure.split_once('.').ok_or_else(form)?;
        let figure = if part == "percent" {
            ThresholdMetric::Percentage(parse_name("outcome", name, &OutcomeRate::ALL)?)
        } else {
            let operation = parse_name("operation", name, &ClientOperation::ALL)?;
            ThresholdMetric::Latency(operation, part.parse()?)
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
            region,
            metric: figure,
            bound,
            value,
        })
    }
}

/// Splits the region off a figure such as `eu.start.p99.9`. A region's id may contain dots.
fn split_region(figure: &str) -> (Option<String>, &str) {
    // In `start.p99.9`, the last dot belongs to the percentile.
    let has_fraction = figure
        .rsplit_once('.')
        .is_some_and(|(_, last)| last.starts_with(|c: char| c.is_ascii_digit()));
    let own_dots = 1 + usize::from(has_fraction);

    match figure.rmatch_indices('.').nth(own_dots) {
        Some((at, _)) => (Some(figure[..at].to_owned()), &figure[at + 1..]),
        None => (None, figure),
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
        if let Some(region) = &self.region {
            write!(f, "{region}.")?;
        }

        match self.metric {
            ThresholdMetric::Latency(operation, rank) => {
                let ms = Duration {
                    ms: self.value as u64,
                };
                write!(f, "{}.{rank} {sign} {ms}", operation.name())
            }
            ThresholdMetric::Percentage(share) => {
                write!(f, "{}.percent {sign} {}%", share.name(), self.value)
            }
        }
    }
}

impl Threshold {
    /// Returns true if the value meets the threshold. A missing value fails, as does a failed call.
    pub fn is_met(&self, measured: Option<f64>) -> bool {
        let measured = measured.filter(|value| !is_failed_latency(*value));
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
            "start.p95 <= 250ms",
            "start.max <= 1s",
            "eu.deliver.p99.99 <= 1s",
            "us.start.p75 <= 1s",
            "ap.timed_out.percent <= 1%",
            "eu.west.1.failed.percent <= 1%",
            "eu.west.1.start.p99.9 <= 1s",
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
        for percentile in ["p0", "p101", "p999", "pNaN", "95", "mean"] {
            assert!(error_for(&format!("start.{percentile} <= 1s")).contains("p99.9"));
        }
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
