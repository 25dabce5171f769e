//! Tests leader pinning on real nodes, and that a wrong clock moves leadership but not cluster
//! time.

use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::ToMillis as _;
use tonic::{Code, Status};

use crate::cluster::{Process, retry_on_nodes, start_cluster, wait_until, world};

async fn pin(nodes: &[Process], id: &str, region: Option<&str>) -> Result<Leadership, Status> {
    let request = PinLeaderRequest {
        request_id: id.to_owned(),
        actor: "ann".to_owned(),
        region_id: region.unwrap_or_default().to_owned(),
        unpin: region.is_none(),
    };
    let channels: Vec<_> = nodes.iter().map(|n| n.channel.clone()).collect();
    let pinned = retry_on_nodes(&channels, 0, async |channel| {
        AdminServiceClient::new(channel)
            .pin_leader(request.clone())
            .await
    });
    Ok(pinned
        .await?
        .into_inner()
        .leadership
        .expect("the leadership"))
}

async fn leader_id(node: &Process) -> Option<u64> {
    let status = node.status().await?;
    Some(status.leader_id).filter(|id| *id != 0)
}

/// Waits until a node shows the pin. It reads its own replica, which may lag behind the write.
async fn wait_for_pin(node: &Process, region: Option<String>) {
    wait_until("the node shows the pin", async || {
        let mut admin = AdminServiceClient::new(node.channel.clone());
        let response = admin.get_leadership(GetLeadershipRequest {}).await.ok();
        let shown = response.and_then(|response| response.into_inner().leadership);
        shown.is_some_and(|shown| shown.pin.map(|pin| pin.region_id) == region)
    })
    .await;
}

#[tokio::test]
async fn slow_pin_moves_leadership_and_survives_restarts() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_cluster(dir.path()).await;
    let rejected = pin(&nodes, "mars", Some("mars")).await;
    let rejected = rejected.expect_err("the region has no node");
    assert_eq!(rejected.code(), Code::InvalidArgument, "{rejected:?}");
    assert!(rejected.message().contains("r1, r2, r3"), "{rejected:?}");

    // Pick a region other than the leader's.
    let leader = leader_id(&nodes[0]).await.expect("a leader");
    let there = (leader % 3) as usize;
    let region = format!("r{}", there + 1);
    let now = pin(&nodes, "there", Some(&region)).await.expect("pinned");
    let by = now.pin.expect("a pin").by;
    assert_eq!(by, "operator:ann");
    wait_until("it leads there", async || {
        leader_id(&nodes[0]).await == Some(nodes[there].id)
    })
    .await;

    // Leadership moves away while the pinned node is down, and then returns.
    nodes[there].kill();
    let other = (there + 1) % 3;
    wait_until("another leads", async || {
        leader_id(&nodes[other])
            .await
            .is_some_and(|id| id != nodes[there].id)
    })
    .await;
    nodes[there].restart();
    wait_until("it leads there again", async || {
        leader_id(&nodes[other]).await == Some(nodes[there].id)
    })
    .await;

    // The pin survives a restart of all nodes.
    nodes.iter_mut().for_each(Process::kill);
    nodes.iter_mut().for_each(Process::restart);
    wait_until("it leads there after all", async || {
        leader_id(&nodes[other]).await == Some(nodes[there].id)
    })
    .await;
    wait_for_pin(&nodes[other], Some(region)).await;
    pin(&nodes, "go", None).await.expect("unpinned");
    wait_for_pin(&nodes[other], None).await;
    nodes.iter_mut().for_each(Process::assert_alive);
}

const HOUR_MS: i64 = 3_600_000;

/// Returns the offset of cluster time from the local clock in ms, measured by a chat's arrival
/// time.
async fn time_ahead(nodes: &[Process], first: usize, id: &str) -> i64 {
    let request = StartChatRequest {
        request_id: id.to_owned(),
        queue_id: "support".to_owned(),
        languages: vec!["en".to_owned()],
        visitor_id: id.to_owned(),
        ..Default::default()
    };
    let channels: Vec<_> = nodes.iter().map(|n| n.channel.clone()).collect();
    let started = retry_on_nodes(&channels, first, async |channel| {
        VisitorServiceClient::new(channel)
            .start_chat(request.clone())
            .await
    });
    let chat = started.await.expect("a chat").into_inner().chat;
    let arrived = chat.expect("the chat").arrived_at.to_millis();
    let now = std::time::UNIX_EPOCH.elapsed().expect("after 1970");
    arrived - i64::try_from(now.as_millis()).expect("a time")
}

