//! Detects that this node cannot reach a leader with a majority.

use std::sync::Arc;
use std::time::Duration;

use meridian_raft::Timing;
use tokio::time::{Instant, sleep_until, timeout};

use crate::engine::driver::{Driver, ISOLATED_TIMEOUT};

/// Tracks the latest instant at which this replica is known to have had every acknowledged write.
#[derive(Default)]
struct Freshness {
    confirmed: Option<Instant>,
    /// The next such instant, confirmed once this log index is applied.
    next: Option<(Instant, u64)>,
}

impl Freshness {
    fn as_of(&mut self, applied: u64) -> Option<Instant> {
        if let Some((probed_at, _)) = self.next.take_if(|(_, index)| *index <= applied) {
            self.confirmed = Some(probed_at);
        }
        self.confirmed
    }
}

/// Returns the interval between the probes of [`monitor_isolation`].
fn probe_interval(isolated_after: Duration) -> Duration {
    isolated_after / 5
}

/// Returns the maximum time from the last contact with a leader until writes and linearizable reads
/// are rejected. This includes those already in flight.
pub fn isolation_rejection_bound(timing: &Timing) -> Duration {
    timing.isolated_after() + probe_interval(timing.isolated_after()) + ISOLATED_TIMEOUT
}

/// Probes for a leader with a majority. Runs until the node stops.
///
/// After `isolated_after` without one, writes are rejected. After `leave_after`, agent streams end
/// too, because the other nodes then declare these sessions lost. Agents are accepted again once a
/// leader responds.
pub async fn monitor_isolation(
    driver: Arc<Driver>,
    (isolated_after, leave_after): (Duration, Duration),
) {
    let interval = probe_interval(isolated_after);
    let (mut last_contact, mut freshness) = (Instant::now(), Freshness::default());
    // Time without a response, as of the last probe.
    let mut silence = Duration::ZERO;
    let mut agents_evicted = false;
    let applied = driver.progress();
    loop {
        let next = Instant::now() + interval;
        let mut ahead = [isolated_after, leave_after].into_iter();
        let due = ahead.find(|after| silence < *after);
        let due = due.map(|after| last_contact + after);
        tokio::select! {
            () = sleep_until(due.map_or(next, |due| next.min(due))) => {}
            () = driver.lifecycle().stopped() => return,
        }
        let probed_at = Instant::now();
        // Give a busy leader time, but keep the last probe close to the deadline.
        let left = due.map_or(interval, |due| due.saturating_duration_since(probed_at));
        let probe_timeout = left.clamp(interval, isolated_after / 2);
        if let Ok(Some(index)) = timeout(probe_timeout, driver.confirm_leader()).await {
            last_contact = Instant::now();
            freshness.as_of(applied.borrow().index);
            freshness.next = Some((probed_at, index));
            silence = Duration::ZERO;
            if std::mem::take(&mut agents_evicted) {
                tracing::info!("a leader with a majority is reachable again; accepting agents");
                driver.lifecycle().set_ready();
            }
            continue;
        }
        silence = last_contact.elapsed();
        if silence < isolated_after {
            continue;
        }
        // If no probe ever succeeded, the state may be as old as its last command.
        let since = freshness.as_of(applied.borrow().index);
        let last = || Instant::now().checked_sub(driver.last_command_age());
        driver
            .lifecycle()
            .set_isolated_since(since.or_else(last).or(Some(last_contact)));
        if silence >= leave_after && !agents_evicted && driver.lifecycle().is_ready() {
            agents_evicted = true;
            tracing::warn!(
                silence_ms = silence.as_millis() as u64,
                "no leader with a majority is reachable; sending agents to other nodes"
            );
            driver.lifecycle().set_not_ready();
        }
    }
}
