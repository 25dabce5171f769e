//! Stores each message of a webhook once.
//!
//! The digest of the provider's message id is the request id, which covers simultaneous copies. It
//! is also a history row, which covers the retries of the following days.

use std::time::Duration;

use data_encoding::HEXLOWER;
use meridian_connectors::channel::*;
use meridian_core::command::{Command, NewChat, ReceivedMessage};
use meridian_core::ids::{Actor, ChatId, ContactId, non_empty};
use meridian_core::limits::{MESSAGE_BYTES_MAX, NAME_BYTES_MAX};
use meridian_core::model::MessengerChannel;
use meridian_core::model::bot::CHOICE_PERSON;
use meridian_core::model::channel::*;
use meridian_core::model::conflict::Conflict;
use meridian_core::model::contact::PHONE_BYTES_MAX;
use meridian_core::model::conversation::{Attachment, EntryList, MessageContent};
use meridian_core::model::effect::{Answer, Reject};
use meridian_core::model::language::LanguageSource;
use meridian_engine::contacts::inheritance::Heir;
use meridian_engine::contacts::list_record_chats;
use meridian_engine::convert::api::parse_visitor_languages;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::driver::{WriteError, WriteOrigin};
use meridian_engine::storage_budget::{BudgetScope, StorageRefusal};
use meridian_rpc::status::{StatusReason, overloaded, status_with_reason};
use meridian_rpc::text::truncate_text;
use meridian_telemetry::metrics::{Operation, count_result};
use meridian_time::{Millis, UtcTime};
use tonic::Status;

use super::receipts::{digest_message, format_contact_id};
use super::send::parse_button_id;
use super::words::{ChannelWords, choose_channel_words};
use super::{CALL_TIMEOUT, ChannelGateway, limit_time};
use crate::attachment_store::FileRefusal;
use crate::attachment_store::file_type::clean_file_name;
use crate::language::{infer_language, revise_language};

/// Maximum duration of a download.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(30);
/// Age up to which a message waits for a failing attachment store. It then arrives without its
/// file, because it holds up the sender's later messages, and the provider gives up in the end.
const FILE_WAIT_MS_MAX: Millis = Millis::from_mins(10);
/// Maximum size of the details of a message's origin.
const ORIGIN_BYTES_MAX: usize = 512;

/// A verified webhook.
#[derive(Clone, Copy)]
struct Webhook<'a> {
    channel: &'a MessengerChannel,
    adapter: &'a dyn ChannelAdapter,
    origin: &'a WriteOrigin,
}

/// The reason that a message is not stored now.
enum ReceiveError {
    /// No retry can store it. The label is that of the metric.
    Final(&'static str),
    /// The message exceeds a limit. Its sender must learn that.
    Refused,
    /// The provider should retry.
    Transient(Status),
}

impl From<Status> for ReceiveError {
    fn from(status: Status) -> Self {
        Self::Transient(status)
    }
}

impl From<WriteError> for ReceiveError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Rejected(Reject::Blocked) => Self::Final("blocked"),
            // An error would make the provider repeat it, and delay other visitors' messages.
            WriteError::Rejected(
                Reject::Invalid { .. }
                | Reject::Conflict(Conflict::RequestRefused)
                | Reject::Full {
                    retry_ms: Millis::ZERO,
                    ..
                },
            )
            | WriteError::Storage(StorageRefusal::Text) => {
                tracing::warn!(%error, "a messenger's message was refused");
                Self::Refused
            }
            WriteError::Rejected(reject) => Self::Transient(overloaded(reject.to_string())),
            other => Self::Transient(other.into()),
        }
    }
}

/// Puts a line about a message's origin before its text. Transcripts, bots, hooks and older clients
/// then all see it.
fn prefix_origin(origin: &MessageOrigin, text: &str) -> String {
    let words: Vec<_> = origin.details.split_whitespace().collect();
    let details = truncate_text(&words.join(" "), ORIGIN_BYTES_MAX);
    let colon = if details.is_empty() { "" } else { ": " };

    let text = format!("[{}{colon}{details}]\n{text}", origin.kind);
    text.trim_end().to_owned()
}

