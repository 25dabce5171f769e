//! Suggests the right command for one that does not exist.

use clap::Command;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

/// Words that people try, and the command that does it.
const SYNONYMS: &[(&str, &str)] = &[
    ("closures", "emergency close"),
    ("health", "doctor"),
    ("invite", "accounts link"),
    ("invite", "cluster join-token"),
    ("log", "cluster log-level"),
    ("logs", "cluster log-level"),
    ("logs", "audit list"),
    ("nodes", "cluster members"),
    ("ps", "top"),
    ("rollback", "config history"),
    ("start", "cluster init"),
    ("version", "--version"),
];

/// Adds a suggestion to the error if another command has the name that was typed, at any depth.
pub fn suggest(mut error: Error, program: &Command) -> Error {
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    if error.kind() != ErrorKind::InvalidSubcommand {
        return error;
    }
    let mut found = Vec::new();
    let name = match typed.as_str() {
        "remove" | "rm" => "delete",
        "ls" => "list",
        name => name,
    };
    find_commands(program, name, "", &mut found);
    let synonyms = SYNONYMS.iter().filter(|(word, _)| word == typed);
    found.extend(synonyms.map(|(_, command)| (*command).to_owned()));
    if !found.is_empty() {
        error.insert(
            ContextKind::SuggestedSubcommand,
            ContextValue::Strings(found),
        );
    }
    error
}

/// Collects the full names of commands with a name or its plural, such as `cluster status`.
fn find_commands(within: &Command, name: &str, path: &str, found: &mut Vec<String>) {
    for command in within.get_subcommands() {
        let full = format!("{path} {}", command.get_name());
        let full = full.trim_start();
        if matches!(command.get_name().strip_prefix(name), Some("" | "s")) {
            found.push(full.to_owned());
        }
        find_commands(command, name, full, found);
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    fn error_for(typed: &str) -> String {
        let wrong = Cli::command().try_get_matches_from(format!("meridian {typed}").split(' '));
        suggest(wrong.unwrap_err(), &Cli::command()).to_string()
    }

    #[test]
    fn suggests_nested_commands_and_synonyms() {
        let status = error_for("status");
        assert!(status.contains("'cluster status'"), "{status}");
        for (typed, expected) in [
            ("cluster restore", "'backup restore'"),
            ("context remove", "'context delete'"),
            ("cluster members remove", "'cluster members delete'"),
            ("agent work", "'agents'"),
        ] {
            let error = error_for(typed);
            assert!(error.contains(expected), "{error}");
        }
        let logs = error_for("logs");
        assert!(logs.contains("'cluster log-level'"), "{logs}");
        assert!(
            !error_for("nonsense").contains("similar"),
            "{}",
            error_for("nonsense")
        );
    }

    #[test]
    fn every_synonym_leads_to_a_command() {
        for (word, command) in SYNONYMS {
            let mut words = command.split(' ').filter(|word| !word.starts_with('-'));
            let program = Cli::command();
            let found = words.try_fold(&program, |at, word| at.find_subcommand(word));
            assert!(found.is_some(), "{word}: {command}");
        }
    }
}
