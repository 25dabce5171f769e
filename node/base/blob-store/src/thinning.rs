//! Thins and expires backups, and sweeps the parts that no backup needs.
//!
//! Several processes may write and sweep at once. A writer stores its manifest, then looks for
//! markers. A sweep stores its marker, then looks for manifests. At least one sees the other.
//! A sweep knows a part only from its page, so the writer looks again after it has stored those.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::{Instant, sleep, timeout};

use crate::directory::UNFINISHED_PREFIX;
use crate::names::PAGES_FOLDER;
use crate::{
    BackupId, BackupKind, BackupStore, BackupStoreError, ListSorter, SortedList, StoredBackup,
};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
/// An unfinished file or backup of this age belongs to a process that was killed.
const ABANDONED_MS: i64 = 7 * DAY_MS;

const MARKER_EXTENSION: &str = ".sweep";
/// Parts that a sweep deletes under one marker.
const SWEEP_BATCH: usize = 1_000;
const DELETIONS_MAX: usize = 16;
/// A sweep sends no deletion later than this after it began to write its marker.
const MARKER_LIFETIME: Duration = Duration::from_secs(60);
const MARKER_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Selects the obsolete ones among a cluster's backups, which are sorted oldest first.
///
/// Keeps all of the last hour, the last of each hour for a day, and then the last of each day.
/// Manual backups only expire. The newest one that is not partial always stays, or else the newest.
pub(crate) fn select_obsolete(
    backups: &[StoredBackup],
    now_ms: i64,
    keep_ms: i64,
) -> Vec<&StoredBackup> {
    let spared = select_spared(backups, now_ms, keep_ms);

    let mut periods = BTreeSet::new();
    let mut obsolete = Vec::new();
    for backup in backups.iter().rev() {
        let age_ms = now_ms - backup.taken_ms();
        let period_ms = if age_ms < DAY_MS { HOUR_MS } else { DAY_MS };
        // A restored cluster, or a trial of one, must not displace the backups of the original.
        let lineage = backup.lineage();
        let period = backup.taken_ms().div_euclid(period_ms);
        let is_last_of_period = periods.insert((lineage, backup.kind, period_ms, period));

        let is_wanted = age_ms < HOUR_MS || backup.kind == BackupKind::Manual || is_last_of_period;
        if !spared.contains(&backup) && (age_ms >= keep_ms || !is_wanted) {
            obsolete.push(backup);
        }
    }
    obsolete
}

/// Selects the backups that are never deleted, among a cluster's, which are sorted oldest first.
pub(crate) fn select_spared(
    backups: &[StoredBackup],
    now_ms: i64,
    keep_ms: i64,
) -> Vec<&StoredBackup> {
    let newest_complete = backups.iter().rfind(|b| b.kind != BackupKind::Partial);
    let mut spared = select_takeover_backups(backups, now_ms, keep_ms);
    spared.extend(newest_complete.or(backups.last()));
    spared
}

/// A change of the cluster that writes to a store, to one with a shorter log.
///
/// The new cluster may be an empty one that was started by mistake. Even an idle log grows, so only
/// the new cluster's first backup after the change reveals it.
pub(crate) struct StoreTakeover<'a> {
    /// A backup of the earlier cluster.
    pub before: &'a StoredBackup,
    /// The current cluster's next backup.
    pub after: &'a StoredBackup,
}

/// Lists a takeover for each backup that the current cluster does not continue, newest first.
/// `backups` is sorted oldest first, and the current cluster wrote the last.
pub(crate) fn list_takeovers(backups: &[StoredBackup]) -> Vec<StoreTakeover<'_>> {
    let newest_first = backups.iter().rev();
    let mut named = newest_first.filter_map(|backup| Some((backup, backup.id.as_ref()?)));
    let Some((mut after, mut own)) = named.next() else {
        return Vec::new();
    };

    let mut takeovers = Vec::new();
    for (before, id) in named {
        if id.lineage == own.lineage {
            after = before;
            own = id;
        } else if id.log_index > own.log_index {
            takeovers.push(StoreTakeover { before, after });
        }
    }
    takeovers
}