impl ChannelGateway {
    /// Commits the updates of a verified webhook. After an error, the provider repeats them all.
    pub(crate) async fn receive_updates(
        &self,
        channel: &MessengerChannel,
        adapter: &dyn ChannelAdapter,
        origin: WriteOrigin,
        updates: Vec<ChannelUpdate>,
    ) -> Result<(), Status> {
        // The provider's address stands for all its users, so each contact has its own budget.
        let origin = &WriteOrigin {
            visitor: true,
            budget_scope: BudgetScope::Contact,
            ..origin
        };
        let webhook = Webhook {
            channel,
            adapter,
            origin,
        };
        self.driver.wait_linearizable().await?;

        for update in updates {
            match update {
                ChannelUpdate::Message(message) => self.receive_message(webhook, &message).await?,
                ChannelUpdate::Ignored => count_result(Operation::ChannelReceive, "ignored"),
                ChannelUpdate::Status { reference, status } => {
                    self.record_status(&channel.id, origin, &reference, status)
                        .await?;
                }
            }
        }
        Ok(())
    }

    async fn receive_message(
        &self,
        webhook: Webhook<'_>,
        message: &InboundMessage,
    ) -> Result<(), Status> {
        if message.content == InboundContent::Reaction {
            let channel = &webhook.channel.id;
            return self.record_reaction(channel, webhook.origin, message).await;
        }
        if message.content == InboundContent::Start {
            // No chat starts without a question, so nothing is stored.
            if let Err(error) = self.tell_sender(webhook, message, |w| &w.greeting).await {
                tracing::debug!(%error, "a greeting was not sent");
            }
            return Ok(());
        }

        match self.store_message(webhook, message).await {
            Ok(()) => count_result(Operation::ChannelReceive, "stored"),
            Err(ReceiveError::Final(result)) => count_result(Operation::ChannelReceive, result),
            Err(ReceiveError::Refused) => {
                match self.tell_sender(webhook, message, |w| &w.refused).await {
                    Ok(()) | Err(ChannelError::Rejected(_)) => {
                        count_result(Operation::ChannelReceive, "refused")
                    }
                    Err(error) => return Err(overloaded(error.to_string())),
                }
            }
            Err(ReceiveError::Transient(status)) => {
                count_result(Operation::ChannelReceive, "postponed");
                return Err(status);
            }
        }

        let _ = tokio::time::timeout(CALL_TIMEOUT, webhook.adapter.acknowledge(message)).await;
        Ok(())
    }

    /// Sends a fixed text to a message's sender at once. It belongs to no chat.
    async fn tell_sender(
        &self,
        webhook: Webhook<'_>,
        message: &InboundMessage,
        choose_text: fn(&ChannelWords) -> &String,
    ) -> Result<(), ChannelError> {
        if self.driver.state().meta().outbox.paused {
            return Err(ChannelError::Unavailable("deliveries are paused".into()));
        }

        let fallback = webhook.channel.language.as_ref().map_or("", |l| l.as_str());
        let words = choose_channel_words([message.language.as_str(), fallback]);
        let reply = OutboundMessage {
            recipient: message.sender.clone(),
            text: choose_text(words).clone().into(),
            ..OutboundMessage::default()
        };
        let sent = limit_time(CALL_TIMEOUT, webhook.adapter.send_message(&reply));
        sent.await.map(drop)
    }

    async fn store_message(
        &self,
        webhook: Webhook<'_>,
        message: &InboundMessage,
    ) -> Result<(), ReceiveError> {
        let digest = digest_message(&webhook.channel.id, &message.sender, &message.id);
        let history = self.driver.history();
        if history.has_digest(&digest).await.map_err(Status::from)? {
            return Err(ReceiveError::Final("duplicate"));
        }

        let mut received = ReceivedMessage {
            new: self.describe_chat(webhook.channel, message).await?,
            recipient: message.sender.clone(),
            digest,
            content: None,
        };
        let allowed = self
            .driver
            .state()
            .check_not_blocked(received.new.visitor.as_ref(), None);
        allowed.map_err(WriteError::Rejected)?;

        let origin = message.origin.as_ref().map(|origin| origin.kind);
        let text = match message.content {
            // These are not the visitor's words.
            InboundContent::Button(_) | InboundContent::Placeholder(_) => "",
            _ if origin == Some(FORWARDED_ORIGIN) => "",
            // The write rejects this message, so it must cost no detection.
            _ if message.text.len() > MESSAGE_BYTES_MAX => "",
            _ => message.text.as_str(),
        };
        let contact = received.new.visitor.as_ref();
        let open = self
            .driver
            .state()
            .find_channel_chat(contact)
            .map(|c| c.id.clone());
        received.new.guessed_topic = if let Some(id) = open {
            revise_language(&self.driver, webhook.origin, &id, text.into()).await;
            self.topics.guess_next(&id, text).await
        } else {
            infer_language(&self.driver, &mut received.new, text.into());
            self.topics.guess_first(&received.new, text).await
        };

        let content = self.read_content(webhook, message, &mut received).await?;
        received.content = Some(content);
        let key = RequestKey::from(HEXLOWER.encode(&digest));
        let Err(error) = self.write_received(webhook, key, received).await else {
            return Ok(());
        };

        // A simultaneous copy has taken the request id if masking gave it another request digest.
        let is_stored = history.has_digest(&digest).await.unwrap_or(false);
        Err(if is_stored {
            ReceiveError::Final("duplicate")
        } else {
            error
        })
    }

