//! Runs nodes as local processes with simulated network latency.
//!
//! The demo, the trial, the tests and the benchmarks all start their nodes here.

mod clock;
mod error;
mod network;
mod nodes;
mod ports;
mod process;

use std::path::Path;
use std::time::Duration;

pub use clock::{FakeClock, write_clock_offset};
pub use error::ClusterError;
pub use nodes::{Distance, LocalCluster, LocalNode, NodePlacement, fetch_status};
pub use ports::free_ports;
pub use process::{NodeChild, NodeFlags, read_log_tail, send_signal};
pub use rustix::process::Signal;

/// The limit of a test's wait for an event. Only a failing test reaches it, so it allows for a busy
/// machine.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// Node flags for tests that do not measure a failover.
///
/// By default, nodes on one machine take a pause of half a second for a failure. A busy machine
/// would then cause elections and end sessions.
pub const STEADY_FLAGS: [&str; 2] = ["--fsync-p999-ms=500", "--round-trip-ms=250"];

/// Returns the shell code blocks of a documentation page, so that tests can run them.
pub fn shell_blocks(page: &str) -> impl Iterator<Item = &str> {
    let blocks = page.split("```sh\n").skip(1);
    blocks.filter_map(|rest| rest.split("```").next())
}

/// Asserts that a section of a page in docs/ equals the generated text. `REWRITE=1` updates the
/// page instead.
///
/// The section lies between `<!-- PART -->` and `<!-- end of PART -->`.
///
/// # Panics
/// If the section differs or is missing.
pub fn assert_doc_section(page: &str, part: &str, generated: &str) {
    // Read at run time, because tests may run in a different directory than they were built in.
    let here = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the test");
    let mut pages = Path::new(&here)
        .ancestors()
        .map(|dir| dir.join("docs").join(page));
    let path = pages.find(|path| path.exists()).expect("the page");
    let text = std::fs::read_to_string(&path).expect("the page");
    let begin = format!("<!-- {part} -->\n");
    let end = format!("<!-- end of {part} -->\n");
    let (before, rest) = text.split_once(&begin).expect("the section's start marker");
    let (written, after) = rest.split_once(&end).expect("the section's end marker");
    if std::env::var_os("REWRITE").is_some() {
        let text = format!("{before}{begin}{generated}{end}{after}");
        return std::fs::write(path, text).expect("written");
    }
    assert_eq!(
        written, generated,
        "run with REWRITE=1 to update docs/{page}"
    );
}
