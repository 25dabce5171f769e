//! Tests that replaying the retained log produces the live state.

use std::path::Path;

use meridian_raft::log_store::LogStore;
use meridian_raft::types::{Entry, LogId, Proposal};
use meridian_routing::command::{Command, ConfigChange, NewChat};
use meridian_routing::model::{Queue, WantedLanguage};
use meridian_routing::state::EntityKey;
use meridian_storage::{Db, RocksStorage};
use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, RaftLogStorage as _};

use super::*;

/// Returns a command that creates a queue.
pub(crate) fn put_queue(id: &str) -> Command {
    Command::Configure(vec![ConfigChange::PutQueue(Queue {
        id: id.into(),
        max_wait_ms: 86_400_000,
        ..Queue::default()
    })])
}

/// Returns a command that starts a chat in queue `q`.
pub(crate) fn start_chat(id: &str) -> Command {
    Command::StartChat(NewChat {
        chat: id.into(),
        queue: "q".into(),
        languages: vec![WantedLanguage {
            language: "en".into(),
            weight: 1_000,
        }],
        ..NewChat::default()
    })
}

/// Writes commands to an empty log and returns them stamped.
pub(crate) async fn write_log(
    db: Arc<Db>,
    commands: Vec<Command>,
) -> (LogStore, Vec<StampedCommand>) {
    let entry = |index, payload| Entry::new(LogId::new(1_u64.into(), index), payload);
    // Index 0 normally holds the membership, which these tests do not need.
    let (mut entries, mut read) = (vec![entry(0, EntryPayload::Blank)], Vec::new());
    for (index, command) in (1_u64..).zip(commands) {
        let request = format!("r{index}").into();
        let bytes = command::encode(1_000, &request, "tester", "", &command);
        read.push(command::decode(index, &bytes).expect("a command").0);
        let payload = EntryPayload::Normal(Proposal(bytes.into()));
        entries.push(entry(index, payload));
    }
    let mut log = LogStore::new(db, 1);
    let appended = log.append(entries, IOFlushed::noop()).await;
    appended.expect("written");
    (log, read)
}

/// Returns a replay store with these commands, and the resulting state.
async fn store_with(dir: &Path, commands: Vec<Command>) -> (ReplayLog, State) {
    let db = Db::open(&RocksStorage, dir).expect("a database");
    let (log, commands) = write_log(db, commands).await;
    let mut state = State::default();
    for command in &commands {
        state.apply(command).result.expect("applied");
    }
    (ReplayLog::open(log, 1, dir, 1 << 30), state)
}

/// Returns commands that create a queue and start ten chats.
fn ten_chats() -> Vec<Command> {
    let chats = (0..10).map(|n| start_chat(&format!("c{n}")));
    std::iter::once(put_queue("q")).chain(chats).collect()
}

#[tokio::test]
async fn detects_a_state_that_differs_from_its_replay() {
    let dir = tempfile::tempdir().expect("a directory");
    let (past, state) = store_with(dir.path(), ten_chats()).await;
    let came = |same| ReplayCheck {
        since: 0,
        same: Some(same),
        broken: None,
    };
    let check = |live: &State| replay_and_compare(&past, live, REPLAY_CHECK_TIMEOUT).expect("kept");
    assert_eq!(check(&state), came(true));
    let others = state.keys().into_iter();
    let others = others.filter(|key| *key != EntityKey::Chat("c3".into()));
    let lacks = State::restore(others.filter_map(|key| state.entity(&key)));
    assert_eq!(check(&lacks), came(false));
}

#[tokio::test]
async fn time_limit_starts_at_the_first_command() {
    for (commands, same) in [(vec![put_queue("q")], Some(true)), (ten_chats(), None)] {
        let dir = tempfile::tempdir().expect("a directory");
        let (past, state) = store_with(dir.path(), commands).await;
        let check = replay_and_compare(&past, &state, Duration::ZERO).expect("kept");
        assert_eq!(check.same, same);
    }
}
