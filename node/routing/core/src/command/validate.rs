//! Validates commands without the state.
#![deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]

use meridian_time::Millis;

use crate::command::{Command, NewChat, TransferTo, count_requested_changes};
use crate::ids::*;
use crate::limits::*;
use crate::model::contact::CONTACT_ID_BYTES_MAX;
use crate::model::copies::FAILED_COPIES_MAX;
use crate::model::effect::Reject;
use crate::model::hooks::{HOOK_ERROR_BYTES_MAX, HOOK_POLICY};
use crate::model::ignored::HELD_PAGE_MAX;
use crate::model::outbox::DELIVERY_BATCH_MAX;
use crate::model::retention::ERASED_CHATS_MAX;
use crate::model::ticket::TicketStatus;
use crate::model::topic::ALLOWED_QUEUES_MAX;
use crate::model::validate::{
    check_bounds, check_count, check_id, check_length, check_millis, check_range, check_resolved,
    check_skills, check_tags, check_time, invalid, prefix_field,
};
use crate::model::*;

/// The length of a scheme, the longest host name and a port.
const ORIGIN_BYTES_MAX: usize = 270;

impl Command {
    /// Validates lengths, counts and bounds, without the state.
    ///
    /// Nodes call this before proposing, so that oversized commands are not replicated. The core
    /// calls it again because it does not trust the proposer.
    ///
    /// # Errors
    /// [`Reject::Invalid`] with the first invalid field.
    pub fn validate(&self) -> Result<(), Reject> {
        let id = |field: &str, id: &str| check_length(field, id, 1, ID_BYTES_MAX);
        let chat_id = |chat: &ChatId| check_length("chat_id", chat.as_str(), 1, CHAT_ID_BYTES_MAX);
        let node_id = |node: NodeId| check_range("node_id", node, 1, u64::MAX);
        match self {
            Self::StartChat(new) => new.validate(),
            Self::PutTicket(new) => new.validate_ticket(),
            Self::FollowUpChat(follow_up) => follow_up.validate(),
            Self::ReceiveMessage(received) => received.validate(),
            Self::RecordChannelReceipt(receipt) => receipt.validate(),
            Self::LeaveChat { chat } | Self::RequestCallBack { chat, .. } => chat_id(chat),
            Self::ArchiveChats { .. } => Ok(()),
            Self::UpdateContact { chat, change, .. } => chat_id(chat).and(change.validate()),
            Self::BlockVisitor(new) => new.validate(),
            Self::UnblockVisitor { chat } => chat_id(chat),
            Self::AdoptChat(adoption) => adoption.validate(),
            Self::RevokeBrowser { browser } => {
                check_length("browser", browser.as_str(), 1, CONTACT_ID_BYTES_MAX)
            }
            Self::RewriteClosedChat { chat, .. } => chat_id(chat),
            Self::EraseChats {
                chats,
                visitors,
                tickets,
            } => {
                check_count("chats", chats.len(), 1, ERASED_CHATS_MAX)?;
                check_count("visitors", visitors.len(), 0, ERASED_CHATS_MAX)?;
                check_count("tickets", tickets.len(), 0, ERASED_CHATS_MAX)?;
                for visitor in visitors {
                    check_length("visitor_id", visitor.as_str(), 0, CONTACT_ID_BYTES_MAX)?;
                }
                chats.iter().try_for_each(chat_id)
            }
            Self::RecordFeedback(new) => new.validate(),
            Self::ChooseLanguage {
                chat,
                language,
                resolved,
                ..
            } => {
                chat_id(chat)?;
                check_length("language", language.as_str(), 2, LANGUAGE_BYTES_MAX)?;
                resolved
                    .iter()
                    .try_for_each(|r| check_resolved(r, "resolved"))
            }
            Self::OpenSession {
                agent,
                node,
                grace_ms,
                ..
            } => {
                id("agent_id", agent.as_str())?;
                check_range("node", *node, 1, u64::MAX)?;
                check_millis("grace_period", *grace_ms, GRACE_MS)
            }
            Self::OpenTeamSession {
                team,
                instance,
                node,
                grace_ms,
                ..
            } => {
                check_id("team_id", team)?;
                id("instance_id", instance)?;
                node_id(*node)?;
                check_millis("grace_period", *grace_ms, TEAM_GRACE_MS)
            }
            Self::LoseTeamSession { team, .. } => check_id("team_id", team),
            Self::SetTeamPresence {
                team,
                instance,
                agent,
                ..
            } => {
                check_id("team_id", team)?;
                id("instance_id", instance)?;
                id("agent_id", agent.as_str())
            }
            Self::LoseSession { agent, .. }
            | Self::CloseSession { agent, .. }
            | Self::ExtendShift { agent, .. }
            | Self::TakeNextMail { agent, .. }
            | Self::SetPresence { agent, .. } => id("agent_id", agent.as_str()),
            Self::AcceptOffer { agent, chat, .. }
            | Self::EndChat { agent, chat, .. }
            | Self::DismissChat { agent, chat, .. }
            | Self::SetPending { agent, chat, .. }
            | Self::TakeChat { agent, chat, .. }
            | Self::PostponeHandover { agent, chat, .. }
            | Self::MarkTyping { agent, chat, .. }
            | Self::FinishWrapUp { agent, chat, .. } => {
                id("agent_id", agent.as_str())?;
                chat_id(chat)
            }
            Self::DecideHandover {
                agent,
                chat,
                summary,
                draft,
                sender,
                ..
            } => {
                id("agent_id", agent.as_str())?;
                chat_id(chat)?;
                check_length("summary", summary, 0, TEXT_BYTES_MAX)?;
                check_length("draft", draft, 0, MESSAGE_BYTES_MAX)?;
                let has_notes = !summary.is_empty() || !draft.is_empty();
                check_length("sender_id", sender, has_notes.into(), ID_BYTES_MAX)
            }
            Self::DeclineOffer {
                agent,
                chat,
                reason,
                ..
            } => {
                id("agent_id", agent.as_str())?;
                chat_id(chat)?;
                check_length("reason", reason, 0, REASON_BYTES_MAX)
            }
            Self::TransferChat {
                agent,
                chat,
                to,
                note,
                ..
            } => {
                id("agent_id", agent.as_str())?;
                chat_id(chat)?;
                to.validate()?;
                check_length("note", note, 0, TEXT_BYTES_MAX)
            }
            Self::RequestAssist {
                agent,
                chat,
                purpose,
                to,
                patience_ms,
                note,
                ..
            } => {
                id("agent_id", agent.as_str())?;
                chat_id(chat)?;
                if matches!(
                    purpose,
                    AssistPurpose::ShiftHandover | AssistPurpose::SilentOwner
                ) {
                    let problem = "this handover is automatic";
                    return Err(invalid("purpose", problem, "request a handover"));
                }
                to.validate()?;
                if let Some(patience_ms) = patience_ms {
                    check_millis("max_wait", *patience_ms, PATIENCE_MS)?;
                }
                check_length("note", note, 0, TEXT_BYTES_MAX)
            }
            Self::VisitorSeen { chat, node } | Self::VisitorGone { chat, node } => {
                chat_id(chat)?;
                check_range("node", *node, 1, u64::MAX)
            }
            Self::CorrectLanguage {
                agent,
                chat,
                language,
                resolved,
                ..
            } => {
                id("agent_id", agent.as_str())?;
                chat_id(chat)?;
                check_length("language", language.as_str(), 2, LANGUAGE_BYTES_MAX)?;
                resolved
                    .iter()
                    .try_for_each(|r| check_resolved(r, "resolved"))
            }
            Self::SetTags {
                agent, chat, tags, ..
            } => {
                id("agent_id", agent.as_str())?;
                chat_id(chat)?;
                check_count("tags", tags.len(), 0, TAGS_MAX)?;
                check_tags("tags", tags)
            }
            Self::CloseChat { chat, reason, .. } | Self::FailTurn { chat, reason, .. } => {
                chat_id(chat)?;
                check_length("reason", reason, 0, REASON_BYTES_MAX)
            }
            Self::Escalate {
                agent,
                chat,
                escalation,
                ..
            } => {
                id("agent_id", agent.as_str())?;
                chat_id(chat)?;
                check_id("channel", &escalation.channel)?;
                check_length("reference", &escalation.reference, 1, CONTACT_BYTES_MAX)?;
                check_millis("due_in", escalation.due_ms, ESCALATION_MS)?;
                check_length("note", &escalation.note, 0, TEXT_BYTES_MAX)
            }
            Self::ResolveEscalation { chat, outcome, .. } => {
                chat_id(chat)?;
                check_length("outcome", outcome, 0, TEXT_BYTES_MAX)
            }
            Self::EmergencyClose {
                target: what, why, ..
            } => {
                match what {
                    CloseTarget::Queue(queue) => id("queue_id", queue.as_str())?,
                    CloseTarget::Region(region) => id("region_id", region.as_str())?,
                }
                check_length("reason", why, 0, REASON_BYTES_MAX)
            }
            Self::SendMessages(batch) => {
                chat_id(&batch.chat)?;
                batch.validate()
            }
            Self::RedactChat(redaction) => {
                chat_id(&redaction.chat)?;
                check_count("entries", redaction.entries.len(), 0, BATCH_MESSAGES_MAX)
            }
            Self::RemoveMessage { by, row, .. } => {
                chat_id(&row.chat)?;
                by.validate()?;
                row.validate_removed()
            }
            Self::AnswerTurn(answer) => answer.validate(),
            Self::RequestPerson { chat } => chat_id(chat),
            Self::RestoreBot { agent } | Self::SignOffAgent { agent } => {
                id("agent_id", agent.as_str())
            }
            Self::SendVerificationCode { chat } | Self::VerifyEmail { chat, .. } => chat_id(chat),
            Self::ReturnAnswer(returned) => returned.validate(),
            Self::DiscardHeldEmails { ids } => {
                check_count("email_ids", ids.len(), 0, HELD_PAGE_MAX)
            }
            Self::BounceEmail {
                chat,
                copies,
                reason,
            } => {
                check_length("reason", reason, 0, REASON_BYTES_MAX)?;
                check_count("copies", copies.len(), 0, FAILED_COPIES_MAX)?;
                chat_id(chat)
            }
            Self::SetIgnoredEmail { id, email } => {
                check_length("id", id, 1, ID_BYTES_MAX)?;
                email.iter().try_for_each(|email| email.validate())
            }
            Self::RecordTranslations(batch) => {
                chat_id(&batch.chat)?;
                batch.validate()
            }
            Self::EmailTranscript { chat, address } => {
                chat_id(chat)?;
                check_length("address", address, 1, CONTACT_BYTES_MAX)
            }
            Self::ClaimDeliveries(ids) => {
                check_count("ids", ids.len(), 1, DELIVERY_BATCH_MAX)?;
                ids.iter().try_for_each(|id| chat_id(&id.chat))
            }
            Self::ReportAttempts(reports) => {
                check_count("reports", reports.len(), 1, DELIVERY_BATCH_MAX)?;
                reports.iter().try_for_each(|r| chat_id(&r.id.chat))
            }
            Self::ClaimHook { hook } | Self::ReplayHook { hook, .. } => {
                check_id("hook_id", hook.as_str())
            }
            Self::ReportHookRound(round) => {
                // A replay adds the skipped events to the held ones.
                let max = 2 * HOOK_POLICY.queued_max as u64;
                check_range("undelivered", round.undelivered.len() as u64, 0, max)?;
                let errors = round.undelivered.iter().map(|event| &event.error);
                for error in errors.chain([&round.outage]) {
                    check_length("error", error.or_empty(), 0, HOOK_ERROR_BYTES_MAX)?;
                }
                check_id("hook_id", round.hook.as_str())
            }
            Self::PauseDeliveries { .. } | Self::SetEmailNode { .. } => Ok(()),
            Self::MarkRead(marks) => {
                check_count("marks", marks.len(), 1, READ_MARKS_MAX)?;
                marks
                    .iter()
                    .try_for_each(|mark| chat_id(&mark.chat).and(mark.by.validate()))
            }
            Self::Supervise { chat, .. } => chat_id(chat),
            Self::MoveChat { chat, to, note } => {
                chat_id(chat)?;
                to.validate()?;
                check_length("note", note, 0, TEXT_BYTES_MAX)
            }
            Self::Configure(changes) => check_range(
                "changes",
                count_requested_changes(changes),
                0,
                CHANGES_MAX as u64,
            ),
            Self::PinLeader {
                region: Some(region),
            } => id("region_id", region.as_str()),
            Self::PutApiKey(key) => {
                check_id("id", &key.id)?;
                check_length("role", &key.role, 1, ROLE_BYTES_MAX)?;
                check_count("queue_ids", key.queues.len(), 0, KEY_QUEUES_MAX)?;
                for queue in &key.queues {
                    check_id("queue_ids", queue.as_str())?;
                }
                if let Some(namespace) = &key.namespace {
                    check_id("namespace", namespace)?;
                }
                check_length("subject", key.subject.or_empty(), 0, NAME_BYTES_MAX)
            }
            Self::RevokeCertificates { name, before } => {
                check_length("name", name, 1, NAME_BYTES_MAX)?;
                check_time("before", *before)
            }
            Self::RemoveApiKey { id: key } => id("id", key),
            Self::RevokeSessions { name, session } => {
                check_length("name", name, 1, ACTOR_BYTES_MAX)?;
                session.as_ref().map_or(Ok(()), |own| id("session", own))
            }
            Self::ChangeAccount { name, change } => change.validate(name),
            Self::CountInvitations(entries) => invitation::check_cohorts(entries),
            Self::MarkExample { until } => check_time("until", *until),
            Self::Record { what } => check_length("action", what, 1, AUDIT_BYTES_MAX),
            Self::DrainNodes { nodes, within_ms } => {
                check_count("nodes", nodes.len(), 1, NODES_MAX)?;
                nodes.iter().try_for_each(|node| node_id(*node))?;
                within_ms.map_or(Ok(()), |within| check_millis("timeout", within, DRAIN_MS))
            }
            Self::SetNodeUrl { node, url } => {
                node_id(*node)?;
                url.iter()
                    .try_for_each(|url| check_length("url", url, 1, ORIGIN_BYTES_MAX))
            }
            Self::CreateJoinToken { node, join_token } => {
                node_id(*node)?;
                join_token.replaces.map_or(Ok(()), node_id)
            }
            Self::DeleteJoinToken { node, why } => {
                node_id(*node)?;
                check_length("reason", why, 1, REASON_BYTES_MAX)
            }
            Self::SetTime { to } => {
                // A negative time is as wrong as 0.
                check_time("cluster_time", *to)
            }
            Self::PinLeader { region: None }
            | Self::SignTokens { .. }
            | Self::NodeLost { .. }
            | Self::EndOutage
            | Self::ReportLag
            | Self::Tick => Ok(()),
        }
    }
}

