//! Makes a proposal: the model chooses each change, and replays decide how many are needed.

use std::collections::{BTreeMap, BTreeSet};

use meridian_proto::livechat::v1 as api;
use meridian_report_store::report::is_known_language;

use super::changes::{ADDED_MAX, apply_changes, build_speaker};
use super::coverage::Coverage;
use super::demand::{Demand, count_chats, speaks};
use super::search::{Move, MoveSearch, Position, PositionSearch, Recruit, Rota, describe_move};
use super::team::Team;
use super::{Judge, StaffingError};

/// The share by which a team must exceed its goal to need no change. A replay errs by as much.
const MET_MARGIN: f64 = 0.005;
/// The share by which added speakers aim above the goal, so that most weeks reach it.
const ADDED_MARGIN: f64 = 0.015;
/// The share by which moves aim above the goal. They cost no hours.
const MOVED_MARGIN: f64 = 0.04;
/// The distance from the aim at which a number of added speakers is good enough.
const TOLERANCE: f64 = 0.01;
/// Maximum number of replays with added speakers.
pub(super) const ADDED_CHECKS_MAX: usize = 4;

/// A proposal, and the share of visitors who met the goal in its replay.
pub(super) struct Checked {
    pub changes: Vec<api::StaffingChange>,
    pub share: f64,
}

/// Proposes changes that reach `goal`, a share of 1.
pub(super) fn make_proposal(
    team: &Team,
    demand: &mut Demand,
    judge: &mut Judge,
    goal: f64,
    move_only: bool,
) -> Result<Checked, StaffingError> {
    let mut best = Checked {
        changes: Vec::new(),
        share: judge.measure(team.state),
    };
    if best.share >= goal + MET_MARGIN {
        return Ok(best);
    }

    let staff = demand.count_staff(team);
    let profiles = Vec::from_iter(team.members.iter().map(|m| demand.add_profile(&m.agent)));
    let recruits = list_recruits(team, demand);
    let mut draft = Draft {
        team,
        demand,
        recruits: &recruits,
        moves: Vec::new(),
        positions: Vec::new(),
    };

    let mut rota = Rota::new(&demand.model, &staff);
    let enough = rota.count_reached() + (goal + MOVED_MARGIN - best.share) * draft.count_visitors();
    let search = MoveSearch {
        team,
        profiles: &profiles,
        coverage: Coverage::read(team)?,
        chats: demand.forecast.count_chats(),
        sentences: BTreeSet::new(),
    };
    draft.moves = search.run(&mut rota, enough);

    if !draft.moves.is_empty() {
        let moved = draft.check(judge, 0)?;
        if moved.share > best.share {
            best = moved;
        } else {
            draft.moves.clear();
            rota = Rota::new(&demand.model, &staff);
        }
    }
    if move_only || best.share >= goal + MET_MARGIN {
        return Ok(best);
    }
    draft.add_speakers(rota, judge, best, goal + ADDED_MARGIN)
}

/// Returns one recruit for each language of the visitors, or else one without a language.
fn list_recruits(team: &Team, demand: &mut Demand) -> Vec<Recruit> {
    let known = demand.list_languages().into_iter();
    let known = known.filter(|language| is_known_language(language));
    let mut kinds = Vec::from_iter(known.map(|language| vec![language.to_owned()]));
    if kinds.is_empty() {
        kinds.push(Vec::new());
    }

    Vec::from_iter(kinds.into_iter().map(|languages| {
        let speaker = build_speaker(team, demand, &languages);
        let mut is_local = vec![false; team.offices.len()];
        for member in &team.members {
            is_local[member.office] |= languages.iter().all(|it| speaks(&member.agent, it));
        }

        Recruit {
            languages,
            profile: demand.add_profile(&speaker),
            is_local,
        }
    }))
}

/// The changes that the search has found, in its order.
struct Draft<'a> {
    team: &'a Team<'a>,
    demand: &'a Demand<'a>,
    recruits: &'a [Recruit],
    moves: Vec<Move>,
    /// The added speakers, each with their gain.
    positions: Vec<(Position, f64)>,
}

