//! Tests invariants 27 and 28 under nodes that half work, and the placement of leaders afterwards.

use std::collections::BTreeSet;

use meridian_core::command::Command;
use meridian_proto::livechat::v1::drain_nodes_request::Target;
use meridian_sim::availability::{AvailabilityObserver, LastingFaults, check_closed_barrier};
use meridian_sim::half_failure::HalfFailure::{AllPacketsDropped, FsyncHung, LargePacketsDropped};
use meridian_sim::half_failure::LinkDirection::{Both, Inbound, Outbound};
use meridian_sim::half_failure::{
    FaultTarget, HalfFailure, check_half_failure, heal_half_failures,
};

use super::*;

const LEADER: FaultTarget = FaultTarget::Leader;
const FOLLOWER: FaultTarget = FaultTarget::Follower(0);
/// Seconds in which the sun would move leadership: its cooldown, and then its stable checks.
const SUN_SECONDS: u64 = 120;

impl ThreeRegionCluster {
    /// Starts a cluster without traffic, in which eu leads.
    pub(super) async fn start_led_by_eu() -> Self {
        let node_settings = NodeSettings {
            fsync_p999_ms: 30,
            // The blocking fsyncs of snapshots and of the archive would pass a hung disk.
            snapshot_every: 50_000,
            archive_interval_ms: 86_400_000,
            ..sim_settings()
        };
        let cluster = Self::start_idle(node_settings, Duration::from_millis(1)).await;

        cluster.observer().observe_recovery().await.unwrap();
        cluster.move_leader(EU).await;
        cluster
    }

    fn observer(&self) -> AvailabilityObserver {
        AvailabilityObserver::new(&self.net, &self.machines).unwrap()
    }

    pub(super) fn node(&self, at: RegionNode) -> &SimNode {
        self.machines.iter().find(|node| node.id == at.1).unwrap()
    }

    pub(super) fn is_led_by(&self, at: RegionNode) -> bool {
        self.leader().is_some_and(|(_, id)| id == at.1)
    }

    pub(super) async fn move_leader(&self, to: RegionNode) {
        let moved = async || {
            // The transfer is rejected until the target's log position is known.
            let request = TransferLeaderRequest { node_id: to.1 };
            self.is_led_by(to) || self.admin(to).transfer_leader(request).await.is_ok()
        };
        self.wait_until("leadership moves", 30, moved).await;
    }

    /// Injects a fault into some nodes, and checks the invariants while it lasts.
    async fn observe_failure(&self, failure: HalfFailure, faulty: &[RegionNode]) {
        for at in faulty {
            failure.inject(&self.net, &self.machines, self.node(*at));
        }

        let faults = LastingFaults {
            description: format!("{faulty:?} have {failure:?}"),
            faulty_nodes: BTreeSet::from_iter(faulty.iter().map(|at| at.1)),
            lasting_term: None,
        };
        self.observer().observe_faults(faults).await.unwrap();
    }

    async fn heal_and_recover(&self) {
        heal_half_failures(&self.net, &self.machines);
        self.observer().observe_recovery().await.unwrap();
    }

    /// Attracts the sun with small writes through one node, until the result is dropped.
    pub(super) fn start_writes(&self, at: RegionNode) -> JoinSet<()> {
        let driver = self.node(at).driver().unwrap().clone();
        let mut writers = JoinSet::new();

        // Each writer waits for its write, which a slow disk or a far leader delays.
        for _ in 0..2 {
            let driver = driver.clone();
            writers.spawn(async move {
                while driver.lifecycle().pause(Duration::from_millis(400)).await {
                    // The sun counts only the writes that succeed.
                    let _ = driver.write_as_node(Command::Tick).await;
                }
            });
        }
        writers
    }

    async fn may_drain(&self, at: RegionNode) -> bool {
        let request = DrainNodesRequest {
            request_id: "drain".to_owned(),
            target: Some(Target::NodeId(at.1)),
            dry_run: true,
            ..Default::default()
        };
        self.admin(at).drain_nodes(request).await.is_ok()
    }

    /// Makes the leader in eu get stuck, and asserts that it leads again only once it is healed.
    async fn assert_stuck_leader_returns_once_healed(&self, within: u64) {
        // It still receives every entry, so it does not fall behind.
        let failure = LargePacketsDropped(Outbound);
        self.observe_failure(failure, &[EU]).await;
        for _ in 0..SUN_SECONDS {
            assert!(!self.is_led_by(EU));
            sleep(Duration::from_secs(1)).await;
        }

        heal_half_failures(&self.net, &self.machines);
        self.wait_leader_in(EU, within).await;
    }
}

