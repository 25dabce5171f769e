//! Writes closed chats straight into the archive of a stopped node.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use meridian_core::command::{Command, ConfigChange, NewChat, StampedCommand};
use meridian_core::model::conversation::{EntryList, EntryRow, MessageBatch, Participant};
use meridian_core::model::retention::day_of;
use meridian_core::model::{Queue, WantedLanguage};
use meridian_core::state::{Chat, State};
use meridian_engine::RULES;
use meridian_engine::convert::{archive, conversation, history};
use meridian_engine::replica::RoutingStateMachine;
use meridian_proto::log::v1 as log;
use meridian_raft::state_machine::{ArchiveEditor, StateMachineStore};
use meridian_storage::archive::RecordBundle;
use meridian_storage::{Db, RocksStorage};
use meridian_time::{Millis, UtcTime};

use crate::cluster::QUEUE;

const MESSAGE_BYTES: usize = 60;
const DAY_CHATS: usize = 50_000;
const FIRST_DAY: i64 = 20_000;
const WRITER_THREADS: usize = 2;

/// Returns the visitor of the chat with this number.
pub fn visitor_id(number: usize) -> String {
    format!("customer-{number}")
}

/// Returns the email address of the chat with this number.
pub fn email_address(number: usize) -> String {
    format!("customer-{number}@example.com")
}

/// Adds `chats` closed chats to the node in `data`, each of another contact. Returns the bytes of
/// their files.
pub async fn fill_archive(data: &Path, chats: usize, messages: usize) -> anyhow::Result<u64> {
    let (machine, ..) = RoutingStateMachine::new(1, RULES, Arc::default(), None);
    let db = Db::open(&RocksStorage, data)?;
    let store = StateMachineStore::open(db.clone(), 1, data.join("snapshots"), Box::new(machine))?;
    let (editor, text) = (store.reader().edit_archive().await, generate_text());
    let write_share = |thread: usize| {
        let firsts = (0..chats)
            .step_by(DAY_CHATS)
            .skip(thread)
            .step_by(WRITER_THREADS);
        let files = firsts.map(|first| {
            write_day(
                &editor,
                &text,
                messages,
                first..chats.min(first + DAY_CHATS),
            )
        });
        files.sum::<anyhow::Result<u64>>()
    };
    let bytes = std::thread::scope(|scope| {
        let writers: Vec<_> = (0..WRITER_THREADS)
            .map(|thread| scope.spawn(move || write_share(thread)))
            .collect();
        writers
            .into_iter()
            .map(|writer| writer.join().ok().context("a writer panicked")?)
            .sum()
    });
    // An archive run ends with a compaction too.
    db.compact_tables()?;
    bytes
}

fn write_day(
    editor: &ArchiveEditor,
    text: &str,
    messages: usize,
    numbers: Range<usize>,
) -> anyhow::Result<u64> {
    let (mut chat, mut rows) = play_chat(FIRST_DAY + (numbers.start / DAY_CHATS) as i64, messages)?;
    let mut writer = editor.start_file()?;
    let mut at = 0;
    for number in numbers {
        chat.id = format!("{number:020x}{:016x}", scramble(number)).into();
        chat.visitor = Some(visitor_id(number).into());
        chat.details.name = format!("Customer {number}");
        chat.details.email = email_address(number);
        chat.details.email_verified = true;
        let (key, value) = history::encode_chat(&chat);
        let mut records = vec![log::KeyValue { key, value }];
        for row in &mut rows {
            at = (at + MESSAGE_BYTES) % (text.len() - MESSAGE_BYTES);
            row.chat = chat.id.clone();
            if let Some(content) = &mut row.entry.content {
                content.text = text[at..at + MESSAGE_BYTES].to_owned();
            }
            let (key, value) = conversation::encode_row(row);
            records.push(log::KeyValue { key, value });
        }
        writer.add_bundle(RecordBundle {
            key: archive::bundle_key(&chat),
            records,
        })?;
    }
    let file = log::ArchiveFile {
        queue: QUEUE.to_owned(),
        day: day_of(chat.closed.context("the chat is open")?),
        ..Default::default()
    };
    Ok(editor.add_file(writer, file)?.map_or(0, |file| file.bytes))
}

/// Runs one chat through the routing core. Returns its record and its entries.
fn play_chat(day: i64, messages: usize) -> anyhow::Result<(Chat, Vec<EntryRow>)> {
    let commands = [
        Command::Configure(vec![ConfigChange::PutQueue(Queue {
            id: QUEUE.into(),
            ..Queue::default()
        })]),
        Command::StartChat(NewChat {
            chat: "c".into(),
            queue: QUEUE.into(),
            languages: vec![WantedLanguage {
                language: "en".into(),
                weight: 1_000,
            }],
            ..NewChat::default()
        }),
        Command::SendMessages(MessageBatch {
            chat: "c".into(),
            by: Participant::VISITOR,
            list: EntryList::Public,
            sender: "page".to_owned(),
            first_sequence: 1,
            by_email: false,
            page_url: String::new(),
            messages: vec!["text".into(); messages],
            guessed_topic: None,
            last_seen: None,
        }),
        Command::LeaveChat { chat: "c".into() },
    ];
    let (mut state, mut rows) = (State::default(), Vec::new());
    for (index, command) in (1..).zip(commands) {
        let outcome = state.apply(&StampedCommand::new(
            index,
            UtcTime::from_period(day, Millis::DAY),
            "",
            command,
        ));
        outcome.result?;
        rows.extend(outcome.entries);
    }
    Ok((Chat::clone(&state.chats()[&"c".into()]), rows))
}

/// Returns random words of a small vocabulary, so that messages do not compress unusually well.
fn generate_text() -> String {
    let word = |position| format!("{:x} ", scramble(scramble(position) % 1_000) % 0xf_ffff);
    (0..100_000).map(word).collect()
}

fn scramble(number: usize) -> usize {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(number) as usize
}
