//! Saves the artifacts of a failed run, because a seed does not reproduce the behaviour of real
//! processes.

use std::fs::File;
use std::io::{Seek as _, SeekFrom};
use std::path::Path;

use meridian_workload::trace::Trace;

/// The file name of the trace.
const TRACE: &str = "trace.log";
/// Bytes kept from the end of each log.
const TAIL_BYTES: u64 = 4 << 20;

/// Saves the trace and the tail of each node's log in `to`.
///
/// # Errors
/// A file cannot be read or written.
pub fn save_artifacts(trace: &Trace, from: &Path, to: &Path) -> anyhow::Result<()> {
    if to.exists() {
        // An earlier run with the same seed may have had other nodes.
        std::fs::remove_dir_all(to)?;
    }
    std::fs::create_dir_all(to)?;
    std::fs::write(to.join(TRACE), trace.text())?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let name = entry.file_name();
        if Path::new(&name)
            .extension()
            .is_none_or(|kind| kind != "log")
        {
            continue;
        }
        let mut log = File::open(entry.path())?;
        let begins = log.metadata()?.len().saturating_sub(TAIL_BYTES);
        log.seek(SeekFrom::Start(begins))?;
        std::io::copy(&mut log, &mut File::create(to.join(name))?)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn saves_log_tails_but_no_databases() {
        let dir = tempfile::tempdir().expect("a directory");
        let (from, to) = (dir.path().join("run"), dir.path().join("out/7"));
        std::fs::create_dir_all(from.join("node-1")).expect("a disk");
        std::fs::create_dir_all(&to).expect("of an earlier run");
        std::fs::write(to.join("9.log"), "earlier").expect("a log");
        let end = "z".repeat(TAIL_BYTES as usize);
        std::fs::write(from.join("1.log"), format!("begins{end}")).expect("a log");
        std::fs::write(from.join("node-1/000004.log"), "a database's").expect("a file");

        let trace = Trace::new(false);
        trace.log_event("something broke");
        save_artifacts(&trace, &from, &to).expect("kept");
        let state = std::fs::read_dir(&to).expect("a directory");
        let state: BTreeSet<_> = state
            .map(|file| file.expect("a file").file_name())
            .collect();
        assert_eq!(state, BTreeSet::from(["1.log".into(), TRACE.into()]));
        let log = std::fs::read_to_string(to.join("1.log")).expect("a log");
        assert!(log == end, "{} bytes", log.len());
    }
}
