//! Searches greedily for moves and for added speakers, with the analytic model.
//!
//! Slots are independent. So the gain of a change is a sum over the slots in which it adds or
//! removes an agent. Those terms are cached until the staff of their slot changes.

use std::collections::{BTreeMap, BTreeSet};

use super::coverage::Coverage;
use super::hours::{DAY_MINUTES, DailyHours, SLOT_MINUTES, SLOTS};
use super::model::{Estimate, Model};
use super::team::{MainShift, Member, Office, Team};

/// The gain that justifies moving a person, as a share of the chats of an average person.
const PERSON_COST: f64 = 0.015;
/// The further gain that justifies a new sentence, as a share of the chats of an average person.
const SENTENCE_COST: f64 = 0.25;
/// The share of all chats that justifies a new sentence in a team of any size.
const SENTENCE_COST_MAX: f64 = 0.004;
/// The least of either gain, in chats a week.
const COST_MIN: f64 = 0.5;
/// The share by which each hour of a move raises its cost.
const COST_PER_HOUR: f64 = 0.15;
/// Maximum number of sentences about moves, and of those about added speakers.
const SENTENCES_MAX: usize = 50;
/// The lengths of an added shift, in hours.
const ADDED_HOURS: [i64; 3] = [4, 6, 8];
/// The hours that a further person seems to cost. They favour long shifts on many days.
const PERSON_HOURS: f64 = 8.0;
/// The further hours that a new sentence seems to cost.
const SENTENCE_HOURS: f64 = 12.0;
/// The factor on the hours of a speaker in an office in which nobody speaks the language.
const FOREIGN_OFFICE_FACTOR: f64 = 1.5;
/// The share of its best day's gain that a day needs for an added shift.
const DAY_GAIN_MIN: f64 = 0.4;
/// The least gain of an added hour, in chats.
const HOURLY_GAIN_MIN: f64 = 0.1;

/// The staff of each slot, as the changes so far leave it.
pub(super) struct Rota<'a> {
    model: &'a Model,
    /// The agents on shift, by slot and profile.
    staff: Vec<Vec<f64>>,
    estimates: Vec<Estimate>,
    /// The gain for each agent of a profile who leaves (false) or joins (true), by slot.
    slopes: Vec<BTreeMap<(usize, bool), Estimate>>,
}

impl<'a> Rota<'a> {
    pub fn new(model: &'a Model, staff: &[Vec<f64>]) -> Self {
        let mut staff = staff.to_vec();
        for agents in &mut staff {
            agents.resize(model.profiles.len(), 0.0);
        }

        Self {
            model,
            estimates: Vec::from_iter((0..SLOTS).map(|slot| model.estimate(slot, &staff[slot]))),
            staff,
            slopes: vec![BTreeMap::new(); SLOTS],
        }
    }

    /// Returns the visitors of the week whose answer meets the goal.
    pub fn count_reached(&self) -> f64 {
        self.estimates.iter().map(|slot| slot.reached).sum()
    }

    fn find_slope(&mut self, slot: usize, profile: usize, is_joining: bool) -> Estimate {
        let slope = self.slopes[slot].entry((profile, is_joining));
        *slope.or_insert_with(|| {
            let mut staff = self.staff[slot].clone();
            let leaving = staff[profile].clamp(1e-3, 1.0);
            let step = if is_joining { 1.0 } else { -leaving };
            staff[profile] += step;

            let mut slope = Estimate::default();
            slope.add(1.0 / step, self.model.estimate(slot, &staff));
            slope.add(-1.0 / step, self.estimates[slot]);
            slope
        })
    }

    /// Returns the gain if the agents of a profile change by `steps` in each slot.
    fn estimate_gain(&mut self, profile: usize, steps: &[f64]) -> Estimate {
        let mut gain = Estimate::default();
        for (slot, step) in steps.iter().enumerate().filter(|(_, step)| **step != 0.0) {
            gain.add(*step, self.find_slope(slot, profile, *step > 0.0));
        }
        gain
    }

    fn change(&mut self, profile: usize, steps: &[f64]) {
        for (slot, step) in steps.iter().enumerate().filter(|(_, step)| **step != 0.0) {
            self.staff[slot][profile] += step;
            self.estimates[slot] = self.model.estimate(slot, &self.staff[slot]);
            self.slopes[slot].clear();
        }
    }
}

