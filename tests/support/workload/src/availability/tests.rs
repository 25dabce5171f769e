//! Tests each rule on a made-up minute of one node, with a write and a sample each second.

use std::ops::Range;

use super::*;

const NODE: u64 = 1;
const TERM: u64 = 4;
const NEVER: Range<u64> = 0..0;
const LIMITS: AvailabilityLimits = AvailabilityLimits {
    slack: Duration::from_secs(2),
    ready_within: Duration::from_secs(30),
};

/// The seconds in which the node misbehaves.
struct NodeStory {
    is_sound: bool,
    /// No entry is applied, so all writes fail.
    stalled: Range<u64>,
    /// Only the large writes fail.
    large_fail: Range<u64>,
    red: Range<u64>,
}

const SOUND: NodeStory = NodeStory {
    is_sound: true,
    stalled: NEVER,
    large_fail: NEVER,
    red: NEVER,
};
const FAULTY: NodeStory = NodeStory {
    is_sound: false,
    ..SOUND
};

fn record_story(story: NodeStory) -> AvailabilityLog {
    let origin = Instant::now();
    let mut log = AvailabilityLog::default();
    let mut last_applied = 0;

    for second in 0..60 {
        let at = origin + Duration::from_secs(second);
        let applies = !story.stalled.contains(&second);
        if applies {
            last_applied = second;
        }

        for size in [WriteSize::Small, WriteSize::Large] {
            let is_lost = size == WriteSize::Large && story.large_fail.contains(&second);
            log.writes.push(WriteAttempt {
                node: NODE,
                size,
                began: at,
                ended: at,
                is_applied: applies && !is_lost,
            });
        }

        let is_ready = !story.red.contains(&second);
        log.samples.push(SignalSample {
            node: NODE,
            began: at,
            ended: at,
            is_ready,
            last_write_age: Some(Duration::from_secs(second - last_applied)),
            status: Some(StatusSample {
                is_ready,
                term: TERM,
                applied_index: last_applied,
            }),
        });
    }

    log.periods.push(FaultPeriod {
        faults: "a test runs".to_owned(),
        began: origin,
        ended: origin + Duration::from_secs(60),
        sound_nodes: BTreeSet::from_iter(story.is_sound.then_some(NODE)),
        lasting_term: None,
    });
    log
}

#[track_caller]
fn assert_passes(log: &AvailabilityLog) {
    log.check(LIMITS).expect("no rule is broken");
}

#[track_caller]
fn assert_breaks(log: &AvailabilityLog, text: &str) {
    let broken = log.check(LIMITS).expect_err("a rule is broken").to_string();
    assert!(broken.contains(text), "{broken}");
}

#[test]
fn a_sound_node_may_pause_for_the_promised_time_only() {
    let pause_until = |end| NodeStory {
        stalled: 5..end,
        red: 18..end,
        ..SOUND
    };

    assert_passes(&record_story(pause_until(20)));
    assert_breaks(&record_story(pause_until(25)), "27: the sound node 1");
}

#[test]
fn small_writes_do_not_excuse_large_ones() {
    let large_fail = 5..60;
    let sound = record_story(NodeStory {
        large_fail: large_fail.clone(),
        ..SOUND
    });
    let faulty = record_story(NodeStory {
        large_fail,
        ..FAULTY
    });

    assert_breaks(&sound, "27: the sound node 1 applied no Large write");
    assert_breaks(&faulty, "28: node 1 is green, but applied no Large write");
}

#[test]
fn a_write_that_hangs_counts_like_failed_ones() {
    let mut log = record_story(SOUND);
    log.writes.truncate(1);
    log.writes[0].ended += Duration::from_secs(20);

    assert_breaks(&log, "27");
}

#[test]
fn a_client_that_stops_trying_proves_nothing() {
    let mut log = record_story(NodeStory {
        large_fail: 5..60,
        ..SOUND
    });
    let last_try = log.periods[0].began + Duration::from_secs(10);
    log.writes.retain(|write| write.began <= last_try);

    assert_passes(&log);
}

#[test]
fn a_change_of_the_faults_restarts_the_promised_time() {
    let mut log = record_story(NodeStory {
        stalled: 5..30,
        red: 18..30,
        ..SOUND
    });
    let mut second = log.periods[0].clone();
    second.began += Duration::from_secs(17);
    log.periods[0].ended = second.began;
    log.periods.push(second);

    assert_passes(&log);
}

#[test]
fn an_outage_must_be_red_in_every_signal() {
    let mut log = record_story(NodeStory {
        stalled: 5..50,
        red: 19..50,
        ..FAULTY
    });
    assert_passes(&log);

    let mut green_status = log.clone();
    green_status.samples[30].status.as_mut().unwrap().is_ready = true;
    assert_breaks(&green_status, "28: node 1 is green");

    log.samples[30].is_ready = true;
    assert_breaks(&log, "28: node 1 is green");
}

#[test]
fn a_node_may_be_green_just_before_its_writes_return() {
    assert_passes(&record_story(NodeStory {
        large_fail: 5..41,
        red: 19..40,
        ..FAULTY
    }));
}

#[test]
fn an_outage_without_clients_must_be_red_too() {
    let mut log = record_story(NodeStory {
        stalled: 5..60,
        ..FAULTY
    });
    log.writes.clear();
    assert_breaks(&log, "28: node 1 is green, but applied no entry");

    log.periods.clear();
    assert_breaks(&log, "28: node 1 is green, but its last write");
}

#[test]
fn the_age_is_neither_too_low_nor_too_high() {
    let mut too_low = record_story(NodeStory {
        stalled: 5..50,
        red: 19..50,
        ..FAULTY
    });
    let mut too_high = too_low.clone();

    too_low.samples[30].last_write_age = Some(Duration::ZERO);
    assert_breaks(&too_low, "but reports an age");

    too_high.samples[55].last_write_age = Some(Duration::from_secs(10));
    assert_breaks(&too_high, "but reports an age");
}

#[test]
fn only_a_sound_node_must_become_ready() {
    let red = 0..40;
    assert_passes(&record_story(NodeStory {
        red: red.clone(),
        ..FAULTY
    }));

    let sound = record_story(NodeStory { red, ..SOUND });
    assert_breaks(&sound, "false alarm: the sound node 1 is not ready");
}

#[test]
fn an_election_is_a_false_alarm_only_if_the_term_must_last() {
    let mut log = record_story(SOUND);
    log.samples[59].status.as_mut().unwrap().term += 1;
    assert_passes(&log);

    log.periods[0].lasting_term = Some(TERM);
    assert_breaks(&log, "false alarm: node 1 went from term 4 to 5");
}
