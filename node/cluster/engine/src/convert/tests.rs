//! Runs every golden script while round-tripping each command, reply and entity through the storage
//! format.

use std::fmt::Debug;

use meridian_core::behaviour::apply::Outcome;
use meridian_core::command::{Command, StampedCommand};
use meridian_core::state::State;
use meridian_time::{Millis, UtcTime};

use super::command::RequestKey;
use super::{CodecError, command, entity, history};

mod numbers;
#[allow(dead_code)] // The script interpreter, shared with the core's tests.
#[path = "../../../../routing/core/tests/support/mod.rs"]
pub(crate) mod support;

fn round_trip_command(stamped: StampedCommand) -> StampedCommand {
    let request = RequestKey {
        id: stamped.request_id.clone().unwrap_or_default(),
        digest: stamped.request_digest,
    };
    let bytes = command::encode(
        UtcTime::EPOCH,
        &request,
        &stamped.actor,
        "00-trace",
        &stamped.command,
    );
    let bytes = command::append_access(bytes, &stamped.access);
    let bytes = command::stamp(&bytes, stamped.at, |trace| trace + "-led");
    let bytes = bytes.expect("a command can be stamped");
    let (read, traced) = command::decode(stamped.index, &bytes).expect("a written command is read");
    assert_eq!(read, stamped);
    assert_eq!(traced, "00-trace-led");
    read
}

fn assert_outcome_round_trips(outcome: &Outcome) {
    for (key, value) in history::encode_outcome(outcome) {
        assert_eq!(history::check_record(&key, &value), Ok(()), "{key:?}");
    }

    let bytes = command::encode_reply(&outcome.result);
    assert_eq!(
        command::decode_reply(&bytes).expect("a written reply is read"),
        outcome.result
    );
    for row in &outcome.entries {
        let (_, bytes) = super::conversation::encode_row(row);
        assert_eq!(
            super::conversation::decode_entry(&bytes).as_ref(),
            Ok(&row.entry)
        );
    }
    for chat in &outcome.history {
        let (key, bytes) = history::encode_chat(chat);
        assert_eq!(key, history::chat_key(&chat.id));
        assert_eq!(
            history::decode_chat(&bytes).expect("a closed chat is read"),
            **chat
        );
    }
    if let Some(version) = &outcome.version {
        let entries = history::encode_version(version);
        let (head, changes) = entries.split_first().expect("a head");
        assert_eq!(head.0, history::version_key(version.number));
        let (mut read, count) = history::decode_version(&head.1).expect("a head is read");
        assert_eq!(count as usize, changes.len());
        for (place, (key, bytes)) in changes.iter().enumerate() {
            assert_eq!(*key, history::change_key(version.number, place as u32));
            let change = history::decode_change(bytes);
            read.changes.push(change.expect("a change is read"));
        }
        assert_eq!(&read, version);
    }
}

/// Returns the state as a restart would restore it.
fn round_trip_state(state: &State) -> State {
    let written = state.keys().into_iter().map(|key| {
        let whole = state.entity(&key).expect("a key names an entity");
        let read = entity::decode(&entity::encode(&whole)).expect("a written entity is read");
        assert_eq!(read, whole, "{key:?}");
        read
    });
    State::restore(written.collect::<Vec<_>>())
}

