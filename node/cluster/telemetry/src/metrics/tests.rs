//! Tests the recording of first answers and slow fsyncs.

use meridian_core::command::{Command, StampedCommand};

use super::*;

#[allow(dead_code)] // The script interpreter, shared with the core's tests.
#[path = "../../../../routing/core/tests/support/mod.rs"]
mod support;

#[test]
fn the_first_answer_of_a_chat_is_measured_once() {
    let mut play = support::Play::default();
    let mut line = |text: &str| {
        play.line(text);
        (play.state.clone(), play.now, play.index)
    };
    for setup in [
        "schedule always spans=0s-900h",
        "region eu always",
        "workspace w",
        "queue q",
        "agent anna eu langs=en queues=q cap=2",
        "open anna",
        "chat c1 q langs=en",
        "wait 50s",
        "available anna",
    ] {
        line(setup);
    }
    let accept = |index, at| StampedCommand {
        index,
        at,
        request_id: Some("r".into()),
        request_digest: [0; 32],
        access: Default::default(),
        actor: "agent:anna".into(),
        command: Command::AcceptOffer {
            agent: "anna".into(),
            epoch: 1,
            chat: "c1".into(),
            assignment: 1,
        },
    };
    let (mut state, now, index) = line("clock 50s");
    let first = accept(index + 1, now);
    let outcome = state.apply(&first);
    let answers: Vec<_> = answered_waits(&state, &outcome.events).collect();
    let expected = AnsweredWait {
        is_live: true,
        queue: "q",
        wait_ms: 50_000,
        // Above the queue's target of 46 s.
        in_time: false,
        language: "exact",
    };
    assert_eq!(answers, [expected]);
    let repeat = accept(index + 2, now);
    let outcome = state.apply(&repeat);
    assert!(outcome.result.is_ok());
    assert_eq!(answered_waits(&state, &outcome.events).count(), 0);
}

#[test]
fn counts_slow_fsyncs_among_the_last_thousand() {
    let minute = Duration::from_secs(60);
    observe_sync(minute * 2);
    assert_eq!(slow_syncs(minute), 1);
    (0..SYNCS_KEPT).for_each(|_| observe_sync(Duration::ZERO));
    assert_eq!(slow_syncs(minute), 0);
}
