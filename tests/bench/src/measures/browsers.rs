//! Measures many open conversations on the browser's path, and their return after a node dies.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use jiff::Timestamp;
use meridian_loadgen::measure::ClientOperation;
use meridian_loadgen::report::LoadReport;
use meridian_loadgen::threshold::Percentile;
use tokio::process::Child;
use tokio::time::{Instant, sleep_until};

use crate::builds::alternate_builds;
use crate::machine::{processor_time, resident_mib};
use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, figure};
use crate::secure_cluster::{NODES, SecureCluster};

/// Visitors per load process, which may be limited to 20,000 open files.
const SHARE_VISITORS: u64 = 12_000;
/// Capacity of all agents, in percent of the visitors. Languages and skills are spread unevenly.
const STAFFING_PERCENT: u64 = 140;
/// The smallest team that serves every language.
const AGENTS_MIN: u64 = 140;
/// Additional visitors, as a divisor. Some find no agent with their language.
const SURPLUS: u64 = 10;
/// The factor by which people act faster, so that routing widens its search soon.
const CLIENT_SPEED: u64 = 4;
/// Seconds between two messages of a conversation. Each side writes half of them.
const MESSAGE_SECONDS: u64 = 30;
/// Seconds from the last arrival to the measurement.
const SETTLE_SECONDS: u64 = 10;
/// Seconds for the configuration, besides those for the agents' sign-ons.
const SETUP_SECONDS: u64 = 5;
/// Maximum p99 of deliveries, in ms.
const GOAL_DELIVERY_MS: f64 = 200.0;
/// Maximum time for a stream to return, in seconds.
const GOAL_RETURN_SECONDS: u64 = 30;
/// Maximum resident memory of a connection with its stream, in KiB.
const GOAL_KIB: f64 = 64.0;

/// Sizes of the benchmark.
#[derive(Clone, Copy, Debug, Args)]
pub struct BrowserSizes {
    /// Open conversations of the browsers benchmark
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(100..=250_000))]
    conversations: u64,
    /// Concurrent chats of each agent in that benchmark
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=100))]
    agent_capacity: u64,
    /// Most visitors per second who arrive before that benchmark measures
    #[arg(long, default_value_t = 75, value_parser = clap::value_parser!(u64).range(1..))]
    arrival_rate: u64,
}

impl BrowserSizes {
    fn count_visitors(self) -> u64 {
        self.conversations + self.conversations / SURPLUS
    }

    fn count_agents(self) -> u64 {
        (self.count_visitors() * STAFFING_PERCENT / 100 / self.agent_capacity).max(AGENTS_MIN)
    }
}

/// The results of one round.
struct Round {
    /// Agents at their desks.
    agents: f64,
    /// Answered chats at the end of the measurement.
    talking: f64,
    /// Answered chats once all should be back.
    talking_after: f64,
    /// Processor time of all nodes per second, during the measurement.
    cores: f64,
    kib_per_connection: f64,
    report: LoadReport,
}

/// The load processes of one scenario.
struct RunningLoad {
    processes: Vec<Child>,
    begins: Instant,
}

/// Measures deliveries, the loss of the leader, and the memory of a connection.
///
/// # Errors
/// A cluster does not start, or a load process writes no report.
pub async fn measure_browsers(bench: &BenchContext) -> anyhow::Result<Section> {
    let BrowserSizes {
        conversations,
        agent_capacity,
        ..
    } = bench.browser_sizes;
    let agents = bench.browser_sizes.count_agents();
    let rounds = alternate_builds(bench, play_round).await?;

    Ok(Section {
        title: "Conversations in browsers".to_owned(),
        how: format!(
            "`meridian load --browser` opens {conversations} conversations on three nodes with \
             default limits. Each visitor has a TLS connection from their own address, with JSON \
             and server-sent events. {agents} agents use gRPC, with up to {agent_capacity} chats \
             each. They follow their inbox and refresh their desk. Each conversation has a message \
             every {MESSAGE_SECONDS} s, timed until the other side sees it. Three typing notices \
             precede it, and a read mark follows. Then the first node is \
             killed. Nodes and clients share all processors. Memory comes from a second cluster: \
             the growth of a follower with waiting visitors, less that of a follower without."
        ),
        ..rounds.build_section(
            |rounds| vec![tabulate_rounds(rounds)],
            |rounds| check_goals(rounds, conversations),
        )
    })
}

