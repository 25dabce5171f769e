//! Indexes waiting chats by chat group and step, with the agent groups eligible for each.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use meridian_time::UtcTime;

use crate::command::NewChat;
use crate::ids::*;
use crate::limits::CHAT_GROUPS_MAX;
use crate::model::Phase;
use crate::model::eligibility::{ChatGroup, Eligibility, HoldScope, HoldTarget, ResolvedStep};
use crate::state::index::group_set::{EligibleGroup, GroupSet, StepFits};
use crate::state::index::{ChatGroupId, ChatGroupRows, Deadline, remove_member};
use crate::state::{Chat, State};

/// Chats of a queue that wait for one language.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LanguageDemand {
    /// Number of waiting chats.
    pub waiting: u32,
    /// Waiting chats with no eligible agent at work, now or at a later step.
    pub uncovered: u32,
}

/// The rows of the group that a new chat would join.
pub(crate) enum NewChatRows<'a> {
    /// The group is in the index.
    Indexed(&'a ChatGroupRows),
    /// The group exists only for estimates.
    Cached(Arc<ChatGroupRows>),
}

impl Deref for NewChatRows<'_> {
    type Target = ChatGroupRows;

    fn deref(&self) -> &ChatGroupRows {
        match self {
            Self::Indexed(rows) => rows,
            Self::Cached(rows) => rows,
        }
    }
}

impl State {
    /// Counts waiting chats by queue and first language, without scanning chats or agents. Ignores
    /// mail.
    pub fn language_demand(&self) -> BTreeMap<(&QueueId, &Language), LanguageDemand> {
        let index = &self.index;
        let at_work = |row: EligibleGroup| index.agent_groups[row.agent_group].at_work > 0;
        let mut awaited = BTreeMap::<_, LanguageDemand>::new();
        for rows in index.chat_groups.iter().filter(|rows| !rows.key.backlog) {
            let Some((language, _)) = rows.key.languages.first() else {
                continue;
            };
            let steps = rows.waiting.iter().enumerate();
            for (step, waiting) in steps.filter(|(_, waiting)| !waiting.is_empty()) {
                let covered = rows.fits[step..]
                    .iter()
                    .flat_map(StepFits::iter)
                    .any(at_work);
                let count = waiting.len() as u32;
                let sum = awaited.entry((&rows.key.queue, language)).or_default();
                sum.waiting += count;
                sum.uncovered += if covered { 0 } else { count };
            }
        }
        awaited
    }

    /// Rebuilds all chat groups and the positions of waiting chats after routing requirements
    /// change.
    pub(crate) fn rebuild_chat_groups(&mut self) {
        let waiting: Vec<ChatId> = self
            .index
            .chats
            .iter()
            .filter(|(_, row)| row.chat_group.is_some())
            .map(|(id, _)| id.clone())
            .collect();
        for id in &waiting {
            self.unindex_chat(id);
        }

        let index = &mut self.index;
        index.chat_group_ids.clear();
        index.chat_groups.clear();
        index.free_chat_group_ids.clear();
        self.work.due.clear();
        index.estimates.clear();
        index.waiting_steps.clear();
        index.heavy.clear();
        index.held.clear();
        index.held_group_counts.clear();
        index.overflow_dependents.clear();
        index.overflow_thresholds.clear();
        // The marks hold old ids. Indexing each chat marks its new group.
        self.work.chat_groups.clear();

        for id in &waiting {
            self.index_chat(id);
        }
        for id in self.queues.keys().cloned().collect::<Vec<_>>() {
            self.schedule_window_slide(&id);
        }
    }

