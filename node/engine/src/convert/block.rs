//! Converts blocks to and from the storage format, and to the public API.

use meridian_proto::livechat::v1 as api;
use meridian_proto::log::v1 as log;
use meridian_proto::time::to_timestamp;
use meridian_routing::ids::ChatId;
use meridian_routing::model::block::{BlockTarget, NewBlock, VisitorBlock};
use meridian_routing::state::Entity;

/// Converts a block for the API, without the digest of its address.
pub fn block_to_api(chat: &ChatId, block: &VisitorBlock) -> api::VisitorBlock {
    api::VisitorBlock {
        chat_id: chat.to_string(),
        queue_id: block.queue.to_string(),
        contact_id: block.target.visitor.clone(),
        covers_address: block.target.source != 0,
        reason: block.reason.clone(),
        by: block.by.clone(),
        ends_at: to_timestamp(block.until),
    }
}

pub(super) fn write_block(chat: &ChatId, block: &VisitorBlock) -> log::VisitorBlock {
    log::VisitorBlock {
        chat: chat.to_string(),
        queue: block.queue.to_string(),
        visitor: block.target.visitor.clone(),
        source: block.target.source,
        reason: block.reason.clone(),
        by: block.by.clone(),
        until: block.until,
    }
}

pub(super) fn read_block(stored: log::VisitorBlock) -> Entity {
    let block = VisitorBlock {
        target: BlockTarget {
            visitor: stored.visitor,
            source: stored.source,
        },
        queue: stored.queue.into(),
        reason: stored.reason,
        by: stored.by,
        until: stored.until,
    };
    Entity::Block(stored.chat.into(), block)
}

pub(super) fn write_new_block(new: &NewBlock) -> log::BlockVisitor {
    log::BlockVisitor {
        chat: new.chat.to_string(),
        queue: new.queue.to_string(),
        visitor: new.target.visitor.clone(),
        source: new.target.source,
        reason: new.reason.clone(),
        duration_ms: new.duration_ms,
        agent: new.agent.as_ref().map(|(agent, _)| agent.to_string()),
        epoch: new.agent.as_ref().map_or(0, |(_, epoch)| *epoch),
    }
}

pub(super) fn read_new_block(new: log::BlockVisitor) -> NewBlock {
    NewBlock {
        chat: new.chat.into(),
        queue: new.queue.into(),
        target: BlockTarget {
            visitor: new.visitor,
            source: new.source,
        },
        agent: new.agent.map(|agent| (agent.into(), new.epoch)),
        duration_ms: new.duration_ms,
        reason: new.reason,
    }
}
