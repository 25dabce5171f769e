//! Incoming email, the verification of addresses, and the limits on email that visitors cause.

mod bounce;
mod files;
mod held;
mod ignored;
mod limits;
mod receive;
mod refusal;
mod shares;
mod staff_limits;
mod support;
mod survey;
mod verification;

use std::num::NonZeroU32;
use std::sync::Arc;

use axum::extract::State;
use axum::response::IntoResponse as _;
use axum::routing::any;
use futures::StreamExt as _;
use lettre::Address;
use meridian_admission::access::widget::WidgetVisit;
use meridian_admission::access::{Principal, Scope};
use meridian_admission::registry::Registry;
use meridian_admission::request::{principal_of, visitor_origin};
use meridian_core::ids::{Actor, ChatId, ContactId};
use meridian_core::state::Chat;
use meridian_engine::context::NodeContext;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::driver::{Driver, WriteOrigin};
use meridian_engine::storage_budget::BudgetScope;
use meridian_proto::livechat::v1::email_service_server::{EmailService, EmailServiceServer};
use meridian_proto::livechat::v1::{
    DiscardHeldEmailsRequest, DiscardHeldEmailsResponse, ListHeldEmailsRequest,
    ListHeldEmailsResponse, ListIgnoredEmailsRequest, ListIgnoredEmailsResponse,
    ReceiveEmailRequest, ReceiveEmailResponse, ReleaseHeldEmailRequest, ReleaseHeldEmailResponse,
};
use meridian_rpc::protocol::{EMAIL_BYTES_MAX, EMAIL_PATH};
use meridian_rpc::status::{overloaded, permission_denied, reject_status};
use tokio::sync::Semaphore;
use tonic::codegen::http::header;
use tonic::{Request, Response, Status};

use self::limits::{EmailLimits, EmailSource, RequestName};
use self::staff_limits::StaffLimits;
use crate::attachment_store::AttachmentStore;
use crate::topics::TopicGuesser;

/// Number of received emails that are parsed and stored at once.
const RECEIVING_MAX: usize = 4;

/// Serves `EmailService`, the route that takes an email as its body, and the survey links.
pub(crate) fn install(
    context: &NodeContext,
    attachments: Option<Arc<AttachmentStore>>,
    topics: Arc<TopicGuesser>,
    registry: &mut Registry,
) -> Arc<EmailHandler> {
    let settings = &context.settings;
    let handler = Arc::new(EmailHandler {
        driver: context.driver.clone(),
        attachments,
        topics,
        from: settings.email.email_from.clone().map(|from| from.email),
        reply_to: settings.email.email_reply_to.clone(),
        authserv_id: settings.email.email_authserv_id.clone(),
        limits: EmailLimits::new(),
        staff_limits: StaffLimits::new(),
        source_waiting_max: NonZeroU32::new(settings.access.max_anonymous_waiting),
        receiving: Semaphore::new(RECEIVING_MAX),
    });
    registry.add_service(EmailServiceServer::from_arc(handler.clone()));
    // The web layer has checked the HTTP method.
    registry.add_route(EMAIL_PATH, any(post_email).with_state(handler.clone()));
    survey::install(context, registry);
    handler
}

/// Implements `EmailService`, and the parts of other services that cause email.
pub struct EmailHandler {
    driver: Arc<Driver>,
    attachments: Option<Arc<AttachmentStore>>,
    topics: Arc<TopicGuesser>,
    /// The sender of email; `None` if this node sends none.
    from: Option<Address>,
    reply_to: Option<Address>,
    /// The id of the mail server whose verdict on a sender counts; `None` = no sender is verified.
    authserv_id: Option<String>,
    limits: EmailLimits,
    staff_limits: StaffLimits,
    /// Maximum places of a source in a queue's line.
    source_waiting_max: Option<NonZeroU32>,
    receiving: Semaphore,
}

/// The caller of a method that causes email or receives it.
pub struct EmailCaller {
    principal: Arc<Principal>,
    in_widget: bool,
    origin: WriteOrigin,
}

