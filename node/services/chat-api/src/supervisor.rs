//! The supervisor service: lists, watches, explanations and actions on chats.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use meridian_admission::access::Principal;
use meridian_admission::access::redaction::{redact_chat, redact_event};
use meridian_admission::registry::Registry;
use meridian_admission::request::{
    audit_actor, origin_of, principal_of, request_key, wait_consistent,
};
use meridian_core::behaviour::explain::wait::WaitExplanation;
use meridian_core::command::Command;
use meridian_core::ids::*;
use meridian_core::limits;
use meridian_core::model::SupervisionMode;
use meridian_core::model::reason::DecisionRule;
use meridian_core::model::timeline::EventKind;
use meridian_core::state::State;
use meridian_engine::context::NodeContext;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::convert::time_fields::require_timestamp;
use meridian_engine::convert::{api, view};
use meridian_engine::driver::{Driver, WriteOrigin};
use meridian_engine::pagination::Paginator;
use meridian_engine::replay::{ReplayPoint, inspect_state_at};
use meridian_proto::livechat::v1::supervisor_service_server::{
    SupervisorService, SupervisorServiceServer,
};
use meridian_proto::livechat::v1::{self, *};
use meridian_proto::time::to_timestamp;
use meridian_rpc::status::{invalid, not_found, reject_status, replay_status, stream_ended};
use meridian_runtime::spawn_task;
use meridian_time::UtcTime;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use crate::chat_stream;

/// Minimum interval between updates to watchers of queues and agents.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Longest name of a supervisor, in bytes.
const SUPERVISOR_ID_BYTES_MAX: usize = limits::NAME_BYTES_MAX;
/// Maximum number of candidates listed for a waiting chat.
const CANDIDATES_MAX: usize = 100;
/// Maximum number of candidates in a replay, which lists all agents: about 10 MB.
const REPLAY_CANDIDATES_MAX: usize = 100_000;

/// Serves `SupervisorService`.
pub(super) fn install(context: &NodeContext, registry: &mut Registry) {
    let handler = SupervisorHandler {
        driver: context.driver.clone(),
    };
    registry.add_service(SupervisorServiceServer::new(handler));
}

/// Implements `SupervisorService`.
pub struct SupervisorHandler {
    driver: Arc<Driver>,
}

/// An item of a watch stream: a whole object, or a tombstone.
pub(crate) trait WatchUpdate: Clone + PartialEq + Send + Sync + 'static {
    /// Returns the item that reports the removal of `id`.
    fn tombstone(id: &str) -> Self;
    /// Sets the replica's log index, if the item has one. A new index alone is no change.
    fn set_log_index(&mut self, _log_index: u64) {}
}

impl WatchUpdate for AgentState {
    fn tombstone(id: &str) -> Self {
        Self {
            agent_id: id.to_owned(),
            removed: true,
            ..Default::default()
        }
    }
    fn set_log_index(&mut self, log_index: u64) {
        self.log_index = log_index;
    }
}

impl WatchUpdate for QueueState {
    fn tombstone(id: &str) -> Self {
        Self {
            queue_id: id.to_owned(),
            removed: true,
            ..Default::default()
        }
    }
    fn set_log_index(&mut self, log_index: u64) {
        self.log_index = log_index;
    }
}

/// Returns the updates that bring a watcher from `sent` to `now`.
pub(crate) fn watch_updates<T: WatchUpdate>(
    sent: &BTreeMap<String, T>,
    now: &BTreeMap<String, T>,
) -> Vec<T> {
    let changed = now.iter().filter(|(id, item)| sent.get(*id) != Some(item));
    let gone = sent.keys().filter(|id| !now.contains_key(*id));
    let gone = gone.map(|id| T::tombstone(id));
    changed.map(|(_, item)| item.clone()).chain(gone).collect()
}

impl SupervisorHandler {
    /// Writes a supervisor's command and returns the updated chat.
    async fn write_chat_command(
        &self,
        id: RequestKey,
        (principal, supervisor): (&Principal, &str),
        origin: WriteOrigin,
        chat: ChatId,
        command: Command,
    ) -> Result<Chat, Status> {
        if !(1..=SUPERVISOR_ID_BYTES_MAX).contains(&supervisor.len()) {
            let problem = format!(
                "has {} bytes; give 1 to {SUPERVISOR_ID_BYTES_MAX}",
                supervisor.len()
            );
            return Err(invalid("supervisor_id", &problem));
        }
        let actor = Actor::new("supervisor", supervisor);
        let origin = WriteOrigin {
            access: principal.to_supervisor_access(supervisor),
            ..origin
        };
        self.driver.write(id, actor, origin, command).await?;

        let chat = chat_stream::load_chat(&self.driver, &chat, view::chat_to_api).await?;
        Ok(show_chat_as(
            principal,
            supervisor,
            &self.driver.state(),
            chat,
        ))
    }

