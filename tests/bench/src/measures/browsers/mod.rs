//! Measures the real pages' traffic: arrivals, open conversations, the death of a node, and rest.

mod conversations;
mod load;
mod rest;

use clap::Args;
use meridian_loadgen::measure::ClientOperation;
use meridian_loadgen::threshold::Percentile;

use self::conversations::{
    ConversationRun, RETURN_SECONDS, choose_message_seconds, play_conversations,
};
use self::rest::{RestingCost, measure_rest};
use crate::builds::alternate_builds;
use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, figure};

/// Maximum p99 of deliveries, in ms.
const GOAL_DELIVERY_MS: f64 = 200.0;
/// Maximum cores of all nodes for 1,000 conversations, at the smallest load.
const GOAL_CORES: f64 = 0.3;

/// Sizes of the benchmark.
#[derive(Clone, Debug, Args)]
pub struct BrowserSizes {
    /// Open conversations of the browsers benchmark, rising; it stops at the first that is too many
    #[arg(long, value_delimiter = ',', default_value = "2000,4000", value_parser = clap::value_parser!(u64).range(50..=250_000))]
    conversations: Vec<u64>,
    /// Concurrent chats of each agent in that benchmark
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=100))]
    agent_capacity: u64,
    /// Visitors per second who arrive until those conversations are open
    #[arg(long, default_value_t = 25, value_parser = clap::value_parser!(u64).range(1..))]
    arrival_rate: u64,
    /// Page views per second in that benchmark by people who never open the chat
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(..=10_000))]
    passers_by: u64,
}

/// The results of one round.
struct Round {
    /// The loads in rising order; not empty. Only the last may have been too many.
    runs: Vec<ConversationRun>,
    rest: RestingCost,
}

/// Measures each load on a new cluster, and then the cost of pages at rest.
///
/// # Errors
/// A cluster does not start, or a load process writes no report.
pub async fn measure_browsers(bench: &BenchContext) -> anyhow::Result<Section> {
    let BrowserSizes {
        conversations,
        agent_capacity,
        arrival_rate,
        passers_by,
    } = &bench.browser_sizes;
    let pause = choose_message_seconds(bench);
    let most = conversations.iter().copied().max().unwrap_or_default();
    let rounds = alternate_builds(bench, play_round).await?;

    Ok(Section {
        title: "Conversations in browsers".to_owned(),
        how: format!(
            "`meridian load --browser` sends the requests of the real pages, over TLS, to three \
             nodes with default limits and their own addresses. The team speaks eight languages. \
             Each agent has a desk with up to {agent_capacity} chats, and one supervisor for 25 \
             agents watches Now. {passers_by} passers-by a second only load the website. First, \
             {arrival_rate} visitors a second arrive. In the steady state, chats last about ten \
             minutes, and new ones replace them. Each has a message every {pause} s, \
             timed until the other side sees it. Then the leader is killed. Nodes and clients \
             share all processors. A further cluster has waiting visitors and desks with silent \
             chats. Memory is the growth of their follower, less that of a follower without them."
        ),
        ..rounds.build_section(tabulate_rounds, |rounds| check_goals(rounds, most))
    })
}

async fn play_round(bench: &BenchContext) -> anyhow::Result<Round> {
    let mut sizes = bench.browser_sizes.conversations.clone();
    sizes.sort_unstable();

    let mut runs = Vec::new();
    for conversations in sizes {
        let run = play_conversations(bench, conversations).await?;
        let goes_on = is_held(&run);
        runs.push(run);
        if !goes_on {
            break;
        }
    }

    let rest = measure_rest(bench).await?;
    Ok(Round { runs, rest })
}

fn is_held(run: &ConversationRun) -> bool {
    run.latency_ms(ClientOperation::Deliver, Percentile::P99) <= GOAL_DELIVERY_MS
}

impl Round {
    fn find_highest_held(&self) -> Option<&ConversationRun> {
        self.runs.iter().rfind(|run| is_held(run))
    }

    /// Returns the highest load that held, or else the smallest.
    fn choose_failover(&self) -> &ConversationRun {
        self.find_highest_held().unwrap_or(&self.runs[0])
    }
}

