//! Gives the driver's parts access to this node's state and Raft group.

use std::sync::OnceLock;
use std::time::Duration;

use meridian_raft::RaftGroup;
use meridian_routing::state::State;
use meridian_runtime::blocking::block_in_place;
use parking_lot::RwLockReadGuard;
use tokio::time::timeout;

use super::{WRITE_TIMEOUT, WriteError};
use crate::engine::replica::SharedState;

/// Time to wait for the state lock before moving other tasks off the thread.
const STATE_LOCK_WAIT: Duration = Duration::from_millis(1);

pub(super) struct LocalReplica {
    pub(super) state: SharedState,
    /// Empty until the group has started.
    pub(super) group: OnceLock<RaftGroup>,
}

impl LocalReplica {
    pub(super) fn require_group(&self) -> Result<&RaftGroup, WriteError> {
        self.group.get().ok_or(WriteError::Starting)
    }

    pub(super) fn lock_state(&self) -> RwLockReadGuard<'_, State> {
        // If a slow command holds the lock, move the other tasks off this thread.
        let soon = self.state.try_read_for(STATE_LOCK_WAIT);
        soon.unwrap_or_else(|| block_in_place(|| self.state.read()))
    }

    /// Waits until this replica has applied `index` and written its history records.
    ///
    /// # Errors
    /// [`WriteError::Lagging`] or [`WriteError::Stopping`].
    pub(super) async fn wait_applied(&self, index: u64) -> Result<(), WriteError> {
        let group = self.require_group()?;
        timeout(WRITE_TIMEOUT, group.wait_applied(index))
            .await
            .map_err(|_| WriteError::Lagging)?
            .map_err(|_| WriteError::Stopping)
    }

    /// Waits until the history has caught up with the state, which is briefly ahead.
    pub(super) async fn wait_history(&self) -> Result<(), WriteError> {
        let index = self.lock_state().meta().index;
        self.wait_applied(index).await
    }
}
