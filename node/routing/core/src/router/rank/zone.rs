//! Prefers the office that shares the customer's day.
//!
//! # Problem
//! A customer writes again in her own daytime, so her agent should be awake then. But the offices
//! overlap when one has its peak and the next its quiet morning, and the nearest agent may be the
//! last free speaker of another language.
//!
//! # Idea
//! The zone only ranks free agents who fit equally, so it makes no chat wait. The proposer measures
//! how far each office's clock is from the customer's. The nearest staffed office wins, unless:
//!
//! - its agent is clearly busier than a colleague elsewhere,
//! - the office as a whole is clearly busier than the others, or
//! - the chat would take one of the last free slots for another of the agent's languages.
//!
//! A [`ZoneSurvey`] counts the slots for the last two once per match. It adds up the index's
//! summaries, and visits no single agent.
//!
//! # Rejected alternatives
//! The benchmark's week has about the same service levels with each of these.
//!
//! - Sparing every agent with a second language. Clearly fewer customers reach their own office.
//! - Keeping several slots for each language. An idle agent would then count as scarce.
//! - Putting the zone before the load, or letting it outweigh one chat of three. The offices' loads
//!   drift apart, and an agent gets a second chat while a colleague has none.
//! - Only breaking ties of occupancy. That does as well if everybody has three slots. But unequal
//!   capacities rarely tie, and free agents with one slot always do, so one office would fill up.

use std::collections::BTreeMap;

use crate::ids::RegionId;
use crate::model::Strategy;
use crate::model::language::first_subtag;
use crate::router::MatchContext;
use crate::state::index::AgentGroupId;
use crate::state::index::group_set::GroupSet;
use crate::state::{Chat, State};

/// The occupancy, in thousandths, by which an agent of the nearest office may exceed a colleague.
const AGENT_LEAD_MAX: u64 = 200;
/// The occupancy, in thousandths, by which an office may exceed the others together.
const OFFICE_LEAD_MAX: u64 = 200;
/// The free slots that a language must keep for its speakers not to be scarce.
const SPARE_SLOTS_MIN: u64 = 1;

/// The part of an agent's rank that the customer's time zone decides. Compared field by field;
/// smaller is better.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ZoneRank {
    /// The agent's occupancy, plus [`AGENT_LEAD_MAX`] unless the zone favours them. Zero if the
    /// strategy ignores the load.
    pub load: u64,
    /// True if another of the agent's languages is short of free slots.
    pub is_scarce: bool,
    /// True if the agent's office is clearly busier than the others.
    pub is_office_busy: bool,
    /// Minutes between the local times of the customer and the agent's office.
    pub distance: u32,
}

/// The slots of the people at work who are eligible for one chat.
#[derive(Default)]
pub(crate) struct ZoneSurvey {
    all: SlotCount,
    offices: BTreeMap<RegionId, SlotCount>,
    /// The distance of the nearest of these offices.
    nearest: u32,
    /// The groups that are fluent in a language that this chat would leave short of free slots.
    scarce: GroupSet,
}

/// The part of a [`ZoneRank`] that all people of an office share.
#[derive(Clone, Copy)]
pub(super) struct OfficeZone {
    distance: u32,
    is_nearest: bool,
    is_busy: bool,
    /// False if the strategy ignores the load.
    counts_load: bool,
}

impl OfficeZone {
    #[inline]
    pub fn rank(self, strategy_key: u64, is_scarce: bool) -> ZoneRank {
        let is_favoured = self.is_nearest && !is_scarce && !self.is_busy;

        ZoneRank {
            load: match (self.counts_load, is_favoured) {
                (false, _) => 0,
                (true, true) => strategy_key,
                (true, false) => strategy_key + AGENT_LEAD_MAX,
            },
            is_scarce,
            is_office_busy: self.is_busy,
            distance: self.distance,
        }
    }
}

#[derive(Clone, Copy, Default)]
struct SlotCount {
    used: u64,
    total: u64,
}

impl ZoneSurvey {
    fn is_office_busy(&self, region: &RegionId) -> bool {
        let own = self.offices.get(region).copied().unwrap_or_default();
        let others = (self.all.used - own.used) * 1000 / (self.all.total - own.total).max(1);

        // One slot is not a pile, although it is a large share of a small office.
        own.used.saturating_sub(1) * 1000 > (others + OFFICE_LEAD_MAX) * own.total
    }
}

