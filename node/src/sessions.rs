//! The agents' sessions whose streams this node holds, against those the cluster says it holds.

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

/// How often the two are compared. A session without a stream is lost after two rounds.
const COMPARE_EVERY: Duration = Duration::from_secs(2);

/// Sessions with a stream here.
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

/// A session's entry; taken out when dropped.
pub struct Held {
    sessions: Arc<Sessions>,
    agent: AgentId,
    epoch: Epoch,
}

impl Sessions {
    /// Enters a session whose stream begins.
    pub fn hold(self: &Arc<Self>, agent: AgentId, epoch: Epoch) -> Held {
        let mut live = self.live.lock();
        live.entry(agent.clone()).or_default().push(epoch);
        self.count.send_modify(|n| *n += 1);
        Held {
            sessions: self.clone(),
            agent,
            epoch,
        }
    }

    /// How many there are; follow it to wait until all have ended.
    pub fn count(&self) -> watch::Receiver<usize> {
        self.count.subscribe()
    }

    fn holds(&self, agent: &AgentId, epoch: Epoch) -> bool {
        let live = self.live.lock();
        live.get(agent).is_some_and(|all| all.contains(&epoch))
    }
}

impl Drop for Held {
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

/// Loses the sessions that the cluster says are held here and that have no stream: the desktop vanished while
/// its session was being opened, or the loss could not be written when its stream broke. Ends when the node
/// stops.
pub async fn lose_orphans(driver: Arc<Driver>) {
    let mut seen = BTreeSet::new();
    loop {
        tokio::select! {
            () = sleep(COMPARE_EVERY) => {}
            () = driver.stopped() => return,
        }
        let orphans: BTreeSet<(AgentId, Epoch)> = {
            let state = driver.state();
            let alive = state
                .sessions_of(driver.node_id())
                .filter(|a| !matches!(a.presence, Presence::Offline | Presence::Lost))
                .filter(|a| !driver.sessions().holds(&a.config.id, a.epoch));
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
                tracing::debug!(%agent, epoch, error = %e, "it was not recorded; tried again");
            }
        }
        seen = orphans;
    }
}

/// The newest moment of which this replica surely knows everything that had been answered.
#[derive(Default)]
struct Known {
    sure: Option<Instant>,
    /// The next one, once it has come to this log index.
    next: Option<(Instant, u64)>,
}

impl Known {
    fn as_of(&mut self, applied: u64) -> Option<Instant> {
        if let Some((asked, _)) = self.next.take_if(|(_, index)| *index <= applied) {
            self.sure = Some(asked);
        }
        self.sure
    }
}

/// Between two questions of [`keep_contact`].
fn step(alone_after: Duration) -> Duration {
    alone_after / 5
}

/// So long after a leader with a majority last answered, [`keep_contact`] has found it out.
pub fn alone_within(alone_after: Duration) -> Duration {
    alone_after + step(alone_after)
}

/// Has writes refused when this node has had no leader with a majority for the first of these times. After the second it ends
/// the agents' streams as well, because then the others declare its sessions lost, and their desktops must go to another node;
/// lets agents in again once it has one. Ends when the node stops.
pub async fn keep_contact(driver: Arc<Driver>, (alone_after, leave_after): (Duration, Duration)) {
    let step = step(alone_after);
    let (mut heard, mut known) = (Instant::now(), Known::default());
    // How long nobody had answered when last asked.
    let mut silence = Duration::ZERO;
    let mut cut_off = false;
    let applied = driver.progress();
    loop {
        let next = Instant::now() + step;
        let mut ahead = [alone_after, leave_after].into_iter();
        let due = ahead.find(|after| silence < *after);
        let due = due.map(|after| heard + after);
        tokio::select! {
            () = sleep_until(due.map_or(next, |due| next.min(due))) => {}
            () = driver.stopped() => return,
        }
        let asked = Instant::now();
        // A busy leader gets its time, but the last one asked no more than is left.
        let left = due.map_or(step, |due| due.saturating_duration_since(asked));
        let patience = left.clamp(step, alone_after / 2);
        if let Ok(Some(index)) = timeout(patience, driver.confirm_leader()).await {
            heard = Instant::now();
            known.as_of(applied.borrow().index);
            known.next = Some((asked, index));
            silence = Duration::ZERO;
            if std::mem::take(&mut cut_off) {
                tracing::info!("a leader with a majority answers again; agents are let in");
                driver.set_ready();
            }
            continue;
        }
        silence = heard.elapsed();
        if silence < alone_after {
            continue;
        }
        // Before anybody answered, what it shows is as old as its last command may be.
        let since = known.as_of(applied.borrow().index);
        let last = || Instant::now().checked_sub(driver.last_command_age());
        driver.set_isolated_since(since.or_else(last).or(Some(heard)));
        if silence >= leave_after && !cut_off && *driver.readiness().borrow() {
            cut_off = true;
            tracing::warn!(
                silence_ms = silence.as_millis() as u64,
                "no leader with a majority answers; agents are sent to other nodes"
            );
            driver.set_not_ready();
        }
    }
}
