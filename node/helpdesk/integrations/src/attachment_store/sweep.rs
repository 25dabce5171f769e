//! Deletes files that no message refers to, and checks that one cluster's nodes share the store.
//!
//! A sweep compares the store with the chats. Retention, erasure and crashes therefore need no list
//! of pending deletions.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use meridian_core::ids::{ChatId, NodeId};
use meridian_core::state::Chat;
use meridian_engine::history::HistoryReader;
use meridian_time::{Millis, UtcTime};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};

use super::{AttachmentStore, CHATS_FOLDER, chat_folder, record_store_failure};
use crate::transcript::TranscriptReader;

const CLUSTERS_FOLDER: &str = "clusters";
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// Time that `doctor` waits for the store.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// Time after its close for which sweeps read a chat's entries. Later ones only check that it
/// exists.
const RECENTLY_CLOSED_MS: Millis = Millis::from_days(7);

/// A problem that `doctor` reports.
#[derive(Clone, Debug)]
pub enum SharingProblem {
    /// The store failed with this error.
    Unusable(String),
    /// This member has left no marker in the store.
    MissingNode(NodeId),
    /// This folder has the markers of another cluster.
    OtherCluster(String),
}

impl AttachmentStore {
    /// Writes this node's marker, and keeps checking the store, so that its absence raises the
    /// alert even if nobody sends a file. Runs until aborted.
    pub(crate) async fn watch_store(self: Arc<Self>) {
        let mut has_marker = false;
        loop {
            self.wait_in_service().await;

            // A check that hangs holds a thread, so no second one starts beside it.
            let mut check = pin!(self.check_store(has_marker));
            let checked = loop {
                match timeout(RETRY_DELAY, &mut check).await {
                    Ok(checked) => break checked,
                    Err(_) => record_store_failure("it does not answer"),
                }
            };
            // A store that has failed may have lost the marker.
            has_marker = checked.map_err(record_store_failure).is_ok();
            sleep(RETRY_DELAY).await;
        }
    }

    async fn check_store(&self, has_marker: bool) -> anyhow::Result<()> {
        if !has_marker {
            self.write_marker().await?;
        }
        Ok(self.blobs.check_identity().await?)
    }

