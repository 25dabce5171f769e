//! The page service: reads for the desk, the wallboard and the widget.

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_admission::access::Principal;
use meridian_admission::access::chats::ChatCaller;
use meridian_admission::access::widget::WidgetVisit;
use meridian_admission::registry::Registry;
use meridian_admission::request::{principal_of, visitor_origin};
use meridian_core::ids::{Actor, AgentId, ChatId, QueueId};
use meridian_core::model::conversation::EntryList;
use meridian_core::model::reason::{CandidateVerdict, DecisionReason};
use meridian_core::model::{CloseTarget, Phase, Presence};
use meridian_core::state::{Chat, State};
use meridian_engine::context::NodeContext;
use meridian_engine::convert::ConfigValue as _;
use meridian_engine::convert::contact::contact_to_api;
use meridian_engine::convert::outbox::answer_delivery_to_api;
use meridian_engine::convert::view;
use meridian_engine::convert::working_days::list_working_days;
use meridian_engine::driver::Driver;
use meridian_engine::images::format_image_url;
use meridian_identity::credentials::AccessRole;
use meridian_integrations::bots::answers::{ReplyAudience, ReplyContext, ReplyIndex};
use meridian_proto::livechat::v1::page_service_server::{PageService, PageServiceServer};
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{to_duration, to_timestamp};
use meridian_rpc::status::{conflict, not_found};
use meridian_rpc::unboxing::UnboxingStream;
use meridian_time::UtcTime;
use tonic::{Request, Response, Status};

use crate::names::list_display_names;
use crate::thread::VisitorThread;
use crate::wallboard::WallboardFeed;

const COLLEAGUES_MAX: usize = 100;
const PENDING_CHATS_MAX: usize = 200;
const SKILLS_MAX: usize = 256;
const EARLIER_CHATS_MAX: usize = 10;

/// Serves `PageService`.
pub(super) fn install(context: &NodeContext, registry: &mut Registry) {
    let handler = PageHandler {
        driver: context.driver.clone(),
        board: WallboardFeed::new(context.driver.clone()),
        replies: ReplyIndex::default(),
    };
    registry.add_service(PageServiceServer::new(handler));
}

/// Implements `PageService`.
pub struct PageHandler {
    driver: Arc<Driver>,
    board: Arc<WallboardFeed>,
    replies: ReplyIndex,
}

/// Returns the queues that an agent serves; none for an unknown id.
fn list_served_queues<'a>(state: &'a State, agent_id: &str) -> BTreeSet<&'a QueueId> {
    let agent = state.agents().get(&AgentId::from(agent_id));
    let assignments = agent.into_iter().flat_map(|agent| &agent.config.queues);
    assignments.map(|assignment| &assignment.queue).collect()
}

fn list_colleagues(state: &State, request: &GetDeskRequest, now: UtcTime) -> Vec<Colleague> {
    let served = list_served_queues(state, &request.agent_id);
    let search = request.search.to_lowercase();
    let agents = state.agents().iter().filter(|(id, agent)| {
        agent.presence != Presence::Offline
            && id.as_str() != request.agent_id
            && (id.as_str().contains(&search) || agent.config.name.to_lowercase().contains(&search))
    });
    let mut agents: Vec<_> = agents.collect();
    agents.sort_by_cached_key(|(id, agent)| {
        let occupancy = state.load(id) * 1_000 / agent.config.capacity_at(now).max(1);
        let mut queues = agent.config.queues.iter();
        (
            !queues.any(|assignment| served.contains(&assignment.queue)),
            agent.presence != Presence::Available || !state.takes_chats(agent),
            occupancy,
        )
    });
    let colleagues = agents
        .into_iter()
        .take(COLLEAGUES_MAX)
        .map(|(id, agent)| Colleague {
            agent_id: id.to_string(),
            name: agent.config.name.clone(),
            presence: agent.presence as i32,
            load: state.load(id),
            capacity: agent.config.capacity_at(now),
            languages: agent
                .config
                .languages
                .iter()
                .map(|spoken| spoken.language.to_string())
                .collect(),
            bot: agent.config.bot,
        });
    colleagues.collect()
}

/// Returns true if a saved reply is for a queue that the caller serves or supervises.
fn may_use_reply(
    state: &State,
    principal: &Principal,
    agent_id: &str,
    reply: &meridian_core::model::SavedReply,
) -> bool {
    let name = principal.audit_name(String::new());
    let agent = state.agents().get(&AgentId::from(agent_id));
    let served = agent.map_or(&[][..], |agent| &agent.config.queues);

    reply.queues.is_empty()
        || reply.queues.iter().any(|queue| {
            served.iter().any(|own| own.queue == *queue)
                || principal.supervises_queue(state, &name, queue.as_str())
        })
}

