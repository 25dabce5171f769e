//! Invariant 4: a chat never loses its arrival time.

use crate::ids::{ChatId, Millis};
use crate::state::Chat;

/// Checks that the arrival time is unchanged.
pub(super) fn check_unchanged(id: &ChatId, before: Millis, now: &Chat) -> Result<(), String> {
    if before != now.arrived {
        return Err(format!("4: chat '{id}' lost its arrival time"));
    }
    Ok(())
}
