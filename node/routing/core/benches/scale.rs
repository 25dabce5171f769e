//! Measures the median decision time at two sizes, and prints the ratio. With the same groups,
//! O(log n) gives a ratio near 1. Fails if the cost of a new chat or of an estimate grows with a
//! team whose members all differ, or if a new kind of chat costs much more than a known one.
//!
//! Run `cargo bench -p meridian-core --bench scale`. Arguments after `--` filter the benchmarks.

mod support;

use std::hint::black_box;

use meridian_core::command::*;
use meridian_time::UtcTime;
use support::mixed_team::{build_chat_with_languages, build_chat_with_skills, build_ordinary_chat};
use support::{CAPACITY, World, agent_id, chat_id, each};

const SAMPLE: usize = 500;
const LATER: i64 = 40_000_000;
/// The number of waiting visitors whose estimates are measured.
const WAITING: usize = 4_000;
/// The most that an estimate's cost may grow for four times the agents.
const ESTIMATE_RATIO_MAX: f64 = 1.5;
/// The most that a new chat's cost may grow for ten times the agents of a mixed team.
const MIXED_RATIO_MAX: f64 = 2.0;
/// The number of visitors who wait for a mixed team without a free slot.
const MIXED_LINE: usize = 40;
/// The size of the team that new kinds of chats meet.
const MIXED_TEAM: usize = 1_500;
/// The number of new kinds of chats that are measured.
const KINDS: usize = 100;
/// The most that a new kind of chat may cost, in chats of a known kind.
const NEW_KIND_RATIO_MAX: f64 = 2.0;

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
        ask_as_widget(&world, &World::new_chat(n, 1));
    })
}

/// Asks all that a widget asks before a chat.
fn ask_as_widget(world: &World, new: &NewChat) {
    let state = &world.state;
    black_box(state.estimate_new_chat(new).expect("an estimate"));
    black_box(state.estimate_languages(new).expect("the languages"));
    black_box(state.has_bot_for(new));
    black_box(state.has_free_speaker(new));
    black_box(state.list_team(new));
}

/// Measures the mean cost of an ordinary day's chats, each with its widget's questions. `prepare`
/// runs before each chat, and is not measured.
///
/// A median of all chats would hide those in English, which most agents can take. So each chat
/// comes several times, and the result is the mean of their medians.
fn time_ordinary_chats(mut world: World, prepare: fn(&mut World)) -> f64 {
    let mut times = vec![Vec::new(); KINDS];
    for n in 0..KINDS * 7 {
        let new = NewChat {
            chat: format!("visitor-{n}").into(),
            ..build_ordinary_chat(n % KINDS)
        };
        prepare(&mut world);

        let asking = each(1, |_| ask_as_widget(&world, &new));
        times[n % KINDS].push(asking + time_start(&mut world, new));
    }
    times.into_iter().map(find_median).sum::<f64>() / KINDS as f64
}

/// Creates a mixed team in which `chats` chats of an ordinary day are on offer.
fn build_working_team(size: usize, chats: usize) -> World {
    let mut world = World::with_mixed_team(size);
    (0..chats).for_each(|n| world.start(build_ordinary_chat(n)));
    world
}

fn chat_finds_mixed_agent(size: usize) -> f64 {
    time_ordinary_chats(build_working_team(size, size / 4), |_| {})
}

/// An agent takes a break and returns before each chat, so its widget finds no stored scan.
fn chat_follows_break(size: usize) -> f64 {
    time_ordinary_chats(build_working_team(size, size / 4), |world| {
        world.take_break(1);
        world.be_available(1);
    })
}

