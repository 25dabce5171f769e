//! Expands the `teams` section into fields of agents and into schedules.
//!
//! The section exists only in the file. Copied values keep their positions, so errors point at the
//! team.

use std::collections::BTreeMap;

use meridian_schema::{find_message, list_settings};

use super::reader::{DuplicateTracker, FieldReader, YamlField};
use super::tree::{self, YamlNode, YamlValue};

/// Maximum break groups per team: one for each quarter of an hour in a day.
const BREAK_GROUPS_MAX: usize = 96;

/// The teams of a file, by id.
pub struct Teams(BTreeMap<String, TeamTemplate>);

struct TeamTemplate {
    defaults: Vec<(String, YamlNode)>,
    break_groups: Vec<BreakGroup>,
    /// Number of agents assigned to break groups so far.
    assigned: usize,
}

/// A copy of the team's schedule with its own breaks.
struct BreakGroup {
    /// Position of the team's schedule in the file's `schedules`.
    base: usize,
    id: YamlNode,
    breaks: YamlNode,
}

impl Teams {
    /// Reads the `teams` section of a file.
    pub fn read_section(reader: &mut FieldReader, file: &YamlNode) -> Self {
        let file = YamlField::root(file);
        let settings = list_settings(&find_message("Agent")).iter();
        let names = settings.filter(|s| !s.is_merged()).map(|s| s.name.as_str());
        let shared: Vec<_> = names
            .filter(|n| !["id", "name", "team"].contains(n))
            .collect();
        let known = [&["id"], &shared[..], &["breaks"]].concat();
        let (mut teams, mut seen) = (BTreeMap::new(), DuplicateTracker::default());
        for entry in reader.read_list(&file.child("teams"), 0, usize::MAX) {
            let object = reader.read_object(&entry, &known);
            let Some(id) = object.and_then(|team| reader.read_id(&team.field("id"))) else {
                continue;
            };
            reader.reject_duplicate(&mut seen, &entry.child("id"), &id);
            let copy = |name: &&str| Some(((*name).to_owned(), entry.child(name).node?.clone()));
            let team = TeamTemplate {
                defaults: shared.iter().filter_map(copy).collect(),
                break_groups: read_break_groups(reader, &file, &entry, &id),
                assigned: 0,
            };
            teams.entry(id).or_insert(team);
        }
        Self(teams)
    }

    /// Gives each member the team's value for every field that the member omits.
    pub fn fill_agents(&mut self, file: &mut YamlNode) {
        for agent in find_section(file, "agents").into_iter().flatten() {
            let team =
                text_of(&YamlField::root(agent).child("team")).and_then(|id| self.0.get_mut(id));
            let (Some(team), YamlValue::Map(fields)) = (team, &mut agent.value) else {
                continue;
            };
            for (name, default) in &team.defaults {
                if fields.iter().any(|(given, _)| given == name) {
                    continue;
                }
                let mut value = default;
                if name == "schedule" && !team.break_groups.is_empty() {
                    value = &team.break_groups[team.assigned % team.break_groups.len()].id;
                    team.assigned += 1;
                }
                fields.push((name.clone(), value.clone()));
            }
        }
    }

    /// Appends a schedule for each break group. The file's own schedules must be complete by now.
    pub fn add_schedules(self, file: &mut YamlNode) {
        let Some(schedules) = find_section(file, "schedules") else {
            return;
        };
        for group in self.0.into_values().flat_map(|team| team.break_groups) {
            let mut copy = schedules[group.base].clone();
            if let YamlValue::Map(fields) = &mut copy.value {
                fields.retain(|(name, _)| name != "id" && name != "breaks");
                fields.extend([("id".into(), group.id), ("breaks".into(), group.breaks)]);
            }
            schedules.push(copy);
        }
    }
}

fn read_break_groups(
    reader: &mut FieldReader,
    file: &YamlField<'_>,
    team: &YamlField<'_>,
    id: &str,
) -> Vec<BreakGroup> {
    let entries = reader.read_list(&team.child("breaks"), 0, BREAK_GROUPS_MAX);
    if entries.is_empty() {
        return Vec::new();
    }
    let base = text_of(&team.child("schedule")).and_then(|wanted| {
        let mut schedules = file.child("schedules").entries().into_iter();
        schedules.position(|schedule| schedule.node.and_then(tree::id_of) == Some(wanted))
    });
    let Some(base) = base else {
        let problem = "needs the team's schedule; set `schedule` to a schedule of this file";
        reader.report_problem(&team.child("breaks"), problem);
        return Vec::new();
    };
    let group = |(entry, number): (&YamlNode, u32)| {
        let node = |value| YamlNode {
            at: entry.at,
            value,
        };
        BreakGroup {
            base,
            id: node(YamlValue::Text(format!("{id}.break-{number}"))),
            breaks: match entry.value {
                YamlValue::List(_) => entry.clone(),
                _ => node(YamlValue::List(vec![entry.clone()])),
            },
        }
    };
    entries
        .iter()
        .filter_map(|e| e.node)
        .zip(1..)
        .map(group)
        .collect()
}

