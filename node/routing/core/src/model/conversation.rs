//! The data types of conversations.
//!
//! The state keeps a [`Conversation`] per chat: numbers, read marks, senders and times. The text
//! leaves the core as [`EntryRow`]s, so memory does not grow with messages.

use std::num::NonZeroU64;

use meridian_markup::{Formatted, FormattedText, TextSpan};
use meridian_time::{Millis, UtcTime};

use crate::ids::*;
use crate::model::access::Digest;
use crate::model::bot::Choice;
use crate::model::channel::{ChannelLink, ChannelMarks};
use crate::model::contact::ContactDetails;
use crate::model::copies::CopyResults;
use crate::model::customer_wait::CustomerClock;
use crate::model::email::Envelope;
use crate::model::handover::{ChatHandover, HandoverNames, NoteKind};
use crate::model::outbox::{DeliveryFailure, MailedAnswers};
use crate::model::ticket::Ticket;
use crate::model::translation::Translation;
use crate::model::turn::Turn;

/// The size that a span counts as. A stored span is about as large.
const SPAN_BYTES: usize = 12;

/// One of the two lists of a chat. Each is numbered from 1 without gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EntryList {
    /// Entries for all participants.
    Public,
    /// Entries for human staff only.
    Internal,
}

impl EntryList {
    /// Converts the `internal` flag of a request.
    pub fn from_internal(internal: bool) -> Self {
        if internal {
            Self::Internal
        } else {
            Self::Public
        }
    }
}

/// An entry of a conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConversationEntry {
    /// Position in its list, from 1.
    pub number: u32,
    /// Time of the command that appended it.
    pub at: UtcTime,
    /// Kind.
    pub kind: EntryKind,
    /// The author of a message, or the subject of another entry.
    pub author: Option<Author>,
    /// The content of a message; `None` for other kinds and after removal.
    pub content: Option<MessageContent>,
    /// For [`EntryKind::Removal`]: the number of the removed message.
    pub removed_number: u32,
    /// For [`EntryKind::Translation`]: the number of the translated message.
    pub translated_number: u32,
    /// For an internal entry: the number of the public entry that it follows.
    pub after_number: u32,
    /// The sender id of a message; empty for the first message.
    pub sender: String,
    /// The sender's own number of the message.
    pub sequence: u32,
    /// True if the message came by email.
    pub by_email: bool,
    /// Set if the owner changed because a working day ended.
    pub handover: Option<Box<HandoverNames>>,
}

impl ConversationEntry {
    /// Returns true if any holder of an email may have written the entry.
    ///
    /// A link proves nothing. An email counts if it is proven to come from the customer's address,
    /// unless the staff set that address.
    pub fn is_unverified(&self, customer: &ContactDetails) -> bool {
        let Some(content) = &self.content else {
            return false;
        };

        let envelope = content.envelope.as_deref();
        let is_proven_email = !customer.email_by_staff
            && envelope.is_some_and(|envelope| envelope.is_proven_from(&customer.email));
        content.proof == VisitorProof::Link || self.by_email && !is_proven_email
    }

    /// Returns true for a message whose content was removed.
    pub fn is_removed(&self) -> bool {
        self.kind == EntryKind::Message && self.content.is_none()
    }
}

/// The kind of an entry. The numbers are those of the public API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::FromRepr)]
pub enum EntryKind {
    /// A message or a note.
    #[default]
    Message = 1,
    /// The author removed a message.
    Removal = 2,
    /// A visitor's message got its translation. The text is in that message.
    Translation = 210,
    /// The author joined.
    Joined = 3,
    /// The author, who did not own the chat, left.
    Left = 4,
    /// The author no longer owns the chat.
    HandedOver = 5,
    /// The author did not reply in time, and no longer owns the chat.
    Replaced = 211,
    /// The author's shift ended, and no agent could take the chat over in its language.
    ShiftEnded = 90,
    /// The author, a bot, did not answer. The chat goes to people.
    BotFailed = 15,
    /// The chat will soon be parked unless the visitor writes.
    IdleWarning = 6,
    /// The chat was parked. The author no longer owns it.
    Pending = 50,
    /// Wrap-up began.
    Ended = 7,
    /// The chat closed. No public entry follows.
    Closed = 8,
}

