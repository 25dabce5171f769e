//! Tracks the agent sessions that have a stream on this node.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_routing::ids::*;
use parking_lot::Mutex;
use tokio::sync::watch;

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

    pub(crate) fn contains(&self, agent: &AgentId, epoch: Epoch) -> bool {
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
