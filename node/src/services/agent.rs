//! What an agent's desktop calls: one stream is one session. It has two doors: `work` hears the agent by the same stream, `attend`
//! leaves that to `act`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use meridian_proto::livechat::v1::agent_message::Action;
use meridian_proto::livechat::v1::agent_service_server::AgentService;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::*;
use meridian_routing::command::Command;
use meridian_routing::effect::Answer;
use meridian_routing::ids::*;
use meridian_routing::model::{Phase, Presence as Chosen};
use tokio::sync::{mpsc, oneshot};
use tonic::{Request, Response, Status, Streaming};
use tonic_types::StatusExt as _;
use tracing::{Instrument as _, Span};

use super::actions::command;
use super::status::{ended, failed, invalid, rejected};
use super::{Unboxed, actor, origin, request_key, unboxed, who};
use crate::access::Principal;
use crate::convert::command::RequestKey;
use crate::convert::view;
use crate::subscriptions::ChangeSignal;
use crate::drain::DrainTimer;
use crate::driver::{WriteError, Driver, WriteOrigin};
use crate::ingress::CallSource;
use crate::telemetry;

/// Grace of a session that names none, in ms.
const GRACE_MS: u32 = 15_000;
/// How long a stream may be silent before its hello.
const HELLO_WITHIN: Duration = Duration::from_secs(10);
/// Messages a slow desktop may be behind before the stream waits for it.
const OUTBOX: usize = 64;

/// Serves agents.
pub struct Agents {
    driver: Arc<Driver>,
}

impl Agents {
    /// Serves from this node's driver.
    pub fn new(driver: Arc<Driver>) -> Self {
        Self { driver }
    }
}

type Out = mpsc::Sender<Box<Result<ServerMessage, Status>>>;
type Told = Unboxed<Result<ServerMessage, Status>>;
type Messages = BoxStream<'static, Result<AgentMessage, Status>>;
type Order = (RequestKey, Command);

#[tonic::async_trait]
impl AgentService for Agents {
    type WorkStream = Told;
    type AttendStream = Told;

    async fn work(
        &self,
        request: Request<Streaming<AgentMessage>>,
    ) -> Result<Response<Told>, Status> {
        let (origin, who) = (origin(&request), who(&request));
        let mut messages = request.into_inner();
        let first = tokio::time::timeout(HELLO_WITHIN, messages.message());
        let first = first
            .await
            .map_err(|_| invalid("hello", "did not come in time; send it at once"))??
            .ok_or_else(|| invalid("hello", "the stream ended before the first message"))?;
        let id = request_key(&first.request_id, &first)?;
        let Some(Action::Hello(hello)) = first.action else {
            return Err(invalid("action", "the first message must be hello"));
        };
        self.begin(&who, origin, id, hello, messages.boxed()).await
    }

    async fn attend(&self, request: Request<Hello>) -> Result<Response<Told>, Status> {
        let (origin, who) = (origin(&request), who(&request));
        let id = self.driver.new_id().into();
        let silent = stream::pending().boxed();
        self.begin(&who, origin, id, request.into_inner(), silent)
            .await
    }

    async fn act(&self, request: Request<ActRequest>) -> Result<Response<ActionReply>, Status> {
        let (origin, who) = (origin(&request), who(&request));
        let ask = request.into_inner();
        who.check_agent(&ask.agent_id)?;
        let (agent, epoch) = (AgentId::from(ask.agent_id), ask.epoch);
        let message = ask.message;
        let message = message.ok_or_else(|| invalid("message", "is missing; say what is done"))?;
        let id = request_key(&message.request_id, &message)?;
        let command = command(agent.clone(), epoch, message.action)?;
        if matches!(command, Command::CloseTracked { .. }) {
            // Supervisors do it as well, so it names no session that the core would check.
            self.driver.wait_linearizable().await.map_err(|e| failed(&e))?;
            let state = self.driver.state();
            state.check_session(&agent, epoch).map_err(|r| rejected(&r))?;
        }
        let by = session(&agent, epoch);
        let origin = of_chat(&self.driver, &command, origin);
        let written = self.driver.write(id.clone(), by, origin, command);
        let written = written.await.map_err(|e| failed(&e))?;
        Ok(Response::new(success(id.id, written.index)))
    }
}

