//! A clock that is hours or days off, and an operator who corrects the cluster's time.

use std::time::Duration;

use anyhow::ensure;
use meridian_proto::livechat::v1::SetTimeRequest;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;

use super::SimNemesis;
use crate::cluster::SimNode;

const HOUR_MS: i64 = 3_600_000;
/// The tolerated error of the cluster time. Slightly wrong clocks are trusted and may drift for the
/// whole run.
const TIME_OFF_MAX: Duration = Duration::from_secs(60);

/// Returns a clock offset of one hour to 40 days, ahead or behind, in ms.
pub fn random_large_skew(rng: &mut ChaCha8Rng) -> i64 {
    let hours = match rng.random_bool(0.5) {
        true => rng.random_range(1..24),
        false => rng.random_range(24..960),
    };
    let side = if rng.random_bool(0.5) { 1 } else { -1 };
    side * hours * HOUR_MS
}

impl SimNemesis {
    /// Randomly skews a clock, resets it, or corrects the cluster time. Returns true if it skewed a
    /// clock.
    ///
    /// Only one clock is wrong at a time, because a wrong majority cannot be detected.
    pub(super) fn maybe_skew_clock(&mut self) -> bool {
        let Some(mut rng) = self.wrong_clocks.clone() else {
            return false;
        };
        let wrong = self.nodes.iter().position(SimNode::has_far_clock);
        let injected = match (rng.random_range(0..10), wrong) {
            (0..3, Some(wrong)) => {
                self.log_event(format!(
                    "the clock of node {} is right again",
                    self.nodes[wrong].id
                ));
                self.nodes[wrong].set_clock_skew(0, 0);
                false
            }
            (0..4, None) => {
                let any = rng.random_range(0..self.nodes.len());
                let leader = self.leader().map(|(_, leader)| leader);
                let one = leader.filter(|_| rng.random_bool(0.5)).unwrap_or(any);
                // Nodes remember a silent node's clock for a minute, so a second wrong clock could
                // form a majority.
                let before = self.nodes.iter().position(SimNode::had_far_clock);
                let one = before.unwrap_or(one);
                let (id, wrong) = (self.nodes[one].id, random_large_skew(&mut rng));
                self.log_event(format!(
                    "the clock of node {id} is {} h off",
                    wrong / HOUR_MS
                ));
                self.nodes[one].set_clock_skew(wrong, 0);
                true
            }
            (9, _) => {
                let id = self.nodes[rng.random_range(0..self.nodes.len())].id;
                self.log_event(format!("node {id} is asked to correct the cluster's time"));
                let request = SetTimeRequest {
                    request_id: format!("time {:016x}", rng.random::<u64>()),
                    ..Default::default()
                };
                let mut admin = self.admin_client(id);
                tokio::spawn(async move {
                    // A rejection is fine: slightly wrong clocks may disagree.
                    let _ = admin.set_time(request).await;
                });
                false
            }
            _ => false,
        };
        self.wrong_clocks = Some(rng);
        injected
    }

    /// Checks that the cluster time is not ahead on any node. It may lag after a long outage.
    pub(super) fn check_time_not_ahead(&self) -> anyhow::Result<()> {
        self.check_time(i64::MIN)
    }

    /// Checks that the cluster time is correct on every node.
    pub(super) fn check_time_correct(&self) -> anyhow::Result<()> {
        self.check_time(-(TIME_OFF_MAX.as_millis() as i64))
    }

    fn check_time(&self, least: i64) -> anyhow::Result<()> {
        let right = self.environment.calendar.wall_ms(Instant::now());
        // A drifting clock gains at most 200 ms per second.
        let most = TIME_OFF_MAX + self.environment.calendar.day_length / 5;
        for machine in &self.nodes {
            let Some(time) = machine.cluster_time() else {
                continue;
            };
            let off = time - right;
            ensure!(
                (least..=most.as_millis() as i64).contains(&off),
                "the cluster's time is {off} ms off on node {}",
                machine.id
            );
        }
        Ok(())
    }
}
