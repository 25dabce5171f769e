//! Applies one ordered command and returns its answer, its effects and the entities to persist.
//!
//! # Problem
//! Every replica must reach the same state from the same log, also when it replays that log later.
//! Yet routing depends on timeouts, and a retried command may be in the log twice.
//!
//! # Idea
//! Time is an input. It moves only with the leader's stamp on a command, and a timeout is a row in
//! an index of deadlines. If a deadline is due, the leader proposes a `Tick`, which only carries a
//! stamp. [`State::apply`] takes the same steps for every command:
//!
//! 1. Advance the time, and fire the deadlines that are due.
//! 2. Give a retry the verdict of its first copy, and stop.
//! 3. Execute the command. It checks before it changes, because nothing is rolled back.
//! 4. Match waiting chats with agents.
//! 5. Audit the command and cache its answer, or else cache its rejection if that is final.
//!
//! The steps note their changes in `State::work`, which becomes the [`Outcome`]. The caller does
//! all IO. It must also store the outcome of a rejected command, because of step 1.
//!
//! # Rejected alternatives
//! - Timers on each node. Replicas would disagree on whether an accept came before its timeout.
//! - A command for each timeout. It could be stale when it is applied, and a late accept could
//!   overtake it.
//! - Firing a missed deadline at its own time. After an outage, the timeouts that it starts would
//!   be over before any client could act.

use std::num::NonZeroU64;
use std::ops::Bound;
use std::sync::Arc;

use meridian_mutants::{self as mutants, Mutant};
use meridian_time::{Millis, UtcTime};

use crate::behaviour::agents::presence::SessionParams;
use crate::behaviour::chats::assist::AssistParams;
use crate::behaviour::retries::validate_request;
use crate::command::describe::{describe_backend_action, find_audited_actor};
use crate::command::version::ConfigVersion;
use crate::command::{Command, StampedCommand};
use crate::ids::ChatId;
use crate::limits::*;
use crate::model::audit::AuditEntry;
use crate::model::channel::MessageDigest;
use crate::model::conversation::{EntryRow, StaffResponse};
use crate::model::effect::{Answer, Effect, Reject};
use crate::model::event::Event;
use crate::model::handover::HandoverNotes;
use crate::model::nodes::LeadershipPin;
use crate::model::ticket::ErasedTicket;
use crate::state::index::Deadline;
use crate::state::{Chat, EntityKey, State};

/// The outcome of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The answer, or the reason for rejection.
    pub result: Result<Answer, Reject>,
    /// Effects in order, including those of deadlines that fired.
    pub effects: Vec<Effect>,
    /// Entities to write, or to delete if [`State::entity`] returns `None`.
    pub dirty: Vec<EntityKey>,
    /// Chats to write to the history: those just closed, or rated after closing.
    pub history: Vec<Arc<Chat>>,
    /// Conversation entries to write to the history, in order.
    pub entries: Vec<EntryRow>,
    /// Events to write to the history, in order.
    pub events: Vec<Event>,
    /// The response time, if the command answered a visitor.
    pub response: Option<StaffResponse>,
    /// The configuration version to write to the history, if the command created one.
    pub version: Option<ConfigVersion>,
    /// The audit record to write to the history, if the command is audited.
    pub record: Option<AuditEntry>,
    /// Chats to mark as erased in the history, each with the log index.
    pub erased: Vec<(ChatId, u64)>,
    /// The revisions of erased tickets, to write to the history.
    pub erased_tickets: Vec<ErasedTicket>,
    /// The encoded record of an evicted chat, to write to the history.
    pub rewritten: Option<Vec<u8>>,
    /// The chat to mark as redacted in the history.
    pub redacted: Option<ChatId>,
    /// The digest of a received message and the time, to write to the history.
    pub received: Option<(MessageDigest, UtcTime)>,
}

/// A part of the work for one command, to which a recovery can attribute a crash or a loop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApplyStep {
    /// A timer of this chat, or of one of its assists.
    Timer(ChatId),
    /// A timer that belongs to no chat, such as the end of a shift.
    Shared,
    /// The matching that follows the timers.
    Matching,
    /// The command itself, and the matching that follows it.
    Command,
}

