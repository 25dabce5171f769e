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

use meridian_base::metrics;
use meridian_base::protocol::START_CHAT_PATH;
use meridian_engine::driver::WriteError;
use meridian_engine::driver::write_queue::FairWriteQueue;
use tokio::time::{Sleep, sleep};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Response};

use super::Caller;

/// Mean time that a connection stays unread.
const READ_PAUSE: Duration = Duration::from_millis(300);
/// The pause of a connection that carries conversations. Their messages wait this long too.
const TALKING_READ_PAUSE: Duration = Duration::from_millis(20);
/// Number of different pauses. Connections that pause together must not resume together.
const PAUSE_STEPS: u32 = 16;
/// The method that ends a chat which may never have had a conversation.
const LEAVE_CHAT_PATH: &str = "/livechat.v1.VisitorService/LeaveChat";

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
    if !matches!(path, START_CHAT_PATH | LEAVE_CHAT_PATH) {
        caller.pause.is_talking.store(true, Ordering::Relaxed);
    }
    if path != START_CHAT_PATH || writes.check_new_chat(caller.source).is_ok() {
        return None;
    }

    caller.pause.is_requested.store(true, Ordering::Relaxed);
    metrics::observe_write("start_chat", "busy", Duration::ZERO);

    let mut response = Response::new(Body::empty());
    *response.headers_mut() = REJECTION.clone();
    Some(response)
}

/// The state that a connection shares with its calls.
#[derive(Debug, Default)]
pub(super) struct PauseSignal {
    /// Set by a rejection.
    is_requested: AtomicBool,
    /// Set by any call that neither starts nor leaves a chat.
    is_talking: AtomicBool,
}

/// Pauses the reads of one connection on request, and gathers its rejections.
#[derive(Default)]
pub(super) struct ReadPause {
    pub(super) signal: Arc<PauseSignal>,
    /// Selects the length of the next pause.
    step: u32,
    /// True if the last read found no data. A pause begins only then, so no backlog can build up.
    is_drained: bool,
    /// True if a pause has ended, and no write has yielded since.
    has_burst: bool,
    timer: Option<Pin<Box<Sleep>>>,
}

impl ReadPause {
    /// Creates the pause of the connection with this number.
    pub(super) fn new(connection: u64) -> Self {
        Self {
            step: (connection % u64::from(PAUSE_STEPS)) as u32,
            ..Self::default()
        }
    }

    /// Calls `read`, unless the connection is paused.
    pub(super) fn poll_read<T>(
        &mut self,
        cx: &mut Context<'_>,
        read: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let is_requested = self.signal.is_requested.load(Ordering::Relaxed);
        if self.is_drained && self.timer.is_none() && is_requested {
            self.timer = Some(Box::pin(sleep(self.choose_length())));
        }
        if let Some(timer) = &mut self.timer {
            ready!(timer.as_mut().poll(cx));
            self.timer = None;
            self.has_burst = true;
            self.signal.is_requested.store(false, Ordering::Relaxed);
        }

        let result = read(cx);
        self.is_drained = result.is_pending();
        result
    }

    /// Yields once before the first rejection after a pause is written. Otherwise tokio runs the
    /// connection after each rejected call, and each gets its own packet.
    pub(super) fn poll_write_turn(&mut self, cx: &Context<'_>) -> Poll<()> {
        if !self.has_burst || !self.signal.is_requested.load(Ordering::Relaxed) {
            return Poll::Ready(());
        }

        self.has_burst = false;
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    fn choose_length(&mut self) -> Duration {
        if self.signal.is_talking.load(Ordering::Relaxed) {
            return TALKING_READ_PAUSE;
        }

        self.step = (self.step + 1) % PAUSE_STEPS;
        READ_PAUSE / 2 + READ_PAUSE * self.step / PAUSE_STEPS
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
        let mut pause = ReadPause::new((PAUSE_STEPS / 2 - 1).into());
        pause.signal.is_requested.store(true, Ordering::Relaxed);
        assert_eq!(time_read(&mut pause).await, Duration::ZERO);

        read_nothing(&mut pause);
        assert_eq!(time_read(&mut pause).await, READ_PAUSE);

        read_nothing(&mut pause);
        assert_eq!(time_read(&mut pause).await, Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_first_rejection_after_a_pause_yields() {
        let yields = |pause: &mut ReadPause| {
            let turn = poll_fn(|cx| pause.poll_write_turn(cx));
            turn.now_or_never().is_none()
        };
        let mut pause = ReadPause::new(0);
        pause.signal.is_requested.store(true, Ordering::Relaxed);
        assert!(!yields(&mut pause));

        read_nothing(&mut pause);
        time_read(&mut pause).await;
        assert!(!yields(&mut pause));

        pause.signal.is_requested.store(true, Ordering::Relaxed);
        assert!(yields(&mut pause));
        assert!(!yields(&mut pause));
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_only_briefly_if_the_connection_carries_conversations() {
        let mut pause = ReadPause::new(0);
        let caller = Caller {
            source: Default::default(),
            identity: None,
            proxies: None,
            pause: pause.signal.clone(),
        };
        let full = FairWriteQueue::new(Duration::from_secs(1), (1, 1), 0);

        let send = "/livechat.v1.ConversationService/SendMessages";
        assert!(reject_new_chat(&full, &caller, send).is_none());
        assert!(reject_new_chat(&full, &caller, START_CHAT_PATH).is_some());

        read_nothing(&mut pause);
        assert_eq!(time_read(&mut pause).await, TALKING_READ_PAUSE);
    }
}
