//! Converts conversations, their entries and their commands to and from the storage format.

use meridian_core::command::Command;
use meridian_core::ids::ChatId;
use meridian_core::model::conversation::*;
use meridian_core::model::outbox::{DeliveryFailure, MailedAnswers};
use meridian_core::model::redaction::Redaction;
use meridian_core::model::ticket::Ticket;
use meridian_core::model::translation::TranslationBatch;
use meridian_proto::log::v1 as log;
use meridian_time::Millis;
use prost::Message as _;

use super::CodecError;
use super::email::{envelope_to_api, read_envelope};
use super::model::{CodecResult, decode_stored, require_field};
use super::stored::*;

/// Returns the history key of an entry. Each list is a key range of its own, in number order.
pub fn entry_key(chat: &ChatId, list: EntryList, number: u32) -> Vec<u8> {
    let list = match list {
        EntryList::Public => b'p',
        EntryList::Internal => b'i',
    };
    [
        &b"m"[..],
        chat.as_str().as_bytes(),
        &[0, list],
        &number.to_be_bytes(),
    ]
    .concat()
}

/// Encodes an entry as a key and a value.
pub fn encode_row(row: &EntryRow) -> (Vec<u8>, Vec<u8>) {
    let key = entry_key(&row.chat, row.list, row.entry.number);
    let entry: log::ConversationEntry = row.entry.to_stored();
    (key, entry.encode_to_vec())
}

/// Decodes a stored entry.
///
/// # Errors
/// The bytes are not an entry supported by this version.
pub fn decode_entry(bytes: &[u8]) -> Result<ConversationEntry, CodecError> {
    let entry: log::ConversationEntry = decode_stored(bytes, "conversation entry")?;
    read_record(entry)
}

convert_record! {
    ConversationEntry as log::ConversationEntry {
        number,
        at,
        kind,
        content,
        removed_number,
        translated_number,
        after_number,
        sender,
        sequence,
        by_email,
        handover,
    }
    write(entry) {
        author: entry.author.as_ref().map(|author| write_person(&author.person)),
        author_name: entry.author.as_ref().map(|author| author.name.clone()).unwrap_or_default(),
        author_is_bot: entry.author.as_ref().is_some_and(|author| author.bot),
    }
    read(stored) {
        author: stored.author.map(|person| Author {
            person: read_person(person),
            name: stored.author_name,
            bot: stored.author_is_bot,
        }),
    }
}

convert_record! {
    MessageContent as log::MessageContent {
        text,
        spans,
        translation,
        choices,
        choice_id,
        quoted_text,
        channel_marks,
        proof,
        note_kind,
        attachment,
    }
    write(content) { envelope: content.envelope.as_deref().map(envelope_to_api) }
    read(stored) { envelope: stored.envelope.map(read_envelope).transpose()? }
}

convert_record! { Attachment as log::Attachment { id, name, size, media_type, sha256, verdict } }

pub(crate) fn write_person(person: &Person) -> log::Person {
    let staff = match person {
        Person::Visitor => None,
        Person::Agent(id) => Some(log::person::Staff::Agent(id.to_string())),
        Person::Supervisor(actor) => Some(log::person::Staff::Supervisor(actor.to_string())),
    };
    log::Person { staff }
}

pub(crate) fn read_person(person: log::Person) -> Person {
    match person.staff {
        None => Person::Visitor,
        Some(log::person::Staff::Agent(id)) => Person::Agent(id.into()),
        Some(log::person::Staff::Supervisor(actor)) => Person::Supervisor(actor.into()),
    }
}

pub(super) fn write_participant(by: &Participant) -> log::Participant {
    log::Participant {
        person: Some(write_person(&by.person)),
        epoch: by.epoch,
    }
}

pub(super) fn read_participant(by: Option<log::Participant>) -> CodecResult<Participant> {
    let by = require_field(by, "by")?;
    Ok(Participant {
        person: read_person(require_field(by.person, "by.person")?),
        epoch: by.epoch,
    })
}

convert_record! {
    MessageBatch as log::SendMessages {
        chat,
        sender,
        first_sequence,
        by_email,
        messages,
        page_url,
        guessed_topic,
        last_seen,
    }
    write(batch) {
        by: Some(write_participant(&batch.by)),
        internal: batch.list == EntryList::Internal,
    }
    read(stored) {
        by: read_participant(stored.by)?,
        list: EntryList::from_internal(stored.internal),
    }
}

