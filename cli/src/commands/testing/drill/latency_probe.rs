//! Measures the impact of a drill by sending writes to every node at a fixed rate.

use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_loadgen::clients::operator::OperatorChannel;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::task::{JoinHandle, JoinSet};
use tonic::Code;

use crate::commands::new_request_id;
use crate::json;
use crate::output::{DisplayClock, Output, TableCell, Tabular, Tone};
use crate::time::format_millis;

/// Interval between probes, whether or not earlier ones have finished. Pending probes use the
/// node's write capacity.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for one probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Probes one node until dropped.
pub struct LatencyProbe {
    waits: Arc<Mutex<Vec<ProbeWait>>>,
    task: JoinHandle<()>,
}

/// The period from sending a probe until any probe succeeds.
#[derive(Clone, Copy, Debug)]
struct ProbeWait {
    began: Instant,
    /// Time of the first success; `None` while waiting.
    answered: Option<Instant>,
    rejected: u32,
}

impl LatencyProbe {
    /// Starts probing.
    pub fn new(channel: OperatorChannel) -> Self {
        let waits: Arc<Mutex<Vec<ProbeWait>>> = Arc::default();
        let shared = waits.clone();
        let task = tokio::spawn(async move {
            let visitor = VisitorServiceClient::new(channel);
            let mut in_flight = JoinSet::new();
            let mut every = tokio::time::interval(PROBE_INTERVAL);
            loop {
                tokio::select! {
                    _ = every.tick() => {
                        record_attempt(&shared);
                        in_flight.spawn(send_probe(visitor.clone()));
                    }
                    Some(well) = in_flight.join_next() => record_result(&shared, matches!(well, Ok(true))),
                }
            }
        });
        Self { waits, task }
    }

    /// Returns statistics for the waits that are pending or ended after `since`.
    pub fn stats_since(&self, since: Instant) -> ProbeStats {
        let (waits, now) = (self.waits.lock(), Instant::now());
        let during = waits
            .iter()
            .filter(|w| w.answered.is_none_or(|at| at >= since));
        let mut stats = ProbeStats::default();
        for wait in during {
            let waited = wait.answered.unwrap_or(now) - wait.began;
            stats.answered += u32::from(wait.answered.is_some());
            stats.rejected += wait.rejected;
            stats.longest_ms = stats.longest_ms.max(waited.as_millis() as u64);
        }
        stats
    }
}

/// Starts a new wait, unless one is pending.
fn record_attempt(waits: &Mutex<Vec<ProbeWait>>) {
    let mut waits = waits.lock();
    if waits.last().is_none_or(|wait| wait.answered.is_some()) {
        waits.push(ProbeWait {
            began: Instant::now(),
            answered: None,
            rejected: 0,
        });
    }
}

/// Records the result of one probe.
fn record_result(waits: &Mutex<Vec<ProbeWait>>, succeeded: bool) {
    if let Some(wait) = waits.lock().last_mut() {
        if !succeeded {
            wait.rejected += 1;
        } else if wait.answered.is_none() {
            wait.answered = Some(Instant::now());
        }
    }
}

/// Leaves a nonexistent chat, and returns true if that command committed.
///
/// The command is replicated like any other, then rejected with `NotFound`.
async fn send_probe(mut visitor: VisitorServiceClient<OperatorChannel>) -> bool {
    let request = api::LeaveChatRequest {
        request_id: new_request_id(),
        chat_id: "none".to_owned(),
    };
    let response = tokio::time::timeout(PROBE_TIMEOUT, visitor.leave_chat(request));
    matches!(response.await, Ok(Err(status)) if status.code() == Code::NotFound)
}

impl Drop for LatencyProbe {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Probe statistics of one node.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct ProbeStats {
    /// Number of waits that ended in a success.
    pub answered: u32,
    /// Number of probes that were rejected or timed out.
    pub rejected: u32,
    /// Longest wait for a success, in ms.
    #[serde(rename = "longest", serialize_with = "json::serialize_duration")]
    pub longest_ms: u64,
}

/// Probe statistics of one node during one step.
#[derive(Clone, Debug, Serialize)]
pub struct DrillStepRow {
    /// Description of the step.
    pub step: String,
    /// Duration of the step, in ms.
    #[serde(rename = "took", serialize_with = "json::serialize_duration")]
    pub took_ms: u64,
    /// The node's endpoint.
    pub endpoint: String,
    /// True if this node was stopped, so that its clients had to use another.
    pub stopped: bool,
    /// The probe statistics.
    #[serde(flatten)]
    pub stats: ProbeStats,
}

impl Tabular for DrillStepRow {
    const HEADER: &'static [&'static str] = &[
        "step",
        "took",
        "endpoint",
        "answered",
        "rejected",
        "longest wait",
    ];

    fn id(&self) -> String {
        self.step.clone()
    }

    fn row(&self, _: &DisplayClock) -> Vec<TableCell> {
        let longest = match self.stopped {
            true => TableCell("stopped".to_owned(), Tone::Warn),
            false => TableCell::from(format_millis(self.stats.longest_ms)),
        };
        vec![
            TableCell::from(&self.step),
            TableCell::from(format_millis(self.took_ms)),
            TableCell::from(&self.endpoint),
            TableCell::from(u64::from(self.stats.answered)),
            TableCell::from(u64::from(self.stats.rejected)),
            longest,
        ]
    }
}

/// The result of a drill.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DrillReport {
    /// One row per step and node.
    pub steps: Vec<DrillStepRow>,
    /// Longest acceptable wait in ms: a failover with one failed election, plus the longest wait
    /// before the drill.
    #[serde(rename = "bound", serialize_with = "json::serialize_duration")]
    pub bound_ms: u64,
    /// Number of agents signed on before the drill.
    pub agents: usize,
    /// Number of agents who reconnected with a new session; `None` if unknown.
    pub agents_reconnected: Option<usize>,
    /// Number of agents who did not reconnect; `None` if unknown.
    pub agents_missing: Option<usize>,
    /// The error that aborted the drill, if any.
    pub failed: Option<String>,
    /// Changes that could not be undone.
    pub not_undone: Vec<String>,
}

impl DrillReport {
    /// Renders the report as text.
    pub fn render(&self, output: &Output) -> String {
        let mut page = output.format_table(&self.steps);
        let count = |n: Option<usize>| n.map_or("?".to_owned(), |n| n.to_string());
        page.push_str(&format!(
            "\nagents signed on before: {}; reconnected: {}; missing: {}\n",
            self.agents,
            count(self.agents_reconnected),
            count(self.agents_missing),
        ));
        for not_undone in &self.not_undone {
            page.push_str(&format!("not undone: {not_undone}\n"));
        }
        if self.not_undone.is_empty() {
            page.push_str("all changes were undone\n");
        }
        page
    }

    /// Returns the reason why the drill failed, if it did.
    pub fn failure_reason(&self) -> Option<String> {
        if let Some(not_undone) = self.not_undone.first() {
            return Some(format!("not undone: {not_undone}"));
        }
        if let Some(failed) = &self.failed {
            return Some(format!("the drill was not finished: {failed}"));
        }
        let others = self.steps.iter().filter(|row| !row.stopped);
        let worst = others.max_by_key(|row| row.stats.longest_ms)?;
        (worst.stats.longest_ms > self.bound_ms).then(|| {
            format!(
                "clients of {} waited {} while {}; the limit for a failover with one failed \
                 election is {}",
                worst.endpoint,
                format_millis(worst.stats.longest_ms),
                worst.step,
                format_millis(self.bound_ms)
            )
        })
    }
}