/// A person or bot in a conversation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Person {
    /// The chat's visitor.
    Visitor,
    /// An agent or bot.
    Agent(AgentId),
    /// A supervisor, by the actor of [`crate::command::Command::Supervise`].
    Supervisor(Actor),
}

impl Person {
    /// Returns the id of an agent or a bot.
    pub(crate) fn agent(&self) -> Option<&AgentId> {
        match self {
            Self::Agent(agent) => Some(agent),
            Self::Visitor | Self::Supervisor(_) => None,
        }
    }

    /// Returns true for agents, bots and supervisors. Others see less, and have tighter limits.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub fn is_staff(&self) -> bool {
        match self {
            Self::Visitor => false,
            Self::Agent(_) | Self::Supervisor(_) => true,
        }
    }
}

/// The author of an entry, as configured at that time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Author {
    /// Identity.
    pub person: Person,
    /// An agent's display name; otherwise empty.
    pub name: String,
    /// True for a bot.
    pub bot: bool,
}

/// The person on whose behalf a command acts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Participant {
    /// Identity.
    pub person: Person,
    /// An agent's session epoch; otherwise 0.
    pub epoch: Epoch,
}

impl Participant {
    /// The chat's visitor.
    pub const VISITOR: Self = Self {
        person: Person::Visitor,
        epoch: 0,
    };
}

/// The actions that the routing state allows a person on a chat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChatPermissions {
    /// Append to the public list.
    pub send_messages: bool,
    /// Append to the internal list.
    pub add_notes: bool,
    /// Remove their own messages and notes.
    pub remove_own_messages: bool,
    /// Remove anybody's messages and notes.
    pub remove_any_message: bool,
    /// Change the tags.
    pub set_tags: bool,
    /// Block the visitor.
    pub block_visitor: bool,
    /// Take the pending chat back.
    pub resume_chat: bool,
    /// Take the chat, which nobody holds.
    pub take_chat: bool,
    /// Postpone the chat's offer to others.
    pub postpone_handover: bool,
}

/// The content of a message: text, an attachment, or both.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageContent {
    /// Plain text, at most [`crate::limits::MESSAGE_BYTES_MAX`].
    pub text: String,
    /// The formatting of the text; empty = none.
    pub spans: Vec<TextSpan>,
    /// The machine translation of the text, if one was attempted.
    pub translation: Option<Box<Translation>>,
    /// The attached file.
    pub attachment: Option<Attachment>,
    /// Buttons that a bot offers.
    pub choices: Vec<Choice>,
    /// The id of the choice that the visitor picked, if any.
    pub choice_id: Option<String>,
    /// The email or message that a reply quotes. It counts towards the limit of the text.
    pub quoted_text: String,
    /// A messenger's information about the message.
    pub channel_marks: Option<Box<ChannelMarks>>,
    /// The addresses of a message that came by email, or the copies of an answer.
    pub envelope: Option<Box<Envelope>>,
    /// The proof with which a visitor wrote it.
    pub proof: VisitorProof,
    /// The part that a note plays in a hand-over.
    pub note_kind: NoteKind,
}

impl MessageContent {
    /// Returns the text with its formatting.
    pub fn formatted_text(&self) -> Formatted<'_> {
        Formatted::new(&self.text, &self.spans)
    }

    /// Returns the size of the text, its formatting and its quote.
    pub fn text_bytes(&self) -> usize {
        self.text.len() + self.spans.len() * SPAN_BYTES + self.quoted_text.len()
    }
}

impl From<&str> for MessageContent {
    fn from(text: &str) -> Self {
        Self {
            text: text.to_owned(),
            ..Self::default()
        }
    }
}

impl From<FormattedText> for MessageContent {
    fn from(formatted: FormattedText) -> Self {
        Self {
            text: formatted.text,
            spans: formatted.spans,
            ..Self::default()
        }
    }
}

