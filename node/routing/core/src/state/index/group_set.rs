//! Sets of agent groups, with one bit for each group.

use super::AgentGroupId;
use crate::model::eligibility::Eligibility;

const WORD_BITS: usize = u64::BITS as usize;

/// A set of agent groups.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupSet(Vec<u64>);

impl GroupSet {
    pub fn insert(&mut self, id: AgentGroupId) {
        self.grow_to(id / WORD_BITS + 1);
        self.0[id / WORD_BITS] |= 1 << (id % WORD_BITS);
    }

    pub fn remove(&mut self, id: AgentGroupId) {
        if let Some(word) = self.0.get_mut(id / WORD_BITS) {
            *word &= !(1 << (id % WORD_BITS));
        }
    }

    /// Inserts or removes a group.
    pub fn set(&mut self, id: AgentGroupId, is_member: bool) {
        if is_member {
            self.insert(id);
        } else {
            self.remove(id);
        }
    }

    /// Adds all groups of another set.
    pub fn insert_all(&mut self, other: &Self) {
        self.grow_to(other.0.len());
        for (word, more) in self.0.iter_mut().zip(&other.0) {
            *word |= more;
        }
    }

    /// Removes the groups that are in another set.
    pub fn remove_all(&mut self, other: &Self) {
        for (word, taken) in self.0.iter_mut().zip(&other.0) {
            *word &= !taken;
        }
    }

    /// Removes the groups that are in another set, and returns them.
    pub fn take_shared(&mut self, other: &Self) -> Self {
        let shared = self.intersect(other);
        self.remove_all(&shared);
        shared
    }

    /// Returns the groups that are in both sets.
    pub fn intersect(&self, other: &Self) -> Self {
        Self(self.0.iter().zip(&other.0).map(|(a, b)| a & b).collect())
    }

    #[inline]
    pub fn contains(&self, id: AgentGroupId) -> bool {
        let word = self.0.get(id / WORD_BITS);
        word.is_some_and(|word| word & (1 << (id % WORD_BITS)) != 0)
    }

    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Returns true if a group is in both sets.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.0.iter().zip(&other.0).any(|(a, b)| a & b != 0)
    }

    /// Returns the number of groups that are in both sets.
    pub fn count_shared(&self, other: &Self) -> u64 {
        let words = self.0.iter().zip(&other.0);
        words.map(|(a, b)| u64::from((a & b).count_ones())).sum()
    }

    /// Returns true if every group is in the other set too.
    pub fn is_subset(&self, other: &Self) -> bool {
        let (both, beyond) = self.0.split_at(self.0.len().min(other.0.len()));
        both.iter().zip(&other.0).all(|(a, b)| a & !b == 0) && beyond.iter().all(|a| *a == 0)
    }

    /// Iterates by id. Ids differ between replicas, so no decision may depend on this order.
    pub fn iter(&self) -> GroupIds<'_> {
        self.iter_shared(self)
    }

    /// Iterates over the groups that are in both sets, by id.
    pub fn iter_shared<'a>(&'a self, other: &'a Self) -> GroupIds<'a> {
        GroupIds {
            words: &self.0,
            masks: &other.0,
            next_word: 0,
            bits: 0,
        }
    }

    fn grow_to(&mut self, words: usize) {
        if self.0.len() < words {
            self.0.resize(words, 0);
        }
    }
}

impl FromIterator<AgentGroupId> for GroupSet {
    fn from_iter<I: IntoIterator<Item = AgentGroupId>>(ids: I) -> Self {
        let mut set = Self::default();
        ids.into_iter().for_each(|id| set.insert(id));
        set
    }
}

/// Collects the union of sets.
impl<'a> FromIterator<&'a GroupSet> for GroupSet {
    fn from_iter<I: IntoIterator<Item = &'a GroupSet>>(sets: I) -> Self {
        let mut union = Self::default();
        sets.into_iter().for_each(|set| union.insert_all(set));
        union
    }
}

/// An iterator over the groups that two sets share.
pub(crate) struct GroupIds<'a> {
    words: &'a [u64],
    masks: &'a [u64],
    next_word: usize,
    /// The remaining bits of the word before `next_word`.
    bits: u64,
}

impl Iterator for GroupIds<'_> {
    type Item = AgentGroupId;

    #[inline]
    fn next(&mut self) -> Option<AgentGroupId> {
        while self.bits == 0 {
            self.bits = self.words.get(self.next_word)? & self.masks.get(self.next_word)?;
            self.next_word += 1;
        }

        let bit = self.bits.trailing_zeros() as usize;
        self.bits &= self.bits - 1;
        Some((self.next_word - 1) * WORD_BITS + bit)
    }
}