impl Round {
    /// Returns a latency in ms. An operation that never completed takes forever.
    fn latency_ms(&self, operation: ClientOperation, percentile: Percentile) -> f64 {
        let took = self.report.operations.get(&operation);
        took.map_or(f64::INFINITY, |took| took.all.at_ms(percentile))
    }

    fn count_samples(&self, operation: ClientOperation) -> f64 {
        let took = self.report.operations.get(&operation);
        took.map_or(0.0, |took| took.all.0.len() as f64)
    }

    /// Counts ended conversations, faulty messages and failed clients.
    fn count_losses(&self) -> f64 {
        let counts = &self.report.counts;
        let faults = counts.messages_lost + counts.messages_doubled + counts.client_errors;
        (self.talking - self.talking_after).max(0.0) + faults as f64
    }
}

fn tabulate_rounds(rounds: &[Round]) -> Table {
    let columns = [
        "conversations",
        "agents",
        "deliveries",
        "p50 ms",
        "p99 ms",
        "nodes' cores",
        "reconnects",
        "slowest, s",
        "conversations after",
        "KiB/connection",
    ];
    let mut table = Table::new("Each round", &columns);

    for round in rounds {
        let values = [
            round.talking,
            round.agents,
            round.count_samples(ClientOperation::Deliver),
            round.latency_ms(ClientOperation::Deliver, Percentile::P50),
            round.latency_ms(ClientOperation::Deliver, Percentile::P99),
            round.cores,
            round.count_samples(ClientOperation::Reconnect),
            round.latency_ms(ClientOperation::Reconnect, Percentile::Max) / 1_000.0,
            round.talking_after,
            round.kib_per_connection,
        ];
        table.row(values.map(figure));
    }
    table
}

fn check_goals(rounds: &[Round], conversations: u64) -> Vec<GoalResult> {
    let each = |value: fn(&Round) -> f64| Vec::from_iter(rounds.iter().map(value));
    vec![
        GoalResult::from_rounds(
            "open conversations",
            &each(|r| r.talking),
            "",
            conversations as f64,
            true,
        ),
        GoalResult::from_rounds(
            "p99 of deliveries",
            &each(|r| r.latency_ms(ClientOperation::Deliver, Percentile::P99)),
            "ms",
            GOAL_DELIVERY_MS,
            false,
        ),
        GoalResult::from_rounds(
            "resident memory per connection",
            &each(|r| r.kib_per_connection),
            "KiB",
            GOAL_KIB,
            false,
        ),
        GoalResult::from_rounds(
            "slowest return after a node's death",
            &each(|r| r.latency_ms(ClientOperation::Reconnect, Percentile::Max) / 1_000.0),
            "s",
            GOAL_RETURN_SECONDS as f64,
            false,
        ),
        GoalResult::from_rounds(
            "lost conversations, faulty messages and failed clients, in all rounds",
            &[each(Round::count_losses).iter().sum()],
            "",
            0.0,
            false,
        ),
    ]
}

async fn play_round(bench: &BenchContext) -> anyhow::Result<Round> {
    let BrowserSizes {
        agent_capacity,
        arrival_rate,
        ..
    } = bench.browser_sizes;
    let visitors = bench.browser_sizes.count_visitors();
    let agents = bench.browser_sizes.count_agents();
    // Each side writes at a fixed interval, so only whole intervals spread the messages evenly.
    let interval = bench.either(1, 2 * MESSAGE_SECONDS);
    let ramp = visitors.div_ceil(arrival_rate).next_multiple_of(interval);
    let measure = bench.either(15, MESSAGE_SECONDS);
    let warm_up = ramp + SETTLE_SECONDS;
    let killed = warm_up + measure + 1;
    let ends = killed + GOAL_RETURN_SECONDS + SETTLE_SECONDS;

    let scenario = format!(
        "name = 'Conversations'
         time.duration = '{ramp}s'
         time.client_speed = {CLIENT_SPEED}.0
         time.warm_up = '{warm_up}s'
         time.measure = '{measure}s'
         time.cooldown = '{}s'
         arrivals = {{ chats = {visitors}, shape = 'flat' }}
         visitors = {{ browser = true, rate = 0, patience = {{ median = '4h', deviation = 0.0 }} }}
         agents.count = {agents}
         agents.capacity = {agent_capacity}
         agents.languages = 28
         agents.shifts = 'always'
         agents.talk = {{ median = '4h', deviation = 0.0 }}
         messages.pause = {{ median = '{}s', deviation = 0.0 }}",
        ends - ramp,
        2 * MESSAGE_SECONDS * CLIENT_SPEED,
    );
    let mut cluster = SecureCluster::start(bench).await?;
    let all = Vec::from_iter(0..NODES);
    let pids: Vec<u32> = all
        .iter()
        .map(|node| cluster.pid(*node))
        .collect::<Result<_, _>>()?;
    let load = RunningLoad::start(&cluster, &all, &scenario, visitors, agents)?;

    load.wait_second(warm_up).await;
    let before = processor_time(&pids)?;
    load.wait_second(warm_up + measure).await;
    let cores = (processor_time(&pids)? - before).as_secs_f64() / measure as f64;

    load.wait_second(killed).await;
    cluster.nodes.kill(0).await?;
    let report = load.read_report(&cluster).await?;
    cluster.nodes.stop().await;

    let talking_at = |second: u64| report.seconds.get(second as usize).map_or(0, |s| s.talking);
    Ok(Round {
        agents: agents as f64,
        talking: talking_at(killed - 2) as f64,
        talking_after: talking_at(ends - 2) as f64,
        cores,
        kib_per_connection: measure_connection(bench).await?,
        report,
    })
}

