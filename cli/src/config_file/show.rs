//! Serialises the configuration in the format of the configuration file. Omits default values.

use meridian_proto::livechat::v1 as api;
use serde::Serialize;
use serde_saphyr::FlowSeq;

use super::objects::{LEVELS, ORDERS, REACHES, STRATEGIES};
use crate::time::{format_millis, rfc3339};

/// Default `refusal` of a queue, as documented by the API.
const REFUSAL_MS: u32 = 60_000;
/// Default `ignored_max` of a queue.
const IGNORED_MAX: u32 = 3;
/// Default `share` of an agent.
const SHARE_DEFAULT: u32 = 100;

/// The whole file.
#[derive(Debug, Serialize)]
pub struct ConfigYaml {
    #[serde(skip_serializing_if = "Option::is_none")]
    workspace: Option<WorkspaceYaml>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    regions: Vec<RegionYaml>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    schedules: Vec<ScheduleYaml>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    queues: Vec<QueueYaml>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    agents: Vec<AgentYaml>,
}

#[derive(Debug, Serialize)]
struct WorkspaceYaml {
    name: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fallbacks: Vec<FallbackYaml>,
    #[serde(skip_serializing_if = "Option::is_none")]
    order: Option<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    loads: Vec<LoadYaml>,
    #[serde(skip_serializing_if = "Option::is_none")]
    break_after: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "break")]
    rest: Option<String>,
}

#[derive(Debug, Serialize)]
struct LoadYaml {
    channel: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    kind: String,
    weight: u32,
    #[serde(skip_serializing_if = "no")]
    interrupting: bool,
}

#[derive(Debug, Serialize)]
struct FallbackYaml {
    language: String,
    accept: FlowSeq<Vec<String>>,
}

#[derive(Debug, Serialize)]
struct RegionYaml {
    id: String,
    zone: String,
    schedule: String,
    #[serde(skip_serializing_if = "no_words")]
    neighbours: FlowSeq<Vec<String>>,
}

#[derive(Debug, Serialize)]
struct ScheduleYaml {
    id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    zone: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    week: Vec<ShiftYaml>,
    #[serde(skip_serializing_if = "no_words")]
    holidays: FlowSeq<Vec<String>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    exceptions: Vec<ExceptionYaml>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    spans: Vec<UtcSpanYaml>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    breaks: Vec<ShiftYaml>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    closures: Vec<ClosureYaml>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_offer: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    handover: Option<String>,
    #[serde(skip_serializing_if = "no")]
    handover_to_line: bool,
}

#[derive(Debug, Serialize)]
struct UtcSpanYaml {
    from: String,
    to: String,
}

#[derive(Debug, Serialize)]
struct ClosureYaml {
    from: String,
    to: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    reason: String,
}

#[derive(Debug, Serialize)]
struct ShiftYaml {
    days: FlowSeq<Vec<String>>,
    from: String,
    to: String,
}

#[derive(Debug, Serialize)]
struct ExceptionYaml {
    date: String,
    hours: Vec<HoursYaml>,
}

#[derive(Debug, Serialize)]
struct HoursYaml {
    from: String,
    to: String,
}

#[derive(Debug, Serialize)]
struct QueueYaml {
    id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    schedule: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    steps: Vec<StepYaml>,
    #[serde(skip_serializing_if = "Option::is_none")]
    offer_timeout: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wrap_up: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wait_max: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting_max: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ageing: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    answer_target: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    overflow: Vec<OverflowYaml>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sticky: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hold_agent: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hold_team: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    vip_priority: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_level: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    strategy: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    offer_to: Option<u32>,
    #[serde(skip_serializing_if = "no")]
    auto_accept: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    decline_reasons: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    refusal: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ignored_max: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    staff_min: Option<u32>,
    #[serde(skip_serializing_if = "no_words")]
    languages: FlowSeq<Vec<String>>,
}

#[derive(Debug, Serialize)]
struct StepYaml {
    after: String,
    language_level: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    language_reach: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    language_weight: Option<u32>,
    fallback_languages: bool,
    skill_levels_off: u32,
    #[serde(skip_serializing_if = "no_words")]
    regions: FlowSeq<Vec<String>>,
    #[serde(skip_serializing_if = "no_words")]
    skills_off: FlowSeq<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    near: Option<u32>,
    #[serde(skip_serializing_if = "no_words")]
    prefer_regions: FlowSeq<Vec<String>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    prefer_skills: Vec<SkillYaml>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rank_max: Option<u32>,
    #[serde(skip_serializing_if = "no")]
    skip_if_nobody: bool,
}

#[derive(Debug, Serialize)]
struct OverflowYaml {
    after: String,
    queue: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting_min: Option<u32>,
    #[serde(skip_serializing_if = "no")]
    no_agent: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_level_below: Option<String>,
}

