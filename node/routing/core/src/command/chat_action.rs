//! Finds the chat that a command concerns, and the agent's session that acts on it.

use super::Command;
use crate::ids::{AgentId, ChatId, Epoch};

/// The common part of an agent's actions on a chat.
pub(crate) struct ChatAction<'a> {
    pub agent: &'a AgentId,
    pub epoch: Epoch,
    pub chat: &'a ChatId,
    /// The words that precede the chat in an audit record, such as "accepted".
    pub verb: &'static str,
}

/// Matches the listed variants, which all have the fields `agent`, `epoch` and `chat`.
macro_rules! match_chat_actions {
    ($command:ident { $($variant:ident: $verb:literal,)* }) => {
        match $command {
            $(Command::$variant { agent, epoch, chat, .. } => (agent, epoch, chat, $verb),)*
            Command::ResolveEscalation { agent: Some((agent, epoch)), chat, .. } => {
                (agent, epoch, chat, "resolved the escalation of")
            }
            _ => return None,
        }
    };
}

impl Command {
    /// Returns the one chat that the command names.
    pub fn find_named_chat(&self) -> Option<&ChatId> {
        match self {
            Self::StartChat(new) => Some(&new.chat),
            Self::FollowUpChat(follow_up) => Some(&follow_up.new.chat),
            Self::SendMessages(batch) => Some(&batch.chat),
            Self::RecordTranslations(batch) => Some(&batch.chat),
            Self::RecordFeedback(feedback) => Some(&feedback.chat),
            Self::AnswerTurn(answer) => Some(&answer.chat),
            Self::RemoveMessage { row, .. } => Some(&row.chat),
            Self::RedactChat(redaction) => Some(&redaction.chat),
            Self::BlockVisitor(block) => Some(&block.chat),
            Self::AdoptChat(adoption) => Some(&adoption.chat),
            Self::LeaveChat { chat, .. }
            | Self::ChooseLanguage { chat, .. }
            | Self::AcceptOffer { chat, .. }
            | Self::DeclineOffer { chat, .. }
            | Self::EndChat { chat, .. }
            | Self::DismissChat { chat, .. }
            | Self::FinishWrapUp { chat, .. }
            | Self::TransferChat { chat, .. }
            | Self::RequestAssist { chat, .. }
            | Self::VisitorSeen { chat, .. }
            | Self::VisitorGone { chat, .. }
            | Self::RequestCallBack { chat, .. }
            | Self::SetPending { chat, .. }
            | Self::TakeChat { chat, .. }
            | Self::DecideHandover { chat, .. }
            | Self::MarkTyping { chat, .. }
            | Self::PostponeHandover { chat, .. }
            | Self::CorrectLanguage { chat, .. }
            | Self::SetTags { chat, .. }
            | Self::CloseChat { chat, .. }
            | Self::Escalate { chat, .. }
            | Self::ResolveEscalation { chat, .. }
            | Self::Supervise { chat, .. }
            | Self::MoveChat { chat, .. }
            | Self::EmailTranscript { chat, .. }
            | Self::SendVerificationCode { chat, .. }
            | Self::VerifyEmail { chat, .. }
            | Self::BounceEmail { chat, .. }
            | Self::FailTurn { chat, .. }
            | Self::RequestPerson { chat, .. }
            | Self::UpdateContact { chat, .. }
            | Self::UnblockVisitor { chat, .. }
            | Self::RewriteClosedChat { chat, .. } => Some(chat),
            _ => None,
        }
    }

    /// Returns the agent if the command takes a click or a key of theirs. A desk opens sessions and
    /// marks messages as read by itself.
    pub(crate) fn find_acting_agent(&self) -> Option<&AgentId> {
        match self {
            Self::SendMessages(batch) => batch.by.person.agent(),
            Self::FollowUpChat(follow_up) => follow_up.by.person.agent(),
            Self::ResolveEscalation { agent, .. } => agent.as_ref().map(|(agent, _)| agent),
            Self::SetPresence { agent, .. }
            | Self::TakeNextMail { agent, .. }
            | Self::ExtendShift { agent, .. } => Some(agent),
            _ => Some(self.find_chat_action()?.agent),
        }
    }

    /// Returns the session and the chat, if the command is an agent's action on a chat.
    pub(crate) fn find_chat_action(&self) -> Option<ChatAction<'_>> {
        let (agent, &epoch, chat, verb) = match_chat_actions!(self {
            AcceptOffer: "accepted",
            DeclineOffer: "declined",
            TakeChat: "took",
            SetPending: "parked",
            DecideHandover: "decided the hand-over of",
            PostponeHandover: "postponed the hand-over of",
            MarkTyping: "typed in",
            EndChat: "ended",
            DismissChat: "dismissed",
            FinishWrapUp: "wrapped up",
            CorrectLanguage: "corrected the language of",
            SetTags: "tagged",
            TransferChat: "transferred",
            RequestAssist: "asked for help with",
            Escalate: "escalated",
        });

        Some(ChatAction {
            agent,
            epoch,
            chat,
            verb,
        })
    }
}
