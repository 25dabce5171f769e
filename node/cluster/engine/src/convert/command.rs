//! Encodes and decodes commands and replies for the network and the log.

#[macro_use]
mod table;

mod read;

use meridian_core::command::*;
use meridian_core::ids::*;
use meridian_core::model::access::{Digest, Secret};
use meridian_core::model::scope::CallerAccess;
use meridian_core::model::{CloseTarget, Escalation};
use meridian_proto::log::v1 as log;
use meridian_proto::log::v1::stamped_command::Command as Wire;
use meridian_time::UtcTime;
use prost::Message;
use sha2::{Digest as _, Sha256};

use self::read::read_command;
use super::config::{ConfigValue as _, read_stored};
use super::invitation::{read_counts, write_counts};
pub use super::reply::{decode_reply, encode_reply, is_accepted};
use super::stored::*;
use super::{CodecError, access, account, chat, conversation, model, quality};

/// Newest command format this program writes and reads.
pub const VERSION: u32 = 1;

/// Identifies a request. A retry has the same id and the same content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestKey {
    /// Chosen by the caller.
    pub id: RequestId,
    /// Digest of the whole request; all zeros for a command that is never retried.
    pub digest: Digest,
}

impl RequestKey {
    /// Identifies a request by its id and its whole content.
    pub fn new(id: &str, request: &impl Message) -> Self {
        Self {
            id: id.into(),
            digest: Sha256::digest(request.encode_to_vec()).into(),
        }
    }
}

impl From<String> for RequestKey {
    /// Identifies an internal request. The node never reuses an id for different content.
    fn from(id: String) -> Self {
        Self {
            id: id.into(),
            ..Self::default()
        }
    }
}

/// Encodes a command. `at` is 0 until the leader sets it with [`stamp`].
pub fn encode(
    at: UtcTime,
    request: &RequestKey,
    actor: &Actor,
    traceparent: &str,
    command: &Command,
) -> Vec<u8> {
    let stamped = log::StampedCommand {
        version: VERSION,
        at: at.as_millis(),
        request_id: request.id.expose_secret().to_owned(),
        request_digest: write_digest(&request.digest),
        actor: actor.to_string(),
        access: None,
        traceparent: traceparent.to_owned(),
        command: Some(write_command(command)),
    };
    stamped.encode_to_vec()
}

/// Adds the limits of its caller to an encoded command. Protobuf merges concatenated messages.
pub fn append_access(mut bytes: Vec<u8>, access: &CallerAccess) -> Vec<u8> {
    let addition = log::StampedCommand {
        access: write_unless_default(access),
        ..log::StampedCommand::default()
    };
    bytes.extend(addition.encode_to_vec());
    bytes
}

/// Checks an encoded command, and appends the leader's time and the trace context from `map_trace`.
///
/// # Errors
/// This version cannot fully decode the command. It must not be proposed, because every node must
/// apply each committed command.
pub fn stamp(
    bytes: &[u8],
    at: UtcTime,
    map_trace: impl FnOnce(String) -> String,
) -> Result<Vec<u8>, CodecError> {
    let envelope = decode_envelope(bytes)?;
    let known_len = envelope.encoded_len();
    let (_, given) = read_envelope(0, envelope)?;
    // Replicas that know an extra field would diverge from those that skip it.
    if known_len != bytes.len() {
        return Err(CodecError::Missing("a field of the command"));
    }
    let traceparent = map_trace(given.clone());
    let stamp = LeaderStamp {
        at: Some(at.as_millis()),
        traceparent: (traceparent != given).then_some(traceparent),
    };
    // Protobuf merges concatenated messages, and the last value of a field wins.
    Ok([bytes, &stamp.encode_to_vec()].concat())
}

/// The fields of [`log::StampedCommand`] that the leader sets. They are optional, so that default
/// values override too.
#[derive(Message)]
struct LeaderStamp {
    #[prost(sint64, optional, tag = "2")]
    at: Option<i64>,
    #[prost(string, optional, tag = "5")]
    traceparent: Option<String>,
}

/// Decodes a command from the log, with its trace context.
///
/// # Errors
/// The bytes are not a command supported by this version.
pub fn decode(index: u64, bytes: &[u8]) -> Result<(StampedCommand, String), CodecError> {
    read_envelope(index, decode_envelope(bytes)?)
}

/// Returns the name of an encoded command, for errors.
pub fn decode_name(bytes: &[u8]) -> &'static str {
    decode(0, bytes).map_or("unreadable", |(stamped, _)| stamped.command.name())
}