/// Returns the resident memory of one visitor's connection and stream, in KiB.
async fn measure_connection(bench: &BenchContext) -> anyhow::Result<f64> {
    const VISITORS: u64 = 2_000;
    const AGENTS: u64 = 5;

    let ramp = VISITORS.div_ceil(bench.browser_sizes.arrival_rate);
    let scenario = format!(
        "name = 'Connections'
         time = {{ duration = '{ramp}s', client_speed = 0.1, cooldown = '4s' }}
         arrivals = {{ chats = {VISITORS}, shape = 'flat' }}
         visitors = {{ browser = true, rate = 0, patience = {{ median = '4h', deviation = 0.0 }} }}
         agents = {{ count = {AGENTS}, shifts = 'always', accept_delay = {{ median = '1s', deviation = 0.0 }} }}"
    );
    let cluster = SecureCluster::start(bench).await?;
    let load = RunningLoad::start(&cluster, &[1], &scenario, VISITORS, AGENTS)?;
    let read_lead = || anyhow::Ok(resident_mib(cluster.pid(1)?)? - resident_mib(cluster.pid(2)?)?);

    load.wait_second(0).await;
    let before = read_lead()?;
    load.wait_second(ramp + 3).await;
    let grown = read_lead()? - before;

    let report = load.read_report(&cluster).await?;
    cluster.nodes.stop().await;
    let second = report
        .seconds
        .get(ramp as usize + 2)
        .context("the load ended early")?;
    Ok(grown * 1_024.0 / (second.waiting + second.talking) as f64)
}

impl RunningLoad {
    /// Starts the processes of a scenario, against the nodes at the positions `nodes`.
    fn start(
        cluster: &SecureCluster,
        nodes: &[usize],
        scenario: &str,
        visitors: u64,
        agents: u64,
    ) -> anyhow::Result<Self> {
        std::fs::write(cluster.dir.path().join("scenario.toml"), scenario)?;
        let setup = Duration::from_secs(SETUP_SECONDS + agents / 300);
        let begins = Instant::now() + setup;
        let start_at = Timestamp::now() + setup;

        let shares = visitors.div_ceil(SHARE_VISITORS);
        let processes = (1..=shares).map(|share| {
            let mut load = cluster.build_command(nodes);
            load.args(["load", "--scenario=scenario.toml"])
                .arg(format!("--share={share}/{shares}"))
                .arg(format!("--start-at={start_at}"))
                .arg(format!("--json={share}.json"))
                .spawn()
        });
        Ok(Self {
            processes: processes.collect::<Result<_, _>>()?,
            begins,
        })
    }

    async fn wait_second(&self, second: u64) {
        sleep_until(self.begins + Duration::from_secs(second)).await;
    }

    /// Waits for all processes, and merges their reports.
    async fn read_report(self, cluster: &SecureCluster) -> anyhow::Result<LoadReport> {
        let mut merged: Option<LoadReport> = None;
        for (process, share) in self.processes.into_iter().zip(1..) {
            let output = process.wait_with_output().await?;
            let path = cluster.dir.path().join(format!("{share}.json"));
            let error = String::from_utf8_lossy(&output.stderr);
            ensure!(path.exists(), "a load process failed: {error}");

            let report = LoadReport::from_file(&path)?;
            match &mut merged {
                Some(merged) => merged.merge(&path, report)?,
                None => merged = Some(report),
            }
        }

        let report = merged.context("no load process ran")?;
        if let Some(failure) = report.failure() {
            eprintln!("  {failure}");
        }
        Ok(report)
    }
}
