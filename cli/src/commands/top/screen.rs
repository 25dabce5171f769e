//! The terminal while the whole of it is ours.

use std::io;

use ratatui::buffer::Buffer;
use ratatui::crossterm::event::{self, Event};
use ratatui::crossterm::style::force_color_output;
use tokio::sync::mpsc;

use crate::error::CliError;

/// The screen; given back when it is dropped, and before a panic is told of.
pub struct Screen {
    terminal: ratatui::DefaultTerminal,
}

impl Screen {
    /// Takes it.
    ///
    /// # Errors
    /// When the terminal cannot be had.
    pub fn open(colour: bool) -> Result<Self, CliError> {
        // What the command line says outranks the environment, which the library would ask.
        force_color_output(colour);
        match ratatui::try_init() {
            Ok(terminal) => Ok(Self { terminal }),
            Err(error) => {
                give_back();
                Err(error.into())
            }
        }
    }

    /// Draws all of it; what stays the same is not sent again.
    ///
    /// # Errors
    /// When the terminal is gone.
    pub fn draw(&mut self, draw: impl FnOnce(&mut Buffer)) -> Result<(), CliError> {
        self.terminal.draw(|frame| draw(frame.buffer_mut()))?;
        Ok(())
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // The library's hook has done so before it told of the panic, which must not be wiped away.
        if !std::thread::panicking() {
            give_back();
        }
    }
}

fn give_back() {
    // Where the terminal is gone there is nothing to give back.
    let _ = ratatui::try_restore();
}

/// Keys, and sizes as they change. The last is the error that ends them.
pub fn events() -> mpsc::Receiver<io::Result<Event>> {
    let (tell, hear) = mpsc::channel(16);
    // A thread of its own: reading cannot be given up, and must not keep the program from ending.
    std::thread::spawn(move || {
        loop {
            let event = event::read();
            let failed = event.is_err();
            if tell.blocking_send(event).is_err() || failed {
                return;
            }
        }
    });
    hear
}
