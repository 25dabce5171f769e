//! Locates the `meridian-node` binary. Some commands run it, because the CLI does not link the
//! node.

use std::path::PathBuf;
use std::process::ExitStatus;

use clap::Args;

use crate::error::{CliError, exit};

/// The `--node-binary` option.
#[derive(Clone, Debug, Default, Args)]
pub struct NodeBinary {
    /// Path to meridian-node; defaults to the one next to this program
    #[arg(long, env = "MERIDIAN_NODE_BINARY", value_name = "FILE")]
    pub node_binary: Option<PathBuf>,
}

impl NodeBinary {
    /// Returns the path of the binary.
    ///
    /// # Errors
    /// Returns [`CliError::Usage`] if the binary is missing.
    pub fn resolve_path(&self) -> Result<PathBuf, CliError> {
        let invalid = |problem: String| CliError::Usage(format!("--node-binary: {problem}"));
        let beside = || {
            let own = std::env::current_exe();
            own.map(|own| own.with_file_name("meridian-node"))
                .map_err(|why| {
                    format!("is required, because the path of this program is unknown: {why}")
                })
        };
        let binary = self.node_binary.clone().map_or_else(beside, Ok);
        let binary = binary.map_err(invalid)?;
        if !binary.is_file() {
            let problem = "does not exist; build it with `make build`, or give its path";
            return Err(invalid(format!("{} {problem}", binary.display())));
        }
        Ok(binary)
    }
}

/// Converts the failure of the binary, given its standard error.
pub fn exit_error(status: ExitStatus, stderr: &str) -> CliError {
    let message = stderr.strip_prefix("error: ").unwrap_or(stderr);
    match status.code() {
        Some(code) if code == i32::from(exit::USAGE) => CliError::Usage(message.to_owned()),
        Some(_) if !message.is_empty() => CliError::Failed(message.to_owned()),
        _ => CliError::Failed(format!("meridian-node ended with {status}: {message}")),
    }
}
