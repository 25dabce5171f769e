//! Tests that the history in a backup matches its state, even if the disk holds more or less.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::command::Command;
use meridian_engine::test_util::{put_queue, start_chat, write_log};
use meridian_storage::snapshot::SnapshotWriter;
use meridian_storage::{Batch, Db, RocksStorage, keys, record};
use prost::Message as _;

use super::*;

/// Returns commands that add every kind of history record.
fn commands() -> Vec<Command> {
    let leave = Command::LeaveChat { chat: "c1".into() };
    let mut start = start_chat("c1");
    if let Command::StartChat(new) = &mut start {
        (new.visitor, new.topic) = (Some("v1".into()), "hello".into());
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

/// Returns a message with one more field, as a newer build would write it.
fn add_unknown_field(message: &[u8]) -> Vec<u8> {
    let mut bytes = message.to_vec();
    prost::encoding::bool::encode(1_000, &true, &mut bytes);
    bytes
}

/// Returns a state record of a queue, with an unknown field inside the queue.
fn encode_newer_queue() -> StateRecord {
    let queue = meridian_proto::livechat::v1::Queue::default();
    let entity = log::Entity {
        entity: Some(log::entity::Entity::Queue(queue)),
    };
    let bytes = entity.encode_to_vec();
    let (tag, _) = prost::encoding::decode_key(&mut &bytes[..]).expect("a field");

    let mut value = Vec::new();
    prost::encoding::bytes::encode(tag, &add_unknown_field(&[]), &mut value);
    (b"qq".to_vec(), value)
}

#[track_caller]
fn assert_names_a_newer_build(error: impl ToString) {
    let text = error.to_string();
    assert!(text.contains("run the newer build"), "{text}");
    assert!(!text.contains("corrupt"), "{text}");
}

#[tokio::test]
async fn check_data_rejects_all_that_this_build_does_not_know() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("1");
    assert!(!check_data(&RocksStorage, &data).expect("no data"));
    assert!(!data.exists());

    // The database stays open, as that of a running node does.
    let lived = write_log_only_node(&data, commands()).await;
    let db = Db::open(&RocksStorage, &data).expect("a database");
    let check_with = |family, (key, value): &StateRecord| {
        let stored_key = keys::data(1, 0, key);
        let mut put = Batch::default();
        put.put(family, stored_key.clone(), record::seal(key, value));
        db.write(put).expect("written");
        db.sync_blocking().expect("synced");
        let checked = check_data(&RocksStorage, &data);
        assert_eq!(reject_newer_data(&db).is_ok(), checked.is_ok());

        let mut delete = Batch::default();
        delete.delete(family, stored_key);
        db.write(delete).expect("deleted");
        checked
    };

    let state = encode_records(&lived[1].0).map(|record| (keys::STATE, record));
    let history = history_of(&lived).into_iter();
    let history = history.filter(|(key, _)| key[0] != archive::OWNER_PREFIX);
    for (family, (key, value)) in state.chain(history.map(|record| (keys::HISTORY, record))) {
        let newer = (key.clone(), add_unknown_field(&value));
        assert!(check_with(family, &(key, value)).expect("a known record"));
        assert_names_a_newer_build(check_with(family, &newer).expect_err("an unknown field"));
    }

    let chat_key = history::chat_key(&"c1".into());
    let mut chat = log::Chat::decode(&history_of(&lived)[&chat_key][..]).expect("a chat");
    chat.ended_by = 99;
    for (family, record) in [
        (keys::STATE, encode_newer_queue()),
        (keys::STATE, (b"?".to_vec(), add_unknown_field(&[]))),
        (keys::HISTORY, (b"?".to_vec(), Vec::new())),
        (keys::HISTORY, (chat_key, chat.encode_to_vec())),
    ] {
        assert_names_a_newer_build(check_with(family, &record).expect_err("unknown data"));
    }
}

/// Writes a backup with one record.
fn write_backup_of(path: &Path, family: log::Family, record: &StateRecord) {
    let state = (family == log::Family::State).then_some(record);
    let header = log::SnapshotHeader {
        backup: Some(log::Backup {
            state_hash: replica::hash_records(state),
            ..Default::default()
        }),
        ..Default::default()
    };

    let temporary = TempFile::new(path.with_extension("tmp"));
    let mut writer = SnapshotWriter::create(path, temporary, &header).expect("a file");
    let (key, value) = record;
    writer.add_record(family, key, value).expect("written");
    writer.finish().expect("complete");
}

#[test]
fn a_restore_starts_the_wait_of_a_shorter_retention_again() {
    use meridian_core::model::retention::Shortening;
    use meridian_core::state::{Entity, Meta};

    let mut meta = Meta::default();
    let shortening = Shortening {
        former_days: None,
        days: 4,
        starts_on: 8,
    };
    meta.archive.shortenings.insert(None, shortening);
    let record = (b"m".to_vec(), entity::encode(&Entity::Meta(meta)));

    let day_20 = UtcTime::from_period(20, meridian_time::Millis::DAY);
    let records = pause::pause_work(vec![record], day_20);
    let Ok(Entity::Meta(meta)) = entity::decode(&records[0].1) else {
        panic!("the record is lost");
    };
    assert_eq!(meta.archive.shortenings[&None].starts_on, 28);
}

#[test]
fn backup_of_a_newer_build_is_rejected() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("backup");

    write_backup_of(&path, log::Family::State, &encode_newer_queue());
    let opened = VerifiedBackup::open(&path).map(drop);
    assert_names_a_newer_build(opened.expect_err("a newer state"));

    let version = (history::version_key(1), add_unknown_field(&[]));
    write_backup_of(&path, log::Family::History, &version);
    let backup = VerifiedBackup::open(&path).expect("a known state");
    let files = backup.list_sent_files(dir.path(), &BTreeSet::new());
    assert_names_a_newer_build(files.expect_err("a newer history"));
}

