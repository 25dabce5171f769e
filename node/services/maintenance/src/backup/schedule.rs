//! Writes and thins backups on a schedule.
//!
//! Nodes coordinate through the store alone. The writer of the newest backup writes the next one,
//! and the others step in one after another if it does not. Nodes that do not share their store
//! thus each fill and thin their own.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use meridian_blob_store::{
    BackupId, BackupJob, BackupKind, BackupStore, BackupStoreError, JournalKind, stream_file,
};
use meridian_core::model::retention::BACKUP_DAYS;
use meridian_environment::settings::NodeSettings;
use meridian_integrations::store_claim::StoreClaim;
use meridian_raft::StoreRole;
use meridian_time::{Backoff, Millis, UtcTime};
use parking_lot::Mutex;
use tokio::fs::File;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::own_disk;
use super::source::BackupSource;

const TICK: Duration = Duration::from_millis(500);
/// Longest time between two looks at the store, and before a retry.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Longest time that a node leaves to the one before it.
const TURN: Duration = Duration::from_secs(10);

/// The scheduled backups, as one node sees them.
#[derive(Clone, Debug, Default)]
pub struct ScheduleStatus {
    /// The configured time between backups.
    pub interval: Duration,
    /// Age of the newest complete backup, if one is known.
    pub newest_age: Option<Duration>,
    /// Age of the newest complete backup, or else the time since this node started.
    pub unprotected: Duration,
    /// True if the newest backup lacks attachments that no store has. It still counts for the ages.
    pub is_lossy: bool,
    /// The current failures of this node.
    pub failures: Vec<String>,
    /// True if the store is on the disk of this node's data.
    pub shares_disk: bool,
}

#[derive(Default)]
struct ScheduleProgress {
    /// Cluster time of the newest complete backup.
    newest_ms: Option<UtcTime>,
    is_lossy: bool,
    shares_disk: bool,
    /// The failure of the last attempt. A newer backup of any node ends it.
    backup_failure: Option<String>,
    store_failure: Option<String>,
    journal_failure: Option<String>,
}

/// The part of this node's journal that the store has, as far as needed to notice a change.
#[derive(Clone, Default, PartialEq)]
struct JournalVersion {
    /// The log index of the newest entry.
    last_entry: u64,
    removed_nodes: Vec<u64>,
    erased_chats: u64,
}

/// The last backup that this node tried to write.
struct LastAttempt {
    began: Instant,
    /// The backup's nonce, if all went well.
    nonce: Option<String>,
    /// True if the backup was stored, even if something failed afterwards.
    is_stored: bool,
}

/// The schedule of backups to `--backup-to`.
pub struct BackupSchedule {
    source: Arc<BackupSource>,
    store: BackupStore,
    claim: StoreClaim,
    interval: Duration,
    started: Instant,
    progress: Mutex<ScheduleProgress>,
}

impl BackupSchedule {
    /// Opens the configured store, if any. It does no I/O, so a broken store cannot stop routing.
    ///
    /// # Errors
    /// The location or the S3 variables are invalid.
    pub fn open(
        source: &Arc<BackupSource>,
        settings: &NodeSettings,
    ) -> Result<Option<Arc<Self>>, BackupStoreError> {
        let Some(location) = &settings.backup.backup_to else {
            return Ok(None);
        };

        Ok(Some(Arc::new(Self {
            source: source.clone(),
            store: BackupStore::new(location)?
                .with_guard()
                .with_scratch(source.scratch.clone()),
            claim: StoreClaim::new(source.driver.clone(), StoreRole::Backups, location),
            interval: Duration::from_secs(settings.backup.backup_interval_seconds),
            started: Instant::now(),
            progress: Mutex::default(),
        })))
    }

    /// Returns the time between backups.
    pub fn interval(&self) -> Duration {
        self.interval
    }

    /// Returns what this node last saw in the store, without any I/O.
    pub fn report_status(&self) -> ScheduleStatus {
        let now_ms = self.source.driver.now();
        let progress = self.progress.lock();
        let newest_age = progress.newest_ms.map(|at_ms| span_between(at_ms, now_ms));
        let failures = [
            &progress.store_failure,
            &progress.backup_failure,
            &progress.journal_failure,
        ];

        ScheduleStatus {
            interval: self.interval,
            newest_age,
            unprotected: newest_age.unwrap_or_else(|| self.started.elapsed()),
            is_lossy: progress.is_lossy,
            failures: failures.into_iter().flatten().cloned().collect(),
            shares_disk: progress.shares_disk,
        }
    }

    /// Writes backups, and keeps the journal beside them current. Runs until aborted.
    pub async fn run_backups(self: Arc<Self>) {
        let stop = CancellationToken::new();
        let _stop_on_abort = stop.clone().drop_guard();

        // Encryption and a directory's I/O block, so they get a thread of their own.
        let runtime = Handle::current();
        let work = tokio::task::spawn_blocking(move || {
            runtime.block_on(async {
                let journal = stop.run_until_cancelled(self.follow_journal());
                tokio::join!(journal, self.follow_schedule(&stop));
            });
        });
        work.await.expect("the backup schedule has panicked");
    }

