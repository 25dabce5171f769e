//! Limits the waiting chats of anonymous visitors per address and queue.
//!
//! With only a rate limit, one client could fill a queue in a few hours.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use meridian_routing::ids::{ChatId, Millis, QueueId};
use meridian_routing::model::Phase;
use meridian_routing::state::{Chat, State};
use parking_lot::Mutex;

/// Number of entries at which those without waiting chats are evicted.
const ADDRESSES_MAX: usize = 10_000;

/// The chat of an absent visitor stops counting after this wait, so that an office is not locked
/// out for a weekend.
const VISITOR_GONE_MS: Millis = 3_600_000;

/// An address and a queue.
type WaitingLimitKey = (Option<IpAddr>, QueueId);

/// Tracks the waiting chats started through this node, per address and queue.
pub(super) struct WaitingLimit {
    slots_max: usize,
    held: Mutex<HashMap<WaitingLimitKey, Vec<WaitingSlot>>>,
}

/// A chat that counts against the limit. `started` is false while its request is in flight.
#[derive(Debug, PartialEq, Eq)]
struct WaitingSlot {
    chat: ChatId,
    started: bool,
}

impl WaitingSlot {
    /// True if the chat still counts against the limit.
    fn is_held(&self, state: &State) -> bool {
        let waits = |phase: &Phase| {
            matches!(
                phase,
                Phase::Waiting | Phase::Offered { .. } | Phase::Deferred { .. }
            )
        };
        let left = |chat: &Chat| {
            !chat.visitor_present() && chat.waiting_since + VISITOR_GONE_MS < state.meta().now
        };
        let chat = state.chats().get(&self.chat);
        !self.started || chat.is_some_and(|chat| waits(&chat.phase) && !left(chat))
    }
}

/// A slot for a chat that is being started. Dropping it without [`Reservation::confirm`] frees the
/// slot.
pub(super) struct Reservation {
    limit: Arc<WaitingLimit>,
    key: WaitingLimitKey,
    chat: ChatId,
}

impl WaitingLimit {
    pub(super) fn new(slots_max: u32) -> Arc<Self> {
        Arc::new(Self {
            slots_max: slots_max as usize,
            held: Mutex::default(),
        })
    }

    /// Reserves a slot for a new chat. Returns `None` if the address is at its limit.
    pub(super) fn reserve(
        self: &Arc<Self>,
        state: &State,
        address: Option<IpAddr>,
        (queue, chat): (&QueueId, &ChatId),
    ) -> Option<Reservation> {
        let mut held = self.held.lock();
        if held.len() >= ADDRESSES_MAX {
            held.retain(|_, places| places.iter().any(|place| place.is_held(state)));
        }
        let key = (address, queue.clone());
        let slots = held.entry(key.clone()).or_default();
        slots.retain(|place| place.is_held(state));
        if slots.len() >= self.slots_max {
            return None;
        }
        slots.push(WaitingSlot {
            chat: chat.clone(),
            started: false,
        });
        Some(Reservation {
            limit: self.clone(),
            key,
            chat: chat.clone(),
        })
    }
}

impl Reservation {
    /// Keeps the slot for as long as the chat waits.
    pub(super) fn confirm(self, chat: &ChatId) {
        if let Some(slots) = self.limit.held.lock().get_mut(&self.key) {
            // A retry returns a chat that already has a slot.
            if !slots
                .iter()
                .any(|place| place.started && place.chat == *chat)
            {
                slots.push(WaitingSlot {
                    chat: chat.clone(),
                    started: true,
                });
            }
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(slots) = self.limit.held.lock().get_mut(&self.key) {
            slots.retain(|place| place.started || place.chat != self.chat);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::convert::tests::support::Play;

    #[test]
    fn frees_slots_when_chats_stop_waiting() {
        let mut play = Play::default();
        for line in [
            "schedule always spans=0s-900h",
            "region eu always",
            "workspace acme",
            "queue q",
            "chat c1 q langs=en",
            "chat c2 q langs=en",
        ] {
            play.line(line);
        }
        let limit = WaitingLimit::new(2);
        let (one, other) = (Some([192, 0, 2, 1].into()), Some([192, 0, 2, 2].into()));
        let start = |state: &State, address, chat: &str| {
            let place = (&"q".into(), &chat.into());
            let reserved = limit.reserve(state, address, place);
            reserved.map(|r| r.confirm(&chat.into())).is_some()
        };
        assert!(start(&play.state, one, "c1"));
        // A request that is cancelled before it completes.
        drop(limit.reserve(&play.state, one, (&"q".into(), &"lost".into())));
        assert!(start(&play.state, one, "c2"));
        assert!(!start(&play.state, one, "c3"));
        assert!(start(&play.state, other, "c3"), "another address");
        play.line("leave c1");
        assert!(start(&play.state, one, "c4"));
    }
}