/// Replaces the command of a log entry with bytes that no build can apply.
fn break_command(data: &Path, index: u64) {
    let db = Db::open(&RocksStorage, data).expect("a database");
    let key = keys::log(1, index);
    let stored = db.last(keys::LOG, &key, &keys::log_after(1, index));
    let (_, value) = stored.expect("readable").expect("the entry");
    let mut entry: log::Entry = db.decode_record(&key, &value, "entry").expect("an entry");
    entry.payload = Some(log::entry::Payload::Command(vec![0xff].into()));

    let mut batch = Batch::default();
    batch.put(keys::LOG, key, record::seal(&key, &entry.encode_to_vec()));
    db.write(batch).expect("written");
}

#[tokio::test]
async fn salvage_stops_before_a_command_that_cannot_be_applied() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("1");
    let lived = write_log_only_node(&data, commands()).await;
    break_command(&data, 3);
    let salvage_before = |before_index| {
        let poison = PoisonArgs {
            before_index,
            ..PoisonArgs::default()
        };
        salvage(&RocksStorage, &data, dir.path().join("copy"), &poison)
    };

    for (index, expected) in [
        (None, "recover --before-index 3`"),
        (Some(4), "recover --before-index 3`"),
        (Some(0), "cannot stop before entry 0"),
        (Some(5), "its log ends at 4"),
    ] {
        let error = salvage_before(index).map(drop).expect_err("no backup");
        assert!(error.to_string().contains(expected), "{error}");
    }

    let salvaged = salvage_before(Some(3)).expect("salvaged");
    let discarded = "log entries 3 to 4, with these commands: 1 configure, 1 unreadable.";
    assert!(
        salvaged.warnings.ends_with(discarded),
        "{}",
        salvaged.warnings
    );
    let header = salvaged.file.header();
    assert_eq!(last_applied_index(header), 2);
    assert_eq!(
        header.backup.as_ref().map(|backup| backup.state_hash),
        Some(replica::hash_records(encode_records(&lived[1].0)))
    );
}

#[tokio::test]
async fn a_rehearsal_warns_against_discarding_a_sound_entry() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("1");
    write_log_only_node(&data, commands()).await;

    let poison = PoisonArgs {
        before_index: Some(3),
        rehearse_at: Some(UtcTime::EPOCH),
        ..PoisonArgs::default()
    };
    let salvaged = salvage(&RocksStorage, &data, dir.path().join("copy"), &poison);
    let warnings = salvaged.expect("salvaged").warnings;
    assert!(warnings.contains("3 applies without a fault"), "{warnings}");
}

#[tokio::test]
async fn salvage_rebuilds_history_from_the_log() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("1");
    let lived = write_log_only_node(&data, commands()).await;
    let into = dir.path().join("whole");
    let whole = salvage(&RocksStorage, &data, into, &PoisonArgs::default()).expect("salvaged");
    let mut found = BTreeMap::new();
    let read = whole.file.read_records(|records| {
        if records.family() == log::Family::History {
            found.extend(records.records.into_iter().map(|r| (r.key, r.value)));
        }
        Ok(())
    });
    read.expect("it reads back");
    assert_eq!(found, history_of(&lived));
}

#[test]
fn a_restore_includes_the_files_of_held_email() {
    use meridian_core::model::conversation::{Attachment, MessageContent};
    use meridian_core::model::ignored::{HeldEmail, IgnoredEmail};
    use meridian_core::state::{Entity, EntityKey};
    use meridian_engine::convert::entity::{encode, encode_key};

    let file = MessageContent {
        attachment: Some(Attachment::default()),
        ..MessageContent::default()
    };
    let held = HeldEmail {
        files: vec![file],
        ..HeldEmail::default()
    };
    let email = IgnoredEmail {
        held: Some(held.into()),
        ..IgnoredEmail::default()
    };
    let key = encode_key(&EntityKey::IgnoredEmail("email-1".into()));
    let value = encode(&Entity::IgnoredEmail("email-1".into(), email));

    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("backup");
    write_backup_of(&path, log::Family::State, &(key, value));

    let backup = VerifiedBackup::open(&path).expect("a known state");
    let files = backup.list_sent_files(dir.path(), &BTreeSet::new());
    let lines = files.expect("the files").pop_lines(1).expect("a list");
    assert_eq!(SentFile::from_line(&lines[0]).chat.as_str(), "email-1");
}
