//! Composes the emails of the outbox and sends them by SMTP.

pub(crate) mod smtp;

use std::time::{Duration, UNIX_EPOCH};

use lettre::Message;
use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use meridian_routing::ids::Millis;
use meridian_routing::model::outbox::{Delivery, DeliveryId, Email, EmailKind};

use self::smtp::to_ascii_domain;
use crate::base::address::parse_recipient;
use crate::base::delivery::DeliveryError;
use crate::base::identity::is_browser;
use crate::base::settings::NodeSettings;
use crate::engine::driver::{Driver, WriteError};
use crate::engine::grants::{LINK_LIFETIME_MS, TranscriptLink, disguise_email_id};
use crate::engine::history::{HistoryError, HistoryReader};
use crate::features::transcript::{TranscriptReader, is_by_visitor};

/// An email ends with the page that reaches this size. Its link leads to the rest.
const BODY_BYTES: usize = 256 << 10;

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

/// Composes and sends email.
pub(crate) struct Mailer {
    history: HistoryReader,
    from: Mailbox,
    public_url: String,
}

impl Mailer {
    /// Creates the mailer if email is configured.
    pub(crate) fn new(history: HistoryReader, settings: &NodeSettings) -> Option<Self> {
        Some(Self {
            history,
            from: settings.email.email_from.clone()?,
            public_url: settings.web.public_url.clone().unwrap_or_default(),
        })
    }

    /// Composes an email. Returns `None` if its messages are read, removed or erased.
    pub(crate) async fn compose_email(
        &self,
        driver: &Driver,
        id: &DeliveryId,
        delivery: &Delivery,
        email: &Email,
    ) -> Result<Option<Message>, DeliveryError> {
        let to = parse_recipient(&email.address);
        let to = to.ok_or_else(|| DeliveryError::Permanent("the address is invalid".into()))?;
        let Some(text) = read_text(&self.history, id, delivery, email).await? else {
            return Ok(None);
        };
        let until = driver.now() + Millis::from(LINK_LIFETIME_MS);
        let link = TranscriptLink {
            chat: id.chat.clone(),
            last_number: delivery.last_number,
        };
        let (signed, organisation) = {
            let state = driver.state();
            let url = link.sign_url(&state, &self.public_url, until);
            (
                url.zip(disguise_email_id(&state, id)),
                state.workspace().name.clone(),
            )
        };
        let (link, name) = signed.ok_or(WriteError::Starting)?;
        let subject = match email.kind {
            EmailKind::Transcript | EmailKind::Verification => {
                format!("Your chat with {organisation}")
            }
            EmailKind::Unread => format!("New messages from {organisation}"),
        };
        let message_id = format!("<{name}@{}>", self.from.email.domain());
        // Suppresses out-of-office replies (RFC 3834).
        let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
        let message = Message::builder()
            .from(self.from.clone())
            .to(to_ascii_domain(to).into())
            .subject(subject)
            .message_id(Some(message_id))
            .date(UNIX_EPOCH + Duration::from_millis(delivery.due.unsigned_abs()))
            .raw_header(HeaderValue::new(automatic, "auto-generated".into()))
            .header(ContentType::TEXT_PLAIN)
            .body(format!(
                "{text}\nThe whole conversation, for seven days:\n{link}\n"
            ));
        message
            .map(Some)
            .map_err(|error| DeliveryError::Permanent(error.to_string()))
    }
}

/// Formats the entries of an email. Returns `None` if there is nothing to send.
async fn read_text(
    history: &HistoryReader,
    id: &DeliveryId,
    delivery: &Delivery,
    email: &Email,
) -> Result<Option<String>, HistoryError> {
    let Some(chat) = history.find_chat(&id.chat).await? else {
        return Ok(None);
    };
    let (first, replies_only) = match email.kind {
        EmailKind::Unread => (
            delivery
                .first_number
                .max(chat.conversation.visitor_read + 1),
            true,
        ),
        EmailKind::Verification => return Ok(None),
        // An anonymous visitor must not be able to send their own text to a stranger.
        EmailKind::Transcript => (
            delivery.first_number,
            chat.visitor.is_empty() || is_browser(&chat.visitor),
        ),
    };
    let mut reader = TranscriptReader::for_visitor(chat, first..=delivery.last_number);
    let mut text = String::new();
    while !reader.is_finished() && text.len() < BODY_BYTES {
        let mut page = reader.read_page(history).await?;
        if replies_only {
            page.retain(|line| line.entry.content.is_some() && !is_by_visitor(&line.entry));
        }
        text += &reader.format_page(&page);
    }
    if !reader.is_finished() {
        text += "[shortened]\n";
    }
    let wanted = email.kind == EmailKind::Transcript || !text.is_empty();
    Ok(wanted.then(|| reader.format_heading() + &text))
}
