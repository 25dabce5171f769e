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
//! Visitors with the same kind of chat share the scans of agents, in the index's `estimates`.
//!
//! The range is one standard deviation of the Erlang distribution.
//! [`crate::model::service_level::MinuteStats::error_ms`] tracks the error of estimates given at
//! arrival.

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_time::{Millis, UtcTime};

use crate::behaviour::chats::Admission;
use crate::command::NewChat;
use crate::ids::*;
use crate::model::effect::Reject;
use crate::model::eligibility::{Fit, TRANSLATED};
use crate::state::index::ChatGroupRows;
use crate::state::index::estimates::{EstimateCache, Rival};
use crate::state::index::group_set::StepFits;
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
    /// a recently handled chat in the queue, and for mail.
    pub fn estimated_wait(&self, chat: &Chat) -> Option<WaitRange> {
        self.estimate_wait_with(chat, &self.index.estimates)
    }

    /// Returns [`Self::estimated_wait`] to a command, which must not depend on readers' scans.
    pub(in crate::behaviour) fn estimate_wait_uncached(&self, chat: &Chat) -> Option<WaitRange> {
        self.estimate_wait_with(chat, &EstimateCache::default())
    }

    fn estimate_wait_with(&self, chat: &Chat, cache: &EstimateCache) -> Option<WaitRange> {
        if chat.is_mail() {
            return None;
        }

        let (chat_group, step) = self.index.chat_group_of(&chat.id)?;
        self.estimated_wait_at(chat, &self.index.chat_groups[chat_group], step, cache)
    }

    /// Estimates the wait of a real or hypothetical chat in the given group and step.
    fn estimated_wait_at(
        &self,
        chat: &Chat,
        rows: &ChatGroupRows,
        step: usize,
        cache: &EstimateCache,
    ) -> Option<WaitRange> {
        let waited = self.meta.now - chat.since;
        let mut best: Option<WaitRange> = None;
        for (at, resolved) in rows.steps.iter().enumerate().skip(step) {
            let until = resolved.after.saturating_sub(waited);
            if best.is_some_and(|best| until >= best.mean) {
                break;
            }
            let later = at > step;
            if let Some(wait) = self.estimate_for_step(chat, rows, at, later, cache) {
                let wait = wait.delayed_by(until);
                best = best.filter(|best| best.mean <= wait.mean).or(Some(wait));
            }
        }
        best
    }

    /// Estimates the wait of the queue's next waiting chat, averaged over all chat groups.
    pub fn estimated_queue_wait(&self, queue: &QueueId) -> Option<WaitRange> {
        let minutes = self.index.conversations.get(queue).into_iter().flatten();
        let owned: u32 = minutes.map(|(_, talks)| talks.count).sum();
        let busy = self.queue_counts(queue).offered + owned;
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
        cache: &EstimateCache,
    ) -> Option<WaitRange> {
        let key = self.build_step_key(rows, step);
        let supply = cache
            .supplies
            .get_or_scan(key, || Arc::new(self.scan_supply(rows, step)));
        if supply.slots == 0 {
            return None;
        }

        let place = 1_000 + self.chats_ahead(chat, rows, supply.rivals.as_ref()?);
        // Free agents count only at later steps. If one could take the chat now, it would not be
        // waiting.
        let free = if later {
            self.count_free_agents(&supply)
        } else {
            0
        };
        match place.saturating_sub(free * 1_000) {
            0 => Some(WaitRange::default()),
            place => self.estimate_for_position(&chat.queue, place, supply.slots),
        }
    }

    /// Estimates the number of chats that get a slot before a chat, in thousandths.
    ///
    /// Each chat group contributes by its length, since the groups of a queue are served evenly.
    fn chats_ahead(&self, chat: &Chat, rows: &ChatGroupRows, rivals: &[Rival]) -> u64 {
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
        for rival in rivals {
            let other = &index.chat_groups[rival.chat_group];
            let waiting = other.waiting[rival.step].len();
            sum += ahead(&other.key.queue, waiting) * rival.shared_capacity / rival.capacity.max(1);
        }
        sum
    }

    /// Returns the fit of the agent who would get a new chat at once, if there is one.
    pub(in crate::behaviour) fn find_free_fit(
        &self,
        chat: &Chat,
        rows: &ChatGroupRows,
    ) -> Option<Fit> {
        // These rules depend on the single chat, so its group cannot share the result.
        let is_special = chat.first_choice_agent().is_some()
            || chat.visit.crowded
            || !self.index.heavy.is_empty();
        if is_special {
            return self.find_best_fit(chat, rows);
        }

        let key = self.build_step_key(rows, 0);
        let free_fits = &self.index.estimates.free_fits;
        free_fits.get_or_scan(key, || self.find_best_fit(chat, rows))
    }

    /// Returns the next scheduled start of an agent for a chat in line, if none is at work. A
    /// transfer may have taken the chat to a team of which its visitor's page knows nothing.
    pub fn find_team_return(&self, chat: &Chat) -> Option<UtcTime> {
        let (group, _) = self.index.chat_group_of(&chat.id)?;
        let rows = &self.index.chat_groups[group];

        (!self.is_staffed(rows)).then(|| self.estimate_next_shift(rows))?
    }

    /// Returns true if an agent who is eligible at any step is at work.
    fn is_staffed(&self, rows: &ChatGroupRows) -> bool {
        let mut eligible = rows.fits.iter().flat_map(StepFits::routes);
        eligible.any(|(_, groups)| groups.overlaps(&self.index.summaries.staffed))
    }

    /// Returns true if any agent, at work or not, is eligible for the chat at the first step. The
    /// default language does not count.
    ///
    /// # Errors
    /// The queue is unknown, or the chat exceeds every agent's capacity.
    pub fn has_agents_for(&self, new: &NewChat) -> Result<bool, Reject> {
        let Admission { chat, .. } = self.admit(new)?;
        let rows = self.find_rows_for(&chat, new);
        let first = rows.fits.first().into_iter().flat_map(StepFits::iter);
        let mut first = first.filter(|row| {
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

        if chat.people_only || self.queue_emergency_close(&chat.queue).is_some() {
            return false;
        }

        let rows = self.find_rows_for(&chat, new);
        let fit = self.find_free_fit(&chat, &rows);
        fit.is_some_and(|fit| fit.person == 0)
    }

    /// Returns true if any agent is a bot.
    pub(super) fn has_bots(&self) -> bool {
        let index = &self.index;
        index.attributes.bots.overlaps(&index.summaries.populated)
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
        if self.find_free_fit(&chat, &rows).is_some() {
            return Ok(none(Availability::Open));
        }
        let order = self.index.order.get(&chat.queue);
        let place = order.map_or(0, |o| o.rank(&(self.sort_key(&chat), chat.id.clone())));
        let place = place as u32 + 1;
        if self.is_staffed(&rows) {
            return Ok(NewChatEstimate {
                availability: Availability::Busy,
                place,
                wait: self.estimated_wait_at(&chat, &rows, 0, &self.index.estimates),
                opens: None,
            });
        }
        let opens = self.estimate_next_shift(&rows);
        Ok(NewChatEstimate {
            availability: Availability::Unstaffed,
            place,
            wait: None,
            opens,
        })
    }
}
