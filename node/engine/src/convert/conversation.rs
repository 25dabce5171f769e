//! Converts conversations, their entries and their commands to and from the storage format.

use meridian_proto::log::v1 as log;
use meridian_routing::command::Command;
use meridian_routing::ids::{AgentId, ChatId};
use meridian_routing::model::conversation::*;
use meridian_routing::model::outbox::MailedAnswers;
use meridian_routing::model::translation::TranslationBatch;
use prost::Message as _;

use super::CodecError;
use super::access::read_exact_digest;
use super::channel::{read_channel_marks, read_link, write_channel_marks, write_link};
use super::email::{envelope_to_api, read_envelope};
use super::model::{CodecResult, decode_stored, require_field};
use super::translation::{read_translation, write_translation};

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
    (key, write_entry(&row.entry).encode_to_vec())
}

/// Decodes a stored entry.
///
/// # Errors
/// The bytes are not an entry supported by this version.
pub fn decode_entry(bytes: &[u8]) -> Result<ConversationEntry, CodecError> {
    read_entry(decode_stored(bytes, "conversation entry")?)
}

fn write_entry(e: &ConversationEntry) -> log::ConversationEntry {
    let author = e.author.as_ref();
    log::ConversationEntry {
        number: e.number,
        at: e.at,
        kind: e.kind as u32,
        author: author.map(|a| write_person(&a.person)),
        author_name: author.map(|a| a.name.clone()).unwrap_or_default(),
        author_is_bot: author.is_some_and(|a| a.bot),
        content: e.content.as_ref().map(write_content),
        removed_number: e.removed_number,
        translated_number: e.translated_number,
        after_number: e.after_number,
        sender: e.sender.clone(),
        sequence: e.sequence,
        by_email: e.by_email,
    }
}

fn read_entry(e: log::ConversationEntry) -> CodecResult<ConversationEntry> {
    let kind = EntryKind::from_repr(e.kind as usize);
    Ok(ConversationEntry {
        number: e.number,
        at: e.at,
        kind: require_field(kind, "entry.kind")?,
        author: e.author.map(|person| Author {
            person: read_person(person),
            name: e.author_name,
            bot: e.author_is_bot,
        }),
        content: e.content.map(read_content).transpose()?,
        removed_number: e.removed_number,
        translated_number: e.translated_number,
        after_number: e.after_number,
        sender: e.sender,
        sequence: e.sequence,
        by_email: e.by_email,
    })
}

pub(super) fn write_content(content: &MessageContent) -> log::MessageContent {
    log::MessageContent {
        text: content.text.clone(),
        translation: content.translation.as_deref().map(write_translation),
        choices: super::bot::write_choices(&content.choices),
        choice_id: content.choice_id.clone(),
        quoted_text: content.quoted_text.clone(),
        channel_marks: content.channel_marks.as_deref().map(write_channel_marks),
        envelope: content.envelope.as_deref().map(envelope_to_api),
        proof: content.proof as i32,
        attachment: content.attachment.as_ref().map(write_attachment),
    }
}

pub(super) fn read_content(content: log::MessageContent) -> CodecResult<MessageContent> {
    Ok(MessageContent {
        text: content.text,
        translation: content.translation.map(read_translation),
        choices: super::bot::read_choices(content.choices),
        choice_id: content.choice_id,
        quoted_text: content.quoted_text,
        channel_marks: content.channel_marks.map(read_channel_marks),
        envelope: content.envelope.map(read_envelope),
        proof: read_proof(content.proof)?,
        attachment: content.attachment.map(read_attachment).transpose()?,
    })
}

fn read_proof(number: i32) -> CodecResult<VisitorProof> {
    require_field(VisitorProof::from_repr(number as usize), "proof")
}

pub(crate) fn write_attachment(a: &Attachment) -> log::Attachment {
    log::Attachment {
        id: a.id.clone(),
        name: a.name.clone(),
        size: a.size,
        media_type: a.media_type.clone(),
        sha256: a.sha256.to_vec(),
        verdict: a.verdict as u32,
    }
}

pub(crate) fn read_attachment(a: log::Attachment) -> Result<Attachment, CodecError> {
    let verdict = ScanVerdict::from_repr(a.verdict as usize);
    Ok(Attachment {
        id: a.id,
        name: a.name,
        size: a.size,
        media_type: a.media_type,
        sha256: read_exact_digest(&a.sha256, "attachment.sha256")?,
        verdict: require_field(verdict, "attachment.verdict")?,
    })
}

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

pub(super) fn write_batch(batch: &MessageBatch) -> log::SendMessages {
    log::SendMessages {
        chat: batch.chat.to_string(),
        by: Some(write_participant(&batch.by)),
        internal: batch.list == EntryList::Internal,
        sender: batch.sender.clone(),
        first_sequence: batch.first_sequence,
        by_email: batch.by_email,
        messages: batch.messages.iter().map(write_content).collect(),
    }
}

