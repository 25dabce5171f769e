//! Lays out the help pages: examples first, grouped commands, and one page for global options.

#[cfg(test)]
mod tests;

use std::fmt::Write as _;

use clap::{Arg, Command};

use crate::error::exit;
use crate::settings::GlobalArgs;

/// Example command lines. Each appears in the help of the command that it runs.
const EXAMPLES: &str = include_str!("help/examples.txt");
/// Maximum number of examples on one page.
const EXAMPLES_MAX: usize = 3;
/// Maximum width of a page on a wide terminal.
const WIDTH_MAX: usize = 100;

/// The headings of `meridian --help`, with their commands.
const GROUPS: [(&str, &[&str]); 8] = [
    (
        "Chats and agents",
        &["top", "chats", "agents", "queues", "report", "emergency"],
    ),
    (
        "Configuration",
        &["apply", "plan", "config", "topics", "schedules", "coverage"],
    ),
    ("Cluster", &["deploy", "cluster", "backup"]),
    (
        "Integrations",
        &["email", "channels", "hooks", "bots", "deliveries"],
    ),
    ("Troubleshooting", &["doctor", "support-bundle"]),
    (
        "Security",
        &["accounts", "certs", "keys", "audit", "visitors"],
    ),
    ("Testing", &["try", "demo", "load", "drill"]),
    (
        "Command line",
        &["context", "wait", "options", "completion", "man"],
    ),
];

const ROOT_TEMPLATE: &str = "{before-help}{about}\n\n{usage-heading} {usage}{after-help}";
const ROOT_EXAMPLES: &str = "\
Examples:
  meridian try           # run three regions, and answer a visitor
  meridian apply --help  # show the help of a command
  meridian --version";

const SETTINGS_HELP: &str = "\
Settings are resolved in this order: option, environment variable, context, default. \
`meridian context show` prints each effective setting and its source.

Other environment variables:
  MERIDIAN_CONFIG  contexts file (default: ~/.config/meridian/config.toml)
  NO_COLOR         disables colours, unless --color overrides it";

/// Prepares the `--help` page of every command.
pub fn lay_out_pages(root: Command) -> Command {
    let global = root.get_arguments().filter(|arg| arg.is_global_set());
    let hidden: Vec<Arg> = global.map(|arg| arg.clone().hide(true)).collect();
    let root = map_subcommands(root, "meridian", &|command, path| {
        let command = append_note(command.args(&hidden), "Global options: meridian options");
        match render_examples(path) {
            Some(examples) => command.before_help(examples),
            None => command,
        }
    });
    let groups = render_groups(&root);
    root.max_term_width(WIDTH_MAX)
        .help_template(ROOT_TEMPLATE)
        .before_help(ROOT_EXAMPLES)
        .after_help(groups)
}

/// Adds the examples after each command's options, for manual pages and the reference.
pub fn append_examples(root: Command) -> Command {
    map_subcommands(
        root,
        "meridian",
        &|command, path| match render_examples(path) {
            Some(examples) => append_note(command, &examples),
            None => command,
        },
    )
}

/// Renders the output of `meridian options`.
pub fn render_options_page() -> String {
    GlobalArgs::to_command()
        .disable_help_flag(true)
        .max_term_width(WIDTH_MAX)
        .help_template("{all-args}{after-help}")
        .after_help(format!("{SETTINGS_HELP}\n\n{}", exit::HELP))
        .render_help()
        .to_string()
}

/// Applies `change` to every command below `parent`, passing the command's full name.
fn map_subcommands(
    parent: Command,
    path: &str,
    change: &impl Fn(Command, &str) -> Command,
) -> Command {
    parent.mut_subcommands(|command| {
        let path = format!("{path} {}", command.get_name());
        map_subcommands(change(command, &path), &path, change)
    })
}

fn append_note(command: Command, note: &str) -> Command {
    let text = match command.get_after_help() {
        Some(help) => format!("{help}\n\n{note}"),
        None => note.to_owned(),
    };
    command.after_help(text)
}

/// Returns all examples. A line that ends with a backslash continues on the next one.
fn list_examples() -> Vec<String> {
    let lines: Vec<&str> = EXAMPLES.lines().collect();
    let examples = lines.split_inclusive(|line| !line.ends_with('\\'));
    examples.map(|lines| lines.join("\n  ")).collect()
}

/// Renders the first examples of a command and its subcommands.
fn render_examples(path: &str) -> Option<String> {
    let prefix = format!("{path} ");
    let mut examples = list_examples();
    examples.retain(|example| example == path || example.starts_with(&prefix));
    examples.truncate(EXAMPLES_MAX);
    (!examples.is_empty()).then(|| format!("Examples:\n  {}", examples.join("\n  ")))
}

fn render_groups(root: &Command) -> String {
    let styles = root.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut text = String::new();
    for (heading, names) in GROUPS {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{header}{heading}:{header:#}");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let (name, about) = (command.get_name(), command.get_about().unwrap_or_default());
            let _ = writeln!(text, "  {literal}{name:<14}{literal:#}  {about}");
        }
        text.push('\n');
    }
    text
}
