//! Starts a chat for an email to a support address.
//!
//! `From` proves nothing, so each such email gets a contact of its own. The contact is named after
//! the email's digest, which lets a repeated delivery find the chat.

use std::sync::Arc;

use meridian_base::address::parse_recipient;
use meridian_base::identity::join_contact_id;
use meridian_base::status::{overloaded, reject_status};
use meridian_base::text::truncate_text;
use meridian_engine::contacts::list_chats;
use meridian_engine::convert::api::parse_visitor_languages;
use meridian_engine::convert::command::RequestKey;
use meridian_proto::livechat::v1::{EmailResult, ReceiveEmailResponse};
use meridian_routing::command::NewChat;
use meridian_routing::ids::ChatId;
use meridian_routing::limits::{EMAIL_HEADER_BYTES_MAX, NAME_BYTES_MAX};
use meridian_routing::model::SupportAddress;
use meridian_routing::model::contact::{ContactDetails, REPLY_NAMESPACE};
use meridian_routing::model::conversation::VisitContext;
use meridian_routing::state::Chat;
use tonic::Status;

use super::receive::{check_sender, continue_contact, divide_text, respond};
use super::{EmailCaller, EmailHandler};
use crate::email::EMAIL_CHANNEL;
use crate::email::incoming::IncomingEmail;
use crate::email::reply_address::ReplyClaim;

impl EmailHandler {
    /// Returns the first recipient that is a support address of the caller's queues.
    pub(super) fn find_support_address(
        &self,
        caller: &EmailCaller,
        recipients: &[String],
    ) -> Option<SupportAddress> {
        let state = self.driver.state();
        let known = &state.workspace().support_addresses;
        recipients
            .iter()
            .filter_map(|recipient| known.iter().find(|support| support.address == *recipient))
            .find(|support| caller.principal.covers_queue(support.queue.as_str()))
            .cloned()
    }

    /// Treats a reply address as a support address if the cluster was restored. The restore has
    /// replaced the secret, so nothing can verify the addresses of earlier emails.
    pub(super) async fn find_former_address(
        &self,
        caller: &EmailCaller,
        recipients: &[String],
    ) -> Result<Option<SupportAddress>, Status> {
        let is_restored = !self.driver.state().keyring().restored_keys().is_empty();
        let Some(mailbox) = self.reply_to.as_ref().filter(|_| is_restored) else {
            return Ok(None);
        };
        let mut recipients = recipients.iter();
        let Some(claim) = recipients.find_map(|to| ReplyClaim::parse(mailbox, to)) else {
            return Ok(None);
        };

        let chat = self.history.find_chat(&claim.chat).await?;
        let state = self.driver.state();
        if let Some(chat) = &chat {
            let is_blocked = check_sender(&state, &chat.id, &continue_contact(chat)).is_err();
            if is_blocked || !caller.principal.covers_queue(chat.queue.as_str()) {
                return Ok(None);
            }
        }

        // The backup lacks the chats that began after it.
        let own = chat.iter().map(|chat| &chat.queue);
        let supports = state.workspace().support_addresses.iter();
        let queue = own
            .chain(supports.map(|support| &support.queue))
            .chain(state.queues().keys())
            .filter(|queue| state.queues().contains_key(*queue))
            .find(|queue| caller.principal.covers_queue(queue.as_str()));

        Ok(queue.map(|queue| SupportAddress {
            address: mailbox.to_string(),
            queue: queue.clone(),
            language: None,
        }))
    }

    /// Stores an email once, as the first messages of a new chat.
    pub(super) async fn receive_question(
        &self,
        caller: &EmailCaller,
        support: &SupportAddress,
        mut email: IncomingEmail,
    ) -> Result<ReceiveEmailResponse, Status> {
        let contact = join_contact_id(REPLY_NAMESPACE, &email.id);
        let chats = list_chats(&self.driver, &self.history, &contact, usize::MAX).await?;
        let mut oldest_first = chats.iter().rev();
        if let Some(chat) = oldest_first.find(|chat| chat.conversation.last_visitor_number > 0) {
            return Ok(respond(EmailResult::Duplicate, chat.id.as_str()));
        }

        email.prepend_subject();
        email.hide_chat_links();
        let messages = divide_text(&email)?;

        // An earlier delivery may have failed after it started the chat.
        let chat = match chats.iter().find(|chat| !chat.is_closed()) {
            Some(open) => open.clone(),
            None => {
                self.limits.admit_reply(&email.from)?;
                let new = describe_chat(self.driver.new_id().into(), contact, support, &email)?;
                // Simultaneous deliveries share the request id, and therefore the chat.
                let key = RequestKey::from(format!("{}-{}", email.id, chats.len()));
                let id = self.start_chat(caller, key, new).await?;
                self.load_started_chat(&id).await?
            }
        };

        let messages = self
            .add_files(caller, &chat, &chat.id, messages, email.files)
            .await?;
        self.append_messages(caller, &chat.id, email.id, messages)
            .await?;
        Ok(respond(EmailResult::Stored, chat.id.as_str()))
    }

    async fn load_started_chat(&self, id: &ChatId) -> Result<Arc<Chat>, Status> {
        self.driver.wait_linearizable().await?;
        let chat = self.history.find_chat(id).await?;
        chat.ok_or_else(|| overloaded("the chat has just been deleted; retry"))
    }
}

fn describe_chat(
    id: ChatId,
    contact: String,
    support: &SupportAddress,
    email: &IncomingEmail,
) -> Result<NewChat, Status> {
    let language = support.language.as_ref().map_or("*", |tag| tag.as_str());
    let languages = parse_visitor_languages(&[], language).map_err(|r| reject_status(&r))?;
    let address = parse_recipient(&email.from).map(|_| email.from.clone());

    Ok(NewChat {
        chat: id,
        queue: support.queue.clone(),
        languages,
        visitor: contact,
        details: Box::new(ContactDetails {
            name: truncate_text(&email.from_name, NAME_BYTES_MAX),
            email: address.unwrap_or_default(),
            ..ContactDetails::default()
        }),
        channel: EMAIL_CHANNEL.to_owned(),
        visit: Box::new(VisitContext {
            email_subject: truncate_text(&email.subject, EMAIL_HEADER_BYTES_MAX),
            email_message_id: email.message_id.clone(),
            ..VisitContext::default()
        }),
        by_email: true,
        ..NewChat::default()
    })
}
