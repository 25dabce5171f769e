//! Appends and removes messages.

use std::collections::BTreeSet;

use meridian_admission::access::chats::ChatCaller;
use meridian_core::command::Command;
use meridian_core::ids::{Actor, ChatId, non_empty};
use meridian_core::model::conversation::*;
use meridian_core::model::effect::{Answer, Reject};
use meridian_core::model::email::{Envelope, SenderCheck};
use meridian_core::state::Chat;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::driver::{Driver, WriteOrigin};
use meridian_engine::grants::UploadScope;
use meridian_identity::address::parse_recipient;
use meridian_integrations::email::EMAIL_CHANNEL;
use meridian_integrations::language::revise_language;
use meridian_mutants::{self as mutants, Mutant};
use meridian_proto::livechat::v1::{OutgoingMessage, RemoveMessageRequest, SendMessagesRequest};
use meridian_rpc::status::{invalid, not_found, rate_limited, reject_status};
use meridian_telemetry::metrics;
use tonic::Status;

use super::ConversationHandler;
use super::formatting::read_text;
use super::list::{catch_up, read_newest_number};

/// Number of a chat's newest entries whose addresses may get a copy.
const COPY_ENTRIES_MAX: u32 = 200;
/// Number of a chat's first entries that are searched for the message that its topic copies.
const TOPIC_ENTRIES_MAX: u32 = 100;

impl ConversationHandler {
    /// Appends the messages of a request that are not stored yet.
    pub(super) async fn append_messages(
        &self,
        caller: ChatCaller,
        origin: WriteOrigin,
        request: SendMessagesRequest,
    ) -> Result<SendReceipt, Status> {
        let id = ChatId::from(request.chat_id);
        let chat = caller.authorize_proposal(&self.driver, &id).await?;
        let scope = UploadScope {
            chat: &id,
            person: &caller.participant.person,
            list: EntryList::from_internal(request.internal),
        };
        self.check_copies(&caller, &chat, scope, &request.messages)
            .await?;
        let formats: Vec<_> = request.messages.iter().map(|m| m.format).collect();
        let batch = MessageBatch {
            chat: id.clone(),
            by: caller.participant.clone(),
            list: scope.list,
            sender: request.sender_id,
            first_sequence: request.first_sequence,
            by_email: false,
            page_url: request.page_url,
            messages: request
                .messages
                .into_iter()
                .map(|message| build_content(&self.driver, scope, caller.proof(), message))
                .collect::<Result<_, _>>()?,
            guessed_topic: None,
            last_seen: request.last_seen_number,
        };
        let repeat = chat.conversation.find_repeat(&batch);
        let is_late_note = scope.list == EntryList::Internal
            && match scope.person {
                Person::Agent(agent) => self.driver.state().may_annotate(&chat, agent),
                Person::Visitor | Person::Supervisor(_) => false,
            };
        let closed = chat.is_closed() && !is_late_note;
        // The core would have to copy a chat that is still shared.
        drop(chat);
        let count = batch.messages.len() as u32;
        let translator = self.choose_translator(&batch);
        let mut command = Command::SendMessages(batch);
        command.validate().map_err(|r| reject_status(&r))?;
        // Both facts are final, so even a lagging replica can answer without the log.
        match repeat {
            Some(receipt) if !mutants::is(Mutant::MessagesRepeat) => return Ok(receipt),
            _ if closed => return Err(reject_status(&Reject::chat_closed(&id))),
            _ => {}
        }
        let sender = (id.clone(), caller.participant.person.clone());
        if let Err(delay) = self.rate_limit.take_tokens(sender, count) {
            metrics::observe_rejection("message", "rate_limit");
            return Err(rate_limited(
                "too many messages; retry shortly (--messages-per-second)",
                delay,
            ));
        }
        if let Command::SendMessages(batch) = &mut command {
            // Only an admitted batch is parsed. The result respects the limits on a message too.
            for (message, format) in batch.messages.iter_mut().zip(formats) {
                let typed = std::mem::take(&mut message.text);
                let formatted = read_text(&self.driver, scope.person, typed, format)?;
                message.text = formatted.text;
                message.spans = formatted.spans;
            }
            if batch.by.person == Person::Visitor {
                let typed = batch.messages.iter().filter(|m| m.choice_id.is_none());
                let text = Vec::from_iter(typed.map(|message| message.text.as_str())).join("\n");
                revise_language(&self.driver, &origin, &id, text.as_str().into()).await;
            }
            batch.guessed_topic = self.topics.guess_batch(batch).await;
        }
        let written = if let Some(translator) = translator {
            Box::pin(self.write_translated(translator, origin, command)).await?
        } else {
            self.driver
                .write(RequestKey::default(), Actor::default(), origin, command)
                .await?
        };
        match written.answer {
            Answer::Sent(receipt) => Ok(receipt),
            _ => Err(Status::internal("messages were stored without a receipt")),
        }
    }

