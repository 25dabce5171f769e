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
const PARTS: [f64; 3] = [0.5, 0.8, 3.0];
/// Timer resolution. Arrivals within it start together.
const GRAIN: Duration = Duration::from_millis(1);
/// Minimum share of capacity sustained under overload.
const GOAL_RATE: f64 = 0.7;
/// Maximum p99 latency of accepted requests, in ms.
const GOAL_MS: f64 = 1_000.0;
/// Times the memory that a node had before.
const GOAL_MEMORY: f64 = 1.5;

/// One round.
struct Round {
    peak: f64,
    parts: Vec<LoadLevelResult>,
}

/// Results at one load level.
struct LoadLevelResult {
    felt: OperationStats,
    /// Requests that were made a second.
    made: f64,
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
            "requests a second",
            "done a second",
            "rejected a second",
            "p50 ms",
            "p99 ms",
            "memory before, MiB",
            "after",
        ],
    );
    for (n, part) in PARTS.iter().enumerate() {
        let of = |value: &dyn Fn(&LoadLevelResult) -> f64| {
            let values: Vec<f64> = rounds.iter().map(|r| value(&r.parts[n])).collect();
            figure(median(&values))
        };
        table.row([
            format!("{part}"),
            of(&|load| load.made),
            of(&|load| load.felt.per_second()),
            of(&|load| load.felt.failures() as f64 / load.felt.over.as_secs_f64()),
            of(&|load| load.felt.percentile_ms(50.0)),
            of(&|load| load.felt.percentile_ms(99.0)),
            of(&|load| load.memory[0]),
            of(&|load| load.memory[1]),
        ]);
    }
    let each = |value: &dyn Fn(&Round) -> f64| rounds.iter().map(value).collect::<Vec<f64>>();
    let reaches = vec![
        GoalResult::ratio_at_least(
            "throughput at three times capacity, relative to capacity",
            &each(&|r| r.parts[2].felt.per_second() / r.peak),
            GOAL_RATE,
        ),
        GoalResult::from_rounds(
            "p99 of accepted requests at three times capacity",
            &each(&|r| r.parts[2].felt.percentile_ms(99.0)),
            "ms",
            GOAL_MS,
            false,
        ),
        GoalResult::ratio_at_most(
            "memory after overload, relative to before",
            &each(&|r| r.parts[2].memory[1] / r.parts[2].memory[0]),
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
    let kept = AffinityGuard::pin_to(Half::Servers)?;
    let cluster = BenchCluster::start_local(bench, 3, &[]).await?;
    kept.switch_to(Half::Clients)?;
    cluster.add_agents(1, 1).await?;
    let visitors = BenchVisitor::each(cluster.channels(CLIENTS, None).await?, TOPIC_BYTES);
    let peak = closed_loop(visitors, bench.warm_up(), bench.window())
        .await?
        .per_second();
    let mut parts = Vec::new();
    for (n, part) in PARTS.iter().enumerate() {
        let before = memory(&cluster)?;
        let channels = cluster.channels(CLIENTS, None).await?;
        let (felt, made) = open_loop(bench, channels, peak * part, n).await?;
        parts.push(LoadLevelResult {
            felt,
            made,
            memory: [before, memory(&cluster)?],
        });
    }
    cluster.stop().await;
    Ok(Round { peak, parts })
}

/// Resident memory of the largest node, in MiB.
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
    counts: Range<Instant>,
    felt: Mutex<OperationStats>,
    made: AtomicU64,
}

impl OpenLoopStats {
    /// Notes that a request is made.
    fn record_request(&self) {
        if self.counts.contains(&Instant::now()) {
            self.made.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Notes its answer.
    fn record_response(&self, meant: Instant, done: Result<(), String>) {
        if self.counts.contains(&Instant::now()) {
            self.felt.lock().record_operation(meant, done);
        }
    }
}

/// Visitors who come at such a rate of requests, if each makes two. Returns how many were made a
/// second as well.
async fn open_loop(
    bench: &BenchContext,
    channels: Vec<Channel>,
    rate: f64,
    part: usize,
) -> anyhow::Result<(OperationStats, f64)> {
    let begins = Instant::now();
    let counts = begins + bench.warm_up();
    let ends = counts + bench.window();
    let open = Arc::new(OpenLoopStats {
        counts: counts..ends,
        felt: Mutex::new(OperationStats::new(bench.window())),
        made: AtomicU64::new(0),
    });
    let mut came = 0u64;
    let mut there = JoinSet::new();
    let mut look = begins;
    while look < ends {
        let due = ((look - begins).as_secs_f64() * rate / 2.0) as u64;
        while came < due {
            came += 1;
            let meant = begins + Duration::from_secs_f64(came as f64 * 2.0 / rate);
            let channel = channels[came as usize % channels.len()].clone();
            there.spawn(visit(
                channel,
                format!("open{part}-{came}"),
                meant,
                open.clone(),
            ));
        }
        // Those who are done make room.
        while there.try_join_next().is_some() {}
        look += GRAIN;
        sleep_until(look).await;
    }
    let all = async { while there.join_next().await.is_some() {} };
    let gone = timeout_at(ends + RESPONSE_TIMEOUT, all).await;
    gone.context("a visitor timed out waiting for a response")?;
    let felt = open.felt.lock().clone().checked()?;
    let made = open.made.load(Ordering::Relaxed) as f64;
    Ok((felt, made / bench.window().as_secs_f64()))
}

/// Starts a chat, retries once if rejected, and leaves if accepted.
async fn visit(channel: Channel, name: String, mut meant: Instant, open: Arc<OpenLoopStats>) {
    let mut service = VisitorServiceClient::new(channel);
    for request_id in [name.clone(), format!("{name}-again")] {
        open.record_request();
        let ask = start_chat_request(request_id, "x".repeat(TOPIC_BYTES));
        let started = service.start_chat(ask).await;
        let chat = match started {
            Ok(started) => started.into_inner().chat.unwrap_or_default(),
            Err(status) => {
                open.record_response(meant, Err(failure_reason(&status)));
                meant = Instant::now();
                continue;
            }
        };
        open.record_response(meant, Ok(()));
        let meant = Instant::now();
        open.record_request();
        let leave = api::LeaveChatRequest {
            request_id: format!("{name}-left"),
            chat_id: chat.chat_id,
        };
        let left = service.leave_chat(leave).await;
        return open.record_response(
            meant,
            left.map(drop).map_err(|status| failure_reason(&status)),
        );
    }
}