    /// Waits for the first audit record too, because the lineage depends on it, and for the store.
    async fn wait_ready(&self) {
        let driver = &self.source.driver;
        while !driver.lifecycle().is_ready() || driver.state().meta().audit.records == 0 {
            sleep(TICK).await;
        }
        while let Err(error) = self.claim.settle(self.store.blobs()).await {
            self.progress.lock().store_failure = Some(log_failure(error));
            sleep(self.interval.min(CHECK_INTERVAL)).await;
        }
    }

    /// Tells the store at once of all that is taken away, so that no restore gives it back.
    async fn follow_journal(&self) {
        self.wait_ready().await;

        let mut stored = JournalVersion::default();
        let mut failures = 0;
        loop {
            let updated = self.update_journal(&mut stored).await;
            failures = if updated.is_ok() { 0 } else { failures + 1 };
            self.progress.lock().journal_failure = updated.err().map(log_failure);

            sleep(Backoff::new(TICK, CHECK_INTERVAL).delay(failures)).await;
        }
    }

    async fn update_journal(&self, stored: &mut JournalVersion) -> anyhow::Result<()> {
        let driver = &self.source.driver;
        let applied = *driver.group()?.watch_applied().borrow();
        let new = driver.history().read_journal(stored.last_entry).await?;
        // A file covers only the entries that Raft reports as applied.
        let covered = new.iter().rfind(|entry| entry.index <= applied);
        let current = JournalVersion {
            last_entry: covered.map_or(stored.last_entry, |entry| entry.index),
            removed_nodes: driver.group()?.state_reader().list_removed(),
            erased_chats: self.source.count_erased_chats(),
        };
        if current == *stored {
            return Ok(());
        }

        self.store.prepare().await?;
        let kind = JournalKind::Recent;
        self.source.write_journal(&self.store, kind).await?;
        if current.erased_chats != stored.erased_chats {
            self.write_erased_chats().await?;
        }
        *stored = current;
        Ok(())
    }

    async fn write_erased_chats(&self) -> anyhow::Result<()> {
        let erased = self.source.list_erased_chats().await?;
        if !erased.is_empty() {
            self.store.add_erased_chats(&erased).await?;
        }
        Ok(())
    }

    async fn follow_schedule(&self, stop: &CancellationToken) {
        stop.run_until_cancelled(self.wait_ready()).await;

        let ready = Instant::now();
        let mut last = None;
        while !stop.is_cancelled() {
            let planned = self.plan_wait(ready, last.as_ref());
            let Some(planned) = stop.run_until_cancelled(planned).await else {
                return;
            };
            let wait = *planned.as_ref().unwrap_or(&self.interval);
            let mut has_failed = planned.is_err();
            self.progress.lock().store_failure = planned.err().map(log_failure);

            if wait.is_zero() {
                let attempt = self.attempt_backup(stop).await;
                has_failed |= attempt.nonce.is_none();
                last = Some(attempt);
            } else {
                stop.run_until_cancelled(sleep(wait.min(CHECK_INTERVAL)))
                    .await;
            }
            if has_failed {
                stop.run_until_cancelled(self.thin_after_failure()).await;
            }
        }
    }

    /// Thins the backups, so that erased data leaves them on time while new ones fail.
    async fn thin_after_failure(&self) {
        let cluster = &self.source.cluster;
        let nonce = self.source.driver.new_id();
        let now_ms = self.source.driver.now();
        let keep_ms = Millis::from_days(BACKUP_DAYS);

        let thinned =
            self.store
                .thin_after_failure(cluster, &nonce, now_ms.as_millis(), keep_ms.as_millis());
        if let Err(error) = thinned.await {
            // `doctor` already reports the failure before this one.
            tracing::warn!(%error, "old backups were not thinned");
        }
    }

    /// Looks at the store, and returns the time until this node should write a backup.
    async fn plan_wait(
        &self,
        ready: Instant,
        last: Option<&LastAttempt>,
    ) -> anyhow::Result<Duration> {
        self.store.prepare().await?;
        let lineage = self.source.read_lineage().await?;
        self.note_newest_backup(&lineage).await?;

        let mut attempts = self.store.list_attempts().await?;
        let now_ms = self.source.driver.now();
        // A name from the future was given before the cluster's time was set back.
        let latest_ms = now_ms + Millis::from_std(CHECK_INTERVAL);
        attempts.retain(|id| id.lineage == lineage && id.at_ms <= latest_ms.as_millis());
        let newest = attempts.iter().max_by_key(|id| (id.at_ms, id.log_index));

        let delay = TURN.min(self.interval / 2) * self.count_turns(newest, last)?;
        let wait = match newest {
            Some(id) => (self.interval + delay)
                .saturating_sub(span_between(UtcTime::from_millis(id.at_ms), now_ms)),
            None => delay.saturating_sub(ready.elapsed()),
        };
        let own_pause = last.map(|last| {
            let pause = if last.is_stored {
                self.interval
            } else {
                self.interval.min(CHECK_INTERVAL)
            };
            pause.saturating_sub(last.began.elapsed())
        });
        Ok(wait.max(own_pause.unwrap_or_default()))
    }

