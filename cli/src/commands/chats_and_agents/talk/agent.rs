//! The session of an agent who takes one chat.

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::server_message::Event;
use tokio::sync::watch;

use crate::commands::Context;
use crate::commands::chats_and_agents::agent_session::AgentSessionStream;
use crate::error::CliError;

/// Time that the agent keeps the chat after a disconnect, in ms.
const GRACE_MS: u32 = 60_000;

/// The state of the session. It decides the next actions, without any I/O.
#[derive(Debug, Default)]
pub(super) struct TalkAgentState {
    pub agent_id: String,
    pub epoch: u64,
    /// The chat or assist, while the agent has it.
    pub chat: Option<api::Chat>,
    /// The conversation's chat id. `None` until a chat is accepted, if any chat will do.
    wanted: Option<String>,
    accepted: bool,
    /// Suitable offers. The first has been answered.
    offers: Vec<api::AcceptOffer>,
    overtime: bool,
}

impl TalkAgentState {
    /// Applies an event and returns the action to send.
    fn handle_event(&mut self, event: Event) -> Option<Action> {
        let answered = self.offers.first().cloned();
        match event {
            Event::Welcome(welcome) => {
                (self.epoch, self.chat) = (welcome.epoch, None);
                self.offers.clear();
                welcome
                    .chats
                    .into_iter()
                    .for_each(|chat| self.track_chat(chat));
                return Some(self.choose_presence());
            }
            Event::Chat(chat) => {
                let before = self.accepted;
                self.offers.retain(|offer| offer.chat_id != chat.chat_id);
                self.track_chat(chat);
                if self.accepted != before {
                    return Some(self.choose_presence());
                }
            }
            Event::Offer(api::Offer {
                chat: Some(chat),
                assignment,
                ..
            }) if !self.accepted => {
                let (is_wanted, chat_id) = (self.is_wanted(&chat), chat.chat_id);
                if !is_wanted {
                    let reason = "waiting for another chat".to_owned();
                    return Some(Action::DeclineOffer(api::DeclineOffer {
                        chat_id,
                        assignment,
                        reason,
                    }));
                }
                self.offers.push(api::AcceptOffer {
                    chat_id,
                    assignment,
                });
            }
            Event::OfferWithdrawn(gone) => {
                self.offers.retain(|offer| offer.chat_id != gone.chat_id)
            }
            _ => {}
        }
        let next = self.offers.first().cloned();
        (!self.accepted && next != answered).then_some(Action::AcceptOffer(next?))
    }

    fn is_wanted(&self, chat: &api::Chat) -> bool {
        let mut wanted = self.wanted.iter();
        wanted.all(|id| *id == chat.chat_id || *id == chat.assist_of)
    }

    fn track_chat(&mut self, chat: api::Chat) {
        let is_open = matches!(
            chat.phase(),
            api::ChatPhase::Active | api::ChatPhase::WrapUp
        );
        if is_open && chat.agent_id == self.agent_id && self.is_wanted(&chat) {
            self.wanted = Some(match chat.assist_of.as_str() {
                "" => chat.chat_id.clone(),
                original => original.to_owned(),
            });
            (self.accepted, self.chat) = (true, Some(chat));
        } else {
            self.chat.take_if(|own| own.chat_id == chat.chat_id);
        }
    }

    /// Drains once the agent has a chat, which returns all other offers to their queues.
    fn choose_presence(&self) -> Action {
        let presence = match self.accepted {
            true => api::Presence::Draining,
            false => api::Presence::Available,
        };
        Action::SetPresence(api::SetPresence {
            presence: presence.into(),
            overtime: self.overtime,
        })
    }
}

/// Waits until the agent has accepted a chat, and returns the id of its conversation.
pub(super) async fn wait_for_chat(state: &mut watch::Receiver<TalkAgentState>) -> String {
    let state = state.wait_for(|state| state.accepted).await;
    state
        .ok()
        .and_then(|state| state.wanted.clone())
        .unwrap_or_default()
}

/// A session that publishes its state.
pub(super) struct TalkSession<'a> {
    context: &'a Context,
    stream: AgentSessionStream<'a>,
    state: watch::Sender<TalkAgentState>,
}