    /// Describes the chat that a message starts. It continues the sender's newest chat.
    async fn describe_chat(
        &self,
        channel: &MessengerChannel,
        message: &InboundMessage,
    ) -> Result<NewChat, Status> {
        let fallback = channel.language.as_ref().map_or("*", |tag| tag.as_str());
        let is_known = !meridian_language::visitor_languages(&message.language).is_empty();
        let language = if is_known {
            message.language.as_str()
        } else {
            fallback
        };

        let mut new = NewChat {
            chat: self.driver.new_id().into(),
            queue: channel.queue.clone(),
            allowed_queues: channel.topic_queues.clone(),
            languages: parse_visitor_languages(&[], language).map_err(WriteError::Rejected)?,
            language_source: LanguageSource::Channel,
            visitor: Some(format_contact_id(&channel.id, &message.sender)),
            channel: Some(channel.id.clone()),
            lease_ms: Some(channel.idle_timeout_ms),
            ..NewChat::default()
        };

        let open = self
            .driver
            .state()
            .find_channel_chat(new.visitor.as_ref())
            .map(|c| c.queue.clone());
        if let Some(queue) = open {
            // The chat's own queue decides whether card numbers are masked.
            new.queue = queue;
        } else {
            let chats = list_record_chats(&self.driver, new.visitor.as_ref(), &new.queue).await?;
            Heir::Contact(&chats).fill_record(&self.driver.state(), &mut new);
            if let Some(last) = chats.first() {
                new.last_agent.clone_from(&last.answered_by);
                new.visit.previous_chat = Some(last.id.clone());
                new.visit.contact_chat = Some(last.id.clone());
            }
        }

        // The staff may have corrected the details.
        if new.details.name.is_empty() {
            new.details.name = truncate_text(&message.sender_name, NAME_BYTES_MAX);
        }
        if new.details.phone.is_empty() {
            new.details.phone = truncate_text(&message.phone, PHONE_BYTES_MAX);
        }
        Ok(new)
    }

    /// Converts a message. For a file, it opens the chat and names it in `received`.
    async fn read_content(
        &self,
        webhook: Webhook<'_>,
        message: &InboundMessage,
        received: &mut ReceivedMessage,
    ) -> Result<MessageContent, ReceiveError> {
        let mut content = MessageContent::from(message.text.as_str());
        let mut placeholder = "";

        match &message.content {
            InboundContent::Text | InboundContent::Start | InboundContent::Reaction => {}
            InboundContent::Placeholder(kind) => placeholder = *kind,
            InboundContent::Button(id) => {
                self.read_choice(received.new.visitor.as_ref(), id, &mut content)
                    .await?;
            }
            InboundContent::File { id, name } => {
                match self
                    .store_file(webhook, message, id, name, received)
                    .await?
                {
                    Ok(file) => content.attachment = Some(file),
                    Err(reason) => {
                        placeholder = "file";
                        let name = clean_file_name(name);
                        content.text = format!("{name} ({reason}) {}", content.text);
                    }
                }
            }
        }

        if placeholder.is_empty() && content.text.is_empty() && content.attachment.is_none() {
            placeholder = "unsupported";
        }
        if let Some(origin) = &message.origin {
            content.text = prefix_origin(origin, &content.text);
        }
        if !placeholder.is_empty() {
            content.text = format!("[{placeholder}] {}", content.text)
                .trim_end()
                .to_owned();
        }
        let quote = self.read_quote(&webhook.channel.id, message).await?;
        let room = MESSAGE_BYTES_MAX.saturating_sub(content.text.len());
        content.quoted_text = truncate_text(&quote, room);
        content.channel_marks = Some(Box::new(ChannelMarks {
            sent_at: UtcTime::from_millis(message.sent_at)
                .clamp(UtcTime::EPOCH, self.driver.now())
                .nonzero(),
            placeholder: non_empty(placeholder),
            edited: message.edited,
            template: None,
            origin: message.origin.as_ref().map(|origin| origin.kind.to_owned()),
        }));
        Ok(content)
    }

