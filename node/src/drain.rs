//! A node that is drained before it stops: it takes nobody in, and whoever works or waits through it is told to go on elsewhere
//! while they have nothing in hand. That it is to be emptied is replicated ([`meridian_routing::nodes`]), so it survives whoever
//! asked for it, and the node itself; its leadership goes by [`crate::leadership`].

use std::time::Duration;

use meridian_routing::ids::Millis;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::driver::Driver;

/// They go one by one within this part of the time there is, and within so long: the others are not to be asked by all at once.
const SPREAD: (u32, Duration) = (10, Duration::from_secs(10));

/// When one stream goes, once its node is drained.
pub struct Leave {
    drained: watch::Receiver<Option<Millis>>,
    /// From when on it goes as soon as nothing is in hand, and when it goes whatever is.
    turn: Option<(Instant, Instant)>,
}

impl Leave {
    /// Of a stream that begins.
    pub fn new(driver: &Driver) -> Self {
        let mut drained = driver.drain_deadline();
        // Its node may be drained already.
        drained.mark_changed();
        Self {
            drained,
            turn: None,
        }
    }

    /// Returns when the stream is to go, of which is told whether anything is `in_hand`. Can be given up and asked again.
    pub async fn due(&mut self, driver: &Driver, in_hand: bool) {
        loop {
            let turn = self.turn;
            let at = turn.map(|(first, last)| if in_hand { last } else { first });
            let goes = async {
                match at {
                    // Apart: there are as many of these as streams, and a node is seldom drained.
                    Some(at) => Box::pin(sleep_until(at)).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                // Its sender lives as long as the driver.
                _ = self.drained.changed() => {}
                () = goes => return,
            }
            let until = *self.drained.borrow_and_update();
            self.turn = until.map(|until| turn_until(driver, until));
        }
    }
}

/// The turn of one stream on a node that is to be empty by then.
fn turn_until(driver: &Driver, until: Millis) -> (Instant, Instant) {
    let left = u64::try_from(until - driver.now()).unwrap_or(0);
    let (left, now) = (Duration::from_millis(left), Instant::now());
    let (part, most) = SPREAD;
    let spread = (left / part).min(most);
    (now + spread.mul_f64(rand::random()), now + left)
}
