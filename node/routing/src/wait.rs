//! What a visitor may expect: whether somebody could take the chat now, how long it would wait, when it opens.
//!
//! Expected wait, by Little's law. Agents at work who may take the chat have so many `slots` together, and each chat takes
//! `handle` on average ([`State::average_handle_ms`]). So a slot comes free every `handle / slots`, and `ahead` other
//! chats take one first:
//!
//! ```text
//! wait  = (ahead + 1) × handle / slots
//! range = wait ± wait / √(ahead + 1)
//! ```
//!
//! A chat ahead counts only for the part of its own agents who may take this one too. If a later step of the queue lets in
//! more agents, the wait is the shortest of all steps, each with the time until it holds.
//!
//! The range is one standard deviation of the Erlang distribution. The error of the waits told at arrival is counted beside
//! the service of the queue ([`crate::service::Minute::error_ms`]).

use std::collections::{BTreeMap, BTreeSet};

use crate::chat::Admission;
use crate::command::NewChat;
use crate::deferral::ReturnTime;
use crate::effect::Reject;
use crate::eligibility::ChatGroup;
use crate::ids::*;
use crate::index::{AgentGroupId, ChatGroupRows};
use crate::limits::LINES_WEIGHED_MAX;
use crate::matching::Found;
use crate::state::{Chat, State};

/// How long a chat is expected to wait, in ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wait {
    /// The mean.
    pub mean: u32,
    /// A standard deviation less.
    pub low: u32,
    /// A standard deviation more.
    pub high: u32,
}

impl Wait {
    /// The same, from a later time on.
    fn after(self, ms: u64) -> Self {
        let ms = u32::try_from(ms).unwrap_or(u32::MAX);
        Self {
            mean: self.mean.saturating_add(ms),
            low: self.low.saturating_add(ms),
            high: self.high.saturating_add(ms),
        }
    }
}

/// How a new chat would fare.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outlook {
    /// In a word.
    pub chance: Chance,
    /// The place it would have in line, from 1; 0 where it would not wait.
    pub place: u32,
    /// How long it would wait; `None` = nothing is known, or it would not wait.
    pub wait: Option<Wait>,
    /// When its queue opens, or when the next who could take it begins; `None` = not known, or no need to ask.
    pub opens: Option<Millis>,
}

/// Whether a new chat would be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Chance {
    /// Somebody could take it at once.
    Open,
    /// It would wait for somebody who is at work.
    Busy,
    /// It would wait, and nobody who could take it is at work.
    Unstaffed,
    /// As many wait as the queue lets; it would be refused.
    Full,
    /// Its queue is closed; it would be put off until it opens.
    Closed,
}

impl State {
    /// How long a waiting chat is expected to wait from now on. `None` if nothing is known: no agent who may take it is at
    /// work, or no chat of its queue ended in the last half hour.
    pub fn expected_wait(&self, chat: &Chat) -> Option<Wait> {
        let (line, stage) = self.index.chat_group_of(&chat.id)?;
        self.expected_wait_at(chat, &self.index.chat_groups[line], stage)
    }

    /// As [`Self::expected_wait`], for a chat that is or would be in a line at a stage.
    fn expected_wait_at(&self, chat: &Chat, rows: &ChatGroupRows, stage: usize) -> Option<Wait> {
        let waited = self.meta.now - chat.since;
        let mut best: Option<Wait> = None;
        for (at, step) in rows.steps.iter().enumerate().skip(stage) {
            let until = (step.after - waited).max(0).unsigned_abs();
            if best.is_some_and(|best| until >= u64::from(best.mean)) {
                break;
            }
            let later = at > stage;
            if let Some(wait) = self.wait_for_slot(chat, rows, at, later) {
                let wait = wait.after(until);
                best = best.filter(|best| best.mean <= wait.mean).or(Some(wait));
            }
        }
        best
    }

    /// How long the next chat of a queue that has to wait is expected to wait, as an average over all kinds of chats.
    pub fn expected_wait_in(&self, queue: &QueueId) -> Option<Wait> {
        let counts = self.queue_counts(queue);
        let busy = counts.offered + counts.active + counts.wrap_up;
        let place = u64::from(self.index.line_length(queue)) + 1;
        (busy > 0).then(|| self.wait_for_place(queue, place * 1_000, busy.into()))?
    }

    /// How long a chat waits at a place, in thousandths, for one of so many slots.
    fn wait_for_place(&self, queue: &QueueId, place: u64, slots: u64) -> Option<Wait> {
        let handle = self.average_handle_ms(queue)?;
        let mean = place * handle / (slots * 1_000);
        let spread = mean * 1_000 / (place * 1_000).isqrt().max(1);
        let bounded = |ms: u64| u32::try_from(ms).unwrap_or(u32::MAX);
        Some(Wait {
            mean: bounded(mean),
            low: bounded(mean.saturating_sub(spread)),
            high: bounded(mean + spread),
        })
    }

