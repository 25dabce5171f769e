//! Tests a queue that has all the tickets that it may hold, which are too many for a script.

use meridian_core::limits::BACKLOG_MAX;
use meridian_core::state::{Chat, Entity, State};

use crate::support::Play;

#[test]
fn a_full_queue_takes_no_further_open_ticket_by_any_way() {
    let mut play = Play::default();
    for line in [
        "schedule always spans=0s-9000h",
        "region eu always",
        "queue q external",
        "queue other external",
        "agent ana eu langs=en queues=q cap=1 team=red",
        "backend red open one",
        "backend red available one ana",
        "put outside other rev=1 langs=en",
        "put offered q rev=1 langs=en",
    ] {
        play.line(line);
    }
    assert_eq!(play.state.queue_counts(&"q".into()).offered, 1);
    play.line("put t1 q rev=1 langs=en pending");
    // The checks of a script's line read every chat, so the others are copies of this ticket.
    let state = &play.state;
    let copies = (2..BACKLOG_MAX).map(|number| {
        let mut copy = Chat::clone(&state.chats()[&"t1".into()]);
        copy.id = format!("t{number}").into();
        let reference = copy.visit.reference.as_mut().unwrap();
        *reference = reference.replace("t1", copy.id.as_str());
        Entity::Chat(copy.into())
    });
    let keys = state.keys();
    let entities = keys.iter().filter_map(|key| state.entity(key));
    play.state = State::restore(entities.chain(copies));

    let mut wrong = Vec::new();
    for (line, has_room) in [
        ("put solved q rev=1 langs=en closed", true),
        ("put outside q rev=2 langs=en", false),
        ("put outside q rev=3 langs=en pending", false),
        ("put new q rev=1 langs=en", false),
        ("put reopened q ref=solved rev=2 langs=en", false),
        ("put solved-too q rev=1 langs=en closed", true),
        ("put t1 q rev=2 langs=en priority=3", true),
        ("put outside q rev=4 langs=en closed", true),
        ("put t2 other rev=2 langs=en", true),
        ("put t2 q rev=3 langs=en", true),
    ] {
        let output = play.line(line).concat();
        let is_full = output.contains("queues[q].tickets: limit of 50000 reached");
        if is_full == has_room || output.contains("refused") != is_full {
            wrong.push(format!("{line}: {output}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
