//! Decides an agent's next actions, without any I/O.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::{ChatPhase, Presence};
use tokio::time::Instant;

/// The state of a session that accepts every offer, ends each chat and finishes its wrap-up.
#[derive(Debug)]
pub struct AgentConsole {
    pub agent_id: String,
    /// The duration of each chat.
    talk: Duration,
    overtime: bool,
    /// The time at which each active chat ends.
    end_times: BTreeMap<String, Instant>,
}

impl AgentConsole {
    /// Creates the state of a new session. With `overtime` the agent takes chats off shift too.
    pub fn new(agent_id: &str, talk: Duration, overtime: bool) -> Self {
        Self {
            agent_id: agent_id.to_owned(),
            talk,
            overtime,
            end_times: BTreeMap::new(),
        }
    }

    /// Applies an event and returns the actions to send.
    pub(super) fn handle_event(&mut self, event: &Event, now: Instant) -> Vec<Action> {
        let mut actions = Vec::new();
        match event {
            Event::Welcome(welcome) => return self.handle_welcome(welcome, now),
            Event::Offer(offer) => actions.extend(accept_offer(offer)),
            Event::Chat(chat) => actions.extend(self.track_chat(chat, now)),
            Event::OfferWithdrawn(_) | Event::Reply(_) | Event::State(_) | Event::Fenced(_) => {}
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
        due.map(|(chat_id, _)| {
            Action::EndChat(api::EndChat {
                chat_id,
                last_seen_number: None,
            })
        })
        .collect()
    }

    fn handle_welcome(&mut self, welcome: &api::Welcome, now: Instant) -> Vec<Action> {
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

    fn track_chat(&mut self, chat: &api::Chat, now: Instant) -> Option<Action> {
        let chat_id = chat.chat_id.clone();
        let is_own = chat.agent_id == self.agent_id;
        if is_own && chat.phase() == ChatPhase::Active {
            self.end_times.entry(chat_id).or_insert(now + self.talk);
            return None;
        }

        self.end_times.remove(&chat_id);
        let needs_wrap_up = is_own && chat.phase() == ChatPhase::WrapUp;
        needs_wrap_up.then_some(Action::FinishWrapUp(api::FinishWrapUp { chat_id }))
    }
}

fn accept_offer(offer: &api::Offer) -> Option<Action> {
    Some(Action::AcceptOffer(api::AcceptOffer {
        chat_id: offer.chat.as_ref()?.chat_id.clone(),
        assignment: offer.assignment,
    }))
}
