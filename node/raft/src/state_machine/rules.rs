//! Keeps a build away from a state that other rules own, and leaves its own state complete.

use std::io;

use meridian_runtime::blocking::spawn_blocking;
use meridian_storage::StorageError;
use tokio::sync::watch;

use super::{StateMachineStore, StateReader, StoreInner};
use crate::error::StartError;
use crate::log_store::LogStore;
use crate::rules::{RulesError, RulesGate};
use crate::types::{NodeId, RulesId};

impl StateMachineStore {
    /// Checks that this build may start as node `id`. Any build may start on a closed log. The only
    /// voter may also take over a log that is open under other rules, if all of it is applied.
    ///
    /// # Errors
    /// [`StartError::Rules`], or [`StartError::Storage`] if an entry is damaged.
    pub(crate) fn check_rules(&self, id: NodeId, log: &LogStore) -> Result<(), StartError> {
        let own = self.shared.rules;
        let live = self.shared.live.lock();
        if live.gate.next.is_some() {
            return Ok(());
        }

        let is_alone = live.membership.membership().voter_ids().eq([id]);
        if let Some(needed) = live.gate.find_foreign_rules(own).filter(|_| !is_alone) {
            return Err(RulesError::NoBarrier { needed, own }.into());
        }

        // A barrier among the unapplied entries is fine: this build applies up to it.
        let mut has_own_commands = live.gate.rules == Some(own);
        let from = live.last_applied.map_or(0, |id| id.index + 1);
        let foreign = log.visit_commands(from..=u64::MAX, live.gate, own, &mut |_, _| {
            has_own_commands = true;
        })?;
        match foreign.filter(|_| !has_own_commands) {
            None => Ok(()),
            Some(needed) if is_alone => Err(RulesError::Unapplied { needed, own }.into()),
            Some(needed) => Err(RulesError::NoBarrier { needed, own }.into()),
        }
    }
}

impl StateReader {
    /// Returns the rules of this build.
    pub(crate) fn rules(&self) -> RulesId {
        self.0.rules
    }

    /// Returns the gate at the applied index.
    pub(crate) fn gate(&self) -> RulesGate {
        *self.0.gate.borrow()
    }

    /// Subscribes to the gate at the applied index.
    pub(crate) fn watch_gate(&self) -> watch::Receiver<RulesGate> {
        self.0.gate.subscribe()
    }

    /// Makes all applied changes durable.
    ///
    /// # Errors
    /// [`StorageError`].
    pub(crate) async fn flush_state(&self) -> Result<(), StorageError> {
        let shared = self.0.clone();
        let flushed = spawn_blocking(move || shared.flush_state(&mut shared.live.lock()));
        let flushed = flushed.await.map_err(|panic| StorageError::WriteFailed {
            what: panic.to_string(),
        });
        flushed??;
        self.0.db.wait_synced().await
    }
}

impl StoreInner {
    /// Stops all further applies, because the log continues under the rules `needed`.
    pub(super) fn stop_for_rules(&self, needed: RulesId) -> io::Error {
        let own = self.rules;
        let error = RulesError::Switched { needed, own };
        // Keep the first failure.
        let _ = self.failure.set(error.to_string());
        io::Error::other(error)
    }
}
