//! Encodes the archive plan, and the history keys that find and erase closed chats.

use meridian_core::ids::{ChatId, ContactId};
use meridian_core::model::retention::{ArchivePlan, QueueRetention, Shortening};
use meridian_core::model::ticket::ErasedTicket;
use meridian_core::state::Chat;
use meridian_identity::address::normalize_address;
use meridian_proto::log::v1 as log;
pub use meridian_storage::keys::OWNER_PREFIX;
use sha2::{Digest as _, Sha256};

use super::stored::*;

/// Key prefix of tombstones, which mark erased chats.
pub const TOMBSTONE_PREFIX: u8 = b'x';
/// Key prefix of the rows that mark redacted chats. Their older archive copies must be deleted.
pub const REDACTED_PREFIX: u8 = b'r';
/// Key prefix of the rows that keep the revisions of erased tickets.
pub const ERASED_TICKET_PREFIX: u8 = b't';
/// Key prefix of the entries of all chats.
pub const ENTRY_PREFIX: u8 = b'm';
const VISITOR_DIGEST_BYTES: usize = 16;

/// Returns the stand-in for a visitor id in keys. RocksDB keeps some deleted keys in its metadata.
pub fn digest_visitor(visitor: &ContactId) -> Vec<u8> {
    Sha256::digest(visitor.as_str())[..VISITOR_DIGEST_BYTES].to_vec()
}

/// Returns the stand-in for an email address in keys. It ignores letter case.
pub fn digest_address(address: &str) -> Vec<u8> {
    // No text contains this byte, so no contact id has the same digest.
    let digest = Sha256::new_with_prefix([0xff]).chain_update(normalize_address(address));
    digest.finalize()[..VISITOR_DIGEST_BYTES].to_vec()
}

/// Returns the stand-in for a chat's `NAMESPACE:REFERENCE` in keys.
pub fn digest_reference(reference: &str) -> Vec<u8> {
    // No text contains this byte either, so no contact id or address has the same digest.
    let digest = Sha256::new_with_prefix([0xfe]).chain_update(reference);
    digest.finalize()[..VISITOR_DIGEST_BYTES].to_vec()
}

/// Returns the key prefix of the rows that list the unpacked chats of a contact or address.
pub fn owner_prefix(digest: &[u8]) -> Vec<u8> {
    [&[OWNER_PREFIX], digest].concat()
}

/// Returns the keys that list a closed chat under its contact, its addresses and its reference.
pub fn owner_keys(chat: &Chat) -> impl Iterator<Item = Vec<u8>> + use<> {
    let log::BundleKey {
        id,
        owner,
        alias,
        other_aliases,
    } = bundle_key(chat);
    let digests = [owner, alias].into_iter().chain(other_aliases);
    let digests = digests.filter(|key| !key.is_empty());
    digests.map(move |digest| [&owner_prefix(&digest)[..], &id].concat())
}

/// Returns the key prefix of both lists of a chat's entries.
pub fn entries_prefix(chat: &ChatId) -> Vec<u8> {
    [&[ENTRY_PREFIX], chat.as_str().as_bytes(), &[0]].concat()
}

/// Returns the keys that find a packed chat.
pub fn bundle_key(chat: &Chat) -> log::BundleKey {
    let others = chat.conversation.other_addresses.iter();
    log::BundleKey {
        id: chat.id.as_str().into(),
        owner: chat
            .visitor
            .as_ref()
            .map(digest_visitor)
            .unwrap_or_default(),
        alias: match chat.details.email.as_str() {
            "" => Vec::new(),
            address => digest_address(address),
        },
        other_aliases: others
            .map(|address| digest_address(address))
            .chain(chat.visit.reference.as_deref().map(digest_reference))
            .collect(),
    }
}

/// Returns the key of a chat's tombstone. The value is the erasure's log index, big-endian.
pub fn tombstone_key(chat: &ChatId) -> Vec<u8> {
    [&[TOMBSTONE_PREFIX], chat.as_str().as_bytes()].concat()
}

/// Returns the key of the row that marks a chat as redacted. The value is empty.
pub fn redacted_key(chat: &ChatId) -> Vec<u8> {
    [&[REDACTED_PREFIX], chat.as_str().as_bytes()].concat()
}

/// Returns the key prefix of the rows of one erased ticket, given the hash of its reference.
pub fn erased_ticket_prefix(reference_hash: &[u8]) -> Vec<u8> {
    [&[ERASED_TICKET_PREFIX], reference_hash].concat()
}

/// Returns the key of an erased ticket's row. The value is empty. Each revision has a row of its
/// own, so the chats of a ticket may be erased in any order.
pub fn erased_ticket_key(ticket: &ErasedTicket) -> Vec<u8> {
    let prefix = erased_ticket_prefix(&ticket.reference_hash);
    [&prefix[..], &ticket.revision.to_be_bytes()].concat()
}

/// Returns the erased ticket whose row has this history key.
pub fn parse_erased_ticket(key: &[u8]) -> Option<ErasedTicket> {
    let (hash, revision) = key
        .strip_prefix(&[ERASED_TICKET_PREFIX])?
        .split_last_chunk()?;
    Some(ErasedTicket {
        reference_hash: hash.try_into().ok()?,
        revision: u64::from_be_bytes(*revision),
    })
}

/// Converts a part of a key to a chat id.
pub fn parse_chat_id(bytes: &[u8]) -> ChatId {
    String::from_utf8_lossy(bytes).as_ref().into()
}

/// Returns the chat whose record, entry or visitor row has this history key.
pub fn chat_of_key(key: &[u8]) -> Option<ChatId> {
    let id = match key.split_first()? {
        (b'c', id) => id,
        (&ENTRY_PREFIX, rest) => rest.split(|byte| *byte == 0).next()?,
        (&OWNER_PREFIX, rest) => rest.get(VISITOR_DIGEST_BYTES..)?,
        _ => return None,
    };
    Some(parse_chat_id(id))
}

convert_record! { ErasedTicket as log::ErasedTicket { reference_hash, revision } }
convert_record! { QueueRetention as log::QueueRetention { days, first_day, removal_day } }
convert_record! { Shortening as log::Shortening { former_days, days, starts_on } }

convert_record! {
    ArchivePlan as log::ArchivePlan {
        index,
        pack_before,
        expiry_day,
        queues,
        log_days,
        erased_chats,
        last_event,
        last_audit_record,
        first_event_day,
        shortenings,
    }
}