impl EmailCaller {
    /// Reads the caller of a request.
    pub fn from_request<T>(request: &Request<T>) -> Self {
        Self {
            principal: principal_of(request),
            in_widget: WidgetVisit::from_request(request).is_some(),
            origin: visitor_origin(request),
        }
    }

    fn to_source(&self, request: &RequestName, contact: &str) -> EmailSource {
        let is_gateway = self.principal.scope == Scope::Any && !self.principal.name.is_empty();
        let client = self.origin.source.and_then(|source| source.address);
        EmailSource {
            client: client.filter(|_| !is_gateway),
            contact: contact.to_owned(),
            request: request.clone(),
        }
    }

    /// Returns false if a chat's queue still exists, and the caller's key is made for others.
    fn may_deliver_to(&self, state: &meridian_core::state::State, chat: &Chat) -> bool {
        self.principal.covers_queue(chat.queue.as_str())
            || !state.queues().contains_key(&chat.queue)
    }

    /// Reads a caller that delivers email. Rejects the credentials that a browser can have.
    fn from_mail_server<T>(request: &Request<T>) -> Result<Self, Status> {
        let mut caller = Self::from_request(request);
        if caller.in_widget || !matches!(caller.principal.scope, Scope::Any | Scope::One(_)) {
            return Err(permission_denied(
                "only an API key or a certificate may deliver email",
            ));
        }

        // Strangers write the emails, even if an operator's key delivers them.
        caller.origin.budget_scope = BudgetScope::Contact;
        Ok(caller)
    }
}

impl EmailHandler {
    /// Runs the limits in `admit`, unless the request has been applied already.
    ///
    /// It asks the leader only before a rejection, or if this node knows that it lags.
    ///
    /// # Errors
    /// The error of `admit`, or there is no leader.
    pub async fn admit_once(
        &self,
        actor: &Actor,
        key: &RequestKey,
        admit: impl FnOnce(&RequestName) -> Result<(), Status>,
    ) -> Result<(), Status> {
        // The limits read the chat, so it must be current.
        if self.from.is_some() && self.driver.lifecycle().stale_since().is_some() {
            self.driver.wait_linearizable().await?;
        }
        if self.is_applied(actor, key) {
            return Ok(());
        }
        let Err(rejection) = admit(&RequestName::new(actor, key)) else {
            return Ok(());
        };

        // Another node may have admitted the first attempt.
        self.driver.wait_linearizable().await?;
        if self.is_applied(actor, key) {
            return Ok(());
        }
        Err(rejection)
    }

    fn is_applied(&self, actor: &Actor, key: &RequestKey) -> bool {
        let state = self.driver.state();
        state.requests().find(actor, &key.id).is_some()
    }

    /// Counts a transcript or a code that a visitor asks for.
    pub fn admit_email(
        &self,
        caller: &EmailCaller,
        request: &RequestName,
        chat: &Chat,
        address: &str,
    ) -> Result<(), Status> {
        self.check_not_blocked(chat)?;
        self.limits
            .admit_sender(&caller.to_source(request, name_contact(chat)))?;
        self.limits.admit_recipient(address, request)
    }

    /// Counts a visitor's change of a chat's address.
    pub fn admit_change(
        &self,
        caller: &EmailCaller,
        request: &RequestName,
        chat: &ChatId,
        address: &str,
    ) -> Result<(), Status> {
        let chat = self.driver.state().chats().get(chat).cloned();
        let Some(chat) = chat.filter(|chat| !address.is_empty() && chat.details.email != address)
        else {
            return Ok(());
        };
        self.check_not_blocked(&chat)?;
        self.check_new_address(&chat, address)?;

        // The new address gets the unread answers again.
        let has_unread = chat.conversation.last_staff_number > chat.conversation.visitor_read;
        if has_unread && self.from.is_some() {
            return self.admit_email(caller, request, &chat, address);
        }
        self.admit_address(caller, request, name_contact(&chat))
    }

