//! Connections, retries and the stop signal of the simulated clients.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};

/// Time limit for one call. Meanwhile the node itself retries across leader changes.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause before the next node is tried.
pub const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Channels to the nodes, nearest first.
#[derive(Clone)]
pub struct NodeChannels(pub Vec<Channel>);

/// Signals the end of a run.
#[derive(Clone)]
pub struct RunEnd {
    /// The time at which visitors leave their chats.
    pub leave_at: Instant,
    stop: watch::Receiver<bool>,
}

impl RunEnd {
    /// Creates the signal and the sender that stops all clients.
    pub fn new(home: Instant) -> (watch::Sender<bool>, Self) {
        let (sender, stop) = watch::channel(false);
        (
            sender,
            Self {
                leave_at: home,
                stop,
            },
        )
    }
    /// Waits for the stop signal.
    pub async fn stopped(&mut self) {
        // A dropped sender also stops the clients.
        let _ = self.stop.wait_for(|stop| *stop).await;
    }
}

/// The reason a call failed.
pub enum ClientCallError {
    /// The cluster rejected the request.
    Rejected(Status),
    /// No response arrived in time. The outcome is unknown.
    TimedOut,
}

/// Tries the nodes in turn until one responds or the run stops. The request id makes retries safe.
///
/// # Errors
/// [`ClientCallError`].
pub async fn call_with_retry<T, F>(
    channels: &NodeChannels,
    run_end: &mut RunEnd,
    send: impl Fn(Channel) -> F,
) -> Result<T, ClientCallError>
where
    F: Future<Output = Result<T, Status>>,
{
    for channel in channels.0.iter().cycle() {
        let answer = tokio::select! {
            answer = timeout(CALL_TIMEOUT, send(channel.clone())) => answer,
            () = run_end.stopped() => return Err(ClientCallError::TimedOut),
        };
        match answer {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(status)) if !is_retryable(&status) => {
                return Err(ClientCallError::Rejected(status));
            }
            Ok(Err(_)) | Err(_) => {}
        }
        tokio::select! {
            () = sleep(RETRY_DELAY) => {}
            () = run_end.stopped() => return Err(ClientCallError::TimedOut),
        }
    }
    Err(ClientCallError::TimedOut)
}

/// Returns true if the node or the connection failed, or the node is overloaded. Other rejections
/// would only repeat.
fn is_retryable(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable
            | Code::Unknown
            | Code::Cancelled
            | Code::DeadlineExceeded
            | Code::ResourceExhausted
    )
}
