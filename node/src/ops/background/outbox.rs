//! Makes the deliveries of the outbox while this node leads.
//!
//! A replicated claim precedes each call and outlasts its timeout, so the next leader does not
//! repeat a call in flight. Only a failure between the call and its report causes a duplicate.

mod channels;
pub(crate) mod email;
pub(crate) mod hooks;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use meridian_raft::RaftRole;
use meridian_routing::command::Command;
use meridian_routing::ids::Millis;
use meridian_routing::model::channel::REASON_BYTES_MAX;
use meridian_routing::model::outbox::{
    AttemptReport, AttemptResult, Delivery, DeliveryId, DeliveryPolicy, DestinationKind,
};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use crate::base::delivery::DeliveryError;
use crate::engine::driver::{Driver, WriteError};

/// Maximum sleep before rechecking a due time. Cluster time may step.
const SLEEP_MAX: Duration = Duration::from_secs(10);
/// Delay after a write of the outbox has failed.
const WRITE_RETRY: Duration = Duration::from_millis(200);
/// Maximum delay before an unavailable destination is tried again.
const UNAVAILABLE_MS_MAX: Millis = 30_000;

/// Calls one kind of destination.
pub(crate) trait DeliverySender: Send + Sync + 'static {
    /// The kind of the deliveries that it gets.
    const KIND: DestinationKind;

    /// Reads the content and makes one call. Returns false if nothing was left to send.
    fn send(
        &self,
        driver: &Driver,
        id: &DeliveryId,
        delivery: &Delivery,
    ) -> impl Future<Output = Result<bool, DeliveryError>> + Send;

    /// Counts the result of an attempt.
    fn count_attempt(result: &'static str);
}

/// Delivers to one kind of destination until the node stops. Drops `running` once the calls in
/// flight have ended.
pub(crate) async fn run_outbox<S: DeliverySender>(
    driver: Arc<Driver>,
    sender: S,
    running: mpsc::Sender<()>,
) {
    let policy = S::KIND.policy();
    let mut changes = driver.subscriptions().subscribe_outbox();
    let mut calls = FuturesUnordered::new();
    let mut claims = FuturesUnordered::new();
    let mut backoff = DestinationBackoff::default();

    loop {
        changes.borrow_and_update();
        let leads = driver.is_leader();
        let free = policy.concurrency - calls.len();
        let may_claim = leads && free > 0 && claims.is_empty();
        let wait = find_ready_time(&driver, S::KIND)
            .filter(|_| may_claim)
            .map(|at| to_duration(at - driver.now()).max(backoff.time_left()));

        tokio::select! {
            biased;
            () = driver.lifecycle().stopped() => break,
            Some(available) = calls.next() => backoff.record_call(available, &policy),
            Some(claimed) = claims.next() => {
                for claim in claimed {
                    calls.push(attempt_delivery(&driver, &sender, claim));
                }
            }
            () = sleep_unless_zero(wait.unwrap_or_default().min(SLEEP_MAX)), if wait.is_some() => {
                if wait <= Some(SLEEP_MAX) {
                    claims.push(claim_ready(&driver, S::KIND, free));
                }
            }
            _ = changes.changed() => {}
            () = wait_leadership(&driver), if !leads => {}
        }
    }

    // An abandoned call would be repeated by the next leader.
    while calls.next().await.is_some() {}
    drop(running);
}

/// A delivery that this node may attempt until `deadline`.
struct DeliveryClaim {
    id: DeliveryId,
    delivery: Delivery,
    deadline: Instant,
}

/// Returns the time of the next attempt, unless deliveries are paused.
fn find_ready_time(driver: &Driver, kind: DestinationKind) -> Option<Millis> {
    let state = driver.state();
    let (at, _) = state.outbox().schedule(kind).next()?;
    (!state.meta().outbox.paused).then_some(*at)
}

/// Claims up to `max` deliveries that are ready.
async fn claim_ready(driver: &Driver, kind: DestinationKind, max: usize) -> Vec<DeliveryClaim> {
    let now = driver.now();
    let ids: Vec<_> = {
        let state = driver.state();
        let ready = state
            .outbox()
            .schedule(kind)
            .take_while(|(at, _)| *at <= now);
        ready.take(max).map(|(_, id)| id.clone()).collect()
    };
    if ids.is_empty() {
        return Vec::new();
    }

    // The claim starts later than this, so the call ends first however slow the commit is.
    let deadline = Instant::now() + to_duration(kind.policy().timeout_ms);
    let command = Command::ClaimDeliveries(ids.clone());
    let index = match driver.propose_as_leader(command).await {
        Ok(outcome) => outcome.index,
        Err(error) => {
            tracing::debug!(%error, "deliveries were not claimed");
            sleep(WRITE_RETRY).await;
            return Vec::new();
        }
    };

    let state = driver.state();
    let claims = ids.into_iter().filter_map(|id| {
        let delivery = state.outbox().deliveries().get(&id)?.clone();
        (delivery.claim == index).then_some(DeliveryClaim {
            id,
            delivery,
            deadline,
        })
    });
    claims.collect()
}

