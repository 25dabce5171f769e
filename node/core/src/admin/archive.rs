//! Plans archive runs and erases chats.

use std::collections::BTreeSet;

use meridian_time::UtcTime;

use crate::ids::{ChatId, ContactId};
use crate::model::effect::{Answer, Reject};
use crate::model::event::Fact;
use crate::model::retention::{EXPIRY_STEP_DAYS, LOG_DAYS, day_of};
use crate::model::{Party, Queue};
use crate::state::{CachedRequest, State};

/// Maximum cached answers that one run evicts, to bound its cost.
const EVICTIONS_MAX: usize = 20_000;

impl State {
    /// Starts counting days with the first chat. A cluster without chats needs no archive runs.
    pub(crate) fn begin_archive_days(&mut self) {
        let (now, plan) = (self.meta.now, &mut self.meta.archive);
        if plan.log_days.is_empty() {
            (plan.pack_before, plan.expiry_day) = (now, day_of(now));
            plan.log_days.insert(day_of(now), 0);
        }
    }

    /// Copies a queue's retention into the plan, where it outlives the queue.
    pub(crate) fn record_retention(&mut self, queue: &Queue) {
        let queues = &mut self.meta.archive.queues;
        if queue.retention_days.is_some() || queues.contains_key(&queue.id) {
            queues.entry(queue.id.clone()).or_default().days = queue.retention_days;
        }
    }

    /// Moves all cut-offs to `before`.
    pub(crate) fn plan_archive_run(&mut self, before: UtcTime) -> Result<Answer, Reject> {
        self.begin_archive_days();
        self.meta.archive.last_event = self.meta.last_event;
        self.meta.archive.last_audit_record = self.meta.audit.records;
        self.meta.untracked_change = self.meta.index;
        self.emit_online_agents();
        self.prune_ignored_emails();

        let (now, plan) = (self.meta.now, &mut self.meta.archive);
        (plan.index, plan.pack_before) = (self.meta.index, before.clamp(UtcTime::EPOCH, now));
        let today = day_of(plan.pack_before);
        plan.expiry_day = today.min(plan.expiry_day.saturating_add(EXPIRY_STEP_DAYS));
        plan.first_event_day = plan.expiry_day - self.workspace.event_days();
        for queue in plan.queues.values_mut() {
            // New chats must not count as expired after the time was set back.
            queue.first_day = queue.first_day_on(plan.expiry_day).min(today);
        }
        let first_of_today = plan.log_days.split_off(&today).into_values().next();
        plan.log_days
            .insert(today, first_of_today.unwrap_or(plan.index));
        // Nodes have the last of the days to carry out the run.
        plan.log_days.retain(|day, _| today - day < LOG_DAYS - 1);

        // Cached answers name visitors, and an idle cluster would never evict them.
        let evicted = self.requests.evict_expired(now, EVICTIONS_MAX);
        self.work.mark_requests_dirty(evicted);
        Ok(Answer::Done)
    }

    /// Closes and removes chats, with their cached answers, blocks and visitors' last agents.
    /// Reports every id as erased, because the state does not know the chats in the history.
    pub(crate) fn erase_chats(
        &mut self,
        chats: &[ChatId],
        visitors: &[ContactId],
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
        let visitors = visitors
            .iter()
            .chain(known.iter().filter_map(|chat| chat.visitor.as_ref()));
        for visitor in visitors {
            self.set_last_agent(visitor.clone(), None);
        }

        let erased = self
            .requests
            .erase_matching(|request| concerns_any(request, &chats));
        self.work.mark_requests_dirty(erased);
        for chat in &chats {
            self.discard_deliveries(chat, |_| true);
            self.blocks
                .remove(chat, &mut self.index.deadlines, &mut self.work.dirty);
            self.emit_about(Some(chat), None, Fact::ChatErased);
        }
        self.meta.untracked_change = self.meta.index;
        self.meta.archive.erased_chats += chats.len() as u64;
        self.work.erased = chats
            .into_iter()
            .map(|id| (id.clone(), self.meta.index))
            .collect();
        Ok(Answer::Done)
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
