//! Fair queueing of writes.
//!
//! Writes beyond the in-flight limit wait in one queue per connection. Queues are served
//! round-robin by address, then by connection. On overflow, the longest queue loses its newest
//! write.
//!
//! Staff go before visitors: each sends one write at a time, and open chats must continue under
//! overload. Messages go last, but keep a small share. [`AdaptiveLimit`] sets the limits.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::CallSource;
use super::adaptive_limit::AdaptiveLimit;

/// Messages get at least one in this many permits and queue slots. Otherwise a flood of new chats
/// would silence all conversations.
const MESSAGE_SHARE: usize = 8;

/// The order in which queued writes are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WritePriority {
    /// A routing command of the staff.
    Staff,
    /// A routing command of a visitor.
    Visitor,
    /// A message of either side.
    Message,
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

/// A queued write. Dropping the sender rejects it.
type Waiter = oneshot::Sender<WritePermit>;

struct WriteBacklog {
    staff: RoundRobinQueues,
    visitors: RoundRobinQueues,
    messages: RoundRobinQueues,
    /// Counts turns, modulo [`MESSAGE_SHARE`].
    turn: usize,
    limit: AdaptiveLimit,
}

impl WriteBacklog {
    fn count(&self) -> usize {
        self.staff.waiting + self.visitors.waiting + self.messages.waiting
    }

    /// Removes the next waiter, staff first.
    fn pop_next(&mut self) -> Option<Waiter> {
        self.turn = (self.turn + 1) % MESSAGE_SHARE;
        if self.turn == 0 && self.messages.waiting > 0 {
            return self.messages.pop_next();
        }
        let routing = self.staff.pop_next().or_else(|| self.visitors.pop_next());
        routing.or_else(|| self.messages.pop_next())
    }

    /// Returns the queue limits for staff, visitors and messages. Each gets the remainder.
    fn queue_limits(&self, waiting_max: usize) -> (usize, usize, usize) {
        let most = waiting_max.min(self.limit.waiting_max());
        let visitors = most.saturating_sub(self.staff.waiting);
        let messages = visitors.saturating_sub(self.visitors.waiting);
        (most, visitors, messages.max(most / MESSAGE_SHARE))
    }

    /// Records a completed write, and rejects writes that would wait too long.
    fn record_completion(&mut self, waiting_max: usize) {
        let count = self.count();
        if self.limit.record_completion(count) {
            self.staff.shed_to(self.queue_limits(waiting_max).0);
            self.visitors.shed_to(self.queue_limits(waiting_max).1);
            self.messages.shed_to(self.queue_limits(waiting_max).2);
        }
    }
}

#[derive(Default)]
struct RoundRobinQueues {
    waiting: usize,
    /// The address served last.
    last: Option<Option<IpAddr>>,
    addresses: BTreeMap<Option<IpAddr>, AddressQueues>,
}

#[derive(Default)]
struct AddressQueues {
    waiting: usize,
    last: Option<u64>,
    connections: BTreeMap<u64, VecDeque<Waiter>>,
}

/// Returns the first key after `last`, wrapping around.
fn next_key<K: Ord + Copy, V>(map: &BTreeMap<K, V>, last: Option<K>) -> Option<K> {
    let next = last.and_then(|last| {
        let mut later = map.range((Bound::Excluded(last), Bound::Unbounded));
        later.next()
    });
    next.or_else(|| map.first_key_value()).map(|(key, _)| *key)
}

impl RoundRobinQueues {
    /// Queues a waiter, then sheds down to `max` waiters.
    fn push(&mut self, source: CallSource, waiter: Waiter, max: usize) {
        let address = self.addresses.entry(source.address).or_default();
        let line = address.connections.entry(source.connection).or_default();
        line.push_back(waiter);
        address.waiting += 1;
        self.waiting += 1;
        self.shed_to(max);
    }

    /// Rejects the newest waiters of the longest queues until at most `max` remain.
    fn shed_to(&mut self, max: usize) {
        if self.waiting > max {
            self.remove_cancelled();
        }
        while self.waiting > max {
            self.reject_from_longest();
        }
    }

    /// Removes the next waiter in round-robin order.
    fn pop_next(&mut self) -> Option<Waiter> {
        let at = next_key(&self.addresses, self.last)?;
        self.last = Some(at);
        let address = self.addresses.get_mut(&at)?;
        let connection = next_key(&address.connections, address.last)?;
        address.last = Some(connection);
        self.remove_waiter(at, connection, VecDeque::pop_front)
    }

