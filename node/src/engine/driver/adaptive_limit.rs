//! Limits the writes in flight and in the queue, so that each accepted write completes soon.
//!
//! The writes of all nodes share one queue at the leader. By Little's law, its length is throughput
//! times latency. So each node sets its limit to its recent throughput times the target latency.
//! Nodes need no coordination.
//!
//! The same law limits the local queue: a write that would wait longer than [`WAIT_MAX`] is
//! rejected. Throughput shows the cluster's capacity only while writes are queued. So this limit
//! applies only after a whole window with a backlog. It rejects nothing new while no write
//! completes, as during a failover.

use std::time::Duration;

use tokio::time::Instant;

/// Maximum queueing delay. The rest of the one-second latency budget is for the write itself.
pub const WAIT_MAX: Duration = Duration::from_millis(500);
/// Headroom above the measured throughput, in writes per second. It lets load grow immediately, and
/// lets quiet nodes reach an equal share.
const GROWTH: f64 = 500.0;
/// Length of a window, as a multiple of the target latency. Writes reach the leader in bursts.
const WINDOW: u32 = 4;

/// The current write limits of a node.
pub struct AdaptiveLimit {
    /// Time that a write should take.
    write_time: Duration,
    /// Minimum and maximum of `in_flight_max`.
    bounds: (usize, usize),
    in_flight_max: usize,
    waiting_max: usize,
    new_chats_max: usize,
    /// New chats that left the queue in this window.
    new_chats: usize,
    /// Writes that ended in this window, and its start.
    ended: (usize, Instant),
    /// True if writes were queued at every completion in this window.
    busy: bool,
}

impl AdaptiveLimit {
    /// Creates the limits for an idle node.
    pub fn new(write_time: Duration, bounds: (usize, usize)) -> Self {
        Self {
            write_time,
            bounds,
            in_flight_max: in_flight_limit(0.0, write_time, bounds),
            waiting_max: usize::MAX,
            new_chats_max: usize::MAX,
            new_chats: 0,
            ended: (0, Instant::now()),
            busy: false,
        }
    }

    /// Returns the most writes in flight.
    pub fn in_flight_max(&self) -> usize {
        self.in_flight_max
    }

    /// Returns the most writes that may wait.
    pub fn waiting_max(&self) -> usize {
        self.waiting_max
    }

    /// Returns the most new chats that may wait. They get only what other writes leave over.
    pub fn new_chats_max(&self) -> usize {
        self.new_chats_max
    }

    /// Records that a new chat has left the queue.
    pub fn record_new_chat(&mut self) {
        self.new_chats += 1;
    }

    /// Records a completed write while `waiting` others are queued. Returns true if the limits were
    /// recomputed.
    pub fn record_completion(&mut self, waiting: usize) -> bool {
        self.ended.0 += 1;
        self.busy &= waiting > 0;
        let (count, start) = self.ended;
        let over = start.elapsed();
        if over < self.write_time * WINDOW {
            return false;
        }
        let rate = count as f64 / over.as_secs_f64();
        self.in_flight_max = in_flight_limit(rate, self.write_time, self.bounds);
        self.waiting_max = self.limit_queue(count, over);
        self.new_chats_max = self.limit_queue(self.new_chats, over);

        self.new_chats = 0;
        self.ended = (0, Instant::now());
        self.busy = waiting > 0;
        true
    }

    /// Returns the limit of a queue from which `count` writes were served in the time `over`.
    fn limit_queue(&self, count: usize, over: Duration) -> usize {
        if !self.busy {
            return usize::MAX;
        }
        (count as f64 * WAIT_MAX.div_duration_f64(over)).ceil() as usize
    }
}

/// Returns the limit on writes in flight for a throughput of `rate` writes per second.
fn in_flight_limit(rate: f64, write_time: Duration, (least, most): (usize, usize)) -> usize {
    let in_flight = (rate + GROWTH) * write_time.as_secs_f64();
    (in_flight as usize).clamp(least, most)
}