fn list_saved_replies(state: &State, principal: &Principal, agent_id: &str) -> Vec<SavedReply> {
    let replies = state.roster().saved_replies().values();
    replies
        .filter(|reply| may_use_reply(state, principal, agent_id, reply))
        .map(summarize_reply)
        .collect()
}

/// Leaves out phrasings and translations, because desks poll the list.
///
/// A reply that has them gets a title, which tells the desk to call `SuggestReplies`.
fn summarize_reply(reply: &meridian_core::model::SavedReply) -> SavedReply {
    let is_plain = reply.phrasings.is_empty() && reply.translations.is_empty();
    let title = match reply.title.as_str() {
        "" if !is_plain => reply.id.as_str(),
        title => title,
    };

    SavedReply {
        id: reply.id.clone(),
        text: reply.text.clone(),
        queues: reply.queues.iter().map(ToString::to_string).collect(),
        title: title.to_owned(),
        public: reply.public,
        ..Default::default()
    }
}

/// Describes a chat for replies that the caller sends. A supervisor may be an agent too.
fn build_reply_context(
    state: &State,
    principal: &Principal,
    chat: &Chat,
    request: &SuggestRepliesRequest,
) -> ReplyContext {
    let id = match request.agent_id.as_str() {
        "" => principal.audit_name(String::new()),
        id => id.to_owned(),
    };
    let agent = state.agents().get(&AgentId::from(id.as_str()));
    let name = agent.map_or("", |agent| agent.config.name.as_str());

    ReplyContext::new(state, chat, name).prefer_language(chat.language.served.as_ref())
}

/// Lists the pending and escalated chats that an agent owned last, the most urgent first.
fn list_pending_chats(
    state: &State,
    principal: &Principal,
    agent: &str,
) -> Vec<meridian_proto::livechat::v1::Chat> {
    let agent = AgentId::from(agent);
    let mut chats: Vec<_> = state.parked_chats(&agent).collect();
    chats.retain(|chat| principal.covers_queue(chat.queue.as_str()));
    chats.sort_by_key(|chat| state.expected_return(chat));

    let urgent = chats.into_iter().take(PENDING_CHATS_MAX);
    urgent
        .map(|chat| view::agent_chat_to_api(state, chat, &agent))
        .collect()
}

/// Returns the recipient and the rules of the latest offer to `agent`; empty = to any agent.
fn explain_offer<'a>(chat: &'a Chat, agent: &str) -> Option<(&'a AgentId, Vec<String>)> {
    let (event, chosen) = chat.events.iter().rev().find_map(|event| {
        let mut chosen = event
            .candidates
            .iter()
            .filter(|c| c.verdict == CandidateVerdict::Chosen);
        Some((
            event,
            chosen.find(|c| agent.is_empty() || c.agent.as_str() == agent)?,
        ))
    })?;
    // Each outranked agent records the rule by which the chosen one won.
    let outranked = event
        .candidates
        .iter()
        .filter(|c| c.verdict == CandidateVerdict::Eligible);
    let mut rules = Vec::new();
    for candidate in [chosen].into_iter().chain(outranked) {
        let rule = match candidate.reason {
            DecisionReason::OnlyFreeAgent(_) => "only_free",
            _ => view::rule_name(candidate.rule()),
        };
        if !rules.iter().any(|known| known == rule) {
            rules.push(rule.to_owned());
        }
    }
    Some((&chosen.agent, rules))
}

/// Returns the agent's language that is nearest to the first matching language of the visitor.
fn find_common_language(state: &State, chat: &Chat, agent: &AgentId) -> Option<SpokenLanguage> {
    let spoken = &state.agents().get(agent)?.config.languages;
    let (_, nearest) = chat.languages.iter().find_map(|wanted| {
        let wanted = state.languages().get(&wanted.language)?;
        let distances = spoken.iter().filter_map(|spoken| {
            Some((
                wanted.distance(state.languages().get(&spoken.language)?)?,
                spoken,
            ))
        });
        distances
            .min()
            .filter(|(distance, _)| *distance <= meridian_core::limits::LANGUAGE_FORM_MAX)
    })?;
    Some(SpokenLanguage {
        language: nearest.language.to_string(),
        level: nearest.level as i32,
    })
}

