//! Hands chats over at the end of a working day.
//!
//! A handover keeps the chat's language. If no agent can take over, both sides are told, and the
//! owner keeps the chat until the visitor chooses a language or becomes absent, or the owner
//! releases it.

use meridian_time::{Millis, UtcTime};

use crate::chats::assist::AssistParams;
use crate::chats::transfer::ResolvedTarget;
use crate::command::TransferTo;
use crate::ids::*;
use crate::model::conversation::{EntryKind, Person};
use crate::model::timeline::EventKind;
use crate::model::*;
use crate::state::{Chat, State};

impl State {
    /// Hands over the active chats of a schedule's agents if its working day has ended at or after
    /// `since`. Does nothing if the schedule disables handover.
    ///
    /// An absent visitor's chat is released instead, so that it does not compete as a live one.
    pub(crate) fn start_shift_handovers(&mut self, schedule: &ScheduleId, since: UtcTime) {
        let Some(hours) = self.find_schedule(schedule) else {
            return;
        };
        if hours.day_ended(since, self.meta.now) {
            self.hand_over_chats(schedule, hours.handover_ms);
        }
    }

    /// Hands over an agent's active chats if a new absence has already ended their working day.
    pub(crate) fn start_absence_handovers(&mut self, absence: &Absence) {
        let now = self.meta.now;
        let Some(hours) = self.index.personal_schedules.get(&absence.agent) else {
            return;
        };

        // An absence can remove all earlier hours, and leave no day that could have ended.
        let has_worked = hours.spans.first().is_some_and(|span| span.start <= now);
        let has_begun = (absence.starts_at..absence.ends_at).contains(&now);
        if has_begun && (!has_worked || hours.day_ended(UtcTime::MIN, now)) {
            self.hand_over_chats(&hours.id.clone(), hours.handover_ms);
        }
    }

    /// Hands over the active chats of a schedule's agents, if the schedule has a handover.
    fn hand_over_chats(&mut self, schedule: &ScheduleId, patience_ms: Option<Millis>) {
        let Some(patience_ms) = patience_ms else {
            return;
        };

        let agents = self.index.by_schedule.get(schedule).cloned();
        for agent in agents.into_iter().flatten() {
            if self.agents.get(&agent).is_some_and(|a| a.overtime) {
                continue;
            }

            let held: Vec<ChatId> = self
                .held_chats(&agent)
                .filter(|c| c.active_agent().is_some() && c.assist.is_none())
                .map(|c| c.id.clone())
                .collect();
            for chat in held {
                if !self.chats[&chat].visitor_present() {
                    self.release_absent_chat(&chat, &agent);
                } else if !self.handover_pending(&chat) {
                    self.request_shift_handover(&agent, &chat, patience_ms);
                }
            }
        }
    }

    /// Takes an absent visitor's chat from an owner whose day is over. It is parked unless a
    /// message is owed. Otherwise it joins the backlog, and waits for its language.
    pub(super) fn release_absent_chat(&mut self, id: &ChatId, owner: &AgentId) {
        let detail = "the shift ended";
        if self.chats[id].may_rest() {
            return self.park_chat(id, &Person::Agent(owner.clone()), detail);
        }

        self.await_served_language(id);
        self.release_owner(id, owner, EventKind::ShiftOver, detail);
    }

    /// Makes a chat wait for its current language once it leaves its owner.
    fn await_served_language(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        let served = chat.language.served.as_ref();
        let awaited = served.and_then(|language| self.plan_language_wait(chat, &[], language));

        self.edit_chat(id, |c| c.language.awaited = awaited);
    }

    /// Requests an agent who speaks the chat's language. Tells both sides at once if none is at
    /// work; one may still start before the request times out.
    fn request_shift_handover(&mut self, agent: &AgentId, id: &ChatId, patience_ms: Millis) {
        let chat = &self.chats[id];
        let served = chat.language.served.as_ref();
        if !served.is_some_and(|language| self.is_language_at_work(chat, language)) {
            self.announce_shift_end(id, agent);
        }

        let to = self.shift_handover_target(agent, id, patience_ms);
        let params = AssistParams {
            chat: id,
            purpose: AssistPurpose::ShiftHandover,
            to: &to,
            patience_ms: Some(patience_ms),
            note: "",
        };
        match self.resolve_target(id, &to, Some(agent)) {
            Ok(ResolvedTarget::Queue { place: None }) | Err(_) => self.on_shift_handover_failed(id),
            Ok(destination) => {
                self.start_assist(&params, destination, agent);
            }
        }
    }

