//! Fuzzes the routing core and checks its invariants.
//!
//! Most commands are valid, because invalid ones reach little code. A second replica decodes each
//! command and sometimes restarts from its stored state. It must produce the same bytes.

use std::collections::BTreeMap;
use std::convert::identity;

use meridian_core::behaviour::apply::Outcome;
use meridian_core::behaviour::invariants::{self, TransitionChecker};
use meridian_core::command::{Command, ConfigChange, StampedCommand};
use meridian_core::ids::*;
use meridian_core::limits::TIME_MAX;
use meridian_core::model::conversation::EntryRow;
use meridian_core::state::{EntityKey, State};
use meridian_engine::convert::{command as commands, entity, history};
use meridian_time::{Millis, UtcTime};

use crate::command_checks::{EntryChecker, check_command_fencing, check_unchanged_by_rejection};
use crate::commands::{NodeView, gen_command};
use crate::generators::{TIMES, gen_new_chat};
use crate::settings::{connect_workspace, initial_configuration};
use crate::source::FuzzInput;
use crate::tickets::{gen_ticket, list_helpdesk_commands};

/// Maximum number of commands per input.
const COMMANDS_MAX: u64 = 160;
/// Number of commands after which the indexes and the replicas are checked.
const FULL_CHECK_EVERY: u64 = 16;
/// Maximum number of ticks that a leader may need at one instant.
const TICKS_MAX: usize = 3;

/// Applies commands generated from the input.
pub fn apply(data: &[u8]) {
    play_input(data);
}

/// Applies commands generated from the input. Returns those that the core accepted.
pub(crate) fn play_input(data: &[u8]) -> Vec<Command> {
    let mut source = FuzzInput::new(data);
    let mut fuzzer = ApplyFuzzer::new();

    // Usually start with agents that can take chats at once. Sometimes add a bot or a helpdesk, or
    // start with an empty state.
    let beginning = source.below(16);
    let has_helpdesk = matches!(beginning, 13 | 14);
    if beginning < 15 {
        fuzzer.set_up_team(matches!(beginning, 10..13));
    }
    if has_helpdesk {
        for command in list_helpdesk_commands() {
            fuzzer.apply("operator", "", command);
        }
    }
    // The commands of the set-up must not hide a missing generator.
    fuzzer.accepted.clear();

    while !source.is_empty() && fuzzer.index < COMMANDS_MAX {
        fuzzer.advance_time(&mut source);
        let view = NodeView {
            state: &fuzzer.state,
            entries: &fuzzer.rows,
            now: fuzzer.now,
        };
        let command = match source.below(64) {
            // Any command that decodes.
            63 => match commands::decode(1, source.bytes(64)) {
                Ok((stamped, _)) => stamped.command,
                Err(_) => continue,
            },
            0..16 if has_helpdesk => gen_ticket(&mut source, view.state),
            _ => gen_command(&mut source, view),
        };
        let actor = source.choose(&["", "v1", "v2", "sup", "agent a1"]);
        fuzzer.submit_command(&mut source, actor, command);
    }

    assert_eq!(invariants::check(&fuzzer.state), Ok(()));
    fuzzer.run_queries(&mut source);
    fuzzer.replica.restart();
    fuzzer.compare_replicas("the end");
    fuzzer.accepted
}

struct ApplyFuzzer {
    state: State,
    seen: TransitionChecker,
    entries: EntryChecker,
    replica: DurableReplica,
    now: UtcTime,
    index: u64,
    /// The conversation entries that a node would have stored.
    rows: Vec<EntryRow>,
    accepted: Vec<Command>,
}

