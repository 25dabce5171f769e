//! Closed-loop clients and their statistics.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use meridian_loadgen::measure::{LatencyHistogram, new_histogram};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::machine::processor_time;

/// Backoff after a failure, as an overloaded node requests.
pub const PAUSE: Duration = Duration::from_millis(200);
/// Maximum wait for responses after the measurement window.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// A client that repeats one operation.
pub trait BenchClient: Send + 'static {
    /// Waits until the next operation is due. The wait does not count as latency.
    fn wait_turn(&mut self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Runs the operation once.
    ///
    /// # Errors
    /// A short reason, used to group failures.
    fn run_operation(&mut self) -> impl Future<Output = Result<(), String>> + Send;
}

/// Client results within the measurement window.
#[derive(Clone, Debug)]
pub struct OperationStats {
    /// Latency of successful operations, in µs.
    pub took: LatencyHistogram,
    /// Failure counts by reason.
    pub failed: BTreeMap<String, u64>,
    /// Length of the measurement window.
    pub over: Duration,
    /// CPU time of the servers, if measured.
    pub busy: Option<Duration>,
}

impl OperationStats {
    /// Creates empty statistics.
    pub fn new(over: Duration) -> Self {
        Self {
            took: new_histogram(),
            failed: BTreeMap::new(),
            over,
            busy: None,
        }
    }

    /// Records one operation.
    pub fn record_operation(&mut self, began: Instant, result: Result<(), String>) {
        match result {
            Ok(()) => {
                let us = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
                self.took.saturating_record(us.max(1));
            }
            Err(reason) => *self.failed.entry(reason).or_default() += 1,
        }
    }

    /// Merges statistics of the same window.
    ///
    /// # Errors
    /// The histogram bounds differ.
    pub fn merge(&mut self, other: &Self) -> anyhow::Result<()> {
        self.took.add(&other.took)?;
        for (reason, count) in &other.failed {
            *self.failed.entry(reason.clone()).or_default() += count;
        }
        Ok(())
    }

    /// Returns successful operations per second.
    pub fn per_second(&self) -> f64 {
        self.took.len() as f64 / self.over.as_secs_f64()
    }

    /// Returns a latency percentile, in ms.
    pub fn percentile_ms(&self, percentile: f64) -> f64 {
        self.took.value_at_quantile(percentile / 100.0) as f64 / 1_000.0
    }

    /// Returns the servers' CPU time per successful operation, in µs.
    pub fn busy_us(&self) -> f64 {
        let busy = self.busy.unwrap_or_default().as_micros() as f64;
        busy / self.took.len().max(1) as f64
    }

    /// Returns the number of failed operations.
    pub fn failures(&self) -> u64 {
        self.failed.values().sum()
    }

    /// Prints any failure reasons and returns `self`.
    ///
    /// # Errors
    /// No operation succeeded.
    pub fn checked(self) -> anyhow::Result<Self> {
        ensure!(
            !self.took.is_empty(),
            "no operation succeeded; failures: {:?}",
            self.failed
        );
        if !self.failed.is_empty() {
            eprintln!("  failed: {:?}", self.failed);
        }
        Ok(self)
    }
}

/// Records all operations of a client, including those outside the window.
pub struct RecordingClient<C>(pub C, pub Arc<Mutex<OperationStats>>);

impl<C: BenchClient> BenchClient for RecordingClient<C> {
    async fn wait_turn(&mut self) {
        self.0.wait_turn().await;
    }

    async fn run_operation(&mut self) -> Result<(), String> {
        let began = Instant::now();
        let result = self.0.run_operation().await;
        self.1.lock().record_operation(began, result.clone());
        result
    }
}

/// Runs [`closed_loop`] without a warm-up, and then awaits `settled`.
///
/// The result covers all operations, and the time and CPU time until then. Deferred work thus
/// counts.
///
/// # Errors
/// The loop or `settled` fails, or `/proc` cannot be read.
pub async fn closed_loop_until_settled<C: BenchClient>(
    servers: &[u32],
    clients: Vec<C>,
    over: Duration,
    settled: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<OperationStats> {
    let all = Arc::new(Mutex::new(OperationStats::new(over)));
    let clients = clients
        .into_iter()
        .map(|client| RecordingClient(client, all.clone()));
    let before = processor_time(servers)?;
    let began = Instant::now();

    closed_loop(clients.collect(), Duration::ZERO, over).await?;
    settled.await?;

    let mut stats = all.lock().clone();
    stats.over = began.elapsed();
    stats.busy = Some(processor_time(servers)?.saturating_sub(before));
    Ok(stats)
}

/// Runs [`closed_loop`] and measures the CPU time of `servers`.
///
/// # Errors
/// The loop fails, or `/proc` cannot be read.
pub async fn closed_loop_with_cpu<C: BenchClient>(
    servers: &[u32],
    clients: Vec<C>,
    warm_up: Duration,
    over: Duration,
) -> anyhow::Result<OperationStats> {
    let busy = async {
        sleep(warm_up).await;
        let before = processor_time(servers)?;
        sleep(over).await;
        Ok(processor_time(servers)?.saturating_sub(before))
    };
    let (stats, busy) = tokio::try_join!(closed_loop(clients, warm_up, over), busy)?;
    Ok(OperationStats {
        busy: Some(busy),
        ..stats
    })
}

/// Runs each client back to back, and measures for `over` after the warm-up.
///
/// # Errors
/// No operation succeeded, or a client timed out or panicked.
pub async fn closed_loop<C: BenchClient>(
    clients: Vec<C>,
    warm_up: Duration,
    over: Duration,
) -> anyhow::Result<OperationStats> {
    let begins = Instant::now() + warm_up;
    let ends = begins + over;
    let mut tasks = JoinSet::new();
    for mut client in clients {
        tasks.spawn(async move {
            let mut stats = OperationStats::new(over);
            loop {
                client.wait_turn().await;
                let began = Instant::now();
                if began >= ends {
                    return stats;
                }
                let result = client.run_operation().await;
                let failed = result.is_err();
                let now = Instant::now();
                if now >= begins && now < ends {
                    stats.record_operation(began, result);
                }
                if failed {
                    sleep(PAUSE).await;
                }
            }
        });
    }
    let mut all = OperationStats::new(over);
    loop {
        let stats = timeout_at(ends + RESPONSE_TIMEOUT, tasks.join_next()).await;
        match stats.context("a client timed out waiting for a response")? {
            Some(stats) => all.merge(&stats?)?,
            None => return all.checked(),
        }
    }
}
