//! Tests that the history in a backup matches its state, even if the disk holds more or less.

use std::collections::{BTreeMap, BTreeSet};

use meridian_engine::test_util::{put_queue, start_chat, write_log};
use meridian_routing::command::Command;
use meridian_storage::{Db, RocksStorage};

use super::*;

/// Returns commands that add every kind of history record.
fn commands() -> Vec<Command> {
    let leave = Command::LeaveChat { chat: "c1".into() };
    let mut start = start_chat("c1");
    if let Command::StartChat(new) = &mut start {
        (new.visitor, new.topic) = ("v1".into(), "hello".into());
    }
    vec![put_queue("q"), start, leave, put_queue("r")]
}

/// Creates a data directory with only a log. Returns the state and the new history records after
/// each command.
async fn write_log_only_node(
    data: &Path,
    commands: Vec<Command>,
) -> Vec<(State, Vec<StateRecord>)> {
    let db = Db::open(&RocksStorage, data).expect("a database");
    let identity = log::Identity {
        cluster_id: "test".to_owned(),
        node_id: 1,
        group: 1,
    };
    db.claim(&identity).expect("unclaimed");
    let (_, commands) = write_log(db, commands).await;
    let mut state = State::default();
    let live = |command| {
        let outcome = state.apply(command);
        let added = history::encode_outcome(&outcome).collect();
        outcome.result.expect("applied");
        (state.clone(), added)
    };
    commands.iter().map(live).collect()
}

/// The history after these commands.
fn history_of(lived: &[(State, Vec<StateRecord>)]) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let added = lived.iter().flat_map(|(_, added)| added.clone());
    added.collect()
}

#[tokio::test]
async fn point_in_time_backup_has_matching_history() {
    let dir = tempfile::tempdir().expect("a directory");
    let lived = write_log_only_node(dir.path(), commands()).await;
    let now = history_of(&lived);
    let kinds: BTreeSet<u8> = now.keys().map(|key| key[0]).collect();
    assert_eq!(
        kinds,
        BTreeSet::from(*b"acmnuvw"),
        "something of every kind"
    );
    for (n, (then, _)) in lived.iter().enumerate() {
        let filter = filter_history_at(then.clone());
        let shown = |(key, value): (&Vec<u8>, &Vec<u8>)| Some((key.clone(), filter(key, value)?));
        let shown: BTreeMap<_, _> = now.iter().filter_map(shown).collect();
        assert_eq!(shown, history_of(&lived[..=n]), "after command {}", n + 1);
    }
}

#[tokio::test]
async fn salvage_rebuilds_history_from_the_log() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("1");
    let lived = write_log_only_node(&data, commands()).await;
    let whole = salvage(&RocksStorage, &data, dir.path().join("whole")).expect("salvaged");
    let mut found = BTreeMap::new();
    let read = whole.read_records(|records| {
        if records.family() == log::Family::History {
            found.extend(records.records.into_iter().map(|r| (r.key, r.value)));
        }
        Ok(())
    });
    read.expect("it reads back");
    assert_eq!(found, history_of(&lived));
}