fn text_of<'a>(field: &YamlField<'a>) -> Option<&'a str> {
    match &field.node?.value {
        YamlValue::Text(text) => Some(text),
        _ => None,
    }
}

fn find_section<'a>(file: &'a mut YamlNode, name: &str) -> Option<&'a mut Vec<YamlNode>> {
    let YamlValue::Map(sections) = &mut file.value else {
        return None;
    };
    match &mut sections.iter_mut().find(|(key, _)| key == name)?.1.value {
        YamlValue::List(list) => Some(list),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use meridian_proto::livechat::v1::Configuration;

    use super::super::ConfigFile;
    use crate::error::CliError;

    const EXAMPLE: &str = include_str!("../../../deploy/examples/team.yaml");

    fn parse_example() -> Configuration {
        let file = ConfigFile::parse("team.yaml", EXAMPLE).unwrap();
        file.reject_dangling(None).unwrap();
        file.configuration
    }

    #[test]
    fn sixty_agents_in_three_zones_fit_150_lines() {
        assert!(EXAMPLE.lines().count() <= 150 && EXAMPLE.lines().all(|line| line.len() <= 100));
        let config = parse_example();
        assert_eq!((config.agents.len(), config.regions.len()), (60, 3));
        let groups = &config.schedules[3..];
        assert_eq!(groups.len(), 12);
        for group in groups {
            let members = config.agents.iter().filter(|a| a.schedule == group.id);
            assert_eq!(members.count(), 5, "{}", group.id);
            assert!(!group.breaks.is_empty() && !group.week.is_empty());
        }
        let (lead, member) = (&config.agents[0], &config.agents[1]);
        assert_eq!((lead.capacity, member.capacity), (1, 3));
        assert_eq!(
            (&*member.region, &*member.schedule),
            ("eu", "lisbon.break-2")
        );
    }

    #[test]
    fn a_team_overrides_the_cluster_and_a_member_overrides_the_team() {
        let part = "
schedules: [{id: eu-day}]
teams:
  - {id: lisbon, capacity: 7, schedule: eu-day, breaks: [{days: [mon], from: 10:00, to: 10:15}]}
agents: [{id: ana, team: lisbon, schedule: ~}, {id: bruno, team: lisbon}]";
        let current = parse_example();
        let config = ConfigFile::parse_partial("part.yaml", part, &current)
            .unwrap()
            .configuration;
        let agents: Vec<_> = config
            .agents
            .iter()
            .map(|a| (a.capacity, &*a.schedule))
            .collect();
        assert_eq!(agents, [(7, ""), (7, "lisbon.break-1")]);
        assert_eq!(config.schedules[1].week, current.schedules[0].week);
        assert_eq!(config.schedules[1].breaks[0].from, "10:00");
    }

    #[test]
    fn reports_a_mistake_in_a_team_once_at_its_line() {
        for (from, to, problem) in [
            ("capacity: 3", "capacity: 0", "0 is out of bounds"),
            ("region: eu", "region: mars", "'mars' is not a region"),
            ("capacity: 3", "capacity: 3\n    size: 3", "is not a field"),
            ("from: 11:30", "from: 03:00", "lies outside the shifts"),
            (
                "teams:",
                "teams:\n  - {id: x, breaks: [[]]}",
                "needs the team's",
            ),
        ] {
            let text = EXAMPLE.replacen(from, to, 1);
            let result =
                ConfigFile::parse("team.yaml", &text).and_then(|f| f.reject_dangling(None));
            let Err(CliError::Invalid { violations, .. }) = result else {
                panic!("{to} was accepted");
            };
            let line = text[..text.find(to).unwrap() + to.len()].lines().count();
            assert_eq!(violations.len(), 1, "{violations:?}");
            assert_eq!(violations[0].line, Some(line as u64), "{violations:?}");
            assert!(
                violations[0].description.starts_with(problem),
                "{violations:?}"
            );
        }
    }
}
