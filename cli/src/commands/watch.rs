//! Follows what changes: redraws a page on a terminal, else writes one line a change.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};
use tonic::{Code, Status, Streaming};

use super::Context;
use crate::client::Answer;
use crate::error::{Failure, ServerError};
use crate::output::{Clock, Format, Output, Tabular, printable};

/// Time between two looks at whether the table must be redrawn.
const TICK: Duration = Duration::from_millis(250);
/// Ticks after which it is redrawn anyway, because "ago" moves on.
const TICKS_MAX: u32 = 4;
/// Time between two questions where no stream tells of changes.
const LOOK: Duration = Duration::from_secs(2);
/// First and longest pause before a broken stream is opened again.
const REOPEN: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));
const CLEAR: &str = "\u{1b}[H\u{1b}[2J\u{1b}[3J";

/// Whether a stream that ended so may go on at another node.
pub fn may_reopen(status: &Status) -> bool {
    // A connection that breaks in the middle shows as any of these.
    matches!(
        status.code(),
        Code::Unavailable | Code::Unknown | Code::Cancelled | Code::Internal
    )
}

/// Whether no node could answer, which passes when one comes back.
pub fn is_away(failure: &Failure) -> bool {
    match failure {
        Failure::Unreachable { .. } => true,
        Failure::Server(error) => error.code == Code::Unavailable,
        _ => false,
    }
}

/// Opens a stream that broke again, for as long as no node can be reached: a node that restarts comes back.
///
/// # Errors
/// What a node refuses it with.
pub async fn reopen<T>(
    context: &Context,
    (endpoint, why): (&str, &str),
    open: impl AsyncFn() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let output = &context.output;
    output.note(&format!(
        "{endpoint}: the stream ended ({why}); opening it again until Ctrl-C"
    ));
    let mut pause = REOPEN.0;
    let mut told = String::new();
    loop {
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(REOPEN.1);
        let failure = match open().await {
            Ok(opened) => return Ok(opened),
            Err(failure) if is_away(&failure) => failure,
            Err(refused) => return Err(refused),
        };
        try_again(output, &failure, &mut told);
    }
}

/// Tells that it is tried again, once for each reason in a row.
fn try_again(output: &Output, failure: &Failure, told: &mut String) {
    let now = failure.to_string();
    if now != *told {
        output.note(&format!("{now}; trying again"));
        *told = now;
    }
}

/// Lets Ctrl-C end what would go on for ever.
///
/// # Errors
/// What the work fails with, or [`Failure::Stopped`].
pub async fn until_interrupted<T>(
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let interrupt = SignalKind::interrupt();
    let mut interrupted = signal(interrupt)?;
    tokio::select! {
        done = work => done,
        _ = interrupted.recv() => Err(Failure::Stopped(interrupt.as_raw_value())),
    }
}

/// Hands every message of a stream to `take` until that says it is enough; a stream that breaks is opened again.
///
/// # Errors
/// When no node can be reached at first, one refuses, or `take` fails.
pub async fn each<M>(
    context: &Context,
    open: impl AsyncFn() -> Result<Answer<Streaming<M>>, Failure>,
    mut take: impl FnMut(M) -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let mut answer = open().await?;
    loop {
        let (mut stream, endpoint) = (answer.value, answer.endpoint);
        let why = loop {
            match next(&mut stream, &endpoint).await? {
                Next::Ended(why) => break why,
                Next::Message(message) => {
                    if take(message)? {
                        return Ok(());
                    }
                }
            }
        };
        answer = reopen(context, (&endpoint, &why), &open).await?;
    }
}

/// What comes next of a stream.
enum Next<M> {
    Message(M),
    /// It may be opened again; why it ended.
    Ended(String),
}

async fn next<M>(stream: &mut Streaming<M>, endpoint: &str) -> Result<Next<M>, Failure> {
    match stream.message().await {
        Ok(Some(message)) => Ok(Next::Message(message)),
        Ok(None) => Ok(Next::Ended("the node closed it".to_owned())),
        Err(status) if may_reopen(&status) => Ok(Next::Ended(status.message().to_owned())),
        Err(status) => Err(Failure::Server(Box::new(ServerError::new(
            &status, endpoint,
        )))),
    }
}

/// Follows until the user stops it. What `keep` refuses is left out.
///
/// # Errors
/// When no node can be reached at first, or the output is closed.
pub async fn follow<M, V, O>(
    context: &Context,
    open: O,
    keep: impl Fn(&V) -> bool,
) -> Result<(), Failure>
where
    V: Tabular + From<M>,
    O: AsyncFn() -> Result<Answer<Streaming<M>>, Failure>,
{
    until_interrupted(follow_on(context, open, keep)).await
}

