//! Decides which agent gets which chat. `README.md` in this folder follows one decision.
//!
//! # Problem
//! After each command, no chat may wait while an eligible agent is free (invariant 5). Matching
//! runs inside every command on every replica, so it cannot compare all chats with all agents.
//!
//! # Idea
//! Agents that are equal for routing form an agent group, and equal chats form a chat group.
//! Each group keeps its members sorted. A chat group caches its eligible agent groups as one bit
//! set for each fit, and `classes` finds these sets without visiting each agent group.
//!
//! A change that may enable a match marks the affected groups in `State::work`. Matching takes the
//! first chat of each marked chat group, in serving order. That chat is offered to the best agent
//! of its eligible agent groups, by [`AgentRank`]. Only a few groups are searched, because
//! `rank::bound` rules out the others. If no agent has capacity for a chat, the rest of its group
//! is skipped.
//!
//! Matching never looks at an unmarked group. A new rule that holds a chat back must therefore
//! mark its group when it stops applying. `invariants::matched` finds a forgotten mark.
//!
//! The only scans skip excluded pairs, and they are bounded. A chat keeps at most
//! [`crate::limits::EXCLUSIONS_MAX`] exclusions, and an agent can decline only what was offered.
//! A crowded source has a limited number of waiting chats.
//!
//! # Rejected alternatives
//! - Letting each free agent pick a chat. If a shift starts, the first agent would take a chat
//!   that a colleague fits better.
//! - Matching periodically. A chat would wait beside a free agent until the next round.
//!
//! `docs/internals/routing.md` has the reasons for single rules.

pub(crate) mod availability;
pub(crate) mod eligibility;
pub mod groups;
mod index;
mod priority;
pub(crate) mod rank;

use std::cell::OnceCell;
use std::collections::BTreeSet;

use meridian_mutants::{self as mutants, Mutant};

use crate::ids::*;
use crate::model::eligibility::{Eligibility, Fit};
use crate::model::reason::DecisionReason;
use crate::model::*;
use crate::router::eligibility::relaxation::Conditions;
use crate::router::rank::AgentRank;
use crate::router::rank::sun::SunOrder;
use crate::router::rank::zone::ZoneSurvey;
use crate::state::index::available_agents::GroupMatch;
use crate::state::index::group_set::{EligibleGroup, GroupSet, StepFits};
use crate::state::index::{AgentGroupId, ChatGroupId, ChatGroupRows};
use crate::state::{Chat, State};

#[cfg(test)]
thread_local! {
    /// The number of agent groups that this thread has searched for their best agent.
    static SEARCH_COUNT: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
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

impl MatchResult {
    fn best(&self) -> Option<&AgentRank> {
        match self {
            Self::Best(best) => Some(best),
            Self::AllExcluded | Self::NoCapacity => None,
        }
    }

    /// Keeps the better of two results.
    fn merge(&mut self, other: Self) {
        let is_better = match (&*self, &other) {
            (Self::Best(best), Self::Best(new)) if mutants::is_next_build() => new > best,
            (Self::Best(best), Self::Best(new)) => new < best,
            (Self::Best(_), _) | (_, Self::NoCapacity) => false,
            _ => true,
        };
        if is_better {
            *self = other;
        }
    }
}

/// The next chat to match in one chat group and step. Compared in serving order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GroupHead {
    /// The chat's sort key and id.
    pub place: (i64, ChatId),
    pub chat_group: ChatGroupId,
    pub step: usize,
}

/// The inputs for matching one real or hypothetical chat.
pub(crate) struct MatchContext<'a> {
    pub chat: &'a Chat,
    pub rows: &'a ChatGroupRows,
    pub step: usize,
    /// The current result of the step's dynamic conditions.
    pub conditions: Conditions,
    pub strategy: Strategy,
    /// True if the caller reads only the best agent's fit.
    needs_only_fit: bool,
    /// Filled when the first person is ranked; `None` = the customer's zone has no say.
    zones: OnceCell<Option<ZoneSurvey>>,
}

