//! Chooses the default language, in which visitors are served if no agent has their own.
//!
//! It depends on the agents who could take a chat, so that it always leads to one of them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::ids::*;
use crate::model::eligibility::{ChatGroup, ReachableQueue};
use crate::model::*;
use crate::state::State;
use crate::state::index::AgentGroupRows;

/// The primary subtag of English.
const ENGLISH: &str = "en";

impl State {
    /// Returns the default language of a chat group; `None` if no agent could take its chats.
    ///
    /// It is the workspace's, if an agent speaks that. Otherwise it is English, if half of the
    /// agents speak that. Otherwise it is their most common language.
    pub(crate) fn default_language(&self, chat_group: &ChatGroup) -> Option<Language> {
        let queue = self.queues.get(&chat_group.queue)?;
        let level = queue.last_step().language_level;

        // Conditional overflow may never apply, so its agents count only if there are no others.
        let mut groups = self.groups_apart_from_language(chat_group, |r| r.conditions.is_empty());
        if groups.is_empty() {
            groups = self.groups_apart_from_language(chat_group, |_| true);
        }

        if let Some(configured) = &self.workspace.default_language
            && groups
                .iter()
                .flat_map(|group| spoken_at(group, level))
                .any(|tag| self.form_distance(&[], configured, tag).is_some())
        {
            return Some(configured.clone());
        }
        common_language(&groups, level).cloned()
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
            if !checked.insert((&key.queue, &key.region, &key.skills, demands)) {
                return false;
            }

            let steps = &self.index.chat_groups[*id].steps;
            let cached = steps.first().and_then(|s| s.default_language.as_ref());
            cached != self.default_language_in_use(key).as_ref()
        })
    }

    /// Returns the agent groups that meet every requirement of the last step except the language.
    /// Considers the queues that `is_reached` accepts.
    pub(crate) fn groups_apart_from_language(
        &self,
        chat_group: &ChatGroup,
        is_reached: impl Fn(&ReachableQueue) -> bool,
    ) -> Vec<&AgentGroupRows> {
        let Some(queue) = self.queues.get(&chat_group.queue) else {
            return Vec::new();
        };
        let step = queue.last_step();
        let mut reach = self.reachable_queues(queue);
        reach.retain(is_reached);

        let mut groups = Vec::new();
        for via in &reach {
            groups.extend(self.agent_groups_of(&via.queue).filter(|group| {
                let fit = self.score_fit(chat_group, step, via, &group.key, Some(0));
                fit.is_ok() && !(group.key.bot && chat_group.people_only)
            }));
        }

        if reach.len() > 1 {
            groups.sort_by(|a, b| a.key.cmp(&b.key));
            groups.dedup_by(|a, b| a.key == b.key);
        }
        groups
    }
}

/// Returns the languages that an agent group speaks at `level` or better.
pub(crate) fn spoken_at(group: &AgentGroupRows, level: Level) -> impl Iterator<Item = &Language> {
    let spoken = group.key.languages.iter();
    spoken
        .filter(move |(_, has)| *has >= level)
        .map(|(tag, _)| tag)
}

/// Returns English if at least half of the agents speak it, and otherwise their most common
/// language. Regional forms count as one language.
fn common_language<'a>(groups: &[&'a AgentGroupRows], level: Level) -> Option<&'a Language> {
    let mut speakers: BTreeMap<&str, (usize, &Language)> = BTreeMap::new();
    for group in groups {
        // An agent's tags are sorted, so forms of one language are adjacent.
        let mut previous = "";
        for tag in spoken_at(group, level) {
            let primary = tag.as_str().split('-').next().unwrap_or_default();
            if std::mem::replace(&mut previous, primary) != primary {
                speakers.entry(primary).or_insert((0, tag)).0 += group.members.len();
            }
        }
    }

    let agents: usize = groups.iter().map(|group| group.members.len()).sum();
    let english = speakers.get(ENGLISH).filter(|(n, _)| 2 * n >= agents);
    let most_common = speakers.values().min_by_key(|(n, _)| Reverse(*n));
    english.or(most_common).map(|(_, tag)| *tag)
}
