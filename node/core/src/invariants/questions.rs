//! Invariant 16: a question reaches the team.
//!
//! An open chat has an owner or a deadline by invariant 9. This module checks how chats end.

use crate::model::{ChatOutcome, Party, Phase};
use crate::state::State;

/// Checks that only a person or the expiry ends a chat whose visitor wrote last. Checks that a
/// question that nobody took does not count as answered.
pub(super) fn check_questions(state: &State) -> Result<(), String> {
    let chats = state.chats.values();
    for chat in chats.filter(|chat| chat.conversation.has_open_question()) {
        let has_reply = chat.conversation.last_staff_number > 0;
        let problem = match (&chat.phase, chat.ended_by) {
            (Phase::Closed(ChatOutcome::Unanswered), _) => continue,
            (Phase::Closed(_) | Phase::WrapUp { .. }, None) => "was ended by a timer",
            (Phase::Closed(ChatOutcome::Dismissed), Some(Party::Visitor)) => {
                "was dismissed without the staff"
            }
            (Phase::Closed(ChatOutcome::Answered), _)
                if !has_reply && chat.answered_by.is_none() =>
            {
                "counts as answered, though nobody took it"
            }
            _ => continue,
        };
        return Err(format!(
            "16: chat '{}' has an open question and {problem}",
            chat.id
        ));
    }
    Ok(())
}
