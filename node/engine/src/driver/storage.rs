//! Admits the data of visitors: within the budget of its source, and while the disk has room.

use std::sync::Arc;
use std::time::Duration;

use meridian_core::command::{Command, StoredText};
use meridian_core::ids::{Actor, ChatId, OrEmpty};
use meridian_telemetry::metrics;
use meridian_time::UtcTime;
use parking_lot::Mutex;
use rustix::fs::StatVfs;
use tokio::time::{Instant, sleep};

use super::{Driver, WriteError, WriteOrigin};
use crate::convert::command::{self, RequestKey};
use crate::storage_budget::{
    BudgetScope, SETTLE_INTERVAL, StorageCharge, StorageClaim, StorageKind, StorageRefusal,
    is_answered,
};

/// The default reserve of a disk, as a percentage of its size.
const RESERVE_PERCENT: u64 = 5;
/// Maximum of the default reserve.
const RESERVE_BYTES_MAX: u64 = 2 << 30;
/// Approximate size of a chat's record, which a new chat costs besides its text.
const CHAT_OVERHEAD_BYTES: usize = 1_000;
/// Approximate size of an entry without its text.
const ENTRY_OVERHEAD_BYTES: usize = 100;
/// Time for which a reading of the disk's space is reused.
const DISK_READING_KEPT: Duration = Duration::from_millis(100);

/// The size of a disk and its free part, in bytes. Some network file systems report a size of 0.
#[derive(Clone, Copy, Default)]
pub struct DiskSpace {
    size: u64,
    free: u64,
}

impl From<StatVfs> for DiskSpace {
    fn from(disk: StatVfs) -> Self {
        Self {
            size: disk.f_blocks.saturating_mul(disk.f_frsize),
            free: disk.f_bavail.saturating_mul(disk.f_frsize),
        }
    }
}

/// The last reading of a disk's space, and its time. It saves each write a system call.
#[derive(Default)]
pub(super) struct DiskReading(Mutex<Option<(DiskSpace, Instant)>>);

impl DiskReading {
    fn reuse_or_read(&self, read: impl FnOnce() -> DiskSpace) -> DiskSpace {
        let now = Instant::now();
        if let Some((disk, read_at)) = *self.0.lock()
            && now < read_at + DISK_READING_KEPT
        {
            return disk;
        }

        let disk = read();
        *self.0.lock() = Some((disk, now));
        disk
    }
}

impl Driver {
    /// Replaces the default reserve of disks. Only the first call counts.
    pub fn set_disk_reserve(&self, bytes: u64) {
        self.disk_reserve.get_or_init(|| bytes);
    }

    /// Charges a visitor's data to its source.
    ///
    /// # Errors
    /// [`WriteError::Storage`] if the budget is used, or this node's disk is nearly full.
    pub fn admit_storage(
        &self,
        budget_scope: BudgetScope,
        claim: StorageClaim<'_>,
    ) -> Result<StorageCharge, WriteError> {
        self.check_disk(self.read_disk_space()?, claim)?;
        if budget_scope == BudgetScope::Exempt {
            return Ok(StorageCharge::default());
        }

        let nodes = self.count_members();
        let charged = self
            .storage
            .charge(&self.state(), nodes, budget_scope, claim);
        charged.map_err(|refusal| {
            metrics::observe_rejection("call", "storage_budget");
            WriteError::Storage(refusal)
        })
    }

    /// Checks that a visitor's data leaves a disk its reserve. Answered chats may use half of it.
    ///
    /// # Errors
    /// [`WriteError::Storage`].
    pub fn check_disk(&self, disk: DiskSpace, claim: StorageClaim<'_>) -> Result<(), WriteError> {
        let free = disk.free.saturating_sub(claim.bytes);
        let reserve = self.find_reserve(disk.size);
        if disk.size == 0 || free >= reserve || free >= reserve / 2 && self.has_answer(claim.chat) {
            return Ok(());
        }

        metrics::observe_rejection("call", "disk_low");
        if self.log_throttle.should_log("disk_low".to_owned()) {
            tracing::error!(
                free,
                reserve,
                "a disk is nearly full; rejecting visitors' writes"
            );
        }
        Err(WriteError::Storage(StorageRefusal::DiskLow))
    }