impl State {
    /// Applies one command.
    ///
    /// Due deadlines fire first, in order, at the time of the command. After an outage, new
    /// timeouts therefore start now rather than in the past.
    pub fn apply(&mut self, stamped: &StampedCommand) -> Outcome {
        self.apply_in_steps(stamped, &mut |_| {})
    }

    /// Applies one command like [`State::apply`], and calls `on_step` before each step.
    pub fn apply_in_steps(
        &mut self,
        stamped: &StampedCommand,
        on_step: &mut dyn FnMut(ApplyStep),
    ) -> Outcome {
        self.advance_to(stamped);
        self.start_missing_clocks();
        self.free_stranded_chats();
        self.fire_due_deadlines(on_step);
        on_step(ApplyStep::Command);

        // A retry has advanced the time too, so its outcome carries the deadlines' changes.
        if let Some(cached) = self.find_verdict(stamped) {
            return self.take_outcome(cached);
        }

        let language_count = self.languages.len();
        let result = self.execute(stamped);
        if let Some(agent) = stamped
            .command
            .find_acting_agent()
            .filter(|_| result.is_ok())
        {
            self.note_activity(agent);
        }
        self.evict_unused_languages(language_count);
        self.return_failed_answers(&stamped.command);
        self.match_waiting_chats();

        if let Ok(answer) = &result {
            self.append_audit_entry(stamped);
            self.cache_answer(stamped, answer);
        }
        let result = result.map_err(|reject| self.cache_rejection(stamped, reject));
        self.take_outcome(result)
    }

