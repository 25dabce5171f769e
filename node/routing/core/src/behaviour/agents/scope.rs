//! Keeps each session within the scope of its credential.
//!
//! # Problem
//! An offer shows a chat, and its owner can transfer it anywhere. A key for one queue would thus
//! reach every queue that its agent serves, and every chat that somebody passes to them by name.
//!
//! # Idea
//! The command that opens a session names its scope, and an agent never holds a chat outside it.
//! The scope is part of the agent's group, so routing treats such an agent like one who lacks a
//! skill: no step, hold or overflow waits for them. A sign-off ends the scope with the session.
//!
//! # Rejected alternatives
//! - Hiding offers in the stream. The customer would wait for an offer that nobody sees.
//! - Excluding the agent from each chat. They would still count as staff of its queue.

use crate::command::StampedCommand;
use crate::ids::*;
use crate::model::conflict::Conflict;
use crate::model::effect::Reject;
use crate::model::scope::SessionScope;
use crate::state::State;

impl State {
    /// Rejects an agent's action on a chat outside the scope of their session or their key. Some
    /// actions need no owner, such as taking a chat or resuming one from an earlier session.
    pub(in crate::behaviour) fn check_scope(&self, stamped: &StampedCommand) -> Result<(), Reject> {
        let Some(action) = stamped.command.find_chat_action() else {
            return Ok(());
        };
        let chat = self.chats.get(action.chat);
        let key = stamped.access.scope.as_ref();
        if chat.is_none_or(|c| self.is_in_scope(c, action.agent) && self.covers_chat(key, c)) {
            return Ok(());
        }

        // A client that was replaced must learn that, whatever the new session's scope is.
        self.check_client(action.agent, action.epoch)?;
        Err(Reject::Conflict(Conflict::OutsideScope {
            chat: action.chat.clone(),
        }))
    }

    /// Gives an agent's session a scope, and releases their offers and chats outside it.
    pub(super) fn set_scope(&mut self, id: &AgentId, scope: Option<&SessionScope>) {
        if self.agents[id].scope.as_ref() == scope {
            return;
        }

        let holds = self.record_hold_inputs();
        self.edit_agent(id, |a| a.scope = scope.cloned());
        self.regroup_agent(id);

        let detail = "the agent's key does not cover the queue";
        let held = self.held_chats(id);
        let outside = held.filter(|chat| !self.covers_chat(scope, chat));
        let outside = Vec::from_iter(outside.map(|chat| chat.id.clone()));
        for chat in &outside {
            self.withdraw_offer(chat, id, detail);
        }
        self.release_chats(id, outside, false, detail);
        self.place_parked_tickets(id);

        self.update_holds(&holds);
    }
}
