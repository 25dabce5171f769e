//! Tracks the load that an agent holds above a lowered capacity.

use std::sync::Arc;

use crate::ids::AgentId;
use crate::state::{EntityKey, State};

impl State {
    /// Returns the agent's load above their limit. The limit is the capacity for ordinary chats,
    /// and capacity plus interrupt capacity for all chats.
    pub(crate) fn excess_load(&self, id: &AgentId) -> u32 {
        let Some(agent) = self.agents.get(id) else {
            return 0;
        };

        let capacity = agent.config.capacity_at(self.meta.now);
        let ordinary = self.held_chats(id).filter(|c| !c.interrupting);
        let ordinary: u32 = ordinary.map(|c| c.weight).sum();

        let above = self
            .load(id)
            .saturating_sub(capacity + agent.config.interrupt_capacity);
        above.max(ordinary.saturating_sub(capacity))
    }

    /// Permanently shrinks the excess left by a lowered capacity as the load falls.
    pub(crate) fn shrink_excess(&mut self) {
        for id in &self.work.touched {
            // Fast path: most agents have no excess.
            if self.agents.get(id).is_none_or(|a| a.excess == 0) {
                continue;
            }

            let excess = self.excess_load(id);
            if let Some(agent) = self.agents.get_mut(id).map(Arc::make_mut) {
                let excess = agent.excess.min(excess);
                if agent.excess != excess {
                    agent.excess = excess;
                    self.work.dirty.push(EntityKey::Agent(id.clone()));
                }
            }
        }
    }
}
