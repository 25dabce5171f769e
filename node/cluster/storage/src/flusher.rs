//! Group commit: one thread syncs the write-ahead log.
//!
//! # Problem
//! Raft may acknowledge a vote or an entry only once it is durable (invariant 3). An fsync blocks
//! its thread, and takes about as long for one entry as for many.
//!
//! # Idea
//! Writers put a batch into the engine's buffer, then queue a callback. The thread drains the
//! queue, syncs once, and runs the callbacks in order. One fsync covers them all, because each
//! batch is written before its callback is queued. Raft relies on this order for votes and log
//! entries.
//!
//! Callbacks that arrive during an fsync share the next one, so groups grow with the load. After
//! each fsync, a [`SyncWatermark`] records how far the log is durable.
//!
//! A simulated disk uses a task instead, which sleeps for the fsync latency on the runtime's clock.
//!
//! # Rejected alternatives
//! - An fsync in each write. It would block Raft's task, and allow only one append per fsync.
//! - Waiting for a group to fill. A lone write would pay for that wait.
//! - Retrying a failed fsync. The kernel may have dropped the pages, so a later success proves
//!   nothing. Every later callback gets the first error.

use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

use meridian_mutants::{self as mutants, Mutant};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::directory_watch::DirectoryWatch;
use crate::engine::{Engine, SyncLatency};
use crate::error::{EngineError, StorageError};
use crate::sync_monitor::SyncMonitor;
use crate::watermark::SyncWatermark;

/// A callback that runs once all earlier writes are durable, or the fsync has failed.
pub type OnSynced = Box<dyn FnOnce(Result<(), StorageError>) + Send>;

pub(crate) enum FlushJob {
    /// Sync, then report.
    Sync(OnSynced),
    /// Flush to the operating system, without an fsync.
    FlushToOs,
}

/// The fsync queue and its worker. Dropping it drains the queue and syncs once more.
pub(crate) enum Flusher {
    /// A thread of its own.
    Thread {
        queue: Option<Sender<FlushJob>>,
        thread: Option<JoinHandle<()>>,
    },
    /// A task that applies a simulated disk's latency.
    Task {
        disk: Arc<Mutex<SimulatedFlushQueue>>,
        wake: Arc<Notify>,
        task: tokio::task::JoinHandle<()>,
    },
}

impl Flusher {
    pub(crate) fn start(
        engine: Arc<dyn Engine>,
        synced: SyncWatermark,
        sync_latency: Option<SyncLatency>,
        monitor: SyncMonitor,
    ) -> std::io::Result<Self> {
        let syncer = WalSyncer::new(engine, synced)?;
        match sync_latency {
            None => Self::start_thread(syncer, monitor),
            Some(latency) => Ok(Self::start_task(syncer, latency, monitor)),
        }
    }

    fn start_thread(syncer: WalSyncer, monitor: SyncMonitor) -> std::io::Result<Self> {
        let (queue, jobs) = channel();
        let thread = std::thread::Builder::new()
            .name("meridian-flush".to_owned())
            .spawn(move || run_flush_thread(syncer, &jobs, &monitor))?;

        Ok(Self::Thread {
            queue: Some(queue),
            thread: Some(thread),
        })
    }

    fn start_task(syncer: WalSyncer, latency: SyncLatency, monitor: SyncMonitor) -> Self {
        let disk = Arc::new(Mutex::new(SimulatedFlushQueue {
            syncer,
            queue: Vec::new(),
        }));
        let wake = Arc::new(Notify::new());

        let task = tokio::spawn(run_flush_task(disk.clone(), wake.clone(), latency, monitor));
        Self::Task { disk, wake, task }
    }

    pub(crate) fn request_sync(&self, on_synced: OnSynced) {
        match self {
            Self::Thread { queue, .. } => {
                if let Some(Err(unsent)) = queue.as_ref().map(|q| q.send(FlushJob::Sync(on_synced)))
                    && let FlushJob::Sync(on_synced) = unsent.0
                {
                    on_synced(Err(sync_error("the flush thread has ended")));
                }
            }
            Self::Task { disk, wake, .. } => {
                disk.lock().queue.push(on_synced);
                wake.notify_one();
            }
        }
    }

    /// Drains a simulated disk's queue immediately, for callers that are about to block.
    pub(crate) fn sync_inline(&self) {
        if let Self::Task { disk, .. } = self {
            // The task cannot run while this thread blocks.
            flush_queue(disk);
        }
    }

    pub(crate) fn flush_to_os(&self) {
        match self {
            Self::Thread { queue, .. } => {
                if let Some(queue) = queue {
                    // The thread outlives the sender unless it panicked, which the next sync
                    // reports.
                    let _ = queue.send(FlushJob::FlushToOs);
                }
            }
            Self::Task { disk, .. } => disk.lock().syncer.flush_to_os(),
        }
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        match self {
            Self::Thread { queue, thread } => {
                // Closing the queue ends the thread, so it must precede the join.
                *queue = None;
                if let Some(thread) = thread.take() {
                    let _ = thread.join();
                }
            }
            Self::Task { disk, task, .. } => {
                task.abort();
                flush_queue(disk);
                disk.lock().syncer.final_sync();
            }
        }
    }
}

/// The fsync queue of a simulated disk.
pub(crate) struct SimulatedFlushQueue {
    syncer: WalSyncer,
    queue: Vec<OnSynced>,
}

