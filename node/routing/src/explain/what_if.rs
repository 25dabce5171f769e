//! Explains why a chat waits, and simulates an agent signing on. Both scan agents or copy the
//! state, so keep them off the hot path.

use std::collections::BTreeMap;

use super::next_step::NextStep;
use crate::command::{Command, StampedCommand};
use crate::ids::*;
use crate::limits::GRACE_MS;
use crate::model::effect::{Effect, Reject};
use crate::model::reason::{Candidate, DecisionRule};
use crate::model::validate::unknown_object;
use crate::model::*;
use crate::state::{Chat, State};

/// The reasons a chat is waiting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitExplanation {
    /// Number of reachable agents by the first rule that rejected them, largest first.
    pub rules: Vec<(DecisionRule, u32)>,
    /// The next relaxation step.
    pub next_step: Option<NextStep>,
    /// The next shift start of an agent eligible at the last step; `None` if unknown or one is on
    /// shift.
    pub next_shift: Option<Millis>,
}

/// The simulated result of an agent signing on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WhatIfOutcome {
    /// Chats that the agent would be offered immediately, in order.
    pub offered: Vec<Chat>,
    /// The agent's resulting load.
    pub load: u32,
    /// Chats of the agent's queues that would still wait, in serving order, each with the reason.
    pub refusals: Vec<(ChatId, Candidate)>,
}

impl State {
    /// Summarizes the [`Self::current_candidates`] of a waiting chat; `None` if it is not waiting.
    pub fn explain_wait(&self, id: &ChatId, candidates: &[Candidate]) -> Option<WaitExplanation> {
        let (chat, (chat_group, step)) = self.chats.get(id).zip(self.index.chat_group_of(id))?;
        let rows = &self.index.chat_groups[chat_group];
        let mut counts: BTreeMap<DecisionRule, u32> = BTreeMap::new();
        for candidate in candidates {
            *counts.entry(candidate.rule()).or_default() += 1;
        }
        let mut rules: Vec<(DecisionRule, u32)> = counts.into_iter().collect();
        rules.sort_by_key(|(rule, count)| (std::cmp::Reverse(*count), *rule));
        let next_shift = self.next_shift(rows).known_time();
        Some(WaitExplanation {
            rules,
            next_step: self.next_step(chat, rows, step),
            next_shift,
        })
    }

    /// Simulates an agent signing on and becoming available, on a copy of the state.
    ///
    /// # Errors
    /// The agent does not exist.
    pub fn what_if(
        &self,
        agent: &AgentId,
        overtime: bool,
        refusals_max: usize,
    ) -> Result<WhatIfOutcome, Reject> {
        let known = self
            .agents
            .get(agent)
            .ok_or_else(|| unknown_object("agent_id", "agent", agent.as_str()))?;
        let mut copy = self.clone();
        let before = known.epoch;
        let mut effects = Vec::new();
        let open = Command::OpenSession {
            agent: agent.clone(),
            node: known.node.max(1),
            resume: before,
            grace_ms: GRACE_MS.0,
        };
        let available = Command::SetPresence {
            agent: agent.clone(),
            epoch: before + 1,
            presence: Presence::Available,
            overtime,
        };
        for command in [open, available] {
            let at = copy.meta.stamp_of(copy.meta.now);
            let stamped = StampedCommand::new(copy.meta.index + 1, at, "", command);
            effects.extend(copy.apply(&stamped).effects);
        }
        let theirs = |effect: &Effect| match effect {
            Effect::OfferMade {
                agent: to, chat, ..
            } if to == agent => copy.chat(chat).ok(),
            _ => None,
        };
        let mut offered: Vec<Chat> = effects.iter().filter_map(theirs).cloned().collect();
        // Auto-accepted chats produce no offer effect.
        let accepted = copy.held_chats(agent).filter(|c| {
            let had = self
                .chats
                .get(&c.id)
                .is_some_and(|c| c.holders().contains(agent));
            !had && !offered.iter().any(|o| o.id == c.id)
        });
        let accepted: Vec<Chat> = accepted.cloned().collect();
        offered.extend(accepted);
        let refusals = copy.rejections_of(agent, refusals_max);
        Ok(WhatIfOutcome {
            offered,
            load: copy.load(agent),
            refusals,
        })
    }

    /// Returns the reasons an agent cannot take the waiting chats of their queues, in serving
    /// order.
    fn rejections_of(&self, agent: &AgentId, most: usize) -> Vec<(ChatId, Candidate)> {
        let Some(known) = self.agents.get(agent) else {
            return Vec::new();
        };
        let queues = known.config.queues.iter();
        let orders = queues.filter_map(|s| self.index.order.get(&s.queue));
        let mut waiting: Vec<_> = orders.flat_map(|o| o.iter().take(most)).collect();
        waiting.sort();
        waiting.truncate(most);
        let sun = self.sun_order();
        let refusal = |id| self.rejection_of(&self.match_context(id)?, agent, &sun);
        waiting
            .into_iter()
            .filter_map(|(_, id)| Some((id.clone(), refusal(id)?)))
            .collect()
    }
}
