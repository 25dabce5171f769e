//! Validates a set of configuration changes against the configuration that would result.

mod agent;
mod channels;
mod email;
mod hooks;
mod queue;
mod responders;
mod roster;
mod translators;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use meridian_duration::format_millis;

use crate::command::ConfigChange;
use crate::ids::*;
use crate::limits::*;
use crate::model::effect::Reject;
use crate::model::roster::{RosterEntry, RosterKey};
use crate::model::validate::*;
use crate::model::*;
use crate::state::State;

/// The current configuration with pending changes overlaid.
pub(crate) struct PendingConfig<'a> {
    state: &'a State,
    workspace: &'a Workspace,
    regions: Overlay<'a, RegionId, Region>,
    schedules: Overlay<'a, ScheduleId, Schedule>,
    pub(crate) queues: Overlay<'a, QueueId, Queue>,
    agents: Overlay<'a, AgentId, Agent>,
    roster: BTreeMap<RosterKey, Option<&'a RosterEntry>>,
}

/// The changes to one kind of object, by id; `None` = removed.
type Overlay<'a, K, V> = BTreeMap<&'a K, Option<&'a V>>;

/// Adds a change. Rejects it if its object has one already.
fn overlay<'a, K: Ord + Display, V>(
    changes: &mut Overlay<'a, K, V>,
    field: &str,
    id: &'a K,
    put: Option<&'a V>,
) -> CheckResult {
    if changes.insert(id, put).is_some() {
        let problem = format!("'{id}' is named twice");
        return Err(invalid(field, problem, "remove one"));
    }
    Ok(())
}

fn list_removed<'a, K, V>(changes: &Overlay<'a, K, V>) -> impl Iterator<Item = &'a K> {
    let removed = changes.iter().filter(|(_, put)| put.is_none());
    removed.map(|(id, _)| *id)
}

fn will_exist<K: Ord, V, S>(changes: &Overlay<K, V>, current: &BTreeMap<K, S>, id: &K) -> bool {
    let change = changes.get(id);
    change.map_or_else(|| current.contains_key(id), Option::is_some)
}

fn require_known(is_known: bool, field: &str, kind: &'static str, id: &str) -> CheckResult {
    if is_known {
        return Ok(());
    }
    Err(unknown_object(field, kind, id))
}

fn check_timestamp(field: &str, time: Millis) -> CheckResult {
    if (0..=TIME_MAX).contains(&time) {
        return Ok(());
    }
    let problem = format!("{time} is not a valid time");
    Err(invalid(field, problem, format!("give 0 to {TIME_MAX}")))
}

/// Rejects a duration that is out of range. All numbers are milliseconds.
fn check_duration(field: &str, value: u32, min: u32, max: u32) -> CheckResult {
    if (min..=max).contains(&value) {
        return Ok(());
    }

    let problem = if value < min {
        "is too short"
    } else {
        "is too long"
    };
    let shortest = format_millis(min.into());
    let longest = format_millis(max.into());
    Err(invalid(
        field,
        problem,
        format!("give {shortest} to {longest}"),
    ))
}

// `check_fields` of each configuration type, generated from the options in config.proto.
include!(concat!(env!("OUT_DIR"), "/config_checks.rs"));

impl<'a> PendingConfig<'a> {
    pub(crate) fn new(state: &'a State, changes: &'a [ConfigChange]) -> Result<Self, Reject> {
        let workspaces = changes
            .iter()
            .filter(|c| matches!(c, ConfigChange::PutWorkspace(_)));
        if workspaces.count() > 1 {
            return Err(invalid("workspace", "is given twice", "remove one"));
        }
        let mut view = PendingConfig {
            state,
            workspace: &state.workspace,
            regions: BTreeMap::new(),
            schedules: BTreeMap::new(),
            queues: BTreeMap::new(),
            agents: BTreeMap::new(),
            roster: BTreeMap::new(),
        };
        for change in changes {
            match change {
                ConfigChange::PutWorkspace(workspace) => view.workspace = workspace,
                ConfigChange::PutRegion(r) => {
                    overlay(&mut view.regions, "regions", &r.id, Some(r))?
                }
                ConfigChange::PutSchedule(s) => {
                    overlay(&mut view.schedules, "schedules", &s.id, Some(s))?
                }
                ConfigChange::PutQueue(q) => overlay(&mut view.queues, "queues", &q.id, Some(q))?,
                ConfigChange::PutAgent(a) => overlay(&mut view.agents, "agents", &a.id, Some(a))?,
                ConfigChange::PutRoster(entry) => view.overlay_roster(entry.key(), Some(entry))?,
                ConfigChange::RemoveRoster(key) => view.overlay_roster(key.clone(), None)?,
                ConfigChange::RemoveRegion(id) => {
                    let is_known = state.regions.contains_key(id);
                    require_known(is_known, "remove_regions", "region", id.as_str())?;
                    overlay(&mut view.regions, "regions", id, None)?;
                }
                ConfigChange::RemoveSchedule(id) => {
                    let is_known = state.schedules.contains_key(id);
                    require_known(is_known, "remove_schedules", "schedule", id.as_str())?;
                    overlay(&mut view.schedules, "schedules", id, None)?;
                }
                ConfigChange::RemoveQueue(id) => {
                    let is_known = state.queues.contains_key(id);
                    require_known(is_known, "remove_queues", "queue", id.as_str())?;
                    overlay(&mut view.queues, "queues", id, None)?;
                }
                ConfigChange::RemoveAgent(id) => {
                    let is_known = state.agents.contains_key(id);
                    require_known(is_known, "remove_agents", "agent", id.as_str())?;
                    overlay(&mut view.agents, "agents", id, None)?;
                }
                // These changes never add or remove an object.
                ConfigChange::ExtendSchedule(_)
                | ConfigChange::LearnLanguage(_)
                | ConfigChange::IfVersion(_) => {}
            }
        }
        Ok(view)
    }