    /// The time until an agent has room for a chat at a stage.
    fn wait_for_slot(
        &self,
        chat: &Chat,
        rows: &ChatGroupRows,
        stage: usize,
        later: bool,
    ) -> Option<Wait> {
        let index = &self.index;
        let gates = self.evaluate_conditions(rows, stage);
        let mut slots: BTreeMap<AgentGroupId, u64> = BTreeMap::new();
        let mut free = 0;
        for row in rows.fits[stage].iter().filter(|r| gates.allows(&r.entry)) {
            let bench = &index.agent_groups[row.agent_group];
            let at_work = match rows.held_for(stage, row) {
                Some(agent) => usize::from(index.at_work(agent)),
                None => bench.at_work,
            };
            let room = u64::from(bench.key.load_limit(chat.interrupting) / chat.weight);
            if at_work > 0 && room > 0 && !slots.contains_key(&row.agent_group) {
                slots.insert(row.agent_group, at_work as u64 * room);
                free += bench.ready.len() as u64;
            }
        }
        let all: u64 = slots.values().sum();
        if all == 0 {
            return None;
        }
        let place = 1_000 + self.ahead(chat, rows, &slots)?;
        // An agent with room at the present stage may not take it, or it would not wait.
        match place.saturating_sub(if later { free * 1_000 } else { 0 }) {
            0 => Some(Wait::default()),
            place => self.wait_for_place(&chat.queue, place, all),
        }
    }

    /// Chats that take a slot of these benches before a chat does, in thousandths. Of each line it is estimated by the
    /// length, since lines of a queue are served evenly. `None` if too many kinds of chats wait to tell.
    fn ahead(&self, chat: &Chat, rows: &ChatGroupRows, slots: &BTreeMap<AgentGroupId, u64>) -> Option<u64> {
        let index = &self.index;
        let key = (self.order_of(chat), chat.id.clone());
        // Those of a line that are ahead, in thousandths.
        let ahead = |queue: &QueueId, waiting: usize| {
            let order = index.order.get(queue).filter(|order| !order.is_empty());
            order.map_or(0, |o| (o.rank(&key) * waiting * 1_000 / o.len()) as u64)
        };
        let own = index.chat_group_ids.get(&rows.key);
        let alike = own.map_or(0, |own| {
            index.chat_groups[*own].waiting.iter().map(BTreeSet::len).sum()
        });
        let mut sum = ahead(&rows.key.queue, alike);
        let lines = slots.keys().flat_map(|bench| &index.agent_groups[*bench].chat_groups);
        let lines: BTreeSet<_> = lines.filter(|(line, _)| Some(line) != own).collect();
        if lines.len() > LINES_WEIGHED_MAX {
            return None;
        }
        for (line, stage) in lines {
            let other = &index.chat_groups[*line];
            let (mut ours, mut all) = (0, 0);
            for row in &other.fits[*stage] {
                let bench = &index.agent_groups[row.agent_group];
                let theirs = bench.at_work as u64 * u64::from(bench.key.capacity);
                all += theirs;
                ours += if slots.contains_key(&row.agent_group) {
                    theirs
                } else {
                    0
                };
            }
            let waiting = other.waiting[*stage].len();
            sum += ahead(&other.key.queue, waiting) * ours / all.max(1);
        }
        Some(sum)
    }

    /// Returns whether any agent, at work or not, may take such a chat at the first step of its queue.
    ///
    /// # Errors
    /// As starting it would be refused.
    pub fn has_agents_for(&self, new: &NewChat) -> Result<bool, Reject> {
        let Admission { chat, .. } = self.admit(new)?;
        let rows = self.build_chat_group_rows(ChatGroup {
            extra_languages: new.resolved.clone(),
            ..self.chat_group_key(&chat)
        });
        let mut first = rows.fits.first().into_iter().flatten();
        Ok(first.any(|row| !self.index.agent_groups[row.agent_group].members.is_empty()))
    }

    /// How a new chat would fare now. Changes nothing: what its languages mean counts for this question alone.
    ///
    /// # Errors
    /// As starting it would be refused, but for a full queue.
    pub fn outlook(&self, new: &NewChat) -> Result<Outlook, Reject> {
        let Admission { chat, place, .. } = self.admit(new)?;
        let none = |chance| Outlook {
            chance,
            place: 0,
            wait: None,
            opens: None,
        };
        let Some(place) = place else {
            let queue = self.queues.get(&chat.queue);
            return Ok(Outlook {
                opens: queue.and_then(|q| self.next_opening(q)),
                ..none(Chance::Closed)
            });
        };
        let chat = Chat {
            queue: place,
            ..chat
        };
        if let Some(Err(_)) = self.queues.get(&chat.queue).map(|q| self.check_full(q)) {
            return Ok(none(Chance::Full));
        }
        let rows = self.build_chat_group_rows(ChatGroup {
            extra_languages: new.resolved.clone(),
            ..self.chat_group_key(&chat)
        });
        let seeker = self.seeker_of(&chat, &rows, 0);
        if let Found::Best(_) = self.best_for(&seeker, &self.sun_order(), &[]) {
            return Ok(none(Chance::Open));
        }
        let order = self.index.order.get(&chat.queue);
        let place = order.map_or(0, |o| o.rank(&(self.order_of(&chat), chat.id.clone())));
        let place = place as u32 + 1;
        let mut staffed = rows.fits.iter().flatten();
        if staffed.any(|r| self.index.agent_groups[r.agent_group].at_work > 0) {
            return Ok(Outlook {
                chance: Chance::Busy,
                place,
                wait: self.expected_wait_at(&chat, &rows, 0),
                opens: None,
            });
        }
        let opens = match self.next_shift(&rows) {
            ReturnTime::At(at) => Some(at),
            ReturnTime::Busy | ReturnTime::Unknown => None,
        };
        Ok(Outlook {
            chance: Chance::Unstaffed,
            place,
            wait: None,
            opens,
        })
    }
}
