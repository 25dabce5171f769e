//! Measures overload behaviour with open-loop clients.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::transport::Channel;
use tonic::{Response, Status};

use super::chats::{AGENTS, ChatEndNotifier, start_agents};
use super::messages::{open_conversations, pace_clients};
use super::visitor::{BenchVisitor, TOPIC_BYTES, failure_reason, start_chat_request};
use crate::builds::alternate_builds;
use crate::clients::{OperationStats, RESPONSE_TIMEOUT, RecordingClient, closed_loop};
use crate::cluster::BenchCluster;
use crate::machine::{AffinityGuard, Half};
use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, figure, median};

/// Closed-loop clients that measure capacity, and connections of the open loop.
const CLIENTS: usize = 256;
/// Load levels as multiples of capacity, in the order of a round.
const LOAD_LEVELS: [f64; 4] = [0.5, 0.8, 3.0, 0.8];
/// Positions in [`LOAD_LEVELS`].
const BEFORE: usize = 1;
const FLOOD: usize = 2;
const AFTER: usize = 3;
/// Time from the end of the flood to the last window.
const RECOVERY: Duration = Duration::from_secs(2);
/// Time in which a request must be sent, and in which a punctual one completes.
const PATIENCE: Duration = Duration::from_secs(1);
/// Length of the flood, unless `--seconds` is given.
const FLOOD_SECONDS: u64 = 30;
/// Messages per second beside the flood, in total.
const MESSAGE_RATE: u32 = 100;
/// Timer resolution. Arrivals within it start together.
const TICK: Duration = Duration::from_millis(1);
/// Maximum p99 latency of accepted requests, in ms.
const GOAL_MS: f64 = 1_000.0;
/// Maximum p99 latency of messages under overload, in ms.
const GOAL_MESSAGE_MS: f64 = 250.0;
/// Maximum requests per thousand that are not punctual, below capacity.
const GOAL_UNPUNCTUAL: f64 = 1.0;

/// Results of one round.
struct Round {
    /// Requests per second to which the load levels refer: `capacity_before`, or `--capacity`.
    capacity: f64,
    /// Requests per second before the flood.
    capacity_before: f64,
    /// Requests per second after the recovery.
    capacity_after: f64,
    /// Results by position in [`LOAD_LEVELS`].
    levels: BTreeMap<usize, LevelStats>,
    /// Messages during the flood's window.
    messages: OperationStats,
    /// Messages from the flood's first moment on.
    all_messages: OperationStats,
    /// Memory of the largest node before and after the flood, in MiB.
    memory: [f64; 2],
}

/// Results at one load level.
#[derive(Clone)]
struct LevelStats {
    /// Responses that arrived within the window.
    responses: OperationStats,
    /// Requests that were scheduled within the window.
    scheduled: u64,
    /// The scheduled requests that were never sent.
    dropped: u64,
    /// The scheduled requests that completed within [`PATIENCE`].
    punctual: u64,
}

impl LevelStats {
    fn per_second(&self, count: u64) -> f64 {
        count as f64 / self.responses.over.as_secs_f64()
    }

    fn unpunctual_per_thousand(&self) -> f64 {
        1_000.0 * (self.scheduled - self.punctual) as f64 / self.scheduled.max(1) as f64
    }
}

/// Measures the capacity, each load level, and the capacity again.
///
/// # Errors
/// A cluster does not start, or the load causes an election.
pub async fn measure_overload(bench: &BenchContext) -> anyhow::Result<Section> {
    let rounds = alternate_builds(bench, play_round).await?;

    Ok(Section {
        title: "Overload".to_owned(),
        how: describe_method(bench),
        ..rounds.build_section(
            |rounds| vec![tabulate_levels(rounds), tabulate_rounds(rounds)],
            check_goals,
        )
    })
}

fn choose_flood_window(bench: &BenchContext) -> Duration {
    bench.adjust_window(bench.either(8, FLOOD_SECONDS))
}

