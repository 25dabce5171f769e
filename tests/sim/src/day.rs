//! A day in the life of a cluster: people come and go while machines fail; then everything is mended, what is open is
//! finished, and what was promised is compared with what is there.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use meridian_node::settings::NodeSettings;
use meridian_people::ledger::Ledger;
use meridian_people::stage::{Promises, Stage, Turn};
use meridian_people::trace::Trace;
use meridian_people::world::{AGENTS, Day};
use meridian_people::{agents, audit, onlookers, operator, visitors};
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::cluster::{DAWN_MS, Ground, Machine, settings};
use crate::faults::SimNemesis;
use crate::faults::clocks::random_large_skew;
use crate::net::Net;
use crate::plan::{Fault, Plan, Report};
use crate::relay::Mixer;

/// Lives through a day.
///
/// # Errors
/// What was promised and is not there, or what did not come to rest.
pub async fn live(plan: Plan, dir: &Path, trace: Trace) -> anyhow::Result<Report> {
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    let net = Net::new(random.random());
    for (a, b) in [(0, 1), (0, 2), (1, 2)] {
        let least = Duration::from_millis(random.random_range(5..60));
        trace.tell(format!("regions {a} and {b} are {least:?} apart"));
        net.distance(a, b, least, least.mul_f64(1.3));
    }
    let mixer = plan.later(Fault::MixedUp).map(Mixer::new);
    if let Some(mixer) = &mixer {
        trace.tell("what nodes say to each other comes late, out of order, and again, or is lost");
        net.mix_up(mixer.clone());
    }
    // A day of five takes twice as long as one of three, and of bugs that few days show it showed no more in the same time.
    let nodes: u64 = if random.random_bool(0.9) { 3 } else { 5 };
    let ledger = Arc::new(Ledger::new(trace.clone()));
    let dawn = Instant::now();
    let day = Day {
        dawn,
        dawn_ms: DAWN_MS,
        begins: dawn,
        lasts: plan.lasts,
        ends: dawn + plan.lasts,
    };
    let ground = Ground {
        net: net.clone(),
        day,
        dir: dir.to_owned(),
        // Slow disks show who answers before the disk does.
        settings: NodeSettings {
            slowest_sync_ms: if random.random_bool(0.3) { 500 } else { 30 },
            ..settings()
        },
        ledger: Some(ledger.clone()),
    };
    let mut machines: Vec<Machine> = (1..=nodes)
        .map(|id| {
            let slowest = ground.settings.slowest_sync_ms * 1_000;
            let sync_takes = Duration::from_micros(random.random_range(300..slowest));
            let at = (id, id as usize % 3);
            trace.tell(format!("a sync of node {id} takes {sync_takes:?}"));
            Machine::new(&ground, at, random.random(), sync_takes)
        })
        .collect();
    if let Some(mut chance) = plan.later(Fault::ClockFarOff) {
        let one = chance.random_range(0..machines.len());
        let wrong = random_large_skew(&mut chance);
        let id = machines[one].id;
        trace.tell(format!(
            "the clock of node {id} is wrong by {wrong} ms from the start"
        ));
        machines[one].set_clock_wrong(wrong, 0);
    }
    // A machine that comes back comes back with the newest version.
    let old = random.random_bool(0.5);
    trace.tell(format!("nodes begin as an older version: {old}"));
    for machine in &mut machines {
        if old {
            machine.downgrade();
        }
        machine.start().await.context("a node starts")?;
    }
    let members = machines.iter().map(Machine::member).collect();
    operator::form(&net, members).await?;
    let begins = Instant::now();
    let day = Day {
        begins,
        ends: begins + plan.lasts,
        ..day
    };
    let (turn, turns) = watch::channel(Turn::Day);
    let stage = Stage {
        ways: Arc::new(net),
        trace: trace.clone(),
        promises: Arc::new(Mutex::new(Promises::default())),
        ledger: ledger.clone(),
        nodes: Arc::new(Mutex::new((1..=nodes).collect())),
        agents: AGENTS,
        day,
        turn: turns,
    };
    operator::apply(&stage, "world", &day, random.random_bool(0.5)).await?;
    let mut everybody = Vec::new();
    for number in 0..AGENTS {
        everybody.push(tokio::spawn(agents::agent(
            stage.clone(),
            number,
            random.random(),
        )));
    }
    // Few enough that much of what they ask for meets a fault.
    let every = plan.lasts / random.random_range(10..50);
    let come = visitors::come(stage.clone(), random.random(), every);
    let come = tokio::spawn(come);
    everybody.extend(onlookers::come(&stage, &mut random));

    let mut fate = SimNemesis::new(machines, ground, stage.clone(), random, &plan);
    fate.run_until(day.ends).await?;
    if let Some(mixer) = &mixer {
        mixer.stop();
        fate.count_fault(Fault::MixedUp);
    }
    fate.heal_all().await?;
    while let Err(late) = visitors::try_every_node(&stage).await {
        // It came upon its damage just now.
        anyhow::ensure!(fate.has_corrupt_node_exited(), late);
        fate.finish_replacement().await?;
    }
    turn.send_replace(Turn::Evening);
    come.await.context("a visitor panicked")?;
    audit::finished(&stage).await?;
    turn.send_replace(Turn::Over);
    for person in everybody {
        person.await.context("somebody panicked")?;
    }
    // Who is not ready, or has an older feature level, is not at rest.
    let state = |m: &Machine| m.hash().filter(|_| m.is_ready() && m.has_newest_level());
    let (index, hash) = loop {
        fate.finish_replacement().await?;
        let states = async || fate.nodes.iter().map(state).collect();
        match audit::rest(&trace, states).await {
            // It came upon its damage just now.
            Err(_) if fate.has_corrupt_node_exited() => {}
            rest => break rest?,
        }
    };
    audit::kept(&ledger)?;
    audit::judged(&ledger)?;
    let (chats, accepted) = audit::stories(&stage).await?;
    let unknown = stage.promises.lock().unknown;
    Ok(Report {
        seed: plan.seed,
        nodes,
        seconds: day.dawn.elapsed().as_secs(),
        chats,
        unknown,
        accepted,
        faults: fate.fault_counts,
        lost: mixer.as_ref().map_or(0, Mixer::lost),
        again: mixer.map(|mixer| mixer.again()).unwrap_or_default(),
        commands: ledger.kinds(),
        index,
        state: format!("{hash:016x}"),
        trace: format!("{:016x}", trace.hash()),
    })
}
