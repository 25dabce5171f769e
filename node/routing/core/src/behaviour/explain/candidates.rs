//! Collects the candidates recorded with a decision, and the reason for or against each.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::*;
use crate::limits::CANDIDATES_MAX;
use crate::model::eligibility::{HoldScope, Ineligibility, RELATED};
use crate::model::reason::{Candidate, DecisionReason};
use crate::model::*;
use crate::router::MatchContext;
use crate::router::rank::AgentRank;
use crate::router::rank::sun::SunOrder;
use crate::router::rank::zone::find_distance;
use crate::state::index::AgentGroupId;
use crate::state::index::group_set::{EligibleGroup, GroupSet};
use crate::state::{Chat, State};

/// Maximum eligible agents recorded with a decision, including the chosen one.
const ELIGIBLE_SAMPLE: usize = 3;
/// Maximum absent agents recorded.
const ABSENT_SAMPLE: usize = 2;
/// Maximum ineligible agent groups recorded.
const INELIGIBLE_SAMPLE: usize = 2;
/// Maximum eligible agent groups examined.
const GROUP_SAMPLE: usize = 16;
/// Maximum members of one group examined for rejections.
const MEMBER_SAMPLE: usize = 4;

impl State {
    /// Returns the candidates of a decision: the chosen agent if any, runners-up, then rejected
    /// agents.
    ///
    /// Unless the chat is traced, this is a sample, so that recording costs no more than deciding.
    pub(in crate::behaviour) fn collect_candidates(
        &self,
        context: &MatchContext,
        chosen: Option<&AgentRank>,
        sun: &SunOrder,
    ) -> Vec<Candidate> {
        if self.traced_chat.as_ref() == Some(&context.chat.id) {
            return self.all_candidates(context, chosen, sun);
        }
        let mut eligible: Vec<AgentRank> = chosen.cloned().into_iter().collect();
        eligible.extend(chosen.and_then(|chosen| self.sample_other_office(context, chosen, sun)));
        let mut rejected = Vec::with_capacity(CANDIDATES_MAX);
        let (agent_groups, more) = self.best_agent_groups(context);
        // Report "no other agent was free" only if it is certain.
        let mut all_seen = !more;
        for id in &agent_groups {
            let rows = &Vec::from_iter(context.routes_of(*id));
            let agent_group = &self.index.agent_groups[*id];
            let mut excluded = 0;
            for agent in agent_group.ready.iter() {
                if eligible.iter().any(|known| known.agent == *agent) {
                    continue;
                }
                if eligible.len() == ELIGIBLE_SAMPLE || excluded == MEMBER_SAMPLE {
                    all_seen = false;
                    break;
                }
                match self.evaluate_agent(context, *id, rows, agent, sun) {
                    Ok(preference) => eligible.push(preference),
                    Err(refusal) => {
                        excluded += 1;
                        rejected.push(refusal);
                    }
                }
            }
            let all_ready = agent_group.ready.len() == agent_group.members.len();
            if !all_ready && rejected.len() < CANDIDATES_MAX {
                let others = agent_group.members.iter().take(MEMBER_SAMPLE);
                let others = others.filter(|a| self.index.ready_row(a).is_none());
                rejected.extend(
                    others.filter_map(|a| self.evaluate_agent(context, *id, rows, a, sun).err()),
                );
            }
        }
        // Sample one member of each reachable but ineligible group.
        let first = |b: AgentGroupId| Some((b, self.index.agent_groups[b].members.first()?));
        let misfits = self
            .reachable_agent_groups(context)
            .filter_map(first)
            .take(CANDIDATES_MAX);
        let misfits = misfits.filter(|(b, _)| context.routes_of(*b).next().is_none());
        let misfits = misfits.take(INELIGIBLE_SAMPLE);
        rejected.extend(
            misfits.filter_map(|(b, a)| self.evaluate_agent(context, b, &[], a, sun).err()),
        );
        let mut candidates = self.rank_candidates(context, eligible, all_seen);
        rejected.sort_by_cached_key(|c| (self.place_rejection(context, c), c.agent.clone()));
        rejected.dedup_by(|a, b| a.agent == b.agent);
        let absent = rejected
            .iter()
            .filter(|c| matches!(c.reason, DecisionReason::Presence(_)));
        let surplus: Vec<AgentId> = absent
            .skip(ABSENT_SAMPLE)
            .map(|c| c.agent.clone())
            .collect();
        rejected.retain(|c| !surplus.contains(&c.agent));
        rejected.truncate(CANDIDATES_MAX - 1 - candidates.len());
        let theirs = context.chat.first_choice_agent();
        let theirs = theirs.filter(|agent| chosen.is_none_or(|c| c.agent != **agent));
        if let Some(rejection) = theirs.and_then(|agent| self.rejection_of(context, agent, sun)) {
            rejected.retain(|c| c.agent != rejection.agent);
            candidates.push(Candidate {
                affinity: context.chat.affinity(),
                ..rejection
            });
        }
        candidates.extend(rejected);
        candidates
    }

