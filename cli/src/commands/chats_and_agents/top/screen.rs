//! Full-screen terminal setup.

use ratatui::buffer::Buffer;
use ratatui::crossterm::style::force_color_output;

use crate::error::CliError;

/// A full-screen terminal. It is restored on drop, and before a panic message is printed.
pub struct Screen {
    terminal: ratatui::DefaultTerminal,
}

impl Screen {
    /// Enters raw mode and the alternate screen.
    ///
    /// # Errors
    /// Fails if the terminal cannot be initialized.
    pub fn enter(colour: bool) -> Result<Self, CliError> {
        // `--color` overrides `NO_COLOR`, which crossterm would otherwise follow.
        force_color_output(colour);
        match ratatui::try_init() {
            Ok(terminal) => Ok(Self { terminal }),
            Err(error) => {
                restore_terminal();
                Err(error.into())
            }
        }
    }

    /// Draws a frame, sending only the cells that changed.
    ///
    /// # Errors
    /// Fails if the terminal is closed.
    pub fn draw_with(&mut self, draw: impl FnOnce(&mut Buffer)) -> Result<(), CliError> {
        self.terminal.draw(|frame| draw(frame.buffer_mut()))?;
        Ok(())
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // The panic hook has already restored the terminal. Doing it again would erase the message.
        if !std::thread::panicking() {
            restore_terminal();
        }
    }
}

fn restore_terminal() {
    // A closed terminal needs no restoring.
    let _ = ratatui::try_restore();
}