impl Agents {
    /// Begins a session that hears these messages, and answers with what it tells.
    async fn begin(
        &self,
        who: &Principal,
        origin: WriteOrigin,
        id: RequestKey,
        hello: Hello,
        messages: Messages,
    ) -> Result<Response<Told>, Status> {
        if !*self.driver.readiness().borrow() {
            return Err(failed(&WriteError::Starting));
        }
        if self.driver.drain_deadline().borrow().is_some() {
            return Err(failed(&WriteError::Drained));
        }
        who.check_agent(&hello.agent_id)?;
        let (out, receive) = mpsc::channel(OUTBOX);
        let (opened, answer) = oneshot::channel();
        // A task of its own: whoever hangs up while the session is being opened must not leave one without a
        // stream behind.
        tokio::spawn(open(
            self.driver.clone(),
            Opening {
                id,
                hello,
                origin,
                messages,
                out,
                opened,
            },
        ));
        answer
            .await
            .map_err(|_| Status::internal("the session's task ended early"))??;
        Ok(Response::new(unboxed(receive)))
    }
}

/// A session as whoever asks. Request ids count by it: a desktop may number its messages anew in each.
fn session(agent: &AgentId, epoch: Epoch) -> String {
    actor("agent", &format!("{agent}/{epoch}"))
}

/// A session to be opened, and where it is told.
struct Opening {
    id: RequestKey,
    hello: Hello,
    origin: WriteOrigin,
    messages: Messages,
    out: Out,
    opened: oneshot::Sender<Result<(), Status>>,
}

/// Opens a session and plays it to its end.
async fn open(driver: Arc<Driver>, opening: Opening) {
    let Hello {
        agent_id,
        resume_epoch,
        grace_ms,
    } = opening.hello;
    let agent = AgentId::from(agent_id);
    let wake = driver.subscriptions().subscribe_agent(agent.clone());
    let command = Command::OpenSession {
        agent: agent.clone(),
        node: driver.node_id(),
        resume: resume_epoch,
        grace_ms: if grace_ms == 0 { GRACE_MS } else { grace_ms },
    };
    let who = actor("agent", agent.as_str());
    let origin = opening.origin;
    let source = origin.source;
    let written = driver.write(opening.id, who, origin, command).await;
    let epoch = match written.map(|w| w.answer) {
        Ok(Answer::Session { epoch }) => epoch,
        Ok(_) => {
            let fault = Status::internal("a session was opened without an epoch");
            return drop(opening.opened.send(Err(fault)));
        }
        // One whose outcome is open and that opens after all is found to have no stream, and lost.
        Err(e) => return drop(opening.opened.send(Err(failed(&e)))),
    };
    let held = driver.sessions().register(agent.clone(), epoch);
    // When nobody listens any more the session finds its stream closed.
    let _ = opening.opened.send(Ok(()));
    let session = Session {
        driver,
        agent,
        epoch,
        source,
        out: opening.out,
        wake,
        shown: Shown::default(),
        leaving: false,
        in_hand: 0,
    };
    session.run(opening.messages).await;
    drop(held);
}

/// One stream.
struct Session {
    driver: Arc<Driver>,
    agent: AgentId,
    epoch: Epoch,
    source: Option<CallSource>,
    out: Out,
    wake: ChangeSignal,
    shown: Shown,
    /// Whether the agent signs off: that the session is over then is no news.
    leaving: bool,
    /// What the agent asked for and was not answered yet.
    in_hand: usize,
}

/// What the desktop was last told.
#[derive(Default)]
struct Shown {
    state: Option<AgentState>,
    offers: BTreeMap<ChatId, u64>,
    chats: BTreeMap<ChatId, Chat>,
}

