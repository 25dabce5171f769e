//! Shares the scans behind estimates among all visitors with the same kind of chat.
//!
//! # Problem
//! Agents who differ in skills each form an agent group, so an estimate scans the whole team. Every
//! waiting visitor asks again and again, and commands wait while a reader holds the state.
//!
//! # Idea
//! A scan's result depends only on the chat group. The first reader stores it here. A change
//! removes the results that depend on it, so only its look ahead in time lags, by under a minute:
//!
//! | change | removes |
//! |---|---|
//! | an agent's free capacity | the results about free agents |
//! | a step of a chat group gets its first chat, or loses its last | the supplies |
//! | the people at work | everything but the rows of chat groups |
//! | a shift, the configuration, or the minute | everything |
//!
//! Messages and the length of a line remove nothing. Overflow conditions are part of the keys.
//!
//! Commands only remove results, and never read them. Replicas therefore decide alike, whatever
//! their readers have asked.
//!
//! # Rejected alternatives
//! - Keeping results for a second. A visitor would be invited just after the last agent has left.
//! - Keeping results until the next command. A busy cluster applies one between any two readers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::group_set::GroupSet;
use super::{ChatGroupId, ChatGroupRows};
use crate::ids::*;
use crate::limits::{ESTIMATE_RESULTS_MAX, ESTIMATE_ROWS_MAX};
use crate::model::eligibility::{ChatGroup, Fit};
use crate::model::language::{LanguageChoice, LanguageEstimate};
use crate::state::ReturnTime;

#[cfg(test)]
thread_local! {
    /// The number of results that this thread has computed.
    pub(crate) static SCAN_COUNT: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// The stored results of scans. A clone is empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct EstimateCache {
    /// The rows of chat groups that are not in the index.
    pub rows: Memo<ChatGroup, Arc<ChatGroupRows>, ESTIMATE_ROWS_MAX>,
    pub supplies: Memo<StepKey, Arc<Supply>>,
    /// The fit of the best free agent.
    pub free_fits: Memo<StepKey, Option<Fit>>,
    pub teams: Memo<StepKey, Vec<AgentId>>,
    pub next_shifts: Memo<ChatGroup, ReturnTime>,
    pub language_estimates: Memo<LanguageKey, LanguageEstimate>,
    pub language_choices: Memo<LanguageKey, LanguageChoice>,
}

impl EstimateCache {
    /// Removes all results.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Removes the results that depend on the people at work. Eligibility does not.
    pub fn clear_staff(&mut self) {
        let rows = std::mem::take(&mut self.rows);
        *self = Self {
            rows,
            ..Self::default()
        };
    }

    /// Removes the results that depend on the free capacity of agents.
    pub fn clear_free_agents(&mut self) {
        self.free_fits = Memo::default();
    }

    /// Removes the results that name chat groups with waiting chats, by ids that others may get.
    pub fn clear_supplies(&mut self) {
        self.supplies = Memo::default();
    }
}

/// One step of a chat group, under the current overflow conditions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StepKey {
    pub chat_group: ChatGroup,
    pub step: usize,
    /// Bit set of the reachable queues whose conditions fail.
    pub blocked: u64,
}

/// The properties of a chat that decide its language options.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LanguageKey {
    /// The chat's group, with all of the visitor's languages.
    pub visitor: ChatGroup,
    /// The language that the chat waits for or keeps, if any.
    pub kept: Option<Language>,
    pub shift_ended: bool,
    /// Bit set of the reachable queues whose conditions fail.
    pub blocked: u64,
}

/// The agents at work who could take a group's chats at one step.
#[derive(Debug)]
pub(crate) struct Supply {
    pub agent_groups: GroupSet,
    /// The number of such chats that they can hold together.
    pub slots: u64,
    /// The other chats that wait for these agents; `None` if they are of too many groups.
    pub rivals: Option<Vec<Rival>>,
}

/// A step of another chat group, whose waiting chats compete for a supply.
#[derive(Debug)]
pub(crate) struct Rival {
    pub chat_group: ChatGroupId,
    pub step: usize,
    /// The part of `capacity` that belongs to the supply.
    pub shared_capacity: u64,
    /// The capacity of all its eligible agents at work.
    pub capacity: u64,
}

/// At most `MAX` results of one scan, by its input.
#[derive(Debug)]
pub(crate) struct Memo<K, V, const MAX: usize = ESTIMATE_RESULTS_MAX>(Mutex<BTreeMap<K, V>>);

impl<K: Ord, V: Clone, const MAX: usize> Memo<K, V, MAX> {
    /// Returns the stored result, or else runs `scan` and stores its result. Other readers do not
    /// wait for the scan.
    pub fn get_or_scan(&self, key: K, scan: impl FnOnce() -> V) -> V {
        let stored = self.lock().get(&key).cloned();
        if let Some(result) = stored {
            return result;
        }

        #[cfg(test)]
        SCAN_COUNT.set(SCAN_COUNT.get() + 1);
        let result = scan();

        let mut results = self.lock();
        // Visitors choose their languages freely, so the keys have no bound.
        if results.len() >= MAX {
            results.clear();
        }
        results.insert(key, result.clone());
        result
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<K, V>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K, V, const MAX: usize> Default for Memo<K, V, MAX> {
    fn default() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }
}

impl<K, V, const MAX: usize> Clone for Memo<K, V, MAX> {
    fn clone(&self) -> Self {
        Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::Memo;

    #[test]
    fn ever_new_keys_do_not_grow_a_memo() {
        let memo = Memo::<u32, u32, 4>::default();
        for key in 0..100 {
            assert_eq!(memo.get_or_scan(key, || key * 2), key * 2);
            assert!(memo.lock().len() <= 4);
        }
    }
}
