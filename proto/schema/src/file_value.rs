//! Converts messages to the names and units of the configuration file.

use std::fmt;

use prost_reflect::{DynamicMessage, Kind, ReflectMessage as _, Value};

use crate::setting::{Setting, ValueFormat, choice_name, list_settings, time_to_millis};

/// A value as the configuration file writes it. Displays on one line, without quotes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileValue {
    /// A boolean.
    Bool(bool),
    /// A number without a unit.
    Number(u32),
    /// Text, an enum value or a number with a unit.
    Text(String),
    /// A list.
    List(Vec<FileValue>),
    /// The fields of an object.
    Object(Vec<(&'static Setting, FileValue)>),
}

impl fmt::Display for FileValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bool(flag) => write!(f, "{flag}"),
            Self::Number(number) => write!(f, "{number}"),
            Self::Text(text) => f.write_str(text),
            Self::List(entries) => {
                let entries: Vec<_> = entries.iter().map(Self::to_string).collect();
                write!(f, "[{}]", entries.join(", "))
            }
            Self::Object(fields) => {
                let fields = fields
                    .iter()
                    .map(|(s, value)| format!("{}: {value}", s.name));
                write!(f, "{{{}}}", fields.collect::<Vec<_>>().join(", "))
            }
        }
    }
}

/// Converts messages to [`FileValue`]s.
pub struct FileFormatter {
    /// Formats UTC milliseconds. The caller supplies it, so build scripts need no time library.
    pub format_timestamp: fn(i64) -> String,
}

impl FileFormatter {
    /// Converts the fields of a message. Omits defaults, unless they are marked `always_shown`.
    pub fn format_fields(&self, message: &DynamicMessage) -> Vec<(&'static Setting, FileValue)> {
        let is_shown = |s: &&Setting| {
            let has_value = s.default == 0 || message.has_field(&s.field);
            let always = s.always_shown || s.format == ValueFormat::Timestamp;
            !s.is_merged() && (s.is_customised(message) || always && has_value)
        };
        let shown = list_settings(&message.descriptor()).iter().filter(is_shown);
        shown.map(|s| (s, self.format_field(message, s))).collect()
    }

    /// Converts one field of a message.
    pub fn format_field(&self, message: &DynamicMessage, setting: &Setting) -> FileValue {
        let mut value = message.get_field(&setting.field);
        if setting.is_agent_queues()
            && let Some(Value::List(served)) = message.get_field_by_name("served").as_deref()
            && let Value::List(queues) = value.to_mut()
        {
            for entry in served {
                let id = entry
                    .as_message()
                    .and_then(|m| m.get_field_by_name("queue"));
                if let Some(queue) = queues.iter_mut().find(|q| Some(&**q) == id.as_deref()) {
                    *queue = entry.clone();
                }
            }
        }
        self.format_value(setting, &value)
    }

    fn format_value(&self, setting: &Setting, value: &Value) -> FileValue {
        match (value, setting.field.kind()) {
            (Value::Bool(flag), _) => FileValue::Bool(*flag),
            (Value::U32(number), _) => match setting.format {
                ValueFormat::Percent => FileValue::Text(format!("{number}%")),
                _ => FileValue::Number(*number),
            },
            (Value::Message(time), _) if setting.format == ValueFormat::Timestamp => {
                FileValue::Text((self.format_timestamp)(time_to_millis(time)))
            }
            (Value::Message(time), _) if setting.format == ValueFormat::Duration => {
                let millis = u32::try_from(time_to_millis(time)).unwrap_or(u32::MAX);
                FileValue::Text(format_duration(millis))
            }
            (Value::EnumNumber(n), Kind::Enum(choices)) => {
                FileValue::Text(choice_name(&choices, *n))
            }
            (Value::Message(message), _) => FileValue::Object(self.format_fields(message)),
            (Value::List(list), _) => {
                FileValue::List(list.iter().map(|v| self.format_value(setting, v)).collect())
            }
            (text, _) => FileValue::Text(text.as_str().unwrap_or_default().to_owned()),
        }
    }
}

/// Formats a duration as in the configuration file: `2m40s`.
pub fn format_duration(ms: u32) -> String {
    meridian_time::format_millis(ms.into())
}
