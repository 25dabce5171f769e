//! Converts conversations, their entries and their commands to and from the storage format.

use meridian_proto::log::v1 as log;
use meridian_routing::command::Command;
use meridian_routing::ids::{AgentId, ChatId};
use meridian_routing::model::conversation::*;
use meridian_routing::model::outbox::MailedAnswers;
use meridian_routing::model::translation::TranslationBatch;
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
        translation,
        choices,
        choice_id,
        quoted_text,
        channel_marks,
        proof,
        attachment,
    }
    write(content) { envelope: content.envelope.as_deref().map(envelope_to_api) }
    read(stored) { envelope: stored.envelope.map(read_envelope) }
}

convert_record! { Attachment as log::Attachment { id, name, size, media_type, sha256, verdict } }

pub(crate) fn write_person(person: &Person) -> log::Person {
    let staff = match person {
        Person::Visitor => None,
        Person::Agent(id) => Some(log::person::Staff::Agent(id.to_string())),
        Person::Supervisor(actor) => Some(log::person::Staff::Supervisor(actor.clone())),
    };
    log::Person { staff }
}

pub(crate) fn read_person(person: log::Person) -> Person {
    match person.staff {
        None => Person::Visitor,
        Some(log::person::Staff::Agent(id)) => Person::Agent(id.into()),
        Some(log::person::Staff::Supervisor(actor)) => Person::Supervisor(actor),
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
    MessageBatch as log::SendMessages { chat, sender, first_sequence, by_email, messages }
    write(batch) {
        by: Some(write_participant(&batch.by)),
        internal: batch.list == EntryList::Internal,
    }
    read(stored) {
        by: read_participant(stored.by)?,
        list: EntryList::from_internal(stored.internal),
    }
}

pub(super) fn write_removal(by: &Participant, row: &EntryRow) -> log::RemoveMessage {
    log::RemoveMessage {
        chat: row.chat.to_string(),
        by: Some(write_participant(by)),
        internal: row.list == EntryList::Internal,
        entry: Some(row.entry.to_stored()),
    }
}

pub(super) fn read_removal(removal: log::RemoveMessage) -> CodecResult<Command> {
    Ok(Command::RemoveMessage {
        by: read_participant(removal.by)?,
        row: Box::new(EntryRow {
            chat: removal.chat.into(),
            list: EntryList::from_internal(removal.internal),
            entry: read_required(removal.entry, "remove_message.entry")?,
        }),
    })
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

pub(super) fn write_conversation(c: &Conversation) -> log::Conversation {
    let senders = c.senders.iter().map(|s| log::conversation::Sender {
        person: Some(write_person(&s.person)),
        id: s.id.clone(),
        sequence: s.sequence,
        number: s.number,
    });
    log::Conversation {
        public_count: c.public_count,
        internal_count: c.internal_count,
        text_bytes: c.text_bytes,
        visitor_read: c.visitor_read,
        agent_read: c.agent_read,
        last_staff_number: c.last_staff_number,
        last_visitor_number: c.last_visitor_number,
        translated_number: c.translated_number,
        last_removal: c.last_removal,
        awaits_visitor: c.awaits_visitor,
        reopened: c.reopened,
        unanswered_since: c.unanswered_since,
        idle_due: c.idle_due,
        idle_ends: c.idle_ends,
        silence: c.silence as u32,
        silent_owners: c.silent_owners.iter().map(|a| a.to_string()).collect(),
        transcript_emails: c.transcript_emails,
        other_addresses: c.other_addresses.clone(),
        verification: c.verification.to_stored(),
        checksum: c.checksum,
        channel: c.channel.to_stored(),
        mailed_number: c.mailed.last_number,
        mail_sent: c.mailed.sent,
        mail_finished_at: c.mailed.finished_at,
        first_response_ms: c.times.first_ms,
        staff_responses: c.times.staff_count,
        staff_response_ms: c.times.staff_ms,
        visitor_responses: c.times.visitor_count,
        visitor_response_ms: c.times.visitor_ms,
        senders: senders.collect(),
    }
}

pub(super) fn read_conversation(c: log::Conversation) -> CodecResult<Conversation> {
    let senders = c.senders.into_iter().map(|s| SenderPosition {
        person: read_person(s.person.unwrap_or_default()),
        id: s.id,
        sequence: s.sequence,
        number: s.number,
    });
    Ok(Conversation {
        public_count: c.public_count,
        internal_count: c.internal_count,
        text_bytes: c.text_bytes,
        visitor_read: c.visitor_read,
        agent_read: c.agent_read,
        last_staff_number: c.last_staff_number,
        last_visitor_number: c.last_visitor_number,
        translated_number: c.translated_number,
        last_removal: c.last_removal,
        awaits_visitor: c.awaits_visitor,
        reopened: c.reopened,
        unanswered_since: c.unanswered_since,
        idle_due: c.idle_due,
        idle_ends: c.idle_ends,
        silence: require_field(OwnerSilence::from_repr(c.silence as usize), "silence")?,
        silent_owners: c.silent_owners.into_iter().map(AgentId::from).collect(),
        transcript_emails: c.transcript_emails,
        other_addresses: c.other_addresses,
        verification: read_record(c.verification)?,
        checksum: c.checksum,
        channel: read_record(c.channel)?,
        mailed: MailedAnswers {
            last_number: c.mailed_number,
            sent: c.mail_sent,
            finished_at: c.mail_finished_at,
        },
        times: ResponseTimes {
            first_ms: c.first_response_ms,
            staff_count: c.staff_responses,
            staff_ms: c.staff_response_ms,
            visitor_count: c.visitor_responses,
            visitor_ms: c.visitor_response_ms,
        },
        senders: senders.collect(),
    })
}

convert_record! {
    VisitContext as log::VisitContext {
        time_zone,
        page_url,
        invitation,
        previous_chat,
        contact_chat,
        view_index,
        email_subject,
        email_message_id,
        email_from,
        widget,
        signed_out,
        proof,
        source,
        crowded,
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
