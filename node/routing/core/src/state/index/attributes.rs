//! Finds the agent groups that have an attribute, such as a language or a skill.

use std::collections::BTreeMap;

use super::AgentGroupId;
use super::group_set::GroupSet;
use crate::ids::*;
use crate::model::Level;
use crate::model::eligibility::AgentGroup;
use crate::model::language::first_subtag;

/// The agent groups by each attribute of their keys. Includes the groups without members.
#[derive(Clone, Debug, Default)]
pub(crate) struct AttributeIndex {
    pub regions: BTreeMap<RegionId, GroupSet>,
    pub teams: BTreeMap<String, GroupSet>,
    pub bots: GroupSet,
    /// The groups whose sessions have a scope.
    pub scoped: GroupSet,
    /// The groups of `scoped` by each queue that they cover.
    pub scopes: BTreeMap<QueueId, GroupSet>,
    /// Groups by whether a chat interrupts, then by their load limit for it.
    load_limits: BTreeMap<(bool, u32), GroupSet>,
    /// Groups by queue, then by their rank in it.
    ranks: BTreeMap<QueueId, BTreeMap<u32, GroupSet>>,
    pub speakers: BTreeMap<Language, BTreeMap<SpeakerKind, GroupSet>>,
    /// Groups by the first subtag of a language, and then by their best level in any of its forms.
    pub languages: BTreeMap<String, ByLevel<GroupSet>>,
    /// The number of `languages` that each group has, by group id.
    pub language_counts: Vec<ByLevel<u8>>,
    /// Groups with their levels. These are lists, because there may be as many skills as agents.
    skills: BTreeMap<SkillId, Vec<(AgentGroupId, u32)>>,
}

/// The attributes by which the rules tell the speakers of one language tag apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SpeakerKind {
    pub level: Level,
    pub bot: bool,
}

/// One value for each level that the ranking tells apart. Compared field by field, so no number of
/// weak languages outweighs a fluent one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ByLevel<T> {
    /// The value for fluent and native speakers.
    pub fluent: T,
    pub working: T,
    pub translated: T,
}

impl<T> ByLevel<T> {
    /// Returns the value for the best level among some forms of a language.
    pub fn select_best(&mut self, forms: &[(Language, Level)]) -> &mut T {
        match forms.iter().map(|(_, level)| *level).max() {
            Some(Level::Translated) => &mut self.translated,
            Some(Level::Working) => &mut self.working,
            _ => &mut self.fluent,
        }
    }
}

impl AttributeIndex {
    /// Adds a new group. Its key never changes, and only a reindex removes it.
    pub fn insert(&mut self, id: AgentGroupId, key: &AgentGroup) {
        let add = |groups: &mut GroupSet| groups.insert(id);

        add(self.regions.entry(key.region.clone()).or_default());
        if let Some(team) = &key.team {
            add(self.teams.entry(team.clone()).or_default());
        }
        if key.bot {
            add(&mut self.bots);
        }
        if let Some(scope) = &key.scope {
            add(&mut self.scoped);
            for queue in &scope.queues {
                add(self.scopes.entry(queue.clone()).or_default());
            }
        }
        for interrupting in [false, true] {
            let limit = (interrupting, key.load_limit(interrupting));
            add(self.load_limits.entry(limit).or_default());
        }

        for served in &key.queues {
            let ranks = self.ranks.entry(served.queue.clone()).or_default();
            add(ranks.entry(served.rank).or_default());
        }
        for &(ref tag, level) in &key.languages {
            let kinds = self.speakers.entry(tag.clone()).or_default();
            let bot = key.bot;
            add(kinds.entry(SpeakerKind { level, bot }).or_default());
        }
        for (skill, level) in &key.skills {
            let skilled = self.skills.entry(skill.clone()).or_default();
            skilled.push((id, *level));
        }

        let mut counts = ByLevel::default();
        let spoken = &key.languages;
        for forms in spoken.chunk_by(|(a, _), (b, _)| first_subtag(a) == first_subtag(b)) {
            let language = first_subtag(&forms[0].0).to_owned();
            add(self
                .languages
                .entry(language)
                .or_default()
                .select_best(forms));
            *counts.select_best(forms) += 1;
        }
        self.language_counts.push(counts);
    }

    /// Returns the groups that serve a queue, as one set for each rank.
    pub fn list_ranks(&self, queue: &QueueId) -> impl Iterator<Item = &GroupSet> + use<'_> {
        self.ranks.get(queue).into_iter().flat_map(BTreeMap::values)
    }

    /// Returns the groups that serve one of the queues.
    pub fn select_serving<'a>(&self, queues: impl Iterator<Item = &'a QueueId>) -> GroupSet {
        queues.flat_map(|queue| self.list_ranks(queue)).collect()
    }

    /// Returns the groups whose load limit admits a chat of `weight`.
    pub fn select_large_enough(&self, weight: u32, interrupting: bool) -> GroupSet {
        let limits = self.list_load_limits(interrupting);
        let large = limits.filter(|(limit, _)| *limit >= weight);
        large.map(|(_, groups)| groups).collect()
    }

    /// Returns each load limit for a chat, lowest first, with the groups that have it.
    pub fn list_load_limits(&self, interrupting: bool) -> impl Iterator<Item = (u32, &GroupSet)> {
        let limits = (interrupting, 0)..=(interrupting, u32::MAX);
        let sets = self.load_limits.range(limits);
        sets.map(|((_, limit), groups)| (*limit, groups))
    }

    /// Returns each tag that some groups speak at `level` or better, in order, with those groups.
    pub fn list_spoken<'a>(
        &'a self,
        level: Level,
        among: &GroupSet,
    ) -> impl Iterator<Item = (&'a Language, GroupSet)> {
        self.speakers.iter().filter_map(move |(tag, kinds)| {
            let able = kinds.iter().filter(|(kind, _)| kind.level >= level);
            let speakers = GroupSet::from_iter(able.map(|(_, groups)| groups));
            speakers
                .overlaps(among)
                .then(|| (tag, speakers.intersect(among)))
        })
    }

    /// Returns the groups that speak an accepted tag at `level` or better.
    pub fn select_speakers(&self, level: Level, accepts: impl Fn(&Language) -> bool) -> GroupSet {
        let accepted = self.speakers.iter().filter(|(tag, _)| accepts(tag));
        accepted
            .flat_map(|(_, kinds)| kinds)
            .filter(|(kind, _)| kind.level >= level)
            .map(|(_, groups)| groups)
            .collect()
    }

    /// Returns the groups that have a skill, with their levels.
    pub fn list_skilled(&self, skill: &SkillId) -> &[(AgentGroupId, u32)] {
        self.skills.get(skill).map_or(&[], Vec::as_slice)
    }

    /// Returns the highest level of a skill among some groups, but at most `wanted`; 0 = none of
    /// them has it.
    pub fn find_level_up_to(&self, skill: &SkillId, wanted: u32, among: &GroupSet) -> u32 {
        let mut highest = 0;
        for &(id, level) in self.list_skilled(skill) {
            if among.contains(id) {
                highest = highest.max(level);
            }
            if highest >= wanted {
                return wanted;
            }
        }
        highest
    }

    /// Returns the groups that have a skill at `level` or better.
    pub fn select_skilled(&self, skill: &SkillId, level: u32) -> GroupSet {
        let skilled = self.list_skilled(skill).iter();
        skilled
            .filter(|(_, has)| *has >= level)
            .map(|(id, _)| *id)
            .collect()
    }
}
