//! Records events in a chat's timeline.

use crate::ids::*;
use crate::model::timeline::{EventKind, TimelineEvent};
use crate::state::{Chat, State};

impl State {
    /// Builds an event at the current time, for [`Chat::push_event`].
    pub(crate) fn new_event(
        &self,
        kind: EventKind,
        agent: Option<&AgentId>,
        detail: &str,
    ) -> TimelineEvent {
        let (index, at) = (self.meta.index, self.meta.now);
        TimelineEvent {
            index,
            at,
            version: self.meta.version,
            kind,
            agent: agent.cloned(),
            detail: detail.to_owned(),
            candidates: Vec::new(),
        }
    }
}

impl Chat {
    pub(crate) fn push_event(&mut self, event: TimelineEvent) {
        if self.events.len() >= crate::limits::EVENTS_MAX {
            // Keep the first event and drop the oldest of the rest.
            self.events.remove(1);
        }
        // Most waiting chats have one event. The default capacity of four would be half of their
        // memory.
        self.events.reserve_exact(1);
        self.events.push(event);
    }
}
