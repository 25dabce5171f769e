//! Encodes the history: closed chats, configuration versions, audit records and cluster origins.

use meridian_core::behaviour::apply::Outcome;
use meridian_core::command::version::{ConfigVersion, EditKind, UndoEntry};
use meridian_core::ids::ChatId;
use meridian_core::model::audit::AuditEntry;
use meridian_core::state::Chat;
use meridian_proto::log::v1 as log;
use meridian_time::UtcTime;
use prost::Message as _;

use super::access::read_exact_digest;
use super::command::{read_change, write_change};
use super::model::{decode_stored, require_field};
use super::series::{AUDIT_PREFIX, EVENT_PREFIX, Series};
use super::stored::{Stored as _, read_record};
use super::{CodecError, archive, channel, conversation, event, journal};

/// Encodes all history entries that a command produces.
pub fn encode_outcome(outcome: &Outcome) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    // Name every field, so that adding one is a compile error here.
    let Outcome {
        result: _,
        effects: _,
        dirty: _,
        history,
        entries,
        events,
        response: _,
        version,
        record,
        erased,
        erased_tickets,
        rewritten,
        redacted,
        received,
    } = outcome;
    // A row that does not decode would stop every archive run.
    let rewritten = rewritten.iter().filter_map(|bytes| decode_chat(bytes).ok());
    let rewritten = rewritten.filter(Chat::is_closed);
    let chats = history.iter().flat_map(|chat| encode_closed_chat(chat));
    let chats = chats.chain(rewritten.flat_map(|chat| encode_closed_chat(&chat)));
    let tombstones = erased
        .iter()
        .map(|(chat, index)| (archive::tombstone_key(chat), index.to_be_bytes().to_vec()));
    let marks = redacted
        .iter()
        .map(|chat| (archive::redacted_key(chat), Vec::new()));
    let revisions = erased_tickets
        .iter()
        .map(|ticket| (archive::erased_ticket_key(ticket), Vec::new()));
    let chats = chats.chain(tombstones).chain(marks).chain(revisions);
    let version = version.iter().flat_map(encode_version);
    let record = record.iter().map(encode_record);
    let entries = entries.iter().map(conversation::encode_row);
    let events = events.iter().map(event::encode_event);
    entries
        .chain(events)
        .chain(received.iter().map(channel::encode_digest))
        .chain(chats)
        .chain(version)
        .chain(record)
}

/// Encodes a closed chat's record, and the rows that list it under its contact and address.
fn encode_closed_chat(chat: &Chat) -> Vec<(Vec<u8>, Vec<u8>)> {
    let listings = archive::owner_keys(chat).map(|key| (key, Vec::new()));
    std::iter::once(encode_chat(chat)).chain(listings).collect()
}

/// Returns the storage key of a closed chat.
pub fn chat_key(chat: &ChatId) -> Vec<u8> {
    [&b"c"[..], chat.as_str().as_bytes()].concat()
}

/// Encodes a closed chat as a key and a value.
pub fn encode_chat(closed: &Chat) -> (Vec<u8>, Vec<u8>) {
    let stored: log::Chat = closed.to_stored();
    (chat_key(&closed.id), stored.encode_to_vec())
}

/// Decodes a closed chat.
///
/// # Errors
/// The bytes are not a chat supported by this version.
pub fn decode_chat(bytes: &[u8]) -> Result<Chat, CodecError> {
    let stored: log::Chat = decode_stored(bytes, "closed chat")?;
    read_record(stored)
}

/// Returns the storage key of a configuration version. Numbers are big-endian, so keys sort
/// numerically.
pub fn version_key(number: u64) -> Vec<u8> {
    [&b"v"[..], &number.to_be_bytes()].concat()
}

/// Returns the storage key of the change at `position` in a version.
pub fn change_key(number: u64, position: u32) -> Vec<u8> {
    [&b"w"[..], &number.to_be_bytes(), &position.to_be_bytes()].concat()
}

/// Encodes a version as a header and one entry per change, because there may be many changes.
pub fn encode_version(version: &ConfigVersion) -> Vec<(Vec<u8>, Vec<u8>)> {
    let head = log::Version {
        number: version.number,
        index: version.index,
        at: version.at.as_millis(),
        actor: version.actor.to_string(),
        changes: version.changes.len() as u32,
    };
    let mut entries = vec![(version_key(version.number), head.encode_to_vec())];
    for (position, entry) in version.changes.iter().enumerate() {
        let value = log::VersionChange {
            kind: entry.kind as u32,
            undo: Some(write_change(&entry.undo)),
        };
        let key = change_key(version.number, position as u32);
        entries.push((key, value.encode_to_vec()));
    }
    entries
}

