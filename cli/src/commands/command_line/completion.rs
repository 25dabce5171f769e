//! `meridian completion`.

use clap::Args;
use clap_complete::Shell;
use clap_complete::env::Shells;

use crate::completers::COMPLETE_ENV_VAR;
use crate::error::CliError;
use crate::output::Output;

/// Name of the binary that the shell completes and calls for candidates.
const NAME: &str = "meridian";

const AFTER_HELP: &str = "\
Load the script at shell startup, so that it stays current after upgrades:
  bash  source <(meridian completion bash)         in ~/.bashrc
  zsh   source <(meridian completion zsh)          in ~/.zshrc, after compinit
  fish  meridian completion fish | source          in ~/.config/fish/config.fish
Agent, queue, chat, region and node ids are completed from the cluster, if it responds quickly.";

/// Arguments of `meridian completion`.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct CompletionCommand {
    /// Shell to generate the script for
    #[arg(value_enum)]
    shell: Shell,
}

/// Prints the completion script.
///
/// # Errors
/// Fails if stdout is closed or full.
pub fn run(output: &Output, command: &CompletionCommand) -> Result<(), CliError> {
    let shell = command.shell.to_string();
    let shells = Shells::builtins();
    let Some(shell) = shells.completer(&shell) else {
        return Err(CliError::Failed(format!(
            "completion is not supported for {shell}"
        )));
    };
    let mut script = Vec::new();
    shell.write_registration(COMPLETE_ENV_VAR, NAME, NAME, NAME, &mut script)?;
    output.print_text(&String::from_utf8_lossy(&script))
}
