//! Each invariant notices a state that breaks it. The states are made by hand: the core does not come to them.

use std::sync::Arc;

use super::{Seen, acts, check, unchanged_by_refusal};
use crate::command::{Command, ConfigChange, NewChat, StampedCommand};
use crate::explain::EventKind;
use crate::ids::*;
use crate::model::*;
use crate::state::{AgentState, Chat, State};

/// When the offers of the world below end, after they are made, in ms.
const OFFER_MS: u32 = 20_000;

struct World {
    state: State,
    index: u64,
    seen: Seen,
}

impl World {
    /// An agent, `anna`, who carries one chat at a time, and `bela`, who is not there.
    fn new() -> Self {
        let agent = |id: &str| {
            ConfigChange::PutAgent(Agent {
                id: id.into(),
                name: id.to_owned(),
                region: "eu".into(),
                languages: vec![LanguageLevel {
                    language: "en".into(),
                    level: Level::Native,
                }],
                queues: vec!["q".into()],
                ..Agent::default()
            })
        };
        let mut world = Self {
            state: State::default(),
            index: 0,
            seen: Seen::default(),
        };
        world.apply(Command::Configure(vec![
            ConfigChange::PutSchedule(Schedule {
                id: "s".into(),
                spans: vec![Span {
                    start: 0,
                    end: 1 << 40,
                }],
                horizon: 1 << 40,
                zone_data: String::new(),
                source: vec![],
                last_offer_ms: 0,
                handover_ms: 0,
                handover_to_line: false,
            }),
            ConfigChange::PutRegion(Region {
                id: "eu".into(),
                zone: "Etc/UTC".into(),
                schedule: "s".into(),
                neighbours: vec![],
            }),
            ConfigChange::PutQueue(Queue {
                id: "q".into(),
                offer_timeout_ms: OFFER_MS,
                ..Queue::default()
            }),
            agent("anna"),
            agent("bela"),
        ]));
        world.apply(Command::OpenSession {
            agent: "anna".into(),
            node: 1,
            resume: 0,
            grace_ms: 1_000,
        });
        world.apply(Command::SetPresence {
            agent: "anna".into(),
            epoch: 1,
            presence: Presence::Available,
            overtime: false,
        });
        world
    }

    /// In which `first` is offered to anna, and `second` and `third` wait.
    fn offered() -> Self {
        let mut world = Self::new();
        for chat in ["first", "second", "third"] {
            world.apply(Command::StartChat(NewChat {
                chat: chat.into(),
                queue: "q".into(),
                languages: vec![WantedLanguage {
                    language: "en".into(),
                    weight: 1_000,
                }],
                ..NewChat::default()
            }));
        }
        world
    }

    /// The same, and anna has taken `first`.
    fn talking() -> Self {
        let mut world = Self::offered();
        world.apply(acceptance(1));
        world
    }

    fn stamped(&mut self, command: Command) -> StampedCommand {
        self.index += 1;
        StampedCommand {
            index: self.index,
            at: self.index as i64,
            request_id: String::new(),
            request_digest: [0; 32],
            actor: String::new(),
            command,
        }
    }

    fn apply(&mut self, command: Command) {
        let stamped = self.stamped(command);
        let done = self.state.apply(&stamped).result;
        done.expect("carried out");
        check(&self.state).expect("as it should be");
        self.seen.then(&self.state).expect("as it should be");
    }
}

/// Anna's, of `first`.
fn acceptance(assignment: u64) -> Command {
    Command::AcceptOffer {
        agent: "anna".into(),
        epoch: 1,
        chat: "first".into(),
        assignment,
    }
}

fn chat<'a>(state: &'a mut State, id: &str) -> &'a mut Chat {
    let chat = state.chats.get_mut(&ChatId::from(id)).expect("a chat");
    Arc::make_mut(chat)
}

fn agent<'a>(state: &'a mut State, id: &str) -> &'a mut AgentState {
    let agent = state.agents.get_mut(&AgentId::from(id)).expect("an agent");
    Arc::make_mut(agent)
}

fn active(agent: &str) -> Phase {
    Phase::Active {
        agent: agent.into(),
    }
}

