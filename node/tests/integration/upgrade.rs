//! Tests switching real nodes to a build with other rules, in the right order and in wrong ones.

use std::net::SocketAddr;

use meridian_local_cluster::free_ports;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::{
    BeginUpgradeRequest, BeginUpgradeResponse, ListAuditRecordsRequest, StartChatRequest,
};

use crate::cluster::desktop::start_chat;
use crate::cluster::world::{anna_state, apply_anna_config};
use crate::cluster::{
    PROGRAM, Process, start_cluster, start_steady_cluster, wait_ready, wait_until,
};

const NEXT_BUILD: &str = "--imitate-next-rules";

fn start_build(node: &mut Process, is_next: bool) {
    node.arguments.retain(|argument| argument != NEXT_BUILD);
    node.arguments
        .extend(is_next.then(|| NEXT_BUILD.to_owned()));
    node.restart();
}

/// Returns the status and the text of a page, if the port answers.
async fn fetch_page(address: SocketAddr, path: &str) -> Option<(u16, String)> {
    let client = reqwest::Client::builder().no_proxy().build();
    let request = client
        .expect("a client")
        .get(format!("http://{address}{path}"));
    let response = request.send().await.ok()?;
    Some((response.status().as_u16(), response.text().await.ok()?))
}

/// Waits until `/readyz` fails with `words`, and checks that the node is alive.
async fn wait_alive_but_not_ready(metrics: SocketAddr, words: &str) {
    wait_until(words, async || {
        let page = fetch_page(metrics, "/readyz").await;
        page.is_some_and(|(status, text)| status == 503 && text.contains(words))
    })
    .await;
    assert_eq!(
        fetch_page(metrics, "/healthz").await.expect("a page").0,
        200
    );
}

async fn request_upgrade(node: &Process, rules: String) -> BeginUpgradeResponse {
    let request = BeginUpgradeRequest {
        rules,
        dry_run: false,
    };
    let mut admin = AdminServiceClient::new(node.channel.clone());
    admin
        .begin_upgrade(request)
        .await
        .expect("a barrier")
        .into_inner()
}

/// Waits until a node's audit log has an operator's record with these words.
async fn wait_audited(node: &Process, words: &str) {
    wait_until(words, async || {
        let mut access = AccessServiceClient::new(node.channel.clone());
        let listed = access
            .list_audit_records(ListAuditRecordsRequest::default())
            .await;
        let records = listed
            .map(|page| page.into_inner().records)
            .unwrap_or_default();
        records
            .iter()
            .any(|record| record.actor == "operator" && record.action.contains(words))
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_nodes_switch_together_and_one_that_was_early_rebuilds() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_cluster(dir.path()).await;
    apply_anna_config(&nodes).await;
    let chat = start_chat(&nodes[0], "before").await;

    let printed = std::process::Command::new(PROGRAM).arg("rules").output();
    let printed = String::from_utf8(printed.expect("it runs").stdout).expect("text");
    let status = nodes[0].status().await.expect("it answers");
    assert_eq!(status.rules, printed.trim_end());
    let rules = u64::from_str_radix(&status.rules, 16).expect("a rules id");
    let next = format!("{:016x}", rules ^ 1);

    // One node alone cannot switch.
    wait_ready(&nodes[2]).await;
    nodes[2].stop_cleanly().await;
    let metrics = free_ports(1).expect("a port")[0];
    nodes[2]
        .arguments
        .push(format!("--metrics-listen={metrics}"));
    start_build(&mut nodes[2], true);
    wait_alive_but_not_ready(metrics, &format!("cluster upgrade --rules {next}")).await;

    // It has changed nothing, so its previous build still works.
    nodes[2].stop_cleanly().await;
    start_build(&mut nodes[2], false);
    wait_ready(&nodes[2]).await;
    nodes[2].stop_cleanly().await;
    start_build(&mut nodes[2], true);
    wait_alive_but_not_ready(metrics, "runs a build with other rules").await;

    let barrier = request_upgrade(&nodes[0], next.clone()).await;
    assert_eq!(barrier.next_rules, next);
    assert_eq!(barrier.missing_nodes, [3]);
    for node in &mut nodes[..2] {
        node.stop_cleanly().await;
        start_build(node, true);
    }
    wait_ready(&nodes[0]).await;

    wait_ready(&nodes[2]).await;
    let replaced = dir.path().join("3/replaced");
    wait_until("the old data is deleted", async || {
        replaced.read_dir().expect("a rebuild").next().is_none()
    })
    .await;

    // The request id survived the switch, so the retry finds its chat.
    assert_eq!(start_chat(&nodes[2], "before").await.chat_id, chat.chat_id);
    let status = nodes[2].status().await.expect("it answers");
    assert_eq!(status.rules, next);
    assert_eq!(status.next_rules, "");
    for node in &nodes {
        wait_audited(node, &format!("upgrade from rules {rules:016x} to {next}")).await;
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_an_upgrade_is_cancelled_while_no_node_is_ready() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    let rules = nodes[0].wait_status().await.rules;

    request_upgrade(&nodes[0], "00000000000000ab".to_owned()).await;
    for node in &nodes {
        wait_until("the node is not ready", async || {
            let page = fetch_page(node.listen, "/readyz").await;
            page.is_some_and(|(status, _)| status == 503)
        })
        .await;

        let page = fetch_page(node.listen, "/desk").await;
        assert_eq!(page.expect("a page").0, 200);
        anna_state(node).await;
    }

    // Only the rejection in an outage has these words; a write that times out has others.
    let mut visitors = VisitorServiceClient::new(nodes[0].channel.clone());
    let chat = StartChatRequest {
        request_id: "paused".to_owned(),
        visitor_id: "paused".to_owned(),
        queue_id: "support".to_owned(),
        languages: vec!["en".to_owned()],
        ..Default::default()
    };
    let rejection = visitors
        .start_chat(chat)
        .await
        .expect_err("the log is closed");
    assert_eq!(rejection.code(), tonic::Code::Unavailable, "{rejection}");
    assert!(
        rejection.message().contains("runs rules 00000000000000ab"),
        "{rejection}"
    );

    request_upgrade(&nodes[1], rules).await;
    for node in &nodes {
        wait_ready(node).await;
    }
    start_chat(&nodes[2], "after").await;
    wait_audited(&nodes[2], "requested the barrier for an upgrade").await;
    wait_audited(&nodes[2], "cancelled the upgrade").await;
}
