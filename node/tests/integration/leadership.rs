//! Tests that a wrong clock moves leadership but not cluster time.

use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::ToMillis as _;

use crate::cluster::{Process, retry_on_nodes, start_cluster, wait_until, world};

async fn leader_id(node: &Process) -> Option<u64> {
    let status = node.status().await?;
    Some(status.leader_id).filter(|id| *id != 0)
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
#[ignore = "slow"]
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