async fn assert_invariants_hold(failure: HalfFailure, target: FaultTarget) {
    let cluster = ThreeRegionCluster::start_led_by_eu().await;
    let checked = check_half_failure(&cluster.net, &cluster.machines, failure, target).await;
    checked.unwrap();
}

#[tokio::test(start_paused = true)]
async fn writes_resume_if_the_leaders_links_drop_large_packets() {
    assert_invariants_hold(LargePacketsDropped(Both), LEADER).await;
}

#[tokio::test(start_paused = true)]
async fn writes_resume_if_the_leader_receives_no_large_packets() {
    assert_invariants_hold(LargePacketsDropped(Inbound), LEADER).await;
}

#[tokio::test(start_paused = true)]
async fn writes_resume_if_the_leader_sends_no_large_packets() {
    assert_invariants_hold(LargePacketsDropped(Outbound), LEADER).await;
}

#[tokio::test(start_paused = true)]
async fn writes_resume_if_the_leader_receives_nothing() {
    assert_invariants_hold(AllPacketsDropped(Inbound), LEADER).await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_links_drop_large_packets_fails_alone() {
    assert_invariants_hold(LargePacketsDropped(Both), FOLLOWER).await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_receives_no_large_packets_fails_alone() {
    assert_invariants_hold(LargePacketsDropped(Inbound), FOLLOWER).await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_sends_no_large_packets_fails_alone() {
    assert_invariants_hold(LargePacketsDropped(Outbound), FOLLOWER).await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_fsync_hangs_fails_alone() {
    assert_invariants_hold(FsyncHung, FOLLOWER).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "make test-variants"]
async fn variant_the_sun_avoids_a_stuck_leader_until_it_is_healed() {
    let cluster = ThreeRegionCluster::start_led_by_eu().await;
    let _writers = cluster.start_writes(EU);

    // The sun avoids a healed link for 15 minutes, in case it flaps.
    cluster
        .assert_stuck_leader_returns_once_healed(900 + 300)
        .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_a_pin_avoids_a_stuck_leader_until_it_is_healed() {
    let cluster = ThreeRegionCluster::start_led_by_eu().await;
    cluster.pin(EU, Some("eu")).await.unwrap();

    cluster.assert_stuck_leader_returns_once_healed(300).await;
}

#[tokio::test(start_paused = true)]
async fn no_follower_may_be_drained_beside_a_hung_leader() {
    let cluster = ThreeRegionCluster::start_led_by_eu().await;
    let drain_early = async {
        // A voter counts until an entry has waited five seconds for its fsync.
        sleep(Duration::from_secs(7)).await;
        assert!(!cluster.may_drain(AP).await || !cluster.is_led_by(EU));
    };
    tokio::join!(cluster.observe_failure(FsyncHung, &[EU]), drain_early);

    assert!(!cluster.is_led_by(EU));
    assert!(!cluster.node(EU).is_ready());
    assert!(!cluster.may_drain(AP).await);
    assert!(!cluster.may_drain(US).await);

    cluster.heal_and_recover().await;
    let allowed = async || cluster.may_drain(AP).await;
    cluster.wait_until("a drain is allowed", 30, allowed).await;
}

#[tokio::test(start_paused = true)]
async fn no_node_is_ready_while_two_of_three_disks_hang() {
    for hung in [[EU, US], [US, AP]] {
        let cluster = ThreeRegionCluster::start_led_by_eu().await;
        cluster.observe_failure(FsyncHung, &hung).await;
        assert!(!cluster.machines.iter().any(SimNode::is_ready), "{hung:?}");

        cluster.heal_and_recover().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_stuck_leader_wins_again_if_no_other_node_can_lead() {
    let mut cluster = ThreeRegionCluster::start_led_by_eu().await;
    cluster.machine(AP.1).kill();
    let failure = LargePacketsDropped(Outbound);
    cluster.observe_failure(failure, &[EU]).await;

    // The entries in flight are lost, so the log of us stays too short to win.
    cluster.net.reset_connections(EU.1);
    cluster.heal_and_recover().await;
    assert!(cluster.is_led_by(EU));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_leadership_stays_away_from_a_slow_disk() {
    let cluster = ThreeRegionCluster::start_led_by_eu().await;
    let _writers = cluster.start_writes(EU);
    let slower = Duration::from_millis(300);
    cluster.node(EU).set_extra_fsync_latency(slower);
    sleep(Duration::from_secs(20)).await;

    cluster.move_leader(US).await;
    cluster.assert_stable_for(SUN_SECONDS).await;
    assert!(cluster.is_led_by(US));
}

#[tokio::test(start_paused = true)]
async fn a_closed_barrier_turns_every_node_red_until_it_is_cancelled() {
    let cluster = ThreeRegionCluster::start_led_by_eu().await;
    let checked = check_closed_barrier(&cluster.net, &cluster.machines).await;
    checked.unwrap();
}
