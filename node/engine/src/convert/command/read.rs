//! Converts the commands of the log to those of the routing core.

use super::*;
use crate::convert::email::read_ignored_email;

fn read_new_chat(n: log::NewChat) -> Result<NewChat, CodecError> {
    Ok(NewChat {
        chat: n.chat.into(),
        queue: QueueId::from(n.queue),
        languages: model::read_wanted_languages(n.languages, &n.language_weights),
        language_chosen: n.language_chosen,
        resolved: n
            .resolved
            .into_iter()
            .map(model::read_resolved_language)
            .collect(),
        region: n.region.map(RegionId::from),
        visitor: n.visitor,
        details: Box::new(contact::read_details(n.details)),
        profile: Box::new(contact::read_profile(n.profile)),
        last_agent: n.last_agent.map(AgentId::from),
        skills: model::read_skills(n.skills),
        priority: n.priority,
        weight: n.weight,
        topic: n.topic,
        excerpt: n.excerpt,
        vip: n.vip,
        channel: n.channel,
        kind: n.kind,
        preferred_agent: n.preferred_agent.map(AgentId::from),
        lease_ms: n.lease_ms,
        by_email: n.by_email,
        source_waiting_max: n.source_waiting_max,
        visit: conversation::read_visit(n.visit)?,
    })
}