/// How a session ends.
enum End {
    /// The stream broke: the grace begins.
    Lost,
    /// Signed off, fenced by a newer session, or lost already: nothing to report.
    Over,
}

impl Session {
    async fn run(mut self, mut messages: Messages) {
        let (done, mut replies) = mpsc::channel(OUTBOX);
        let (orders, todo) = mpsc::channel(OUTBOX);
        // One after the other, so that a desktop may send "accept" and "end" without waiting in between.
        tokio::spawn(carry_out(
            self.driver.clone(),
            session(&self.agent, self.epoch),
            self.source,
            todo,
            done,
        ));
        let mut end = if self.welcome().await {
            None
        } else {
            Some(End::Lost)
        };
        let mut leave = DrainTimer::new(&self.driver);
        while end.is_none() {
            let in_hand = self.in_hand > 0 || !self.shown.offers.is_empty();
            // The next message is taken only when there is room for its order, and replies go first: so a
            // desktop that sends without end is slowed down, and nobody waits for one another.
            let next = async {
                let room = orders.reserve().await;
                (room, messages.try_next().await)
            };
            tokio::select! {
                biased;
                () = self.out.closed() => end = Some(End::Lost),
                () = self.driver.stopped() => end = self.send_away("the node stops").await,
                () = self.driver.wait_not_ready() => {
                    end = self.send_away("the node has lost the cluster").await;
                }
                Some(reply) = replies.recv() => end = match reply {
                    Some(reply) => {
                        self.in_hand -= 1;
                        self.tell(Event::Reply(*reply)).await
                    }
                    None => Some(End::Over),
                },
                () = leave.wait_due(&self.driver, in_hand) => {
                    self.send_away("the node is drained").await;
                    // Not lost: the desktop resumes it elsewhere as if nothing had been. One that does not is found to have no
                    // stream, see `sessions`.
                    end = Some(End::Over);
                }
                () = self.wake.notified() => end = self.show().await,
                (room, message) = next => end = match (room, message) {
                    (Ok(room), Ok(Some(message))) => self.act(message, room).await,
                    (Err(_), _) => Some(End::Over),
                    // Closed without a sign-off.
                    (_, Ok(None)) => Some(End::Lost),
                    (_, Err(why)) => {
                        // Broken, or what came was refused: whoever still listens is told why.
                        let _ = self.out.try_send(Box::new(Err(why)));
                        Some(End::Lost)
                    }
                },
            }
        }
        if let Some(End::Lost) = end {
            let lose = Command::LoseSession {
                agent: self.agent.clone(),
                epoch: self.epoch,
            };
            // Refused when a newer session took over meanwhile, which is as it should be. Not recorded where
            // no leader is to be had: then it is found to have no stream, see `sessions`.
            if let Err(e) = self.driver.write_as_node(lose).await {
                tracing::debug!(agent = %self.agent, epoch = self.epoch, error = %e, "a lost session was not recorded");
            }
        }
    }

    /// Tells the desktop to resume the session on another node.
    async fn send_away(&mut self, why: &str) -> Option<End> {
        let gone = ended(&format!("{why}; resume the session on another"));
        let _ = self.out.send(Box::new(Err(gone))).await;
        Some(End::Lost)
    }

    async fn tell(&mut self, event: Event) -> Option<End> {
        let message = ServerMessage { event: Some(event) };
        let sent = self.out.send(Box::new(Ok(message))).await;
        sent.is_err().then_some(End::Lost)
    }

    async fn welcome(&mut self) -> bool {
        let welcome = {
            let state = self.driver.state();
            let agent = state
                .agents()
                .get(&self.agent)
                .map(|a| view::agent(&state, a));
            self.shown.state = agent.clone().map(|a| AgentState { log_index: 0, ..a });
            let owned = state
                .held_chats(&self.agent)
                .filter(|c| !matches!(c.phase, Phase::Offered { .. }));
            self.shown.chats = owned
                .map(|c| (c.id.clone(), view::chat(&state, c)))
                .collect();
            Welcome {
                epoch: self.epoch,
                state: agent,
                chats: self.shown.chats.values().cloned().collect(),
            }
        };
        self.tell(Event::Welcome(welcome)).await.is_none() && self.show().await.is_none()
    }