    /// Ranks a free agent of the nearest office in another time zone than the chosen one's. A
    /// sample from the chosen agent's own office would hide why the chat went there.
    fn sample_other_office(
        &self,
        context: &MatchContext,
        chosen: &AgentRank,
        sun: &SunOrder,
    ) -> Option<AgentRank> {
        let chat = context.chat;
        if chat.visit.zone_distances.is_empty() {
            return None;
        }

        let own = find_distance(chat, &self.agents.get(&chosen.agent)?.config.region);
        let index = &self.index;
        let list_routes = || {
            let routes = context.open_routes();
            routes.filter(|(entry, _)| entry.fit == chosen.fit)
        };
        let equals: GroupSet = list_routes().map(|(_, groups)| groups).collect();
        let ready = equals.intersect(&index.summaries.ready);

        let offices = index.attributes.regions.iter();
        let others = offices
            .map(|(region, office)| (find_distance(chat, region), office))
            .filter(|(distance, office)| *distance != own && office.overlaps(&ready));
        let (least, _) = others.clone().min_by_key(|(distance, _)| *distance)?;
        let nearest = others.filter(|(distance, _)| *distance == least);
        let nearest = GroupSet::from_iter(nearest.map(|(_, office)| office)).intersect(&ready);

        // Ties go by group key, because the order of ids differs between replicas.
        let read_load = |id: AgentGroupId| index.summaries.best_keys[id].load;
        let lowest = nearest.iter().map(read_load).min()?;
        let agent_group = index
            .sort_groups(&nearest)
            .find(|id| read_load(*id) == lowest)?;

        let &(entry, _) = list_routes().find(|(_, groups)| groups.contains(agent_group))?;
        let agent = index.agent_groups[agent_group].ready.iter().next()?;
        let row = EligibleGroup { entry, agent_group };
        self.evaluate_agent(context, agent_group, &[row], agent, sun)
            .ok()
    }

    /// Returns the sort key of a rejected agent in a sample; smaller is more informative.
    ///
    /// Agents who neither fit nor are at work come last. Absent agents are ordered by their fit.
    fn place_rejection(&self, context: &MatchContext, rejected: &Candidate) -> (bool, u32, u32) {
        let order = rejected.rejection_order();
        if self.index.at_work(&rejected.agent) {
            return (false, order, 0);
        }

        let group = self.index.agent_group_of(&rejected.agent);
        let route = group.and_then(|group| context.routes_of(group).next());
        let language = route.map_or(u32::MAX, |route| route.entry.fit.language);
        let lacks_language = language >= RELATED;
        (
            lacks_language || matches!(rejected.reason, DecisionReason::Ineligible(_)),
            if lacks_language { u32::MAX } else { order },
            language,
        )
    }

    /// Returns the best-fitting agent groups, and whether more exist. Skips empty groups, which not
    /// every replica has.
    fn best_agent_groups(&self, context: &MatchContext) -> (Vec<AgentGroupId>, bool) {
        let mut best = Vec::new();
        let routes = context.fits().routes();
        for equals in routes.chunk_by(|(a, _), (b, _)| a.fit == b.fit) {
            let groups: GroupSet = equals.iter().map(|(_, groups)| groups).collect();
            for id in self.index.sort_groups(&groups) {
                if best.contains(&id) {
                    continue;
                }
                if best.len() == GROUP_SAMPLE {
                    return (best, true);
                }
                best.push(id);
            }
        }
        (best, false)
    }

    /// Records all candidates, rather than a sample, in later decisions about a chat. Use only in a
    /// replay: a live state would diverge from its replicas.
    pub fn trace_chat(&mut self, chat: &ChatId) {
        self.traced_chat = Some(chat.clone());
    }

    /// Evaluates every agent of the reachable queues for a waiting chat, best first. Empty if the
    /// chat is not waiting.
    ///
    /// Scans all those agents, so keep it off the hot path.
    pub fn current_candidates(&self, chat: &ChatId) -> Vec<Candidate> {
        let context = self.match_context(chat);
        let all = context.map(|s| self.all_candidates(&s, None, &self.sun_order()));
        all.unwrap_or_default()
    }

