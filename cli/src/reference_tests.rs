//! Generates the command reference in docs/reference/cli.md from clap.
//!
//! Update it with `REWRITE=1 cargo test --lib reference`.

use std::fmt::Write as _;

use clap::{Arg, ArgAction, Command, CommandFactory as _};

use crate::cli::Cli;
use crate::error::exit;

/// Renders every command with its arguments. Global options appear only under the root command.
fn render_reference() -> String {
    let mut root = crate::help::append_examples(Cli::command()).disable_help_subcommand(true);
    root.build();
    let mut text = String::new();
    render_command(&mut text, &root, "meridian");
    text
}

fn render_command(text: &mut String, command: &Command, path: &str) {
    let top = path == "meridian";
    let mut line =
        |words: String| writeln!(text, "{words}").expect("writing to a String cannot fail");
    line(format!("### {path}"));
    let about = command.get_long_about().or(command.get_about());
    line(about.map(ToString::to_string).unwrap_or_default());
    let own = |arg: &&Arg| (top || !arg.is_global_set()) && !arg.is_hide_set();
    let own =
        |arg: &&Arg| own(arg) && !matches!(arg.get_action(), ArgAction::Help | ArgAction::Version);
    let args: Vec<&Arg> = command.get_arguments().filter(own).collect();
    if !args.is_empty() {
        line(String::new());
    }
    for arg in args {
        line(format!("- {}", format_argument(arg)));
    }
    let after = command.get_after_help();
    if let Some(after) = after {
        line(format!("\n```\n{after}\n```"));
    }
    line(String::new());
    for command in command.get_subcommands().filter(|c| !c.is_hide_set()) {
        render_command(text, command, &format!("{path} {}", command.get_name()));
    }
}

/// Formats an argument on one line: syntax, help, possible values, default and environment
/// variable.
fn format_argument(arg: &Arg) -> String {
    let mut written = arg.to_string();
    if let (Some(short), Some(_)) = (arg.get_short(), arg.get_long()) {
        written = format!("-{short}, {written}");
    }
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    let mut notes = Vec::new();
    let values = arg.get_possible_values();
    let takes = arg.get_action().takes_values();
    if takes && !values.is_empty() {
        let values: Vec<_> = values.iter().map(|value| value.get_name()).collect();
        notes.push(values.join(", "));
    }
    let usual: Vec<_> = arg.get_default_values().iter().collect();
    let usual: Vec<_> = usual.iter().map(|value| value.to_string_lossy()).collect();
    let usual = usual.join(",");
    if takes && !usual.is_empty() {
        notes.push(format!("default {usual}"));
    }
    if let Some(variable) = arg.get_env() {
        notes.push(format!("variable {}", variable.to_string_lossy()));
    }
    match notes.is_empty() {
        true => format!("`{written}`: {help}"),
        false => format!("`{written}`: {help} ({})", notes.join("; ")),
    }
}

#[test]
fn every_command_is_documented() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/cli.md");
    let text = std::fs::read_to_string(path).expect("the page");
    assert!(text.contains(exit::HELP), "the exit codes");
    meridian_local_cluster::assert_doc_section("reference/cli.md", "commands", &render_reference());
}
