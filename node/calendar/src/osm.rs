//! Imports and exports OpenStreetMap's `opening_hours`, such as
//! `Mo-Fr 09:00-13:00,14:00-18:00; PH off`.
//!
//! A library provides only the parser, because implementations disagree about repeated hours. This
//! module evaluates the rules per local day, and the plan resolves the instants.
//!
//! Supported:
//! - weekdays, `24/7` and `PH`
//! - time ranges of up to a day, split shifts and night shifts
//! - `off` for days and for times
//! - months, dates and date ranges, with or without a year
//! - rules after `;`, which replace, and after a comma, which add
//!
//! Dates and holidays become exceptions within the window of [`OsmContext`].
//!
//! A night shift runs to its end even if the next day is `off` or has its own rules. Some
//! implementations end it at midnight; [`lint()`] reports the affected rules.

mod lint;
mod rules;
mod spelling;
#[cfg(test)]
mod tests;
mod write;

use std::collections::BTreeSet;

use jiff::civil::{Date, Time};

use crate::preview::add_days;
use crate::{
    CalendarError, HORIZON_DAYS_MAX, MINUTES_A_DAY, WeeklyPlan, WeeklyShift, check_bounds,
};
use rules::{DAYS, Minutes, OsmRule};

pub use lint::lint;
pub use write::export;

/// Longest text, in bytes: room for an [`export`] with many dates, where OpenStreetMap allows 255
/// characters.
pub const TEXT_BYTES_MAX: usize = 32_768;

/// The holidays and date window needed to evaluate a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OsmContext {
    /// Public holidays. Without `PH` in the text they are closed.
    pub holidays: BTreeSet<Date>,
    /// First date for which dates and holidays become exceptions.
    pub from: Date,
    /// Length of the window in days, 1 to [`HORIZON_DAYS_MAX`].
    pub days: u32,
}

/// An import error. Every message names the invalid part and the fix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OsmError {
    /// The text does not follow the grammar.
    #[error("{at}: {problem}; {fix}")]
    Syntax {
        /// The rule.
        at: String,
        /// The problem.
        problem: String,
        /// The fix.
        fix: String,
    },
    /// The text is valid, but a plan cannot represent it.
    #[error("{at}: {part}; {fix}")]
    NotRepresentable {
        /// The rule.
        at: String,
        /// The unsupported part and the reason.
        part: String,
        /// The fix.
        fix: &'static str,
    },
    /// `PH` without a list of holidays.
    #[error("{at}: no public holidays are known; give an iCalendar file of them, or remove PH")]
    HolidaysUnknown {
        /// The rule.
        at: String,
    },
    /// The resulting plan is invalid.
    #[error(transparent)]
    Plan(#[from] CalendarError),
}

/// Parses a text into a plan in `zone`.
///
/// # Errors
/// Returns the first part that is invalid or cannot be represented.
pub fn import(text: &str, zone: &str, context: &OsmContext) -> Result<WeeklyPlan, OsmError> {
    check_bounds("days", context.days.into(), 1, HORIZON_DAYS_MAX.into())?;
    let mut rules = Vec::new();
    for rule in rules::parse_rules(text)? {
        rules.push(rule?);
    }
    let public = rules.iter().find(|r| r.days.holidays);
    if let Some(rule) = public.filter(|_| context.holidays.is_empty()) {
        let at = rule.at.clone();
        return Err(OsmError::HolidaysUnknown { at });
    }
    let evaluator = OsmEvaluator {
        rules: &rules,
        context,
    };
    let mut plan = WeeklyPlan {
        time_zone: zone.to_owned(),
        ..WeeklyPlan::default()
    };
    for (number, (_, day)) in DAYS.into_iter().enumerate() {
        evaluator.reject_cut_nights(RuleDay::Weekday(number))?;
        for (start, end) in evaluator.hours_on(RuleDay::Weekday(number))? {
            let (start, end) = to_times(start, end);
            plan.week.push(WeeklyShift { day, start, end });
        }
    }
    for date in evaluator.special_dates()? {
        evaluator.reject_cut_nights(RuleDay::Date(date))?;
        let hours = evaluator.hours_on(RuleDay::Date(date))?;
        let hours: Vec<_> = hours.into_iter().map(|(s, e)| to_times(s, e)).collect();
        if hours.is_empty() {
            plan.holidays.insert(date);
        } else if hours != plan.weekly_hours_on(date).collect::<Vec<_>>() {
            plan.exceptions.insert(date, hours);
        }
    }
    if public.is_none() {
        let closed = context.holidays.iter();
        let closed = closed.filter(|d| !plan.exceptions.contains_key(d)).copied();
        plan.holidays.extend(closed.collect::<Vec<_>>());
    }
    plan.validate()?;
    Ok(plan)
}

