//! Composes and sends the emails of the outbox, and parses replies.

mod brand;
pub(crate) mod code;
mod compose;
mod enclosures;
pub mod incoming;
mod letter;
pub(crate) mod reply_address;
mod sign_in;
pub(crate) mod smtp;
pub(crate) mod survey;
pub(crate) mod words;

pub(crate) use self::brand::choose_words;
pub(crate) use self::compose::Mailer;
use crate::base::delivery::DeliveryError;
use crate::engine::driver::WriteError;
use crate::engine::history::HistoryError;

/// The channel of the chats that an email starts.
pub(crate) const EMAIL_CHANNEL: &str = "email";

impl From<WriteError> for DeliveryError {
    fn from(error: WriteError) -> Self {
        Self::Transient(error.to_string())
    }
}

impl From<HistoryError> for DeliveryError {
    fn from(error: HistoryError) -> Self {
        Self::Transient(error.to_string())
    }
}
