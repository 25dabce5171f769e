//! Gives unsent responses a memory budget and a deadline.
//!
//! # Problem
//! A client can request large responses and never read them. They then stay in the connection's
//! buffers, after their handlers have returned. A limit on calls does not bound those bytes.
//!
//! # Idea
//! Each chunk of a response is wrapped in a [`MeteredChunk`], which the connection drops after
//! sending it. The ledger thus knows the unsent bytes of each response and each address. A response
//! with many unsent bytes produces no more, and one that makes no progress misses its deadline.
//!
//! A full budget rejects no request. It cancels the oldest response of the address that holds the
//! most, so clients that stop reading cannot displace others.
//!
//! Cancelling aborts the task of one HTTP/2 stream, which resets that stream. A stalled connection
//! may keep the chunks even so. It is closed if it still holds them after a grace period.
//!
//! # Rejected alternatives
//! - Rejecting requests while the budget is full. Clients that do not read would lock out all
//!   others.
//! - A fixed share for each address. A few addresses could take the whole budget.
//! - Closing the connection at once. A proxy's connection carries many clients. Only HTTP/1.1
//!   leaves no other way.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::future::{AbortHandle, abortable};
use futures::task::AtomicWaker;
use http_body::{Frame, SizeHint};
use meridian_telemetry::metrics;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Bytes;

use super::Permit;
use super::idle::OpenCall;

/// Memory budget for the unsent bytes of all responses.
const UNSENT_BYTES_MAX: usize = 128 << 20;
/// Memory of cancelled responses above which their connections close without a grace period.
const CANCELLED_BYTES_MAX: usize = 16 << 20;
/// A response produces nothing, and does not end, while it has more unsent bytes. HTTP/2 cannot
/// reset a stream that has ended.
const PAUSE_BYTES: usize = 16 << 10;
/// Time for a client to take the next chunk of a response. Large chunks get extra time.
pub(super) const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// Minimum transfer rate, which determines the extra time.
const BYTES_PER_SECOND: usize = 8 << 10;
/// Time for a cancelled stream to release its memory. Afterwards its connection closes.
const CANCEL_GRACE: Duration = Duration::from_secs(2);
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

tokio::task_local! {
    /// Aborts the task of the current HTTP/2 stream.
    static STREAM_TASK: AbortHandle;
}

/// Runs each HTTP/2 stream in a task that can be aborted, which resets only that stream.
#[derive(Clone)]
pub(super) struct StreamExecutor;

impl<F: Future + Send + 'static> hyper::rt::Executor<F> for StreamExecutor
where
    F::Output: Send,
{
    fn execute(&self, stream: F) {
        let (stream, task) = abortable(stream);
        tokio::spawn(STREAM_TASK.scope(task, stream));
    }
}

/// The unsent responses of one listener.
#[derive(Clone, Default)]
pub(super) struct SendBudget(Arc<Mutex<SendLedger>>);

#[derive(Default)]
struct SendLedger {
    bytes: usize,
    /// An empty backlog stays until the next sweep, so that the next chunk reuses its memory.
    by_address: BTreeMap<Option<IpAddr>, AddressBacklog>,
    last_turn: u64,
    /// Cancelled responses in their grace period, oldest first.
    cancelled: VecDeque<UnsentResponse>,
    cancelled_bytes: usize,
}

#[derive(Default)]
struct AddressBacklog {
    bytes: usize,
    /// Ordered by the time since which they have had unsent bytes.
    responses: BTreeMap<u64, UnsentResponse>,
}

struct UnsentResponse {
    exchange: Weak<Exchange>,
    bytes: usize,
    due: Instant,
}

/// A request and its response. It lives until the last chunk is sent or dropped.
pub(super) struct Exchange {
    budget: SendBudget,
    /// Counts the response against its address.
    permit: Permit,
    _call: OpenCall,
    timeout: Duration,
    /// `None` for HTTP/1.1.
    stream: Option<AbortHandle>,
    connection: AbortHandle,
    /// The key in [`AddressBacklog::responses`]. It changes only under the ledger's lock.
    turn: AtomicU64,
    unsent: AtomicUsize,
    sent: AtomicWaker,
}

