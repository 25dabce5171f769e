//! The replicated cut-offs for packing and deleting old data. No node deletes by its own clock.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::ops::Range;

use meridian_time::{Millis, UtcTime};

use crate::ids::QueueId;
use crate::model::Workspace;

/// The log and the replay data keep nothing older than this.
pub const LOG_DAYS: i64 = 7;
/// Backups expire after this many days.
pub const BACKUP_DAYS: i64 = 30;
/// One run moves the cut-offs of queues by at most this many days of time. A time that is far
/// ahead thus cannot delete all chats.
pub const EXPIRY_STEP_DAYS: i64 = 7;
/// Events are kept for this many days, unless the workspace sets another number.
pub const EVENT_DAYS: i64 = 400;
/// Maximum chats per erasure command. Its audit record names them all.
pub const ERASED_CHATS_MAX: usize = 100;

/// Returns the UTC days since 1970.
pub fn day_of(at: UtcTime) -> i64 {
    at.period(Millis::DAY)
}

/// The cut-offs of the newest archive run. Each node carries them out in the background.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchivePlan {
    /// Log index of the run's command; 0 = no run yet.
    pub index: u64,
    /// Chats closed before this time are packed. Before the first run, the first chat's arrival.
    pub pack_before: UtcTime,
    /// The day from which retention counts back; see [`EXPIRY_STEP_DAYS`].
    pub expiry_day: i64,
    /// Queues that have or had a retention, including removed ones.
    pub queues: BTreeMap<QueueId, QueueRetention>,
    /// For each day that the log keeps, the index of its first run. Empty before the first chat.
    pub log_days: BTreeMap<i64, u64>,
    /// Number of chats ever erased.
    pub erased_chats: u64,
    /// Events through this number are packed.
    pub last_event: u64,
    /// Audit records through this number are packed. They never expire.
    pub last_audit_record: u64,
    /// Events that were packed on an earlier day are deleted.
    pub first_event_day: i64,
}

/// The retention of one queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueRetention {
    /// The queue's last setting; `None` = no further chats expire.
    pub days: Option<NonZeroU32>,
    /// Chats closed on an earlier day are deleted.
    pub first_day: i64,
}

impl Workspace {
    /// Returns the number of days for which events are kept.
    pub(crate) fn event_days(&self) -> i64 {
        match self.event_retention_days {
            None => EVENT_DAYS,
            Some(days) => days.get().into(),
        }
    }
}

impl QueueRetention {
    /// Returns the first day whose chats are still kept on `day`.
    pub(crate) fn first_day_on(self, day: i64) -> i64 {
        match self.days {
            None => self.first_day,
            Some(days) => self.first_day.max(day - i64::from(days.get())),
        }
    }
}

impl ArchivePlan {
    /// True if the chats of `queue` that closed on `day` are past their retention.
    pub fn is_expired(&self, queue: &QueueId, day: i64) -> bool {
        self.queues
            .get(queue)
            .is_some_and(|retention| day < retention.first_day)
    }

    /// Returns the days whose chats the next run deletes only if the queue's retention becomes
    /// `days`.
    pub fn days_lost_by(
        &self,
        queue: &QueueId,
        days: Option<NonZeroU32>,
        now: UtcTime,
    ) -> Range<i64> {
        let current = self.queues.get(queue).copied().unwrap_or_default();
        let tomorrow = day_of(now) + 1;

        current.first_day_on(tomorrow)..QueueRetention { days, ..current }.first_day_on(tomorrow)
    }

    /// Returns the last log index that is too old to keep; 0 = none.
    pub fn log_expired_through(&self) -> u64 {
        self.log_days.values().next().copied().unwrap_or(0)
    }
}