    /// Returns true if this node's disk has `bytes` free besides its reserve, or does not tell.
    pub fn has_disk_room(&self, bytes: u64) -> bool {
        let disk = self.read_disk_space().unwrap_or_default();
        disk.size == 0 || disk.free.saturating_sub(bytes) >= self.find_reserve(disk.size)
    }

    fn read_disk_space(&self) -> Result<DiskSpace, WriteError> {
        let group = self.group()?;
        let read = || group.disk_stats().map(DiskSpace::from).unwrap_or_default();
        Ok(self.disk_reading.reuse_or_read(read))
    }

    fn find_reserve(&self, disk_size: u64) -> u64 {
        let default = (disk_size / 100 * RESERVE_PERCENT).min(RESERVE_BYTES_MAX);
        self.disk_reserve.get().copied().unwrap_or(default)
    }

    /// Settles the storage budgets periodically. Runs until aborted.
    pub async fn run_storage_settlements(self: Arc<Self>) {
        loop {
            sleep(SETTLE_INTERVAL).await;
            let nodes = self.count_members();
            self.storage.settle_accounts(&self.state(), nodes);
        }
    }

    /// Charges a visitor's command that stores text. Other commands and retries are free.
    pub(super) fn admit_text(
        &self,
        request: &RequestKey,
        actor: &Actor,
        origin: &WriteOrigin,
        command: &Command,
    ) -> Result<StorageCharge, WriteError> {
        let open;
        let (chat, contact, overhead) = match command.find_stored_text() {
            Some(StoredText::Received(new)) => {
                open = self
                    .state()
                    .find_channel_chat(new.visitor.as_ref())
                    .map(|c| c.id.clone());
                match &open {
                    Some(chat) => (chat, "", ENTRY_OVERHEAD_BYTES),
                    None => (&new.chat, new.visitor.or_empty(), CHAT_OVERHEAD_BYTES),
                }
            }
            Some(StoredText::Messages(batch)) => {
                (&batch.chat, "", batch.messages.len() * ENTRY_OVERHEAD_BYTES)
            }
            _ if !origin.visitor => return Ok(StorageCharge::default()),
            Some(StoredText::NewChat(new)) => {
                (&new.chat, new.visitor.or_empty(), CHAT_OVERHEAD_BYTES)
            }
            Some(StoredText::Change(chat)) => (chat, "", 0),
            None => return Ok(StorageCharge::default()),
        };
        if self.is_retry(request, actor) {
            return Ok(StorageCharge::default());
        }

        let claim = StorageClaim {
            chat,
            contact,
            kind: StorageKind::Text,
            bytes: (command::encode(UtcTime::EPOCH, request, actor, "", command).len() + overhead)
                as u64,
        };
        self.admit_storage(origin.budget_scope, claim)
    }

    /// Returns true if this replica has applied the same request.
    pub fn is_retry(&self, request: &RequestKey, actor: &Actor) -> bool {
        let state = self.state();
        let earlier = state.requests().find(actor, &request.id);
        earlier.is_some_and(|earlier| earlier.digest == request.digest)
    }

    fn has_answer(&self, id: &ChatId) -> bool {
        let state = self.state();
        let chat = state.chats().get(id);
        chat.is_some_and(|chat| is_answered(&state, chat))
    }

    fn count_members(&self) -> usize {
        self.group()
            .map_or(1, |group| group.watch_status().borrow().members.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_reading_of_the_disk_is_reused_only_briefly() {
        let reading = DiskReading::default();
        let read = |free| reading.reuse_or_read(|| DiskSpace { size: 9, free }).free;
        assert_eq!(read(5), 5);

        tokio::time::advance(DISK_READING_KEPT / 2).await;
        assert_eq!(read(0), 5);

        tokio::time::advance(DISK_READING_KEPT / 2).await;
        assert_eq!(read(0), 0);
    }
}