pub(super) fn read_command(wire: Wire) -> Result<Command, CodecError> {
    let (agent, id) = (AgentId::from, ChatId::from);
    Ok(match wire {
        Wire::Configure(c) => Command::Configure(
            c.changes
                .into_iter()
                .map(read_change)
                .collect::<Result<_, _>>()?,
        ),
        Wire::StartChat(new) => Command::StartChat(read_new_chat(new)?),
        Wire::ReceiveMessage(received) => Command::ReceiveMessage(Box::new(ReceivedMessage {
            new: read_new_chat(model::require_field(received.new, "receive_message.new")?)?,
            recipient: received.recipient,
            digest: model::require_field(
                received.digest.try_into().ok(),
                "receive_message.digest",
            )?,
            content: received
                .content
                .map(conversation::read_content)
                .transpose()?,
        })),
        Wire::RecordChannelReceipt(receipt) => {
            Command::RecordChannelReceipt(channel::read_receipt(receipt)?)
        }
        Wire::LeaveChat(c) => Command::LeaveChat { chat: id(c.chat) },
        Wire::RecordFeedback(new) => quality::read_feedback(new)?,
        Wire::ChooseLanguage(c) => Command::ChooseLanguage {
            chat: id(c.chat),
            language: c.language.into(),
            resolved: c.resolved.map(model::read_resolved_language),
            inferred: c.inferred,
        },
        Wire::OpenSession(o) => Command::OpenSession {
            agent: agent(o.agent),
            node: o.node,
            resume: o.resume,
            grace_ms: o.grace_ms,
        },
        Wire::LoseSession(a) => Command::LoseSession {
            agent: agent(a.agent),
            epoch: a.epoch,
        },
        Wire::CloseSession(a) => Command::CloseSession {
            agent: agent(a.agent),
            epoch: a.epoch,
        },
        Wire::NodeLost(n) => Command::NodeLost { node: n.node },
        Wire::SetPresence(p) => Command::SetPresence {
            agent: agent(p.agent),
            epoch: p.epoch,
            presence: model::read_presence(p.presence)?,
            overtime: p.overtime,
        },
        Wire::AcceptOffer(a) => Command::AcceptOffer {
            agent: agent(a.agent),
            epoch: a.epoch,
            chat: id(a.chat),
            assignment: a.assignment,
        },
        Wire::DeclineOffer(a) => Command::DeclineOffer {
            agent: agent(a.agent),
            epoch: a.epoch,
            chat: id(a.chat),
            assignment: a.assignment,
            reason: a.reason,
        },
        Wire::EndChat(a) => Command::EndChat {
            agent: agent(a.agent),
            epoch: a.epoch,
            chat: id(a.chat),
        },
        Wire::FinishWrapUp(a) => Command::FinishWrapUp {
            agent: agent(a.agent),
            epoch: a.epoch,
            chat: id(a.chat),
        },
        Wire::TransferChat(t) => Command::TransferChat {
            agent: agent(t.agent),
            epoch: t.epoch,
            chat: id(t.chat),
            note: t.note,
            to: read_destination(t.to)?,
            take_back: t.take_back,
        },
        Wire::RequestAssist(a) => {
            let t = a.to.ok_or(CodecError::Missing("request_assist.to"))?;
            Command::RequestAssist {
                agent: agent(t.agent),
                epoch: t.epoch,
                chat: id(t.chat),
                purpose: chat::read_purpose(a.purpose)?,
                to: read_destination(t.to)?,
                patience_ms: a.patience_ms,
                note: t.note,
            }
        }
        Wire::Supervise(s) => Command::Supervise {
            chat: id(s.chat),
            mode: chat::read_watch(s.mode)?,
        },
        Wire::MoveChat(m) => {
            let t = m.to.ok_or(CodecError::Missing("move_chat.to"))?;
            Command::MoveChat {
                chat: id(t.chat),
                to: read_destination(t.to)?,
                note: t.note,
            }
        }
        Wire::VisitorSeen(v) => Command::VisitorSeen {
            chat: id(v.chat),
            node: v.node,
        },
        Wire::VisitorGone(v) => Command::VisitorGone {
            chat: id(v.chat),
            node: v.node,
        },
        Wire::RequestCallBack(r) => Command::RequestCallBack {
            chat: id(r.chat),
            at: r.at,
        },
        Wire::SetPending(p) => Command::SetPending {
            agent: agent(p.agent),
            epoch: p.epoch,
            chat: id(p.chat),
            snooze_until: p.snooze_until,
        },
        Wire::ResumeChat(a) => Command::ResumeChat {
            agent: agent(a.agent),
            epoch: a.epoch,
            chat: id(a.chat),
        },
        Wire::AnswerTurn(answer) => Command::AnswerTurn(bot::read_turn_answer(answer)?),
        Wire::FailTurn(failure) => Command::FailTurn {
            chat: id(failure.chat),
            turn: failure.turn,
            reason: failure.reason,
        },
        Wire::RequestPerson(c) => Command::RequestPerson { chat: id(c.chat) },
        Wire::RestoreBot(restored) => Command::RestoreBot {
            agent: agent(restored.agent),
        },
        Wire::SetTags(t) => Command::SetTags {
            agent: agent(t.agent),
            epoch: t.epoch,
            chat: id(t.chat),
            tags: t.tags,
        },
        Wire::CloseChat(c) => Command::CloseChat {
            chat: id(c.chat),
            reason: c.reason,
        },
        Wire::Escalate(e) => Command::Escalate {
            agent: agent(e.agent),
            epoch: e.epoch,
            chat: id(e.chat),
            escalation: Escalation {
                channel: e.channel,
                reference: e.reference,
                due_ms: e.due_ms,
                note: e.note,
            },
        },
        Wire::ResolveEscalation(c) => Command::ResolveEscalation {
            agent: c.agent.map(|name| (agent(name), c.epoch)),
            chat: id(c.chat),
            outcome: c.outcome,
        },
        Wire::SetEmergencyClose(s) => Command::EmergencyClose {
            target: match s
                .target
                .ok_or(CodecError::Missing("set_emergency_close.target"))?
            {
                log::set_emergency_close::Target::Queue(id) => {
                    CloseTarget::Queue(QueueId::from(id))
                }
                log::set_emergency_close::Target::Region(id) => {
                    CloseTarget::Region(RegionId::from(id))
                }
            },
            until: s.until,
            why: s.reason,
        },
        Wire::SendMessages(batch) => Command::SendMessages(conversation::read_batch(batch)?),
        Wire::RemoveMessage(removal) => conversation::read_removal(removal)?,
        Wire::SendVerificationCode(c) => Command::SendVerificationCode {
            chat: c.chat.into(),
        },
        Wire::VerifyEmail(c) => Command::VerifyEmail {
            chat: c.chat.into(),
            index: c.index,
            is_correct: c.is_correct,
        },
        Wire::BounceEmail(c) => Command::BounceEmail {
            chat: c.chat.into(),
        },
        Wire::SetIgnoredEmail(c) => Command::SetIgnoredEmail {
            id: c.id,
            email: c.email.map(read_ignored_email).map(Box::new),
        },
        Wire::EmailTranscript(c) => Command::EmailTranscript {
            chat: c.chat.into(),
            address: c.address,
        },
        Wire::ClaimHook(c) => Command::ClaimHook { hook: c.hook },
        Wire::ReportHookRound(c) => Command::ReportHookRound(super::super::hooks::read_round(c)),
        Wire::ReplayHook(c) => Command::ReplayHook {
            hook: c.hook,
            from: c.from,
        },
        Wire::PauseDeliveries(c) => Command::PauseDeliveries { paused: c.paused },
        Wire::SetEmailNode(c) => Command::SetEmailNode {
            node: c.node,
            sends: c.sends,
        },
        Wire::ClaimDeliveries(c) => {
            Command::ClaimDeliveries(c.ids.into_iter().map(outbox::read_delivery_id).collect())
        }
        Wire::ReportAttempts(c) => {
            let reports = c.reports.into_iter().map(outbox::read_report);
            Command::ReportAttempts(reports.collect::<Result<_, _>>()?)
        }
        Wire::RecordTranslations(batch) => {
            Command::RecordTranslations(conversation::read_translations(batch)?)
        }
        Wire::MarkRead(marks) => Command::MarkRead(conversation::read_marks(marks)?),
        Wire::ArchiveChats(a) => Command::ArchiveChats { before: a.before },
        Wire::EraseChats(e) => Command::EraseChats {
            chats: e.chats.into_iter().map(ChatId::from).collect(),
            visitors: e.visitors,
        },
        Wire::UpdateContact(update) => contact::read_update(update),
        Wire::BlockVisitor(new) => Command::BlockVisitor(Box::new(block::read_new_block(new))),
        Wire::UnblockVisitor(c) => Command::UnblockVisitor { chat: id(c.chat) },
        Wire::AdoptChat(adoption) => contact::read_adoption(adoption),
        Wire::RevokeBrowser(r) => Command::RevokeBrowser { browser: r.browser },
        Wire::RewriteClosedChat(r) => Command::RewriteClosedChat {
            chat: id(r.chat),
            queue: r.queue.into(),
            record: r.record,
        },
        Wire::Tick(_) => Command::Tick,
        Wire::PinLeader(p) => Command::PinLeader {
            region: p.region.map(RegionId::from),
        },
        Wire::PutApiKey(key) => Command::PutApiKey(access::read_api_key(key)?),
        Wire::RemoveApiKey(r) => Command::RemoveApiKey { id: r.id },
        Wire::SetTokenSecret(s) => Command::SignTokens {
            secret: Secret(access::read_exact_digest(&s.secret, "sign_tokens.secret")?),
            replace: s.replace,
        },
        Wire::ChangeAccount(change) => account::read_change(change)?,
        Wire::CountInvitations(counts) => read_counts(counts),
        Wire::MarkExample(mark) => Command::MarkExample { until: mark.until },
        Wire::RevokeSessions(r) => Command::RevokeSessions {
            name: r.name,
            session: r.session,
        },
        Wire::RecordAudit(r) => Command::Record { what: r.action },
        Wire::DrainNodes(d) => Command::DrainNodes {
            nodes: d.nodes,
            within_ms: d.within_ms,
        },
        Wire::SetNodeUrl(c) => Command::SetNodeUrl {
            node: c.node,
            url: c.url,
        },
        Wire::InviteNode(i) => {
            let terms = i
                .join_token
                .ok_or(CodecError::Missing("invite_node.join_token"))?;
            Command::InviteNode {
                node: i.node,
                join_token: nodes::read_join_token(terms)?,
            }
        }
        Wire::DeleteJoinToken(e) => Command::DeleteJoinToken {
            node: e.node,
            why: e.reason,
        },
        Wire::SetTime(s) => Command::SetTime { to: s.to },
    })
}

fn read_destination(to: Option<log::transfer_chat::To>) -> Result<TransferTo, CodecError> {
    use log::transfer_chat::To;
    Ok(match to.ok_or(CodecError::Missing("transfer_chat.to"))? {
        To::Queue(queue) => TransferTo::Queue(QueueId::from(queue)),
        To::Other(other) => TransferTo::Agent(AgentId::from(other)),
        To::Skills(s) => TransferTo::Skills(model::read_skills(s.skills)),
        To::Region(region) => TransferTo::Region(chat::read_target_region(region)),
    })
}
