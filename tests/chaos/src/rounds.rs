//! One chaos run: runs the workload under faults, heals the cluster, finishes open chats and checks
//! the invariants.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use meridian_proto::livechat::v1::GetClusterStatusResponse;
use meridian_workload::fixture::RunCalendar;
use meridian_workload::harness::{ClientResults, RunPhase, WorkloadHarness};
use meridian_workload::history_checker::HistoryChecker;
use meridian_workload::trace::Trace;
use meridian_workload::{agents, audit, observers, operator, visitors};
use parking_lot::Mutex;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::fault::ChaosFault;
use crate::nemesis::ChaosNemesis;
use crate::process::{NodeProcess, ProcessContext, timing};
use crate::report::{ChaosReport, Spread};
use crate::sandbox::{Sandbox, SandboxKind};
use crate::sessions;
use crate::trace_reader::TraceReader;

/// The number of nodes, spread over three regions.
const NODES: u64 = 5;
/// The length of a compressed day of shifts.
const DAY: Duration = Duration::from_secs(90);
/// An upper bound on the average length of a round.
const ROUND: Duration = Duration::from_secs(30);
/// The mean interval between visitors.
const VISITOR_EVERY: Duration = Duration::from_millis(1_500);
/// The number of agents. Just over a third work at any time, with an average capacity of 1.5 chats.
const AGENTS: u64 = 45;
/// Interval between background reads of the apply traces.
const READ_EVERY: Duration = Duration::from_millis(200);

/// The parameters of a chaos run.
pub struct ChaosPlan {
    /// The kind of sandbox.
    pub sandbox: SandboxKind,
    /// The seed for the choice and timing of faults.
    pub seed: u64,
    /// The number of rounds.
    pub rounds: u32,
    /// The faults to inject.
    pub faults: Vec<ChaosFault>,
}

