//! Adds a reply by email to its chat, or to the chat that continues a closed one.

use std::sync::Arc;

use meridian_base::address::normalize_address;
use meridian_base::identity::{format_actor, join_contact_id};
use meridian_base::status::{StatusReason, conflict, invalid, overloaded, status_with_reason};
use meridian_engine::contacts::list_chats;
use meridian_engine::convert::command::RequestKey;
use meridian_proto::livechat::v1::{EmailResult, ReceiveEmailResponse};
use meridian_routing::command::{Command, NewChat};
use meridian_routing::ids::ChatId;
use meridian_routing::limits::BATCH_MESSAGES_MAX;
use meridian_routing::model::contact::REPLY_NAMESPACE;
use meridian_routing::model::conversation::*;
use meridian_routing::model::effect::{Answer, Reject};
use meridian_routing::state::{Chat, State};
use meridian_runtime::blocking::block_in_place;
use tonic::{Code, Status};

use super::{EmailCaller, EmailHandler};
use crate::email::incoming::{IncomingEmail, split_into_messages};
use crate::email::reply_address::ReplyClaim;

/// Number of a contact's closed chats that are searched for a repeated email.
const SEARCHED_CHATS_MAX: usize = 5;
/// Number of a chat's newest entries that are searched for a repeated email.
const SEARCHED_ENTRIES_MAX: u32 = 200;

impl EmailHandler {
    /// Stores an email once, unless a program wrote it.
    pub(super) async fn receive(
        &self,
        caller: &EmailCaller,
        raw: &[u8],
    ) -> Result<ReceiveEmailResponse, Status> {
        if self.reply_to.is_none() {
            return Err(conflict("this node takes no replies; set --email-reply-to"));
        }

        let _permit = self.receiving.acquire().await;
        let email = block_in_place(|| IncomingEmail::parse(raw));
        let email = email.map_err(|error| invalid("message", &error.to_string()))?;
        self.driver.wait_linearizable().await?;

        if email.is_automatic || self.is_own_address(&email.from) {
            self.record_bounce(caller, &email).await?;
            return Ok(respond(EmailResult::Automatic, ""));
        }

        let found = self.find_addressed_chat(caller, &email.recipients).await?;
        if let Some((addressed, claim)) = found {
            return self.receive_reply(caller, addressed, &claim, email).await;
        }

        let mut support = self.find_support_address(caller, &email.recipients);
        if support.is_none() {
            support = self.find_former_address(caller, &email.recipients).await?;
        }
        let support = support.ok_or_else(unknown_address)?;
        self.receive_question(caller, &support, email).await
    }

    async fn receive_reply(
        &self,
        caller: &EmailCaller,
        addressed: Arc<Chat>,
        claim: &ReplyClaim,
        mut email: IncomingEmail,
    ) -> Result<ReceiveEmailResponse, Status> {
        // Mail servers bounce this error. They would retry a failed precondition for days.
        let contact = continue_contact(&addressed);
        check_sender(&self.driver.state(), &addressed.id, &contact)
            .map_err(|blocked| status_with_reason(StatusReason::Unknown, blocked.to_string()))?;

        let later = self.list_later_chats(&addressed).await?;
        for chat in later.iter().chain([&addressed]) {
            if self.has_email(chat, &email.id).await? {
                return Ok(respond(EmailResult::Duplicate, chat.id.as_str()));
            }
        }

        email.hide_credentials(&claim.signature);
        let messages = divide_text(&email)?;
        self.limits.admit_reply(&addressed.details.email)?;

        let chat = self.open_chat(caller, &addressed, &later).await?;
        let messages = self
            .add_files(caller, &addressed, &chat, messages, email.files)
            .await?;
        self.append_messages(caller, &chat, email.id, messages)
            .await?;
        Ok(respond(EmailResult::Stored, chat.as_str()))
    }

    fn is_own_address(&self, address: &str) -> bool {
        let state = self.driver.state();
        let mut support = state.workspace().support_addresses.iter();
        if support.any(|support| support.address == address) {
            return true;
        }

        let mut own = self.from.iter().chain(&self.reply_to);
        own.any(|own| {
            address.eq_ignore_ascii_case(own.as_ref()) || ReplyClaim::parse(own, address).is_some()
        })
    }

