//! Takes an email from a mail server, and adds a reply to the chat that its address reaches.

use std::sync::Arc;

use meridian_admission::access::widget::serves_customers;
use meridian_core::command::{Command, NewChat};
use meridian_core::ids::{Actor, ChatId, ContactId, OrEmpty};
use meridian_core::limits::{BATCH_MESSAGES_MAX, EMAIL_HEADER_BYTES_MAX};
use meridian_core::model::conversation::*;
use meridian_core::model::effect::{Answer, Reject};
use meridian_core::state::{Chat, State};
use meridian_engine::contacts::inheritance::Heir;
use meridian_engine::contacts::{THREAD_CHATS_MAX, continue_chat, continue_contact, list_chats};
use meridian_engine::convert::command::RequestKey;
use meridian_identity::address::{normalize_address, remove_tag};
use meridian_language::find_own_words;
use meridian_proto::livechat::v1::{EmailResult, ReceiveEmailResponse};
use meridian_rpc::status::{
    StatusReason, conflict, invalid, overloaded, reject_status, status_with_reason,
};
use meridian_runtime::blocking::block_in_place;
use meridian_telemetry::metrics::{Operation, count_result};
use tonic::Status;

use super::ignored::IgnoreNotice;
use super::refusal::{choose_refusal, is_chat_gone, is_overdue};
use super::support::{EXCERPT_BYTES_MAX, EntryPoint};
use super::{EmailCaller, EmailHandler};
use crate::email::choose_words;
use crate::email::excerpt::mask_excerpt;
use crate::email::incoming::head::EmailHead;
use crate::email::incoming::sender::{EmailAuthor, IgnoreReason};
use crate::email::incoming::{IncomingEmail, IncomingError, split_into_messages};
use crate::email::reply_address::{ReplyClaim, ReplyThread};
use crate::language::revise_language;

/// Number of a chat's newest entries that are searched for a repeated email.
const SEARCHED_ENTRIES_MAX: u32 = 200;
/// Number of an email's reply addresses that count. Each may cost a read of the history.
const CLAIMS_MAX: usize = 100;

fn reject_unexpected_email() -> Status {
    conflict("this node takes no replies; set --email-reply-to")
}

impl EmailHandler {
    /// Stores an email once, or records why it reached no chat. Every error asks for a retry.
    ///
    /// `is_truncated` says that `raw` is only the start of an email that is too large.
    pub(super) async fn receive(
        &self,
        caller: &EmailCaller,
        raw: &[u8],
        is_truncated: bool,
    ) -> Result<ReceiveEmailResponse, Status> {
        let result = if self.reply_to.is_none() && !serves_customers(&self.driver.state()) {
            Err(reject_unexpected_email())
        } else if is_truncated {
            self.refuse_unread(caller, raw, IgnoreReason::TooLarge)
                .await
        } else {
            self.parse_and_route(caller, raw).await
        };
        let name = match result.as_ref().map(ReceiveEmailResponse::result) {
            Ok(EmailResult::Automatic) => "ignored",
            Ok(EmailResult::Duplicate) => "duplicate",
            Ok(EmailResult::Refused) => "refused",
            Ok(EmailResult::Held) => "held",
            Ok(_) => "stored",
            Err(_) => "postponed",
        };
        count_result(Operation::EmailReceive, name);
        result
    }

    async fn parse_and_route(
        &self,
        caller: &EmailCaller,
        raw: &[u8],
    ) -> Result<ReceiveEmailResponse, Status> {
        let _permit = self.receiving.acquire().await;
        let mut email = match block_in_place(|| IncomingEmail::parse(raw)) {
            Ok(email) => email,
            Err(error) => {
                let reason = match error {
                    IncomingError::NoRecipient => IgnoreReason::Unreadable,
                    IncomingError::TooComplex | IncomingError::TooLong => IgnoreReason::TooLarge,
                };
                return self.refuse_unread(caller, raw, reason).await;
            }
        };

        let is_overdue = is_overdue(email.headers.received, self.driver.now());
        if self.reply_to.is_none() && !is_overdue {
            return Err(reject_unexpected_email());
        }
        self.driver.wait_linearizable().await?;
        email.authenticate_sender(self.authserv_id.as_deref(), &|to| self.is_own_address(to));

        let entry_point = self.find_entry_point(caller, &email.recipients).await?;
        let head = EmailHead::from_email(&email);
        let notice = IgnoreNotice::new(&head, entry_point.as_ref(), self.driver.now());
        let is_signed = entry_point.as_ref().is_some_and(|e| e.chat.is_some());
        let author = match email.identify_author(&|to| self.is_own_address(to), is_signed) {
            Ok(author) => author,
            Err(reason) => {
                // The agent sees a failed answer in its chat.
                if !self.record_bounce(caller, &email).await? {
                    self.record_ignored(caller, notice, reason).await?;
                }
                return Ok(respond(EmailResult::Automatic, ""));
            }
        };

        let result = self.route(caller, entry_point, email, author).await;
        let failure = result.as_ref().err();
        match failure.and_then(|status| choose_refusal(status, is_overdue)) {
            Some(reason) => self.refuse(caller, notice, reason).await,
            None => result,
        }
    }

