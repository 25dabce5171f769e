//! Half failures in random runs: beside the other faults, and alone after them.

use std::time::Duration;

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;

use super::SimNemesis;
use crate::half_failure::{FaultTarget, HalfFailure, check_half_failure, heal_half_failures};
use crate::plan::SimFault;

/// The chance that a half failure begins in one step of the nemesis.
const STEP_CHANCE: f64 = 0.08;
/// The chance of a lone half failure in a run that allows one. It makes the run much longer.
const LONE_CHANCE: f64 = 0.4;

impl SimNemesis {
    /// Sometimes begins a half failure, or heals the one whose time is over.
    pub(super) fn maybe_fail_half(&mut self) {
        if self
            .half_failure_ends
            .is_some_and(|at| at <= Instant::now())
        {
            self.end_half_failure();
        }
        let Some(rng) = &mut self.half_failures else {
            return;
        };
        if self.half_failure_ends.is_some() || !rng.random_bool(STEP_CHANCE) {
            return;
        }

        let (failure, target) = choose_half_failure(rng);
        let lasts = Duration::from_millis(rng.random_range(16_000..25_000));
        let Some(faulty) = target.find(&self.nodes) else {
            return;
        };

        self.log_event(format!("node {} ({target:?}) has {failure:?}", faulty.id));
        failure.inject(self.net(), &self.nodes, faulty);
        self.half_failure_ends = Some(Instant::now() + lasts);
        self.count_fault(SimFault::HalfFailure);
    }

    /// Heals the present half failure, if there is one.
    pub(super) fn end_half_failure(&mut self) {
        if self.half_failure_ends.take().is_some() {
            self.log_event("the half failure is healed");
            heal_half_failures(self.net(), &self.nodes);
        }
    }

    /// Sometimes checks one half failure. All other faults must have healed.
    ///
    /// # Errors
    /// Invariant 27 or 28 is broken.
    pub async fn maybe_check_half_failure(&mut self, rng: &mut ChaCha8Rng) -> anyhow::Result<()> {
        // A node with a corrupted disk may exit at any time, which would be a second fault.
        if self.damaged.is_some() || !rng.random_bool(LONE_CHANCE) {
            return Ok(());
        }

        let (failure, target) = choose_half_failure(rng);
        self.log_event(format!("the only fault is {failure:?} of {target:?}"));
        check_half_failure(self.net(), &self.nodes, failure, target).await?;

        self.log_event("the half failure is healed");
        self.count_fault(SimFault::LoneHalfFailure);
        Ok(())
    }
}

fn choose_half_failure(rng: &mut ChaCha8Rng) -> (HalfFailure, FaultTarget) {
    let failure = HalfFailure::ALL[rng.random_range(0..HalfFailure::ALL.len())];
    let target = if rng.random_bool(0.6) {
        FaultTarget::Leader
    } else {
        FaultTarget::Follower(rng.random_range(0..4))
    };
    (failure, target)
}