/// Makes a state wrong, and sees that it is noticed as this.
fn notices(world: World, wrong: impl FnOnce(&mut State), told: &str) {
    let mut state = world.state;
    wrong(&mut state);
    let broken = check(&state).expect_err(told);
    assert!(broken.starts_with(told), "{broken}");
}

/// The same of what is told from the state before, the indexes being as they should, by whoever has looked on from the beginning or
/// from that state alone.
fn sees(world: World, wrong: impl FnOnce(&mut State), told: &str) {
    let late = Seen::of(&world.state);
    let mut state = world.state;
    wrong(&mut state);
    state.reindex();
    for mut seen in [world.seen, late] {
        let broken = seen.then(&state).expect_err(told);
        assert!(broken.starts_with(told), "{broken}");
    }
}

/// An assist for a chat, in this phase.
fn assist(state: &mut State, of: &str, phase: Phase) {
    let mut assist = chat(state, of).clone();
    assist.id = format!("{of}~1").as_str().into();
    assist.assist = Some((of.into(), Purpose::Join));
    assist.phase = phase;
    agent(state, "anna").config.capacity = 2;
    state.chats.insert(assist.id.clone(), Arc::new(assist));
    state.reindex();
}

#[test]
fn owners() {
    let nobodys = |state: &mut State| assist(state, "second", Phase::Waiting);
    notices(
        World::talking(),
        nobodys,
        "1: assist 'second~1' is for a chat nobody has",
    );
    let own = |state: &mut State| {
        assist(state, "first", active("anna"));
    };
    notices(
        World::talking(),
        own,
        "1: agent 'anna' assists themselves in 'first'",
    );
    let unknown = |state: &mut State| chat(state, "first").phase = active("nobody");
    notices(
        World::talking(),
        unknown,
        "1: a chat is held by agent 'nobody'",
    );
    let another = |state: &mut State| chat(state, "first").phase = active("bela");
    sees(
        World::talking(),
        another,
        "1: agent 'bela' has chat 'first', which was never offered",
    );
}

#[test]
fn loads() {
    let two = |state: &mut State| {
        chat(state, "second").phase = active("anna");
        state.reindex();
    };
    notices(World::talking(), two, "2: agent 'anna' carries 2 of 1");
    let gone = |state: &mut State| agent(state, "anna").presence = Presence::Offline;
    notices(World::talking(), gone, "6: agent 'anna' is offline");
    let miscounted = |state: &mut State| state.index.holdings.clear();
    notices(
        World::talking(),
        miscounted,
        "10: agent 'anna' carries 1 units, counted 0",
    );
}

#[test]
fn deadlines() {
    let forgotten = |state: &mut State| state.index.deadlines.clear();
    notices(
        World::talking(),
        forgotten,
        "9: chat 'second' has no deadline",
    );
    let late = |state: &mut State| state.meta.now += 2 * i64::from(OFFER_MS);
    notices(
        World::offered(),
        late,
        "5: the offer of chat 'first' outlived its deadline",
    );
    let long = |state: &mut State| {
        let first = chat(state, "first");
        first.assignment += 1;
        first.phase = Phase::Offered {
            to: vec!["anna".into()],
            until: 2 * i64::from(OFFER_MS),
        };
    };
    sees(
        World::offered(),
        long,
        "5: the offer of chat 'first' stands longer",
    );
}

#[test]
fn who_waits_beside_a_free_agent() {
    let free = |state: &mut State| {
        agent(state, "bela").presence = Presence::Available;
        state.reindex();
    };
    notices(
        World::talking(),
        free,
        "5: chat 'second' waits though agent 'bela' may take it",
    );
    let nowhere = |state: &mut State| state.index.chats.clear();
    notices(
        World::talking(),
        nowhere,
        "10: chat 'second' waits in no line",
    );
}

