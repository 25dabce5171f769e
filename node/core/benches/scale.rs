//! Measures the median decision time at two sizes, and prints the ratio. With the same groups,
//! O(log n) gives a ratio near 1. Fails if an estimate's cost grows with a team of specialists.
//!
//! Run `cargo bench -p meridian-core --bench scale`. Arguments after `--` filter the benchmarks.

mod support;

use std::hint::black_box;

use meridian_core::command::*;
use meridian_time::UtcTime;
use support::{CAPACITY, World, agent_id, chat_id, each};

const SAMPLE: usize = 500;
const LATER: i64 = 40_000_000;
/// The number of waiting visitors whose estimates are measured.
const WAITING: usize = 4_000;
/// The most that an estimate's cost may grow for four times the agents.
const ESTIMATE_RATIO_MAX: f64 = 1.5;

fn chat_finds_agent(size: usize) -> f64 {
    let mut world = World::new(size, 0);
    for n in 0..size {
        world.come(n);
    }
    each(SAMPLE, |n| world.chat(n, 1))
}

/// All agents are busy, so the chat waits and gets an estimate.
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

/// The backlog has filled all slots but each agent's last one, which a present visitor gets.
fn chat_passes_backlog(size: usize) -> f64 {
    let mut world = World::new(SAMPLE, 0);
    let backlog = SAMPLE * CAPACITY as usize + size / 4;
    for n in 0..backlog {
        let new = NewChat {
            by_email: true,
            ..World::new_chat(n, 1)
        };
        world
            .apply(Command::StartChat(new))
            .expect("the chat is accepted");
    }
    for n in 0..SAMPLE {
        world.come(n);
    }
    each(SAMPLE, |n| world.chat(backlog + n, 1))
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

/// Each chat takes two of three units, so agents stay available but cannot take another.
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

/// Measures the time per offer when all agents start their shift with as many chats waiting.
fn shift_begins(size: usize) -> f64 {
    let mut world = World::new(size, LATER);
    for n in 0..size {
        world.come(n);
        world.chat(n, 1);
    }
    let tick = StampedCommand {
        at: UtcTime::from_millis(LATER),
        ..world.stamped(Command::Tick)
    };
    let whole = each(1, |_| drop(world.state.apply(&tick)));
    whole / world.state.meta().totals.offers as f64
}

/// Measures the position lookup of the last chat in line.
fn place_in_line(size: usize) -> f64 {
    let mut world = World::new(0, 0);
    for n in 0..size {
        world.chat(n, 1);
    }
    let last = &world.state.chats()[&chat_id(size - 1)];
    let place = each(SAMPLE, |_| {
        black_box(world.state.position(black_box(last)));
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

/// Measures a waiting visitor's estimate and language options. A command precedes each visitor.
fn waiting_visitor_asks(size: usize) -> f64 {
    let mut world = World::with_busy_specialists(size, WAITING);
    let last = size * CAPACITY as usize + WAITING;
    each(SAMPLE, |n| {
        world.apply(Command::Tick);
        let chat = &world.state.chats()[&chat_id(last - n)];
        assert!(world.state.estimated_wait(chat).is_some());
        black_box(world.state.language_choice(chat));
    })
}

/// Measures all that a widget asks before a chat. A command precedes each visitor.
fn new_visitor_asks(size: usize) -> f64 {
    let mut world = World::with_busy_specialists(size, WAITING);
    each(SAMPLE, |n| {
        world.apply(Command::Tick);
        let new = World::new_chat(n, 1);
        let state = &world.state;
        black_box(state.estimate_new_chat(&new).expect("an estimate"));
        black_box(state.estimate_languages(&new).expect("the languages"));
        black_box(state.has_bot_for(&new));
        black_box(state.has_free_speaker(&new));
        black_box(state.list_team(&new));
    })
}

/// Measures the longest hold of the state: the first estimate after the team has changed.
fn first_visitor_asks(size: usize) -> f64 {
    let world = World::with_busy_specialists(size, WAITING);
    let last = chat_id(size * CAPACITY as usize + WAITING);
    // A clone has no stored scans.
    let states = vec![world.state; 10];
    each(states.len(), |n| {
        black_box(states[n].estimated_wait(&states[n].chats()[&last]));
    })
}

type Measure = fn(usize) -> f64;

/// Prints a measure at two sizes, and returns their ratio. Returns `None` if it is filtered out.
fn compare_sizes(what: &str, measure: Measure, few: usize, many: usize) -> Option<f64> {
    let filters: Vec<String> = std::env::args()
        .skip(1)
        .filter(|a| !a.starts_with('-'))
        .collect();
    if !filters.is_empty() && !filters.iter().any(|a| what.contains(a.as_str())) {
        return None;
    }

    let small = measure(few);
    let large = measure(many);
    let ratio = large / small;
    println!("{what:<30} {small:>8.1} us at {few}, {large:>8.1} us at {many}, ratio {ratio:.2}");
    Some(ratio)
}

fn main() {
    let measures: [(&str, Measure); 8] = [
        ("a chat finds an agent", chat_finds_agent),
        ("a chat joins the line", chat_joins_line),
        ("a chat passes the backlog", chat_passes_backlog),
        ("an agent finds chats, each", agent_finds_chats),
        ("an agent finds heavy chats", agent_finds_heavy_chats),
        ("a shift begins, per offer", shift_begins),
        ("the last one's place in line", place_in_line),
        ("one agent is configured", one_agent_is_configured),
    ];
    for (what, measure) in measures {
        compare_sizes(what, measure, 1_000, 100_000);
    }

    compare_sizes("an estimate after a change", first_visitor_asks, 250, 1_000);
    let estimates: [(&str, Measure); 2] = [
        ("a waiting visitor's estimate", waiting_visitor_asks),
        ("a new visitor's estimate", new_visitor_asks),
    ];
    for (what, measure) in estimates {
        let ratio = compare_sizes(what, measure, 250, 1_000);
        let is_flat = ratio.is_none_or(|ratio| ratio <= ESTIMATE_RATIO_MAX);
        assert!(is_flat, "{what} grows with the team");
    }
}