/// Selects each displaced cluster's last complete backup, and the backup that reveals the takeover.
/// They stay until the current cluster's own backups expire.
fn select_takeover_backups(
    backups: &[StoredBackup],
    now_ms: i64,
    keep_ms: i64,
) -> Vec<&StoredBackup> {
    let current = backups.last().and_then(StoredBackup::lineage);
    let oldest_own = backups.iter().find(|backup| backup.lineage() == current);
    if oldest_own.is_none_or(|backup| now_ms - backup.taken_ms() >= keep_ms) {
        return Vec::new();
    }

    let mut lineages = BTreeSet::new();
    let mut selected = Vec::new();
    for StoreTakeover { before, after } in list_takeovers(backups) {
        if before.kind != BackupKind::Partial && lineages.insert(before.lineage()) {
            selected.extend([before, after]);
        }
    }
    selected
}

impl BackupStore {
    /// Thins the backups of the cluster that has just written `written`, and deletes those that are
    /// `keep_ms` older. Returns the full names of the deleted backups. Renamed backups stay.
    ///
    /// # Errors
    /// Fails if the store cannot be read or rejects a deletion.
    pub async fn thin_backups(
        &self,
        written: &BackupId,
        keep_ms: i64,
    ) -> Result<Vec<String>, BackupStoreError> {
        let backups = self.list_of_cluster(&written.cluster).await?;
        let manifest = written.manifest_name();
        let Some(own) = backups.iter().find(|b| b.manifest_name() == manifest) else {
            return Ok(Vec::new());
        };
        let now_ms = own.taken_ms();

        let obsolete = select_obsolete(&backups, now_ms, keep_ms);
        self.delete_backups(&obsolete).await?;
        self.thin_journal(now_ms, keep_ms).await?;

        // A sweep may read every manifest, so it runs about once a day.
        let today = now_ms.div_euclid(DAY_MS);
        let mut others = backups.iter().filter(|backup| *backup != own);
        let is_first_today = others.all(|b| b.taken_ms().div_euclid(DAY_MS) != today);
        if is_first_today || obsolete.iter().any(|b| now_ms - b.taken_ms() >= keep_ms) {
            self.delete_abandoned_files(now_ms).await?;
            self.sweep_parts(&written.to_string()).await?;
            self.merge_erased_lists().await?;
        }

        let deleted = obsolete.iter().map(|b| self.full_name(&b.file.key));
        Ok(deleted.collect())
    }

    /// Thins a cluster's backups without a new one. `nonce` must be unique, and fit a file's name.
    ///
    /// # Errors
    /// Fails if the store cannot be read or rejects a deletion.
    pub async fn thin_after_failure(
        &self,
        cluster: &str,
        nonce: &str,
        cluster_ms: i64,
        keep_ms: i64,
    ) -> Result<(), BackupStoreError> {
        let backups = self.list_of_cluster(cluster).await?;
        if select_obsolete(&backups, cluster_ms, keep_ms).is_empty() {
            return Ok(());
        }

        // The store's clock corrects a cluster time that is ahead. A full store is thinned too.
        let store_ms = self.read_clock(nonce).await.unwrap_or(cluster_ms);
        let now_ms = cluster_ms.min(store_ms);
        let obsolete = select_obsolete(&backups, now_ms, keep_ms);
        self.delete_backups(&obsolete).await?;

        if !obsolete.is_empty() {
            self.delete_abandoned_files(now_ms).await?;
            self.sweep_parts(nonce).await?;
        }
        Ok(())
    }

    /// Returns the store's time, unless the store rejects an empty file.
    async fn read_clock(&self, nonce: &str) -> Option<i64> {
        let key = format!("{UNFINISHED_PREFIX}{nonce}");
        self.write_lines(&key, &[]).await.ok()?;
        let files = self.list_root().await.ok()?;
        // A file that remains is deleted as abandoned.
        let _ = self.blobs.delete_blob(&key).await;

        let probe = files.iter().find(|file| file.key == key)?;
        Some(probe.written_ms)
    }

    pub(crate) async fn list_of_cluster(
        &self,
        cluster: &str,
    ) -> Result<Vec<StoredBackup>, BackupStoreError> {
        let mut backups = self.list().await?;
        backups.retain(|b| b.id.as_ref().is_some_and(|id| id.cluster == cluster));
        Ok(backups)
    }

