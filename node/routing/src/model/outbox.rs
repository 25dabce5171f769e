//! The data types of the outbox: emails that the leader has yet to deliver.
//!
//! An email names a range of public entries and holds no text. A message that is removed before
//! delivery is therefore never sent.

use crate::ids::{ChatId, Millis};

/// Maximum number of pending emails.
pub const OUTBOX_MAX: usize = 50_000;
/// Maximum number of emails that one command finishes.
pub const FINISHED_EMAILS_MAX: usize = 1_000;
/// Maximum number of transcripts that are emailed per chat.
pub const TRANSCRIPT_EMAILS_MAX: u32 = 3;

/// Identifies an email across retries and leaders.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EmailId {
    /// The chat.
    pub chat: ChatId,
    /// Log index of the command that queued it.
    pub index: u64,
}

/// The purpose of an email.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmailKind {
    /// A requested transcript.
    Transcript,
    /// The staff's messages that the visitor has not read at the time of delivery.
    Unread,
}

/// An email in the outbox. It does not change once it is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingEmail {
    /// Purpose.
    pub kind: EmailKind,
    /// The recipient, unverified.
    pub address: String,
    /// The first public number that it covers.
    pub first_number: u32,
    /// The last public number that it covers.
    pub last_number: u32,
    /// The earliest time of delivery.
    pub due: Millis,
}