    /// Returns the chat of the first recipient that is a current reply address.
    pub(super) async fn find_addressed_chat(
        &self,
        caller: &EmailCaller,
        recipients: &[String],
    ) -> Result<Option<(Arc<Chat>, ReplyClaim)>, Status> {
        for recipient in recipients {
            let mailbox = self.reply_to.as_ref();
            let Some(claim) = mailbox.and_then(|mailbox| ReplyClaim::parse(mailbox, recipient))
            else {
                continue;
            };

            if let Some(chat) = self.history.find_chat(&claim.chat).await?
                && claim.verify(&chat, &self.driver.state())
                && caller.principal.covers_queue(chat.queue.as_str())
            {
                return Ok(Some((chat, claim)));
            }
        }
        Ok(None)
    }

    /// Returns the chats that may continue a closed one, oldest first: its contact's later chats
    /// with the same address. Fails if none is open and the contact has another address by now.
    async fn list_later_chats(&self, chat: &Chat) -> Result<Vec<Arc<Chat>>, Status> {
        if !chat.is_closed() {
            return Ok(Vec::new());
        }

        let contact = continue_contact(chat);
        let mut chats =
            list_chats(&self.driver, &self.history, &contact, SEARCHED_CHATS_MAX).await?;
        chats.retain(|other| other.id > chat.id);
        chats.reverse();

        let address = normalize_address(&chat.details.email);
        let has_address = |other: &Arc<Chat>| normalize_address(&other.details.email) == address;
        let has_moved = chats.last().is_some_and(|newest| !has_address(newest));
        chats.retain(has_address);
        if has_moved && chats.iter().all(|other| other.is_closed()) {
            return Err(unknown_address());
        }
        Ok(chats)
    }

    /// Returns true if a chat has this email. The core remembers only a few senders.
    async fn has_email(&self, chat: &Chat, id: &str) -> Result<bool, Status> {
        let last = chat.conversation.public_count;
        let numbers = last.saturating_sub(SEARCHED_ENTRIES_MAX) + 1..=last;
        let entries = self
            .history
            .read_entries(&chat.id, EntryList::Public, numbers)
            .await?;
        Ok(entries
            .iter()
            .any(|entry| entry.by_email && entry.sender == id))
    }

    /// Returns the open chat that takes a reply to `addressed`. Starts one if there is none.
    async fn open_chat(
        &self,
        caller: &EmailCaller,
        addressed: &Arc<Chat>,
        later: &[Arc<Chat>],
    ) -> Result<ChatId, Status> {
        if let Some(open) = later
            .iter()
            .chain([addressed])
            .find(|chat| !chat.is_closed())
        {
            return Ok(open.id.clone());
        }

        // Simultaneous replies share the request id, and therefore the new chat.
        let previous = later.last().unwrap_or(addressed);
        let key = RequestKey::from(previous.id.to_string());
        let mut new = continue_chat(
            self.driver.new_id().into(),
            previous,
            self.source_waiting_max,
        );
        clear_blocked_source(&self.driver.state(), &mut new);
        self.start_chat(caller, key, new).await
    }

    pub(super) async fn start_chat(
        &self,
        caller: &EmailCaller,
        key: RequestKey,
        new: NewChat,
    ) -> Result<ChatId, Status> {
        match self.write(caller, key, Command::StartChat(new)).await? {
            Answer::Chat { chat, .. } => Ok(chat),
            _ => Err(Status::internal("a chat was started without an id")),
        }
    }