pub(super) fn write_removal(
    by: &Participant,
    row: &EntryRow,
    clears_topic: bool,
) -> log::RemoveMessage {
    log::RemoveMessage {
        chat: row.chat.to_string(),
        by: Some(write_participant(by)),
        internal: row.list == EntryList::Internal,
        entry: Some(row.entry.to_stored()),
        clears_topic,
    }
}

pub(super) fn read_removal(removal: log::RemoveMessage) -> CodecResult<Command> {
    Ok(Command::RemoveMessage {
        by: read_participant(removal.by)?,
        clears_topic: removal.clears_topic,
        row: Box::new(EntryRow {
            chat: removal.chat.into(),
            list: EntryList::from_internal(removal.internal),
            entry: read_required(removal.entry, "remove_message.entry")?,
        }),
    })
}

convert_record! {
    Redaction as log::RedactChat {
        chat,
        queue,
        checksum,
        entries,
        clears_topic,
        clears_thread,
        record,
    }
}

convert_record! {
    TranslationBatch as log::RecordTranslations { chat, last_number, last_removal, entries }
}

convert_record! {
    ReadMark as log::mark_read::Mark { chat, number }
    write(mark) { by: Some(write_participant(&mark.by)) }
    read(stored) { by: read_participant(stored.by)? }
}

convert_record! {
    EmailVerification as log::EmailVerification { address, index, expires_at, wrong_codes, emails }
}

convert_record! {
    SenderPosition as log::conversation::Sender { id, sequence, number }
    write(sender) { person: Some(write_person(&sender.person)) }
    read(stored) { person: read_person(stored.person.unwrap_or_default()) }
}

convert_record! {
    Conversation as log::Conversation {
        public_count,
        internal_count,
        text_bytes,
        visitor_read,
        agent_read,
        last_staff_number,
        last_visitor_number,
        translated_number,
        last_removal,
        reopened,
        has_unverified_message,
        unanswered_since,
        idle_due,
        idle_ends,
        clock,
        quiet_due,
        silence,
        silent_owners,
        handover,
        transcript_emails,
        other_addresses,
        former_recipients,
        delivery_failure,
        verification,
        checksum,
        channel,
        senders,
    }
    write(conversation) {
        turn: super::turn::write_turn(conversation.turn).into(),
        quiet_since: conversation.turn.quiet_since().to_stored(),
        awaits_visitor: false,
        copies: write_unless_default(&conversation.copies),
        mailed_number: conversation.mailed.last_number,
        mailed_former_number: conversation.mailed.former_number,
        mail_sent: conversation.mailed.sent,
        mail_finished_at: conversation.mailed.finished_at.to_stored(),
        first_response_ms: conversation.times.first_ms.map(Millis::to_u64),
        staff_responses: conversation.times.staff_count,
        staff_response_ms: conversation.times.staff_ms.to_u64(),
        visitor_responses: conversation.times.visitor_count,
        visitor_response_ms: conversation.times.visitor_ms.to_u64(),
    }
    read(stored) {
        turn: super::turn::read_turn(stored.turn, stored.quiet_since)?,
        copies: read_or_default(stored.copies)?,
        mailed: MailedAnswers {
            last_number: stored.mailed_number,
            former_number: stored.mailed_former_number,
            sent: stored.mail_sent,
            finished_at: read_record(stored.mail_finished_at)?,
        },
        times: ResponseTimes {
            first_ms: stored.first_response_ms.map(Millis::from_u64),
            staff_count: stored.staff_responses,
            staff_ms: Millis::from_u64(stored.staff_response_ms),
            visitor_count: stored.visitor_responses,
            visitor_ms: Millis::from_u64(stored.visitor_response_ms),
        },
    }
}

convert_record! { DeliveryFailure as log::DeliveryFailure { reason, unseen_until } }

convert_record! { Ticket as log::Ticket { revision, status, owner } }

convert_record! {
    VisitContext as log::VisitContext {
        time_zone,
        page_url,
        latest_page_url,
        invitation,
        previous_chat,
        follow_up,
        restricted_queue,
        contact_chat,
        view_index,
        email_subject,
        email_message_id,
        email_from,
        support_address,
        sender_verified,
        widget,
        signed_out,
        proof,
        source,
        network,
        crowded,
        external,
        reference,
        ticket,
    }
    write(visit) {
        zone_distances: (visit.zone_distances.iter())
            .map(|(region, minutes)| log::ZoneDistance {
                region: region.to_string(),
                minutes: *minutes,
            })
            .collect(),
    }
    read(stored) {
        zone_distances: (stored.zone_distances.into_iter())
            .map(|distance| (distance.region.into(), distance.minutes))
            .collect(),
    }
}