fn describe_method(bench: &BenchContext) -> String {
    let flood = choose_flood_window(bench);
    let base = bench.capacity.map_or_else(
        || "that rate".to_owned(),
        |rate| format!("{rate} requests a second, which stand for the capacity in all goals"),
    );
    format!(
        "Capacity is the throughput of {CLIENTS} closed-loop clients with one connection each. \
         Visitors then arrive open-loop at each multiple of {base}. The flood lasts \
         {flood:?}, and the last window begins {RECOVERY:?} after it. Each visitor starts a \
         chat, retries once at once if rejected, and leaves if accepted. Latency counts from the \
         scheduled send time. A request that is still unsent after {PATIENCE:?} is dropped, and a \
         punctual one completes in that time. During the flood, {AGENTS} answered chats carry \
         {MESSAGE_RATE} messages a second, each timed until a stream on another node delivers it. \
         Nodes and clients use separate halves of the CPUs, so rejected clients do not starve the \
         nodes. Each round ends by measuring the capacity again, which shows the machine's drift. \
         An election fails the benchmark."
    )
}

fn tabulate_levels(rounds: &[Round]) -> Table {
    let columns = [
        "load / capacity",
        "requests/s",
        "completed/s",
        "rejected/s",
        "dropped/s",
        "p50 ms",
        "p99 ms",
    ];
    let mut table = Table::new("Each load", &columns);

    for n in rounds[0].levels.keys() {
        let of = |value: fn(&LevelStats) -> f64| {
            let values: Vec<f64> = rounds.iter().map(|r| value(&r.levels[n])).collect();
            figure(median(&values))
        };
        table.row([
            LOAD_LEVELS[*n].to_string(),
            of(|load| load.per_second(load.scheduled)),
            of(|load| load.responses.per_second()),
            of(|load| load.per_second(load.responses.failures())),
            of(|load| load.per_second(load.dropped)),
            of(|load| load.responses.percentile_ms(50.0)),
            of(|load| load.responses.percentile_ms(99.0)),
        ]);
    }
    table
}

/// The completed share and the memory have no goals; docs/operate/performance.md says why.
fn tabulate_rounds(rounds: &[Round]) -> Table {
    let columns = [
        "capacity, requests/s",
        "after the flood",
        "drift",
        "completed in the flood / capacity",
        "messages/s in the flood",
        "failed messages",
        "memory before, MiB",
        "after, MiB",
    ];
    let mut table = Table::new("Each round", &columns);

    for round in rounds {
        let values = [
            round.capacity_before,
            round.capacity_after,
            round.capacity_after / round.capacity_before,
            round.levels[&FLOOD].responses.per_second() / round.capacity,
            round.messages.per_second(),
            round.messages.failures() as f64,
            round.memory[0],
            round.memory[1],
        ];
        table.row(values.map(figure));
    }
    table
}

fn check_goals(rounds: &[Round]) -> Vec<GoalResult> {
    let each = |value: fn(&Round) -> f64| Vec::from_iter(rounds.iter().map(value));
    let mut goals = Vec::new();
    if rounds[0].levels.contains_key(&BEFORE) {
        goals.push(GoalResult::from_rounds(
            "requests that are not punctual at 0.8 of the capacity",
            &each(|r| r.levels[&BEFORE].unpunctual_per_thousand()),
            "per 1,000",
            GOAL_UNPUNCTUAL,
            false,
        ));
    }

    goals.extend([
        GoalResult::from_rounds(
            "p99 of accepted requests at three times capacity",
            &each(|r| r.levels[&FLOOD].responses.percentile_ms(99.0)),
            "ms",
            GOAL_MS,
            false,
        ),
        GoalResult::from_rounds(
            "p99 of messages at three times capacity",
            &each(|r| r.messages.percentile_ms(99.0)),
            "ms",
            GOAL_MESSAGE_MS,
            false,
        ),
        GoalResult::from_rounds(
            "p99 of messages at three times capacity, with the flood's onset",
            &each(|r| r.all_messages.percentile_ms(99.0)),
            "ms",
            GOAL_MESSAGE_MS,
            false,
        ),
        GoalResult::from_rounds(
            "failed messages at three times capacity",
            &each(|r| r.messages.failures() as f64),
            "",
            0.0,
            false,
        ),
        GoalResult::from_rounds(
            "failed messages at three times capacity, with the flood's onset",
            &each(|r| r.all_messages.failures() as f64),
            "",
            0.0,
            false,
        ),
        GoalResult::from_rounds(
            "requests that are not punctual at 0.8 of the capacity, after the flood",
            &each(|r| r.levels[&AFTER].unpunctual_per_thousand()),
            "per 1,000",
            GOAL_UNPUNCTUAL,
            false,
        ),
    ]);
    goals
}

