//! Asks before something goes that does not come back.

use std::io::{BufRead as _, IsTerminal as _, Write as _};

use crate::error::Failure;

/// Asks on the terminal; with `yes` nobody is asked, and without a terminal it is refused.
///
/// # Errors
/// [`Failure::Usage`] when nobody can be asked, [`Failure::Failed`] when the answer is not yes.
pub fn confirm(question: &str, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    is_possible(question)?;
    let answer = answer(&format!("{question} [y/N]"))?;
    agreed(matches!(answer.to_ascii_lowercase().as_str(), "y" | "yes"))
}

/// Has whoever does it name what goes, as a yes is too easily given. See [`is_possible`] first.
///
/// # Errors
/// [`Failure::Failed`] when it is not named.
pub fn by_name(question: &str, is_named: impl FnOnce(&str) -> bool) -> Result<(), Failure> {
    let name = answer(question)?;
    agreed(!name.is_empty() && is_named(&name))
}

/// Refuses where there is no terminal to ask `question` on.
///
/// # Errors
/// [`Failure::Usage`].
pub fn is_possible(question: &str) -> Result<(), Failure> {
    match std::io::stdin().is_terminal() {
        true => Ok(()),
        false => Err(Failure::Usage(format!(
            "{question} Nobody can be asked here; give --yes"
        ))),
    }
}

fn answer(question: &str) -> Result<String, Failure> {
    let mut stderr = std::io::stderr();
    write!(stderr, "{question} ")?;
    stderr.flush()?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer)?;
    Ok(answer.trim().to_owned())
}

fn agreed(agreed: bool) -> Result<(), Failure> {
    match agreed {
        true => Ok(()),
        false => Err(Failure::Failed("nothing was changed".to_owned())),
    }
}
