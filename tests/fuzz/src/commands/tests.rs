//! Checks that the fuzzer reaches every command, and not only its validation.

use std::collections::BTreeSet;
use std::fmt::Debug;

use meridian_core::command::Command;
use meridian_engine::convert::command::{RequestKey, encode};
use meridian_proto::log::v1 as log;
use meridian_time::UtcTime;
use prost::Message as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::apply::play_input;

const PROTO: &str = include_str!("../../../../proto/proto/meridian/log/v1/command.proto");
/// The test ends as soon as it has seen every command, which takes far fewer inputs.
const INPUTS_MAX: usize = 500;

/// Returns the cases of a `oneof` in command.proto, in lower case and without underscores.
fn list_cases(oneof: &str) -> BTreeSet<String> {
    let (_, rest) = PROTO.split_once(&format!("oneof {oneof} {{")).unwrap();
    let lines = rest.lines().map(str::trim).take_while(|line| *line != "}");
    let fields = lines.filter(|line| !line.starts_with("//"));
    let names = fields.filter_map(|field| field.split(' ').nth(1));
    names.map(|name| name.replace('_', "")).collect()
}

/// Returns the case of a `oneof`'s value, as [`list_cases`] spells it.
fn name_case(value: &impl Debug) -> String {
    let text = format!("{value:?}");
    text.split('(').next().unwrap().to_lowercase()
}

/// Returns the case that stores a command, and those of its configuration changes.
fn list_cases_of(command: &Command) -> Vec<String> {
    let request = RequestKey::default();
    let bytes = encode(UtcTime::EPOCH, &request, &"".into(), "", command);
    let stored = log::StampedCommand::decode(&*bytes).unwrap();
    let stored = stored.command.unwrap();

    let mut cases = vec![name_case(&stored)];
    if let log::stamped_command::Command::Configure(configure) = &stored {
        let changes = configure.changes.iter().flat_map(|change| &change.change);
        cases.extend(changes.map(name_case));
    }
    cases
}

#[test]
#[ignore = "make test-variants"]
fn variant_the_core_accepts_every_command_from_the_fuzzer() {
    let mut missing = &list_cases("command") | &list_cases("change");
    assert!(missing.contains("startchat") && missing.contains("putqueue"));

    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for _ in 0..INPUTS_MAX {
        let input = Vec::from_iter((0..4_096).map(|_| rng.random::<u8>()));
        for command in play_input(&input) {
            for case in list_cases_of(&command) {
                missing.remove(&case);
            }
        }
        if missing.is_empty() {
            return;
        }
    }
    panic!("the core accepted none of {missing:?}; add generators in tests/fuzz/src/commands");
}