    /// Advances the time and the log index to those of a command.
    fn advance_to(&mut self, stamped: &StampedCommand) {
        let at = self.meta.time_of(stamped.at);
        // A flood thus causes one event per queue and minute, with a time in that minute.
        if at.period(Millis::MINUTE) > self.meta.now.period(Millis::MINUTE) {
            self.emit_rejected_arrivals();
            // Language options look a fixed time ahead, so time alone changes them.
            self.index.estimates.clear();
        }

        self.meta.now = self.meta.now.max(at.min(TIME_MAX));
        if mutants::is(Mutant::TimeRunsBack) {
            self.meta.now = at;
        }

        if matches!(stamped.command, Command::EndOutage) {
            self.meta.outage_ended_at = Some(self.meta.now);
        }

        self.meta.index = stamped.index;
        self.work.dirty.push(EntityKey::Meta);
    }

    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    fn execute(&mut self, stamped: &StampedCommand) -> Result<Answer, Reject> {
        validate_request(stamped)?;
        self.check_scope(stamped)?;
        self.check_access(&stamped.access, &stamped.command)?;
        self.check_helpdesk_authority(&stamped.command)?;

        let actor = &stamped.actor;
        let now = self.meta.now;
        let dirty = &mut self.work.dirty;
        match &stamped.command {
            Command::Configure(changes) => self.configure(changes, actor),
            Command::StartChat(new) => self.start_chat(new, None),
            Command::PutTicket(new) => self.put_ticket(new),
            Command::FollowUpChat(follow_up) => self.follow_up_chat(follow_up),
            Command::ReceiveMessage(received) => self.receive_message(received),
            Command::RecordChannelReceipt(receipt) => self.record_channel_receipt(receipt),
            Command::LeaveChat { chat } => self.leave_chat(chat),
            Command::RecordFeedback(new) => self.record_feedback(new),
            Command::ChooseLanguage {
                chat,
                language,
                resolved,
                inferred: true,
                doubtful,
            } => self.apply_evidence(chat, language, resolved.as_ref(), *doubtful),
            Command::ChooseLanguage {
                chat,
                language,
                resolved,
                ..
            } => self.choose_language(chat, language, resolved.as_ref()),
            Command::OpenSession {
                agent,
                node,
                resume,
                grace_ms,
                available,
                pulls_mail,
                scope,
            } => {
                let params = SessionParams {
                    node: *node,
                    resume: resume.map(NonZeroU64::get),
                    grace_ms: *grace_ms,
                    available: *available,
                    pulls_mail: *pulls_mail,
                    scope: scope.as_ref(),
                };
                self.open_session(agent, params)
            }
            Command::LoseSession { agent, epoch } => self.lose_session(agent, *epoch),
            Command::CloseSession { agent, epoch } => self.close_session(agent, *epoch),
            Command::NodeLost { node } => self.node_lost(*node),
            Command::OpenTeamSession {
                team,
                instance,
                node,
                grace_ms,
                key_scope,
            } => self.open_team_session(team, instance, *node, *grace_ms, key_scope.as_ref()),
            Command::LoseTeamSession { team, epoch } => self.lose_team_session(team, *epoch),
            Command::SetTeamPresence {
                team,
                instance,
                agent,
                presence,
                overtime,
            } => self.set_team_presence(team, instance, agent, *presence, *overtime),
            Command::SetPresence {
                agent,
                epoch,
                presence,
                overtime,
            } => self.set_presence(agent, *epoch, *presence, *overtime),
            Command::AcceptOffer {
                agent,
                epoch,
                chat,
                assignment,
            } => self.accept_offer(agent, *epoch, chat, *assignment),
            Command::DeclineOffer {
                agent,
                epoch,
                chat,
                assignment,
                reason,
            } => self.decline_offer(agent, *epoch, chat, *assignment, reason),
            Command::EndChat {
                agent,
                epoch,
                chat,
                last_seen,
            } => self.end_chat(agent, *epoch, chat, *last_seen),
            Command::DismissChat {
                agent,
                epoch,
                chat,
                reason,
                last_seen,
            } => self.dismiss_chat(agent, *epoch, chat, *reason, *last_seen),
            Command::FinishWrapUp { agent, epoch, chat } => {
                self.finish_wrap_up(agent, *epoch, chat)
            }
            Command::TransferChat {
                agent,
                epoch,
                chat,
                to,
                note,
                take_back,
            } => self.transfer_chat(agent, *epoch, chat, to, note, *take_back),
            Command::RequestAssist {
                agent,
                epoch,
                chat,
                purpose,
                to,
                patience_ms,
                note,
            } => {
                let params = AssistParams {
                    chat,
                    purpose: *purpose,
                    to,
                    patience_ms: *patience_ms,
                    note,
                };
                self.request_assist(agent, *epoch, &params)
            }
            Command::VisitorSeen { chat, node } => self.visitor_seen(chat, *node),
            Command::VisitorGone { chat, node } => self.visitor_gone(chat, *node),
            Command::RequestCallBack { chat, at } => self.request_call_back(chat, *at),
            Command::SetPending {
                agent,
                epoch,
                chat,
                snooze_until,
                last_seen,
            } => self.set_pending(agent, *epoch, chat, *snooze_until, *last_seen),
            Command::TakeChat {
                agent,
                epoch,
                chat,
                resume_only,
            } => self.take_chat(agent, *epoch, chat, *resume_only),
            Command::TakeNextMail { agent, epoch } => self.take_next_mail(agent, *epoch),
            Command::DecideHandover {
                agent,
                epoch,
                chat,
                choice,
                summary,
                draft,
                sender,
            } => {
                let notes = HandoverNotes {
                    summary,
                    draft,
                    sender,
                };
                self.decide_handover(agent, *epoch, chat, *choice, &notes)
            }
            Command::MarkTyping { agent, epoch, chat } => self.mark_typing(agent, *epoch, chat),
            Command::ExtendShift { agent, epoch } => self.extend_shift(agent, *epoch),
            Command::PostponeHandover { agent, epoch, chat } => {
                self.postpone_handover(agent, *epoch, chat)
            }
            Command::CorrectLanguage {
                agent,
                epoch,
                chat,
                language,
                resolved,
            } => self.correct_language(agent, *epoch, chat, language, resolved.as_ref()),
            Command::SetTags {
                agent,
                epoch,
                chat,
                tags,
            } => self.set_tags(agent, *epoch, chat, tags),
            Command::SignOffAgent { agent } => self.sign_off_by_operator(agent),
            Command::CloseChat {
                chat,
                reason,
                last_seen,
            } => self.close_for_supervisor(chat, reason, *last_seen, actor),
            Command::Escalate {
                agent,
                epoch,
                chat,
                escalation,
            } => self.escalate(agent, *epoch, chat, escalation),
            Command::ResolveEscalation {
                agent,
                chat,
                outcome,
            } => self.resolve_escalation(agent.as_ref(), chat, outcome, actor),
            Command::EmergencyClose { target, until, why } => {
                self.set_emergency_close(target, *until, why, actor)
            }
            Command::Supervise { chat, mode } => self.supervise(chat, actor, *mode),
            Command::MoveChat { chat, to, note } => self.move_chat(chat, to, note, actor),
            Command::SendMessages(batch) => self.send_messages(batch),
            Command::RecordTranslations(batch) => self.record_translations(batch),
            Command::RemoveMessage {
                by,
                row,
                clears_topic,
            } => self.remove_message(by, row, *clears_topic),
            Command::RedactChat(redaction) => self.redact_chat(redaction),
            Command::AnswerTurn(answer) => self.answer_turn(answer),
            Command::FailTurn { chat, turn, reason } => self.fail_turn(chat, *turn, reason),
            Command::RequestPerson { chat } => self.request_person(chat),
            Command::RestoreBot { agent } => self.restore_bot(agent),
            Command::SendVerificationCode { chat } => self.send_verification_code(chat),
            Command::VerifyEmail {
                chat,
                index,
                is_correct,
            } => self.verify_email(chat, *index, *is_correct),
            Command::BounceEmail {
                chat,
                copies,
                reason,
            } => Ok(self.bounce_email(chat, copies, reason)),
            Command::ReturnAnswer(returned) => self.return_closed_answer(returned),
            Command::DiscardHeldEmails { ids } => Ok(self.discard_held_emails(ids)),
            Command::SetIgnoredEmail { id, email } => self.set_ignored_email(id, email.as_deref()),
            Command::EmailTranscript { chat, address } => self.email_transcript(chat, address),
            Command::ClaimDeliveries(ids) => self.outbox.claim(ids, &self.meta, dirty),
            Command::ReportAttempts(reports) => self.report_attempts(reports),
            Command::ClaimHook { hook } => self.hooks.claim(hook, &self.meta, dirty),
            Command::ReportHookRound(round) => self.hooks.report_round(round, &self.meta, dirty),
            Command::ReplayHook { hook, from } => self.hooks.replay(hook, *from, dirty),
            Command::PauseDeliveries { paused } => {
                self.meta.outbox.paused = *paused;
                Ok(Answer::Done)
            }
            Command::SetEmailNode { node, sends } => self.set_email_node(*node, *sends),
            Command::MarkRead(marks) => self.mark_read(marks),
            Command::ArchiveChats { before } => self.plan_archive_run(*before),
            Command::EraseChats {
                chats,
                visitors,
                tickets,
            } => self.erase_chats(chats, visitors, tickets),
            Command::UpdateContact {
                chat,
                change,
                all_chats,
            } => self.update_contact(chat, change, *all_chats),
            Command::BlockVisitor(new) => self.block_visitor(new, actor),
            Command::UnblockVisitor { chat } => {
                self.blocks.unblock(chat, &mut self.index.deadlines, dirty)
            }
            Command::AdoptChat(adoption) => self.adopt_chat(adoption),
            Command::RevokeBrowser { browser } => {
                self.revoke_browser(browser);
                Ok(Answer::Done)
            }
            Command::RewriteClosedChat {
                chat,
                queue,
                record,
                ticket,
            } => {
                self.check_ticket_in_history(ticket.as_deref())?;
                self.rewrite_closed_chat(chat, queue, record)
            }
            Command::Tick => Ok(Answer::Done),
            // `advance_to` has recorded it, before any deadline fired.
            Command::EndOutage => Ok(Answer::Done),
            Command::ReportLag => {
                self.meta.record_lag();
                Ok(Answer::Done)
            }
            Command::PinLeader { region } => {
                self.meta.pin = region.clone().map(|region| LeadershipPin {
                    region,
                    by: actor.clone(),
                    at: now,
                });
                Ok(Answer::Done)
            }
            Command::PutApiKey(key) => {
                if self.keyring.put_api_key(key, actor, now)? {
                    dirty.push(EntityKey::ApiKey(key.id.clone()));
                }
                Ok(Answer::Done)
            }
            Command::RemoveApiKey { id } => {
                self.keyring.remove_api_key(id)?;
                dirty.push(EntityKey::ApiKey(id.clone()));
                Ok(Answer::Done)
            }
            Command::RevokeCertificates { name, before } => {
                self.revoke_certificates(name, *before, actor);
                Ok(Answer::Done)
            }
            Command::SignTokens { secret, replace } => {
                self.sign_tokens(*secret, *replace);
                Ok(Answer::Done)
            }
            Command::RevokeSessions { name, session } => {
                self.revoke_sessions(name, session.as_deref());
                Ok(Answer::Done)
            }
            Command::ChangeAccount { name, change } => self.change_account(name, change, actor),
            Command::MarkExample { until } => self.mark_example(*until),
            Command::CountInvitations(entries) => {
                self.count_invitations(entries);
                Ok(Answer::Done)
            }
            Command::DrainNodes { nodes, within_ms } => {
                match within_ms {
                    Some(within_ms) => self.meta.drains.start(nodes, *within_ms, actor, now)?,
                    None => self.meta.drains.end(nodes),
                }
                Ok(Answer::Done)
            }
            Command::SetNodeUrl { node, url } => {
                self.meta.node_urls.set(*node, url.as_deref())?;
                Ok(Answer::Done)
            }
            Command::CreateJoinToken { node, join_token } => {
                self.meta
                    .join_tokens
                    .invite(*node, join_token, actor, now)?;
                Ok(Answer::Done)
            }
            Command::DeleteJoinToken { node, .. } => {
                self.meta.join_tokens.delete(*node)?;
                Ok(Answer::Done)
            }
            Command::SetTime { to } => self.set_time(*to),
            // `apply` writes the audit record.
            Command::Record { .. } => Ok(Answer::Done),
        }
    }

