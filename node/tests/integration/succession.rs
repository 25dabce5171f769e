//! Tests that a replaced cluster stops serving, and that a trial restore stops nothing.

use std::net::SocketAddr;
use std::path::Path;

use meridian_local_cluster::free_ports;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;

use crate::backup::{download_backup, output_text, phase, run_offline, start_chat};
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, spawn_node, start_steady_cluster, wait_ready, wait_until};

/// Creates node 3 of a new cluster in `dir`, and starts it. Returns it and the command's output.
async fn start_new_cluster(dir: &Path, peers: SocketAddr, how: &[&str]) -> (Process, String) {
    std::fs::create_dir(dir).unwrap();
    let data = format!("--data-dir={}", dir.join("3").display());
    let address = format!("--peer-address={peers}");
    let first = [data.as_str(), &address, "--node-id=3", "--region=r3"];
    let made = run_offline(&[how, &first[..]].concat());
    assert!(made.status.success(), "{}", output_text(&made));

    let node = spawn_node(dir, 3, free_ports(1).unwrap()[0], peers, &[]);
    wait_ready(&node).await;
    (node, output_text(&made))
}

async fn has_finding(node: &Process, text: &str) -> bool {
    let mut admin = AdminServiceClient::new(node.channel.clone());
    let Ok(response) = admin.diagnose(DiagnoseRequest::default()).await else {
        return false;
    };
    let findings = response.into_inner().findings;
    findings.iter().any(|found| found.problem.contains(text))
}

/// Waits until the nodes name `successor` as the reason not to serve.
async fn wait_superseded(nodes: &[Process], successor: &Process) {
    let uuid = successor.wait_status().await.cluster_uuid;
    for node in nodes {
        wait_until("an old node names its successor", async || {
            let status = node.status().await;
            status.is_some_and(|status| status.not_ready.contains(&uuid))
        })
        .await;
        assert!(has_finding(node, &uuid).await);

        let mut visitors = VisitorServiceClient::new(node.channel.clone());
        let started = visitors.start_chat(StartChatRequest::default()).await;
        let rejection = started.unwrap_err();
        assert!(rejection.message().contains("replaced"), "{rejection}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_only_a_replacement_stops_the_old_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut europe = start_steady_cluster(dir, &[]).await;
    let anna = support_agent("anna", "r1", "en", 1);
    apply_config(&europe, always_open(Queue::default(), vec![anna])).await;
    let early = start_chat(&europe, "early").await.chat_id;
    let backup = dir.join("all.backup");
    download_backup(&europe[2], None, &backup).await;
    let mut america = europe.pop().unwrap();
    america.stop_cleanly().await;
    let address = america.peer_listen;

    // The trial runs under a member's id and address, so the old nodes reach it.
    let restore = ["restore", "--from", backup.to_str().unwrap()];
    let (mut trial, summary) = start_new_cluster(&dir.join("trial"), address, &restore).await;
    assert!(summary.contains("which stops nothing"), "{summary}");
    wait_until("the trial rejects an old node", async || {
        has_finding(&europe[0], "another cluster of that name").await
    })
    .await;
    start_chat(&europe[..1], "beside the trial").await;
    trial.stop_cleanly().await;

    // Europe goes dark, the operator recovers on America, and Europe boots.
    europe.iter_mut().for_each(Process::kill);
    let survivor = format!("--from={}", dir.join("3").display());
    let recover = ["recover", "--accept-loss", survivor.as_str()];
    let (recovered, _) = start_new_cluster(&dir.join("recovered"), address, &recover).await;
    europe.iter_mut().for_each(Process::restart);
    wait_superseded(&europe, &recovered).await;
    start_chat(std::slice::from_ref(&recovered), "in America").await;
    assert_eq!(phase(&europe[0], &early).await, Some(ChatPhase::Waiting));
    download_backup(&europe[0], None, &dir.join("old.backup")).await;
    wait_until("the old leader refuses an upgrade", async || {
        let upgrade = BeginUpgradeRequest {
            rules: "00000000000000ab".to_owned(),
            ..Default::default()
        };
        let mut admin = AdminServiceClient::new(europe[0].channel.clone());
        let rejection = admin.begin_upgrade(upgrade).await.unwrap_err();
        rejection.message().contains("has replaced this one")
    })
    .await;

    for node in &europe {
        let mut admin = AdminServiceClient::new(node.channel.clone());
        let reinstated = admin.reinstate_cluster(ReinstateClusterRequest {}).await;
        reinstated.unwrap();
    }
    start_chat(&europe, "reinstated").await;

    // No old node knows this address, so the successor must dial.
    let elsewhere = free_ports(1).unwrap()[0];
    let replace = [&restore[..], &["--replace-cluster"]].concat();
    let data = format!("--data-dir={}", dir.join("9").display());
    let first = [
        data.as_str(),
        "--node-id=9",
        "--region=r3",
        "--peer-address=127.0.0.1:1",
    ];
    let stranger = output_text(&run_offline(&[&replace[..], &first[..]].concat()));
    assert!(stranger.contains("give one of: 1, 2, 3"), "{stranger}");

    let (restored, _) = start_new_cluster(&dir.join("restored"), elsewhere, &replace).await;
    wait_superseded(&europe, &restored).await;
}
