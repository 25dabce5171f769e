//! The daily archive run. The leader proposes its cut-offs, and every node carries them out.
//!
//! # Problem
//! Closed chats must leave the database, or snapshots would grow without end. Expired and erased
//! chats must leave the disk altogether. That work is slow, and a crash or an incoming snapshot may
//! interrupt it. Replicas must give the same answers throughout.
//!
//! # Idea
//! The log carries only the decision: an [`ArchivePlan`] with cut-offs, and a tombstone for each
//! erased chat. Readers obey both at once. Moving rows into files then changes no answer, so each
//! node does it at its own pace, like a compaction.
//!
//! Each step compares the disk with the plan, and is safe to repeat. A node records only that a
//! whole run is complete, and otherwise starts the newest one from its beginning.
//!
//! The order of the steps protects the data. A packed row is deleted only after its file is durable
//! and has been read back. A file stays while the manifest or the snapshot names it.
//!
//! # Rejected alternatives
//! - Naming the files in the replicated state. A slow node would have to stop applying until its
//!   file was ready.
//! - Deleting the rows alone. Their text would remain in the log, the snapshot and the database's
//!   files. So a run also replaces the snapshot, purges old entries and compacts the database.
//!
//! `docs/internals/archive.md` lists the steps.

mod events;
mod pack;
mod repair;
mod series;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use meridian_core::command::Command;
use meridian_core::limits::CLOSED_KEPT_MS;
use meridian_core::model::retention::ArchivePlan;
use meridian_engine::driver::Driver;
use meridian_proto::log::v1 as log;
use meridian_raft::RaftGroup;
use meridian_raft::state_machine::ArchiveEditor;
use meridian_runtime::blocking::spawn_blocking;
use meridian_storage::{StorageError, rebuild};
use meridian_time::{Backoff, Millis, UtcTime};
use tokio::time::{sleep, timeout};

pub use self::repair::{repair_files, scrub_files};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between checks, which grows after failed runs.
const BACKOFF: Backoff = Backoff::new(CHECK_INTERVAL, Duration::from_secs(600));
/// Timeout for the snapshot and the log purge together.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(3_600);

/// Formats a day of an [`ArchivePlan`] as `YYYY-MM-DD`.
pub fn format_day(day: i64) -> String {
    let at = UtcTime::from_period(day, Millis::DAY);
    let at = jiff::Timestamp::from_millisecond(at.as_millis()).unwrap_or_default();
    at.strftime("%Y-%m-%d").to_string()
}

/// Proposes a run after each interval of cluster time, while this node leads. Runs until aborted.
pub async fn propose_runs(driver: Arc<Driver>, interval_ms: Millis) {
    // A closed chat can still change while it is in the state.
    let delay = CLOSED_KEPT_MS.min(interval_ms / 4);
    loop {
        sleep(CHECK_INTERVAL).await;
        if !driver
            .group()
            .is_ok_and(|group| group.leader_term().is_some())
        {
            continue;
        }

        // Rounding gives every leader the same cut-off, so a failover causes no second run.
        let before = (driver.now() - delay).floor(interval_ms);
        let is_due = {
            let state = driver.state();
            let plan = &state.meta().archive;
            let was_set_back = plan.pack_before > state.meta().now;
            !plan.log_days.is_empty() && (before > plan.pack_before || was_set_back)
        };

        if is_due
            && let Err(error) = driver
                .propose_as_leader(Command::ArchiveChats { before })
                .await
        {
            tracing::debug!(%error, "an archive run was not proposed");
        }
    }
}

/// Carries out the newest run whenever this node has not completed it. Runs until aborted.
pub async fn execute_runs(driver: Arc<Driver>) {
    let mut failures = 0;
    loop {
        sleep(BACKOFF.delay(failures)).await;
        failures = match execute_run(&driver).await {
            Ok(()) => 0,
            Err(error) => {
                tracing::warn!(
                    error = format!("{error:#}"),
                    "the archive run failed; retrying"
                );
                failures + 1
            }
        };
    }
}

