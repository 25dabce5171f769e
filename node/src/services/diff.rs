//! Describes configuration changes per object, using the names and units of the configuration file.
//!
//! Compares the messages themselves, never their truncated text.

use std::collections::BTreeMap;

use meridian_proto::livechat::v1::*;

/// Maximum number of characters shown per value.
const VALUE_CHARS_MAX: usize = 200;
/// Maximum number of lines per object.
const LINES_MAX: usize = 200;

/// Returns the changes from applying `put` to `now` and deleting `removed`, which lists ids by
/// kind.
pub(super) fn diff_configuration(
    now: &Configuration,
    put: &Configuration,
    removed: &BTreeMap<&'static str, Vec<String>>,
) -> Vec<ObjectChange> {
    let mut out = Vec::new();
    if let Some(new) = &put.workspace {
        let old = now.workspace.as_ref();
        diff_object(&mut out, "workspace", "", old, Some(new), workspace_fields);
    }
    let mut kinds = DiffBuilder {
        out: &mut out,
        removed,
    };
    kinds.diff_kind(
        "region",
        &now.regions,
        &put.regions,
        |r| &r.id,
        region_fields,
    );
    kinds.diff_kind(
        "schedule",
        &now.schedules,
        &put.schedules,
        |s| &s.id,
        schedule_fields,
    );
    kinds.diff_kind("queue", &now.queues, &put.queues, |q| &q.id, queue_fields);
    kinds.diff_kind("agent", &now.agents, &put.agents, |a| &a.id, agent_fields);
    out
}

/// A field's value, formatted as in the configuration file.
enum DiffValue {
    /// A single value; empty = absent.
    One(String),
    /// A list of elements, each split into its key and the rest.
    Many(Vec<(String, String)>),
}

type Fields = Vec<(&'static str, DiffValue)>;

struct DiffBuilder<'a> {
    out: &'a mut Vec<ObjectChange>,
    removed: &'a BTreeMap<&'static str, Vec<String>>,
}

impl DiffBuilder<'_> {
    fn diff_kind<T: PartialEq>(
        &mut self,
        kind: &'static str,
        now: &[T],
        put: &[T],
        id: fn(&T) -> &String,
        fields: fn(&T) -> Fields,
    ) {
        let old: BTreeMap<&String, &T> = now.iter().map(|t| (id(t), t)).collect();
        for new in put {
            let old = old.get(id(new)).copied();
            diff_object(self.out, kind, id(new), old, Some(new), fields);
        }
        for gone in self.removed.get(kind).into_iter().flatten() {
            let old = old.get(gone).copied();
            diff_object(self.out, kind, gone, old, None, fields);
        }
    }
}

fn diff_object<T: PartialEq>(
    out: &mut Vec<ObjectChange>,
    kind: &str,
    id: &str,
    old: Option<&T>,
    new: Option<&T>,
    fields: fn(&T) -> Fields,
) {
    let (change, mut lines) = match (old, new) {
        (Some(old), Some(new)) if old == new => return,
        (None, None) => return,
        (None, Some(new)) => (
            ChangeKind::Added,
            fields(new).iter().flat_map(format_added_field).collect(),
        ),
        (Some(_), None) => (ChangeKind::Removed, Vec::new()),
        (Some(old), Some(new)) => {
            let pairs = fields(old).into_iter().zip(fields(new));
            let lines = pairs.flat_map(|((name, a), (_, b))| diff_field(name, &a, &b));
            (ChangeKind::Changed, lines.collect())
        }
    };
    if lines.len() > LINES_MAX {
        let more = lines.len() - (LINES_MAX - 1);
        lines.truncate(LINES_MAX - 1);
        lines.push(format!("… and {more} more lines"));
    }
    out.push(ObjectChange {
        kind: kind.to_owned(),
        id: id.to_owned(),
        change: change.into(),
        fields: lines,
    });
}

