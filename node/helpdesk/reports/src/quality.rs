//! Serves low ratings and reviews to the staff.
//!
//! The node's store finds the chats. Their records decide what the caller sees, because the
//! history hides erased and expired chats at once.

use std::sync::Arc;

use meridian_admission::access::chats::ChatCaller;
use meridian_admission::access::{Principal, Scope};
use meridian_admission::request::{audit_actor, origin_of, principal_of};
use meridian_core::ids::{Actor, AgentId, ChatId, OrEmpty};
use meridian_core::model::conversation::EntryList;
use meridian_core::model::quality::{
    ChatFeedback, Feedback, Grade, MessageComment, Review, digest_scorecard,
};
use meridian_core::model::{ScorecardQuestion, Workspace};
use meridian_core::state::{Chat, State};
use meridian_engine::convert::ConfigValue as _;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::convert::quality::{answer_to_api, format_agent_name, review_to_api};
use meridian_engine::driver::WriteOrigin;
use meridian_engine::rewrite::record_feedback;
use meridian_identity::credentials::AccessRole;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::quality_service_server::QualityService;
use meridian_proto::scope::QueueScope;
use meridian_proto::time::to_timestamp;
use meridian_report_store::quality::start_of_week;
use meridian_report_store::{Store, StoreError};
use meridian_rpc::status::{conflict, invalid, starting_with_message};
use meridian_time::Millis;
use tonic::{Request, Response, Status};

use super::Reporting;

/// An unresolved low rating is listed for this long.
const LOW_RATING_KEPT_MS: Millis = Millis::from_days(30);
/// Low ratings in a response.
const LOW_RATINGS_MAX: usize = 50;
/// Low ratings that one call examines. Those of expired chats are left out.
const LOW_RATINGS_READ_MAX: usize = 500;
/// Reviews in a page.
const PAGE_REVIEWS: usize = 20;
/// Agents in a page of the sample.
const PAGE_AGENTS: usize = 50;
/// The oldest week of a sample, as in quality.proto.
const WEEKS_AGO_MAX: u32 = 520;

/// The caller of a request, with the name that they act under.
struct Reviewer {
    principal: Arc<Principal>,
    name: String,
    /// The actor of the caller's commands.
    actor: Actor,
    origin: WriteOrigin,
}

impl Reviewer {
    fn identify<T>(request: &Request<T>, given: &str) -> Result<Self, Status> {
        let principal = principal_of(request);
        Ok(Self {
            name: principal.audit_name(given.to_owned()),
            actor: audit_actor(&principal, given.to_owned())?,
            origin: origin_of(request),
            principal,
        })
    }

    fn to_chat_caller(&self) -> Result<ChatCaller, Status> {
        let staff = api::StaffMember {
            actor: self.name.clone(),
            ..Default::default()
        };
        ChatCaller::identify(self.principal.clone(), Some(staff))
    }

    fn supervises(&self, state: &State, queue: &str) -> bool {
        self.principal.supervises_queue(state, &self.name, queue)
    }
}

impl Reporting {
    /// Runs a query that sees all acknowledged writes. Returns the default while the store is
    /// incomplete.
    async fn query_store<T: Default + Send + 'static>(
        &self,
        query: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<(T, api::StoreStatus), Status> {
        let found = self.query(move |store, status| {
            let found = status.complete.then(|| query(store)).transpose()?;
            Ok((found.unwrap_or_default(), *status))
        });
        found.await
    }

    /// Returns a chat unless it is erased, expired, or in a queue of another supervisor.
    async fn find_supervised_chat(
        &self,
        reviewer: &Reviewer,
        id: &str,
    ) -> Result<Option<Arc<Chat>>, Status> {
        let chat = self.driver.history().find_chat(&id.into()).await?;

        let state = self.driver.state();
        Ok(chat.filter(|chat| reviewer.supervises(&state, chat.queue.as_str())))
    }

    async fn authorize_change(&self, reviewer: &Reviewer, id: &ChatId) -> Result<(), Status> {
        let caller = reviewer.to_chat_caller()?;
        let chat = caller.authorize_proposal(&self.driver, id);
        chat.await.map(drop)
    }