/// A number for each agent group, stored so that the sum over a set takes 64 groups at a time.
///
/// Set `n` has the groups whose number has bit `n`. A group with 5 is thus in sets 0 and 2, and
/// adds 1 + 4 to a sum.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupCounts(Vec<GroupSet>);

impl GroupCounts {
    pub fn set(&mut self, id: AgentGroupId, count: u64) {
        while count >> self.0.len() != 0 {
            self.0.push(GroupSet::default());
        }
        for (bit, groups) in self.0.iter_mut().enumerate() {
            groups.set(id, (count >> bit) & 1 == 1);
        }
    }

    pub fn get(&self, id: AgentGroupId) -> u64 {
        let bits = self.0.iter().enumerate();
        bits.map(|(bit, groups)| u64::from(groups.contains(id)) << bit)
            .sum()
    }

    /// Returns the sum of the numbers of some groups.
    pub fn sum(&self, among: &GroupSet) -> u64 {
        let bits = self.0.iter().enumerate();
        bits.map(|(bit, groups)| groups.count_shared(among) << bit)
            .sum()
    }
}

/// An agent group that is eligible for a chat group, with its route.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EligibleGroup {
    pub entry: Eligibility,
    pub agent_group: AgentGroupId,
}

/// The agent groups that are eligible at one step of a chat group, as a set for each route.
///
/// All iterators return the best fit first. The groups of one route come in the order of their ids,
/// on which no decision may depend.
#[derive(Clone, Debug, Default)]
pub(crate) struct StepFits(Vec<(Eligibility, GroupSet)>);

impl StepFits {
    /// Makes groups eligible by a route.
    pub fn insert(&mut self, entry: Eligibility, groups: &GroupSet) {
        match self.0.binary_search_by_key(&entry, |(known, _)| *known) {
            Ok(at) => self.0[at].1.insert_all(groups),
            Err(at) => self.0.insert(at, (entry, groups.clone())),
        }
    }

    /// Returns each route with its groups.
    pub fn routes(&self) -> &[(Eligibility, GroupSet)] {
        &self.0
    }

    /// Returns each group once for each of its routes.
    pub fn iter(&self) -> impl Iterator<Item = EligibleGroup> {
        self.select(|_| true)
    }

    /// Returns the groups of the accepted routes, without visiting the others.
    pub fn select(
        &self,
        accepts: impl Fn(&Eligibility) -> bool,
    ) -> impl Iterator<Item = EligibleGroup> {
        let accepted = self.0.iter().filter(move |(entry, _)| accepts(entry));
        accepted.flat_map(|(entry, groups)| {
            groups.iter().map(move |agent_group| EligibleGroup {
                entry: *entry,
                agent_group,
            })
        })
    }

    /// Returns the routes of one group.
    pub fn routes_of(&self, agent_group: AgentGroupId) -> impl Iterator<Item = EligibleGroup> {
        let routes = self.0.iter();
        routes
            .filter(move |(_, groups)| groups.contains(agent_group))
            .map(move |&(entry, _)| EligibleGroup { entry, agent_group })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::{GroupCounts, GroupSet};

    proptest! {
        #[test]
        fn counts_add_up_to_their_last_values(
            changes in vec((0..150_usize, 0..300_u64), 0..100),
            ids in btree_set(0..200_usize, 0..99),
        ) {
            let mut counts = GroupCounts::default();
            changes.iter().for_each(|(id, count)| counts.set(*id, *count));

            let last = BTreeMap::from_iter(changes);
            let sum: u64 = ids.iter().filter_map(|id| last.get(id)).sum();
            prop_assert_eq!(counts.sum(&ids.into_iter().collect()), sum);
            prop_assert!(last.iter().all(|(id, count)| counts.get(*id) == *count));
        }

        #[test]
        fn sets_of_unequal_lengths_act_as_ordered_sets(
            a in btree_set(0..200_usize, 0..6), b in btree_set(0..200_usize, 0..300),
        ) {
            let list = |set: &GroupSet| set.iter().collect::<BTreeSet<_>>();
            for (a, b) in [(&a, &b), (&b, &a)] {
                let mut one: GroupSet = a.iter().copied().collect();
                let other: GroupSet = b.iter().copied().collect();

                prop_assert!((0..300).all(|id| one.contains(id) == a.contains(&id)));
                prop_assert_eq!(one.overlaps(&other), !a.is_disjoint(b));
                prop_assert_eq!(one.is_subset(&other), a.is_subset(b));
                prop_assert_eq!(list(&[&one, &other].into_iter().collect()), a | b);
                prop_assert_eq!(one.iter_shared(&other).collect::<BTreeSet<_>>(), a & b);
                prop_assert_eq!(list(&one.take_shared(&other)), a & b);
                prop_assert_eq!(list(&one), a - b);

                (0..300).for_each(|id| one.remove(id));
                prop_assert_eq!(one.iter().next(), None);
            }
        }
    }
}
