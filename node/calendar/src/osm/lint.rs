//! Finds likely mistakes in an `opening_hours` text.

use std::collections::BTreeSet;

use super::rules::{self, DAYS, Minutes, OsmRule};
use super::{OsmContext, OsmError, OsmEvaluator, RuleDay, subtract_range};
use crate::lint::{check_shift_length, format_minutes};
use crate::{CalendarError, LintFinding, MINUTES_A_DAY};

/// Returns all errors, unsupported parts and likely mistakes in a text. `context` is as for
/// [`super::import`], but may have no holidays.
pub fn lint(text: &str, context: &OsmContext) -> Vec<LintFinding> {
    let misspelt = super::spelling::find_syntax_errors(text);
    if !misspelt.is_empty() {
        return misspelt.iter().map(LintFinding::from).collect();
    }
    let read = match rules::parse_rules(text) {
        Ok(read) => read,
        Err(error) => return vec![LintFinding::from(&error)],
    };
    let mut found = Vec::new();
    let mut rules = Vec::new();
    for rule in read {
        match rule {
            Ok(rule) => rules.push(rule),
            Err(error) => found.push(LintFinding::from(&error)),
        }
    }
    found.extend(check_each_rule(&rules, context));
    match check_interactions(&rules, context) {
        Ok(more) => found.extend(more),
        Err(error) => found.push(LintFinding::from(&error)),
    }
    if found.is_empty() {
        // Some errors appear only in the complete plan. The zone does not affect them.
        let import = super::import(text, "UTC", context);
        found.extend(import.err().map(|e| LintFinding::from(&e)));
    }
    found
}

impl From<&OsmError> for LintFinding {
    fn from(error: &OsmError) -> Self {
        match error {
            OsmError::Syntax { at, problem, fix } => Self::new(at, problem, fix),
            OsmError::NotRepresentable { at, part, fix } => Self::new(at, part, *fix),
            OsmError::HolidaysUnknown { at } => Self::new(
                at,
                "no public holidays are known",
                "give an iCalendar file of them, or remove PH",
            ),
            OsmError::Plan(error) => Self::from(error),
        }
    }
}

/// Checks each rule in isolation.
fn check_each_rule(rules: &[OsmRule], context: &OsmContext) -> Vec<LintFinding> {
    let mut found = Vec::new();
    for (i, rule) in rules.iter().enumerate() {
        let mut report =
            |problem: String, fix: &str| found.push(LintFinding::new(&rule.at, problem, fix));
        if rule.comment {
            report("its comment is lost".into(), "put it where people read it");
        }
        if rule.days.holidays && context.holidays.is_empty() {
            let at = rule.at.clone();
            let missing = LintFinding::from(&OsmError::HolidaysUnknown { at });
            report(missing.problem, &missing.fix);
        }
        if rule.late {
            report(
                "ends after 26:00, which some parsers reject".into(),
                "write a night as 22:00-06:00",
            );
        }
        if rule.open && rule.hourless {
            let fix = suggest_hours(&rule.text, rules.get(i + 1));
            report("has no hours, so it is open for 24 hours".into(), &fix);
        }
        let first = rule.times.iter().enumerate();
        for (i, (start, end)) in first {
            if let Some((problem, fix)) = check_shift_length(*start, *end).filter(|_| rule.open) {
                report(problem, &fix);
            }
            if rule.times[..i].iter().any(|t| *start < t.1 && t.0 < *end) {
                let hours = format_hours((*start, *end));
                report(
                    format!("{hours} overlaps an earlier range of the same rule"),
                    "write each time range once",
                );
            }
        }
    }
    found
}

/// Suggests hours for a rule that has none: often a ';' was written for a comma, and the next rule
/// has them.
fn suggest_hours(text: &str, next: Option<&OsmRule>) -> String {
    let joined = next
        .filter(|next| next.open && !next.hourless)
        .map(|next| format!("{text},{}", next.text))
        .filter(|joined| opening_hours_syntax::parse(joined).is_ok_and(|e| e.rules.len() == 1));
    match joined {
        Some(joined) => format!("write {joined} if that is meant, or {text} 00:00-24:00"),
        None => format!("write {text} 00:00-24:00 if that is meant, or its hours"),
    }
}