/// The heading of a column, and its value for one run.
type RunColumn = (&'static str, fn(&ConversationRun) -> f64);

fn tabulate_rounds(rounds: &[Round]) -> Vec<Table> {
    use ClientOperation::{Deliver, PageView, Reconnect, Start};

    let arrivals: &[RunColumn] = &[
        ("a second", |r| r.count_arrivals_per_second()),
        ("nodes' cores", |r| r.arriving.nodes),
        ("clients' cores", |r| r.arriving.clients),
        ("worst p99 of starts, ms", |r| {
            r.find_worst_arriving_ms(Start)
        }),
        ("of deliveries", |r| r.find_worst_arriving_ms(Deliver)),
    ];
    let steady: &[RunColumn] = &[
        ("open", |r| r.count_open()),
        ("agents", |r| r.agents as f64),
        ("nodes' cores", |r| r.steady.nodes),
        ("clients' cores", |r| r.steady.clients),
        ("deliveries", |r| r.count_samples(Deliver)),
        ("p50 ms", |r| r.latency_ms(Deliver, Percentile::P50)),
        ("p99 ms", |r| r.latency_ms(Deliver, Percentile::P99)),
        ("starts", |r| r.count_samples(Start)),
        ("p99 ms", |r| r.latency_ms(Start, Percentile::P99)),
        ("page views", |r| r.count_samples(PageView)),
        ("p99 ms", |r| r.latency_ms(PageView, Percentile::P99)),
    ];
    let failover: &[RunColumn] = &[
        ("reconnects", |r| r.count_samples(Reconnect)),
        ("slowest, s", |r| r.find_slowest_return()),
        ("losses in the whole run", |r| r.count_losses()),
    ];

    let phases = [
        ("Arrivals", arrivals),
        ("Steady state", steady),
        ("Death of a node", failover),
    ];
    let tables = phases.map(|(title, columns)| tabulate_runs(title, columns, rounds));
    tables.into_iter().chain([tabulate_rest(rounds)]).collect()
}

/// Shows the cost of pages at rest. It has no goals: the HTTP/2 library decides most of a
/// connection's memory, and `desk-idle.test.js` checks what an idle desk may send and receive.
fn tabulate_rest(rounds: &[Round]) -> Table {
    let columns = [
        "round",
        "resident KiB per connection",
        "a desk's events a second",
        "its requests a minute",
    ];
    let mut table = Table::new("At rest", &columns);

    for (number, Round { rest, .. }) in (1_u32..).zip(rounds) {
        table.row([
            number.to_string(),
            figure(rest.kib_per_connection),
            figure(rest.desk_events_per_second),
            figure(rest.desk_requests_per_minute),
        ]);
    }
    table
}

fn tabulate_runs(title: &str, columns: &[RunColumn], rounds: &[Round]) -> Table {
    let mut headings = vec!["conversations"];
    headings.extend(columns.iter().map(|(heading, _)| heading));
    let mut table = Table::new(title, &headings);

    for run in rounds.iter().flat_map(|round| &round.runs) {
        let mut row = vec![figure(run.conversations as f64)];
        row.extend(columns.iter().map(|(_, value)| figure(value(run))));
        table.row(row);
    }
    table
}

fn check_goals(rounds: &[Round], conversations: u64) -> Vec<GoalResult> {
    let each = |value: fn(&Round) -> f64| Vec::from_iter(rounds.iter().map(value));
    let at_most =
        |what, unit, goal, value| GoalResult::from_rounds(what, &each(value), unit, goal, false);

    let held = each(|r| r.find_highest_held().map_or(0.0, |run| run.count_open()));
    let label = format!("open conversations with a p99 of deliveries within {GOAL_DELIVERY_MS} ms");
    let losses = each(|r| r.choose_failover().count_losses());
    vec![
        GoalResult::from_rounds(&label, &held, "", conversations as f64, true),
        at_most(
            "nodes' cores for 1,000 conversations, at the smallest load",
            "",
            GOAL_CORES,
            |r| r.runs[0].steady.nodes * 1_000.0 / r.runs[0].count_open(),
        ),
        at_most(
            "slowest return after a node's death, at the highest load that holds",
            "s",
            RETURN_SECONDS as f64,
            |r| r.choose_failover().find_slowest_return(),
        ),
        GoalResult::from_rounds(
            "lost conversations, faulty messages and failed calls at that load, in all rounds",
            &[losses.iter().sum()],
            "",
            0.0,
            false,
        ),
    ]
}
