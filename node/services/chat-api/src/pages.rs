//! The page service: reads for the desk, the wallboard and the widget.

use std::sync::Arc;

use meridian_admission::access::Principal;
use meridian_admission::access::chats::ChatCaller;
use meridian_admission::access::widget::WidgetVisit;
use meridian_admission::registry::Registry;
use meridian_admission::request::{principal_of, visitor_origin};
use meridian_core::ids::{Actor, AgentId, ChatId};
use meridian_core::model::Phase;
use meridian_core::model::conversation::EntryList;
use meridian_core::model::reason::{Candidate, CandidateVerdict, DecisionReason};
use meridian_core::model::timeline::{EventKind, TimelineEvent};
use meridian_core::state::{Chat, State};
use meridian_engine::context::NodeContext;
use meridian_engine::convert::ConfigValue as _;
use meridian_engine::convert::contact::reader_contact_to_api;
use meridian_engine::convert::formatting::{parse_text, spans_to_api};
use meridian_engine::convert::view;
use meridian_engine::driver::Driver;
use meridian_engine::images::format_image_url;
use meridian_identity::credentials::AccessRole;
use meridian_integrations::Integrations;
use meridian_integrations::bots::answers::{ReplyAudience, ReplyContext, ReplyIndex};
use meridian_integrations::email::{choose_signature, format_signature};
use meridian_integrations::matching::{QuestionMatcher, QuestionSource};
use meridian_proto::livechat::v1::page_service_server::{PageService, PageServiceServer};
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_timestamp;
use meridian_rpc::status::{conflict, not_found};
use meridian_rpc::unboxing::UnboxingStream;
use tonic::{Request, Response, Status};

use crate::desk::{may_use_reply, read_desk};
use crate::other_chats::list_other_chats;
use crate::thread::VisitorThread;
use crate::wallboard::WallboardFeed;

/// Serves `PageService`.
pub(super) fn install(context: &NodeContext, integrations: &Integrations, registry: &mut Registry) {
    let handler = PageHandler {
        driver: context.driver.clone(),
        board: WallboardFeed::new(context.driver.clone()),
        matcher: integrations.matcher.clone(),
        replies: ReplyIndex::default(),
        email_from: read_email_from(context),
    };
    registry.add_service(PageServiceServer::new(handler));
}

/// Implements `PageService`.
pub struct PageHandler {
    driver: Arc<Driver>,
    board: Arc<WallboardFeed>,
    matcher: Arc<QuestionMatcher>,
    replies: ReplyIndex,
    /// The address from which this node sends email; empty = none.
    email_from: String,
}

/// Returns the address from which this node sends email; empty = none.
pub(crate) fn read_email_from(context: &NodeContext) -> String {
    let from = context.settings.email.email_from.as_ref();
    from.map(|from| from.email.to_string()).unwrap_or_default()
}

/// Builds the response of `WhoAmI`.
pub(crate) fn describe_caller(
    driver: &Driver,
    principal: &Principal,
    email_from: &str,
) -> WhoAmIResponse {
    let now = driver.now();
    let name = principal.audit_name(String::new());
    let may_work = !matches!(principal.role, AccessRole::Wallboard | AccessRole::Auditor);
    let state = driver.state();
    let agent = state
        .agents()
        .get(&AgentId::from(name.as_str()))
        .filter(|_| may_work);
    let (agent_id, agent_name) = agent
        .map(|agent| (name.clone(), agent.config.name.clone()))
        .unwrap_or_default();
    let spoken = agent.iter().flat_map(|agent| &agent.config.languages);
    let agent_languages = spoken.map(|spoken| spoken.language.to_string()).collect();
    let workspace = state.workspace();
    let author = agent.map_or_else(|| state.supervisor_name(&name), |a| a.config.name.as_str());
    let sign = |support| {
        let template = choose_signature(workspace, support);
        format_signature(template, author, &workspace.name)
    };

    let supports = workspace.support_addresses.iter();
    let special = supports.filter(|s| !s.email_from.is_empty() || !s.email_signature.is_empty());
    let address_senders = special.map(|support| AddressSender {
        support_address: support.address.clone(),
        email_from: support
            .split_sender()
            .map_or(email_from, |own| own.1)
            .to_owned(),
        email_signature: sign(Some(support)),
    });

    WhoAmIResponse {
        email_from: email_from.to_owned(),
        email_signature: sign(None),
        address_senders: address_senders.collect(),
        role: principal.role.as_str().to_owned(),
        actor: Actor::new("supervisor", &name).into(),
        display_name: state.supervisor_name(&name).to_owned(),
        name,
        agent_id,
        agent_name,
        agent_languages,
        workspace_name: state.workspace().name.clone(),
        example_until: to_timestamp(state.meta().example_until),
        cluster_time: to_timestamp(now),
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
    let name = agent.map_or_else(
        || state.supervisor_name(&id),
        |agent| agent.config.name.as_str(),
    );

    ReplyContext::new(state, chat, name).prefer_language(chat.language.served.as_ref())
}

/// Returns `topic` or `topic_lapsed` if the skill of a chat's topic had a part in an offer.
fn find_topic_rule(
    state: &State,
    chat: &Chat,
    offer: &TimelineEvent,
    chosen: &Candidate,
) -> Option<&'static str> {
    // The visitor's own agent goes first, whatever the topic.
    if matches!(chosen.reason, DecisionReason::Affinity(_)) {
        return None;
    }
    let mut reasons = offer.candidates.iter().map(|c| &c.reason);
    if reasons.any(|reason| matches!(reason, DecisionReason::Topic(_))) {
        return Some("topic");
    }

    // A guess that came after the offer had no part in it.
    let mut later = chat.events.iter().filter(|event| event.index > offer.index);
    if later.any(|event| event.kind == EventKind::TopicGuessed) {
        return None;
    }

    chat.guess.find_skill_topic(state.workspace())?;
    let skill = chat.guess.skill.as_ref()?;
    let agent = &state.agents().get(&chosen.agent)?.config;
    let has_skill = agent.skills.iter().any(|own| own.skill == *skill);
    (!has_skill && !agent.bot).then_some("topic_lapsed")
}

