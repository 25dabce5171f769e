//! Tracks an agent's offers and chats, and decides the next actions, without any I/O.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::{ChatPhase, Presence};
use tokio::time::Instant;

use super::repl::ReplChats;

/// The way that a session answers offers.
#[derive(Debug, PartialEq)]
pub enum OfferPolicy {
    /// The user answers every offer.
    Manual,
    /// Accepts every offer, ends the chat after this time, and finishes its wrap-up.
    Auto(Duration),
}

/// The state of an agent's session.
#[derive(Debug)]
pub struct AgentConsole {
    pub agent_id: String,
    policy: OfferPolicy,
    overtime: bool,
    /// Open offers, oldest first.
    offers: Vec<api::AcceptOffer>,
    /// The agent's chats and assists that are active or in wrap-up.
    chats: BTreeMap<String, api::Chat>,
    /// The time at which [`OfferPolicy::Auto`] ends each chat.
    end_times: BTreeMap<String, Instant>,
}

impl AgentConsole {
    /// Creates the state of a new session. With `overtime` the agent takes chats off shift too.
    pub fn new(agent_id: &str, policy: OfferPolicy, overtime: bool) -> Self {
        Self {
            agent_id: agent_id.to_owned(),
            policy,
            overtime,
            offers: Vec::new(),
            chats: BTreeMap::new(),
            end_times: BTreeMap::new(),
        }
    }

    /// Returns the chats that a typed command can refer to.
    pub fn open_chats(&self) -> ReplChats {
        let mut open = ReplChats::default();
        for (id, chat) in &self.chats {
            if chat.phase() == ChatPhase::Active {
                open.active.push(id.clone());
            }
            if chat.phase() == ChatPhase::WrapUp {
                open.wrap_up.push(id.clone());
            }
        }

        let offers = self.offers.iter();
        open.offered = offers.map(|o| (o.chat_id.clone(), o.assignment)).collect();
        open
    }

    /// Applies an event and returns the actions to send.
    pub(super) fn handle_event(&mut self, event: &Event, now: Instant) -> Vec<Action> {
        let mut actions = Vec::new();
        match event {
            Event::Welcome(welcome) => return self.handle_welcome(welcome, now),
            Event::Offer(offer) => actions.extend(self.track_offer(offer)),
            Event::OfferWithdrawn(offer) => self.forget_offer(&offer.chat_id),
            Event::Chat(chat) => actions.extend(self.track_chat(chat, now)),
            Event::Reply(_) | Event::State(_) | Event::Fenced(_) => {}
        }
        actions
    }

    /// Returns the time at which the next chat is due to end.
    pub(super) fn next_end(&self) -> Option<Instant> {
        self.end_times.values().min().copied()
    }

    /// Returns actions that end the chats that are due.
    pub(super) fn end_due_chats(&mut self, now: Instant) -> Vec<Action> {
        let due = self.end_times.extract_if(.., |_, at| *at <= now);
        due.map(|(chat_id, _)| Action::EndChat(api::EndChat { chat_id }))
            .collect()
    }

    fn handle_welcome(&mut self, welcome: &api::Welcome, now: Instant) -> Vec<Action> {
        self.offers.clear();
        self.chats.clear();

        let chats = welcome.chats.iter();
        let mut actions: Vec<_> = chats.filter_map(|c| self.track_chat(c, now)).collect();

        // A resumed session may already be available.
        let presence = welcome.state.as_ref().map(api::AgentState::presence);
        if presence != Some(Presence::Available) {
            let available = api::SetPresence {
                presence: Presence::Available.into(),
                overtime: self.overtime,
            };
            actions.insert(0, Action::SetPresence(available));
        }
        actions
    }

    fn track_offer(&mut self, offer: &api::Offer) -> Option<Action> {
        let chat = offer.chat.as_ref()?;
        let accept = api::AcceptOffer {
            chat_id: chat.chat_id.clone(),
            assignment: offer.assignment,
        };
        self.forget_offer(&chat.chat_id);
        self.offers.push(accept.clone());

        matches!(self.policy, OfferPolicy::Auto(_)).then_some(Action::AcceptOffer(accept))
    }

    fn forget_offer(&mut self, chat_id: &str) {
        self.offers.retain(|offer| offer.chat_id != chat_id);
    }

    fn track_chat(&mut self, chat: &api::Chat, now: Instant) -> Option<Action> {
        // A transferred chat may be offered to this agent again. `OfferWithdrawn` ends that offer.
        if chat.phase() != ChatPhase::Offered {
            self.forget_offer(&chat.chat_id);
        }

        let is_open = matches!(chat.phase(), ChatPhase::Active | ChatPhase::WrapUp);
        if !is_open || chat.agent_id != self.agent_id {
            self.chats.remove(&chat.chat_id);
            self.end_times.remove(&chat.chat_id);
            return None;
        }

        let chat_id = chat.chat_id.clone();
        self.chats.insert(chat_id.clone(), chat.clone());
        match self.policy {
            OfferPolicy::Manual => {}
            OfferPolicy::Auto(_) if chat.phase() == ChatPhase::WrapUp => {
                self.end_times.remove(&chat_id);
                return Some(Action::FinishWrapUp(api::FinishWrapUp { chat_id }));
            }
            OfferPolicy::Auto(talk) => {
                self.end_times.entry(chat_id).or_insert(now + talk);
            }
        }
        None
    }
}
