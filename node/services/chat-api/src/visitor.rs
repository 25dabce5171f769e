//! The visitor service: starts, watches, leaves and rates chats.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::sync::Arc;

use crate::invitations::{InvitationOutcome, Inviter, find_shown_text};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use meridian_admission::access::chats::{ChatCaller, foreign_chat};
use meridian_admission::access::widget::WidgetVisit;
use meridian_admission::access::{Principal, Scope};
use meridian_admission::registry::Registry;
use meridian_admission::request::{principal_of, request_key, visitor_origin};
use meridian_calendar as calendar;
use meridian_core::behaviour::explain::estimated_wait;
use meridian_core::command::Command;
use meridian_core::ids::*;
use meridian_core::model::conflict::Conflict;
use meridian_core::model::contact::ContactChange;
use meridian_core::model::conversation::EntryList;
use meridian_core::model::effect::{Answer, Reject};
use meridian_core::model::event::SurveyKind;
use meridian_core::model::quality::{ChatFeedback, Feedback};
use meridian_engine::contacts::input::TypedDetails;
use meridian_engine::contacts::is_in_thread;
use meridian_engine::context::NodeContext;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::convert::quality::read_survey;
use meridian_engine::convert::time_fields::read_timestamp;
use meridian_engine::convert::{api, view};
use meridian_engine::driver::{Driver, WriteError, WriteOrigin};
use meridian_engine::language;
use meridian_engine::prepare::attach_zone_distances;
use meridian_engine::rewrite::record_feedback;
use meridian_identity::credentials::{AccessRole, tokens};
use meridian_integrations::Integrations;
use meridian_integrations::email::service::{EmailCaller, EmailHandler};
use meridian_integrations::language::infer_language;
use meridian_integrations::topics::TopicGuesser;
use meridian_proto::livechat::v1::visitor_service_server::{VisitorService, VisitorServiceServer};
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_timestamp;
use meridian_rpc::status::{conflict, invalid, permission_denied, reject_status};
use meridian_time::UtcTime;
use prost::Message as _;
use tonic::{Request, Response, Status};

use crate::chat_stream;
use crate::new_chat::build_new_chat;
use crate::reference::ReferencedStart;
use crate::source_limits::{SourceLimits, identify_network, start_error_to_status};
use crate::thread::VisitorThread;
use crate::thread::start::ChatStarter;
use crate::topic_guess::{guess_start, list_allowed_queues};
use crate::visitor_presence::VisitorPresence;

/// A larger start is validated before it waits, so that the write queue holds little memory.
const RESERVING_BYTES_MAX: usize = 16 << 10;
/// Minimum length of an unguessable request id.
const UNGUESSABLE_LENGTH: usize = 32;
/// Minimum number of distinct characters of an unguessable request id.
const UNGUESSABLE_CHARACTERS: usize = 6;

/// Sets the id of an authenticated visitor. Rejects chat tokens, and privileged fields from
/// anonymous visitors.
#[deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]
fn authorize_start(
    principal: &Principal,
    mut request: StartChatRequest,
) -> Result<StartChatRequest, Status> {
    if !principal.covers_queue(&request.queue_id) {
        return Err(permission_denied("this API key is not made for that queue"));
    }

    let mut others = request.topic_queue_ids.iter();
    if !others.all(|queue| principal.covers_queue(queue)) {
        return Err(permission_denied(
            "this API key is not made for every queue in topic_queue_ids",
        ));
    }

    match &principal.scope {
        Scope::One(name) if principal.role == AccessRole::Visitor => {
            request.visitor_id.clone_from(name)
        }
        Scope::Chat(_) => {
            return Err(permission_denied("a chat token cannot start another chat"));
        }
        Scope::Anonymous => check_anonymous_fields(&request)?,
        Scope::Any | Scope::One(_) | Scope::Team(_) | Scope::Widget(_) => {}
    }
    Ok(request)
}

