//! Parses the options of each field into a [`Setting`].

use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

use prost_reflect::prost::Message;
use prost_reflect::{
    DescriptorPool, DynamicMessage, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, Value,
};

/// The encoded descriptor set of the public API and its imports.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/livechat.fds"));

static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(FILE_DESCRIPTOR_SET).expect("the build checked the descriptors")
});

/// The settings of each message. They are parsed on first use, because a program needs few of them.
static SETTINGS: LazyLock<BTreeMap<String, OnceLock<Vec<Setting>>>> = LazyLock::new(|| {
    let names = POOL.all_messages().map(|one| one.full_name().to_owned());
    names.map(|name| (name, OnceLock::new())).collect()
});

/// The syntax of a value. `ValueFormat` in options.proto describes the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum ValueFormat {
    Plain,
    Id,
    Region,
    Schedule,
    Queue,
    Agent,
    Skill,
    Language,
    TimeZone,
    Date,
    DateTime,
    StartTime,
    EndTime,
    Weekday,
    Percent,
    /// A `google.protobuf.Duration`.
    Duration,
    /// A `google.protobuf.Timestamp`.
    Timestamp,
}

impl ValueFormat {
    fn from_number(number: usize) -> Self {
        use ValueFormat::*;
        [
            Plain, Id, Region, Schedule, Queue, Agent, Skill, Language, TimeZone, Date, DateTime,
            StartTime, EndTime, Weekday, Percent,
        ][number]
    }

    /// Returns true for all kinds of ids.
    pub fn is_id(self) -> bool {
        use ValueFormat::*;
        matches!(self, Id | Region | Schedule | Queue | Agent | Skill)
    }

    /// Returns a regular expression that every valid text matches.
    pub fn pattern(self) -> Option<&'static str> {
        Some(match self {
            Self::Date => "^[0-9]{4}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])$",
            Self::DateTime => {
                "^[0-9]{4}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])T([01][0-9]|2[0-3]):[0-5][0-9]$"
            }
            Self::StartTime => r"^([01]\d|2[0-3]):[0-5]\d$",
            Self::EndTime => r"^(([01]\d|2[0-3]):[0-5]\d|24:00)$",
            Self::Weekday => "^(mon|tue|wed|thu|fri|sat|sun)$",
            Self::Language => "^[A-Za-z]{2}[A-Za-z0-9_-]{0,33}$",
            _ if self.is_id() => "^[a-z0-9][a-z0-9._-]{0,63}$",
            _ => return None,
        })
    }
}

/// A field of the public API with its options.
#[derive(Debug, PartialEq, Eq)]
pub struct Setting {
    /// The field in the proto.
    pub field: FieldDescriptor,
    /// The name in the configuration file and in errors.
    pub name: String,
    /// The syntax of the value, or of each entry.
    pub format: ValueFormat,
    /// True if the field must be set.
    pub required: bool,
    /// The default number or enum value.
    pub default: u32,
    /// Inclusive bounds of a number, a duration in milliseconds, or a text's length in bytes.
    pub range: Option<(u32, u32)>,
    /// Inclusive bounds of the length of a list or a map.
    pub entries: Option<(u32, u32)>,
    /// True if a list of scalars rejects duplicates.
    pub unique: bool,
    /// True if the field identifies its object in a list.
    pub key: bool,
    pub(crate) always_shown: bool,
    excludes: Option<String>,
}

/// Returns the option `extension`, or the field at `path` within it, if it is set.
fn find_option(options: &DynamicMessage, extension: &str, path: &str) -> Option<Value> {
    let mut extensions = options.extensions();
    let (_, mut value) = extensions.find(|(option, _)| option.name() == extension)?;
    for name in path.split_terminator('.') {
        (_, value) = value
            .as_message()?
            .fields()
            .find(|(f, _)| f.name() == name)?;
    }
    Some(value.clone())
}

/// Converts a `google.protobuf.Duration` or `Timestamp` to milliseconds. Saturates on overflow.
pub(crate) fn time_to_millis(time: &DynamicMessage) -> i64 {
    let seconds = time.get_field_by_name("seconds").and_then(|v| v.as_i64());
    let nanos = time.get_field_by_name("nanos").and_then(|v| v.as_i32());

    let whole = seconds.unwrap_or(0).saturating_mul(1_000);
    whole.saturating_add(i64::from(nanos.unwrap_or(0) / 1_000_000))
}

