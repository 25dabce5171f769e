//! Plans archive runs and erases chats.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use meridian_time::UtcTime;

use crate::command::ConfigChange;
use crate::ids::{Actor, ChatId, ContactId, QueueId};
use crate::model::effect::{Answer, Reject};
use crate::model::event::Fact;
use crate::model::retention::{
    EXPIRY_STEP_DAYS, LOG_DAYS, Shortening, Shortenings, day_of, find_days_in_force, find_start_day,
};
use crate::model::ticket::ErasedTicket;
use crate::model::{Party, Queue};
use crate::state::{CachedRequest, State};

/// Maximum cached answers that one run evicts, to bound its cost.
const EVICTIONS_MAX: usize = 20_000;

impl State {
    /// Starts counting days with the first chat. A cluster without chats needs no archive runs.
    pub(in crate::behaviour) fn begin_archive_days(&mut self) {
        let (now, plan) = (self.meta.now, &mut self.meta.archive);
        if plan.log_days.is_empty() {
            (plan.pack_before, plan.expiry_day) = (now, day_of(now));
            plan.log_days.insert(day_of(now), 0);
        }
    }

    /// Copies a queue's retention into the plan, where it outlives the queue.
    pub(super) fn record_retention(&mut self, queue: &Queue) {
        let queues = &mut self.meta.archive.queues;
        if queue.retention_days.is_some() || queues.contains_key(&queue.id) {
            let retention = queues.entry(queue.id.clone()).or_default();
            (retention.days, retention.removal_day) = (queue.retention_days, 0);
        }
    }

    /// Returns the shortened retentions after `changes`: those that wait, and those that the
    /// changes apply at once. A retention that is put back, or made longer still, is not listed.
    pub fn plan_shortenings(&self, changes: &[ConfigChange], now: UtcTime) -> Shortenings {
        let plan = &self.meta.archive;
        let mut shortenings = plan.shortenings.clone();
        for change in changes {
            let (queue, setting, days) = match change {
                ConfigChange::PutWorkspace(workspace) => {
                    (None, self.workspace.event_days(), workspace.event_days())
                }
                ConfigChange::PutQueue(queue) => {
                    let setting = plan.queues.get(&queue.id).and_then(|known| known.days);
                    (Some(queue.id.clone()), setting, queue.retention_days)
                }
                ConfigChange::EndRetentionWait(queue) => {
                    if let Some(shortening) = shortenings.get_mut(queue) {
                        shortening.starts_on = 0;
                    }
                    continue;
                }
                _ => continue,
            };

            let former_days = find_days_in_force(&shortenings, queue.as_ref(), setting);
            let waiting = shortenings.remove(&queue);
            let Some(days) = days.filter(|days| former_days.is_none_or(|former| *days < former))
            else {
                continue;
            };

            let starts_on = match waiting {
                // The notice has already announced this loss, or a larger one.
                Some(waiting) if waiting.days <= days.get() => waiting.starts_on,
                _ if self.may_have_past(queue.as_ref()) => find_start_day(now),
                _ => 0,
            };
            let shortening = Shortening {
                former_days,
                days: days.get(),
                starts_on,
            };
            shortenings.insert(queue, shortening);
        }
        shortenings
    }

    /// Returns false for a new queue, and for a cluster that has had no chat.
    fn may_have_past(&self, queue: Option<&QueueId>) -> bool {
        let plan = &self.meta.archive;
        // Of a queue that an earlier release removed, at most the retention is left.
        let is_known = |id: &QueueId| {
            plan.queues.contains_key(id) || self.queues_ever().any(|queue| queue.id == *id)
        };
        !plan.log_days.is_empty() && queue.is_none_or(is_known)
    }

