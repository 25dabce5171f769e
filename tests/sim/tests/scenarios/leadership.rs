//! Tests leader placement on a simulated network: it follows the writes, does not flap, and
//! respects a pin.

use meridian_proto::time::ToMillis as _;
use meridian_raft::Timing;

use super::*;

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_leadership_follows_writes_without_flapping() {
    let cluster = ThreeRegionCluster::start().await;
    cluster.wait_leader_in(EU, 240).await;
    cluster.assert_stable_for(120).await;
    cluster.take_max_latency();
    let response = cluster.leadership(AP).await;
    assert!(
        response.follows_sun && response.pin.is_none(),
        "{response:?}"
    );
    assert_eq!(
        (response.leader_id, response.region_id.as_str()),
        (EU.1, "eu")
    );
    assert!(
        response.time_as_leader.to_millis() >= 120_000,
        "{response:?}"
    );
    let writes = |response: &Leadership, of: RegionNode| {
        let mut members = response.members.iter();
        members.find(|m| m.node_id == of.1).map_or(0, |m| m.writes)
    };
    assert!(
        writes(&response, EU) * 10 > response.writes * 9,
        "{response:?}"
    );
    // A write in eu takes only one round trip to us.
    let us = response.members.iter().find(|m| m.node_id == EU.1);
    let ms = us.and_then(|m| m.write_latency).expect("known").to_millis();
    assert!((80..95).contains(&ms), "{response:?}");

    // A short burst from another region does not move leadership.
    cluster.set_visitor_regions(&[US]);
    sleep(Duration::from_secs(15)).await;
    cluster.set_visitor_regions(&[EU]);
    cluster.assert_stable_for(120).await;

    for region in [US, AP] {
        cluster.take_max_latency();
        cluster.set_visitor_regions(&[region]);
        let took = cluster.wait_leader_in(region, 300).await;
        cluster.assert_stable_for(5).await;
        let slowest = cluster.take_max_latency();
        // The transfer blocks writes for at most three round trips, on top of forwarding and
        // replication.
        println!(
            "{} leads after {took} s; maximum latency {slowest:?}",
            region_name(region.0)
        );
        assert!(took >= 30, "{took} s");
        assert!(slowest < Duration::from_secs(1), "{slowest:?}");
        cluster.assert_stable_for(60).await;
    }

    // With an even split, us beats ap because it is closer to a majority. It ties with eu.
    cluster.set_visitor_regions(&[AP, US]);
    cluster.wait_leader_in(US, 300).await;
    cluster.set_visitor_regions(&[EU, US]);
    cluster.assert_stable_for(240).await;
    cluster.assert_no_chat_lost().await;
}