impl Setting {
    fn new(field: FieldDescriptor) -> Self {
        let options = field.options();
        let option = |name: &str| find_option(&options, name, "");
        let rule = |path: &str| find_option(&options, "field", path);
        let is_true = |value: Option<Value>| value == Some(Value::Bool(true));
        let number = |value: Option<Value>| match value? {
            Value::U64(number) => u32::try_from(number).ok(),
            Value::EnumNumber(number) => u32::try_from(number).ok(),
            Value::Message(duration) => u32::try_from(time_to_millis(&duration)).ok(),
            other => other.as_u32(),
        };
        let bounds = |rules: &str, names: [&str; 2]| {
            let [min, max] = names.map(|name| number(rule(&format!("{rules}.{name}"))));
            min.or(max)
                .map(|_| (min.unwrap_or(0), max.unwrap_or(u32::MAX)))
        };
        let item = if field.is_list() {
            "repeated.items."
        } else {
            ""
        };
        let entries = bounds("repeated", ["min_items", "max_items"])
            .or_else(|| bounds("map", ["min_pairs", "max_pairs"]));
        let required = is_true(rule("required")) || entries.is_some_and(|(min, _)| min > 0);
        Self {
            name: field.name().to_owned(),
            format: match field.kind() {
                Kind::Message(m) if m.full_name() == "google.protobuf.Duration" => {
                    ValueFormat::Duration
                }
                Kind::Message(m) if m.full_name() == "google.protobuf.Timestamp" => {
                    ValueFormat::Timestamp
                }
                _ => ValueFormat::from_number(number(option("format")).unwrap_or(0) as usize),
            },
            required,
            default: match field.kind() {
                Kind::Enum(choices) if !required => default_choice(&choices).unsigned_abs(),
                _ => number(option("default_value")).unwrap_or(0),
            },
            range: bounds(&format!("{item}uint32"), ["gte", "lte"])
                .or_else(|| bounds("duration", ["gte", "lte"]))
                .or_else(|| bounds(&format!("{item}string"), ["min_bytes", "max_bytes"])),
            entries,
            unique: is_true(rule("repeated.unique")),
            key: is_true(option("key")),
            always_shown: is_true(option("always_shown")),
            excludes: option("excludes").and_then(|name| name.as_str().map(str::to_owned)),
            field,
        }
    }

    /// Returns true for a duration or a timestamp.
    pub fn is_time(&self) -> bool {
        matches!(self.format, ValueFormat::Duration | ValueFormat::Timestamp)
    }

    /// Returns the settings of the nested message; none for a scalar or a time.
    pub fn children(&self) -> &'static [Setting] {
        self.nested_message().as_ref().map_or(&[], list_settings)
    }

    /// Returns true if zero is a value of its own. Otherwise zero counts as unset.
    pub fn keeps_zero(&self) -> bool {
        if self.is_time() {
            return self.field.field_descriptor_proto().proto3_optional();
        }

        self.field.supports_presence()
    }

    /// Returns the nested message; `None` for a scalar or a time.
    pub fn nested_message(&self) -> Option<MessageDescriptor> {
        match self.field.kind() {
            Kind::Message(message) if !self.is_time() => Some(message),
            _ => None,
        }
    }

    /// Returns true for an agent's or team's `served`, which the file and core merge into `queues`.
    pub fn is_merged(&self) -> bool {
        matches!(
            self.field.full_name(),
            "livechat.v1.Agent.served" | "livechat.v1.Team.served"
        )
    }

    /// Returns true for an agent's or team's `queues`, whose entries take the settings of `served`.
    pub fn is_agent_queues(&self) -> bool {
        matches!(
            self.field.full_name(),
            "livechat.v1.Agent.queues" | "livechat.v1.Team.queues"
        )
    }

    /// Returns true if `message` sets this field to something other than its default.
    pub fn is_customised(&self, message: &DynamicMessage) -> bool {
        message.has_field(&self.field)
            && match *message.get_field(&self.field) {
                Value::U32(number) => self.default == 0 || number != self.default,
                Value::Message(ref time) if self.is_time() => match time_to_millis(time) {
                    0 => self.keeps_zero(),
                    millis => millis != i64::from(self.default),
                },
                Value::EnumNumber(number) => number.unsigned_abs() != self.default,
                _ => true,
            }
    }

    /// Returns the setting that this one excludes, with the problem and the fix to report.
    pub fn find_excluded(&self) -> Option<(&'static Setting, String, &'static str)> {
        let name = self.excludes.as_deref()?;
        let mut siblings = list_settings(self.field.parent_message()).iter();
        let other = siblings.find(|other| other.field.name() == name);
        let other = other.expect("`excludes` names a field of the same message");
        let problem = format!("cannot be combined with {}", other.name);
        Some(match other.default {
            0 => (other, problem, "give one of the two"),
            default => (other, format!("{problem} above {default}"), "leave one out"),
        })
    }

    /// Describes the bounds and the default as sentences, each preceded by a space.
    pub fn describe_rules(&self, format_millis: fn(u32) -> String) -> String {
        let number = |number: u32| match self.format {
            ValueFormat::Duration => format_millis(number),
            _ => number.to_string(),
        };
        let bounds = |bounds, unit: &str| match bounds {
            None => String::new(),
            Some((0, max)) => format!(" At most {}{unit}.", number(max)),
            Some((min, max)) => format!(" {} to {}{unit}.", number(min), number(max)),
        };
        let unit = match self.field.kind() {
            Kind::String if self.field.is_list() => " bytes each",
            Kind::String => " bytes",
            _ => "",
        };
        let mut text = bounds(self.entries, " entries") + &bounds(self.range, unit);
        if self.unique || self.field.is_list() && self.children().iter().any(|child| child.key) {
            text += " No duplicates.";
        }
        if let Some((_, problem, _)) = self.find_excluded() {
            text += &format!(" It {problem}.");
        }
        if self.default != 0 {
            let default = match self.field.kind() {
                Kind::Enum(choices) => choice_name(&choices, self.default.cast_signed()),
                _ => number(self.default),
            };
            text += &format!(" Default: {default}.");
        }
        text
    }
}