/// A queue that an agent serves. Written as a bare id if it has no other settings.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum ServedQueueYaml {
    Plain(String),
    As {
        queue: String,
        rank: u32,
        #[serde(skip_serializing_if = "Option::is_none")]
        chats_max: Option<u32>,
    },
}

#[derive(Debug, Serialize)]
struct RampUpYaml {
    until: String,
    capacity: u32,
}

#[derive(Debug, Serialize)]
struct AgentYaml {
    id: String,
    name: String,
    region: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    schedule: String,
    languages: Vec<LanguageYaml>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    skills: Vec<SkillYaml>,
    queues: FlowSeq<Vec<ServedQueueYaml>>,
    capacity: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    extra: Option<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ramp_up: Vec<RampUpYaml>,
    #[serde(skip_serializing_if = "String::is_empty")]
    team: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    share: Option<u32>,
    #[serde(skip_serializing_if = "no")]
    bot: bool,
}

#[derive(Debug, Serialize)]
struct LanguageYaml {
    language: String,
    level: &'static str,
}

#[derive(Debug, Serialize)]
struct SkillYaml {
    skill: String,
    level: u32,
}

fn no(flag: &bool) -> bool {
    !flag
}

/// Returns the number unless it is 0 or the default.
fn non_default(default: u32, number: u32) -> Option<u32> {
    (number != 0 && number != default).then_some(number)
}

fn format_percent(number: u32) -> Option<String> {
    (number != 0).then(|| format!("{number}%"))
}

fn no_words(list: &FlowSeq<Vec<String>>) -> bool {
    list.0.is_empty()
}

/// Formats a duration. Returns `None` for 0, which means the default.
fn optional_duration(millis: u32) -> Option<String> {
    (millis != 0).then(|| format_millis(millis.into()))
}

fn level_name(value: i32) -> &'static str {
    let found = LEVELS.iter().find(|(_, level)| *level as i32 == value);
    found.map_or("unspecified", |(word, _)| word)
}

impl From<api::Configuration> for ConfigYaml {
    fn from(c: api::Configuration) -> Self {
        Self {
            workspace: c.workspace.map(WorkspaceYaml::from),
            regions: c.regions.into_iter().map(RegionYaml::from).collect(),
            schedules: c.schedules.into_iter().map(ScheduleYaml::from).collect(),
            queues: c.queues.into_iter().map(QueueYaml::from).collect(),
            agents: c.agents.into_iter().map(AgentYaml::from).collect(),
        }
    }
}

impl From<api::Workspace> for WorkspaceYaml {
    fn from(w: api::Workspace) -> Self {
        let fallback = |f: api::LanguageFallback| FallbackYaml {
            language: f.language,
            accept: FlowSeq(f.accept),
        };
        let load = |l: api::Load| LoadYaml {
            channel: l.channel,
            kind: l.kind,
            weight: l.weight,
            interrupting: l.interrupting,
        };
        Self {
            name: w.name,
            fallbacks: w.fallbacks.into_iter().map(fallback).collect(),
            order: non_default_choice(&ORDERS, w.order),
            loads: w.loads.into_iter().map(load).collect(),
            break_after: optional_duration(w.break_after_ms),
            rest: optional_duration(w.break_ms),
        }
    }
}

impl From<api::Region> for RegionYaml {
    fn from(r: api::Region) -> Self {
        Self {
            id: r.id,
            zone: r.zone,
            schedule: r.schedule,
            neighbours: FlowSeq(r.neighbours),
        }
    }
}

/// Returns the name of `value`, unless it is the first choice, which is the default.
fn non_default_choice<T: Copy + Into<i32>>(
    words: &[(&'static str, T)],
    value: i32,
) -> Option<&'static str> {
    let known = words.iter().skip(1).find(|(_, v)| (*v).into() == value);
    known.map(|(word, _)| *word)
}

/// Returns the name of a language reach, unless it is the default, `near`.
fn reach_name(value: i32) -> Option<&'static str> {
    let known = REACHES.iter().find(|(_, reach)| *reach as i32 == value);
    known.map(|(word, _)| *word).filter(|word| *word != "near")
}

impl From<api::Schedule> for ScheduleYaml {
    fn from(s: api::Schedule) -> Self {
        let shift = |w: api::WeeklyShift| ShiftYaml {
            days: FlowSeq(w.days),
            from: w.from,
            to: w.to,
        };
        let hours = |h: api::Hours| HoursYaml {
            from: h.from,
            to: h.to,
        };
        let closure = |c: api::ScheduleClosure| ClosureYaml {
            from: c.from,
            to: c.to,
            reason: c.reason,
        };
        let span = |s: api::UtcSpan| UtcSpanYaml {
            from: rfc3339(s.from_ms).unwrap_or_default(),
            to: rfc3339(s.to_ms).unwrap_or_default(),
        };
        let exception = |e: api::ScheduleException| ExceptionYaml {
            date: e.date,
            hours: e.hours.into_iter().map(hours).collect(),
        };
        Self {
            id: s.id,
            zone: s.zone,
            week: s.week.into_iter().map(shift).collect(),
            holidays: FlowSeq(s.holidays),
            exceptions: s.exceptions.into_iter().map(exception).collect(),
            spans: s.spans.into_iter().map(span).collect(),
            breaks: s.breaks.into_iter().map(shift).collect(),
            closures: s.closures.into_iter().map(closure).collect(),
            last_offer: optional_duration(s.last_offer_ms),
            handover: optional_duration(s.handover_ms),
            handover_to_line: s.handover_to_line,
        }
    }
}