    pub(crate) async fn delete_backups(
        &self,
        backups: &[&StoredBackup],
    ) -> Result<(), BackupStoreError> {
        for backup in backups {
            self.blobs.delete_blob(&backup.file.key).await?;
            self.blobs.delete_blob(&backup.manifest_name()).await?;
            self.blobs.delete_blob(&backup.flat_manifest_name()).await?;
        }
        Ok(())
    }

    /// Deletes the leftovers of killed writers. Fails if a backup has lost its manifest.
    async fn delete_abandoned_files(&self, now_ms: i64) -> Result<(), BackupStoreError> {
        let files = self.list_root().await?;
        let keys: BTreeSet<&String> = files.iter().map(|file| &file.key).collect();
        let mut used = BTreeSet::new();
        for backup in files.iter().filter_map(StoredBackup::of_file) {
            let manifests = [backup.manifest_name(), backup.flat_manifest_name()];
            if !manifests.iter().any(|manifest| keys.contains(manifest)) {
                let name = self.full_name(&backup.file.key);
                return Err(BackupStoreError::MissingManifest(name));
            }
            used.extend(manifests);
        }

        for file in &files {
            let is_unfinished = file.key.starts_with(UNFINISHED_PREFIX)
                || (BackupId::of_manifest(&file.key).is_some() && !used.contains(&file.key));
            if is_unfinished && now_ms - file.written_ms >= ABANDONED_MS {
                self.blobs.delete_blob(&file.key).await?;
            }
        }
        Ok(())
    }

    /// Deletes the parts and pages that no manifest needs. `sweep_id` must be unique.
    pub(crate) async fn sweep_parts(&self, sweep_id: &str) -> Result<(), BackupStoreError> {
        let mut folders = self.list_part_folders().await?;
        folders.push(PAGES_FOLDER.to_owned());
        let mut stored = ListSorter::new(&self.scratch);
        for folder in &folders {
            let listed = self.blobs.visit_tree(folder, |file| {
                stored.add_line(format!("{folder}/{}", file.key));
            });
            listed.await?;
        }

        let mut read = BTreeSet::new();
        let mut unused = self.exclude_needed(stored.finish()?, &mut read).await?;
        while !unused.is_empty() {
            let marker = format!("{sweep_id}-{}{MARKER_EXTENSION}", unused.len());
            let batch = self.delete_batch(&marker, unused, &mut read);
            // After a failure the marker stays, because deletions may still be in flight.
            unused =
                timeout(MARKER_LIFETIME, batch)
                    .await
                    .map_err(|_| BackupStoreError::Store {
                        place: self.full_name(""),
                        why: "deleting unused parts timed out".to_owned(),
                    })??;
            self.blobs.delete_blob(&marker).await?;
        }
        Ok(())
    }

    /// Deletes the first of `unused` that no new manifest needs, and returns the rest.
    async fn delete_batch(
        &self,
        marker: &str,
        unused: SortedList,
        read: &mut BTreeSet<String>,
    ) -> Result<SortedList, BackupStoreError> {
        self.write_lines(marker, &[]).await?;
        let mut unused = self.exclude_needed(unused, read).await?;

        stream::iter(unused.pop_lines(SWEEP_BATCH)?)
            .map(Ok)
            .try_for_each_concurrent(DELETIONS_MAX, |key| async move {
                self.blobs.delete_blob(&key).await
            })
            .await?;
        Ok(unused)
    }

    /// Waits for the sweeps that may have missed the caller's manifest or pages.
    pub(crate) async fn wait_for_sweeps(&self) -> Result<(), BackupStoreError> {
        let mut markers = self.list_keys(MARKER_EXTENSION).await?;
        let deadline = Instant::now() + 2 * MARKER_LIFETIME;
        while !markers.is_empty() && Instant::now() < deadline {
            sleep(MARKER_POLL_INTERVAL).await;
            let current = self.list_keys(MARKER_EXTENSION).await?;
            markers.retain(|marker| current.contains(marker));
        }

        for marker in markers {
            // Its sweep has failed. A marker that stays only delays the next backup too.
            let _ = self.blobs.delete_blob(&marker).await;
        }
        Ok(())
    }
}
