//! Clients that ask one thing after the other, and what they felt.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use meridian_loadgen::measure::{LatencyHistogram, new_histogram};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::machine::processor_time;

/// Pause of a client whose act failed, as a node asks for that has too much in hand.
pub const PAUSE: Duration = Duration::from_millis(200);
/// Longest wait for answers once the time that counts is over.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Somebody who does the same over and over.
pub trait Client: Send + 'static {
    /// Does it once.
    ///
    /// # Errors
    /// Why it was not done, in few words that are alike for the same reason.
    fn act(&mut self) -> impl Future<Output = Result<(), String>> + Send;
}

/// What clients did within the time that counts.
#[derive(Clone, Debug)]
pub struct Felt {
    /// How long each act took that was done, in µs.
    pub took: LatencyHistogram,
    /// What was not done, by the reason.
    pub failed: BTreeMap<String, u64>,
    /// How long was measured.
    pub over: Duration,
    /// Time that processors spent on the servers meanwhile, where that was looked at.
    pub busy: Option<Duration>,
}

impl Felt {
    /// Nothing yet.
    pub fn new(over: Duration) -> Self {
        Self {
            took: new_histogram(),
            failed: BTreeMap::new(),
            over,
            busy: None,
        }
    }

    /// Notes an act.
    pub fn note(&mut self, began: Instant, done: Result<(), String>) {
        match done {
            Ok(()) => {
                let us = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
                self.took.saturating_record(us.max(1));
            }
            Err(why) => *self.failed.entry(why).or_default() += 1,
        }
    }

    /// Adds what others felt in the same time.
    ///
    /// # Errors
    /// Lengths of other bounds.
    pub fn add(&mut self, other: &Self) -> anyhow::Result<()> {
        self.took.add(&other.took)?;
        for (why, count) in &other.failed {
            *self.failed.entry(why.clone()).or_default() += count;
        }
        Ok(())
    }

    /// Acts done a second.
    pub fn a_second(&self) -> f64 {
        self.took.len() as f64 / self.over.as_secs_f64()
    }

    /// So many of a hundred took no longer, in ms.
    pub fn ms(&self, of_hundred: f64) -> f64 {
        self.took.value_at_quantile(of_hundred / 100.0) as f64 / 1_000.0
    }

    /// Processor time of the servers for each act that was done, in µs.
    pub fn busy_us(&self) -> f64 {
        let busy = self.busy.unwrap_or_default().as_micros() as f64;
        busy / self.took.len().max(1) as f64
    }

    /// How many acts failed.
    pub fn failures(&self) -> u64 {
        self.failed.values().sum()
    }

    /// The same, and prints why acts failed, where any did.
    ///
    /// # Errors
    /// Nothing was done at all, which is no measure of anything.
    pub fn checked(self) -> anyhow::Result<Self> {
        ensure!(
            !self.took.is_empty(),
            "nothing was done; failed: {:?}",
            self.failed
        );
        if !self.failed.is_empty() {
            eprintln!("  failed: {:?}", self.failed);
        }
        Ok(self)
    }
}

/// The same as [`closed_loop`], and how busy these processes were meanwhile.
///
/// # Errors
/// As there, or what the system says of the processes cannot be read.
pub async fn watched<C: Client>(
    servers: &[u32],
    clients: Vec<C>,
    warm_up: Duration,
    over: Duration,
) -> anyhow::Result<Felt> {
    let busy = async {
        sleep(warm_up).await;
        let before = processor_time(servers)?;
        sleep(over).await;
        Ok(processor_time(servers)?.saturating_sub(before))
    };
    let (felt, busy) = tokio::try_join!(closed_loop(clients, warm_up, over), busy)?;
    Ok(Felt {
        busy: Some(busy),
        ..felt
    })
}

/// Has each client act, and act again as soon as it is done, and measures for a while after a
/// warm-up.
///
/// # Errors
/// Nothing was done, a client waits for an answer in vain, or it panicked.
pub async fn closed_loop<C: Client>(
    clients: Vec<C>,
    warm_up: Duration,
    over: Duration,
) -> anyhow::Result<Felt> {
    let begins = Instant::now() + warm_up;
    let ends = begins + over;
    let mut tasks = JoinSet::new();
    for mut client in clients {
        tasks.spawn(async move {
            let mut felt = Felt::new(over);
            loop {
                let began = Instant::now();
                if began >= ends {
                    return felt;
                }
                let done = client.act().await;
                let failed = done.is_err();
                let now = Instant::now();
                if now >= begins && now < ends {
                    felt.note(began, done);
                }
                if failed {
                    sleep(PAUSE).await;
                }
            }
        });
    }
    let mut all = Felt::new(over);
    loop {
        let felt = timeout_at(ends + PATIENCE, tasks.join_next()).await;
        match felt.context("a client waits for an answer in vain")? {
            Some(felt) => all.add(&felt?)?,
            None => return all.checked(),
        }
    }
}
