//! Summarises the members of each agent group, so that a decision need not visit the groups.
//!
//! A mixed team has nearly as many groups as people. The questions "is anybody at work?" and "how
//! many slots do they have?" are therefore answered with bit sets, for 64 groups at a time.

use super::available_agents::BestKeys;
use super::group_set::{GroupCounts, GroupSet};
use super::{AgentGroupId, AgentGroupRows, Index};

/// The summaries of all agent groups. Only [`Index::summarise_group`] writes them.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupSummaries {
    /// The groups that have members.
    pub populated: GroupSet,
    /// The groups with a member at work, free or not.
    pub staffed: GroupSet,
    /// The groups with a member who may be offered a chat now.
    pub ready: GroupSet,
    /// The groups with a member who may be offered a chat now, and does not pull mail.
    pub ready_for_mail: GroupSet,
    pub members: GroupCounts,
    pub members_at_work: GroupCounts,
    pub members_ready: GroupCounts,
    /// The capacity of the members at work.
    pub slots: GroupCounts,
    /// The unused part of `slots`.
    pub free_slots: GroupCounts,
    /// The best sort keys of the ready members, by group id.
    pub best_keys: Vec<BestKeys>,
}

impl Index {
    /// Renews the summary of a group. Call it after each change of the group's members.
    pub(crate) fn summarise_group(&mut self, id: AgentGroupId) {
        let group = &self.agent_groups[id];
        let ready = &group.ready;
        let capacity = group.key.capacity;

        let all = &mut self.summaries;
        all.populated.set(id, !group.members.is_empty());
        all.staffed.set(id, group.at_work > 0);
        all.ready.set(id, !ready.is_empty());
        all.ready_for_mail.set(id, ready.takes_mail());
        all.members.set(id, group.members.len() as u64);
        all.members_at_work.set(id, group.at_work as u64);
        all.members_ready.set(id, ready.len() as u64);
        all.slots
            .set(id, group.at_work as u64 * u64::from(capacity));
        all.free_slots.set(id, ready.count_free_slots(capacity));
        all.best_keys[id] = ready.find_best_keys(capacity);
    }
}

impl GroupSummaries {
    /// Returns true if the summary of a group agrees with its rows, for the invariant checks.
    pub(super) fn describes(&self, id: AgentGroupId, group: &AgentGroupRows) -> bool {
        let ready = &group.ready;
        let capacity = group.key.capacity;

        self.populated.contains(id) != group.members.is_empty()
            && self.staffed.contains(id) == (group.at_work > 0)
            && self.ready.contains(id) != ready.is_empty()
            && self.ready_for_mail.contains(id) == ready.takes_mail()
            && self.members.get(id) == group.members.len() as u64
            && self.members_at_work.get(id) == group.at_work as u64
            && self.members_ready.get(id) == ready.len() as u64
            && self.slots.get(id) == group.at_work as u64 * u64::from(capacity)
            && self.free_slots.get(id) == ready.count_free_slots(capacity)
            && self.best_keys[id] == ready.find_best_keys(capacity)
    }
}
