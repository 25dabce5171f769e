//! The retry settings and the stop signal of the simulated clients.

use std::time::Duration;

use meridian_client::NodeRotation;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::transport::Channel;

/// Time limit for one call. Meanwhile the node itself retries across leader changes.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause before the next node is tried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Returns the rotation of a simulated client over `channels`, nearest first.
///
/// The pause does not grow, so that latencies measure the cluster and not the backoff.
pub fn build_rotation(channels: Vec<Channel>) -> NodeRotation {
    NodeRotation::new(channels)
        .with_attempt_timeout(CALL_TIMEOUT)
        .with_backoff(RETRY_DELAY, RETRY_DELAY)
}

/// Signals the end of a run.
#[derive(Clone)]
pub struct RunEnd {
    /// The time at which visitors leave their chats.
    pub leave_at: Instant,
    stop: watch::Receiver<bool>,
}

impl RunEnd {
    /// Creates the signal and the sender that stops all clients.
    pub fn new(leave_at: Instant) -> (watch::Sender<bool>, Self) {
        let (sender, stop) = watch::channel(false);
        (sender, Self { leave_at, stop })
    }
    /// Waits for the stop signal.
    pub async fn stopped(&mut self) {
        // A dropped sender also stops the clients.
        let _ = self.stop.wait_for(|stop| *stop).await;
    }
}
