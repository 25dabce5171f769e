//! Plays one load in three phases: arrivals, a steady state, and the leader's death.

use meridian_loadgen::measure::ClientOperation;
use meridian_loadgen::measure::timeline::LatencySummary;
use meridian_loadgen::report::LoadReport;
use meridian_loadgen::threshold::Percentile;

use super::load::{IDLE_SECONDS, LoadSize, RunningLoad};
use crate::machine::processor_time;
use crate::measures::BenchContext;
use crate::secure_cluster::{NODES, SecureCluster};

/// Maximum time for a stream to return after a node's death, in seconds.
pub const RETURN_SECONDS: u64 = 30;
/// The mean length of a conversation, in seconds.
const TALK_SECONDS: u64 = 600;
/// With this median and a deviation of 1, chats of any age end at about the rate that
/// [`TALK_SECONDS`] gives. So the state is steady soon after the arrivals.
const TALK_MEDIAN_SECONDS: u64 = 420;
/// Capacity of all agents, in percent of the visitors. Languages are spread unevenly.
const STAFFING_PERCENT: u64 = 140;
/// The languages of the team.
const LANGUAGES: u64 = 8;
/// The smallest team that serves every language.
const AGENTS_MIN: u64 = 5 * LANGUAGES;
/// Additional visitors, as a divisor. Some find no agent with their language.
const SURPLUS: u64 = 10;
/// The factor by which people act faster, so that routing widens its search soon.
const CLIENT_SPEED: u64 = 4;
/// A scenario's time runs this much faster than the real one, because it must span a minute.
const TIME_SCALE: u64 = 60;

/// The results of one load.
pub struct ConversationRun {
    /// The conversations that were asked for.
    pub conversations: u64,
    pub agents: u64,
    pub arriving: UsedCores,
    pub steady: UsedCores,
    phases: RunPhases,
    report: LoadReport,
}

/// Processor time per second.
pub struct UsedCores {
    pub nodes: f64,
    pub clients: f64,
}

/// The seconds of a run at which its phases change.
#[derive(Clone, Copy)]
struct RunPhases {
    filled: u64,
    /// The connections that only the arrivals used are closed by now.
    settled: u64,
    measured: u64,
    ends: u64,
}

/// Returns the seconds between two messages of a conversation. Each side writes half of them.
pub fn choose_message_seconds(bench: &BenchContext) -> u64 {
    bench.either(5, 30)
}

/// Plays a load on a new cluster.
pub async fn play_conversations(
    bench: &BenchContext,
    conversations: u64,
) -> anyhow::Result<ConversationRun> {
    let sizes = &bench.browser_sizes;
    let visitors = conversations + conversations / SURPLUS;
    let size = LoadSize {
        visitors,
        agents: (visitors * STAFFING_PERCENT / 100 / sizes.agent_capacity).max(AGENTS_MIN),
        views_per_second: sizes.arrival_rate + sizes.passers_by,
    };
    let filled = visitors.div_ceil(sizes.arrival_rate);
    let settled = filled + bench.either(15, IDLE_SECONDS);
    let measured = settled + bench.adjust_window(bench.either(20, 60)).as_secs();
    let phases = RunPhases {
        filled,
        settled,
        measured,
        ends: measured + RETURN_SECONDS + 10,
    };

    let mut cluster = SecureCluster::start(bench).await?;
    let all = Vec::from_iter(0..NODES);
    let pids = all.iter().map(|node| cluster.pid(*node));
    let pids: Vec<u32> = pids.collect::<Result<_, _>>()?;
    let first_leader = cluster.find_leader().await?;
    let scenario = write_scenario(bench, conversations, size, phases);
    let load = RunningLoad::start(&cluster, &all, &scenario, size)?;

    let arriving = measure_cores(&load, &pids, 0, filled).await?;
    let steady = measure_cores(&load, &pids, settled, measured).await?;

    load.wait_second(measured + 1).await;
    // An overloaded cluster may not answer, and its figures must still be reported.
    let leader = cluster.find_leader().await.unwrap_or(first_leader);
    cluster.nodes.kill(leader).await?;
    let report = load.read_report(&cluster).await?;
    cluster.nodes.stop().await;

    Ok(ConversationRun {
        conversations,
        agents: size.agents,
        arriving,
        steady,
        phases,
        report,
    })
}