    pub(super) async fn append_messages(
        &self,
        caller: &EmailCaller,
        chat: &ChatId,
        sender: String,
        messages: Vec<MessageContent>,
    ) -> Result<(), Status> {
        let command = Command::SendMessages(MessageBatch {
            chat: chat.clone(),
            by: Participant::VISITOR,
            list: EntryList::Public,
            sender,
            first_sequence: 1,
            messages,
            by_email: true,
        });

        match self.write(caller, RequestKey::default(), command).await {
            Ok(_) => Ok(()),
            // The retry starts the next chat.
            Err(status) if status.code() == Code::FailedPrecondition => {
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
        let actor = format_actor("email", "reply");
        let written = self
            .driver
            .write(key, actor, caller.origin.clone(), command);
        Ok(written.await?.answer)
    }
}

/// Rejects a reply if its own chat or contact is blocked. Colleagues share a blocked address.
pub(super) fn check_sender(state: &State, chat: &ChatId, contact: &str) -> Result<(), Reject> {
    if state.blocks().contains_key(chat) {
        return Err(Reject::Blocked);
    }
    state.check_not_blocked(contact, 0)
}

/// Removes a blocked source from the chat that a reply starts. The core would reject the chat.
fn clear_blocked_source(state: &State, new: &mut NewChat) {
    if state
        .check_not_blocked(&new.visitor, new.visit.source)
        .is_err()
    {
        new.visit.source = 0;
    }
}

/// Returns the contact of the chats that continue `chat`. A chat without one gives them its own id.
pub(super) fn continue_contact(chat: &Chat) -> String {
    match chat.visitor.as_str() {
        "" => join_contact_id(REPLY_NAMESPACE, chat.id.as_str()),
        contact => contact.to_owned(),
    }
}

/// Describes the chat that a reply starts after `previous` has closed.
fn continue_chat(id: ChatId, previous: &Chat, source_waiting_max: u32) -> NewChat {
    NewChat {
        chat: id,
        queue: previous.queue.clone(),
        languages: previous.languages.clone(),
        language_chosen: false,
        resolved: Vec::new(),
        region: previous.region.clone(),
        visitor: continue_contact(previous),
        details: previous.details.clone(),
        profile: previous.profile.clone(),
        last_agent: previous.answered_by.clone(),
        skills: previous.skills.clone(),
        priority: 0,
        vip: previous.vip,
        channel: previous.channel.clone(),
        kind: previous.kind.clone(),
        weight: 0,
        preferred_agent: None,
        topic: String::new(),
        // A browser that has signed out stays without access.
        visit: Box::new(VisitContext {
            previous_chat: previous.id.to_string(),
            ..VisitContext::clone(&previous.visit)
        }),
        lease_ms: 0,
        by_email: true,
        source_waiting_max,
    }
}

/// Returns the messages of an email's text. Rejects an email that does not fit one batch.
pub(super) fn divide_text(email: &IncomingEmail) -> Result<Vec<MessageContent>, Status> {
    let messages = split_into_messages(&email.text, &email.quoted_text);
    if messages.is_empty() && email.files.is_empty() {
        return Err(invalid(
            "message",
            "has neither text nor files; write your message into its body",
        ));
    }

    // One message stays free for the names of refused files.
    if messages.len() >= BATCH_MESSAGES_MAX {
        let problem = "the email's text is too long; shorten it, or attach it as a file";
        return Err(status_with_reason(StatusReason::Limit, problem));
    }
    Ok(messages)
}

pub(super) fn respond(result: EmailResult, chat: &str) -> ReceiveEmailResponse {
    ReceiveEmailResponse {
        result: result.into(),
        chat_id: chat.to_owned(),
    }
}

/// The sender reads this text in the bounce.
fn unknown_address() -> Status {
    let problem = "this address belongs to no chat; reply to the newest email, or use the website";
    status_with_reason(StatusReason::Unknown, problem)
}

#[cfg(test)]
mod tests {
    use meridian_routing::command::StampedCommand;
    use meridian_routing::limits::DAY_MS;
    use meridian_routing::model::block::{BlockTarget, NewBlock};

    use super::*;

    /// Returns a state that blocks the chat `rude`, its contact `eve` and the source 7.
    fn build_blocked_state() -> State {
        let block = NewBlock {
            chat: "rude".into(),
            queue: "q".into(),
            target: BlockTarget {
                visitor: "eve".into(),
                source: 7,
            },
            duration_ms: DAY_MS,
            ..NewBlock::default()
        };
        let stamped = StampedCommand::new(1, 0, "operator", Command::BlockVisitor(Box::new(block)));

        let mut state = State::default();
        state.apply(&stamped).result.expect("applied");
        state
    }

    #[test]
    fn a_block_stops_the_replies_of_its_contact_but_not_of_its_address() {
        let state = build_blocked_state();
        let colleague = join_contact_id(REPLY_NAMESPACE, "polite");

        assert!(check_sender(&state, &"older".into(), "eve").is_err());
        assert!(check_sender(&state, &"rude".into(), "").is_err());
        assert!(check_sender(&state, &"polite".into(), &colleague).is_ok());

        for (source, kept) in [(7, 0), (8, 8)] {
            let mut new = NewChat {
                visitor: colleague.clone(),
                ..NewChat::default()
            };
            new.visit.source = source;
            clear_blocked_source(&state, &mut new);
            assert_eq!(new.visit.source, kept);
        }
    }
}
