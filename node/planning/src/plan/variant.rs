//! The configurations of a plan, and their replay.

use std::collections::{BTreeMap, BTreeSet};

use meridian_admin_api::plan::ApplyPlan;
use meridian_core::command::ConfigChange;
use meridian_core::ids::AgentId;
use meridian_core::model::language::UNDETERMINED;
use meridian_core::model::{Agent, LanguageLevel, Level, Presence, QueueAssignment};
use meridian_core::state::State;
use meridian_engine::convert::api::{changes_from_api, resolve_schedule};
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;
use meridian_report_store::report::strip_subtags;
use meridian_time::{Millis, UtcTime};

use super::PlanError;
use super::attendance::{Attendance, plan_attendance};
use super::history::History;
use super::summary::{RunFigures, SHIFT_HOURS};
use crate::measurement::Measurement;
use crate::simulator::{People, PresenceChange, configure_state, simulate};

/// The time after the period in which its last visitors are served.
const RUN_OUT_MS: Millis = Millis::HOUR;

/// The id of the extra speaker, and of their schedule.
const SPEAKER_ID: &str = "plan.extra-speaker";

/// One answer to "what if": a configuration with its people.
#[derive(Clone)]
pub(super) struct Variant<'a> {
    history: &'a History,
    state: State,
    attendance: BTreeMap<AgentId, Attendance>,
    /// Additional chats, in percent.
    busier: u32,
    /// True if the capacity costs have changed, so that the recorded weights are outdated.
    is_reweighed: bool,
}

/// Returns the current and the planned configuration, at the start of the period.
pub(super) fn build_states(setup: &api::PlanSetup) -> Result<(State, State), PlanError> {
    let start = UtcTime::from_millis(setup.starts_at.to_millis());
    let mut current = State::default();
    let changes = changes_from_api(&setup.current.clone().unwrap_or_default(), start)?;
    configure_state(&mut current, start, changes)?;

    let mut planned = current.clone();
    if let Some(change) = &setup.change {
        let apply = ApplyPlan::from_request(&current, change, start)
            .map_err(|status| PlanError::Configuration(status.message().to_owned()))?;
        configure_state(&mut planned, start, apply.changes)?;
    }

    for group in &setup.without {
        if !planned
            .agents()
            .values()
            .any(|a| is_member(&a.config, group))
        {
            return Err(PlanError::NobodyMatches(group.clone()));
        }
    }

    // A called bot would take the chats that the record shows it has handed over.
    for state in [&mut current, &mut planned] {
        let mut workspace = state.workspace().clone();
        if !std::mem::take(&mut workspace.bots).is_empty() {
            configure_state(state, start, vec![ConfigChange::PutWorkspace(workspace)])?;
        }
    }
    Ok((current, planned))
}

/// Returns the variants without and with the changes.
pub(super) fn build_variants<'a>(
    history: &'a History,
    setup: &api::PlanSetup,
    current: State,
    planned: State,
) -> (Variant<'a>, Variant<'a>) {
    let mut attendance = plan_attendance(history, &planned, &current, &planned);
    attendance.retain(|id, _| {
        let agent = &planned.agents()[id].config;
        !setup.without.iter().any(|group| is_member(agent, group))
    });

    let is_reweighed = current.workspace().capacity_costs != planned.workspace().capacity_costs;
    let replayed = Variant {
        history,
        attendance: plan_attendance(history, &current, &current, &planned),
        state: current,
        busier: 0,
        is_reweighed: false,
    };
    let changed = Variant {
        history,
        state: planned,
        attendance,
        busier: setup.busier,
        is_reweighed,
    };
    (replayed, changed)
}

fn is_member(agent: &Agent, group: &str) -> bool {
    match group.split_once('=') {
        Some(("region", id)) => agent.region.as_str() == id,
        Some(("team", id)) => agent.team.as_deref() == Some(id),
        Some(("agent", id)) => agent.id.as_str() == id,
        _ => false,
    }
}

impl Variant<'_> {
    /// Replays the period once. A seed gives the same luck in every variant.
    pub(super) fn play(&self, seed: u64) -> RunFigures {
        let attendance = self.attendance.iter();
        let mut people = People {
            visits: self.history.draw_visits(seed, self.busier),
            presence: attendance.flat_map(|(id, a)| a.draw(id, seed)).collect(),
            slowdown: self.history.slowdown,
        };
        if self.is_reweighed {
            people.visits.iter_mut().for_each(|v| v.chat.weight = None);
        }

        let period = self.history.period.clone();
        let until = period.end + RUN_OUT_MS;
        let mut measurement = Measurement::new(period);
        simulate(self.state.clone(), 1, people, until, &mut measurement);
        RunFigures::from(&measurement)
    }

    /// Returns this variant with one more agent, who attends the speaker's shift every day.
    pub(super) fn add_speaker(&self, speaker: &api::PlanSpeaker) -> Result<Self, PlanError> {
        let mut helped = self.clone();
        let period = &self.history.period;
        let Some(agent) = self.build_speaker(&speaker.language) else {
            return Ok(helped);
        };

        let (day, hour) = (Millis::DAY, Millis::HOUR);
        let days = period.start.period(day) - 1..=period.end.period(day);
        let starts = days.map(|number| {
            UtcTime::from_period(number, day) + i64::from(speaker.from_hour()) * hour
        });
        let length = i64::from(SHIFT_HOURS) * hour;
        let schedule = api::Schedule {
            id: SPEAKER_ID.to_owned(),
            spans: Vec::from_iter(starts.map(|at| api::UtcSpan::from_millis(at, at + length))),
            ..api::Schedule::default()
        };

        let presence = PresenceChange::new(period.start, &agent.id, Presence::Available);
        let attendance = Attendance::Recorded(vec![presence]);
        helped.attendance.insert(agent.id.clone(), attendance);
        let changes = vec![
            ConfigChange::PutSchedule(resolve_schedule("speaker", &schedule, period.start)?),
            ConfigChange::PutAgent(agent),
        ];
        configure_state(&mut helped.state, period.start, changes)?;
        Ok(helped)
    }

    /// Copies a speaker of a language, or else teaches it to any person. The copy serves all
    /// queues in which that language was wanted.
    fn build_speaker(&self, language: &str) -> Option<Agent> {
        let is_wanted = |tag: &str| strip_subtags(tag) == language;
        let people = self.state.agents().values().map(|agent| &agent.config);
        let model = people.filter(|agent| !agent.bot).max_by_key(|agent| {
            let mut spoken = agent.languages.iter();
            spoken.any(|own| is_wanted(own.language.as_str()))
        })?;

        let chats = self.history.visits.iter().map(|visit| &visit.chat);
        let wanted = chats.filter(|chat| is_wanted(chat.languages[0].language.as_str()));
        let mut queues = BTreeSet::from_iter(wanted.map(|chat| &chat.queue));
        queues.retain(|queue| self.state.queues().contains_key(queue));

        let mut agent = Agent {
            id: SPEAKER_ID.into(),
            schedule: Some(SPEAKER_ID.into()),
            queues: Vec::from_iter(queues.iter().map(|q| QueueAssignment::from(q.as_str()))),
            ramp_up: Vec::new(),
            ..model.clone()
        };
        if language != UNDETERMINED {
            agent
                .languages
                .retain(|own| !is_wanted(own.language.as_str()));
            agent.languages.push(LanguageLevel {
                language: language.into(),
                level: Level::Native,
            });
        }
        Some(agent).filter(|agent| !agent.queues.is_empty())
    }
}