/// A day to evaluate: a weekday or a specific date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RuleDay {
    /// From Monday, 0 to 6.
    Weekday(usize),
    Date(Date),
}

impl RuleDay {
    fn previous(self) -> Result<Self, CalendarError> {
        Ok(match self {
            RuleDay::Weekday(day) => RuleDay::Weekday((day + 6) % 7),
            RuleDay::Date(date) => RuleDay::Date(add_days(date, -1)?),
        })
    }
}

/// Evaluates rules in their context.
struct OsmEvaluator<'a> {
    rules: &'a [OsmRule],
    context: &'a OsmContext,
}

impl OsmEvaluator<'_> {
    fn applies(&self, rule: &OsmRule, cell: RuleDay) -> bool {
        match cell {
            RuleDay::Weekday(day) => rule.days.every_week(day),
            RuleDay::Date(date) => rule
                .days
                .matches_date(date, self.context.holidays.contains(&date)),
        }
    }

    /// Returns the dates in the window to which a date or holiday rule applies.
    fn special_dates(&self) -> Result<Vec<Date>, CalendarError> {
        let mut dates = Vec::new();
        for n in 0..i64::from(self.context.days) {
            let date = add_days(self.context.from, n)?;
            let holiday = self.context.holidays.contains(&date);
            let special =
                |r: &OsmRule| r.days.by_date(holiday) && r.days.matches_date(date, holiday);
            if self.rules.iter().any(special) {
                dates.push(date);
            }
        }
        Ok(dates)
    }

    /// Returns a day's hours in order, as minutes from its midnight.
    fn hours_on(&self, cell: RuleDay) -> Result<Vec<Minutes>, OsmError> {
        let mut hours: Vec<Minutes> = Vec::new();
        for rule in self.rules.iter().filter(|r| self.applies(r, cell)) {
            if rule.replaces() {
                hours.clear();
            }
            match rule.open {
                true => hours.extend(&rule.times),
                false => rule
                    .times
                    .iter()
                    .for_each(|t| hours = subtract_range(&hours, *t)),
            }
            hours = merge_ranges(hours);
            let odd = |h: &&Minutes| h.0 >= MINUTES_A_DAY || h.1 - h.0 > MINUTES_A_DAY;
            if hours.iter().find(odd).is_some() {
                return Err(OsmError::NotRepresentable {
                    at: rule.at.clone(),
                    part: "leaves hours that begin after midnight, or last longer than a day"
                        .into(),
                    fix: "write each day's hours in one rule, from 00:00 on and to 24:00 where they go on",
                });
            }
        }
        Ok(hours)
    }

    /// Rejects `off` hours that overlap the previous day's night shift. Implementations disagree on
    /// their meaning.
    fn reject_cut_nights(&self, cell: RuleDay) -> Result<(), OsmError> {
        let before = self.hours_on(cell.previous()?)?;
        for rule in self.rules.iter().filter(|r| !r.open && !r.replaces()) {
            let touches = |n: &Minutes| {
                let times = rule.times.iter();
                times
                    .clone()
                    .any(|t| t.0 + MINUTES_A_DAY < n.1 && n.0 < t.1 + MINUTES_A_DAY)
            };
            if self.applies(rule, cell) && before.iter().any(touches) {
                return Err(OsmError::NotRepresentable {
                    at: rule.at.clone(),
                    part: "takes hours from a night that began the day before".into(),
                    fix: "end that night earlier instead",
                });
            }
        }
        Ok(())
    }
}

/// Sorts ranges and merges those that overlap. Adjacent ranges stay separate, as written.
fn merge_ranges(mut hours: Vec<Minutes>) -> Vec<Minutes> {
    hours.sort_unstable();
    let mut joined: Vec<Minutes> = Vec::with_capacity(hours.len());
    for (start, end) in hours {
        match joined.last_mut() {
            Some(last) if start < last.1 => last.1 = last.1.max(end),
            _ => joined.push((start, end)),
        }
    }
    joined
}

/// Subtracts a range from the hours.
fn subtract_range(hours: &[Minutes], (from, to): Minutes) -> Vec<Minutes> {
    let parts = hours
        .iter()
        .flat_map(|(start, end)| [(*start, (*end).min(from)), ((*start).max(to), *end)]);
    parts.filter(|(start, end)| start < end).collect()
}

fn to_times(start: i64, end: i64) -> (Time, Time) {
    // The remainders keep hour and minute in range.
    let time = |m: i64| Time::constant((m / 60 % 24) as i8, (m % 60) as i8, 0, 0);
    (time(start), time(end))
}
