//! Encodes the outbox.

use meridian_proto::log::v1 as log;
use meridian_routing::model::outbox::{EmailId, EmailKind, PendingEmail};
use meridian_routing::state::Entity;

use super::CodecError;
use super::model::require_field;

pub(super) fn write_email_id(id: &EmailId) -> log::EmailId {
    log::EmailId {
        chat: id.chat.to_string(),
        index: id.index,
    }
}

pub(super) fn read_email_id(id: log::EmailId) -> EmailId {
    EmailId {
        chat: id.chat.into(),
        index: id.index,
    }
}

pub(super) fn write_email(id: &EmailId, email: &PendingEmail) -> log::PendingEmail {
    log::PendingEmail {
        id: Some(write_email_id(id)),
        transcript: email.kind == EmailKind::Transcript,
        address: email.address.clone(),
        first_number: email.first_number,
        last_number: email.last_number,
        due: email.due,
    }
}

pub(super) fn read_email(stored: log::PendingEmail) -> Result<Entity, CodecError> {
    let id = read_email_id(require_field(stored.id, "email.id")?);
    let email = PendingEmail {
        kind: match stored.transcript {
            true => EmailKind::Transcript,
            false => EmailKind::Unread,
        },
        address: stored.address,
        first_number: stored.first_number,
        last_number: stored.last_number,
        due: stored.due,
    };
    Ok(Entity::Email(id, email))
}
