//! Corrects the cluster's time, forwards or backwards.
//!
//! Cluster-generated timestamps, such as arrivals and deadlines, shift by the same amount.
//! User-chosen times, such as schedules, call-backs and expiry dates, do not.
//!
//! [`Meta::correction`] is added to all later leader timestamps. A command stamped before the
//! correction but logged after it is therefore corrected too.

use std::sync::Arc;

use meridian_time::{Millis, UtcTime};

use crate::ids::ScheduleId;
use crate::model::conflict::Conflict;
use crate::model::effect::{Answer, Reject};
use crate::model::turn::Turn;
use crate::model::{PageState, shift_time};
use crate::state::{AgentState, Chat, Meta, State};

impl Meta {
    /// Converts cluster time to a leader timestamp.
    pub fn stamp_of(&self, at: UtcTime) -> UtcTime {
        at.saturating_sub(self.correction)
    }

    /// Converts a leader timestamp to cluster time.
    pub(in crate::behaviour) fn time_of(&self, stamp: UtcTime) -> UtcTime {
        stamp.saturating_add(self.correction)
    }

    fn move_times(&mut self, by: Millis) {
        if let Some(pin) = &mut self.pin {
            shift_time(&mut pin.at, by);
        }
        shift_time(&mut self.outage_ended_at, by);
        shift_time(&mut self.lag_began_at, by);
        shift_time(&mut self.lag_ended_at, by);
        self.drains.move_times(by);
        self.join_tokens.move_times(by);
    }
}

impl AgentState {
    fn move_times(&mut self, from: UtcTime, by: Millis) {
        // A shift that has ended must stay in the past. A later end is that of the schedule.
        if self.reported_shift_end.is_some_and(|end| end <= from) {
            shift_time(&mut self.reported_shift_end, by);
        }
        shift_time(&mut self.grace_until, by);
        shift_time(&mut self.missed_at, by);
        shift_time(&mut self.active_at, by);
        shift_time(&mut self.idle_since, by);
        shift_time(&mut self.working_since, by);
        shift_time(&mut self.stopped_at, by);
        if let Some(transfer) = &mut self.failed_transfer {
            shift_time(&mut transfer.at, by);
        }
    }
}

impl Chat {
    fn move_times(&mut self, by: Millis) {
        if !self.has_chosen_return() {
            self.phase.move_times(by);
        }
        if let Turn::Replied { quiet_since } = &mut self.conversation.turn {
            shift_time(quiet_since, by);
        }
        self.tracking.move_times(by);
        if let Some(turn) = &mut self.bot.turn {
            shift_time(&mut turn.opened_at, by);
            shift_time(&mut turn.due, by);
        }
        if let Some(hold) = &mut self.hold {
            hold.move_times(by);
        }
        if let Some(awaited) = &mut self.language.awaited {
            shift_time(&mut awaited.until, by);
        }
        if let Some(failure) = &mut self.conversation.delivery_failure {
            shift_time(&mut failure.unseen_until, by);
        }
        if let Some(verification) = &mut self.conversation.verification {
            shift_time(&mut verification.expires_at, by);
        }
        if let PageState::Disconnected(until) = &mut self.page {
            shift_time(until, by);
        }
        if let Some(handover) = &mut self.conversation.handover {
            shift_time(&mut handover.stays_until, by);
        }
        if let Some(link) = &mut self.conversation.channel {
            shift_time(&mut link.visitor_wrote_at, by);
        }
        if let Some(clock) = &mut self.conversation.clock {
            clock.move_times(by);
        }
        let times = [&mut self.arrived, &mut self.waiting_since, &mut self.since];
        let optional_times = [
            &mut self.handling_since,
            &mut self.answered,
            &mut self.closed,
            &mut self.quality.answered_at,
            &mut self.profile.nps_asked_at,
            &mut self.profile.survey_mailed_at,
            &mut self.conversation.unanswered_since,
            &mut self.conversation.idle_due,
            &mut self.conversation.quiet_due,
            &mut self.conversation.mailed.finished_at,
        ];
        let times = times
            .into_iter()
            .chain(optional_times.into_iter().flatten());
        let exclusions = self.exclusions.iter_mut().map(|e| &mut e.until);
        let exclusions = exclusions.chain(self.transferred_by.as_mut().map(|(_, until)| until));
        let events = self.events.iter_mut().map(|event| &mut event.at);
        for at in times.chain(exclusions).chain(events) {
            shift_time(at, by);
        }
    }
}

impl State {
    /// Sets the cluster's time.
    pub(in crate::behaviour) fn set_time(&mut self, to: UtcTime) -> Result<Answer, Reject> {
        let from = self.meta.now;
        let by = to - from;

        self.meta.now = to;
        self.meta.correction = self.meta.correction.saturating_add(by);
        self.meta.move_times(by);
        for agent in self.agents.values_mut() {
            Arc::make_mut(agent).move_times(from, by);
        }
        for last in self.visitors.values_mut() {
            shift_time(&mut last.until, by);
        }
        self.blocks.move_times(by);
        self.outbox.move_times(by);
        self.hooks.move_times(by);
        self.requests.move_times(by);
        self.rejections.move_times(by);
        self.keyring.move_times(by);
        self.accounts.move_times(by);
        self.statistics.move_times(by);
        // This comes last, because it also rebuilds the indexes.
        self.rewrite_chats(|chats| {
            for chat in chats.values_mut() {
                Arc::make_mut(chat).move_times(by);
            }
        });

        self.work.dirty.extend(self.keys());
        self.work.touched.extend(self.agents.keys().cloned());
        self.work.configured = true;

        // Moving time back can lower the capacity of an agent in ramp-up.
        for id in self.index.holdings.keys().cloned().collect::<Vec<_>>() {
            if self.excess_load(&id) > self.agents[&id].excess {
                self.withdraw_excess_offers(&id, "the agent's capacity was lowered");
            }
        }
        for (schedule, end) in self.ended_between(from, to) {
            self.start_shift_handovers(&schedule, end);
        }
        self.reschedule_deferred_chats();

        // User-chosen times may now be due.
        self.fire_due_deadlines(&mut |_| {});
        Ok(Answer::Done)
    }

    /// Marks the history until a time as generated. Rejects it if there has been a chat or a mark.
    pub(in crate::behaviour) fn mark_example(&mut self, until: UtcTime) -> Result<Answer, Reject> {
        if self.meta.totals.received > 0 || self.meta.example_until.is_some() {
            return Err(Reject::Conflict(Conflict::HistoryExists));
        }

        self.meta.example_until = Some(until);
        Ok(Answer::Done)
    }

    /// Schedules that were open at `from` and are closed at `to`, with the time at which they
    /// closed.
    fn ended_between(&self, from: UtcTime, to: UtcTime) -> Vec<(ScheduleId, UtcTime)> {
        let schedules = self
            .schedules
            .values()
            .chain(self.index.personal_schedules.values());
        let open = schedules.filter(|s| from < to && s.contains(from) && !s.contains(to));
        open.filter_map(|s| Some((s.id.clone(), s.next_edge(from)?)))
            .collect()
    }
}
