//! Encodes the archive plan, and the history keys that find and erase closed chats.

use meridian_proto::log::v1 as log;
use meridian_routing::ids::ChatId;
use meridian_routing::model::retention::{ArchivePlan, QueueRetention};
use meridian_routing::state::Chat;
use sha2::{Digest as _, Sha256};

/// Key prefix of tombstones, which mark erased chats.
pub const TOMBSTONE_PREFIX: u8 = b'x';
const VISITOR_DIGEST_BYTES: usize = 16;

/// Returns the stand-in for a visitor id in keys. RocksDB keeps some deleted keys in its metadata.
pub fn digest_visitor(visitor: &str) -> Vec<u8> {
    Sha256::digest(visitor)[..VISITOR_DIGEST_BYTES].to_vec()
}

/// Returns the key prefix of the rows that list a visitor's unpacked chats.
pub fn visitor_prefix(visitor: &str) -> Vec<u8> {
    [&b"u"[..], &digest_visitor(visitor)].concat()
}

/// Returns the key that lists a closed chat under its visitor, unless the visitor is anonymous.
pub fn visitor_chat_key(chat: &Chat) -> Option<Vec<u8>> {
    let id = chat.id.as_str().as_bytes();
    (!chat.visitor.is_empty()).then(|| [&visitor_prefix(&chat.visitor), id].concat())
}

/// Returns the key prefix of both lists of a chat's entries.
pub fn entries_prefix(chat: &ChatId) -> Vec<u8> {
    [b"m", chat.as_str().as_bytes(), &[0]].concat()
}

/// Returns the keys that find a packed chat.
pub fn bundle_key(chat: &Chat) -> log::BundleKey {
    log::BundleKey {
        id: chat.id.as_str().into(),
        owner: match chat.visitor.as_str() {
            "" => Vec::new(),
            visitor => digest_visitor(visitor),
        },
    }
}

/// Returns the key of a chat's tombstone. The value is the erasure's log index, big-endian.
pub fn tombstone_key(chat: &ChatId) -> Vec<u8> {
    [&[TOMBSTONE_PREFIX], chat.as_str().as_bytes()].concat()
}

/// Converts a part of a key to a chat id.
pub fn parse_chat_id(bytes: &[u8]) -> ChatId {
    String::from_utf8_lossy(bytes).as_ref().into()
}

/// Returns the chat whose record, entry or visitor row has this history key.
pub fn chat_of_key(key: &[u8]) -> Option<ChatId> {
    let id = match key.split_first()? {
        (b'c', id) => id,
        (b'm', rest) => rest.split(|byte| *byte == 0).next()?,
        (b'u', rest) => rest.get(VISITOR_DIGEST_BYTES..)?,
        _ => return None,
    };
    Some(parse_chat_id(id))
}

pub(super) fn write_plan(plan: &ArchivePlan) -> Option<log::ArchivePlan> {
    let queues = plan
        .queues
        .iter()
        .map(|(id, &QueueRetention { days, first_day })| {
            (id.to_string(), log::QueueRetention { days, first_day })
        });
    (*plan != ArchivePlan::default()).then(|| log::ArchivePlan {
        index: plan.index,
        pack_before: plan.pack_before,
        expiry_day: plan.expiry_day,
        queues: queues.collect(),
        log_days: plan.log_days.clone(),
        erased_chats: plan.erased_chats,
    })
}

pub(super) fn read_plan(plan: log::ArchivePlan) -> ArchivePlan {
    let queues = plan
        .queues
        .into_iter()
        .map(|(id, log::QueueRetention { days, first_day })| {
            (id.into(), QueueRetention { days, first_day })
        });
    ArchivePlan {
        index: plan.index,
        pack_before: plan.pack_before,
        expiry_day: plan.expiry_day,
        queues: queues.collect(),
        log_days: plan.log_days,
        erased_chats: plan.erased_chats,
    }
}
