//! Limits the messages of each person in each chat. It runs on tokio's clock, which the simulator
//! controls.

use std::collections::HashMap;
use std::time::Duration;

use meridian_routing::ids::ChatId;
use meridian_routing::model::conversation::Person;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A burst may use the allowance of this much time.
const BURST: Duration = Duration::from_secs(4);

/// A token bucket per chat and person.
pub(super) struct MessageRateLimit {
    /// The time in which a bucket regains one message.
    interval: Duration,
    buckets: Mutex<MessageBuckets>,
}

#[derive(Default)]
struct MessageBuckets {
    /// The time at which each bucket is full again.
    full_at: HashMap<(ChatId, Person), Instant>,
    next_sweep: Option<Instant>,
}

impl MessageRateLimit {
    pub(super) fn new(per_second: u32) -> Self {
        Self {
            interval: Duration::from_secs(1) / per_second.max(1),
            buckets: Mutex::default(),
        }
    }

    /// Takes `count` messages from a bucket, or returns the time until it has them.
    pub(super) fn take_tokens(
        &self,
        chat: &ChatId,
        person: &Person,
        count: u32,
    ) -> Result<(), Duration> {
        let (now, mut buckets) = (Instant::now(), self.buckets.lock());
        if buckets.next_sweep < Some(now) {
            buckets.next_sweep = Some(now + BURST);
            buckets.full_at.retain(|_, at| *at > now);
        }
        let full_at = buckets
            .full_at
            .entry((chat.clone(), person.clone()))
            .or_insert(now);
        let next = now.max(*full_at) + self.interval * count;
        if next > now + BURST {
            return Err(next - (now + BURST));
        }
        *full_at = next;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn allows_a_burst_and_then_the_rate() {
        let limit = MessageRateLimit::new(5);
        let take = |chat: &str, count| limit.take_tokens(&chat.into(), &Person::Visitor, count);
        assert_eq!(take("c1", 20), Ok(()));
        assert_eq!(take("c1", 5), Err(Duration::from_secs(1)));
        assert_eq!(take("c2", 20), Ok(()));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(take("c1", 5), Ok(()));
        assert_eq!(take("c1", 1), Err(Duration::from_millis(200)));
        tokio::time::advance(BURST).await;
        assert_eq!(take("c3", 1), Ok(()));
        assert_eq!(limit.buckets.lock().full_at.len(), 1);
    }
}
