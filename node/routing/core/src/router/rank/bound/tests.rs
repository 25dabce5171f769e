//! Tests that bounds skip most groups of a mixed team, but never the best agent.

use crate::command::{Command, ConfigChange};
use crate::fixture::mixed_team::build_ordinary_chat;
use crate::fixture::{World, agent_id};
use crate::model::*;
use crate::router::SEARCH_COUNT;

const CHATS: usize = 30;

#[test]
fn ten_times_the_agents_need_under_three_times_the_searches() {
    let [few, many] = [200, 2_000].map(|agents| {
        let mut world = World::with_mixed_team(agents);
        let before = SEARCH_COUNT.get();
        (0..CHATS).for_each(|n| world.start(build_ordinary_chat(n)));
        SEARCH_COUNT.get() - before
    });

    assert!((CHATS..3 * few).contains(&many), "{few}, then {many}");
}

#[test]
fn the_chosen_agent_is_the_best_of_all() {
    let strategies = [
        Strategy::LeastOccupied,
        Strategy::LongestIdle,
        Strategy::MostSkilled,
        Strategy::RoundRobin,
        Strategy::Weighted,
    ];

    for strategy in strategies {
        let mut world = build_uneven_team(strategy);
        for n in 0..4 * CHATS {
            // A traced chat records the ranking of all agents, which uses no bounds.
            let new = build_ordinary_chat(n);
            let id = new.chat.clone();
            world.state.trace_chat(&id);
            world.start(new);

            let chat = &world.state.chats()[&id];
            if let Phase::Offered { to, .. } = &chat.phase {
                let mut ranked = chat.events.iter().flat_map(|event| &event.candidates);
                let best = ranked.next().map(|candidate| &candidate.agent);
                assert_eq!(to.first(), best, "chat {n} with {strategy:?}");
            }
        }
        assert!(world.state.meta().totals.offers > 2 * CHATS as u64);
    }
}

/// Creates a mixed team with unequal capacities, in which some groups have several members.
fn build_uneven_team(strategy: Strategy) -> World {
    let agents = 90;
    let mut world = World::with_mixed_team(agents);

    let queue = Queue {
        strategy,
        ..world.state.queues()[&"q".into()].clone()
    };
    let people = (0..agents).map(|n| {
        let model = n % 60;
        ConfigChange::PutAgent(Agent {
            id: agent_id(n),
            capacity: 2 + model as u32 % 4,
            ..world.state.agents()[&agent_id(model)].config.clone()
        })
    });

    let changes = people.chain([ConfigChange::PutQueue(queue)]).collect();
    let configure = Command::Configure(changes);
    world.apply(configure).expect("the team is accepted");
    world
}
