//! Gathers this node's writes into batches, and sends each batch to the leader.
//!
//! # Problem
//! A batch's packets, wake-ups and fsyncs cost more than several commands, so a busy node needs
//! large batches. But a write on a quiet node should not wait for others.
//!
//! # Idea
//! One task sends all queued writes as a batch, and then pauses while new ones gather. The pause
//! ends once all batches in flight are answered, or at a time limit. So a lone write leaves at
//! once, and batches grow with the load. The limit is longer under [`WritePressure`].
//!
//! A write that is in no hurry can wait for [`Driver::wait_next_batch`]. It then joins that batch,
//! and costs no packets and no fsync of its own.
//!
//! A batch is forwarded, stamped, proposed and retried as one. It is not a transaction: each
//! command has its own log entry and its own result. A retry may commit a command again, so each
//! needs a request id or must be idempotent. Concurrent writes have no fixed order.
//!
//! # Rejected alternatives
//! - Sending at fixed ticks. A write would wait for the tick even if nothing is in flight.
//! - One batch in flight at a time. On a long link, a write would wait up to a round trip before
//!   it leaves.
//! - Gathering again on the leader. A forwarded write would pause twice.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use meridian_proto::peer::v1::forwarded_request::Request as LeaderRequest;
use meridian_proto::peer::v1::{CommandBatch, CommandResult};
use meridian_raft::{NodeId, WRITE_OVERDUE};
use meridian_runtime::spawn_task;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::timeout;

use super::Driver;
use super::error::{AttemptError, WriteError};
use crate::overload::{FairWriteQueue, WritePermit, WritePressure};

/// The longest pause after a batch. It ends early once all batches are answered.
const GATHER_PAUSE: Duration = Duration::from_millis(5);
/// The longest pause while writes miss their target latency. Larger batches cost less per write.
const PRESSED_PAUSE: Duration = Duration::from_millis(20);
/// Maximum bytes of commands in a batch, which then fits the control lane. A larger one goes alone.
const BATCH_BYTES_MAX: usize = 32 << 10;
/// A batch gets another second for this many bytes. A long link with some loss is about as slow,
/// and a retry would start the transfer again.
const LOSSY_BYTES_PER_SECOND: usize = 32 << 10;

/// The results of a batch, by the position of each write. Cancelled writes have none.
type BatchResults = BTreeMap<usize, CommandResult>;

/// An encoded command and the channel for its result.
struct PendingWrite {
    command: Vec<u8>,
    permit: Option<WritePermit>,
    result: oneshot::Sender<Result<CommandResult, WriteError>>,
}

/// Queues writes for the task that sends them. Dropping it ends the task.
pub(super) struct WriteGatherer {
    // Unbounded, because each write has passed the fair queue.
    writes: mpsc::UnboundedSender<PendingWrite>,
    /// Signals that a batch is about to leave.
    departure: Arc<Notify>,
}

impl WriteGatherer {
    /// Starts the task on the current runtime.
    pub(super) fn start(driver: Weak<Driver>, permits: FairWriteQueue) -> Self {
        let (writes, queue) = mpsc::unbounded_channel();
        let departure = Arc::new(Notify::new());
        spawn_task(gather_batches(
            queue,
            departure.clone(),
            move || permits.pressure(),
            move |batch| {
                // A panic must fail one batch, not all later writes.
                let sent = AssertUnwindSafe(send_batch(driver.clone(), batch));
                sent.catch_unwind().map(drop)
            },
        ));
        Self { writes, departure }
    }

    /// Commits a command with the next batch, and waits until this replica has applied it. Releases
    /// `permit` at that moment, even if the caller lags.
    pub(super) async fn commit_command(
        &self,
        command: Vec<u8>,
        permit: Option<WritePermit>,
    ) -> Result<CommandResult, WriteError> {
        let (result, response) = oneshot::channel();
        // A stopped runtime drops the write, so the wait below fails.
        let _ = self.writes.send(PendingWrite {
            command,
            permit,
            result,
        });
        response.await.map_err(|_| WriteError::Stopping)?
    }
}