/// Returns a scenario whose regular arrivals replace the chats that end. A burst opens the others.
fn write_scenario(
    bench: &BenchContext,
    conversations: u64,
    size: LoadSize,
    phases: RunPhases,
) -> String {
    let RunPhases {
        filled,
        settled,
        measured,
        ends,
    } = phases;
    let sizes = &bench.browser_sizes;
    let chats = (conversations * ends).div_ceil(TALK_SECONDS);
    let times = size.visitors as f64 / filled as f64 / (chats as f64 / ends as f64);

    format!(
        "name = 'Conversations'
         time.span = '{span}s'
         time.duration = '{ends}s'
         time.client_speed = {CLIENT_SPEED}.0
         time.warm_up = '{settled}s'
         time.measure = '{measure}s'
         time.cooldown = '2s'
         arrivals = {{ chats = {chats}, shape = 'flat' }}
         bursts = [{{ name = 'arrivals', after = '0s', duration = '{burst}s', times = {times:.3} }}]
         visitors = {{ browser = true, patience = {{ median = '1h', deviation = 0.0 }} }}
         pages.passers_by = {passers_by}.0
         agents.count = {agents}
         agents.capacity = {capacity}
         agents.languages = {LANGUAGES}
         agents.shifts = 'always'
         agents.talk = {{ median = '{talk}s', deviation = 1.0 }}
         agents.wrap_up = {{ median = '1s', deviation = 0.0 }}
         messages.pause = {{ median = '{pause}s', deviation = 0.3 }}",
        span = ends * TIME_SCALE,
        measure = measured - settled,
        burst = filled * TIME_SCALE,
        times = times.max(1.0),
        passers_by = sizes.passers_by,
        agents = size.agents,
        capacity = sizes.agent_capacity,
        talk = TALK_MEDIAN_SECONDS * CLIENT_SPEED,
        pause = 2 * choose_message_seconds(bench) * CLIENT_SPEED,
    )
}

/// Measures the processor time between two seconds of the run.
async fn measure_cores(
    load: &RunningLoad,
    nodes: &[u32],
    from: u64,
    to: u64,
) -> anyhow::Result<UsedCores> {
    let clients = load.list_pids();
    load.wait_second(from).await;
    let nodes_before = processor_time(nodes)?;
    let clients_before = processor_time(&clients)?;

    load.wait_second(to).await;
    let seconds = (to - from) as f64;
    Ok(UsedCores {
        nodes: (processor_time(nodes)? - nodes_before).as_secs_f64() / seconds,
        clients: (processor_time(&clients)? - clients_before).as_secs_f64() / seconds,
    })
}

impl ConversationRun {
    /// Returns a latency of the steady state in ms. An operation that never completed takes
    /// forever.
    pub fn latency_ms(&self, operation: ClientOperation, percentile: Percentile) -> f64 {
        let took = self.report.operations.get(&operation);
        took.map_or(f64::INFINITY, |took| took.all.at_ms(percentile))
    }

    pub fn count_samples(&self, operation: ClientOperation) -> f64 {
        let took = self.report.operations.get(&operation);
        took.map_or(0.0, |took| took.all.0.len() as f64)
    }

    /// Returns the mean number of answered chats in the steady state.
    pub fn count_open(&self) -> f64 {
        let RunPhases {
            settled, measured, ..
        } = self.phases;
        let seconds = self.report.seconds.iter().take(measured as usize);
        let talking: u64 = seconds.skip(settled as usize).map(|s| s.talking).sum();
        talking as f64 / (measured - settled) as f64
    }

    pub fn count_arrivals_per_second(&self) -> f64 {
        let seconds = self.report.seconds.iter().take(self.phases.filled as usize);
        seconds.map(|s| s.arrived).sum::<u64>() as f64 / self.phases.filled as f64
    }

    /// Returns the highest p99 of any interval before the steady state, in ms.
    pub fn find_worst_arriving_ms(&self, operation: ClientOperation) -> f64 {
        let summaries = self.list_summaries(operation, self.phases.settled);
        summaries.map(|s| s.p99_ms).fold(0.0, f64::max)
    }

    /// Returns the longest reconnect, in seconds.
    pub fn find_slowest_return(&self) -> f64 {
        self.latency_ms(ClientOperation::Reconnect, Percentile::Max) / 1_000.0
    }

    /// Counts the conversations that no agent has ended, faulty messages and failed calls.
    pub fn count_losses(&self) -> f64 {
        // After this second, the visitors leave.
        let interval = self.report.timeline.interval_seconds.max(1);
        let until = self.phases.ends / interval * interval;
        let seconds = &self.report.seconds[..self.report.seconds.len().min(until as usize)];

        let answered: u64 = seconds.iter().map(|second| second.answered).sum();
        let talking = seconds.last().map_or(0, |second| second.talking);
        let ends = self.list_summaries(ClientOperation::End, until);
        let ended: u64 = ends.map(|summary| summary.count).sum();

        let counts = &self.report.counts;
        let faults = counts.messages_lost
            + counts.messages_doubled
            + counts.client_errors
            + counts.failed_calls
            + counts.failed_starts();
        (answered.saturating_sub(talking + ended) + faults) as f64
    }

    /// Lists an operation's latencies in the intervals that have ended by the second `until`.
    fn list_summaries(
        &self,
        operation: ClientOperation,
        until: u64,
    ) -> impl Iterator<Item = &LatencySummary> {
        let timeline = &self.report.timeline;
        let count = until / timeline.interval_seconds.max(1);
        let summaries = timeline.intervals.iter().take(count as usize).flatten();
        summaries.filter(move |s| s.operation == operation && s.region.is_none())
    }
}
