//! The shell command that connects a second terminal to a local cluster.

use std::env;
use std::path::{Path, PathBuf};

/// Returns an `export` command with the endpoints, which are separated by commas, and the token.
///
/// It also extends `PATH` if a shell would not find this program, as after a build in a clone.
pub(super) fn format_export(endpoints: &str, token: Option<&str>) -> String {
    let mut words = vec![format!("export MERIDIAN_ENDPOINTS={endpoints}")];
    words.extend(token.map(|token| format!("MERIDIAN_TOKEN={token}")));
    if let Some(directory) = find_missing_directory() {
        let directory = directory.display().to_string().replace('\'', r"'\''");
        words.push(format!("PATH='{directory}':\"$PATH\""));
    }
    words.join(" ")
}

/// Returns this program's directory, unless the first `meridian` on the `PATH` is this program.
fn find_missing_directory() -> Option<PathBuf> {
    let own = env::current_exe().and_then(std::fs::canonicalize).ok()?;
    let path = env::var_os("PATH").unwrap_or_default();
    let first = env::split_paths(&path).find_map(|dir| dir.join("meridian").canonicalize().ok());

    if first.as_ref() == Some(&own) {
        return None;
    }
    own.parent().map(Path::to_path_buf)
}
