//! Replays the access that the configuration and the accounts grant.

use std::collections::BTreeMap;

use meridian_core::command::{Command, ConfigChange};
use meridian_core::ids::{AgentId, QueueId};
use meridian_core::model::account::{Account, AccountRole};
use meridian_core::model::roster::{RosterEntry, RosterKind};
use meridian_core::model::{Agent, Queue, QueueAssignment, Team};
use meridian_core::state::{Entity, EntityKey, State};
use meridian_engine::convert::journal::read_changes;
use meridian_engine::convert::{CodecError, entity};
use meridian_proto::log::v1 as log;

use super::workspace::repair_workspace;
use super::{Replay, format_time};

/// An object of the configuration. The workspace comes first, because its bots name agents.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ConfigObject {
    Workspace,
    Queue(QueueId),
    Team(String),
    Agent(AgentId),
}

/// The changes that give an object its recorded access, and the summary's line about them.
pub(super) struct ConfigRepair {
    pub changes: Vec<ConfigChange>,
    pub line: String,
}

impl Replay<'_> {
    /// Gives each object that `entries` change the access that the last of them records.
    pub(super) fn replay_staff(&mut self, entries: &[log::JournalEntry]) -> Result<(), CodecError> {
        let mut objects = BTreeMap::new();
        let mut accounts = BTreeMap::new();
        for entry in entries {
            for change in read_changes(entry)? {
                objects.insert(name_object(&change)?, (entry.at, change));
            }
            for bytes in &entry.people {
                if let Entity::Account(name, account) = entity::decode(bytes)? {
                    accounts.insert(name, (entry.at, account));
                }
            }
        }

        for (at, recorded) in objects.into_values() {
            self.replay_object(at, recorded);
        }
        self.replay_accounts(accounts);
        Ok(())
    }

    fn replay_object(&mut self, at: i64, recorded: ConfigChange) {
        let state = &self.state;
        let repair = match recorded {
            ConfigChange::PutWorkspace(workspace) => repair_workspace(state, &workspace),
            ConfigChange::PutQueue(queue) if !state.queues().contains_key(&queue.id) => {
                return self.replay_removed_queue(at, queue);
            }
            ConfigChange::PutQueue(queue) => repair_queue(state, queue),
            ConfigChange::PutRoster(RosterEntry::Team(team)) => repair_team(state, *team),
            ConfigChange::PutAgent(agent) => repair_agent(state, agent),
            ConfigChange::RemoveAgent(id) => remove_agent(state, id, ""),
            _ => None,
        };
        let Some(ConfigRepair { changes, line }) = repair else {
            return;
        };

        if let Some(ConfigChange::RemoveAgent(agent)) = changes.last()
            && self.state.held_chats(agent).next().is_some()
        {
            let agent = agent.clone();
            self.apply(Command::SignOffAgent { agent });
        }
        if self.apply(Command::Configure(changes)) {
            self.report(format!("{} {line}", format_time(at)));
        }
    }

    /// Replays the supervisors of a queue that came back after the backup. They may read its past.
    fn replay_removed_queue(&mut self, at: i64, recorded: Queue) {
        let known = self.state.removed_queues().get(&recorded.id);
        let Some(known) = known.filter(|known| known.supervisors != recorded.supervisors) else {
            return;
        };

        let line = format!("{} {}", format_time(at), describe_supervisors(&recorded));
        let queue = Queue {
            supervisors: recorded.supervisors,
            ..known.clone()
        };
        let key = EntityKey::RemovedQueue(recorded.id);
        self.set_entities(vec![(key, Some(Entity::RemovedQueue(queue)))]);
        self.report(line);
    }

    fn replay_accounts(&mut self, recorded: BTreeMap<String, (i64, Account)>) {
        let mut changed = Vec::new();
        let mut lines = Vec::new();
        for (name, (at, mut account)) in recorded {
            // An agent who came after the backup leaves only a used name.
            let is_agent = self.state.agents().contains_key(&AgentId::from(&*name));
            if !is_agent && account.role != Some(AccountRole::Supervisor) {
                account = Account::default();
            }

            let known = self.state.accounts().get(&name).cloned();
            let known = known.unwrap_or_default();
            if (known.role, &known.email) != (account.role, &account.email) {
                let what = match (account.role, &account.email) {
                    (None, _) => "is deleted".to_owned(),
                    (Some(role), None) => format!("has the role {}, and no address", role.as_str()),
                    (Some(role), Some(_)) => {
                        format!("has the role {}, and its last address", role.as_str())
                    }
                };
                lines.push(format!("{} account '{name}' {what}", format_time(at)));
            }
            let key = EntityKey::Account(name.clone());
            changed.push((key, Some(Entity::Account(name, account))));
        }

        self.set_entities(changed);
        lines.into_iter().for_each(|line| self.report(line));
    }
}

