//! Blocks visitors, and ends blocks.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::*;
use crate::model::Party;
use crate::model::block::{BLOCKS_MAX, NewBlock, VisitorBlock};
use crate::model::effect::{Answer, Reject};
use crate::model::validate::unknown_object;
use crate::state::index::{Deadline, move_deadline};
use crate::state::{EntityKey, State};

impl State {
    /// Returns the active blocks, by the chats that caused them.
    pub fn blocks(&self) -> &BTreeMap<ChatId, VisitorBlock> {
        &self.blocks
    }

    /// Checks that no block covers a contact who calls from a source.
    ///
    /// # Errors
    /// [`Reject::Blocked`].
    pub fn check_not_blocked(&self, visitor: &str, source: u64) -> Result<(), Reject> {
        let mut blocks = self.blocks.values();
        if blocks.any(|block| block.target.covers(visitor, source)) {
            return Err(Reject::Blocked);
        }
        Ok(())
    }

    /// Blocks a visitor, and closes the open chats that the block covers.
    pub(crate) fn block_visitor(&mut self, new: &NewBlock, actor: &str) -> Result<Answer, Reject> {
        if let Some((agent, epoch)) = &new.agent {
            self.check_may_block(agent, *epoch, &new.chat)?;
            self.check_may_replace_block(&new.chat, actor)?;
        }
        if self.blocks.len() >= BLOCKS_MAX && !self.blocks.contains_key(&new.chat) {
            return Err(Reject::Full {
                field: "blocks".into(),
                limit: BLOCKS_MAX as u64,
                retry_ms: 0,
            });
        }

        let block = VisitorBlock {
            target: new.target.clone(),
            queue: new.queue.clone(),
            reason: new.reason.clone(),
            by: actor.to_owned(),
            until: self.meta.now + Millis::from(new.duration_ms),
        };
        self.set_block(&new.chat, Some(block));

        let detail = format!("blocked by {actor}");
        for id in self.list_covered_chats(new) {
            self.close_at_once(&id, Party::Staff, &detail);
        }
        Ok(Answer::Done)
    }

    /// Ends a block early. The chats that it closed stay closed.
    pub(crate) fn unblock_visitor(&mut self, chat: &ChatId) -> Result<Answer, Reject> {
        if !self.blocks.contains_key(chat) {
            return Err(unknown_object("chat_id", "block", chat.as_str()));
        }

        self.set_block(chat, None);
        Ok(Answer::Done)
    }

    /// Stores or deletes the block of a chat.
    pub(crate) fn set_block(&mut self, chat: &ChatId, block: Option<VisitorBlock>) {
        let after = block.as_ref().map(|block| block.until);
        let old = match block {
            Some(block) => self.blocks.insert(chat.clone(), block),
            None => self.blocks.remove(chat),
        };

        let before = old.map(|block| block.until);
        move_deadline(&mut self.index.deadlines, before, after, || {
            Deadline::Block(chat.clone())
        });
        self.work.dirty.push(EntityKey::Block(chat.clone()));
    }

    /// Checks that an agent's current session owns a chat, or has owned it last.
    fn check_may_block(&self, agent: &AgentId, epoch: Epoch, id: &ChatId) -> Result<(), Reject> {
        self.check_session(agent, epoch)?;
        self.check_visitor_chat(id)?;

        let chat = &self.chats[id];
        if chat.agent() == Some(agent) || self.may_annotate(chat, agent) {
            return Ok(());
        }
        Err(Reject::Conflict(format!(
            "chat '{id}' is not with agent '{agent}'; ask a supervisor to block its visitor"
        )))
    }

    /// Rejects an agent's change to another person's block. The agent could then shorten or end it.
    fn check_may_replace_block(&self, id: &ChatId, actor: &str) -> Result<(), Reject> {
        if self.blocks.get(id).is_none_or(|block| block.by == actor) {
            return Ok(());
        }
        Err(Reject::Conflict(format!(
            "the visitor of chat '{id}' is already blocked; ask a supervisor to change the block"
        )))
    }

    fn list_covered_chats(&self, new: &NewBlock) -> BTreeSet<ChatId> {
        let of_contact = self.chats_of_contact(&new.target.visitor);
        let of_source = self.chats_of_source(new.target.source);

        of_contact
            .chain(of_source)
            .filter(|chat| new.target.covers(&chat.visitor, chat.visit.source))
            .filter(|chat| !chat.is_closed())
            .map(|chat| chat.id.clone())
            .collect()
    }
}
