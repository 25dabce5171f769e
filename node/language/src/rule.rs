//! Evaluates CLDR's language matching rules.

use crate::table::VARIABLES;

/// The distance from `desired` to `supported`. Both are patterns of one to three hyphenated
/// subtags.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(crate) desired: &'static str,
    pub(crate) supported: &'static str,
    /// The unscaled CLDR distance.
    pub(crate) distance: u16,
    pub(crate) oneway: bool,
}

/// Creates a rule that applies in both directions.
pub(crate) const fn mutual(desired: &'static str, supported: &'static str, distance: u16) -> Rule {
    Rule {
        desired,
        supported,
        distance,
        oneway: false,
    }
}

/// Creates a rule that applies only from `desired` to `supported`.
pub(crate) const fn oneway(desired: &'static str, supported: &'static str, distance: u16) -> Rule {
    Rule {
        desired,
        supported,
        distance,
        oneway: true,
    }
}

/// Returns the distance of the first matching rule. The last rule of each table matches everything.
pub(crate) fn rule_distance(rules: &[Rule], desired: &[&str], supported: &[&str]) -> u16 {
    rules
        .iter()
        .find(|rule| {
            pattern_matches(rule.desired, desired) && pattern_matches(rule.supported, supported)
                || !rule.oneway
                    && pattern_matches(rule.desired, supported)
                    && pattern_matches(rule.supported, desired)
        })
        .map_or(u16::MAX, |rule| rule.distance)
}

/// True if the pattern matches the subtags.
pub(crate) fn pattern_matches(pattern: &str, subtags: &[&str]) -> bool {
    pattern.split('-').zip(subtags).all(|(pattern, subtag)| {
        if let Some(variable) = pattern.strip_prefix("$!") {
            !variable_contains(variable, subtag)
        } else if let Some(variable) = pattern.strip_prefix('$') {
            variable_contains(variable, subtag)
        } else {
            pattern == "*" || pattern == *subtag
        }
    })
}

fn variable_contains(variable: &str, region: &str) -> bool {
    VARIABLES
        .iter()
        .any(|(name, regions)| &name[1..] == variable && regions.contains(&region))
}
