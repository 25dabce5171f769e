//! Locates the `meridian-node` binary. Some commands run it, because the CLI does not link the
//! node.

use std::path::PathBuf;

use clap::Args;

use crate::error::CliError;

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
