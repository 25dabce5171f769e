//! Reads YAML objects into API messages, as the settings in the protos describe them.

use meridian_proto::livechat::v1::Configuration;
use meridian_schema::{Setting, ValueFormat, find_message, list_settings};
use prost_reflect::{DynamicMessage, MessageDescriptor, Value};

use super::reader::{DuplicateTracker, FieldReader, YamlField, YamlObject};
use super::references::{ConfigObjectKind, References};
use super::tree::YamlNode;
use super::{rules, scalars};

/// Reads the whole file.
pub fn read_configuration(
    reader: &mut FieldReader,
    refs: &mut References,
    root: &YamlNode,
) -> Configuration {
    let message = ObjectReader { reader, refs }.read_message(
        &find_message("Configuration"),
        &YamlField::root(root),
        &mut DuplicateTracker::default(),
    );
    message.as_ref().map(rules::to_typed).unwrap_or_default()
}

struct ObjectReader<'a> {
    reader: &'a mut FieldReader,
    refs: &'a mut References,
}

impl ObjectReader<'_> {
    /// Reads an object. `seen` holds the keys of earlier objects in the same list.
    fn read_message(
        &mut self,
        kind: &MessageDescriptor,
        field: &YamlField<'_>,
        seen: &mut DuplicateTracker,
    ) -> Option<DynamicMessage> {
        let settings = || list_settings(kind).iter().filter(|s| !s.is_merged());
        let known: Vec<_> = settings().map(|s| s.name.as_str()).collect();
        let object = self.reader.read_object(field, &known)?;
        let problems_before = self.reader.problems.len();
        let mut message = DynamicMessage::new(kind.clone());
        for setting in settings() {
            self.read_setting(setting, &object, &mut message);
        }
        if self.reader.problems.len() == problems_before {
            rules::check_object(self.reader, self.refs, &object, &message);
        }
        for setting in settings().filter(|s| s.is_customised(&message)) {
            if let Some((other, problem, fix)) = setting.find_excluded()
                && other.is_customised(&message)
            {
                let field = object.field(&setting.name);
                self.reader
                    .report_problem(&field, format!("{problem}; {fix}"));
            }
        }
        let keys: Vec<_> = settings().filter(|s| s.key).collect();
        if keys
            .first()
            .is_some_and(|key| message.has_field(&key.field))
        {
            let parts = keys
                .iter()
                .map(|key| key_text(&message.get_field(&key.field)));
            let key = parts.collect::<Vec<_>>().join("/");
            let at = match keys[..] {
                [only] => &object.field(&only.name),
                _ => field,
            };
            self.reader.reject_duplicate(seen, at, &key);
        }
        Some(message)
    }

    fn read_setting(
        &mut self,
        setting: &Setting,
        object: &YamlObject<'_>,
        message: &mut DynamicMessage,
    ) {
        let field = object.field(&setting.name);
        let seen = &mut DuplicateTracker::default();
        if setting.is_agent_queues() {
            self.read_agent_queues(setting, &field, message);
        } else if setting.name == "color" && object.is_blank(&setting.name) {
            let problem = "is empty, because # starts a comment; put the colour in quotes";
            self.reader.report_problem(&field, problem);
        } else if setting.field.is_list() {
            let entries = self.list_entries(setting, &field);
            let values = entries
                .iter()
                .filter_map(|entry| self.read_value(setting, entry, seen));
            message.set_field(&setting.field, Value::List(values.collect()));
        } else if (field.node.is_some()
            || is_required(setting) && !rules::is_waived(setting, object))
            && let Some(value) = self.read_value(setting, &field, seen)
        {
            message.set_field(&setting.field, value);
        }
    }

    fn list_entries<'a>(&mut self, setting: &Setting, list: &YamlField<'a>) -> Vec<YamlField<'a>> {
        // A single overflow rule needs no list.
        if setting.name == "overflow" && list.is_object() {
            return list.entries();
        }
        let (min, max) = setting.entries.unwrap_or((0, u32::MAX));
        self.reader.read_list(list, min as usize, max as usize)
    }

    /// Reads a field's value, or one entry of a list.
    fn read_value(
        &mut self,
        setting: &Setting,
        field: &YamlField<'_>,
        seen: &mut DuplicateTracker,
    ) -> Option<Value> {
        if let Some(kind) = setting.nested_message() {
            return self.read_message(&kind, field, seen).map(Value::Message);
        }
        let value = scalars::read_scalar(self.reader, setting, field)?;
        let text = value.as_str().unwrap_or_default();
        if setting.unique {
            let key = match setting.format {
                ValueFormat::Plain => text,
                _ => &key_text(&value),
            };
            self.reader.reject_duplicate(seen, field, key);
        }
        let kind = match setting.format {
            ValueFormat::Region => ConfigObjectKind::Region,
            ValueFormat::Schedule => ConfigObjectKind::Schedule,
            ValueFormat::Queue => ConfigObjectKind::Queue,
            ValueFormat::Agent => ConfigObjectKind::Agent,
            _ => return Some(value),
        };
        match setting.name.as_str() {
            "id" => self.refs.define(kind, text),
            _ => self.refs.add_reference(kind, text, field),
        }
        Some(value)
    }

    /// Reads queues given by id or as `{queue: sales, rank: 2}` into `queues` and `served`.
    fn read_agent_queues(
        &mut self,
        setting: &Setting,
        list: &YamlField<'_>,
        agent: &mut DynamicMessage,
    ) {
        let (kind, seen) = (
            find_message("ServedQueue"),
            &mut DuplicateTracker::default(),
        );
        let (mut queues, mut served) = (Vec::new(), Vec::new());
        for entry in self.list_entries(setting, list) {
            if !entry.is_object() {
                queues.extend(self.read_value(setting, &entry, seen));
            } else if let Some(message) = self.read_message(&kind, &entry, seen) {
                queues.extend(message.get_field_by_name("queue").as_deref().cloned());
                if list_settings(&kind)
                    .iter()
                    .any(|s| !s.key && s.is_customised(&message))
                {
                    served.push(Value::Message(message));
                }
            }
        }
        agent.set_field(&setting.field, Value::List(queues));
        agent.set_field_by_name("served", Value::List(served));
    }
}

/// Returns true if a file must set the field. Timestamps and zones have no useful default.
pub fn is_required(setting: &Setting) -> bool {
    setting.required
        || matches!(
            setting.format,
            ValueFormat::Timestamp | ValueFormat::TimeZone
        )
}

/// Returns a key in lower case, because language tags are case-insensitive.
fn key_text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_ascii_lowercase()
}
