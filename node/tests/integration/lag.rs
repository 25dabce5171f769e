//! Tests nodes whose peer links are long or lag, with the default timing.

use std::time::{Duration, Instant};

use meridian_local_cluster::Signal;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_wan_proxy::{Cut, LinkId, LinkShape, LinkSpec, Wan};
use serde_json::{Value, json};
use tokio::time::timeout;
use tonic::Code;

use crate::browser::Browser;
use crate::cluster::desktop::start_chat;
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, start_cluster_with, wait_ready, wait_until};

const SHOP: &str = "embed/shop";

/// Three ready nodes. Each has a proxy in front of its peer port.
struct LinkedCluster {
    nodes: Vec<Process>,
    wan: Wan,
    _dir: tempfile::TempDir,
}

fn link_to(node: &Process) -> LinkId {
    LinkId::new("peers", node.id.to_string())
}

impl LinkedCluster {
    async fn start(one_way_ms: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut nodes = start_cluster_with(dir.path(), &[]).await;
        let anna = support_agent("anna", "r1", "en", 1);
        let mut config = always_open(Queue::default(), vec![anna]);
        config.workspace.as_mut().unwrap().widgets = vec![Widget {
            id: "shop".into(),
            origins: vec!["https://shop.example".into()],
            queues: vec!["support".into()],
            ..Default::default()
        }];
        apply_config(&nodes, config).await;
        for node in &nodes {
            wait_ready(node).await;
        }

        let links = nodes.iter().map(|node| LinkSpec {
            id: link_to(node),
            target: node.peer_listen,
            shape: LinkShape::delay_ms(one_way_ms),
        });
        let wan = Wan::start(links, 1).await.unwrap();
        let mut overrides = Vec::new();
        for node in &mut nodes {
            let address = wan.address(&link_to(node)).unwrap();
            overrides.push(format!("--peer-address-override={}={address}", node.id));
            node.kill();
        }

        for node in &mut nodes {
            node.arguments.extend(overrides.clone());
            node.restart();
        }
        for node in &nodes {
            wait_ready(node).await;
        }
        Self {
            nodes,
            wan,
            _dir: dir,
        }
    }

    /// Returns the leader and one follower.
    async fn find_roles(&self) -> (&Process, &Process) {
        let leader = self.nodes[0].status().await.unwrap().leader_id as usize;
        (&self.nodes[leader - 1], &self.nodes[leader % 3])
    }
}

async fn fetch_not_ready_reason(node: &Process) -> String {
    let mut admin = AdminServiceClient::new(node.channel.clone());
    let status = admin.get_cluster_status(GetClusterStatusRequest {}).await;
    status.unwrap().into_inner().not_ready
}

async fn list_local_chats(node: &Process) -> tonic::Response<ListChatsResponse> {
    let mut client = SupervisorServiceClient::new(node.channel.clone());
    client
        .list_chats(ListChatsRequest::default())
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_lagging_node_sends_clients_away_and_still_gets_entries() {
    let cluster = LinkedCluster::start(0).await;
    let (leader, follower) = cluster.find_roles().await;
    let chat_id = start_chat(follower, "first").await.chat_id;
    let mut client = VisitorServiceClient::new(follower.channel.clone());
    let request = WatchChatRequest { chat_id };
    let mut page = client
        .watch_chat(request.clone())
        .await
        .unwrap()
        .into_inner();

    // The follower still reaches the leader quickly, so it is not isolated.
    let link = link_to(follower);
    cluster
        .wan
        .set_delay(&link, Duration::from_secs(1))
        .unwrap();
    wait_until("the follower reports the lag", async || {
        fetch_not_ready_reason(follower).await.contains("lags")
    })
    .await;

    let ended = async {
        while page.message().await?.is_some() {}
        Ok::<_, tonic::Status>(())
    };
    let ended = timeout(Duration::from_secs(10), ended).await.unwrap();
    assert_eq!(ended.unwrap_err().code(), Code::Unavailable);
    let refused = client.watch_chat(request).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unavailable);

    start_chat(leader, "second").await;
    wait_until("the entry crosses the lagging link", async || {
        list_local_chats(follower).await.get_ref().chats.len() == 2
    })
    .await;
    wait_until("the follower names the link", async || {
        let reason = fetch_not_ready_reason(follower).await;
        reason.contains("its link to the leader lags: a round trip takes 2.")
    })
    .await;
    let listed = list_local_chats(follower).await;
    assert!(listed.metadata().contains_key("meridian-stale-ms"));
    assert_eq!(fetch_not_ready_reason(leader).await, "");

    cluster.wan.set_delay(&link, Duration::ZERO).unwrap();
    wait_ready(follower).await;
    let listed = list_local_chats(follower).await;
    assert!(!listed.metadata().contains_key("meridian-stale-ms"));

    check_prompt_isolation(&cluster, follower).await;
}