impl State {
    /// Ranks a member of an agent group by the customer's zone. All agents are equal if the zone
    /// has no say.
    pub(super) fn rank_zone(
        &self,
        context: &MatchContext,
        id: AgentGroupId,
        strategy_key: u64,
    ) -> ZoneRank {
        let group = &self.index.agent_groups[id].key;
        let Some(office) = self.assess_office(context, &group.region, group.bot) else {
            return ZoneRank::default();
        };

        let survey = self.find_survey(context);
        office.rank(strategy_key, survey.is_some_and(|s| s.scarce.contains(id)))
    }

    /// Returns the standing of an office's people or bots; `None` if the zone has no say.
    pub(super) fn assess_office(
        &self,
        context: &MatchContext,
        region: &RegionId,
        is_bot: bool,
    ) -> Option<OfficeZone> {
        if is_bot {
            return None;
        }

        let survey = self.find_survey(context)?;
        let distance = find_distance(context.chat, region);
        Some(OfficeZone {
            distance,
            is_nearest: distance == survey.nearest,
            is_busy: survey.is_office_busy(region),
            counts_load: context.strategy != Strategy::LongestIdle,
        })
    }

    fn find_survey<'a>(&self, context: &'a MatchContext) -> Option<&'a ZoneSurvey> {
        let survey = context.zones.get_or_init(|| self.survey_zones(context));
        survey.as_ref()
    }

    /// Returns `None` if the strategy takes turns, or no office at work is nearer than another.
    fn survey_zones(&self, context: &MatchContext) -> Option<ZoneSurvey> {
        let chat = context.chat;
        if context.takes_turns() || chat.visit.zone_distances.is_empty() {
            return None;
        }

        let summaries = &self.index.summaries;
        let eligible: GroupSet = context.open_routes().map(|(_, groups)| groups).collect();
        let mut people = eligible.intersect(&summaries.staffed);
        people.remove_all(&self.index.attributes.bots);

        let mut survey = ZoneSurvey::default();
        let offices = self.index.attributes.regions.iter();
        for (region, office) in offices.filter(|(_, office)| office.overlaps(&people)) {
            let groups = office.intersect(&people);
            let total = summaries.slots.sum(&groups);
            let used = total - summaries.free_slots.sum(&groups);

            survey
                .offices
                .insert(region.clone(), SlotCount { used, total });
            survey.all.used += used;
            survey.all.total += total;
        }

        let mut distances = survey.offices.keys().map(|id| find_distance(chat, id));
        survey.nearest = distances.clone().min()?;
        distances.find(|distance| *distance > survey.nearest)?;

        survey.scarce = self.select_scarce_speakers(context, &people);
        Some(survey)
    }

    /// Selects the fluent speakers of the languages for which a chat would leave `people` too few
    /// free slots.
    fn select_scarce_speakers(&self, context: &MatchContext, people: &GroupSet) -> GroupSet {
        let summaries = &self.index.summaries;
        let ready = people.intersect(&summaries.ready);
        let needed = u64::from(context.chat.weight) + SPARE_SLOTS_MIN;
        let has_enough = |speakers: &GroupSet| {
            let mut free = 0;
            ready.iter_shared(speakers).any(|id| {
                free += summaries.free_slots.get(id);
                free >= needed
            })
        };

        // Sparing the chat's own language would favour its weakest speakers.
        let own = context.rows.key.languages.first();
        let own = own.map(|(tag, _)| first_subtag(tag));
        let languages = self.index.attributes.languages.iter();
        languages
            .filter(|(language, _)| Some(language.as_str()) != own)
            .map(|(_, speakers)| &speakers.fluent)
            .filter(|speakers| speakers.overlaps(people) && !has_enough(speakers))
            .collect()
    }
}

/// Returns the minutes between a customer's and an office's local times. An office that was added
/// after the chat's start is the farthest.
pub(crate) fn find_distance(chat: &Chat, region: &RegionId) -> u32 {
    let mut distances = chat.visit.zone_distances.iter();
    let found = distances.find(|(id, _)| id == region);
    found.map_or(u32::MAX, |(_, minutes)| *minutes)
}
