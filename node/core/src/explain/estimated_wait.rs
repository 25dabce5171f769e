//! Estimates the availability and waiting time for a chat.
//!
//! The estimate uses Little's law. Eligible agents at work have `slots` in total, and a chat takes
//! `handle` on average ([`State::average_handle_ms`]). A slot is thus freed every `handle / slots`,
//! and `ahead` other chats are served first:
//!
//! ```text
//! wait  = (ahead + 1) × handle / slots
//! range = wait ± wait / √(ahead + 1)
//! ```
//!
//! A chat ahead counts in proportion to the agents it shares with this chat. The estimate is the
//! minimum over all remaining steps, including the time until each applies.
//!
//! The range is one standard deviation of the Erlang distribution.
//! [`crate::model::service_level::MinuteStats::error_ms`] tracks the error of estimates given at
//! arrival.

use std::collections::{BTreeMap, BTreeSet};

use meridian_time::{Millis, UtcTime};

use crate::chats::Admission;
use crate::command::NewChat;
use crate::ids::*;
use crate::limits::ESTIMATE_GROUPS_MAX;
use crate::matching::MatchResult;
use crate::model::effect::Reject;
use crate::model::eligibility::TRANSLATED;
use crate::state::index::{AgentGroupId, ChatGroupRows};
use crate::state::{Chat, State};

/// The longest estimate. A chat stores its estimate in 32 bits.
const ESTIMATE_MS_MAX: Millis = Millis::new(u32::MAX as i64);

/// An estimated wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaitRange {
    /// The mean.
    pub mean: Millis,
    /// The mean minus one standard deviation.
    pub low: Millis,
    /// The mean plus one standard deviation.
    pub high: Millis,
}

impl WaitRange {
    /// Adds a delay to the estimate.
    fn delayed_by(self, delay: Millis) -> Self {
        Self {
            mean: (self.mean + delay).min(ESTIMATE_MS_MAX),
            low: (self.low + delay).min(ESTIMATE_MS_MAX),
            high: (self.high + delay).min(ESTIMATE_MS_MAX),
        }
    }
}

/// The estimate for a chat that would start now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewChatEstimate {
    /// The availability of agents for the chat.
    pub availability: Availability,
    /// Position in line, from 1; 0 if the chat would not wait.
    pub place: u32,
    /// Estimated wait; `None` if unknown or if the chat would not wait.
    pub wait: Option<WaitRange>,
    /// The next opening of the queue, or shift start of an eligible agent; `None` if unknown or not
    /// applicable.
    pub opens: Option<UtcTime>,
}

/// The availability of agents for a new chat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Availability {
    /// An agent could take the chat immediately.
    Open,
    /// The chat would wait for an agent who is at work.
    Busy,
    /// The chat would wait, and no eligible agent is at work.
    Unstaffed,
    /// The queue is full; the chat would be rejected.
    Full,
    /// The queue is closed; the chat would be deferred until it opens.
    Closed,
}

impl State {
    /// Estimates the remaining wait of a chat. Returns `None` without an eligible agent at work or
    /// a recently handled chat in the queue, and for a chat that yields to present visitors.
    pub fn estimated_wait(&self, chat: &Chat) -> Option<WaitRange> {
        if chat.yields_to_live() {
            return None;
        }

        let (chat_group, step) = self.index.chat_group_of(&chat.id)?;
        self.estimated_wait_at(chat, &self.index.chat_groups[chat_group], step)
    }

    /// Estimates the wait of a real or hypothetical chat in the given group and step.
    fn estimated_wait_at(
        &self,
        chat: &Chat,
        rows: &ChatGroupRows,
        step: usize,
    ) -> Option<WaitRange> {
        let waited = self.meta.now - chat.since;
        let mut best: Option<WaitRange> = None;
        for (at, resolved) in rows.steps.iter().enumerate().skip(step) {
            let until = resolved.after.saturating_sub(waited);
            if best.is_some_and(|best| until >= best.mean) {
                break;
            }
            let later = at > step;
            if let Some(wait) = self.estimate_for_step(chat, rows, at, later) {
                let wait = wait.delayed_by(until);
                best = best.filter(|best| best.mean <= wait.mean).or(Some(wait));
            }
        }
        best
    }