/// A request extension that cancels the request and its response.
#[derive(Clone, Default)]
pub struct CancelHandle(Weak<Exchange>);

impl CancelHandle {
    /// Resets the HTTP/2 stream, or closes the HTTP/1.1 connection.
    pub fn cancel(&self) {
        if let Some(exchange) = self.0.upgrade() {
            exchange.abort();
        }
    }
}

impl SendBudget {
    /// Starts an exchange. Call it in the task that serves the request.
    pub(super) fn open_exchange(
        &self,
        permit: Permit,
        call: OpenCall,
        connection: AbortHandle,
        timeout: Duration,
    ) -> Arc<Exchange> {
        Arc::new(Exchange {
            budget: self.clone(),
            permit,
            _call: call,
            timeout,
            stream: STREAM_TASK.try_with(AbortHandle::clone).ok(),
            connection,
            turn: AtomicU64::new(0),
            unsent: AtomicUsize::new(0),
            sent: AtomicWaker::new(),
        })
    }

    /// Cancels the responses that miss their deadline. Runs until aborted.
    pub(super) async fn run_sweeps(self) {
        loop {
            sleep(SWEEP_INTERVAL).await;
            self.0.lock().cancel_overdue(Instant::now());
        }
    }
}

impl SendLedger {
    fn add_chunk(&mut self, exchange: &Arc<Exchange>, bytes: usize) {
        let backlog = self.by_address.entry(exchange.permit.address).or_default();
        let mut turn = exchange.turn.load(Ordering::Relaxed);
        // A response that had sent everything counts as new. An old stream whose client keeps up is
        // thus not the first victim.
        if !backlog.responses.contains_key(&turn) {
            self.last_turn += 1;
            turn = self.last_turn;
            exchange.turn.store(turn, Ordering::Relaxed);
        }

        let response = backlog.responses.entry(turn).or_insert(UnsentResponse {
            exchange: Arc::downgrade(exchange),
            bytes: 0,
            due: Instant::now() + exchange.timeout,
        });
        response.bytes += bytes;
        response.due += time_to_send(bytes);
        backlog.bytes += bytes;
        self.bytes += bytes;

        while self.bytes > UNSENT_BYTES_MAX
            && let Some((address, turn)) = self.choose_victim()
        {
            metrics::observe_rejection("response", "displaced");
            self.cancel_response(address, turn);
        }
    }

    /// Releases a chunk that was added in `turn`. Does nothing if its response was cancelled.
    fn release_chunk(&mut self, exchange: &Exchange, turn: u64, bytes: usize) {
        let Some(backlog) = self.by_address.get_mut(&exchange.permit.address) else {
            return;
        };
        let Some(response) = backlog.responses.get_mut(&turn) else {
            return;
        };

        response.bytes -= bytes;
        // Progress renews the deadline, so a slow reader survives and a stalled one does not.
        response.due = Instant::now() + exchange.timeout + time_to_send(response.bytes);
        backlog.bytes -= bytes;
        self.bytes -= bytes;
        if response.bytes == 0 {
            self.remove_response(exchange.permit.address, turn);
        }
    }

    fn remove_response(&mut self, address: Option<IpAddr>, turn: u64) -> Option<UnsentResponse> {
        let backlog = self.by_address.get_mut(&address)?;
        let response = backlog.responses.remove(&turn)?;

        backlog.bytes -= response.bytes;
        self.bytes -= response.bytes;
        Some(response)
    }

    fn choose_victim(&self) -> Option<(Option<IpAddr>, u64)> {
        let backlogs = self.by_address.iter();
        let (address, backlog) = backlogs.max_by_key(|(_, backlog)| backlog.bytes)?;

        Some((*address, *backlog.responses.keys().next()?))
    }

