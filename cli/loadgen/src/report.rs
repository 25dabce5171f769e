//! The report of a run: measurements and threshold results.

use std::collections::BTreeMap;
use std::path::Path;

use hdrhistogram::serialization::{Deserializer, Serializer as _, V2Serializer};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::error::LoadError;
use crate::measure::{
    ClientOperation, LatencyHistogram, LoadMeasurements, OutcomeCounts, SecondStats, new_histogram,
};
use crate::plan::{LoadPlan, LoadShare};
use crate::scenario::Scenario;
use crate::threshold::{OutcomeRate, Percentile, ThresholdMetric};

/// The version of the report format. Other versions are rejected.
const FORMAT: u32 = 4;
/// The load generator's delay, in ms, above which it distorts the measurements.
const LATE_MS_MAX: f64 = 20.0;

/// Metadata of a run.
#[derive(Clone, Debug)]
pub struct RunMetadata {
    /// The start time, in UTC milliseconds.
    pub started_ms: i64,
    /// The share that this process ran.
    pub share: LoadShare,
    /// The endpoint and region of each node.
    pub nodes: Vec<(String, String)>,
    /// The version of the cluster.
    pub version: String,
}

/// The results of a load run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoadReport {
    /// The version of the report format.
    pub format: u32,
    /// Start of the run.
    pub started_at: Timestamp,
    /// The shares included in this report.
    pub shares: Vec<u32>,
    /// The total number of shares.
    pub share_count: u32,
    /// The version of the cluster.
    pub version: String,
    /// Nodes that took part, and their regions.
    pub nodes: Vec<(String, String)>,
    /// The scenario.
    pub scenario: Scenario,
    /// The mean number of concurrent chats if all were answered immediately.
    pub offered_load: f64,
    /// The total capacity of all agents.
    pub capacity: u64,
    /// Outcomes of the visitors that arrived after the warm-up.
    pub counts: OutcomeCounts,
    /// Latencies by operation.
    pub operations: BTreeMap<ClientOperation, OperationLatency>,
    /// The load generator's own delay in starting visitors.
    pub generator_delay: LatencyDistribution,
    /// Statistics for each second.
    pub seconds: Vec<SecondStats>,
    /// The first few client errors.
    pub client_errors: Vec<String>,
    /// The result of each threshold.
    pub verdicts: Vec<Verdict>,
}

/// The latency of one operation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OperationLatency {
    /// Latency across all regions.
    pub all: LatencyDistribution,
    /// Latency by client region.
    pub regions: BTreeMap<String, LatencyDistribution>,
}

/// A serializable latency histogram.
#[derive(Clone, Debug)]
pub struct LatencyDistribution(pub LatencyHistogram);

/// The serialized form of a distribution: percentiles for readers and the histogram for merging.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct DistributionJson {
    count: u64,
    mean_ms: f64,
    p50_ms: f64,
    p90_ms: f64,
    p99_ms: f64,
    p999_ms: f64,
    max_ms: f64,
    /// The histogram in HdrHistogram's V2 format, hex-encoded.
    histogram: String,
}

impl LatencyDistribution {
    /// Returns the latency at a percentile, in ms.
    pub fn at_ms(&self, percentile: Percentile) -> f64 {
        let us = match percentile {
            Percentile::Max => self.0.max(),
            rank => self.0.value_at_quantile(rank.quantile()),
        };
        us as f64 / 1_000.0
    }
}

impl Serialize for LatencyDistribution {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = Vec::new();
        let written = V2Serializer::new().serialize(&self.0, &mut bytes);
        written.map_err(|error| serde::ser::Error::custom(format!("{error:?}")))?;
        let written = DistributionJson {
            count: self.0.len(),
            mean_ms: self.0.mean() / 1_000.0,
            p50_ms: self.at_ms(Percentile::P50),
            p90_ms: self.at_ms(Percentile::P90),
            p99_ms: self.at_ms(Percentile::P99),
            p999_ms: self.at_ms(Percentile::P999),
            max_ms: self.at_ms(Percentile::Max),
            histogram: bytes.iter().map(|b| format!("{b:02x}")).collect(),
        };
        written.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for LatencyDistribution {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        use serde::de::Error as _;
        let written = DistributionJson::deserialize(deserializer)?;
        let pairs = written.histogram.as_bytes().chunks(2);
        let byte = |pair: &[u8]| {
            let digits = std::str::from_utf8(pair).ok()?;
            u8::from_str_radix(digits, 16).ok()
        };
        let bytes: Option<Vec<u8>> = pairs.map(byte).collect();
        let bytes = bytes.ok_or_else(|| D::Error::custom("histogram: not hexadecimal digits"))?;
        let read = Deserializer::new().deserialize(&mut bytes.as_slice());
        read.map(Self)
            .map_err(|error| D::Error::custom(format!("histogram: {error:?}")))
    }
}