async fn execute_run(driver: &Driver) -> anyhow::Result<()> {
    let group = driver.group()?;
    let reader = group.state_reader().clone();
    let (completed, generation) = reader.read_archive_progress()?;
    let plan = Arc::new(driver.state().meta().archive.clone());
    // An installed snapshot starts a new generation, whose rows may need the same run again.
    let run = log::CompletedRun {
        index: plan.index,
        generation,
    };
    if plan.index == 0 || run == completed {
        return Ok(());
    }

    let shared = plan.clone();
    // The other steps go on while a damaged file awaits its repair.
    let pruned = edit_archive(group, move |editor| pack::prune_files(editor, &shared)).await;

    // Each step releases the editor, so that an incoming snapshot need not wait for the whole run.
    let mut cursor = Some(Vec::new());
    while let Some(after) = cursor {
        let plan = plan.clone();
        cursor = edit_archive(group, move |editor| pack::pack_rows(editor, &plan, after)).await?;
    }

    let pruned = pruned.and(edit_archive(group, pack::prune_redacted_chats).await);
    edit_archive(group, pack::delete_stale_listings).await?;
    let shared = plan.clone();
    edit_archive(group, move |editor| pack::delete_old_rows(editor, &shared)).await?;
    let pruned = pruned.and(archive_series(group, &plan).await);
    delete_replaced_data(driver, plan.log_expired_through()).await?;
    // A rebuilt node at once repeats the newest run. Sparing that one leaves time for an analysis.
    if completed.index != 0 && completed.index != run.index {
        delete_data_before_rebuild(group).await?;
    }

    pruned?;
    spawn_blocking(move || reader.complete_archive_run(run)).await??;
    tracing::info!(index = run.index, "the archive run is complete");
    Ok(())
}

/// Packs the events and the audit records of a plan, and unlists the expired events.
async fn archive_series(group: &RaftGroup, plan: &Arc<ArchivePlan>) -> anyhow::Result<()> {
    for job in series::list_jobs(plan) {
        let mut has_more = true;
        while has_more {
            let (plan, job) = (plan.clone(), job.clone());
            let step = edit_archive(group, move |editor| {
                series::pack_records(editor, &plan, &job)
            });
            has_more = step.await?;
        }
    }

    let plan = plan.clone();
    edit_archive(group, move |editor| events::expire_events(editor, &plan)).await
}

/// Deletes the files that are no longer listed, and the log through `expired`.
async fn delete_replaced_data(driver: &Driver, expired: u64) -> anyhow::Result<()> {
    let replaced = timeout(SNAPSHOT_TIMEOUT, replace_snapshot(driver, expired));
    replaced
        .await
        .context("the snapshot or the log purge timed out")??;

    edit_archive(driver.group()?, ArchiveEditor::delete_unused_files).await
}

/// Deletes the data that a finished rebuild has set aside.
///
/// It cannot stay any longer. Its log may hold a chat that was erased six days before the rebuild,
/// and that chat must have left the node on the seventh.
async fn delete_data_before_rebuild(group: &RaftGroup) -> anyhow::Result<()> {
    if group.is_rebuilding() {
        return Ok(());
    }

    let reader = group.state_reader().clone();
    if spawn_blocking(move || rebuild::delete_old_data(reader.db())).await?? {
        tracing::info!("the data from before the rebuild is deleted");
    }
    Ok(())
}

/// Takes a snapshot without the packed and deleted data, then deletes the log through `expired`.
async fn replace_snapshot(driver: &Driver, expired: u64) -> anyhow::Result<()> {
    let group = driver.group()?;
    // Raft takes only one snapshot per index.
    let index = driver.write_as_node(Command::Tick).await?.index;
    group
        .watch_status()
        .wait_for(|status| status.applied >= index)
        .await?;
    group.take_snapshot().await?;
    if expired > 0 {
        group.expire_log(expired).await?;
    }
    Ok(())
}

/// Runs one step on a blocking thread. An incoming snapshot goes first.
async fn edit_archive<T: Send + 'static>(
    group: &RaftGroup,
    step: impl FnOnce(&ArchiveEditor) -> Result<T, StorageError> + Send + 'static,
) -> anyhow::Result<T> {
    let editor = group.state_reader().edit_archive().await;
    Ok(spawn_blocking(move || step(&editor)).await??)
}
