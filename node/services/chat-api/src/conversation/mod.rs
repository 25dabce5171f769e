//! The conversation service: messages, notes, read marks and typing.

mod activity;
pub mod cursor;
mod follow;
mod follow_up;
mod formatting;
mod list;
mod send;
mod sent_chat;
#[cfg(test)]
mod tests;
mod translate;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use meridian_admission::access::chats::ChatCaller;
use meridian_admission::registry::Registry;
use meridian_admission::request::{origin_of, principal_of};
use meridian_core::ids::ChatId;
use meridian_core::model::conversation::{EntryList, Person};
use meridian_engine::context::NodeContext;
use meridian_engine::convert::time_fields::read_duration;
use meridian_engine::driver::{Driver, WriteOrigin};
use meridian_engine::rewrite::rewrite_closed_chat;
use meridian_engine::typing::{LIFETIME_DEFAULT, TypingNotice};
use meridian_integrations::Integrations;
use meridian_integrations::attachment_store::AttachmentStore;
use meridian_integrations::email::service::EmailHandler;
use meridian_integrations::topics::TopicGuesser;
use meridian_integrations::translation::TranslationCaller;
use meridian_proto::livechat::v1::conversation_service_server::{
    ConversationService, ConversationServiceServer,
};
use meridian_proto::livechat::v1::*;
use meridian_rpc::rate_limit::RateLimiter;
use meridian_time::Millis;
use tonic::{Request, Response, Status};

use self::activity::ActivityBatcher;
use crate::stream_form::StreamForm;
use crate::visitor_presence::VisitorPresence;

/// A burst of messages may use the allowance of this many seconds.
const BURST_SECONDS: u32 = 4;
/// The bounds of a typing notice's duration.
const TYPING_MS: (Millis, Millis) = (Millis::ZERO, Millis::from_secs(30));

/// Serves `ConversationService`.
pub(super) fn install(
    context: &NodeContext,
    integrations: &Integrations,
    presence: Arc<VisitorPresence>,
    registry: &mut Registry,
) {
    let per_second = context.settings.access.messages_per_second;
    let handler = ConversationHandler {
        driver: context.driver.clone(),
        presence,
        attachments: integrations.attachments.clone(),
        email: integrations.email.clone(),
        topics: integrations.topics.clone(),
        translations: integrations.translations.clone(),
        rate_limit: RateLimiter::new(
            per_second * BURST_SECONDS,
            Duration::from_secs(1) / per_second,
        ),
        activity: ActivityBatcher::install(&context.driver, registry),
    };
    registry.add_service(ConversationServiceServer::new(handler));
}

/// Implements `ConversationService`.
pub struct ConversationHandler {
    driver: Arc<Driver>,
    presence: Arc<VisitorPresence>,
    attachments: Option<Arc<AttachmentStore>>,
    email: Arc<EmailHandler>,
    topics: Arc<TopicGuesser>,
    translations: Arc<TranslationCaller>,
    /// Limits the messages of each person in each chat.
    rate_limit: RateLimiter<(ChatId, Person)>,
    activity: ActivityBatcher,
}

/// Identifies the caller of a request that has this `staff` field.
fn caller_of<T>(request: &Request<T>, staff: &Option<StaffMember>) -> Result<ChatCaller, Status> {
    ChatCaller::identify(principal_of(request), staff.clone())
}

impl ConversationService for ConversationHandler {
    async fn send_messages(
        &self,
        request: Request<SendMessagesRequest>,
    ) -> Result<Response<SendMessagesResponse>, Status> {
        let caller = caller_of(&request, &request.get_ref().staff)?;
        let origin = WriteOrigin {
            access: caller.to_access(),
            ..origin_of(&request)
        };
        let receipt = self
            .append_messages(caller, origin, request.into_inner())
            .await?;
        Ok(Response::new(SendMessagesResponse {
            last_sequence: receipt.last_sequence,
            last_number: receipt.last_number,
            newest_number: receipt.newest_number,
        }))
    }

    async fn follow_up_chat(
        &self,
        request: Request<FollowUpChatRequest>,
    ) -> Result<Response<FollowUpChatResponse>, Status> {
        let response = follow_up::follow_up_chat(self, request);
        response.await.map(Response::new)
    }

    type WatchConversationStream = BoxStream<'static, Result<ConversationUpdate, Status>>;

