//! Replays what chats have lost: messages, a browser's access, and the links to a former address.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use meridian_core::command::Command;
use meridian_core::ids::ChatId;
use meridian_core::model::contact::{ContactChange, ContactDetails};
use meridian_core::model::conversation::{EntryList, EntryRow, MessageContent};
use meridian_core::model::redaction::Redaction;
use meridian_core::state::Chat;
use meridian_engine::convert::archive::{chat_of_key, digest_address, parse_chat_id};
use meridian_engine::convert::conversation::{decode_entry, encode_row, entry_key};
use meridian_engine::convert::journal::describe_chat;
use meridian_engine::convert::{CodecError, history};
use meridian_proto::log::v1 as log;
use meridian_raft::backup::visit_archive_file;
use meridian_storage::StorageError;
use meridian_storage::archive::unpack_block;
use meridian_storage::snapshot::SnapshotFile;

use super::Replay;

/// The records and entries of some chats, by their keys in the history.
pub(super) type ChatRows = BTreeMap<Vec<u8>, Vec<u8>>;

/// The changes to chats, for the summary.
#[derive(Default)]
struct ChatCounts {
    messages: usize,
    sign_outs: usize,
    addresses: usize,
}

/// Reads the backup's rows of the chats that `entries` name.
pub(super) fn read_rows(
    backup: &SnapshotFile,
    archive_folder: &Path,
    entries: &[log::JournalEntry],
) -> Result<ChatRows, StorageError> {
    let chats = entries.iter().flat_map(|entry| &entry.chats);
    let ids: BTreeSet<ChatId> = chats.map(|chat| chat.id.as_str().into()).collect();
    let mut rows = ChatRows::new();
    if ids.is_empty() {
        return Ok(rows);
    }

    let mut add_rows = |found: Vec<log::KeyValue>| {
        let named = found
            .into_iter()
            .filter(|row| chat_of_key(&row.key).is_some_and(|id| ids.contains(&id)));
        rows.extend(named.map(|row| (row.key, row.value)));
    };
    // A later file overrides an earlier one, and the history overrides both.
    for file in &backup.header().archive {
        visit_archive_file(archive_folder, file, |path, block| {
            let mut keys = block.keys.iter();
            if keys.any(|key| ids.contains(&parse_chat_id(&key.id))) {
                for bundle in unpack_block(path, block)? {
                    add_rows(bundle.records);
                }
            }
            Ok(())
        })?;
    }
    backup.read_records(|frame| {
        if frame.family() == log::Family::History {
            add_rows(frame.records);
        }
        Ok(())
    })?;
    Ok(rows)
}

/// Joins all that `entries` say about each chat.
fn join_chats(entries: &[log::JournalEntry]) -> impl Iterator<Item = log::JournalChat> {
    let mut joined: BTreeMap<String, log::JournalChat> = BTreeMap::new();
    for mut later in entries.iter().flat_map(|entry| entry.chats.clone()) {
        if let Some(earlier) = joined.remove(&later.id) {
            later.clears_topic |= earlier.clears_topic;
            later.clears_thread |= earlier.clears_thread;
            later.messages.extend(earlier.messages);
        }
        joined.insert(later.id.clone(), later);
    }
    joined.into_values()
}

/// Returns the parts of a message's content that `kept` lists.
fn strip_content(
    mut content: MessageContent,
    kept: &log::JournalMessage,
) -> Option<MessageContent> {
    if !kept.keeps_quote {
        content.quoted_text.clear();
    }
    if let Some(envelope) = &mut content.envelope {
        let is_kept = |address: &String| kept.addresses.contains(&digest_address(address));
        envelope.copies.retain(is_kept);
        for address in [&mut envelope.reply_to, &mut envelope.forwarded_from] {
            if !is_kept(address) {
                address.clear();
            }
        }
    }
    kept.keeps_text.then_some(content)
}