fn read_envelope(
    index: u64,
    stamped: log::StampedCommand,
) -> Result<(StampedCommand, String), CodecError> {
    let command = read_command(stamped.command.ok_or(CodecError::Missing("command"))?)?;
    let traced = stamped.traceparent;
    Ok((
        StampedCommand {
            index,
            at: UtcTime::from_millis(stamped.at),
            request_id: non_empty(stamped.request_id),
            request_digest: read_digest(&stamped.request_digest)?,
            actor: stamped.actor.into(),
            access: read_or_default(stamped.access)?,
            command,
        },
        traced,
    ))
}

/// Encodes a request digest. The result is empty for a command that is never retried.
pub(super) fn write_digest(digest: &Digest) -> Vec<u8> {
    match *digest == Digest::default() {
        true => Vec::new(),
        false => digest.to_vec(),
    }
}

pub(super) fn read_digest(bytes: &[u8]) -> Result<Digest, CodecError> {
    match bytes {
        [] => Ok(Digest::default()),
        bytes => access::read_exact_digest(bytes, "request_digest"),
    }
}

fn decode_envelope(bytes: &[u8]) -> Result<log::StampedCommand, CodecError> {
    let stamped: log::StampedCommand = model::decode_message(bytes, "command")?;
    match stamped.version {
        1..=VERSION => Ok(stamped),
        found => Err(CodecError::Newer {
            found,
            known: VERSION,
        }),
    }
}

convert_record! {
    NewChat as log::NewChat {
        chat,
        queue,
        language_chosen,
        language_confirmed,
        resolved,
        region,
        visitor,
        last_agent,
        skills,
        priority,
        weight,
        topic,
        excerpt,
        vip,
        channel,
        kind,
        preferred_agent,
        lease_ms,
        by_email,
        source_waiting_max,
        guessed_topic,
        allowed_queues,
    }
    write(new) {
        languages: new.languages.iter().map(|w| w.language.to_string()).collect(),
        language_weights: model::write_language_weights(&new.languages),
        language_source: new.language_source as u32,
        details: write_unless_default(&*new.details),
        profile: write_unless_default(&*new.profile),
        visit: Some(new.visit.to_stored()),
    }
    read(stored) {
        languages: model::read_wanted_languages(stored.languages, &stored.language_weights),
        language_source: model::read_language_source(stored.language_source)?,
        details: read_or_default(stored.details)?,
        profile: read_or_default(stored.profile)?,
        visit: read_or_default(stored.visit)?,
    }
}