    /// Adds a chat to its group at the step for its waiting time, and appends its deadlines.
    /// Returns the group, step and sort key.
    pub(in crate::router) fn join_chat_group(
        &mut self,
        id: &ChatId,
        deadlines: &mut Vec<(UtcTime, Deadline)>,
    ) -> (ChatGroupId, usize, i64) {
        let now = self.meta.now;
        let chat = &self.chats[id];
        let since = chat.since;
        let order = self.sort_key(chat);
        let (queue, key) = (chat.queue.clone(), self.chat_group_key(chat));

        // The end of an exclusion changes no entity, so only a deadline can restart matching.
        let refused = chat.list_avoided().filter(|(_, until)| *until > now);
        deadlines.extend(refused.map(|(_, until)| (until, Deadline::Reoffer(id.clone()))));
        if chat.phase == Phase::Waiting {
            deadlines.push((self.wait_deadline(chat), Deadline::MaxWait(id.clone())));
        }
        if chat.phase == Phase::Waiting && !chat.is_handover() {
            let arrival = (chat.waiting_since, id.clone());
            self.index.arrivals_mut(chat).insert(arrival);
        }

        let at = self.intern_chat_group(key);
        let index = &mut self.index;
        let rows = &mut index.chat_groups[at];
        let passed = |s: &ResolvedStep| s.after <= now - since;
        let step = rows.steps.iter().rposition(passed).unwrap_or(0);
        if let Some(next) = rows.steps.get(step + 1) {
            deadlines.push((since + next.after, Deadline::NextStep(id.clone())));
        }

        // Only steps that have chats are listed, so a free agent never visits an empty one.
        if rows.waiting[step].is_empty() {
            self.work.toggle_step(at, step);
            let eligible = index.waiting_steps.entry((at, step)).or_default();
            for (entry, groups) in rows.fits[step].routes() {
                if let Some(agent) = rows.held_for(step, entry) {
                    let held = index.held.entry(agent.clone()).or_default();
                    held.insert((at, step));
                } else {
                    eligible.insert_all(groups);
                }
            }
            if rows.key.weight > 1 {
                index.heavy.insert((at, step));
            }
        }

        rows.waiting[step].insert((order, id.clone()));
        let is_first = rows.waiting[step].first().is_some_and(|(_, c)| c == id);
        let order_of_queue = index.order.entry(queue).or_default();
        order_of_queue.insert((order, id.clone()));
        self.work.chat_groups.insert((at, step));
        // Only the first chat of a group reserves capacity.
        if is_first {
            self.recheck_reservation(at, step);
        }
        (at, step, order)
    }

    /// Marks for matching the agents who may have reserved capacity for a group of heavy chats.
    fn recheck_reservation(&mut self, chat_group: ChatGroupId, step: usize) {
        let index = &self.index;
        let rows = &index.chat_groups[chat_group];
        if rows.key.weight > 1 {
            for (_, groups) in rows.fits[step].routes() {
                let ready = groups.intersect(&index.summaries.ready);
                self.work.agent_groups.insert_all(&ready);
            }
        }
    }

    /// Rechecks the reservations of heavy chats at affected steps.
    ///
    /// A condition that stops holding can put an agent out of a heavy chat's reach. Lighter chats
    /// may then use the reserved capacity.
    pub(in crate::router) fn recheck_reservations(
        &mut self,
        is_affected: impl Fn(&ResolvedStep) -> bool,
    ) {
        let heavy = self.index.heavy.iter().copied();
        let affected =
            heavy.filter(|&(group, step)| is_affected(&self.index.chat_groups[group].steps[step]));
        for (chat_group, step) in affected.collect::<Vec<_>>() {
            self.recheck_reservation(chat_group, step);
        }
    }

    /// Removes a chat from its group. Frees an empty group if there are more than
    /// [`CHAT_GROUPS_MAX`].
    pub(in crate::router) fn leave_chat_group(
        &mut self,
        chat_group: ChatGroupId,
        step: usize,
        key: &(i64, ChatId),
    ) {
        self.recheck_reservation(chat_group, step);
        let index = &mut self.index;
        let rows = &mut index.chat_groups[chat_group];
        rows.waiting[step].remove(key);
        if !rows.waiting[step].is_empty() {
            return;
        }

        for (entry, _) in rows.fits[step].routes() {
            if let Some(agent) = rows.held_for(step, entry) {
                remove_member(&mut index.held, agent, &(chat_group, step));
            }
        }
        index.waiting_steps.remove(&(chat_group, step));
        index.heavy.remove(&(chat_group, step));
        self.work.toggle_step(chat_group, step);

        if index.chat_group_ids.len() > CHAT_GROUPS_MAX && !rows.has_chats() {
            self.free_chat_group(chat_group);
        }
    }

    /// Frees the chat groups that want an affected language and have no chats. Returns true if
    /// another one remains.
    pub(crate) fn free_idle_groups_with(
        &mut self,
        is_affected: impl Fn(&Language) -> bool,
    ) -> bool {
        let ids = self.index.chat_group_ids.iter();
        let wanting = ids.filter(|(key, _)| key.languages.iter().any(|(tag, _)| is_affected(tag)));
        let (busy, idle): (Vec<ChatGroupId>, Vec<ChatGroupId>) = wanting
            .map(|(_, id)| *id)
            .partition(|id| self.index.chat_groups[*id].has_chats());

        for id in idle {
            self.free_chat_group(id);
        }
        !busy.is_empty()
    }

