//! A rejected command changes nothing.

use crate::state::{EntityKey, State};

/// Checks that a rejected command changed only the time, log position and request cache. No
/// deadline may fire between the two states.
///
/// # Errors
/// Names the first entity that differs.
pub fn check_unchanged_by_rejection(before: &State, after: &State) -> Result<(), String> {
    for key in before.keys().into_iter().chain(after.keys()) {
        if !matches!(key, EntityKey::Meta | EntityKey::Request(_))
            && before.entity(&key) != after.entity(&key)
        {
            return Err(format!("a rejected command changed {key:?}"));
        }
    }
    if before.meta.totals == after.meta.totals {
        Ok(())
    } else {
        Err("a rejected command was counted".to_owned())
    }
}
