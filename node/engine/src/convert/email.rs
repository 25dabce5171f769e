//! Converts envelopes and ignored emails. The storage format uses the messages of the public API.

use meridian_core::ids::{OrEmpty, non_empty};
use meridian_core::model::email::{Envelope, IgnoredEmail, SenderCheck};
use meridian_proto::livechat::v1 as api;
use meridian_proto::log::v1 as log;
use meridian_proto::time::{ToMillis as _, to_timestamp};
use meridian_time::UtcTime;

use super::CodecError;

pub(super) fn envelope_to_api(envelope: &Envelope) -> api::Envelope {
    api::Envelope {
        from_address: envelope.from.clone(),
        from_name: envelope.from_name.clone(),
        reply_to: envelope.reply_to.clone(),
        copies: envelope.copies.clone(),
        forwarded_from: envelope.forwarded_from.clone(),
        sender_check: envelope.sender_check as i32,
        subject: envelope.subject.clone(),
        to_address: envelope.to.clone(),
        message_id: envelope.message_id.clone(),
        references: envelope.references.clone(),
    }
}

pub(super) fn read_envelope(stored: api::Envelope) -> Result<Box<Envelope>, CodecError> {
    let sender_check = SenderCheck::from_repr(stored.sender_check as usize);
    Ok(Box::new(Envelope {
        from: stored.from_address,
        from_name: stored.from_name,
        reply_to: stored.reply_to,
        copies: stored.copies,
        forwarded_from: stored.forwarded_from,
        sender_check: sender_check.ok_or(CodecError::Missing("sender_check"))?,
        subject: stored.subject,
        to: stored.to_address,
        message_id: stored.message_id,
        references: stored.references,
    }))
}

/// Converts an email that reached no chat.
pub fn ignored_email_to_api(email: &IgnoredEmail) -> api::IgnoredEmail {
    api::IgnoredEmail {
        received_at: to_timestamp(email.at),
        queue_id: email.queue.or_empty().into(),
        from_address: email.from.clone(),
        subject: email.subject.clone(),
        reason: email.reason.clone(),
        count: email.count,
    }
}

pub(super) fn write_ignored_email(
    id: &str,
    email: Option<&IgnoredEmail>,
) -> log::IgnoredEmailRecord {
    log::IgnoredEmailRecord {
        id: id.to_owned(),
        email: email.map(ignored_email_to_api),
    }
}

pub(super) fn read_ignored_email(stored: api::IgnoredEmail) -> IgnoredEmail {
    IgnoredEmail {
        at: UtcTime::from_millis(stored.received_at.to_millis()),
        queue: non_empty(stored.queue_id),
        from: stored.from_address,
        subject: stored.subject,
        reason: stored.reason,
        count: stored.count,
    }
}