    async fn watch_conversation(
        &self,
        request: Request<WatchConversationRequest>,
    ) -> Result<Response<Self::WatchConversationStream>, Status> {
        let caller = caller_of(&request, &None)?;
        let form = StreamForm::from_request(&request);
        let (headers, _, request) = request.into_parts();
        let after = cursor::last_event_id(&headers)
            .map_or(Ok(request.after_number), cursor::parse_visitor_id)?;
        let stream = self.stream_to_visitor(caller, request.chat_id.into(), after, form);
        stream.await.map(Response::new)
    }

    type WatchStaffConversationsStream = BoxStream<'static, Result<StaffUpdate, Status>>;

    async fn watch_staff_conversations(
        &self,
        request: Request<WatchStaffConversationsRequest>,
    ) -> Result<Response<Self::WatchStaffConversationsStream>, Status> {
        let principal = principal_of(&request);
        let form = StreamForm::from_request(&request);
        let (headers, _, mut request) = request.into_parts();
        let caller = ChatCaller::identify(principal, Some(request.staff.unwrap_or_default()))?;
        let caller = caller.allow_lookup();
        if let Some(id) = cursor::last_event_id(&headers) {
            cursor::apply_staff_id(id, &mut request.chats)?;
        }
        self.stream_to_staff(caller, request.chats, form)
            .await
            .map(Response::new)
    }

    async fn list_messages(
        &self,
        request: Request<ListEntriesRequest>,
    ) -> Result<Response<ListEntriesResponse>, Status> {
        let caller = caller_of(&request, &request.get_ref().staff)?;
        let page = list::list_entries(
            &self.driver,
            caller,
            EntryList::Public,
            request.into_inner(),
        );
        page.await.map(Response::new)
    }

    async fn list_notes(
        &self,
        request: Request<ListEntriesRequest>,
    ) -> Result<Response<ListEntriesResponse>, Status> {
        let caller = caller_of(&request, &request.get_ref().staff)?;
        let page = list::list_entries(
            &self.driver,
            caller,
            EntryList::Internal,
            request.into_inner(),
        );
        page.await.map(Response::new)
    }

    async fn remove_message(
        &self,
        request: Request<RemoveMessageRequest>,
    ) -> Result<Response<RemoveMessageResponse>, Status> {
        let caller = caller_of(&request, &request.get_ref().staff)?;
        let origin = WriteOrigin {
            visitor: !caller.participant.person.is_staff(),
            access: caller.to_access(),
            ..origin_of(&request)
        };
        let newest_number = self
            .remove_content(caller, origin, request.into_inner())
            .await?;
        Ok(Response::new(RemoveMessageResponse { newest_number }))
    }

    async fn mark_read(
        &self,
        request: Request<MarkReadRequest>,
    ) -> Result<Response<MarkReadResponse>, Status> {
        let caller = caller_of(&request, &request.get_ref().staff)?;
        let request = request.into_inner();
        let chat = caller
            .authorize_read(&self.driver, &request.chat_id.into(), EntryList::Public)
            .await?;
        let by_visitor = !caller.participant.person.is_staff();
        self.activity
            .store_read_mark(&chat, caller.participant, request.number)
            .await?;

        let number = request.number.min(chat.conversation.public_count);
        if by_visitor && chat.is_closed() && number > chat.conversation.visitor_read {
            // The core skips the mark of a chat that has left the state.
            rewrite_closed_chat(&self.driver, &chat.id, |stored| {
                stored.conversation.visitor_read = number.max(stored.conversation.visitor_read);
            })
            .await?;
        }

        let newest_number = list::read_newest_number(&self.driver, &chat, EntryList::Public);
        Ok(Response::new(MarkReadResponse { newest_number }))
    }

    async fn set_typing(
        &self,
        request: Request<SetTypingRequest>,
    ) -> Result<Response<SetTypingResponse>, Status> {
        let caller = caller_of(&request, &request.get_ref().staff)?;
        let request = request.into_inner();
        let list = EntryList::from_internal(request.internal);
        let lifetime = read_duration("duration", request.duration, TYPING_MS)?;
        let lifetime = lifetime.map_or(LIFETIME_DEFAULT, Millis::to_std);
        let chat = caller
            .authorize_write(&self.driver, &request.chat_id.into(), list)
            .await?;

        let notice = TypingNotice::new(&chat, caller.participant.clone(), list, lifetime);
        self.activity.announce_typing(&self.driver, notice);
        if !lifetime.is_zero() {
            activity::keep_with_typist(&self.driver, &chat, caller.participant).await;
        }

        let newest_number = chat.conversation.public_count;
        Ok(Response::new(SetTypingResponse { newest_number }))
    }
}
