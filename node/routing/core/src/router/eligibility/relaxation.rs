//! Resolves a queue's relaxation steps, holds and overflow rules into one sequence of steps. Also
//! evaluates their dynamic conditions.
//!
//! # Problem
//! Three kinds of rules widen a chat's choice of agents as it waits. Relaxation steps lower the
//! requirements, holds for an agent, team or region end, and overflow adds other queues. Some also
//! depend on the moment: the agents at work, the length of a line, or a service level.
//!
//! # Idea
//! The part that depends on the waiting time is resolved once per chat group. Each time at which
//! any rule changes starts a [`ResolvedStep`], and a deadline moves a chat to the next one. A
//! resolved step lists everything that could apply, so its eligible agent groups can be cached:
//!
//! - Its *tiers* are sets of agents, in fallback order. The holds come first, then the current
//!   relaxation step, then the later ones to which an unstaffed step skips. Until a guessed skill
//!   lapses, each of those steps first has a tier of the agents with that skill.
//! - Its *reach* is the queue and its overflow queues, each with the conditions along its path.
//!
//! The part that depends on the moment is evaluated for each match, as [`Conditions`]. They only
//! filter the cached groups. A busy agent still staffs a tier, so the chat waits for them.
//!
//! # Rejected alternatives
//! - Resolving the conditions too. Each sign-on or arrival could then invalidate the cached
//!   eligibility.
//! - Moving a chat to the overflow queue. The agents of its own queue could no longer take it.
//!   Only a visitor of a closed queue moves there; see `behaviour::chats::placement`.

use std::num::NonZeroU32;
use std::sync::LazyLock;

use meridian_time::Millis;

use crate::ids::*;
use crate::limits::{OVERFLOW_HOPS_MAX, REACH_MAX};
use crate::model::eligibility::{
    ChatGroup, Eligibility, HoldScope, HoldTarget, OverflowCondition, ReachableQueue, ResolvedStep,
    Tier,
};
use crate::model::*;
use crate::state::State;
use crate::state::index::ChatGroupRows;
use crate::state::index::estimates::StepKey;

/// The steps of a queue that has none: the visitor's first language, their other languages, related
/// languages, then the default language. [`Queue::step_start`] scales their times.
static DEFAULT_STEPS: LazyLock<[RelaxationStep; 4]> = LazyLock::new(|| {
    let first = RelaxationStep {
        language_level: Level::Fluent,
        skip_if_unstaffed: true,
        ..RelaxationStep::default()
    };
    let others = RelaxationStep {
        after_ms: Millis::from_secs(30),
        language_level: Level::Working,
        language_weight: NonZeroU32::new(1),
        ..first.clone()
    };
    let related = RelaxationStep {
        after_ms: Millis::MINUTE,
        language_match: LanguageMatch::Far,
        fallback_languages: true,
        ..others.clone()
    };
    let last = RelaxationStep {
        after_ms: Millis::from_mins(2),
        language_level: Level::Translated,
        language_match: LanguageMatch::Script,
        default_language: true,
        skip_if_unstaffed: false,
        ..related.clone()
    };
    [first, others, related, last]
});

/// Returns the last default step, which accepts every language that a visitor may be served in.
pub(crate) fn widest_step() -> &'static RelaxationStep {
    &DEFAULT_STEPS[DEFAULT_STEPS.len() - 1]
}

impl Queue {
    /// Returns the queue's own steps, or else the default ones. Never empty.
    pub(crate) fn effective_steps(&self) -> &[RelaxationStep] {
        if self.steps.is_empty() {
            return DEFAULT_STEPS.as_slice();
        }
        &self.steps
    }

    /// Returns the waiting time at which one of the [`Self::effective_steps`] starts.
    ///
    /// The second default step starts at two thirds of the service level threshold, in whole
    /// seconds if it can. That leaves time to accept its offer. The later ones keep in proportion.
    fn step_start(&self, step: &RelaxationStep) -> Millis {
        let after = step.after_ms;
        if !self.steps.is_empty() {
            return after;
        }

        let second_start = take_two_thirds(self.service_level_threshold_ms);
        after * second_start.as_millis() / DEFAULT_STEPS[1].after_ms.as_millis()
    }

    /// Returns the waiting time at which the chats of a group stop waiting for a guessed skill.
    ///
    /// It precedes the maximum wait, so that no guess makes a visitor hear that all are busy.
    fn guess_lapse(&self, chat_group: &ChatGroup) -> Millis {
        match chat_group.guessed_skill {
            None => Millis::ZERO,
            Some(_) if chat_group.backlog => take_two_thirds(self.backlog_target_ms),
            Some(_) => take_two_thirds(self.service_level_threshold_ms.min(self.max_wait_ms)),
        }
    }