/// Returns the descriptors of the public API and its imports.
pub fn descriptor_pool() -> &'static DescriptorPool {
    &POOL
}

/// Returns a message of `livechat.v1` by its short name.
///
/// # Panics
/// Panics if there is no such message.
pub fn find_message(name: &str) -> MessageDescriptor {
    let message = POOL.get_message_by_name(&format!("livechat.v1.{name}"));
    message.expect("a message of the public API")
}

/// Converts a generated message to a dynamic one.
///
/// # Panics
/// Panics if `name` is not the type of `message`.
pub fn reflect_message(name: &str, message: &impl Message) -> DynamicMessage {
    let decoded = DynamicMessage::decode(find_message(name), &*message.encode_to_vec());
    decoded.expect("a message matches its descriptor")
}

/// Returns the settings of a message, ordered by field number.
pub fn list_settings(message: &MessageDescriptor) -> &'static [Setting] {
    let Some(settings) = SETTINGS.get(message.full_name()) else {
        return &[];
    };

    settings.get_or_init(|| {
        // The caller's descriptor may belong to another pool.
        let own = POOL.get_message_by_name(message.full_name());
        let fields = own.iter().flat_map(MessageDescriptor::fields);
        fields.map(Setting::new).collect()
    })
}

/// Returns the name of an enum value in the configuration file, such as `round_robin`.
pub(crate) fn choice_name(choices: &EnumDescriptor, number: i32) -> String {
    let unspecified = choices.default_value();
    let prefix = unspecified.name().trim_end_matches("UNSPECIFIED").len();
    let value = choices.get_value(number).unwrap_or(unspecified);
    value.name()[prefix..].to_lowercase()
}

/// Returns the number of the value marked `is_default`, or 0.
pub(crate) fn default_choice(choices: &EnumDescriptor) -> i32 {
    let mut values = choices.values();
    let marked = values.find(|value| find_option(&value.options(), "is_default", "").is_some());
    marked.map_or(0, |value| value.number())
}

/// Returns the names and numbers of an enum's values, except the unspecified one.
pub fn list_choices(choices: &EnumDescriptor) -> Vec<(String, i32)> {
    let numbers = choices.values().map(|v| v.number()).filter(|n| *n != 0);
    numbers.map(|n| (choice_name(choices, n), n)).collect()
}

/// Lists an enum's values for an error message: `exact, near, far or script`.
pub fn describe_choices(choices: &EnumDescriptor) -> String {
    let mut names: Vec<_> = list_choices(choices).into_iter().map(|c| c.0).collect();
    let last = names.pop().unwrap_or_default();
    format!("{} or {last}", names.join(", "))
}

/// Returns the leading comment of the proto element at `path`. See `SourceCodeInfo` in
/// descriptor.proto.
pub fn proto_comment(file: &FileDescriptor, path: &[i32]) -> String {
    let info = file.file_descriptor_proto().source_code_info.as_ref();
    let places = info
        .map(|info| info.location.as_slice())
        .unwrap_or_default();
    let place = places.iter().find(|place| place.path == path);
    let lines = place.map(|place| place.leading_comments().lines());
    let bare = |line: &str| line.strip_prefix(' ').unwrap_or(line).to_owned();
    let lines: Vec<_> = lines.into_iter().flatten().map(bare).collect();
    lines.join("\n").trim_end().to_owned()
}
