//! Fair queueing of writes.
//!
//! Writes beyond the in-flight limit wait in one queue per connection. Queues are served
//! round-robin by address, then by connection.
//!
//! Staff go first, because each sends one write at a time. Open conversations follow, so that they
//! continue under overload. New chats go last. [`AdaptiveLimit`] sets the limits.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::CallSource;
use super::adaptive_limit::AdaptiveLimit;
use super::round_robin::RoundRobinQueues;

/// Conversations and new chats each get at least one in this many permits and queue slots.
/// Otherwise a flood of a higher priority would lock them out.
const RESERVED_SHARE: usize = 8;

/// The order in which queued writes are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WritePriority {
    /// A routing command of the staff.
    Staff,
    /// A message of either side, or a visitor's command for an existing chat.
    Conversation,
    /// The start of a chat.
    NewChat,
}

/// Grants write permits fairly. Clones share the queue.
#[derive(Clone)]
pub struct FairWriteQueue(Arc<WriteQueueState>);

struct WriteQueueState {
    waiting_max: usize,
    waiting: Mutex<WriteBacklog>,
    in_flight: watch::Sender<usize>,
}

/// Counts one write as in flight until dropped.
pub struct WritePermit {
    /// `None` if the permit is already accounted for as released.
    queue: Option<FairWriteQueue>,
}

/// Too many writes are queued, from this source or in total.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueFull;

struct WriteBacklog {
    staff: RoundRobinQueues<WritePermit>,
    conversations: RoundRobinQueues<WritePermit>,
    new_chats: RoundRobinQueues<WritePermit>,
    /// Counts turns, modulo [`RESERVED_SHARE`].
    turn: usize,
    limit: AdaptiveLimit,
}

impl WriteBacklog {
    fn count(&self) -> usize {
        self.staff.waiting() + self.conversations.waiting() + self.new_chats.waiting()
    }

    /// Removes the next waiter, by priority.
    fn pop_next(&mut self) -> Option<oneshot::Sender<WritePermit>> {
        self.turn = (self.turn + 1) % RESERVED_SHARE;
        if self.turn == RESERVED_SHARE / 2 && self.conversations.waiting() > 0 {
            return self.conversations.pop_next();
        }

        let is_reserved = self.turn == 0 && self.new_chats.waiting() > 0;
        if !is_reserved && self.count() > self.new_chats.waiting() {
            let staff = self.staff.pop_next();
            return staff.or_else(|| self.conversations.pop_next());
        }

        let waiter = self.new_chats.pop_next()?;
        self.limit.record_new_chat();
        Some(waiter)
    }

    /// Returns the queues of a priority, and the most writes that may wait in them.
    fn select_queues(
        &mut self,
        priority: WritePriority,
        waiting_max: usize,
    ) -> (&mut RoundRobinQueues<WritePermit>, usize) {
        let most = waiting_max.min(self.limit.waiting_max());
        let after_staff = most.saturating_sub(self.staff.waiting());
        let reserved = most.div_ceil(RESERVED_SHARE);

        match priority {
            WritePriority::Staff => (&mut self.staff, most),
            WritePriority::Conversation => (&mut self.conversations, after_staff.max(reserved)),
            WritePriority::NewChat => {
                let served = after_staff.min(self.limit.new_chats_max());
                (&mut self.new_chats, served.max(reserved))
            }
        }
    }

    /// Records a completed write, and rejects writes that would wait too long.
    fn record_completion(&mut self, waiting_max: usize) {
        if !self.limit.record_completion(self.count()) {
            return;
        }

        for priority in [
            WritePriority::Staff,
            WritePriority::Conversation,
            WritePriority::NewChat,
        ] {
            let (queues, max) = self.select_queues(priority, waiting_max);
            queues.shed_to(max);
        }
    }
}

