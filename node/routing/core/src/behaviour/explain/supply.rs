//! Adds up the supply of a chat group, and finds the chats that compete for it.

use crate::limits::ESTIMATE_GROUPS_MAX;
use crate::state::State;
use crate::state::index::estimates::{Rival, Supply};
use crate::state::index::group_set::GroupSet;
use crate::state::index::{ChatGroupId, ChatGroupRows};

impl State {
    /// Finds the agents at work who could take a group's chats at a step.
    pub(super) fn scan_supply(&self, rows: &ChatGroupRows, step: usize) -> Supply {
        let index = &self.index;
        let conditions = self.evaluate_conditions(rows, step);
        let routes = rows.fits[step].routes().iter();

        let mut agent_groups = GroupSet::default();
        let mut slots = 0;
        for (entry, groups) in routes.filter(|(entry, _)| conditions.allows(entry)) {
            let held = rows.held_for(step, entry);
            if held.is_some_and(|agent| !index.at_work(agent)) {
                continue;
            }

            // A group that has several routes counts once.
            let mut staffed = groups.intersect(&index.summaries.staffed);
            staffed.remove_all(&agent_groups);
            for (limit, equals) in index.attributes.list_load_limits(rows.key.interrupting) {
                let room = limit / rows.key.weight;
                if room == 0 || !staffed.overlaps(equals) {
                    continue;
                }

                let added = staffed.intersect(equals);
                let at_work = match held {
                    Some(_) => 1,
                    None => index.summaries.members_at_work.sum(&added),
                };
                slots += at_work * u64::from(room);
                agent_groups.insert_all(&added);
            }
        }

        let rivals = self.list_rival_steps(rows, &agent_groups).map(|steps| {
            steps
                .into_iter()
                .map(|(chat_group, step)| self.measure_rival(chat_group, step, &agent_groups))
                .collect()
        });
        Supply {
            agent_groups,
            slots,
            rivals,
        }
    }

    /// Lists the steps of other chat groups whose present visitors wait for one of `agent_groups`.
    /// Returns `None` if there are too many.
    fn list_rival_steps(
        &self,
        rows: &ChatGroupRows,
        agent_groups: &GroupSet,
    ) -> Option<Vec<(ChatGroupId, usize)>> {
        let index = &self.index;
        let own = index.chat_group_ids.get(&rows.key).copied();
        let is_rival = |id| Some(id) != own && !index.chat_groups[id].key.backlog;

        let rivals: Vec<_> = index
            .waiting_steps
            .iter()
            .filter(|((id, _), eligible)| is_rival(*id) && eligible.overlaps(agent_groups))
            .map(|(at, _)| *at)
            .take(ESTIMATE_GROUPS_MAX + 1)
            .collect();
        (rivals.len() <= ESTIMATE_GROUPS_MAX).then_some(rivals)
    }

    /// Measures the capacity that a rival shares with the agent groups of a supply.
    fn measure_rival(&self, chat_group: ChatGroupId, step: usize, suppliers: &GroupSet) -> Rival {
        let mut rival = Rival {
            chat_group,
            step,
            shared_capacity: 0,
            capacity: 0,
        };
        let slots = &self.index.summaries.slots;
        for (_, groups) in self.index.chat_groups[chat_group].fits[step].routes() {
            rival.capacity += slots.sum(groups);
            rival.shared_capacity += slots.sum(&groups.intersect(suppliers));
        }
        rival
    }

    /// Counts the agents of a supply who can take a chat now.
    pub(super) fn count_free_agents(&self, supply: &Supply) -> u64 {
        self.index.summaries.members_ready.sum(&supply.agent_groups)
    }
}
