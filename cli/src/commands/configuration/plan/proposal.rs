//! Writes a proposal's moved shifts as a partial configuration file.

use std::collections::BTreeMap;
use std::path::Path;

use meridian_proto::livechat::v1 as api;
use meridian_roster::hours::apply_hours;

use crate::config_file::ConfigYaml;
use crate::error::CliError;
use crate::output::{Output, encode_json, encode_yaml};
use crate::render::describe_staffing_change;

/// Saves the proposal, and says how to apply it. Its schedules are copies of the `known` ones.
pub(super) fn save_proposal(
    output: &Output,
    plan: &api::Plan,
    known: &[api::Schedule],
    path: &Path,
) -> Result<(), CliError> {
    let name = path.display();
    let Some(staffing) = &plan.staffing else {
        return Err(CliError::Failed(format!(
            "the plan has no proposal, so {name} was not written"
        )));
    };

    std::fs::write(path, format_proposal(&staffing.changes, known)?)
        .map_err(|why| CliError::Failed(format!("--save-proposal: cannot write {name}: {why}")))?;
    output.print_note(&format!(
        "saved the proposal; review it with `meridian apply -f {name} --dry-run`"
    ));
    Ok(())
}

/// Formats the changes as comments, followed by the agents and schedules of the moves.
fn format_proposal(
    changes: &[api::StaffingChange],
    known: &[api::Schedule],
) -> Result<String, CliError> {
    let mut text = "# A proposal of `meridian plan`.\n".to_owned();
    for change in changes {
        text += &format!(
            "# - {}\n",
            describe_staffing_change(change, &change.region_id)
        );
    }
    if changes.iter().any(|change| change.added > 0) {
        text += "# Added people have no names yet, so this file has only the moves.\n";
    }

    let schedules = changes.iter().flat_map(|change| &change.schedules);
    let schedules = BTreeMap::from_iter(schedules.map(|hours| (&hours.id, hours)));
    if !schedules.is_empty() {
        let find_schedule = |id: &str| known.iter().find(|it| it.id == id).cloned();
        let copies = schedules.values().map(|it| apply_hours(it, find_schedule));
        text += &encode_yaml(&ConfigYaml::from(api::Configuration {
            schedules: copies.collect(),
            ..Default::default()
        }))?;
    }

    // The file names no other field of an agent, so it undoes no later change.
    let agents = Vec::from_iter(changes.iter().flat_map(|change| &change.agents));
    text += if agents.is_empty() {
        "agents: []\n"
    } else {
        "agents:\n"
    };
    for agent in agents {
        let id = encode_json(&agent.id, false)?;
        let schedule = encode_json(&agent.schedule, false)?;
        text += &format!("- {{id: {id}, schedule: {schedule}}}\n");
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config_file::ConfigFile;

    const CURRENT: &str = r#"
regions: [{id: eu, time_zone: Europe/Lisbon, schedule: day}]
schedules:
  - id: day
    time_zone: Europe/Lisbon
    week: [{days: [mon], from: "08:00", to: "16:00"}]
    closures: [{from: "2026-12-24T12:00", to: "2026-12-27T00:00"}]
queues: [{id: q}]
agents:
  - id: ana
    name: Ana
    region: eu
    schedule: day
    queues: [q]
    capacity: 3
    languages: [{language: pt, level: native}]
"#;

    #[test]
    fn applying_a_proposal_changes_only_the_hours() {
        let current = ConfigFile::parse("current", CURRENT).unwrap().configuration;
        let mut late = current.schedules[0].clone();
        late.id = "late".into();
        late.week[0].from = "10:00".into();
        let mut moved = current.agents[0].clone();
        moved.schedule = "late".into();
        let change = api::StaffingChange {
            agents: vec![api::Agent {
                capacity: 1,
                ..moved.clone()
            }],
            schedules: vec![api::ScheduleHours {
                id: "late".into(),
                time_zone: late.time_zone.clone(),
                week: late.week.clone(),
                copy_of: "day".into(),
                ..Default::default()
            }],
            ..Default::default()
        };

        let text = format_proposal(&[change], &current.schedules).unwrap();

        let file = ConfigFile::parse_partial("proposal", &text, &current).unwrap();
        assert_eq!(file.configuration.schedules, [late], "{text}");
        assert_eq!(file.configuration.agents, [moved], "{text}");
    }
}