impl From<api::Queue> for QueueYaml {
    fn from(q: api::Queue) -> Self {
        let step = |s: api::RelaxationStep| StepYaml {
            after: format_millis(s.after_ms.into()),
            language_level: level_name(s.language_level),
            language_reach: reach_name(s.language_reach),
            language_weight: (s.language_weight != 0).then_some(s.language_weight),
            fallback_languages: s.fallback_languages,
            skill_levels_off: s.skill_levels_off,
            regions: FlowSeq(s.regions),
            skills_off: FlowSeq(s.skills_off),
            near: s.near,
            prefer_regions: FlowSeq(s.prefer_regions),
            prefer_skills: s.prefer_skills.into_iter().map(SkillYaml::from).collect(),
            rank_max: non_default(9, s.rank_max),
            skip_if_nobody: s.skip_if_nobody,
        };
        let overflow = |o: api::Overflow| OverflowYaml {
            after: format_millis(o.after_ms.into()),
            queue: o.queue,
            waiting_min: non_default(0, o.waiting_min),
            no_agent: o.no_agent,
            service_level_below: format_percent(o.service_level_below),
        };
        Self {
            id: q.id,
            schedule: q.schedule,
            steps: q.steps.into_iter().map(step).collect(),
            offer_timeout: optional_duration(q.offer_timeout_ms),
            wrap_up: optional_duration(q.wrap_up_ms),
            wait_max: optional_duration(q.wait_ms_max),
            waiting_max: (q.waiting_max != 0).then_some(q.waiting_max),
            ageing: optional_duration(q.ageing_ms),
            answer_target: optional_duration(q.answer_target_ms),
            overflow: q.overflow.into_iter().map(overflow).collect(),
            sticky: optional_duration(q.sticky_ms),
            hold_agent: optional_duration(q.hold_agent_ms),
            hold_team: optional_duration(q.hold_team_ms),
            priority: non_default(0, q.priority),
            vip_priority: non_default(0, q.vip_priority),
            service_level: format_percent(q.service_level),
            strategy: non_default_choice(&STRATEGIES, q.strategy),
            offer_to: non_default(1, q.offer_to),
            auto_accept: q.auto_accept,
            decline_reasons: q.decline_reasons,
            refusal: q
                .refusal_ms
                .filter(|ms| *ms != REFUSAL_MS)
                .map(|ms| format_millis(ms.into())),
            ignored_max: non_default(IGNORED_MAX, q.ignored_max),
            staff_min: non_default(0, q.staff_min),
            languages: FlowSeq(q.languages),
        }
    }
}

impl From<api::Agent> for AgentYaml {
    fn from(a: api::Agent) -> Self {
        let language = |l: api::SpokenLanguage| LanguageYaml {
            language: l.language,
            level: level_name(l.level),
        };
        let mut how = a.served;
        let served = |queue: String| {
            let at = how.iter().position(|s| s.queue == queue);
            match at.map(|at| how.swap_remove(at)) {
                Some(s) => ServedQueueYaml::As {
                    queue,
                    rank: s.rank.max(1),
                    chats_max: non_default(0, s.chats_max),
                },
                None => ServedQueueYaml::Plain(queue),
            }
        };
        let ramp = |r: api::RampUp| RampUpYaml {
            until: rfc3339(r.until_ms).unwrap_or_default(),
            capacity: r.capacity,
        };
        Self {
            id: a.id,
            name: a.name,
            region: a.region,
            schedule: a.schedule,
            languages: a.languages.into_iter().map(language).collect(),
            skills: a.skills.into_iter().map(SkillYaml::from).collect(),
            queues: FlowSeq(a.queues.into_iter().map(served).collect()),
            capacity: a.capacity,
            extra: non_default(0, a.extra),
            ramp_up: a.ramp_up.into_iter().map(ramp).collect(),
            team: a.team,
            share: non_default(SHARE_DEFAULT, a.share),
            bot: a.bot,
        }
    }
}

impl From<api::SkillLevel> for SkillYaml {
    fn from(s: api::SkillLevel) -> Self {
        Self {
            skill: s.skill,
            level: s.level,
        }
    }
}
