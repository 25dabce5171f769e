//! What a visitor's page calls.

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_proto::livechat::v1::visitor_service_server::VisitorService;
use meridian_proto::livechat::v1::*;
use meridian_routing::command::{Command, NewChat};
use meridian_routing::effect::{Answer, UnmetPreference};
use meridian_routing::ids::*;
use meridian_routing::limits::CHAT_LANGUAGES_MAX;
use meridian_routing::estimated_wait::Availability as Found;
use tonic::{Request, Response, Status};

use super::waiting_limit::{PlaceLimit, Reservation};
use super::status::{conflict, driver_status, invalid, reject_status};
use super::{UnboxingStream, format_actor, chat_stream, permission_denied, unauthenticated, overloaded, request_key, principal_of};
use crate::access::{Scope, AccessRole, Principal, tokens};
use crate::convert::command::RequestKey;
use crate::convert::{api, view};
use crate::driver::{WriteError, Driver, WriteOrigin};
use crate::visitor_presence::VisitorPresence;
use crate::{calendar, language, metrics};

/// Shortest request id that cannot be guessed, and the fewest different characters in it.
const UNGUESSABLE: (usize, usize) = (32, 6);

/// Actor of visitors, alone for one without a name.
const VISITOR: &str = "visitor";

/// Where a visitor's write comes from.
fn origin<T>(request: &Request<T>) -> WriteOrigin {
    WriteOrigin {
        visitor: true,
        ..super::origin_of(request)
    }
}

/// Whoever is known by name asks in that name; of whom nothing is known decides nothing that only the company may.
fn asked_by(who: &Principal, mut ask: StartChatRequest) -> Result<StartChatRequest, Status> {
    match &who.scope {
        Scope::One(name) if who.role == AccessRole::Visitor => ask.visitor_id.clone_from(name),
        Scope::Chat(_) => {
            return Err(permission_denied(
                "the token is for one chat, and starts no other",
            ));
        }
        Scope::Anonymous => check_stranger(&ask)?,
        _ => {}
    }
    Ok(ask)
}

/// Rejects fields that let an unknown visitor pass others, or learn what agents can do.
fn check_stranger(ask: &StartChatRequest) -> Result<(), Status> {
    let given = [
        ("priority", ask.priority != 0),
        ("vip", ask.vip),
        ("weight", ask.weight != 0),
        ("channel", !ask.channel.is_empty()),
        ("kind", !ask.kind.is_empty()),
        ("skills", !ask.skills.is_empty()),
        ("visitor_id", !ask.visitor_id.is_empty()),
        ("owner_agent_id", !ask.owner_agent_id.is_empty()),
    ];
    match given.into_iter().find(|(_, given)| *given) {
        Some((field, _)) => Err(invalid(
            field,
            "is not for visitors of whom nothing is known to say; have the website's server start the chat, with an API key",
        )),
        None => Ok(()),
    }
}

/// Checks the request id of a visitor without a name. A repeat gets the chat and its token, so the id is the only proof
/// that it comes from the same page. An address proves nothing: phones change theirs, and offices share one.
fn check_unguessable(id: &str) -> Result<(), Status> {
    let (length, different) = UNGUESSABLE;
    let plain = |c: &u8| c.is_ascii_alphanumeric() || matches!(c, b'-' | b'_');
    let seen: BTreeSet<u8> = id.bytes().collect();
    if id.len() >= length && seen.len() >= different && seen.iter().all(plain) {
        return Ok(());
    }
    let problem = format!(
        "can be guessed, and gives the chat to whoever repeats it; without a visitor_id give at least {length} random \
         letters, digits, - and _, such as crypto.randomUUID() makes"
    );
    Err(invalid("request_id", &problem))
}

/// Serves visitors.
pub struct Visitors {
    driver: Arc<Driver>,
    pages: Arc<VisitorPresence>,
    places: Arc<PlaceLimit>,
}