/// The move of one person's shifts.
#[derive(Clone, Copy)]
pub(super) struct Move {
    /// The member's number.
    pub member: usize,
    /// The delay, in minutes.
    pub offset: i64,
    /// The gain, in chats a week.
    pub gain: f64,
}

/// The parts that the moves of one sentence share: the office, the shift and the offset.
pub(super) type MoveSentence<'a> = (usize, Option<&'a MainShift>, i64);

pub(super) fn describe_move(member: &Member, offset: i64) -> MoveSentence<'_> {
    (member.office, member.shift.as_ref(), offset)
}

/// The search for moves.
pub(super) struct MoveSearch<'a> {
    pub team: &'a Team<'a>,
    /// The profile of each member.
    pub profiles: &'a [usize],
    pub coverage: Coverage,
    /// The expected chats of the week.
    pub chats: f64,
    pub sentences: BTreeSet<MoveSentence<'a>>,
}

impl MoveSearch<'_> {
    /// Makes the best move until none is worth its trouble, or `enough` visitors meet the goal.
    ///
    /// A move mostly lowers the gain of the others. So only the best one is estimated again.
    pub fn run(mut self, rota: &mut Rota, enough: f64) -> Vec<Move> {
        let members = &self.team.members;
        let movable = (0..members.len()).filter(|number| !members[*number].offsets.is_empty());
        let mut scores = BTreeMap::from_iter(movable.map(|number| (number, f64::INFINITY)));
        let mut moves = Vec::new();
        // The members whose score is up to date.
        let mut fresh = BTreeMap::new();

        while rota.count_reached() < enough {
            let Some((&number, &score)) = scores.iter().max_by(|a, b| a.1.total_cmp(b.1)) else {
                break;
            };
            let next = if score > 0.0 {
                Some(number)
            } else {
                scores.keys().copied().find(|n| !fresh.contains_key(n))
            };
            let Some(number) = next else { break };

            if let Some(&Some(best)) = fresh.get(&number) {
                self.make_move(rota, best);
                moves.push(best);
                scores.remove(&number);
                fresh.clear();
            } else {
                let best = self.find_best_move(rota, number);
                scores.insert(number, best.map_or(0.0, |(score, _)| score));
                fresh.insert(number, best.map(|(_, best)| best));
            }
        }
        moves
    }

    /// Returns a member's best move with its gain after costs, if that is positive.
    fn find_best_move(&self, rota: &mut Rota, number: usize) -> Option<(f64, Move)> {
        let member = &self.team.members[number];
        let mut options = Vec::from_iter(member.offsets.iter().filter_map(|&offset| {
            let cost = self.compute_cost(member, offset)?;
            let gain = rota.estimate_gain(self.profiles[number], &self.list_steps(member, offset));
            let option = Move {
                member: number,
                offset,
                gain: gain.worth,
            };
            (gain.reached > 0.0 && gain.worth > cost).then_some((gain.worth - cost, option))
        }));

        options.sort_by(|a, b| b.0.total_cmp(&a.0));
        let mut options = options.into_iter();
        options.find(|(_, option)| self.coverage.allows(number, member, option.offset))
    }

    /// Returns the gain that a move must exceed; `None` = there are too many sentences.
    fn compute_cost(&self, member: &Member, offset: i64) -> Option<f64> {
        let hours = offset.abs() as f64 / 60.0;
        let people = self.team.members.len() as f64;
        let person = (PERSON_COST / people * self.chats).max(COST_MIN);
        let person = person * (1.0 + COST_PER_HOUR * hours);
        if self.sentences.contains(&describe_move(member, offset)) {
            return Some(person);
        }

        let share = (SENTENCE_COST / people).min(SENTENCE_COST_MAX);
        let sentence = (share * self.chats).max(COST_MIN);
        (self.sentences.len() < SENTENCES_MAX).then_some(person + sentence)
    }

    /// Returns the change of a member's presence in each slot.
    fn list_steps(&self, member: &Member, offset: i64) -> Vec<f64> {
        let [before, after] =
            [0, offset].map(|o| self.team.week.cover_slots(&member.list_spans(o)));
        Vec::from_iter(
            after
                .iter()
                .zip(before)
                .map(|(after, before)| after - before),
        )
    }

    fn make_move(&mut self, rota: &mut Rota, best: Move) {
        let member = &self.team.members[best.member];
        let steps = self.list_steps(member, best.offset);
        rota.change(self.profiles[best.member], &steps);
        self.coverage.record_move(best.member, member, best.offset);
        self.sentences.insert(describe_move(member, best.offset));
    }
}