/// Rejects fields that would let an anonymous visitor jump the queue or discover agents' skills.
fn check_anonymous_fields(request: &StartChatRequest) -> Result<(), Status> {
    let given = [
        ("priority", request.priority != 0),
        ("vip", request.vip),
        ("weight", request.weight != 0),
        ("channel", !request.channel.is_empty()),
        ("kind", !request.kind.is_empty()),
        ("skills", !request.skills.is_empty()),
        ("topic_queue_ids", !request.topic_queue_ids.is_empty()),
        ("visitor_id", !request.visitor_id.is_empty()),
        ("preferred_agent_id", !request.preferred_agent_id.is_empty()),
    ];

    match given.into_iter().find(|(_, given)| *given) {
        Some((field, _)) => Err(invalid(
            field,
            "cannot be set by anonymous visitors; start the chat from the website's server, with \
             an API key",
        )),
        None => Ok(()),
    }
}

/// Keeps anonymous visitors out of external queues, where their chats would never time out.
fn check_external_start(
    principal: &Principal,
    driver: &Driver,
    request: &StartChatRequest,
) -> Result<(), Status> {
    let queue = request.queue_id.as_str();
    if principal.scope == Scope::Anonymous && driver.state().is_external_queue(&queue.into()) {
        let problem = "is external; start the chat from your server, with an API key";
        return Err(invalid("queue_id", problem));
    }
    Ok(())
}

/// Validates the request id of a visitor without an id.
///
/// A retry returns the chat and its token, so the request id is the only proof of ownership. An
/// address proves nothing: phones change theirs, and offices share one.
fn check_unguessable(id: &str) -> Result<(), Status> {
    let seen: BTreeSet<u8> = id.bytes().collect();
    let is_plain = seen
        .iter()
        .all(|c| c.is_ascii_alphanumeric() || matches!(c, b'-' | b'_'));
    if id.len() >= UNGUESSABLE_LENGTH && seen.len() >= UNGUESSABLE_CHARACTERS && is_plain {
        return Ok(());
    }

    let problem = format!(
        "can be guessed, which would expose the chat; without a visitor_id, use at least \
         {UNGUESSABLE_LENGTH} random letters, digits, - and _, for example from crypto.randomUUID()"
    );
    Err(invalid("request_id", &problem))
}

/// Formats an instant as RFC 3339 with the offset of a time zone.
fn format_local_time(at: UtcTime, zone: jiff::tz::TimeZone) -> Option<String> {
    let at = jiff::Timestamp::from_millisecond(at.as_millis()).ok()?;
    let local = at.to_zoned_datetime(zone);
    Some(local.strftime("%Y-%m-%dT%H:%M:%S%:z").to_string())
}

fn availability_to_api(availability: estimated_wait::Availability) -> Availability {
    match availability {
        estimated_wait::Availability::Open => Availability::Open,
        estimated_wait::Availability::Busy => Availability::Busy,
        estimated_wait::Availability::Unstaffed => Availability::Unstaffed,
        estimated_wait::Availability::Full => Availability::Full,
        estimated_wait::Availability::Closed => Availability::Closed,
    }
}

/// Serves `VisitorService`.
pub(super) fn install(
    context: &NodeContext,
    integrations: &Integrations,
    inviter: Arc<Inviter>,
    presence: Arc<VisitorPresence>,
    registry: &mut Registry,
) {
    let handler = VisitorHandler {
        driver: context.driver.clone(),
        presence,
        source_limits: SourceLimits::new(&context.settings),
        email: integrations.email.clone(),
        topics: integrations.topics.clone(),
        inviter,
    };
    registry.add_service(VisitorServiceServer::new(handler));
}

/// A call of `StartChat`, without its request.
#[derive(Clone)]
struct StartCall<'a> {
    id: RequestKey,
    origin: WriteOrigin,
    caller: &'a EmailCaller,
    visit: Option<&'a WidgetVisit>,
    source: u64,
    network: Option<SourceDigest>,
    guessed_topic: Option<String>,
    referenced: Option<&'a ReferencedStart<'a>>,
}

/// Implements `VisitorService`.
pub struct VisitorHandler {
    driver: Arc<Driver>,
    presence: Arc<VisitorPresence>,
    source_limits: SourceLimits,
    email: Arc<EmailHandler>,
    topics: Arc<TopicGuesser>,
    inviter: Arc<Inviter>,
}

