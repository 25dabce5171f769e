//! Admits the data of visitors: within the budget of its source, and while the disk has room.
//!
//! A filling disk closes to one kind of data after another, and first to the kinds that cost a
//! stranger least. A flood of files thus stops before email does, and email before web chat.
//!
//! Text takes its space late: a flush and a snapshot each copy it, all at once. A flood must
//! therefore stop while the disk still has the working room for both, or the node would exit.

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
    BudgetScope, SETTLE_INTERVAL, StorageCapacity, StorageCharge, StorageClaim, StorageKind,
    StorageRefusal, is_answered,
};

/// The default reserve of a disk, as a percentage of its size.
const RESERVE_PERCENT: u64 = 5;
/// Maximum of the default reserve.
const RESERVE_BYTES_MAX: u64 = 2 << 30;
/// The space that a flush of the database needs for its tables and its new write-ahead log.
const FLUSH_BYTES: u64 = 128 << 20;
/// Maximum part of a small disk that is kept for a flush, as a divisor.
const FLUSH_DISK_DIVISOR: u64 = 5;
/// Approximate size of a chat's record, which a new chat costs besides its text.
const CHAT_OVERHEAD_BYTES: usize = 1_000;
/// Approximate size of an entry without its text.
const ENTRY_OVERHEAD_BYTES: usize = 100;
/// Time for which a reading of the disk's space is reused.
const DISK_READING_KEPT: Duration = Duration::from_millis(100);

/// The size of a disk and its free part, in bytes. Some network file systems report a size of 0.
#[derive(Clone, Copy, Default)]
pub struct DiskSpace {
    /// The disk's size.
    pub size: u64,
    /// Its free part.
    pub free: u64,
    /// The space that the database's next flush and snapshot need; 0 on other disks.
    working_room: u64,
}

