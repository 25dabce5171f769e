//! Maintains the index rows of chats.

use std::sync::Arc;

use meridian_mutants::{self as mutants, Mutant};
use meridian_time::{Millis, UtcTime};

use crate::ids::*;
use crate::model::*;
use crate::state::index::{ChatRow, Deadline, Index, remove_member};
use crate::state::{Chat, State};

impl Index {
    /// Increments or decrements the queue's count for the chat's phase.
    fn update_counts(&mut self, chat: &Chat, slots: u32, up: bool) {
        let counts = self.counts.entry(chat.queue.clone()).or_default();
        let count = match &chat.phase {
            Phase::Waiting | Phase::Offered { .. } if chat.is_handover() => &mut counts.handovers,
            Phase::Waiting if !chat.visitor_present() => &mut counts.backlog,
            Phase::Waiting => &mut counts.waiting,
            Phase::Offered { .. } => &mut counts.offered,
            Phase::Active { .. } => &mut counts.active,
            Phase::WrapUp { .. } => &mut counts.wrap_up,
            Phase::Deferred { .. } => &mut counts.deferred,
            Phase::Parked { .. } => &mut counts.pending,
            Phase::Escalated { .. } => &mut counts.escalated,
            Phase::Closed(_) => return,
        };
        *count = if up { *count + 1 } else { *count - 1 };
        if chat.agent().is_some() && slots > 0 {
            self.update_conversations(chat, up);
        }
    }

    /// Adds a chat to the bucket for the minute in which its handling began, or removes it.
    fn update_conversations(&mut self, chat: &Chat, up: bool) {
        let minutes = self.conversations.entry(chat.queue.clone()).or_default();
        let since = chat.handling_since.unwrap_or_default();
        let minute = since.period(Millis::MINUTE);
        let talks = minutes.entry(minute).or_default();
        if up {
            talks.count += 1;
            talks.answered_sum += since.as_millis();
            return;
        }
        talks.count -= 1;
        talks.answered_sum -= since.as_millis();
        if talks.count == 0 {
            minutes.remove(&minute);
        }
    }
}

impl State {
    /// Removes a chat's rows before it changes. Returns the agents whose load fell, for
    /// [`Self::refresh_agent`].
    pub(crate) fn unindex_chat(&mut self, id: &ChatId) -> Vec<AgentId> {
        let Some((row, chat)) = self.index.chats.remove(id).zip(self.chats.get(id)) else {
            return Vec::new();
        };

        let index = &mut self.index;
        index.update_counts(chat, row.slots, false);
        for deadline in &row.deadlines {
            index.deadlines.remove(deadline);
        }
        for deadline in list_moving_deadlines(chat) {
            index.deadlines.remove(&deadline);
        }
        if let Some(queue) = chat.tracking.late_queue() {
            remove_member(&mut index.late, queue, id);
        }
        if let Some(node) = page_node(chat) {
            remove_member(&mut index.pages, &node, id);
        }
        if let Some((of, _)) = &chat.assist {
            remove_member(&mut index.assists, of, &(assist_number(id), id.clone()));
        }
        if let Some(agent) = chat.parked_by() {
            remove_member(&mut index.parked, agent, id);
        }
        if let Some((bot, turn)) = chat.active_agent().zip(chat.bot.turn) {
            remove_member(&mut index.turns, bot, &(turn.due, id.clone()));
        }
        index.avoiding.remove(id);
        index.untranslated.remove(id);

        let holders = chat.holders().to_vec();
        for agent in &holders {
            if let Some(holding) = index.holdings.get_mut(agent) {
                holding.load -= row.slots;
                holding.chats.remove(id);
                if holding.chats.is_empty() {
                    index.holdings.remove(agent);
                }
            }
        }

        if let Some((chat_group, step, order)) = row.chat_group {
            let key = (order, id.clone());
            if let Some(set) = index.order.get_mut(&chat.queue) {
                set.remove(&key);
            }
            let arrival = (chat.waiting_since, id.clone());
            index.arrivals_mut(chat).remove(&arrival);
            let queue = chat.queue.clone();
            self.leave_chat_group(chat_group, step, &key);
            // A shorter line may end an overflow. That ends a heavy chat's reservation, and leaves
            // a chat to the agent whom it avoided.
            let sizes = self.index.overflow_thresholds.get(&queue);
            if sizes.is_some_and(|sizes| sizes.contains(&(self.index.line_length(&queue) + 1))) {
                self.recheck_overflow(&queue);
            }
        }
        holders
    }