    /// Adds a person's email to the chat that its reply address reaches, or else to its own.
    async fn route(
        &self,
        caller: &EmailCaller,
        entry_point: Option<EntryPoint>,
        mut email: IncomingEmail,
        mut author: EmailAuthor,
    ) -> Result<ReceiveEmailResponse, Status> {
        let entry_point = entry_point.ok_or_else(unknown_address)?;
        let is_proven = author.envelope.is_proven_from(&author.address);
        if is_proven && self.driver.state().is_sender_blocked(&author.address) {
            return Err(reject_status(&Reject::Blocked));
        }
        if let Some(chat) = &entry_point.chat {
            check_sender(&self.driver.state(), &chat.id, &continue_contact(chat))
                .map_err(|blocked| reject_status(&blocked))?;
        }

        email.hide_chat_links();
        let claims = self.parse_claims(&email.recipients);
        email.hide_signatures(claims.iter().map(|claim| claim.signature.as_str()));
        for claim in claims {
            author
                .envelope
                .copies
                .retain(|copy| !copy.contains(&claim.signature));
        }
        author.envelope.subject = mask_excerpt(&email.subject, EMAIL_HEADER_BYTES_MAX);
        author.envelope.to.clone_from(&entry_point.address);

        let Some(addressed) = entry_point.chat.clone() else {
            return self
                .receive_question(caller, &entry_point, email, author)
                .await;
        };
        let thread = self.list_thread(addressed).await?;
        for chat in &thread.chats {
            if self.has_email(chat, &email.id).await? {
                return Ok(respond(EmailResult::Duplicate, chat.id.as_str()));
            }
        }
        let Some(last) = thread.reach_chat(&author.envelope.from, self.driver.now()) else {
            return self
                .receive_question(caller, &entry_point, email, author)
                .await;
        };

        let messages = divide_text(&email)?;
        // The other holders of an email must not use up the customer's limit.
        let customer = normalize_address(&last.details.email);
        if author.envelope.may_be_from(&customer) {
            self.limits.admit_reply(&email, &last.details.email)?;
        } else {
            self.limits.admit_question(&email, &author.envelope)?;
        }

        let chat = if last.is_closed() {
            let mut new = NewChat {
                excerpt: mask_excerpt(&email.text, EXCERPT_BYTES_MAX),
                source_waiting_max: self.source_waiting_max,
                by_email: true,
                ..continue_chat(self.driver.new_id().into(), last, entry_point.queue)
            };
            new.visit.sender_verified &= is_proven;
            Heir::Holder(last).fill_record(&self.driver.state(), &mut new);
            let question = find_own_words(&email.text);
            new.guessed_topic = self.topics.guess_first(&new, &question).await;
            self.start_next_chat(caller, new).await?
        } else {
            last.clone()
        };
        self.store_email(caller, &chat, messages, email, author)
            .await
    }

    /// Returns true for the team's addresses, with any `+tag`.
    fn is_own_address(&self, address: &str) -> bool {
        let state = self.driver.state();
        let support = state.workspace().support_addresses.iter();
        let own = self
            .from
            .iter()
            .chain(&self.reply_to)
            .map(AsRef::<str>::as_ref);
        let senders = support.clone().filter_map(|s| Some(s.split_sender()?.1));
        let mut all = own
            .chain(support.map(|support| support.address.as_str()))
            .chain(senders);

        let mailbox = remove_tag(address);
        all.any(|own| remove_tag(own).eq_ignore_ascii_case(&mailbox))
    }

