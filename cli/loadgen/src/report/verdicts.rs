//! Checks a report against its thresholds, and against those that its errors imply.

use serde::{Deserialize, Serialize};

use super::LoadReport;
use crate::measure::{OutcomeCounts, is_failed_latency};
use crate::threshold::{OutcomeRate, Threshold, ThresholdBound, ThresholdMetric};

/// The result of checking a threshold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    /// The threshold.
    pub threshold: String,
    /// The measured value in ms or percent, or `null` without samples. A latency of an hour or
    /// more stands for a failed call.
    pub measured: Option<f64>,
    /// True if the threshold was met.
    pub passed: bool,
}

impl Verdict {
    /// Formats the measured value with its unit.
    pub fn format_measured(&self) -> String {
        match self.measured {
            None => "nothing".to_owned(),
            Some(percent) if self.threshold.ends_with('%') => format!("{percent:.2} %"),
            Some(ms) if is_failed_latency(ms) => "a failed call".to_owned(),
            Some(ms) => format!("{ms:.1} ms"),
        }
    }
}

impl LoadReport {
    pub(super) fn evaluate_thresholds(&mut self) {
        let verdicts = self.list_thresholds().into_iter().map(|threshold| {
            let measured = self.measure_metric(&threshold);
            Verdict {
                threshold: threshold.to_string(),
                measured,
                passed: threshold.is_met(measured),
            }
        });
        self.verdicts = verdicts.collect();
    }

    /// Returns the threshold of each verdict: the scenario's, then a limit of zero for each kind of
    /// error that occurred and that the scenario does not allow.
    pub(crate) fn list_thresholds(&self) -> Vec<Threshold> {
        let mut thresholds = self.scenario.thresholds.clone();
        for error in OutcomeRate::ERRORS {
            let forbid = |region| Threshold {
                region,
                metric: ThresholdMetric::Percentage(error),
                bound: ThresholdBound::AtMost,
                value: 0.0,
            };
            let mut implied = Vec::from_iter(self.list_strict_regions(error).map(forbid));
            implied.retain(|threshold| self.measure_metric(threshold) > Some(0.0));
            thresholds.extend(implied);
        }
        thresholds
    }

    /// Lists the regions in which no threshold allows an error. `None` stands for all of them.
    fn list_strict_regions(&self, error: OutcomeRate) -> impl Iterator<Item = Option<String>> {
        let limits = self.scenario.thresholds.iter().filter(|threshold| {
            threshold.metric == ThresholdMetric::Percentage(error)
                && threshold.bound == ThresholdBound::AtMost
        });
        let allowed = Vec::from_iter(limits.map(|threshold| threshold.region.clone()));

        let mut regions = Vec::new();
        if allowed.is_empty() {
            regions.push(None);
        } else if !allowed.contains(&None) {
            regions.extend(self.regions.keys().cloned().map(Some));
            regions.retain(|region| !allowed.contains(region));
        }
        regions.into_iter()
    }

    /// Returns the value that a threshold limits, or `None` without samples.
    fn measure_metric(&self, threshold: &Threshold) -> Option<f64> {
        match threshold.metric {
            ThresholdMetric::Latency(operation, percentile) => {
                let took = self.operations.get(&operation)?;
                let distribution = match &threshold.region {
                    Some(region) => took.regions.get(region)?,
                    None => &took.all,
                };
                Some(distribution.at_ms(percentile))
            }
            ThresholdMetric::Percentage(outcome) => {
                let counts = match &threshold.region {
                    Some(region) => self.regions.get(region)?,
                    None => &self.counts,
                };
                measure_percentage(counts, outcome)
            }
        }
    }
}

fn measure_percentage(counts: &OutcomeCounts, outcome: OutcomeRate) -> Option<f64> {
    let failed_starts = counts.failed_starts();
    let (part, of) = match outcome {
        OutcomeRate::Rejected => (counts.rejected_total(), counts.arrived),
        OutcomeRate::TimedOut => (counts.timed_out, counts.arrived),
        OutcomeRate::Failed => (counts.failed_calls, counts.calls),
        OutcomeRate::Abandoned => (
            counts.abandoned + failed_starts,
            counts.admitted + failed_starts,
        ),
        OutcomeRate::OnTime => (counts.on_time, counts.service_level_base()),
    };
    (of > 0).then(|| part as f64 * 100.0 / of as f64)
}