    /// Returns an open or closed chat.
    async fn find_chat(&self, id: &ChatId) -> Result<Arc<meridian_core::state::Chat>, Status> {
        let found = self.driver.history().find_chat(id).await?;
        found.ok_or_else(|| not_found("chat_id", "chat", id.as_str()))
    }

    /// Streams changed items and tombstones when the state changes, at most once per
    /// [`WATCH_INTERVAL`].
    fn stream_changes<T, F>(&self, read_items: F) -> ReceiverStream<Result<T, Status>>
    where
        T: WatchUpdate,
        F: Fn(&State) -> BTreeMap<String, T> + Send + 'static,
    {
        let (send, receive) = mpsc::channel(16);
        let driver = self.driver.clone();
        let mut changes = driver.subscriptions().subscribe_all();
        spawn_task(async move {
            let mut sent = BTreeMap::new();
            loop {
                changes.mark_unchanged();
                let (index, now) = {
                    let state = driver.state();
                    (state.meta().index, read_items(&state))
                };
                for mut item in watch_updates(&sent, &now) {
                    item.set_log_index(index);
                    if send.send(Ok(item)).await.is_err() {
                        return;
                    }
                }
                sent = now;
                let next = async {
                    tokio::time::sleep(WATCH_INTERVAL).await;
                    changes.changed().await
                };
                tokio::select! {
                    changed = next => if changed.is_err() { return },
                    () = send.closed() => return,
                    () = driver.lifecycle().stopped() => {
                        let _ = send.send(Err(stream_ended("the node is stopping; watch on another node"))).await;
                        return;
                    }
                }
            }
        });
        ReceiverStream::new(receive)
    }
}

/// Returns a chat as the principal may see it.
fn show_chat(principal: &Principal, state: &State, chat: Chat) -> Chat {
    show_chat_as(principal, &principal.audit_name(String::new()), state, chat)
}

/// Redacts a chat unless the principal, acting under `name`, supervises its queue.
fn show_chat_as(principal: &Principal, name: &str, state: &State, chat: Chat) -> Chat {
    if principal.supervises_queue(state, name, &chat.queue_id) {
        return chat;
    }
    redact_chat(chat)
}

/// Returns a chat's timeline and up to `candidates_max` of its candidates in `state`.
fn build_explanation(
    state: &State,
    chat: &meridian_core::state::Chat,
    candidates_max: usize,
) -> ExplainChatResponse {
    let candidates = state.current_candidates(&chat.id);
    let events = chat.events.iter().enumerate().map(|(at, event)| ChatEvent {
        complete: lists_whole_team(state, chat, at),
        ..view::event_to_api(event)
    });

    ExplainChatResponse {
        chat: Some(view::chat_to_api(state, chat)),
        events: events.collect(),
        candidates: candidates
            .iter()
            .take(candidates_max)
            .map(view::candidate_to_api)
            .collect(),
        log_index: state.meta().index,
        state_at: to_timestamp(state.meta().now),
        wait_reasons: state
            .explain_wait(&chat.id, &candidates)
            .map(wait_reasons_to_api),
    }
}

/// Returns true if the sample of candidates in a chat's event at a position has left nobody out, as
/// is usual in a small team. An event does not record its queue, so the agents of all queues count
/// if the chat may have moved since.
fn lists_whole_team(state: &State, chat: &meridian_core::state::Chat, position: usize) -> bool {
    let event = &chat.events[position];
    if event.candidates.is_empty() || event.version != state.meta().version {
        return false;
    }

    let has_stayed = chat.events[position + 1..]
        .iter()
        .all(|later| keeps_queue(later.kind));
    let queue = state.queues().get(&chat.queue).filter(|_| has_stayed);
    let reach = queue.map(|queue| state.reachable_queue_ids(queue));
    let is_reached = |queue: &QueueId| reach.as_ref().is_none_or(|reach| reach.contains(queue));

    let mut team = state.agents().values().filter(|agent| {
        let mut assignments = agent.config.queues.iter();
        assignments.any(|assignment| is_reached(&assignment.queue))
    });
    team.all(|agent| event.candidates.iter().any(|c| c.agent == agent.config.id))
}