/// A rule and the days on which it applies.
struct RuleWithDays<'a> {
    rule: &'a OsmRule,
    cells: BTreeSet<RuleDay>,
}

/// Checks the interactions between rules.
fn check_interactions(
    rules: &[OsmRule],
    context: &OsmContext,
) -> Result<Vec<LintFinding>, CalendarError> {
    let evaluator = OsmEvaluator { rules, context };
    let mut cells: Vec<_> = (0..7).map(RuleDay::Weekday).collect();
    cells.extend(evaluator.special_dates()?.into_iter().map(RuleDay::Date));
    let placed: Vec<_> = rules
        .iter()
        .map(|rule| {
            let applies = |c: &&RuleDay| match c {
                RuleDay::Weekday(_) => evaluator.applies(rule, **c),
                // Weekly rules are expected to be overridden on specific dates.
                RuleDay::Date(date) => {
                    evaluator.applies(rule, **c)
                        && rule.days.by_date(context.holidays.contains(date))
                }
            };
            let cells = cells.iter().filter(applies).copied().collect();
            RuleWithDays { rule, cells }
        })
        .collect();

    let mut found = check_always_open(rules);
    for (i, earlier) in placed.iter().enumerate() {
        if earlier.cells.is_empty() && !earlier.rule.days.holidays {
            let (from, days) = (context.from, context.days);
            let problem = format!("applies to none of the {days} days from {from} on");
            found.push(LintFinding::new(
                &earlier.rule.at,
                problem,
                "correct its dates or remove it",
            ));
        }
        let mut reported = false;
        for later in &placed[i + 1..] {
            let shared: BTreeSet<_> = earlier.cells.intersection(&later.cells).copied().collect();
            if !earlier.rule.open || !later.rule.open || shared.is_empty() {
                continue;
            }
            if later.rule.adds {
                found.extend(check_overlap(earlier, later, &shared));
            } else if let Some(finding) = check_lost_hours(earlier, later, &shared) {
                found.push(finding);
                reported = true;
                break;
            }
        }
        if earlier.rule.open && !reported && is_shadowed(earlier, &placed[i + 1..]) {
            let problem = "has no effect: later rules replace it on all its days";
            found.push(LintFinding::new(&earlier.rule.at, problem, "remove it"));
        }
        found.extend(check_overridden_dates(
            &evaluator,
            earlier,
            &placed[i + 1..],
        ));
        found.extend(check_cut_night(earlier, &placed[i + 1..])?);
    }
    Ok(found)
}

fn check_always_open(rules: &[OsmRule]) -> Vec<LintFinding> {
    let all_week = |r: &&OsmRule| {
        r.open && r.times == [(0, MINUTES_A_DAY)] && (0..7).all(|day| r.days.every_week(day))
    };
    let rule = rules.iter().find(all_week).filter(|_| rules.len() > 1);
    let finding = rule.map(|rule| {
        let problem = "is combined with other rules: days that they do not cover are open";
        let fix = "write 00:00-24:00 on the days that are open, or remove the other rules";
        LintFinding::new(&rule.at, problem, fix)
    });
    finding.into_iter().collect()
}

fn check_overlap(
    earlier: &RuleWithDays<'_>,
    later: &RuleWithDays<'_>,
    shared: &BTreeSet<RuleDay>,
) -> Option<LintFinding> {
    let meets = |t: &&Minutes| earlier.rule.times.iter().any(|e| t.0 < e.1 && e.0 < t.1);
    let times = later.rule.times.iter().find(meets)?;
    let problem = format!(
        "{} overlaps {} on {}",
        format_hours(*times),
        earlier.rule.at,
        format_days(shared)
    );
    Some(LintFinding::new(
        &later.rule.at,
        problem,
        "write each time range once",
    ))
}

