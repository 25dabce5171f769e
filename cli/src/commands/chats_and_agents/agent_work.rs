//! `meridian agents work`: runs one agent session, to test routing manually.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::server_message::Event;
use serde_json::json;
use tokio::time::Instant;

use super::agent_repl::{self, ReplChats, ReplInput};
use super::agent_session::AgentSessionStream;
use crate::commands::{Context, stdin, stop_signal};
use crate::completers;
use crate::error::{CliError, code_name};
use crate::output::{DisplayClock, pluralize, printable};
use crate::render::{describe_for_agent, format_offer, summarize_agent, summarize_chat};
use crate::time::parse_duration;

/// Arguments of `meridian agents work`.
#[derive(Debug, Args)]
pub struct AgentWorkArgs {
    /// Agent to sign on as
    #[arg(long, value_name = "ID", add = completers::agent_ids())]
    agent: String,
    /// Accept each offer, talk, end the chat and finish its wrap-up
    #[arg(long)]
    auto: bool,
    /// Duration of each chat with --auto
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration)]
    #[arg(requires = "auto")]
    talk: Duration,
    /// Take chats off shift too
    #[arg(long)]
    overtime: bool,
    /// Time that the agent keeps their chats after a disconnect
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = parse_duration)]
    grace: Duration,
}

/// Tracks the session's state and decides the next actions, without any I/O.
#[derive(Debug, Default)]
struct AgentConsole {
    auto: bool,
    overtime: bool,
    talk: Duration,
    /// The time at which `--auto` ends each chat.
    end_times: BTreeMap<String, Instant>,
    /// The assignment number of each offered chat.
    offers: BTreeMap<String, u64>,
    /// The phase of each of the agent's chats.
    chats: BTreeMap<String, api::ChatPhase>,
}

impl AgentConsole {
    /// Returns the chats that a typed command can refer to.
    fn open_chats(&self) -> ReplChats {
        let of = |phase| {
            let chats = self.chats.iter().filter(move |(_, p)| **p == phase);
            chats.map(|(id, _)| id.clone()).collect()
        };
        ReplChats {
            offered: self.offers.clone().into_iter().collect(),
            active: of(api::ChatPhase::Active),
            wrap_up: of(api::ChatPhase::WrapUp),
        }
    }

    /// Updates the offers and chats from an event.
    fn track_event(&mut self, event: &Event) {
        match event {
            Event::Welcome(welcome) => {
                self.offers.clear();
                self.chats.clear();
                let chats = welcome.chats.iter();
                self.chats
                    .extend(chats.map(|c| (c.chat_id.clone(), c.phase())));
            }
            Event::Offer(offer) => {
                let chat = offer.chat.as_ref();
                let id = chat.map(|c| c.chat_id.clone()).unwrap_or_default();
                self.offers.insert(id, offer.assignment);
            }
            Event::OfferWithdrawn(o) => drop(self.offers.remove(&o.chat_id)),
            Event::Chat(chat) => {
                // A transferred chat may be offered to this agent again. `OfferWithdrawn` ends that
                // offer.
                if chat.phase() != api::ChatPhase::Offered {
                    self.offers.remove(&chat.chat_id);
                }
                match chat.phase() {
                    phase @ (api::ChatPhase::Active | api::ChatPhase::WrapUp) => {
                        self.chats.insert(chat.chat_id.clone(), phase);
                    }
                    _ => {
                        self.chats.remove(&chat.chat_id);
                    }
                }
            }
            Event::Reply(_) | Event::State(_) | Event::Fenced(_) => {}
        }
    }

    /// Applies an event and returns the actions to send.
    fn handle_event(&mut self, event: &Event, now: Instant) -> Vec<Action> {
        self.track_event(event);
        match event {
            Event::Welcome(welcome) => {
                let presence = welcome.state.as_ref().map_or(0, |s| s.presence);
                let mut actions = Vec::new();
                // A resumed session may already be available.
                if presence != api::Presence::Available as i32 {
                    let presence = api::Presence::Available as i32;
                    actions.push(Action::SetPresence(api::SetPresence {
                        presence,
                        overtime: self.overtime,
                    }));
                }
                let chats = welcome
                    .chats
                    .iter()
                    .filter_map(|c| self.advance_chat(c, now));
                actions.extend(chats.collect::<Vec<_>>());
                actions
            }
            Event::Offer(offer) if self.auto => {
                let chat_id = offer
                    .chat
                    .as_ref()
                    .map(|c| c.chat_id.clone())
                    .unwrap_or_default();
                let assignment = offer.assignment;
                vec![Action::AcceptOffer(api::AcceptOffer {
                    chat_id,
                    assignment,
                })]
            }
            Event::Chat(chat) => self.advance_chat(chat, now).into_iter().collect(),
            _ => Vec::new(),
        }
    }

