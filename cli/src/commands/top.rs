//! `meridian top`: the cluster at one look, live.

mod daylight;
mod draw;
mod feed;
mod lists;
mod look;
mod map;
mod model;
mod nodes;
mod places;
mod screen;
#[cfg(test)]
mod tests;

use std::time::Duration;

use clap::Args;
use ratatui::buffer::Buffer;
use ratatui::crossterm::event::Event;
use ratatui::layout::Rect;
use ratatui::text::Span;
use tokio::sync::mpsc;

use self::draw::Theme;
use self::look::Look;
use self::model::{Heard, Model};
use self::screen::Screen;
use super::{Context, stop_signal};
use crate::error::CliError;
use crate::output::{DisplayClock, Format};

/// The screen is drawn anew so often, for times move on; after a key at once.
const TICK: Duration = Duration::from_millis(500);
/// What is printed where there is no terminal to ask for its width; lines that stay empty are left out.
const PRINTED: (u16, u16) = (120, 50);

/// Watch the whole cluster on one screen: regions on a map of day and night, queues, waits, agents and nodes.
///
/// Works from 80x24 on, and without colours. While the cluster has no leader, or no node answers, it goes on with what it
/// knows, says how old that is, and asks until somebody answers. The key ? explains keys and words.
#[derive(Debug, Args)]
pub struct TopCommand {
    /// Print one look as text and end, as it does by itself where there is no terminal to draw on
    #[arg(long)]
    once: bool,
}

/// Runs it.
///
/// # Errors
/// When the terminal is lost, or a single look cannot be had.
pub async fn run(context: &Context, command: &TopCommand) -> Result<(), CliError> {
    let output = &context.output;
    if output.format != Format::Table {
        return Err(CliError::Usage(
            "--output: top draws for people; `cluster status`, `queues` and `agents` tell programs the same".to_owned(),
        ));
    }
    let theme = Theme {
        colour: output.paint.is_on(),
        unicode: speaks_unicode(|name| std::env::var(name).ok()),
    };
    let dumb = std::env::var("TERM").is_ok_and(|term| term == "dumb");
    if command.once || dumb || !output.terminal {
        return print(context, theme).await;
    }
    let quiet = Context {
        cluster: context.cluster.without_notes(),
        output: output.clone(),
    };
    let (tell, hear) = mpsc::channel(64);
    tokio::select! {
        ended = watch(hear, theme) => ended,
        failure = stop_signal() => Err(failure),
        () = feed::forever(&quiet, &tell) => Err(CliError::Failed("nothing more is heard".to_owned())),
    }
}

/// Draws until whoever looks has seen enough.
async fn watch(mut hear: mpsc::Receiver<Heard>, theme: Theme) -> Result<(), CliError> {
    let mut screen = Screen::open(theme.colour)?;
    let mut events = screen::events();
    let mut tick = tokio::time::interval(TICK);
    let (mut model, mut look) = (Model::default(), Look::default());
    loop {
        tokio::select! {
            Some(heard) = hear.recv() => {
                model.hear(heard, DisplayClock::system().now_ms);
                continue;
            }
            event = events.recv() => match event {
                Some(Ok(Event::Key(key))) => {
                    if !look.key(key, &model, &DisplayClock::system()) {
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
        screen.draw(|buf| draw::draw(buf, &model, &look, theme, &clock))?;
    }
}

async fn print(context: &Context, theme: Theme) -> Result<(), CliError> {
    let mut model = Model::default();
    let heard = feed::once(context).await?;
    let clock = DisplayClock::system();
    for heard in heard {
        model.hear(heard, clock.now_ms);
    }
    let (width, height) = PRINTED;
    let size = ratatui::crossterm::terminal::size();
    let width = match size {
        Ok((width, _)) if context.output.terminal => width,
        _ => width,
    };
    let look = Look::printed();
    let mut buf = Buffer::empty(Rect::new(0, 0, width, height));
    draw::draw(&mut buf, &model, &look, theme, &clock);
    context.output.print_text(&text(&buf))
}

/// What a buffer shows, without colours and without what is empty at the end.
fn text(buf: &Buffer) -> String {
    let mut text = String::new();
    for row in buf.area.rows() {
        let mut line = String::new();
        let mut covered = 0;
        for at in row.positions() {
            // What is two cells wide covers the next one.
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

/// Whether the terminal shows more than ASCII: by the first of the locale's variables that is given.
fn speaks_unicode(variable: impl Fn(&str) -> Option<String>) -> bool {
    let given = |name| variable(name).filter(|value| !value.is_empty());
    let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(given);
    let locale = locale.unwrap_or_default().to_lowercase();
    locale.contains("utf-8") || locale.contains("utf8")
}