/// The second replica, which encodes and stores its state.
#[derive(Default)]
struct DurableReplica {
    state: State,
    disk: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl DurableReplica {
    /// Applies a command. Returns true if it succeeded.
    fn apply(&mut self, stamped: &StampedCommand) -> bool {
        let read = round_trip_command(stamped);
        assert_eq!(&read, stamped, "the command does not round-trip");
        let outcome = self.state.apply(&read);
        check_outcome_round_trip(&outcome);
        for key in &outcome.dirty {
            let name = entity::encode_key(key);
            match self.state.entity(key) {
                Some(part) => {
                    let bytes = entity::encode(&part);
                    let read = entity::decode(&bytes);
                    assert_eq!(read.as_ref(), Ok(&part), "{key:?} does not round-trip");
                    self.disk.insert(name, bytes);
                }
                None => drop(self.disk.remove(&name)),
            }
        }
        outcome.result.is_ok()
    }

    /// Restores the state from the stored entities.
    fn restart(&mut self) {
        let parts = self.disk.values().map(|bytes| entity::decode(bytes));
        let parts: Result<Vec<_>, _> = parts.collect();
        self.state = State::restore(parts.expect("stored entities decode"));
    }
}

/// Passes a command through the log encoding, which replaces omitted values, such as rank 0, with
/// defaults.
fn round_trip_command(stamped: &StampedCommand) -> StampedCommand {
    let request = commands::RequestKey {
        id: stamped.request_id.clone().unwrap_or_default(),
        digest: stamped.request_digest,
    };
    let bytes = commands::encode(
        UtcTime::EPOCH,
        &request,
        &stamped.actor,
        "",
        &stamped.command,
    );
    // A command that does not decode is rejected before it is proposed.
    match commands::stamp(&bytes, stamped.at, identity) {
        Ok(bytes) => {
            let read = commands::decode(stamped.index, &bytes);
            read.expect("a stamped command decodes").0
        }
        Err(_) => StampedCommand {
            command: Command::Tick,
            ..stamped.clone()
        },
    }
}

/// Checks that the reply and history records round-trip.
fn check_outcome_round_trip(outcome: &Outcome) {
    let reply = commands::encode_reply(&outcome.result);
    assert_eq!(commands::decode_reply(&reply).as_ref(), Ok(&outcome.result));
    for chat in &outcome.history {
        let (_, bytes) = history::encode_chat(chat);
        assert_eq!(history::decode_chat(&bytes).as_ref(), Ok(&**chat));
    }
    if let Some(version) = &outcome.version {
        for ((_, bytes), made) in history::encode_version(version)[1..]
            .iter()
            .zip(&version.changes)
        {
            assert_eq!(history::decode_change(bytes).as_ref(), Ok(made));
        }
    }
}

impl ApplyFuzzer {
    fn new() -> Self {
        Self {
            state: State::default(),
            seen: TransitionChecker::default(),
            entries: EntryChecker::default(),
            replica: DurableReplica::default(),
            now: UtcTime::from_millis(3_600_000),
            index: 0,
            rows: Vec::new(),
            accepted: Vec::new(),
        }
    }

    /// Moves time by a small step, to the next deadline, across an outage, or backwards.
    fn advance_time(&mut self, source: &mut FuzzInput<'_>) {
        match source.below(32) {
            0..16 => {}
            16..22 => self.now += Millis::from(source.choose(&TIMES[..8])),
            22..26 => self.now = self.next_deadline().unwrap_or(self.now).max(self.now),
            26 => self.now += Millis::from(source.choose(&TIMES)) * source.below(100) as i64,
            27 => self.now -= Millis::from(source.choose(&TIMES)),
            28 if source.once_in(64) => {
                self.now = source.choose(&[
                    TIME_MAX,
                    UtcTime::MAX,
                    UtcTime::MIN,
                    UtcTime::from_millis(-1),
                ])
            }
            _ => self.now += Millis::ONE,
        }
        // Times outside this range have no further effect.
        self.now = self.now.clamp(
            UtcTime::from_millis(-TIME_MAX.as_millis()),
            TIME_MAX + Millis::ONE,
        );
        // Usually tick, as a leader does. Otherwise the next command fires the deadline.
        let due = self.next_deadline().is_some_and(|due| due <= self.now);
        if due && !source.once_in(8) {
            self.tick_until_idle();
        }
        if source.once_in(32) {
            self.compare_replicas("a while");
            self.replica.restart();
        }
    }

    /// Ticks as a leader does, and checks that it comes to rest. A tick ends with its hand-overs
    /// and offers, so a stage that they make due at once fires only in the next one.
    fn tick_until_idle(&mut self) {
        for _ in 0..TICKS_MAX {
            self.apply("", "", Command::Tick);

            let now = self.state.meta().now;
            if self.state.next_deadline().is_none_or(|due| due > now) {
                return;
            }
        }
        panic!("each tick leaves a deadline due, so the leader would tick forever");
    }

    fn submit_command(&mut self, source: &mut FuzzInput<'_>, actor: &str, command: Command) {
        let request = match source.below(24) {
            21 => "r1",
            22 => "r2",
            23 => "r3",
            _ => "",
        };
        self.apply(actor, request, command);
    }

