//! Describes commands in the words of the audit log.
#![deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]

use meridian_time::Millis;

use crate::command::version::{ConfigVersion, EditKind, UndoEntry};
use crate::command::{Command, ConfigChange, StampedCommand};
use crate::ids::{Actor, NodeId, OrEmpty};
use crate::limits::{AUDIT_OBJECTS_MAX, TIME_MAX};
use crate::model::CloseTarget;
use crate::model::block::NewBlock;
use crate::model::conversation::{EntryList, EntryRow, Participant, Person};
use crate::model::quality::{ChatFeedback, Feedback};

/// Describes a command for the audit log. Returns `None` for routine commands of agents, visitors
/// and nodes; chat timelines cover those.
pub(crate) fn describe_command(
    command: &Command,
    version: Option<&ConfigVersion>,
) -> Option<String> {
    Some(match command {
        Command::Configure(_) => describe_version(version?),
        Command::EmergencyClose {
            target: what,
            until: None,
            ..
        } => format!("opened {what} again"),
        Command::EmergencyClose {
            target: what,
            until: Some(until),
            why,
        } => {
            let until = if *until >= TIME_MAX {
                "until it is opened again".to_owned()
            } else {
                format!("until {until}")
            };
            format!("closed {what} {until}: {why}")
        }
        Command::Supervise { chat, mode: None } => format!("left chat '{chat}'"),
        Command::Supervise {
            chat,
            mode: Some(how),
        } => format!("took part in chat '{chat}': {how:?}"),
        Command::MoveChat { chat, to, .. } => format!("moved chat '{chat}' to {to}"),
        Command::TakeChat {
            chat,
            resume_only: false,
            ..
        } => format!("took chat '{chat}'"),
        Command::CloseChat { chat, .. } => format!("closed chat '{chat}'"),
        Command::ResolveEscalation {
            agent: None, chat, ..
        } => format!("resolved the escalation of chat '{chat}'"),
        Command::RemoveMessage { by, row, .. } => describe_removal(by, row)?,
        Command::FollowUpChat(follow_up) => {
            format!(
                "followed up chat '{}'",
                follow_up.new.visit.previous_chat.or_empty()
            )
        }
        Command::RecordFeedback(new) => describe_feedback(new)?,
        Command::BlockVisitor(new) => describe_block(new),
        Command::UnblockVisitor { chat } => format!("unblocked the visitor of chat '{chat}'"),
        Command::EraseChats { chats, .. } => {
            let ids: Vec<&str> = chats.iter().map(|chat| chat.as_str()).collect();
            format!("erased chat {}", ids.join(", "))
        }
        Command::PinLeader { region: None } => "unpinned leadership".to_owned(),
        Command::PinLeader {
            region: Some(region),
        } => format!("pinned leadership to region '{region}'"),
        Command::PutApiKey(key) => {
            let mut action = format!("made API key '{}' of role {}", key.id, key.role);
            if let Some(subject) = &key.subject {
                action += &format!(" for '{subject}'");
            }
            if let Some(namespace) = &key.namespace {
                action += &format!(" with namespace '{namespace}'");
            }
            if !key.queues.is_empty() {
                let queues: Vec<_> = key.queues.iter().map(|queue| queue.as_str()).collect();
                action += &format!(" in {}", queues.join(", "));
            }
            action
        }
        Command::RemoveApiKey { id } => format!("deleted API key '{id}'"),
        Command::RevokeCertificates { name, .. } => {
            format!("revoked the certificates and sessions of '{name}'")
        }
        Command::SignTokens { replace: true, .. } => "ended all tokens of visitors".to_owned(),
        Command::RevokeSessions {
            name,
            session: None,
        } => format!("revoked all sessions for '{name}'"),
        Command::ChangeAccount { name, change } => change.describe(name)?,
        Command::MarkExample { until } => format!("generated example chats until {until}"),
        Command::DrainNodes { nodes, within_ms } => match within_ms {
            Some(_) => format!("drained {}", describe_nodes(nodes)),
            None => format!("ended the drain of {}", describe_nodes(nodes)),
        },
        Command::CreateJoinToken { node, join_token } => match join_token.replaces {
            Some(old) => format!("let node {node} join in place of node {old}"),
            None => format!("let node {node} join"),
        },
        Command::DeleteJoinToken { node, why } => {
            format!("deleted the join token of node {node}: {why}")
        }
        Command::ReplayHook { hook, from: None } => {
            format!("replayed the skipped events of hook {hook}")
        }
        Command::ReplayHook {
            hook,
            from: Some(from),
        } => format!("replayed hook {hook} from event {from}"),
        Command::PauseDeliveries { paused: true } => "paused deliveries".to_owned(),
        Command::PauseDeliveries { paused: false } => "resumed deliveries".to_owned(),
        Command::SetTime { to } => format!("set the cluster's time to {to}"),
        Command::Record { what } => what.clone(),
        // Not audited. A new command belongs above if it uses the authority of an operator or a
        // supervisor.
        Command::SignTokens { replace: false, .. }
        | Command::RevokeSessions {
            session: Some(_), ..
        }
        | Command::StartChat(_)
        | Command::ReceiveMessage(_)
        | Command::RecordChannelReceipt(_)
        | Command::LeaveChat { .. }
        | Command::ChooseLanguage { .. }
        | Command::OpenSession { .. }
        | Command::LoseSession { .. }
        | Command::CloseSession { .. }
        | Command::NodeLost { .. }
        | Command::SetPresence { .. }
        | Command::AcceptOffer { .. }
        | Command::DeclineOffer { .. }
        | Command::EndChat { .. }
        | Command::PostponeHandover { .. }
        | Command::FinishWrapUp { .. }
        | Command::TransferChat { .. }
        | Command::RequestAssist { .. }
        | Command::VisitorSeen { .. }
        | Command::VisitorGone { .. }
        | Command::RequestCallBack { .. }
        | Command::SetPending { .. }
        | Command::TakeChat {
            resume_only: true, ..
        }
        | Command::SetTags { .. }
        | Command::Escalate { .. }
        | Command::ResolveEscalation { agent: Some(_), .. }
        | Command::SendMessages(_)
        | Command::RecordTranslations(_)
        | Command::RedactChat(_)
        | Command::EmailTranscript { .. }
        | Command::ClaimDeliveries(_)
        | Command::ReportAttempts(_)
        | Command::ClaimHook { .. }
        | Command::ReportHookRound(_)
        | Command::SetEmailNode { .. }
        | Command::MarkRead(_)
        | Command::ArchiveChats { .. }
        | Command::SendVerificationCode { .. }
        | Command::VerifyEmail { .. }
        | Command::BounceEmail { .. }
        | Command::SetIgnoredEmail { .. }
        | Command::AnswerTurn(_)
        | Command::FailTurn { .. }
        | Command::RequestPerson { .. }
        | Command::RestoreBot { .. }
        | Command::UpdateContact { .. }
        | Command::AdoptChat(_)
        | Command::RevokeBrowser { .. }
        | Command::RewriteClosedChat { .. }
        | Command::EndOutage
        | Command::Tick
        | Command::CountInvitations(..)
        | Command::SetNodeUrl { .. } => return None,
    })
}