/// The proof with which a visitor wrote a message. The numbers are those of the public API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::FromRepr)]
pub enum VisitorProof {
    /// One that says nothing about the person, such as a cookie.
    #[default]
    Other = 0,
    /// The website's token.
    SignedIn = 1,
    /// An email's link.
    Link = 2,
    /// An email.
    Email = 3,
}

/// The description of an attached file. The file itself never passes through the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attachment {
    /// Identifies the file in the attachment store.
    pub id: String,
    /// File name, 1..=[`crate::limits::FILE_NAME_BYTES_MAX`] bytes.
    pub name: String,
    /// Size in bytes.
    pub size: u32,
    /// Media type.
    pub media_type: String,
    /// Digest of the content.
    pub sha256: Digest,
    /// The scanner's verdict.
    pub verdict: ScanVerdict,
}

/// The scanner's verdict on an attachment. The numbers are those of the public API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::FromRepr)]
pub enum ScanVerdict {
    /// No scanner is configured.
    #[default]
    Unscanned = 0,
    /// The scanner found nothing.
    Clean = 1,
    /// The scanner rejected the file.
    Blocked = 2,
}

/// An entry to store. The row of a removed message replaces the earlier one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryRow {
    /// The chat.
    pub chat: ChatId,
    /// The list.
    pub list: EntryList,
    /// The entry.
    pub entry: ConversationEntry,
}

/// Consecutive messages of one sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageBatch {
    /// The chat.
    pub chat: ChatId,
    /// The author.
    pub by: Participant,
    /// The list to append to.
    pub list: EntryList,
    /// Random id of the sending page, 1..=[`crate::limits::ID_BYTES_MAX`] bytes.
    pub sender: String,
    /// The sender's own number of the first message, from 1.
    pub first_sequence: u32,
    /// 1..=[`crate::limits::BATCH_MESSAGES_MAX`] messages.
    pub messages: Vec<MessageContent>,
    /// True if the visitor wrote by email, which does not make them present.
    pub by_email: bool,
    /// The page on which the visitor wrote; empty = unchanged. Ignored for the staff.
    pub page_url: String,
    /// The id of the configured topic that the visitor's words matched, if any. It counts only
    /// while [`crate::state::State::may_guess_topic`] holds. Ignored for the staff.
    pub guessed_topic: Option<String>,
    /// For an agent's reply: the newest public entry that they have seen; `None` = unchecked.
    pub last_seen: Option<u32>,
}

/// The answer to a [`MessageBatch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SendReceipt {
    /// The sender's highest stored sequence.
    pub last_sequence: u32,
    /// The entry number of that message.
    pub last_number: u32,
    /// The newest number of the list.
    pub newest_number: u32,
}

/// A participant's position in the public list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadMark {
    /// The chat.
    pub chat: ChatId,
    /// The reader.
    pub by: Participant,
    /// The last number read.
    pub number: u32,
}

/// The stage of an owner who owes the customer a reply. The numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::FromRepr)]
pub enum OwnerSilence {
    /// No owner owes a reply.
    #[default]
    None = 0,
    /// The owner still has time.
    Started = 1,
    /// The owner is warned.
    Warned = 2,
    /// The reply is overdue, and supervisors see the chat.
    Reported = 4,
    /// The chat is offered to others.
    Overdue = 3,
}