    /// Returns the number of nodes that may write a due backup before this one.
    fn count_turns(
        &self,
        newest: Option<&BackupId>,
        last: Option<&LastAttempt>,
    ) -> anyhow::Result<u32> {
        let status = self.source.driver.group()?.status();
        let lower_ids = status.members.keys().filter(|id| **id < status.node_id);
        let rank = lower_ids.count() as u32;

        Ok(match (newest, last.map(|last| last.nonce.as_ref())) {
            (None, _) => rank,
            (Some(id), Some(Some(nonce))) if id.nonce == *nonce => 0,
            // The node may be the cause of its own failure, so it goes last.
            (Some(_), Some(None)) => 1 + rank + status.members.len() as u32,
            (Some(_), _) => 1 + rank,
        })
    }

    async fn note_newest_backup(&self, lineage: &str) -> anyhow::Result<()> {
        let backups = self.store.list().await?;
        let now_ms = self.source.driver.now();
        let complete = backups.iter().filter(|b| b.kind != BackupKind::Partial);
        let times = complete.filter_map(|backup| {
            let id = backup.id.as_ref().filter(|id| id.lineage == lineage)?;
            let is_plausible = id.at_ms <= now_ms.as_millis();
            Some(if is_plausible {
                id.at_ms
            } else {
                backup.taken_ms()
            })
        });
        let newest_ms = times.max().map(UtcTime::from_millis);
        let shares_disk = own_disk::shares_disk(&self.store, &self.source);

        let mut progress = self.progress.lock();
        progress.shares_disk = shares_disk;
        if newest_ms > progress.newest_ms {
            progress.backup_failure = None;
        }
        progress.newest_ms = newest_ms;
        progress.is_lossy = backups.last().is_some_and(|b| b.kind == BackupKind::Lossy);
        Ok(())
    }

    async fn attempt_backup(&self, stop: &CancellationToken) -> LastAttempt {
        let began = Instant::now();
        let written = self.write_backup(stop).await;
        let is_stored = written.is_ok();

        let finished = match written {
            Ok((id, problem)) => {
                let finished = self.finish_backup(id, problem);
                stop.run_until_cancelled(finished).await
            }
            Err(error) => Some(Err(error)),
        };
        let mut nonce = None;
        match finished.filter(|_| !stop.is_cancelled()) {
            Some(Ok(id)) => {
                self.progress.lock().backup_failure = None;
                nonce = Some(id.nonce);
            }
            Some(Err(error)) => self.progress.lock().backup_failure = Some(log_failure(error)),
            None => {}
        }

        LastAttempt {
            began,
            nonce,
            is_stored,
        }
    }

    /// Writes a backup. Returns its id, and the reason that it is partial, if it is.
    async fn write_backup(
        &self,
        stop: &CancellationToken,
    ) -> anyhow::Result<(BackupId, Option<String>)> {
        let source = &self.source;
        let current = source.driver.wait_linearizable().await;
        current.context("this node may be stale")?;
        let prepared = source.prepare_backup(None, false).await?;

        let state = stream_file(File::open(prepared.state.path()).await?);
        let job = BackupJob {
            id: prepared.id,
            kind: BackupKind::Scheduled,
            recipients: source.recipients.clone(),
            parts: prepared.parts,
            attachments_problem: prepared.attachments_problem,
            state_bytes: prepared.state.length(),
            stop: stop.clone(),
        };
        own_disk::make_room(&self.store, source, &job).await?;
        let written = self
            .store
            .write_backup(&job, state, async |part| source.open_part(part).await);
        let written = written.await?;

        if written.lost_attachments > 0 {
            let count = written.lost_attachments;
            tracing::warn!(name = written.name, count, "a backup lacks attachments");
        } else if written.attachments_problem.is_none() {
            let copied_parts = written.copied_parts;
            tracing::info!(name = written.name, copied_parts, "a backup is complete");
        }
        Ok((job.id, written.attachments_problem))
    }

    /// Does the work that follows a stored backup.
    async fn finish_backup(
        &self,
        id: BackupId,
        attachments_problem: Option<String>,
    ) -> anyhow::Result<BackupId> {
        self.note_newest_backup(&id.lineage).await?;
        // The store may have been emptied or replaced since the journal last changed.
        let kind = JournalKind::Whole;
        self.source.write_journal(&self.store, kind).await?;
        self.write_erased_chats().await?;
        let thinned = self
            .store
            .thin_backups(&id, Millis::from_days(BACKUP_DAYS).as_millis())
            .await;
        thinned.context("old backups, and erased data in them, remain")?;

        match attachments_problem {
            Some(problem) => anyhow::bail!("the backup lacks attachments: {problem}"),
            None => Ok(id),
        }
    }
}

fn span_between(from_ms: UtcTime, to_ms: UtcTime) -> Duration {
    to_ms.since(from_ms).to_std()
}

/// Logs a failure, and returns its text for `doctor`.
fn log_failure(error: anyhow::Error) -> String {
    let error = format!("{error:#}");
    tracing::warn!(error, "a scheduled backup failed");
    error
}