impl Visitors {
    /// Serves from this node's driver. Visitors of whom nothing is known hold at most `places_max` places of a queue by address.
    pub fn new(driver: Arc<Driver>, places_max: u32) -> Self {
        Self {
            driver,
            pages: Arc::default(),
            places: PlaceLimit::new(places_max),
        }
    }

    /// Reserves the place of a visitor of whom nothing is known; `None` for others, and for a request that was answered.
    fn reserve(
        &self,
        who: &Principal,
        (id, origin): (&RequestKey, &WriteOrigin),
        new: &NewChat,
    ) -> Result<Option<Reservation>, Status> {
        let state = self.driver.state();
        if who.scope != Scope::Anonymous || state.cached_request(VISITOR, &id.id).is_some() {
            return Ok(None);
        }
        let address = origin.source.and_then(|source| source.address);
        let reserved = self
            .places
            .reserve(&state, address, (&new.queue, &new.chat));
        reserved.map(Some).ok_or_else(|| {
            metrics::observe_rejection("call", "places");
            overloaded("too many chats from your address wait in this queue: wait until one is answered (--public-places-max)")
        })
    }

    /// Reads what a visitor asks for, and names the languages that cannot be read.
    fn new_chat(&self, mut ask: StartChatRequest) -> Result<(NewChat, Vec<UnmetPreference>), Status> {
        let mut ignored = Vec::new();
        let mut ignore = |text: &String, reason: String| {
            ignored.push(UnmetPreference {
                field: "languages".to_owned(),
                value: text.clone(),
                reason,
            });
        };
        let mut count = 0;
        ask.languages.retain(|text| {
            if meridian_language::visitor_languages(text).is_empty() {
                ignore(text, "it is not a known language".to_owned());
                return false;
            }
            count += 1;
            if count > CHAT_LANGUAGES_MAX {
                ignore(text, format!("only the first {CHAT_LANGUAGES_MAX} count"));
            }
            count <= CHAT_LANGUAGES_MAX
        });
        if ask.languages.is_empty() && ask.accept_language.is_empty() {
            // None is known: any agent will do.
            ask.accept_language = "*".to_owned();
        }
        let new = NewChat {
            chat: ChatId::from(self.driver.new_id()),
            queue: QueueId::from(ask.queue_id),
            languages: api::parse_visitor_languages(&ask.languages, &ask.accept_language)
                .map_err(|r| reject_status(&r))?,
            resolved: Vec::new(),
            region: (!ask.region_id.is_empty()).then_some(RegionId::from(ask.region_id)),
            visitor: ask.visitor_id,
            skills: api::skills_from_api(&ask.skills),
            priority: ask.priority,
            weight: ask.weight,
            topic: ask.topic,
            vip: ask.vip,
            channel: ask.channel,
            kind: ask.kind,
            owner: (!ask.owner_agent_id.is_empty()).then_some(AgentId::from(ask.owner_agent_id)),
            lease_ms: ask.lease_ms,
        };
        Ok((new, ignored))
    }

    /// Rejects a caller that may not follow a chat, in the same words whether or not there is one.
    async fn may(&self, who: &Principal, id: &ChatId) -> Result<(), Status> {
        let may = match &who.scope {
            Scope::Any => true,
            Scope::Chat(own) if own != id => false,
            // A chat's token is valid for as long as the cluster keeps the chat at hand.
            Scope::Chat(_) => {
                let kept = self.visitor_of(id).await?.is_some();
                return kept.then_some(()).ok_or_else(|| {
                    unauthenticated("the chat of this token was closed more than ten minutes ago")
                });
            }
            Scope::One(visitor) if who.role == AccessRole::Visitor => {
                self.visitor_of(id).await?.as_ref() == Some(visitor)
            }
            Scope::One(_) => true,
            Scope::Anonymous => false,
        };
        may.then_some(())
            .ok_or_else(|| permission_denied("this is not your chat"))
    }