/// Checks that a node without peers sends its clients away before an election could have ended.
async fn check_prompt_isolation(cluster: &LinkedCluster, node: &Process) {
    const WARNING: &str = "no leader with a majority has answered it for ";
    let logged = node.log().len();

    cluster.wan.cut_where(Cut::Hold, |_| true);
    wait_until("the node is isolated", async || {
        node.log()[logged..].contains(WARNING)
    })
    .await;

    // The node's own measure is independent of the test's pace. It waits 7 s for an election.
    let log = node.log();
    let (_, rest) = log.rsplit_once(WARNING).unwrap();
    let seconds: u64 = rest.split(' ').next().unwrap().parse().unwrap();
    assert!(seconds < 7, "{seconds}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_default_timing_replaces_a_frozen_leader_across_continents() {
    let cluster = LinkedCluster::start(110).await;
    let (leader, follower) = cluster.find_roles().await;
    start_chat(follower, "before").await;

    leader.signal(Signal::STOP);
    let frozen_at = Instant::now();
    start_chat(follower, "after").await;

    let outage = frozen_at.elapsed();
    assert!(outage < Duration::from_secs(10), "{outage:?}");
    assert_eq!(list_local_chats(follower).await.get_ref().chats.len(), 2);
}

async fn start_in_widget(browser: &mut Browser, details: Value) -> Value {
    let id = uuid::Uuid::now_v7().to_string();
    let request = json!({"requestId": id, "queueId": "support", "contactDetails": details});
    let started = browser.call(SHOP, "VisitorService/StartChat", request);
    let started = started.await;
    assert!(started["chat"].is_object(), "{started}");
    started
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn slow_lagging_node_shows_a_signed_out_browser_nothing() {
    let cluster = LinkedCluster::start(0).await;
    let (leader, follower) = cluster.find_roles().await;
    wait_until("the node can sign tokens", async || {
        let mut browser = Browser::new(follower.listen);
        let request = json!({"chat": {"queueId": "support"}});
        let estimate = browser.call(SHOP, "VisitorService/EstimateWait", request);
        estimate.await["code"].is_null()
    })
    .await;

    // One browser's chat has closed, and the other's still runs.
    let mut closed = Browser::new(follower.listen);
    let mut running = Browser::new(follower.listen);
    let first = start_in_widget(&mut closed, json!({"name": "Alice"})).await;
    let leave = json!({"requestId": "leave", "chatId": first["chat"]["chatId"]});
    closed.call(SHOP, "VisitorService/LeaveChat", leave).await;
    start_in_widget(&mut running, json!({"name": "Alice"})).await;
    let mut reader = running.clone();
    let mut guesser = closed.clone();

    let delay = Duration::from_millis(400);
    cluster.wan.set_delay(&link_to(follower), delay).unwrap();
    let sign_out = async |mut browser: Browser| {
        browser.node = leader.listen;
        let response = browser.post("/embed/shop/sign-out", "").await;
        assert_eq!(response.status(), 204);
    };
    tokio::join!(sign_out(closed.clone()), sign_out(running.clone()));

    // The copied cookies arrive before the sign-outs do.
    let (restarted, with_address, resumed, thread) = tokio::join!(
        start_in_widget(&mut closed, json!({})),
        start_in_widget(&mut guesser, json!({"email": "eve@example.com"})),
        start_in_widget(&mut running, json!({})),
        reader.call(SHOP, "PageService/GetWidget", json!({})),
    );
    for response in [restarted, with_address, resumed, thread] {
        assert!(response["code"].is_null(), "{response}");
        assert!(!response.to_string().contains("Alice"), "{response}");
    }
}