async fn follow_on<M, V, O>(
    context: &Context,
    open: O,
    keep: impl Fn(&V) -> bool,
) -> Result<(), Failure>
where
    V: Tabular + From<M>,
    O: AsyncFn() -> Result<Answer<Streaming<M>>, Failure>,
{
    let output = &context.output;
    let redraw = redraws(output);
    let mut rows: BTreeMap<String, V> = BTreeMap::new();
    let mut tick = tokio::time::interval(TICK);
    let mut answer = open().await?;
    loop {
        let (mut stream, endpoint) = (answer.value, answer.endpoint);
        // What went while nobody told stays away; the new stream begins with all there is.
        rows.clear();
        let (mut dirty, mut ticks) = (true, 0);
        let why = loop {
            let next = tokio::select! {
                next = next(&mut stream, &endpoint) => next?,
                _ = tick.tick(), if redraw => {
                    ticks += 1;
                    if dirty || ticks >= TICKS_MAX {
                        output.text(&format!("{CLEAR}{}", output.table(rows.values())))?;
                        (dirty, ticks) = (false, 0);
                    }
                    continue;
                }
            };
            let view = match next {
                Next::Ended(why) => break why,
                Next::Message(message) => V::from(message),
            };
            if redraw && (view.removed() || !keep(&view)) {
                rows.remove(&view.id());
            } else if !view.removed() && !keep(&view) {
                continue;
            } else if redraw {
                rows.insert(view.id(), view);
            } else {
                output.event(&view, || line(output, &view))?;
            }
            dirty = true;
        };
        answer = reopen(context, (&endpoint, &why), &open).await?;
    }
}

/// Shows a list again and again until the user stops it, where no stream tells of changes.
///
/// # Errors
/// When no node can be reached at first, one refuses, or the output is closed.
pub async fn list<V: Tabular>(
    context: &Context,
    ask: impl AsyncFn() -> Result<Vec<V>, Failure>,
) -> Result<(), Failure> {
    let output = &context.output;
    let mut told: BTreeMap<String, Value> = BTreeMap::new();
    let show = |rows: Vec<V>| {
        if redraws(output) {
            return output.text(&format!("{CLEAR}{}", output.table(&rows)));
        }
        let mut gone = std::mem::take(&mut told);
        for row in &rows {
            let now = value(row)?;
            if gone.remove(&row.id()).as_ref() != Some(&now) {
                output.event(row, || line(output, row))?;
            }
            told.insert(row.id(), now);
        }
        for (id, mut last) in gone {
            if let Some(fields) = last.as_object_mut() {
                fields.insert("removed".to_owned(), true.into());
            }
            output.event(&last, || removed(output, &id))?;
        }
        Ok(())
    };
    again(context, ask, show).await
}

/// Shows one thing again and again until the user stops it, where no stream tells of changes.
///
/// # Errors
/// As [`list`].
pub async fn document<T: Serialize>(
    context: &Context,
    ask: impl AsyncFn() -> Result<T, Failure>,
    page: impl Fn(&T) -> String,
) -> Result<(), Failure> {
    let output = &context.output;
    let mut told = Value::Null;
    let show = |thing: T| {
        if redraws(output) {
            return output.text(&format!("{CLEAR}{}", page(&thing)));
        }
        let now = value(&thing)?;
        if now != told {
            output.event(&thing, || page(&thing))?;
            told = now;
        }
        Ok(())
    };
    again(context, ask, show).await
}

async fn again<T>(
    context: &Context,
    ask: impl AsyncFn() -> Result<T, Failure>,
    mut show: impl FnMut(T) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let looks = async {
        show(ask().await?)?;
        let mut told = String::new();
        loop {
            tokio::time::sleep(LOOK).await;
            match ask().await {
                Ok(now) => {
                    show(now)?;
                    told.clear();
                }
                Err(failure) if is_away(&failure) => {
                    try_again(&context.output, &failure, &mut told);
                }
                Err(refused) => return Err(refused),
            }
        }
    };
    until_interrupted(looks).await
}

/// Whether somebody looks at a page that can be drawn anew.
fn redraws(output: &Output) -> bool {
    output.terminal && output.format == Format::Table && !output.quiet
}

fn value<T: Serialize>(thing: &T) -> Result<Value, Failure> {
    serde_json::to_value(thing).map_err(|e| Failure::Failed(format!("cannot write JSON: {e}")))
}

fn line<V: Tabular>(output: &Output, view: &V) -> String {
    if output.quiet {
        return view.id();
    }
    if view.removed() {
        return removed(output, &view.id());
    }
    let clock = Clock::system();
    let cells = output.cells(view, &clock).into_iter();
    let cells: Vec<_> = cells.map(|f| printable(&f.0)).collect();
    format!("{}  {}", clock.local(clock.now_ms), cells.join("  "))
}

fn removed(output: &Output, id: &str) -> String {
    if output.quiet {
        return id.to_owned();
    }
    let clock = Clock::system();
    format!("{}  {id}  removed", clock.local(clock.now_ms))
}