    /// The visitor of a chat that is open, or was closed within the last ten minutes.
    async fn visitor_of(&self, id: &ChatId) -> Result<Option<String>, Status> {
        if !self.driver.state().chats().contains_key(id) {
            // This replica may lag behind the one that took the chat.
            self.driver.wait_linearizable().await.map_err(|e| driver_status(&e))?;
        }
        let state = self.driver.state();
        Ok(state.chats().get(id).map(|c| c.visitor.clone()))
    }

    async fn chat(&self, id: &ChatId) -> Result<VisitorChat, Status> {
        chat_stream::chat(&self.driver, id, view::visitor_chat_to_api).await
    }
}

#[tonic::async_trait]
impl VisitorService for Visitors {
    async fn get_outlook(
        &self,
        request: Request<GetOutlookRequest>,
    ) -> Result<Response<GetOutlookResponse>, Status> {
        let who = principal_of(&request);
        if let Scope::Chat(chat) = &who.scope {
            self.may(&who, chat).await?;
        }
        let ask = request.into_inner();
        // Browsers send Etc/Unknown, or zones newer than this node's data.
        let zone = calendar::zone(&ask.zone).unwrap_or(jiff::tz::TimeZone::UTC);
        let asked = ask.chat.unwrap_or_default();
        if who.scope == Scope::Anonymous {
            check_stranger(&asked)?;
        }
        let (new, unreadable) = self.new_chat(asked)?;
        let command = Command::StartChat(new);
        command.validate().map_err(|r| reject_status(&r))?;
        let Command::StartChat(new) = language::attach_resolved_tags(&self.driver.state(), command) else {
            return Err(Status::internal("a question changed under way"));
        };
        let state = self.driver.state();
        let outlook = state.estimate_new_chat(&new).map_err(|r| reject_status(&r))?;
        let local = outlook.opens.and_then(|at| {
            let at = jiff::Timestamp::from_millisecond(at).ok()?;
            Some(
                at.to_zoned_datetime(zone)
                    .strftime("%Y-%m-%dT%H:%M:%S%:z")
                    .to_string(),
            )
        });
        let chance = match outlook.availability {
            Found::Open => Chance::Open,
            Found::Busy => Chance::Busy,
            Found::Unstaffed => Chance::Unstaffed,
            Found::Full => Chance::Full,
            Found::Closed => Chance::Closed,
        };
        Ok(Response::new(GetOutlookResponse {
            chance: chance.into(),
            position: outlook.place,
            expected_wait: outlook.wait.map(view::wait_to_api),
            opens_ms: outlook.opens.unwrap_or(0),
            opens_local: local.unwrap_or_default(),
            ignored: unreadable.into_iter().map(view::ignored_to_api).collect(),
        }))
    }

    async fn leave_message(
        &self,
        request: Request<LeaveMessageRequest>,
    ) -> Result<Response<LeaveMessageResponse>, Status> {
        let (origin, who) = (origin(&request), principal_of(&request));
        let ask = request.into_inner();
        let id = request_key(&ask.request_id, &ask)?;
        let chat = ChatId::from(ask.chat_id);
        self.may(&who, &chat).await?;
        let command = Command::LeaveMessage {
            chat: chat.clone(),
            text: ask.text,
            contact: ask.contact,
            at: ask.call_back_at_ms,
        };
        self.driver
            .write(id, format_actor("chat", chat.as_str()), origin, command)
            .await
            .map_err(|e| driver_status(&e))?;
        Ok(Response::new(LeaveMessageResponse {
            chat: Some(self.chat(&chat).await?),
        }))
    }