impl<'a> TalkSession<'a> {
    /// Opens a session that takes the `wanted` chat, or any chat.
    pub async fn sign_on(
        context: &'a Context,
        agent: &str,
        wanted: Option<String>,
        overtime: bool,
    ) -> Result<(Self, watch::Receiver<TalkAgentState>), CliError> {
        let stream = AgentSessionStream::sign_on(context, agent, GRACE_MS).await?;
        let agent_id = agent.to_owned();
        let (state, changes) = watch::channel(TalkAgentState {
            agent_id,
            wanted,
            overtime,
            ..Default::default()
        });
        Ok((
            Self {
                context,
                stream,
                state,
            },
            changes,
        ))
    }

    /// Handles events until the session fails for good.
    pub async fn keep_alive(&mut self) -> CliError {
        loop {
            let event = match self.stream.next_event().await {
                Ok(event) => event,
                Err(error) => return error,
            };
            let on_shift = match &event {
                Event::Welcome(welcome) => welcome.state.as_ref().map(|state| state.on_shift),
                _ => None,
            };
            let mut action = None;
            self.state
                .send_modify(|state| action = state.handle_event(event));
            if let Some(on_shift) = on_shift {
                self.report_waiting(on_shift);
            }
            if let Some(action) = action {
                self.stream.send_action(action).await;
            }
        }
    }

    fn report_waiting(&self, on_shift: bool) {
        let state = self.state.borrow();
        let note = match &state.wanted {
            _ if state.accepted => return,
            _ if !(on_shift || state.overtime) => {
                "off shift; add --overtime to get a chat now".to_owned()
            }
            Some(id) => format!("waiting for the offer; see `meridian chats explain {id}`"),
            None => "waiting for a chat".to_owned(),
        };
        self.context
            .output
            .print_note(&format!("signed on, {note}"));
    }

    /// Signs off, which returns open chats to their queues.
    pub async fn sign_off(self) {
        self.stream.sign_off().await;
        self.context.output.print_note("signed off");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_chat(id: &str, assist_of: &str, phase: api::ChatPhase) -> api::Chat {
        api::Chat {
            chat_id: id.into(),
            assist_of: assist_of.into(),
            phase: phase.into(),
            ..Default::default()
        }
    }

    fn build_offer(id: &str, assist_of: &str) -> Event {
        let chat = Some(build_chat(id, assist_of, api::ChatPhase::Offered));
        Event::Offer(api::Offer {
            chat,
            ..Default::default()
        })
    }

    #[test]
    fn accepts_one_offer_at_a_time_and_then_drains() {
        let mut state = TalkAgentState::default();
        let accept = |id: &str| {
            Some(Action::AcceptOffer(api::AcceptOffer {
                chat_id: id.into(),
                assignment: 0,
            }))
        };
        assert_eq!(state.handle_event(build_offer("a", "")), accept("a"));
        assert_eq!(state.handle_event(build_offer("b", "")), None);
        let withdrawn = api::OfferWithdrawn {
            chat_id: "a".into(),
            assignment: 0,
        };
        assert_eq!(
            state.handle_event(Event::OfferWithdrawn(withdrawn)),
            accept("b")
        );
        let action = state.handle_event(Event::Chat(build_chat("b", "", api::ChatPhase::Active)));
        assert!(
            matches!(action, Some(Action::SetPresence(p)) if p.presence() == api::Presence::Draining)
        );
        assert_eq!(state.handle_event(build_offer("c", "")), None);
        state.handle_event(Event::Chat(build_chat("b", "", api::ChatPhase::Waiting)));
        assert_eq!(state.chat, None);
    }

    #[test]
    fn takes_only_the_named_chat_or_its_assist() {
        let mut state = TalkAgentState {
            wanted: Some("b".into()),
            ..Default::default()
        };
        assert!(matches!(
            state.handle_event(build_offer("a", "")),
            Some(Action::DeclineOffer(_))
        ));
        assert!(matches!(
            state.handle_event(build_offer("x", "b")),
            Some(Action::AcceptOffer(_))
        ));
        state.handle_event(Event::Chat(build_chat("x", "b", api::ChatPhase::Active)));
        assert_eq!((state.accepted, state.wanted.as_deref()), (true, Some("b")));
    }
}