fn write_command(command: &Command) -> Wire {
    let of_agent = |agent: &AgentId, epoch: &Epoch| log::SessionRef {
        agent: agent.to_string(),
        epoch: *epoch,
        ..log::SessionRef::default()
    };
    match_command!(write command {
        Command::Configure(changes) => Wire::Configure(log::Configure {
            changes: changes.iter().map(write_change).collect(),
        }),
        Command::StartChat(new) => Wire::StartChat(new.to_stored()),
        Command::PutTicket(new) => Wire::PutTicket(new.to_stored()),
        Command::FollowUpChat(follow_up) => Wire::FollowUpChat(log::FollowUpChat {
            new: Some(follow_up.new.to_stored()),
            by: Some(conversation::write_participant(&follow_up.by)),
            text: follow_up.text.clone(),
            spans: follow_up.spans.to_stored(),
            files: follow_up.files.to_stored(),
            recipient: follow_up.recipient.to_stored(),
            visitor_wrote_at: follow_up.visitor_wrote_at.as_millis(),
        }),
        Command::ReceiveMessage(received) => Wire::ReceiveMessage(log::ReceiveMessage {
            new: Some(received.new.to_stored()),
            recipient: received.recipient.clone(),
            digest: received.digest.to_vec(),
            content: received.content.to_stored(),
        }),
        Command::ReturnAnswer(returned) => Wire::ReturnAnswer(returned.to_stored()),
        Command::RecordChannelReceipt(receipt) => Wire::RecordChannelReceipt(receipt.to_stored()),
        Command::RecordFeedback(new) => Wire::RecordFeedback(quality::write_feedback(new)),
        Command::TakeChat { agent, epoch, chat, resume_only } => {
            let session = log::SessionRef { chat: chat.to_string(), ..of_agent(agent, epoch) };
            if *resume_only { Wire::ResumeChat(session) } else { Wire::TakeChat(session) }
        }
        Command::LoseSession { agent, epoch } => Wire::LoseSession(of_agent(agent, epoch)),
        Command::TakeNextMail { agent, epoch } => Wire::TakeNextMail(of_agent(agent, epoch)),
        Command::CloseSession { agent, epoch } => Wire::CloseSession(of_agent(agent, epoch)),
        Command::AcceptOffer {
            agent,
            epoch,
            chat,
            assignment,
        } => Wire::AcceptOffer(log::AnswerOffer {
            agent: agent.to_string(),
            epoch: *epoch,
            chat: chat.to_string(),
            assignment: *assignment,
            reason: String::new(),
        }),
        Command::TransferChat {
            agent,
            epoch,
            chat,
            to,
            note,
            take_back,
        } => Wire::TransferChat(log::TransferChat {
            agent: agent.to_string(),
            epoch: *epoch,
            take_back: *take_back,
            ..write_transfer(chat, to, note)
        }),
        Command::RequestAssist {
            agent,
            epoch,
            chat,
            purpose,
            to,
            patience_ms,
            note,
        } => Wire::RequestAssist(log::RequestAssist {
            to: Some(log::TransferChat {
                agent: agent.to_string(),
                epoch: *epoch,
                ..write_transfer(chat, to, note)
            }),
            purpose: *purpose as u32,
            patience_ms: patience_ms.to_stored(),
        }),
        Command::Supervise { chat, mode: how } => Wire::Supervise(log::Supervise {
            chat: chat.to_string(),
            mode: how.map_or(0, |how| how as u32),
        }),
        Command::MoveChat { chat, to, note } => Wire::MoveChat(log::MoveChat {
            to: Some(write_transfer(chat, to, note)),
        }),
        Command::Escalate {
            agent,
            epoch,
            chat,
            escalation,
        } => Wire::Escalate(log::Escalate {
            agent: agent.to_string(),
            epoch: *epoch,
            chat: chat.to_string(),
            channel: escalation.channel.clone(),
            reference: escalation.reference.clone(),
            due_ms: escalation.due_ms.to_u32(),
            note: escalation.note.clone(),
        }),
        Command::ResolveEscalation {
            agent,
            chat,
            outcome,
        } => Wire::ResolveEscalation(log::ResolveEscalation {
            agent: agent.as_ref().map(|(agent, _)| agent.to_string()),
            epoch: agent.as_ref().map_or(0, |(_, epoch)| *epoch),
            chat: chat.to_string(),
            outcome: outcome.clone(),
        }),
        Command::EmergencyClose {
            target: what,
            until,
            why,
        } => Wire::SetEmergencyClose(log::SetEmergencyClose {
            target: Some(match what {
                CloseTarget::Queue(id) => log::set_emergency_close::Target::Queue(id.to_string()),
                CloseTarget::Region(id) => log::set_emergency_close::Target::Region(id.to_string()),
            }),
            until: until.to_stored(),
            reason: why.clone(),
        }),
        Command::SendMessages(batch) => Wire::SendMessages(batch.to_stored()),
        Command::RedactChat(redaction) => Wire::RedactChat(redaction.to_stored()),
        Command::RemoveMessage { by, row, clears_topic } => {
            Wire::RemoveMessage(conversation::write_removal(by, row, *clears_topic))
        }
        Command::AnswerTurn(answer) => Wire::AnswerTurn(answer.to_stored()),
        Command::SetIgnoredEmail { id, email } => {
            Wire::SetIgnoredEmail(super::email::write_ignored_email(id, email.as_deref()))
        }
        Command::ClaimDeliveries(ids) => Wire::ClaimDeliveries(log::ClaimDeliveries {
            ids: ids.to_stored(),
        }),
        Command::ReportAttempts(reports) => Wire::ReportAttempts(log::ReportAttempts {
            reports: reports.to_stored(),
        }),
        Command::ReportHookRound(round) => Wire::ReportHookRound(round.to_stored()),
        Command::RecordTranslations(batch) => Wire::RecordTranslations(batch.to_stored()),
        Command::MarkRead(marks) => Wire::MarkRead(log::MarkRead {
            marks: marks.to_stored(),
        }),
        Command::UpdateContact {
            chat,
            change,
            all_chats,
        } => Wire::UpdateContact(log::UpdateContact {
            chat: chat.to_string(),
            all_chats: *all_chats,
            ..change.to_stored()
        }),
        Command::BlockVisitor(new) => Wire::BlockVisitor(new.to_stored()),
        Command::AdoptChat(adoption) => Wire::AdoptChat(adoption.to_stored()),
        Command::Tick => Wire::Tick(log::Tick {}),
        Command::EndOutage => Wire::EndOutage(log::EndOutage {}),
        Command::ReportLag => Wire::ReportLag(log::ReportLag {}),
        Command::PutApiKey(key) => Wire::PutApiKey(key.to_stored()),
        Command::SignTokens { secret, replace } => Wire::SetTokenSecret(log::SetTokenSecret {
            secret: secret.0.to_vec(),
            replace: *replace,
        }),
        Command::ChangeAccount { name, change } => {
            Wire::ChangeAccount(account::write_change(name, change))
        }
        Command::CountInvitations(entries) => Wire::CountInvitations(write_counts(entries)),
        Command::Record { what } => Wire::RecordAudit(log::RecordAudit {
            action: what.clone(),
        }),
        Command::CreateJoinToken { node, join_token } => Wire::CreateJoinToken(log::CreateJoinToken {
            node: *node,
            join_token: Some(join_token.to_stored()),
        }),
        Command::DeleteJoinToken { node, why } => Wire::DeleteJoinToken(log::DeleteJoinToken {
            node: *node,
            reason: why.clone(),
        }),
    })
}

