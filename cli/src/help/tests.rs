//! Tests of the help pages.

use std::cell::RefCell;

use clap::{CommandFactory as _, FromArgMatches as _, Parser as _};

use super::*;
use crate::cli::Cli;

fn build_pages(width: usize) -> Command {
    lay_out_pages(Cli::command()).term_width(width)
}

fn render_page(root: &mut Command, path: &str) -> String {
    let help = root.try_get_matches_from_mut(path.split(' ').chain(["--help"]));
    help.unwrap_err().to_string()
}

#[test]
fn apply_fits_one_screen_and_starts_with_an_example() {
    let page = render_page(&mut build_pages(80), "meridian apply");
    assert!(page.starts_with("Examples:\n  meridian apply -f"), "{page}");
    assert!(page.lines().count() <= 24, "{page}");
    assert!(!page.contains("--endpoint"), "{page}");
}

#[test]
fn every_page_wraps_to_the_terminal() {
    for width in [60, 80] {
        // Building the commands takes far longer than rendering one page.
        let root = RefCell::new(build_pages(width));
        map_subcommands(Cli::command(), "meridian", &|command, path| {
            let page = render_page(&mut root.borrow_mut(), path);
            // clap never wraps the usage line.
            for line in page.lines().filter(|line| !line.starts_with("Usage:")) {
                assert!(line.chars().count() <= width, "{path}: {line}");
            }
            command
        });
    }
}

#[test]
fn every_command_has_one_line_in_one_group() {
    let page = render_page(&mut build_pages(80), "meridian");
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
