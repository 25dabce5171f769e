//! Reads the workspace, regions, queues and agents into API messages.

mod agent;
mod queue;

use meridian_proto::livechat::v1::{
    ChatOrder, Configuration, LanguageFallback, LanguageLevel, Load, Region, SkillLevel, Workspace,
};
pub use queue::{REACHES, STRATEGIES};

use super::hours;
use super::reader::{DuplicateTracker, FieldReader, YamlField};
use super::references::{ConfigObjectKind, References};
use super::tree::YamlNode;

/// Longest duration of most fields: a day.
const DAY_MS: u32 = 86_400_000;
/// Levels of a language, the lowest first.
pub const LEVELS: [(&str, LanguageLevel); 4] = [
    ("translated", LanguageLevel::Translated),
    ("working", LanguageLevel::Working),
    ("fluent", LanguageLevel::Fluent),
    ("native", LanguageLevel::Native),
];

/// Reads the whole file.
pub fn read_configuration(
    reader: &mut FieldReader,
    refs: &mut References,
    root: &YamlNode,
) -> Configuration {
    let whole = YamlField {
        path: String::new(),
        node: Some(root),
        at: root.at,
    };
    let known = ["workspace", "regions", "schedules", "queues", "agents"];
    let Some(file) = reader.read_object(&whole, &known) else {
        return Configuration::default();
    };
    Configuration {
        workspace: read_workspace(reader, &file.field("workspace")),
        regions: read_objects(
            reader,
            refs,
            ConfigObjectKind::Region,
            &file.field("regions"),
            read_region,
        ),
        schedules: read_objects(
            reader,
            refs,
            ConfigObjectKind::Schedule,
            &file.field("schedules"),
            hours::read_schedule,
        ),
        queues: read_objects(
            reader,
            refs,
            ConfigObjectKind::Queue,
            &file.field("queues"),
            queue::read_queue,
        ),
        agents: read_objects(
            reader,
            refs,
            ConfigObjectKind::Agent,
            &file.field("agents"),
            agent::read_agent,
        ),
    }
}