/// Makes one call and reports its result. Returns false if the destination was unavailable.
async fn attempt_delivery<S: DeliverySender>(
    driver: &Driver,
    sender: &S,
    claim: DeliveryClaim,
) -> bool {
    let DeliveryClaim {
        id,
        delivery,
        deadline,
    } = claim;
    let sent = timeout_at(deadline, sender.send(driver, &id, &delivery)).await;
    let sent = sent.unwrap_or_else(|_| Err(DeliveryError::Transient("timed out".into())));

    let overdue = driver.now() - delivery.due >= S::KIND.policy().retry_for_ms;
    let (result, label) = classify_attempt(&sent, overdue);
    S::count_attempt(label);
    if let Err(error) = &sent {
        let kind = S::KIND;
        tracing::warn!(chat = %id.chat, ?kind, result = label, %error, "a delivery failed");
    }

    let mut reason = match &sent {
        Err(error) if S::KIND == DestinationKind::Channel => error.to_string(),
        _ => String::new(),
    };
    reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
    let report = AttemptReport {
        id,
        claim: delivery.claim,
        result,
        retry_after_ms: match sent {
            Err(DeliveryError::Throttled(ms)) => ms,
            _ => 0,
        },
        reason,
    };
    report_attempt(driver, report).await;
    !matches!(sent, Err(DeliveryError::Unavailable(_)))
}

/// Returns the result to report, and its metric label. An `overdue` delivery is not retried.
fn classify_attempt(
    sent: &Result<bool, DeliveryError>,
    overdue: bool,
) -> (AttemptResult, &'static str) {
    match sent {
        Ok(true) => (AttemptResult::Sent, "sent"),
        Ok(false) => (AttemptResult::Skipped, "skipped"),
        Err(DeliveryError::Permanent(_)) => (AttemptResult::Failed, "rejected"),
        Err(DeliveryError::Limited) => (AttemptResult::Failed, "limited"),
        Err(_) if overdue => (AttemptResult::Failed, "expired"),
        Err(_) => (AttemptResult::Retry, "retried"),
    }
}

/// Writes a report through any leader. Retries, because a lost success causes a duplicate.
async fn report_attempt(driver: &Driver, report: AttemptReport) {
    loop {
        let command = Command::ReportAttempts(vec![report.clone()]);
        match driver.write_as_node(command).await {
            Ok(_) | Err(WriteError::Stopping) => return,
            Err(error) => tracing::debug!(%error, "an attempt was not reported"),
        }
        sleep(WRITE_RETRY).await;
    }
}

/// Waits until this node leads.
async fn wait_leadership(driver: &Driver) {
    let Ok(group) = driver.group() else {
        return sleep(WRITE_RETRY).await;
    };

    let mut status = group.watch_status();
    let stopped = status
        .wait_for(|s| s.role == RaftRole::Leader)
        .await
        .is_err();
    if stopped {
        std::future::pending().await
    }
}

/// Sleeps. Even a timer of zero would lose against a steady flow of changes.
async fn sleep_unless_zero(time: Duration) {
    if !time.is_zero() {
        sleep(time).await;
    }
}

fn to_duration(ms: Millis) -> Duration {
    Duration::from_millis(ms.max(0).unsigned_abs())
}

/// Spaces out the calls to an unavailable destination, however many deliveries wait.
#[derive(Default)]
struct DestinationBackoff {
    failures: u32,
    until: Option<Instant>,
}

impl DestinationBackoff {
    fn time_left(&self) -> Duration {
        let now = Instant::now();
        self.until.unwrap_or(now).saturating_duration_since(now)
    }

    fn record_call(&mut self, available: bool, policy: &DeliveryPolicy) {
        if available {
            *self = Self::default();
            return;
        }
        // Concurrent calls that fail together count once.
        if !self.time_left().is_zero() {
            return;
        }

        self.failures = self.failures.saturating_add(1);
        let delay = policy.backoff_ms(self.failures).min(UNAVAILABLE_MS_MAX);
        self.until = Some(Instant::now() + to_duration(delay));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_unavailable_destination_backs_off_until_a_call_succeeds() {
        let policy = DestinationKind::Email.policy();
        let mut backoff = DestinationBackoff::default();

        for seconds in [1, 2, 4, 8, 16, 30, 30] {
            backoff.record_call(false, &policy);
            backoff.record_call(false, &policy);
            assert_eq!(backoff.time_left(), Duration::from_secs(seconds));
            sleep(backoff.time_left()).await;
        }

        backoff.record_call(false, &policy);
        backoff.record_call(true, &policy);
        assert_eq!(backoff.time_left(), Duration::ZERO);
    }

    #[test]
    fn only_a_failed_attempt_expires_a_delivery() {
        let down = Err(DeliveryError::Unavailable(String::new()));
        assert_eq!(classify_attempt(&down, false).0, AttemptResult::Retry);
        assert_eq!(classify_attempt(&down, true).0, AttemptResult::Failed);
        assert_eq!(classify_attempt(&Ok(true), true).0, AttemptResult::Sent);
    }
}