impl VisitorHandler {
    /// Returns true if a block covers the caller of a method that names no chat.
    async fn is_blocked(&self, visit: Option<&WidgetVisit>, source: u64) -> Result<bool, Status> {
        let contact = match visit {
            Some(visit) => self.thread_of(visit).find_contact_id().await?,
            None => None,
        };

        let state = self.driver.state();
        Ok(state
            .check_not_blocked(contact.as_ref(), SourceDigest::new(source))
            .is_err())
    }

    /// Returns the thread of a widget's visitor.
    fn thread_of<'a>(&'a self, visit: &'a WidgetVisit) -> VisitorThread<'a> {
        VisitorThread {
            driver: &self.driver,
            visit,
        }
    }

    async fn identify_starter(
        &self,
        principal: &Principal,
        visit: Option<&WidgetVisit>,
        request: &StartChatRequest,
    ) -> Result<ChatStarter, Status> {
        match visit {
            Some(visit) => self.thread_of(visit).identify_starter(request).await,
            None => ChatStarter::from_api(&self.driver, principal, request).await,
        }
    }

    /// Starts or resumes a visitor's chat. Returns `None` if the core rejects a stale view.
    async fn start_as(
        &self,
        starter: ChatStarter,
        call: StartCall<'_>,
        request: StartChatRequest,
    ) -> Result<Option<StartChatResponse>, Status> {
        let StartCall {
            id,
            origin,
            caller,
            visit,
            source,
            network,
            guessed_topic,
            referenced,
        } = call;
        if let Some(running) = starter.find_running(&self.driver, &id.id) {
            return Ok(Some(StartChatResponse {
                chat: Some(self.load_visitor_chat(running).await?),
                token: self.issue_start_token(visit, running).await?,
                resumed: true,
                ..Default::default()
            }));
        }

        if starter.is_unproven() {
            check_unguessable(&request.request_id)?;
        }
        let invitation = visit.and_then(|visit| {
            let token = self
                .inviter
                .verify_token(&visit.widget, &request.invitation_token)?;
            Some((find_shown_text(&visit.widget, &token)?, token))
        });
        let accepted = invitation.as_ref().map(|(_, token)| token.rule.as_str());
        let allowed_queues = list_allowed_queues(&request, visit, accepted);
        let (mut new, unreadable) = build_new_chat(&self.driver, request)?;
        new.source_waiting_max = NonZeroU32::new(self.source_limits.waiting_max);
        new.guessed_topic = guessed_topic;
        new.allowed_queues = allowed_queues;
        starter.complete_chat(&self.driver.state(), &mut new, visit);
        new.visit.source = SourceDigest::new(source);
        new.visit.network = network;
        if let Some((text, _)) = invitation {
            new.visit.invitation = non_empty(text);
        }

        let is_retry = || {
            let state = self.driver.state();
            state.requests().find(&starter.actor, &id.id).is_some()
        };
        if let Some(referenced) = referenced {
            Box::pin(referenced.complete_chat(&self.driver, &mut new)).await?;
            let repeat = Box::pin(referenced.find_repeat(&self.driver)).await?;
            // A retry of the first request gets its whole response again, with the token.
            if repeat.is_some() && !is_retry() {
                return Ok(repeat);
            }
        }

        if !is_retry() {
            self.source_limits.check_daily(source)?;
            self.source_limits
                .check_proxy_share(source, &self.driver.state())?;
        }
        if starter.has_new_address(&new) {
            let admit = |name: &_| {
                self.email
                    .admit_address(caller, name, new.visitor.or_empty())
            };
            self.email.admit_once(&starter.actor, &id, admit).await?;
        }

        let topic = new.topic.clone();
        infer_language(&self.driver, &mut new, topic.as_str().into());

        let new_id = new.chat.clone();
        let command = Command::StartChat(new);
        let written = self.driver.write(id, starter.actor, origin, command).await;
        // A copy of the ticket has won the race, perhaps at another node.
        if let Err(WriteError::Rejected(Reject::Conflict(Conflict::ReferenceInUse))) = &written
            && let Some(referenced) = referenced
            && let Some(repeat) = Box::pin(referenced.find_repeat(&self.driver)).await?
        {
            return Ok(Some(repeat));
        }

        let written = match written {
            Err(WriteError::Rejected(Reject::Conflict(Conflict::ContactChanged))) => {
                return Ok(None);
            }
            other => other.map_err(start_error_to_status)?,
        };
        let Answer::Chat { chat, ignored, .. } = written.answer else {
            return Err(Status::internal("a chat was started without an id"));
        };
        // A retry gets the chat of its first attempt, which a lagging node may not know yet.
        if chat == new_id {
            self.source_limits.count_start(source);
            if let Some((_, token)) = &invitation {
                self.inviter
                    .count_outcome(token, InvitationOutcome::Chatted);
            }
        }

        Ok(Some(StartChatResponse {
            token: self.issue_start_token(visit, &chat).await?,
            chat: Some(self.load_visitor_chat(&chat).await?),
            resumed: false,
            ignored: unreadable
                .into_iter()
                .chain(ignored)
                .map(view::ignored_to_api)
                .collect(),
        }))
    }

