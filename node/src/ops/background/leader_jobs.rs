//! Runs the jobs that the replicated state asks for, while this node leads.
//!
//! Jobs need no claim, because the core rejects a second result. A new leader starts them again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use meridian_raft::RaftRole;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::engine::driver::Driver;

/// Delay between checks while Raft has not started.
const START_RETRY: Duration = Duration::from_millis(200);

/// One kind of work for the leader.
pub(crate) trait LeaderJobs: Send + Sync + 'static {
    /// Identifies a job.
    type Key: Ord + Clone + Send + Sync;

    /// Watches for new jobs.
    fn subscribe(&self, driver: &Driver) -> watch::Receiver<()>;

    /// Lists the jobs to start now. Keys in `running` are ignored.
    fn list_due(&self, driver: &Driver, running: &BTreeSet<Self::Key>) -> Vec<Self::Key>;

    /// Runs one job. It starts again at once if it is still due afterwards.
    fn run(&self, driver: &Driver, key: Self::Key) -> impl Future<Output = ()> + Send;
}

/// Runs jobs until the node stops. Drops those in flight when leadership moves.
pub(crate) async fn run_leader_jobs<J: LeaderJobs>(driver: Arc<Driver>, jobs: J) {
    let terms = async {
        loop {
            wait_leadership(&driver, true).await;
            tokio::select! {
                biased;
                () = wait_leadership(&driver, false) => {}
                () = run_due_jobs(&driver, &jobs) => {}
            }
        }
    };

    tokio::select! {
        biased;
        () = driver.lifecycle().stopped() => {}
        () = terms => {}
    }
}

async fn run_due_jobs<J: LeaderJobs>(driver: &Driver, jobs: &J) {
    let mut changes = jobs.subscribe(driver);
    let mut running = BTreeSet::new();
    let mut calls = FuturesUnordered::new();

    loop {
        changes.borrow_and_update();
        for key in jobs.list_due(driver, &running) {
            if running.insert(key.clone()) {
                calls.push(run_job(driver, jobs, key));
            }
        }

        // Jobs that end together cause one listing.
        let mut ended = calls.by_ref().ready_chunks(256);
        tokio::select! {
            biased;
            Some(keys) = ended.next() => {
                for key in keys {
                    running.remove(&key);
                }
            }
            _ = changes.changed() => {}
        }
        tokio::task::yield_now().await;
    }
}

async fn run_job<J: LeaderJobs>(driver: &Driver, jobs: &J, key: J::Key) -> J::Key {
    jobs.run(driver, key.clone()).await;
    key
}

/// Waits until this node leads, or until it does not.
pub(crate) async fn wait_leadership(driver: &Driver, leads: bool) {
    let mut status = loop {
        match driver.group() {
            Ok(group) => break group.watch_status(),
            Err(_) if !leads => return,
            Err(_) => sleep(START_RETRY).await,
        }
    };

    let reached = status.wait_for(|status| (status.role == RaftRole::Leader) == leads);
    let stopped = reached.await.is_err();
    if stopped {
        std::future::pending().await
    }
}
