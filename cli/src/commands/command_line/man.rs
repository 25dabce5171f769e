//! `meridian man`.

use std::path::PathBuf;

use clap::{Args, Command};

use crate::error::CliError;
use crate::output::Output;

/// Arguments of `meridian man`.
#[derive(Debug, Args)]
pub struct ManCommand {
    /// Output directory; created if missing
    #[arg(value_name = "DIR", value_hint = clap::ValueHint::DirPath)]
    folder: PathBuf,
}

/// Writes one manual page per command.
///
/// # Errors
/// Fails if the pages cannot be written.
pub fn run(output: &Output, command: &ManCommand, root: Command) -> Result<(), CliError> {
    let folder = command.folder.display();
    let write = || {
        std::fs::create_dir_all(&command.folder)?;
        clap_mangen::generate_to(root, &command.folder)
    };
    write().map_err(|error| CliError::Failed(format!("cannot write to {folder}: {error}")))?;
    output.print_note(&format!(
        "wrote the manual pages to {folder}; start with meridian.1"
    ));
    Ok(())
}