    /// Returns true if a step depends on the chat's region.
    pub(crate) fn routes_by_region(&self) -> bool {
        self.steps.iter().any(|step| step.nearest_regions.is_some())
    }

    /// Returns the step that never ends.
    pub(crate) fn last_step(&self) -> &RelaxationStep {
        self.steps.last().unwrap_or_else(|| widest_step())
    }
}

/// Returns two thirds of a target, in whole seconds if it can.
fn take_two_thirds(target: Millis) -> Millis {
    let exact = (target * 2 / 3).max(Millis::ONE);
    if exact < Millis::SECOND {
        return exact;
    }
    Millis::from_secs(exact.as_secs())
}

impl State {
    /// Returns the resolved steps of a chat group, ordered by waiting time.
    pub(in crate::router) fn resolve_steps(&self, chat_group: &ChatGroup) -> Vec<ResolvedStep> {
        let Some(queue) = self.queues.get(&chat_group.queue) else {
            return Vec::new();
        };
        let reach = self.list_reach(chat_group, queue);
        let holds = match &chat_group.held {
            None => Vec::new(),
            Some(HoldTarget::Agent(agent)) => {
                self.agent_holds(queue, agent, chat_group.min_hold_ms)
            }
            Some(HoldTarget::Region(to)) => {
                let only = HoldScope::Region(to.region.clone());
                vec![(only, to.hold_ms)]
            }
        };
        let default_language = self.default_language_in_use(chat_group);
        if let Some(agent) = chat_group.sole_receiver() {
            let tier = Tier {
                step: queue.effective_steps().len() - 1,
                only: HoldScope::Agent(agent.clone()),
                translated: false,
                specialists: false,
            };
            return vec![ResolvedStep {
                after: Millis::ZERO,
                tiers: vec![tier],
                reach: reach[..1].to_vec(),
                default_language,
            }];
        }

        let translatable = self.is_translatable(chat_group);
        let lapse = queue.guess_lapse(chat_group);

        let mut times: Vec<Millis> = queue
            .effective_steps()
            .iter()
            .map(|s| queue.step_start(s))
            .collect();
        times.extend(reach.iter().map(|r| r.after));
        times.extend(holds.iter().map(|(_, until)| *until));
        times.push(lapse);
        times.sort_unstable();
        times.dedup();

        let step = |after| ResolvedStep {
            after,
            tiers: tiers_at(
                queue,
                &holds,
                after,
                chat_group.min_hold_ms > Millis::ZERO,
                translatable,
            ),
            default_language: default_language.clone(),
            reach: reach.iter().filter(|r| r.after <= after).cloned().collect(),
        };
        let mut steps: Vec<_> = times.into_iter().map(step).collect();
        for early in steps.iter_mut().filter(|early| early.after < lapse) {
            early.add_specialist_tiers();
        }
        steps
    }

    /// Returns the holds for an agent and their team, each with the waiting time at which it ends.
    fn agent_holds(
        &self,
        queue: &Queue,
        agent: &AgentId,
        min_hold_ms: Millis,
    ) -> Vec<(HoldScope, Millis)> {
        let mut holds = Vec::new();
        let mut until = queue.preferred_agent_timeout_ms.max(min_hold_ms);
        if until > Millis::ZERO {
            holds.push((HoldScope::Agent(agent.clone()), until));
        }
        let team = self.agents.get(agent).and_then(|a| a.config.team.clone());
        if let Some(team) = team.filter(|_| queue.preferred_team_timeout_ms > Millis::ZERO) {
            until += queue.preferred_team_timeout_ms;
            holds.push((HoldScope::Team(team), until));
        }
        holds
    }

    /// Returns the queue if it is open, otherwise the nearest open overflow queue. Ignores overflow
    /// conditions.
    pub fn nearest_open_queue<'a>(&'a self, queue: &'a Queue) -> Option<&'a Queue> {
        if self.queue_open(queue) {
            return Some(queue);
        }
        let reach = self.reachable_queues(queue);
        let queues = reach.iter().filter_map(|r| self.queues.get(&r.queue));
        queues.into_iter().find(|q| self.queue_open(q))
    }

    /// Returns the open overflow queue that stands in for a closed queue, if any.
    pub(crate) fn find_stand_in(&self, queue: &Queue) -> Option<QueueId> {
        if queue.overflow.is_empty() {
            return None;
        }

        let open = self.nearest_open_queue(queue)?;
        (open.id != queue.id).then(|| open.id.clone())
    }

