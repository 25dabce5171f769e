//! Whether a decision costs more with a hundred times the agents and chats: median time at two sizes in one
//! run, and the ratio. O(log n) with the same kinds of people and chats means a ratio near 1.
//! `cargo bench -p meridian-routing --bench scale`; words after `--` choose among the measures.

mod support;

use meridian_routing::command::*;
use support::{CAPACITY, World, agent_id, chat_id, each};

const SAMPLE: usize = 500;
const LATER: i64 = 40_000_000;

fn chat_finds_agent(size: usize) -> f64 {
    let mut world = World::new(size, 0);
    for n in 0..size {
        world.come(n);
    }
    each(SAMPLE, |n| world.chat(n, 1))
}

/// Everybody is busy, so the chat joins the line and gets an estimate.
fn chat_joins_line(size: usize) -> f64 {
    let mut world = World::new(size, 0);
    for n in 0..size {
        world.come(n);
    }
    for n in 0..size * CAPACITY as usize * 2 {
        world.chat(n, 1);
    }
    each(SAMPLE, |n| world.chat(size * CAPACITY as usize * 2 + n, 1))
}

fn agent_finds_chats(size: usize) -> f64 {
    let mut world = World::new(size, 0);
    for n in 0..size {
        world.chat(n, 1);
    }
    for n in 0..SAMPLE {
        world.open(n);
    }
    each(SAMPLE, |n| world.be_available(n)) / f64::from(CAPACITY)
}

/// Two units of three are taken, so everybody stays ready and nobody can take the next.
fn agent_finds_heavy_chats(size: usize) -> f64 {
    let mut world = World::new(size, 0);
    for n in 0..size {
        world.chat(n, 2);
    }
    for n in 0..SAMPLE {
        world.open(n);
    }
    each(SAMPLE, |n| world.be_available(n))
}

/// One shift begins for everybody while as many chats wait: per offer made.
fn shift_begins(size: usize) -> f64 {
    let mut world = World::new(size, LATER);
    for n in 0..size {
        world.come(n);
        world.chat(n, 1);
    }
    let tick = StampedCommand {
        at: LATER,
        ..world.stamped(Command::Tick)
    };
    let whole = each(1, |_| drop(world.state.apply(&tick)));
    whole / world.state.meta().totals.offers as f64
}

/// The place in line of the last in it.
fn place_in_line(size: usize) -> f64 {
    let mut world = World::new(0, 0);
    for n in 0..size {
        world.chat(n, 1);
    }
    let last = &world.state.chats()[&chat_id(size - 1)];
    let place = each(SAMPLE, |_| {
        std::hint::black_box(world.state.position(std::hint::black_box(last)));
    });
    assert_eq!(world.state.position(last), Some(size as u32));
    place
}

fn one_agent_is_configured(size: usize) -> f64 {
    let mut world = World::new(size, 0);
    for n in 0..size {
        world.chat(n, 1);
    }
    each(20, |n| {
        let id = agent_id(n);
        let mut agent = world.state.agents()[&id].config.clone();
        agent.name = "y".into();
        world
            .apply(Command::Configure(vec![ConfigChange::PutAgent(agent)]))
            .expect("the agent is accepted");
    })
}

fn main() {
    let (few, many) = (1_000, 100_000);
    type Measure = fn(usize) -> f64;
    let measures: [(&str, Measure); 7] = [
        ("a chat finds an agent", chat_finds_agent),
        ("a chat joins the line", chat_joins_line),
        ("an agent finds chats, each", agent_finds_chats),
        ("an agent finds heavy chats", agent_finds_heavy_chats),
        ("a shift begins, per offer", shift_begins),
        ("the last one's place in line", place_in_line),
        ("one agent is configured", one_agent_is_configured),
    ];
    let asked: Vec<String> = std::env::args()
        .skip(1)
        .filter(|a| !a.starts_with('-'))
        .collect();
    for (what, measure) in measures {
        if !asked.is_empty() && !asked.iter().any(|a| what.contains(a.as_str())) {
            continue;
        }
        let (a, b) = (measure(few), measure(many));
        println!(
            "{what:<30} {a:>8.1} us at {few}, {b:>8.1} us at {many}, ratio {:.2}",
            b / a
        );
    }
}