impl FairWriteQueue {
    /// Creates a queue for writes that take `write_time` without contention.
    ///
    /// `bounds` are the minimum and maximum in-flight limit. `waiting_max` applies to each
    /// priority.
    pub fn new(write_time: Duration, bounds: (usize, usize), waiting_max: usize) -> Self {
        Self(Arc::new(WriteQueueState {
            waiting_max,
            waiting: Mutex::new(WriteBacklog {
                staff: RoundRobinQueues::new(),
                conversations: RoundRobinQueues::new(),
                new_chats: RoundRobinQueues::new(),
                turn: 0,
                limit: AdaptiveLimit::new(write_time, bounds),
            }),
            in_flight: watch::channel(0).0,
        }))
    }

    /// Waits for a permit. Cancelling the future gives up the position in the queue.
    ///
    /// # Errors
    /// [`QueueFull`].
    pub async fn acquire(
        &self,
        source: CallSource,
        priority: WritePriority,
    ) -> Result<WritePermit, QueueFull> {
        let receiver = {
            let mut waiting = self.0.waiting.lock();
            let has_capacity = *self.0.in_flight.borrow() < waiting.limit.in_flight_max();
            if has_capacity && waiting.count() == 0 {
                return Ok(self.grant_permit());
            }
            let (waiter, receiver) = oneshot::channel();
            let (queues, max) = waiting.select_queues(priority, self.0.waiting_max);
            queues.push(source, waiter, max);
            receiver
        };
        receiver.await.map_err(|_| QueueFull)
    }

    /// Returns true if a new chat from `source` would get [`QueueFull`] now.
    pub fn rejects_new_chat(&self, source: CallSource) -> bool {
        let mut waiting = self.0.waiting.lock();
        let (queues, max) = waiting.select_queues(WritePriority::NewChat, self.0.waiting_max);
        queues.is_full_for(source, max)
    }

    /// Grants a permit immediately, for the node's own writes. Their number is bounded, and they
    /// count towards the limit.
    pub fn acquire_unqueued(&self) -> WritePermit {
        let _waiting = self.0.waiting.lock();
        self.grant_permit()
    }

    /// Returns the number of writes in flight.
    pub fn in_flight(&self) -> usize {
        *self.0.in_flight.borrow()
    }

    /// Returns the number of queued writes.
    pub fn waiting(&self) -> usize {
        self.0.waiting.lock().count()
    }

    /// Waits until no write is in flight or queued.
    pub async fn wait_idle(&self) {
        let mut in_flight = self.0.in_flight.subscribe();
        // Cannot fail: `self` owns the sender.
        let _ = in_flight.wait_for(|count| *count == 0).await;
    }

    /// Creates a permit. The caller must hold the `waiting` lock.
    fn grant_permit(&self) -> WritePermit {
        self.0.in_flight.send_modify(|count| *count += 1);
        WritePermit {
            queue: Some(self.clone()),
        }
    }

    /// Releases a permit and grants permits to the next waiters. The caller must not hold the
    /// `waiting` lock.
    fn release_permit(&self) {
        self.0.waiting.lock().record_completion(self.0.waiting_max);
        // Decrement last, so that the count is never zero while writes are queued.
        let mut ended = 1;
        loop {
            let (permit, waiter) = {
                let mut waiting = self.0.waiting.lock();
                let in_flight = *self.0.in_flight.borrow() - ended;
                let has_capacity = in_flight < waiting.limit.in_flight_max();
                let next = if has_capacity {
                    waiting.pop_next()
                } else {
                    None
                };
                let Some(waiter) = next else {
                    self.0.in_flight.send_modify(|count| *count -= ended);
                    return;
                };
                (self.grant_permit(), waiter)
            };
            if let Err(mut permit) = waiter.send(permit) {
                // The waiter was cancelled. Disarm the permit, or dropping it would recurse.
                permit.queue = None;
                ended += 1;
            }
        }
    }
}

