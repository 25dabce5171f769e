//! Measures memory, disk usage, snapshot time and restart time.

mod fill;
pub mod held;
mod snapshot;
pub mod start;
mod streams;
mod written;

use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table};

/// Runs all footprint benchmarks.
///
/// # Errors
/// Never fails: errors are recorded in the section.
pub async fn measure_footprint(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut section = Section {
        title: "Footprint".to_owned(),
        how: format!(
            "{} {} {} {} {}",
            held::HOW,
            streams::HOW,
            start::HOW,
            snapshot::HOW,
            written::HOW
        ),
        ..Default::default()
    };
    for (name, result) in [
        ("core memory", held::measure_core_memory(bench).await),
        ("streams", streams::measure_idle_streams(bench).await),
        ("restarts", start::measure_restarts(bench).await),
        ("snapshots", snapshot::measure_snapshots(bench).await),
        (
            "bytes written",
            written::measure_write_amplification(bench).await,
        ),
    ] {
        let result = result.map(|(table, reaches)| Section {
            tables: vec![table],
            reaches,
            ..Default::default()
        });
        section.add(name, result);
    }
    Ok(section)
}

/// Result of one footprint benchmark.
type FootprintResult = (Table, Vec<GoalResult>);
