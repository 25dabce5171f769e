//! Reconciles the agent streams on this node with the replicated sessions, and detects isolation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use meridian_routing::command::Command;
use meridian_routing::ids::*;
use meridian_routing::model::Presence;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::driver::Driver;

/// Interval between checks. A session without a stream is marked lost after two checks.
const ORPHAN_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The sessions that have a stream on this node.
pub struct Sessions {
    live: Mutex<BTreeMap<AgentId, Vec<Epoch>>>,
    count: watch::Sender<usize>,
}

impl Default for Sessions {
    fn default() -> Self {
        Self {
            live: Mutex::default(),
            count: watch::Sender::new(0),
        }
    }
}

/// Keeps a session registered until dropped.
pub struct SessionGuard {
    sessions: Arc<Sessions>,
    agent: AgentId,
    epoch: Epoch,
}

impl Sessions {
    /// Registers a session when its stream starts.
    pub fn register(self: &Arc<Self>, agent: AgentId, epoch: Epoch) -> SessionGuard {
        let mut live = self.live.lock();
        live.entry(agent.clone()).or_default().push(epoch);
        self.count.send_modify(|n| *n += 1);
        SessionGuard {
            sessions: self.clone(),
            agent,
            epoch,
        }
    }

    /// Watches the number of registered sessions.
    pub fn watch_count(&self) -> watch::Receiver<usize> {
        self.count.subscribe()
    }

    fn contains(&self, agent: &AgentId, epoch: Epoch) -> bool {
        let live = self.live.lock();
        live.get(agent).is_some_and(|all| all.contains(&epoch))
    }
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        let mut live = self.sessions.live.lock();
        if let Some(all) = live.get_mut(&self.agent) {
            if let Some(at) = all.iter().position(|e| *e == self.epoch) {
                all.swap_remove(at);
            }
            if all.is_empty() {
                live.remove(&self.agent);
            }
        }
        self.sessions.count.send_modify(|n| *n -= 1);
    }
}

/// Marks this node's sessions as lost if they have no stream. Runs until the node stops.
///
/// Orphans arise if a client disconnects while its session opens, or if recording a disconnect
/// fails.
pub async fn reap_orphans(driver: Arc<Driver>) {
    let mut seen = BTreeSet::new();
    loop {
        tokio::select! {
            () = sleep(ORPHAN_CHECK_INTERVAL) => {}
            () = driver.stopped() => return,
        }
        let orphans: BTreeSet<(AgentId, Epoch)> = {
            let state = driver.state();
            let alive = state
                .sessions_of(driver.node_id())
                .filter(|a| !matches!(a.presence, Presence::Offline | Presence::Lost))
                .filter(|a| !driver.sessions().contains(&a.config.id, a.epoch));
            alive.map(|a| (a.config.id.clone(), a.epoch)).collect()
        };
        // One that was just opened may not have its stream yet.
        for (agent, epoch) in orphans.intersection(&seen) {
            tracing::info!(%agent, epoch, "a session without a stream is lost");
            let lose = Command::LoseSession {
                agent: agent.clone(),
                epoch: *epoch,
            };
            if let Err(e) = driver.write_as_node(lose).await {
                tracing::debug!(%agent, epoch, error = %e, "failed to record the lost session; will retry");
            }
        }
        seen = orphans;
    }
}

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

/// Returns the maximum time that [`monitor_isolation`] needs to detect isolation after the last
/// successful probe.
pub fn isolation_detection_bound(isolated_after: Duration) -> Duration {
    isolated_after + probe_interval(isolated_after)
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
            () = driver.stopped() => return,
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
                driver.set_ready();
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
        driver.set_isolated_since(since.or_else(last).or(Some(last_contact)));
        if silence >= leave_after && !agents_evicted && *driver.readiness().borrow() {
            agents_evicted = true;
            tracing::warn!(
                silence_ms = silence.as_millis() as u64,
                "no leader with a majority is reachable; sending agents to other nodes"
            );
            driver.set_not_ready();
        }
    }
}
