//! Chooses the default language, in which visitors are served if no agent has their own.
//!
//! It depends on the agents who could take a chat, so that it always leads to one of them.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::ids::*;
use crate::model::eligibility::{ChatGroup, ReachableQueue};
use crate::model::language::{ENGLISH, first_subtag};
use crate::model::*;
use crate::state::State;
use crate::state::index::AgentGroupRows;
use crate::state::index::group_set::GroupSet;

impl State {
    /// Returns the default language of a chat group; `None` if no agent could take its chats.
    ///
    /// It is the workspace's, if an agent speaks that. Otherwise it is English, if half of the
    /// agents speak that. Otherwise it is their most common language.
    pub(crate) fn default_language(&self, chat_group: &ChatGroup) -> Option<Language> {
        let queue = self.queues.get(&chat_group.queue)?;
        let level = queue.last_step().language_level;

        // Conditional overflow may never apply, so its agents count only if there are no others.
        let mut groups = self.select_apart_from_language(chat_group, |r| r.conditions.is_empty());
        if !self.has_members(&groups) {
            groups = self.select_apart_from_language(chat_group, |_| true);
        }

        if let Some(configured) = &self.workspace.default_language
            && self.has_members(&groups.intersect(&self.select_speakers_of(configured, level)))
        {
            return Some(configured.clone());
        }
        self.find_common_language(&groups, level).cloned()
    }

    fn has_members(&self, groups: &GroupSet) -> bool {
        groups.overlaps(&self.index.summaries.populated)
    }

    /// Returns English if at least half of the agents speak it, and otherwise their most common
    /// language. Regional forms count as one language, and the first group's form stands for it.
    fn find_common_language(&self, groups: &GroupSet, level: Level) -> Option<&Language> {
        let index = &self.index;
        let members = &index.summaries.members;
        let select_speakers = |primary: &str| {
            let is_form = |tag: &Language| first_subtag(tag) == primary;
            groups.intersect(&index.attributes.select_speakers(level, is_form))
        };
        let count_speakers = |primary: &str| members.sum(&select_speakers(primary));

        let mut others = groups.clone();
        let english = others.take_shared(&select_speakers(ENGLISH));
        let primary = if members.sum(&english) >= members.sum(&others) {
            ENGLISH
        } else {
            let spoken = BTreeSet::from_iter(index.attributes.speakers.keys().map(first_subtag));
            spoken
                .into_iter()
                .min_by_key(|primary| Reverse(count_speakers(primary)))?
        };

        let first = index.sort_groups(&select_speakers(primary)).next()?;
        spoken_at(&index.agent_groups[first], level).find(|tag| first_subtag(tag) == primary)
    }

    /// Returns the [`Self::default_language`] if a step of the queue allows it.
    pub(crate) fn default_language_in_use(&self, chat_group: &ChatGroup) -> Option<Language> {
        let steps = self.queues.get(&chat_group.queue)?.effective_steps();
        if !steps.iter().any(|step| step.default_language) {
            return None;
        }

        self.default_language(chat_group)
    }

    /// Returns true if a change of agents has outdated the default language of a chat group.
    pub(crate) fn default_languages_changed(&self) -> bool {
        let mut checked = BTreeSet::new();
        self.index.chat_group_ids.iter().any(|(key, id)| {
            // Groups that differ only in languages or holds share their default language.
            let demands = (key.weight, key.interrupting, key.people_only);
            let reach = (&key.queue, &key.stand_in, key.is_for_members());
            if !checked.insert((reach, &key.region, &key.skills, demands)) {
                return false;
            }

            let steps = &self.index.chat_groups[*id].steps;
            let cached = steps.first().and_then(|s| s.default_language.as_ref());
            cached != self.default_language_in_use(key).as_ref()
        })
    }

    /// Returns the groups of [`Self::select_apart_from_language`] that have members, by key.
    pub(crate) fn groups_apart_from_language(
        &self,
        chat_group: &ChatGroup,
        is_reached: impl Fn(&ReachableQueue) -> bool,
    ) -> Vec<&AgentGroupRows> {
        let groups = self.select_apart_from_language(chat_group, is_reached);
        let ids = self.index.sort_groups(&groups);
        ids.map(|id| &self.index.agent_groups[id]).collect()
    }
}

/// Returns the languages that an agent group speaks at `level` or better.
pub(crate) fn spoken_at(group: &AgentGroupRows, level: Level) -> impl Iterator<Item = &Language> {
    let spoken = group.key.languages.iter();
    spoken
        .filter(move |(_, has)| *has >= level)
        .map(|(tag, _)| tag)
}
