//! Limits how often a visitor repeats a change to a chat. Each can cause events, waits and offers.
//!
//! Messages and new chats have their own limits. A visitor's other commands change a chat only
//! once, so leaving and asking for a person are never rejected here.

use std::time::Duration;

use meridian_core::command::Command;
use meridian_core::ids::Actor;
use meridian_telemetry::metrics;

use super::{Driver, WriteError, WriteOrigin};
use crate::convert::command::RequestKey;
use crate::storage_budget::BudgetScope;

/// Number of changes of one kind that a chat's visitor may make at once.
pub(super) const CHANGE_BURST: u32 = 8;
/// The time after which they may make one more.
pub(super) const CHANGE_INTERVAL: Duration = Duration::from_mins(2);

impl Driver {
    /// Counts a visitor's change to a chat. Retries are free.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub(super) fn admit_change(
        &self,
        request: &RequestKey,
        actor: &Actor,
        origin: &WriteOrigin,
        command: &Command,
    ) -> Result<(), WriteError> {
        let chat = match command {
            Command::ChooseLanguage { chat, .. } | Command::RequestCallBack { chat, .. } => chat,
            Command::RecordFeedback(new) => &new.chat,
            // The website's claims are not the visitor's choice.
            Command::UpdateContact { chat, change, .. } if change.claims_digest.is_none() => chat,
            Command::Configure(_)
            | Command::StartChat(_)
            | Command::FollowUpChat(_)
            | Command::ReceiveMessage(_)
            | Command::RecordChannelReceipt(_)
            | Command::LeaveChat { .. }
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
            | Command::SetPending { .. }
            | Command::TakeChat { .. }
            | Command::SetTags { .. }
            | Command::CloseChat { .. }
            | Command::Escalate { .. }
            | Command::ResolveEscalation { .. }
            | Command::EmergencyClose { .. }
            | Command::Supervise { .. }
            | Command::MoveChat { .. }
            | Command::SendMessages(_)
            | Command::RecordTranslations(_)
            | Command::RemoveMessage { .. }
            | Command::RedactChat(_)
            | Command::EmailTranscript { .. }
            | Command::ClaimDeliveries(_)
            | Command::ReportAttempts(_)
            | Command::ClaimHook { .. }
            | Command::ReportHookRound(_)
            | Command::ReplayHook { .. }
            | Command::PauseDeliveries { .. }
            | Command::SetEmailNode { .. }
            | Command::MarkRead(_)
            | Command::ArchiveChats { .. }
            | Command::EraseChats { .. }
            | Command::SendVerificationCode { .. }
            | Command::VerifyEmail { .. }
            | Command::BounceEmail { .. }
            | Command::SetIgnoredEmail { .. }
            | Command::AnswerTurn(_)
            | Command::FailTurn { .. }
            | Command::RequestPerson { .. }
            | Command::RestoreBot { .. }
            | Command::UpdateContact { .. }
            | Command::BlockVisitor(_)
            | Command::UnblockVisitor { .. }
            | Command::AdoptChat(_)
            | Command::RevokeBrowser { .. }
            | Command::RewriteClosedChat { .. }
            | Command::EndOutage
            | Command::Tick
            | Command::PinLeader { .. }
            | Command::PutApiKey(_)
            | Command::RemoveApiKey { .. }
            | Command::RevokeCertificates { .. }
            | Command::SignTokens { .. }
            | Command::RevokeSessions { .. }
            | Command::ChangeAccount { .. }
            | Command::CountInvitations(..)
            | Command::MarkExample { .. }
            | Command::Record { .. }
            | Command::DrainNodes { .. }
            | Command::SetNodeUrl { .. }
            | Command::CreateJoinToken { .. }
            | Command::DeleteJoinToken { .. }
            | Command::SetTime { .. } => return Ok(()),
        };
        if origin.budget_scope == BudgetScope::Exempt || self.is_retry(request, actor) {
            return Ok(());
        }

        let taken = self.chat_changes.take_token((chat.clone(), command.name()));
        taken.map_err(|delay| {
            metrics::observe_rejection("call", "rate_limit");
            WriteError::ChangedTooOften(delay)
        })
    }
}