/// The replicated state of one conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conversation {
    /// The newest public number.
    pub public_count: u32,
    /// The newest internal number.
    pub internal_count: u32,
    /// Total text of both lists, in bytes. Removed messages still count.
    pub text_bytes: u32,
    /// The last public number that the visitor has read.
    pub visitor_read: u32,
    /// The last public number that the chat's agent has read.
    pub agent_read: u32,
    /// The number of the staff's last public message; 0 = none.
    pub last_staff_number: u32,
    /// The number of the visitor's last message; 0 = none.
    pub last_visitor_number: u32,
    /// The visitor's messages up to this number have been through translation.
    pub translated_number: u32,
    /// The newest public number at the last removal or redaction; 0 = none.
    pub last_removal: u32,
    /// The side that must act next.
    pub turn: Turn,
    /// True if the visitor has undone the staff's end. The staff's next end is final.
    pub reopened: bool,
    /// True if the chat has an unverified email, or a message by a link. The staff, bots and hooks
    /// then see the visitor as unverified. The contact's record stays, so a forger cannot spoil it.
    pub has_unverified_message: bool,
    /// Time of the first message that the other side has not answered, if any.
    pub unanswered_since: Option<UtcTime>,
    /// Time of the next idle warning or timeout, if any.
    pub idle_due: Option<UtcTime>,
    /// True if the chat is parked at `idle_due`, false if the visitor gets a warning first.
    pub idle_ends: bool,
    /// The customer's wait for a reply; `None` = they do not wait.
    pub clock: Option<Box<CustomerClock>>,
    /// Time at which the chat goes quiet unless somebody writes, if any.
    pub quiet_due: Option<UtcTime>,
    /// The stage of an owner who owes a reply.
    pub silence: OwnerSilence,
    /// The agents who lost the chat because they did not write.
    pub silent_owners: Vec<AgentId>,
    /// The chat's part in the end of its agent's day; `None` = it has none.
    pub handover: Option<Box<ChatHandover>>,
    /// Response times.
    pub times: ResponseTimes,
    /// Recent senders, least recently used first.
    pub senders: Vec<SenderPosition>,
    /// Number of transcripts queued for email.
    pub transcript_emails: u32,
    /// The chat's former addresses and those of its transcripts, oldest first. Erasure needs them.
    pub other_addresses: Vec<String>,
    /// The finished emails with unread answers.
    pub mailed: MailedAnswers,
    /// The failure that has returned the chat. The customer's message or a new address clears it.
    pub delivery_failure: Option<Box<DeliveryFailure>>,
    /// The former addresses for which an email with answers was queued.
    pub former_recipients: Vec<String>,
    /// The results of the copies of answers.
    pub copies: CopyResults,
    /// The connection to the visitor's messenger; `None` in other chats.
    pub channel: Option<Box<ChannelLink>>,
    /// The latest attempt to verify the visitor's address.
    pub verification: Option<Box<EmailVerification>>,
    /// Rolling checksum of all entries. It makes the state hash cover the stored text.
    pub checksum: u32,
}

/// An attempt to verify an email address by a code. It does not contain the code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EmailVerification {
    /// The address that the code went to.
    pub address: String,
    /// Log index of the first request for this code. It makes each code different.
    pub index: u64,
    /// The time at which the code ends; `None` = it was used.
    pub expires_at: Option<UtcTime>,
    /// Number of wrong guesses of this code.
    pub wrong_codes: u32,
    /// Number of emails with any code in this chat.
    pub emails: u32,
}

/// The last stored message of a sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SenderPosition {
    /// The person. Sender ids of different people never collide.
    pub person: Person,
    /// The sender id.
    pub id: String,
    /// The sender's own number of the message.
    pub sequence: u32,
    /// Its entry number.
    pub number: u32,
}

/// Response times of a chat. A response counts from the other side's first unanswered message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResponseTimes {
    /// Time from the chat's arrival to the staff's first message.
    pub first_ms: Option<Millis>,
    /// Number of the staff's later responses.
    pub staff_count: u32,
    /// Their total time.
    pub staff_ms: Millis,
    /// Number of the visitor's responses.
    pub visitor_count: u32,
    /// Their total time.
    pub visitor_ms: Millis,
}

/// The time of one response by the staff, for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StaffResponse {
    /// The first message, with the time since the chat's arrival.
    First(Millis),
    /// A later response, with the time since the visitor's message.
    Later(Millis),
}

impl Conversation {
    /// Returns the newest number of a list.
    pub fn newest_number(&self, list: EntryList) -> u32 {
        match list {
            EntryList::Public => self.public_count,
            EntryList::Internal => self.internal_count,
        }
    }

