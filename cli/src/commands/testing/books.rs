//! `meridian load --books`: compares each node's report with the counts of a played day.

use std::collections::BTreeMap;

use meridian_loadgen::books::{BooksDifference, play_day};
use meridian_loadgen::target::ChannelPool;
use serde::Serialize;

use crate::error::CliError;
use crate::output::{Output, Painter, TableCell, render_table};

/// The result of a comparison.
#[derive(Serialize)]
struct BooksResult {
    /// The counts of the books, over all queues.
    played: BTreeMap<&'static str, u32>,
    /// The counts that differ, by endpoint.
    differences: BTreeMap<String, Vec<BooksDifference>>,
}

/// Plays a day, and compares the report of each node with its books.
///
/// # Errors
/// Fails if the day cannot be played, a node has no report, or a count differs.
pub(super) async fn check_books(
    output: &Output,
    nodes: Vec<ChannelPool>,
    chats: u64,
    on_configured: bool,
) -> Result<(), CliError> {
    let bar = output.progress_bar(chats, "[{bar:30.yellow}] {pos} of {len} chats");
    let books = play_day(nodes.clone(), chats, on_configured, |n| bar.set_position(n)).await;
    bar.finish_and_clear();
    let books = books?;

    let mut result = BooksResult {
        played: books.sum_figures(),
        differences: BTreeMap::new(),
    };
    for node in nodes {
        let differences = books.compare_report(node.channels[0].clone()).await?;
        result.differences.insert(node.endpoint, differences);
    }

    output.print_document(&result, || render_result(&result, output.paint))?;
    if result.differences.values().all(Vec::is_empty) {
        return Ok(());
    }
    Err(CliError::Failed("a report differs from the books".into()))
}

fn render_result(result: &BooksResult, paint: Painter) -> String {
    let rows = result.played.iter();
    let rows = rows.map(|(figure, count)| vec![TableCell::from(figure), TableCell::from(count)]);
    let mut text = render_table(&["figure", "played"], rows.collect(), paint) + "\n";

    for (endpoint, differences) in &result.differences {
        if differences.is_empty() {
            text += &format!("\n{endpoint}: every count equals the books");
        }
        for wrong in differences {
            text += &format!(
                "\n{endpoint}: {} of {} is {}, and {} in the books",
                wrong.figure, wrong.queue, wrong.reported, wrong.played
            );
        }
    }
    text
}