/// The result of checking a threshold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    /// The threshold.
    pub threshold: String,
    /// The measured value in ms or percent, or `null` without samples.
    pub measured: Option<f64>,
    /// True if the threshold was met.
    pub passed: bool,
}

impl Verdict {
    /// Formats the measured value.
    pub fn format_measured(&self) -> String {
        self.measured
            .map_or("nothing".to_owned(), |m| format!("{m:.2}"))
    }
}

impl LoadReport {
    /// Builds the report of a run or of one share.
    pub fn new(plan: &LoadPlan, about: RunMetadata, measured: LoadMeasurements) -> Self {
        let mut operations = BTreeMap::<ClientOperation, OperationLatency>::new();
        for ((operation, region), histogram) in measured.latencies {
            let took = operations
                .entry(operation)
                .or_insert_with(|| OperationLatency {
                    all: LatencyDistribution(new_histogram()),
                    regions: BTreeMap::new(),
                });
            merge_histogram(&mut took.all.0, &histogram);
            took.regions.insert(region, LatencyDistribution(histogram));
        }
        let (offered_load, capacity) = plan.offered_load();
        let mut report = Self {
            format: FORMAT,
            started_at: Timestamp::from_millisecond(about.started_ms).unwrap_or_default(),
            shares: vec![about.share.number],
            share_count: about.share.of,
            version: about.version,
            nodes: about.nodes,
            scenario: plan.scenario.clone(),
            offered_load,
            capacity,
            counts: measured.counts,
            operations,
            generator_delay: LatencyDistribution(measured.generator_delay),
            seconds: measured.seconds,
            client_errors: measured.client_errors,
            verdicts: Vec::new(),
        };
        report.evaluate_thresholds();
        report
    }

    /// Reads a JSON report.
    ///
    /// # Errors
    /// [`LoadError::File`], or [`LoadError::Report`] if the format is wrong.
    pub fn from_file(path: &Path) -> Result<Self, LoadError> {
        let text = std::fs::read_to_string(path).map_err(|error| LoadError::File {
            path: path.to_owned(),
            error,
        })?;
        let wrong = |error: String| LoadError::Report {
            path: path.to_owned(),
            error,
        };
        let report: Self = serde_json::from_str(&text).map_err(|error| wrong(error.to_string()))?;
        if report.format != FORMAT {
            let known = format!(
                "format {}, expected {FORMAT}; use the version that wrote it",
                report.format
            );
            return Err(wrong(known));
        }
        Ok(report)
    }

    /// Merges another share of the same run.
    ///
    /// # Errors
    /// [`LoadError::ReportMismatch`] if it belongs to another run or is already included.
    pub fn merge(&mut self, path: &Path, other: Self) -> Result<(), LoadError> {
        let another = |why: &str| {
            Err(LoadError::ReportMismatch {
                path: path.to_owned(),
                why: why.to_owned(),
            })
        };
        if other.scenario != self.scenario {
            return another("the scenario differs");
        }
        if other.started_at != self.started_at || other.share_count != self.share_count {
            return another("the start time or the number of shares differs");
        }
        if other.shares.iter().any(|share| self.shares.contains(share)) {
            return another("this share is already included");
        }
        self.shares.extend(other.shares);
        self.shares.sort_unstable();
        self.counts.merge(&other.counts);
        for (operation, took) in other.operations {
            let Some(own) = self.operations.get_mut(&operation) else {
                self.operations.insert(operation, took);
                continue;
            };
            merge_histogram(&mut own.all.0, &took.all.0);
            for (region, lengths) in took.regions {
                match own.regions.get_mut(&region) {
                    Some(own) => merge_histogram(&mut own.0, &lengths.0),
                    None => drop(own.regions.insert(region, lengths)),
                }
            }
        }
        merge_histogram(&mut self.generator_delay.0, &other.generator_delay.0);
        let longest = self.seconds.len().max(other.seconds.len());
        self.seconds.resize(longest, SecondStats::default());
        for (own, other) in self.seconds.iter_mut().zip(&other.seconds) {
            merge_second(own, other);
        }
        self.client_errors.extend(other.client_errors);
        self.evaluate_thresholds();
        Ok(())
    }

    /// Describes faulty messages, failed thresholds or client errors. Returns `None` if the run
    /// passed.
    pub fn failure(&self) -> Option<String> {
        let lost = self.counts.messages_lost;
        let doubled = self.counts.messages_doubled;
        if lost + doubled > 0 {
            return Some(format!("{lost} messages were lost, and {doubled} doubled"));
        }

        let failed: Vec<String> = self
            .verdicts
            .iter()
            .filter(|v| !v.passed)
            .map(|v| {
                let measured = v.format_measured();
                format!("{} (measured: {measured})", v.threshold)
            })
            .collect();
        if !failed.is_empty() {
            return Some(format!("thresholds failed: {}", failed.join(", ")));
        }
        (self.counts.client_errors > 0).then(|| {
            let first = self.client_errors.first().map_or("", String::as_str);
            format!(
                "{} simulated clients failed: {first}",
                self.counts.client_errors
            )
        })
    }