async fn run_flush_task(
    disk: Arc<Mutex<SimulatedFlushQueue>>,
    wake: Arc<Notify>,
    latency: SyncLatency,
    monitor: SyncMonitor,
) {
    loop {
        wake.notified().await;
        monitor.record_start();
        latency.wait_fsync().await;
        monitor.record_end();
        flush_queue(&disk);
    }
}

/// Syncs, then runs the callbacks without the lock, because they may queue more.
fn flush_queue(disk: &Mutex<SimulatedFlushQueue>) {
    let mut state = disk.lock();
    let waiting = std::mem::take(&mut state.queue);
    if waiting.is_empty() {
        return;
    }

    state.syncer.try_flush(sync_wal);
    let failure = state.syncer.failure.clone();
    drop(state);

    notify_waiters(waiting, failure.as_deref());
}

fn notify_waiters(waiting: Vec<OnSynced>, failure: Option<&str>) {
    let failure = failure.filter(|_| !mutants::is(Mutant::SyncFailureIgnored));
    for on_synced in waiting {
        on_synced(failure.map_or(Ok(()), |what| Err(sync_error(what))));
    }
}

/// Syncs the write-ahead log until the first failure.
struct WalSyncer {
    engine: Arc<dyn Engine>,
    synced: SyncWatermark,
    directory: Option<DirectoryWatch>,
    /// After a failed sync the kernel may have dropped the pages: a later success would prove
    /// nothing about them, so the first failure is final.
    failure: Option<String>,
}

/// A failure to flush the write-ahead log, or to record how far it is durable.
#[derive(Debug, thiserror::Error)]
enum FlushError {
    #[error("{0}")]
    Engine(EngineError),
    #[error("{0}")]
    Watermark(StorageError),
    #[error(
        "the data directory was deleted or replaced, so {} is not the open database; see \
         docs/operate/recovery.md",
        .0.display()
    )]
    DirectoryLost(PathBuf),
}

fn sync_error(what: &str) -> StorageError {
    StorageError::SyncFailed {
        what: what.to_owned(),
    }
}

impl WalSyncer {
    fn new(engine: Arc<dyn Engine>, synced: SyncWatermark) -> std::io::Result<Self> {
        let directory = engine.find_permanent_file().map(DirectoryWatch::open);
        Ok(Self {
            engine,
            synced,
            directory: directory.transpose()?,
            failure: None,
        })
    }

    fn sync_and_notify(&mut self, waiting: Vec<OnSynced>) {
        self.try_flush(sync_wal);
        notify_waiters(waiting, self.failure.as_deref());
    }

    fn flush_to_os(&mut self) {
        self.try_flush(|engine, _| engine.flush_to_os().map_err(FlushError::Engine));
    }

    fn try_flush(
        &mut self,
        flush: impl FnOnce(&dyn Engine, &mut SyncWatermark) -> Result<(), FlushError>,
    ) {
        if self.failure.is_none()
            && let Err(error) =
                flush(&*self.engine, &mut self.synced).and_then(|()| self.check_directory())
        {
            tracing::error!(%error, "the log cannot be written");
            self.failure = Some(error.to_string());
        }
    }

    fn check_directory(&self) -> Result<(), FlushError> {
        match self.directory.as_ref().and_then(DirectoryWatch::find_lost) {
            Some(dir) => Err(FlushError::DirectoryLost(dir.to_owned())),
            None => Ok(()),
        }
    }

    /// Syncs one last time before the database closes.
    fn final_sync(&mut self) {
        if self.failure.is_none()
            && let Err(error) = sync_wal(&*self.engine, &mut self.synced)
        {
            tracing::error!(%error, "the last sync failed");
        }
    }
}

fn run_flush_thread(mut syncer: WalSyncer, jobs: &Receiver<FlushJob>, monitor: &SyncMonitor) {
    while let Ok(first) = jobs.recv() {
        // Drain the queue before the fsync. A callback that arrives later may follow a write that
        // this fsync misses.
        let mut waiting = Vec::new();
        for job in std::iter::once(first).chain(jobs.try_iter()) {
            if let FlushJob::Sync(on_synced) = job {
                waiting.push(on_synced);
            }
        }

        if waiting.is_empty() {
            syncer.flush_to_os();
        } else {
            monitor.record_start();
            syncer.sync_and_notify(waiting);
            monitor.record_end();
        }
    }

    syncer.final_sync();
}

static SYNC_OBSERVER: OnceLock<fn(Duration)> = OnceLock::new();

/// Reports the duration of every log fsync in this process to `observer`. The first observer stays.
pub fn set_sync_observer(observer: fn(Duration)) {
    SYNC_OBSERVER.get_or_init(|| observer);
}

/// Syncs the log, then records the watermark, so that recovery detects the loss of acknowledged
/// writes.
fn sync_wal(engine: &dyn Engine, synced: &mut SyncWatermark) -> Result<(), FlushError> {
    let began = std::time::Instant::now();

    // Read first, because the fsync may not cover concurrent writes.
    let number = engine.sequence();
    engine.sync().map_err(FlushError::Engine)?;
    synced.advance_to(number).map_err(FlushError::Watermark)?;

    if let Some(observe) = SYNC_OBSERVER.get() {
        observe(began.elapsed());
    }
    Ok(())
}
