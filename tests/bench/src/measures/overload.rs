//! Measures overload behaviour with open-loop clients.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::transport::Channel;

use super::visitor::{BenchVisitor, TOPIC_BYTES, failure_reason, start_chat_request};
use crate::clients::{OperationStats, RESPONSE_TIMEOUT, closed_loop};
use crate::cluster::BenchCluster;
use crate::machine::{AffinityGuard, Half};
use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, figure, median};

/// Closed-loop clients that measure capacity, and connections of the open loop.
const CLIENTS: usize = 256;
/// Load levels as multiples of capacity.
const LOAD_LEVELS: [f64; 3] = [0.5, 0.8, 3.0];
/// Timer resolution. Arrivals within it start together.
const TICK: Duration = Duration::from_millis(1);
/// Minimum share of capacity sustained under overload.
const GOAL_RATE: f64 = 0.7;
/// Maximum p99 latency of accepted requests, in ms.
const GOAL_MS: f64 = 1_000.0;
/// Maximum node memory after overload, relative to before.
const GOAL_MEMORY: f64 = 1.5;

/// Results of one round.
struct Round {
    peak: f64,
    levels: Vec<LoadLevelResult>,
}

/// Results at one load level.
struct LoadLevelResult {
    stats: OperationStats,
    /// Requests sent per second.
    sent: f64,
    /// Memory of the largest node before and after, in MiB.
    memory: [f64; 2],
}

/// Measures capacity, then each load level.
///
/// # Errors
/// A cluster does not start.
pub async fn measure_overload(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut rounds = Vec::new();
    for _ in 0..bench.rounds() {
        rounds.push(round(bench).await?);
    }
    let mut table = Table::new(
        "",
        &[
            "load / capacity",
            "requests/s",
            "completed/s",
            "rejected/s",
            "p50 ms",
            "p99 ms",
            "memory before, MiB",
            "after, MiB",
        ],
    );
    for (n, level) in LOAD_LEVELS.iter().enumerate() {
        let of = |value: &dyn Fn(&LoadLevelResult) -> f64| {
            let values: Vec<f64> = rounds.iter().map(|r| value(&r.levels[n])).collect();
            figure(median(&values))
        };
        table.row([
            format!("{level}"),
            of(&|load| load.sent),
            of(&|load| load.stats.per_second()),
            of(&|load| load.stats.failures() as f64 / load.stats.over.as_secs_f64()),
            of(&|load| load.stats.percentile_ms(50.0)),
            of(&|load| load.stats.percentile_ms(99.0)),
            of(&|load| load.memory[0]),
            of(&|load| load.memory[1]),
        ]);
    }
    let each = |value: &dyn Fn(&Round) -> f64| rounds.iter().map(value).collect::<Vec<f64>>();
    let reaches = vec![
        GoalResult::ratio_at_least(
            "throughput at three times capacity, relative to capacity",
            &each(&|r| r.levels[2].stats.per_second() / r.peak),
            GOAL_RATE,
        ),
        GoalResult::from_rounds(
            "p99 of accepted requests at three times capacity",
            &each(&|r| r.levels[2].stats.percentile_ms(99.0)),
            "ms",
            GOAL_MS,
            false,
        ),
        GoalResult::ratio_at_most(
            "memory after overload, relative to before",
            &each(&|r| r.levels[2].memory[1] / r.levels[2].memory[0]),
            GOAL_MEMORY,
        ),
    ];
    Ok(Section {
        title: "Overload".to_owned(),
        how: format!(
            "Capacity is the throughput of {CLIENTS} closed-loop clients with one connection \
             each. Visitors then arrive open-loop at fractions of that rate and at three times \
             it. Each starts a chat, retries once if rejected, and leaves if accepted. Latency \
             counts from the scheduled send time. Nodes and clients use separate halves of the \
             CPUs, so rejected clients do not starve the nodes."
        ),
        tables: vec![table],
        reaches,
        ..Default::default()
    })
}

