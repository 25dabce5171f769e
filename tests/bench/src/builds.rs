//! Compares this build of the node with the one that `--before` names.

use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, figure};

/// The results of each round, by build.
pub struct BuildRounds<T> {
    /// Results of this build.
    pub own: Vec<T>,
    /// Results of the other build; empty without `--before`.
    pub before: Vec<T>,
}

/// Plays each round with both builds. They take turns to go first, so that drift affects both.
///
/// # Errors
/// A round fails.
pub async fn alternate_builds<T>(
    bench: &BenchContext,
    play: impl AsyncFn(&BenchContext) -> anyhow::Result<T>,
) -> anyhow::Result<BuildRounds<T>> {
    let other = bench.before.as_deref().map(|path| bench.use_programs(path));
    let mut own = Vec::new();
    let mut before = Vec::new();

    for round in 0..bench.rounds() {
        let mut turns = vec![(bench, &mut own)];
        if let Some(other) = &other {
            turns.insert(round % 2, (other, &mut before));
        }
        for (build, results) in turns {
            eprintln!("  round {}: {}", round + 1, build.node.display());
            results.push(play(build).await?);
        }
    }
    Ok(BuildRounds { own, before })
}

impl<T> BuildRounds<T> {
    /// Returns both builds' tables and this build's goals. Each goal is also compared with the
    /// other build's result.
    pub fn build_section(
        &self,
        tabulate: impl Fn(&[T]) -> Vec<Table>,
        check_goals: impl Fn(&[T]) -> Vec<GoalResult>,
    ) -> Section {
        let mut section = Section {
            tables: tabulate(&self.own),
            reaches: check_goals(&self.own),
            ..Default::default()
        };
        if self.before.is_empty() {
            return section;
        }

        for mut table in tabulate(&self.before) {
            table.title += ", before";
            section.tables.push(table);
        }

        let columns = ["", "before", "this build", "ratio"];
        let mut table = Table::new("Both builds", &columns);
        for (own, before) in check_goals(&self.own).iter().zip(check_goals(&self.before)) {
            let ratio = Some(own.measured / before.measured).filter(|ratio| ratio.is_finite());
            table.row([
                own.what.clone(),
                before.format_result(),
                own.format_result(),
                ratio.map(figure).unwrap_or_default(),
            ]);
            section.reaches.push(require_no_worse(own, &before));
        }
        section.tables.push(table);
        section
    }
}

/// Returns the goal that the median of `own` is no worse than the worst round of `before`.
fn require_no_worse(own: &GoalResult, before: &GoalResult) -> GoalResult {
    let (lowest, highest) = before.spread.unwrap_or((before.measured, before.measured));
    GoalResult {
        what: format!("no worse than before: {}", own.what),
        goal: if own.at_least { lowest } else { highest },
        ..own.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_is_no_worse_within_the_range_before() {
        for (at_least, within, beyond) in [(true, 1.0, 0.9), (false, 3.0, 3.1)] {
            let summarize = |rounds: &[f64]| GoalResult::from_rounds("", rounds, "", 0.0, at_least);
            let before = summarize(&[2.0, 1.0, 3.0]);

            assert!(require_no_worse(&summarize(&[within]), &before).reached());
            assert!(!require_no_worse(&summarize(&[beyond]), &before).reached());
        }
    }
}
