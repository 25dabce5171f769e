//! Encodes the outbox.

use meridian_proto::livechat::v1 as api;
use meridian_proto::log::v1 as log;
use meridian_routing::model::outbox::*;
use meridian_routing::state::{Chat, Entity, State};

use super::CodecError;
use super::channel::{read_item, write_item};
use super::model::require_field;

/// Returns the fate of the staff's last answer.
pub fn answer_delivery_to_api(state: &State, chat: &Chat) -> api::AnswerDelivery {
    match state.answer_delivery(chat) {
        None => api::AnswerDelivery::Unspecified,
        Some(AnswerDelivery::Read) => api::AnswerDelivery::Read,
        Some(AnswerDelivery::Unread) => api::AnswerDelivery::Unread,
        Some(AnswerDelivery::MailQueued) => api::AnswerDelivery::MailQueued,
        Some(AnswerDelivery::Mailed) => api::AnswerDelivery::Mailed,
        Some(AnswerDelivery::Failed) => api::AnswerDelivery::Failed,
        Some(AnswerDelivery::NoAddress) => api::AnswerDelivery::NoAddress,
        Some(AnswerDelivery::Undelivered) => api::AnswerDelivery::Undelivered,
    }
}

pub(super) fn write_delivery_id(id: &DeliveryId) -> log::DeliveryId {
    log::DeliveryId {
        chat: id.chat.to_string(),
        index: id.index,
    }
}

pub(super) fn read_delivery_id(id: log::DeliveryId) -> DeliveryId {
    DeliveryId {
        chat: id.chat.into(),
        index: id.index,
    }
}

pub(super) fn write_delivery(id: &DeliveryId, delivery: &Delivery) -> log::Delivery {
    let destination = match &delivery.destination {
        Destination::Channel(item) => log::delivery::Destination::Channel(write_item(*item)),
        Destination::Email(email) => log::delivery::Destination::Email(log::delivery::Email {
            kind: email.kind as u32,
            address: email.address.clone(),
        }),
    };
    log::Delivery {
        id: Some(write_delivery_id(id)),
        destination: Some(destination),
        first_number: delivery.first_number,
        last_number: delivery.last_number,
        queued_at: delivery.queued_at,
        due: delivery.due,
        ready_at: delivery.ready_at,
        attempts: delivery.attempts,
        claim: delivery.claim,
    }
}

pub(super) fn read_delivery(stored: log::Delivery) -> Result<Entity, CodecError> {
    let id = read_delivery_id(require_field(stored.id, "delivery.id")?);
    let destination = match require_field(stored.destination, "delivery.destination")? {
        log::delivery::Destination::Channel(item) => Destination::Channel(read_item(item)?),
        log::delivery::Destination::Email(email) => {
            let kind = EmailKind::from_repr(email.kind as usize);
            Destination::Email(Email {
                kind: require_field(kind, "delivery.email.kind")?,
                address: email.address,
            })
        }
    };

    let delivery = Delivery {
        destination,
        first_number: stored.first_number,
        last_number: stored.last_number,
        queued_at: stored.queued_at,
        due: stored.due,
        ready_at: stored.ready_at,
        attempts: stored.attempts,
        claim: stored.claim,
    };
    Ok(Entity::Delivery(id, delivery))
}

pub(super) fn write_report(report: &AttemptReport) -> log::report_attempts::Report {
    log::report_attempts::Report {
        id: Some(write_delivery_id(&report.id)),
        claim: report.claim,
        result: report.result as u32,
        retry_after_ms: report.retry_after_ms,
        reason: report.reason.clone(),
    }
}

pub(super) fn read_report(
    report: log::report_attempts::Report,
) -> Result<AttemptReport, CodecError> {
    let result = AttemptResult::from_repr(report.result as usize);
    Ok(AttemptReport {
        id: read_delivery_id(require_field(report.id, "report.id")?),
        claim: report.claim,
        result: require_field(result, "report.result")?,
        retry_after_ms: report.retry_after_ms,
        reason: report.reason,
    })
}

pub(super) fn write_control(control: &OutboxControl) -> Option<log::OutboxControl> {
    (*control != OutboxControl::default()).then(|| log::OutboxControl {
        paused: control.paused,
        email_nodes: control.email_nodes.iter().copied().collect(),
    })
}

pub(super) fn read_control(control: log::OutboxControl) -> OutboxControl {
    OutboxControl {
        paused: control.paused,
        email_nodes: control.email_nodes.into_iter().collect(),
    }
}