async fn round(bench: &BenchContext) -> anyhow::Result<Round> {
    // Separate CPUs keep rejected clients from starving the nodes.
    let affinity = AffinityGuard::pin_to(Half::Servers)?;
    let cluster = BenchCluster::start_local(bench, 3, &[]).await?;
    affinity.switch_to(Half::Clients)?;
    cluster.add_agents(1, 1).await?;
    let visitors = BenchVisitor::each(cluster.channels(CLIENTS, None).await?, TOPIC_BYTES);
    let peak = closed_loop(visitors, bench.warm_up(), bench.window())
        .await?
        .per_second();
    let mut levels = Vec::new();
    for (n, level) in LOAD_LEVELS.iter().enumerate() {
        let before = memory(&cluster)?;
        let channels = cluster.channels(CLIENTS, None).await?;
        let (stats, sent) = open_loop(bench, channels, peak * level, n).await?;
        levels.push(LoadLevelResult {
            stats,
            sent,
            memory: [before, memory(&cluster)?],
        });
    }
    cluster.stop().await;
    Ok(Round { peak, levels })
}

/// Returns the highest resident memory of any node, in MiB.
fn memory(cluster: &BenchCluster) -> anyhow::Result<f64> {
    let mut largest = 0.0;
    for pid in cluster.pids() {
        largest = f64::max(largest, crate::machine::resident_mib(pid)?);
    }
    Ok(largest)
}

/// Statistics of open-loop clients.
struct OpenLoopStats {
    /// The measurement window.
    measured: Range<Instant>,
    stats: Mutex<OperationStats>,
    sent: AtomicU64,
}

impl OpenLoopStats {
    /// Counts a request sent within the measurement window.
    fn record_request(&self) {
        if self.measured.contains(&Instant::now()) {
            self.sent.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Records a response received within the measurement window.
    fn record_response(&self, scheduled: Instant, done: Result<(), String>) {
        if self.measured.contains(&Instant::now()) {
            self.stats.lock().record_operation(scheduled, done);
        }
    }
}

/// Starts visitors at `rate` requests per second, assuming two requests each. Returns the
/// statistics and the actual request rate.
async fn open_loop(
    bench: &BenchContext,
    channels: Vec<Channel>,
    rate: f64,
    level: usize,
) -> anyhow::Result<(OperationStats, f64)> {
    let begins = Instant::now();
    let measured = begins + bench.warm_up();
    let ends = measured + bench.window();
    let open = Arc::new(OpenLoopStats {
        measured: measured..ends,
        stats: Mutex::new(OperationStats::new(bench.window())),
        sent: AtomicU64::new(0),
    });
    let mut arrived = 0u64;
    let mut tasks = JoinSet::new();
    let mut tick = begins;
    while tick < ends {
        let due = ((tick - begins).as_secs_f64() * rate / 2.0) as u64;
        while arrived < due {
            arrived += 1;
            let scheduled = begins + Duration::from_secs_f64(arrived as f64 * 2.0 / rate);
            let channel = channels[arrived as usize % channels.len()].clone();
            tasks.spawn(visit(
                channel,
                format!("open{level}-{arrived}"),
                scheduled,
                open.clone(),
            ));
        }
        // Free finished tasks.
        while tasks.try_join_next().is_some() {}
        tick += TICK;
        sleep_until(tick).await;
    }
    let all = async { while tasks.join_next().await.is_some() {} };
    let finished = timeout_at(ends + RESPONSE_TIMEOUT, all).await;
    finished.context("a visitor timed out waiting for a response")?;
    let stats = open.stats.lock().clone().checked()?;
    let sent = open.sent.load(Ordering::Relaxed) as f64;
    Ok((stats, sent / bench.window().as_secs_f64()))
}

/// Starts a chat, retries once if rejected, and leaves if accepted.
async fn visit(channel: Channel, name: String, mut scheduled: Instant, open: Arc<OpenLoopStats>) {
    let mut service = VisitorServiceClient::new(channel);
    for request_id in [name.clone(), format!("{name}-again")] {
        open.record_request();
        let request = start_chat_request(request_id, "x".repeat(TOPIC_BYTES));
        let started = service.start_chat(request).await;
        let chat = match started {
            Ok(started) => started.into_inner().chat.unwrap_or_default(),
            Err(status) => {
                open.record_response(scheduled, Err(failure_reason(&status)));
                scheduled = Instant::now();
                continue;
            }
        };
        open.record_response(scheduled, Ok(()));
        let scheduled = Instant::now();
        open.record_request();
        let leave = api::LeaveChatRequest {
            request_id: format!("{name}-left"),
            chat_id: chat.chat_id,
        };
        let left = service.leave_chat(leave).await;
        return open.record_response(
            scheduled,
            left.map(drop).map_err(|status| failure_reason(&status)),
        );
    }
}
