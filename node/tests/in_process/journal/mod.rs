//! Tests that a restore gives nothing back that a command has taken away after the backup.

mod cases;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Parser as _;
use meridian_blob_store::{BackupJob, BackupKind, BackupStore, JournalKind, stream_file};
use meridian_core::behaviour::invariants;
use meridian_core::command::{Command, ConfigChange};
use meridian_core::state::{Chat, State};
use meridian_engine::convert::{entity, history};
use meridian_engine::test_util::TestNode;
use meridian_environment::env::Environment;
use meridian_maintenance::backup::source::BackupSource;
use meridian_maintenance::backup::{PoisonArgs, salvage};
use meridian_maintenance::offline::OfflineCommand;
use meridian_proto::log::v1 as log;
use meridian_storage::RocksStorage;
use tempfile::TempDir;

use self::cases::{WORD, list_cases, list_setup, put_agent};

/// A node with one backup in a store.
struct BackedUpNode {
    node: TestNode,
    source: Arc<BackupSource>,
    store: BackupStore,
    dir: TempDir,
}

/// The content of a restored data directory.
struct Restored {
    state: State,
    history: BTreeMap<Vec<u8>, Vec<u8>>,
    summary: String,
    dir: PathBuf,
}

impl Restored {
    fn chat(&self, id: &str) -> Chat {
        match self.state.chats().get(&id.into()) {
            Some(chat) => Chat::clone(chat),
            None => history::decode_chat(&self.history[&history::chat_key(&id.into())]).unwrap(),
        }
    }

    /// Returns true if any record has a text.
    fn has_text(&self, text: &str) -> bool {
        let mut rows = self.history.values();
        rows.any(|row| String::from_utf8_lossy(row).contains(text))
            || format!("{:?}", self.state).contains(text)
    }
}

impl BackedUpNode {
    async fn start(setup: Vec<Command>) -> Self {
        let node = TestNode::start().await;
        let dir = tempfile::tempdir().unwrap();
        let backed_up = Self {
            source: BackupSource::new(&node.context, None),
            store: BackupStore::new(&dir.path().join("store")).unwrap(),
            node,
            dir,
        };
        for command in setup {
            backed_up.write(command).await;
        }

        let prepared = backed_up.source.prepare_backup(None, false).await.unwrap();
        let file = tokio::fs::File::open(prepared.state.path()).await.unwrap();
        let job = BackupJob {
            id: prepared.id,
            kind: BackupKind::Scheduled,
            recipients: Vec::new(),
            parts: prepared.parts,
            attachments_problem: None,
            state_bytes: prepared.state.length(),
            stop: Default::default(),
        };
        let store = &backed_up.store;
        store.prepare().await.unwrap();
        let written = store.write_backup(&job, stream_file(file), async |_| Ok(None));
        written.await.unwrap();
        backed_up
    }

    async fn write(&self, command: Command) {
        let described = format!("{command:?}");
        let written = self.node.context.driver.write_as_node(command).await;
        written.unwrap_or_else(|error| panic!("{error}: {described}"));
    }

    async fn store_journal(&self) {
        self.node.context.driver.wait_linearizable().await.unwrap();
        let written = self.source.write_journal(&self.store, JournalKind::Recent);
        written.await.unwrap();
    }

    async fn try_restore(&self, name: &str, flags: &[&str]) -> Result<String, String> {
        let path = |name| self.dir.path().join(name).display().to_string();
        let (from, data) = (path("store"), path(name));
        let command = [
            "meridian-node",
            "restore",
            "--from",
            &from,
            "--data-dir",
            &data,
        ];
        let node = ["--node-id=1", "--region=eu", "--peer-address=127.0.0.1:1"];

        let command = OfflineCommand::parse_from([&command[..], &node, flags].concat());
        let restored = command.execute(Environment::real()).await;
        restored.map_err(|error| error.to_string())
    }

    async fn restore(&self, name: &str, flags: &[&str]) -> Restored {
        let summary = self.try_restore(name, flags).await.unwrap();
        let dir = self.dir.path().join(name);
        let copy = dir.with_extension("copy");
        let salvaged = salvage(&RocksStorage, &dir, copy, &PoisonArgs::default()).unwrap();

        let (mut entities, mut history) = (Vec::new(), BTreeMap::new());
        let read = salvaged.file.read_records(|frame| {
            let family = frame.family();
            for log::KeyValue { key, value } in frame.records {
                match family {
                    log::Family::State => entities.push(entity::decode(&value).unwrap()),
                    _ => drop(history.insert(key, value)),
                }
            }
            Ok(())
        });
        read.unwrap();

        let state = State::restore(entities);
        assert_eq!(invariants::check(&state), Ok(()));
        assert!(!summary.contains("failed"), "{summary}");
        Restored {
            state,
            history,
            summary,
            dir,
        }
    }
}

