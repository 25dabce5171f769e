//! Transfers, moves and supervision of chats.

use std::fmt;

use meridian_time::Millis;

use crate::command::TransferTo;
use crate::ids::*;
use crate::limits::*;
use crate::matching::AgentRank;
use crate::model::conflict::Conflict;
use crate::model::conversation::{EntryKind, Person};
use crate::model::effect::{Answer, Reject};
use crate::model::eligibility::AgentGroup;
use crate::model::reason::Candidate;
use crate::model::timeline::EventKind;
use crate::model::validate::{check_count, unknown_object};
use crate::model::*;
use crate::state::{Chat, State};

/// A validated transfer target.
pub(crate) enum ResolvedTarget {
    /// The queue itself or an open overflow queue; `None` if all are closed.
    Queue { place: Option<QueueId> },
    /// An agent with free capacity.
    Agent(AgentId),
}

impl TransferTo {
    fn queue(&self) -> Option<&QueueId> {
        match self {
            Self::Queue(queue) => Some(queue),
            _ => None,
        }
    }

    fn agent(&self) -> Option<&AgentId> {
        match self {
            Self::Agent(agent) => Some(agent),
            _ => None,
        }
    }

    /// Updates the chat's routing requirements for this target.
    pub(crate) fn apply_to(&self, chat: &mut Chat) {
        chat.region_hold = None;
        chat.guess.record_transfer();
        // The staff may pass a chat to agents with other languages.
        chat.language.awaited = None;
        match self {
            Self::Queue(queue) => chat.queue = queue.clone(),
            Self::Agent(_) => {}
            Self::Region(to) => chat.region_hold = Some(to.clone()),
            Self::Skills(skills) => {
                for new in skills {
                    match chat.skills.iter_mut().find(|s| s.skill == new.skill) {
                        Some(old) => old.level = new.level,
                        None => chat.skills.push(new.clone()),
                    }
                }
                chat.skills.sort_by(|a, b| a.skill.cmp(&b.skill));
            }
        }
    }
}

impl State {
    /// Validates a transfer target. `from` is the current owner.
    pub(crate) fn resolve_target(
        &self,
        id: &ChatId,
        to: &TransferTo,
        from: Option<&AgentId>,
    ) -> Result<ResolvedTarget, Reject> {
        let chat = &self.chats[id];
        let queue = match to {
            TransferTo::Queue(queue) => queue,
            TransferTo::Skills(skills) => {
                let more = |s: &&SkillLevel| chat.skills.iter().all(|c| c.skill != s.skill);
                let count = chat.skills.len() + skills.iter().filter(more).count();
                check_count("to.skills", count, 1, CHAT_SKILLS_MAX)?;
                &chat.queue
            }
            TransferTo::Region(to) => {
                self.regions
                    .get(&to.region)
                    .ok_or_else(|| unknown_object("to.region_id", "region", to.region.as_str()))?;
                &chat.queue
            }
            TransferTo::Agent(other) => return self.resolve_agent_target(chat, other, from),
        };
        let queue = self
            .queues
            .get(queue)
            .ok_or_else(|| unknown_object("to.queue_id", "queue", queue.as_str()))?;
        self.check_weight(queue, chat.weight, chat.interrupting)?;
        let open = self.nearest_open_queue(queue);
        self.check_full(open.unwrap_or(queue))?;
        Ok(ResolvedTarget::Queue {
            place: open.map(|q| q.id.clone()),
        })
    }

    fn resolve_agent_target(
        &self,
        chat: &Chat,
        other: &AgentId,
        from: Option<&AgentId>,
    ) -> Result<ResolvedTarget, Reject> {
        let state = self
            .agents
            .get(other)
            .ok_or_else(|| unknown_object("to.agent_id", "agent", other.as_str()))?;
        let most =
            AgentGroup::from_agent(&state.config, self.meta.now).load_limit(chat.interrupting);
        let room = self.load(other) + chat.weight <= most;
        if Some(other) == from || !room || self.index.ready_row(other).is_none() {
            return Err(Reject::Conflict(Conflict::TargetUnavailable {
                agent: other.clone(),
            }));
        }
        if state.config.bot && (chat.people_only || from.is_some_and(|from| self.is_bot(from))) {
            return Err(Reject::Conflict(Conflict::TransferNeedsPerson {
                chat: chat.id.clone(),
                agent: other.clone(),
            }));
        }
        Ok(ResolvedTarget::Agent(other.clone()))
    }

    /// Enqueues a chat that is already in the waiting phase, or offers it to the named agent.
    pub(crate) fn route_to_target(
        &mut self,
        id: &ChatId,
        to: ResolvedTarget,
        by: &dyn fmt::Display,
    ) {
        match to {
            ResolvedTarget::Queue { place } => self.enqueue_or_defer(id, place),
            ResolvedTarget::Agent(agent) => {
                self.edit_chat(id, |_| {});
                let named = Candidate::named_by(&agent, by);
                let to = AgentRank {
                    agent,
                    via: self.chats[id].queue.clone(),
                    ..AgentRank::default()
                };
                self.make_offer(id, &[to], "", vec![named]);
            }
        }
    }