    /// Returns the recipients that have the form of a reply address.
    pub(super) fn parse_claims(&self, recipients: &[String]) -> Vec<ReplyClaim> {
        let parse = |to: &String| ReplyClaim::parse(self.reply_to.as_ref()?, to);
        let claims = recipients.iter().filter_map(parse);
        claims.take(CLAIMS_MAX).collect()
    }

    /// Returns the chat of the first recipient that is a current reply address.
    pub(super) async fn find_addressed_chat(
        &self,
        caller: &EmailCaller,
        recipients: &[String],
    ) -> Result<Option<Arc<Chat>>, Status> {
        for claim in self.parse_claims(recipients) {
            if let Some(chat) = self.driver.history().find_chat(&claim.chat).await?
                && claim.verify(&chat, &self.driver.state())
                && caller.may_deliver_to(&self.driver.state(), &chat)
            {
                return Ok(Some(chat));
            }
        }
        Ok(None)
    }

    async fn list_thread(&self, addressed: Arc<Chat>) -> Result<ReplyThread, Status> {
        let contact = continue_contact(&addressed);
        let chats = list_chats(&self.driver, Some(&contact), THREAD_CHATS_MAX).await?;
        Ok(ReplyThread::new(addressed, chats))
    }

    /// Returns true if a chat has this email. The core remembers only a few senders.
    pub(super) async fn has_email(&self, chat: &Chat, id: &str) -> Result<bool, Status> {
        let last = chat.conversation.public_count;
        let numbers = last.saturating_sub(SEARCHED_ENTRIES_MAX) + 1..=last;
        let history = self.driver.history();
        let entries = history
            .read_entries(&chat.id, EntryList::Public, numbers)
            .await?;
        Ok(entries
            .iter()
            .any(|entry| entry.by_email && entry.sender == id))
    }

    async fn start_next_chat(
        &self,
        caller: &EmailCaller,
        mut new: NewChat,
    ) -> Result<Arc<Chat>, Status> {
        clear_blocked_source(&self.driver.state(), &mut new);
        // Simultaneous replies share the request id, and therefore the new chat.
        let key = RequestKey::from(new.visit.previous_chat.or_empty().to_owned());
        self.start_chat(caller, key, new).await
    }

    pub(super) async fn start_chat(
        &self,
        caller: &EmailCaller,
        key: RequestKey,
        new: NewChat,
    ) -> Result<Arc<Chat>, Status> {
        let Answer::Chat { chat, .. } = self.write(caller, key, Command::StartChat(new)).await?
        else {
            return Err(Status::internal("a chat was started without an id"));
        };

        self.driver.wait_linearizable().await?;
        let chat = self.driver.history().find_chat(&chat).await?;
        chat.ok_or_else(|| overloaded("the chat has just been deleted; retry"))
    }

    /// Appends an email's messages and files to a chat, each with the email's addresses.
    pub(super) async fn store_email(
        &self,
        caller: &EmailCaller,
        chat: &Chat,
        messages: Vec<MessageContent>,
        email: IncomingEmail,
        author: EmailAuthor,
    ) -> Result<ReceiveEmailResponse, Status> {
        revise_language(&self.driver, &caller.origin, &chat.id, email.read_words()).await;

        // A chat's first email was matched when the chat started.
        let guessed_topic = if chat.conversation.last_visitor_number > 0 {
            let question = find_own_words(&email.text);
            self.topics.guess_next(&chat.id, &question).await
        } else {
            None
        };

        let words = choose_words(&self.driver.state(), chat);
        let mut messages = self
            .add_files(caller, &chat.id, &words, messages, email.files)
            .await?;
        if let Some(files) = email.released_files {
            self.copy_held_files(&email.id, &chat.id, &files).await?;
            messages.extend(files);
        }
        for message in &mut messages {
            message.proof = VisitorProof::Email;
            message.envelope = Some(Box::new(author.envelope.clone()));
        }

        let command = Command::SendMessages(MessageBatch {
            chat: chat.id.clone(),
            by: Participant::VISITOR,
            list: EntryList::Public,
            sender: email.id,
            first_sequence: 1,
            messages,
            by_email: true,
            page_url: String::new(),
            guessed_topic,
            last_seen: None,
        });

        match self.write(caller, RequestKey::default(), command).await {
            Ok(_) => Ok(respond(EmailResult::Stored, chat.id.as_str())),
            // The retry starts the next chat.
            Err(status) if is_chat_gone(&status) => {
                Err(overloaded("the chat has just closed; retry"))
            }
            Err(status) => Err(status),
        }
    }