    /// Stores feedback, and returns the chat's new state.
    async fn write_feedback(
        &self,
        reviewer: &Reviewer,
        chat: ChatId,
        feedback: Feedback,
    ) -> Result<Response<api::ChatQuality>, Status> {
        let new = ChatFeedback {
            chat: chat.clone(),
            feedback,
            evicted: None,
        };
        let actor = reviewer.actor.clone();
        let mut origin = reviewer.origin.clone();
        origin.access = reviewer.principal.to_supervisor_access(&reviewer.name);
        let key = RequestKey::default();
        record_feedback(&self.driver, key, actor, origin, new).await?;

        self.describe_chat(reviewer, &chat).await
    }

    async fn describe_chat(
        &self,
        reviewer: &Reviewer,
        id: &ChatId,
    ) -> Result<Response<api::ChatQuality>, Status> {
        self.driver.wait_linearizable().await?;
        let caller = reviewer.to_chat_caller()?;
        let chat = caller
            .authorize_read(&self.driver, id, EntryList::Internal)
            .await?;

        let quality = quality_to_api(&self.driver.state(), &chat, &reviewer.name);
        Ok(Response::new(quality))
    }

    async fn is_hand_picked(&self, chat: &str, agent: &str) -> Result<bool, Status> {
        let size = self.driver.state().workspace().review_sample_size as usize;
        let chat = chat.to_owned();
        let agent = agent.to_owned();

        let query = move |store: &Store| store.is_sampled(&chat, &agent, size);
        let (is_sampled, status) = self.query_store(query).await?;
        if !status.complete {
            let problem = "this node is rebuilding its store; retry, or use another node";
            return Err(starting_with_message(problem.to_owned()));
        }
        Ok(!is_sampled)
    }
}

impl QualityService for Reporting {
    async fn get_chat_quality(
        &self,
        request: Request<api::GetChatQualityRequest>,
    ) -> Result<Response<api::ChatQuality>, Status> {
        let reviewer = Reviewer::identify(&request, &request.get_ref().actor)?;
        let id = ChatId::from(request.into_inner().chat_id);

        self.describe_chat(&reviewer, &id).await
    }

    async fn list_low_ratings(
        &self,
        request: Request<api::ListLowRatingsRequest>,
    ) -> Result<Response<api::ListLowRatingsResponse>, Status> {
        let reviewer = Reviewer::identify(&request, &request.get_ref().actor)?;
        let scope = reviewer.principal.queue_scope(&self.driver.state());
        let since = self.driver.now() - LOW_RATING_KEPT_MS;
        let query = move |store: &Store| {
            store.list_low_ratings(&scope, since.as_millis(), LOW_RATINGS_READ_MAX)
        };
        let (ids, status) = self.query_store(query).await?;

        let mut response = api::ListLowRatingsResponse {
            status: Some(status),
            ..Default::default()
        };
        for id in ids {
            let chat = self.find_supervised_chat(&reviewer, &id).await?;
            let Some(chat) = chat.filter(|chat| chat.quality.resolved_by.is_none()) else {
                continue;
            };
            if response.ratings.len() == LOW_RATINGS_MAX {
                response.has_more = true;
                break;
            }

            let rating = low_rating_to_api(&self.driver.state(), &chat);
            response.ratings.push(rating);
        }

        let ratings = response.ratings.iter();
        let commented: Vec<_> = ratings
            .filter(|low| low.answer.as_ref().is_some_and(|a| !a.comment.is_empty()))
            .map(|low| low.chat_id.as_str())
            .collect();
        let principal = &reviewer.principal;
        principal.audit_excerpts(&self.driver, &commented).await?;
        Ok(Response::new(response))
    }

    async fn resolve_low_rating(
        &self,
        request: Request<api::ResolveLowRatingRequest>,
    ) -> Result<Response<api::ChatQuality>, Status> {
        let reviewer = Reviewer::identify(&request, &request.get_ref().actor)?;
        let id = ChatId::from(request.into_inner().chat_id);
        self.authorize_change(&reviewer, &id).await?;

        let feedback = Feedback::Resolution(reviewer.name.clone());
        self.write_feedback(&reviewer, id, feedback).await
    }