    /// Evaluates every agent of the reachable queues.
    fn all_candidates(
        &self,
        context: &MatchContext,
        chosen: Option<&AgentRank>,
        sun: &SunOrder,
    ) -> Vec<Candidate> {
        let mut eligible: Vec<AgentRank> = chosen.cloned().into_iter().collect();
        let mut rejected = Vec::new();
        // The first remaining step at which each agent group is eligible, and the queue's step that
        // admits it then.
        let mut eligible_at = BTreeMap::new();
        for (step, fits) in context.rows.fits.iter().enumerate().skip(context.step) {
            let tiers = &context.rows.steps[step].tiers;
            for row in fits.iter() {
                let admitted_by = tiers[usize::from(row.entry.fit.tier)].step;
                eligible_at
                    .entry(row.agent_group)
                    .or_insert((step, admitted_by));
            }
        }
        for agent_group in self
            .reachable_agent_groups(context)
            .collect::<BTreeSet<_>>()
        {
            let routes = &Vec::from_iter(context.routes_of(agent_group));
            let eligible_at = eligible_at.get(&agent_group).copied();
            let eligible_at = eligible_at.unwrap_or((usize::MAX, 0));
            for agent in &self.index.agent_groups[agent_group].members {
                if chosen.is_some_and(|c| c.agent == *agent) {
                    continue;
                }
                match self.evaluate_agent(context, agent_group, routes, agent, sun) {
                    Ok(preference) => eligible.push(preference),
                    Err(refusal) => rejected.push((eligible_at, refusal)),
                }
            }
        }
        rejected.sort_by_cached_key(|(eligible_at, rejection)| {
            let away = !self.index.at_work(&rejection.agent);
            (
                *eligible_at,
                away,
                rejection.effort_to_unblock(),
                rejection.agent.clone(),
            )
        });
        let mut rejected: Vec<_> = rejected
            .into_iter()
            .map(|(_, rejection)| rejection)
            .collect();
        let theirs = context.chat.first_choice_agent();
        for rejection in &mut rejected {
            rejection.affinity = context
                .chat
                .affinity()
                .filter(|_| Some(&rejection.agent) == theirs);
        }
        let mut candidates = self.rank_candidates(context, eligible, true);
        candidates.extend(rejected);
        candidates
    }

    /// Returns the chosen agent and the runners-up, best first.
    fn rank_candidates(
        &self,
        context: &MatchContext,
        mut eligible: Vec<AgentRank>,
        all_seen: bool,
    ) -> Vec<Candidate> {
        eligible.sort();
        let Some((best, others)) = eligible.split_first() else {
            return Vec::new();
        };
        let (chat, strategy) = (context.chat, context.strategy);
        let chosen = Candidate::chosen(chat, strategy, best, others.first(), all_seen);
        let others = others.iter();
        let others = others.map(|p| Candidate::runner_up(chat, strategy, best, p));
        let mut candidates: Vec<_> = [chosen].into_iter().chain(others).collect();

        if !self.is_bot(&best.agent) {
            self.credit_topic(context, &mut candidates);
        }
        candidates
    }

    /// Returns the reason that names the topic behind a chat's guessed skill, if there is one.
    fn name_topic(&self, chat: &Chat) -> Option<DecisionReason> {
        let topic = chat.guess.find_skill_topic(&self.workspace)?;
        Some(DecisionReason::Topic(topic.to_owned()))
    }

    /// Names the topic as the reason where its skill sets the chosen agent, the first, apart.
    fn credit_topic(&self, context: &MatchContext, candidates: &mut [Candidate]) {
        let Some(topic) = self.name_topic(context.chat) else {
            return;
        };
        let Some((chosen, others)) = candidates.split_first_mut() else {
            return;
        };
        if self.lacks_guessed_skill(context, &chosen.agent) {
            return;
        }

        for other in others.iter_mut() {
            let is_by_skill = matches!(other.reason, DecisionReason::MissingSkills(_));
            if is_by_skill && self.lacks_guessed_skill(context, &other.agent) {
                other.reason = topic.clone();
            }
        }

        let next = others.first();
        let is_deciding = next.is_none_or(|next| matches!(next.reason, DecisionReason::Topic(_)));
        if is_deciding && !matches!(chosen.reason, DecisionReason::Affinity(_)) {
            chosen.reason = topic;
        }
    }

