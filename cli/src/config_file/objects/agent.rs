//! Reads agents into API messages.

use meridian_proto::livechat::v1::{Agent, RampUp, ServedQueue, SpokenLanguage};

use super::{
    read_language_level, read_optional_reference, read_reference, read_skills, read_unique_language,
};
use crate::config_file::hours;
use crate::config_file::reader::{DuplicateTracker, FieldReader, YamlField};
use crate::config_file::references::{ConfigObjectKind, References};
use crate::config_file::tree::YamlValue;

/// Reads an agent.
pub(super) fn read_agent(
    reader: &mut FieldReader,
    refs: &mut References,
    field: &YamlField<'_>,
) -> Option<(String, Agent)> {
    let known = [
        "id",
        "name",
        "region",
        "schedule",
        "languages",
        "skills",
        "queues",
        "capacity",
        "extra",
        "ramp_up",
        "team",
        "share",
        "bot",
    ];
    let object = reader.read_object(field, &known)?;
    let id = reader.read_id(&object.field("id")).unwrap_or_default();
    let team = reader.read_optional_id(&object.field("team"));
    let (queues, served) = read_served_queues(reader, refs, &object.field("queues"));
    let agent = Agent {
        id: id.clone(),
        name: reader.read_name(&object.field("name"), 128),
        region: read_reference(
            reader,
            refs,
            ConfigObjectKind::Region,
            &object.field("region"),
        ),
        schedule: read_optional_reference(
            reader,
            refs,
            ConfigObjectKind::Schedule,
            &object.field("schedule"),
        ),
        languages: read_spoken_languages(reader, &object.field("languages")),
        skills: read_skills(reader, &object.field("skills")),
        queues,
        served,
        capacity: reader.read_u32(&object.field("capacity"), 1, 1_000, None),
        extra: reader.read_u32(&object.field("extra"), 0, 1_000, Some(0)),
        ramp_up: read_ramp_up(reader, &object.field("ramp_up")),
        team: team.unwrap_or_default(),
        share: reader.read_u32(&object.field("share"), 1, 1_000, Some(0)),
        bot: reader.read_bool(&object.field("bot")),
    };
    Some((id, agent))
}

fn read_spoken_languages(reader: &mut FieldReader, list: &YamlField<'_>) -> Vec<SpokenLanguage> {
    let mut seen = DuplicateTracker::default();
    let mut found = Vec::new();
    for field in reader.read_list(list, 1, 32) {
        let Some(object) = reader.read_object(&field, &["language", "level"]) else {
            continue;
        };
        let language = read_unique_language(reader, &mut seen, &object.field("language"));
        let level = read_language_level(reader, &object.field("level"));
        found.push(SpokenLanguage { language, level });
    }
    found
}

/// Reads queues given by id or as `{queue: sales, rank: 2, chats_max: 1}`.
fn read_served_queues(
    reader: &mut FieldReader,
    refs: &mut References,
    list: &YamlField<'_>,
) -> (Vec<String>, Vec<ServedQueue>) {
    let mut seen = DuplicateTracker::default();
    let (mut queues, mut served) = (Vec::new(), Vec::new());
    for element in reader.read_list(list, 1, 64) {
        let whole = element
            .node
            .is_some_and(|n| matches!(n.value, YamlValue::Map(_)));
        let object = match whole {
            true => reader.read_object(&element, &["queue", "rank", "chats_max"]),
            false => None,
        };
        let name = object.as_ref().map(|o| o.field("queue"));
        let field = name.as_ref().unwrap_or(&element);
        let Some(queue) = reader.read_id(field) else {
            continue;
        };
        reader.reject_duplicate(&mut seen, field, &queue);
        refs.add_reference(ConfigObjectKind::Queue, &queue, field);
        if let Some(object) = object {
            let rank = reader.read_u32(&object.field("rank"), 1, 9, Some(1));
            let chats_max = reader.read_u32(&object.field("chats_max"), 0, 1_000, Some(0));
            if (rank, chats_max) != (1, 0) {
                served.push(ServedQueue {
                    queue: queue.clone(),
                    rank,
                    chats_max,
                });
            }
        }
        queues.push(queue);
    }
    (queues, served)
}

fn read_ramp_up(reader: &mut FieldReader, list: &YamlField<'_>) -> Vec<RampUp> {
    let mut ramps: Vec<RampUp> = Vec::new();
    for field in reader.read_list(list, 0, 16) {
        let Some(object) = reader.read_object(&field, &["until", "capacity"]) else {
            continue;
        };
        let until = object.field("until");
        let until_ms = hours::read_timestamp(reader, &until).unwrap_or_default();
        if ramps.last().is_some_and(|last| until_ms <= last.until_ms) {
            reader.report_problem(
                &until,
                "does not come after the one before; order them by time",
            );
        }
        ramps.push(RampUp {
            until_ms,
            capacity: reader.read_u32(&object.field("capacity"), 1, 1_000, None),
        });
    }
    ramps
}
