//! Detects that this node cannot reach a leader with a majority, lags behind it, or was removed.

use std::sync::Arc;
use std::time::Duration;

use meridian_engine::driver::{Driver, ISOLATED_TIMEOUT};
use meridian_raft::{Pace, PaceTracker, Timing};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

/// Minimum time for a majority to answer pings. A busy machine may be silent for less.
const MAJORITY_TIMEOUT_MIN: Duration = Duration::from_secs(1);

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
/// After [`Timing::isolated_after`] without one, writes are rejected. Later the streams end too,
/// because the other nodes then declare these sessions lost. Both happen sooner if no majority
/// responds at all. The streams also end if a leader responds, but this node lags behind it.
/// Clients are accepted again once the cause is gone.
pub async fn monitor_isolation(driver: Arc<Driver>, timing: Timing) {
    let isolated_after = timing.isolated_after();
    let leave_after = timing.disconnect_agents_after();
    let interval = probe_interval(isolated_after);
    let lifecycle = driver.lifecycle();

    let mut last_contact = Instant::now();
    let mut freshness = Freshness::default();
    let mut pace_tracker = PaceTracker::default();
    // Time without a response, as of the last probe.
    let mut silence = Duration::ZERO;
    let mut clients_evicted = false;
    loop {
        let next = Instant::now() + interval;
        let mut ahead = [isolated_after, leave_after].into_iter();
        let due = ahead.find(|after| silence < *after);
        let due = due.map(|after| last_contact + after);
        tokio::select! {
            () = sleep_until(due.map_or(next, |due| next.min(due))) => {}
            () = lifecycle.stopped() => return,
        }

        let probed_at = Instant::now();
        // Give a busy leader time, but keep the last probe close to the deadline.
        let left = due.map_or(interval, |due| due.saturating_duration_since(probed_at));
        let probe_timeout = left.clamp(interval, isolated_after / 2);
        let confirmed = timeout(probe_timeout, driver.confirm_leader()).await;
        track_removal(&driver, matches!(confirmed, Ok(Some(_)))).await;
        // The index of the last command would omit a new leader's blank entry.
        let applied = driver
            .group()
            .map_or(0, |group| *group.watch_applied().borrow());
        // If no probe ever succeeded, the state may be as old as its last command.
        let current_at = freshness
            .as_of(applied)
            .or_else(|| Instant::now().checked_sub(driver.last_command_age()))
            .unwrap_or(last_contact);

        let is_unfit = if let Ok(Some(index)) = confirmed {
            last_contact = Instant::now();
            freshness.next = Some((probed_at, index));
            silence = Duration::ZERO;

            let pace = pace_tracker.record_sample(index, applied, timing.node_lost_after());
            record_pace(&driver, pace, current_at);
            lifecycle.is_lagging()
        } else {
            // No entry arrives during an election, which is not this node's fault.
            pace_tracker = PaceTracker::default();
            let is_alone =
                lifecycle.is_fit() && is_in_minority(&driver, &timing, last_contact).await;
            silence = last_contact.elapsed();

            if is_alone || silence >= isolated_after {
                lifecycle.set_isolated_since(Some(current_at));
                // The leader's calls may still arrive. It then learns that this node's do not.
                if let Ok(group) = driver.group() {
                    group.doubt_links();
                }
            }
            clients_evicted || is_alone || silence >= leave_after
        };

        if is_unfit && lifecycle.is_fit() {
            clients_evicted = true;
            lifecycle.set_not_ready();
        } else if !is_unfit && std::mem::take(&mut clients_evicted) {
            lifecycle.set_ready();
        }
    }
}

/// Marks this node as removed if that is reported, and no leader answers it.
///
/// A leader never answers a removed node. Its answer therefore overrules a report and clears the
/// mark, so that one false member cannot retire the others.
async fn track_removal(driver: &Driver, has_leader_answered: bool) {
    let Ok(group) = driver.group() else { return };
    let was_removed = driver.lifecycle().is_removed();
    let is_removed = !has_leader_answered && (was_removed || group.is_removal_reported());
    if is_removed == was_removed {
        return;
    }

    driver.lifecycle().set_removed(is_removed);
    if let Err(error) = group.save_removal_mark(is_removed).await {
        tracing::error!(%error, is_removed, "this node's removal is not recorded on disk");
    }
}

/// Returns true if no majority of the voters responds. No election can help this node then, so its
/// clients need not wait for one.
async fn is_in_minority(driver: &Driver, timing: &Timing, last_contact: Instant) -> bool {
    let Ok(group) = driver.group() else {
        return false;
    };

    let earliest = Instant::now() + timing.election_max().max(MAJORITY_TIMEOUT_MIN);
    let deadline = earliest.max(last_contact + timing.node_lost_after());
    // The wait must not delay the rejection of writes.
    if deadline > last_contact + timing.isolated_after() {
        return false;
    }

    let reached = async {
        while !group.reaches_majority().await {
            sleep(timing.heartbeat()).await;
        }
    };
    timeout_at(deadline, reached).await.is_err()
}

/// Marks this node as lagging, or clears the mark. A leader never lags, because no other node is
/// ahead of it. A node that is still starting only catches up.
fn record_pace(driver: &Driver, pace: Pace, current_at: Instant) {
    let lifecycle = driver.lifecycle();
    let link_lags = driver
        .group()
        .is_ok_and(|group| group.leader_lag().is_some());
    let is_lagging = match pace {
        _ if driver.is_leader() => false,
        _ if link_lags => true,
        Pace::Lagging => lifecycle.is_fit() || lifecycle.is_lagging(),
        Pace::Undecided => lifecycle.is_lagging(),
        Pace::Current => false,
    };

    lifecycle.set_lagging_since(is_lagging.then_some(current_at));
}
