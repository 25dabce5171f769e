//! Reads queues and their relaxation steps into API messages.

use meridian_proto::livechat::v1::{LanguageReach, Overflow, Queue, RelaxationStep, Strategy};

use super::{
    DAY_MS, read_choice, read_language_level, read_languages, read_optional_reference,
    read_reference, read_references, read_skills,
};
use crate::config_file::reader::{DuplicateTracker, FieldReader, YamlField};
use crate::config_file::references::{ConfigObjectKind, References};
use crate::config_file::tree::YamlValue;

/// Longest hold.
const HOUR_MS: u32 = 3_600_000;

/// Language reaches, narrowest first.
pub const REACHES: [(&str, LanguageReach); 4] = [
    ("exact", LanguageReach::Exact),
    ("near", LanguageReach::Near),
    ("far", LanguageReach::Far),
    ("script", LanguageReach::Script),
];

/// Strategies for choosing among equally suitable agents.
pub const STRATEGIES: [(&str, Strategy); 5] = [
    ("least_occupied", Strategy::LeastOccupied),
    ("longest_idle", Strategy::LongestIdle),
    ("round_robin", Strategy::RoundRobin),
    ("weighted", Strategy::Weighted),
    ("most_skilled", Strategy::MostSkilled),
];

/// Reads a queue.
pub(super) fn read_queue(
    reader: &mut FieldReader,
    refs: &mut References,
    field: &YamlField<'_>,
) -> Option<(String, Queue)> {
    let known = [
        "id",
        "schedule",
        "steps",
        "offer_timeout",
        "wrap_up",
        "wait_max",
        "waiting_max",
        "ageing",
        "answer_target",
        "overflow",
        "sticky",
        "priority",
        "vip_priority",
        "service_level",
        "strategy",
        "hold_agent",
        "hold_team",
        "offer_to",
        "auto_accept",
        "decline_reasons",
        "refusal",
        "ignored_max",
        "staff_min",
        "languages",
    ];
    let object = reader.read_object(field, &known)?;
    let id = reader.read_id(&object.field("id")).unwrap_or_default();
    let schedule = read_optional_reference(
        reader,
        refs,
        ConfigObjectKind::Schedule,
        &object.field("schedule"),
    );
    let steps = read_steps(reader, refs, &object.field("steps"));
    let queue = Queue {
        id: id.clone(),
        schedule,
        steps,
        offer_timeout_ms: reader.read_millis(&object.field("offer_timeout"), 1_000, 3_600_000),
        wrap_up_ms: reader.read_millis(&object.field("wrap_up"), 0, 3_600_000),
        wait_ms_max: reader.read_millis(&object.field("wait_max"), 1_000, DAY_MS),
        waiting_max: reader.read_u32(&object.field("waiting_max"), 1, 1_000_000, Some(0)),
        ageing_ms: reader.read_millis(&object.field("ageing"), 0, DAY_MS),
        answer_target_ms: reader.read_millis(&object.field("answer_target"), 1, DAY_MS),
        overflow: read_overflows(reader, refs, &id, &object.field("overflow")),
        sticky_ms: reader.read_millis(&object.field("sticky"), 0, DAY_MS),
        priority: reader.read_u32(&object.field("priority"), 0, 9, Some(0)),
        vip_priority: reader.read_u32(&object.field("vip_priority"), 0, 9, Some(0)),
        service_level: read_percent(reader, &object.field("service_level")),
        strategy: read_strategy(reader, &object.field("strategy")),
        hold_agent_ms: reader.read_millis(&object.field("hold_agent"), 0, HOUR_MS),
        hold_team_ms: reader.read_millis(&object.field("hold_team"), 0, HOUR_MS),
        offer_to: reader.read_u32(&object.field("offer_to"), 1, 16, Some(0)),
        auto_accept: reader.read_bool(&object.field("auto_accept")),
        decline_reasons: read_decline_reasons(reader, &object.field("decline_reasons")),
        refusal_ms: read_refusal(reader, &object.field("refusal")),
        ignored_max: reader.read_u32(&object.field("ignored_max"), 1, 100, Some(0)),
        staff_min: reader.read_u32(&object.field("staff_min"), 0, 1_000_000, Some(0)),
        languages: read_languages(reader, &object.field("languages"), 0, 32),
    };
    if queue.auto_accept && queue.offer_to > 1 {
        let rule = "cannot be combined with offer_to above 1; leave one out";
        reader.report_problem(&object.field("auto_accept"), rule);
    }
    Some((id, queue))
}

/// Reads the strategy. If it is omitted, the server uses its default.
fn read_strategy(reader: &mut FieldReader, field: &YamlField<'_>) -> i32 {
    read_choice(reader, field, &STRATEGIES, Strategy::Unspecified) as i32
}

/// Reads `80%` or a plain number. Returns 0 if the field is omitted.
fn read_percent(reader: &mut FieldReader, field: &YamlField<'_>) -> u32 {
    let text = match field.node.map(|n| &n.value) {
        Some(YamlValue::Text(text)) => text.clone(),
        _ => return reader.read_u32(field, 0, 100, Some(0)),
    };
    let number = text
        .strip_suffix('%')
        .and_then(|n| n.trim_end().parse().ok());
    match number.filter(|n| *n <= 100) {
        Some(number) => number,
        None => {
            reader.report_problem(
                field,
                format!("'{text}' is not a percentage; give 0% to 100%"),
            );
            0
        }
    }
}