/// Returns the recipient and the rules of the latest offer to `agent`; empty = to any agent.
fn explain_offer<'a>(
    state: &State,
    chat: &'a Chat,
    agent: &str,
) -> Option<(&'a AgentId, Vec<String>)> {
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
    let topic_rule = find_topic_rule(state, chat, event, chosen);
    let mut rules = Vec::from_iter(topic_rule.map(str::to_owned));
    for candidate in [chosen].into_iter().chain(outranked) {
        let rule = match candidate.reason {
            DecisionReason::OnlyFreeAgent(_) => "only_free",
            DecisionReason::Topic(_) => continue,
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

impl PageService for PageHandler {
    async fn who_am_i(
        &self,
        request: Request<WhoAmIRequest>,
    ) -> Result<Response<WhoAmIResponse>, Status> {
        let caller = describe_caller(&self.driver, &principal_of(&request), &self.email_from);
        Ok(Response::new(caller))
    }

    async fn get_desk(
        &self,
        request: Request<GetDeskRequest>,
    ) -> Result<Response<GetDeskResponse>, Status> {
        let desk = read_desk(&self.driver, &principal_of(&request), request.get_ref())?;
        Ok(Response::new(desk))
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
        let original = caller.authorize_details(&self.driver, id.clone()).await?;
        let earlier_chats = list_other_chats(&self.driver, &caller, &original).await?;
        let record = caller
            .find_readable_record(&self.driver, original.clone())
            .await?;
        let named = self.driver.state().chats().get(&id).cloned();
        let chat = named.unwrap_or(original);
        let now_ms = self.driver.now();
        let state = self.driver.state();
        let offer = explain_offer(&state, &chat, &request.agent_id);
        let agent = request.agent_id.into();
        let reader = &caller.participant.person;
        Ok(Response::new(GetChatContextResponse {
            chat: Some(view::agent_chat_to_api(&state, &chat, &agent)),
            language: offer
                .as_ref()
                .and_then(|(agent, _)| find_common_language(&state, &chat, agent)),
            rules: offer.map(|(_, rules)| rules).unwrap_or_default(),
            contact: Some(reader_contact_to_api(&state, &record, reader)),
            earlier_chats,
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
            // The desk asks after each message of the visitor, whose limits therefore apply.
            let source = QuestionSource::from(&*chat);
            let meaning = self
                .matcher
                .score_meaning(&library.examples, &source, &request.question)
                .await;
            library.find_replies(&request.question, &meaning, &context)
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

    async fn preview_markdown(
        &self,
        request: Request<PreviewMarkdownRequest>,
    ) -> Result<Response<PreviewMarkdownResponse>, Status> {
        let formatted = parse_text(request.into_inner().text, TextFormat::Markdown);
        Ok(Response::new(PreviewMarkdownResponse {
            spans: spans_to_api(formatted.view()),
            text: formatted.text,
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
        // A sign-in takes a chat from one proof to another, and its commands check both.
        let mut origin = visitor_origin(&request);
        origin.access.holder = None;
        let thread = thread.open(&origin, request.get_ref()).await?;

        let now_ms = self.driver.now();
        let state = self.driver.state();
        let queues = visit
            .widget
            .queues
            .iter()
            .filter_map(|id| state.queues().get(id));
        let queues = queues.map(|queue| view::widget_queue_to_api(&state, queue, now_ms));
        let supports = &state.workspace().support_addresses;
        let mut queue_ids = visit.widget.queues.iter();
        let support = queue_ids.find_map(|id| supports.iter().find(|s| s.queue == *id));
        let branding = visit.widget.to_proto();
        Ok(Response::new(GetWidgetResponse {
            support_address: support.map(|s| s.address.clone()).unwrap_or_default(),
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