    /// Tells the desktop whatever differs from what it was told.
    async fn show(&mut self) -> Option<End> {
        let mut news = Vec::new();
        // Sent last: a chat that the agent handed on may be offered to them again at once.
        let mut new_offers = Vec::new();
        // What ends the stream. Boxed, since every stream has room for it.
        let mut last = None;
        {
            let state = self.driver.state();
            match state.agents().get(&self.agent) {
                None => last = Some(Box::new(Ok(Event::Fenced(Fenced { epoch: 0 })))),
                Some(a) if a.epoch != self.epoch => {
                    let epoch = a.epoch;
                    last = Some(Box::new(Ok(Event::Fenced(Fenced { epoch }))));
                }
                Some(a) if matches!(a.presence, Chosen::Lost | Chosen::Offline) => {
                    last = match a.presence {
                        // The reply says so.
                        _ if self.leaving => None,
                        // Signed off by `act`, or not resumed within its grace.
                        Chosen::Offline => Some(Box::new(Ok(Event::State(view::agent(&state, a))))),
                        // The others took this node for lost. Within its grace the session can be resumed.
                        _ => {
                            let gone = ended("the session was lost for a while; resume it");
                            Some(Box::new(Err(gone)))
                        }
                    };
                }
                Some(a) => {
                    let mut now = view::agent(&state, a);
                    now.log_index = 0;
                    if self.shown.state.as_ref() != Some(&now) {
                        self.shown.state = Some(now.clone());
                        now.log_index = state.meta().index;
                        news.push(Event::State(now));
                    }
                    let (mut offers, mut chats) = (BTreeMap::new(), BTreeMap::new());
                    for chat in state.held_chats(&self.agent) {
                        if let Phase::Offered { until, .. } = chat.phase {
                            offers.insert(chat.id.clone(), chat.assignment);
                            if self.shown.offers.get(&chat.id) != Some(&chat.assignment) {
                                new_offers.push(Event::Offer(Offer {
                                    chat: Some(view::chat(&state, chat)),
                                    assignment: chat.assignment,
                                    until_ms: until,
                                }));
                            }
                        } else {
                            let now = view::chat(&state, chat);
                            if self.shown.chats.get(&chat.id) != Some(&now) {
                                news.push(Event::Chat(now.clone()));
                            }
                            chats.insert(chat.id.clone(), now);
                        }
                    }
                    for (chat, assignment) in &self.shown.offers {
                        if offers.get(chat) == Some(assignment) || chats.contains_key(chat) {
                            continue;
                        }
                        // Accepted and ended while this stream slept: the chat tells more than its offer.
                        let mine = |c: &&Arc<meridian_routing::state::Chat>| {
                            c.assignment == *assignment
                                && c.answered_by.as_ref() == Some(&self.agent)
                        };
                        if let Some(past) = state.chats().get(chat).filter(mine) {
                            news.push(Event::Chat(view::chat(&state, past)));
                        } else {
                            news.insert(
                                0,
                                Event::OfferWithdrawn(OfferWithdrawn {
                                    chat_id: chat.to_string(),
                                    assignment: *assignment,
                                }),
                            );
                        }
                    }
                    for id in self
                        .shown
                        .chats
                        .keys()
                        .filter(|id| !chats.contains_key(*id))
                    {
                        if let Some(gone) = state.chats().get(id) {
                            news.push(Event::Chat(view::chat(&state, gone)));
                        }
                    }
                    (self.shown.offers, self.shown.chats) = (offers, chats);
                }
            }
        }
        for event in news.into_iter().chain(new_offers) {
            let span = self.span(&event);
            if let Some(end) = self.tell(event).instrument(span).await {
                return Some(end);
            }
        }
        let last = (*last?).map(|event| ServerMessage { event: Some(event) });
        let _ = self.out.send(Box::new(last)).await;
        Some(End::Over)
    }