/// Reports hours that a rule after ';' drops from an earlier rule. Overriding only some days is
/// normal, unless the hours are disjoint.
fn check_lost_hours(
    earlier: &RuleWithDays<'_>,
    later: &RuleWithDays<'_>,
    shared: &BTreeSet<RuleDay>,
) -> Option<LintFinding> {
    let left = later
        .rule
        .times
        .iter()
        .fold(earlier.rule.times.clone(), |left, t| {
            subtract_range(&left, *t)
        });
    let apart = left == earlier.rule.times;
    let same_days = earlier.cells.is_subset(&later.cells);
    if left.is_empty() || !(apart || same_days) {
        return None;
    }
    let hours: Vec<_> = left.into_iter().map(format_hours).collect();
    let problem = format!(
        "replaces {} on {}, so that {} is lost",
        earlier.rule.at,
        format_days(shared),
        hours.join(",")
    );
    let fix = "write ', ' in place of ';' to add, or remove the earlier rule";
    Some(LintFinding::new(&later.rule.at, problem, fix))
}

fn is_shadowed(rule: &RuleWithDays<'_>, later: &[RuleWithDays<'_>]) -> bool {
    let replaced = |cell| {
        later
            .iter()
            .any(|l| l.rule.replaces() && l.cells.contains(cell))
    };
    !rule.cells.is_empty() && rule.cells.iter().all(replaced)
}

/// Reports a date rule that a later weekly rule overrides.
fn check_overridden_dates(
    evaluator: &OsmEvaluator<'_>,
    rule: &RuleWithDays<'_>,
    later: &[RuleWithDays<'_>],
) -> Option<LintFinding> {
    let weekly = |l: &&RuleWithDays<'_>| l.rule.open && l.rule.replaces();
    later.iter().filter(weekly).find_map(|later| {
        let undoes = |c: &&RuleDay| {
            matches!(c, RuleDay::Date(_))
                && evaluator.applies(later.rule, **c)
                && !later.cells.contains(c)
        };
        let first = rule.cells.iter().find(undoes)?;
        let day = format_days(&BTreeSet::from([*first]));
        let problem = format!("{} comes later and replaces it on {day}", later.rule.at);
        Some(LintFinding::new(
            &rule.rule.at,
            problem,
            "put rules for dates and holidays last",
        ))
    })
}

/// Reports a night shift that runs into a day that a later rule replaces.
fn check_cut_night(
    rule: &RuleWithDays<'_>,
    later: &[RuleWithDays<'_>],
) -> Result<Option<LintFinding>, CalendarError> {
    let Some(night) = rule
        .rule
        .times
        .iter()
        .find(|t| rule.rule.open && t.1 > MINUTES_A_DAY)
    else {
        return Ok(None);
    };
    for later in later.iter().filter(|l| l.rule.replaces()) {
        for cell in &later.cells {
            let before = cell.previous()?;
            let begun = match (before, cell) {
                // The night before a date may come from a weekly rule.
                (RuleDay::Date(date), RuleDay::Date(_)) => {
                    rule.rule.days.matches_date(date, false) && !later.cells.contains(&before)
                }
                _ => rule.cells.contains(&before) && !later.cells.contains(&before),
            };
            if begun {
                let end = format_minutes(night.1 - MINUTES_A_DAY);
                let problem = format!(
                    "its night shift runs until {end} on {}, which {} covers; some parsers end it \
                     at midnight",
                    format_days(&BTreeSet::from([*cell])),
                    later.rule.at
                );
                let fix = "end the night at 24:00 if it is meant to end there";
                return Ok(Some(LintFinding::new(&rule.rule.at, problem, fix)));
            }
        }
    }
    Ok(None)
}

/// Formats up to seven weekdays or dates, such as `Mo,Tu`.
fn format_days(cells: &BTreeSet<RuleDay>) -> String {
    let name = |cell: &RuleDay| match cell {
        RuleDay::Weekday(day) => DAYS[*day].0.to_owned(),
        RuleDay::Date(date) => date.to_string(),
    };
    let names: Vec<_> = cells.iter().take(7).map(name).collect();
    let more = match cells.len().saturating_sub(7) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!("{}{more}", names.join(","))
}

fn format_hours((start, end): Minutes) -> String {
    crate::lint::format_range(start, end)
}
