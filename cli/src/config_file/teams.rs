//! Fills in the fields that members take from their teams, and checks the teams' breaks.
//!
//! Copied values keep their positions, so errors point at the team. The node assigns break groups.

use std::collections::BTreeMap;

use meridian_proto::livechat::v1::{Configuration, Schedule};
use meridian_roster::teams::{self, Removals, list_break_schedules};

use super::hours;
use super::reader::{FieldReader, YamlField};
use super::references::{ConfigObjectKind, References};
use super::tree::{self, YamlNode, YamlValue};
use crate::error::CliError;

/// Fields of a team that its members do not take.
pub const OWN_FIELDS: [&str; 3] = ["id", "name", "breaks"];

/// Returns a whole configuration as a new cluster would store it, with its break groups.
///
/// # Errors
/// Fails if a team has breaks but no schedule.
pub fn expand_teams(configuration: &Configuration) -> Result<Configuration, CliError> {
    let mut expanded = configuration.clone();
    teams::expand_teams(
        &Configuration::default(),
        &mut expanded,
        &mut Removals::new(),
    )
    .map_err(CliError::from_error)?;
    Ok(expanded)
}

/// Rewrites each break group that is given as one break or as a list of breaks to `{times: [..]}`.
pub fn normalize_breaks(file: &mut YamlNode) {
    for team in find_list(file, "teams").into_iter().flatten() {
        for group in find_list(team, "breaks").into_iter().flatten() {
            let times = match &group.value {
                YamlValue::List(_) => group.value.clone(),
                YamlValue::Map(fields) if fields.iter().any(|(name, _)| name != "times") => {
                    YamlValue::List(vec![group.clone()])
                }
                _ => continue,
            };
            let times = YamlNode {
                at: group.at,
                value: times,
            };
            group.value = YamlValue::Map(vec![("times".to_owned(), times)]);
        }
    }
}

/// Gives each member the team's value for every field that the member omits. `stored` holds the
/// cluster's teams.
pub fn fill_agents(file: &mut YamlNode, stored: Vec<YamlNode>) {
    let own = find_list(file, "teams").cloned().unwrap_or_default();
    let mut teams = BTreeMap::new();
    for (team, is_stored) in stored
        .iter()
        .map(|t| (t, true))
        .chain(own.iter().map(|t| (t, false)))
    {
        if let (Some(id), YamlValue::Map(fields)) = (tree::id_of(team), &team.value) {
            teams.insert(id, (fields, is_stored));
        }
    }

    let known = meridian_schema::find_message("Team");
    for agent in find_list(file, "agents").into_iter().flatten() {
        let at = agent.at;
        let team = text_of(&YamlField::root(agent).child("team")).and_then(|id| teams.get(id));
        let (Some((shared, is_stored)), YamlValue::Map(fields)) = (team, &mut agent.value) else {
            continue;
        };

        for (name, value) in *shared {
            let is_shared =
                known.get_field_by_name(name).is_some() && !OWN_FIELDS.contains(&name.as_str());
            if is_shared && fields.iter().all(|(given, _)| given != name) {
                let mut value = value.clone();
                if *is_stored {
                    super::merge::set_position(&mut value, at);
                }
                fields.push((name.clone(), value));
            }
        }
    }
}

/// Defines the schedules of the break groups. Checks each against its team's schedule, if the file
/// has that and no other problem.
pub fn check_breaks(
    reader: &mut FieldReader,
    references: &mut References,
    file: &YamlNode,
    configuration: &Configuration,
) {
    for id in configuration.teams.iter().flat_map(list_break_schedules) {
        references.define(ConfigObjectKind::Schedule, &id);
    }
    if !reader.problems.is_empty() {
        return;
    }

    let entries = YamlField::root(file).child("teams").entries();
    for (team, entry) in configuration.teams.iter().zip(entries) {
        let groups = entry.child("breaks");
        if team.schedule.is_empty() && !team.breaks.is_empty() {
            reader.report_problem(&groups, "needs the team's schedule; set `schedule`");
        }

        let Some(base) = configuration
            .schedules
            .iter()
            .find(|s| s.id == team.schedule)
        else {
            continue;
        };
        for (group, entry) in team.breaks.iter().zip(groups.entries()) {
            let copy = Schedule {
                breaks: group.times.clone(),
                ..base.clone()
            };
            hours::check_breaks(reader, &entry.child("times"), &copy);
        }
    }
}

fn text_of<'a>(field: &YamlField<'a>) -> Option<&'a str> {
    match &field.node?.value {
        YamlValue::Text(text) => Some(text),
        _ => None,
    }
}

