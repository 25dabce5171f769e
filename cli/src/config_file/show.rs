//! Serialises the configuration in the format of the configuration file. Omits default values.

use meridian_proto::livechat::v1::{Agent, Configuration, Team};
use meridian_roster::teams::list_break_schedules;
use meridian_schema::{
    FileFormatter, FileValue, ValueFormat, find_message, list_settings, reflect_message,
};
use serde::ser::{Serialize, SerializeStruct as _, Serializer};
use serde_saphyr::{DoubleQuoted, FlowSeq};

use super::teams::OWN_FIELDS;
use crate::time::rfc3339;

/// The whole file.
#[derive(Debug)]
pub struct ConfigYaml(FileValue);

const FORMATTER: FileFormatter = FileFormatter {
    format_timestamp: |millis| rfc3339(millis).unwrap_or_default(),
};

impl From<Configuration> for ConfigYaml {
    /// Omits the schedules of break groups, and the fields that members share with their team.
    fn from(mut configuration: Configuration) -> Self {
        let copies: Vec<_> = configuration
            .teams
            .iter()
            .flat_map(list_break_schedules)
            .collect();
        configuration
            .schedules
            .retain(|schedule| !copies.contains(&schedule.id));

        let mut sections =
            FORMATTER.format_fields(&reflect_message("Configuration", &configuration));
        if let Some((_, FileValue::List(shown))) =
            sections.iter_mut().find(|(s, _)| s.name == "agents")
        {
            for (shown, agent) in shown.iter_mut().zip(&configuration.agents) {
                if let Some(team) = configuration
                    .teams
                    .iter()
                    .find(|team| team.id == agent.team)
                {
                    *shown = format_member(agent, team);
                }
            }
        }
        Self(FileValue::Object(sections))
    }
}

/// Converts the fields in which an agent differs from their team, even if they have the default.
fn format_member(agent: &Agent, team: &Team) -> FileValue {
    let agent = reflect_message("Agent", agent);
    let mut own = FORMATTER.format_fields(&agent);
    let settings = list_settings(&find_message("Agent"));

    for (shared, value) in FORMATTER.format_fields(&reflect_message("Team", team)) {
        let setting = settings.iter().find(|s| s.name == shared.name);
        let Some(setting) = setting.filter(|s| !OWN_FIELDS.contains(&s.name.as_str())) else {
            continue;
        };
        match own.iter().position(|(s, _)| s.name == setting.name) {
            Some(i) if own[i].1.to_string() == value.to_string() => drop(own.remove(i)),
            Some(_) => {}
            None if setting.default > 0 => own.push((setting, FileValue::Number(setting.default))),
            None => own.push((setting, FORMATTER.format_field(&agent, setting))),
        }
    }
    FileValue::Object(own)
}

impl Serialize for ConfigYaml {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        ValueYaml(&self.0).serialize(serializer)
    }
}

struct ValueYaml<'a>(&'a FileValue);

impl Serialize for ValueYaml<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            FileValue::Bool(flag) => flag.serialize(serializer),
            FileValue::Number(number) => number.serialize(serializer),
            FileValue::Text(text) if text.is_empty() => serializer.serialize_none(),
            FileValue::Text(text) => text.serialize(serializer),
            FileValue::List(entries) => serializer.collect_seq(entries.iter().map(ValueYaml)),
            FileValue::Object(fields) => {
                let mut object = serializer.serialize_struct("Object", fields.len())?;
                for (setting, value) in fields {
                    // Lists of ids, tags and dates fit on one line.
                    if setting.field.is_list() && setting.format != ValueFormat::Plain {
                        object.serialize_field(&setting.name, &FlowSeq(ValueYaml(value)))?;
                    } else if let ValueFormat::StartTime | ValueFormat::EndTime = setting.format {
                        // By itself, the library quotes 17:00 but not 09:00.
                        object.serialize_field(&setting.name, &DoubleQuoted(value.to_string()))?;
                    } else {
                        object.serialize_field(&setting.name, &ValueYaml(value))?;
                    }
                }
                object.end()
            }
        }
    }
}