/// Formats a field of a new object. Returns `None` if it is empty or zero.
fn format_added_field((name, value): &(&'static str, DiffValue)) -> Option<String> {
    let text = match value {
        DiffValue::One(text) if matches!(text.as_str(), "" | "0" | "0s") => return None,
        DiffValue::One(text) => text.clone(),
        DiffValue::Many(items) if items.is_empty() => return None,
        DiffValue::Many(items) => format_list(items),
    };
    Some(format!("{name}: {}", truncate_around(&text, 0)))
}

fn format_list(items: &[(String, String)]) -> String {
    let items: Vec<_> = items.iter().map(|(k, v)| format_element(k, v)).collect();
    format!("[{}]", items.join(", "))
}

fn format_element(key: &str, rest: &str) -> String {
    if rest.is_empty() {
        key.to_owned()
    } else {
        format!("{key}: {rest}")
    }
}

fn diff_field(name: &str, old: &DiffValue, new: &DiffValue) -> Vec<String> {
    match (old, new) {
        (DiffValue::One(a), DiffValue::One(b)) if a != b => vec![format_change(name, a, b)],
        (DiffValue::Many(a), DiffValue::Many(b)) if a != b => {
            let before: BTreeMap<_, _> = a.iter().map(|(k, v)| (k, v)).collect();
            let after: BTreeMap<_, _> = b.iter().map(|(k, v)| (k, v)).collect();
            let mut lines = Vec::new();
            for (key, rest) in a.iter().filter(|(k, _)| !after.contains_key(k)) {
                lines.push(format!(
                    "{name}: - {}",
                    truncate_around(&format_element(key, rest), 0)
                ));
            }
            for (key, rest) in b {
                match before.get(key) {
                    None => lines.push(format!(
                        "{name}: + {}",
                        truncate_around(&format_element(key, rest), 0)
                    )),
                    Some(was) if *was != rest => {
                        lines.push(format_change(&format!("{name}[{key}]"), was, rest))
                    }
                    Some(_) => {}
                }
            }
            if lines.is_empty() {
                // Only the order or the number of duplicates differs.
                lines.push(format_change(name, &format_list(a), &format_list(b)));
            }
            lines
        }
        _ => Vec::new(),
    }
}

fn format_change(name: &str, old: &str, new: &str) -> String {
    let differ = old.chars().zip(new.chars()).position(|(a, b)| a != b);
    let at = differ.unwrap_or_else(|| old.chars().count().min(new.chars().count()));
    let show = |text: &str| {
        if text.is_empty() {
            "none".to_owned()
        } else {
            truncate_around(text, at)
        }
    };
    format!("{name}: {} -> {}", show(old), show(new))
}

/// Truncates a long text to the characters around position `at`.
fn truncate_around(text: &str, at: usize) -> String {
    let count = text.chars().count();
    if count <= VALUE_CHARS_MAX {
        return text.to_owned();
    }
    let from = at
        .saturating_sub(VALUE_CHARS_MAX / 2)
        .min(count - VALUE_CHARS_MAX);
    let shown: String = text.chars().skip(from).take(VALUE_CHARS_MAX).collect();
    let (before, after) = (from > 0, from + VALUE_CHARS_MAX < count);
    format!(
        "{}{shown}{}",
        if before { "…" } else { "" },
        if after { "…" } else { "" }
    )
}

fn text_value(value: &str) -> DiffValue {
    DiffValue::One(value.to_owned())
}

fn number_value(value: u32) -> DiffValue {
    DiffValue::One(value.to_string())
}

fn list_value(words: &[String]) -> DiffValue {
    DiffValue::Many(words.iter().map(|w| (w.clone(), String::new())).collect())
}

fn duration_value(ms: u32) -> DiffValue {
    DiffValue::One(format_duration(ms))
}

/// Formats a duration as in the configuration file: `2m40s`.
fn format_duration(ms: u32) -> String {
    if ms == 0 {
        return "0s".to_owned();
    }
    let (mut rest, mut text) = (ms, String::new());
    for (unit, size) in [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)] {
        if rest >= size {
            text.push_str(&format!("{}{unit}", rest / size));
            rest %= size;
        }
    }
    text
}