    /// Fires every deadline at or before now, then matches waiting chats.
    ///
    /// This terminates: each deadline removes itself, and sets only later deadlines or advances a
    /// step.
    pub(super) fn fire_due_deadlines(&mut self, on_step: &mut dyn FnMut(ApplyStep)) {
        let mut changed_schedules = Vec::new();
        let mut skipped = Bound::Unbounded;
        // A deadline may add or remove others, so each round searches again.
        while let Some((at, deadline)) = self.find_due_deadline(&mut skipped) {
            let chat = self.find_timer_chat(&deadline);
            on_step(chat.map_or(ApplyStep::Shared, |chat| ApplyStep::Timer(chat.id.clone())));
            mutants::trip_on(chat.map_or("", |chat| &chat.topic), "timer");

            if self.postpone_after_outage(&deadline) {
                continue;
            }

            // A late deadline shows a pause that was too short for the leader to report. Clients
            // could not act meanwhile, so their timeouts restart.
            let overdue = self.meta.now - at > OVERDUE_MS;
            match &deadline {
                Deadline::Shift(schedule) => {
                    self.reschedule(schedule, Some(at));
                    if self
                        .queues
                        .values()
                        .any(|q| q.schedule.as_ref() == Some(schedule))
                    {
                        self.follow_open_queues();
                    }
                    changed_schedules.push((schedule.clone(), at));
                }
                Deadline::Grace(agent) if overdue => self.renew_grace(agent),
                Deadline::Grace(agent) => {
                    self.sign_off(agent, "the agent's session did not come back in time")
                }
                Deadline::Offer(chat) if overdue => self.renew_offer(chat),
                Deadline::Offer(chat) => self.expire_offer(chat),
                Deadline::WrapUp(chat) => self.complete_wrap_up(chat),
                Deadline::Due(chat) => self.return_to_line(chat),
                Deadline::NextStep(chat) | Deadline::Reoffer(chat) => {
                    // A waiting chat has no holder, so no agent's load changes.
                    self.reindex_chat(chat);
                }
                Deadline::Language(chat) => self.end_language_wait(chat),
                Deadline::Hold(chat) => self.give_up_hold(chat, "did not take it in time"),
                Deadline::Staff(chat) => self.check_queue_staff(chat),
                Deadline::MaxWait(chat) => self.on_max_wait(chat),
                Deadline::Pending(chat) => self.on_pending_due(chat),
                Deadline::Evict(chat) => self.evict_chat(chat),
                Deadline::Visitor(visitor) => self.set_last_agent(visitor.clone(), None),
                Deadline::Lease(chat) if overdue => self.restart_lease(chat),
                Deadline::Lease(chat) => self.mark_absent(chat),
                Deadline::Target(chat) => self.on_wait_late(chat),
                Deadline::Customer(chat) if overdue => self.on_late_customer_deadline(chat),
                Deadline::Customer(chat) => self.on_customer_deadline(chat),
                Deadline::Idle(chat) if overdue => self.restart_idle_time(chat),
                Deadline::Idle(chat) => self.on_idle_deadline(chat),
                Deadline::Stay(chat) => self.end_stay(chat),
                Deadline::Turn(chat) => self.expire_turn(chat, overdue),
                Deadline::Escalated(chat) => self.requeue_overdue(chat),
                Deadline::Reopen(target) => self.reopen(target),
                Deadline::Block(chat) => {
                    self.blocks
                        .remove(chat, &mut self.index.deadlines, &mut self.work.dirty)
                }
                Deadline::Break(agent) => self.mark_break_due(agent),
                Deadline::Ramp(agent) => self.regroup_agent(agent),
                Deadline::Slide(queue) => self.slide_window(queue),
            }

            debug_assert!(
                !self.index.deadlines.contains(&(at, deadline)),
                "a deadline must remove itself"
            );
        }

        // Handovers come last, because colleagues' shifts may start or end at the same time.
        for (schedule, at) in changed_schedules {
            on_step(ApplyStep::Shared);
            self.start_shift_handovers(&schedule, at);
            self.drop_past_extension(&schedule);
        }
        on_step(ApplyStep::Matching);
        self.match_waiting_chats();
    }