/// Reads `refusal`. Omitted differs from 0, which lets a declined chat return to the same agent
/// immediately.
fn read_refusal(reader: &mut FieldReader, field: &YamlField<'_>) -> Option<u32> {
    field.node?;
    Some(reader.read_millis(field, 0, DAY_MS))
}

fn read_decline_reasons(reader: &mut FieldReader, list: &YamlField<'_>) -> Vec<String> {
    let mut seen = DuplicateTracker::default();
    let mut reasons = Vec::new();
    for field in reader.read_list(list, 0, 32) {
        let reason = reader.read_name(&field, 256);
        reader.reject_duplicate(&mut seen, &field, &reason);
        reasons.push(reason);
    }
    reasons
}

/// Reads one overflow rule or a list of them.
fn read_overflows(
    reader: &mut FieldReader,
    refs: &mut References,
    from: &str,
    field: &YamlField<'_>,
) -> Vec<Overflow> {
    if field
        .node
        .is_some_and(|n| matches!(n.value, YamlValue::Map(_)))
    {
        return read_overflow(reader, refs, from, field)
            .into_iter()
            .collect();
    }
    let list = reader.read_list(field, 0, 16);
    let list = list.iter();
    list.filter_map(|field| read_overflow(reader, refs, from, field))
        .collect()
}

fn read_overflow(
    reader: &mut FieldReader,
    refs: &mut References,
    from: &str,
    field: &YamlField<'_>,
) -> Option<Overflow> {
    let known = [
        "after",
        "queue",
        "waiting_min",
        "no_agent",
        "service_level_below",
    ];
    let object = reader.read_object(field, &known)?;
    let after_ms = reader.read_millis(&object.field("after"), 0, DAY_MS);
    let to = object.field("queue");
    let queue = read_reference(reader, refs, ConfigObjectKind::Queue, &to);
    if !queue.is_empty() && !from.is_empty() {
        refs.add_overflow(from, &queue, &to);
    }
    Some(Overflow {
        after_ms,
        queue,
        waiting_min: reader.read_u32(&object.field("waiting_min"), 0, 1_000_000, Some(0)),
        no_agent: reader.read_bool(&object.field("no_agent")),
        service_level_below: read_percent(reader, &object.field("service_level_below")),
    })
}

fn read_steps(
    reader: &mut FieldReader,
    refs: &mut References,
    list: &YamlField<'_>,
) -> Vec<RelaxationStep> {
    let known = [
        "after",
        "language_level",
        "language_reach",
        "language_weight",
        "fallback_languages",
        "skill_levels_off",
        "regions",
        "skills_off",
        "near",
        "prefer_regions",
        "prefer_skills",
        "rank_max",
        "skip_if_nobody",
    ];
    let mut steps: Vec<RelaxationStep> = Vec::new();
    for field in reader.read_list(list, 0, usize::MAX) {
        let Some(object) = reader.read_object(&field, &known) else {
            continue;
        };
        let after = object.field("after");
        let after_ms = reader.read_millis(&after, 0, DAY_MS);
        match steps.last() {
            None if after_ms != 0 => {
                reader.report_problem(&after, "the first step must hold from the start; give 0s");
            }
            Some(last) if after_ms <= last.after_ms => {
                let last = crate::time::format_millis(last.after_ms.into());
                reader.report_problem(
                    &after,
                    format!("step times must increase; give more than {last}"),
                );
            }
            _ => {}
        }
        steps.push(RelaxationStep {
            after_ms,
            language_level: read_language_level(reader, &object.field("language_level")),
            language_reach: read_choice(
                reader,
                &object.field("language_reach"),
                &REACHES,
                LanguageReach::Near,
            ) as i32,
            language_weight: reader.read_u32(&object.field("language_weight"), 0, 100, Some(0)),
            fallback_languages: reader.read_bool(&object.field("fallback_languages")),
            skill_levels_off: reader.read_u32(&object.field("skill_levels_off"), 0, 10, Some(0)),
            regions: read_references(
                reader,
                refs,
                ConfigObjectKind::Region,
                &object.field("regions"),
                (0, usize::MAX),
            ),
            skills_off: read_skill_names(reader, &object.field("skills_off")),
            near: read_near(reader, &object.field("near")),
            prefer_regions: read_references(
                reader,
                refs,
                ConfigObjectKind::Region,
                &object.field("prefer_regions"),
                (0, 64),
            ),
            prefer_skills: read_skills(reader, &object.field("prefer_skills")),
            rank_max: reader.read_u32(&object.field("rank_max"), 1, 9, Some(0)),
            skip_if_nobody: reader.read_bool(&object.field("skip_if_nobody")),
        });
        let last = steps.last();
        if last.is_some_and(|s| s.near.is_some() && !s.regions.is_empty()) {
            let rule = "cannot be combined with regions; give one of the two";
            reader.report_problem(&object.field("near"), rule);
        }
    }
    steps
}

fn read_near(reader: &mut FieldReader, field: &YamlField<'_>) -> Option<u32> {
    field.node?;
    Some(reader.read_u32(field, 0, 63, None))
}

fn read_skill_names(reader: &mut FieldReader, list: &YamlField<'_>) -> Vec<String> {
    let mut seen = DuplicateTracker::default();
    let mut names = Vec::new();
    for field in reader.read_list(list, 0, 64) {
        let name = reader.read_name(&field, 64);
        reader.reject_duplicate(&mut seen, &field, &name);
        names.push(name);
    }
    names
}