fn format_timestamp(ms: i64) -> String {
    // Validated times are in range. Otherwise fall back to the raw number.
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |t| t.to_string())
}

fn level_name(value: i32) -> &'static str {
    match LanguageLevel::try_from(value) {
        Ok(LanguageLevel::Translated) => "translated",
        Ok(LanguageLevel::Working) => "working",
        Ok(LanguageLevel::Fluent) => "fluent",
        Ok(LanguageLevel::Native) => "native",
        Ok(LanguageLevel::Unspecified) | Err(_) => "unspecified",
    }
}

fn reach_name(value: i32) -> &'static str {
    match LanguageReach::try_from(value) {
        Ok(LanguageReach::Exact) => "exact",
        Ok(LanguageReach::Far) => "far",
        Ok(LanguageReach::Script) => "script",
        Ok(LanguageReach::Near | LanguageReach::Unspecified) | Err(_) => "near",
    }
}

fn order_name(value: i32) -> &'static str {
    match ChatOrder::try_from(value) {
        Ok(ChatOrder::Deadline) => "deadline",
        _ => "",
    }
}

fn strategy_name(value: i32) -> &'static str {
    match Strategy::try_from(value) {
        Ok(Strategy::LongestIdle) => "longest_idle",
        Ok(Strategy::RoundRobin) => "round_robin",
        Ok(Strategy::Weighted) => "weighted",
        Ok(Strategy::MostSkilled) => "most_skilled",
        Ok(Strategy::LeastOccupied | Strategy::Unspecified) | Err(_) => "",
    }
}

fn bool_value(value: bool) -> DiffValue {
    DiffValue::One(if value { "true" } else { "" }.to_owned())
}

fn workspace_fields(w: &Workspace) -> Fields {
    let fallback = |f: &LanguageFallback| (f.language.clone(), f.accept.join(", "));
    let load = |l: &Load| {
        let kind = if l.kind.is_empty() { "" } else { "/" };
        let interrupting = if l.interrupting { ", interrupting" } else { "" };
        let what = format!("{}{kind}{}", l.channel, l.kind);
        (what, format!("{}{interrupting}", l.weight))
    };
    vec![
        ("name", text_value(&w.name)),
        (
            "fallbacks",
            DiffValue::Many(w.fallbacks.iter().map(fallback).collect()),
        ),
        ("order", DiffValue::One(order_name(w.order).to_owned())),
        ("loads", DiffValue::Many(w.loads.iter().map(load).collect())),
        ("break_after", duration_value(w.break_after_ms)),
        ("break", duration_value(w.break_ms)),
    ]
}

fn region_fields(r: &Region) -> Fields {
    vec![
        ("zone", text_value(&r.zone)),
        ("schedule", text_value(&r.schedule)),
        ("neighbours", DiffValue::One(r.neighbours.join(", "))),
    ]
}

fn schedule_fields(s: &Schedule) -> Fields {
    let shift = |w: &WeeklyShift| {
        let days = w.days.join(", ");
        let shift = format!("{{days: [{days}], from: {}, to: {}}}", w.from, w.to);
        (shift, String::new())
    };
    let exception = |e: &ScheduleException| {
        let hours: Vec<_> = e
            .hours
            .iter()
            .map(|h| format!("{} to {}", h.from, h.to))
            .collect();
        let hours = if hours.is_empty() {
            "closed".to_owned()
        } else {
            hours.join(", ")
        };
        (e.date.clone(), hours)
    };
    let closure = |c: &ScheduleClosure| {
        let span = format!("{{from: {}, to: {}}}", c.from, c.to);
        (span, c.reason.clone())
    };
    let given = |s: &UtcSpan| {
        let span = format!(
            "{{from: {}, to: {}}}",
            format_timestamp(s.from_ms),
            format_timestamp(s.to_ms)
        );
        (span, String::new())
    };
    vec![
        ("zone", text_value(&s.zone)),
        ("week", DiffValue::Many(s.week.iter().map(shift).collect())),
        ("holidays", list_value(&s.holidays)),
        (
            "exceptions",
            DiffValue::Many(s.exceptions.iter().map(exception).collect()),
        ),
        (
            "spans",
            DiffValue::Many(s.spans.iter().map(given).collect()),
        ),
        (
            "breaks",
            DiffValue::Many(s.breaks.iter().map(shift).collect()),
        ),
        (
            "closures",
            DiffValue::Many(s.closures.iter().map(closure).collect()),
        ),
        ("last_offer", duration_value(s.last_offer_ms)),
        ("handover", duration_value(s.handover_ms)),
        ("handover_to_line", bool_value(s.handover_to_line)),
    ]
}