    /// Returns the next deadline to fire: the earliest that is due, but maximum waits last.
    ///
    /// Only a maximum wait matches chats. All chats that return in the same command, such as at an
    /// opening or after an outage, must have taken their places by then. `skipped` remembers the
    /// last maximum wait that was passed over, so that no search walks through them again.
    fn find_due_deadline(
        &self,
        skipped: &mut Bound<(UtcTime, Deadline)>,
    ) -> Option<(UtcTime, Deadline)> {
        let deadlines = &self.index.deadlines;
        let is_due = |(at, _): &&(UtcTime, Deadline)| *at <= self.meta.now;

        let unseen = deadlines.range((skipped.clone(), Bound::Unbounded));
        for row in unseen.take_while(is_due) {
            if !matches!(row, (_, Deadline::MaxWait(_))) {
                return Some(row.clone());
            }
            *skipped = Bound::Excluded(row.clone());
        }
        deadlines.first().filter(is_due).cloned()
    }

    /// Appends an audit record for an executed command, if its kind or its actor is audited.
    fn append_audit_entry(&mut self, stamped: &StampedCommand) {
        let what = stamped.command.describe(self.work.version.as_ref());
        let Some(what) = what.or_else(|| describe_backend_action(stamped)) else {
            return;
        };

        let meta = &mut self.meta;
        let record = meta
            .audit
            .append(meta.index, meta.now, find_audited_actor(stamped), what);
        self.work.record = Some(record);
    }

    pub(super) fn take_outcome(&mut self, result: Result<Answer, Reject>) -> Outcome {
        self.work.touched.sort_unstable();
        self.work.touched.dedup();
        self.shrink_excess();
        self.emit_changed_agents();
        self.clear_outdated_estimates();

        let mut work = std::mem::take(&mut self.work);
        work.dirty.sort_unstable();
        work.dirty.dedup();

        let mut effects = work.effects;
        for key in &work.dirty {
            if let EntityKey::Chat(chat) = key {
                effects.push(Effect::ChatChanged { chat: chat.clone() });
            }
        }
        for agent in work.touched {
            effects.push(Effect::AgentChanged { agent });
        }
        if work.configured {
            effects.push(Effect::ConfigChanged);
        }

        Outcome {
            result,
            effects,
            dirty: work.dirty,
            history: work.history.into_values().collect(),
            entries: work.entries,
            events: work.events,
            response: work.response,
            version: work.version,
            record: work.record,
            erased: work.erased,
            erased_tickets: work.erased_tickets,
            rewritten: work.rewritten,
            redacted: work.redacted,
            received: work.received,
        }
    }
}
