//! Checks that the minority of a partition rejects writes and reports the staleness of its reads.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_workload::fixture::QUEUES;
use meridian_workload::harness::{ClientHost, WorkloadHarness};
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::recovery::DurationStats;

/// The run fails after this multiple of the bound. Smaller delays occur on busy machines and are
/// only reported.
const BOUND_FACTOR: u32 = 2;
/// Pause before retrying after a rejection for another reason.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The error message of a node that knows it is isolated.
const ISOLATED_MESSAGE: &str = "no leader with a majority answers this node";
/// The header with the staleness of a read.
const STALENESS_HEADER: &str = "meridian-stale-ms";

/// The times that the slowest minority node took to reject writes.
#[derive(Clone, Copy, Debug, Default)]
pub struct RejectionTimes {
    /// For a write sent at the start of the partition.
    first: Duration,
    /// For a write sent after the node detected the partition.
    then: Duration,
}

/// The rejection times of all partitions.
#[derive(Debug, Default)]
pub struct RejectionSamples(Vec<RejectionTimes>);

/// Statistics of rejection times.
#[derive(Debug, Serialize)]
pub struct RejectionSummary {
    /// The expected bound in ms. The run fails at [`BOUND_FACTOR`] times this value.
    pub bound_ms: u128,
    /// Time from the partition to the first rejection.
    pub first: DurationStats,
    /// Latency of a rejection after the node detected the partition.
    pub then: DurationStats,
}

impl RejectionSamples {
    /// Adds a sample.
    pub fn push(&mut self, refused: RejectionTimes) {
        self.0.push(refused);
    }

    /// Returns the statistics, or `None` if there was no partition.
    pub fn summarize(&self, bound: Duration) -> Option<RejectionSummary> {
        let figures = |of: fn(&RejectionTimes) -> Duration| {
            let took: Vec<_> = self.0.iter().map(of).collect();
            DurationStats::from_samples(&took, bound)
        };
        (!self.0.is_empty()).then(|| RejectionSummary {
            bound_ms: bound.as_millis(),
            first: figures(|refused| refused.first),
            then: figures(|refused| refused.then),
        })
    }
}

/// Sends writes to each minority node from its own region until it reports that it is isolated.
///
/// # Errors
/// A node accepts a write, exceeds [`BOUND_FACTOR`] times the bound, or misreports its staleness.
pub async fn probe_minority(
    harness: &WorkloadHarness,
    name: &str,
    smaller: &[(u64, usize)],
    (since, bound): (Instant, Duration),
) -> anyhow::Result<RejectionTimes> {
    let split = Instant::now();
    let mut probes = JoinSet::new();
    for &(node, region) in smaller {
        let host = ClientHost {
            number: 7_500_000,
            region,
        };
        let channel = harness.channels.channel(host, node);
        let (harness, name) = (harness.clone(), format!("{name}-alone-{node}"));
        probes.spawn(async move {
            let first = wait_rejection(&channel, &name, since + bound * BOUND_FACTOR).await?;
            let first = first.saturating_duration_since(since);
            let began = Instant::now();
            let then = wait_rejection(
                &channel,
                &format!("{name}-then"),
                began + bound * BOUND_FACTOR,
            )
            .await?;
            check_staleness(&harness, channel, split).await?;
            anyhow::Ok(RejectionTimes {
                first,
                then: then.saturating_duration_since(began),
            })
        });
    }
    let mut slowest = RejectionTimes::default();
    while let Some(response) = probes.join_next().await {
        let response = response.context("a probe panicked")??;
        slowest.first = slowest.first.max(response.first);
        slowest.then = slowest.then.max(response.then);
    }
    Ok(slowest)
}

/// Tries to start a chat until the node reports that it is isolated. Returns the time of that
/// response.
async fn wait_rejection(channel: &Channel, name: &str, until: Instant) -> anyhow::Result<Instant> {
    let mut last = "nothing".to_owned();
    for attempt in 0.. {
        let request = StartChatRequest {
            request_id: format!("{name}-{attempt}"),
            visitor_id: name.to_owned(),
            queue_id: QUEUES[0].to_owned(),
            languages: vec!["en".to_owned()],
            ..Default::default()
        };
        let mut visitor = VisitorServiceClient::new(channel.clone());
        match timeout_at(until, visitor.start_chat(request)).await {
            Ok(Ok(_)) => bail!("3: an isolated node accepted {name}, which can be lost"),
            Ok(Err(status)) if is_isolation_error(&status) => return Ok(Instant::now()),
            Ok(Err(status)) => last = status.to_string(),
            Err(_) => break,
        }
        sleep(RETRY_DELAY).await;
    }
    bail!("an isolated node did not report its isolation ({name}); last response: {last}")
}

fn is_isolation_error(status: &Status) -> bool {
    status.code() == Code::Unavailable && status.message().contains(ISOLATED_MESSAGE)
}

/// Checks that a read is dated before the partition and includes all writes acknowledged by that
/// date.
async fn check_staleness(
    harness: &WorkloadHarness,
    channel: Channel,
    split: Instant,
) -> anyhow::Result<()> {
    let sent = Instant::now();
    let mut supervisor = SupervisorServiceClient::new(channel);
    let shown = supervisor.list_chats(ListChatsRequest::default()).await;
    let shown = shown.context("an isolated node failed a local read")?;
    let age = shown.metadata().get(STALENESS_HEADER);
    let age: Option<u64> = age.and_then(|age| age.to_str().ok()?.parse().ok());
    let age = age.context("an isolated node did not report its staleness")?;
    let as_of = sent.checked_sub(Duration::from_millis(age + 1));
    let as_of = as_of.with_context(|| format!("a staleness of {age} ms is out of range"))?;
    ensure!(
        as_of <= split,
        "a node isolated for {:?} reported a staleness of {age} ms",
        sent - split
    );
    let before = harness.checker.begin_request_at(as_of);
    harness
        .checker
        .check_read_index(before, shown.into_inner().log_index);
    Ok(())
}
