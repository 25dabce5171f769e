//! Shows one chat, and streams that show it anew on every change until it is closed.

use std::sync::Arc;
use std::time::Duration;

use meridian_routing::command::Command;
use meridian_routing::ids::ChatId;
use meridian_routing::model::Phase;
use meridian_routing::state::{Chat, State};
use tokio::sync::mpsc;
use tonic::Status;

use super::status::{stream_ended, driver_status, not_found, reject_status};
use super::{UnboxingStream, unbox_stream};
use crate::drain::DrainTimer;
use crate::driver::{WriteError, Driver};
use crate::visitor_presence::VisitorPresence;

/// Interval at which a waiting chat is looked at when nothing else changes: its place and wait do.
const PLACE_EVERY: Duration = Duration::from_secs(2);

/// Shows a chat to those that a service is for.
pub(super) type Show<T> = fn(&State, &Chat) -> T;

/// A chat at one moment.
struct Look<T> {
    shown: T,
    waits: bool,
    closed: bool,
    /// Whether it lives only as long as its visitor's page.
    live: bool,
}

impl<T> Look<T> {
    fn new(state: &State, chat: &Chat, show: Show<T>) -> Self {
        Self {
            shown: show(state, chat),
            waits: chat.phase == Phase::Waiting,
            closed: chat.is_closed(),
            live: chat.lease_ms > 0 && !chat.is_closed(),
        }
    }
}

/// Looks at a chat that is open, or was closed a short while ago.
fn look<T>(driver: &Driver, id: &ChatId, show: Show<T>) -> Option<Look<T>> {
    let state = driver.state();
    state.chats().get(id).map(|c| Look::new(&state, c, show))
}

/// Looks at a chat, however long ago it was closed.
async fn look_back<T>(driver: &Driver, id: &ChatId, show: Show<T>) -> Result<Look<T>, Status> {
    if let Some(now) = look(driver, id, show) {
        return Ok(now);
    }
    let past = driver.read_closed_chat(id).await.map_err(|e| driver_status(&e))?;
    let past = past.ok_or_else(|| not_found("chat_id", "chat", id.as_str()))?;
    Ok(Look::new(&driver.state(), &past, show))
}

/// Shows a chat, open or closed.
///
/// # Errors
/// UNKNOWN, or a fault of the node.
pub(super) async fn chat<T>(driver: &Driver, id: &ChatId, show: Show<T>) -> Result<T, Status> {
    look_back(driver, id, show).await.map(|look| look.shown)
}

/// Streams a chat. With `pages` the stream is its visitor's page: a live chat goes on while it stands, and the stream ends
/// if this node loses the cluster, so that the page hears of an agent through another node.
///
/// # Errors
/// UNKNOWN, STOPPING if the node is drained, or STARTING if this node has lost the cluster.
pub(super) async fn watch<T>(
    driver: &Arc<Driver>,
    pages: Option<&Arc<VisitorPresence>>,
    id: ChatId,
    show: Show<T>,
) -> Result<UnboxingStream<Result<T, Status>>, Status>
where
    T: Clone + PartialEq + Send + 'static,
{
    // An id is kept for as long as somebody watches, so its length is checked as in every call that names one.
    let named = Command::LeaveChat { chat: id.clone() };
    named.validate().map_err(|r| reject_status(&r))?;
    if driver.drain_deadline().borrow().is_some() {
        return Err(driver_status(&WriteError::Drained));
    }
    // Registered before the first look, so that no change falls between.
    let wake = driver.subscriptions().subscribe_chat(id.clone());
    if !driver.state().chats().contains_key(&id) {
        // This replica may lag behind the one that took the chat.
        driver.wait_linearizable().await.map_err(|e| driver_status(&e))?;
    }
    let first = look_back(driver, &id, show).await?;
    let is_visitor = pages.is_some();
    if is_visitor && !first.closed && !*driver.readiness().borrow() {
        return Err(driver_status(&WriteError::Starting));
    }
    let pages = pages.filter(|_| first.live);
    let page = pages.map(|pages| pages.register_page(driver, id.clone()));
    let (send, receive) = mpsc::channel(4);
    let driver = driver.clone();
    tokio::spawn(async move {
        let (mut last, mut leave, _page) = (first, DrainTimer::new(&driver), page);
        if send.send(Box::new(Ok(last.shown.clone()))).await.is_err() {
            return;
        }
        while !last.closed {
            tokio::select! {
                () = wake.notified() => {}
                () = tokio::time::sleep(PLACE_EVERY), if last.waits => {}
                () = send.closed() => return,
                () = driver.stopped() => return send_away(&send, "the node stops").await,
                () = driver.wait_not_ready(), if is_visitor => {
                    return send_away(&send, "the node has lost the cluster").await;
                }
                () = leave.wait_due(&driver, false) => return send_away(&send, "the node is drained").await,
            }
            let now = match look(&driver, &id, show) {
                Some(now) => now,
                // It closed and left memory while this stream slept. Boxed, since every stream has room for it.
                None => match Box::pin(look_back(&driver, &id, show)).await {
                    Ok(past) => past,
                    Err(why) => {
                        let _ = send.send(Box::new(Err(why))).await;
                        return;
                    }
                },
            };
            let news = now.shown != last.shown;
            last = now;
            if news && send.send(Box::new(Ok(last.shown.clone()))).await.is_err() {
                return;
            }
        }
    });
    Ok(unbox_stream(receive))
}

/// Tells a client to watch its chat on another node.
async fn send_away<T>(client: &mpsc::Sender<Box<Result<T, Status>>>, why: &str) {
    let gone = stream_ended(&format!("{why}; watch the chat on another"));
    // Nobody may listen any more.
    let _ = client.send(Box::new(Err(gone))).await;
}
