//! Assigns agents to agent groups and updates the groups when configuration changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_time::UtcTime;

use crate::ids::*;
use crate::model::eligibility::AgentGroup;
use crate::state::index::available_agents::{AvailableAgents, BestKeys};
use crate::state::index::{
    AgentGroupId, AgentGroupRows, AgentRow, Deadline, move_deadline, remove_member,
};
use crate::state::{AgentState, State};

impl AgentState {
    /// Returns the key of the group to which the agent belongs at `now`.
    pub(crate) fn build_group_key(&self, now: UtcTime) -> AgentGroup {
        AgentGroup::from_agent(&self.config, self.scope.clone(), now)
    }
}

impl State {
    /// Moves an agent to the group for their current configuration. Unindexes an agent who was
    /// removed.
    pub(crate) fn assign_group(&mut self, id: &AgentId) {
        self.index.estimates.clear();
        self.set_at_work(id, false);
        let old = self.index.agents.remove(id);
        if let Some(row) = &old {
            let due = &mut self.index.deadlines;
            move_deadline(due, row.break_reminder, None, || {
                Deadline::Break(id.clone())
            });
            move_deadline(due, row.ramp, None, || Deadline::Ramp(id.clone()));
            let agent_group = &mut self.index.agent_groups[row.agent_group];
            agent_group.members.remove(id);
            if let Some(ready) = &row.ready {
                agent_group.ready.remove(id, ready);
            }
            if let Some(count) = agent_group.schedules.get_mut(&row.schedule) {
                *count -= 1;
                if *count == 0 {
                    agent_group.schedules.remove(&row.schedule);
                }
            }
            if let Some(schedule) = &row.schedule {
                remove_member(&mut self.index.by_schedule, schedule, id);
            }
            self.index.summarise_group(row.agent_group);
        }
        self.index_personal_schedule(id);
        let Some(agent) = self.agents.get(id) else {
            // The agent was removed, so drop the session's index entries too.
            if let Some(row) = old {
                let due = &mut self.index.deadlines;
                move_deadline(due, row.grace, None, || Deadline::Grace(id.clone()));
                if let Some(node) = &row.node {
                    remove_member(&mut self.index.nodes, node, id);
                }
            }
            return;
        };
        let personal = self.index.personal_schedules.get(id).map(|s| s.id.clone());
        let schedule = personal.or_else(|| agent.config.schedule.clone());
        let ramp = agent.config.ramp_end(self.meta.now);
        let key = agent.build_group_key(self.meta.now);
        let agent_group = self.intern_agent_group(key);
        let due = &mut self.index.deadlines;
        move_deadline(due, None, ramp, || Deadline::Ramp(id.clone()));
        let rows = &mut self.index.agent_groups[agent_group];
        rows.members.insert(id.clone());
        *rows.schedules.entry(schedule.clone()).or_default() += 1;
        self.index.summarise_group(agent_group);
        if let Some(schedule) = &schedule {
            self.index
                .by_schedule
                .entry(schedule.clone())
                .or_default()
                .insert(id.clone());
        }
        self.index.agents.insert(
            id.clone(),
            Box::new(AgentRow {
                agent_group,
                schedule,
                ready: None,
                at_work: false,
                is_leaving: false,
                ramp,
                break_reminder: None,
                grace: old.as_ref().and_then(|row| row.grace),
                node: old.and_then(|row| row.node),
            }),
        );
        self.refresh_agent(id);
    }

    /// Returns the id of an agent group, creating it if needed. Adds a new group to every chat
    /// group it is eligible for.
    fn intern_agent_group(&mut self, key: AgentGroup) -> AgentGroupId {
        if let Some(agent_group) = self.index.agent_group_ids.get(&key) {
            return *agent_group;
        }

        let agent_group = self.add_agent_group(key);
        self.extend_chat_groups(&[agent_group].into_iter().collect());
        agent_group
    }

    /// Creates the missing groups of several agents. This visits the chat groups once, where
    /// [`Self::assign_group`] would visit them for each agent.
    pub(crate) fn prepare_groups<'a>(&mut self, ids: impl Iterator<Item = &'a AgentId>) {
        let known = self.index.agent_groups.len();
        for id in ids {
            let Some(agent) = self.agents.get(id) else {
                continue;
            };
            let key = agent.build_group_key(self.meta.now);
            if !self.index.agent_group_ids.contains_key(&key) {
                self.add_agent_group(key);
            }
        }

        let new = known..self.index.agent_groups.len();
        if !new.is_empty() {
            self.extend_chat_groups(&new.collect());
        }
    }

    /// Creates an empty agent group that no chat group knows yet.
    fn add_agent_group(&mut self, key: AgentGroup) -> AgentGroupId {
        let (key, agent_group) = (Arc::new(key), self.index.agent_groups.len());
        for served in &key.queues {
            let agent_groups = &mut self.index.queue_agent_groups;
            let agent_groups = agent_groups.entry(served.queue.clone()).or_default();
            agent_groups.insert((key.clone(), agent_group));
        }
        self.index.agent_group_ids.insert(key.clone(), agent_group);
        self.index.attributes.insert(agent_group, &key);

        let order = &mut self.index.agent_group_order;
        let place = order.partition_point(|id| self.index.agent_groups[*id].key < key);
        order.insert(place, agent_group);

        self.index.agent_groups.push(AgentGroupRows {
            key,
            members: BTreeSet::new(),
            schedules: BTreeMap::new(),
            ready: AvailableAgents::default(),
            at_work: 0,
        });
        self.index.summaries.best_keys.push(BestKeys::default());
        agent_group
    }

    /// Returns the skills of all agents, sorted and each once.
    pub fn skills(&self) -> impl Iterator<Item = &SkillId> {
        let groups = self.index.agent_groups.iter();
        let staffed = groups.filter(|group| !group.members.is_empty());
        let skills = staffed.flat_map(|group| &group.key.skills);
        BTreeSet::from_iter(skills.map(|(skill, _)| skill)).into_iter()
    }

    /// Returns true if enough agent groups are empty to justify a reindex.
    pub(crate) fn most_agent_groups_empty(&self) -> bool {
        let empty = self
            .index
            .agent_groups
            .iter()
            .filter(|b| b.members.is_empty());
        let empty = empty.count();
        empty > 64 && empty * 2 > self.index.agent_groups.len()
    }

    /// Moves an agent to a new group when a ramp-up step ends, or their session's scope changes.
    pub(crate) fn regroup_agent(&mut self, id: &AgentId) {
        self.assign_group(id);
        self.work.touched.push(id.clone());
        if self.index.held_group_counts.contains_key(id) || self.default_languages_changed() {
            self.rebuild_chat_groups();
        }
    }

    /// Updates a schedule's deadline and agents after it changed or reached a boundary. `before` is
    /// the previous deadline.
    pub(crate) fn reschedule(&mut self, id: &ScheduleId, before: Option<UtcTime>) {
        let now = self.meta.now;
        let after = self.find_schedule(id).and_then(|s| s.next_change(now));
        let due = &mut self.index.deadlines;
        move_deadline(due, before, after, || Deadline::Shift(id.clone()));
        self.index.estimates.clear();
        for agent in self.index.by_schedule.get(id).cloned().unwrap_or_default() {
            self.refresh_agent(&agent);
            self.work.touched.push(agent);
        }
    }
}