    fn advance_chat(&mut self, chat: &api::Chat, now: Instant) -> Option<Action> {
        if !self.auto {
            return None;
        }
        let chat_id = chat.chat_id.clone();
        match chat.phase() {
            api::ChatPhase::Active => {
                self.end_times.entry(chat_id).or_insert(now + self.talk);
                None
            }
            api::ChatPhase::WrapUp => {
                self.end_times.remove(&chat_id);
                Some(Action::FinishWrapUp(api::FinishWrapUp { chat_id }))
            }
            _ => {
                self.end_times.remove(&chat_id);
                None
            }
        }
    }

    /// Returns the time at which the next chat is due to end.
    fn next_end(&self) -> Option<Instant> {
        self.end_times.values().min().copied()
    }

    /// Returns actions that end the chats that are due.
    fn end_due_chats(&mut self, now: Instant) -> Vec<Action> {
        let over = |(id, at): (&String, &Instant)| (*at <= now).then(|| id.clone());
        let over: Vec<_> = self.end_times.iter().filter_map(over).collect();
        over.into_iter()
            .map(|chat_id| {
                self.end_times.remove(&chat_id);
                Action::EndChat(api::EndChat { chat_id })
            })
            .collect()
    }
}

/// Runs the session until the agent signs off.
///
/// # Errors
/// Fails if the first attempt reaches no node, the agent is rejected, or another session takes
/// over.
pub async fn run(context: &Context, work: AgentWorkArgs) -> Result<(), CliError> {
    let grace_ms = u32::try_from(work.grace.as_millis()).unwrap_or(u32::MAX);
    let mut console = AgentConsole {
        auto: work.auto,
        overtime: work.overtime,
        talk: work.talk,
        ..AgentConsole::default()
    };
    let mut typed = stdin::spawn_line_reader(!work.auto);
    let mut session = AgentSessionStream::sign_on(context, &work.agent, grace_ms).await?;
    let mut stopped = std::pin::pin!(stop_signal());
    // Actions wait here while the session reconnects.
    let mut actions = Vec::new();
    loop {
        // If no chat is due, the timer branch is disabled and the instant is unused.
        let next_end = console.next_end();
        let wake = next_end.unwrap_or_else(Instant::now);
        tokio::select! {
            signal = &mut stopped => match session.is_connected() {
                true => break,
                // Signing off needs a stream, so the session expires with its grace period.
                false => return Err(signal),
            },
            // The session continues after stdin ends.
            Some(line) = typed.recv() => match agent_repl::parse_line(&line, &console.open_chats()) {
                ReplInput::Nothing => {}
                ReplInput::Send(action) => actions.push(*action),
                ReplInput::Print(text) => context.output.print_note(&text),
                ReplInput::SignOff => break,
            },
            () = tokio::time::sleep_until(wake), if next_end.is_some() => {
                actions.extend(console.end_due_chats(Instant::now()));
            }
            event = session.next_event() => {
                let event = event?;
                actions.extend(console.handle_event(&event, Instant::now()));
                print_server_event(context, event)?;
            }
        }
        if session.is_connected() {
            for action in actions.drain(..) {
                session.send_action(action).await;
            }
        }
    }
    session.sign_off().await;

    // The API has no event for this.
    let signed_off = json!({ "signedOff": {} });
    context
        .output
        .print_event(&signed_off, || prefix_time("signed off"))
}

fn print_server_event(context: &Context, event: Event) -> Result<(), CliError> {
    let Some(text) = describe_event(&event) else {
        return Ok(());
    };

    let message = api::ServerMessage { event: Some(event) };
    context.output.print_event(&message, || prefix_time(&text))
}

/// Describes an event in one line. Returns `None` for the reply to a successful action.
fn describe_event(event: &Event) -> Option<String> {
    Some(match event {
        Event::Welcome(welcome) => {
            let count = pluralize(welcome.chats.len(), "open chat");
            let mut text = format!("signed on, session {}, {count}", welcome.epoch);
            for chat in &welcome.chats {
                text += &format!("; {}, {}", summarize_chat(chat), describe_for_agent(chat));
            }
            text
        }
        Event::Reply(reply) if reply.code == 0 => return None,
        Event::Reply(reply) => {
            format!(
                "rejected ({}): {}",
                code_name(reply.code.into()),
                reply.message
            )
        }
        Event::Offer(offer) => format_offer(offer, &DisplayClock::system()),
        Event::OfferWithdrawn(offer) => format!("offer of {} withdrawn", offer.chat_id),
        // An automatically accepted chat had no offer, so print its details here.
        Event::Chat(chat) if chat.phase() == api::ChatPhase::Active => {
            format!("{}, {}", summarize_chat(chat), describe_for_agent(chat))
        }
        Event::Chat(chat) => summarize_chat(chat),
        Event::State(agent) if agent.presence() == api::Presence::NotResponding => {
            format!(
                "{}; type `available` to take chats again",
                summarize_agent(agent)
            )
        }
        Event::State(agent) => summarize_agent(agent),
        Event::Fenced(fenced) => format!("session {} took over", fenced.epoch),
    })
}