/// Returns the length of each window except the flood's.
fn choose_step_window(bench: &BenchContext) -> Duration {
    bench.window() / if bench.flood_only { 2 } else { 1 }
}

/// Returns requests per second. A repeated `name` would get cached responses.
async fn measure_capacity(
    bench: &BenchContext,
    channels: &[Channel],
    name: &str,
) -> anyhow::Result<f64> {
    let visitors = channels
        .iter()
        .enumerate()
        .map(|(n, channel)| BenchVisitor::new(channel.clone(), format!("{name}{n}"), TOPIC_BYTES));
    let window = choose_step_window(bench);
    let stats = closed_loop(visitors.collect(), bench.warm_up(), window).await?;
    Ok(stats.per_second())
}

async fn play_round(bench: &BenchContext) -> anyhow::Result<Round> {
    // Separate CPUs keep rejected clients from starving the nodes.
    let affinity = AffinityGuard::pin_to(Half::Servers)?;
    let cluster = BenchCluster::start_local(bench, 3, &[]).await?;
    affinity.switch_to(Half::Clients)?;
    cluster.add_agents(AGENTS, 1).await?;

    let first_term = read_term(&cluster).await?;
    let channels = cluster.channels(CLIENTS, None).await?;
    let capacity_before = measure_capacity(bench, &channels, "before").await?;
    let capacity = bench.capacity.map_or(capacity_before, f64::from);

    let step = choose_step_window(bench);
    let mut levels = BTreeMap::new();
    if !bench.flood_only {
        for level in 0..FLOOD {
            let load = OpenLoop::new(level, Instant::now(), bench.warm_up(), step);
            levels.insert(level, load.play(&channels, capacity).await?);
        }
    }

    // The conversations fill every agent, so the flood's chats still only wait.
    let mut agents = start_agents(&cluster, 1, &ChatEndNotifier::new(0).0).await?;
    let talkers = open_conversations(&cluster, AGENTS).await?;
    let window = choose_flood_window(bench);
    let all_messages = Arc::new(Mutex::new(OperationStats::new(bench.warm_up() + window)));
    let talkers = talkers
        .into_iter()
        .map(|talker| RecordingClient(talker, all_messages.clone()));
    let talkers = pace_clients(talkers.collect(), MESSAGE_RATE);

    let memory_before = read_memory(&cluster)?;
    let flood = OpenLoop::new(FLOOD, Instant::now(), bench.warm_up(), window);
    let after = OpenLoop::new(AFTER, flood.window.end, RECOVERY, step);
    let ((flood, memory_after), after, messages) = tokio::try_join!(
        async {
            Ok((
                flood.play(&channels, capacity).await?,
                read_memory(&cluster)?,
            ))
        },
        after.play(&channels, capacity),
        closed_loop(talkers, bench.warm_up(), window),
    )?;
    levels.extend([(FLOOD, flood), (AFTER, after)]);
    let capacity_after = measure_capacity(bench, &channels, "after").await?;

    let elections = read_term(&cluster).await? - first_term;
    eprintln!("  elections: {elections}");
    ensure!(elections == 0, "the load caused {elections} elections");

    if let Some(exited) = agents.try_join_next() {
        eprintln!("  an agent lost its session: {exited:?}");
    }
    agents.shutdown().await;
    cluster.stop().await;
    Ok(Round {
        capacity,
        capacity_before,
        capacity_after,
        levels,
        messages,
        all_messages: all_messages.lock().clone(),
        memory: [memory_before, memory_after],
    })
}