    fn require_region(&self, field: &str, id: &RegionId) -> CheckResult {
        let is_known = will_exist(&self.regions, &self.state.regions, id);
        require_known(is_known, field, "region", id.as_str())
    }
    fn require_schedule(&self, field: &str, id: &ScheduleId) -> CheckResult {
        let is_known = will_exist(&self.schedules, &self.state.schedules, id);
        require_known(is_known, field, "schedule", id.as_str())
    }
    fn require_queue(&self, field: &str, id: &QueueId) -> CheckResult {
        let is_known = will_exist(&self.queues, &self.state.queues, id);
        require_known(is_known, field, "queue", id.as_str())
    }
    fn require_agent(&self, field: &str, id: &AgentId) -> CheckResult {
        let is_known = will_exist(&self.agents, &self.state.agents, id);
        require_known(is_known, field, "agent", id.as_str())
    }
    fn queue(&self, id: &QueueId) -> Option<&'a Queue> {
        self.queues
            .get(id)
            .copied()
            .unwrap_or_else(|| self.state.queues.get(id))
    }
    fn all_regions(&self) -> impl Iterator<Item = &'a Region> {
        let unchanged = self
            .state
            .regions
            .values()
            .filter(|r| !self.regions.contains_key(&r.id));
        unchanged.chain(self.regions.values().copied().flatten())
    }
    pub(crate) fn all_queues(&self) -> impl Iterator<Item = &'a Queue> {
        let unchanged = self
            .state
            .queues
            .values()
            .filter(|q| !self.queues.contains_key(&q.id));
        unchanged.chain(self.queues.values().copied().flatten())
    }
    fn all_agents(&self) -> impl Iterator<Item = &'a Agent> {
        let unchanged = self
            .state
            .agents
            .values()
            .map(|a| &a.config)
            .filter(|a| !self.agents.contains_key(&a.id));
        unchanged.chain(self.agents.values().copied().flatten())
    }

    pub(crate) fn check_put(&self, change: &ConfigChange, place: usize) -> CheckResult {
        match change {
            ConfigChange::PutWorkspace(workspace) => {
                workspace.check_fields("workspace", self)?;
                channels::check_channels(workspace)?;
                email::check_support_addresses(workspace)?;
                responders::check_responders(workspace)?;
                translators::check_translators(workspace)?;
                hooks::check_hooks(workspace)
            }
            ConfigChange::PutRegion(region) => {
                let at = format!("regions[{place}]");
                region.check_fields(&at, self)?;
                agent::check_neighbours(region, &at)
            }
            ConfigChange::PutSchedule(schedule) | ConfigChange::ExtendSchedule(schedule) => {
                check_schedule(schedule, &format!("schedules[{place}]"))
            }
            ConfigChange::LearnLanguage(resolved) => {
                check_resolved(resolved, &format!("languages[{}]", resolved.language))
            }
            ConfigChange::IfVersion(version) => self.check_version(*version),
            ConfigChange::PutQueue(queue) => self.check_queue(queue, &format!("queues[{place}]")),
            ConfigChange::PutAgent(agent) => self.check_agent(agent, &format!("agents[{place}]")),
            ConfigChange::PutRoster(entry) => self.check_roster_entry(entry, place),
            _ => Ok(()),
        }
    }

    /// Rejects changes that were made from another version of the configuration.
    fn check_version(&self, made_from: u64) -> CheckResult {
        let now = self.state.meta.version;
        if made_from == now {
            return Ok(());
        }
        Err(Reject::Conflict(format!(
            "the configuration is at version {now}, not {made_from}; read it again and repeat the change"
        )))
    }

    /// Rejects the removal of an object that is still in use, and checks the region limit.
    pub(crate) fn check_removals(&self) -> CheckResult {
        let gone = |kind: &str, id: &dyn Display, by: String| {
            invalid(
                format!("remove_{kind}s"),
                format!("{kind} '{id}' is still used by {by}"),
                "change or remove that first",
            )
        };
        let regions: BTreeSet<_> = list_removed(&self.regions).collect();
        let schedules: BTreeSet<_> = list_removed(&self.schedules).collect();
        let queues: BTreeSet<_> = list_removed(&self.queues).collect();
        for region in self.all_regions() {
            if let Some(near) = region.neighbours.iter().find(|n| regions.contains(n)) {
                let by = format!("region '{}' as a neighbour", region.id);
                return Err(gone("region", near, by));
            }
        }
        if let Some(region) = self.all_regions().find(|r| schedules.contains(&r.schedule)) {
            return Err(gone(
                "schedule",
                &region.schedule,
                format!("region '{}'", region.id),
            ));
        }
        for queue in self.all_queues() {
            let by = || format!("queue '{}'", queue.id);
            if let Some(schedule) = queue.schedule.as_ref().filter(|s| schedules.contains(s)) {
                return Err(gone("schedule", schedule, by()));
            }
            if let Some(region) = queue
                .steps
                .iter()
                .flat_map(|s| s.regions.iter().chain(&s.prefer_regions))
                .find(|r| regions.contains(r))
            {
                return Err(gone("region", region, by()));
            }
            if let Some(other) = queue.overflow.iter().find(|o| queues.contains(&o.queue)) {
                return Err(gone("queue", &other.queue, by()));
            }
        }
        if !(regions.is_empty() && schedules.is_empty() && queues.is_empty()) {
            for agent in self.all_agents() {
                let by = || format!("agent '{}'", agent.id);
                if regions.contains(&agent.region) {
                    return Err(gone("region", &agent.region, by()));
                }
                if let Some(schedule) = agent.schedule.as_ref().filter(|s| schedules.contains(s)) {
                    return Err(gone("schedule", schedule, by()));
                }
                if let Some(queue) = agent.queues.iter().find(|s| queues.contains(&s.queue)) {
                    return Err(gone("queue", &queue.queue, by()));
                }
            }
        }
        for hook in &self.workspace.hooks {
            if let Some(queue) = hook.queues.iter().find(|queue| queues.contains(queue)) {
                return Err(gone("queue", queue, format!("hook '{}'", hook.id)));
            }
        }
        for translator in &self.workspace.translators {
            if let Some(queue) = translator
                .queues
                .iter()
                .find(|queue| queues.contains(queue))
            {
                let by = format!("translator '{}'", translator.id);
                return Err(gone("queue", queue, by));
            }
        }
        for lookup in &self.workspace.lookups {
            if let Some(queue) = lookup.queues.iter().find(|queue| queues.contains(queue)) {
                return Err(gone("queue", queue, format!("lookup '{}'", lookup.id)));
            }
        }
        for support in &self.workspace.support_addresses {
            if queues.contains(&support.queue) {
                let by = format!("support address '{}'", support.address);
                return Err(gone("queue", &support.queue, by));
            }
        }
        self.check_responder_agents()?;
        for channel in &self.workspace.channels {
            if queues.contains(&channel.queue) {
                let user = format!("channel '{}'", channel.id);
                return Err(gone("queue", &channel.queue, user));
            }
        }
        for widget in &self.workspace.widgets {
            if let Some(queue) = widget.queues.iter().find(|queue| queues.contains(queue)) {
                return Err(gone("queue", queue, format!("widget '{}'", widget.id)));
            }
        }
        for queue in queues {
            let open = self.state.queue_counts(queue);
            if open != Default::default() {
                return Err(invalid(
                    "remove_queues",
                    format!("queue '{queue}' still has open chats"),
                    "wait until they are closed or transfer them",
                ));
            }
        }
        for agent in list_removed(&self.agents) {
            if self.state.load(agent) > 0 {
                return Err(invalid(
                    "remove_agents",
                    format!("agent '{agent}' still has open chats"),
                    "let the agent sign off first",
                ));
            }
        }
        check_count("regions", self.all_regions().count(), 0, REGIONS_MAX)
    }
}

