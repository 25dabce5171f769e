//! Limits each network address within fixed windows of time.

use std::collections::HashMap;
use std::net::IpAddr;

use meridian_routing::ids::Millis;

/// Number of addresses in one window above which new ones are rejected.
const ADDRESSES_MAX: usize = 200_000;

/// The turns that each address has taken in the current window.
pub(super) struct AddressWindow {
    turns_max: u32,
    length_ms: Millis,
    start: Millis,
    turns: HashMap<Option<IpAddr>, u32>,
}

impl AddressWindow {
    pub(super) fn new(turns_max: u32, length_ms: Millis) -> Self {
        Self {
            turns_max,
            length_ms,
            start: 0,
            turns: HashMap::new(),
        }
    }

    /// Returns false if an address has no turn left in this window.
    pub(super) fn take_turn(&mut self, address: Option<IpAddr>, now: Millis) -> bool {
        // A clock that is set back also ends the window.
        if now.abs_diff(self.start) >= self.length_ms.unsigned_abs() {
            self.start = now;
            self.turns = HashMap::new();
        }
        if self.turns.len() >= ADDRESSES_MAX && !self.turns.contains_key(&address) {
            return false;
        }

        let turns = self.turns.entry(address).or_default();
        *turns = turns.saturating_add(1);
        *turns <= self.turns_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_gets_new_turns_in_the_next_window() {
        let mut window = AddressWindow::new(2, 1_000);
        let mut take = |host: u8, now| window.take_turn(Some([192, 0, 2, host].into()), now);

        assert!(take(1, 5_000) && take(1, 5_001));
        assert!(!take(1, 5_999));
        assert!(take(2, 5_999));
        assert!(take(1, 6_000));
    }
}