    async fn review_chat(
        &self,
        request: Request<api::ReviewChatRequest>,
    ) -> Result<Response<api::ChatQuality>, Status> {
        let reviewer = Reviewer::identify(&request, &request.get_ref().actor)?;
        let request = request.into_inner();
        let id = ChatId::from(request.chat_id.as_str());
        self.authorize_change(&reviewer, &id).await?;

        let agent = AgentId::from(request.agent_id.as_str());
        if is_bot(&self.driver.state(), &agent) {
            return Err(invalid("agent_id", "is a bot; name a person"));
        }
        let hand_picked = self.is_hand_picked(id.as_str(), agent.as_str()).await?;
        let grades = read_grades(self.driver.state().workspace(), &request)?;

        let comments = request.comments.into_iter().map(|comment| MessageComment {
            number: comment.number,
            text: comment.text,
        });
        let review = Review {
            agent,
            reviewer: reviewer.name.clone(),
            at: None,
            grades,
            comments: comments.collect(),
            summary: request.summary,
            hand_picked,
        };
        let feedback = Feedback::Review(review);
        self.write_feedback(&reviewer, id, feedback).await
    }

    async fn list_reviews(
        &self,
        request: Request<api::ListReviewsRequest>,
    ) -> Result<Response<api::ListReviewsResponse>, Status> {
        let reviewer = Reviewer::identify(&request, &request.get_ref().actor)?;
        let request = request.into_inner();
        let is_own = reads_own_reviews(&reviewer.principal, &request.agent_id)?;
        let before = parse_page_token(&request.page_token)?;

        let key_queues = &reviewer.principal.queues;
        let scope = if is_own && key_queues.is_empty() {
            QueueScope::All
        } else if is_own {
            QueueScope::Only(key_queues.iter().map(ToString::to_string).collect())
        } else {
            reviewer.principal.queue_scope(&self.driver.state())
        };
        let query = move |store: &Store| {
            store.list_reviewed_chats(&scope, &request.agent_id, before, PAGE_REVIEWS + 1)
        };
        let (rows, status) = self.query_store(query).await?;

        let mut response = api::ListReviewsResponse {
            status: Some(status),
            ..Default::default()
        };
        if let Some(next) = rows.get(PAGE_REVIEWS) {
            response.next_page_token = (next.event + 1).to_string();
        }
        for row in rows.iter().take(PAGE_REVIEWS) {
            // A closed chat keeps its queue, so the store's filter is enough.
            let history = self.driver.history();
            let Some(chat) = history.find_chat(&row.chat.as_str().into()).await? else {
                continue;
            };
            let review = chat.quality.find_review(&row.agent);
            let review = review.map(|review| review_to_api(&self.driver.state(), &chat, review));
            response.reviews.extend(review);
        }
        Ok(Response::new(response))
    }

    async fn list_review_sample(
        &self,
        request: Request<api::ListReviewSampleRequest>,
    ) -> Result<Response<api::ListReviewSampleResponse>, Status> {
        let reviewer = Reviewer::identify(&request, &request.get_ref().actor)?;
        let request = request.into_inner();
        if request.weeks_ago > WEEKS_AGO_MAX {
            let problem = format!("is out of bounds; give 0 to {WEEKS_AGO_MAX}");
            return Err(invalid("weeks_ago", &problem));
        }

        let back = i64::from(request.weeks_ago) * Millis::from_days(7);
        let week = start_of_week((self.driver.now() - back).as_millis());
        let scope = reviewer.principal.queue_scope(&self.driver.state());
        let size = self.driver.state().workspace().review_sample_size as usize;
        let query = move |store: &Store| store.list_review_sample(&scope, week, size);
        let (mut samples, status) = self.query_store(query).await?;
        let samples = samples.split_off(&request.page_token);

        let mut response = api::ListReviewSampleResponse {
            chats: Vec::new(),
            week_starts_at: to_timestamp(week),
            next_page_token: samples.keys().nth(PAGE_AGENTS).cloned().unwrap_or_default(),
            status: Some(status),
        };
        for (agent, ids) in samples.iter().take(PAGE_AGENTS) {
            for id in ids {
                let chat = self.find_supervised_chat(&reviewer, id).await?;
                if let Some(chat) = chat.filter(|chat| chat.is_closed()) {
                    let sampled = sampled_chat_to_api(&self.driver.state(), &chat, agent);
                    response.chats.push(sampled);
                }
            }
        }
        Ok(Response::new(response))
    }
}

