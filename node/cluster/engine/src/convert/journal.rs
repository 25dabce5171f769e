//! Writes a row of the history for each command that takes something away.
//!
//! # Problem
//! A restore goes back to its backup, and would so undo every later removal of access or of a
//! message. The log cannot tell it of those, because the log is lost with the cluster.
//!
//! # Idea
//! The table of commands says which commands take something away. Each leaves a row, which nodes
//! copy to the backup store at once. The row has the *resulting* access of each object that the
//! command changed, and not the change. If Maria replaces Ana as a queue's only supervisor, the
//! removal alone would leave an empty list, which admits everybody.
//!
//! A row holds ids and digests, and no words of a customer, because it outlives an erasure.

use meridian_core::behaviour::apply::Outcome;
use meridian_core::command::{Command, ConfigChange, Ending};
use meridian_core::model::conversation::{ConversationEntry, EntryList};
use meridian_core::model::retention::{ArchivePlan, BACKUP_DAYS, WAIT_DAYS, day_of};
use meridian_core::model::roster::{RosterEntry, RosterKind};
use meridian_core::model::{Agent, Queue, Team, Widget, Workspace};
use meridian_core::state::{Chat, Entity, EntityKey, State};
use meridian_proto::log::v1 as log;
use meridian_time::UtcTime;
use prost::Message as _;

use super::archive::{digest_address, digest_visitor, erased_ticket_key};
use super::command::{read_change, write_change};
use super::model::decode_stored;
use super::{CodecError, entity, history};

/// Key prefix of the journal's rows.
pub const JOURNAL_PREFIX: u8 = b'j';
/// The rows outlive the backups that need them, also after a jump of the time.
const JOURNAL_DAYS: i64 = BACKUP_DAYS + WAIT_DAYS;

/// Returns the key of the row of the command at a log index.
pub fn row_key(index: u64) -> Vec<u8> {
    [&[JOURNAL_PREFIX][..], &index.to_be_bytes()].concat()
}

/// Decodes a row's value.
///
/// # Errors
/// The bytes are not an entry that this build knows.
pub fn decode_entry(bytes: &[u8]) -> Result<log::JournalEntry, CodecError> {
    decode_stored(bytes, "journal entry")
}

/// Decodes a file of the journal.
///
/// # Errors
/// The bytes are not a file that this build knows.
pub fn decode_file(bytes: &[u8]) -> Result<log::JournalFile, CodecError> {
    decode_stored(bytes, "journal file")
}

/// Decodes the changes of the configuration in an entry.
///
/// # Errors
/// A change is not one that this build knows.
pub fn read_changes(entry: &log::JournalEntry) -> Result<Vec<ConfigChange>, CodecError> {
    entry.changes.iter().cloned().map(read_change).collect()
}

/// Returns true if an archive run deletes the row that has this value.
pub fn is_row_expired(value: &[u8], plan: &ArchivePlan) -> bool {
    let day = decode_entry(value).map(|entry| day_of(UtcTime::from_millis(entry.at)));
    day.is_ok_and(|day| day < plan.expiry_day - JOURNAL_DAYS)
}

/// Encodes the row of a command that `state` has just applied, if it took something away.
///
/// The row may have only its index and time. It then tells the nodes to store the journal's lists
/// of credentials and blocks again.
pub fn encode_row(
    command: &Command,
    outcome: &Outcome,
    state: &State,
) -> Option<(Vec<u8>, Vec<u8>)> {
    let ending = command.find_ending().filter(|_| outcome.result.is_ok())?;
    let mut entry = log::JournalEntry {
        index: state.meta().index,
        at: state.meta().now.as_millis(),
        ..Default::default()
    };

    match ending {
        Ending::Access => {
            let versioned = outcome.version.iter().flat_map(|version| &version.changes);
            let changes = versioned.filter_map(|change| read_access(state, &change.undo));
            entry.changes = changes.map(|change| write_change(&change)).collect();

            let keys = outcome.dirty.iter();
            let people = keys.filter_map(|key| read_person(state, key));
            entry.people = people.map(|person| entity::encode(&person)).collect();

            let tickets = outcome.erased_tickets.iter();
            entry.erased_tickets = tickets.map(erased_ticket_key).collect();
        }
        Ending::ChatAccess => entry.chats = describe_changed_chats(outcome, state),
        Ending::Message { row, clears_topic } => {
            entry.chats = describe_changed_chats(outcome, state);
            entry.chats.retain(|chat| chat.id == row.chat.as_str());

            let is_first = row.list == EntryList::Public && row.entry.number == 1;
            for chat in &mut entry.chats {
                chat.messages = vec![describe_message(&row.entry, row.list)];
                chat.clears_topic = clears_topic || is_first;
                // The subject of an email goes with the topic.
                chat.clears_thread = chat.clears_topic;
            }
        }
        Ending::Redaction(redaction) => {
            entry.chats = describe_changed_chats(outcome, state);
            entry
                .chats
                .retain(|chat| chat.id == redaction.chat.as_str());

            for chat in &mut entry.chats {
                let entries = redaction.entries.iter();
                let messages = entries.map(|entry| describe_message(entry, EntryList::Public));
                chat.messages = messages.collect();
                chat.clears_topic = redaction.clears_topic;
                chat.clears_thread = redaction.clears_thread;
            }
        }
        Ending::IgnoredEmail(id) => entry.erased_emails = vec![id.to_owned()],
    }
    Some((row_key(entry.index), entry.encode_to_vec()))
}