impl Draft<'_> {
    /// Returns the expected number of visitors who count.
    fn count_visitors(&self) -> f64 {
        let streams = self.demand.forecast.streams.iter();
        let streams = streams.zip(&self.demand.model.streams);
        let counted = streams.filter(|(_, stream)| stream.is_counted);
        counted.map(|(stream, _)| count_chats(stream)).sum()
    }

    /// Finds the number of added speakers whose replay reaches `aim`, by the secant method.
    ///
    /// The model tells how the speakers share the gain between two replays.
    fn add_speakers(
        mut self,
        mut rota: Rota,
        judge: &mut Judge,
        start: Checked,
        aim: f64,
    ) -> Result<Checked, StaffingError> {
        let mut search = PositionSearch {
            offices: &self.team.offices,
            recruits: self.recruits,
            sentences: BTreeSet::new(),
        };
        let visitors = self.count_visitors();
        // The estimated share with each number of added speakers, and the replayed one with some.
        let mut estimates = vec![rota.count_reached() / visitors];
        let mut replays = BTreeMap::from([(0, start)]);

        for _ in 0..ADDED_CHECKS_MAX {
            let wanted = interpolate(&estimates, &replays, aim);
            while estimates[estimates.len() - 1] < wanted
                && self.positions.len() < ADDED_MAX
                && let Some(position) = search.add_best(&mut rota)
            {
                self.positions.push(position);
                estimates.push(rota.count_reached() / visitors);
            }

            // If the aim is out of reach, the last point is not worth its many speakers.
            let highest = estimates[estimates.len() - 1];
            let wanted = if highest < wanted - TOLERANCE {
                highest - TOLERANCE
            } else {
                wanted
            };
            let count = estimates.iter().position(|estimate| *estimate >= wanted);
            let count = count.unwrap_or(self.positions.len());
            if replays.contains_key(&count) {
                break;
            }
            let checked = self.check(judge, count)?;
            let is_close = (checked.share - aim).abs() <= TOLERANCE;
            replays.insert(count, checked);
            if is_close {
                break;
            }
        }

        // The fewest speakers who are enough, or else the fewest who do about as well as any.
        let highest = replays.values().map(|c| c.share).fold(0.0, f64::max);
        let enough = highest.min(aim) - TOLERANCE;
        let mut replays = replays.into_values();
        replays
            .find(|checked| checked.share >= enough)
            .ok_or(StaffingError::UselessSpeakers)
    }

    /// Replays the moves with the first `count` added speakers.
    fn check(&self, judge: &mut Judge, count: usize) -> Result<Checked, StaffingError> {
        let mut changes = self.group_moves();
        changes.extend(self.group_positions(count));
        changes.sort_by(|a, b| b.0.total_cmp(&a.0));
        let changes = Vec::from_iter(changes.into_iter().map(|(_, change)| change));

        let edit = apply_changes(self.team, self.demand, &changes)?;
        Ok(Checked {
            changes,
            share: judge.measure(&edit.state),
        })
    }

    /// Returns the sentences about moves, each after its gain.
    fn group_moves(&self) -> Vec<(f64, api::StaffingChange)> {
        let mut sentences = BTreeMap::<_, (f64, api::StaffingChange)>::new();
        for step in &self.moves {
            let member = &self.team.members[step.member];
            let sentence = sentences.entry(describe_move(member, step.offset));
            let (gain, change) = sentence.or_default();

            *gain += step.gain;
            change.region_id.clone_from(&member.agent.region);
            change.before = member.shift.as_ref().map(|shift| shift.to_api(0));
            change.after = member.shift.as_ref().map(|shift| shift.to_api(step.offset));
            change.people.push(api::StaffingPerson {
                agent_id: member.agent.id.clone(),
                ..Default::default()
            });
        }
        sentences.into_values().collect()
    }

    /// Returns the sentences about the first `count` added speakers, each after its gain.
    fn group_positions(&self, count: usize) -> Vec<(f64, api::StaffingChange)> {
        let mut sentences = BTreeMap::<_, (f64, api::StaffingChange)>::new();
        for (position, own_gain) in &self.positions[..count] {
            let (gain, change) = sentences.entry(position).or_default();
            let office = &self.team.offices[position.office];

            *gain += own_gain;
            change.region_id.clone_from(&office.region.id);
            change.added += 1;
            change
                .languages
                .clone_from(&self.recruits[position.recruit].languages);
            change.after = Some(position.shift.to_api(0));
        }
        sentences.into_values().collect()
    }
}

/// Returns the estimate at which a replay would reach `aim`. It follows the line through the two
/// replays that are nearest to the aim.
fn interpolate(estimates: &[f64], replays: &BTreeMap<usize, Checked>, aim: f64) -> f64 {
    let points = replays
        .iter()
        .map(|(count, c)| (estimates[*count], c.share));
    let mut points = Vec::from_iter(points);
    points.sort_by(|a, b| (a.1 - aim).abs().total_cmp(&(b.1 - aim).abs()));

    let (estimate, share) = points[0];
    let other = points.get(1).filter(|other| other.0 != estimate);
    let slope = other.map_or(1.0, |other| (other.1 - share) / (other.0 - estimate));
    estimate + (aim - share) / slope.clamp(0.5, 2.0)
}