/// Passes batches to `send` until the queue closes, and drives the futures that it returns.
async fn gather_batches<F: Future<Output = ()>>(
    mut queue: mpsc::UnboundedReceiver<PendingWrite>,
    departure: Arc<Notify>,
    read_pressure: impl Fn() -> WritePressure,
    send: impl Fn(Vec<PendingWrite>) -> F,
) {
    let mut in_flight = FuturesUnordered::<F>::new();

    loop {
        // The batches in flight are futures of this task, so it must poll them while it waits.
        let first = tokio::select! {
            biased;
            Some(()) = in_flight.next() => continue,
            first = queue.recv() => first,
        };
        let Some(first) = first else { return };
        departure.notify_waiters();
        if queue.is_empty() {
            // tokio runs this task right after the first sender, even if others are ready, such as
            // those that were just notified.
            yield_now().await;
        }

        let mut bytes = first.command.len();
        let mut batch = vec![first];
        while let Ok(write) = queue.try_recv() {
            bytes += write.command.len();
            if bytes > BATCH_BYTES_MAX {
                in_flight.push(send(std::mem::take(&mut batch)));
                bytes = write.command.len();
            }
            batch.push(write);
        }
        in_flight.push(send(batch));

        let pause = match read_pressure() {
            WritePressure::Calm => GATHER_PAUSE,
            WritePressure::Slow | WritePressure::Flooded => PRESSED_PAUSE,
        };
        // The queue is not polled during the pause, so a new write wakes no thread.
        let answered = async { while in_flight.next().await.is_some() {} };
        let _ = timeout(pause, answered).await;
    }
}

/// Commits a batch, and passes the results to its callers.
async fn send_batch(driver: Weak<Driver>, batch: Vec<PendingWrite>) {
    let Some(driver) = driver.upgrade() else {
        return;
    };
    let mut committed = driver.commit_batch(&batch).await;

    for (position, write) in batch.into_iter().enumerate() {
        let result = match &mut committed {
            Ok(results) => results.remove(&position).ok_or(WriteError::Stopping),
            Err(error) => Err(error.clone()),
        };
        // The caller may write again at once, or may have stopped waiting.
        drop(write.permit);
        let _ = write.result.send(result);
    }
}

impl Driver {
    /// Waits until this node is about to send a batch of writes, which may be never.
    ///
    /// A write that follows at once joins that batch if it comes from the node's own runtime and
    /// skips the fair queue. Otherwise it leaves with a later one.
    pub async fn wait_next_batch(&self) {
        self.gatherer.departure.notified().await;
    }

    /// Retries the whole batch across leader changes. Each command has a request id, or is
    /// idempotent.
    async fn commit_batch(&self, batch: &[PendingWrite]) -> Result<BatchResults, WriteError> {
        let bytes: usize = batch.iter().map(|write| write.command.len()).sum();
        let transfer = Duration::from_secs((bytes / LOSSY_BYTES_PER_SECOND) as u64);
        // The timeout starts after queueing. With only the remainder, the leader would appear slow.
        let until = self.request_deadline() + transfer;
        let attempt = |leader| self.attempt_batch(leader, batch);
        let mut sent = std::pin::pin!(self.retry_unless_isolated(until, attempt));
        let results = match timeout(WRITE_OVERDUE, &mut sent).await {
            Ok(results) => results?,
            Err(_) => {
                self.group()?.doubt_links();
                sent.await?
            }
        };

        let last = results.values().map(|result| result.index).max();
        if let Some(index @ 1..) = last {
            // A commit proves contact with a majority. Other responses do not: the leader may be
            // isolated too.
            self.lifecycle.set_isolated_since(None);
            // Callers must be able to read their writes here, and local streams must see them.
            self.replica.wait_applied(index).await?;
        }
        Ok(results)
    }

