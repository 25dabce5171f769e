//! The addresses of a message by email, and the record of an email that reached no chat.

use meridian_time::UtcTime;

use crate::ids::QueueId;
use crate::limits::{EMAIL_HEADER_BYTES_MAX, ID_BYTES_MAX};
use crate::model::validate::{CheckResult, check_count, check_length};

/// Maximum other recipients that a received email lists.
pub const RECIPIENTS_SHOWN_MAX: usize = 20;

/// The addresses of an email, in lower case. Its sender chooses them, so they prove nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Envelope {
    /// The address in `From`; empty for the staff's answer.
    pub from: String,
    /// The name in `From`.
    pub from_name: String,
    /// The address in `Reply-To`, if it is another one.
    pub reply_to: String,
    /// The other recipients, without the team's addresses.
    pub copies: Vec<String>,
    /// The sender of the email that this one forwards; empty = none.
    pub forwarded_from: String,
}

impl Envelope {
    /// Returns all its addresses.
    pub fn addresses(&self) -> impl Iterator<Item = &String> {
        let senders = [&self.from, &self.reply_to, &self.forwarded_from];
        senders.into_iter().chain(&self.copies)
    }

    pub(crate) fn validate(&self) -> CheckResult {
        check_count("copies", self.copies.len(), 0, RECIPIENTS_SHOWN_MAX)?;
        let mut texts = self.addresses().chain([&self.from_name]);
        texts.try_for_each(|text| check_length("copies", text, 0, EMAIL_HEADER_BYTES_MAX))
    }
}

/// An email that reached no chat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IgnoredEmail {
    /// Time at which a node received it.
    pub at: UtcTime,
    /// The queue that its address leads to, if any.
    pub queue: Option<QueueId>,
    /// The address in `From`.
    pub from: String,
    /// The subject.
    pub subject: String,
    /// The reason, as the public API names it.
    pub reason: String,
}

impl IgnoredEmail {
    pub(crate) fn validate(&self) -> CheckResult {
        check_length("from", &self.from, 0, EMAIL_HEADER_BYTES_MAX)?;
        check_length("subject", &self.subject, 0, EMAIL_HEADER_BYTES_MAX)?;
        check_length("reason", &self.reason, 0, ID_BYTES_MAX)
    }
}
