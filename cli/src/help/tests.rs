//! Tests of the help pages.

use clap::{CommandFactory as _, FromArgMatches as _, Parser as _};

use super::*;
use crate::cli::Cli;

fn render_page(path: &str, width: usize) -> String {
    let root = lay_out_pages(Cli::command()).term_width(width);
    let help = root.try_get_matches_from(path.split(' ').chain(["--help"]));
    help.unwrap_err().to_string()
}

#[test]
fn apply_fits_one_screen_and_starts_with_an_example() {
    let page = render_page("meridian apply", 80);
    assert!(page.starts_with("Examples:\n  meridian apply -f"), "{page}");
    assert!(page.lines().count() <= 24, "{page}");
    assert!(!page.contains("--endpoint"), "{page}");
}

#[test]
fn every_page_wraps_to_the_terminal() {
    map_subcommands(Cli::command(), "meridian", &|command, path| {
        for width in [60, 80] {
            let page = render_page(path, width);
            // clap never wraps the usage line.
            for line in page.lines().filter(|line| !line.starts_with("Usage:")) {
                assert!(line.chars().count() <= width, "{path}: {line}");
            }
        }
        command
    });
}

#[test]
fn every_command_has_one_line_in_one_group() {
    let page = render_page("meridian", 80);
    for command in Cli::command().get_subcommands() {
        let (name, about) = (command.get_name(), command.get_about().unwrap());
        let line = format!("  {name:<14}  {about}\n");
        assert_eq!(page.matches(&line).count(), 1, "{name}: {page}");
    }
    assert!(!page.contains("--endpoint"), "{page}");
}

#[test]
fn examples_parse_and_fit_80_columns() {
    for example in list_examples() {
        assert!(example.lines().all(|line| line.len() <= 78), "{example}");
        let words = shlex::split(&example.replace("\\\n", "")).unwrap();
        let parsed = Cli::try_parse_from(words.iter().take_while(|word| *word != ">"));
        parsed.unwrap_or_else(|error| panic!("{example}: {error}"));
    }
}

#[test]
fn subcommands_accept_hidden_global_options() {
    let root = lay_out_pages(Cli::command());
    root.clone().debug_assert();
    let apply = ["meridian", "apply", "--timeout", "3s", "-f", "a.yaml"];
    let cli = Cli::from_arg_matches(&root.try_get_matches_from(apply).unwrap()).unwrap();
    assert_eq!(cli.global.timeout.as_millis(), 3_000);
}

#[test]
fn options_page_has_options_variables_and_exit_codes() {
    let page = render_options_page();
    for part in [
        "--endpoint",
        "--token-file",
        "MERIDIAN_ENDPOINTS",
        exit::HELP,
    ] {
        assert!(page.contains(part), "{part}: {page}");
    }
}