/// Returns true for the events of an ordinary chat, which are known to leave it in its queue.
fn keeps_queue(kind: EventKind) -> bool {
    use EventKind::*;

    matches!(
        kind,
        Offered | Accepted | Declined | OfferTimedOut | Ended | WrappedUp | Abandoned | Rated
    )
}

/// Converts the reasons that a chat waits to a summary and structured counts.
fn wait_reasons_to_api(w: WaitExplanation) -> WaitReasons {
    let counts: Vec<String> = w
        .rules
        .iter()
        .map(|(rule, agents)| format!("{agents} by {}", view::rule_name(*rule)))
        .collect();
    let summary = if let Some(shortage) = &w.skill_shortage {
        shortage.to_string()
    } else if counts.is_empty() {
        "no agent serves its queue or an overflow queue".to_owned()
    } else {
        format!("agents excluded: {}", counts.join(", "))
    };
    let count = |(rule, agents): &(DecisionRule, u32)| RuleCount {
        rule: view::rule_name(*rule).to_owned(),
        agents: *agents,
    };
    WaitReasons {
        summary,
        rules: w.rules.iter().map(count).collect(),
        next_step: w.next_step.map(|next| NextStep {
            starts_at: to_timestamp(next.at),
            agents: next.agents as u32,
            agents_staffed: next.at_work as u32,
            changes: next.changes,
        }),
        next_shift_at: w.next_shift.and_then(to_timestamp),
    }
}

/// Rejects a filter that names an unknown object. An empty filter matches everything.
fn check_filter(
    field: &str,
    kind: &'static str,
    id: &str,
    exists: impl FnOnce(&str) -> bool,
) -> Result<(), Status> {
    if id.is_empty() || exists(id) {
        return Ok(());
    }
    Err(not_found(field, kind, id))
}

pub(crate) fn check_region_filter(state: &State, id: &str) -> Result<(), Status> {
    check_filter("region_id", "region", id, |id| {
        state.regions().contains_key(&id.into())
    })
}

pub(crate) fn check_queue_filter(state: &State, id: &str) -> Result<(), Status> {
    check_filter("queue_id", "queue", id, |id| {
        state.queues().contains_key(&id.into())
    })
}

impl SupervisorService for SupervisorHandler {
    async fn list_agents(
        &self,
        request: Request<ListAgentsRequest>,
    ) -> Result<Response<ListAgentsResponse>, Status> {
        let ask = request.into_inner();
        if Presence::try_from(ask.presence).is_err() {
            return Err(invalid(
                "presence",
                "is unknown; use a Presence value, or omit it",
            ));
        }
        let filter = [ask.region_id.as_str(), &ask.presence.to_string()];
        let paginator = Paginator::new("agents", &filter, ask.page_size, &ask.page_token)?;
        wait_consistent(&self.driver, ask.consistency).await?;
        let state = self.driver.state();
        check_region_filter(&state, &ask.region_id)?;
        let items = state
            .agents()
            .range(paginator.remaining_range::<AgentId>())
            .map(|(_, a)| a)
            .filter(|a| ask.region_id.is_empty() || a.config.region.as_str() == ask.region_id)
            .filter(|a| ask.presence == 0 || a.presence as i32 == ask.presence);
        let (agents, next_page_token) = paginator.take_page(items, |a| a.config.id.as_str());
        Ok(Response::new(ListAgentsResponse {
            agents: agents
                .into_iter()
                .map(|a| view::agent_state_to_api(&state, a))
                .collect(),
            next_page_token,
            log_index: state.meta().index,
        }))
    }

    async fn get_agent(
        &self,
        request: Request<GetAgentRequest>,
    ) -> Result<Response<GetAgentResponse>, Status> {
        let ask = request.into_inner();
        wait_consistent(&self.driver, ask.consistency).await?;
        let state = self.driver.state();
        let agent = state.agents().get(&AgentId::from(ask.agent_id.as_str()));
        let agent = agent.ok_or_else(|| not_found("agent_id", "agent", &ask.agent_id))?;
        Ok(Response::new(GetAgentResponse {
            agent: Some(view::agent_state_to_api(&state, agent)),
            log_index: state.meta().index,
        }))
    }

