//! Reads lines and prints entries. On a terminal, a prompt with the draft stays below the entries.

use std::cell::{Cell, RefCell};
use std::io::{self, Write as _};

use meridian_proto::livechat::v1 as api;
use ratatui::crossterm::event::{Event, KeyCode, KeyEvent, KeyModifiers};
use ratatui::text::Span;
use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex, Termios};
use tokio::sync::mpsc;

use crate::commands::stdin;
use crate::error::CliError;
use crate::output::{DisplayClock, Format, Output, pluralize, printable};
use crate::render::format_entry;

const ERASE_LINE: &str = "\r\u{1b}[K";

/// The screen of a conversation. The terminal's settings are restored on drop.
pub(super) struct TalkTerminal<'a> {
    output: &'a Output,
    /// The settings to restore. `None` if there is no prompt.
    original: Option<Termios>,
    draft: RefCell<String>,
    status: RefCell<String>,
    /// The number of lines that the cluster has not answered yet.
    unconfirmed: Cell<usize>,
}

/// The source of input.
pub(super) enum TalkInput {
    Keys(mpsc::Receiver<io::Result<Event>>),
    Lines(mpsc::Receiver<String>),
}

/// A line, or the part of it that is typed so far.
pub(super) enum TypedInput {
    Draft(String),
    Line(String),
}

impl<'a> TalkTerminal<'a> {
    /// Starts to read standard input: by key on a terminal, otherwise by line.
    pub fn attach_stdin(output: &'a Output) -> io::Result<(Self, TalkInput)> {
        let prompts = output.terminal
            && output.format == Format::Table
            && !output.quiet
            && stdin::is_foreground();
        let terminal = Self {
            output,
            original: termios::tcgetattr(io::stdin()).ok().filter(|_| prompts),
            draft: RefCell::default(),
            status: RefCell::default(),
            unconfirmed: Cell::default(),
        };
        let Some(mut settings) = terminal.original.clone() else {
            return Ok((terminal, TalkInput::Lines(stdin::spawn_line_reader(true))));
        };
        // Ctrl-C still sends its signal. Ctrl-Z is off, because the shell would undo the settings.
        settings.local_modes -= LocalModes::ICANON | LocalModes::ECHO;
        settings.special_codes[SpecialCodeIndex::VMIN] = 1;
        settings.special_codes[SpecialCodeIndex::VSUSP] = 0;
        termios::tcsetattr(io::stdin(), OptionalActions::Now, &settings)?;
        terminal.print_note("type a message and press Enter; /help lists the commands");
        Ok((terminal, TalkInput::Keys(stdin::spawn_event_reader())))
    }

    pub fn is_interactive(&self) -> bool {
        self.original.is_some()
    }

    pub fn has_draft(&self) -> bool {
        !self.draft.borrow().is_empty()
    }

    pub fn print_entry(&self, entry: &api::TranscriptLine) -> Result<(), CliError> {
        self.replace_prompt("");
        let line = || format_entry(entry, &DisplayClock::system(), self.output.paint);
        self.output.print_event(entry, line)?;
        self.draw_prompt();
        Ok(())
    }

    pub fn print_note(&self, note: &str) {
        self.replace_prompt("");
        note.lines()
            .for_each(|line| self.output.print_note(&printable(line)));
        self.draw_prompt();
    }

    /// Shows a status in the prompt. Without a prompt, each new status is a note.
    pub fn set_status(&self, status: String) {
        let before = self.status.replace(status.clone());
        if self.is_interactive() {
            self.draw_prompt();
        } else if status != before {
            self.print_note(&status);
        }
    }

    pub fn count_unconfirmed(&self, change: isize) {
        self.unconfirmed
            .set(self.unconfirmed.get().saturating_add_signed(change));
        self.draw_prompt();
    }

    fn draw_prompt(&self) {
        let status = match (self.status.borrow().as_str(), self.unconfirmed.get()) {
            ("", 0) => String::new(),
            ("", lines) => format!("[sending {lines}] "),
            (status, 0) => format!("[{status}] "),
            (status, lines) => format!("[{status}, sending {lines}] "),
        };
        let columns = match termios::tcgetwinsize(io::stdout()) {
            Ok(size) if size.ws_col > 0 => size.ws_col.into(),
            _ => 80,
        };
        let prompt = printable(&format!("{status}> {}", self.draft.borrow()));
        self.replace_prompt(fit_tail(&prompt, columns - 1));
    }

    fn replace_prompt(&self, text: &str) {
        if self.is_interactive() {
            let mut out = io::stdout().lock();
            // A closed terminal also ends the input.
            let _ = write!(out, "{ERASE_LINE}{text}").and_then(|()| out.flush());
        }
    }

    /// Edits the draft. Returns `None` for Ctrl-D on an empty line.
    fn apply_key(&self, key: KeyEvent) -> Option<TypedInput> {
        let mut draft = self.draft.borrow_mut();
        match (key.code, key.modifiers.contains(KeyModifiers::CONTROL)) {
            (KeyCode::Enter, _) => return Some(TypedInput::Line(std::mem::take(&mut draft))),
            (KeyCode::Char('d'), true) if draft.is_empty() => return None,
            (KeyCode::Char('u'), true) => draft.clear(),
            (KeyCode::Char('w'), true) => {
                let kept = draft.trim_end().trim_end_matches(|c| c != ' ').len();
                draft.truncate(kept);
            }
            (KeyCode::Backspace, _) | (KeyCode::Char('h'), true) => drop(draft.pop()),
            (KeyCode::Char(typed), false) => draft.push(typed),
            (KeyCode::Tab, _) => draft.push(' '),
            _ => {}
        }
        Some(TypedInput::Draft(draft.clone()))
    }
}

impl Drop for TalkTerminal<'_> {
    fn drop(&mut self) {
        self.replace_prompt("");
        if let Some(original) = &self.original {
            // A closed terminal needs no restoring.
            let _ = termios::tcsetattr(io::stdin(), OptionalActions::Now, original);
        }
        if self.unconfirmed.get() > 0 {
            let lines = pluralize(self.unconfirmed.get(), "line");
            self.output
                .print_note(&format!("not confirmed: the last {lines}"));
        }
    }
}

impl TalkInput {
    /// Returns the next input, or `None` at its end.
    pub async fn read_next(
        &mut self,
        terminal: &TalkTerminal<'_>,
    ) -> io::Result<Option<TypedInput>> {
        let keys = match self {
            Self::Lines(lines) => return Ok(lines.recv().await.map(TypedInput::Line)),
            Self::Keys(keys) => keys,
        };
        loop {
            terminal.draw_prompt();
            match keys.recv().await.transpose()? {
                Some(Event::Key(key)) => return Ok(terminal.apply_key(key)),
                Some(_) => {}
                None => return Ok(None),
            }
        }
    }
}

/// Returns the longest end of a text that fits. A wrapped prompt could not be erased.
fn fit_tail(text: &str, columns: usize) -> &str {
    let tails = text.char_indices().rev().map(|(at, _)| &text[at..]);
    let fitting = tails.take_while(|tail| Span::raw(*tail).width() <= columns);
    fitting.last().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_prompt_shows_its_end() {
        assert_eq!(fit_tail("> hello", 7), "> hello");
        assert_eq!(fit_tail("> こんにちは", 5), "ちは");
    }
}