    /// Sends the commands whose callers still wait. A cancelled write is never retried.
    async fn attempt_batch(
        &self,
        leader: NodeId,
        batch: &[PendingWrite],
    ) -> Result<BatchResults, AttemptError> {
        let awaited = Vec::from_iter((0..batch.len()).filter(|&i| !batch[i].result.is_closed()));
        if awaited.is_empty() {
            return Ok(BatchResults::new());
        }

        let commands = Vec::from_iter(awaited.iter().map(|&i| batch[i].command.clone()));
        let request = LeaderRequest::Commands(CommandBatch { commands });
        let response = self.send_once(leader, request).await?;
        Ok(awaited.into_iter().zip(response.results).collect())
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use tokio::time::{Instant, sleep, sleep_until};

    use super::WritePressure::{Calm, Slow};
    use super::*;

    /// The arrival of a write that waits for the next batch from the start.
    const WITH_NEXT_BATCH: u64 = u64::MAX;

    /// Sends writes of `(arrival in ms, bytes)`. Returns each batch's departure in ms and length.
    async fn time_batches(
        pressure: WritePressure,
        round_trip_ms: u64,
        arrivals: &[(u64, usize)],
    ) -> Vec<(u64, usize)> {
        let began = Instant::now();
        let departures = Arc::new(Mutex::new(Vec::new()));
        let recorded = departures.clone();
        let (writes, queue) = mpsc::unbounded_channel();
        let departure = Arc::new(Notify::new());
        let task = tokio::spawn(gather_batches(
            queue,
            departure.clone(),
            move || pressure,
            move |batch| {
                let at_ms = began.elapsed().as_millis() as u64;
                recorded.lock().push((at_ms, batch.len()));
                sleep(Duration::from_millis(round_trip_ms))
            },
        ));

        for &(at_ms, bytes) in arrivals {
            let write = PendingWrite {
                command: vec![0; bytes],
                permit: None,
                result: oneshot::channel().0,
            };
            if at_ms == WITH_NEXT_BATCH {
                let (departure, writes) = (departure.clone(), writes.clone());
                tokio::spawn(async move {
                    let _ = timeout(Duration::from_secs(1), departure.notified()).await;
                    assert!(writes.send(write).is_ok());
                });
                continue;
            }

            sleep_until(began + Duration::from_millis(at_ms)).await;
            assert!(writes.send(write).is_ok());
        }
        drop(writes);
        task.await.unwrap();

        departures.lock().clone()
    }

    #[tokio::test(start_paused = true)]
    async fn a_lone_write_never_waits() {
        let batches = time_batches(Calm, 1, &[(1, 9), (3, 9), (5, 9)]).await;
        assert_eq!(batches, [(1, 1), (3, 1), (5, 1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_that_waits_for_a_batch_joins_it_without_delaying_it() {
        let patient = (WITH_NEXT_BATCH, 9);
        assert_eq!(time_batches(Calm, 3, &[patient, (7, 9)]).await, [(7, 2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_ends_the_pause() {
        let batches = time_batches(Calm, 3, &[(1, 9), (2, 9), (3, 9)]).await;
        assert_eq!(batches, [(1, 1), (4, 2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn batches_overlap_on_a_long_link() {
        let pause_ms = GATHER_PAUSE.as_millis() as u64;
        let batches = time_batches(Calm, 220, &[(1, 9), (2, 9), (3, 9), (100, 9)]).await;
        assert_eq!(batches, [(1, 1), (1 + pause_ms, 2), (100, 1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn pressure_lengthens_the_pause_but_not_beyond_the_answer() {
        let arrivals = [(1, 9), (2, 9), (9, 9)];
        assert_eq!(time_batches(Slow, 220, &arrivals).await, [(1, 1), (21, 2)]);
        assert_eq!(time_batches(Slow, 10, &arrivals).await, [(1, 1), (11, 2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_command_goes_alone() {
        let large = (2, BATCH_BYTES_MAX + 1);
        let batches = time_batches(Calm, 3, &[(1, 9), (2, 9), large, (2, 9), (2, 9)]).await;
        assert_eq!(batches, [(1, 1), (4, 1), (4, 1), (4, 2)]);
    }
}