    /// Returns warnings about the validity of the measurements.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let generator_delay = self.generator_delay.at_ms(Percentile::P99);
        if generator_delay > LATE_MS_MAX {
            warnings.push(format!(
                "1 % of visitors started more than {generator_delay:.0} ms late: the load generator is \
                 overloaded, and the latencies include its delay"
            ));
        }
        if self.shares.len() < self.share_count as usize {
            warnings.push(format!(
                "the report includes {} of {} shares",
                self.shares.len(),
                self.share_count
            ));
        }
        if self.offered_load > self.capacity as f64 {
            warnings.push(format!(
                "the load is {:.0} concurrent chats, but the agents' total capacity is {}: waits \
                 mostly reflect the shortage of agents",
                self.offered_load, self.capacity
            ));
        }
        warnings
    }

    fn evaluate_thresholds(&mut self) {
        let counts = &self.counts;
        let percent = |part: u64, of: u64| (of > 0).then(|| part as f64 * 100.0 / of as f64);
        let verdict = |threshold: &crate::threshold::Threshold| {
            let measured = match threshold.metric {
                ThresholdMetric::Latency(operation, rank) => self
                    .operations
                    .get(&operation)
                    .map(|took| took.all.at_ms(rank)),
                ThresholdMetric::Percentage(share) => match share {
                    OutcomeRate::Rejected => percent(counts.rejected_total(), counts.arrived),
                    OutcomeRate::TimedOut => percent(counts.timed_out, counts.arrived),
                    OutcomeRate::Abandoned => percent(counts.abandoned, counts.admitted),
                    OutcomeRate::OnTime => percent(counts.on_time, counts.answered_or_abandoned()),
                },
            };
            Verdict {
                threshold: threshold.to_string(),
                measured,
                passed: threshold.is_met(measured),
            }
        };
        self.verdicts = self.scenario.thresholds.iter().map(verdict).collect();
    }
}

/// Merges two histograms. This cannot fail because their bounds are equal.
fn merge_histogram(own: &mut LatencyHistogram, other: &LatencyHistogram) {
    let _ = own.add(other);
}

