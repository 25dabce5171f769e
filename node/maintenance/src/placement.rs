//! Leader placement: leadership follows the sun.
//!
//! The leader transfers leadership to the region where most writes originate, or to a pinned
//! region. It also steps down if it is drained or its clock is wrong. Followers do nothing.
//!
//! Transfers use [`RaftGroup::transfer_leader`], like manual ones. An election follows if a
//! transfer stalls.

use std::sync::Arc;
use std::time::Duration;

use meridian_core::model::nodes::LeadershipPin;
use meridian_engine::driver::Driver;
use meridian_engine::leadership::placement_view;
use meridian_engine::leadership::policy::{Hysteresis, TransferCooldown};
use meridian_raft::{NodeId, RaftGroup, RaftRole, RaftStatus};
use meridian_telemetry::metrics;
use tokio::time::sleep;

/// Interval between placement checks. Round trips are measured at the same interval.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Checks placement periodically while this node is the leader. Runs until the node stops.
pub async fn run_placement(driver: Arc<Driver>) {
    let Ok(group) = driver.group() else { return };
    let (mut status, mut hysteresis) = (group.watch_status(), Hysteresis::default());
    let cooldown = TransferCooldown::from_timing(group.timing());
    let mut term = None;
    loop {
        let turned = async {
            let seen = |now: &RaftStatus| (now.role == RaftRole::Leader).then_some(now.term);
            let turned = status.wait_for(|now| seen(now) != term || now.role == RaftRole::Stopped);
            match turned.await {
                Ok(now) if now.role != RaftRole::Stopped => Some(seen(&now)),
                _ => None,
            }
        };
        tokio::select! {
            turned = turned => {
                let Some(now) = turned else { return };
                term = now;
                driver.leadership().set_term(term);
                hysteresis = Hysteresis::default();
            }
            () = sleep(CHECK_INTERVAL), if term.is_some() => check_placement(&driver, group, &mut hysteresis, cooldown).await,
            () = driver.lifecycle().stopped() => return,
        }
    }
}

/// Transfers leadership if another voter should lead.
async fn check_placement(
    driver: &Driver,
    group: &RaftGroup,
    hysteresis: &mut Hysteresis,
    cooldown: TransferCooldown,
) {
    let status = group.status();
    // Skip a node that is starting or stopping. Shutdown transfers leadership itself.
    if status.role != RaftRole::Leader || status.joint || !driver.lifecycle().is_ready() {
        return;
    }
    let leadership = driver.leadership();
    let (led, writes) = leadership.tenure_and_writes(&status);
    let mut view = placement_view(group, &status, writes);
    let (pin, drains) = {
        let state = driver.state();
        (state.meta().pin.clone(), state.meta().drains.clone())
    };
    // A drained node is about to stop, and one with a wrong clock would step down immediately.
    let voters = view.voters.iter_mut();
    let wrong_clocks = group.skewed_clocks();
    let unfit = voters.filter(|(id, _)| drains.contains_key(*id) || wrong_clocks.contains(*id));
    unfit.for_each(|(_, voter)| voter.eligible = false);
    let (drained, wrong_clock) = (
        drains.contains_key(&status.node_id),
        wrong_clocks.contains(&status.node_id),
    );
    if drained || wrong_clock {
        *hysteresis = Hysteresis::default();
        let there = pin.and_then(|pin| view.best_voter(|v| v.region == pin.region.as_str()));
        if let Some(to) = there.or_else(|| view.best_voter(|_| true)) {
            let reason = if drained { "operator" } else { "clock" };
            tracing::info!(to, drained, wrong_clock, "transferring leadership");
            transfer_leadership(group, to, reason).await;
        }
        return;
    }
    if let Some(LeadershipPin { region, by, .. }) = pin {
        *hysteresis = Hysteresis::default();
        let to = view.pin_target(region.as_str());
        if let Some(to) = to.filter(|_| led >= cooldown.pin) {
            tracing::info!(
                to,
                from_region = view.leader_region(),
                to_region = %region, by = by.as_str(),
                write_ms_now = view.expected_latency(status.node_id).map(|us| us / 1_000),
                write_ms_then = view.expected_latency(to).map(|us| us / 1_000),
                led_s = led.as_secs(),
                "leadership is pinned: transferring"
            );
            transfer_leadership(group, to, "pin").await;
        }
        return;
    }
    if !leadership.follows {
        return;
    }
    let Some(better) = hysteresis.record_check(&view, led, cooldown) else {
        return;
    };
    let region = |id: &NodeId| status.members.get(id).map_or("", |m| &m.node.region);
    let to_region = region(&better.to);
    let writes: u64 = view.writes.values().sum();
    let there = view.writes.iter().filter(|(id, _)| region(id) == to_region);
    let there: u64 = there.map(|(_, count)| count).sum();
    tracing::info!(
        to = better.to,
        from_region = view.leader_region(),
        to_region,
        writes,
        writes_begun_there_percent = there * 100 / writes.max(1),
        write_ms_now = better.now_us / 1_000,
        write_ms_then = better.then_us / 1_000,
        led_s = led.as_secs(),
        "leadership follows the sun: transferring"
    );
    // Start over, whether or not the transfer succeeds.
    *hysteresis = Hysteresis::default();
    transfer_leadership(group, better.to, "sun").await;
}

async fn transfer_leadership(group: &RaftGroup, to: NodeId, reason: &'static str) {
    match group.transfer_leader(to).await {
        Ok(()) => metrics::observe_leader_transfer(reason),
        // Nothing changed, or another node leads now. The next check decides again.
        Err(error) => tracing::info!(to, %error, "leadership transfer failed"),
    }
}