/// Returns true if the caller asks for their own reviews. Rejects an agent who asks for others.
fn reads_own_reviews(principal: &Principal, agent: &str) -> Result<bool, Status> {
    if principal.role != AccessRole::Agent {
        return Ok(matches!(&principal.scope, Scope::One(name) if name == agent));
    }
    if agent.is_empty() {
        return Err(invalid("agent_id", "is missing; give your agent id"));
    }

    principal.check_agent(agent)?;
    Ok(true)
}

/// Returns the event number that all reviews of a page precede.
fn parse_page_token(token: &str) -> Result<i64, Status> {
    if token.is_empty() {
        return Ok(i64::MAX);
    }

    let problem = "is malformed; give the next_page_token of the previous page";
    token.parse().map_err(|_| invalid("page_token", problem))
}

/// Pairs the grades of a request with the questions of the current scorecard.
fn read_grades(
    workspace: &Workspace,
    request: &api::ReviewChatRequest,
) -> Result<Vec<(ScorecardQuestion, Grade)>, Status> {
    let questions = workspace.current_scorecard();
    if digest_scorecard(&questions) != request.scorecard_version {
        return Err(conflict(
            "scorecard_version is not the current one; read the scorecard again",
        ));
    }
    if request.grades.len() != questions.len() {
        let given = request.grades.len();
        let problem = format!("has {given} entries; give {}", questions.len());
        return Err(invalid("grades", &problem));
    }

    let mut grades = Vec::new();
    for (i, question) in questions.into_iter().enumerate() {
        let grade = Grade::from_repr(request.grades[i] as usize);
        let problem = "is missing; give yes, partly, no or not applicable";
        let grade = grade.ok_or_else(|| invalid(&format!("grades[{i}]"), problem))?;
        grades.push((question, grade));
    }
    Ok(grades)
}

fn is_bot(state: &State, id: &AgentId) -> bool {
    state.agents().get(id).is_some_and(|agent| agent.config.bot)
}

fn quality_to_api(state: &State, chat: &Chat, reviewer: &str) -> api::ChatQuality {
    let mut candidates = Vec::new();
    for agent in chat.list_owners() {
        let is_reviewed = chat.quality.find_review(agent.as_str()).is_some();
        if chat.is_closed() && !is_reviewed && !is_bot(state, agent) && agent.as_str() != reviewer {
            candidates.push(api::ReviewCandidate {
                agent_id: agent.to_string(),
                agent_name: format_agent_name(state, agent),
            });
        }
    }

    let reviews = chat.quality.reviews.iter();
    let reviews = reviews.map(|review| review_to_api(state, chat, review));
    let scorecard = state.workspace().current_scorecard();
    api::ChatQuality {
        answer: answer_to_api(chat),
        resolved_by: chat.quality.resolved_by.or_empty().into(),
        reviews: reviews.collect(),
        candidates,
        scorecard: scorecard.iter().map(ScorecardQuestion::to_proto).collect(),
        scorecard_version: digest_scorecard(&scorecard),
    }
}

fn low_rating_to_api(state: &State, chat: &Chat) -> api::LowRating {
    let agent = chat.answered_by.as_ref();
    let agent_name = agent.map(|id| format_agent_name(state, id));

    api::LowRating {
        chat_id: chat.id.to_string(),
        queue_id: chat.queue.to_string(),
        agent_name: agent_name.unwrap_or_default(),
        visitor_name: chat.details.name.clone(),
        answer: answer_to_api(chat),
    }
}

fn sampled_chat_to_api(state: &State, chat: &Chat, agent: &str) -> api::SampledChat {
    let review = chat.quality.find_review(agent);

    api::SampledChat {
        chat_id: chat.id.to_string(),
        queue_id: chat.queue.to_string(),
        agent_id: agent.to_owned(),
        agent_name: format_agent_name(state, &agent.into()),
        closed_at: to_timestamp(chat.closed),
        review: review.map(|review| review_to_api(state, chat, review)),
    }
}