/// Returns the access that the object of an undo entry now grants, or `None` if it grants none.
#[deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]
fn read_access(state: &State, undo: &ConfigChange) -> Option<ConfigChange> {
    use ConfigChange::*;

    match undo {
        PutWorkspace(_) => Some(PutWorkspace(strip_workspace(state.workspace()))),
        PutQueue(Queue { id, .. }) | RemoveQueue(id) => {
            // The last supervisors of a removed queue may still read its past.
            let queue = state.queues().get(id).or(state.removed_queues().get(id))?;
            Some(PutQueue(Queue {
                id: id.clone(),
                supervisors: queue.supervisors.clone(),
                ..Queue::default()
            }))
        }
        PutAgent(Agent { id, .. }) | RemoveAgent(id) => Some(match state.agents().get(id) {
            Some(agent) => PutAgent(Agent {
                id: id.clone(),
                queues: agent.config.queues.clone(),
                team: agent.config.team.clone(),
                ..Agent::default()
            }),
            None => RemoveAgent(id.clone()),
        }),
        PutRoster(RosterEntry::Team(team)) => Some(read_team_access(state, &team.id)),
        RemoveRoster(key) if key.kind == RosterKind::Team => Some(read_team_access(state, &key.id)),
        PutRoster(_) | RemoveRoster(_) | PutRegion(_) | RemoveRegion(_) | PutSchedule(_)
        | ExtendSchedule(_) | RemoveSchedule(_) | LearnLanguage(_) | IfVersion(_)
        | EndRetentionWait(_) => None,
    }
}

fn read_team_access(state: &State, id: &str) -> ConfigChange {
    let team = state.roster().teams().get(id);
    ConfigChange::PutRoster(RosterEntry::Team(Box::new(Team {
        id: id.to_owned(),
        queues: team.map(|team| team.queues.clone()).unwrap_or_default(),
        ..Team::default()
    })))
}

/// Keeps the ways in from outside, and the services that get the content of chats.
fn strip_workspace(workspace: &Workspace) -> Workspace {
    let widgets = workspace.widgets.iter().map(|widget| Widget {
        id: widget.id.clone(),
        origins: widget.origins.clone(),
        queues: widget.queues.clone(),
        public_keys: widget.public_keys.clone(),
        require_token: widget.require_token,
        namespace: widget.namespace.clone(),
        ..Widget::default()
    });

    Workspace {
        widgets: widgets.collect(),
        channels: workspace.channels.clone(),
        hooks: workspace.hooks.clone(),
        lookups: workspace.lookups.clone(),
        bots: workspace.bots.clone(),
        translators: workspace.translators.clone(),
        embeddings_url: workspace.embeddings_url.clone(),
        embeddings_model: workspace.embeddings_model.clone(),
        embeddings_api_key_secret: workspace.embeddings_api_key_secret.clone(),
        embeddings_queues: workspace.embeddings_queues.clone(),
        ..Workspace::default()
    }
}

/// Returns the account or the revocations under a key, without what every restore ends.
fn read_person(state: &State, key: &EntityKey) -> Option<Entity> {
    match key {
        EntityKey::Account(name) => {
            let mut account = state.accounts().get(name).cloned().unwrap_or_default();
            account.end_credentials();
            Some(Entity::Account(name.clone(), account))
        }
        EntityKey::RevokedSessions(_) => state.entity(key),
        _ => None,
    }
}

fn describe_changed_chats(outcome: &Outcome, state: &State) -> Vec<log::JournalChat> {
    let in_state = outcome.dirty.iter().filter_map(|key| match key {
        EntityKey::Chat(id) => state.chats().get(id).map(|chat| describe_chat(chat)),
        _ => None,
    });
    let rewritten = outcome.rewritten.iter();
    let evicted = rewritten.filter_map(|record| history::decode_chat(record).ok());

    in_state
        .chain(evicted.map(|chat| describe_chat(&chat)))
        .collect()
}

/// Describes the ways into a chat.
pub fn describe_chat(chat: &Chat) -> log::JournalChat {
    let owner = chat.visitor.as_ref().map(digest_visitor);
    let address = Some(&*chat.details.email).filter(|address| !address.is_empty());

    log::JournalChat {
        id: chat.id.to_string(),
        owner: owner.unwrap_or_default(),
        address: address.map(digest_address).unwrap_or_default(),
        signed_out: chat.visit.signed_out,
        ..Default::default()
    }
}

fn describe_message(entry: &ConversationEntry, list: EntryList) -> log::JournalMessage {
    let content = entry.content.as_ref();
    let envelope = content.and_then(|content| content.envelope.as_deref());
    let addresses = envelope.into_iter().flat_map(|kept| kept.addresses());

    log::JournalMessage {
        number: entry.number,
        internal: list == EntryList::Internal,
        keeps_text: content.is_some(),
        keeps_quote: content.is_some_and(|content| !content.quoted_text.is_empty()),
        addresses: addresses.map(|address| digest_address(address)).collect(),
    }
}