/// Formats the optional fields that are set on a relaxation step.
fn format_step_options(s: &RelaxationStep) -> String {
    let mut out = String::new();
    let mut list = |name: &str, items: &[String]| {
        if !items.is_empty() {
            out += &format!(", {name}: [{}]", items.join(", "));
        }
    };
    let skill = |s: &SkillLevel| format!("{} {}", s.skill, s.level);
    let skills: Vec<String> = s.prefer_skills.iter().map(skill).collect();
    list("skills_off", &s.skills_off);
    list("prefer_regions", &s.prefer_regions);
    list("prefer_skills", &skills);
    if let Some(near) = s.near {
        out += &format!(", near: {near}");
    }
    if !matches!(s.rank_max, 0 | 9) {
        out += &format!(", rank_max: {}", s.rank_max);
    }
    if s.skip_if_nobody {
        out += ", skip_if_nobody: true";
    }
    out
}

fn queue_fields(q: &Queue) -> Fields {
    let step = |(i, s): (usize, &RelaxationStep)| {
        let mut rest = format!(
            "{{after: {}, language_level: {}, language_reach: {}, language_weight: {}, fallback_languages: {}, skill_levels_off: {}, regions: [{}]",
            format_duration(s.after_ms),
            level_name(s.language_level),
            reach_name(s.language_reach),
            s.language_weight,
            s.fallback_languages,
            s.skill_levels_off,
            s.regions.join(", ")
        );
        rest += &format_step_options(s);
        rest.push('}');
        (i.to_string(), rest)
    };
    let overflow = |o: &Overflow| {
        let mut out = format!(
            "{{after: {}, queue: {}",
            format_duration(o.after_ms),
            o.queue
        );
        if o.waiting_min > 0 {
            out += &format!(", waiting_min: {}", o.waiting_min);
        }
        if o.no_agent {
            out += ", no_agent: true";
        }
        if o.service_level_below > 0 {
            out += &format!(", service_level_below: {}%", o.service_level_below);
        }
        (out + "}", String::new())
    };
    vec![
        ("schedule", text_value(&q.schedule)),
        (
            "steps",
            DiffValue::Many(q.steps.iter().enumerate().map(step).collect()),
        ),
        ("offer_timeout", duration_value(q.offer_timeout_ms)),
        ("wrap_up", duration_value(q.wrap_up_ms)),
        ("wait_max", duration_value(q.wait_ms_max)),
        ("waiting_max", number_value(q.waiting_max)),
        ("ageing", duration_value(q.ageing_ms)),
        ("answer_target", duration_value(q.answer_target_ms)),
        (
            "overflow",
            DiffValue::Many(q.overflow.iter().map(overflow).collect()),
        ),
        ("sticky", duration_value(q.sticky_ms)),
        ("hold_agent", duration_value(q.hold_agent_ms)),
        ("hold_team", duration_value(q.hold_team_ms)),
        ("priority", number_value(q.priority)),
        ("vip_priority", number_value(q.vip_priority)),
        ("service_level", number_value(q.service_level)),
        (
            "strategy",
            DiffValue::One(strategy_name(q.strategy).to_owned()),
        ),
        ("offer_to", number_value(q.offer_to)),
        ("auto_accept", bool_value(q.auto_accept)),
        ("decline_reasons", list_value(&q.decline_reasons)),
        (
            "refusal",
            q.refusal_ms.map_or(text_value(""), duration_value),
        ),
        ("ignored_max", number_value(q.ignored_max)),
        ("staff_min", number_value(q.staff_min)),
        ("languages", list_value(&q.languages)),
    ]
}

