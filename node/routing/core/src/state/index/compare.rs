//! Compares two indexes, for the invariant checks.

use std::collections::{BTreeMap, BTreeSet};

use super::{ChatGroupId, Index};
use crate::model::eligibility::ChatGroup;

impl Index {
    /// Compares two indexes, ignoring the ids of agent groups and chat groups.
    pub(crate) fn same_as(&self, other: &Index) -> Result<(), String> {
        let differ = |what: &str, same: bool| {
            if same {
                Ok(())
            } else {
                Err(format!("10: the index of {what} does not match the state"))
            }
        };
        let order = |i: &Index| {
            let some = i.order.iter().filter(|(_, s)| !s.is_empty());
            some.map(|(q, s)| (q.clone(), s.iter().cloned().collect::<Vec<_>>()))
                .collect::<BTreeMap<_, _>>()
        };
        differ("deadlines", self.deadlines == other.deadlines)?;
        differ("holdings", self.holdings == other.holdings)?;
        differ("counts", same_maps(&self.counts, &other.counts))?;
        let same_conversations = same_maps(&self.conversations, &other.conversations);
        differ("conversations", same_conversations)?;
        differ("arrivals", same_maps(&self.arrivals, &other.arrivals))?;
        differ("the backlog", same_maps(&self.backlog, &other.backlog))?;
        differ("parked chats", same_maps(&self.parked, &other.parked))?;
        differ("late waits", self.late == other.late)?;
        differ("turns", self.turns == other.turns)?;
        differ("order", order(self) == order(other))?;
        differ("sessions by node", self.nodes == other.nodes)?;
        differ(
            "personal schedules",
            self.personal_schedules == other.personal_schedules,
        )?;
        differ("agents by schedule", self.by_schedule == other.by_schedule)?;
        let ready = |i: &Index| {
            let some = i.agent_groups.iter().filter(|b| !b.members.is_empty());
            some.map(|b| {
                let rows = (
                    b.members.clone(),
                    b.schedules.clone(),
                    b.ready.clone(),
                    b.at_work,
                );
                (b.key.clone(), rows)
            })
            .collect::<BTreeMap<_, _>>()
        };
        differ("ready agents", ready(self) == ready(other))?;
        let is_summarised = (0..self.agent_groups.len()).all(|id| self.is_summary_correct(id));
        differ("summaries of agent groups", is_summarised)?;
        let is_sorted = self.agent_group_ids.values().eq(&self.agent_group_order);
        differ("sorted agent groups", is_sorted)?;
        let waiting = |i: &Index| {
            let rows = i
                .chat_group_ids
                .iter()
                .map(|(key, id)| (key.clone(), i.chat_groups[*id].waiting.clone()));
            rows.filter(|(_, w)| w.iter().any(|s| !s.is_empty()))
                .collect::<BTreeMap<_, _>>()
        };
        differ("chat groups", waiting(self) == waiting(other))?;
        let reach = |i: &Index| {
            let keys = i.chat_group_keys();
            let named = i.waiting_steps.iter().map(|((id, step), eligible)| {
                let groups = i
                    .sort_groups(eligible)
                    .map(|b| i.agent_groups[b].key.clone());
                ((keys[id].clone(), *step), Vec::from_iter(groups))
            });
            named.collect::<BTreeMap<_, _>>()
        };
        differ("eligible chat groups", reach(self) == reach(other))?;
        let heavy = |i: &Index| name_steps(&i.chat_group_keys(), &i.heavy);
        differ("heavy chats", heavy(self) == heavy(other))?;
        let held = |i: &Index| {
            let keys = i.chat_group_keys();
            let rows = i.held.iter();
            rows.map(|(agent, steps)| (agent.clone(), name_steps(&keys, steps)))
                .collect::<BTreeMap<_, _>>()
        };
        differ("held chats", same_maps(&held(self), &held(other)))?;
        differ("pages by node", self.pages == other.pages)?;
        differ("assists", self.assists == other.assists)?;
        differ("contacts", self.contacts == other.contacts)?;
        differ("addresses", self.addresses == other.addresses)?;
        differ("references", self.references == other.references)?;
        differ("sources", self.sources == other.sources)?;
        differ("networks", self.networks == other.networks)?;
        differ("avoiding chats", self.avoiding == other.avoiding)?;
        differ("translations", self.untranslated == other.untranslated)?;
        differ("agents at work", self.at_work == other.at_work)?;
        differ("service", self.slides == other.slides)
    }

    fn chat_group_keys(&self) -> BTreeMap<ChatGroupId, &ChatGroup> {
        let ids = self.chat_group_ids.iter();
        ids.map(|(key, id)| (*id, key)).collect()
    }
}

/// Replaces the id of each step's chat group with its key.
fn name_steps(
    keys: &BTreeMap<ChatGroupId, &ChatGroup>,
    steps: &BTreeSet<(ChatGroupId, usize)>,
) -> BTreeSet<(ChatGroup, usize)> {
    let named = steps.iter().map(|(id, step)| (keys[id].clone(), *step));
    named.collect()
}

/// Compares two maps. An empty value equals a missing one.
fn same_maps<K: Ord, V: Default + PartialEq>(one: &BTreeMap<K, V>, other: &BTreeMap<K, V>) -> bool {
    let empty = V::default();
    let filled = one.iter().filter(|(_, value)| **value != empty);
    filled.eq(other.iter().filter(|(_, value)| **value != empty))
}
