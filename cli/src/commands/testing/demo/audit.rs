//! Counts lost chats, chats with two owners and agents over capacity.

use std::collections::{BTreeMap, BTreeSet};

use meridian_proto::livechat::v1::{self as api, ChatEventKind};

use super::final_state::FinalState;
use super::history::DemoHistoryEntries;
use super::report::DemoReport;

/// Adds the three counts to the report, with one fault for each case.
///
/// `capacities` has the configured capacity of each agent.
pub fn audit_run(
    report: &mut DemoReport,
    history: &DemoHistoryEntries,
    state: &FinalState,
    capacities: &BTreeMap<&str, u32>,
) {
    // The net change of each agent's load at each log index.
    let mut load_changes = BTreeMap::<&str, BTreeMap<u64, i64>>::new();
    for (id, visit) in &history.visits {
        let Some(record) = state.get(id) else {
            report.lost += 1;
            report.faults.push(format!("chat {id} was lost"));
            continue;
        };
        let (mut owners, mut owners_max) = (0, 0);
        for (agent, index, change) in list_owner_changes(&record.events) {
            owners += change;
            owners_max = owners.max(owners_max);
            let changes = load_changes.entry(agent).or_default();
            *changes.entry(index).or_default() += change * i64::from(visit.weight);
        }
        if owners_max > 1 {
            report.double_assigned += 1;
            report.faults.push(format!("chat {id} had two owners"));
        }
    }
    for (agent, capacity) in capacities {
        // The load that nodes report also includes offers and wrap-up.
        let reported = history.peak_loads.get(*agent).copied().unwrap_or(0);
        let (mut load, mut peak) = (0, i64::from(reported));
        for change in load_changes.remove(agent).unwrap_or_default().values() {
            load += change;
            peak = peak.max(load);
        }
        if peak > i64::from(*capacity) {
            report.over_capacity += 1;
            report
                .faults
                .push(format!("agent {agent} had a load of {peak} of {capacity}"));
        }
    }
}

/// Returns the agent and log index of each start (1) and end (-1) of ownership in a timeline.
fn list_owner_changes(events: &[api::ChatEvent]) -> Vec<(&str, u64, i64)> {
    let (mut owners, mut changes) = (BTreeSet::new(), Vec::new());
    for event in events {
        let (agent, index) = (event.agent_id.as_str(), event.log_index);
        match event.kind() {
            ChatEventKind::Accepted | ChatEventKind::Resumed if owners.insert(agent) => {
                changes.push((agent, index, 1))
            }
            ChatEventKind::AgentDisconnected
            | ChatEventKind::Transferred
            | ChatEventKind::Ended => {
                let former = std::mem::take(&mut owners).into_iter();
                changes.extend(former.map(|agent| (agent, index, -1)));
            }
            _ => {}
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::testing::demo::final_state::FinalChat;
    use crate::commands::testing::demo::history::Visit;

    /// Audits a correct run after `change`. Chat a moves from ana to bo, who then takes chat b.
    fn count_faults(change: impl FnOnce(&mut DemoHistoryEntries, &mut FinalState)) -> [u64; 3] {
        let (mut history, mut state) = (DemoHistoryEntries::default(), FinalState::new());
        for (chat, log_index, kind, agent) in [
            ("a", 10, ChatEventKind::Accepted, "ana"),
            ("a", 20, ChatEventKind::AgentDisconnected, "ana"),
            ("a", 20, ChatEventKind::Accepted, "bo"),
            ("a", 30, ChatEventKind::Ended, "bo"),
            ("b", 30, ChatEventKind::Accepted, "bo"),
        ] {
            let visit: &mut Visit = history.visits.entry(chat.into()).or_default();
            visit.weight = 2;
            let record: &mut FinalChat = state.entry(chat.into()).or_default();
            record.events.push(api::ChatEvent {
                log_index,
                kind: kind.into(),
                agent_id: agent.into(),
                ..Default::default()
            });
        }
        change(&mut history, &mut state);
        let mut report = DemoReport::default();
        audit_run(
            &mut report,
            &history,
            &state,
            &[("ana", 2), ("bo", 3)].into(),
        );
        let counts = [report.lost, report.double_assigned, report.over_capacity];
        assert_eq!(report.faults.len() as u64, counts.iter().sum::<u64>());
        counts
    }

    #[test]
    fn correct_run_has_no_faults() {
        assert_eq!(count_faults(|_, _| {}), [0, 0, 0]);
    }

    #[test]
    fn counts_a_lost_chat() {
        assert_eq!(count_faults(|_, state| drop(state.remove("a"))), [1, 0, 0]);
    }

    #[test]
    fn counts_a_chat_with_two_owners() {
        let counts = count_faults(|_, state| drop(state.get_mut("a").unwrap().events.remove(1)));
        assert_eq!(counts, [0, 1, 0]);
    }

    #[test]
    fn counts_an_agent_over_capacity() {
        let overlap = count_faults(|_, state| state.get_mut("b").unwrap().events[0].log_index = 29);
        assert_eq!(overlap, [0, 0, 1]);
        let reported = count_faults(|history, _| history.peak_loads = [("ana".into(), 3)].into());
        assert_eq!(reported, [0, 0, 1]);
    }
}