fn agent_fields(a: &Agent) -> Fields {
    let language = |l: &SpokenLanguage| (l.language.clone(), level_name(l.level).to_owned());
    let skill = |s: &SkillLevel| (s.skill.clone(), s.level.to_string());
    let ramp = |r: &RampUp| (format_timestamp(r.until_ms), r.capacity.to_string());
    let served = |s: &ServedQueue| {
        let how = format!("rank {}, chats_max {}", s.rank, s.chats_max);
        (s.queue.clone(), how)
    };
    vec![
        ("name", text_value(&a.name)),
        ("region", text_value(&a.region)),
        ("schedule", text_value(&a.schedule)),
        (
            "languages",
            DiffValue::Many(a.languages.iter().map(language).collect()),
        ),
        (
            "skills",
            DiffValue::Many(a.skills.iter().map(skill).collect()),
        ),
        ("team", text_value(&a.team)),
        ("extra", number_value(a.extra)),
        (
            "ramp_up",
            DiffValue::Many(a.ramp_up.iter().map(ramp).collect()),
        ),
        ("share", number_value(a.share)),
        ("bot", bool_value(a.bot)),
        (
            "served",
            DiffValue::Many(a.served.iter().map(served).collect()),
        ),
        ("queues", list_value(&a.queues)),
        ("capacity", number_value(a.capacity)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn diff_lines(now: &Configuration, put: &Configuration, removed: &[&str]) -> Vec<String> {
        let removed = removed.iter().map(|id| (*id).to_owned()).collect();
        let diff = diff_configuration(now, put, &BTreeMap::from([("agent", removed)]));
        let line = |c: &ObjectChange| {
            let kind = ChangeKind::try_from(c.change).expect("a kind");
            format!("{} {} {:?}", kind.as_str_name(), c.id, c.fields)
        };
        diff.iter().map(line).collect()
    }

    #[test]
    fn reports_only_differences() {
        let agent = |id: &str, capacity| Agent {
            id: id.into(),
            name: id.into(),
            capacity,
            ..Default::default()
        };
        let now = Configuration {
            agents: vec![agent("a", 1), agent("b", 1), agent("c", 1)],
            ..Default::default()
        };
        let put = Configuration {
            agents: vec![agent("a", 1), agent("b", 5), agent("d", 2)],
            ..Default::default()
        };
        assert_eq!(
            diff_lines(&now, &put, &["c", "unheard of"]),
            [
                r#"CHANGE_KIND_CHANGED b ["capacity: 1 -> 5"]"#,
                r#"CHANGE_KIND_ADDED d ["name: d", "capacity: 2"]"#,
                r#"CHANGE_KIND_REMOVED c []"#,
            ]
        );
    }

    #[test]
    fn formats_durations_and_steps_as_in_the_file() {
        let step = |after_ms, level: LanguageLevel| RelaxationStep {
            after_ms,
            language_level: level.into(),
            ..Default::default()
        };
        let queue = |offer_timeout_ms, second: LanguageLevel, overflow| Configuration {
            queues: vec![Queue {
                id: "q".into(),
                offer_timeout_ms,
                steps: vec![step(0, LanguageLevel::Fluent), step(90_000, second)],
                overflow,
                ..Default::default()
            }],
            ..Default::default()
        };
        let now = queue(20_000, LanguageLevel::Working, vec![]);
        let overflow = Overflow {
            after_ms: 60_000,
            queue: "other".into(),
            ..Default::default()
        };
        let put = queue(30_500, LanguageLevel::Translated, vec![overflow]);
        assert_eq!(
            diff_configuration(&now, &put, &BTreeMap::new())[0].fields,
            [
                "steps[1]: {after: 1m30s, language_level: working, language_reach: near, language_weight: 0, \
                 fallback_languages: false, skill_levels_off: 0, regions: []} -> {after: 1m30s, \
                 language_level: translated, language_reach: near, language_weight: 0, \
                 fallback_languages: false, skill_levels_off: 0, regions: []}",
                "offer_timeout: 20s -> 30s500ms",
                "overflow: + {after: 1m, queue: other}",
            ]
        );
    }

    #[test]
    fn reports_one_addition_to_a_long_list() {
        let days = |count| Configuration {
            schedules: vec![Schedule {
                id: "s".into(),
                holidays: (1..=count).map(|d| format!("2027-01-{d:02}")).collect(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let lines = &diff_configuration(&days(30), &days(31), &BTreeMap::new())[0].fields;
        assert_eq!(*lines, ["holidays: + 2027-01-31"]);
    }

    #[test]
    fn reports_a_change_to_the_last_language() {
        let speaks = |last: LanguageLevel| {
            let language = |(tag, level): (&str, LanguageLevel)| SpokenLanguage {
                language: tag.into(),
                level: level.into(),
            };
            let fluent = ["en", "de", "fr", "pt-BR"].map(|tag| (tag, LanguageLevel::Fluent));
            let languages = fluent.into_iter().chain([("zh-Hant-TW", last)]);
            Configuration {
                agents: vec![Agent {
                    id: "a".into(),
                    languages: languages.map(language).collect(),
                    ..Default::default()
                }],
                ..Default::default()
            }
        };
        let (now, put) = (
            speaks(LanguageLevel::Working),
            speaks(LanguageLevel::Native),
        );
        assert_eq!(
            diff_configuration(&now, &put, &BTreeMap::new())[0].fields,
            ["languages[zh-Hant-TW]: working -> native"]
        );
    }

    #[test]
    fn reports_reordering_and_truncates_long_values() {
        let accepts = |accept: Vec<String>| Configuration {
            workspace: Some(Workspace {
                name: "w".into(),
                fallbacks: vec![LanguageFallback {
                    language: "nb".into(),
                    accept,
                }],
                ..Default::default()
            }),
            ..Default::default()
        };
        let long = |last: &str| {
            let many = (0..100).map(|i| format!("x-{i:03}"));
            accepts(many.chain([last.to_owned()]).collect())
        };
        let line =
            diff_configuration(&long("da"), &long("sv"), &BTreeMap::new())[0].fields[0].clone();
        assert!(line.starts_with("fallbacks[nb]: …"), "{line}");
        assert!(
            line.contains("x-099, da -> …") && line.ends_with("x-099, sv"),
            "{line}"
        );

        let queues = |queues: [&str; 2]| Configuration {
            agents: vec![Agent {
                id: "a".into(),
                queues: queues.map(str::to_owned).into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let turned = diff_configuration(&queues(["p", "q"]), &queues(["q", "p"]), &BTreeMap::new());
        assert_eq!(turned[0].fields, ["queues: [p, q] -> [q, p]"]);
    }

    #[test]
    fn limits_lines_per_object() {
        let spans = |first: i64| Configuration {
            schedules: vec![Schedule {
                id: "s".into(),
                spans: (0..1_000)
                    .map(|i| UtcSpan {
                        from_ms: first + i * 2_000,
                        to_ms: first + i * 2_000 + 1_000,
                    })
                    .collect(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let lines = &diff_configuration(&spans(0), &spans(1), &BTreeMap::new())[0].fields;
        assert_eq!(lines.len(), LINES_MAX);
        assert_eq!(
            lines[0],
            "spans: - {from: 1970-01-01T00:00:00Z, to: 1970-01-01T00:00:01Z}"
        );
        assert_eq!(lines[LINES_MAX - 1], "… and 1801 more lines");
    }
}