impl MatchContext<'_> {
    /// Returns the eligible agent groups.
    pub fn fits(&self) -> &StepFits {
        &self.rows.fits[self.step]
    }

    /// Returns the routes that the step's conditions allow now, with their groups, best fit first.
    pub(super) fn open_routes(&self) -> impl Iterator<Item = &(Eligibility, GroupSet)> {
        let routes = self.fits().routes().iter();
        routes.filter(|(entry, _)| self.conditions.allows(entry))
    }

    fn takes_turns(&self) -> bool {
        matches!(self.strategy, Strategy::RoundRobin | Strategy::Weighted)
    }

    /// Returns the routes of one agent group.
    pub(super) fn routes_of(
        &self,
        agent_group: AgentGroupId,
    ) -> impl Iterator<Item = EligibleGroup> {
        self.fits().routes_of(agent_group)
    }

    /// Returns the queue through which a row is eligible.
    pub(super) fn via(&self, row: &EligibleGroup) -> &QueueId {
        &self.rows.steps[self.step].reach[usize::from(row.entry.reach)].queue
    }
}

impl State {
    /// Returns the first chat of each chat group and step that is marked for matching, and clears
    /// the marks.
    pub(super) fn take_affected_heads(&mut self) -> BTreeSet<GroupHead> {
        let mut affected = std::mem::take(&mut self.work.chat_groups);
        let freed = Vec::from_iter(std::mem::take(&mut self.work.agent_groups).iter());
        if !freed.is_empty() && !mutants::is(Mutant::FreeUnseen) {
            for (at, eligible) in &self.index.waiting_steps {
                if freed.iter().any(|id| eligible.contains(*id)) {
                    affected.insert(*at);
                }
            }
        }

        affected
            .into_iter()
            .filter_map(|(chat_group, step)| {
                let place = self.index.head(chat_group, step, None)?.clone();
                Some(GroupHead {
                    place,
                    chat_group,
                    step,
                })
            })
            .collect()
    }

    /// Returns the chosen agent and, for a multi-agent offer, the next best agents of the same
    /// queue.
    pub(super) fn offer_recipients(
        &self,
        context: &MatchContext,
        chosen: AgentRank,
        sun: &SunOrder,
    ) -> Vec<AgentRank> {
        let queue = self.queues.get(&context.chat.queue);
        let wanted = queue.map_or(1, |q| q.simultaneous_offers as usize);

        let mut to = vec![chosen];
        while to.len() < wanted {
            match self.find_best_agent(context, sun, &to) {
                MatchResult::Best(next) if next.via == to[0].via => to.push(next),
                _ => break,
            }
        }
        to
    }

