//! What is kept in memory and on disk for what there is, and how long that takes to write and to
//! read again.

mod fill;
pub mod held;
mod snapshot;
mod start;
mod streams;
mod written;

use crate::measures::Bench;
use crate::report::{Reach, Section, Table};

/// Measures it, thing by thing.
///
/// # Errors
/// None: what fails is noted, and the rest goes on.
pub async fn measure(bench: &Bench) -> anyhow::Result<Section> {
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
    for (piece, found) in [
        ("bytes in the core", held::measure(bench).await),
        ("streams", streams::measure(bench).await),
        ("starts", start::measure(bench).await),
        ("snapshots", snapshot::measure(bench).await),
        ("bytes written", written::measure(bench).await),
    ] {
        let found = found.map(|(table, reaches)| Section {
            tables: vec![table],
            reaches,
            ..Default::default()
        });
        section.add(piece, found);
    }
    Ok(section)
}

/// What one of them found.
type Found = (Table, Vec<Reach>);
