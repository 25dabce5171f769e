//! Tracks the work that a simulated agent has left in each conversation.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// An agent's conversations. They all slow down while there are several.
pub(super) struct AgentWorkload {
    /// The share by which each further chat lengthens all of them.
    slowdown: f64,
    /// The time that each chat would still take alone, as of `updated_at`.
    work_left: BTreeMap<String, Duration>,
    updated_at: Instant,
}

impl AgentWorkload {
    pub(super) fn new(slowdown: f64) -> Self {
        Self {
            slowdown,
            work_left: BTreeMap::new(),
            updated_at: Instant::now(),
        }
    }

    /// Adds a chat that takes `work` alone. A known chat keeps its progress.
    pub(super) fn add_chat(&mut self, chat: String, work: Duration, now: Instant) {
        self.record_progress(now);
        self.work_left.entry(chat).or_insert(work);
    }

    /// Removes the chats that fail `keep`.
    pub(super) fn retain_chats(&mut self, keep: impl Fn(&str) -> bool, now: Instant) {
        self.record_progress(now);
        self.work_left.retain(|chat, _| keep(chat));
    }

    /// Returns the chat that ends first and its end, if no chat comes or goes until then.
    pub(super) fn find_next_end(&self) -> Option<(String, Instant)> {
        let (chat, left) = self.work_left.iter().min_by_key(|(_, left)| **left)?;
        Some((chat.clone(), self.updated_at + left.mul_f64(self.stretch())))
    }

    fn record_progress(&mut self, now: Instant) {
        let done = (now - self.updated_at).div_f64(self.stretch());
        for left in self.work_left.values_mut() {
            *left = left.saturating_sub(done);
        }
        self.updated_at = now;
    }

    fn stretch(&self) -> f64 {
        1.0 + self.slowdown * self.work_left.len().saturating_sub(1) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays chats, given as name, start and work in seconds. Returns their ends in order.
    fn list_ends(slowdown: f64, chats: &[(&str, u64, u64)]) -> Vec<u64> {
        let mut workload = AgentWorkload::new(slowdown);
        let began = workload.updated_at;
        for (chat, start, work) in chats {
            let now = began + Duration::from_secs(*start);
            workload.add_chat((*chat).to_owned(), Duration::from_secs(*work), now);
        }

        let mut ends = Vec::new();
        while let Some((ended, at)) = workload.find_next_end() {
            workload.retain_chats(|chat| chat != ended, at);
            ends.push((at - began).as_secs_f64().round() as u64);
        }
        ends
    }

    #[test]
    fn chats_slow_down_only_while_they_overlap() {
        let three = [("a", 0, 100), ("b", 0, 200), ("c", 0, 300)];
        assert_eq!(list_ends(0.0, &three), [100, 200, 300]);
        assert_eq!(list_ends(0.3, &three), [160, 290, 390]);
        assert_eq!(list_ends(0.3, &[("a", 0, 100)]), [100]);
        assert_eq!(list_ends(0.3, &[("a", 0, 100), ("b", 50, 100)]), [115, 165]);
    }

    #[test]
    fn a_resumed_chat_keeps_its_progress() {
        assert_eq!(list_ends(0.3, &[("a", 0, 100), ("a", 50, 100)]), [100]);
    }
}