/// Returns the highest Raft term of any node.
async fn read_term(cluster: &BenchCluster) -> anyhow::Result<u64> {
    let mut highest = 0;
    for node in &cluster.nodes.nodes {
        let status = node.status().await.map_err(anyhow::Error::msg)?;
        highest = status.term.max(highest);
    }
    Ok(highest)
}

/// Returns the highest resident memory of any node, in MiB.
fn read_memory(cluster: &BenchCluster) -> anyhow::Result<f64> {
    let mut largest = 0.0;
    for pid in cluster.pids() {
        largest = f64::max(largest, crate::machine::resident_mib(pid)?);
    }
    Ok(largest)
}

/// Visitors who arrive at a fixed rate, regardless of responses.
struct OpenLoop {
    /// The position in [`LOAD_LEVELS`].
    level: usize,
    begins: Instant,
    /// The measured time. Arrivals end with it.
    window: Range<Instant>,
    stats: Mutex<LevelStats>,
}

impl OpenLoop {
    fn new(level: usize, begins: Instant, warm_up: Duration, window: Duration) -> Arc<Self> {
        let stats = LevelStats {
            responses: OperationStats::new(window),
            scheduled: 0,
            dropped: 0,
            punctual: 0,
        };
        Arc::new(Self {
            level,
            begins,
            window: begins + warm_up..begins + warm_up + window,
            stats: Mutex::new(stats),
        })
    }

    /// Starts the visitors, assuming two requests each, and waits for their responses.
    async fn play(
        self: Arc<Self>,
        channels: &[Channel],
        capacity: f64,
    ) -> anyhow::Result<LevelStats> {
        let gap = 2.0 / (capacity * LOAD_LEVELS[self.level]);
        let mut visits = JoinSet::new();

        for (number, channel) in (1_u32..).zip(channels.iter().cycle()) {
            let scheduled = self.begins + Duration::from_secs_f64(gap * f64::from(number));
            if scheduled >= self.window.end {
                break;
            }
            if scheduled > Instant::now() {
                while visits.try_join_next().is_some() {}
                sleep_until(scheduled + TICK).await;
            }
            visits.spawn(self.clone().visit(channel.clone(), number, scheduled));
        }

        let all = async { while visits.join_next().await.is_some() {} };
        let finished = timeout_at(self.window.end + RESPONSE_TIMEOUT, all).await;
        finished.context("a visitor timed out waiting for a response")?;

        let mut stats = self.stats.lock().clone();
        stats.responses = stats.responses.checked()?;
        Ok(stats)
    }

    /// Starts a chat, retries once if rejected, and leaves if accepted.
    async fn visit(self: Arc<Self>, channel: Channel, number: u32, mut scheduled: Instant) {
        let name = format!("open{}-{number}", self.level);
        let mut service = VisitorServiceClient::new(channel);

        for request_id in [name.clone(), format!("{name}-again")] {
            let request = start_chat_request(request_id, "x".repeat(TOPIC_BYTES));
            let started = self.send(scheduled, service.start_chat(request)).await;
            scheduled = Instant::now();

            if let Some(started) = started {
                let leave = api::LeaveChatRequest {
                    request_id: format!("{name}-left"),
                    chat_id: started.chat.unwrap_or_default().chat_id,
                };
                self.send(scheduled, service.leave_chat(leave)).await;
                return;
            }
        }
    }

    /// Sends a request unless it is overdue, and records the result.
    async fn send<T>(
        &self,
        scheduled: Instant,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Option<T> {
        let counted = u64::from(self.window.contains(&scheduled));
        self.stats.lock().scheduled += counted;
        if scheduled.elapsed() > PATIENCE {
            self.stats.lock().dropped += counted;
            return None;
        }

        let response = call.await;

        let mut stats = self.stats.lock();
        if response.is_ok() && scheduled.elapsed() <= PATIENCE {
            stats.punctual += counted;
        }
        if self.window.contains(&Instant::now()) {
            let result = response.as_ref().map(drop).map_err(failure_reason);
            stats.responses.record_operation(scheduled, result);
        }
        response.ok().map(Response::into_inner)
    }
}