    /// Adds a chat's rows. Returns the agents whose load rose.
    pub(crate) fn index_chat(&mut self, id: &ChatId) -> Vec<AgentId> {
        let Some(chat) = self.chats.get(id) else {
            return Vec::new();
        };
        let chat = Arc::clone(chat);

        let mut deadlines = Vec::new();
        match &chat.phase {
            Phase::Waiting | Phase::Active { .. } => {}
            Phase::WrapUp { .. } if mutants::is(Mutant::DeadlineForgotten) => {}
            Phase::Offered { until, .. } => deadlines.push((*until, Deadline::Offer(id.clone()))),
            Phase::WrapUp { until, .. } => deadlines.push((*until, Deadline::WrapUp(id.clone()))),
            Phase::Deferred { due, .. } if chat.in_line() => {
                deadlines.push((*due, Deadline::MaxWait(id.clone())));
            }
            Phase::Deferred { due, .. } => deadlines.push((*due, Deadline::Due(id.clone()))),
            Phase::Parked { due } => deadlines.push((*due, Deadline::Pending(id.clone()))),
            Phase::Escalated { due, .. } => deadlines.push((*due, Deadline::Escalated(id.clone()))),
            Phase::Closed(_) => {
                let until = self.eviction_time(&chat);
                deadlines.extend(until.map(|until| (until, Deadline::Evict(id.clone()))));
            }
        }
        if let PageState::Disconnected(until) = chat.page
            && !chat.is_closed()
        {
            deadlines.push((until, Deadline::Lease(id.clone())));
        }
        if let Some(at) = chat.staff_deadline(self.meta.now) {
            deadlines.push((at, Deadline::Staff(id.clone())));
        }
        if let Some(hold) = chat.hold.as_ref().filter(|hold| hold.is_open) {
            deadlines.push((hold.until, Deadline::Hold(id.clone())));
        }
        if let Some(until) = chat.language_deadline() {
            deadlines.push((until, Deadline::Language(id.clone())));
        }
        if let Some((bot, turn)) = chat.active_agent().zip(chat.bot.turn) {
            let turns = self.index.turns.entry(bot.clone()).or_default();
            turns.insert((turn.due, id.clone()));
            if !mutants::is(Mutant::TurnsNeverExpire) {
                deadlines.push((turn.due, Deadline::Turn(id.clone())));
            }
        }

        let owner = chat.agent();
        let slots = owner.map_or(chat.weight, |owner| self.slots_taken(&chat, owner));
        let waits = chat.in_line();
        let chat_group = waits.then(|| self.join_chat_group(id, &mut deadlines));
        let index = &mut self.index;
        index.deadlines.extend(deadlines.iter().cloned());
        index.deadlines.extend(list_moving_deadlines(&chat));
        if let Some(queue) = chat.tracking.late_queue() {
            let late = index.late.entry(queue.clone()).or_default();
            late.insert(id.clone());
        }

        index.update_counts(&chat, slots, true);
        let holders = chat.holders().to_vec();
        for agent in &holders {
            let holding = index.holdings.entry(agent.clone()).or_default();
            holding.load += slots;
            holding.chats.insert(id.clone());
        }
        if let Some(agent) = chat.parked_by() {
            let parked = index.parked.entry(agent.clone()).or_default();
            parked.insert(id.clone());
        }
        if waits && chat.may_fall_back() {
            index.avoiding.insert(id.clone());
        }
        if chat.awaits_translation() {
            index.untranslated.insert(id.clone());
        }

        // A line grows by one chat at a time, so it cannot pass a threshold without meeting it.
        let sizes = index.overflow_thresholds.get(&chat.queue);
        let grown = waits && sizes.is_some_and(|s| s.contains(&index.line_length(&chat.queue)));
        if let Some((of, _)) = &chat.assist {
            let assists = index.assists.entry(of.clone()).or_default();
            assists.insert((assist_number(id), id.clone()));
        }
        if let Some(node) = page_node(&chat) {
            index.pages.entry(node).or_default().insert(id.clone());
        }
        let row = ChatRow {
            chat_group,
            slots,
            deadlines: deadlines.into_boxed_slice(),
        };
        index.chats.insert(id.clone(), Box::new(row));
        if grown {
            self.recheck_overflow(&chat.queue);
        }
        holders
    }

