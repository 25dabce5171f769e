//! Confirmation prompts for destructive commands. docs/operate/deletions.md lists them.

use std::io::{BufRead as _, IsTerminal as _, Write as _};

use crate::error::CliError;

/// Prompts for confirmation, unless `yes` is set.
///
/// # Errors
/// Returns [`CliError::Usage`] without a terminal, and [`CliError::Failed`] if the user declines.
pub fn confirm(question: &str, yes: bool) -> Result<(), CliError> {
    if yes {
        return Ok(());
    }
    require_terminal(question)?;
    abort_unless(offer(question)?)
}

/// Shows a preview of what a command destroys, and prompts for confirmation.
///
/// # Errors
/// As [`confirm`].
pub fn confirm_preview(preview: &str, question: &str) -> Result<(), CliError> {
    // The preview is part of the question, so --quiet does not hide it.
    write!(std::io::stderr(), "{preview}")?;
    confirm(question, false)
}

/// Asks whether to take an optional step. Returns false without a terminal.
///
/// # Errors
/// Fails if the terminal cannot be used.
pub fn offer(question: &str) -> Result<bool, CliError> {
    if !std::io::stdin().is_terminal() {
        return Ok(false);
    }
    let answer = read_answer(&format!("{question} [y/N]"))?;
    Ok(matches!(answer.to_ascii_lowercase().as_str(), "y" | "yes"))
}

/// Requires the user to type a name, which is harder to do by accident. Call [`require_terminal`]
/// first.
///
/// # Errors
/// Returns [`CliError::Failed`] if the name does not match.
pub fn confirm_by_name(
    question: &str,
    is_named: impl FnOnce(&str) -> bool,
) -> Result<(), CliError> {
    let name = read_answer(question)?;
    abort_unless(!name.is_empty() && is_named(&name))
}

/// Checks that `question` can be asked interactively.
///
/// # Errors
/// Returns [`CliError::Usage`] if stdin is not a terminal.
pub fn require_terminal(question: &str) -> Result<(), CliError> {
    match std::io::stdin().is_terminal() {
        true => Ok(()),
        false => Err(CliError::Usage(format!(
            "{question} Cannot prompt without a terminal; give --yes"
        ))),
    }
}

/// Prints a question, and returns the next line of standard input.
///
/// # Errors
/// Fails if the terminal cannot be used.
pub fn read_answer(question: &str) -> Result<String, CliError> {
    let mut stderr = std::io::stderr();
    write!(stderr, "{question} ")?;
    stderr.flush()?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer)?;
    Ok(answer.trim().to_owned())
}

fn abort_unless(agreed: bool) -> Result<(), CliError> {
    match agreed {
        true => Ok(()),
        false => Err(CliError::Failed("nothing was changed".to_owned())),
    }
}