    /// Returns the time of the clock's next stage, or the time at which the chat goes quiet.
    pub fn customer_due(&self) -> Option<UtcTime> {
        let clock = self.clock.as_ref();
        clock.map_or(self.quiet_due, |clock| clock.next_due())
    }

    /// Returns true if the visitor wrote the last message.
    pub(crate) fn has_open_question(&self) -> bool {
        self.last_visitor_number > self.last_staff_number
    }

    /// Returns the current position of a batch's sender. An unknown sender is at sequence 0.
    pub(crate) fn receipt_for(&self, batch: &MessageBatch) -> SendReceipt {
        let mut senders = self.senders.iter();
        let known = senders.find(|s| s.id == batch.sender && s.person == batch.by.person);
        SendReceipt {
            last_sequence: known.map_or(0, |s| s.sequence),
            last_number: known.map_or(0, |s| s.number),
            newest_number: self.newest_number(batch.list),
        }
    }

    /// Returns the answer to a batch if all its messages are already stored.
    pub fn find_repeat(&self, batch: &MessageBatch) -> Option<SendReceipt> {
        // The receipt would reveal the number of notes.
        if batch.by.person == Person::Visitor && batch.list == EntryList::Internal {
            return None;
        }
        let receipt = self.receipt_for(batch);
        let end = u64::from(batch.first_sequence) + batch.messages.len() as u64;
        (end <= u64::from(receipt.last_sequence) + 1).then_some(receipt)
    }
}

/// Information about the visitor's page and network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VisitContext {
    /// The visitor's IANA time zone; `None` = unknown.
    pub time_zone: Option<String>,
    /// Minutes between the local times of the visitor and each region, at the start. The proposer
    /// sets them; empty = unknown, or only one region.
    pub zone_distances: Vec<(RegionId, u32)>,
    /// The page on which the chat started; may be empty.
    pub page_url: String,
    /// The page of the visitor's newest message; empty = `page_url`. The core sets it.
    pub latest_page_url: String,
    /// The text of the invitation that the visitor accepted, if any.
    pub invitation: Option<String>,
    /// The closed chat that this one continues. It is unverified and grants no access.
    pub previous_chat: Option<ChatId>,
    /// True if the staff started the chat, to follow up `previous_chat`. The core sets it.
    pub follow_up: bool,
    /// The restricted queue for which a widget's visitor started the chat, if any.
    pub restricted_queue: Option<QueueId>,
    /// The widget in which the chat started, if any.
    pub widget: Option<WidgetId>,
    /// True if the browser that owns the chat has signed out, and thus lost its access.
    pub signed_out: bool,
    /// The proof with which the visitor began the chat.
    pub proof: VisitorProof,
    /// A keyed digest of the network address that started the chat; `None` = unknown, or a gateway.
    pub source: Option<SourceDigest>,
    /// A keyed digest of the IPv6 /48 around `source`; `None` = unknown, or IPv4.
    pub network: Option<SourceDigest>,
    /// True if the source had several other chats at the start. The core sets it.
    pub crowded: bool,
    /// The contact's newest chat at the start, if any. Only the chat's first event keeps it.
    pub contact_chat: Option<ChatId>,
    /// The log index at which the node read the contact; `None` = unchecked. The chat drops it.
    pub view_index: Option<NonZeroU64>,
    /// The subject of the email that started the thread; may be empty.
    pub email_subject: String,
    /// The `Message-ID` of the email that started the thread, without brackets, if any.
    pub email_message_id: Option<String>,
    /// The `From` of the email that started the thread, if any.
    pub email_from: Option<String>,
    /// The support address that received the email that started the thread, if any.
    pub support_address: Option<String>,
    /// True if the mail server has proven `email_from`.
    pub sender_verified: bool,
    /// True if the conversation happens in another system. The core sets it.
    pub external: bool,
    /// The caller's own name for the chat, as `NAMESPACE:REFERENCE`, if any.
    pub reference: Option<String>,
    /// Set if a helpdesk states the chat with `PutTicket`. Its assists have a copy.
    pub ticket: Option<Box<Ticket>>,
}
