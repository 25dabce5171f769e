//! Tests that all regions serve although one link between two voters is broken.

use meridian_core::command::Command;

use super::*;

const REGIONS: [RegionNode; 3] = [EU, US, AP];
/// The time in which all regions must serve again.
const RECOVERY_SECONDS: u64 = 60;
/// Longer than the sun needs for a move, and than a node remembers a failed check.
const LASTING_SECONDS: u64 = 600;

impl ThreeRegionCluster {
    fn cut_link(&self, one: RegionNode, other: RegionNode) {
        self.net.block_link(one.1, other.1);
        self.net.block_link(other.1, one.1);
    }

    /// Returns true if every node is ready, and gets a write applied.
    async fn serves_everywhere(&self) -> bool {
        for at in REGIONS {
            let driver = self.node(at).driver().unwrap();
            if !self.node(at).is_ready() || driver.write_as_node(Command::Tick).await.is_err() {
                return false;
            }
        }
        true
    }

    async fn wait_serving_everywhere(&self) {
        let serves = async || self.serves_everywhere().await;
        self.wait_until("all regions serve", RECOVERY_SECONDS, serves)
            .await;
    }

    async fn list_broken_links(&self, at: RegionNode) -> Vec<Finding> {
        let request = GetClusterStatusRequest {};
        let status = self.admin(at).get_cluster_status(request).await;
        status.unwrap().into_inner().broken_links
    }
}

/// Cuts each link in turn while `leader` leads, and attracts the sun to one of its ends.
async fn assert_any_dead_link_is_avoided(leader: RegionNode) {
    for (one, other, third) in [(EU, AP, US), (EU, US, AP), (US, AP, EU)] {
        let cluster = ThreeRegionCluster::start_led_by_eu().await;
        cluster.move_leader(leader).await;
        cluster.wait_serving_everywhere().await;

        let began = Instant::now();
        cluster.cut_link(one, other);
        let _writers = cluster.start_writes(one);
        cluster.wait_leader_in(third, RECOVERY_SECONDS).await;
        cluster.wait_serving_everywhere().await;
        let took = began.elapsed().as_secs();
        println!("{leader:?} led, {one:?} lost {other:?}: all regions serve after {took} s");
        assert!(took < RECOVERY_SECONDS);

        cluster.assert_stable_for(LASTING_SECONDS).await;
        assert!(cluster.serves_everywhere().await);
        let links = cluster.list_broken_links(third).await;
        let ids = Vec::from_iter(links.iter().map(|link| link.id.clone()));
        let both = [(one.1, other.1), (other.1, one.1)];
        assert_eq!(ids, both.map(|(from, to)| format!("{from}-{to}")));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_any_dead_link_is_avoided_if_eu_leads() {
    assert_any_dead_link_is_avoided(EU).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "make test-variants"]
async fn variant_any_dead_link_is_avoided_if_us_leads() {
    assert_any_dead_link_is_avoided(US).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "make test-variants"]
async fn variant_any_dead_link_is_avoided_if_ap_leads() {
    assert_any_dead_link_is_avoided(AP).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "make test-variants"]
async fn variant_a_flapping_link_moves_the_leader_once() {
    for (down_s, up_s) in [(10, 10), (40, 110)] {
        let cluster = ThreeRegionCluster::start_led_by_eu().await;
        let _writers = cluster.start_writes(EU);
        let (term, _) = cluster.leader().unwrap();

        for _ in 0..LASTING_SECONDS / (down_s + up_s) {
            cluster.cut_link(EU, AP);
            sleep(Duration::from_secs(down_s)).await;
            cluster.net.heal();
            sleep(Duration::from_secs(up_s)).await;
        }
        assert_eq!(cluster.leader(), Some((term + 1, US.1)), "{down_s} s down");
    }
}

#[tokio::test(start_paused = true)]
async fn a_link_that_fails_in_one_direction_is_avoided() {
    for (from, to) in [(EU, AP), (AP, EU)] {
        let cluster = ThreeRegionCluster::start_led_by_eu().await;
        cluster.net.block_link(from.1, to.1);

        cluster.wait_leader_in(US, RECOVERY_SECONDS).await;
        cluster.wait_serving_everywhere().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_link_is_still_named_after_the_third_node_dies() {
    let mut cluster = ThreeRegionCluster::start_led_by_eu().await;
    cluster.cut_link(EU, AP);
    cluster.wait_leader_in(US, RECOVERY_SECONDS).await;

    cluster.machine(US.1).kill();
    sleep(Duration::from_secs(RECOVERY_SECONDS)).await;
    let links = cluster.list_broken_links(EU).await;
    assert!(links.iter().any(|link| link.id == "1-3"), "{links:?}");
}

#[tokio::test(start_paused = true)]
async fn a_dead_node_breaks_no_link() {
    let mut cluster = ThreeRegionCluster::start_led_by_eu().await;
    cluster.machine(AP.1).kill();

    for _ in 0..RECOVERY_SECONDS {
        assert_eq!(cluster.list_broken_links(EU).await, []);
        sleep(Duration::from_secs(1)).await;
    }
    assert!(cluster.is_led_by(EU));
}