/// Builds a transfer message with the session fields unset.
fn write_transfer(chat: &ChatId, to: &TransferTo, note: &str) -> log::TransferChat {
    use log::transfer_chat::To;
    log::TransferChat {
        agent: String::new(),
        epoch: 0,
        chat: chat.to_string(),
        note: note.to_owned(),
        to: Some(match to {
            TransferTo::Queue(queue) => To::Queue(queue.to_string()),
            TransferTo::Agent(other) => To::Other(other.to_string()),
            TransferTo::Skills { skills, queue } => To::Skills(log::Skills {
                queue: queue.as_ref().map(ToString::to_string),
                skills: skills.to_stored(),
            }),
            TransferTo::Region(region) => To::Region(region.to_stored()),
        }),
        take_back: false,
    }
}

pub(super) fn write_change(change: &ConfigChange) -> log::ConfigChange {
    use log::config_change::Change as Out;
    let out = match change {
        ConfigChange::PutWorkspace(w) => Out::PutWorkspace(w.to_proto()),
        ConfigChange::PutRegion(r) => Out::PutRegion(r.to_proto()),
        ConfigChange::PutSchedule(s) => Out::PutSchedule(model::write_schedule(s)),
        ConfigChange::ExtendSchedule(s) => Out::ExtendSchedule(model::write_schedule(s)),
        ConfigChange::LearnLanguage(r) => Out::LearnLanguage(r.to_stored()),
        ConfigChange::IfVersion(version) => Out::IfVersion(*version),
        ConfigChange::PutQueue(q) => Out::PutQueue(q.to_proto()),
        ConfigChange::PutAgent(a) => Out::PutAgent(a.to_proto()),
        ConfigChange::PutRoster(entry) => Out::PutRoster(super::roster::write_entry(entry)),
        ConfigChange::RemoveRoster(key) => Out::RemoveRoster(super::roster::write_key(key)),
        ConfigChange::RemoveRegion(id) => Out::RemoveRegion(id.to_string()),
        ConfigChange::RemoveSchedule(id) => Out::RemoveSchedule(id.to_string()),
        ConfigChange::RemoveQueue(id) => Out::RemoveQueue(id.to_string()),
        ConfigChange::RemoveAgent(id) => Out::RemoveAgent(id.to_string()),
        ConfigChange::EndRetentionWait(queue) => Out::EndRetentionWait(queue.or_empty().to_owned()),
    };
    log::ConfigChange { change: Some(out) }
}

pub(super) fn read_change(change: log::ConfigChange) -> Result<ConfigChange, CodecError> {
    use log::config_change::Change as In;
    Ok(
        match change
            .change
            .ok_or(CodecError::Missing("configure.change"))?
        {
            In::PutWorkspace(w) => ConfigChange::PutWorkspace(read_stored(&w, "workspace")?),
            In::PutRegion(r) => ConfigChange::PutRegion(read_stored(&r, "region")?),
            In::PutSchedule(s) => ConfigChange::PutSchedule(model::read_schedule(s)?),
            In::ExtendSchedule(s) => ConfigChange::ExtendSchedule(model::read_schedule(s)?),
            In::LearnLanguage(r) => ConfigChange::LearnLanguage(read_record(r)?),
            In::IfVersion(version) => ConfigChange::IfVersion(version),
            In::PutQueue(q) => ConfigChange::PutQueue(read_stored(&q, "queue")?),
            In::PutAgent(a) => ConfigChange::PutAgent(read_stored(&a, "agent")?),
            In::PutRoster(entry) => ConfigChange::PutRoster(super::roster::read_entry(entry)?),
            In::RemoveRoster(key) => ConfigChange::RemoveRoster(super::roster::read_key(key)?),
            In::RemoveRegion(id) => ConfigChange::RemoveRegion(RegionId::from(id)),
            In::RemoveSchedule(id) => ConfigChange::RemoveSchedule(ScheduleId::from(id)),
            In::RemoveQueue(id) => ConfigChange::RemoveQueue(QueueId::from(id)),
            In::RemoveAgent(id) => ConfigChange::RemoveAgent(AgentId::from(id)),
            In::EndRetentionWait(queue) => ConfigChange::EndRetentionWait(non_empty(queue)),
        },
    )
}