    /// Rejects copies, unless the staff answers an email that names their addresses. Counts the
    /// addresses that get their first copy.
    async fn check_copies(
        &self,
        caller: &ChatCaller,
        chat: &Chat,
        scope: UploadScope<'_>,
        messages: &[OutgoingMessage],
    ) -> Result<(), Status> {
        if messages.iter().all(|message| message.copies.is_empty()) {
            return Ok(());
        }
        let is_answer = *scope.person != Person::Visitor && scope.list == EntryList::Public;
        if !is_answer || chat.channel.as_str() != EMAIL_CHANNEL {
            let problem = "are only for the staff's answers in a chat by email";
            return Err(invalid("copies", problem));
        }

        let last = chat.conversation.public_count;
        let numbers = last.saturating_sub(COPY_ENTRIES_MAX) + 1..=last;
        let history = self.driver.history();
        // Boxed to keep the future of a message without copies small.
        let entries = Box::pin(history.read_entries(&chat.id, scope.list, numbers)).await?;
        let envelopes = entries
            .iter()
            .filter_map(|e| e.content.as_ref()?.envelope.as_ref());
        // A forger must not add a reader in the customer's name.
        let known: Vec<_> = envelopes
            .filter(|envelope| envelope.sender_check != SenderCheck::Failed)
            .flat_map(|envelope| envelope.addresses())
            .collect();

        let mut copies = messages.iter().flat_map(|message| &message.copies);
        if copies.any(|copy| !known.contains(&copy) || parse_recipient(copy).is_none()) {
            let problem = "has an address that is in none of the chat's emails, \
                or only in one that failed the sender check; remove it";
            return Err(invalid("copies", problem));
        }

        self.email
            .admit_copies(caller, &chat.id, list_first_copies(&entries, messages))
    }

    /// Removes the content of a message. Returns the newest number of its list.
    pub(super) async fn remove_content(
        &self,
        caller: ChatCaller,
        origin: WriteOrigin,
        request: RemoveMessageRequest,
    ) -> Result<u32, Status> {
        let driver = &self.driver;
        let id = ChatId::from(request.chat_id);
        let number = request.number;
        let list = EntryList::from_internal(request.internal);
        // A colleague may remove their own note.
        let caller = if request.internal {
            caller.allow_lookup()
        } else {
            caller
        };
        let chat = caller.authorize_read(driver, &id, list).await?;
        let newest = catch_up(driver, &chat, list, number).await?;
        if !(1..=newest).contains(&number) {
            let problem = format!("entry {number} does not exist; give the number of a message");
            return Err(invalid("number", &problem));
        }

        let history = driver.history();
        let mut stored = history.read_entries(&id, list, number..=number).await?;
        let erased = || not_found("chat_id", "chat", id.as_str());
        let mut entry = stored.pop().ok_or_else(erased)?;
        if !entry.is_removed() {
            if chat.is_closed() {
                return Err(reject_status(&Reject::chat_closed(&id)));
            }
            let clears_topic =
                list == EntryList::Public && is_topic_source(driver, &chat, number).await?;
            let file = entry.content.take().and_then(|content| content.attachment);
            // Concurrent removals share a request id, so only one appends an entry.
            let key = format!("{}/{number}", list as u8).into();
            let actor = Actor::new("removal", id.as_str());
            let command = Command::RemoveMessage {
                by: caller.participant,
                row: Box::new(EntryRow {
                    chat: id,
                    list,
                    entry,
                }),
                clears_topic,
            };
            driver.write(key, actor, origin, command).await?;
            if let (Some(store), Some(file)) = (&self.attachments, file) {
                store.delete_file(&chat.id, &file.id).await;
            }
        }
        Ok(read_newest_number(driver, &chat, list))
    }
}

/// Returns true if a chat's topic copies the public message `number`.
async fn is_topic_source(driver: &Driver, chat: &Chat, number: u32) -> Result<bool, Status> {
    let numbers = 1..=number.min(TOPIC_ENTRIES_MAX);
    let history = driver.history();
    let entries = history
        .read_entries(&chat.id, EntryList::Public, numbers)
        .await?;

    let source = chat.find_topic_source(&entries);
    Ok(source.is_some_and(|entry| entry.number == number))
}

fn build_content(
    driver: &Driver,
    scope: UploadScope<'_>,
    proof: VisitorProof,
    message: OutgoingMessage,
) -> Result<MessageContent, Status> {
    let attachment = match message.attachment_receipt.as_str() {
        "" => None,
        receipt => {
            let file = scope.verify_receipt(&driver.state(), receipt);
            let problem = "is not from your upload to this chat and list; upload the file again";
            Some(file.ok_or_else(|| invalid("attachment_receipt", problem))?)
        }
    };
    let envelope = (!message.copies.is_empty()).then(|| Envelope {
        copies: message.copies,
        ..Envelope::default()
    });
    Ok(MessageContent {
        text: message.text,
        choice_id: non_empty(message.choice_id),
        envelope: envelope.map(Box::new),
        proof,
        attachment,
        ..MessageContent::default()
    })
}

/// Lists the addresses among the copies of `messages` that no answer in `entries` has copied.
fn list_first_copies(entries: &[ConversationEntry], messages: &[OutgoingMessage]) -> Vec<String> {
    let answers = entries.iter().filter(|entry| !entry.is_by_visitor());
    let envelopes = answers.filter_map(|entry| entry.content.as_ref()?.envelope.as_ref());
    let copied: BTreeSet<_> = envelopes.flat_map(|envelope| &envelope.copies).collect();

    let wanted = messages.iter().flat_map(|message| &message.copies);
    let wanted: BTreeSet<_> = wanted.collect();
    wanted.difference(&copied).copied().cloned().collect()
}
