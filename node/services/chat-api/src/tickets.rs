//! The ticket service, by which another helpdesk states its tickets.
//!
//! The core compares a statement with the chats that it holds. A ticket that closed long ago is
//! only in the history, and so is the revision of an erased one, so this handler compares those.

use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use meridian_admission::access::Principal;
use meridian_admission::access::chats::foreign_chat;
use meridian_admission::registry::Registry;
use meridian_admission::request::{origin_of, principal_of, request_key};
use meridian_core::command::{Command, NewChat};
use meridian_core::ids::{Actor, ContactId, OrEmpty, non_empty};
use meridian_core::model::conflict::Conflict;
use meridian_core::model::effect::{Answer, Reject, UnmetPreference};
use meridian_core::model::ticket::{Ticket, TicketStatus, check_newer};
use meridian_core::state::{Chat, State};
use meridian_engine::context::NodeContext;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::convert::view::ignored_to_api;
use meridian_engine::driver::{Driver, WriteError, WriteOrigin};
use meridian_engine::rewrite::rewrite_for_caller;
use meridian_integrations::language::infer_language;
use meridian_proto::livechat::v1::ticket_service_server::{TicketService, TicketServiceServer};
use meridian_proto::livechat::v1::{self as api, PutTicketRequest, PutTicketResponse};
use meridian_proto::time::to_timestamp;
use meridian_rpc::status::{invalid, permission_denied, reject_status};
use tonic::{Request, Response, Status};

use crate::new_chat::build_new_chat;
use crate::reference::read_reference;

/// Attempts of one put. Each further one means that the history has changed meanwhile.
const ATTEMPTS_MAX: usize = 8;

/// Serves `TicketService`.
pub(super) fn install(context: &NodeContext, registry: &mut Registry) {
    let driver = context.driver.clone();
    registry.add_service(TicketServiceServer::new(TicketHandler { driver }));
}

struct TicketHandler {
    driver: Arc<Driver>,
}

impl TicketService for TicketHandler {
    async fn put_ticket(
        &self,
        request: Request<PutTicketRequest>,
    ) -> Result<Response<PutTicketResponse>, Status> {
        let origin = origin_of(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let call = PutCall {
            driver: &self.driver,
            key: request_key(&request.request_id, &request)?,
            reference: read_reference(&principal, &request.reference)?,
            origin,
            principal,
            request,
        };

        for _ in 0..ATTEMPTS_MAX {
            if let Some(response) = Box::pin(call.attempt()).await? {
                return Ok(Response::new(response));
            }
        }
        Err(WriteError::Busy.into())
    }
}

/// One call of `PutTicket`.
struct PutCall<'a> {
    driver: &'a Driver,
    key: RequestKey,
    /// The reference, as `NAMESPACE:REFERENCE`.
    reference: String,
    origin: WriteOrigin,
    principal: Arc<Principal>,
    request: PutTicketRequest,
}