impl From<StatVfs> for DiskSpace {
    fn from(disk: StatVfs) -> Self {
        Self {
            size: disk.f_blocks.saturating_mul(disk.f_frsize),
            free: disk.f_bavail.saturating_mul(disk.f_frsize),
            working_room: 0,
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

    /// Charges a visitor's file to its budgets. `store` is the attachment store's disk, and
    /// `in_flight_bytes` the size of all visitors' files in flight, including this one.
    ///
    /// # Errors
    /// [`WriteError::Storage`] if a budget is used, or a disk is nearly full.
    pub fn admit_file(
        &self,
        budget_scope: BudgetScope,
        claim: StorageClaim<'_>,
        store: DiskSpace,
        in_flight_bytes: u64,
    ) -> Result<StorageCharge, WriteError> {
        // A file is spooled and then stored, and one disk may hold both copies.
        let peak = StorageClaim {
            bytes: 2 * in_flight_bytes,
            ..claim
        };
        self.check_disk(store, budget_scope, peak)?;
        self.check_disk(self.read_disk_space()?, budget_scope, peak)?;

        self.charge_budget(budget_scope, claim, store)
    }

    fn charge_budget(
        &self,
        budget_scope: BudgetScope,
        claim: StorageClaim<'_>,
        store: DiskSpace,
    ) -> Result<StorageCharge, WriteError> {
        if budget_scope == BudgetScope::Exempt {
            return Ok(StorageCharge::default());
        }

        let capacity = StorageCapacity {
            nodes: self.count_members(),
            store_bytes: store.size,
        };
        let charged = self
            .storage
            .charge(&self.state(), capacity, budget_scope, claim);
        charged.map_err(|refusal| {
            metrics::observe_rejection("call", "storage_budget");
            WriteError::Storage(refusal)
        })
    }

    /// Checks that a visitor's data leaves a disk the free space that its kind requires.
    fn check_disk(
        &self,
        disk: DiskSpace,
        budget_scope: BudgetScope,
        claim: StorageClaim<'_>,
    ) -> Result<(), WriteError> {
        let free = disk.free.saturating_sub(claim.bytes);
        let reserve = self.find_reserve(disk.size);
        let leaves = |is_answered| {
            free >= choose_floor(budget_scope, claim, is_answered).to_bytes(reserve, disk)
        };
        if disk.size == 0 || leaves(false) || leaves(self.has_answer(claim.chat)) {
            return Ok(());
        }

        metrics::observe_rejection("call", "disk_low");
        if self.log_throttle.should_log("disk_low".to_owned()) {
            tracing::error!(
                free,
                reserve,
                kind = ?claim.kind,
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

    /// Returns the free space above which a disk takes every kind of visitors' writes.
    pub fn find_highest_floor(&self, disk: DiskSpace) -> u64 {
        let highest = DiskFloor {
            reserve_percent: 200,
            working_rooms: 2,
        };
        highest.to_bytes(self.find_reserve(disk.size), disk)
    }

    /// Returns the space on the data directory's disk.
    ///
    /// # Errors
    /// Fails before Raft has started.
    pub fn read_disk_space(&self) -> Result<DiskSpace, WriteError> {
        let group = self.group()?;
        let read = || group.disk_stats().map(DiskSpace::from).unwrap_or_default();
        let disk = self.disk_reading.reuse_or_read(read);

        let flush_bytes = FLUSH_BYTES.min(disk.size / FLUSH_DISK_DIVISOR);
        Ok(DiskSpace {
            working_room: flush_bytes + group.estimate_snapshot_bytes(),
            ..disk
        })
    }

    fn find_reserve(&self, disk_size: u64) -> u64 {
        let default = (disk_size / 100 * RESERVE_PERCENT).min(RESERVE_BYTES_MAX);
        self.disk_reserve.get().copied().unwrap_or(default)
    }

    /// Settles the storage budgets periodically. Runs until aborted.
    pub async fn run_storage_settlements(self: Arc<Self>) {
        loop {
            sleep(SETTLE_INTERVAL).await;
            self.storage.settle_accounts(&self.state());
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
        self.check_disk(self.read_disk_space()?, origin.budget_scope, claim)?;
        self.charge_budget(origin.budget_scope, claim, DiskSpace::default())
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

/// The space that a claim must leave free on a disk.
struct DiskFloor {
    reserve_percent: u64,
    working_rooms: u64,
}

impl DiskFloor {
    fn to_bytes(&self, reserve: u64, disk: DiskSpace) -> u64 {
        let reserved = (reserve / 100).saturating_mul(self.reserve_percent);
        reserved.saturating_add(self.working_rooms * disk.working_room)
    }
}

fn choose_floor(scope: BudgetScope, claim: StorageClaim<'_>, is_answered: bool) -> DiskFloor {
    let is_long = claim.bytes > claim.kind.small_chat_bytes();
    let (reserve_percent, working_rooms) = match (claim.kind, scope) {
        (StorageKind::Text, _) if is_answered => (50, 0),
        (StorageKind::Text, BudgetScope::Exempt | BudgetScope::Address(_)) => (100, 0),
        (StorageKind::Text, BudgetScope::Contact) if !is_long => (125, 1),
        // Short emails must still fit after a snapshot of the long ones has used one room.
        (StorageKind::Text, BudgetScope::Contact) => (175, 2),
        (StorageKind::Files, _) if is_answered => (175, 1),
        (StorageKind::Files, _) => (200, 1),
    };
    DiskFloor {
        reserve_percent,
        working_rooms,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESERVE: u64 = 25_000_000;
    const WORKING_ROOM: u64 = 160_000_000;

    fn floor(scope: BudgetScope, kind: StorageKind, bytes: u64, is_answered: bool) -> u64 {
        let claim = StorageClaim {
            chat: &"c".into(),
            contact: "",
            kind,
            bytes,
        };
        let disk = DiskSpace {
            working_room: WORKING_ROOM,
            ..DiskSpace::default()
        };
        choose_floor(scope, claim, is_answered).to_bytes(RESERVE, disk)
    }

    #[test]
    fn files_stop_before_email_and_email_before_web_chat() {
        let browser = BudgetScope::Address(None);
        let mail = BudgetScope::Contact;

        let floors = [
            floor(mail, StorageKind::Text, 300_000, true),
            floor(browser, StorageKind::Text, 16_000, false),
            floor(mail, StorageKind::Text, 2_000, false),
            floor(mail, StorageKind::Files, 19_000_000, true),
            floor(browser, StorageKind::Files, 4_096, false),
        ];
        assert!(floors.is_sorted_by(|a, b| a < b), "{floors:?}");
    }

    #[test]
    fn a_snapshot_of_a_flood_of_email_closes_nothing_more() {
        let web_chat = floor(BudgetScope::Address(None), StorageKind::Text, 2_000, false);
        let short_mail = floor(BudgetScope::Contact, StorageKind::Text, 2_000, false);
        let long_mail = floor(BudgetScope::Contact, StorageKind::Text, 300_000, false);

        assert!(long_mail > short_mail + WORKING_ROOM);
        assert!(short_mail > web_chat + WORKING_ROOM);
    }

    #[tokio::test(start_paused = true)]
    async fn a_reading_of_the_disk_is_reused_only_briefly() {
        let reading = DiskReading::default();
        let disk = |free| DiskSpace {
            free,
            ..DiskSpace::default()
        };
        let read = |free| reading.reuse_or_read(|| disk(free)).free;
        assert_eq!(read(5), 5);

        tokio::time::advance(DISK_READING_KEPT / 2).await;
        assert_eq!(read(0), 5);

        tokio::time::advance(DISK_READING_KEPT / 2).await;
        assert_eq!(read(0), 0);
    }
}