/// Asserts that the configuration round-trips through the API. Skips schedules, which have no
/// source in scripts.
fn assert_configuration_round_trips(state: &State) {
    use meridian_core::command::ConfigChange;
    let mut shown = super::api::configuration_to_api(state);
    shown.schedules.clear();
    for change in super::api::changes_from_api(&shown, UtcTime::EPOCH)
        .expect("an exported configuration is valid")
    {
        match change {
            ConfigChange::PutWorkspace(w) => assert_eq!(&w, state.workspace()),
            ConfigChange::PutRegion(r) => assert_eq!(Some(&r), state.regions().get(&r.id)),
            ConfigChange::PutQueue(q) => assert_eq!(Some(&q), state.queues().get(&q.id)),
            ConfigChange::PutAgent(a) => {
                assert_eq!(Some(&a), state.agents().get(&a.id).map(|s| &s.config));
            }
            ConfigChange::PutRoster(entry) => {
                assert_eq!(state.roster().get(&entry.key()), Some(entry));
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn golden_scripts_round_trip_through_storage() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../routing/core/testdata");
    let mut commands = 0;
    for path in support::list_scripts(folder) {
        let text = std::fs::read_to_string(&path).expect("its text");
        let mut play = support::Play::default();
        play.codec = Some(round_trip_command);
        play.observer = Some(assert_outcome_round_trips);
        let mut lines = text.lines().peekable();
        while let Some(line) = lines.next() {
            let Some(line) = line.strip_prefix("> ") else {
                continue;
            };
            let mut expected = Vec::new();
            while let Some(answer) = lines.next_if(|l| l.starts_with("  ")) {
                expected.push(answer.to_owned());
            }
            assert_eq!(play.line(line), expected, "{}: '{line}'", path.display());
            // Simulate a restart before the next line.
            play.state = round_trip_state(&play.state);
            assert_configuration_round_trips(&play.state);
            commands += 1;
        }
    }
    assert!(commands > 100, "too few commands ran");
}

#[test]
fn parses_visitor_languages_leniently() {
    let wanted = |languages: &[&str], accept: &str| {
        let languages: Vec<_> = languages.iter().map(|l| (*l).to_owned()).collect();
        let wanted =
            super::api::parse_visitor_languages(&languages, accept).map_err(|e| e.to_string())?;
        Ok::<_, String>(
            wanted
                .iter()
                .map(|w| w.language.to_string())
                .collect::<Vec<_>>(),
        )
    };
    let is = |tags: &[&str]| Ok(tags.iter().map(|t| (*t).to_owned()).collect::<Vec<_>>());
    assert_eq!(wanted(&[], "en-US@posix,en;q=0.9"), is(&["en-US", "en"]));
    assert_eq!(wanted(&[], "xx, de;q=1.0000"), is(&["de"]));
    for any in ["*", "xx", "english!"] {
        assert_eq!(wanted(&[], any), is(&["und"]), "{any}");
    }
    assert_eq!(wanted(&["xx", "de"], ""), is(&["de"]));
    let error = wanted(&["xx"], "").unwrap_err();
    assert!(error.contains("languages[0]"), "{error}");
    assert!(wanted(&["de"], "de").is_err(), "one of the two");
}

#[test]
fn keys_are_distinct_and_numbers_keep_their_order() {
    use meridian_core::state::EntityKey;
    let keys = [
        EntityKey::Meta,
        EntityKey::Workspace,
        EntityKey::Agent("x".into()),
        EntityKey::Chat("x".into()),
        EntityKey::Visitor("x".into()),
        EntityKey::Queue("x".into()),
        EntityKey::Region("x".into()),
        EntityKey::Schedule("x".into()),
        EntityKey::Language("x".into()),
        EntityKey::Request(1),
        EntityKey::Request(256),
        EntityKey::Rejection(1),
    ];
    let bytes: std::collections::BTreeSet<_> = keys.iter().map(entity::encode_key).collect();
    assert_eq!(bytes.len(), keys.len());
    assert!(
        entity::encode_key(&EntityKey::Request(255)) < entity::encode_key(&EntityKey::Request(256))
    );
}

#[test]
fn damaged_and_newer_bytes_are_errors() {
    let bytes = command::encode(
        UtcTime::from_millis(1),
        &RequestKey::default(),
        &"a".into(),
        "",
        &Command::Tick,
    );
    assert!(command::decode(1, &bytes[..bytes.len() - 1]).is_err());
    assert!(matches!(
        command::decode(1, &[]),
        Err(CodecError::Newer { found: 0, .. } | CodecError::Missing(_))
    ));
    assert!(command::decode_reply(&[0xff, 0xff]).is_err());
    assert!(entity::decode(&[]).is_err());
    let newer = meridian_proto::log::v1::StampedCommand {
        version: command::VERSION + 1,
        ..Default::default()
    };
    let newer = prost::Message::encode_to_vec(&newer);
    assert_eq!(
        command::decode(1, &newer),
        Err(CodecError::Newer {
            found: command::VERSION + 1,
            known: command::VERSION
        })
    );
}

fn schedule_with_span(from_ms: i64, to_ms: i64) -> meridian_proto::livechat::v1::Schedule {
    meridian_proto::livechat::v1::Schedule {
        id: "rota".into(),
        spans: vec![meridian_proto::livechat::v1::UtcSpan {
            starts_at: Some(unchecked_timestamp(from_ms)),
            ends_at: Some(unchecked_timestamp(to_ms)),
        }],
        ..Default::default()
    }
}

fn unchecked_timestamp(ms: i64) -> meridian_proto::time::Timestamp {
    meridian_proto::time::Timestamp {
        seconds: ms.div_euclid(1_000),
        nanos: ms.rem_euclid(1_000) as i32 * 1_000_000,
    }
}

/// Returns a configuration whose queue and schedule have `duration` in several settings.
fn config_with_durations(
    duration: Option<meridian_proto::time::Duration>,
) -> meridian_proto::livechat::v1::Configuration {
    use meridian_proto::livechat::v1 as api;

    api::Configuration {
        schedules: vec![api::Schedule {
            handover: duration,
            ..schedule_with_span(0, 5)
        }],
        queues: vec![api::Queue {
            id: "q".into(),
            offer_timeout: duration,
            reoffer_after: duration,
            ..Default::default()
        }],
        ..Default::default()
    }
}

#[test]
fn config_reads_a_zero_duration_as_unset_unless_it_is_optional() {
    use meridian_core::command::ConfigChange;

    let zero = config_with_durations(meridian_proto::time::to_duration(0));
    let zero = super::api::changes_from_api(&zero, UtcTime::EPOCH).expect("valid");
    let unset =
        super::api::changes_from_api(&config_with_durations(None), UtcTime::EPOCH).expect("valid");

    for (changes, reoffer_after_ms, handover_ms) in [
        (zero, Millis::ZERO, None),
        (unset, Millis::MINUTE, Some(Millis::from_mins(2))),
    ] {
        let [
            ConfigChange::PutSchedule(schedule),
            ConfigChange::PutQueue(queue),
        ] = &changes[..]
        else {
            panic!("{changes:?}");
        };
        assert_eq!(schedule.handover_ms, handover_ms);
        assert_eq!(queue.offer_timeout_ms, Millis::from_secs(20));
        assert_eq!(queue.reoffer_after_ms, reoffer_after_ms);
    }
}

#[test]
fn a_schedule_that_states_the_default_handover_equals_one_that_omits_it() {
    let settings = meridian_schema::list_settings(&meridian_schema::find_message("Schedule"));
    let handover = settings.iter().find(|setting| setting.name == "handover");
    let default =
        meridian_proto::time::to_duration(u64::from(handover.expect("a setting").default));

    let stated = super::api::changes_from_api(&config_with_durations(default), UtcTime::EPOCH)
        .expect("valid");
    let unset =
        super::api::changes_from_api(&config_with_durations(None), UtcTime::EPOCH).expect("valid");
    assert_eq!(stated[0], unset[0]);
}

#[test]
fn config_rejects_a_negative_duration_by_field() {
    let negative = meridian_proto::time::Duration {
        seconds: -1,
        nanos: 0,
    };
    let mut config = config_with_durations(Some(negative));

    let rejection = super::api::changes_from_api(&config, UtcTime::EPOCH).expect_err("rejected");
    assert!(
        rejection
            .to_string()
            .starts_with("schedules[0].handover: must not be negative")
    );

    config.schedules.clear();
    let rejection = super::api::changes_from_api(&config, UtcTime::EPOCH).expect_err("rejected");
    assert!(
        rejection
            .to_string()
            .starts_with("queues[0].offer_timeout: must not be negative")
    );
}

#[test]
fn rejects_out_of_range_spans_by_field() {
    let last = meridian_core::limits::TIME_MAX;
    for (from, to, field) in [
        (i64::MIN, i64::MAX, "s.spans[0].starts_at"),
        (-1, 5, "s.spans[0].starts_at"),
        (0, (last + Millis::ONE).as_millis(), "s.spans[0].ends_at"),
        (0, i64::MAX, "s.spans[0].ends_at"),
    ] {
        let rejection =
            super::api::resolve_schedule("s", &schedule_with_span(from, to), UtcTime::EPOCH)
                .expect_err("rejected");
        assert!(
            rejection.to_string().starts_with(&format!("{field}: ")),
            "{rejection}"
        );
    }
    let widest = super::api::resolve_schedule(
        "s",
        &schedule_with_span(0, last.as_millis()),
        UtcTime::EPOCH,
    )
    .expect("the widest there is");
    assert_eq!(
        (widest.spans[0].start, widest.spans[0].end),
        (UtcTime::EPOCH, last)
    );
    let mut zoned = schedule_with_span(0, 5);
    zoned.time_zone = "Europe/Atlantis".into();
    let rejection =
        super::api::resolve_schedule("s", &zoned, UtcTime::EPOCH).expect_err("rejected");
    assert!(
        rejection.to_string().starts_with("s.time_zone: "),
        "{rejection}"
    );
}

#[test]
fn limits_the_name_of_a_schedule() {
    let mut named = schedule_with_span(0, 5);
    named.name = "n".repeat(128);
    let resolved = super::api::resolve_schedule("s", &named, UtcTime::EPOCH).expect("resolved");
    assert_eq!(super::api::schedule_to_api(&resolved).name, named.name);

    named.name.push('n');
    let rejection =
        super::api::resolve_schedule("s", &named, UtcTime::EPOCH).expect_err("rejected");
    assert!(rejection.to_string().starts_with("s.name: "), "{rejection}");
}

#[test]
fn rejects_overflowing_spans_before_proposing() {
    use meridian_core::command::ConfigChange;
    use meridian_core::model::{Schedule, Span};
    let wild = Command::Configure(vec![ConfigChange::PutSchedule(Schedule {
        id: "wild".into(),
        spans: vec![Span {
            start: UtcTime::from_millis(i64::MIN),
            end: UtcTime::MAX,
        }],
        horizon: UtcTime::MAX,
        zone_data: String::new(),
        source: Vec::new(),
        offer_cutoff_ms: Millis::ZERO,
        handover_ms: None,
        requeue_on_timeout: false,
    })]);
    let bytes = command::encode(
        UtcTime::EPOCH,
        &RequestKey::default(),
        &"a".into(),
        "",
        &wild,
    );
    assert_eq!(
        command::stamp(&bytes, UtcTime::from_millis(5), |trace| trace),
        Err(CodecError::Missing("schedule.edges"))
    );
}

#[test]
fn stamping_keeps_the_bytes_and_overrides_time_and_trace() {
    let bytes = command::encode(
        UtcTime::from_millis(9),
        &RequestKey::default(),
        &"a".into(),
        "trace",
        &Command::Tick,
    );
    let stamped = command::stamp(&bytes, UtcTime::EPOCH, |_| String::new()).unwrap();
    assert!(stamped.starts_with(&bytes));
    let (read, trace) = command::decode(1, &stamped).unwrap();
    assert_eq!((read.at, trace.as_str()), (UtcTime::EPOCH, ""));
}

#[test]
fn stamping_rejects_an_unknown_field() {
    let mut bytes = command::encode(
        UtcTime::EPOCH,
        &RequestKey::default(),
        &"a".into(),
        "",
        &Command::Tick,
    );
    prost::encoding::bool::encode(1_000, &true, &mut bytes);
    assert!(command::decode(1, &bytes).is_ok());
    assert!(command::stamp(&bytes, UtcTime::from_millis(5), |trace| trace).is_err());
}

#[test]
fn stamping_rejects_a_malformed_digest() {
    let mut bytes = command::encode(
        UtcTime::EPOCH,
        &RequestKey::default(),
        &"a".into(),
        "",
        &Command::Tick,
    );
    let short_digest = meridian_proto::log::v1::StampedCommand {
        request_digest: vec![1],
        ..Default::default()
    };
    bytes.extend(prost::Message::encode_to_vec(&short_digest));
    assert!(command::stamp(&bytes, UtcTime::from_millis(5), |trace| trace).is_err());
}

#[test]
fn hour_24_is_valid_only_as_an_end() {
    use meridian_proto::livechat::v1::{Hours, Schedule, ScheduleException, WeeklyShift};
    let hours = |from: &str, to: &str| Schedule {
        id: "s".into(),
        time_zone: "Etc/UTC".into(),
        week: vec![WeeklyShift {
            days: vec!["mon".into()],
            from: from.into(),
            to: to.into(),
        }],
        exceptions: vec![ScheduleException {
            date: "2026-01-01".into(),
            hours: vec![Hours {
                from: "20:00".into(),
                to: "24:00".into(),
            }],
        }],
        ..Default::default()
    };
    let now = 1_767_225_600_000; // 2026-01-01, a Thursday
    let resolved =
        super::api::resolve_schedule("s", &hours("16:00", "24:00"), UtcTime::from_millis(now))
            .expect("resolved");
    let day = resolved
        .spans
        .iter()
        .find(|s| s.start > UtcTime::from_millis(now))
        .expect("a day");
    assert_eq!((day.end.as_millis() - now) % 86_400_000, 0);
    let rejection =
        super::api::resolve_schedule("s", &hours("24:00", "08:00"), UtcTime::from_millis(now))
            .expect_err("rejected");
    assert!(
        rejection.to_string().starts_with("s.week[0].from: "),
        "{rejection}"
    );
}

#[test]
fn resolves_and_validates_breaks_and_closures() {
    use meridian_proto::livechat::v1::{Schedule, ScheduleClosure, WeeklyShift};
    let weekly = |days: &[&str], from: &str, to: &str| WeeklyShift {
        days: days.iter().map(|d| (*d).into()).collect(),
        from: from.into(),
        to: to.into(),
    };
    let given = Schedule {
        id: "s".into(),
        time_zone: "Etc/UTC".into(),
        week: vec![weekly(&["thu", "fri"], "08:00", "16:00")],
        breaks: vec![weekly(&["thu", "fri"], "12:00", "12:30")],
        closures: vec![ScheduleClosure {
            from: "2026-01-02T14:00".into(),
            to: "2026-01-03T00:00".into(),
            reason: "stocktaking".into(),
        }],
        ..Default::default()
    };
    let now = 1_767_225_600_000; // 2026-01-01, a Thursday
    let resolved =
        super::api::resolve_schedule("s", &given, UtcTime::from_millis(now)).expect("resolved");
    let hours = |span: &meridian_core::model::Span| {
        (
            (span.start.as_millis() - now) / 1_800_000,
            (span.end.as_millis() - now) / 1_800_000,
        )
    };
    let spans: Vec<_> = resolved
        .spans
        .iter()
        .filter(|s| s.start >= UtcTime::from_millis(now))
        .map(hours)
        .collect();
    assert_eq!(
        spans[..5],
        [(16, 24), (25, 32), (64, 72), (73, 76), (352, 360)]
    );
    assert_eq!(
        super::api::schedule_to_api(&resolved),
        given,
        "as it was put"
    );

    let rejection = |change: &dyn Fn(&mut Schedule)| {
        let mut wrong = given.clone();
        change(&mut wrong);
        let rejection =
            super::api::resolve_schedule("schedules[0]", &wrong, UtcTime::from_millis(now))
                .expect_err("rejected");
        rejection.to_string()
    };
    let outside = rejection(&|s| s.breaks.push(weekly(&["thu"], "15:45", "16:15")));
    assert!(
        outside.starts_with("schedules[0].breaks[1]: lies outside"),
        "{outside}"
    );
    let twice = rejection(&|s| s.week.push(weekly(&["fri"], "15:00", "17:00")));
    assert!(
        twice.starts_with("schedules[0].week[1]: overlaps week[0]"),
        "{twice}"
    );
    let backwards = rejection(&|s| s.closures[0].to = "2026-01-02T14:00".into());
    assert!(
        backwards.starts_with("schedules[0].closures[0].to: ends at"),
        "{backwards}"
    );
    let no_time = rejection(&|s| s.closures[0].from = "2026-01-02 14:00".into());
    assert!(
        no_time.starts_with("schedules[0].closures[0].from: '2026-01-02 14:00'"),
        "{no_time}"
    );
    let beside = rejection(&|s| {
        s.spans = vec![Default::default()];
        s.week.clear();
    });
    assert!(
        beside.starts_with("schedules[0].spans: cannot be combined with"),
        "{beside}"
    );
}

/// The variants of the core that have another name in the API.
const RENAMED: [(&str, &str); 10] = [
    ("OfferTimedOut", "Missed"),
    ("Returned", "Requeued"),
    ("AgentLost", "AgentDisconnected"),
    ("Asked", "AssistRequested"),
    ("Joined", "AssistJoined"),
    ("Unassisted", "AssistFailed"),
    ("Moved", "Reassigned"),
    ("ShiftOver", "ShiftEnded"),
    ("VisitorGone", "VisitorDisconnected"),
    ("Replaced", "Changed"),
];

fn assert_same_numbers<Api: TryFrom<i32> + Debug, Core: Debug>(
    from_repr: fn(usize) -> Option<Core>,
) {
    for number in 1..=1_000 {
        let core = from_repr(number).map(|variant| format!("{variant:?}"));
        let renamed = RENAMED.iter().find(|pair| core.as_deref() == Some(pair.0));
        let expected = renamed.map(|pair| pair.1.to_owned()).or(core);

        let found = Api::try_from(number as i32).ok();
        assert_eq!(found.map(|variant| format!("{variant:?}")), expected);
    }
}

#[test]
fn cast_enums_have_the_numbers_of_the_api() {
    use meridian_core::command::version::EditKind;
    use meridian_core::model::event::SurveyKind;
    use meridian_core::model::timeline::EventKind;
    use meridian_core::model::{AssistPurpose, Presence, SupervisionMode};
    use meridian_proto::livechat::v1 as api;

    assert_same_numbers::<api::ChangeKind, _>(EditKind::from_repr);
    assert_same_numbers::<api::ChatEventKind, _>(EventKind::from_repr);
    assert_same_numbers::<api::Presence, _>(Presence::from_repr);
    assert_same_numbers::<api::AssistPurpose, _>(AssistPurpose::from_repr);
    assert_same_numbers::<api::SupervisionMode, _>(SupervisionMode::from_repr);
    assert_same_numbers::<api::SurveyKind, _>(SurveyKind::from_repr);
}
