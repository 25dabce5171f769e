//! The report that `meridian demo` prints.

use std::collections::BTreeMap;

use serde::Serialize;

use super::pace::DemoPace;
use crate::json;

/// Target time from killing the leader's region to the first new commit, at the default round-trip
/// times.
pub const FAILOVER_TARGET_MS: u64 = 4_000;

/// Measurements of a region outage.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Failover {
    /// The region killed.
    pub region: String,
    /// True if its node was the leader.
    pub was_leader: bool,
    /// From just before SIGKILL to the first new commit, in ms.
    #[serde(rename = "failoverTime", serialize_with = "json::serialize_duration")]
    pub failover_ms: u64,
    /// Maximum time without a leader in ms, as a survivor derives it from the current timeouts.
    #[serde(rename = "bound", serialize_with = "json::serialize_duration")]
    pub bound_ms: u64,
    /// Failover target; `null` unless the round-trip times are the defaults.
    #[serde(
        rename = "target",
        serialize_with = "json::serialize_optional_duration"
    )]
    pub target_ms: Option<u64>,
    /// From its restart until it had caught up, in ms.
    #[serde(rename = "catchUp", serialize_with = "json::serialize_duration")]
    pub catch_up_ms: u64,
}

impl Failover {
    /// Returns a one-line summary.
    pub fn summary(&self) -> String {
        let target = self
            .target_ms
            .map_or(String::new(), |ms| format!(", target {ms} ms"));
        format!(
            "first new commit {} ms after the kill (bound {} ms with the current \
             timeouts{target})",
            self.failover_ms, self.bound_ms
        )
    }
}

/// The results of a demo run.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DemoReport {
    /// Random seed.
    pub seed: u64,
    /// Chats requested: accepted, rejected or timed out.
    pub requested: u64,
    /// Chats that the cluster accepted.
    pub accepted: u64,
    /// Rejected chats, by reason. They are not retried.
    pub rejected: BTreeMap<String, u64>,
    /// Chat requests that timed out. The cluster may have accepted them.
    pub timed_out: u64,
    /// Chats that were answered and closed.
    pub answered: u64,
    /// Chats whose visitor left before an answer.
    pub abandoned: u64,
    /// Deferred chats.
    pub deferred: u64,
    /// Chats that were deferred too often.
    pub expired: u64,
    /// Chats still open at the end.
    pub open: u64,
    /// Accepted chats that the cluster no longer knows: must be 0.
    pub lost: u64,
    /// Chats that had two owners at once: must be 0.
    pub double_assigned: u64,
    /// Agents who ever carried more than their capacity: must be 0.
    pub over_capacity: u64,
    /// Messages between visitors and agents.
    pub messages: MessageCounts,
    /// From SIGKILL of the leader's region to the first new commit.
    #[serde(
        rename = "failoverTime",
        serialize_with = "json::serialize_optional_duration"
    )]
    pub failover_ms: Option<u64>,
    /// Measurements of the region outage.
    pub failover: Option<Failover>,
    /// Time from arrival to answer by the cluster's clock. All waits are multiplied by
    /// `human_speed`, as the simulated people feel them.
    #[serde(rename = "wait")]
    pub wait_ms: Percentiles,
    /// Time from arrival to answer, measured by the visitor.
    #[serde(rename = "clientWait")]
    pub client_wait_ms: Percentiles,
    /// Waiting time of abandoned chats.
    #[serde(rename = "abandonedWait")]
    pub abandoned_wait_ms: Percentiles,
    /// Share of answered chats whose agent speaks a language the visitor listed, as working
    /// language or better.
    pub language_match_share: f64,
    /// Share of answered chats whose agent speaks the visitor's first language at working level or
    /// better.
    pub first_language_share: f64,
    /// The language service level of the cluster's own report, in percent; `null` without cases.
    pub language_service_level: Option<f64>,
    /// Tells whether the machine kept up.
    pub pace: DemoPace,
    /// Chats answered in each hour of the day by the region of the agent.
    pub by_hour: BTreeMap<String, Vec<u64>>,
    /// Share of each region's agent messages that were written in its working hours.
    pub working_hours_share: BTreeMap<String, f64>,
    /// Chats answered once the day was over.
    pub after_midnight: u64,
    /// Speed of simulated people relative to real time.
    pub human_speed: u64,
    /// Wall-clock duration of the day, in ms.
    #[serde(rename = "dayLength", serialize_with = "json::serialize_duration")]
    pub day_ms: i64,
    /// Faults found by the audit, and failures of simulated clients.
    pub faults: Vec<String>,
}

/// The audit of messages. All counts except `sent` must be 0.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MessageCounts {
    /// Acknowledged messages.
    pub sent: usize,
    /// Messages missing from the stored conversation or from the visitor's screen.
    pub lost: usize,
    /// Messages stored or shown twice.
    pub duplicated: usize,
    /// Messages that left their acknowledged position or their sender's order.
    pub out_of_order: usize,
}

/// Waiting times in ms, by nearest rank.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Percentiles {
    /// Number of samples.
    pub count: usize,
    /// Median.
    #[serde(serialize_with = "json::serialize_duration")]
    pub p50: i64,
    /// 90th percentile.
    #[serde(serialize_with = "json::serialize_duration")]
    pub p90: i64,
    /// 99th percentile.
    #[serde(serialize_with = "json::serialize_duration")]
    pub p99: i64,
    /// Maximum.
    #[serde(serialize_with = "json::serialize_duration")]
    pub max: i64,
}

impl Percentiles {
    /// Computes the percentiles of unsorted waiting times.
    pub fn from_samples(mut waits: Vec<i64>) -> Self {
        waits.sort_unstable();
        // Nearest rank: the smallest value that at least `percent` % of the samples do not exceed.
        let at = |percent: usize| {
            let rank = (waits.len() * percent).div_ceil(100);
            rank.checked_sub(1)
                .and_then(|i| waits.get(i))
                .copied()
                .unwrap_or(0)
        };
        Self {
            count: waits.len(),
            p50: at(50),
            p90: at(90),
            p99: at(99),
            max: at(100),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_use_nearest_rank() {
        let of = |waits: Vec<i64>| {
            let p = Percentiles::from_samples(waits);
            (p.p50, p.p90, p.p99, p.max)
        };
        assert_eq!(Percentiles::from_samples(vec![]), Percentiles::default());
        assert_eq!(of(vec![7]), (7, 7, 7, 7));
        assert_eq!(of((1..=100).rev().collect()), (50, 90, 99, 100));
        assert_eq!(of((1..=10).collect()), (5, 9, 10, 10));
        assert_eq!(of(vec![1, 2, 3]), (2, 3, 3, 3));
    }
}
