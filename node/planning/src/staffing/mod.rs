//! Answers "Whom do you need?": needed against scheduled speakers, and a proposal.
//!
//! # Problem
//! Formulas for staffing are fast, but know no router. Replays are true, but too slow and too noisy
//! to choose among thousands of shifts.
//!
//! # Idea
//! Compute it, then verify it. A [`model`] built on Erlang A chooses each change. A few replays on
//! the real router decide how many changes the goal needs. docs/internals/staffing.md has more.
//!
//! # Rejected alternatives
//! - A search over replays finds less than the formula, in far more time.
//! - Erlang A for each language alone asks for one person per language, even at night.

mod changes;
mod coverage;
mod demand;
mod erlang;
mod hours;
mod model;
mod proposal;
mod search;
mod table;
mod team;
#[cfg(test)]
mod tests;

use meridian_core::model::effect::Reject;
use meridian_core::state::State;
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::{to_duration, to_timestamp};
use meridian_report_store::report::is_known_language;
use meridian_roster::RosterError;

use self::changes::{ADDED_MAX, apply_changes};
use self::demand::Demand;
use self::hours::Week;
use self::proposal::{ADDED_CHECKS_MAX, make_proposal};
use self::team::Team;
use crate::forecast::{Forecast, Noise, list_shifts};
use crate::measurement::VisitorTally;
use crate::runs::run_parallel;

/// The goal of a question that names none, in percent.
const GOAL_DEFAULT: u32 = 80;
/// Number of chats that one check replays, if that takes no more than [`CHECK_WEEKS_MAX`].
const CHECK_CHATS: f64 = 10_000.0;
/// Maximum number of weeks that one check replays.
const CHECK_WEEKS_MAX: u64 = 6;