fn read_objects<T>(
    reader: &mut FieldReader,
    refs: &mut References,
    kind: ConfigObjectKind,
    list: &YamlField<'_>,
    read: fn(&mut FieldReader, &mut References, &YamlField<'_>) -> Option<(String, T)>,
) -> Vec<T> {
    let mut seen = DuplicateTracker::default();
    let mut objects = Vec::new();
    for field in reader.read_list(list, 0, usize::MAX) {
        let Some((id, object)) = read(reader, refs, &field) else {
            continue;
        };
        let id_field = YamlField {
            path: format!("{}.id", field.path),
            ..field
        };
        let id_at = id_field
            .node
            .and_then(|n| super::tree::locate(n, "id"))
            .map(|n| n.at);
        let id_field = YamlField {
            at: id_at.unwrap_or(id_field.at),
            ..id_field
        };
        if !id.is_empty() {
            reader.reject_duplicate(&mut seen, &id_field, &id);
            refs.define(kind, &id);
        }
        objects.push(object);
    }
    objects
}

fn read_workspace(reader: &mut FieldReader, field: &YamlField<'_>) -> Option<Workspace> {
    let known = [
        "name",
        "fallbacks",
        "order",
        "loads",
        "break_after",
        "break",
    ];
    let object = reader.read_object(field, &known)?;
    let name = reader.read_name(&object.field("name"), 128);
    let mut seen = DuplicateTracker::default();
    let mut fallbacks = Vec::new();
    for field in reader.read_list(&object.field("fallbacks"), 0, 256) {
        let Some(object) = reader.read_object(&field, &["language", "accept"]) else {
            continue;
        };
        let language = read_unique_language(reader, &mut seen, &object.field("language"));
        let accept = read_languages(reader, &object.field("accept"), 1, 8);
        fallbacks.push(LanguageFallback { language, accept });
    }
    Some(Workspace {
        name,
        fallbacks,
        order: read_choice(
            reader,
            &object.field("order"),
            &ORDERS,
            ChatOrder::Unspecified,
        ) as i32,
        loads: read_loads(reader, &object.field("loads")),
        break_after_ms: reader.read_millis(&object.field("break_after"), 0, DAY_MS),
        break_ms: reader.read_millis(&object.field("break"), 0, DAY_MS),
    })
}

/// Orderings of waiting chats.
pub const ORDERS: [(&str, ChatOrder); 2] = [
    ("arrival", ChatOrder::Arrival),
    ("deadline", ChatOrder::Deadline),
];

/// Reads one of `choices`. Returns `default` if the field is omitted.
fn read_choice<T: Copy>(
    reader: &mut FieldReader,
    field: &YamlField<'_>,
    choices: &[(&str, T)],
    default: T,
) -> T {
    if field.node.is_none() {
        return default;
    }
    let names: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
    let rule = match names.split_last() {
        Some((last, rest)) => format!("{} or {last}", rest.join(", ")),
        None => String::new(),
    };
    let Some(text) = reader.read_text(field, &rule) else {
        return default;
    };
    match choices.iter().find(|(word, _)| *word == text) {
        Some((_, value)) => *value,
        None => {
            reader.report_problem(field, format!("'{text}' is not a valid value; give {rule}"));
            default
        }
    }
}

fn read_loads(reader: &mut FieldReader, list: &YamlField<'_>) -> Vec<Load> {
    let mut seen = DuplicateTracker::default();
    let mut loads = Vec::new();
    for field in reader.read_list(list, 0, 256) {
        let known = ["channel", "kind", "weight", "interrupting"];
        let Some(object) = reader.read_object(&field, &known) else {
            continue;
        };
        let channel = reader.read_id(&object.field("channel")).unwrap_or_default();
        let kind = reader
            .read_optional_id(&object.field("kind"))
            .unwrap_or_default();
        reader.reject_duplicate(&mut seen, &field, &format!("{channel}/{kind}"));
        loads.push(Load {
            channel,
            kind,
            weight: reader.read_u32(&object.field("weight"), 1, 100, None),
            interrupting: reader.read_bool(&object.field("interrupting")),
        });
    }
    loads
}

fn read_unique_language(
    reader: &mut FieldReader,
    seen: &mut DuplicateTracker,
    field: &YamlField<'_>,
) -> String {
    let tag = reader.read_language(field).unwrap_or_default();
    if !tag.is_empty() {
        // Tags are case-insensitive.
        reader.reject_duplicate(seen, field, &tag.to_ascii_lowercase());
    }
    tag
}

fn read_languages(
    reader: &mut FieldReader,
    field: &YamlField<'_>,
    min: usize,
    max: usize,
) -> Vec<String> {
    let mut seen = DuplicateTracker::default();
    let list = reader.read_list(field, min, max);
    list.iter()
        .map(|f| read_unique_language(reader, &mut seen, f))
        .collect()
}

/// Reads a list of unique ids of one kind.
fn read_references(
    reader: &mut FieldReader,
    refs: &mut References,
    kind: ConfigObjectKind,
    field: &YamlField<'_>,
    (min, max): (usize, usize),
) -> Vec<String> {
    let mut seen = DuplicateTracker::default();
    let mut found = Vec::new();
    for element in reader.read_list(field, min, max) {
        let Some(id) = reader.read_id(&element) else {
            continue;
        };
        reader.reject_duplicate(&mut seen, &element, &id);
        refs.add_reference(kind, &id, &element);
        found.push(id);
    }
    found
}

fn read_optional_reference(
    reader: &mut FieldReader,
    refs: &mut References,
    kind: ConfigObjectKind,
    field: &YamlField<'_>,
) -> String {
    let Some(id) = reader.read_optional_id(field) else {
        return String::new();
    };
    refs.add_reference(kind, &id, field);
    id
}

fn read_reference(
    reader: &mut FieldReader,
    refs: &mut References,
    kind: ConfigObjectKind,
    field: &YamlField<'_>,
) -> String {
    let Some(id) = reader.read_id(field) else {
        return String::new();
    };
    refs.add_reference(kind, &id, field);
    id
}

fn read_region(
    reader: &mut FieldReader,
    refs: &mut References,
    field: &YamlField<'_>,
) -> Option<(String, Region)> {
    let object = reader.read_object(field, &["id", "zone", "schedule", "neighbours"])?;
    let id = reader.read_id(&object.field("id")).unwrap_or_default();
    let zone = hours::read_zone(reader, &object.field("zone"));
    let schedule = read_reference(
        reader,
        refs,
        ConfigObjectKind::Schedule,
        &object.field("schedule"),
    );
    let near = object.field("neighbours");
    let neighbours = read_references(reader, refs, ConfigObjectKind::Region, &near, (0, 63));
    let region = Region {
        id: id.clone(),
        zone,
        schedule,
        neighbours,
    };
    Some((id, region))
}

fn read_language_level(reader: &mut FieldReader, field: &YamlField<'_>) -> i32 {
    let words = LEVELS.map(|(word, _)| word);
    let rule = format!("{} or {}", words[..3].join(", "), words[3]);
    let Some(text) = reader.read_text(field, &rule) else {
        return 0;
    };
    match LEVELS.iter().find(|(word, _)| *word == text) {
        Some((_, level)) => *level as i32,
        None => {
            reader.report_problem(field, format!("'{text}' is not a level; give {rule}"));
            0
        }
    }
}

fn read_skills(reader: &mut FieldReader, list: &YamlField<'_>) -> Vec<SkillLevel> {
    let mut seen = DuplicateTracker::default();
    let mut found = Vec::new();
    for field in reader.read_list(list, 0, 64) {
        let Some(object) = reader.read_object(&field, &["skill", "level"]) else {
            continue;
        };
        let name = object.field("skill");
        let skill = reader.read_name(&name, 64);
        if !skill.is_empty() {
            reader.reject_duplicate(&mut seen, &name, &skill);
        }
        let level = reader.read_u32(&object.field("level"), 1, 10, None);
        found.push(SkillLevel { skill, level });
    }
    found
}