fn find_list<'a>(object: &'a mut YamlNode, name: &str) -> Option<&'a mut Vec<YamlNode>> {
    let YamlValue::Map(sections) = &mut object.value else {
        return None;
    };
    match &mut sections.iter_mut().find(|(key, _)| key == name)?.1.value {
        YamlValue::List(list) => Some(list),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::{ConfigFile, ConfigYaml};
    use super::*;
    use crate::output::encode_yaml;

    const EXAMPLE: &str = include_str!("../../../deploy/examples/team.yaml");

    fn parse_example() -> Configuration {
        let file = ConfigFile::parse("team.yaml", EXAMPLE).unwrap();
        file.reject_dangling(None).unwrap();
        expand_teams(&file.configuration).unwrap()
    }

    /// Returns the objects that the node puts for a partial file.
    fn expand_part(text: &str, current: &Configuration) -> Configuration {
        let file = ConfigFile::parse_partial("part.yaml", text, current).unwrap();
        file.reject_dangling(Some(current)).unwrap();

        let mut put = file.configuration;
        teams::expand_teams(current, &mut put, &mut Removals::new()).unwrap();
        put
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
    fn members_follow_their_team_except_in_their_own_settings() {
        let part = "
teams: [{id: lisbon, capacity: 7}]
agents: [{id: ana, schedule: ~}, {id: bruno, name: B}, {id: zoe, name: Zoe, team: tokyo}]";
        let put = expand_part(part, &parse_example());

        let agents = put
            .agents
            .iter()
            .map(|a| (&*a.id, a.capacity, &*a.schedule));
        let expected = [
            ("ana", 1, ""),
            ("bruno", 7, "lisbon.break-2"),
            ("zoe", 3, "tokyo.break-1"),
            ("carla", 7, "lisbon.break-3"),
        ];
        assert_eq!(agents.take(4).collect::<Vec<_>>(), expected);
        assert_eq!(put.agents.len(), 21);
    }

    #[test]
    fn a_holiday_in_a_small_file_reaches_every_break_group() {
        let put = expand_part(
            "schedules: [{id: eu-day, holidays: [2027-04-25]}]",
            &parse_example(),
        );

        assert_eq!(put.schedules.len(), 5);
        assert!(put.schedules.iter().all(|s| s.holidays == ["2027-04-25"]));
        assert_eq!(put.schedules[4].id, "lisbon.break-4");
        assert_eq!(put.schedules[4].breaks[0].from, "13:00");
    }

    #[test]
    fn taking_one_member_off_shift_moves_no_other_break() {
        let current = parse_example();
        let text = EXAMPLE.replace(
            "Bruno, team: lisbon",
            "Bruno, team: lisbon, schedule: us-day",
        );

        let whole = ConfigFile::parse("team.yaml", &text).unwrap().configuration;
        let mut pruned = whole;
        teams::expand_teams(&current, &mut pruned, &mut Removals::new()).unwrap();

        for put in [pruned, expand_part(&text, &current)] {
            let moved = put
                .agents
                .iter()
                .filter(|agent| !current.agents.contains(agent));
            assert_eq!(moved.map(|a| &a.id).collect::<Vec<_>>(), ["bruno"]);
        }
    }

    #[test]
    fn a_member_who_changes_team_takes_its_settings_and_breaks() {
        let put = expand_part("agents: [{id: bruno, team: denver}]", &parse_example());

        assert_eq!(put.agents.len(), 1);
        assert_eq!(put.agents[0].region, "us");
        assert_eq!(put.agents[0].schedule, "denver.break-1");
    }

    #[test]
    fn a_member_does_not_take_the_name_of_their_team() {
        let part = "agents: [{id: zoe, team: tokyo}]";
        let nameless = ConfigFile::parse_partial("part.yaml", part, &parse_example());

        let Err(CliError::Invalid { violations, .. }) = nameless else {
            panic!("an agent without a name was accepted");
        };
        assert_eq!(violations[0].field, "agents[0].name");
    }

    #[test]
    fn only_the_members_of_an_ended_break_group_move() {
        let current = parse_example();
        let mut put = Configuration {
            teams: vec![current.teams[0].clone()],
            ..Default::default()
        };
        put.teams[0].breaks.pop();

        let mut removed = Removals::new();
        teams::expand_teams(&current, &mut put, &mut removed).unwrap();

        let groups = put
            .agents
            .iter()
            .map(|a| &a.schedule["lisbon.break-".len()..]);
        assert_eq!(groups.collect::<Vec<_>>(), ["1", "2", "3", "1", "2"]);
        assert_eq!(removed["schedule"], ["lisbon.break-4"]);
    }

    #[test]
    fn the_shown_configuration_gives_the_same_cluster() {
        let mut stored = parse_example();
        stored.agents[0].schedule.clear();
        let shown = encode_yaml(&ConfigYaml::from(stored.clone())).unwrap();

        let again = ConfigFile::parse("shown.yaml", &shown).unwrap();
        again.reject_dangling(None).unwrap();
        assert_eq!(again.configuration.schedules.len(), 3);
        assert_eq!(expand_teams(&again.configuration).unwrap(), stored);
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