    /// Returns the token that `StartChat` gives for a chat. A widget also gets its cookie.
    async fn issue_start_token(
        &self,
        visit: Option<&WidgetVisit>,
        chat: &ChatId,
    ) -> Result<String, Status> {
        match visit {
            Some(visit) => self.thread_of(visit).issue_tokens(chat).await,
            None => Ok(tokens::issue_chat_token(chat, &self.driver.state()).unwrap_or_default()),
        }
    }

    /// Rejects a caller without access to a chat. The error does not reveal whether the chat
    /// exists.
    async fn authorize_chat(&self, principal: &Arc<Principal>, id: &ChatId) -> Result<(), Status> {
        let caller = ChatCaller::identify(principal.clone(), None)?;
        if principal.role != AccessRole::Operator {
            caller
                .authorize_read(&self.driver, id, EntryList::Public)
                .await?;
        }
        Ok(())
    }

    /// Rejects a caller who may not confirm the address of a chat.
    async fn authorize_verification(
        &self,
        principal: &Arc<Principal>,
        id: &ChatId,
    ) -> Result<(), Status> {
        let Scope::Widget(access) = &principal.scope else {
            return self.authorize_chat(principal, id).await;
        };

        // Both checks must see the same address.
        let caller = ChatCaller::identify(principal.clone(), None)?;
        let chat = caller.authorize_read(&self.driver, id, EntryList::Public);
        access.check_may_verify(&chat.await?.details)
    }

    async fn load_visitor_chat(&self, id: &ChatId) -> Result<VisitorChat, Status> {
        chat_stream::load_chat(&self.driver, id, view::visitor_chat_to_api).await
    }
}

