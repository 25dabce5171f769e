//! Tests the data of the desk and the wallboard on a real cluster.

use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::page_service_client::PageServiceClient;
use meridian_proto::livechat::v1::*;
use serde_json::json;

use crate::browser::Browser;
use crate::cluster::desktop::Desktop;
use crate::cluster::world::{always_open, apply_config, leader_index, support_agent};
use crate::cluster::{start_steady_cluster, wait_until};

#[tokio::test(flavor = "multi_thread")]
async fn desk_and_board_describe_a_returning_visitors_chat() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = start_steady_cluster(dir.path(), &[]).await;
    let agents = ["anna", "offline"].map(|id| support_agent(id, "r2", "pt", 1));
    let queue = Queue {
        decline_reasons: vec!["busy".into()],
        ..Default::default()
    };
    apply_config(&nodes, always_open(queue, agents.into())).await;
    // A follower serves the pages, and the other follower dies.
    let leader = leader_index(&nodes).await;
    nodes.swap(leader, 2);
    let mut browser = Browser::new(nodes[0].listen);
    let mut anna = Desktop::open(&nodes[0], 0).await.unwrap();
    anna.set_available().await;
    for topic in ["first", "refund", "third"] {
        let request = json!({
            "requestId": topic, "topic": topic, "visitorId": "jo-jo", "queueId": "support",
            "languages": ["pt-PT"], "timeZone": "Europe/Lisbon", "regionId": "r1",
        });
        browser
            .call("desk", "VisitorService/StartChat", request)
            .await;
    }
    let chat_id = anna.accept_next().await;
    anna.send_action(Action::EndChat(EndChat {
        chat_id,
        last_seen_number: None,
    }))
    .await;
    assert_eq!(anna.reply().await.code, 0);
    let chat_id = anna.accept_next().await;

    let request = json!({"chatId": chat_id, "agentId": "anna"});
    let context = browser
        .call("desk", "PageService/GetChatContext", request)
        .await;
    assert_eq!(context["rules"], json!(["only_free"]), "{context}");
    assert_eq!(context["language"]["language"], "pt", "{context}");
    assert_eq!(context["earlierChats"][0]["topic"], "first", "{context}");
    assert!(context["earlierChats"][1].is_null(), "{context}");
    for (search, found) in [("", 1), ("ANN", 1), ("off", 0)] {
        let desk = browser
            .call("desk", "PageService/GetDesk", json!({"search": search}))
            .await;
        assert_eq!(
            desk["colleagues"].as_array().map_or(0, Vec::len),
            found,
            "{desk}"
        );
        assert_eq!(desk["queues"][0]["declineReasons"], json!(["busy"]));
    }

    let client = PageServiceClient::new(nodes[0].channel.clone());
    let fetch_board = async || {
        let stream = client
            .clone()
            .watch_wallboard(WatchWallboardRequest {})
            .await;
        stream
            .unwrap()
            .into_inner()
            .message()
            .await
            .unwrap()
            .unwrap()
    };
    let board = fetch_board().await;
    assert_eq!(
        (board.waiting, board.agents_staffed, board.agents_busy),
        (1, 1, 1)
    );
    let regions = board
        .regions
        .iter()
        .map(|r| (r.waiting, r.agents_staffed, r.rota.len()));
    assert_eq!(Vec::from_iter(regions), [(1, 0, 1), (0, 1, 1), (0, 0, 1)]);
    let flows = board
        .flows
        .iter()
        .map(|flow| (&*flow.time_zone, &*flow.region_id, flow.chats));
    assert_eq!(Vec::from_iter(flows), [("Europe/Lisbon", "r2", 2)]);
    for private in ["anna", "jo-jo", "refund", &chat_id] {
        assert!(!format!("{board:?}").contains(private), "{board:?}");
    }
    nodes[1].kill();
    wait_until("the board shows the dead node", async || {
        let listed = fetch_board().await.nodes.into_iter();
        listed
            .filter(|node| node.unreachable)
            .map(|node| node.node_id)
            .eq([nodes[1].id])
    })
    .await;
}
