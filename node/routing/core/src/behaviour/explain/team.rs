//! Chooses the people whom a visitor sees before a chat has an agent.

use std::collections::BTreeSet;

use crate::behaviour::chats::Admission;
use crate::command::NewChat;
use crate::ids::*;
use crate::limits::SHOWN_TEAM_MAX;
use crate::model::Agent;
use crate::model::eligibility::Eligibility;
use crate::state::index::ChatGroupRows;
use crate::state::index::group_set::GroupSet;
use crate::state::{Chat, State};

impl State {
    /// Lists a few people at work who could answer a chat that starts now. Lists nobody for a queue
    /// that is closed, full or restricted.
    ///
    /// The best fit comes first. The agents' load does not count, so the list stays the same.
    pub fn list_team(&self, new: &NewChat) -> Vec<&Agent> {
        let Ok(Admission {
            chat,
            place: Some(queue),
            ..
        }) = self.admit(new)
        else {
            return Vec::new();
        };
        let is_restricted = self.is_restricted(&new.queue) || self.is_restricted(&queue);
        if is_restricted || self.check_full(&self.queues[&queue]).is_err() {
            return Vec::new();
        }

        let chat = Chat {
            queue,
            people_only: self.has_bots(),
            preferred_agent: None,
            last_agent: None,
            ..chat
        };
        let rows = self.find_rows_for(&chat, new);
        let Some(last) = rows.steps.len().checked_sub(1) else {
            return Vec::new();
        };

        // The last step reaches every queue, so its key has the conditions of all steps.
        let key = self.build_step_key(&rows, last);
        let team = self.index.estimates.teams.get_or_scan(key, || {
            let mut teams = (0..=last).map(|step| self.scan_team(&rows, step));
            teams.find(|team| !team.is_empty()).unwrap_or_default()
        });
        team.iter().map(|id| &self.agents[id].config).collect()
    }

    /// Returns the first agents at work who are eligible at a step, by fit and then by id.
    fn scan_team(&self, rows: &ChatGroupRows, step: usize) -> Vec<AgentId> {
        let conditions = self.evaluate_conditions(rows, step);
        let is_shown = |entry: &Eligibility| {
            let via = &rows.steps[step].reach[usize::from(entry.reach)].queue;
            conditions.allows(entry) && !self.is_restricted(via)
        };

        let mut team = Vec::new();
        let routes = rows.fits[step].routes();
        for equals in routes.chunk_by(|(a, _), (b, _)| a.fit == b.fit) {
            let shown = equals.iter().filter(|(entry, _)| is_shown(entry));
            self.extend_team(&mut team, &shown.map(|(_, groups)| groups).collect());
            if team.len() == SHOWN_TEAM_MAX {
                break;
            }
        }
        team
    }

    /// Fills a team with the named agents at work in some groups, smallest id first.
    fn extend_team(&self, team: &mut Vec<AgentId>, groups: &GroupSet) {
        let index = &self.index;
        let missing = SHOWN_TEAM_MAX - team.len();

        let mut first = BTreeSet::new();
        for group in groups.iter_shared(&index.summaries.staffed) {
            for id in &index.agent_groups[group].members {
                if first.len() == missing && first.last() < Some(&id) {
                    break;
                }
                // An agent can be eligible by several routes, and so be in the team already.
                let has_name = !self.agents[id].config.name.is_empty();
                if has_name && index.at_work(id) && !team.contains(id) {
                    first.insert(id);
                }
                if first.len() > missing {
                    first.pop_last();
                }
            }
        }
        team.extend(first.into_iter().cloned());
    }
}