    /// Returns the first working region in sun order, with a hold for half of `patience_ms`. If no
    /// region is working, returns the agent's own: colleagues may have a later shift.
    fn shift_handover_target(
        &self,
        agent: &AgentId,
        id: &ChatId,
        patience_ms: Millis,
    ) -> TransferTo {
        let order = self.sun_order().into_iter();
        let at_work = order.filter(|(region, _)| self.region_at_work(region));
        let next = at_work.min_by_key(|(_, place)| *place);
        let own = self.agents.get(agent).map(|a| a.config.region.clone());

        match next.map(|(region, _)| region).or(own) {
            Some(region) => TransferTo::Region(RegionHold {
                region,
                hold_ms: patience_ms / 2,
            }),
            None => TransferTo::Queue(self.chats[id].queue.clone()),
        }
    }

    /// Tells both sides that no agent can take over. The chat waits for its language once it leaves
    /// its owner.
    fn announce_shift_end(&mut self, id: &ChatId, agent: &AgentId) {
        let is_announced = self.chats[id].language.shift_ended;

        self.await_served_language(id);
        self.edit_chat(id, |c| c.language.shift_ended = true);
        if !is_announced {
            let author = Person::Agent(agent.clone());
            self.announce(id, EntryKind::ShiftEnded, Some(author));
        }
    }

    /// Tells both sides that a handover failed. Requeues the chat if the schedule requires that.
    pub(super) fn on_shift_handover_failed(&mut self, id: &ChatId) {
        let Some(agent) = self.chats[id].active_agent().cloned() else {
            return;
        };
        self.announce_shift_end(id, &agent);

        let config = self.agents.get(&agent).map(|a| &a.config);
        let schedule = config.and_then(|c| self.agent_schedule(c));
        if schedule.is_some_and(|s| s.requeue_on_timeout) {
            self.release_owner(
                id,
                &agent,
                EventKind::ShiftOver,
                "no agent took over in time",
            );
        }
    }

    /// Returns true if the agent's working day is over, and their schedule hands chats over.
    /// Overtime extends the day.
    pub(super) fn is_day_over(&self, id: &AgentId) -> bool {
        let agent = self.agents.get(id).filter(|a| !a.overtime);
        let schedule = agent.and_then(|a| self.agent_schedule(&a.config));
        schedule
            .is_some_and(|s| s.handover_ms.is_some() && s.day_ended(UtcTime::MIN, self.meta.now))
    }

    /// Returns true if the owner's working day is over and the chat still needs another agent.
    pub(super) fn is_leaving(&self, chat: &Chat, owner: &AgentId) -> bool {
        let is_working = self.agents.get(owner).is_some_and(|a| self.is_working(a));
        !is_working && (chat.language.shift_ended || self.handover_pending(&chat.id))
    }

    /// Returns an active chat to the line, with a timeline event of the given kind.
    pub(crate) fn release_owner(
        &mut self,
        id: &ChatId,
        owner: &AgentId,
        kind: EventKind,
        detail: &str,
    ) {
        self.end_all_assists(id, "the chat went back to the line");

        let event = self.new_event(kind, Some(owner), detail);
        let until = self.meta.now + self.exclusion_period(&self.chats[id]);
        self.reset_to_waiting(id, event, |c| {
            c.transferred_by = Some((owner.clone(), until))
        });
        self.reset_idle_time(Some(owner));
        self.enqueue_or_defer(id, self.nearest_open_queue_id(&self.chats[id].queue));
    }
}

impl Schedule {
    /// Returns true if a working day ended between `since` and `now`, and no work has begun again.
    /// A planned break does not end the day.
    fn day_ended(&self, since: UtcTime, now: UtcTime) -> bool {
        let next = self.spans.partition_point(|s| s.end <= now);
        let last = next.checked_sub(1).map(|n| self.spans[n]);

        !self.contains(now)
            && last.is_some_and(|span| span.end >= since && self.day_end(span) == span.end)
    }
}
