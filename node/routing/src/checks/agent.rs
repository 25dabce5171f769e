//! Validates agents and regions.

use super::{CheckResult, PendingConfig, check_id, check_language, check_unique, invalid};
use crate::chat::unknown_object;
use crate::limits::*;
use crate::model::*;
use crate::offer::{check_length, check_range};

impl PendingConfig<'_> {
    pub(super) fn check_agent(&self, agent: &Agent, at: &str) -> CheckResult {
        check_id(&format!("{at}.id"), agent.id.as_str())?;
        check_length(&format!("{at}.name"), &agent.name, 1, NAME_BYTES_MAX)?;
        self.require_region(&format!("{at}.region"), &agent.region)?;
        if let Some(schedule) = &agent.schedule {
            self.require_schedule(&format!("{at}.schedule"), schedule)?;
        }
        if !agent.team.is_empty() {
            check_id(&format!("{at}.team"), &agent.team)?;
        }
        let field = format!("{at}.languages");
        let count = agent.languages.len() as u64;
        check_range(&field, count, 1, AGENT_LANGUAGES_MAX as u64)?;
        for (i, spoken) in agent.languages.iter().enumerate() {
            check_language(&format!("{field}[{i}].language"), &spoken.language)?;
        }
        let spoken = agent.languages.iter().map(|l| &l.language);
        check_unique(&field, ".language", spoken)?;
        check_skills(&format!("{at}.skills"), &agent.skills, AGENT_SKILLS_MAX)?;
        self.check_agent_queues(agent, at)?;
        check_capacity(agent, at)
    }

    fn check_agent_queues(&self, agent: &Agent, at: &str) -> CheckResult {
        let field = format!("{at}.queues");
        let count = agent.queues.len() as u64;
        check_range(&field, count, 1, AGENT_QUEUES_MAX as u64)?;
        for (i, served) in agent.queues.iter().enumerate() {
            let at = format!("{field}[{i}]");
            self.queue(&served.queue)
                .ok_or_else(|| unknown_object(&at, "queue", served.queue.as_str()))?;
            check_range(
                &format!("{at}.rank"),
                served.rank.into(),
                1,
                RANK_MAX.into(),
            )?;
            let most = served.chats_max.into();
            check_range(&format!("{at}.chats_max"), most, 0, CAPACITY_MAX.into())?;
        }
        check_unique(&field, "", agent.queues.iter().map(|s| &s.queue))
    }

    pub(super) fn check_neighbours(&self, region: &Region, at: &str) -> CheckResult {
        let field = format!("{at}.neighbours");
        let count = region.neighbours.len() as u64;
        check_range(&field, count, 0, NEIGHBOURS_MAX as u64)?;
        for (i, near) in region.neighbours.iter().enumerate() {
            let field = format!("{field}[{i}]");
            self.require_region(&field, near)?;
            if *near == region.id {
                let problem = "is the region itself";
                return Err(invalid(field, problem, "name other regions"));
            }
        }
        check_unique(&field, "", region.neighbours.iter())
    }
}

fn check_capacity(agent: &Agent, at: &str) -> CheckResult {
    let capacity = agent.capacity.into();
    check_range(&format!("{at}.capacity"), capacity, 1, CAPACITY_MAX.into())?;
    check_range(
        &format!("{at}.extra"),
        agent.extra.into(),
        0,
        CAPACITY_MAX.into(),
    )?;
    check_range(
        &format!("{at}.share"),
        agent.share.into(),
        1,
        SHARE_MAX.into(),
    )?;
    let field = format!("{at}.ramp_up");
    check_range(&field, agent.ramp_up.len() as u64, 0, RAMPS_MAX as u64)?;
    for (i, ramp) in agent.ramp_up.iter().enumerate() {
        let at = format!("{field}[{i}]");
        check_range(&format!("{at}.capacity"), ramp.capacity.into(), 1, capacity)?;
        if !(0..=TIME_MAX).contains(&ramp.until) {
            let problem = format!("{} is not a valid time", ramp.until);
            let fix = format!("give 0 to {TIME_MAX}");
            return Err(invalid(format!("{at}.until"), problem, fix));
        }
        let before = i.checked_sub(1).map(|b| agent.ramp_up[b].until);
        if before.is_some_and(|before| before >= ramp.until) {
            return Err(invalid(
                format!("{at}.until"),
                "does not come after the one before",
                "order them by rising time",
            ));
        }
    }
    Ok(())
}

/// Validates a list of skills with levels.
pub(crate) fn check_skills(field: &str, skills: &[SkillLevel], most: usize) -> CheckResult {
    check_range(field, skills.len() as u64, 0, most as u64)?;
    for (i, skill) in skills.iter().enumerate() {
        check_id(&format!("{field}[{i}].skill"), skill.skill.as_str())?;
        let level = format!("{field}[{i}].level");
        check_range(&level, skill.level.into(), 1, SKILL_LEVEL_MAX.into())?;
    }
    check_unique(field, ".skill", skills.iter().map(|s| &s.skill))
}
