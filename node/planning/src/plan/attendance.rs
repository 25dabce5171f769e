//! Decides when agents are at work in a replay.
//!
//! An agent whose hours are the same in both variants comes and goes as recorded. Any other follows
//! their schedule in both, and misses as much of it as they really did. Otherwise a schedule would
//! always beat the record.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::ops::Range;

use meridian_core::ids::AgentId;
use meridian_core::model::{Presence, Span};
use meridian_core::state::State;
use meridian_proto::livechat::v1 as api;
use meridian_time::{Millis, UtcTime};

use super::history::History;
use crate::chance::Dice;
use crate::simulator::PresenceChange;

/// The length of the breaks that stand for missed time.
const BLOCK_MS: Millis = Millis::from_mins(30);

/// An agent's status from one event to their next.
pub(super) struct RecordedStatus {
    at: UtcTime,
    presence: Presence,
    on_shift: bool,
}

impl RecordedStatus {
    pub(super) fn new(at: UtcTime, changed: &api::AgentChanged) -> Self {
        let presence = match changed.presence() {
            api::Presence::Available => Presence::Available,
            api::Presence::Offline => Presence::Offline,
            // Unlike a break, this is never rejected.
            _ => Presence::Finishing,
        };

        Self {
            at,
            presence,
            on_shift: changed.on_shift,
        }
    }
}

/// The working time of one agent in one variant.
#[derive(Clone)]
pub(super) enum Attendance {
    /// The agent comes and goes as recorded.
    Recorded(Vec<PresenceChange>),
    /// The agent is available for a share of their shifts.
    Scheduled(Vec<Range<UtcTime>>, f64),
}

impl Attendance {
    /// Draws an agent's changes of presence.
    pub(super) fn draw(&self, id: &AgentId, seed: u64) -> Vec<PresenceChange> {
        match self {
            Self::Recorded(changes) => changes.clone(),
            Self::Scheduled(shifts, share) => {
                let shifts = shifts.iter().cloned();
                Vec::from_iter(shifts.flat_map(|shift| draw_shift(id, shift, *share, seed)))
            }
        }
    }
}

/// Returns the attendance of the people of `state`, which is either `current` or `planned`.
pub(super) fn plan_attendance(
    history: &History,
    state: &State,
    current: &State,
    planned: &State,
) -> BTreeMap<AgentId, Attendance> {
    let team_share = measure_attendance(history, current, history.statuses.keys());
    let people = state.agents().iter().filter(|(_, a)| !a.config.bot);

    BTreeMap::from_iter(people.map(|(id, _)| {
        let [before, after] = [current, planned].map(|state| {
            let has_schedule = state.agents().get(id)?.config.schedule.is_some();
            Some(has_schedule.then(|| list_own_shifts(history, state, id)))
        });

        let attendance = if after.is_none() || before == after {
            Attendance::Recorded(replay_statuses(history, current, id))
        } else {
            let share = measure_attendance(history, current, [id]).or(team_share);
            Attendance::Scheduled(list_own_shifts(history, state, id), share.unwrap_or(1.0))
        };
        (id.clone(), attendance)
    }))
}

/// Returns an agent's shifts in the period. One without a schedule has those of their region.
fn list_own_shifts(history: &History, state: &State, id: &AgentId) -> Vec<Range<UtcTime>> {
    let schedule = state.agents().get(id).and_then(|agent| {
        if agent.config.schedule.is_some() {
            return state.agent_schedule(&agent.config);
        }
        let region = state.regions().get(&agent.config.region)?;
        state.schedules().get(&region.schedule)
    });

    let Range { start, end } = history.period;
    let spans = schedule.map(|schedule| schedule.clip_spans(Span { start, end }, Millis::ZERO));
    Vec::from_iter(spans.iter().flatten().map(|span| span.start..span.end))
}

fn replay_statuses(history: &History, current: &State, id: &AgentId) -> Vec<PresenceChange> {
    let schedule = current.agent_schedule(&current.agents()[id].config);
    let statuses = history.statuses.get(id).map_or(&[][..], Vec::as_slice);
    let earlier = statuses.partition_point(|status| status.at <= history.period.start);

    let relevant = statuses[earlier.saturating_sub(1)..].iter();
    Vec::from_iter(relevant.map(|status| PresenceChange {
        overtime: status.on_shift && schedule.is_some_and(|hours| !hours.contains(status.at)),
        ..PresenceChange::new(status.at, id, status.presence)
    }))
}

/// Returns the share of their scheduled time for which agents were available; `None` if they had
/// no such time, or never came.
fn measure_attendance<'a>(
    history: &History,
    current: &State,
    agents: impl IntoIterator<Item = &'a AgentId>,
) -> Option<f64> {
    let mut scheduled = Millis::ZERO;
    let mut attended = Millis::ZERO;
    for id in agents {
        let statuses = history.statuses.get(id).map_or(&[][..], Vec::as_slice);
        let ends = statuses.iter().skip(1).map(|next| next.at);
        let spans = statuses.iter().zip(ends.chain([history.period.end]));
        let available = spans.filter(|(status, _)| status.presence == Presence::Available);

        for shift in list_own_shifts(history, current, id) {
            let overlaps = available.clone().map(|(status, end)| {
                (end.min(shift.end) - status.at.max(shift.start)).max(Millis::ZERO)
            });
            attended += overlaps.sum::<Millis>();
            scheduled += shift.end - shift.start;
        }
    }
    (attended > Millis::ZERO).then(|| attended.as_millis() as f64 / scheduled.as_millis() as f64)
}

/// Draws the presence in one shift. An agent misses the same half hours in every variant.
fn draw_shift(
    id: &AgentId,
    shift: Range<UtcTime>,
    attendance: f64,
    seed: u64,
) -> impl Iterator<Item = PresenceChange> {
    let blocks = (shift.start.period(BLOCK_MS)..=(shift.end - Millis::ONE).period(BLOCK_MS)).map(
        move |block| {
            let luck = BuildHasherDefault::<DefaultHasher>::new().hash_one((seed, id, block));
            let presence = if Dice::new(luck).draw_fraction() <= attendance {
                Presence::Available
            } else {
                Presence::Finishing
            };
            PresenceChange::new(
                shift.start.max(UtcTime::from_period(block, BLOCK_MS)),
                id,
                presence,
            )
        },
    );

    blocks.chain([PresenceChange::new(shift.end, id, Presence::Offline)])
}