fn check_schedule(schedule: &Schedule, at: &str) -> CheckResult {
    check_id(&format!("{at}.id"), schedule.id.as_str())?;
    let cutoff = schedule.offer_cutoff_ms;
    check_duration(&format!("{at}.offer_cutoff"), cutoff, 0, DAY_MS)?;
    check_duration(&format!("{at}.handover"), schedule.handover_ms, 0, DAY_MS)?;
    check_count(&format!("{at}.spans"), schedule.spans.len(), 0, SPANS_MAX)?;
    check_length(
        &format!("{at}.zone_data"),
        &schedule.zone_data,
        0,
        NAME_BYTES_MAX,
    )?;
    check_count(
        &format!("{at}.source"),
        schedule.source.len(),
        0,
        SOURCE_BYTES_MAX,
    )?;
    let mut before = Millis::MIN;
    for (i, span) in schedule.spans.iter().enumerate() {
        if span.start >= span.end {
            return Err(invalid(
                format!("{at}.spans[{i}]"),
                "ends before it begins",
                "give the start first",
            ));
        }
        if span.start < before {
            return Err(invalid(
                format!("{at}.spans[{i}]"),
                "overlaps the span before",
                "order the spans and merge overlaps",
            ));
        }
        before = span.end;
    }
    Ok(())
}