pub(super) fn read_batch(batch: log::SendMessages) -> CodecResult<MessageBatch> {
    let messages = batch.messages.into_iter().map(read_content);
    Ok(MessageBatch {
        chat: batch.chat.into(),
        by: read_participant(batch.by)?,
        list: EntryList::from_internal(batch.internal),
        sender: batch.sender,
        first_sequence: batch.first_sequence,
        by_email: batch.by_email,
        messages: messages.collect::<CodecResult<_>>()?,
    })
}

pub(super) fn write_removal(by: &Participant, row: &EntryRow) -> log::RemoveMessage {
    log::RemoveMessage {
        chat: row.chat.to_string(),
        by: Some(write_participant(by)),
        internal: row.list == EntryList::Internal,
        entry: Some(write_entry(&row.entry)),
    }
}

pub(super) fn read_removal(removal: log::RemoveMessage) -> CodecResult<Command> {
    Ok(Command::RemoveMessage {
        by: read_participant(removal.by)?,
        row: Box::new(EntryRow {
            chat: removal.chat.into(),
            list: EntryList::from_internal(removal.internal),
            entry: read_entry(require_field(removal.entry, "remove_message.entry")?)?,
        }),
    })
}

pub(super) fn write_translations(batch: &TranslationBatch) -> log::RecordTranslations {
    log::RecordTranslations {
        chat: batch.chat.to_string(),
        last_number: batch.last_number,
        last_removal: batch.last_removal,
        entries: batch.entries.iter().map(write_entry).collect(),
    }
}

pub(super) fn read_translations(batch: log::RecordTranslations) -> CodecResult<TranslationBatch> {
    let entries = batch.entries.into_iter().map(read_entry);
    Ok(TranslationBatch {
        chat: batch.chat.into(),
        last_number: batch.last_number,
        last_removal: batch.last_removal,
        entries: entries.collect::<CodecResult<_>>()?,
    })
}

pub(super) fn write_marks(marks: &[ReadMark]) -> log::MarkRead {
    let marks = marks.iter().map(|mark| log::mark_read::Mark {
        chat: mark.chat.to_string(),
        by: Some(write_participant(&mark.by)),
        number: mark.number,
    });
    log::MarkRead {
        marks: marks.collect(),
    }
}

pub(super) fn read_marks(command: log::MarkRead) -> CodecResult<Vec<ReadMark>> {
    let marks = command.marks.into_iter().map(|mark| {
        Ok(ReadMark {
            chat: mark.chat.into(),
            by: read_participant(mark.by)?,
            number: mark.number,
        })
    });
    marks.collect()
}

fn write_verification(v: &EmailVerification) -> log::EmailVerification {
    log::EmailVerification {
        address: v.address.clone(),
        index: v.index,
        expires_at: v.expires_at,
        wrong_codes: v.wrong_codes,
        emails: v.emails,
    }
}

fn read_verification(v: log::EmailVerification) -> Box<EmailVerification> {
    Box::new(EmailVerification {
        address: v.address,
        index: v.index,
        expires_at: v.expires_at,
        wrong_codes: v.wrong_codes,
        emails: v.emails,
    })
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
        verification: c.verification.as_deref().map(write_verification),
        checksum: c.checksum,
        channel: c.channel.as_deref().map(write_link),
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
        verification: c.verification.map(read_verification),
        checksum: c.checksum,
        channel: c.channel.map(read_link).transpose()?,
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

pub(super) fn write_visit(visit: &VisitContext) -> log::VisitContext {
    let distances = visit
        .zone_distances
        .iter()
        .map(|(region, minutes)| log::ZoneDistance {
            region: region.to_string(),
            minutes: *minutes,
        });

    log::VisitContext {
        time_zone: visit.time_zone.clone(),
        zone_distances: distances.collect(),
        page_url: visit.page_url.clone(),
        invitation: visit.invitation.clone(),
        previous_chat: visit.previous_chat.clone(),
        contact_chat: visit.contact_chat.clone(),
        email_subject: visit.email_subject.clone(),
        email_message_id: visit.email_message_id.clone(),
        email_from: visit.email_from.clone(),
        widget: visit.widget.clone(),
        signed_out: visit.signed_out,
        proof: visit.proof as i32,
        source: visit.source,
        crowded: visit.crowded,
    }
}

pub(super) fn read_visit(visit: Option<log::VisitContext>) -> CodecResult<Box<VisitContext>> {
    let visit = visit.unwrap_or_default();
    let distances = visit.zone_distances.into_iter();

    Ok(Box::new(VisitContext {
        time_zone: visit.time_zone,
        zone_distances: distances.map(|d| (d.region.into(), d.minutes)).collect(),
        page_url: visit.page_url,
        invitation: visit.invitation,
        previous_chat: visit.previous_chat,
        contact_chat: visit.contact_chat,
        email_subject: visit.email_subject,
        email_message_id: visit.email_message_id,
        email_from: visit.email_from,
        widget: visit.widget,
        signed_out: visit.signed_out,
        proof: read_proof(visit.proof)?,
        source: visit.source,
        crowded: visit.crowded,
    }))
}
