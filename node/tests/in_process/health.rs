//! Tests the gRPC health service.

use tokio::runtime::Handle;
use tokio::time::timeout;
use tonic::Code;
use tonic::transport::Channel;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::runtimes::{TIMEOUT, form_cluster, start_node};
use crate::support::wait_until;

#[tokio::test(flavor = "multi_thread")]
async fn health_follows_readiness_service_by_service() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = start_node(1, dir.path(), &Handle::current()).await;
    let endpoint = Channel::from_shared(format!("http://{}", node.listen));
    let channel = endpoint.expect("an address").connect_lazy();

    let mut health = HealthClient::new(channel.clone());
    let mut check = async |service: &str| {
        let service = service.to_owned();
        let answer = health.check(HealthCheckRequest { service }).await;
        answer.map(|a| a.into_inner().status())
    };
    let admin = check("livechat.v1.AdminService").await.expect("health");
    assert_eq!(admin, ServingStatus::Serving, "a cluster can be formed");
    for service in ["", "livechat.v1.AgentService", "livechat.v1.VisitorService"] {
        let status = check(service).await.expect("health");
        assert_eq!(status, ServingStatus::NotServing, "'{service}'");
    }
    assert_eq!(
        check("livechat.v1.Nobody")
            .await
            .expect_err("unknown")
            .code(),
        Code::NotFound
    );
    let request = HealthCheckRequest {
        service: "livechat.v1.SupervisorService".into(),
    };
    let mut watch = HealthClient::new(channel.clone())
        .watch(request)
        .await
        .expect("a watch")
        .into_inner();
    let mut next = async || {
        let response = timeout(TIMEOUT, watch.message()).await.expect("in time");
        response.expect("a message").expect("a status").status()
    };
    assert_eq!(next().await, ServingStatus::NotServing);
    form_cluster(std::slice::from_ref(&node)).await;
    assert_eq!(next().await, ServingStatus::Serving);
    // Simulate a Raft shutdown or an isolated node.
    node.driver().lifecycle().set_not_ready();
    assert_eq!(next().await, ServingStatus::NotServing);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leaders_answer_overrules_a_false_removal() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = start_node(1, dir.path(), &Handle::current()).await;
    form_cluster(std::slice::from_ref(&node)).await;
    let driver = node.driver().clone();
    let group = driver.group().expect("a group");

    group.save_removal_mark(true).await.expect("saved");
    driver.lifecycle().set_removed(true);

    wait_until(
        "the node serves again, and has cleared its mark",
        async || driver.lifecycle().is_ready() && !group.read_removal_mark().expect("a mark"),
    )
    .await;
    drop(driver);
    node.stop().await;
}
