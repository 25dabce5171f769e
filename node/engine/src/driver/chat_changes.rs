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
    /// Rejects a new change beyond the limit before its text is masked, and counts nothing.
    ///
    /// A known request id passes, because only the masked text shows whether it is a retry.
    pub(super) fn check_change(
        &self,
        request: &RequestKey,
        actor: &Actor,
        origin: &WriteOrigin,
        command: &Command,
    ) -> Result<(), WriteError> {
        let Some(chat) = command.find_limited_chat() else {
            return Ok(());
        };
        let is_known = self.state().requests().find(actor, &request.id).is_some();
        if origin.budget_scope == BudgetScope::Exempt || is_known {
            return Ok(());
        }

        let key = (chat.clone(), command.name());
        self.chat_changes.check_token(&key).map_err(reject_change)
    }

    /// Counts a visitor's change to a chat. Retries are free.
    pub(super) fn admit_change(
        &self,
        request: &RequestKey,
        actor: &Actor,
        origin: &WriteOrigin,
        command: &Command,
    ) -> Result<(), WriteError> {
        let Some(chat) = command.find_limited_chat() else {
            return Ok(());
        };
        if origin.budget_scope == BudgetScope::Exempt || self.is_retry(request, actor) {
            return Ok(());
        }

        let taken = self.chat_changes.take_token((chat.clone(), command.name()));
        taken.map_err(reject_change)
    }
}

fn reject_change(delay: Duration) -> WriteError {
    metrics::observe_rejection("call", "rate_limit");
    WriteError::ChangedTooOften(delay)
}