/// Returns a node's diagnostic findings about clocks.
async fn clock_findings(node: &Process) -> Vec<String> {
    let mut admin = AdminServiceClient::new(node.channel.clone());
    let Ok(examined) = admin.diagnose(DiagnoseRequest {}).await else {
        return Vec::new();
    };
    let findings = examined.into_inner().findings.into_iter();
    let matching = findings.filter(|f| f.problem.contains("clock"));
    matching
        .map(|f| format!("{} {}: {}", f.kind, f.id, f.problem))
        .collect()
}

#[tokio::test]
async fn slow_cluster_time_ignores_one_wrong_clock_and_can_be_corrected() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_cluster(dir.path()).await;
    world::apply_anna_config(&nodes).await;
    assert!(time_ahead(&nodes, 0, "right").await.abs() < 5_000);

    // All clocks are 8 hours ahead, which the cluster cannot detect.
    nodes.iter_mut().for_each(Process::kill);
    for node in &mut nodes {
        node.set_clock_ahead(8);
        node.restart();
    }
    let ahead = time_ahead(&nodes, 0, "wrong").await;
    assert!((ahead - 8 * HOUR_MS).abs() < 5_000, "{ahead}");

    // Fix two clocks. Cluster time does not go back by itself, and diagnostics report that.
    nodes.iter_mut().for_each(Process::kill);
    for node in &mut nodes {
        node.set_clock_ahead(if node.id == 3 { 8 } else { 0 });
        node.restart();
    }
    let ahead = time_ahead(&nodes, 0, "still-wrong").await;
    assert!((ahead - 8 * HOUR_MS).abs() < 60_000, "{ahead}");
    wait_until("both wrong times are found", async || {
        let found = clock_findings(&nodes[0]).await;
        let any = |what: &str| found.iter().any(|f| f.starts_with(what));
        any("time : the cluster's time is 8h ahead") && any("node 3: its clock is 8h ahead")
    })
    .await;
    let request = SetTimeRequest {
        request_id: "correct".to_owned(),
        actor: "ann".to_owned(),
        cluster_time: None,
    };
    let channels: Vec<_> = nodes.iter().map(|n| n.channel.clone()).collect();
    let corrected = retry_on_nodes(&channels, 0, async |channel| {
        AdminServiceClient::new(channel)
            .set_time(request.clone())
            .await
    });
    let corrected = corrected.await.expect("corrected").into_inner();
    let back = corrected.previous_cluster_time.to_millis() - corrected.cluster_time.to_millis();
    assert!((back - 8 * HOUR_MS).abs() < 60_000, "{corrected:?}");
    assert!(time_ahead(&nodes, 0, "corrected").await.abs() < 5_000);

    // With equal logs the highest node id campaigns first, so node 3 is elected.
    wait_until("a node whose clock is right leads", async || {
        leader_id(&nodes[2]).await.is_some_and(|id| id != 3)
    })
    .await;
    let leader = leader_id(&nodes[2]).await.expect("a leader") as usize - 1;
    let other = 1 - leader;
    nodes[leader].kill();
    wait_until("another leads", async || {
        let now = leader_id(&nodes[other]).await;
        now.is_some_and(|id| id as usize != leader + 1)
    })
    .await;
    assert!(time_ahead(&nodes, other, "led").await.abs() < 5_000);
    wait_until("a node whose clock is right leads again", async || {
        leader_id(&nodes[other]).await == Some(nodes[other].id)
    })
    .await;
    assert!(time_ahead(&nodes, other, "handed-over").await.abs() < 5_000);
    let log = nodes[2].log();
    assert!(log.contains(r#"reason="clock""#), "it never led: {log}");
}
