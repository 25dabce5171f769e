//! Lets the judge try organisations that keep their helpdesk. `TICKET_SEEDS=0..500` plays more.

mod backend;
mod helpdesk;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use self::helpdesk::{TicketRecord, TicketWeek};
use crate::hours::format_moment;
use crate::judge::verdict::Breach;
use crate::routing::map_in_parallel;

const SEEDS: Range<u64> = 0..6;

/// A batch proves nothing about a situation that it has not met.
const SITUATIONS: &[&str] = &[
    "a due ticket was offered on",
    "a statement came late or twice",
    "a ticket was reopened",
    "a ticket went to a holder of its required skill",
    "an absent owner's ticket was due",
    "an owner left the team",
    "an urgent ticket passed an older one",
    "nobody had a ticket's required skill",
    "the backend was down beyond its grace period",
];

/// The verdict on one organisation's week.
struct TicketRun {
    tickets: usize,
    statements: usize,
    situations: BTreeSet<String>,
    /// The kind and the story of each breach.
    breaches: Vec<(String, String)>,
}

#[test]
#[ignore = "slow"]
fn slow_the_tickets_of_a_helpdesk_have_no_breach() {
    let (mut tickets, mut statements) = (0, 0);
    let mut situations = BTreeSet::new();
    // The number of chats with each kind of breach, and the story of the first.
    let mut kinds: BTreeMap<String, (usize, String)> = BTreeMap::new();

    let seeds = list_seeds();
    for run in map_in_parallel(seeds.clone().collect(), play_seed) {
        for (kind, story) in run.breaches {
            kinds.entry(kind).or_insert((0, story)).0 += 1;
        }

        statements += run.statements;
        tickets += run.tickets;
        situations.extend(run.situations);
    }

    println!("The seeds {seeds:?} gave {tickets} tickets and {statements} statements.");
    for (kind, (count, story)) in &kinds {
        println!("\n{count} times: {kind}\n{story}");
    }
    assert!(kinds.is_empty(), "{:?}", kinds.keys());
    for situation in SITUATIONS {
        assert!(situations.contains(*situation), "never saw: {situation}");
    }
}

fn play_seed(seed: u64) -> TicketRun {
    let week = TicketWeek::play(seed);
    let breaches = week.judge.verdict.breaches.iter();
    let breaches = breaches.map(|breach| (breach.kind.clone(), tell_story(seed, &week, breach)));
    let lines = week.script.iter();

    TicketRun {
        tickets: week.tickets.len(),
        statements: lines.filter(|act| act.line.starts_with("put ")).count(),
        breaches: breaches.collect(),
        situations: week.judge.verdict.situations,
    }
}

#[allow(clippy::disallowed_methods)] // The test reads a variable; the core reads none.
fn list_seeds() -> Range<u64> {
    let Ok(given) = std::env::var("TICKET_SEEDS") else {
        return SEEDS;
    };

    let bounds = given.split_once("..");
    let seeds = bounds.and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    seeds.expect("give the seeds as FIRST..END, such as 0..500")
}

/// Describes a breach, with the queues, the people and the statements of its ticket.
fn tell_story(seed: u64, week: &TicketWeek, breach: &Breach) -> String {
    let reference = format!(
        " ref=t{} ",
        TicketRecord::parse_number(breach.chat.as_str())
    );
    let acts = week.script.iter().filter(|act| {
        let is_setting = act.line.starts_with("queue ") || act.line.starts_with("agent ");
        act.at <= breach.at && (is_setting || act.line.contains(&reference))
    });
    let lines = acts.map(|act| format!("  {}: {}", format_moment(act.at), act.line));

    let (at, chat) = (format_moment(breach.at), &breach.chat);
    let heading = format!("Seed {seed}, {at}, {chat}. {}", breach.account);
    Vec::from_iter(std::iter::once(heading).chain(lines)).join("\n")
}