fn chat_waits_for_mixed_team(size: usize) -> f64 {
    let mut world = World::with_waiting_kinds(size, 0);
    (0..MIXED_LINE).for_each(|n| world.start(build_ordinary_chat(n)));
    time_ordinary_chats(world, |_| {})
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

/// Measures a change of one agent's skills while `kinds` kinds of chats wait.
fn agent_changes_kind(kinds: usize) -> f64 {
    let mut world = World::with_waiting_kinds(MIXED_TEAM, kinds);
    each(20, |n| world.teach_new_skill(n..n + 1))
}

/// Measures a change of a third of the team while `kinds` kinds of chats wait.
fn team_changes_kind(kinds: usize) -> f64 {
    let mut world = World::with_waiting_kinds(MIXED_TEAM, kinds);
    each(1, |_| world.teach_new_skill(0..MIXED_TEAM / 3))
}

/// Measures a change of the queue while `kinds` kinds of chats wait.
fn queue_changes(kinds: usize) -> f64 {
    let mut world = World::with_waiting_kinds(MIXED_TEAM, kinds);
    let queue = world.state.queues()[&"q".into()].clone();
    each(3, |_| {
        let change = ConfigChange::PutQueue(queue.clone());
        world
            .apply(Command::Configure(vec![change]))
            .expect("the queue is accepted");
    })
}

/// Measures the start of a chat. Its visitor then leaves, so that each chat meets the same line.
fn time_start(world: &mut World, new: NewChat) -> f64 {
    let chat = new.chat.clone();
    let start = world.stamped(Command::StartChat(new));
    let time = each(1, |_| assert!(world.state.apply(&start).result.is_ok()));

    world.apply(Command::LeaveChat { chat });
    time
}

/// Measures the first and the second chat of each kind, and prints their medians. Returns the
/// ratio.
fn compare_kinds(what: &str, mut world: World, build_chat: fn(usize) -> NewChat) -> f64 {
    let (mut firsts, mut seconds) = (Vec::new(), Vec::new());
    for kind in 0..KINDS {
        let first = build_chat(kind);
        let second = NewChat {
            chat: format!("second-{kind}").into(),
            ..first.clone()
        };
        firsts.push(time_start(&mut world, first));
        seconds.push(time_start(&mut world, second));
    }

    let (new, known) = (find_median(firsts), find_median(seconds));
    let ratio = new / known;
    println!("{what:<30} {known:>8.1} us if known, {new:>8.1} us if new, ratio {ratio:.2}");
    ratio
}

fn find_median(mut times: Vec<f64>) -> f64 {
    times.sort_by(f64::total_cmp);
    times[times.len() / 2]
}

/// Returns false if the arguments filter out a benchmark.
fn is_selected(what: &str) -> bool {
    let filters: Vec<String> = std::env::args()
        .skip(1)
        .filter(|a| !a.starts_with('-'))
        .collect();
    filters.is_empty() || filters.iter().any(|a| what.contains(a.as_str()))
}

/// Compares new kinds of chats with known ones. Returns the highest ratio.
fn compare_all_kinds() -> f64 {
    type Case = (&'static str, fn() -> World, fn(usize) -> NewChat);
    let free = || World::with_mixed_team(MIXED_TEAM);
    let busy = || World::with_waiting_kinds(MIXED_TEAM, 0);
    let (languages, skills) = (build_chat_with_languages, build_chat_with_skills);
    let cases: [Case; 4] = [
        ("new languages, free team", free, languages),
        ("new languages, busy team", busy, languages),
        ("new skills, free team", free, skills),
        ("new skills, busy team", busy, skills),
    ];

    let selected = cases.into_iter().filter(|(what, ..)| is_selected(what));
    selected
        .map(|(what, build_world, build_chat)| compare_kinds(what, build_world(), build_chat))
        .fold(0.0, f64::max)
}

type Measure = fn(usize) -> f64;

/// Prints a measure at two sizes, and returns their ratio. Returns `None` if it is filtered out.
fn compare_sizes(what: &str, measure: Measure, few: usize, many: usize) -> Option<f64> {
    if !is_selected(what) {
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

    let what = "mixed: a chat finds an agent";
    let ratio = compare_sizes(what, chat_finds_mixed_agent, 1_000, 10_000);
    let is_mixed_flat = ratio.is_none_or(|ratio| ratio <= MIXED_RATIO_MAX);
    let mixed: [(&str, Measure); 2] = [
        ("mixed: a chat follows a break", chat_follows_break),
        ("mixed: a chat joins the line", chat_waits_for_mixed_team),
    ];
    for (what, measure) in mixed {
        compare_sizes(what, measure, 1_000, 10_000);
    }
    assert!(is_mixed_flat, "a new chat's cost grows with a mixed team");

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

    let changes: [(&str, Measure); 3] = [
        ("an agent changes, by kinds", agent_changes_kind),
        ("500 agents change, by kinds", team_changes_kind),
        ("a queue changes, by kinds", queue_changes),
    ];
    for (what, measure) in changes {
        compare_sizes(what, measure, 100, 1_000);
    }

    let is_cheap = compare_all_kinds() <= NEW_KIND_RATIO_MAX;
    assert!(is_cheap, "a new kind of chat costs too much");
}