fn earlier_chat_to_api(state: &State, chat: &Chat) -> EarlierChat {
    let agent = chat.answered_by.clone().unwrap_or_default();
    EarlierChat {
        chat_id: chat.id.to_string(),
        arrived_at: to_timestamp(chat.arrived),
        queue_id: chat.queue.to_string(),
        answered_by_name: state
            .agents()
            .get(&agent)
            .map(|agent| agent.config.name.clone())
            .unwrap_or_default(),
        answered_by: agent.into(),
        answer_delivery: answer_delivery_to_api(state, chat).into(),
        topic: chat.topic.clone(),
    }
}

impl PageService for PageHandler {
    async fn who_am_i(
        &self,
        request: Request<WhoAmIRequest>,
    ) -> Result<Response<WhoAmIResponse>, Status> {
        let (principal, now_ms) = (principal_of(&request), self.driver.now());
        let name = principal.audit_name(String::new());
        let may_work = !matches!(principal.role, AccessRole::Wallboard | AccessRole::Auditor);
        let state = self.driver.state();
        let agent = state
            .agents()
            .get(&AgentId::from(name.as_str()))
            .filter(|_| may_work);
        let (agent_id, agent_name) = agent
            .map(|agent| (name.clone(), agent.config.name.clone()))
            .unwrap_or_default();
        Ok(Response::new(WhoAmIResponse {
            role: principal.role.as_str().to_owned(),
            actor: Actor::new("supervisor", &name).into(),
            name,
            agent_id,
            agent_name,
            workspace_name: state.workspace().name.clone(),
            example_until: to_timestamp(state.meta().example_until),
            cluster_time: to_timestamp(now_ms),
        }))
    }

    async fn get_desk(
        &self,
        request: Request<GetDeskRequest>,
    ) -> Result<Response<GetDeskResponse>, Status> {
        let (principal, now_ms) = (principal_of(&request), self.driver.now());
        let request = request.into_inner();
        let state = self.driver.state();
        let mut schedule = None;
        if !request.agent_id.is_empty() {
            principal.check_agent(&request.agent_id)?;
            let agent = state
                .agents()
                .get(&AgentId::from(request.agent_id.as_str()));
            let agent = agent.ok_or_else(|| not_found("agent_id", "agent", &request.agent_id))?;
            // An agent without a schedule has no working days, even around an absence.
            schedule = agent
                .config
                .schedule
                .as_ref()
                .and(state.agent_schedule(&agent.config));
        }
        let days = schedule
            .map(|schedule| list_working_days(schedule, now_ms))
            .unwrap_or_default();
        let caller = principal.audit_name(String::new());
        let served = list_served_queues(&state, &request.agent_id);
        let queues = state.queues().iter().map(|(id, queue)| DeskQueue {
            queue_id: id.to_string(),
            supervised: principal.supervises_queue(&state, &caller, id.as_str()),
            may_close: principal
                .check_may_close(&state, &caller, &CloseTarget::Queue(id.clone()))
                .is_ok(),
            open: state.queue_open(queue),
            waiting: state.queue_counts(id).waiting,
            oldest_arrived_at: state.oldest_waiting(id).and_then(to_timestamp),
            backlog: state.queue_counts(id).backlog,
            oldest_backlog_at: state.oldest_in_backlog(id).and_then(to_timestamp),
            served: served.contains(id),
            decline_reasons: queue.decline_reasons.clone(),
            offer_timeout: to_duration(queue.offer_timeout_ms),
        });
        Ok(Response::new(GetDeskResponse {
            queues: queues.collect(),
            colleagues: list_colleagues(&state, &request, now_ms),
            region_ids: state.regions().keys().map(ToString::to_string).collect(),
            names: Some(list_display_names(&state)),
            shifts: days.shifts,
            breaks: days.breaks,
            has_lookups: !state.workspace().lookups.is_empty(),
            saved_replies: list_saved_replies(&state, &principal, &request.agent_id),
            tags: state.workspace().tags.clone(),
            skills: state
                .skills()
                .take(SKILLS_MAX)
                .map(ToString::to_string)
                .collect(),
            pending_chats: list_pending_chats(&state, &principal, &request.agent_id),
            cluster_time: to_timestamp(now_ms),
        }))
    }