    fn cancel_response(&mut self, address: Option<IpAddr>, turn: u64) {
        let Some(mut response) = self.remove_response(address, turn) else {
            return;
        };
        if let Some(exchange) = response.exchange.upgrade() {
            exchange.abort();
        }

        // The bytes have left the budget, but the connection may still hold them. They count
        // against a second limit until the grace period ends.
        response.due = Instant::now() + CANCEL_GRACE;
        self.cancelled_bytes += response.bytes;
        self.cancelled.push_back(response);
        while self.cancelled_bytes > CANCELLED_BYTES_MAX {
            self.end_oldest_grace();
        }
    }

    /// Closes the connection of the oldest cancelled response if that still holds memory.
    fn end_oldest_grace(&mut self) {
        let Some(response) = self.cancelled.pop_front() else {
            return;
        };

        self.cancelled_bytes -= response.bytes;
        // Each chunk keeps its exchange alive, so a dead one proves that the memory is free.
        if let Some(exchange) = response.exchange.upgrade() {
            exchange.connection.abort();
        }
    }

    fn cancel_overdue(&mut self, now: Instant) {
        while self.cancelled.front().is_some_and(|first| first.due <= now) {
            self.end_oldest_grace();
        }

        let mut overdue = Vec::new();
        for (address, backlog) in &self.by_address {
            let late = backlog.responses.iter().filter(|(_, r)| r.due <= now);
            overdue.extend(late.map(|(turn, _)| (*address, *turn)));
        }
        for (address, turn) in overdue {
            metrics::observe_rejection("response", "slow");
            self.cancel_response(address, turn);
        }

        self.by_address.retain(|_, backlog| backlog.bytes > 0);
    }
}

fn time_to_send(bytes: usize) -> Duration {
    Duration::from_secs((bytes / BYTES_PER_SECOND) as u64)
}

impl Exchange {
    pub(super) fn cancel_handle(self: &Arc<Self>) -> CancelHandle {
        CancelHandle(Arc::downgrade(self))
    }

    /// Wraps the response's body, so that its chunks count until they are sent.
    pub(super) fn meter_body(self: Arc<Self>, body: Body) -> Body {
        Body::new(MeteredBody {
            body,
            exchange: self,
        })
    }

    fn abort(&self) {
        self.stream.as_ref().unwrap_or(&self.connection).abort();
    }

    fn is_paused(&self) -> bool {
        self.unsent.load(Ordering::Acquire) > PAUSE_BYTES
    }

    fn meter_chunk(self: &Arc<Self>, data: Bytes) -> Bytes {
        if data.is_empty() {
            return data;
        }

        self.unsent.fetch_add(data.len(), Ordering::AcqRel);
        self.budget.0.lock().add_chunk(self, data.len());
        Bytes::from_owner(MeteredChunk {
            data,
            turn: self.turn.load(Ordering::Relaxed),
            exchange: self.clone(),
        })
    }
}

/// A chunk of a response. The connection drops it after sending.
struct MeteredChunk {
    data: Bytes,
    turn: u64,
    exchange: Arc<Exchange>,
}

impl AsRef<[u8]> for MeteredChunk {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl Drop for MeteredChunk {
    fn drop(&mut self) {
        let exchange = &self.exchange;
        let bytes = self.data.len();
        exchange
            .budget
            .0
            .lock()
            .release_chunk(exchange, self.turn, bytes);

        if exchange.unsent.fetch_sub(bytes, Ordering::AcqRel) > PAUSE_BYTES {
            exchange.sent.wake();
        }
    }
}

struct MeteredBody {
    body: Body,
    exchange: Arc<Exchange>,
}

impl http_body::Body for MeteredBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.exchange.is_paused() {
            self.exchange.sent.register(cx.waker());
            // The last chunk may have left before the waker was registered.
            if self.exchange.is_paused() {
                return Poll::Pending;
            }
        }

        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        Poll::Ready(frame.map(|frame| Ok(frame?.map_data(|data| self.exchange.meter_chunk(data)))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream() && !self.exchange.is_paused()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests;