    /// Rejects the newest waiter in the longest queue of the busiest address. A tie goes against
    /// the queue served last.
    fn reject_from_longest(&mut self) {
        let last = self.last;
        let addresses = self.addresses.iter();
        let longest = addresses.max_by_key(|(at, a)| (a.waiting, Some(**at) <= last, **at));
        let Some((&at, address)) = longest else {
            return;
        };
        let last = address.last;
        let lines = address.connections.iter();
        let longest = lines.max_by_key(|(c, line)| (line.len(), Some(**c) <= last, **c));
        if let Some((&connection, _)) = longest {
            drop(self.remove_waiter(at, connection, VecDeque::pop_back));
        }
    }

    /// Removes cancelled waiters.
    fn remove_cancelled(&mut self) {
        self.waiting = 0;
        self.addresses.retain(|_, address| {
            address.waiting = 0;
            address.connections.retain(|_, line| {
                line.retain(|waiter| !waiter.is_closed());
                address.waiting += line.len();
                !line.is_empty()
            });
            self.waiting += address.waiting;
            address.waiting > 0
        });
    }

    fn remove_waiter(
        &mut self,
        at: Option<IpAddr>,
        connection: u64,
        pop: impl Fn(&mut VecDeque<Waiter>) -> Option<Waiter>,
    ) -> Option<Waiter> {
        let address = self.addresses.get_mut(&at)?;
        let line = address.connections.get_mut(&connection)?;
        let waiter = pop(line)?;
        if line.is_empty() {
            address.connections.remove(&connection);
        }
        address.waiting -= 1;
        self.waiting -= 1;
        if address.waiting == 0 {
            self.addresses.remove(&at);
        }
        Some(waiter)
    }
}

impl FairWriteQueue {
    /// Creates a queue for writes that take `write_time` without contention.
    ///
    /// `bounds` are the minimum and maximum in-flight limit. `waiting_max` applies to visitors and
    /// to staff each.
    pub fn new(write_time: Duration, bounds: (usize, usize), waiting_max: usize) -> Self {
        Self(Arc::new(WriteQueueState {
            waiting_max,
            waiting: Mutex::new(WriteBacklog {
                staff: RoundRobinQueues::default(),
                visitors: RoundRobinQueues::default(),
                messages: RoundRobinQueues::default(),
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
            let (staff_max, visitors_max, messages_max) = waiting.queue_limits(self.0.waiting_max);
            match priority {
                WritePriority::Staff => waiting.staff.push(source, waiter, staff_max),
                WritePriority::Visitor => waiting.visitors.push(source, waiter, visitors_max),
                WritePriority::Message => waiting.messages.push(source, waiter, messages_max),
            }
            receiver
        };
        receiver.await.map_err(|_| QueueFull)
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
    use super::*;
    use futures::FutureExt as _;
    use tokio::time::{Instant, advance};

    use crate::engine::driver::adaptive_limit::WAIT_MAX;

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

    /// Queues a visitor's write and asserts that it must wait.
    fn enqueue(turns: &FairWriteQueue, source: CallSource) -> PermitFuture {
        let mut waits = start_acquire(turns, source, WritePriority::Visitor);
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
            .acquire(source, WritePriority::Visitor)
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
    fn messages_yield_to_routing_but_do_not_starve() {
        let queue = single_permit_queue(MESSAGE_SHARE * 2);
        let held = try_acquire(&queue, from(1, 1));
        let mut message = start_acquire(&queue, from(1, 1), WritePriority::Message);
        assert!(poll_permit(&mut message).is_none());
        let mut order: Vec<_> = (0..MESSAGE_SHARE * 2)
            .map(|_| enqueue(&queue, from(1, 1)))
            .collect();
        order.insert(MESSAGE_SHARE - 1, message);
        let mut late = start_acquire(&queue, from(1, 1), WritePriority::Message);
        assert!(
            poll_permit(&mut late).is_none(),
            "a full queue keeps slots for messages"
        );
        order.insert(MESSAGE_SHARE * 2 - 1, late);
        drop(held);
        for write in &mut order {
            assert!(poll_permit(write).is_some());
        }
    }

    #[test]
    fn overflow_rejects_from_the_busiest_address() {
        let turns = single_permit_queue(3);
        let held = try_acquire(&turns, from(1, 1));
        let mut flood: Vec<PermitFuture> = (0..3).map(|_| enqueue(&turns, from(1, 1))).collect();
        let refused = turns
            .acquire(from(1, 1), WritePriority::Visitor)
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

    #[test]
    fn overflow_rejects_from_the_longest_live_queue() {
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
        assert!(turns.0.waiting.lock().visitors.addresses.is_empty());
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
                    start_acquire(&turns, from(1, connection), WritePriority::Visitor),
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
        let longest = done.iter().map(|(_, waited)| *waited).max();
        assert!(longest < Some(WAIT_MAX * 5 / 4), "{longest:?}");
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