    /// Estimates the wait of the queue's next waiting chat, averaged over all chat groups.
    pub fn estimated_queue_wait(&self, queue: &QueueId) -> Option<WaitRange> {
        let counts = self.queue_counts(queue);
        let busy = counts.offered + counts.active + counts.wrap_up;
        let place = u64::from(self.index.line_length(queue)) + 1;
        (busy > 0).then(|| self.estimate_for_position(queue, place * 1_000, busy.into()))?
    }

    /// Estimates the wait for one of `slots` slots. `place` is the position in thousandths.
    fn estimate_for_position(&self, queue: &QueueId, place: u64, slots: u64) -> Option<WaitRange> {
        let handle = self.average_handle_ms(queue)?.to_u64();
        let mean = place * handle / (slots * 1_000);
        let spread = mean * 1_000 / (place * 1_000).isqrt().max(1);
        let bounded = |ms| Millis::from_u64(ms).min(ESTIMATE_MS_MAX);
        Some(WaitRange {
            mean: bounded(mean),
            low: bounded(mean.saturating_sub(spread)),
            high: bounded(mean + spread),
        })
    }

    /// Estimates the time until an agent has capacity for a chat at a step.
    fn estimate_for_step(
        &self,
        chat: &Chat,
        rows: &ChatGroupRows,
        step: usize,
        later: bool,
    ) -> Option<WaitRange> {
        let index = &self.index;
        let conditions = self.evaluate_conditions(rows, step);
        let mut slots: BTreeMap<AgentGroupId, u64> = BTreeMap::new();
        let mut free = 0;
        for row in rows.fits[step]
            .iter()
            .filter(|r| conditions.allows(&r.entry))
        {
            let agent_group = &index.agent_groups[row.agent_group];
            let at_work = match rows.held_for(step, row) {
                Some(agent) => usize::from(index.at_work(agent)),
                None => agent_group.at_work,
            };
            let room = u64::from(agent_group.key.load_limit(chat.interrupting) / chat.weight);
            if at_work > 0 && room > 0 && !slots.contains_key(&row.agent_group) {
                slots.insert(row.agent_group, at_work as u64 * room);
                free += agent_group.ready.len() as u64;
            }
        }
        let all: u64 = slots.values().sum();
        if all == 0 {
            return None;
        }
        let place = 1_000 + self.chats_ahead(chat, rows, &slots)?;
        // Free agents count only at later steps. If one could take the chat now, it would not be
        // waiting.
        match place.saturating_sub(if later { free * 1_000 } else { 0 }) {
            0 => Some(WaitRange::default()),
            place => self.estimate_for_position(&chat.queue, place, all),
        }
    }

    /// Estimates the number of chats that get one of `slots` first, in thousandths.
    ///
    /// Each chat group contributes by its length, since the groups of a queue are served evenly.
    /// Returns `None` if there are too many groups.
    fn chats_ahead(
        &self,
        chat: &Chat,
        rows: &ChatGroupRows,
        slots: &BTreeMap<AgentGroupId, u64>,
    ) -> Option<u64> {
        let index = &self.index;
        let key = (self.sort_key(chat), chat.id.clone());
        // Chats of one group that are ahead, in thousandths.
        let ahead = |queue: &QueueId, waiting: usize| {
            let length = index.line_length(queue) as usize;
            let order = index.order.get(queue).filter(|_| length > 0);
            order.map_or(0, |o| (o.rank(&key) * waiting * 1_000 / length) as u64)
        };
        let own = index.chat_group_ids.get(&rows.key);
        let alike = own.map_or(0, |own| {
            index.chat_groups[*own]
                .waiting
                .iter()
                .map(BTreeSet::len)
                .sum()
        });
        let mut sum = ahead(&rows.key.queue, alike);
        let chat_groups = slots
            .keys()
            .flat_map(|agent_group| &index.agent_groups[*agent_group].chat_groups);
        let chat_groups: BTreeSet<_> = chat_groups
            .filter(|(chat_group, _)| Some(chat_group) != own)
            .filter(|(chat_group, _)| !index.chat_groups[*chat_group].key.backlog)
            .collect();
        if chat_groups.len() > ESTIMATE_GROUPS_MAX {
            return None;
        }
        for (chat_group, step) in chat_groups {
            let other = &index.chat_groups[*chat_group];
            let (mut ours, mut all) = (0, 0);
            for row in &other.fits[*step] {
                let agent_group = &index.agent_groups[row.agent_group];
                let theirs = agent_group.at_work as u64 * u64::from(agent_group.key.capacity);
                all += theirs;
                ours += if slots.contains_key(&row.agent_group) {
                    theirs
                } else {
                    0
                };
            }
            let waiting = other.waiting[*step].len();
            sum += ahead(&other.key.queue, waiting) * ours / all.max(1);
        }
        Some(sum)
    }