/// Regression test: a campaign rejected at the very end of the lease led to split votes.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_the_first_campaign_wins_however_slow_the_disks() {
    let planet = sim_settings().worst_round_trip_ms();
    let slow = [1, 100, 200, 300, 400, 450, 490].map(|ms| (planet, 500, ms));
    // No network latency, and disks slower than configured, as on a busy machine.
    let busy = [1, 40, 60, 80, 100].map(|ms| (0, 50, ms));
    for (round_trip_ms, slowest_sync_ms, ms) in slow.into_iter().chain(busy) {
        let timing = Timing::derive(round_trip_ms, slowest_sync_ms).expect("it may be so slow");
        let node_settings = NodeSettings {
            round_trip_ms: Some(round_trip_ms),
            fsync_p999_ms: slowest_sync_ms,
            ..sim_settings()
        };
        let mut cluster =
            ThreeRegionCluster::start_idle(node_settings, Duration::from_millis(ms)).await;
        // A voter of a new cluster cannot vote again before its first entry arrives.
        cluster.wait_ready().await;
        let (_, old) = cluster.leader().expect("one leads");
        cluster.machine(old).lose_power(0);
        let began = Instant::now();
        let what = format!("another leads, on disks that take {ms} ms of {slowest_sync_ms}");
        cluster
            .wait_until(&what, 30, async || cluster.leader().is_some())
            .await;
        // The voters can talk, so none waits for a random time.
        let slower = Duration::from_millis(ms.saturating_sub(slowest_sync_ms)) * 4;
        let within = timing.failover_bound() - timing.election_max() + slower + POLL_INTERVAL;
        assert!(began.elapsed() <= within, "{what}: {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_leadership_returns_to_the_pinned_region() {
    let mut cluster = ThreeRegionCluster::start().await;
    cluster.wait_leader_in(EU, 240).await;
    for (region, says) in [("mars", "no node"), ("", "is empty")] {
        let refused = cluster.pin(US, Some(region)).await.expect_err("refused");
        assert_eq!(refused.code(), Code::InvalidArgument);
        let text = refused.message();
        assert!(text.contains("region_id") && text.contains(says), "{text}");
        assert!(text.contains("ap, eu, us"), "{text}");
    }
    let pinned = cluster.pin(US, Some("ap")).await.expect("pinned");
    let pin = pinned.pin.expect("a pin");
    assert_eq!(
        (pin.region_id.as_str(), pin.by.as_str()),
        ("ap", "operator:ann")
    );
    cluster.wait_leader_in(AP, 30).await;
    // Writes come from eu all the time.
    cluster.assert_stable_for(150).await;
    let to_us = TransferLeaderRequest { node_id: US.1 };
    let refused = cluster.admin(EU).transfer_leader(to_us).await;
    let refused = refused.expect_err("it would come back at once");
    assert!(refused.message().contains("pinned to 'ap'"), "{refused:?}");

    // While the region's only node is down, another node leads.
    cluster.machine(AP.1).lose_power(0);
    cluster
        .wait_until("another leads", 30, async || {
            cluster.leader().is_some_and(|(_, id)| id != AP.1)
        })
        .await;
    cluster.assert_stable_for(100).await;
    cluster.machine(AP.1).start().await.expect("it comes back");
    cluster.wait_leader_in(AP, 60).await;
    assert_eq!(cluster.leadership(US).await.pin, Some(pin));

    // Once unpinned, leadership follows the sun again.
    cluster.pin(EU, None).await.expect("unpinned");
    assert_eq!(cluster.leadership(US).await.pin, None);
    cluster.wait_leader_in(EU, 240).await;
    cluster.assert_stable_for(60).await;
    cluster.assert_no_chat_lost().await;
}

#[tokio::test(start_paused = true)]
async fn a_pin_survives_a_restart_of_all_nodes() {
    let mut cluster = ThreeRegionCluster::start_ready().await;
    // With equal logs the highest node id campaigns first, so us would not lead by itself.
    let pinned = cluster.pin(EU, Some("us")).await.expect("pinned");
    cluster.wait_leader_in(US, 30).await;

    cluster.machines.iter_mut().for_each(SimNode::kill);
    for machine in &mut cluster.machines {
        machine.start().await.expect("it comes back");
    }

    cluster.wait_ready().await;
    cluster.wait_leader_in(US, 60).await;
    assert_eq!(cluster.leadership(AP).await.pin, pinned.pin);
}

/// A new leader commits a blank entry. In an idle cluster, only probes follow it.
#[tokio::test(start_paused = true)]
async fn idle_nodes_do_not_lag_after_an_election() {
    let mut cluster = ThreeRegionCluster::start_ready().await;
    let (_, old) = cluster.leader().expect("one leads");
    cluster.machine(old).kill();
    let is_led = async || cluster.leader().is_some();
    cluster.wait_until("another leads", 30, is_led).await;

    // A node counts as lagging after about three seconds.
    let elected_at = Instant::now();
    while elected_at.elapsed() < Duration::from_secs(10) {
        for driver in cluster.machines.iter().filter_map(SimNode::driver) {
            assert!(!driver.lifecycle().is_lagging());
        }
        sleep(POLL_INTERVAL).await;
    }
}