    async fn sign_off_agent(
        &self,
        request: Request<SignOffAgentRequest>,
    ) -> Result<Response<SignOffAgentResponse>, Status> {
        let origin = origin_of(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let actor = audit_actor(&principal, request.actor)?;
        let agent = AgentId::from(request.agent_id);

        // A lagging replica would miss the agent's newest chats.
        self.driver.wait_linearizable().await?;
        let held: Vec<ChatId> = self
            .driver
            .state()
            .held_chats(&agent)
            .map(|chat| chat.id.clone())
            .collect();

        let command = Command::SignOffAgent { agent };
        self.driver.write(id, actor, origin, command).await?;

        let state = self.driver.state();
        let chats = held.iter().filter_map(|id| state.chats().get(id));
        let chats = chats.map(|chat| view::chat_to_api(&state, chat)).collect();
        Ok(Response::new(SignOffAgentResponse { chats }))
    }

    async fn list_queues(
        &self,
        request: Request<ListQueuesRequest>,
    ) -> Result<Response<ListQueuesResponse>, Status> {
        let ask = request.into_inner();
        let paginator = Paginator::new("queues", &[], ask.page_size, &ask.page_token)?;
        wait_consistent(&self.driver, ask.consistency).await?;
        let now = self.driver.now();
        let state = self.driver.state();
        let items = state.queues().range(paginator.remaining_range::<QueueId>());
        let (queues, next_page_token) =
            paginator.take_page(items.map(|(_, q)| q), |q| q.id.as_str());
        Ok(Response::new(ListQueuesResponse {
            queues: view::queue_states_to_api(&state, queues, now),
            next_page_token,
            log_index: state.meta().index,
        }))
    }

    async fn list_chats(
        &self,
        request: Request<ListChatsRequest>,
    ) -> Result<Response<ListChatsResponse>, Status> {
        let (principal, ask) = (principal_of(&request), request.into_inner());
        if ChatPhase::try_from(ask.phase).is_err() {
            return Err(invalid(
                "phase",
                "is unknown; use a ChatPhase value, or omit it",
            ));
        }
        let kind = format!("{} {:?}", ask.phase, ask.backlog);
        let filter = [ask.queue_id.as_str(), &ask.agent_id, &kind];
        let paginator = Paginator::new("chats", &filter, ask.page_size, &ask.page_token)?;
        wait_consistent(&self.driver, ask.consistency).await?;
        let state = self.driver.state();
        check_queue_filter(&state, &ask.queue_id)?;
        check_filter("agent_id", "agent", &ask.agent_id, |id| {
            state.agents().contains_key(&id.into())
        })?;
        let items = state
            .chats()
            .range(paginator.remaining_range::<ChatId>())
            .map(|(_, c)| c)
            .filter(|c| ask.queue_id.is_empty() || c.queue.as_str() == ask.queue_id)
            .filter(|c| {
                ask.agent_id.is_empty() || c.holders().iter().any(|a| a.as_str() == ask.agent_id)
            })
            .filter(|c| ask.backlog.is_none_or(|backlog| c.in_backlog() == backlog))
            .filter(|c| ask.phase == 0 || i32::from(view::phase_to_api(&c.phase)) == ask.phase);
        let (chats, next_page_token) = paginator.take_page(items, |c| c.id.as_str());
        Ok(Response::new(ListChatsResponse {
            chats: chats
                .into_iter()
                .map(|c| show_chat(&principal, &state, view::chat_to_api(&state, c)))
                .collect(),
            next_page_token,
            log_index: state.meta().index,
        }))
    }

    async fn get_chat(
        &self,
        request: Request<GetChatRequest>,
    ) -> Result<Response<GetChatResponse>, Status> {
        let (principal, ask) = (principal_of(&request), request.into_inner());
        wait_consistent(&self.driver, ask.consistency).await?;
        let id = ChatId::from(ask.chat_id);
        // Read the index first, so that the chat is at least as new.
        let log_index = self.driver.state().meta().index;
        let chat = chat_stream::load_chat(&self.driver, &id, view::chat_to_api).await?;
        Ok(Response::new(GetChatResponse {
            chat: Some(show_chat(&principal, &self.driver.state(), chat)),
            log_index,
        }))
    }

    type WatchChatStream = BoxStream<'static, Result<Chat, Status>>;

    async fn watch_chat(
        &self,
        request: Request<GetChatRequest>,
    ) -> Result<Response<Self::WatchChatStream>, Status> {
        let (principal, ask) = (principal_of(&request), request.into_inner());
        wait_consistent(&self.driver, ask.consistency).await?;
        let id = ChatId::from(ask.chat_id);
        let stream = chat_stream::stream_chat(&self.driver, None, id, view::chat_to_api).await?;
        let driver = self.driver.clone();
        let redacted = stream.map_ok(move |chat| show_chat(&principal, &driver.state(), chat));
        Ok(Response::new(redacted.boxed()))
    }

    async fn explain_chat(
        &self,
        request: Request<ExplainChatRequest>,
    ) -> Result<Response<ExplainChatResponse>, Status> {
        let (principal, ask) = (principal_of(&request), request.into_inner());
        wait_consistent(&self.driver, ask.consistency).await?;
        let id = ChatId::from(ask.chat_id);
        let chat = self.find_chat(&id).await?;
        // The chat's present queue decides, also about its past.
        let name = principal.audit_name(String::new());
        let is_supervised =
            principal.supervises_queue(&self.driver.state(), &name, chat.queue.as_str());
        let respond = |mut response: ExplainChatResponse| {
            if !is_supervised {
                response.chat = response.chat.map(redact_chat);
                response.events = response.events.into_iter().map(redact_event).collect();
            }
            Response::new(response)
        };
        let moment = match ask.as_of {
            Some(explain_chat_request::AsOf::AtTime(at)) => {
                ReplayPoint::At(require_timestamp("at_time", Some(at))?)
            }
            Some(explain_chat_request::AsOf::AtIndex(index)) => ReplayPoint::Index(index),
            None => {
                let explained = build_explanation(&self.driver.state(), &chat, CANDIDATES_MAX);
                return Ok(respond(explained));
            }
        };
        let explained = inspect_state_at(
            &self.driver,
            moment,
            id.clone(),
            move |then, complete_index| {
                let was = then.chats().get(&id);
                // A chat that closed long before that time was no longer in the state.
                let over = chat.closed.is_some_and(|closed| closed <= then.meta().now);
                let past = was.or(over.then_some(&chat)).ok_or(chat.arrived)?;
                let mut explained = build_explanation(then, past, REPLAY_CANDIDATES_MAX);
                // A replay must not bring back a removed message.
                if let Some(view) = &mut explained.chat {
                    view.topic.clone_from(&chat.topic);
                }
                for event in &mut explained.events {
                    event.complete |=
                        Some(event.log_index) == complete_index && !event.candidates.is_empty();
                }
                Ok(explained)
            },
        );
        let explained = explained.await.map_err(|e| replay_status(&e))?;
        explained.map(respond).map_err(|arrived: UtcTime| {
            let field = match moment {
                ReplayPoint::At(_) => "at_time",
                ReplayPoint::Index(_) => "at_index",
            };
            let arrived = to_timestamp(arrived).unwrap_or_default();
            let problem = format!("is before the chat arrived, which was at {arrived}");
            invalid(field, &problem)
        })
    }

    async fn supervise_chat(
        &self,
        request: Request<SuperviseChatRequest>,
    ) -> Result<Response<SuperviseChatResponse>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let supervisor = principal.audit_name(request.supervisor_id);
        let how = match v1::SupervisionMode::try_from(request.mode) {
            Ok(v1::SupervisionMode::Unspecified) => None,
            Ok(v1::SupervisionMode::Monitor) => Some(SupervisionMode::Monitor),
            Ok(v1::SupervisionMode::Whisper) => Some(SupervisionMode::Whisper),
            Ok(v1::SupervisionMode::Barge) => Some(SupervisionMode::Barge),
            Err(_) => {
                let problem = "is unknown; give MONITOR, WHISPER, BARGE or none";
                return Err(invalid("mode", problem));
            }
        };
        let chat = ChatId::from(request.chat_id);
        let command = Command::Supervise {
            chat: chat.clone(),
            mode: how,
        };
        let chat = self
            .write_chat_command(id, (&principal, &supervisor), origin, chat, command)
            .await?;
        Ok(Response::new(SuperviseChatResponse { chat: Some(chat) }))
    }