    /// Returns true if any agent, at work or not, is eligible for the chat at the first step. The
    /// default language does not count.
    ///
    /// # Errors
    /// The queue is unknown, or the chat exceeds every agent's capacity.
    pub fn has_agents_for(&self, new: &NewChat) -> Result<bool, Reject> {
        let Admission { chat, .. } = self.admit(new)?;
        let rows = self.find_rows_for(&chat, new);
        let mut first = rows.fits.first().into_iter().flatten().filter(|row| {
            let fit = row.entry.fit;
            rows.steps[0].tiers[usize::from(fit.tier)].step == 0 && fit.language < TRANSLATED
        });
        Ok(first.any(|row| !self.index.agent_groups[row.agent_group].members.is_empty()))
    }

    /// Returns true if a bot would take a chat that starts now.
    pub fn has_bot_for(&self, new: &NewChat) -> bool {
        let Ok(Admission {
            mut chat, place, ..
        }) = self.admit(new)
        else {
            return false;
        };
        chat.queue = place.unwrap_or(chat.queue);
        let queue = self.queues.get(&chat.queue);
        if queue.is_none_or(|queue| self.check_full(queue).is_err()) || !self.has_bots() {
            return false;
        }

        let rows = self.find_rows_for(&chat, new);
        self.is_bot_next(&self.build_match_context(&chat, &rows, 0))
    }

    fn has_bots(&self) -> bool {
        let mut groups = self.index.agent_groups.iter();
        groups.any(|group| group.key.bot && !group.members.is_empty())
    }

    /// Estimates the availability of people, and the wait, for a chat that would start now. Does
    /// not store its locale data.
    ///
    /// # Errors
    /// The queue is unknown, or the chat exceeds every agent's capacity.
    pub fn estimate_new_chat(&self, new: &NewChat) -> Result<NewChatEstimate, Reject> {
        let Admission { chat, place, .. } = self.admit(new)?;
        let none = |availability| NewChatEstimate {
            availability,
            place: 0,
            wait: None,
            opens: None,
        };
        let Some(place) = place else {
            let queue = self.queues.get(&chat.queue);
            return Ok(NewChatEstimate {
                opens: queue.and_then(|q| self.next_opening(q)),
                ..none(Availability::Closed)
            });
        };
        let chat = Chat {
            queue: place,
            people_only: self.has_bots(),
            ..chat
        };
        if let Some(Err(_)) = self.queues.get(&chat.queue).map(|q| self.check_full(q)) {
            return Ok(none(Availability::Full));
        }
        let rows = self.find_rows_for(&chat, new);
        let context = self.build_match_context(&chat, &rows, 0);
        if let MatchResult::Best(_) = self.find_best_agent(&context, &self.sun_order(), &[]) {
            return Ok(none(Availability::Open));
        }
        let order = self.index.order.get(&chat.queue);
        let place = order.map_or(0, |o| o.rank(&(self.sort_key(&chat), chat.id.clone())));
        let place = place as u32 + 1;
        let mut staffed = rows.fits.iter().flatten();
        if staffed.any(|r| self.index.agent_groups[r.agent_group].at_work > 0) {
            return Ok(NewChatEstimate {
                availability: Availability::Busy,
                place,
                wait: self.estimated_wait_at(&chat, &rows, 0),
                opens: None,
            });
        }
        let opens = self.next_shift(&rows).known_time();
        Ok(NewChatEstimate {
            availability: Availability::Unstaffed,
            place,
            wait: None,
            opens,
        })
    }
}