    /// Returns the match context of a chat in line.
    pub(super) fn match_context(&self, id: &ChatId) -> Option<MatchContext<'_>> {
        let (chat_group, step) = self.index.chat_group_of(id)?;
        self.match_context_at(id, chat_group, step)
    }

    pub(super) fn match_context_at(
        &self,
        id: &ChatId,
        chat_group: ChatGroupId,
        step: usize,
    ) -> Option<MatchContext<'_>> {
        let chat = self.chats.get(id)?;
        let rows = &self.index.chat_groups[chat_group];
        Some(self.build_match_context(chat, rows, step))
    }

    /// Builds the match context for a chat in the given group and step.
    pub(super) fn build_match_context<'a>(
        &self,
        chat: &'a Chat,
        rows: &'a ChatGroupRows,
        step: usize,
    ) -> MatchContext<'a> {
        let queue = self.queues.get(&chat.queue);
        MatchContext {
            chat,
            rows,
            step,
            conditions: self.evaluate_conditions(rows, step),
            strategy: queue.map_or(Strategy::default(), |q| q.strategy),
            needs_only_fit: false,
            zones: OnceCell::new(),
        }
    }

    /// Returns the fit of the best agent for a new chat, without choosing among equal fits.
    pub(super) fn find_best_fit(&self, chat: &Chat, rows: &ChatGroupRows) -> Option<Fit> {
        let context = MatchContext {
            needs_only_fit: true,
            zones: OnceCell::from(None),
            ..self.build_match_context(chat, rows, 0)
        };

        let result = self.find_best_agent(&context, &SunOrder::new(), &[]);
        result.best().map(|best| best.fit)
    }

    /// Returns the best agent for a chat, other than those in `taken`.
    pub(super) fn find_best_agent(
        &self,
        context: &MatchContext,
        sun: &SunOrder,
        taken: &[AgentRank],
    ) -> MatchResult {
        let own = self.rank_own_agent(context, sun);
        let mut result = match own.filter(|own| !is_taken(taken, &own.agent)) {
            Some(own) if !own.shift_ending => return MatchResult::Best(own),
            Some(own) => MatchResult::Best(own),
            None => MatchResult::NoCapacity,
        };

        for &(entry, ref groups) in context.open_routes() {
            // Routes are sorted by fit, so a later one can only beat somebody about to leave.
            let beats_route = |best: &AgentRank| !best.shift_ending && best.fit < entry.fit;
            if result.best().is_some_and(beats_route) {
                break;
            }
            let Some(ready) = self.select_ready_groups(context, &entry, groups) else {
                continue;
            };

            for bound in self.list_rank_bounds(context, entry.fit, &ready, sun) {
                if result
                    .best()
                    .is_some_and(|best| bound.is_office_beaten(best))
                {
                    break;
                }

                for agent_group in ready.iter_shared(bound.office) {
                    match result.best() {
                        Some(best) if context.needs_only_fit && !best.shift_ending => {
                            return result;
                        }
                        Some(best) if bound.is_beaten(agent_group, best) => continue,
                        _ => {}
                    }
                    let row = EligibleGroup { entry, agent_group };
                    result.merge(self.find_best_in_group(context, &row, sun, taken));
                }
            }
        }
        result
    }

    /// Returns those groups of a route in which somebody may be free for a chat, if there are any.
    fn select_ready_groups(
        &self,
        context: &MatchContext,
        entry: &Eligibility,
        groups: &GroupSet,
    ) -> Option<GroupSet> {
        let summaries = &self.index.summaries;
        let ready = match context.rows.held_for(context.step, entry) {
            // A hold admits its agent by name, so the other members do not matter.
            Some(_) => groups,
            None if context.chat.is_mail() => &summaries.ready_for_mail,
            None => &summaries.ready,
        };

        groups.overlaps(ready).then(|| groups.intersect(ready))
    }

    /// Ranks the agent that a chat belongs to, if they are eligible and free.
    fn rank_own_agent(&self, context: &MatchContext, sun: &SunOrder) -> Option<AgentRank> {
        let agent = context.chat.first_choice_agent()?;
        let rank = context
            .routes_of(self.index.agent_group_of(agent)?)
            .filter(|row| context.conditions.allows(&row.entry))
            .find_map(|row| self.rank_agent(context, &row, agent, sun).ok())?;

        Some(AgentRank {
            shift_ending: rank.shift_ending && !context.chat.returning,
            sticky: 0,
            ..rank
        })
    }

    /// Returns the best agent of one group by one route.
    fn find_best_in_group(
        &self,
        context: &MatchContext,
        row: &EligibleGroup,
        sun: &SunOrder,
        taken: &[AgentRank],
    ) -> MatchResult {
        #[cfg(test)]
        SEARCH_COUNT.set(SEARCH_COUNT.get() + 1);

        let chat = context.chat;
        let strategy = context.strategy;

        // A hold admits one member of the group, who need not be its first.
        if let Some(agent) = context.rows.held_for(context.step, &row.entry) {
            if is_taken(taken, agent) {
                return MatchResult::NoCapacity;
            }
            return match self.rank_agent(context, row, agent, sun) {
                Ok(best) => MatchResult::Best(best),
                Err(
                    DecisionReason::Declined(_)
                    | DecisionReason::OneSource
                    | DecisionReason::ShiftEnding
                    | DecisionReason::Ineligible(_),
                ) => MatchResult::AllExcluded,
                Err(_) => MatchResult::NoCapacity,
            };
        }

        let agent_group = &self.index.agent_groups[row.agent_group];
        let via = context.via(row);
        let room = chat.load_limit_of(&agent_group.key);
        let Some(load_max) = room.checked_sub(chat.weight) else {
            return MatchResult::NoCapacity;
        };

        let ready = &agent_group.ready;
        let best = ready.best(strategy, load_max, via, chat.is_mail(), |agent| {
            !self.is_excluded(chat, agent)
                && !is_taken(taken, agent)
                && !self.reserved_for_heavier(chat, row.agent_group, agent)
        });
        match best {
            GroupMatch::Agent(load, key) => {
                MatchResult::Best(self.build_rank(context, row, sun, load, key))
            }
            GroupMatch::AllExcluded => MatchResult::AllExcluded,
            GroupMatch::NoCapacity => MatchResult::NoCapacity,
        }
    }
}

fn is_taken(taken: &[AgentRank], agent: &AgentId) -> bool {
    taken.iter().any(|rank| rank.agent == *agent)
}
