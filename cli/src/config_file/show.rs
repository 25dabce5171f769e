//! Serialises the configuration in the format of the configuration file. Omits default values.

use meridian_proto::livechat::v1::Configuration;
use meridian_schema::{FileFormatter, FileValue, ValueFormat, reflect_message};
use serde::ser::{Serialize, SerializeStruct as _, Serializer};
use serde_saphyr::FlowSeq;

use crate::time::rfc3339;

/// The whole file.
#[derive(Debug)]
pub struct ConfigYaml(FileValue);

impl From<Configuration> for ConfigYaml {
    fn from(configuration: Configuration) -> Self {
        let formatter = FileFormatter {
            format_timestamp: |millis| rfc3339(millis).unwrap_or_default(),
        };
        let message = reflect_message("Configuration", &configuration);
        Self(FileValue::Object(formatter.format_fields(&message)))
    }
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
            FileValue::Text(text) => text.serialize(serializer),
            FileValue::List(entries) => serializer.collect_seq(entries.iter().map(ValueYaml)),
            FileValue::Object(fields) => {
                let mut object = serializer.serialize_struct("Object", fields.len())?;
                for (setting, value) in fields {
                    // Lists of ids, tags and dates fit on one line.
                    if setting.field.is_list() && setting.format != ValueFormat::Plain {
                        object.serialize_field(&setting.name, &FlowSeq(ValueYaml(value)))?;
                    } else {
                        object.serialize_field(&setting.name, &ValueYaml(value))?;
                    }
                }
                object.end()
            }
        }
    }
}