/// Merges the same second of two shares. Percentiles cannot be added, so the higher one is kept.
fn merge_second(own: &mut SecondStats, other: &SecondStats) {
    for (own, other) in [
        (&mut own.arrived, other.arrived),
        (&mut own.admitted, other.admitted),
        (&mut own.rejected, other.rejected),
        (&mut own.answered, other.answered),
        (&mut own.abandoned, other.abandoned),
        (&mut own.operations, other.operations),
        (&mut own.waiting, other.waiting),
        (&mut own.talking, other.talking),
        (&mut own.agents, other.agents),
    ] {
        *own += other;
    }
    own.start_p50_us = own.start_p50_us.max(other.start_p50_us);
    own.start_p99_us = own.start_p99_us.max(other.start_p99_us);
    own.accept_p99_us = own.accept_p99_us.max(other.accept_p99_us);
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::HashMap;
    use std::time::Duration;

    use meridian_proto::livechat::v1::Chat;
    use meridian_proto::time::to_timestamp;
    use tokio::time::Instant;

    use super::*;
    use crate::clients::recorder::{ArrivalTime, ClientRecorder as _};
    use crate::measure::LoadRecorder;

    /// Builds a sample report of one share.
    pub(crate) fn sample_report(share: LoadShare, thresholds: &str) -> LoadReport {
        let text =
            format!("name = 'a < b'\nthresholds = [{thresholds}]\n[arrivals]\nchats = 100\n");
        let plan = LoadPlan::new(Scenario::parse(&text).expect("a scenario")).expect("a plan");
        let mut latencies = new_histogram();
        for us in [1_000, 2_000, 3_000, 100_000] {
            latencies
                .record(us * u64::from(share.number))
                .expect("within bounds");
        }
        let measured = LoadMeasurements {
            counts: OutcomeCounts {
                arrived: 10,
                admitted: 8,
                rejected: [("Unavailable: no leader".to_owned(), 2)].into(),
                answered: 6,
                on_time: 3,
                abandoned: 2,
                ..OutcomeCounts::default()
            },
            latencies: [
                ((ClientOperation::Start, "eu".to_owned()), latencies.clone()),
                ((ClientOperation::Start, "us".to_owned()), latencies),
            ]
            .into(),
            seconds: (0..30)
                .map(|n| SecondStats {
                    arrived: n,
                    admitted: n,
                    start_p99_us: 1_000 * n,
                    agents: 7,
                    ..SecondStats::default()
                })
                .collect(),
            generator_delay: new_histogram(),
            client_errors: Vec::new(),
        };
        let about = RunMetadata {
            started_ms: 1_795_478_400_000,
            share,
            nodes: vec![("http://127.0.0.1:7001".to_owned(), "eu".to_owned())],
            version: "0".to_owned(),
        };
        LoadReport::new(&plan, about, measured)
    }

    #[test]
    fn report_round_trips() {
        let thresholds = "'start.p50 <= 3ms', 'rejected.percent <= 10%', 'on_time.percent >= 37.5%', 'rate.p99 <= 1s'";
        let report = sample_report(LoadShare::WHOLE, thresholds);
        let passed: Vec<bool> = report.verdicts.iter().map(|v| v.passed).collect();
        assert_eq!(passed, [true, false, true, false], "{:?}", report.verdicts);
        let failure = report.failure().expect("two failed");
        assert!(
            failure.contains("rejected.percent <= 10% (measured: 20.00)"),
            "{failure}"
        );
        let dir = std::env::temp_dir().join(format!("meridian-report-{}", std::process::id()));
        let text = serde_json::to_string(&report).expect("written");
        std::fs::write(&dir, &text).expect("kept");
        let read = LoadReport::from_file(&dir);
        std::fs::remove_file(&dir).expect("there");
        let read = read.expect("read again");
        assert_eq!(serde_json::to_string(&read).expect("written again"), text);
        assert_eq!(read.operations[&ClientOperation::Start].all.0.len(), 8);
    }

    #[test]
    fn on_time_is_the_service_level_of_the_reports() {
        for (on_time, answered, abandoned, deferred, level, passed) in [
            (62, 76, 24, 0, Some(62.0), false),
            (80, 100, 0, 0, Some(80.0), true),
            (9, 9, 1, 40, Some(90.0), true),
            (0, 0, 5, 0, Some(0.0), false),
            (0, 0, 0, 5, None, false),
        ] {
            let mut report = sample_report(LoadShare::WHOLE, "'on_time.percent >= 80%'");
            report.counts = OutcomeCounts {
                on_time,
                answered,
                abandoned,
                deferred,
                ..OutcomeCounts::default()
            };
            report.evaluate_thresholds();

            let verdict = &report.verdicts[0];
            assert_eq!((verdict.measured, verdict.passed), (level, passed));
        }
    }

    #[tokio::test]
    async fn on_time_follows_the_clock_of_the_cluster() {
        let scenario = Scenario::parse("name = 'a'\n[arrivals]\nchats = 1\n").expect("a scenario");
        let plan = LoadPlan::new(scenario).expect("a plan");
        let (_, visitor) = plan.arrivals().expect("arrivals").next().expect("one");
        let at = Instant::now();

        // The target is 46 s at a speed of 20.
        for (wait_ms, on_time) in [(0, 1), (2_300, 1), (2_301, 0), (60_000, 0)] {
            let measured = at..at + Duration::from_secs(1);
            let recorder =
                LoadRecorder::new(measured, plan.service_level_thresholds(), HashMap::new());
            let chat = Chat {
                arrived_at: to_timestamp(1_000),
                answered_at: to_timestamp(1_000 + wait_ms),
                ..Chat::default()
            };
            recorder.on_answered(&visitor, ArrivalTime { at, ms: 0 }, &chat);
            assert_eq!(recorder.measurements().counts.on_time, on_time, "{wait_ms}");
        }
    }

    #[test]
    fn merges_shares_of_one_run() {
        let share = |number| sample_report(LoadShare { number, of: 2 }, "'start.max <= 150ms'");
        let (mut one, two) = (share(1), share(2));
        assert_eq!(one.failure(), None);
        let warnings = one.warnings();
        assert_eq!(warnings, ["the report includes 1 of 2 shares"]);
        let path = Path::new("two.json");
        one.merge(path, two.clone()).expect("another share");
        assert_eq!(
            (
                one.counts.arrived,
                one.operations[&ClientOperation::Start].all.0.len()
            ),
            (20, 16)
        );
        assert_eq!(
            (one.seconds[29].arrived, one.seconds[29].start_p99_us),
            (58, 29_000)
        );
        assert!(one.failure().is_some(), "the other's longest is 200 ms");
        assert!(one.warnings().is_empty());
        let again = one
            .merge(path, two)
            .expect_err("a duplicate share")
            .to_string();
        assert!(again.contains("this share is already included"), "{again}");
        let other = sample_report(LoadShare { number: 2, of: 3 }, "'start.max <= 150ms'");
        assert!(one.merge(path, other).is_err());
    }
}
