//! Gives each agent with absences or a longer day a personal schedule, so that routing needs no
//! rule for them.

use std::collections::BTreeSet;

use crate::command::ConfigChange;
use crate::ids::*;
use crate::model::roster::{PERSONAL_PREFIX, RosterEntry, RosterKind, build_personal_schedule};
use crate::model::{Agent, Schedule, Span, merge_spans};
use crate::state::State;
use crate::state::index::{Deadline, move_deadline};

impl State {
    /// Returns an agent's working hours without their absences; `None` means at any time.
    pub fn agent_schedule(&self, agent: &Agent) -> Option<&Schedule> {
        let personal = self.index.personal_schedules.get(&agent.id);
        personal.or_else(|| self.schedules.get(agent.schedule.as_ref()?))
    }

    /// Returns a stored or a personal schedule.
    pub(crate) fn find_schedule(&self, id: &ScheduleId) -> Option<&Schedule> {
        match id.as_str().strip_prefix(PERSONAL_PREFIX) {
            Some(agent) => self.index.personal_schedules.get(&agent.into()),
            None => self.schedules.get(id),
        }
    }

    /// Rebuilds or drops an agent's personal schedule, with its deadline.
    pub(crate) fn index_personal_schedule(&mut self, id: &AgentId) {
        let now = self.meta.now;
        if let Some(old) = self.index.personal_schedules.remove(id) {
            let due = &mut self.index.deadlines;
            move_deadline(due, old.next_change(now), None, || {
                Deadline::Shift(old.id.clone())
            });
        }

        let absences = self.roster.absences_of(id).map(|absence| Span {
            start: absence.starts_at,
            end: absence.ends_at,
        });
        let absences: Vec<Span> = absences.collect();
        let agent = self.agents.get(id);
        let Some(agent) = agent.filter(|a| !absences.is_empty() || a.extension.is_some()) else {
            return;
        };
        let usual = agent
            .config
            .schedule
            .as_ref()
            .and_then(|id| self.schedules.get(id));
        let mut new = build_personal_schedule(id.as_str(), usual, &absences);
        if let Some(extension) = agent.extension {
            new.spans.push(extension);
            new.spans = merge_spans(new.spans);
        }

        let due = &mut self.index.deadlines;
        move_deadline(due, None, new.next_change(now), || {
            Deadline::Shift(new.id.clone())
        });
        self.index.personal_schedules.insert(id.clone(), new);
    }

    /// Sets the time that an agent adds to their working day.
    pub(crate) fn set_extension(&mut self, id: &AgentId, extension: Option<Span>) {
        self.edit_agent(id, |a| a.extension = extension);
        self.assign_group(id);
    }

    /// Drops the extension of a personal schedule whose next work has begun. Until then it says
    /// when the last day ended.
    pub(crate) fn drop_past_extension(&mut self, schedule: &ScheduleId) {
        let id = schedule.as_str().strip_prefix(PERSONAL_PREFIX);
        if let Some(id) = id.map(AgentId::from)
            && let Some(agent) = self.agents.get(&id)
            && agent.extension.is_some_and(|s| s.end <= self.meta.now)
            && self.on_shift(agent)
        {
            self.set_extension(&id, None);
        }
    }

    /// Returns the agents whose personal schedule the pending `changes` affect.
    pub(crate) fn list_rescheduled_agents(&self, changes: &[ConfigChange]) -> BTreeSet<AgentId> {
        let absent = |id: &String| self.roster.absences().get(id).map(|a| a.agent.clone());
        let mut agents = BTreeSet::new();
        let mut schedules = BTreeSet::new();
        for change in changes {
            match change {
                ConfigChange::PutRoster(RosterEntry::Absence(absence)) => {
                    agents.insert(absence.agent.clone());
                    agents.extend(absent(&absence.id));
                }
                ConfigChange::RemoveRoster(key) if key.kind == RosterKind::Absence => {
                    agents.extend(absent(&key.id));
                }
                ConfigChange::PutSchedule(s) | ConfigChange::ExtendSchedule(s) => {
                    schedules.insert(&s.id);
                }
                _ => {}
            }
        }

        if !schedules.is_empty() {
            let personal = self.index.personal_schedules.keys().filter(|id| {
                let usual = self
                    .agents
                    .get(*id)
                    .and_then(|a| a.config.schedule.as_ref());
                usual.is_some_and(|usual| schedules.contains(usual))
            });
            agents.extend(personal.cloned());
        }
        agents
    }
}
