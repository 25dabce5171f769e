//! The benchmark report and its text format.

use std::fmt;
use std::path::Path;

use anyhow::Context as _;
use jiff::Timestamp;
use serde::Serialize;

use crate::machine::HostInfo;
use crate::page;

/// Results of one run.
#[derive(Clone, Debug, Serialize)]
pub struct BenchReport {
    /// Start time, UTC.
    pub began: String,
    /// The host.
    pub machine: HostInfo,
    /// True for a smoke test, whose figures are unreliable.
    pub quick: bool,
    /// One section per benchmark.
    pub sections: Vec<Section>,
}

impl BenchReport {
    /// Creates an empty report.
    pub fn new(machine: HostInfo, quick: bool) -> Self {
        Self {
            began: format!("{:.0}", Timestamp::now()),
            machine,
            quick,
            sections: Vec::new(),
        }
    }

    /// Writes the report to `to`, as `.json`, `.md` and `.html`.
    ///
    /// # Errors
    /// A file cannot be written, or a plot cannot be drawn.
    pub fn write(&self, to: &Path) -> anyhow::Result<()> {
        let write = |extension: &str, text: String| {
            let path = to.with_extension(extension);
            std::fs::write(&path, text).with_context(|| path.display().to_string())
        };
        write("json", serde_json::to_string_pretty(self)?)?;
        write("md", self.render_markdown())?;
        write("html", page::render_report(self)?)
    }

    /// Renders each section's tables and goals as Markdown, for docs/operate/performance.md.
    fn render_markdown(&self) -> String {
        let mut text = format!("Measured at {} on {}.\n", self.began, self.machine);
        for section in &self.sections {
            text += &format!("\n### {}\n\n", section.title);
            text += &format!("Steal time: {} %.\n\n", section.stolen_percent);
            for table in &section.tables {
                text += &table.render_markdown();
            }
            if !section.reaches.is_empty() {
                text += "| measurement | result | target | met |\n|---|---|---|---|\n";
            }

            for goal in &section.reaches {
                let met = if goal.reached() { "yes" } else { "no" };
                let cells = [&goal.what, &goal.format_result(), &goal.format_goal(), met];
                text += &format!("| {} |\n", cells.join(" | "));
            }
        }
        text
    }
}

/// Results of one benchmark.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Section {
    /// Heading.
    pub title: String,
    /// Description of the method.
    pub how: String,
    /// Result tables.
    pub tables: Vec<Table>,
    /// Plots.
    pub curves: Vec<Curves>,
    /// Goals and their results.
    pub reaches: Vec<GoalResult>,
    /// Errors of failed measurements.
    pub failed: Vec<String>,
    /// Duration, in s.
    pub took_s: u64,
    /// Share of the CPU time that the hypervisor gave to other machines meanwhile.
    pub stolen_percent: u64,
}

/// A table of results.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Table {
    /// Heading. Empty if the section's title is enough.
    pub title: String,
    /// Column headings. The first column labels the rows.
    pub columns: Vec<String>,
    /// The rows.
    pub rows: Vec<Vec<String>>,
}

impl Table {
    /// Creates an empty table.
    pub fn new(title: &str, columns: &[&str]) -> Self {
        Self {
            title: title.to_owned(),
            columns: columns.iter().map(|&c| c.to_owned()).collect(),
            rows: Vec::new(),
        }
    }

    /// Adds a row.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.rows.push(cells.into_iter().collect());
    }

    fn render_markdown(&self) -> String {
        let mut text = String::new();
        if !self.title.is_empty() {
            text += &format!("{}:\n\n", self.title);
        }

        let rule = vec!["---".to_owned(); self.columns.len()];
        for row in [&self.columns, &rule].into_iter().chain(&self.rows) {
            text += &format!("| {} |\n", row.join(" | "));
        }
        text + "\n"
    }
}

/// A line plot.
#[derive(Clone, Debug, Serialize)]
pub struct Curves {
    /// Heading.
    pub title: String,
    /// Label of the x axis.
    pub across: String,
    /// Name and (x, y) points of each line.
    pub lines: Vec<(String, Vec<(f64, f64)>)>,
}

/// A performance goal and its measured value.
#[derive(Clone, Debug, Serialize)]
pub struct GoalResult {
    /// Description.
    pub what: String,
    /// Median over all rounds.
    pub measured: f64,
    /// Unit; empty for a ratio.
    pub unit: &'static str,
    /// Target value.
    pub goal: f64,
    /// True if higher is better.
    pub at_least: bool,
    /// Minimum and maximum over all rounds.
    pub spread: Option<(f64, f64)>,
}

