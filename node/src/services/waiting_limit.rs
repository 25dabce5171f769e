//! Limits how many places in a queue visitors of whom nothing is known hold from one address. Their pace alone would let one
//! client fill a queue in a few hours.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use meridian_routing::ids::{ChatId, Millis, QueueId};
use meridian_routing::model::{PageState, Phase};
use meridian_routing::state::{Chat, State};
use parking_lot::Mutex;

/// Addresses kept before those without a place are forgotten.
const ADDRESSES_MAX: usize = 10_000;

/// Time after which a deferred live chat without a page keeps no others of its address out.
const PAGE_GONE_MS: Millis = 3_600_000;

/// An address and a queue.
type Key = (Option<IpAddr>, QueueId);

/// Places in queues by address, as far as this node gave them out.
pub(super) struct PlaceLimit {
    places_max: usize,
    held: Mutex<HashMap<Key, Vec<Place>>>,
}

/// A chat, and whether its start is answered yet.
#[derive(Debug, PartialEq, Eq)]
struct Place {
    chat: ChatId,
    started: bool,
}

impl Place {
    /// Whether it still keeps others waiting.
    fn is_held(&self, state: &State) -> bool {
        let waits = |phase: &Phase| {
            matches!(
                phase,
                Phase::Waiting | Phase::Offered { .. } | Phase::Deferred { .. }
            )
        };
        let left = |chat: &Chat| {
            let deferred = matches!(chat.phase, Phase::Deferred { .. });
            deferred
                && matches!(chat.page, PageState::Disconnected(until) if until + PAGE_GONE_MS < state.meta().now)
        };
        let chat = state.chats().get(&self.chat);
        !self.started || chat.is_some_and(|chat| waits(&chat.phase) && !left(chat))
    }
}

/// A place for a chat that is being started. Dropped without [`Reservation::keep`] it is free again.
pub(super) struct Reservation {
    limit: Arc<PlaceLimit>,
    key: Key,
    chat: ChatId,
}

impl PlaceLimit {
    pub(super) fn new(places_max: u32) -> Arc<Self> {
        Arc::new(Self {
            places_max: places_max as usize,
            held: Mutex::default(),
        })
    }

    /// Reserves a place for a new chat; `None` if the address has as many as it may.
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
        let places = held.entry(key.clone()).or_default();
        places.retain(|place| place.is_held(state));
        if places.len() >= self.places_max {
            return None;
        }
        places.push(Place {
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
    /// Keeps the place for as long as this chat waits.
    pub(super) fn keep(self, chat: &ChatId) {
        if let Some(places) = self.limit.held.lock().get_mut(&self.key) {
            // A repeat of a request is answered with the chat that has a place already.
            if !places
                .iter()
                .any(|place| place.started && place.chat == *chat)
            {
                places.push(Place {
                    chat: chat.clone(),
                    started: true,
                });
            }
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(places) = self.limit.held.lock().get_mut(&self.key) {
            places.retain(|place| place.started || place.chat != self.chat);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert::tests::support::Play;

    #[test]
    fn an_address_has_its_places_back_once_its_chats_wait_no_more() {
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
        let limit = PlaceLimit::new(2);
        let (one, other) = (Some([192, 0, 2, 1].into()), Some([192, 0, 2, 2].into()));
        let start = |state: &State, address, chat: &str| {
            let place = (&"q".into(), &chat.into());
            let reserved = limit.reserve(state, address, place);
            reserved.map(|r| r.keep(&chat.into())).is_some()
        };
        assert!(start(&play.state, one, "c1"));
        // Given up before it was answered.
        drop(limit.reserve(&play.state, one, (&"q".into(), &"lost".into())));
        assert!(start(&play.state, one, "c2"));
        assert!(!start(&play.state, one, "c3"));
        assert!(start(&play.state, other, "c3"), "another address");
        play.line("leave c1");
        assert!(start(&play.state, one, "c4"));
    }
}
