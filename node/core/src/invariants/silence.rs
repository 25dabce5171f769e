//! Invariant 26: no silent owner.

use crate::state::State;
use crate::state::index::Deadline;

/// Checks that a visitor who waits for their owner's first message has a timer or a handover.
pub(super) fn check_silent_owners(state: &State) -> Result<(), String> {
    for chat in state.chats.values().filter(|chat| chat.awaits_owner()) {
        let timer = chat
            .conversation
            .idle_due
            .map(|due| (due, Deadline::Idle(chat.id.clone())));
        let has_timer = timer.is_some_and(|timer| state.index.deadlines.contains(&timer));
        if !has_timer && !state.is_replacing_owner(chat) {
            return Err(format!(
                "26: chat '{}' has a silent owner, and no timer or handover",
                chat.id
            ));
        }
    }
    Ok(())
}
