//! Counts the requests and events of each kind of page.

use std::ops::Range;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// The traffic of all pages of one kind, in the measured period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PageTraffic {
    /// The time for which the pages were open, summed over all of them.
    pub open_seconds: f64,
    /// Requests of any kind. A stream counts once.
    pub requests: u64,
    /// Events of streams, including `alive`.
    pub events: u64,
    /// The bodies of all responses and events.
    pub bytes: u64,
}

impl PageTraffic {
    /// Adds the traffic of another share.
    pub(crate) fn merge(&mut self, other: Self) {
        self.open_seconds += other.open_seconds;
        self.requests += other.requests;
        self.events += other.events;
        self.bytes += other.bytes;
    }
}

/// Collects a [`PageTraffic`]. It counts nothing until it has a period.
#[derive(Default)]
pub(crate) struct TrafficMeter(Mutex<TrafficState>);

#[derive(Default)]
struct TrafficState {
    /// The part of the period that `open_seconds` does not include yet.
    remaining: Option<Range<Instant>>,
    open_pages: i32,
    traffic: PageTraffic,
}

impl TrafficMeter {
    pub fn set_period(&self, period: Range<Instant>) {
        self.0.lock().remaining = Some(period);
    }

    pub fn count_request(&self) {
        self.count(|traffic| traffic.requests += 1);
    }

    pub fn count_bytes(&self, bytes: usize) {
        self.count(|traffic| traffic.bytes += bytes as u64);
    }

    pub fn count_event(&self, bytes: usize) {
        self.count(|traffic| {
            traffic.events += 1;
            traffic.bytes += bytes as u64;
        });
    }

    /// Changes the number of open pages.
    pub fn count_open_pages(&self, change: i32) {
        let state = &mut *self.0.lock();
        if let Some(remaining) = &mut state.remaining {
            let now = Instant::now().clamp(remaining.start, remaining.end);
            let passed = (now - remaining.start).as_secs_f64();
            state.traffic.open_seconds += passed * f64::from(state.open_pages);
            remaining.start = now;
        }
        state.open_pages += change;
    }

    pub fn read_traffic(&self) -> PageTraffic {
        self.count_open_pages(0);
        self.0.lock().traffic
    }

    fn count(&self, change: impl FnOnce(&mut PageTraffic)) {
        let state = &mut *self.0.lock();
        let now = Instant::now();
        if state.remaining.as_ref().is_some_and(|r| r.contains(&now)) {
            change(&mut state.traffic);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn counts_only_the_measured_period() {
        let step = Duration::from_secs(10);
        let meter = TrafficMeter::default();
        meter.set_period(Instant::now() + step..Instant::now() + step * 3);

        // A page opens before the period, twice within it, and after it.
        for _ in 0..4 {
            meter.count_open_pages(1);
            meter.count_request();
            meter.count_event(100);
            advance(step).await;
        }

        let expected = PageTraffic {
            open_seconds: 2.0 * 10.0 + 3.0 * 10.0,
            requests: 2,
            events: 2,
            bytes: 200,
        };
        assert_eq!(meter.read_traffic(), expected);
    }
}