impl Replay<'_> {
    pub(super) fn replay_chats(
        &mut self,
        entries: &[log::JournalEntry],
        mut rows: ChatRows,
    ) -> Result<(), CodecError> {
        let mut counts = ChatCounts::default();
        for recorded in join_chats(entries) {
            self.replay_chat(&recorded, &mut rows, &mut counts)?;
        }

        // The store's list of erased chats removes the tickets, but does not know their revisions.
        for key in entries.iter().flat_map(|entry| &entry.erased_tickets) {
            self.result.history.insert(key.clone(), Vec::new());
        }

        let ids = entries.iter().flat_map(|entry| &entry.erased_emails);
        let emails = ids.filter(|id| self.erase_ignored_email(id)).count();

        for (count, what) in [
            (
                counts.messages,
                "messages that lose their text or an address",
            ),
            (
                counts.sign_outs,
                "chats that their browser cannot open any more",
            ),
            (
                counts.addresses,
                "chats that lose an address that was replaced",
            ),
            (emails, "erased lines of ignored email"),
        ] {
            if count > 0 {
                self.report(format!("{what}: {count}"));
            }
        }
        Ok(())
    }

    fn replay_chat(
        &mut self,
        recorded: &log::JournalChat,
        rows: &mut ChatRows,
        counts: &mut ChatCounts,
    ) -> Result<(), CodecError> {
        let id = ChatId::from(recorded.id.as_str());
        let is_in_state = self.state.chats().contains_key(&id);
        let mut chat = match (
            self.state.chats().get(&id),
            rows.get(&history::chat_key(&id)),
        ) {
            (Some(chat), _) => Chat::clone(chat),
            (None, Some(record)) => history::decode_chat(record)?,
            (None, None) => return Ok(()),
        };

        let messages = self.strip_messages(&id, recorded, rows)?;
        // A chat gets another contact when its visitor signs in, and the browser then loses it.
        let known = describe_chat(&chat);
        let signs_out = !known.signed_out && (recorded.signed_out || known.owner != recorded.owner);
        // The journal cannot tell the new address, and the old one may be a stranger's.
        let loses_address = !known.address.is_empty() && known.address != recorded.address;
        let loses_content = messages > 0 || recorded.clears_thread;

        counts.messages += messages;
        counts.sign_outs += usize::from(signs_out);
        counts.addresses += usize::from(loses_address);

        let mut redaction = Redaction {
            chat: id.clone(),
            queue: chat.queue.clone(),
            checksum: chat.conversation.checksum,
            clears_topic: recorded.clears_topic,
            clears_thread: recorded.clears_thread,
            ..Redaction::default()
        };
        let no_address = ContactChange {
            email: Some(String::new()),
            ..ContactChange::default()
        };

        if is_in_state {
            if loses_content {
                self.apply(Command::RedactChat(Box::new(redaction)));
            }
            if let Some(browser) = chat.visitor.filter(|_| signs_out) {
                self.apply(Command::RevokeBrowser { browser });
            }
            if loses_address {
                self.apply(Command::UpdateContact {
                    chat: id,
                    change: Box::new(no_address),
                    all_chats: false,
                });
            }
        } else if loses_content || signs_out || loses_address {
            chat.redact(&redaction);
            chat.visit.signed_out |= signs_out;
            if loses_address {
                let mut details = ContactDetails::clone(&chat.details);
                no_address.apply_to(&mut details, &mut chat.profile);
                chat.replace_details(details);
            }
            chat.index = self.state.meta().index;
            redaction.record = history::encode_chat(&chat).1;
            self.apply(Command::RedactChat(Box::new(redaction)));
        }
        Ok(())
    }

    /// Replaces the messages of a chat that have lost content. Returns their number.
    fn strip_messages(
        &mut self,
        id: &ChatId,
        recorded: &log::JournalChat,
        rows: &mut ChatRows,
    ) -> Result<usize, CodecError> {
        let mut changed = BTreeSet::new();
        for kept in &recorded.messages {
            let list = EntryList::from_internal(kept.internal);
            let Some(stored) = rows.get(&entry_key(id, list, kept.number)) else {
                continue;
            };

            let mut entry = decode_entry(stored)?;
            let before = entry.content.take();
            entry.content = before.clone().and_then(|all| strip_content(all, kept));
            if entry.content == before {
                continue;
            }
            if let (None, Some(file)) = (&entry.content, before.and_then(|all| all.attachment)) {
                self.result.removed_files.insert((id.clone(), file.id));
            }

            let chat = id.clone();
            let (key, value) = encode_row(&EntryRow { chat, list, entry });
            changed.insert(key.clone());
            rows.insert(key.clone(), value.clone());
            self.result.history.insert(key, value);
        }
        Ok(changed.len())
    }

    /// Erases a line of ignored email. Returns false if the backup lacks it.
    fn erase_ignored_email(&mut self, id: &str) -> bool {
        let Some(email) = self.state.ignored_emails().get(id) else {
            return false;
        };

        let held = email.held.iter().flat_map(|held| &held.files);
        let files = held.filter_map(|file| file.attachment.as_ref());
        let files = files.map(|file| (ChatId::from(id), file.id.clone()));
        self.result.removed_files.extend(files);

        let id = id.to_owned();
        self.apply(Command::SetIgnoredEmail { id, email: None })
    }
}