impl VisitorService for VisitorHandler {
    async fn estimate_wait(
        &self,
        request: Request<EstimateWaitRequest>,
    ) -> Result<Response<EstimateWaitResponse>, Status> {
        let principal = principal_of(&request);
        if let Scope::Chat(chat) = &principal.scope {
            self.authorize_chat(&principal, chat).await?;
        }

        let visit = WidgetVisit::from_request(&request);
        let source = self
            .source_limits
            .identify_source(&request, &self.driver.state())?;
        let blocked = self.is_blocked(visit.as_deref(), source).await?;
        let shows_team = !blocked && visit.as_ref().is_some_and(|visit| visit.widget.show_team);
        let request = request.into_inner();
        // Browsers send Etc/Unknown, or zones newer than this node's data.
        let zone = calendar::zone(&request.time_zone).unwrap_or(jiff::tz::TimeZone::UTC);
        let mut start = request.chat.unwrap_or_default();
        if let Some(visit) = visit {
            // The widget asks before it knows its queues.
            if start.queue_id.is_empty() {
                start.queue_id = visit.choose_queue("").to_string();
            }
            visit.check_queue(&start.queue_id)?;
        }
        if principal.scope == Scope::Anonymous {
            check_anonymous_fields(&start)?;
        }

        if start.time_zone.is_empty() {
            start.time_zone = request.time_zone;
        }
        let (mut new, unreadable) = build_new_chat(&self.driver, start)?;
        attach_zone_distances(&self.driver.state(), &mut new);
        let command = Command::StartChat(new);
        command.validate().map_err(|r| reject_status(&r))?;
        let Command::StartChat(new) = language::attach_resolved_tags(&self.driver.state(), command)
        else {
            return Err(Status::internal(
                "language resolution changed the command type",
            ));
        };

        let state = self.driver.state();
        let estimate = state
            .estimate_new_chat(&new)
            .map_err(|r| reject_status(&r))?;
        let languages = state
            .estimate_languages(&new)
            .map_err(|r| reject_status(&r))?;

        let team = if shows_team {
            state.list_team(&new)
        } else {
            Vec::new()
        };

        let local = estimate.opens.and_then(|at| format_local_time(at, zone));
        Ok(Response::new(EstimateWaitResponse {
            availability: availability_to_api(estimate.availability).into(),
            position: estimate.place,
            bot_available: state.has_bot_for(&new),
            expected_wait: estimate.wait.map(view::wait_to_api),
            opens_at: estimate.opens.and_then(to_timestamp),
            opens_local: local.unwrap_or_default(),
            language: languages.served.unwrap_or_default().into(),
            translated_language: languages.translated.unwrap_or_default().into(),
            language_options: view::language_options_to_api(languages.options),
            ignored: unreadable.into_iter().map(view::ignored_to_api).collect(),
            blocked,
            team: team.into_iter().map(view::team_member_to_api).collect(),
        }))
    }

