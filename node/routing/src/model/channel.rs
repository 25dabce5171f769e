//! Chats by messenger: their link to the visitor, and the fate of the staff's messages.

use std::collections::BTreeMap;

use crate::ids::{ChatId, Millis};
use crate::limits::{CHAT_ID_BYTES_MAX, DAY_MS, ID_BYTES_MAX};
use crate::model::conversation::Conversation;
use crate::model::validate::{CheckResult, check_length};
use crate::model::{ChannelProvider, MessengerChannel, Workspace};

/// The start of the namespaces of channels. The channel's id follows.
pub const CHANNEL_NAMESPACE_PREFIX: &str = "channel.";
/// Days for which the history keeps the digest of a received message. Providers retry for seven.
pub const DIGEST_DAYS: i64 = 8;
/// Longest reason for a failed delivery, in bytes.
pub const REASON_BYTES_MAX: usize = 256;
/// Number of failed messages that a chat remembers.
const FAILURES_MAX: usize = 100;

/// Identifies a received message across its provider's retries. It reveals no personal data.
pub type MessageDigest = [u8; 16];

impl Workspace {
    /// Returns a channel by its id.
    pub fn find_channel(&self, id: &str) -> Option<&MessengerChannel> {
        self.channels.iter().find(|channel| channel.id == id)
    }
}

impl MessengerChannel {
    /// Returns the time after which the provider accepts only templates, if it has such a limit.
    pub fn reply_window_end(&self, link: &ChannelLink) -> Option<Millis> {
        match self.provider {
            ChannelProvider::Telegram => None,
            ChannelProvider::Whatsapp => Some(link.visitor_wrote_at + Millis::from(DAY_MS)),
        }
    }
}

/// A messenger's information about one message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChannelMarks {
    /// The provider's time of a visitor's message; 0 = unknown.
    pub sent_at: Millis,
    /// The kind of content that was not stored; empty = none.
    pub placeholder: String,
    /// True if the text is the new version of an earlier message.
    pub edited: bool,
    /// The name of the template that carries a staff message; empty = none.
    pub template: String,
}

impl ChannelMarks {
    pub(crate) fn validate(&self) -> CheckResult {
        check_length("placeholder", &self.placeholder, 0, ID_BYTES_MAX)?;
        check_length("template", &self.template, 0, ID_BYTES_MAX)
    }
}

/// A fixed text for a visitor who has no page to show the chat's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::FromRepr)]
pub enum ChannelNotice {
    /// The queue is closed.
    OutOfHours = 1,
    /// The chat has waited for its queue's maximum.
    Busy = 2,
    /// A bot has passed the chat to people.
    HandOver = 3,
}

/// One thing to send to a messenger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChannelItem {
    /// The staff's public message with this number.
    Message(u32),
    /// A notice.
    Notice(ChannelNotice),
}

/// The connection of a chat to its visitor's messenger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChannelLink {
    /// The provider's address of the visitor.
    pub recipient: String,
    /// The provider's time of the visitor's newest message.
    pub visitor_wrote_at: Millis,
    /// The items to send, in order. Only the first is in the outbox.
    pub waiting: Vec<ChannelItem>,
    /// The last public number that the provider has accepted.
    pub sent_number: u32,
    /// The last public number that has reached the visitor's device.
    pub delivered_number: u32,
    /// The reasons for the newest messages that were not delivered, by public number.
    pub failures: BTreeMap<u32, String>,
    /// The last notice since the staff wrote. It is not repeated.
    pub last_notice: Option<ChannelNotice>,
}

impl ChannelLink {
    pub(crate) fn record_failure(&mut self, number: u32, reason: &str) {
        self.failures.insert(number, reason.to_owned());
        if self.failures.len() > FAILURES_MAX {
            self.failures.pop_first();
        }
    }
}

/// The progress of a message after its provider has accepted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::FromRepr)]
pub enum ChannelProgress {
    /// It has left the provider.
    Sent = 1,
    /// It has reached the visitor's device.
    Delivered = 2,
    /// The visitor has seen it.
    Read = 3,
    /// It will not arrive.
    Failed = 4,
}

/// A provider's report about a sent message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChannelReceipt {
    /// The chat.
    pub chat: ChatId,
    /// The channel that got the report. It must be the chat's.
    pub channel: String,
    /// The message's public number.
    pub number: u32,
    /// The progress.
    pub progress: ChannelProgress,
    /// The reason for a failure.
    pub reason: String,
}

impl ChannelReceipt {
    pub(crate) fn validate(&self) -> CheckResult {
        check_length("chat_id", self.chat.as_str(), 1, CHAT_ID_BYTES_MAX)?;
        check_length("channel", &self.channel, 1, ID_BYTES_MAX)?;
        check_length("reason", &self.reason, 0, REASON_BYTES_MAX)
    }
}

impl Conversation {
    /// Applies a provider's report. Progress only moves forward, so reports may come in any order.
    pub fn apply_receipt(&mut self, receipt: &ChannelReceipt) {
        let number = receipt.number;
        let is_known = (1..=self.last_staff_number).contains(&number);
        let Some(link) = self.channel.as_deref_mut().filter(|_| is_known) else {
            return;
        };

        if receipt.progress == ChannelProgress::Failed {
            return link.record_failure(number, &receipt.reason);
        }
        link.sent_number = link.sent_number.max(number);
        if receipt.progress != ChannelProgress::Sent {
            link.delivered_number = link.delivered_number.max(number);
        }
        if receipt.progress == ChannelProgress::Read {
            self.visitor_read = self.visitor_read.max(number);
        }
    }
}
