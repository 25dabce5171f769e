//! Compares two indexes, for the invariant checks.

use std::collections::{BTreeMap, BTreeSet};

use super::{ChatGroupId, Index, QueueCounts};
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
        let counts = |i: &Index| {
            i.counts
                .iter()
                .filter(|(_, c)| **c != QueueCounts::default())
                .map(|(q, c)| (q.clone(), *c))
                .collect::<BTreeMap<_, _>>()
        };
        let talks = |i: &Index| {
            let some = i
                .conversations
                .iter()
                .filter(|(_, minutes)| !minutes.is_empty());
            some.map(|(q, minutes)| (q.clone(), minutes.clone()))
                .collect::<BTreeMap<_, _>>()
        };
        differ("deadlines", self.deadlines == other.deadlines)?;
        differ("holdings", self.holdings == other.holdings)?;
        differ("counts", counts(self) == counts(other))?;
        differ("conversations", talks(self) == talks(other))?;
        differ("arrivals", same_sets(&self.arrivals, &other.arrivals))?;
        differ("the backlog", same_sets(&self.backlog, &other.backlog))?;
        differ("parked chats", same_sets(&self.parked, &other.parked))?;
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
            let names: BTreeMap<ChatGroupId, &ChatGroup> = i
                .chat_group_ids
                .iter()
                .map(|(key, id)| (*id, key))
                .collect();
            let some = i.agent_groups.iter().filter(|b| !b.members.is_empty());
            let rows = some.map(|b| {
                (
                    b.key.clone(),
                    b.chat_groups
                        .iter()
                        .map(|(l, s)| (names[l].clone(), *s))
                        .collect::<BTreeSet<_>>(),
                )
            });
            rows.collect::<BTreeMap<_, _>>()
        };
        differ("eligible chat groups", reach(self) == reach(other))?;
        let heavy = |i: &Index| {
            let names = i.chat_group_ids.iter().map(|(key, id)| (*id, key));
            let names: BTreeMap<ChatGroupId, &ChatGroup> = names.collect();
            let rows = i.heavy.iter().map(|(l, s)| (names[l].clone(), *s));
            rows.collect::<BTreeSet<_>>()
        };
        differ("heavy chats", heavy(self) == heavy(other))?;
        let held = |i: &Index| {
            let names = i.chat_group_ids.iter().map(|(key, id)| (*id, key));
            let names: BTreeMap<ChatGroupId, &ChatGroup> = names.collect();
            let some = i
                .held
                .iter()
                .filter(|(_, chat_groups)| !chat_groups.is_empty());
            let rows = some.map(|(agent, chat_groups)| {
                let chat_groups = chat_groups.iter().map(|(l, s)| (names[l].clone(), *s));
                (agent.clone(), chat_groups.collect::<BTreeSet<_>>())
            });
            rows.collect::<BTreeMap<_, _>>()
        };
        differ("held chats", held(self) == held(other))?;
        differ("pages by node", self.pages == other.pages)?;
        differ("assists", self.assists == other.assists)?;
        differ("contacts", self.contacts == other.contacts)?;
        differ("sources", self.sources == other.sources)?;
        differ("transferred chats", self.transferred == other.transferred)?;
        differ("translations", self.untranslated == other.untranslated)?;
        differ("agents at work", self.at_work == other.at_work)?;
        differ("service", self.slides == other.slides)
    }
}

/// Compares two maps of sets. An empty set equals a missing one.
fn same_sets<K: Ord, V: Ord>(
    one: &BTreeMap<K, BTreeSet<V>>,
    other: &BTreeMap<K, BTreeSet<V>>,
) -> bool {
    let filled = one.iter().filter(|(_, set)| !set.is_empty());
    filled.eq(other.iter().filter(|(_, set)| !set.is_empty()))
}
