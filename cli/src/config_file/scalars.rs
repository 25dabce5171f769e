//! Reads a single value by the type, format and bounds of its setting.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZoneDatabase;
use meridian_schema::{Setting, ValueFormat, describe_choices, list_choices};
use prost_reflect::{DynamicMessage, EnumDescriptor, Kind, Value};

use super::calendar::DAYS;
use super::hours::{DAY, parse_minutes};
use super::reader::{FieldReader, YamlField};
use super::tree::YamlValue;

/// Reads a value that is neither a list nor an object. Reports a missing one.
///
/// Returns `None` if the value is invalid or leaves the field unset.
pub fn read_scalar(
    reader: &mut FieldReader,
    setting: &Setting,
    field: &YamlField<'_>,
) -> Option<Value> {
    let (min, max) = setting.range.unwrap_or((0, u32::MAX));
    Some(match (setting.field.kind(), setting.format) {
        (Kind::Bool, _) => Value::Bool(reader.read_bool(field)),
        (Kind::Enum(choices), _) => Value::EnumNumber(read_choice(reader, &choices, field)?),
        (_, ValueFormat::Duration) => {
            let millis = reader.read_millis(field, min, max);
            to_time_value(setting, millis.into())?
        }
        (_, ValueFormat::Percent) => Value::U32(read_percent(reader, field, min, max)?),
        (Kind::Uint32, _) => Value::U32(reader.read_u32(field, min, max)),
        (_, ValueFormat::Timestamp) => to_time_value(setting, read_timestamp(reader, field)?)?,
        (_, ValueFormat::Plain) => Value::String(reader.read_bounded_text(field, min, max)?),
        (_, ValueFormat::Language) => Value::String(reader.read_language(field)?),
        (_, format) if format.is_id() => Value::String(reader.read_id(field)?),
        (_, format) => Value::String(read_calendar_text(reader, format, field)?),
    })
}

/// Converts milliseconds to a `Duration` or a `Timestamp`. Returns `None` if they count as unset.
fn to_time_value(setting: &Setting, millis: i64) -> Option<Value> {
    if millis == 0 && !setting.keeps_zero() {
        return None;
    }

    let mut time = DynamicMessage::new(setting.field.kind().as_message()?.clone());
    time.set_field_by_name("seconds", Value::I64(millis / 1_000));
    time.set_field_by_name("nanos", Value::I32((millis % 1_000) as i32 * 1_000_000));
    Some(Value::Message(time))
}

fn read_choice(
    reader: &mut FieldReader,
    choices: &EnumDescriptor,
    field: &YamlField<'_>,
) -> Option<i32> {
    let rule = describe_choices(choices);
    let text = reader.read_text(field, &rule)?;
    let found = list_choices(choices).into_iter().find(|c| c.0 == text);
    if found.is_none() {
        let noun = match choices.name() {
            "LanguageLevel" => "level",
            _ => "valid value",
        };
        reader.report_problem(field, format!("'{text}' is not a {noun}; give {rule}"));
    }
    Some(found?.1)
}

/// Reads `80%` or a plain number.
fn read_percent(
    reader: &mut FieldReader,
    field: &YamlField<'_>,
    min: u32,
    max: u32,
) -> Option<u32> {
    let Some(YamlValue::Text(text)) = field.node.map(|n| &n.value) else {
        return Some(reader.read_u32(field, min, max));
    };
    let number = text
        .strip_suffix('%')
        .and_then(|n| n.trim_end().parse().ok());
    let number = number.filter(|n| (min..=max).contains(n));
    if number.is_none() {
        let problem = format!("'{text}' is not a percentage; give {min}% to {max}%");
        reader.report_problem(field, problem);
    }
    number
}

/// Reads a zone, a date, a local time or a day of the week.
fn read_calendar_text(
    reader: &mut FieldReader,
    format: ValueFormat,
    field: &YamlField<'_>,
) -> Option<String> {
    let (noun, example) = match format {
        ValueFormat::TimeZone => ("an IANA time zone", "Europe/Lisbon"),
        ValueFormat::Date => ("a date", "2026-12-25"),
        ValueFormat::DateTime => ("a local time", "2026-12-24T14:00"),
        ValueFormat::Weekday => ("a day", "mon"),
        _ => ("a local time", "09:00"),
    };
    let text = reader.read_text(field, &format!("{noun} such as {example}"))?;
    let days = DAYS.map(|(name, _)| name);
    let fix = match format {
        // Use the bundled zone data, as the node does. The host may know other zones.
        ValueFormat::TimeZone
            if !text.is_empty() && TimeZoneDatabase::bundled().get(&text).is_err() =>
        {
            format!("use a name such as {example}")
        }
        ValueFormat::Date if text.len() != 10 || Date::strptime("%Y-%m-%d", &text).is_err() => {
            format!("write it like {example}")
        }
        ValueFormat::DateTime
            if text.len() != 16 || DateTime::strptime("%Y-%m-%dT%H:%M", &text).is_err() =>
        {
            format!("write it like {example}")
        }
        ValueFormat::Weekday if !days.contains(&text.as_str()) => {
            format!("give {}", days.join(", "))
        }
        ValueFormat::StartTime if parse_minutes(&text).is_none_or(|m| m == DAY) => {
            "give 00:00 to 23:59".to_owned()
        }
        ValueFormat::EndTime if parse_minutes(&text).is_none() => "give 00:00 to 24:00".to_owned(),
        _ => return Some(text),
    };
    reader.report_problem(field, format!("'{text}' is not {noun}; {fix}"));
    None
}

/// Reads a timestamp as milliseconds since the Unix epoch.
fn read_timestamp(reader: &mut FieldReader, field: &YamlField<'_>) -> Option<i64> {
    let text = reader.read_text(field, "an instant such as 2026-12-25T09:00:00Z")?;
    let problem = match text.parse::<Timestamp>() {
        Ok(time) if time >= Timestamp::UNIX_EPOCH => return Some(time.as_millisecond()),
        Ok(_) => "is out of bounds; give a time in the years 1970 to 9999",
        Err(_) => "is not an instant; write it like 2026-12-25T09:00:00Z",
    };

    reader.report_problem(field, format!("'{text}' {problem}"));
    None
}
