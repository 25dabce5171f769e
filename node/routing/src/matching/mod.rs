//! Matches waiting chats with available agents.
//!
//! A free agent checks the head of each eligible chat group. A chat checks the head of each
//! eligible agent group. Each lookup is O(log n).
//!
//! The only scans skip excluded pairs, and they are bounded. A chat keeps at most
//! [`crate::limits::EXCLUSIONS_MAX`] exclusions, and an agent can decline only what was offered.

pub mod chat_groups;
mod languages;
mod offer;
mod priority;
mod relaxation;
mod rules;
pub(crate) mod sun;

use std::collections::BTreeSet;

use meridian_mutants::{self as mutants, Mutant};

use crate::ids::*;
use crate::limits::HEAVY_WAITS_MS;
use crate::matching::relaxation::Conditions;
use crate::matching::sun::SunOrder;
use crate::model::eligibility::{Fit, HoldScope};
use crate::model::reason::DecisionReason;
use crate::model::*;
use crate::state::index::available_agents::GroupMatch;
use crate::state::index::{AgentGroupId, ChatGroupId, ChatGroupRows, EligibleGroup};
use crate::state::{Chat, State};

/// The rank of an eligible agent for a chat. Compared field by field; smaller is better.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AgentRank {
    /// 0 = the agent the chat belongs to.
    pub sticky: u8,
    pub fit: Fit,
    /// Place of the agent's region in sun order.
    pub sun: usize,
    /// The value that the queue's strategy compares: occupancy in thousandths, turn or pass.
    pub strategy_key: u64,
    pub idle_since: Millis,
    pub agent: AgentId,
    /// The reachable queue through which the agent was found.
    pub via: QueueId,
}

/// The result of searching for an agent.
pub(crate) enum MatchResult {
    /// The best agent.
    Best(AgentRank),
    /// Some agents have capacity, but all are excluded for this chat.
    AllExcluded,
    /// No agent has capacity for this chat group.
    NoCapacity,
}

/// The inputs for matching one real or hypothetical chat.
pub(crate) struct MatchContext<'a> {
    pub chat: &'a Chat,
    pub rows: &'a ChatGroupRows,
    pub stage: usize,
    /// The current result of the step's dynamic conditions.
    pub conditions: Conditions,
    pub strategy: Strategy,
}

impl MatchContext<'_> {
    /// Returns the eligible agent groups, best fit first.
    pub fn fits(&self) -> &[EligibleGroup] {
        &self.rows.fits[self.stage]
    }

    /// Returns the routes of one agent group.
    pub fn routes_of(&self, agent_group: AgentGroupId) -> impl Iterator<Item = &EligibleGroup> {
        self.fits()
            .iter()
            .filter(move |row| row.agent_group == agent_group)
    }

    /// Returns the queue through which a row is eligible.
    fn via(&self, row: &EligibleGroup) -> &QueueId {
        &self.rows.steps[self.stage].reach[usize::from(row.entry.reach)].queue
    }
}

impl State {
    /// Makes offers until no waiting chat has a free eligible agent.
    ///
    /// Visits the chats of all affected groups in serving order. Each gets the best of all
    /// available agents.
    pub(crate) fn match_waiting_chats(&mut self) {
        if self.work.agent_groups.is_empty() && self.work.chat_groups.is_empty() {
            return;
        }
        let sun = self.sun_order();
        loop {
            let mut chat_groups = std::mem::take(&mut self.work.chat_groups);
            for agent_group in std::mem::take(&mut self.work.agent_groups) {
                if !mutants::is(Mutant::FreeUnseen) {
                    chat_groups.extend(&self.index.agent_groups[agent_group].chat_groups);
                }
            }
            let head = |(chat_group, stage)| {
                let (order, chat) = self.index.head(chat_group, stage, None)?.clone();
                Some((order, chat, chat_group, stage))
            };
            let mut heads: BTreeSet<_> = chat_groups.into_iter().filter_map(head).collect();
            if heads.is_empty() {
                return;
            }
            let next = |heads: &mut BTreeSet<_>| match mutants::is(Mutant::LaterFirst) {
                true => heads.pop_last(),
                false => heads.pop_first(),
            };
            while let Some((order, chat, chat_group, stage)) = next(&mut heads) {
                let Some(context) = self.match_context_at(&chat, chat_group, stage) else {
                    continue;
                };
                match self.find_best_agent(&context, &sun, &[]) {
                    MatchResult::Best(chosen) => {
                        let detail = self.offer_detail(&context, &chosen);
                        let candidates = self.collect_candidates(&context, Some(&chosen), &sun);
                        let to = self.offer_recipients(&context, chosen, &sun);
                        self.make_offer(&chat, &to, &detail, candidates);
                    }
                    MatchResult::AllExcluded => {}
                    // The remaining chats of this group would not find an agent either.
                    MatchResult::NoCapacity => continue,
                }
                // Earlier chats found no agent, and offers only reduce free capacity.
                if let Some((order, chat)) =
                    self.index.head(chat_group, stage, Some(&(order, chat)))
                {
                    heads.insert((*order, chat.clone(), chat_group, stage));
                }
            }
        }
    }

