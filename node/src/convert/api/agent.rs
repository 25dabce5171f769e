//! Converts agents to and from the public API.

use meridian_proto::livechat::v1 as api;
use meridian_routing::effect::Reject;
use meridian_routing::ids::*;
use meridian_routing::limits;
use meridian_routing::model::*;

use super::{invalid, level_from_api, optional_id, parse_tag, skills_from_api};

pub(super) fn agent_from_api(at: &str, a: &api::Agent) -> Result<Agent, Reject> {
    let mut languages = Vec::new();
    for (i, l) in a.languages.iter().enumerate() {
        let at = format!("{at}.languages[{i}]");
        languages.push(LanguageLevel {
            language: parse_tag(&format!("{at}.language"), &l.language)?,
            level: level_from_api(&format!("{at}.level"), l.level)?,
        });
    }
    let ramp = |r: &api::RampUp| Ramp {
        until: r.until_ms,
        capacity: r.capacity,
    };
    Ok(Agent {
        id: AgentId::from(a.id.clone()),
        name: a.name.clone(),
        region: RegionId::from(a.region.clone()),
        team: a.team.clone(),
        schedule: optional_id(&a.schedule, ScheduleId::from),
        languages,
        skills: skills_from_api(&a.skills),
        queues: served_queues_from_api(at, a)?,
        capacity: a.capacity,
        extra: a.extra,
        ramp_up: a.ramp_up.iter().map(ramp).collect(),
        share: match a.share {
            0 => limits::SHARE_DEFAULT,
            given => given,
        },
        bot: a.bot,
    })
}

/// Returns the agent's queues, each with its rank and chat limit.
fn served_queues_from_api(at: &str, a: &api::Agent) -> Result<Vec<QueueAssignment>, Reject> {
    let mut queues: Vec<QueueAssignment> = a.queues.iter().map(|q| q.as_str().into()).collect();
    for (i, how) in a.served.iter().enumerate() {
        let field = format!("{at}.served[{i}].queue");
        if a.served[..i].iter().any(|s| s.queue == how.queue) {
            let problem = format!("'{}' is named twice", how.queue);
            return Err(invalid(&field, problem, "remove one"));
        }
        let Some(served) = queues.iter_mut().find(|s| s.queue.as_str() == how.queue) else {
            let problem = format!("'{}' is not among the agent's queues", how.queue);
            return Err(invalid(&field, problem, "name it in queues too"));
        };
        served.rank = if how.rank == 0 { 1 } else { how.rank };
        served.chats_max = how.chats_max;
    }
    Ok(queues)
}

pub(super) fn skills_to_api(skills: &[SkillLevel]) -> Vec<api::SkillLevel> {
    let skill = |s: &SkillLevel| api::SkillLevel {
        skill: s.skill.to_string(),
        level: s.level,
    };
    skills.iter().map(skill).collect()
}

pub(crate) fn agent_to_api(a: &Agent) -> api::Agent {
    let language = |l: &LanguageLevel| api::SpokenLanguage {
        language: l.language.to_string(),
        level: l.level as i32,
    };
    let has_overrides = |s: &&QueueAssignment| s.rank != 1 || s.chats_max != 0;
    let served = |s: &QueueAssignment| api::ServedQueue {
        queue: s.queue.to_string(),
        rank: s.rank,
        chats_max: s.chats_max,
    };
    let ramp = |r: &Ramp| api::RampUp {
        until_ms: r.until,
        capacity: r.capacity,
    };
    api::Agent {
        id: a.id.to_string(),
        name: a.name.clone(),
        region: a.region.to_string(),
        team: a.team.clone(),
        schedule: a
            .schedule
            .as_ref()
            .map(|s| s.to_string())
            .unwrap_or_default(),
        languages: a.languages.iter().map(language).collect(),
        skills: skills_to_api(&a.skills),
        queues: a.queues.iter().map(|s| s.queue.to_string()).collect(),
        served: a.queues.iter().filter(has_overrides).map(served).collect(),
        capacity: a.capacity,
        extra: a.extra,
        ramp_up: a.ramp_up.iter().map(ramp).collect(),
        share: a.share,
        bot: a.bot,
    }
}
