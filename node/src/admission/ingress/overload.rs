//! Makes a flood of new chats cheap to reject.
//!
//! A full write queue rejects a new chat by its path, before authentication and decoding. The
//! connection is then left unread for a moment. Its next requests share one read and one write,
//! and system calls are most of a rejection's cost.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Sleep, sleep};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Response};

use super::Caller;
use crate::base::metrics;
use crate::base::protocol::START_CHAT_PATH;
use crate::engine::driver::WriteError;
use crate::engine::driver::write_queue::FairWriteQueue;

/// Time that a connection stays unread. Messages on a gateway's connection wait this long too.
const READ_PAUSE: Duration = Duration::from_millis(50);

/// The encoded rejection.
static REJECTION: LazyLock<HeaderMap> = LazyLock::new(|| {
    let response = Status::from(WriteError::Busy).into_http::<Body>();
    response.into_parts().0.headers
});

/// Returns the rejection of a call, if it starts a chat for which the write queue has no room.
pub(super) fn reject_new_chat(
    writes: &FairWriteQueue,
    caller: &Caller,
    path: &str,
) -> Option<Response<Body>> {
    if path != START_CHAT_PATH || !writes.rejects_new_chat(caller.source) {
        return None;
    }

    caller.pause.store(true, Ordering::Relaxed);
    metrics::observe_write("start_chat", "busy", Duration::ZERO);

    let mut response = Response::new(Body::empty());
    *response.headers_mut() = REJECTION.clone();
    Some(response)
}

/// Pauses the reads of one connection on request.
#[derive(Default)]
pub(super) struct ReadPause {
    /// Set by a rejection.
    pub(super) requested: Arc<AtomicBool>,
    /// True if the last read found no data. A pause begins only then, so no backlog can build up.
    is_drained: bool,
    timer: Option<Pin<Box<Sleep>>>,
}

impl ReadPause {
    /// Calls `read`, unless the connection is paused.
    pub(super) fn poll_read<T>(
        &mut self,
        cx: &mut Context<'_>,
        read: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        if self.is_drained && self.timer.is_none() && self.requested.load(Ordering::Relaxed) {
            self.timer = Some(Box::pin(sleep(READ_PAUSE)));
        }
        if let Some(timer) = &mut self.timer {
            ready!(timer.as_mut().poll(cx));
            self.timer = None;
            self.requested.store(false, Ordering::Relaxed);
        }

        let result = read(cx);
        self.is_drained = result.is_pending();
        result
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures::FutureExt as _;
    use tokio::time::Instant;

    use super::*;

    async fn time_read(pause: &mut ReadPause) -> Duration {
        let began = Instant::now();
        poll_fn(|cx| pause.poll_read(cx, |_| Poll::Ready(()))).await;
        began.elapsed()
    }

    fn read_nothing(pause: &mut ReadPause) {
        poll_fn(|cx| pause.poll_read(cx, |_| Poll::<()>::Pending)).now_or_never();
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_once_after_the_connection_is_drained() {
        let mut pause = ReadPause::default();
        pause.requested.store(true, Ordering::Relaxed);
        assert_eq!(time_read(&mut pause).await, Duration::ZERO);

        read_nothing(&mut pause);
        assert_eq!(time_read(&mut pause).await, READ_PAUSE);

        read_nothing(&mut pause);
        assert_eq!(time_read(&mut pause).await, Duration::ZERO);
    }
}
