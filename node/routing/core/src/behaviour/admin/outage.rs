//! Postpones the timeouts of agents and visitors after an outage or a lag.
//!
//! # Problem
//! Nobody can reconnect, accept or write while the cluster does not work. A timeout that runs
//! meanwhile may end just after the outage, before its client is back.
//!
//! # Idea
//! The leader reports the outage with `EndOutage`, and the state keeps only the time of its end.
//! A timeout that falls due must have had its whole period since then. Otherwise it is postponed
//! until it has. A timeout that began after the outage always meets that condition.
//!
//! Nothing else moves, so reports show how long visitors really waited.
//!
//! # Lag
//! A node that is too busy to hear its clients reports that with `ReportLag`, which postpones the
//! same timeouts. Unlike an outage, a lag may go on while the cluster works, so it counts only for
//! [`EXCUSED_LAG_MS_MAX`]. The postponed timeouts then fire within [`AFTER_LAG_MS_MAX`], and only
//! after that can the next lag begin. No timeout is thus later than the sum of the two.
//!
//! # Rejected alternatives
//! - Shifting every timeout at once. A stuck leader reports one outage in many commands, and each
//!   would rewrite all chats.
//! - Inferring an outage from a gap between two commands. Scripts and the planner skip idle time.

use meridian_time::{Millis, UtcTime};

use crate::ids::{AgentId, ChatId};
use crate::limits::{
    AFTER_LAG_MS_MAX, EXCUSED_LAG_MS_MAX, RECONNECT_MS, RESTARTED_TIMEOUT_MS_MAX, TYPING_STAY_MS,
};
use crate::model::{PageState, Phase};
use crate::state::index::Deadline;
use crate::state::{Meta, State};

impl Meta {
    /// Records a report of lag. The deadlines that are due must have fired before.
    pub(in crate::behaviour) fn record_lag(&mut self) {
        let now = self.now;
        let continues = self
            .lag_ended_at
            .is_some_and(|at| now < at + AFTER_LAG_MS_MAX);
        let began_at = self.lag_began_at.filter(|_| continues).unwrap_or(now);

        if now <= began_at + EXCUSED_LAG_MS_MAX {
            self.lag_began_at = Some(began_at);
            self.lag_ended_at = Some(now);
        }
    }

    /// Returns the last time at which an outage or a lag may have kept a client from acting.
    pub(in crate::behaviour) fn find_last_disruption(&self) -> Option<UtcTime> {
        self.outage_ended_at.max(self.lag_ended_at)
    }
}

impl State {
    /// Postpones a due deadline if the last outage or lag took some of its time. Returns true if it
    /// did.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub(in crate::behaviour) fn postpone_after_outage(&mut self, deadline: &Deadline) -> bool {
        let postponed = match deadline {
            // An agent or a visitor has to act in time, which needs a working cluster.
            Deadline::Grace(agent) => self.postpone_grace(agent),
            Deadline::Lease(chat) => self.postpone_lease(chat),
            Deadline::Idle(chat) => self.postpone_idle_time(chat),
            Deadline::Stay(chat) => self.postpone_stay(chat),
            Deadline::Customer(chat) => self.postpone_silence(chat),
            Deadline::Offer(chat) | Deadline::WrapUp(chat) | Deadline::Pending(chat) => {
                self.postpone_phase(chat)
            }
            // Invariant 15: the visitor gets a person in time. The bot is not blamed.
            Deadline::Turn(_) => None,
            // People chose these times.
            Deadline::Shift(_)
            | Deadline::Due(_)
            | Deadline::Escalated(_)
            | Deadline::Reopen(_)
            | Deadline::Block(_) => None,
            // The visitor has really waited this long, and a delay would only add to it.
            Deadline::NextStep(_)
            | Deadline::Reoffer(_)
            | Deadline::Language(_)
            | Deadline::Hold(_)
            | Deadline::Staff(_)
            | Deadline::MaxWait(_)
            | Deadline::Target(_) => None,
            // Nobody has to act before these.
            Deadline::Evict(_)
            | Deadline::Visitor(_)
            | Deadline::Ramp(_)
            | Deadline::Slide(_)
            | Deadline::Break(_) => None,
        };
        postponed.is_some()
    }

    /// Returns the end of a period that began when the last outage or lag ended, if that is in the
    /// future.
    fn restarted_deadline(&self, period: Millis) -> Option<UtcTime> {
        let restart = |at: Option<UtcTime>, longest| Some(at? + period.min(longest));
        let after_outage = restart(self.meta.outage_ended_at, RESTARTED_TIMEOUT_MS_MAX);
        let after_lag = restart(self.meta.lag_ended_at, AFTER_LAG_MS_MAX);

        after_outage
            .max(after_lag)
            .filter(|due| *due > self.meta.now)
    }

    /// Postpones the end of a lost session's grace. Returns the new time, if there is one.
    fn postpone_grace(&mut self, id: &AgentId) -> Option<UtcTime> {
        let due = self.restarted_deadline(self.agents[id].grace_ms.max(RECONNECT_MS))?;

        self.edit_agent(id, |a| a.grace_until = Some(due));
        Some(due)
    }

    /// Postpones the end of a disconnected page's lease. Returns the new time, if there is one.
    fn postpone_lease(&mut self, id: &ChatId) -> Option<UtcTime> {
        let due = self.restarted_deadline(self.chats[id].lease_ms?.max(RECONNECT_MS))?;

        self.edit_chat(id, |c| c.page = PageState::Disconnected(due));
        Some(due)
    }

    /// Postpones the next stage of a silent owner. Returns the new time, if there is one.
    fn postpone_silence(&mut self, id: &ChatId) -> Option<UtcTime> {
        let due = self.restarted_deadline(self.silence_period(id)?)?;

        self.delay_silence(id, due);
        Some(due)
    }

    /// Postpones the deadline of an idle visitor. Returns the new time, if there is one.
    fn postpone_idle_time(&mut self, id: &ChatId) -> Option<UtcTime> {
        let due = self.restarted_deadline(self.idle_period(id)?)?;

        self.edit_conversation(id, |c| c.idle_due = Some(due));
        Some(due)
    }

    /// Postpones the hand-over of a chat whose owner was typing. Returns the new time, if any.
    fn postpone_stay(&mut self, id: &ChatId) -> Option<UtcTime> {
        let due = self.restarted_deadline(TYPING_STAY_MS)?;

        self.edit_handover(id, |handover| handover.stays_until = Some(due));
        Some(due)
    }

    /// Postpones the end of an offer, a wrap-up, or the wait for a visitor's reply. Returns the new
    /// time, if there is one.
    fn postpone_phase(&mut self, id: &ChatId) -> Option<UtcTime> {
        let chat = &self.chats[id];
        let period = match &chat.phase {
            Phase::Offered { to, .. } => self.offer_timeout(chat, to),
            Phase::WrapUp { .. } => self.queues.get(&chat.queue)?.wrap_up_ms,
            // An agent chose the end of a snooze.
            Phase::Parked { .. } if !chat.is_snoozed() => {
                self.queues.get(&chat.queue)?.pending_timeout_ms
            }
            _ => return None,
        };
        let due = self.restarted_deadline(period)?;

        self.edit_chat(id, |c| {
            if let Phase::Offered { until, .. }
            | Phase::WrapUp { until, .. }
            | Phase::Parked { due: until } = &mut c.phase
            {
                *until = due;
            }
        });
        Some(due)
    }
}