    pub(super) async fn write(
        &self,
        caller: &EmailCaller,
        key: RequestKey,
        command: Command,
    ) -> Result<Answer, Status> {
        let actor = Actor::new("email", "reply");
        // An email takes several writes, and must arrive whole even if its chat moves meanwhile.
        let mut origin = caller.origin.clone();
        origin.access = Default::default();
        let written = self.driver.write(key, actor, origin, command);
        Ok(written.await?.answer)
    }
}

/// Rejects a reply if its own chat or contact is blocked. Colleagues share a blocked address.
fn check_sender(state: &State, chat: &ChatId, contact: &ContactId) -> Result<(), Reject> {
    if state.blocks().contains_key(chat) {
        return Err(Reject::Blocked);
    }
    state.check_not_blocked(Some(contact), None)
}

/// Removes a blocked source from the chat that a reply starts. The core would reject the chat.
fn clear_blocked_source(state: &State, new: &mut NewChat) {
    if state
        .check_not_blocked(new.visitor.as_ref(), new.visit.source)
        .is_err()
    {
        new.visit.source = None;
    }
}

/// Returns the messages of an email's text. Rejects an email that does not fit one batch.
pub(super) fn divide_text(email: &IncomingEmail) -> Result<Vec<MessageContent>, Status> {
    let messages = split_into_messages(&email.text, &email.quoted_text);
    if messages.is_empty() && email.files.is_empty() && email.released_files.is_none() {
        return Err(invalid(
            "message",
            "has neither text nor files; write your message into its body",
        ));
    }

    // One message stays free for the names of refused files.
    if messages.len() >= BATCH_MESSAGES_MAX {
        let problem = "the email's text is too long";
        return Err(status_with_reason(StatusReason::FileTooLarge, problem));
    }
    Ok(messages)
}

pub(super) fn respond(result: EmailResult, chat: &str) -> ReceiveEmailResponse {
    ReceiveEmailResponse {
        result: result.into(),
        chat_id: chat.to_owned(),
        reason: String::new(),
    }
}

fn unknown_address() -> Status {
    let problem = "this address belongs to no chat";
    status_with_reason(StatusReason::Unknown, problem)
}

#[cfg(test)]
mod tests {
    use meridian_core::command::StampedCommand;
    use meridian_core::ids::{REPLY_NAMESPACE, SourceDigest};
    use meridian_core::model::block::{BlockTarget, NewBlock};
    use meridian_time::{Millis, UtcTime};

    use super::*;

    /// Returns a state that blocks the chat `rude`, its contact `eve` and the source 7.
    fn build_blocked_state() -> State {
        let block = NewBlock {
            chat: "rude".into(),
            queue: "q".into(),
            target: BlockTarget {
                visitor: Some("eve".into()),
                source: SourceDigest::new(7),
                sender: None,
            },
            duration_ms: Millis::DAY,
            ..NewBlock::default()
        };
        let stamped = StampedCommand::new(
            1,
            UtcTime::EPOCH,
            "operator",
            Command::BlockVisitor(Box::new(block)),
        );

        let mut state = State::default();
        state.apply(&stamped).result.expect("applied");
        state
    }

    #[test]
    fn a_block_stops_the_replies_of_its_contact_but_not_of_its_address() {
        let state = build_blocked_state();
        let colleague = ContactId::new(REPLY_NAMESPACE, "polite");

        assert!(check_sender(&state, &"older".into(), &"eve".into()).is_err());
        assert!(check_sender(&state, &"rude".into(), &colleague).is_err());
        assert!(check_sender(&state, &"polite".into(), &colleague).is_ok());

        for (source, kept) in [(7, 0), (8, 8)] {
            let mut new = NewChat {
                visitor: Some(colleague.clone()),
                ..NewChat::default()
            };
            new.visit.source = SourceDigest::new(source);
            clear_blocked_source(&state, &mut new);
            assert_eq!(new.visit.source, SourceDigest::new(kept));
        }
    }
}