/// An error of a staffing question.
#[derive(Debug, thiserror::Error)]
pub enum StaffingError {
    /// A region does not exist.
    #[error("there is no region '{0}'")]
    UnknownOffice(String),
    /// A pinned agent does not exist.
    #[error("there is no agent '{0}' to pin; give an agent's id")]
    UnknownAgent(String),
    /// The limits of a region are no times of day.
    #[error("the hours of region '{0}' are invalid; use HH:MM, such as 09:30")]
    Hours(String),
    /// A chosen shift lies outside the limits of the office with this name.
    #[error("an added shift lies outside the hours of {0}; ask for a new proposal")]
    OutsideLimits(String),
    /// A chosen move does not fit the person with this name.
    #[error("the shifts of '{0}' cannot move like this; ask for a new proposal")]
    Unmovable(String),
    /// A chosen change adds nobody, too many, or speakers whom no visitor needs.
    #[error("add 1 to {ADDED_MAX} speakers of the visitors' languages; ask for a new proposal")]
    UselessSpeakers,
    /// The core rejects a change.
    #[error("{0}")]
    Rejected(#[from] Reject),
    /// The coverage of a queue is unknown.
    #[error("{0}")]
    Coverage(#[from] RosterError),
}

/// The answer to a staffing question.
pub struct StaffingAnswer {
    /// The needed speakers and the changes.
    pub staffing: api::Staffing,
    /// The state with the changes, for a replay.
    pub state: State,
}

/// Answers a question about the week of a forecast, whose scope has the question's target.
///
/// The shifts of `fixed_agent_ids` stay. `report` gets the finished share of the work, 0 to 1. The
/// same input always gives the same proposal.
///
/// # Errors
/// The question's offices or chosen changes do not fit the configuration.
pub fn propose(
    state: &State,
    forecast: &Forecast,
    question: &api::StaffingQuestion,
    fixed_agent_ids: &[String],
    report: &mut dyn FnMut(f64),
) -> Result<StaffingAnswer, StaffingError> {
    let percent = Some(question.goal.min(99)).filter(|goal| *goal > 0);
    let percent = percent.unwrap_or(GOAL_DEFAULT);
    let goal = f64::from(percent) / 100.0;
    let mut counted = forecast.streams.iter().filter(|stream| stream.is_counted);
    let any_language = question.any_language || !counted.any(|s| is_known_language(&s.language));

    let pinned = &question.pinned_agent_ids;
    let is_known = |id: &&String| state.agents().contains_key(&id.as_str().into());
    if let Some(id) = pinned.iter().find(|id| !is_known(id)) {
        return Err(StaffingError::UnknownAgent(id.clone()));
    }

    let week = Week {
        start: forecast.week.start,
    };
    let team = Team::read(state, week, &question.offices, |agent| {
        let is_in_scope = agent.queues.iter().any(|id| forecast.scope.contains(id));
        is_in_scope && !fixed_agent_ids.contains(&agent.id) && !pinned.contains(&agent.id)
    })?;
    let mut demand = Demand::new(forecast, &team, any_language);
    let mut judge = Judge::new(forecast, any_language, report);

    let (mut edit, share) = if let Some(chosen) = &question.chosen {
        let edit = apply_changes(&team, &demand, &chosen.changes)?;
        let share = judge.measure(&edit.state);
        (edit, share)
    } else {
        let made = make_proposal(&team, &mut demand, &mut judge, goal, question.move_only)?;
        (apply_changes(&team, &demand, &made.changes)?, made.share)
    };

    // The router prefers speakers under any goal. Only the table can do without them.
    demand.ignores_languages = any_language;
    let changed = Team::read(&edit.state, week, &[], |_| false)?;
    let [scheduled, proposed] = [&team, &changed].map(|team| demand.count_staff(team));
    let languages = table::build_rows(&demand, goal, &scheduled, &proposed);
    for (change, agents) in edit.changes.iter_mut().zip(&edit.agents) {
        change.eases = table::find_eased(&demand, &languages, [&team, &changed], agents);
    }

    let staffing = api::Staffing {
        week_starts_at: to_timestamp(week.start),
        shortages: table::list_shortages(&languages),
        languages,
        offices: table::list_offices(&team, &forecast.scope),
        changes: edit.changes,
        goal: percent,
        target: to_duration(demand.target),
        reaches_goal: share >= goal,
        scheduled_hours: sum_scheduled_hours(&team, forecast),
    };
    Ok(StaffingAnswer {
        staffing,
        state: edit.state,
    })
}

/// Returns the weekly hours of the people who serve the forecast's scope.
fn sum_scheduled_hours(team: &Team, forecast: &Forecast) -> f64 {
    let agents = team.members.iter().map(|member| &member.agent);
    let agents = agents.filter(|a| a.queues.iter().any(|id| forecast.scope.contains(id)));
    let shifts =
        agents.flat_map(|a| list_shifts(team.state, &a.id.as_str().into(), forecast.week.clone()));
    shifts.fold(0.0, |sum, shift| {
        sum + (shift.end - shift.start).as_secs_f64()
    }) / 3_600.0
}

/// Replays configurations on the real router, each with the same visitors.
struct Judge<'a> {
    forecast: Forecast,
    any_language: bool,
    /// Number of finished checks.
    checks: usize,
    report: &'a mut dyn FnMut(f64),
}

impl<'a> Judge<'a> {
    fn new(forecast: &Forecast, any_language: bool, report: &'a mut dyn FnMut(f64)) -> Self {
        // Each hour varies as much as in the forecast, but on its own. That keeps the mean result,
        // which a few busy days would otherwise decide.
        let Noise { day, hour, .. } = forecast.noise;
        let mut forecast = forecast.clone();
        forecast.noise.day = 0.0;
        forecast.noise.hour = day.hypot(hour);

        Self {
            forecast,
            any_language,
            checks: 0,
            report,
        }
    }

    /// Returns the share of the visitors whose answer meets the goal; 1 if there are none.
    fn measure(&mut self, state: &State) -> f64 {
        let forecast = &self.forecast;
        let weeks = (CHECK_CHATS / forecast.count_chats().max(1.0)).ceil() as u64;
        let mut tallies = Vec::new();
        run_parallel(
            weeks.clamp(1, CHECK_WEEKS_MAX),
            |week| forecast.play(state, week).visitors,
            |tally| tallies.push(tally),
        );

        // The team is checked as it is, with the moves, and with added speakers.
        self.checks += 1;
        (self.report)(self.checks as f64 / (2 + ADDED_CHECKS_MAX) as f64);

        let visitors: VisitorTally = tallies.into_iter().sum();
        let percent = if self.any_language {
            visitors.answered_in_time()
        } else {
            visitors.language_service_level()
        };
        percent.map_or(1.0, |percent| percent / 100.0)
    }
}