    async fn move_chat(
        &self,
        request: Request<MoveChatRequest>,
    ) -> Result<Response<MoveChatResponse>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let supervisor = principal.audit_name(request.supervisor_id);
        let chat = ChatId::from(request.chat_id);
        let command = Command::MoveChat {
            chat: chat.clone(),
            to: api::destination_from_api(request.to.as_ref()).map_err(|r| reject_status(&r))?,
            note: request.note,
        };
        let chat = self
            .write_chat_command(id, (&principal, &supervisor), origin, chat, command)
            .await?;
        Ok(Response::new(MoveChatResponse { chat: Some(chat) }))
    }

    async fn close_chat(
        &self,
        request: Request<CloseChatRequest>,
    ) -> Result<Response<CloseChatResponse>, Status> {
        let origin = origin_of(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let supervisor = principal.audit_name(request.supervisor_id);

        let chat = ChatId::from(request.chat_id);
        let command = Command::CloseChat {
            chat: chat.clone(),
            reason: request.reason,
            last_seen: request.last_seen_number,
        };
        let chat = self
            .write_chat_command(id, (&principal, &supervisor), origin, chat, command)
            .await?;

        Ok(Response::new(CloseChatResponse { chat: Some(chat) }))
    }

    async fn resolve_escalation(
        &self,
        request: Request<ResolveEscalationRequest>,
    ) -> Result<Response<ResolveEscalationResponse>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let supervisor = principal.audit_name(request.supervisor_id);
        let chat = ChatId::from(request.chat_id);
        let command = Command::ResolveEscalation {
            agent: None,
            chat: chat.clone(),
            outcome: request.outcome,
        };
        let chat = self
            .write_chat_command(id, (&principal, &supervisor), origin, chat, command)
            .await?;
        Ok(Response::new(ResolveEscalationResponse {
            chat: Some(chat),
        }))
    }

    type WatchAgentsStream = ReceiverStream<Result<AgentState, Status>>;

    async fn watch_agents(
        &self,
        request: Request<WatchAgentsRequest>,
    ) -> Result<Response<Self::WatchAgentsStream>, Status> {
        let region = request.into_inner().region_id;
        check_region_filter(&self.driver.state(), &region)?;
        Ok(Response::new(self.stream_changes(move |state| {
            let agents = state.agents().values();
            agents
                .filter(|a| region.is_empty() || a.config.region.as_str() == region)
                .map(|a| {
                    let mut now = view::agent_state_to_api(state, a);
                    now.log_index = 0;
                    (now.agent_id.clone(), now)
                })
                .collect()
        })))
    }

    type WatchQueuesStream = ReceiverStream<Result<QueueState, Status>>;

    async fn watch_queues(
        &self,
        request: Request<WatchQueuesRequest>,
    ) -> Result<Response<Self::WatchQueuesStream>, Status> {
        let queue = request.into_inner().queue_id;
        check_queue_filter(&self.driver.state(), &queue)?;
        let driver = self.driver.clone();
        Ok(Response::new(self.stream_changes(move |state| {
            let queues = state.queues().values();
            let queues = queues.filter(|q| queue.is_empty() || q.id.as_str() == queue);
            view::queue_states_to_api(state, queues, driver.now())
                .into_iter()
                .map(|mut now| {
                    now.log_index = 0;
                    (now.queue_id.clone(), now)
                })
                .collect()
        })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watch_reports_changes_and_removals_once() {
        let agents = |agents: &[(&str, u32)]| -> BTreeMap<String, AgentState> {
            let agent = |(id, load): &(&str, u32)| {
                let state = AgentState {
                    agent_id: (*id).to_owned(),
                    load: *load,
                    ..Default::default()
                };
                ((*id).to_owned(), state)
            };
            agents.iter().map(agent).collect()
        };
        let before = agents(&[("a", 1), ("b", 1), ("c", 1)]);
        let now = agents(&[("a", 1), ("b", 2), ("d", 0)]);
        let updates = watch_updates(&before, &now);
        let updates: Vec<_> = updates
            .iter()
            .map(|a| (a.agent_id.as_str(), a.load, a.removed))
            .collect();
        assert_eq!(updates, [("b", 2, false), ("d", 0, false), ("c", 0, true)]);
        assert!(watch_updates(&now, &now).is_empty());
    }
}
