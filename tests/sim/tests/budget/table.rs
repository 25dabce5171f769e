//! Reads, writes and compares tables of work per action.

use std::collections::BTreeMap;

use crate::{CROWD_COLUMNS, SCRIPTS};

/// The highest share of its budget that a figure may reach.
const SHARE_MAX: f64 = 1.03;
/// The lowest share of its budget that a figure may reach.
const SHARE_MIN: f64 = 0.9;
/// A smaller difference always passes. Periodic tasks can cause one beside a budget of 0.
const DIFFERENCE_MIN: f64 = 0.1;

pub const RENEW_COMMAND: &str = "REWRITE=1 cargo test --test budget";

/// The figures of each counter, in the order of [`list_columns`].
pub type WorkTable = BTreeMap<String, Vec<f64>>;

fn list_columns() -> Vec<&'static str> {
    let scripts = SCRIPTS.iter().map(|(name, ..)| *name);
    scripts.chain(CROWD_COLUMNS).collect()
}

pub fn format_table(table: &WorkTable) -> String {
    let mut text =
        format!("# The work of one action on three nodes. Renew with: {RENEW_COMMAND}\n");
    text += &format!("{:<18}", "#");
    text.extend(list_columns().iter().map(|name| format!("{name:>19}")));
    text.push('\n');

    for (counter, figures) in table {
        text += &format!("{counter:<18}");
        text.extend(figures.iter().map(|figure| format!("{figure:>19.2}")));
        text.push('\n');
    }
    text
}

pub fn parse_table(text: &str) -> WorkTable {
    let rows = text.lines().filter(|line| !line.starts_with('#'));
    rows.filter_map(parse_row).collect()
}

fn parse_row(line: &str) -> Option<(String, Vec<f64>)> {
    let mut words = line.split_whitespace();
    let counter = words.next()?.to_owned();
    let figures = words.map(|word| word.parse::<f64>().expect("a number"));
    Some((counter, figures.collect()))
}

/// Describes each figure that is outside its budget. A missing budget counts as 0.
pub fn list_deviations(measured: &WorkTable, budgets: &WorkTable) -> Vec<String> {
    let mut deviations = Vec::new();

    for (counter, figures) in measured {
        for (column, &figure) in figures.iter().enumerate() {
            let budget = budgets.get(counter).and_then(|row| row.get(column));
            let budget = budget.copied().unwrap_or_default();
            if !is_within_budget(figure, budget) {
                let script = list_columns()[column];
                deviations.push(format!(
                    "{script}: {counter} is {figure:.2}, and its budget is {budget:.2}"
                ));
            }
        }
    }
    deviations
}

fn is_within_budget(figure: f64, budget: f64) -> bool {
    (budget * SHARE_MIN..=budget * SHARE_MAX).contains(&figure)
        || (figure - budget).abs() < DIFFERENCE_MIN
}
