//! Converts a generated organisation to a cluster configuration.

use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use meridian_proto::livechat::v1 as api;
use meridian_traffic::coverage::is_open;
use meridian_traffic::format::{Duration, Level};
use meridian_traffic::organisation::{self, OrgSchedule, Organisation};

use crate::time_scale::TimeScale;

/// Resolution of shifts, in simulated ms.
const GRAIN_MS: i64 = 300_000;
/// Margins of the schedules before and after the run, in simulated ms.
const BEFORE_MS: i64 = 6 * 3_600_000;
const AFTER_MS: i64 = 12 * 3_600_000;
/// Minimum offer timeout in ms. An offer must outlast a global round trip and a failover.
const OFFER_TIMEOUT_MS_MIN: u32 = 3_000;

/// Returns the open hours of a schedule as wall-clock spans, with margins around the run.
pub fn spans(schedule: &OrgSchedule, time_scale: &TimeScale) -> Vec<api::UtcSpan> {
    let Ok(zone) = TimeZoneDatabase::bundled().get(&schedule.time_zone) else {
        return Vec::new();
    };
    let mut spans: Vec<api::UtcSpan> = Vec::new();
    let mut at = time_scale.from - BEFORE_MS;
    while at < time_scale.from + time_scale.span_ms + AFTER_MS {
        let open = Timestamp::from_millisecond(at).is_ok_and(|t| is_open(schedule, &zone, t));
        if open {
            let (from_ms, to_ms) = (time_scale.wall_ms(at), time_scale.wall_ms(at + GRAIN_MS));
            match spans.last_mut() {
                Some(last) if last.to_ms == from_ms => last.to_ms = to_ms,
                _ => spans.push(api::UtcSpan { from_ms, to_ms }),
            }
        }
        at += GRAIN_MS;
    }
    spans
}

/// Builds the whole configuration. Durations are divided by `speedup`, and `spans` resolves the
/// schedules.
pub fn build_configuration(
    organisation: &Organisation,
    speedup: f64,
    spans: impl Fn(&OrgSchedule) -> Vec<api::UtcSpan>,
) -> api::Configuration {
    let fallback = |f: &organisation::OrgFallback| api::LanguageFallback {
        language: f.language.clone(),
        accept: f.accept.clone(),
    };
    let region = |r: &organisation::OrgRegion| api::Region {
        id: r.id.to_string(),
        time_zone: r.time_zone.clone(),
        schedule: r.schedule.clone(),
        ..Default::default()
    };
    api::Configuration {
        workspace: Some(api::Workspace {
            name: organisation.workspace.name.clone(),
            fallbacks: organisation
                .workspace
                .fallbacks
                .iter()
                .map(fallback)
                .collect(),
            ..Default::default()
        }),
        regions: organisation.regions.iter().map(region).collect(),
        schedules: schedules(organisation, spans),
        queues: organisation
            .queues
            .iter()
            .map(|q| convert_queue(q, speedup))
            .collect(),
        agents: organisation.agents.iter().map(convert_agent).collect(),
    }
}

/// Builds only the schedules.
pub fn schedules(
    organisation: &Organisation,
    spans: impl Fn(&OrgSchedule) -> Vec<api::UtcSpan>,
) -> Vec<api::Schedule> {
    let schedule = |s: &OrgSchedule| api::Schedule {
        id: s.id.clone(),
        time_zone: s.time_zone.clone(),
        spans: spans(s),
        ..Default::default()
    };
    organisation.schedules.iter().map(schedule).collect()
}

/// Returns a duration divided by `speedup`, in ms.
pub fn scaled_ms(length: Duration, speedup: f64) -> u32 {
    (length.ms as f64 / speedup) as u32
}

fn convert_queue(q: &organisation::OrgQueue, speedup: f64) -> api::Queue {
    let scale = |d: &Duration| scaled_ms(*d, speedup);
    let step = |s: &organisation::OrgStep| api::RelaxationStep {
        after_ms: scale(&s.after),
        language_level: convert_level(s.language_level).into(),
        language_match: api::LanguageMatch::Near.into(),
        fallback_languages: s.fallback_languages,
        lower_skills_by: s.lower_skills_by,
        regions: s.regions.iter().map(ToString::to_string).collect(),
        ..Default::default()
    };
    let overflow = |o: &organisation::OrgOverflow| api::Overflow {
        after_ms: scale(&o.after),
        queue: o.queue.clone(),
        ..Default::default()
    };
    api::Queue {
        id: q.id.clone(),
        schedule: q.schedule.clone().unwrap_or_default(),
        steps: q.steps.iter().map(step).collect(),
        offer_timeout_ms: scale(&q.offer_timeout).max(OFFER_TIMEOUT_MS_MIN),
        wrap_up_ms: scale(&q.wrap_up),
        max_wait_ms: scale(&q.max_wait).max(1_000),
        max_size: q.max_size,
        ageing_ms: scale(&q.ageing),
        service_level_threshold_ms: scale(&q.service_level_threshold),
        overflow: q.overflow.iter().map(overflow).collect(),
        sticky_ms: scale(&q.sticky),
        ..Default::default()
    }
}

fn convert_agent(a: &organisation::OrgAgent) -> api::Agent {
    let language = |l: &organisation::LanguageLevel| api::SpokenLanguage {
        language: l.language.clone(),
        level: convert_level(l.level).into(),
    };
    api::Agent {
        id: a.id.clone(),
        name: a.name.clone(),
        region: a.region.to_string(),
        schedule: a.schedule.clone().unwrap_or_default(),
        languages: a.languages.iter().map(language).collect(),
        skills: convert_skills(&a.skills),
        queues: a.queues.clone(),
        capacity: a.capacity,
        ..Default::default()
    }
}

/// Converts skills to their API type.
pub fn convert_skills(skills: &[organisation::SkillLevel]) -> Vec<api::SkillLevel> {
    let skill = |s: &organisation::SkillLevel| api::SkillLevel {
        skill: s.skill.clone(),
        level: s.level,
    };
    skills.iter().map(skill).collect()
}

fn convert_level(level: Level) -> api::LanguageLevel {
    match level {
        Level::Translated => api::LanguageLevel::Translated,
        Level::Working => api::LanguageLevel::Working,
        Level::Fluent => api::LanguageLevel::Fluent,
        Level::Native => api::LanguageLevel::Native,
    }
}
