//! Tests that a removed node that still runs serves only its status.

use meridian_local_cluster::PATIENCE;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_schema::descriptor_pool;
use tokio::time::timeout;
use tonic::Code;

use crate::browser::Browser;
use crate::cluster::desktop::start_chat;
use crate::cluster::world::{apply_anna_config, leader_index};
use crate::cluster::{Process, start_steady_cluster};

const REMOVED: &str = "this node was removed from the cluster";

/// Calls every method of the schema, and the routes that are no methods.
async fn assert_serves_only_status(node: &Process) {
    let status = node.wait_status().await;
    assert!(status.not_ready.contains(REMOVED), "{}", status.not_ready);

    let mut client = Browser::new(node.listen);
    let mut served = Vec::new();
    for service in descriptor_pool().services() {
        for method in service.methods().filter(|m| !m.is_client_streaming()) {
            let path = format!("/{}/{}", service.full_name(), method.name());
            let response = client.post(&path, "{}").await;
            let is_rejected = response.status() == 503;
            if !is_rejected || !response.text().await.unwrap().contains(REMOVED) {
                served.push(method.name().to_owned());
            }
        }
    }
    served.sort();
    assert_eq!(served, ["Diagnose", "GetClusterStatus"]);

    for path in ["/desk", "/desk/session", "/widget.js", "/transcript"] {
        let response = client.get(path).await;
        assert_eq!(response.status(), 503, "{path}");
        assert!(response.text().await.unwrap().contains(REMOVED), "{path}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_a_removed_node_serves_only_its_status_even_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    let follower = (leader_index(&nodes).await + 1) % nodes.len();
    let mut removed = nodes.remove(follower);
    let request = GetChatRequest {
        chat_id: start_chat(&removed, "open").await.chat_id,
        ..Default::default()
    };
    let mut supervisor = SupervisorServiceClient::new(removed.channel.clone());
    let mut stream = supervisor.watch_chat(request).await.unwrap().into_inner();

    let mut admin = AdminServiceClient::new(nodes[0].channel.clone());
    let node_id = removed.id;
    let removal = admin.remove_member(RemoveMemberRequest { node_id }).await;
    removal.unwrap();

    let reading = async {
        loop {
            if let Err(status) = stream.message().await.map(|chat| chat.expect("a chat")) {
                return status;
            }
        }
    };
    let end = timeout(PATIENCE, reading).await.expect("the stream ends");
    assert_eq!(end.code(), Code::Unavailable, "{end}");
    assert!(end.message().contains(REMOVED), "{end}");
    assert_serves_only_status(&removed).await;

    // No member is left to tell it again.
    nodes.iter_mut().for_each(Process::kill);
    removed.kill();
    removed.restart();
    assert_serves_only_status(&removed).await;
}
