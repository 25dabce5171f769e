//! `meridian top`: a live dashboard of the cluster.

mod daylight;
mod draw;
mod model;
mod nodes;
mod poller;
mod screen;
mod tables;
#[cfg(test)]
mod tests;
mod ui_state;

use std::time::Duration;

use clap::Args;
use ratatui::buffer::Buffer;
use ratatui::crossterm::event::Event;
use ratatui::layout::Rect;
use ratatui::text::Span;
use tokio::sync::mpsc;

use self::draw::Theme;
use self::model::{DashboardModel, ModelUpdate};
use self::screen::Screen;
use self::ui_state::UiState;
use crate::commands::{Context, stop_signal};
use crate::error::CliError;
use crate::output::{DisplayClock, Format};

/// Redraw interval, to keep times current. A key press redraws immediately.
const TICK: Duration = Duration::from_millis(500);
/// Frame size without a terminal. Trailing empty lines are omitted.
const PRINT_SIZE: (u16, u16) = (120, 50);

/// Arguments of `meridian top`.
#[derive(Debug, Args)]
pub struct TopCommand {
    /// Print one frame as text and exit; the default without a terminal
    #[arg(long)]
    once: bool,
}

/// Runs the command.
///
/// # Errors
/// Fails on a terminal error, or if the data for a single frame cannot be fetched.
pub async fn run(context: &Context, command: &TopCommand) -> Result<(), CliError> {
    let output = &context.output;
    if output.format != Format::Table {
        return Err(CliError::Usage(
            "--output: top has no JSON or YAML output; use `cluster status`, `queues` or `agents`"
                .to_owned(),
        ));
    }
    let theme = Theme {
        colour: output.paint.is_on(),
    };
    let dumb = std::env::var("TERM").is_ok_and(|term| term == "dumb");
    if command.once || dumb || !output.terminal {
        return print_frame(context, theme).await;
    }
    let quiet = Context {
        cluster: context.cluster.without_notes(),
        output: output.clone(),
    };
    let (sender, receiver) = mpsc::channel(64);
    tokio::select! {
        ended = run_ui(receiver, theme) => ended,
        failure = stop_signal() => Err(failure),
        () = poller::poll_forever(&quiet, &sender) => Err(CliError::Failed("polling stopped unexpectedly".to_owned())),
    }
}

/// Handles updates and keys, and redraws, until the user quits.
async fn run_ui(mut updates: mpsc::Receiver<ModelUpdate>, theme: Theme) -> Result<(), CliError> {
    let mut screen = Screen::enter(theme.colour)?;
    let mut events = crate::commands::stdin::spawn_event_reader();
    let mut tick = tokio::time::interval(TICK);
    let (mut model, mut ui) = (DashboardModel::default(), UiState::default());
    loop {
        tokio::select! {
            Some(heard) = updates.recv() => {
                model.apply_update(heard, DisplayClock::system().now_ms);
                continue;
            }
            event = events.recv() => match event {
                Some(Ok(Event::Key(key))) => {
                    if !ui.handle_key(key, &model, &DisplayClock::system()) {
                        return Ok(());
                    }
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => return Err(error.into()),
                None => return Ok(()),
            },
            _ = tick.tick() => {}
        }
        let clock = DisplayClock::system();
        screen.draw_with(|buf| draw::draw_frame(buf, &model, &ui, theme, &clock))?;
    }
}

async fn print_frame(context: &Context, theme: Theme) -> Result<(), CliError> {
    let mut model = DashboardModel::default();
    let updates = poller::poll_once(context).await?;
    let clock = DisplayClock::system();
    for heard in updates {
        model.apply_update(heard, clock.now_ms);
    }
    let (width, height) = PRINT_SIZE;
    let size = ratatui::crossterm::terminal::size();
    let width = match size {
        Ok((width, _)) if context.output.terminal => width,
        _ => width,
    };
    let ui = UiState::non_interactive();
    let mut buf = Buffer::empty(Rect::new(0, 0, width, height));
    draw::draw_frame(&mut buf, &model, &ui, theme, &clock);
    context.output.print_text(&buffer_to_text(&buf))
}

/// Returns a buffer's content as plain text, without trailing whitespace.
fn buffer_to_text(buf: &Buffer) -> String {
    let mut text = String::new();
    for row in buf.area.rows() {
        let mut line = String::new();
        let mut covered = 0;
        for at in row.positions() {
            // A double-width character also covers the next cell.
            if covered == 0 {
                let symbol = buf[at].symbol();
                line += symbol;
                covered = Span::raw(symbol).width().max(1);
            }
            covered -= 1;
        }
        text += line.trim_end();
        text += "\n";
    }
    text.truncate(text.trim_end().len());
    text + "\n"
}