    fn apply(&mut self, actor: &str, request: &str, command: Command) {
        self.index += 1;
        let stamped = StampedCommand {
            index: self.index,
            at: self.now,
            request_id: non_empty(request),
            // Some repeats have other content.
            request_digest: [command.name().len() as u8; 32],
            access: Default::default(),
            actor: actor.into(),
            command,
        };
        let stamped = round_trip_command(&stamped);
        // Cloning is expensive, so clone only if the command is rejected.
        let before = match self.replica.apply(&stamped) {
            true => None,
            false => Some(self.state.clone()),
        };
        let outcome = self.state.apply(&stamped);
        let must = |checked: Result<(), String>| {
            if let Err(broken) = checked {
                panic!("invariant {broken}, after {stamped:?}");
            }
        };
        must(invariants::check_without_index(&self.state));
        must(self.seen.check_next(&self.state));
        must(
            self.entries
                .check_rows(&stamped.command, &outcome.entries, &self.state),
        );
        let now = self.state.meta().now;
        match (&outcome.result, &before) {
            (Ok(_), None) if request.is_empty() => {
                must(check_command_fencing(&stamped, &self.state))
            }
            (Ok(_), None) => {}
            (Err(reject), Some(before)) => {
                assert!(!reject.to_string().is_empty());
                if before.next_deadline().is_none_or(|due| due > now) {
                    must(check_unchanged_by_rejection(before, &self.state));
                }
            }
            _ => panic!("only one replica rejects {stamped:?}"),
        }
        // These checks copy the whole state. The faults that they find last, so they can be rare.
        if self.index.is_multiple_of(FULL_CHECK_EVERY) {
            must(invariants::check(&self.state));
            self.compare_replicas(stamped.command.name());
        }

        self.rows.extend(outcome.entries);
        self.accepted
            .extend(outcome.result.is_ok().then_some(stamped.command));
    }

    /// Asserts that both replicas have the same state.
    fn compare_replicas(&self, after: &str) {
        let mut parts = 0;
        for key in self.state.keys() {
            let name = entity::encode_key(&key);
            let here = self.state.entity(&key).map(|part| entity::encode(&part));
            let there = self.replica.disk.get(&name);
            // The workspace is not stored until it is configured, nor the metadata before the first
            // command.
            if there.is_none() && matches!(key, EntityKey::Workspace | EntityKey::Meta) {
                continue;
            }
            parts += 1;
            assert_eq!(here.as_ref(), there, "{key:?} differs after {after}");
        }
        assert_eq!(
            parts,
            self.replica.disk.len(),
            "something stays on disk after {after}"
        );
        let (here, there) = (
            self.state.next_deadline(),
            self.replica.state.next_deadline(),
        );
        assert_eq!(here, there, "the next deadline differs after {after}");
    }

    /// Configures a team, signs three agents on, and lets a node send email.
    fn set_up_team(&mut self, calls_bot: bool) {
        let mut changes = initial_configuration();
        changes.push(ConfigChange::PutWorkspace(connect_workspace(calls_bot)));
        let sessions = ["a1", "a2", "a4"].map(|agent| Command::OpenSession {
            agent: agent.into(),
            node: 1,
            resume: None,
            grace_ms: Millis::from_secs(5),
            available: true,
            pulls_mail: false,
            scope: None,
        });
        let email = Command::SetEmailNode {
            node: 1,
            sends: true,
        };

        for command in [Command::Configure(changes), email]
            .into_iter()
            .chain(sessions)
        {
            self.apply("operator", "", command);
        }
    }

    /// Runs the read-only queries, which must not panic in any state.
    fn run_queries(&self, source: &mut FuzzInput<'_>) {
        for (id, chat) in self.state.chats() {
            let standing = self.state.current_candidates(id);
            let _ = self.state.explain_wait(id, &standing);
            let _ = self.state.position(chat);
        }
        for queue in self.state.queues().keys() {
            let _ = self.state.recent_stats(queue).service_level();
        }
        let _ = self.state.estimate_new_chat(&gen_new_chat(source));
    }

    /// Returns the earliest deadline on the leader's clock.
    fn next_deadline(&self) -> Option<UtcTime> {
        let due = self.state.next_deadline()?;
        Some(self.state.meta().stamp_of(due))
    }
}