impl Drop for WritePermit {
    fn drop(&mut self) {
        if let Some(queue) = self.queue.take() {
            queue.release_permit();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::net::IpAddr;

    use super::*;
    use futures::FutureExt as _;
    use tokio::time::{Instant, advance};

    use crate::engine::driver::adaptive_limit::WAIT_MAX;
    use crate::engine::driver::round_robin::SWEEP_INTERVAL;

    /// Returns a queue that allows one write in flight.
    fn single_permit_queue(waiting_max: usize) -> FairWriteQueue {
        FairWriteQueue::new(Duration::from_secs(60), (1, 1), waiting_max)
    }

    fn from(last: u8, connection: u64) -> CallSource {
        CallSource {
            address: Some(IpAddr::from([10, 0, 0, last])),
            connection,
        }
    }

    type PermitFuture = std::pin::Pin<Box<dyn Future<Output = Result<WritePermit, QueueFull>>>>;

    fn start_acquire(
        turns: &FairWriteQueue,
        source: CallSource,
        priority: WritePriority,
    ) -> PermitFuture {
        let turns = turns.clone();
        Box::pin(async move { turns.acquire(source, priority).await })
    }

    /// Queues a write of a conversation and asserts that it must wait.
    fn enqueue(turns: &FairWriteQueue, source: CallSource) -> PermitFuture {
        let mut waits = start_acquire(turns, source, WritePriority::Conversation);
        assert!(waits.as_mut().now_or_never().is_none(), "it has to wait");
        waits
    }

    fn poll_permit(waits: &mut PermitFuture) -> Option<WritePermit> {
        let served = waits.as_mut().now_or_never()?;
        assert!(served.is_ok(), "rejected");
        served.ok()
    }

    fn try_acquire(turns: &FairWriteQueue, source: CallSource) -> Option<WritePermit> {
        turns
            .acquire(source, WritePriority::Conversation)
            .now_or_never()?
            .ok()
    }

    #[test]
    fn serves_addresses_and_connections_round_robin() {
        let turns = single_permit_queue(100);
        let mut held = try_acquire(&turns, from(1, 1));
        let mut flood: Vec<PermitFuture> = (0..20).map(|_| enqueue(&turns, from(1, 1))).collect();
        let second = enqueue(&turns, from(1, 2));
        let other = enqueue(&turns, from(2, 3));
        assert_eq!((turns.in_flight(), turns.waiting()), (1, 22));

        let later = flood.split_off(1);
        let first = flood.into_iter().chain([other, second]).chain(later);
        for mut waits in first.take(5) {
            drop(held);
            held = poll_permit(&mut waits);
            assert!(held.is_some());
        }
    }

    #[test]
    fn new_chats_yield_to_conversations_but_do_not_starve() {
        let queue = single_permit_queue(RESERVED_SHARE * 2);
        let held = try_acquire(&queue, from(1, 1));
        let mut early = start_acquire(&queue, from(1, 1), WritePriority::NewChat);
        assert!(poll_permit(&mut early).is_none());
        let mut order: Vec<_> = (0..RESERVED_SHARE * 2)
            .map(|_| enqueue(&queue, from(1, 1)))
            .collect();
        let mut late = start_acquire(&queue, from(1, 1), WritePriority::NewChat);
        assert!(poll_permit(&mut late).is_none(), "it has a place");

        order.insert(RESERVED_SHARE - 1, early);
        order.insert(RESERVED_SHARE * 2 - 1, late);
        drop(held);
        for write in &mut order {
            assert!(poll_permit(write).is_some());
        }
    }

    #[test]
    fn a_full_line_of_new_chats_rejects_only_their_source() {
        let queue = single_permit_queue(2);
        assert!(!queue.rejects_new_chat(from(1, 1)));

        let held = try_acquire(&queue, from(1, 1));
        let mut flood = [(); 2].map(|()| start_acquire(&queue, from(1, 1), WritePriority::NewChat));
        assert!(flood.iter_mut().all(|start| poll_permit(start).is_none()));
        assert!(queue.rejects_new_chat(from(1, 1)));
        assert!(!queue.rejects_new_chat(from(2, 2)));

        let mut message = enqueue(&queue, from(1, 1));
        drop(held);
        assert!(poll_permit(&mut message).is_some());
    }

    #[test]
    fn overflow_rejects_from_the_busiest_address() {
        let turns = single_permit_queue(3);
        let held = try_acquire(&turns, from(1, 1));
        let mut flood: Vec<PermitFuture> = (0..3).map(|_| enqueue(&turns, from(1, 1))).collect();
        let refused = turns
            .acquire(from(1, 1), WritePriority::Conversation)
            .now_or_never();
        assert!(matches!(refused, Some(Err(QueueFull))), "it has the most");
        let mut other = enqueue(&turns, from(2, 3));
        let newest = flood[2].as_mut().now_or_never();
        assert!(
            matches!(newest, Some(Err(QueueFull))),
            "the newest of the flood"
        );
        drop(held);
        drop(poll_permit(&mut flood[0]));
        assert!(poll_permit(&mut other).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn overflow_rejects_from_the_longest_live_queue() {
        let turns = single_permit_queue(3);
        let held = try_acquire(&turns, from(1, 1));
        let mut flood: Vec<PermitFuture> = (0..3).map(|_| enqueue(&turns, from(1, 1))).collect();
        let mut other = enqueue(&turns, from(1, 2));
        let newest = flood
            .pop()
            .and_then(|mut waits| waits.as_mut().now_or_never());
        assert!(
            matches!(newest, Some(Err(QueueFull))),
            "the newest of the flood"
        );
        drop(flood.pop());
        advance(SWEEP_INTERVAL).await;
        let mut third = enqueue(&turns, from(1, 3));
        assert_eq!(turns.waiting(), 3, "one has left, and one has come");
        drop(held);
        for waits in [&mut flood[0], &mut other, &mut third] {
            drop(poll_permit(waits).expect("a permit"));
        }
    }

    #[test]
    fn cancelled_waiters_use_no_permit() {
        let turns = single_permit_queue(100_000);
        let held = try_acquire(&turns, from(1, 1));
        let left: Vec<PermitFuture> = (0..50_000).map(|_| enqueue(&turns, from(1, 1))).collect();
        let mut stays = enqueue(&turns, from(1, 1));
        drop(left);
        drop(held);
        drop(poll_permit(&mut stays).expect("a permit"));
        assert!(turns.wait_idle().now_or_never().is_some());
        assert_eq!((turns.in_flight(), turns.waiting()), (0, 0));
    }

    #[test]
    fn unclaimed_permit_goes_to_the_next_waiter() {
        let turns = single_permit_queue(10);
        let held = try_acquire(&turns, from(1, 1));
        let gone = enqueue(&turns, from(1, 1));
        let mut next = enqueue(&turns, from(1, 1));
        drop(held);
        // This waiter was granted a permit but is never polled again.
        drop(gone);
        assert!(poll_permit(&mut next).is_some());
    }

    #[test]
    fn the_node_itself_never_waits() {
        let turns = single_permit_queue(10);
        let held = try_acquire(&turns, from(1, 1));
        let own = turns.acquire_unqueued();
        let mut waits = enqueue(&turns, from(1, 1));
        drop(held);
        assert!(
            waits.as_mut().now_or_never().is_none(),
            "one is still in flight"
        );
        drop(own);
        assert!(poll_permit(&mut waits).is_some());
    }

    #[test]
    fn staff_go_first_without_evicting_visitors() {
        let turns = single_permit_queue(2);
        let held = try_acquire(&turns, from(1, 1));
        let mut flood: Vec<PermitFuture> = (0..2).map(|_| enqueue(&turns, from(1, 1))).collect();
        let mut agent = start_acquire(&turns, from(1, 1), WritePriority::Staff);
        assert!(agent.as_mut().now_or_never().is_none(), "it has to wait");
        drop(held);
        assert!(flood[0].as_mut().now_or_never().is_none(), "not yet");
        drop(poll_permit(&mut agent).expect("a permit"));
        assert!(poll_permit(&mut flood[0]).is_some());
    }

    /// The target latency of a write.
    const WRITE_TIME: Duration = Duration::from_millis(50);

    /// Simulates three seconds with `arrivals(ms)` new writes and one completion per millisecond.
    /// Returns the times of rejections in ms, and the time and delay of each grant.
    async fn simulate_load(
        arrivals: impl Fn(usize) -> u64,
    ) -> (Vec<usize>, Vec<(usize, Duration)>) {
        let turns = FairWriteQueue::new(WRITE_TIME, (1, 1_000), 10_000);
        let (mut line, mut in_flight) = (Vec::new(), VecDeque::new());
        let (mut done, mut refused) = (Vec::new(), Vec::new());
        for ms in 0..3_000 {
            for connection in 0..arrivals(ms) {
                line.push((
                    Instant::now(),
                    start_acquire(&turns, from(1, connection), WritePriority::Conversation),
                ));
            }
            line.retain_mut(|(came, waits)| {
                match waits.as_mut().now_or_never() {
                    None => return true,
                    Some(Ok(turn)) => {
                        in_flight.push_back(turn);
                        done.push((ms, came.elapsed()));
                    }
                    Some(Err(QueueFull)) => refused.push(ms),
                }
                false
            });
            drop(in_flight.pop_front());
            advance(Duration::from_millis(1)).await;
        }
        assert!(in_flight.len() <= 80, "{} in flight", in_flight.len());
        (refused, done)
    }

    #[tokio::test(start_paused = true)]
    async fn overload_keeps_the_delay_bounded() {
        let (refused, done) = simulate_load(|_| 3).await;
        assert!(refused.first() > Some(&200), "{:?}", refused.first());
        assert!(done.len() > 2_900, "{} done", done.len());

        let waits = done.iter().map(|(_, waited)| *waited);
        let mean = waits.clone().sum::<Duration>() / done.len() as u32;
        assert!(mean <= WAIT_MAX, "{mean:?}");
        // One connection queues twice as many writes as the two others before it must make room.
        let longest = waits.max();
        assert!(longest <= Some(WAIT_MAX * 3 / 2), "{longest:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn absorbs_repeated_bursts() {
        // 80% of the capacity.
        let (refused, done) = simulate_load(|ms| if ms % 200 == 0 { 160 } else { 0 }).await;
        assert_eq!((refused, done.len()), (vec![], 2_400));
    }

    #[tokio::test(start_paused = true)]
    async fn absorbs_bursts_again_after_overload() {
        let (refused, _) = simulate_load(|ms| match ms {
            0..1_000 => 3,
            _ if ms % 200 == 0 => 160,
            _ => 0,
        })
        .await;
        assert!(refused.first() < Some(&1_000) && refused.last() < Some(&1_500));
    }

    #[tokio::test(start_paused = true)]
    async fn absorbs_a_burst_after_light_load() {
        // One write every 50 ms, then a burst of 300 ms of work.
        let (refused, _) = simulate_load(|ms| match ms {
            0..1_000 => u64::from(ms % 50 == 0),
            1_000 => 300,
            _ => 0,
        })
        .await;
        assert_eq!(refused, Vec::<usize>::new());
    }

    #[test]
    fn rejects_nothing_while_no_write_completes() {
        let turns = single_permit_queue(100);
        let _held = try_acquire(&turns, from(1, 1));
        let mut waits: Vec<PermitFuture> = (0..100).map(|_| enqueue(&turns, from(1, 1))).collect();
        let refused = |waits: &mut PermitFuture| waits.as_mut().now_or_never().is_some();
        assert!(!waits.iter_mut().any(refused), "as during a failover");
    }
}