fn prefix_time(text: &str) -> String {
    let clock = DisplayClock::system();
    format!("{}  {}", clock.format_local(clock.now_ms), printable(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chat_in_phase(phase: api::ChatPhase) -> api::Chat {
        api::Chat {
            chat_id: "c".to_owned(),
            phase: phase as i32,
            ..Default::default()
        }
    }

    fn new_console(auto: bool) -> AgentConsole {
        AgentConsole {
            auto,
            talk: Duration::from_secs(5),
            ..AgentConsole::default()
        }
    }

    #[test]
    fn auto_mode_completes_a_chat() {
        let (mut console, now) = (new_console(true), Instant::now());
        let welcome = Event::Welcome(api::Welcome {
            epoch: 7,
            ..Default::default()
        });
        assert!(matches!(
            console.handle_event(&welcome, now)[..],
            [Action::SetPresence(_)]
        ));
        let offer = api::Offer {
            chat: Some(chat_in_phase(api::ChatPhase::Offered)),
            assignment: 3,
            ..Default::default()
        };
        assert_eq!(
            console.handle_event(&Event::Offer(offer), now),
            [Action::AcceptOffer(api::AcceptOffer {
                chat_id: "c".to_owned(),
                assignment: 3
            })]
        );
        assert!(
            console
                .handle_event(&Event::Chat(chat_in_phase(api::ChatPhase::Active)), now)
                .is_empty()
        );
        assert!(console.end_due_chats(now).is_empty());
        let later = console.next_end().unwrap();
        assert_eq!(later, now + Duration::from_secs(5));
        assert!(matches!(
            console.end_due_chats(later)[..],
            [Action::EndChat(_)]
        ));
        let actions =
            console.handle_event(&Event::Chat(chat_in_phase(api::ChatPhase::WrapUp)), later);
        assert!(matches!(actions[..], [Action::FinishWrapUp(_)]));
    }

    #[test]
    fn manual_mode_sends_nothing() {
        let (mut console, now) = (new_console(false), Instant::now());
        assert!(
            console
                .handle_event(&Event::Offer(api::Offer::default()), now)
                .is_empty()
        );
        assert!(
            console
                .handle_event(&Event::Chat(chat_in_phase(api::ChatPhase::Active)), now)
                .is_empty()
        );
        assert_eq!(console.next_end(), None);
    }

    #[test]
    fn a_chat_that_comes_back_can_be_accepted() {
        let mut console = new_console(false);
        console.track_event(&Event::Chat(chat_in_phase(api::ChatPhase::Active)));
        console.track_event(&Event::Offer(api::Offer {
            chat: Some(chat_in_phase(api::ChatPhase::Offered)),
            assignment: 2,
            ..Default::default()
        }));
        // The node also sends an update for the chat that the agent had.
        console.track_event(&Event::Chat(chat_in_phase(api::ChatPhase::Offered)));
        let ReplInput::Send(action) = agent_repl::parse_line("accept", &console.open_chats())
        else {
            panic!("the offer is forgotten");
        };
        let (chat_id, assignment) = ("c".to_owned(), 2);
        let accept = api::AcceptOffer {
            chat_id,
            assignment,
        };
        assert_eq!(*action, Action::AcceptOffer(accept));
        console.track_event(&Event::Chat(chat_in_phase(api::ChatPhase::Active)));
        assert!(console.open_chats().offered.is_empty());
    }

    #[test]
    fn resumed_session_keeps_presence_and_chats() {
        let (mut console, now) = (new_console(true), Instant::now());
        let presence = api::Presence::Available as i32;
        let welcome = Event::Welcome(api::Welcome {
            epoch: 7,
            state: Some(api::AgentState {
                presence,
                ..Default::default()
            }),
            chats: vec![chat_in_phase(api::ChatPhase::Active)],
        });
        assert!(console.handle_event(&welcome, now).is_empty());
        assert!(console.next_end().is_some());
    }
}