    fn lacks_guessed_skill(&self, context: &MatchContext, agent: &AgentId) -> bool {
        let group = self.index.agent_group_of(agent);
        group.is_some_and(|id| {
            self.index.agent_groups[id]
                .key
                .lacks_guessed_skill(&context.rows.key)
        })
    }

    /// Returns the agent groups of each reachable queue, by group key. A group appears once per
    /// queue it serves.
    fn reachable_agent_groups(&self, context: &MatchContext) -> impl Iterator<Item = AgentGroupId> {
        let reach = context.rows.steps[context.step].reach.iter();
        let agent_groups = reach.filter_map(|r| self.index.queue_agent_groups.get(&r.queue));
        agent_groups.flatten().map(|(_, agent_group)| *agent_group)
    }

    /// Ranks an agent by their group's routes, or returns the first rule that rejects them.
    fn evaluate_agent(
        &self,
        context: &MatchContext,
        agent_group: AgentGroupId,
        routes: &[EligibleGroup],
        agent: &AgentId,
        sun: &SunOrder,
    ) -> Result<AgentRank, Candidate> {
        let (rows, step) = (context.rows, context.step);
        let no = |reason| Err(Candidate::rejected(agent, reason));
        if routes.is_empty() {
            let key = &self.index.agent_groups[agent_group].key;
            let misfit = self.eligibilities(&rows.key, &rows.steps[step], key).err();
            return no(DecisionReason::Ineligible(
                misfit.unwrap_or(Ineligibility::Queue),
            ));
        }
        let mine = |row: &&EligibleGroup| {
            rows.held_for(step, &row.entry)
                .is_none_or(|only| only == agent)
        };
        let mine = || routes.iter().filter(mine);
        let mut first = None;
        for row in mine().filter(|row| context.conditions.allows(&row.entry)) {
            match self.rank_agent(context, row, agent, sun) {
                Ok(preference) => return Ok(preference),
                // Another queue's chat limit may still allow it.
                Err(reason) => first = first.or(Some(reason)),
            }
        }
        if first.is_none() && self.lacks_language_now(context, agent_group) {
            return no(DecisionReason::Ineligible(Ineligibility::Language));
        }
        if let Some(reason) = self.unavailable_reason(agent) {
            return no(reason);
        }
        no(first.unwrap_or_else(|| {
            let in_reach = mine().all(|row| context.conditions.allows_queue(&row.entry));
            let tier = &rows.steps[step].tiers[usize::from(context.conditions.tier)];
            match &tier.only {
                _ if !in_reach => DecisionReason::NoOverflow,
                _ if tier.specialists && self.lacks_guessed_skill(context, agent) => {
                    let topic = self.name_topic(context.chat);
                    topic.unwrap_or(DecisionReason::Ineligible(Ineligibility::Skill))
                }
                HoldScope::Anyone => DecisionReason::EarlierStep,
                only => DecisionReason::HeldFor(only.clone()),
            }
        }))
    }

    /// Returns true if an agent group speaks no language that the last enabled tier accepts.
    fn lacks_language_now(&self, context: &MatchContext, agent_group: AgentGroupId) -> bool {
        let key = &context.rows.key;
        let resolved = &context.rows.steps[context.step];
        let tier = &resolved.tiers[usize::from(context.conditions.tier)];
        let queue = self.queues.get(&key.queue);
        let Some(step) = queue.and_then(|q| q.effective_steps().get(tier.step)) else {
            return false;
        };

        let group = &self.index.agent_groups[agent_group].key;
        self.rank_at_tier(key, resolved, tier, step, &group.languages, group.bot)
            .is_none()
    }

    /// Returns the reason an agent is not taking any chats now.
    fn unavailable_reason(&self, id: &AgentId) -> Option<DecisionReason> {
        if self.index.at_work(id) {
            return None;
        }
        let agent = self.agents.get(id)?;
        Some(if agent.presence != Presence::Available {
            DecisionReason::Presence(agent.presence)
        } else if self.is_region_closed(&agent.config.region) {
            DecisionReason::RegionClosed
        } else if self.on_shift(agent) {
            DecisionReason::ShiftEnding
        } else {
            DecisionReason::OffShift
        })
    }

    /// Returns the reason an agent cannot take a chat now; `None` if they can.
    fn rejection_of(
        &self,
        context: &MatchContext,
        agent: &AgentId,
        sun: &SunOrder,
    ) -> Option<Candidate> {
        let agent_group = self.index.agent_group_of(agent)?;
        let routes: Vec<EligibleGroup> = context.routes_of(agent_group).collect();
        self.evaluate_agent(context, agent_group, &routes, agent, sun)
            .err()
    }
}