    async fn start_chat(
        &self,
        request: Request<StartChatRequest>,
    ) -> Result<Response<StartChatResponse>, Status> {
        let (origin, who) = (origin(&request), principal_of(&request));
        let ask = asked_by(&who, request.into_inner())?;
        let id = request_key(&ask.request_id, &ask)?;
        if ask.visitor_id.is_empty() {
            check_unguessable(&ask.request_id)?;
        }
        let (new, unreadable) = self.new_chat(ask)?;
        let place = self.reserve(&who, (&id, &origin), &new)?;
        let written = self
            .driver
            .write(
                id,
                format_actor(VISITOR, &new.visitor),
                origin,
                Command::StartChat(new),
            )
            .await
            .map_err(|e| driver_status(&e))?;
        let Answer::Chat { chat, ignored, .. } = written.answer else {
            return Err(Status::internal("a chat was started but not named"));
        };
        if let Some(place) = place {
            place.keep(&chat);
        }
        let shown = self.chat(&chat).await?;
        let token = tokens::issue_chat_token(&chat, &self.driver.state());
        Ok(Response::new(StartChatResponse {
            chat: Some(shown),
            token: token.unwrap_or_default(),
            ignored: unreadable
                .into_iter()
                .chain(ignored)
                .map(view::ignored_to_api)
                .collect(),
        }))
    }

    type WatchChatStream = UnboxingStream<Result<VisitorChat, Status>>;

    async fn watch_chat(
        &self,
        request: Request<WatchChatRequest>,
    ) -> Result<Response<Self::WatchChatStream>, Status> {
        let who = principal_of(&request);
        let id = ChatId::from(request.into_inner().chat_id);
        self.may(&who, &id).await?;
        let pages = Some(&self.pages);
        let stream = chat_stream::watch(&self.driver, pages, id, view::visitor_chat_to_api).await?;
        Ok(Response::new(stream))
    }

    async fn leave_chat(
        &self,
        request: Request<LeaveChatRequest>,
    ) -> Result<Response<LeaveChatResponse>, Status> {
        let (origin, who) = (origin(&request), principal_of(&request));
        let ask = request.into_inner();
        let id = request_key(&ask.request_id, &ask)?;
        let chat = ChatId::from(ask.chat_id);
        self.may(&who, &chat).await?;
        self.driver
            .write(
                id,
                format_actor("chat", chat.as_str()),
                origin,
                Command::LeaveChat { chat: chat.clone() },
            )
            .await
            .map_err(|e| driver_status(&e))?;
        Ok(Response::new(LeaveChatResponse {
            chat: Some(self.chat(&chat).await?),
        }))
    }

    async fn rate_chat(
        &self,
        request: Request<RateChatRequest>,
    ) -> Result<Response<RateChatResponse>, Status> {
        let (origin, who) = (origin(&request), principal_of(&request));
        let ask = request.into_inner();
        let id = request_key(&ask.request_id, &ask)?;
        let chat = ChatId::from(ask.chat_id);
        self.may(&who, &chat).await?;
        let who = format_actor("chat", chat.as_str());
        let command = Command::RateChat {
            chat: chat.clone(),
            stars: ask.stars,
            comment: ask.comment,
        };
        self.driver
            .write(id, who, origin, command)
            .await
            .map_err(|e| driver_status(&e))?;
        Ok(Response::new(RateChatResponse {
            chat: Some(self.chat(&chat).await?),
        }))
    }

    async fn issue_token(
        &self,
        request: Request<IssueTokenRequest>,
    ) -> Result<Response<IssueTokenResponse>, Status> {
        let who = principal_of(&request);
        let chat = ChatId::from(request.into_inner().chat_id);
        self.may(&who, &chat).await?;
        self.chat(&chat).await?;
        if !self.driver.state().chats().contains_key(&chat) {
            return Err(conflict(
                "the chat was closed more than ten minutes ago, so a token would open nothing",
            ));
        }
        let issued = tokens::issue_chat_token(&chat, &self.driver.state());
        let token = issued.ok_or_else(|| driver_status(&WriteError::Starting))?;
        Ok(Response::new(IssueTokenResponse { token }))
    }
}

#[cfg(test)]
mod tests {
    use super::check_unguessable;

    #[test]
    fn only_a_long_random_request_id_proves_whose_chat_it_is() {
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
            let refused = check_unguessable(known).expect_err(known);
            assert!(refused.message().contains("crypto.randomUUID()"));
        }
    }
}