/// Decodes a version header. Returns the version without its changes, and the number of changes.
///
/// # Errors
/// The bytes are not a version header.
pub fn decode_version(bytes: &[u8]) -> Result<(ConfigVersion, u32), CodecError> {
    let head: log::Version = decode_stored(bytes, "version")?;
    let version = ConfigVersion {
        number: head.number,
        index: head.index,
        at: UtcTime::from_millis(head.at),
        actor: head.actor.into(),
        changes: Vec::new(),
    };
    Ok((version, head.changes))
}

/// Decodes one change of a version.
///
/// # Errors
/// The bytes are not a change supported by this version.
pub fn decode_change(bytes: &[u8]) -> Result<UndoEntry, CodecError> {
    let decoded: log::VersionChange = decode_stored(bytes, "change")?;
    let how = EditKind::from_repr(decoded.kind as usize);
    Ok(UndoEntry {
        kind: require_field(how, "change.kind")?,
        undo: read_change(require_field(decoded.undo, "change.undo")?)?,
    })
}

/// Encodes an audit record as a key and a value.
pub fn encode_record(record: &AuditEntry) -> (Vec<u8>, Vec<u8>) {
    let value = log::AuditRecord {
        number: record.number,
        index: record.index,
        at: record.at.as_millis(),
        actor: record.actor.to_string(),
        action: record.what.clone(),
        digest: record.digest.to_vec(),
    };
    (Series::AuditLog.key(record.number), value.encode_to_vec())
}

/// Decodes an audit record without verifying its digest.
///
/// # Errors
/// The bytes are not an audit record.
pub fn decode_record(bytes: &[u8]) -> Result<AuditEntry, CodecError> {
    let read: log::AuditRecord = decode_stored(bytes, "record")?;
    Ok(AuditEntry {
        number: read.number,
        index: read.index,
        at: UtcTime::from_millis(read.at),
        actor: read.actor.into(),
        what: read.action,
        digest: read_exact_digest(&read.digest, "record.digest")?,
    })
}

/// Key prefix of cluster origins.
pub const CLUSTER_ORIGIN_PREFIX: u8 = b'f';

/// Returns the storage key of a cluster origin. Numbers start at 1.
pub fn cluster_origin_key(number: u64) -> Vec<u8> {
    [&[CLUSTER_ORIGIN_PREFIX][..], &number.to_be_bytes()].concat()
}

/// Encodes a cluster origin as a key and a value.
pub fn encode_cluster_origin(number: u64, origin: &log::ClusterOrigin) -> (Vec<u8>, Vec<u8>) {
    (cluster_origin_key(number), origin.encode_to_vec())
}

/// Decodes a cluster origin. Returns the protobuf message, because the routing core has no such
/// type.
///
/// # Errors
/// The bytes are not a cluster origin.
pub fn decode_cluster_origin(bytes: &[u8]) -> Result<log::ClusterOrigin, CodecError> {
    decode_stored(bytes, "founding")
}

/// Checks that this build knows all of a history record.
///
/// # Errors
/// The record has an unknown kind, field or value.
pub fn check_record(key: &[u8], value: &[u8]) -> Result<(), CodecError> {
    match key.first().copied() {
        Some(AUDIT_PREFIX) => decode_record(value).map(drop),
        Some(b'c') => decode_chat(value).map(drop),
        Some(b'm') => conversation::decode_entry(value).map(drop),
        Some(b'v') => decode_version(value).map(drop),
        Some(b'w') => decode_change(value).map(drop),
        Some(CLUSTER_ORIGIN_PREFIX) => decode_cluster_origin(value).map(drop),
        Some(EVENT_PREFIX) => event::decode_event(value).map(drop),
        Some(journal::JOURNAL_PREFIX) => journal::decode_entry(value).map(drop),
        // These values are not messages.
        Some(
            archive::OWNER_PREFIX
            | archive::TOMBSTONE_PREFIX
            | archive::REDACTED_PREFIX
            | archive::ERASED_TICKET_PREFIX
            | channel::DIGEST_PREFIX,
        ) => Ok(()),
        _ => Err(CodecError::Missing("the kind of the record")),
    }
}