    /// Lists a chat under its contact, its address, its reference and its source, if it has them.
    pub(crate) fn index_visitor(&mut self, id: &ChatId) {
        let Some(chat) = self.chats.get(id).filter(|chat| chat.assist.is_none()) else {
            return;
        };

        if let Some(visitor) = &chat.visitor {
            self.index.contacts.insert((visitor.clone(), id.clone()));
        }
        self.index.addresses.extend(chat.address_row());
        self.index.references.extend(chat.reference_row());
        if let Some(network) = chat.visit.network {
            self.index.networks.insert((network, id.clone()));
        }

        if let Some(source) = chat.visit.source {
            if self.sole_source().is_some_and(|sole| sole != source) {
                // The other source's heavy chats may no longer reserve an agent's last slot.
                self.recheck_reservations(|_| true);
            }
            self.index.sources.insert((source, id.clone()));
        }
    }

    /// Removes a chat from the lists of its contact, its address, its reference and its source.
    pub(crate) fn unindex_visitor(&mut self, id: &ChatId) {
        if let Some(chat) = self.chats.get(id) {
            if let Some(visitor) = &chat.visitor {
                self.index.contacts.remove(&(visitor.clone(), id.clone()));
            }
            if let Some(row) = chat.reference_row() {
                self.index.references.remove(&row);
            }
            if let Some(row) = chat.address_row() {
                self.index.addresses.remove(&row);
            }
            if let Some(network) = chat.visit.network {
                self.index.networks.remove(&(network, id.clone()));
            }

            if let Some(source) = chat.visit.source
                && self.index.sources.remove(&(source, id.clone()))
            {
                self.recheck_sole_source(source);
            }
        }
    }
}

/// Returns the deadlines that move without reindexing, and so are not in a chat's row.
fn list_moving_deadlines(chat: &Chat) -> impl Iterator<Item = (UtcTime, Deadline)> + use<> {
    let id = &chat.id;
    let idle = chat.conversation.idle_due;
    let customer = chat.conversation.customer_due();
    let target = chat.tracking.late_at();
    let stay = chat.conversation.handover_due();

    let deadlines = [
        idle.map(|at| (at, Deadline::Idle(id.clone()))),
        customer.map(|at| (at, Deadline::Customer(id.clone()))),
        target.map(|at| (at, Deadline::Target(id.clone()))),
        stay.map(|at| (at, Deadline::Stay(id.clone()))),
    ];
    deadlines.into_iter().flatten()
}

/// Returns the node that the page of an open chat is connected to.
fn page_node(chat: &Chat) -> Option<NodeId> {
    match chat.page {
        PageState::Connected(node) if !chat.is_closed() => Some(node),
        _ => None,
    }
}

/// Returns the numeric suffix of an assist id.
fn assist_number(id: &ChatId) -> u32 {
    let number = id
        .as_str()
        .rsplit_once('~')
        .and_then(|(_, n)| n.parse().ok());
    number.unwrap_or(0)
}

impl Chat {
    /// Returns the chat's row in the index of addresses, if it has one.
    pub(crate) fn address_row(&self) -> Option<(String, ChatId)> {
        let is_listed = self.assist.is_none() && !self.details.email.is_empty();
        is_listed.then(|| (self.details.email.to_lowercase(), self.id.clone()))
    }

    /// Returns the chat's row in the index of references, if it has one.
    fn reference_row(&self) -> Option<(String, ChatId)> {
        Some((self.visit.reference.clone()?, self.id.clone()))
    }
}