    /// Returns the queues whose agents may take the chats of a group, sooner or later.
    pub(in crate::router) fn list_reach(
        &self,
        chat_group: &ChatGroup,
        queue: &Queue,
    ) -> Vec<ReachableQueue> {
        let mut reach = self.reachable_queues(queue);
        if chat_group.is_for_members() {
            reach.truncate(1);
        }

        // A closed queue has nobody for whom its chats could wait first.
        let stand_in = chat_group.stand_in.as_ref();
        if let Some(route) = reach.iter_mut().find(|via| Some(&via.queue) == stand_in) {
            route.after = Millis::ZERO;
            route.conditions.clear();
        }
        reach
    }

    /// Returns the ids of the queue and of all queues it can overflow into.
    pub fn reachable_queue_ids(&self, queue: &Queue) -> Vec<QueueId> {
        self.reachable_queues(queue)
            .into_iter()
            .map(|r| r.queue)
            .collect()
    }

    /// Returns the queue and its overflow queues, nearest first, once per path.
    pub(crate) fn reachable_queues(&self, queue: &Queue) -> Vec<ReachableQueue> {
        let mut reach = vec![ReachableQueue {
            queue: queue.id.clone(),
            hops: 0,
            after: Millis::ZERO,
            conditions: Vec::new(),
        }];

        // A breadth-first search with `reach` as its queue. It keeps every path to a queue, because
        // each has its own delay and conditions.
        let mut next = 0;
        while let Some(from) = reach.get(next).cloned() {
            next += 1;
            let Some(at) = self.queues.get(&from.queue) else {
                continue;
            };
            if usize::from(from.hops) >= OVERFLOW_HOPS_MAX {
                continue;
            }
            for overflow in &at.overflow {
                if reach.len() >= REACH_MAX {
                    return reach;
                }
                let mut conditions = from.conditions.clone();
                let condition = OverflowCondition {
                    queue: at.id.clone(),
                    min_waiting: overflow.min_waiting,
                    no_agent: overflow.no_agent,
                    service_level_below: overflow.service_level_below,
                };
                if condition.can_block() && !conditions.contains(&condition) {
                    conditions.push(condition);
                }
                reach.push(ReachableQueue {
                    queue: overflow.queue.clone(),
                    hops: from.hops + 1,
                    after: from.after + overflow.after_ms,
                    conditions,
                });
            }
        }
        reach
    }

    /// Evaluates the dynamic conditions of a step.
    pub(crate) fn evaluate_conditions(&self, rows: &ChatGroupRows, step: usize) -> Conditions {
        let at = &rows.steps[step];
        let blocked = self.find_blocked_routes(&at.reach);

        // The first tier with an agent at work disables all later tiers.
        let last = at.tiers.len() as u16 - 1;
        let tier = (0..last).find(|way| self.is_tier_staffed(rows, step, *way, blocked));
        Conditions {
            blocked,
            tier: tier.unwrap_or(last),
        }
    }

    /// Returns the bit set of the reachable queues whose conditions fail.
    pub(crate) fn find_blocked_routes(&self, routes: &[ReachableQueue]) -> u64 {
        let mut blocked = 0;
        for (n, reach) in routes.iter().enumerate() {
            let open = reach.conditions.iter().all(|g| self.condition_holds(g));
            blocked |= u64::from(!open) << n;
        }
        blocked
    }

    /// Returns the key of the stored scans for a step.
    pub(crate) fn build_step_key(&self, rows: &ChatGroupRows, step: usize) -> StepKey {
        StepKey {
            chat_group: rows.key.clone(),
            step,
            blocked: self.find_blocked_routes(&rows.steps[step].reach),
        }
    }

    /// Returns true if any agent of the tier is at work, free or not.
    fn is_tier_staffed(&self, rows: &ChatGroupRows, step: usize, tier: u16, blocked: u64) -> bool {
        let is_open = |e: &Eligibility| e.fit.tier == tier && blocked & (1 << e.reach) == 0;
        let routes = rows.fits[step].routes().iter();
        let mut open = routes.filter(|(entry, _)| is_open(entry));
        match &rows.steps[step].tiers[usize::from(tier)].only {
            HoldScope::Agent(agent) => open.next().is_some() && self.index.at_work(agent),
            _ => open.any(|(_, groups)| groups.overlaps(&self.index.summaries.staffed)),
        }
    }