impl NewChat {
    /// Returns true if this closes a ticket without naming a queue. The ticket then keeps all its
    /// fields, because a helpdesk cannot state those of a ticket that it has deleted.
    pub fn only_closes_ticket(&self) -> bool {
        let status = self.visit.ticket.as_ref().map(|ticket| ticket.status);
        status == Some(TicketStatus::Closed) && self.queue.as_str().is_empty()
    }

    fn validate_ticket(&self) -> Result<(), Reject> {
        let ticket = self.visit.ticket.as_deref();
        let revision = ticket.map_or(0, |ticket| ticket.revision);
        let owner = ticket.map_or("", |ticket| ticket.owner.or_empty());
        check_range("revision", revision, 1, u64::MAX)?;
        check_length("owner_id", owner, 0, NAME_BYTES_MAX)?;
        check_length("reference", self.visit.reference.or_empty(), 1, usize::MAX)?;
        match self.only_closes_ticket() {
            true => Ok(()),
            false => self.validate(),
        }
    }

    pub(crate) fn validate(&self) -> Result<(), Reject> {
        check_length("chat_id", self.chat.as_str(), 1, ID_BYTES_MAX)?;
        check_length("queue_id", self.queue.as_str(), 1, ID_BYTES_MAX)?;
        check_count("languages", self.languages.len(), 1, CHAT_LANGUAGES_MAX)?;
        let second = self.languages.get(1);
        for (i, language) in self.languages.iter().enumerate() {
            // A language that nobody serves needs another behind it, which routes the chat.
            let may_be_unserved = i == 0 && second.is_some_and(|w| w.language != language.language);
            let weights = (u32::from(!may_be_unserved), LANGUAGE_WEIGHT_MAX);
            check_length("", language.language.as_str(), 2, LANGUAGE_BYTES_MAX)
                .and_then(|()| check_bounds(".weight", language.weight, weights))
                .map_err(|reject| prefix_field(&format!("languages[{i}]"), reject))?;
        }
        check_count("resolved", self.resolved.len(), 0, CHAT_LANGUAGES_MAX)?;
        for (i, resolved) in self.resolved.iter().enumerate() {
            check_resolved(resolved, &format!("resolved[{i}]"))?;
        }
        if let Some(region) = &self.region {
            check_length("region_id", region.as_str(), 1, ID_BYTES_MAX)?;
        }
        check_length(
            "visitor_id",
            self.visitor.or_empty(),
            0,
            CONTACT_ID_BYTES_MAX,
        )?;
        self.details.validate()?;
        self.profile.validate()?;
        if let Some(agent) = &self.last_agent {
            check_length("last_agent_id", agent.as_str(), 1, ID_BYTES_MAX)?;
        }
        check_count(
            "allowed_queues",
            self.allowed_queues.len(),
            0,
            ALLOWED_QUEUES_MAX,
        )?;
        check_skills("skills", &self.skills, CHAT_SKILLS_MAX)?;
        check_range("priority", self.priority.into(), 0, PRIORITY_MAX.into())?;
        if let Some(weight) = self.weight {
            check_bounds("weight", weight.get(), (0, WEIGHT_MAX))?;
        }
        if let Some(channel) = &self.channel {
            check_id("channel", channel.as_str())?;
        }
        if let Some(kind) = &self.kind {
            check_id("kind", kind)?;
        }
        if let Some(owner) = &self.preferred_agent {
            check_length("preferred_agent_id", owner.as_str(), 1, ID_BYTES_MAX)?;
        }
        if let Some(lease_ms) = self.lease_ms {
            check_millis("reconnect_timeout", lease_ms, LEASE_MS)?;
        }
        self.visit.validate()?;
        check_length("excerpt", &self.excerpt, 0, TEXT_BYTES_MAX)?;
        check_length("topic", &self.topic, 0, TEXT_BYTES_MAX)
    }
}

impl TransferTo {
    fn validate(&self) -> Result<(), Reject> {
        match self {
            Self::Queue(queue) => check_length("to.queue_id", queue.as_str(), 1, ID_BYTES_MAX),
            Self::Agent(other) => check_length("to.agent_id", other.as_str(), 1, ID_BYTES_MAX),
            Self::Skills { skills, queue } => {
                if let Some(queue) = queue {
                    check_length("to.skills.queue_id", queue.as_str(), 1, ID_BYTES_MAX)?;
                }
                check_count("to.skills", skills.len(), 1, CHAT_SKILLS_MAX)?;
                check_skills("to.skills", skills, CHAT_SKILLS_MAX)
            }
            Self::Region(to) => {
                check_length("to.region_id", to.region.as_str(), 1, ID_BYTES_MAX)?;
                check_millis("to.hold_time", to.hold_ms, (Millis::ONE, Millis::DAY))
            }
        }
    }
}