    async fn get_chat_context(
        &self,
        request: Request<GetChatContextRequest>,
    ) -> Result<Response<GetChatContextResponse>, Status> {
        let (principal, request) = (principal_of(&request), request.into_inner());
        let staff = StaffMember {
            agent_id: request.agent_id.clone(),
            ..Default::default()
        };
        let id = ChatId::from(request.chat_id);
        let caller = ChatCaller::identify(principal, Some(staff))?.allow_lookup();
        let original = caller.authorize_original(&self.driver, id.clone()).await?;
        let visitor_id = original.visitor.clone();
        let record = caller
            .find_readable_record(&self.driver, original.clone())
            .await?;
        let named = self.driver.state().chats().get(&id).cloned();
        let chat = named.unwrap_or(original);
        let history = self.driver.history();
        let earlier = match &visitor_id {
            Some(contact) => {
                history
                    .read_visitor_chats(contact, EARLIER_CHATS_MAX)
                    .await?
            }
            None => Vec::new(),
        };
        let (offer, now_ms) = (explain_offer(&chat, &request.agent_id), self.driver.now());
        let state = self.driver.state();
        let agent = request.agent_id.into();
        Ok(Response::new(GetChatContextResponse {
            chat: Some(view::agent_chat_to_api(&state, &chat, &agent)),
            language: offer
                .as_ref()
                .and_then(|(agent, _)| find_common_language(&state, &chat, agent)),
            rules: offer.map(|(_, rules)| rules).unwrap_or_default(),
            contact: Some(contact_to_api(&record)),
            earlier_chats: earlier
                .iter()
                .filter(|earlier| {
                    earlier.id != chat.id && caller.may_read(&state, earlier, EntryList::Public)
                })
                .map(|chat| earlier_chat_to_api(&state, chat))
                .collect(),
            wrap_up_ends_at: match chat.phase {
                Phase::WrapUp { until, .. } => to_timestamp(until),
                _ => None,
            },
            cluster_time: to_timestamp(now_ms),
        }))
    }

    async fn suggest_replies(
        &self,
        request: Request<SuggestRepliesRequest>,
    ) -> Result<Response<SuggestRepliesResponse>, Status> {
        let principal = principal_of(&request);
        let request = request.into_inner();
        let staff = StaffMember {
            agent_id: request.agent_id.clone(),
            ..Default::default()
        };
        let caller = ChatCaller::identify(principal.clone(), Some(staff))?;
        let id = ChatId::from(request.chat_id.as_str());
        let chat = caller
            .authorize_read(&self.driver, &id, EntryList::Public)
            .await?;

        let context = build_reply_context(&self.driver.state(), &principal, &chat, &request);
        let replies = if request.reply_id.is_empty() {
            let library = self
                .replies
                .load_library(&self.driver, &chat.queue, ReplyAudience::Staff)
                .await;
            library.find_replies(&request.question, &context)
        } else {
            let state = self.driver.state();
            let reply = state.roster().saved_replies().get(&request.reply_id);
            let reply = reply
                .filter(|reply| may_use_reply(&state, &principal, &request.agent_id, reply))
                .ok_or_else(|| not_found("reply_id", "saved reply", &request.reply_id))?;
            vec![context.fill_reply(reply, 0)]
        };

        let replies = replies.into_iter().map(|reply| SuggestedReply {
            reply_id: reply.id,
            title: reply.title,
            text: reply.text,
        });
        Ok(Response::new(SuggestRepliesResponse {
            replies: replies.collect(),
        }))
    }

    type WatchWallboardStream = UnboxingStream<Result<Wallboard, Status>>;

    async fn watch_wallboard(
        &self,
        _: Request<WatchWallboardRequest>,
    ) -> Result<Response<Self::WatchWallboardStream>, Status> {
        Ok(Response::new(self.board.clone().stream_wallboards()))
    }

    async fn get_widget(
        &self,
        request: Request<GetWidgetRequest>,
    ) -> Result<Response<GetWidgetResponse>, Status> {
        let visit = WidgetVisit::from_request(&request);
        let visit = visit
            .ok_or_else(|| conflict("no widget is named; put /embed/WIDGET/api before the path"))?;
        let thread = VisitorThread {
            driver: &self.driver,
            visit: &visit,
        };
        let origin = visitor_origin(&request);
        let thread = thread.open(&origin, request.get_ref()).await?;

        let now_ms = self.driver.now();
        let state = self.driver.state();
        let queues = visit
            .widget
            .queues
            .iter()
            .filter_map(|id| state.queues().get(id));
        let queues = queues.map(|queue| view::widget_queue_to_api(&state, queue, now_ms));
        let branding = visit.widget.to_proto();
        Ok(Response::new(GetWidgetResponse {
            call_back: branding.call_back,
            color: branding.color,
            email: state.sends_email(),
            logo: format_image_url(&branding.id, &branding.logo),
            greetings: branding.greetings,
            texts: branding.texts,
            title: match visit.widget.title.as_str() {
                "" => state.workspace().name.clone(),
                title => title.to_owned(),
            },
            queues: queues.collect(),
            cluster_time: to_timestamp(now_ms),
            ..thread
        }))
    }
}