#[test]
fn a_deferred_chat_beside_a_free_agent() {
    let deferred = |why| {
        move |state: &mut State| {
            let due = 1 << 30;
            chat(state, "second").phase = Phase::Deferred { due, why };
            agent(state, "bela").presence = Presence::Available;
            state.reindex();
        }
    };
    notices(
        World::talking(),
        deferred(PutOff::Waited),
        "5: chat 'second' waits though agent 'bela' may take it",
    );
    notices(
        World::talking(),
        deferred(PutOff::Closed),
        "5: chat 'second' is deferred in an open queue, and not in line",
    );
}

#[test]
fn order() {
    let behind = |state: &mut State| {
        let order = state.index.order.get_mut(&QueueId::from("q"));
        let order = order.expect("a line");
        let (place, id) = order.pop_first().expect("a chat");
        order.insert((place + 1_000_000, id));
    };
    notices(
        World::talking(),
        behind,
        "8: chat 'second' of queue 'q' is placed behind a later arrival",
    );
}

#[test]
fn turns() {
    let third = |state: &mut State| {
        state.meta.index += 1;
        let event = state.new_event(EventKind::Offered, None, "");
        chat(state, "first").phase = Phase::Closed(Closed::Abandoned);
        let third = chat(state, "third");
        third.assignment += 1;
        third.phase = Phase::Offered {
            to: vec!["anna".into()],
            until: i64::from(OFFER_MS),
        };
        third.events.push(event);
    };
    sees(
        World::offered(),
        third,
        "8: chat 'third' was offered to agent 'anna' before 'second'",
    );
}

#[test]
fn counts() {
    let indexes = |state: &mut State| state.index.counts.clear();
    notices(World::talking(), indexes, "10: the index of counts");
    let totals = |state: &mut State| state.meta.totals.accepted += 1;
    notices(World::talking(), totals, "10: 4 accepted");
}

#[test]
fn what_no_command_may_change() {
    let back = |state: &mut State| state.meta.now -= 1;
    sees(World::talking(), back, "3: log index");
    let later = |state: &mut State| chat(state, "second").arrived += 1;
    sees(
        World::talking(),
        later,
        "4: chat 'second' lost its arrival time",
    );
    let offers = |state: &mut State| chat(state, "first").assignment = 0;
    sees(
        World::talking(),
        offers,
        "6: the offers of chat 'first' are numbered anew",
    );
    let sessions = |state: &mut State| agent(state, "anna").epoch = 0;
    sees(
        World::talking(),
        sessions,
        "6: the sessions of agent 'anna' are numbered anew",
    );
    let moved = |state: &mut State| agent(state, "anna").node = 2;
    sees(
        World::talking(),
        moved,
        "6: the sessions of agent 'anna' are numbered anew",
    );
    let gone = |state: &mut State| drop(state.chats.remove(&ChatId::from("second")));
    sees(
        World::talking(),
        gone,
        "9: chat 'second' is gone and was not closed",
    );
    let mut left = World::talking();
    left.apply(Command::LeaveChat {
        chat: "second".into(),
    });
    let reopened = |state: &mut State| chat(state, "second").phase = Phase::Waiting;
    sees(left, reopened, "9: chat 'second' came back");
}

#[test]
fn who_acts() {
    let mut world = World::talking();
    let accepted = |world: &mut World, assignment| world.stamped(acceptance(assignment));
    let now = accepted(&mut world, 1);
    assert_eq!(acts(&now, &world.state), Ok(()));
    let older = accepted(&mut world, 0);
    let broken = acts(&older, &world.state).expect_err("an older offer");
    assert!(broken.starts_with("6: offer 0 of chat 'first'"), "{broken}");
    agent(&mut world.state, "anna").epoch = 2;
    let broken = acts(&now, &world.state).expect_err("an older session");
    assert!(
        broken.starts_with("6: session 1 of agent 'anna' acted"),
        "{broken}"
    );
}

#[test]
fn refusals() {
    let before = World::talking().state;
    assert_eq!(unchanged_by_refusal(&before, &before), Ok(()));
    let mut after = before.clone();
    chat(&mut after, "second").priority = 9;
    assert!(unchanged_by_refusal(&before, &after).is_err());
    let mut after = before.clone();
    after.meta.totals.offers += 1;
    assert!(unchanged_by_refusal(&before, &after).is_err());
}
