//! Latency over time, by operation and region.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use super::{ClientOperation, LATENCY_US_MAX, LatencyHistogram};

/// The number of intervals into which a long run is divided. It bounds the size of a report.
const INTERVALS: u64 = 100;
/// Significant digits of an interval's histograms. Each is read and cleared while clients wait.
const DIGITS: u8 = 2;

/// The latencies of one operation in one period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LatencySummary {
    /// The operation.
    pub operation: ClientOperation,
    /// The clients' region, or `null` for all regions.
    pub region: Option<String>,
    /// The number of operations.
    pub count: u64,
    /// The median.
    pub p50_ms: f64,
    /// The 95th percentile.
    pub p95_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
}

impl LatencySummary {
    pub(crate) fn new(
        operation: ClientOperation,
        region: Option<String>,
        histogram: &LatencyHistogram,
    ) -> Self {
        Self {
            operation,
            region,
            count: histogram.len(),
            p50_ms: histogram.value_at_quantile(0.5) as f64 / 1_000.0,
            p95_ms: histogram.value_at_quantile(0.95) as f64 / 1_000.0,
            p99_ms: histogram.value_at_quantile(0.99) as f64 / 1_000.0,
        }
    }
}

/// The operations that completed in each interval of a run, including the warm-up.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LatencyTimeline {
    /// The length of an interval.
    pub interval_seconds: u64,
    /// The intervals, from the start of the run.
    pub intervals: Vec<Vec<LatencySummary>>,
}

impl LatencyTimeline {
    /// Merges another share. Percentiles cannot be added, so the higher one is kept.
    pub(crate) fn merge(&mut self, other: Self) {
        self.interval_seconds = self.interval_seconds.max(other.interval_seconds);
        let longest = self.intervals.len().max(other.intervals.len());
        self.intervals.resize(longest, Vec::new());

        for (own, others) in self.intervals.iter_mut().zip(other.intervals) {
            for other in others {
                merge_summary(own, other);
            }
        }
    }
}

fn merge_summary(interval: &mut Vec<LatencySummary>, other: LatencySummary) {
    let own = interval
        .iter_mut()
        .find(|own| own.operation == other.operation && own.region == other.region);
    let Some(own) = own else {
        interval.push(other);
        return;
    };

    own.count += other.count;
    own.p50_ms = own.p50_ms.max(other.p50_ms);
    own.p95_ms = own.p95_ms.max(other.p95_ms);
    own.p99_ms = own.p99_ms.max(other.p99_ms);
}

/// Builds a [`LatencyTimeline`].
pub(crate) struct TimelineRecorder {
    completed: LatencyTimeline,
    current: BTreeMap<(ClientOperation, Option<String>), LatencyHistogram>,
    seconds: u64,
}

impl TimelineRecorder {
    /// Creates a recorder for a run of about this length.
    pub(crate) fn new(length_ms: u64) -> Self {
        Self {
            completed: LatencyTimeline {
                interval_seconds: length_ms.div_ceil(INTERVALS * 1_000).max(1),
                intervals: Vec::new(),
            },
            current: BTreeMap::new(),
            seconds: 0,
        }
    }

    pub(crate) fn record_latency(&mut self, operation: ClientOperation, region: &str, us: u64) {
        for region in [None, Some(region.to_owned())] {
            let histogram = self.current.entry((operation, region));
            histogram
                .or_insert_with(new_histogram)
                .saturating_record(us);
        }
    }

    /// Completes a second, and the interval if that was its last.
    pub(crate) fn complete_second(&mut self) {
        self.seconds += 1;
        if self.seconds == self.completed.interval_seconds {
            self.seconds = 0;
            let interval = self.summarize_current();
            self.completed.intervals.push(interval);
            self.current.clear();
        }
    }

    /// Returns the timeline, including the unfinished interval.
    pub(crate) fn read_timeline(&self) -> LatencyTimeline {
        let mut timeline = self.completed.clone();
        if !self.current.is_empty() {
            timeline.intervals.push(self.summarize_current());
        }
        timeline
    }

    fn summarize_current(&self) -> Vec<LatencySummary> {
        self.current
            .iter()
            .map(|((operation, region), histogram)| {
                LatencySummary::new(*operation, region.clone(), histogram)
            })
            .collect()
    }
}

fn new_histogram() -> LatencyHistogram {
    // The constant bounds are valid, so this cannot fail.
    Histogram::new_with_bounds(1, LATENCY_US_MAX, DIGITS).unwrap_or_else(|_| unreachable!())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the region, count and p99 in µs of each summary.
    fn list_figures(interval: &[LatencySummary]) -> Vec<(Option<&str>, u64, f64)> {
        interval
            .iter()
            .map(|s| (s.region.as_deref(), s.count, (s.p99_ms * 1_000.0).round()))
            .collect()
    }

    #[test]
    fn keeps_regions_and_intervals_apart() {
        let mut recorder = TimelineRecorder::new(200_000);
        recorder.record_latency(ClientOperation::Start, "eu", 10);
        recorder.complete_second();
        recorder.record_latency(ClientOperation::Start, "us", 200);
        recorder.complete_second();
        recorder.record_latency(ClientOperation::Start, "us", 30);

        let mut timeline = recorder.read_timeline();
        assert_eq!(timeline.interval_seconds, 2);
        assert_eq!(
            list_figures(&timeline.intervals[0]),
            [
                (None, 2, 200.0),
                (Some("eu"), 1, 10.0),
                (Some("us"), 1, 200.0)
            ]
        );

        recorder.record_latency(ClientOperation::Start, "us", 50);
        timeline.merge(recorder.read_timeline());
        assert_eq!(
            list_figures(&timeline.intervals[1]),
            [(None, 3, 50.0), (Some("us"), 3, 50.0)]
        );
    }
}
