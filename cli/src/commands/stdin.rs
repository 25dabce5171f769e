//! Reads standard input on detached threads, because a blocking read cannot be cancelled.

use std::io::{self, BufRead as _, IsTerminal as _};

use ratatui::crossterm::event::{self, Event};
use tokio::sync::mpsc;

/// False for a background job on a terminal. Reading would stop such a process (SIGTTIN).
fn is_foreground() -> bool {
    let stdin = io::stdin();
    !stdin.is_terminal()
        || rustix::termios::tcgetpgrp(&stdin).is_ok_and(|group| group == rustix::process::getpgrp())
}

/// Returns a channel of lines, which is empty unless `wanted`. Invalid UTF-8 is replaced.
pub fn spawn_line_reader(wanted: bool) -> mpsc::Receiver<String> {
    let (send, receive) = mpsc::channel(16);
    if wanted && is_foreground() {
        std::thread::spawn(move || {
            for line in io::stdin().lock().split(b'\n').map_while(Result::ok) {
                let line = String::from_utf8_lossy(&line)
                    .trim_end_matches('\r')
                    .to_owned();
                if send.blocking_send(line).is_err() {
                    break;
                }
            }
        });
    }
    receive
}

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