fn name_object(change: &ConfigChange) -> Result<ConfigObject, CodecError> {
    Ok(match change {
        ConfigChange::PutWorkspace(_) => ConfigObject::Workspace,
        ConfigChange::PutQueue(queue) => ConfigObject::Queue(queue.id.clone()),
        ConfigChange::PutRoster(RosterEntry::Team(team)) => ConfigObject::Team(team.id.clone()),
        ConfigChange::PutAgent(Agent { id, .. }) | ConfigChange::RemoveAgent(id) => {
            ConfigObject::Agent(id.clone())
        }
        _ => return Err(CodecError::Missing("the kind of the journal's change")),
    })
}

fn repair_queue(state: &State, recorded: Queue) -> Option<ConfigRepair> {
    let known = state.queues().get(&recorded.id)?;
    let line = describe_supervisors(&recorded);
    let queue = Queue {
        supervisors: recorded.supervisors,
        ..known.clone()
    };

    (queue != *known).then(|| ConfigRepair {
        changes: vec![ConfigChange::PutQueue(queue)],
        line,
    })
}

fn describe_supervisors(queue: &Queue) -> String {
    match queue.supervisors.join(", ").as_str() {
        "" => format!("queue '{}' is open to all supervisors", queue.id),
        names => format!("queue '{}' has the supervisors {names}", queue.id),
    }
}

fn repair_team(state: &State, mut recorded: Team) -> Option<ConfigRepair> {
    let known = state.roster().teams().get(&recorded.id)?;
    let served = keep_known_assignments(state, &mut recorded.queues);
    let team = Team {
        queues: recorded.queues,
        ..known.clone()
    };

    (team != *known).then(|| ConfigRepair {
        line: format!("team '{}' serves the queues: {served}", team.id),
        changes: vec![ConfigChange::PutRoster(RosterEntry::Team(Box::new(team)))],
    })
}

fn repair_agent(state: &State, mut recorded: Agent) -> Option<ConfigRepair> {
    let known = &state.agents().get(&recorded.id)?.config;
    let served = keep_known_assignments(state, &mut recorded.queues);
    if recorded.queues.is_empty() {
        return remove_agent(
            state,
            recorded.id,
            ", because the backup lacks all their queues",
        );
    }

    let agent = Agent {
        queues: recorded.queues,
        team: recorded.team,
        ..known.clone()
    };
    (agent != *known).then(|| ConfigRepair {
        line: format!("agent '{}' serves the queues: {served}", agent.id),
        changes: vec![ConfigChange::PutAgent(agent)],
    })
}

/// Drops the queues that came after the backup, and returns the names of the others.
fn keep_known_assignments(state: &State, served: &mut Vec<QueueAssignment>) -> String {
    served.retain(|served| state.queues().contains_key(&served.queue));
    let names: Vec<_> = served.iter().map(|served| served.queue.as_str()).collect();
    names.join(", ")
}

fn remove_agent(state: &State, id: AgentId, why: &str) -> Option<ConfigRepair> {
    state.agents().get(&id)?;

    let absences = state.roster().absences().values();
    let absences = absences.filter(|absence| absence.agent == id);
    let shifts = state.roster().extra_shifts().values();
    let shifts = shifts.filter(|shift| shift.agent == id);
    let dates = absences
        .map(|absence| RosterKind::Absence.key(&absence.id))
        .chain(shifts.map(|shift| RosterKind::ExtraShift.key(&shift.id)));

    let mut changes: Vec<_> = dates.map(ConfigChange::RemoveRoster).collect();
    let line = format!("agent '{id}' is removed{why}");
    changes.push(ConfigChange::RemoveAgent(id));
    Some(ConfigRepair { changes, line })
}
