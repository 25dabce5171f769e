//! How far the log is applied, for those who wait for a place in it: each is woken once, when it is reached.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

#[derive(Default)]
pub(super) struct Reached {
    index: watch::Sender<u64>,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    /// By the index they wait for, and a number of their own.
    by_index: BTreeMap<(u64, u64), oneshot::Sender<()>>,
    numbers: u64,
}

impl Reached {
    /// Says how far it is; wakes whoever waited for that.
    pub(super) fn reach(&self, index: u64) {
        self.index.send_replace(index);
        let mut waiting = self.waiting.lock();
        let later = waiting.by_index.split_off(&(index.saturating_add(1), 0));
        let now = std::mem::replace(&mut waiting.by_index, later);
        drop(waiting);
        for waiting in now.into_values() {
            // Whoever gave up hears nothing.
            let _ = waiting.send(());
        }
    }

    /// Returns once `index` is reached.
    pub(super) async fn wait(&self, index: u64) {
        let reached = {
            let mut waiting = self.waiting.lock();
            // Whoever reaches it meanwhile has said so before it takes the lock.
            if *self.index.borrow() >= index {
                return;
            }
            let (wake, reached) = oneshot::channel();
            waiting.numbers += 1;
            let number = waiting.numbers;
            waiting.by_index.insert((index, number), wake);
            reached
        };
        // Kept until it is sent.
        let _ = reached.await;
    }

    /// Follows it, for those who want every step.
    pub(super) fn follow(&self) -> watch::Receiver<u64> {
        self.index.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn each_is_woken_when_its_index_is_reached_and_not_before() {
        let reached = Reached::default();
        reached.reach(2);
        reached.wait(2).await;
        let mut waits: Vec<_> = [3, 5, 3, 4].map(|i| Box::pin(reached.wait(i))).into();
        for wait in &mut waits {
            assert!(poll!(wait).is_pending());
        }
        // One gives up.
        drop(waits.remove(2));
        reached.reach(4);
        let ready: Vec<_> = {
            let mut ready = Vec::new();
            for wait in &mut waits {
                ready.push(poll!(wait).is_ready());
            }
            ready
        };
        assert_eq!(ready, [true, false, true]);
        reached.reach(9);
        assert!(poll!(&mut waits[1]).is_ready());
        assert!(reached.waiting.lock().by_index.is_empty());
    }
}
