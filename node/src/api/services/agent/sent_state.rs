//! Compares an agent's part of the state with the part that the client has received.

use std::collections::BTreeMap;

use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::{
    AgentState, Chat, ChatPhase, CloseReason, Offer, OfferWithdrawn, Welcome,
};
use meridian_proto::time::to_timestamp;
use meridian_routing::ids::{AgentId, ChatId, Epoch};
use meridian_routing::model::Phase;
use meridian_routing::state::State;

use crate::engine::convert::view;

/// The state last sent to the client.
#[derive(Default)]
pub(super) struct SentState {
    /// Has no log index, because a new index alone is not a change.
    state: Option<AgentState>,
    /// The assignment number of each open offer.
    offers: BTreeMap<ChatId, u64>,
    chats: BTreeMap<ChatId, Chat>,
}

impl SentState {
    pub(super) fn has_offers(&self) -> bool {
        !self.offers.is_empty()
    }

    /// Returns a session's first event, and records it as sent. Offers follow as updates.
    pub(super) fn build_welcome(
        &mut self,
        state: &State,
        agent: &AgentId,
        epoch: Epoch,
    ) -> Welcome {
        let current = state
            .agents()
            .get(agent)
            .map(|found| view::agent_state_to_api(state, found));
        self.state = current.clone().map(|current| AgentState {
            log_index: 0,
            ..current
        });
        self.chats = state
            .held_chats(agent)
            .filter(|chat| !matches!(chat.phase, Phase::Offered { .. }))
            .map(|chat| (chat.id.clone(), view::agent_chat_to_api(state, chat, agent)))
            .collect();

        Welcome {
            epoch,
            state: current,
            chats: self.chats.values().cloned().collect(),
        }
    }

    /// Returns the events that bring the client up to date, and records them as sent.
    pub(super) fn build_updates(
        &mut self,
        state: &State,
        agent: &AgentId,
        mut current: AgentState,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        current.log_index = 0;
        if self.state.as_ref() != Some(&current) {
            self.state = Some(current.clone());
            current.log_index = state.meta().index;
            events.push(Event::State(current));
        }

        let mut offers = BTreeMap::new();
        let mut chats = BTreeMap::new();
        let mut new_offers = Vec::new();
        for chat in state.held_chats(agent) {
            if let Phase::Offered { until, .. } = chat.phase {
                offers.insert(chat.id.clone(), chat.assignment);
                if self.offers.get(&chat.id) != Some(&chat.assignment) {
                    new_offers.push(Event::Offer(Offer {
                        chat: Some(view::agent_chat_to_api(state, chat, agent)),
                        assignment: chat.assignment,
                        expires_at: to_timestamp(until),
                    }));
                }
            } else {
                let now = view::agent_chat_to_api(state, chat, agent);
                if self.chats.get(&chat.id) != Some(&now) {
                    events.push(Event::Chat(now.clone()));
                }
                chats.insert(chat.id.clone(), now);
            }
        }

        for (id, &assignment) in &self.offers {
            if offers.get(id) == Some(&assignment) || chats.contains_key(id) {
                continue;
            }
            match describe_ended_offer(state, agent, id, assignment) {
                withdrawal @ Event::OfferWithdrawn(_) => events.insert(0, withdrawal),
                chat => events.push(chat),
            }
        }

        for (id, sent) in &self.chats {
            if !chats.contains_key(id) {
                events.push(Event::Chat(describe_released_chat(state, agent, id, sent)));
            }
        }

        self.offers = offers;
        self.chats = chats;
        // Offers come last, because a chat that the agent transferred may be offered back at once.
        events.extend(new_offers);
        events
    }
}

/// Returns a withdrawal, or the chat if the agent accepted and ended it between two updates.
fn describe_ended_offer(state: &State, agent: &AgentId, id: &ChatId, assignment: u64) -> Event {
    let accepted = state
        .chats()
        .get(id)
        .filter(|chat| chat.assignment == assignment && chat.answered_by.as_ref() == Some(agent));

    match accepted {
        Some(chat) => Event::Chat(view::agent_chat_to_api(state, chat, agent)),
        None => Event::OfferWithdrawn(OfferWithdrawn {
            chat_id: id.to_string(),
            assignment,
        }),
    }
}

/// Returns the last view of a chat that the agent no longer holds.
fn describe_released_chat(state: &State, agent: &AgentId, id: &ChatId, sent: &Chat) -> Chat {
    match state.chats().get(id) {
        Some(chat) => view::agent_chat_to_api(state, chat, agent),
        // An assist leaves the state as soon as it ends.
        None => Chat {
            phase: ChatPhase::Closed.into(),
            close_reason: CloseReason::Answered.into(),
            agent_id: String::new(),
            log_index: state.meta().index,
            ..sent.clone()
        },
    }
}