/// Runs all rounds, stopping at the first violation.
///
/// # Errors
/// The cluster cannot be set up.
pub async fn run_rounds(
    plan: ChaosPlan,
    dir: &Path,
    program: &Path,
    trace: Trace,
) -> anyhow::Result<ChaosReport> {
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    let began = Instant::now();
    let sandbox = Sandbox::new(plan.sandbox, dir, random.random())?;
    let watch = Arc::new(TraceReader::default());
    let reader = watch.clone();
    let checker = HistoryChecker::with_catch_up(trace.clone(), Box::new(move || reader.catch_up()));
    let checker = Arc::new(checker);
    watch.set_checker(checker.clone());
    let context = ProcessContext {
        sandbox: sandbox.clone(),
        trace_reader: watch.clone(),
        program: program.to_owned(),
    };
    let mut machines = Vec::new();
    for id in 1..=NODES {
        let mut machine = NodeProcess::new(&context, id, id as usize % 3)?;
        machine.start()?;
        machines.push(machine);
    }
    let members = machines.iter().map(NodeProcess::member).collect();
    tokio::select! {
        formed = operator::form_cluster(&*sandbox, members) => formed?,
        exited = machines[0].wait_unexpected_exit() => return Err(exited),
    }
    trace.log_event("the cluster is formed");
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
    let begins = Instant::now();
    let calendar = RunCalendar {
        origin: begins,
        origin_ms: i64::try_from(now.as_millis())?,
        begins,
        day_length: DAY,
        ends: begins + ROUND * plan.rounds.max(1),
    };
    let (phase, phases) = watch::channel(RunPhase::Faults);
    let harness = WorkloadHarness {
        channels: sandbox.clone(),
        trace: trace.clone(),
        results: Arc::new(Mutex::new(ClientResults::default())),
        checker: checker.clone(),
        nodes: Arc::new(Mutex::new((1..=NODES).collect())),
        agents: AGENTS,
        calendar,
        phase: phases,
    };
    let handover = random.random_bool(0.5);
    operator::apply_configuration(&harness, "world", &calendar, handover).await?;
    let mut clients = Vec::new();
    for number in 0..AGENTS {
        let agent = agents::run_agent(harness.clone(), number, random.random());
        clients.push(tokio::spawn(agent));
    }
    let arrivals = visitors::run_arrivals(harness.clone(), random.random(), VISITOR_EVERY);
    let arrivals = tokio::spawn(arrivals);
    clients.extend(observers::spawn_observers(&harness, &mut random));
    clients.push(tokio::spawn(poll_traces(harness.clone(), watch.clone())));

    let rng = ChaCha8Rng::seed_from_u64(random.random());
    let mut nemesis = ChaosNemesis::new(machines, context, harness.clone(), rng)?;
    let bound = nemesis.failover_bound().await? + sandbox.round_trip();
    let bound_one_lost = bound + timing(&sandbox)?.election_retry_bound();
    let mut failed = BTreeMap::new();
    let (mut open, mut answered) = (Vec::new(), Vec::new());
    let mut messages = 0;
    let outcome = async {
        let mut bag = Vec::new();
        for number in 1..=plan.rounds {
            if bag.is_empty() {
                bag = plan.faults.clone();
                bag.shuffle(&mut random);
            }
            let Some(fault) = bag.pop() else { break };
            let (before, since) = (checker.acknowledged(), Instant::now());
            open.push(checker.open_chats().len() as u64);
            let round = nemesis.run_round(number, fault).await;
            round.with_context(|| format!("round {number}, {fault:?}"))?;
            let more = (checker.acknowledged() - before) as f64;
            answered.push((more / since.elapsed().as_secs_f64()).round() as u64);
            *failed.entry(format!("{fault:?}")).or_default() += 1;
        }
        nemesis.heal_all().await?;
        nemesis.wait_converged().await?;
        trace.log_event("all faults are healed");
        let over = RunCalendar {
            ends: Instant::now(),
            ..calendar
        };
        operator::apply_configuration(&harness, "evening", &over, handover).await?;
        phase.send_replace(RunPhase::Cooldown);
        arrivals.await.context("a visitor panicked")?;
        watch.catch_up();
        audit::wait_chats_finished(&harness).await?;
        phase.send_replace(RunPhase::Done);
        for client in clients {
            client.await.context("a client panicked")?;
        }
        let state = |status: Option<GetClusterStatusResponse>| {
            status.map(|response| (response.applied_index, response.state_hash))
        };
        let states = async || nemesis.statuses().await.into_iter().map(state).collect();
        let final_state = audit::wait_converged(&trace, states).await?;
        watch.catch_up();
        audit::check_timelines(&harness).await?;
        messages = audit::check_conversations(&harness).await?;
        trace.log_event("every node knows every chat and message");
        anyhow::Ok(final_state)
    };
    let outcome = outcome.await;
    let tally = checker.summarize();
    trace.log_event("the history is checked");
    let violation = match &outcome {
        Err(violation) => Some(format!("{violation:#}")),
        Ok(_) => checker.violation().or(tally.unexplained),
    };
    let results = harness.results.lock();
    Ok(ChaosReport {
        sandbox: plan.sandbox,
        seed: plan.seed,
        rounds: failed.values().sum(),
        seconds: began.elapsed().as_secs(),
        violation,
        acknowledged: tally.acknowledged,
        acknowledged_lost: tally.acknowledged_lost,
        chats: results.chats.len(),
        double_owners: tally.double_owners,
        agents: tally.agents,
        over_capacity: tally.over_capacity,
        unknown: results.unknown,
        accepted: results.accepted.values().map(Vec::len).sum(),
        messages,
        open: Spread::from_samples(open),
        acknowledged_per_second: Spread::from_samples(answered),
        load_answered: *nemesis.load_answered.borrow(),
        faults: failed,
        corrupt_refused: nemesis.corrupt_refused,
        corrupt_started: nemesis.corrupt_started,
        commands: checker.command_counts(),
        round_trip_ms: sandbox.round_trip().as_millis(),
        bound_ms: bound.as_millis(),
        bound_one_lost_ms: bound_one_lost.as_millis(),
        recovery: nemesis.recoveries.summarize(bound, bound_one_lost),
        longest_pause_ms: nemesis
            .longest_pauses
            .iter()
            .map(|(fault, pause)| (format!("{fault:?}"), pause.as_millis()))
            .collect(),
        rejections: nemesis.rejections.summarize(nemesis.rejection_bound),
        session_expiry: sessions::ExpirySummary::from_samples(&nemesis.expiries),
        final_state: outcome
            .ok()
            .map(|(index, hash)| (index, format!("{hash:016x}"))),
    })
}

/// Reads the apply traces periodically until the run ends.
async fn poll_traces(harness: WorkloadHarness, watch: Arc<TraceReader>) {
    while !harness.sleep_or_phase(READ_EVERY, RunPhase::Done).await {
        watch.catch_up();
    }
}
