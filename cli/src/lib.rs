//! The Meridian command line. It uses only the public API and works with any node.

pub mod args;
mod cli;
pub mod client;
pub mod commands;
pub mod completers;
pub mod config_file;
pub mod credentials;
mod help;
pub mod node_binary;
#[cfg(test)]
mod reference_tests;
pub mod settings;
mod snippet;
mod suggest;

use std::io::Write as _;
use std::process::ExitCode;

use clap::CommandFactory as _;
pub use meridian_output::{error, json, output, render, time};

use crate::cli::Cli;
use crate::commands::integrations::email::receive;
use crate::error::CliError;
use crate::output::{Format, Output};

/// Parses and runs the command, prints any error, and returns the exit code.
pub fn main() -> ExitCode {
    completers::complete(Cli::command);
    let mut cli = match Cli::parse_arguments() {
        Ok(cli) => cli,
        // A mistyped flag must not make a mail server bounce email.
        Err(usage) if usage.use_stderr() && receive::is_requested() => {
            let _ = usage.print();
            return ExitCode::from(receive::EXIT_RETRY);
        }
        Err(usage) => usage.exit(),
    };
    let choose_exit_code = if cli.command.is_run_by_mail_server() {
        receive::choose_exit_code
    } else {
        CliError::exit_code
    };
    let resolved = match cli.command.is_local() {
        true => Ok(()),
        false => settings::resolve_settings(&mut cli.global),
    };
    // Each simulated visitor takes a connection. If the limit stays low, they report the errors.
    meridian_runtime::open_files::raise_file_limit();

    let global = &cli.global;
    let output = Output::new(global.output, global.color, global.quiet);
    let format = output.format;
    let paint = output.paint_err;
    let mut runtime = match cli.command.needs_multiple_threads() {
        true => tokio::runtime::Builder::new_multi_thread(),
        false => tokio::runtime::Builder::new_current_thread(),
    };
    let outcome = resolved
        .and_then(|()| runtime.enable_all().build().map_err(CliError::from))
        .and_then(|runtime| runtime.block_on(cli::run(cli, output)));
    let Err(failure) = outcome else {
        return ExitCode::from(error::exit::OK);
    };
    if !matches!(failure, CliError::OutputClosed | CliError::Stopped(_)) {
        let text = match format {
            Format::Json => format!("{}\n", failure.to_json()),
            Format::Table | Format::Yaml => failure.render_text(&paint.error("error:")),
        };
        // If stderr is closed, the exit code still reports the error.
        let _ = std::io::stderr().write_all(text.as_bytes());
    }
    ExitCode::from(choose_exit_code(&failure))
}