    fn check_not_blocked(&self, chat: &Chat) -> Result<(), Status> {
        let state = self.driver.state();
        let allowed = state.check_not_blocked(chat.visitor.as_ref(), chat.visit.source);
        allowed.map_err(|reject| reject_status(&reject))
    }

    /// Counts a new address that a visitor gives. `contact` may be empty.
    pub fn admit_address(
        &self,
        caller: &EmailCaller,
        request: &RequestName,
        contact: &str,
    ) -> Result<(), Status> {
        if self.from.is_none() {
            return Ok(());
        }
        self.limits
            .admit_source(&caller.to_source(request, contact))
    }

    async fn receive_body(
        &self,
        request: axum::extract::Request,
    ) -> Result<ReceiveEmailResponse, Status> {
        let request = Request::from_http(request);
        let caller = EmailCaller::from_mail_server(&request)?;

        // The rest of a large email is read too. A sender that is cut off would retry for days.
        let mut chunks = request.into_inner().into_data_stream();
        let mut raw = Vec::new();
        let mut is_truncated = false;
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|_| overloaded("the email did not arrive whole; retry"))?;
            let room = EMAIL_BYTES_MAX - raw.len();
            is_truncated |= chunk.len() > room;
            raw.extend_from_slice(&chunk[..chunk.len().min(room)]);
        }
        self.receive(&caller, &raw, is_truncated).await
    }
}

/// Returns the key under which a chat's visitor is limited.
fn name_contact(chat: &Chat) -> &str {
    chat.visitor
        .as_ref()
        .map_or(chat.id.as_str(), ContactId::as_str)
}

async fn post_email(
    State(handler): State<Arc<EmailHandler>>,
    request: axum::extract::Request,
) -> axum::response::Response {
    match handler.receive_body(request).await {
        Ok(response) => {
            let json = serde_json::to_string(&response).unwrap_or_default();
            ([(header::CONTENT_TYPE, "application/json")], json).into_response()
        }
        Err(status) => status.into_http(),
    }
}

impl EmailService for EmailHandler {
    async fn receive_email(
        &self,
        request: Request<ReceiveEmailRequest>,
    ) -> Result<Response<ReceiveEmailResponse>, Status> {
        let caller = EmailCaller::from_mail_server(&request)?;

        let email = request.get_ref();
        let response = self
            .receive(&caller, &email.message, email.truncated)
            .await?;
        Ok(Response::new(response))
    }

    async fn list_ignored_emails(
        &self,
        request: Request<ListIgnoredEmailsRequest>,
    ) -> Result<Response<ListIgnoredEmailsResponse>, Status> {
        self.driver.wait_linearizable().await?;
        Ok(Response::new(self.list_ignored(&principal_of(&request))))
    }

    async fn list_held_emails(
        &self,
        request: Request<ListHeldEmailsRequest>,
    ) -> Result<Response<ListHeldEmailsResponse>, Status> {
        let caller = EmailCaller::from_request(&request);
        let request = request.into_inner();
        self.begin_review(&caller, &request.agent_id).await?;

        let listed = self.list_held(&caller.principal, &request)?;
        Ok(Response::new(listed))
    }

    async fn release_held_email(
        &self,
        request: Request<ReleaseHeldEmailRequest>,
    ) -> Result<Response<ReleaseHeldEmailResponse>, Status> {
        let caller = EmailCaller::from_request(&request);
        let request = request.into_inner();
        self.begin_review(&caller, &request.agent_id).await?;

        let chat_id = self.release_held(&caller, request).await?;
        Ok(Response::new(ReleaseHeldEmailResponse { chat_id }))
    }

    async fn discard_held_emails(
        &self,
        request: Request<DiscardHeldEmailsRequest>,
    ) -> Result<Response<DiscardHeldEmailsResponse>, Status> {
        let caller = EmailCaller::from_request(&request);
        let request = request.into_inner();
        self.begin_review(&caller, &request.agent_id).await?;

        self.discard_held(&caller, request).await?;
        Ok(Response::new(DiscardHeldEmailsResponse {}))
    }
}
