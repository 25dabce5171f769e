//! Reads standard input on a detached thread, because a blocking read cannot be cancelled.

use std::io;

use ratatui::crossterm::event::{self, Event};
use tokio::sync::mpsc;

/// Returns a channel of key and resize events. It ends after the first error.
pub fn spawn_event_reader() -> mpsc::Receiver<io::Result<Event>> {
    let (sender, receiver) = mpsc::channel(16);
    std::thread::spawn(move || {
        loop {
            let event = event::read();
            let failed = event.is_err();
            if sender.blocking_send(event).is_err() || failed {
                return;
            }
        }
    });
    receiver
}