fn read_all_files(path: &Path) -> String {
    match path.read_dir() {
        Ok(entries) => entries
            .map(|e| read_all_files(&e.unwrap().path()))
            .collect(),
        Err(_) => String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_that_takes_something_away_outlasts_a_restore() {
    let node = BackedUpNode::start(list_setup()).await;
    let without_journal = node.restore("before", &[]).await;
    assert!(without_journal.summary.contains("WARNING: no journal"));

    let cases = list_cases();
    let mut tested = BTreeSet::new();
    for case in &cases {
        for build in &case.commands {
            let command = build(&node.node.context.driver.state());
            if command.find_ending().is_some() {
                let described = format!("{command:?}");
                tested.extend(described.split([' ', '(']).next().map(str::to_owned));
            }
            node.write(command).await;
        }
        node.store_journal().await;
    }
    let erased = BTreeSet::from(["erased".to_owned()]);
    node.store.add_erased_chats(&erased).await.unwrap();

    let listed = Command::list_ending_variants().map(str::to_owned);
    assert_eq!(tested, listed.collect(), "each needs a case");

    let restored = node.restore("after", &[]).await;
    for case in &cases {
        assert!(
            (case.holds)(&restored),
            "{}: {}",
            case.name,
            restored.summary
        );
        let holds_anyway = (case.holds)(&without_journal);
        assert_eq!(holds_anyway, case.is_always_ended, "{}", case.name);
    }
    assert!(restored.has_text("KeptText") && restored.has_text("kept@example.com"));
    assert!(restored.has_text("replayed after a restore"));
    assert!(
        !restored.summary.contains("WARNING"),
        "{}",
        restored.summary
    );

    assert!(read_all_files(&without_journal.dir).contains(WORD));
    assert!(!read_all_files(&restored.dir).contains(WORD));
    let journal = read_all_files(&node.dir.path().join("store/journal"));
    for text in [
        WORD,
        "KeptText",
        "kept@example.com",
        "new@example.com",
        "rude",
    ] {
        assert!(!journal.contains(text), "{text}");
    }
    node.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_can_stop_before_a_wrong_deletion_of_50_people() {
    let people = || (0..50).map(|number| format!("person-{number}"));
    let mut setup = list_setup();
    let added = people().map(|id| put_agent(&id, &["q"]));
    setup.push(Command::Configure(added.collect()));
    let node = BackedUpNode::start(setup).await;
    let driver = &node.node.context.driver;
    let remove = |id: &str| ConfigChange::RemoveAgent(id.into());

    node.write(Command::Configure(vec![remove("again")])).await;
    let earlier = driver.state().meta().now;
    while driver.now() <= earlier {
        tokio::task::yield_now().await;
    }
    let mistake = people().map(|id| remove(&id));
    node.write(Command::Configure(mistake.collect())).await;
    let at = jiff::Timestamp::from_millisecond(driver.state().meta().now.as_millis());
    node.write(Command::RemoveApiKey { id: "key".into() }).await;
    node.store_journal().await;

    let until = format!("--replay-until={}", at.unwrap());
    let restored = node.restore("undone", &[&until]).await;
    let agents = restored.state.agents();
    assert!(people().all(|id| agents.contains_key(&id.as_str().into())));
    assert!(!agents.contains_key(&"again".into()));
    assert!(restored.state.keyring().api_keys().is_empty());

    let (replayed, skipped) = restored.summary.split_once("Not replayed").unwrap();
    assert!(replayed.contains("agent 'again' is removed"), "{replayed}");
    assert_eq!(skipped.matches("' is removed").count(), 50, "{skipped}");

    let early = node.try_restore("early", &["--replay-until=2020-01-01T00:00Z"]);
    let error = early.await.unwrap_err();
    assert!(error.contains("take an earlier backup"), "{error}");
    assert!(!node.dir.path().join("early").exists());
    node.node.stop().await;
}