    /// Returns true if an overflow condition currently holds.
    pub(crate) fn condition_holds(&self, condition: &OverflowCondition) -> bool {
        let level = |below: NonZeroU32| {
            let level = self.recent_stats(&condition.queue).service_level();
            level.is_some_and(|level| level < below.get())
        };
        (condition.min_waiting == 0
            || self.index.line_length(&condition.queue) >= condition.min_waiting)
            && (!condition.no_agent || self.index.queue_at_work(&condition.queue) == 0)
            && condition.service_level_below.is_none_or(level)
    }

    /// Marks for matching the chat groups whose overflow conditions depend on this queue.
    pub(crate) fn recheck_overflow(&mut self, queue: &QueueId) {
        self.recheck_reservations(|step| step.conditions().any(|c| c.queue == *queue));
        let chat_groups = self
            .index
            .overflow_dependents
            .get(queue)
            .into_iter()
            .flatten();
        for chat_group in chat_groups {
            let waiting = self.index.chat_groups[*chat_group]
                .waiting
                .iter()
                .enumerate();
            let some = waiting.filter(|(_, set)| !set.is_empty());
            self.work
                .chat_groups
                .extend(some.map(|(step, _)| (*chat_group, step)));
        }
    }
}

/// The current result of a step's dynamic conditions.
pub(crate) struct Conditions {
    /// Bit set of reachable queues whose conditions fail; at most [`REACH_MAX`] bits.
    blocked: u64,
    /// Index of the last enabled tier.
    pub(crate) tier: u16,
}

impl Conditions {
    pub(crate) fn allows(&self, entry: &Eligibility) -> bool {
        entry.fit.tier <= self.tier && self.allows_queue(entry)
    }
    pub(crate) fn allows_queue(&self, entry: &Eligibility) -> bool {
        self.blocked & (1 << entry.reach) == 0
    }
}

impl ResolvedStep {
    /// Puts a tier of specialists before each unrestricted tier. Holds and languages thus come
    /// before a guessed skill, and the skill is not awaited unless a specialist is at work.
    fn add_specialist_tiers(&mut self) {
        for tier in std::mem::take(&mut self.tiers) {
            if tier.only == HoldScope::Anyone {
                self.tiers.push(Tier {
                    specialists: true,
                    ..tier.clone()
                });
            }
            self.tiers.push(tier);
        }
    }

    /// Returns true if the step has no dynamic conditions.
    pub(in crate::router) fn is_unconditional(&self) -> bool {
        self.tiers.len() == 1 && self.conditions().next().is_none()
    }

    /// Returns the overflow conditions of all reachable queues.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = &OverflowCondition> {
        self.reach.iter().flat_map(|r| &r.conditions)
    }
}

impl OverflowCondition {
    /// Returns true if the condition can ever fail.
    fn can_block(&self) -> bool {
        self.min_waiting > 0 || self.no_agent || self.service_level_below.is_some()
    }
}

/// Returns the tiers that apply after a waiting time, in fallback order.
///
/// The last agent of a `returning` chat has served it already, so they need to meet only the last
/// step. A `translatable` chat gets a tier for translation behind the last step.
fn tiers_at(
    queue: &Queue,
    holds: &[(HoldScope, Millis)],
    after: Millis,
    returning: bool,
    translatable: bool,
) -> Vec<Tier> {
    let steps = queue.effective_steps();
    let step = steps
        .iter()
        .rposition(|s| queue.step_start(s) <= after)
        .unwrap_or(0);

    let held = holds.iter().filter(|(_, until)| *until > after);
    let mut tiers: Vec<Tier> = held
        .map(|(only, _)| Tier {
            step: match only {
                HoldScope::Agent(_) if returning => steps.len() - 1,
                _ => step,
            },
            only: only.clone(),
            translated: translatable && returning && matches!(only, HoldScope::Agent(_)),
            specialists: false,
        })
        .collect();
    tiers.push(Tier {
        step,
        only: HoldScope::Anyone,
        translated: false,
        specialists: false,
    });

    // The steps to which an unstaffed one skips follow as tiers, so skipping needs no timer.
    let skips = |step: &usize| steps[*step].skip_if_unstaffed && step + 1 < steps.len();
    let mut at = step;
    while steps.get(at).is_some() && skips(&at) {
        at += 1;
        tiers.push(Tier {
            step: at,
            only: HoldScope::Anyone,
            translated: false,
            specialists: false,
        });
    }

    // A step with the default language allows translation by itself.
    if translatable && at + 1 == steps.len() && !steps[at].default_language {
        tiers.push(Tier {
            step: at,
            only: HoldScope::Anyone,
            translated: true,
            specialists: false,
        });
    }
    tiers
}