    /// Replaces a button's label by its choice. Keeps the label if the message is gone.
    async fn read_choice(
        &self,
        contact: Option<&ContactId>,
        button: &str,
        content: &mut MessageContent,
    ) -> Result<(), Status> {
        if button == PERSON_BUTTON {
            content.choice_id = Some(CHOICE_PERSON.into());
            return Ok(());
        }
        let Some((id, number, position)) = parse_button_id(button) else {
            return Ok(());
        };

        // An app can send any id, so the chat must be the sender's.
        let chat = self.driver.history().find_chat(&id).await?;
        let Some(chat) = chat.filter(|chat| chat.visitor.as_ref() == contact) else {
            return Ok(());
        };
        let history = self.driver.history();
        let entries = history.read_entries(&id, EntryList::Public, number..=number);
        let offered = entries.await?.pop().and_then(|entry| entry.content);

        if let Some(choice) = offered.and_then(|m| m.choices.into_iter().nth(position)) {
            content.text = choice.text;
            // The button of a closed chat must not end the next one.
            if !chat.is_closed() || choice.id == CHOICE_PERSON {
                content.choice_id = non_empty(choice.id);
            }
        }
        Ok(())
    }

    /// Downloads and stores a file. Fails if a retry may store it.
    async fn store_file(
        &self,
        webhook: Webhook<'_>,
        message: &InboundMessage,
        id: &str,
        name: &str,
        received: &mut ReceivedMessage,
    ) -> Result<Result<Attachment, FileRefusal>, ReceiveError> {
        let Some(store) = &self.attachments else {
            return Ok(Err(FileRefusal::NoStore));
        };

        let _permit = self.downloads.acquire().await;
        let bytes_max = store.settings().max_attachment_bytes as usize;
        let download = webhook.adapter.download_file(id, bytes_max);
        let content = match limit_time(DOWNLOAD_TIMEOUT, download).await {
            Ok(content) => content,
            Err(ChannelError::Rejected(reason)) => return Ok(Err(FileRefusal::Rejected(reason))),
            Err(error) => {
                tracing::warn!(%error, "a messenger's file was not downloaded");
                let problem = "the file cannot be downloaded now; retry later";
                return Err(status_with_reason(StatusReason::FilesUnavailable, problem).into());
            }
        };

        let chat = self
            .write_received(webhook, RequestKey::default(), received.clone())
            .await?;
        let stored = store
            .store_received(&chat, BudgetScope::Contact, name.to_owned(), content)
            .await;

        let is_overdue =
            UtcTime::from_millis(message.sent_at) < self.driver.now() - FILE_WAIT_MS_MAX;
        let stored = match stored {
            Err(_) if is_overdue => Err(FileRefusal::Unavailable),
            other => other?,
        };
        if stored.is_ok() {
            received.new.chat = chat;
        }
        Ok(stored)
    }

    /// Writes a message, and returns its chat.
    async fn write_received(
        &self,
        webhook: Webhook<'_>,
        key: RequestKey,
        received: ReceivedMessage,
    ) -> Result<ChatId, ReceiveError> {
        let command = Command::ReceiveMessage(Box::new(received));
        let actor = Actor::new("channel", webhook.channel.id.as_str());

        let written = self
            .driver
            .write(key, actor, webhook.origin.clone(), command);
        match written.await?.answer {
            Answer::Chat { chat, .. } => Ok(chat),
            _ => Err(Status::internal("a message was stored without a chat").into()),
        }
    }
}
