//! `meridian agents work`: runs one agent session, to test routing manually.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::time::Duration;

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_message::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Streaming};

use super::agent_repl::{self, ReplChats, ReplInput};
use super::{Context, new_request_id, stop_signal, watch};
use crate::client::NodeResponse;
use crate::completers;
use crate::error::{CliError, ServerError};
use crate::output::{DisplayClock, pluralize};
use crate::time::parse_duration;
use crate::view::{AgentStateView, ChatView, OfferView};

/// Timeout for the reply to a sign-off.
const SIGN_OFF_TIMEOUT: Duration = Duration::from_secs(2);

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

/// A session event in the output.
#[derive(Serialize)]
#[serde(tag = "event", content = "detail", rename_all = "snake_case")]
enum SessionEventView {
    Welcome {
        session_epoch: u64,
        chats: Vec<ChatView>,
    },
    Offer(OfferView),
    OfferWithdrawn {
        chat_id: String,
        assignment: u64,
    },
    Chat(ChatView),
    Agent(AgentStateView),
    Rejected {
        code: &'static str,
        message: String,
        field: String,
    },
    Fenced {
        session_epoch: u64,
    },
    SignedOff,
}

/// Tracks the session's state and decides the next actions, without any I/O.
#[derive(Debug, Default)]
struct AgentConsole {
    auto: bool,
    overtime: bool,
    talk: Duration,
    epoch: u64,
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
                self.epoch = welcome.epoch;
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

type Outgoing = mpsc::Sender<api::AgentMessage>;

fn wrap_action(action: Action) -> api::AgentMessage {
    api::AgentMessage {
        request_id: new_request_id(),
        action: Some(action),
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
    let mut typed = spawn_stdin_reader(!work.auto);
    let mut answer = open_session(context, &work, grace_ms, console.epoch).await?;
    loop {
        let (send, stream) = answer.value;
        let endpoint = &answer.endpoint;
        match run_session(context, &mut console, &mut typed, &send, stream, endpoint).await? {
            SessionExit::SignedOff => return Ok(()),
            SessionExit::Broken(why) => {
                let again = async || open_session(context, &work, grace_ms, console.epoch).await;
                let opened = watch::reopen(context, (&answer.endpoint, &why), again);
                // Signing off needs a stream. After Ctrl-C here, the session expires with its grace
                // period.
                answer = watch::until_interrupted(opened).await?;
            }
        }
    }
}

/// Returns a channel of stdin lines. Uses a detached thread, because a blocking read cannot be
/// cancelled.
fn spawn_stdin_reader(wanted: bool) -> mpsc::Receiver<String> {
    let (send, receive) = mpsc::channel(16);
    // Reading the terminal from a background job would stop the process (SIGTTIN).
    let stdin = std::io::stdin();
    let foreground = !stdin.is_terminal()
        || rustix::termios::tcgetpgrp(&stdin)
            .is_ok_and(|group| group == rustix::process::getpgrp());
    if wanted && foreground {
        std::thread::spawn(move || {
            for line in std::io::stdin().lines().map_while(Result::ok) {
                if send.blocking_send(line).is_err() {
                    break;
                }
            }
        });
    }
    receive
}

type SessionStreams = NodeResponse<(Outgoing, Streaming<api::ServerMessage>)>;

async fn open_session(
    context: &Context,
    work: &AgentWorkArgs,
    grace_ms: u32,
    resume_epoch: u64,
) -> Result<SessionStreams, CliError> {
    let hello = api::Hello {
        agent_id: work.agent.clone(),
        resume_epoch,
        grace_ms,
    };
    let open = context
        .cluster
        .open_stream(hello, async |channel, request| {
            let (send, receive) = mpsc::channel(64);
            // Keep the request's metadata, which carries the token.
            let request = request.map(|hello| {
                // The channel is new, so it has room.
                let _ = send.try_send(wrap_action(Action::Hello(hello)));
                ReceiverStream::new(receive)
            });
            let stream = AgentServiceClient::new(channel).work(request).await?;
            Ok(Response::new((send, stream.into_inner())))
        });
    open.await
}

enum SessionExit {
    SignedOff,
    Broken(String),
}

async fn run_session(
    context: &Context,
    console: &mut AgentConsole,
    typed: &mut mpsc::Receiver<String>,
    send: &Outgoing,
    mut stream: Streaming<api::ServerMessage>,
    endpoint: &str,
) -> Result<SessionExit, CliError> {
    loop {
        // If no chat is due, the timer branch is disabled and the instant is unused.
        let next_end = console.next_end();
        let wake = next_end.unwrap_or_else(Instant::now);
        let actions = tokio::select! {
            _ = stop_signal() => return sign_off(context, send, stream).await,
            // The session continues after stdin ends.
            Some(line) = typed.recv() => match agent_repl::parse_line(&line, &console.open_chats()) {
                ReplInput::Nothing => Vec::new(),
                ReplInput::Send(action) => vec![*action],
                ReplInput::Print(text) => {
                    context.output.print_note(&text);
                    Vec::new()
                }
                ReplInput::SignOff => return sign_off(context, send, stream).await,
            },
            () = tokio::time::sleep_until(wake), if next_end.is_some() => {
                console.end_due_chats(Instant::now())
            }
            received = stream.message() => match received {
                Ok(None) => return Ok(SessionExit::Broken("the node closed it".to_owned())),
                Err(status) if watch::may_reopen(&status) => {
                    return Ok(SessionExit::Broken(status.message().to_owned()));
                }
                Err(status) => {
                    return Err(CliError::Server(Box::new(ServerError::new(&status, endpoint))));
                }
                Ok(Some(api::ServerMessage { event: None })) => Vec::new(),
                Ok(Some(api::ServerMessage { event: Some(event) })) => {
                    let actions = console.handle_event(&event, Instant::now());
                    let fenced = matches!(event, Event::Fenced(_));
                    print_server_event(context, event)?;
                    if fenced {
                        let why = "another session of this agent took over";
                        return Err(CliError::Failed(why.to_owned()));
                    }
                    actions
                }
            },
        };
        for action in actions {
            if send.send(wrap_action(action)).await.is_err() {
                return Ok(SessionExit::Broken("the node stopped reading".to_owned()));
            }
        }
    }
}

async fn sign_off(
    context: &Context,
    send: &Outgoing,
    mut stream: Streaming<api::ServerMessage>,
) -> Result<SessionExit, CliError> {
    let goodbye = wrap_action(Action::SignOff(api::SignOff {}));
    let id = goodbye.request_id.clone();
    let answered = async {
        if send.send(goodbye).await.is_err() {
            return false;
        }
        while let Ok(Some(received)) = stream.message().await {
            if matches!(received.event, Some(Event::Reply(reply)) if reply.request_id == id) {
                return true;
            }
        }
        // A node may also just close the stream.
        true
    };
    if tokio::time::timeout(SIGN_OFF_TIMEOUT, answered).await != Ok(true) {
        context
            .output
            .print_note("the sign-off was not confirmed; the session ends after its grace period");
    }
    print_session_event(context, &SessionEventView::SignedOff)?;
    Ok(SessionExit::SignedOff)
}

fn print_server_event(context: &Context, event: Event) -> Result<(), CliError> {
    let view = match event {
        Event::Welcome(w) => SessionEventView::Welcome {
            session_epoch: w.epoch,
            chats: w.chats.into_iter().map(ChatView::from).collect(),
        },
        Event::Reply(reply) if reply.code == 0 => return Ok(()),
        Event::Reply(reply) => SessionEventView::Rejected {
            code: crate::error::code_name(tonic::Code::from(reply.code)),
            message: reply.message,
            field: reply.field,
        },
        Event::Offer(offer) => SessionEventView::Offer(offer.into()),
        Event::OfferWithdrawn(o) => SessionEventView::OfferWithdrawn {
            chat_id: o.chat_id,
            assignment: o.assignment,
        },
        Event::Chat(chat) => SessionEventView::Chat(chat.into()),
        Event::State(state) => SessionEventView::Agent(state.into()),
        Event::Fenced(fenced) => SessionEventView::Fenced {
            session_epoch: fenced.epoch,
        },
    };
    print_session_event(context, &view)
}

fn print_session_event(context: &Context, view: &SessionEventView) -> Result<(), CliError> {
    context.output.print_event(view, || {
        let clock = DisplayClock::system();
        let text = match view {
            SessionEventView::Welcome {
                session_epoch,
                chats,
            } => {
                let count = pluralize(chats.len(), "open chat");
                let chats = chats
                    .iter()
                    .map(|c| format!("; {}, {}", c.summary(), c.describe_for_agent()));
                let chats = chats.collect::<String>();
                format!("signed on, session {session_epoch}, {count}{chats}")
            }
            SessionEventView::Offer(offer) => offer.event_line(&clock),
            SessionEventView::OfferWithdrawn { chat_id, .. } => {
                format!("offer of {chat_id} withdrawn")
            }
            // An automatically accepted chat had no offer, so print its details here.
            SessionEventView::Chat(chat) if chat.is_active() => {
                format!("{}, {}", chat.summary(), chat.describe_for_agent())
            }
            SessionEventView::Chat(chat) => chat.summary(),
            SessionEventView::Agent(agent) if agent.is_not_responding() => {
                format!("{}; type `available` to take chats again", agent.summary())
            }
            SessionEventView::Agent(agent) => agent.summary(),
            SessionEventView::Rejected { code, message, .. } => {
                format!("rejected ({code}): {message}")
            }
            SessionEventView::Fenced { session_epoch } => {
                format!("session {session_epoch} took over")
            }
            SessionEventView::SignedOff => "signed off".to_owned(),
        };
        format!(
            "{}  {}",
            clock.format_local(clock.now_ms),
            crate::output::printable(&text)
        )
    })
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
        assert_eq!(console.epoch, 7);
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