    fn free_chat_group(&mut self, chat_group: ChatGroupId) {
        let index = &mut self.index;
        let rows = &mut index.chat_groups[chat_group];
        index.chat_group_ids.remove(&rows.key);
        for condition in rows.steps.iter().flat_map(ResolvedStep::conditions) {
            let dependents = &mut index.overflow_dependents;
            remove_member(dependents, &condition.queue, &chat_group);
        }
        if let Some(HoldTarget::Agent(agent)) = &rows.key.held
            && let Some(count) = index.held_group_counts.get_mut(agent)
        {
            *count -= 1;
            if *count == 0 {
                index.held_group_counts.remove(agent);
            }
        }
        (rows.steps, rows.fits, rows.waiting) = Default::default();
        index.free_chat_group_ids.push(chat_group);
        index.estimates.clear_supplies();
        self.work.due.remove(&chat_group);
    }

    /// Returns the id of a chat group, creating the group if needed.
    fn intern_chat_group(&mut self, key: ChatGroup) -> ChatGroupId {
        if let Some(id) = self.index.chat_group_ids.get(&key) {
            return *id;
        }

        let rows = self.build_chat_group_rows(key.clone());
        let index = &mut self.index;
        let id = match index.free_chat_group_ids.pop() {
            Some(id) => {
                index.chat_groups[id] = rows;
                id
            }
            None => {
                index.chat_groups.push(rows);
                index.chat_groups.len() - 1
            }
        };

        for condition in index.chat_groups[id]
            .steps
            .iter()
            .flat_map(ResolvedStep::conditions)
        {
            let watched = index
                .overflow_dependents
                .entry(condition.queue.clone())
                .or_default();
            watched.insert(id);
            if condition.min_waiting > 0 {
                let sizes = index
                    .overflow_thresholds
                    .entry(condition.queue.clone())
                    .or_default();
                sizes.insert(condition.min_waiting);
            }
        }
        if let Some(HoldTarget::Agent(agent)) = &key.held {
            *index.held_group_counts.entry(agent.clone()).or_default() += 1;
        }
        index.chat_group_ids.insert(key, id);
        id
    }

    /// Adds new agent groups to every chat group that they are eligible for.
    pub(super) fn extend_chat_groups(&mut self, new: &GroupSet) {
        for id in Vec::from_iter(self.index.chat_group_ids.values().copied()) {
            let rows = &self.index.chat_groups[id];
            let found = self.find_fits(&rows.key, &rows.steps, new.clone());

            let rows = &mut self.index.chat_groups[id];
            for (step, fits) in found.iter().enumerate() {
                for (entry, groups) in fits.routes() {
                    rows.fits[step].insert(*entry, groups);

                    let eligible = self.index.waiting_steps.get_mut(&(id, step));
                    if let Some(eligible) = eligible
                        && rows.held_for(step, entry).is_none()
                    {
                        eligible.insert_all(groups);
                    }
                }
            }
        }
    }

    /// Returns the rows of a chat that is not admitted. Builds them only for a new kind of chat.
    pub(crate) fn find_rows_for(&self, chat: &Chat, new: &NewChat) -> NewChatRows<'_> {
        let key = ChatGroup {
            extra_languages: new.resolved.clone(),
            ..self.chat_group_key(chat)
        };

        if let Some(id) = self.index.chat_group_ids.get(&key) {
            return NewChatRows::Indexed(&self.index.chat_groups[*id]);
        }

        let cached = &self.index.estimates.rows;
        let rows = cached.get_or_scan(key.clone(), || Arc::new(self.build_chat_group_rows(key)));
        NewChatRows::Cached(rows)
    }

    /// Builds the index rows of an empty chat group.
    fn build_chat_group_rows(&self, key: ChatGroup) -> ChatGroupRows {
        let steps = self.resolve_steps(&key);
        // A chat may be handed to an agent of another queue.
        let receiver = key
            .sole_receiver()
            .and_then(|agent| self.index.agent_group_of(agent));

        let reach = steps.iter().flat_map(|step| &step.reach);
        let mut candidates = self
            .index
            .attributes
            .select_serving(reach.map(|r| &r.queue));
        if let Some(receiver) = receiver {
            candidates.insert(receiver);
        }

        let fits = self.find_fits(&key, &steps, candidates);
        ChatGroupRows {
            waiting: vec![BTreeSet::new(); steps.len()],
            key,
            steps,
            fits,
        }
    }
}

impl ChatGroupRows {
    /// Returns true if a chat waits at any step.
    pub(crate) fn has_chats(&self) -> bool {
        self.waiting.iter().any(|chats| !chats.is_empty())
    }

    /// Returns the single agent that a route is restricted to at a step, if any.
    pub(crate) fn held_for(&self, step: usize, entry: &Eligibility) -> Option<&AgentId> {
        match &self.steps[step].tiers[usize::from(entry.fit.tier)].only {
            HoldScope::Agent(agent) => Some(agent),
            HoldScope::Team(_) | HoldScope::Region(_) | HoldScope::Anyone => None,
        }
    }
}