    async fn wait_in_service(&self) {
        while !self.knows_cluster() || self.driver.lifecycle().is_superseded() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sweeps periodically while this node leads. Runs until aborted.
    pub(crate) async fn run_sweeps(self: Arc<Self>) {
        let interval = Duration::from_secs(self.settings.attachment_sweep_seconds);
        let lifecycle = self.driver.lifecycle();
        self.wait_in_service().await;

        loop {
            let (began, run) = (Instant::now(), self.read_archive_run());
            let delay = if !self.driver.is_leader() || lifecycle.is_superseded() {
                POLL_INTERVAL
            } else if let Err(error) = self.sweep_store().await {
                tracing::warn!(%error, "attachments were not swept; run `meridian doctor`");
                RETRY_DELAY.min(interval)
            } else {
                interval.saturating_sub(began.elapsed())
            };
            // A timeout only means that the next sweep is due.
            let _ = timeout(delay, self.wait_for_urgent_run(run)).await;
        }
    }

    /// Returns the log index and the cut-off of the newest archive run.
    fn read_archive_run(&self) -> (u64, UtcTime) {
        let state = self.driver.state();
        let plan = &state.meta().archive;
        (plan.index, plan.pack_before)
    }

    /// Waits until an archive run is repeated, as for `apply --delete-now`. The files of its chats
    /// must not wait for the next day either.
    async fn wait_for_urgent_run(&self, mut last: (u64, UtcTime)) {
        loop {
            sleep(POLL_INTERVAL).await;
            let (index, cutoff) = self.read_archive_run();
            if index != last.0 && cutoff == last.1 {
                return;
            }
            last = (index, cutoff);
        }
    }

    async fn sweep_store(self: &Arc<Self>) -> anyhow::Result<()> {
        // The files of another cluster would look like those of deleted chats.
        if let Some(other) = self
            .list_other_clusters(&self.write_marker().await?)
            .await?
            .first()
        {
            anyhow::bail!("the store also has {other}");
        }

        // `block_on` needs a thread of its own, also on the simulation's single-threaded runtime.
        let store = self.clone();
        let runtime = Handle::current();
        let listing = tokio::task::spawn_blocking(move || {
            runtime.block_on(store.blobs.sort_folder(CHATS_FOLDER, &store.spool))
        });
        let chats = listing.await??;

        // Every listed chat began before this point, so an unknown chat is a deleted one.
        self.driver.wait_linearizable().await?;
        for chat in chats.lines() {
            let chat = ChatId::from(chat?);
            self.sweep_chat(&chat).await;
        }
        Ok(())
    }

    /// Deletes the unsent files of a closed chat, or all files of a deleted one. Logs failures.
    pub async fn sweep_chat(&self, id: &ChatId) {
        if let Err(error) = self.delete_unused_files(id).await {
            record_store_failure(error);
        }
    }

    async fn delete_unused_files(&self, id: &ChatId) -> anyhow::Result<()> {
        if self.is_held_email(id) {
            return Ok(());
        }

        let recently = self.driver.now() - RECENTLY_CLOSED_MS;
        let used = match self.driver.history().find_chat(id).await? {
            None => BTreeSet::new(),
            // The receipts of an open chat can still be sent.
            Some(chat) if chat.closed.is_none_or(|closed| closed < recently) => return Ok(()),
            Some(chat) => list_sent_ids(self.driver.history(), chat).await?,
        };
        self.settle_claim().await?;
        let folder = chat_folder(id);
        for file in self.blobs.list_folder(&folder).await? {
            if !used.contains(&file) {
                self.delete_file(id, &file).await;
            }
        }
        self.blobs.prune_folder(&folder).await;
        Ok(())
    }

    /// Returns true if a folder belongs to an email that is held as spam.
    fn is_held_email(&self, folder: &ChatId) -> bool {
        let state = self.driver.state();
        let record = state.ignored_emails().get(folder.as_str());
        record.is_some_and(|record| record.held.is_some())
    }

    /// Checks that the store is writable, and that exactly this cluster's members use it.
    pub async fn check_sharing(&self) -> Vec<SharingProblem> {
        if !self.knows_cluster() {
            return Vec::new();
        }
        let problems = timeout(CHECK_TIMEOUT, self.compare_markers()).await;
        let problems = problems
            .context("it does not answer")
            .and_then(|problems| problems);
        problems.unwrap_or_else(|error| vec![SharingProblem::Unusable(error.to_string())])
    }

    async fn compare_markers(&self) -> anyhow::Result<Vec<SharingProblem>> {
        let own = self.write_marker().await?;
        let markers = self.blobs.list_folder(&own).await?;
        let others = self.list_other_clusters(&own).await?.into_iter();
        let members = self.driver.group()?.status().members.into_keys();
        let missing = members.filter(|node| !markers.contains(&node.to_string()));
        let missing = missing.map(SharingProblem::MissingNode);
        Ok(missing
            .chain(others.map(SharingProblem::OtherCluster))
            .collect())
    }

    fn knows_cluster(&self) -> bool {
        let ready = self.driver.lifecycle().is_ready();
        ready && self.driver.state().meta().audit.records > 0
    }

    /// Writes this node's marker and returns its folder.
    async fn write_marker(&self) -> anyhow::Result<String> {
        self.settle_claim().await?;

        // A cluster that is formed again from the same members has the same UUID. Its first audit
        // record has another time.
        let records = self.driver.history().read_audit_records(1, 1).await?;
        let began = records.first().context("the audit log is empty")?.at;
        let status = self.driver.group()?.status();
        let folder = format!("{CLUSTERS_FOLDER}/{}-{began}", status.cluster_uuid());
        self.blobs
            .put_blob(&format!("{folder}/{}", status.node_id), Vec::new())
            .await?;
        Ok(folder)
    }

    async fn list_other_clusters(&self, own: &str) -> anyhow::Result<Vec<String>> {
        let names = self.blobs.list_folder(CLUSTERS_FOLDER).await?;
        let folders = names.iter().map(|name| format!("{CLUSTERS_FOLDER}/{name}"));
        Ok(folders.filter(|folder| folder != own).collect())
    }
}

/// Lists the ids of the files that a chat's messages and notes refer to.
pub async fn list_sent_ids(
    history: &HistoryReader,
    chat: Arc<Chat>,
) -> anyhow::Result<BTreeSet<String>> {
    let mut reader = TranscriptReader::for_staff(chat, Default::default());
    let mut files = BTreeSet::new();
    while !reader.is_finished() {
        let lines = reader.read_page(history).await?.into_iter();
        files.extend(lines.filter_map(|line| Some(line.entry.content?.attachment?.id)));
    }
    Ok(files)
}