/// A speaker whom an office could add.
pub(super) struct Recruit {
    pub languages: Vec<String>,
    pub profile: usize,
    /// True for each office in which somebody speaks the language.
    pub is_local: Vec<bool>,
}

/// The weekly shift of an added speaker.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// The recruit's number.
    pub recruit: usize,
    /// The office's number.
    pub office: usize,
    pub shift: MainShift,
}

/// The search for added speakers.
pub(super) struct PositionSearch<'a> {
    pub offices: &'a [Office],
    pub recruits: &'a [Recruit],
    pub sentences: BTreeSet<Position>,
}

impl PositionSearch<'_> {
    /// Adds the speaker who gains most for each hour. Returns their position and their gain; `None`
    /// if no speaker is worth their hours.
    pub fn add_best(&mut self, rota: &mut Rota) -> Option<(Position, f64)> {
        let mut best: Option<(f64, Position, f64)> = None;
        for (number, recruit) in self.recruits.iter().enumerate() {
            let slopes = (0..SLOTS).map(|slot| rota.find_slope(slot, recruit.profile, true));
            let slopes = Vec::from_iter(slopes.map(|slope| slope.worth));

            for office in 0..self.offices.len() {
                for (shift, gain) in list_shifts(&self.offices[office], &slopes) {
                    let position = Position {
                        recruit: number,
                        office,
                        shift,
                    };
                    let score = self.score(&position, gain);
                    if score > best.as_ref().map_or(0.0, |(score, ..)| *score) {
                        best = Some((score, position, gain));
                    }
                }
            }
        }

        let (_, position, gain) = best?;
        let mut steps = vec![0.0; SLOTS];
        for day in &position.shift.days {
            let slots = list_slots(&self.offices[position.office], *day, position.shift.hours);
            slots.for_each(|slot| steps[slot] = 1.0);
        }
        rota.change(self.recruits[position.recruit].profile, &steps);
        self.sentences.insert(position.clone());
        Some((position, gain))
    }

    /// Returns the gain for each hour that a position seems to cost; 0 = it is out of the question.
    fn score(&self, position: &Position, gain: f64) -> f64 {
        let MainShift { hours, days } = &position.shift;
        let hours = (hours.length * days.len() as i64) as f64 / 60.0;
        let is_new = !self.sentences.contains(position);
        if gain < HOURLY_GAIN_MIN * hours || is_new && self.sentences.len() >= SENTENCES_MAX {
            return 0.0;
        }

        let mut cost = hours + PERSON_HOURS;
        if is_new {
            cost += SENTENCE_HOURS;
        }
        if !self.recruits[position.recruit].is_local[position.office] {
            cost *= FOREIGN_OFFICE_FACTOR;
        }
        gain / cost
    }
}

/// Returns the shifts that an office could add, each with the sum of `slopes` over its slots.
fn list_shifts(office: &Office, slopes: &[f64]) -> Vec<(MainShift, f64)> {
    let starts = (0..DAY_MINUTES).step_by(60);
    let hours = starts.flat_map(|from| {
        ADDED_HOURS.map(|hours| DailyHours {
            from,
            length: 60 * hours,
        })
    });

    let mut shifts = Vec::new();
    for hours in hours.filter(|hours| office.limits.contains(*hours)) {
        let gains: [f64; 7] =
            std::array::from_fn(|day| list_slots(office, day, hours).map(|s| slopes[s]).sum());
        let least = DAY_GAIN_MIN * gains.into_iter().fold(0.0, f64::max);

        // One bad day is chance, so it does not split the working week or the weekend.
        let parts = [0..5, 5..7].map(|days| {
            let good = Vec::from_iter(days.clone().filter(|day| gains[*day] > least));
            let is_usual = 2 * good.len() > days.len();
            if is_usual { days.collect() } else { good }
        });
        let days = parts.concat();
        if !days.is_empty() {
            let gain = days.iter().map(|day| gains[*day]).sum();
            shifts.push((MainShift { hours, days }, gain));
        }
    }
    shifts
}

/// Returns the slots of local hours on a day, where 0 is Monday.
fn list_slots(office: &Office, day: usize, hours: DailyHours) -> impl Iterator<Item = usize> {
    let start = office.monday + ((day as i64 * DAY_MINUTES + hours.from) / SLOT_MINUTES) as usize;
    (start..start + (hours.length / SLOT_MINUTES) as usize).map(|slot| slot % SLOTS)
}
