//! Tells what changes for a waiting chat when its next step comes.

use std::collections::BTreeSet;

use crate::eligibility::{HoldScope, ResolvedStep};
use crate::ids::*;
use crate::index::{AgentGroupId, ChatGroupRows};
use crate::model::*;
use crate::state::{Chat, State};

/// The next step of a waiting chat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextStep {
    /// When it comes.
    pub at: Millis,
    /// Agents that it lets in and the present step does not.
    pub agents: usize,
    /// Those of them who are at work.
    pub at_work: usize,
    /// Differences from the present step, in words.
    pub changes: Vec<String>,
}

impl State {
    /// The next step of a chat that waits in a line at a stage; `None` after the last one.
    pub(crate) fn next_step(&self, chat: &Chat, rows: &ChatGroupRows, stage: usize) -> Option<NextStep> {
        let (now, next) = (&rows.steps[stage], rows.steps.get(stage + 1)?);
        // A chat that is held for one agent is not open to those who are alike.
        let let_in = |stage: usize| -> BTreeSet<AgentGroupId> {
            let rows_of = rows.fits[stage].iter();
            let open = rows_of.filter(|row| rows.held_for(stage, row).is_none());
            open.map(|row| row.agent_group).collect()
        };
        let (before, after) = (let_in(stage), let_in(stage + 1));
        let new = || after.difference(&before).map(|b| &self.index.agent_groups[*b]);
        Some(NextStep {
            at: chat.since + next.after,
            agents: new().map(|bench| bench.members.len()).sum(),
            at_work: new().map(|bench| bench.at_work).sum(),
            changes: self.changes(&rows.key.queue, now, next),
        })
    }

    fn changes(&self, queue: &QueueId, now: &ResolvedStep, next: &ResolvedStep) -> Vec<String> {
        let mut changes = Vec::new();
        let held = |stage: &ResolvedStep| stage.tiers.first().map(|way| way.only.clone());
        match (held(now), held(next)) {
            (Some(before), Some(after)) if before == after => {}
            (_, Some(HoldScope::Anyone)) => changes.push("no longer held".to_owned()),
            (_, Some(after)) => changes.push(format!("held for {after}")),
            (_, None) => {}
        }
        let step = |stage: &ResolvedStep| {
            let step = stage.tiers.first().map_or(0, |way| way.step);
            self.queues.get(queue)?.steps.get(step)
        };
        if let Some((now, next)) = step(now).zip(step(next)) {
            changes.extend(differences(now, next));
        }
        let known = |queue: &QueueId| now.reach.iter().any(|reach| reach.queue == *queue);
        let new = next.reach.iter().filter(|reach| !known(&reach.queue));
        changes.extend(new.map(|reach| match reach.conditions.is_empty() {
            true => format!("also queue '{}'", reach.queue),
            false => format!("also queue '{}' if its conditions hold", reach.queue),
        }));
        changes
    }
}

/// What a step asks of agents and the one before it does not, or the other way round.
fn differences(now: &RelaxationStep, next: &RelaxationStep) -> Vec<String> {
    let mut changes = Vec::new();
    let mut add = |differs: bool, what: String| {
        if differs {
            changes.push(what);
        }
    };
    add(
        now.language_level != next.language_level,
        format!("language level {}", level_word(next.language_level)),
    );
    let (near, far) = (now.language_distance_max, next.language_distance_max);
    let reach = if far > near { "more" } else { "less" };
    add(near != far, format!("{reach} distant languages"));
    add(
        next.language_weight_min < now.language_weight_min && !next.fallback_languages,
        "the visitor's other languages".to_owned(),
    );
    add(
        next.fallback_languages && !now.fallback_languages,
        "fallback languages".to_owned(),
    );
    add(
        now.skill_levels_off != next.skill_levels_off,
        format!("skill levels {} lower than wanted", next.skill_levels_off),
    );
    for skill in &next.skills_off {
        let new = !now.skills_off.contains(skill);
        add(new, format!("without skill '{skill}'"));
    }
    let regions = match next.near {
        Some(0) => "only the chat's own region".to_owned(),
        Some(near) => format!("the chat's region and {near} nearest"),
        None if next.regions.is_empty() => "every region".to_owned(),
        None => {
            let regions: Vec<_> = next.regions.iter().map(|r| r.as_str()).collect();
            format!("regions {}", regions.join(", "))
        }
    };
    let before = (now.near, &now.regions);
    add(before != (next.near, &next.regions), regions);
    add(
        now.rank_max != next.rank_max,
        format!("agents up to rank {}", next.rank_max),
    );
    changes
}

fn level_word(level: Level) -> &'static str {
    match level {
        Level::Translated => "translated",
        Level::Working => "working",
        Level::Fluent => "fluent",
        Level::Native => "native",
    }
}