    pub(crate) fn transfer_chat(
        &mut self,
        agent: &AgentId,
        epoch: Epoch,
        id: &ChatId,
        to: &TransferTo,
        note: &str,
        take_back: bool,
    ) -> Result<Answer, Reject> {
        self.check_active_owner(agent, epoch, id)?;
        self.check_visitor_chat(id)?;
        let destination = self.resolve_target(id, to, Some(agent))?;
        self.end_all_assists(id, "the chat was transferred");
        let event = self.new_event(EventKind::Transferred, Some(agent), &format!("to {to}"));
        let until = self.meta.now + self.exclusion_period(&self.chats[id]);
        self.emit_transfer(id, to.queue(), to.agent());
        self.reset_to_waiting(id, event, |c| {
            to.apply_to(c);
            c.note = note.to_owned();
            if take_back {
                c.last_agent = Some(agent.clone());
            } else {
                c.transferred_by = Some((agent.clone(), until));
            }
        });
        self.reset_idle_time(Some(agent));
        self.route_to_target(id, destination, agent);
        Ok(self.chat_answer(id))
    }

    /// Moves an open chat for a supervisor, regardless of its owner.
    pub(crate) fn move_chat(
        &mut self,
        id: &ChatId,
        to: &TransferTo,
        note: &str,
        supervisor: &Actor,
    ) -> Result<Answer, Reject> {
        let chat = self.chat(id)?;
        self.check_visitor_chat(id)?;
        if matches!(chat.phase, Phase::WrapUp { .. } | Phase::Closed(_)) {
            return Err(Reject::Conflict(Conflict::MoveAfterEnd {
                chat: id.clone(),
            }));
        }
        let from = chat.active_agent().cloned();
        let was_parked = matches!(chat.phase, Phase::Pending { .. } | Phase::Escalated { .. });
        let destination = self.resolve_target(id, to, from.as_ref())?;
        self.end_all_assists(id, "the chat was moved");
        self.withdraw_all(id, EventKind::OfferWithdrawn, "the chat was moved", false);
        let detail = format!("by {supervisor} to {to}");
        let event = self.new_event(EventKind::Moved, from.as_ref(), &detail);
        let now = self.meta.now;
        self.emit_transfer(id, to.queue(), to.agent());
        self.reset_to_waiting(id, event, |c| {
            if was_parked {
                c.begin_wait(now);
            }
            to.apply_to(c);
            if !note.is_empty() {
                c.note = note.to_owned();
            }
            c.leave_line();
        });
        self.reset_idle_time(from.as_ref());
        self.route_to_target(id, destination, supervisor);
        Ok(self.chat_answer(id))
    }

    /// Starts, changes or stops the supervision of an open chat.
    pub(crate) fn supervise(
        &mut self,
        id: &ChatId,
        supervisor: &Actor,
        how: Option<SupervisionMode>,
    ) -> Result<Answer, Reject> {
        let chat = self.chat(id)?;
        self.check_visitor_chat(id)?;
        if chat.is_closed() {
            return Err(Reject::Conflict(Conflict::SupervisionAfterEnd {
                chat: id.clone(),
            }));
        }
        let there = chat
            .supervisions
            .iter()
            .find(|w| w.who == *supervisor)
            .map(|w| w.mode);
        if there == how {
            return Ok(self.chat_answer(id));
        }
        if there.is_none() && chat.supervisions.len() >= SUPERVISIONS_MAX {
            return Err(Reject::full(
                "chat_id",
                SUPERVISIONS_MAX as u64,
                Millis::MINUTE,
            ));
        }
        let words = match how {
            None => "stops supervising",
            Some(SupervisionMode::Monitor) => "monitors",
            Some(SupervisionMode::Whisper) => "whispers to the agents",
            Some(SupervisionMode::Barge) => "joins",
        };
        let event = self.new_event(
            EventKind::Supervised,
            None,
            &format!("{supervisor} {words}"),
        );
        self.edit_chat(id, |c| {
            match (
                how,
                c.supervisions.iter_mut().find(|w| w.who == *supervisor),
            ) {
                (None, _) => c.supervisions.retain(|w| w.who != *supervisor),
                (Some(how), Some(there)) => there.mode = how,
                (Some(how), None) => c.supervisions.push(Supervision {
                    who: supervisor.clone(),
                    mode: how,
                }),
            }
            c.push_event(event);
        });
        let person = Some(Person::Supervisor(supervisor.clone()));
        match (there, how) {
            (_, Some(SupervisionMode::Barge)) => self.announce(id, EntryKind::Joined, person),
            (Some(SupervisionMode::Barge), _) => self.announce(id, EntryKind::Left, person),
            _ => {}
        }
        Ok(self.chat_answer(id))
    }
}