impl GoalResult {
    /// Creates a goal with a minimum ratio.
    pub fn ratio_at_least(what: &str, rounds: &[f64], goal: f64) -> Self {
        Self::from_rounds(what, rounds, "", goal, true)
    }

    /// Creates a goal with a maximum ratio.
    pub fn ratio_at_most(what: &str, rounds: &[f64], goal: f64) -> Self {
        Self::from_rounds(what, rounds, "", goal, false)
    }

    /// Creates a goal from one value per round.
    pub fn from_rounds(
        what: &str,
        rounds: &[f64],
        unit: &'static str,
        goal: f64,
        at_least: bool,
    ) -> Self {
        let ordered = ordered(rounds);
        Self {
            what: what.to_owned(),
            measured: median(rounds),
            unit,
            goal,
            at_least,
            spread: match ordered[..] {
                [lowest, .., highest] => Some((lowest, highest)),
                _ => None,
            },
        }
    }

    /// Formats the median with its range.
    pub fn format_result(&self) -> String {
        let result = self.format_value(self.measured);
        match self.spread {
            Some((lowest, highest)) => {
                format!("{result} ({} to {})", figure(lowest), figure(highest))
            }
            None => result,
        }
    }

    fn format_goal(&self) -> String {
        let sign = if self.at_least { ">=" } else { "<=" };
        format!("{sign} {}", self.format_value(self.goal))
    }

    fn format_value(&self, value: f64) -> String {
        format!("{} {}", figure(value), self.unit)
            .trim_end()
            .to_owned()
    }

    /// Returns true if the goal was met.
    pub fn reached(&self) -> bool {
        if self.at_least {
            self.measured >= self.goal
        } else {
            self.measured <= self.goal
        }
    }
}

impl fmt::Display for GoalResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = if self.reached() {
            "reached"
        } else {
            "not reached"
        };
        let result = self.format_result();
        write!(
            f,
            "{word}: {} {result}, goal {}",
            self.what,
            self.format_goal()
        )
    }
}

fn ordered(values: &[f64]) -> Vec<f64> {
    let mut ordered = values.to_vec();
    ordered.sort_unstable_by(f64::total_cmp);
    ordered
}

/// Returns the lower median, or 0 if empty.
pub fn median(values: &[f64]) -> f64 {
    let ordered = ordered(values);
    match ordered.len() {
        0 => 0.0,
        n => ordered[(n - 1) / 2],
    }
}

/// Formats the median of rounds with their range.
pub fn format_rounds(values: &[f64]) -> String {
    GoalResult::ratio_at_most("", values, 0.0).format_result()
}

/// Formats a value with three digits, or with its whole integer part if that is longer.
pub fn figure(value: f64) -> String {
    match value.abs() {
        v if v >= 100.0 => format!("{value:.0}"),
        v if v >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

impl fmt::Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\n{}\n{}", self.title, self.how)?;
        for table in &self.tables {
            writeln!(f)?;
            if !table.title.is_empty() {
                writeln!(f, "{}", table.title)?;
            }
            let all = || std::iter::once(&table.columns).chain(&table.rows);
            let width = |column: usize| {
                let cells = all().filter_map(|row| row.get(column));
                cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
            };
            for row in all() {
                for (column, cell) in row.iter().enumerate() {
                    let width = width(column);
                    match column {
                        0 => write!(f, "  {cell:<width$}")?,
                        _ => write!(f, "  {cell:>width$}")?,
                    }
                }
                writeln!(f)?;
            }
        }
        for goal_result in &self.reaches {
            writeln!(f, "  {goal_result}")?;
        }
        for failure in &self.failed {
            writeln!(f, "  failed: {failure}")?;
        }
        let (took, stolen) = (self.took_s, self.stolen_percent);
        writeln!(f, "  measured in {took} s, with {stolen} % steal time")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goals_use_the_median_round() {
        let goal_result = GoalResult::ratio_at_least("etcd puts", &[3.0, 1.0, 2.0], 2.0);
        assert!(goal_result.reached());
        assert_eq!(
            goal_result.to_string(),
            "reached: etcd puts 2.00 (1.00 to 3.00), goal >= 2.00"
        );
        assert!(!GoalResult::from_rounds("start", &[3.5], "s", 3.0, false).reached());
        assert_eq!(median(&[4.0, 1.0, 3.0, 2.0]), 2.0);
    }
}