    /// Returns the chosen agent and, for a multi-agent offer, the next best agents of the same
    /// queue.
    fn offer_recipients(
        &self,
        context: &MatchContext,
        chosen: AgentRank,
        sun: &SunOrder,
    ) -> Vec<AgentRank> {
        let queue = self.queues.get(&context.chat.queue);
        let many = queue.map_or(1, |q| q.simultaneous_offers as usize);
        let mut to = vec![chosen];
        while to.len() < many {
            match self.find_best_agent(context, sun, &to) {
                MatchResult::Best(next) if next.via == to[0].via => to.push(next),
                _ => break,
            }
        }
        to
    }

    /// Returns the match context of a chat in line.
    pub(crate) fn match_context(&self, id: &ChatId) -> Option<MatchContext<'_>> {
        let (chat_group, stage) = self.index.chat_group_of(id)?;
        self.match_context_at(id, chat_group, stage)
    }

    fn match_context_at(
        &self,
        id: &ChatId,
        chat_group: ChatGroupId,
        stage: usize,
    ) -> Option<MatchContext<'_>> {
        Some(self.build_match_context(
            self.chats.get(id)?,
            &self.index.chat_groups[chat_group],
            stage,
        ))
    }

    /// Builds the match context for a chat in the given group and step.
    pub(crate) fn build_match_context<'a>(
        &self,
        chat: &'a Chat,
        rows: &'a ChatGroupRows,
        stage: usize,
    ) -> MatchContext<'a> {
        let queue = self.queues.get(&chat.queue);
        MatchContext {
            chat,
            rows,
            stage,
            conditions: self.evaluate_conditions(rows, stage),
            strategy: queue.map_or(Strategy::default(), |q| q.strategy),
        }
    }

    /// Returns true if the chat must not be offered to the agent now.
    pub(crate) fn is_excluded(&self, chat: &Chat, agent: &AgentId) -> bool {
        let is_it = |(who, until): &(AgentId, Millis)| who == agent && *until > self.meta.now;
        chat.exclusions.iter().any(is_it)
            || (chat.transferred_by.iter().any(is_it) && self.others_at_work(chat, agent))
            || self.takes_part_in_parent(chat, agent)
    }

    /// Returns true if another eligible agent is at work, free or not. Ignores agents who declined
    /// the chat.
    fn others_at_work(&self, chat: &Chat, agent: &AgentId) -> bool {
        let index = &self.index;
        let Some((chat_group, stage)) = index.chat_group_of(&chat.id) else {
            return true;
        };
        let refused = chat
            .exclusions
            .iter()
            .filter(|(_, until)| *until > self.meta.now);
        let mut without: BTreeSet<&AgentId> = refused.map(|(who, _)| who).collect();
        without.insert(agent);
        without.retain(|agent| index.at_work(agent));
        let rows = &index.chat_groups[chat_group];
        rows.fits[stage]
            .iter()
            .any(|row| match rows.held_for(stage, row) {
                Some(only) => index.at_work(only) && !without.contains(only),
                None => {
                    let on_bench =
                        |agent: &&&AgentId| index.agent_group_of(agent) == Some(row.agent_group);
                    index.agent_groups[row.agent_group].at_work
                        > without.iter().filter(on_bench).count()
                }
            })
    }

    /// Returns the best agent for a chat, other than those in `taken`.
    pub(crate) fn find_best_agent(
        &self,
        context: &MatchContext,
        sun: &SunOrder,
        taken: &[AgentRank],
    ) -> MatchResult {
        let conditions = &context.conditions;
        if taken.is_empty()
            && let Some(agent) = context.chat.first_choice_agent()
            && let Some(agent_group) = self.index.agent_group_of(agent)
        {
            for row in context.routes_of(agent_group) {
                if conditions.allows(&row.entry)
                    && let Ok(best) = self.rank_agent(context, row, agent, sun)
                {
                    return MatchResult::Best(AgentRank { sticky: 0, ..best });
                }
            }
        }
        let mut best: Option<AgentRank> = None;
        let mut refused = false;
        for row in context.fits() {
            if best.as_ref().is_some_and(|b| b.fit < row.entry.fit) {
                break;
            }
            if !conditions.allows(&row.entry) {
                continue;
            }
            match self.find_best_in_group(context, row, sun, taken) {
                MatchResult::Best(head) => {
                    best = Some(match best {
                        Some(best) => best.min(head),
                        None => head,
                    })
                }
                MatchResult::AllExcluded => refused = true,
                MatchResult::NoCapacity => {}
            }
        }
        match best {
            Some(best) => MatchResult::Best(best),
            None if refused => MatchResult::AllExcluded,
            None => MatchResult::NoCapacity,
        }
    }

    /// Returns the best agent of one group by one route.
    fn find_best_in_group(
        &self,
        context: &MatchContext,
        row: &EligibleGroup,
        sun: &SunOrder,
        taken: &[AgentRank],
    ) -> MatchResult {
        let (chat, strategy) = (context.chat, context.strategy);
        let is_taken = |agent: &AgentId| taken.iter().any(|t| t.agent == *agent);
        if let Some(agent) = context.rows.held_for(context.stage, row) {
            if is_taken(agent) {
                return MatchResult::NoCapacity;
            }
            return match self.rank_agent(context, row, agent, sun) {
                Ok(best) => MatchResult::Best(best),
                Err(DecisionReason::Declined(_)) => MatchResult::AllExcluded,
                Err(_) => MatchResult::NoCapacity,
            };
        }
        let agent_group = &self.index.agent_groups[row.agent_group];
        let via = context.via(row);
        let Some(load_max) = agent_group
            .key
            .load_limit(chat.interrupting)
            .checked_sub(chat.weight)
        else {
            return MatchResult::NoCapacity;
        };
        let may = |agent: &AgentId| {
            !self.is_excluded(chat, agent)
                && !is_taken(agent)
                && !self.reserved_for_heavier(chat, row.agent_group, agent)
        };
        match agent_group.ready.best(strategy, load_max, via, may) {
            GroupMatch::Agent(load, (first, idle_since, agent)) => {
                let first = self.strategy_key(strategy, row.agent_group, load, first);
                MatchResult::Best(self.build_rank(row, sun, first, idle_since, &agent, via))
            }
            GroupMatch::AllExcluded => MatchResult::AllExcluded,
            GroupMatch::NoCapacity => MatchResult::NoCapacity,
        }
    }

    /// Returns the value by which a strategy compares agents across groups.
    fn strategy_key(
        &self,
        strategy: Strategy,
        agent_group: AgentGroupId,
        load: u32,
        key: u64,
    ) -> u64 {
        match strategy {
            Strategy::LeastOccupied | Strategy::MostSkilled => {
                u64::from(load) * 1000
                    / u64::from(self.index.agent_groups[agent_group].key.capacity)
            }
            Strategy::LongestIdle => 0,
            Strategy::RoundRobin | Strategy::Weighted => key,
        }
    }

    /// Ranks one agent at work for a chat, or returns the reason they cannot take it.
    pub(crate) fn rank_agent(
        &self,
        context: &MatchContext,
        row: &EligibleGroup,
        agent: &AgentId,
        sun: &SunOrder,
    ) -> Result<AgentRank, DecisionReason> {
        let chat = context.chat;
        let agent_group = &self.index.agent_groups[row.agent_group];
        let via = context.via(row);
        let (room, weight) = (agent_group.key.load_limit(chat.interrupting), chat.weight);
        let full = |load| DecisionReason::Full { load, room, weight };
        let Some(ready) = self.index.ready_row(agent) else {
            return Err(full(self.load(agent)));
        };
        if ready.load + weight > room {
            return Err(full(ready.load));
        }
        if ready.full.contains(via) {
            return Err(DecisionReason::QueueCap(via.clone()));
        }
        if self.reserved_for_heavier(chat, row.agent_group, agent) {
            return Err(DecisionReason::CapacityReserved);
        }
        if self.is_excluded(chat, agent) {
            return Err(DecisionReason::Declined(self.exclusion_period(chat)));
        }
        let key = match context.strategy {
            Strategy::RoundRobin => ready.turn,
            Strategy::Weighted => ready.pass,
            _ => 0,
        };
        let first = self.strategy_key(context.strategy, row.agent_group, ready.load, key);
        Ok(self.build_rank(row, sun, first, ready.idle_since, agent, via))
    }

    fn build_rank(
        &self,
        row: &EligibleGroup,
        sun: &SunOrder,
        strategy_key: u64,
        idle_since: Millis,
        agent: &AgentId,
        via: &QueueId,
    ) -> AgentRank {
        let region = &self.index.agent_groups[row.agent_group].key.region;
        AgentRank {
            sticky: 1,
            fit: row.entry.fit,
            sun: sun.get(region).copied().unwrap_or(usize::MAX),
            strategy_key,
            idle_since,
            agent: agent.clone(),
            via: via.clone(),
        }
    }

    /// Returns true if the agent's capacity is reserved for a heavier chat ahead of this one.
    ///
    /// The heavier chat must have waited [`HEAVY_WAITS_MS`]. Without this rule, light chats would
    /// take every free unit and starve it.
    pub(crate) fn reserved_for_heavier(
        &self,
        chat: &Chat,
        agent_group: AgentGroupId,
        agent: &AgentId,
    ) -> bool {
        if self.index.heavy.is_empty() {
            return false;
        }
        let place = (self.sort_key(chat), chat.id.clone());
        let chat_groups = self.index.agent_groups[agent_group].chat_groups.iter();
        let held = self.index.held.get(agent).into_iter().flatten();
        chat_groups
            .chain(held)
            .filter(|at| self.index.heavy.contains(at))
            .filter(|(chat_group, _)| self.index.chat_groups[*chat_group].key.weight > chat.weight)
            .filter_map(|(chat_group, stage)| {
                Some((
                    chat_group,
                    stage,
                    self.index.head(*chat_group, *stage, None)?,
                ))
            })
            .filter(|(_, _, head)| **head < place)
            .map(|(chat_group, stage, (_, id))| (chat_group, stage, &self.chats[id]))
            .any(|(chat_group, stage, heavy)| {
                self.meta.now - heavy.since >= HEAVY_WAITS_MS
                    && !self.is_excluded(heavy, agent)
                    && self.allows_agent_group(*chat_group, *stage, agent_group)
            })
    }

    /// Returns true if the step's dynamic conditions currently allow the agent group.
    fn allows_agent_group(
        &self,
        chat_group: ChatGroupId,
        stage: usize,
        agent_group: AgentGroupId,
    ) -> bool {
        let rows = &self.index.chat_groups[chat_group];
        if rows.steps[stage].is_unconditional() {
            return true;
        }
        let of_bench = rows.fits[stage]
            .iter()
            .filter(|r| r.agent_group == agent_group);
        let conditions = self.evaluate_conditions(rows, stage);
        of_bench
            .into_iter()
            .any(|row| conditions.allows(&row.entry))
    }

    /// Describes the step, hold and overflow that led to an offer. Empty if the queue's
    /// requirements never change.
    fn offer_detail(&self, context: &MatchContext, chosen: &AgentRank) -> String {
        let (via, tier) = (&chosen.via, usize::from(chosen.fit.tier));
        let rows = context.rows;
        let at = &rows.steps[context.stage];
        let mut parts = Vec::new();
        if rows.steps.len() > 1 || at.tiers.len() > 1 || at.reach.len() > 1 {
            let steps = self
                .queues
                .get(&rows.key.queue)
                .map_or(1, |q| q.steps.len());
            let mut reach: Vec<_> = at.reach.iter().map(|r| r.queue.as_str()).collect();
            let mut seen = BTreeSet::new();
            reach.retain(|q| seen.insert(*q));
            let (step, reach) = (at.tiers[tier].step + 1, reach.join(", "));
            parts.push(format!("step {step} of {steps}, in reach of {reach}"));
        }
        match &at.tiers[tier].only {
            HoldScope::Anyone => {}
            only => parts.push(format!("held for {only}")),
        }
        let hops = at
            .reach
            .iter()
            .find(|r| r.queue == *via)
            .map_or(0, |r| r.hops);
        match hops {
            0 => {}
            1 => parts.push(format!("overflowed to '{via}'")),
            n => parts.push(format!("overflowed to '{via}' by {n} hops")),
        }
        parts.join(", ")
    }
}