    /// An offer is told within the trace of its chat, where its answer goes on.
    fn span(&self, event: &Event) -> Span {
        let Event::Offer(Offer {
            chat: Some(chat),
            assignment,
            ..
        }) = event
        else {
            return Span::none();
        };
        let id = chat.chat_id.as_str();
        let span = tracing::info_span!("offer", chat = id, agent = %self.agent, assignment);
        let (traces, id) = (self.driver.subscriptions().traces(), ChatId::from(id));
        telemetry::set_parent(&span, &traces.get(&id));
        traces.record_span(&id, &span);
        span
    }

    /// Checks one message and hands it on; the reply comes when it is committed, while the stream goes on.
    async fn act(
        &mut self,
        message: AgentMessage,
        room: mpsc::Permit<'_, Box<Order>>,
    ) -> Option<End> {
        let order = request_key(&message.request_id, &message).and_then(|id| {
            let command = command(self.agent.clone(), self.epoch, message.action)?;
            Ok((id, command))
        });
        match order {
            Ok(order) => {
                self.leaving |= matches!(order.1, Command::CloseSession { .. });
                self.in_hand += 1;
                room.send(Box::new(order));
                None
            }
            Err(status) => {
                self.tell(Event::Reply(refusal(message.request_id, &status)))
                    .await
            }
        }
    }
}

/// The answer to an offer goes on with the trace of its chat, where that is known.
fn of_chat(driver: &Driver, command: &Command, mut origin: WriteOrigin) -> WriteOrigin {
    if let Command::AcceptOffer { chat, .. } | Command::DeclineOffer { chat, .. } = command {
        let known = driver.subscriptions().traces().get(chat);
        if !known.is_empty() {
            origin.traceparent = known;
        }
    }
    origin
}

/// Writes a session's commands in order and reports each; `None` after a sign-off.
async fn carry_out(
    driver: Arc<Driver>,
    who: String,
    source: Option<CallSource>,
    mut todo: mpsc::Receiver<Box<Order>>,
    done: mpsc::Sender<Option<Box<ActionReply>>>,
) {
    while let Some(order) = todo.recv().await {
        let (id, command) = *order;
        let off = matches!(command, Command::CloseSession { .. });
        let origin = WriteOrigin {
            source,
            ..WriteOrigin::default()
        };
        let origin = of_chat(&driver, &command, origin);
        let result = driver.write(id.clone(), who.clone(), origin, command).await;
        let over = off && result.is_ok();
        let reply = match result {
            Ok(written) => success(id.id, written.index),
            Err(e) => refusal(id.id, &failed(&e)),
        };
        if done.send(Some(Box::new(reply))).await.is_err() {
            return;
        }
        if over {
            // The session may be gone already, which comes to the same.
            let _ = done.send(None).await;
            return;
        }
    }
}

fn success(request_id: String, log_index: u64) -> ActionReply {
    ActionReply {
        request_id,
        log_index,
        ..Default::default()
    }
}

fn refusal(request_id: String, status: &Status) -> ActionReply {
    let details = status.get_error_details();
    let field = details
        .bad_request()
        .and_then(|b| b.field_violations.first())
        .map(|v| v.field.clone());
    let reason = details.error_info().map(|i| i.reason.clone());
    let retry = details.retry_info().and_then(|r| r.retry_delay);
    ActionReply {
        request_id,
        code: status.code().into(),
        message: status.message().to_owned(),
        field: field.unwrap_or_default(),
        log_index: 0,
        reason: reason.unwrap_or_default(),
        retry_ms: retry.map_or(0, |d| u32::try_from(d.as_millis()).unwrap_or(u32::MAX)),
    }
}