impl PutCall<'_> {
    /// Puts the ticket. Returns `None` if the history has changed since this node read it.
    async fn attempt(&self) -> Result<Option<PutTicketResponse>, Status> {
        self.driver.wait_linearizable().await?;
        let view_index = self.driver.state().meta().index;
        let stored = self.find_stored().await?;
        let stored = stored.as_deref();
        let revision = self.find_revision(stored).await?;

        if self.request.revision == 0 {
            return Ok(Some(self.build_response(stored, revision, Vec::new())));
        }
        if let Err(stale) = check_newer(self.request.revision, revision) {
            return Ok(Some(self.build_response(stored, revision, vec![stale])));
        }
        let Some((mut new, mut ignored)) = self.build_statement(stored)? else {
            return Ok(Some(PutTicketResponse::default()));
        };
        new.visit.view_index = NonZeroU64::new(view_index);

        let Some(unmet) = self.write_statement(stored, new).await? else {
            return Ok(None);
        };
        ignored.extend(unmet);

        // The record may have been erased meanwhile, or `StartChat` may have taken its reference.
        let current = self.find_stored().await?;
        let revision = current.as_ref().map_or(0, |chat| chat.find_revision());
        Ok((revision >= self.request.revision)
            .then(|| self.build_response(current.as_deref(), revision, ignored)))
    }

    /// Returns the ticket's newest chat. Fails if the caller's key does not cover its queue.
    async fn find_stored(&self) -> Result<Option<Arc<Chat>>, Status> {
        let history = self.driver.history();
        match history.find_by_reference(&self.reference).await? {
            Some(chat) if !self.principal.covers_queue(chat.queue.as_str()) => Err(foreign_chat()),
            found => Ok(found),
        }
    }

    /// Returns the revision that a statement must exceed, also if its chat was erased.
    async fn find_revision(&self, stored: Option<&Chat>) -> Result<u64, Status> {
        let revision = stored.map_or(0, Chat::find_revision);
        // An open ticket has outranked all its earlier chats.
        if revision > 0 && stored.is_some_and(|chat| !chat.has_ended()) {
            return Ok(revision);
        }

        let history = self.driver.history();
        Ok(revision.max(history.read_erased_revision(&self.reference).await?))
    }

    /// Converts the request, and lists the values that it ignores. Returns `None` for the close of
    /// an unknown ticket without a queue.
    fn build_statement(
        &self,
        stored: Option<&Chat>,
    ) -> Result<Option<(NewChat, Vec<UnmetPreference>)>, Status> {
        let request = self.request.clone();
        let status = TicketStatus::from_repr(request.status as usize)
            .ok_or_else(|| invalid("status", "is missing; give open, pending or closed"))?;
        let queue_id = request.queue_id;
        if queue_id.is_empty() {
            match (status, stored) {
                (TicketStatus::Closed, Some(_)) => {}
                (TicketStatus::Closed, None) => return Ok(None),
                _ => return Err(invalid("queue_id", "is missing; give an external queue")),
            }
        } else if !self.principal.covers_queue(&queue_id) {
            return Err(permission_denied(format!(
                "queue_id: this API key is not made for queue '{queue_id}'; correct the id, or \
                 create a key that names it"
            )));
        }

        // A browser's list is the kind of language that the customer's words may correct.
        let language_source = match request.languages.is_empty() {
            true => api::LanguageSource::Browser,
            false => api::LanguageSource::Unspecified,
        };
        let visitor = ContactId::from_given(&self.principal.namespace, &request.visitor_id);
        let start = api::StartChatRequest {
            queue_id,
            topic: request.topic,
            languages: request.languages,
            language_source: language_source.into(),
            skills: request.skills,
            priority: request.priority,
            vip: request.vip,
            time_zone: request.time_zone,
            region_id: request.region_id,
            visitor_id: request.visitor_id,
            preferred_agent_id: request.preferred_agent_id,
            channel: request.channel,
            kind: request.kind,
            weight: request.weight,
            ..Default::default()
        };
        let (mut new, ignored) = build_new_chat(self.driver, start)?;

        new.visitor = visitor;
        new.visit.reference = Some(self.reference.clone());
        new.visit.ticket = Some(Box::new(Ticket {
            revision: request.revision,
            status,
            owner: non_empty(request.owner_id),
        }));
        if let Some(previous) = stored.filter(|chat| chat.has_ended()) {
            new.visit.previous_chat = Some(previous.id.clone());
            new.last_agent.clone_from(&previous.answered_by);
        }
        let topic = new.topic.clone();
        infer_language(self.driver, &mut new, topic.as_str().into());
        Ok(Some((new, ignored)))
    }

    /// Writes a statement, and returns the preferences that it cannot meet. Returns `None` if the
    /// history has changed since `stored` was read.
    async fn write_statement(
        &self,
        stored: Option<&Chat>,
        new: NewChat,
    ) -> Result<Option<Vec<UnmetPreference>>, Status> {
        let command = Command::PutTicket(new.clone());
        command.validate().map_err(|r| reject_status(&r))?;

        let stays_closed = self.request.status() == api::TicketStatus::Closed;
        if let Some(closed) = stored.filter(|chat| chat.is_closed() && stays_closed) {
            let checked = self.driver.state().check_closing_queue(&new);
            checked.map_err(|r| reject_status(&r))?;
            // Another call may write this revision first, and the response must then say so.
            let is_overtaken = AtomicBool::new(false);
            let restate = |chat: &mut Chat| match chat.check_revision(self.request.revision) {
                Ok(()) => chat.restate_closed_ticket(&new),
                Err(_) => is_overtaken.store(true, Ordering::Relaxed),
            };
            let access = &self.origin.access;
            if rewrite_for_caller(self.driver, access, &closed.id, restate).await? {
                return Ok((!is_overtaken.into_inner()).then(Vec::new));
            }

            // Another call may have reopened the ticket, in a queue that this key does not cover.
            let newest = self.find_stored().await?;
            if newest.is_none_or(|chat| chat.id != closed.id) {
                return Ok(None);
            }
        }

        let actor = Actor::new("helpdesk", &self.principal.namespace);
        // Only a new chat counts against its customer's budget. A change is the staff's work.
        let origin = WriteOrigin {
            visitor: stored.is_none_or(Chat::has_ended),
            ..self.origin.clone()
        };
        let key = self.key.clone();
        match self.driver.write(key, actor, origin, command).await {
            Err(WriteError::Rejected(Reject::Conflict(Conflict::ContactChanged))) => Ok(None),
            written => match written?.answer {
                Answer::Chat { ignored, .. } => Ok(Some(ignored)),
                _ => Err(Status::internal("a ticket was put without a chat")),
            },
        }
    }

    fn build_response(
        &self,
        chat: Option<&Chat>,
        revision: u64,
        ignored: Vec<UnmetPreference>,
    ) -> PutTicketResponse {
        let stored = chat.map(|chat| ticket_to_api(&self.driver.state(), chat));
        // A backend counts on from the revision that it reads, so an erased ticket shows its own.
        let erased = (revision > 0).then(|| api::Ticket {
            reference: self.request.reference.clone(),
            status: api::TicketStatus::Closed.into(),
            ..api::Ticket::default()
        });

        PutTicketResponse {
            ticket: stored
                .or(erased)
                .map(|ticket| api::Ticket { revision, ..ticket }),
            ignored: ignored.into_iter().map(ignored_to_api).collect(),
        }
    }
}

fn ticket_to_api(state: &State, chat: &Chat) -> api::Ticket {
    let status = match &chat.visit.ticket {
        // A supervisor may have closed it.
        _ if chat.has_ended() => TicketStatus::Closed,
        Some(ticket) => ticket.status,
        None => TicketStatus::Open,
    };
    let offered_to = state.find_ticket_offer(chat).into_iter();
    let offered_to = offered_to.flat_map(Chat::holders).map(ToString::to_string);

    api::Ticket {
        reference: chat.reference().to_owned(),
        revision: chat.find_revision(),
        status: status as i32,
        owner_id: chat.find_ticket_owner().cloned().or_empty().to_owned(),
        queue_id: chat.queue.to_string(),
        priority: chat.priority,
        offered_to: offered_to.collect(),
        chat_id: chat.id.to_string(),
        arrived_at: to_timestamp(chat.arrived),
    }
}