/// Returns the actor that the audit log names for a command.
pub(crate) fn find_audited_actor(stamped: &StampedCommand) -> &Actor {
    if let Command::RecordFeedback(new) = &stamped.command
        && let Some(evicted) = &new.evicted
    {
        return &evicted.actor;
    }
    // All removals in a chat share one actor, so that concurrent ones count as retries.
    if let Command::RemoveMessage { by, .. } = &stamped.command
        && let Person::Supervisor(actor) = &by.person
    {
        return actor;
    }
    &stamped.actor
}

fn describe_removal(by: &Participant, row: &EntryRow) -> Option<String> {
    let kind = match row.list {
        EntryList::Public => "message",
        EntryList::Internal => "note",
    };
    let number = row.entry.number;

    match by.person {
        Person::Supervisor(_) => Some(format!("removed {kind} {number} of chat '{}'", row.chat)),
        Person::Visitor | Person::Agent(_) => None,
    }
}

fn describe_feedback(new: &ChatFeedback) -> Option<String> {
    let chat = &new.chat;
    match &new.feedback {
        Feedback::Answer { .. } => None,
        Feedback::Resolution(_) => Some(format!("resolved the low rating of chat '{chat}'")),
        Feedback::Review(review) => Some(format!("reviewed '{}' in chat '{chat}'", review.agent)),
    }
}

/// Omits the contact and the reason, because erasure cannot reach the audit log.
fn describe_block(new: &NewBlock) -> String {
    let blocked = match new.target.source {
        None => "the visitor",
        Some(_) => "the visitor and the address",
    };
    let minutes = new.duration_ms / Millis::MINUTE;
    format!("blocked {blocked} of chat '{}' for {minutes} min", new.chat)
}

fn describe_nodes(nodes: &[NodeId]) -> String {
    let numbers: Vec<_> = nodes.iter().map(NodeId::to_string).collect();
    format!("node {}", numbers.join(", "))
}

fn describe_version(version: &ConfigVersion) -> String {
    let changes = version.changes.iter().map(describe_change);
    let mut parts: Vec<String> = changes.take(AUDIT_OBJECTS_MAX).collect();
    let more = version.changes.len() - parts.len();
    if more > 0 {
        parts.push(format!("{more} more"));
    }

    format!("configuration {}: {}", version.number, parts.join(", "))
}

fn describe_change(change: &UndoEntry) -> String {
    let how = match change.kind {
        EditKind::Added => "added",
        EditKind::Replaced => "changed",
        EditKind::Removed => "removed",
    };

    match &change.undo {
        ConfigChange::PutWorkspace(_) => format!("{how} the workspace"),
        ConfigChange::PutRegion(r) => format!("{how} {}", CloseTarget::Region(r.id.clone())),
        ConfigChange::RemoveRegion(id) => format!("{how} {}", CloseTarget::Region(id.clone())),
        ConfigChange::PutQueue(q) => format!("{how} {}", CloseTarget::Queue(q.id.clone())),
        ConfigChange::RemoveQueue(id) => format!("{how} {}", CloseTarget::Queue(id.clone())),
        ConfigChange::PutSchedule(s) | ConfigChange::ExtendSchedule(s) => {
            format!("{how} schedule '{}'", s.id)
        }
        ConfigChange::RemoveSchedule(id) => format!("{how} schedule '{id}'"),
        ConfigChange::PutAgent(a) => format!("{how} agent '{}'", a.id),
        ConfigChange::RemoveAgent(id) => format!("{how} agent '{id}'"),
        ConfigChange::PutRoster(entry) => format!("{how} {}", entry.key()),
        ConfigChange::RemoveRoster(key) => format!("{how} {key}"),
        ConfigChange::LearnLanguage(l) => format!("{how} language '{}'", l.language),
        ConfigChange::IfVersion(version) => format!("{how} version {version}"),
    }
}
