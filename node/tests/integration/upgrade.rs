//! Tests switching real nodes to a build with other rules, in the right order and in wrong ones.

use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::{BeginUpgradeRequest, BeginUpgradeResponse};

use crate::cluster::desktop::start_chat;
use crate::cluster::world::apply_anna_config;
use crate::cluster::{PROGRAM, Process, start_cluster, wait_ready};

const NEXT_BUILD: &str = "--imitate-next-rules";

fn start_build(node: &mut Process, is_next: bool) {
    node.arguments.retain(|argument| argument != NEXT_BUILD);
    node.arguments
        .extend(is_next.then(|| NEXT_BUILD.to_owned()));
    node.restart();
}

async fn expect_refusal(node: &mut Process, words: &str) {
    assert!(!node.exit().await.success());
    assert!(node.log_tail().contains(words), "{}", node.log_tail());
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

#[tokio::test]
async fn slow_nodes_switch_together_and_one_that_was_down_follows() {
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
    nodes[2].stop_cleanly().await;
    start_build(&mut nodes[2], true);
    expect_refusal(&mut nodes[2], &format!("cluster upgrade --rules {next}")).await;

    let barrier = request_upgrade(&nodes[0], next.clone()).await;
    assert_eq!(barrier.next_rules, next);
    assert_eq!(barrier.missing_nodes, [3]);
    for node in &mut nodes[..2] {
        node.stop_cleanly().await;
        start_build(node, true);
    }
    wait_ready(&nodes[0]).await;

    start_build(&mut nodes[2], false);
    expect_refusal(&mut nodes[2], &format!("continues under rules {next}")).await;
    start_build(&mut nodes[2], true);
    wait_ready(&nodes[2]).await;

    // The request id survived the switch, so the retry finds its chat.
    assert_eq!(start_chat(&nodes[2], "before").await.chat_id, chat.chat_id);
    let status = nodes[2].status().await.expect("it answers");
    assert_eq!(status.rules, next);
    assert_eq!(status.next_rules, "");
}