    /// Moves all cut-offs to `before`.
    pub(in crate::behaviour) fn plan_archive_run(
        &mut self,
        before: UtcTime,
    ) -> Result<Answer, Reject> {
        self.begin_archive_days();
        self.meta.archive.last_event = self.meta.last_event;
        self.meta.archive.last_audit_record = self.meta.audit.records;
        self.meta.untracked_change = self.meta.index;
        self.emit_online_agents();

        let (now, plan) = (self.meta.now, &mut self.meta.archive);
        (plan.index, plan.pack_before) = (self.meta.index, before.clamp(UtcTime::EPOCH, now));
        let today = day_of(plan.pack_before);
        plan.expiry_day = today.min(plan.expiry_day.saturating_add(EXPIRY_STEP_DAYS));
        let expiry_day = plan.expiry_day;
        plan.shortenings.retain(|_, shortening| {
            // A wait must not last for years after the time was set back.
            shortening.starts_on = shortening.starts_on.min(find_start_day(now));
            shortening.starts_on > expiry_day
        });

        let first_kept =
            |days: Option<NonZeroU32>| days.map_or(0, |days| expiry_day - i64::from(days.get()));
        let event_days = find_days_in_force(&plan.shortenings, None, self.workspace.event_days());
        plan.first_event_day = first_kept(event_days);
        for (id, queue) in &mut plan.queues {
            let days = find_days_in_force(&plan.shortenings, Some(id), queue.days);
            // New chats must not count as expired after the time was set back.
            queue.first_day = queue.first_day.max(first_kept(days)).min(today);
            if queue.removal_day == 0 && !self.queues.contains_key(id) {
                queue.removal_day = day_of(now);
            }
        }

        let first_of_today = plan.log_days.split_off(&today).into_values().next();
        plan.log_days
            .insert(today, first_of_today.unwrap_or(plan.index));
        // Nodes have the last of the days to carry out the run.
        plan.log_days.retain(|day, _| today - day < LOG_DAYS - 1);

        self.prune_ignored_emails();
        // Cached answers name visitors, and an idle cluster would never evict them.
        let evicted = self.requests.evict_expired(now, EVICTIONS_MAX);
        self.work.mark_requests_dirty(evicted);
        self.evict_rejections(EVICTIONS_MAX);
        Ok(Answer::Done)
    }

    /// Closes and removes chats, with their cached verdicts, blocks and visitors' last agents.
    /// Reports every id as erased, because the state does not know the chats in the history.
    pub(in crate::behaviour) fn erase_chats(
        &mut self,
        chats: &[ChatId],
        visitors: &[ContactId],
        tickets: &[ErasedTicket],
    ) -> Result<Answer, Reject> {
        let chats: BTreeSet<&ChatId> = chats.iter().collect();
        let known: Vec<_> = chats
            .iter()
            .filter_map(|id| self.chats.get(*id).cloned())
            .collect();
        known
            .iter()
            .try_for_each(|chat| self.check_visitor_chat(&chat.id))?;

        for chat in &known {
            self.close_at_once(&chat.id, Party::Visitor, "the chat was erased");
            self.evict_chat(&chat.id);
        }
        let visitors: BTreeSet<&ContactId> = visitors
            .iter()
            .chain(known.iter().filter_map(|chat| chat.visitor.as_ref()))
            .collect();
        for &visitor in &visitors {
            self.set_last_agent(visitor.clone(), None);
        }

        let erased = self
            .requests
            .erase_matching(|request| concerns_any(request, &chats));
        self.work.mark_requests_dirty(erased);
        let erased = self
            .rejections
            .erase_actors(|actor| is_named_after(actor, &chats, &visitors));
        self.work.mark_rejections_dirty(erased);
        for chat in &chats {
            self.discard_deliveries(chat, |_| true);
            self.blocks
                .remove(chat, &mut self.index.deadlines, &mut self.work.dirty);
            self.emit_about(Some(chat), None, Fact::ChatErased);
        }

        // A ticket in the state may have a later revision than the proposer has seen.
        let current = known.iter().filter_map(|chat| chat.to_erased_ticket());
        let tickets: BTreeSet<_> = current.chain(tickets.iter().cloned()).collect();
        self.work.erased_tickets = tickets.into_iter().collect();

        self.meta.untracked_change = self.meta.index;
        self.meta.archive.erased_chats += chats.len() as u64;
        self.work.erased = chats
            .into_iter()
            .map(|id| (id.clone(), self.meta.index))
            .collect();
        Ok(Answer::Done)
    }
}

/// Returns true if an actor has the name of one of the chats or visitors.
fn is_named_after(
    actor: &Actor,
    chats: &BTreeSet<&ChatId>,
    visitors: &BTreeSet<&ContactId>,
) -> bool {
    match actor.as_str().split_once(':') {
        Some(("visitor", name)) => visitors.contains(&ContactId::from(name)),
        Some((_, name)) => chats.contains(&ChatId::from(name)),
        None => false,
    }
}

/// Returns true if a request is about one of the chats, or was made with the token of one.
#[deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]
fn concerns_any(request: &CachedRequest, chats: &BTreeSet<&ChatId>) -> bool {
    match &request.answer {
        Answer::Chat { chat, .. } => return chats.contains(chat),
        Answer::Done | Answer::Sent(_) | Answer::Session { .. } => {}
    }

    let chat = request.actor.strip_kind("chat");
    chat.is_some_and(|chat| chats.contains(&ChatId::from(chat)))
}