    async fn request_call_back(
        &self,
        request: Request<RequestCallBackRequest>,
    ) -> Result<Response<RequestCallBackResponse>, Status> {
        let origin = visitor_origin(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let chat = ChatId::from(request.chat_id);
        self.authorize_chat(&principal, &chat).await?;

        let command = Command::RequestCallBack {
            chat: chat.clone(),
            at: read_timestamp("call_back_at", request.call_back_at)?,
        };
        let actor = Actor::new("chat", chat.as_str());
        self.driver.write(id, actor, origin, command).await?;

        Ok(Response::new(RequestCallBackResponse {
            chat: Some(self.load_visitor_chat(&chat).await?),
        }))
    }

    async fn start_chat(
        &self,
        request: Request<StartChatRequest>,
    ) -> Result<Response<StartChatResponse>, Status> {
        let mut origin = visitor_origin(&request);
        let principal = principal_of(&request);
        let caller = EmailCaller::from_request(&request);
        let visit = WidgetVisit::from_request(&request);
        let visit = visit.as_deref();
        let source = self
            .source_limits
            .identify_source(&request, &self.driver.state())?;
        let network = identify_network(&request, &self.driver.state());
        let request = authorize_start(&principal, request.into_inner())?;
        check_external_start(&principal, &self.driver, &request)?;
        let referenced = ReferencedStart::parse(&principal, &request)?;
        let id = request_key(&request.request_id, &request)?;

        // The wait for a provider must not hold a write permit, nor repeat after a stale view.
        let guessed_topic = if self.topics.has_topics() {
            let guess = guess_start(&self.driver, &self.topics, &request, visit, source);
            Box::pin(guess).await
        } else {
            None
        };

        if request.encoded_len() <= RESERVING_BYTES_MAX {
            self.driver.reserve_new_chat(&mut origin).await?;
        }
        let call = StartCall {
            id,
            origin,
            caller: &caller,
            visit,
            source,
            network,
            guessed_topic,
            referenced: referenced.as_ref(),
        };

        let mut starter = self.identify_starter(&principal, visit, &request).await?;
        if starter.view_index > 0 {
            if starter.reveals_view() {
                self.driver.wait_linearizable().await?;
            } else if let Some(done) = self
                .start_as(starter, call.clone(), request.clone())
                .await?
            {
                return Ok(Response::new(done));
            }
            // The wait, or else the rejected write, has brought this replica up to date.
            starter = self.identify_starter(&principal, visit, &request).await?;
            starter.view_index = 0;
        }

        let done = self.start_as(starter, call, request).await?;
        done.map(Response::new)
            .ok_or_else(|| Status::internal("an unchecked view was rejected"))
    }

    type WatchChatStream = BoxStream<'static, Result<VisitorChat, Status>>;

    async fn watch_chat(
        &self,
        request: Request<WatchChatRequest>,
    ) -> Result<Response<Self::WatchChatStream>, Status> {
        let principal = principal_of(&request);
        let id = ChatId::from(request.into_inner().chat_id);
        self.authorize_chat(&principal, &id).await?;

        let pages = Some(&self.presence);
        let stream =
            chat_stream::stream_chat(&self.driver, pages, id.clone(), view::visitor_chat_to_api)
                .await?;

        // A sign-out or a new address may end the access while the stream runs.
        let caller = ChatCaller::identify(principal, None)?;
        let driver = self.driver.clone();
        let checked = stream.map(move |update| {
            let state = driver.state();
            match state.chats().get(&id) {
                Some(chat) if !caller.may_read(&state, chat, EntryList::Public) => {
                    Err(foreign_chat())
                }
                _ => update,
            }
        });
        Ok(Response::new(checked.boxed()))
    }

    async fn choose_language(
        &self,
        request: Request<ChooseLanguageRequest>,
    ) -> Result<Response<ChooseLanguageResponse>, Status> {
        let origin = visitor_origin(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let chat = ChatId::from(request.chat_id);
        self.authorize_chat(&principal, &chat).await?;

        let language = api::parse_tag("language", &request.language);
        let command = Command::ChooseLanguage {
            chat: chat.clone(),
            language: language.map_err(|r| reject_status(&r))?,
            resolved: None,
            inferred: false,
            doubtful: false,
        };
        let actor = Actor::new("chat", chat.as_str());
        self.driver.write(id, actor, origin, command).await?;

        Ok(Response::new(ChooseLanguageResponse {
            chat: Some(self.load_visitor_chat(&chat).await?),
        }))
    }

    async fn leave_chat(
        &self,
        request: Request<LeaveChatRequest>,
    ) -> Result<Response<LeaveChatResponse>, Status> {
        let origin = visitor_origin(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let chat = ChatId::from(request.chat_id);
        self.authorize_chat(&principal, &chat).await?;

        let actor = Actor::new("chat", chat.as_str());
        let command = Command::LeaveChat { chat: chat.clone() };
        self.driver.write(id, actor, origin, command).await?;

        let left = self.load_visitor_chat(&chat).await?;
        Ok(Response::new(LeaveChatResponse { chat: Some(left) }))
    }

    async fn rate_chat(
        &self,
        request: Request<RateChatRequest>,
    ) -> Result<Response<RateChatResponse>, Status> {
        let origin = visitor_origin(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let chat = ChatId::from(request.chat_id);
        self.authorize_chat(&principal, &chat).await?;

        let actor = Actor::new("chat", chat.as_str());
        let kind = match request.survey {
            0 => Some(SurveyKind::Csat),
            number => read_survey(number),
        };
        let new = ChatFeedback {
            chat: chat.clone(),
            feedback: Feedback::Answer {
                kind: kind.ok_or_else(|| invalid("survey", "is unknown; give the chat's"))?,
                score: request.rating,
                comment: request.comment,
            },
            evicted: None,
        };
        record_feedback(&self.driver, id, actor, origin, new).await?;

        Ok(Response::new(RateChatResponse {
            chat: Some(self.load_visitor_chat(&chat).await?),
        }))
    }

    async fn set_contact_details(
        &self,
        request: Request<SetContactDetailsRequest>,
    ) -> Result<Response<SetContactDetailsResponse>, Status> {
        let caller = EmailCaller::from_request(&request);
        let origin = visitor_origin(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let chat = ChatId::from(request.chat_id);
        self.authorize_chat(&principal, &chat).await?;

        let typed = TypedDetails {
            name: request.name,
            email: request.email,
            phone: request.phone,
        };
        let mut change = typed.parse("")?;
        if let Scope::Widget(access) = &principal.scope
            && access.is_link()
        {
            let linked = self.driver.history().find_chat(&chat).await?;
            access.check_change(&change, &linked.ok_or_else(foreign_chat)?.details)?;
            // A link that repeats the staff's address must not make it the visitor's own.
            change = ContactChange::default();
        }

        let actor = Actor::new("chat", chat.as_str());
        if let Some(address) = &change.email {
            let admit = |name: &_| self.email.admit_change(&caller, name, &chat, address);
            self.email.admit_once(&actor, &id, admit).await?;
        }

        // A token for one chat must not redirect the mail of other chats.
        let command = Command::UpdateContact {
            chat: chat.clone(),
            change: Box::new(change),
            all_chats: false,
        };
        self.driver.write(id, actor, origin, command).await?;

        Ok(Response::new(SetContactDetailsResponse {
            chat: Some(self.load_visitor_chat(&chat).await?),
        }))
    }

    async fn send_verification_code(
        &self,
        request: Request<SendVerificationCodeRequest>,
    ) -> Result<Response<SendVerificationCodeResponse>, Status> {
        let caller = EmailCaller::from_request(&request);
        let chat = ChatId::from(request.get_ref().chat_id.as_str());
        self.authorize_verification(&principal_of(&request), &chat)
            .await?;

        self.email.send_code(&caller, request.into_inner()).await?;
        Ok(Response::new(SendVerificationCodeResponse {}))
    }

    async fn verify_email(
        &self,
        request: Request<VerifyEmailRequest>,
    ) -> Result<Response<VerifyEmailResponse>, Status> {
        let origin = visitor_origin(&request);
        let chat = ChatId::from(request.get_ref().chat_id.as_str());
        self.authorize_verification(&principal_of(&request), &chat)
            .await?;

        self.email.check_code(origin, request.into_inner()).await?;
        Ok(Response::new(VerifyEmailResponse {
            chat: Some(self.load_visitor_chat(&chat).await?),
        }))
    }

    async fn issue_token(
        &self,
        request: Request<IssueTokenRequest>,
    ) -> Result<Response<IssueTokenResponse>, Status> {
        let principal = principal_of(&request);
        principal.check_may_issue_token()?;
        let chat = ChatId::from(request.into_inner().chat_id);
        self.authorize_chat(&principal, &chat).await?;
        self.load_visitor_chat(&chat).await?;
        let found = self.driver.history().find_chat(&chat).await?;
        let Some(found) = found.filter(|found| is_in_thread(found, self.driver.now())) else {
            return Err(conflict(
                "cannot issue a token: the chat was closed more than 30 days ago",
            ));
        };

        let caller = ChatCaller::identify(principal, None)?;
        let action = "issued a token for";
        caller
            .audit_sharing(&self.driver, &found, action, "")
            .await?;

        let issued = tokens::issue_chat_token(&chat, &self.driver.state());
        let token = issued.ok_or(WriteError::Starting)?;
        Ok(Response::new(IssueTokenResponse { token }))
    }
}

#[cfg(test)]
mod tests {
    use super::check_unguessable;

    #[test]
    fn rejects_guessable_request_ids() {
        for random in [
            "9b2f6c1e-53a7-4d08-b6e4-1f7c20ad95e3".to_owned(),
            uuid::Uuid::now_v7().to_string(),
            "zJ3kq-9_Xw2LmN8pQrStUvBc4DfGhY71".to_owned(),
        ] {
            assert!(check_unguessable(&random).is_ok(), "{random}");
        }
        for known in [
            "",
            "first",
            "4b0a3f6e7d1c4c5f9a8e2b6d0f1e3c5",
            &"a".repeat(32),
            &"ab-1".repeat(16),
            "00000000-0000-4000-8000-000000000001",
            "4b0a3f6e 7d1c 4c5f 9a8e 2b6d0f1e3c5a",
        ] {
            let rejection = check_unguessable(known).expect_err(known);
            assert!(rejection.message().contains("crypto.randomUUID()"));
        }
    }
}
